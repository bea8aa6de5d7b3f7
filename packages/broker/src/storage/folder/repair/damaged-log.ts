/** Reads whatever is left of a log, one whole file at a time. Never writes. */
import { entryHeader, type Hasher } from '../../../codec/mod.ts';
import type { Disk, LogAddress } from '../../../platform/ports/mod.ts';
import { emptyEntryFacts, entryChecksumHolds, readEntryHeader, unknownEntryVersion } from '../../segments/log-entry.ts';
import { packHeader } from '../../segments/pack-format.ts';
import { segmentFolder, segmentHeader, segmentPath } from '../../segments/segment-format.ts';
import { listSegments, type NamedSegment, type SegmentFile, segmentsAmong } from '../../segments/segment-list.ts';
import { type Correction, findCorrection } from './byte-correction.ts';
import { type BucketObjects, objectPieces } from './object-pieces.ts';
import { packPieces } from './pack-pieces.ts';
import { type Piece, viewOf } from './pieces.ts';
import { RepairError } from './repair-error.ts';
import { framesOf, sortedPieces } from './sorted-pieces.ts';

export interface LogFile extends NamedSegment {
  /** Base of the next file; Infinity for the last one. */
  readonly end: LogAddress;
  /** Undefined when the header is damaged. */
  readonly header: SegmentFile | undefined;
  readonly isDamaged: boolean;
}

/** A search for a wrong byte can take seconds, and damage in this many entries is not a stray byte. */
const searchesMax = 64;

export class DamagedLog {
  readonly disk: Disk;
  readonly hasher: Hasher;
  /** They cover all addresses: the range of a missing file belongs to the file before it. */
  readonly files: readonly LogFile[];
  /** Highest epoch of the entries read so far. */
  lastEpoch = 0;
  /** Null until the state is salvaged, and without a bucket. */
  bucket: BucketObjects | null = null;
  /** Results of the search for a wrong byte, by the address of the entry. */
  readonly #corrections = new Map<LogAddress, Correction | null>();

  /** Of the sorted packs read so far: the length of the part with the values, by base. */
  readonly #valueParts = new Map<LogAddress, number>();

  private constructor(disk: Disk, hasher: Hasher, files: readonly LogFile[]) {
    this.disk = disk;
    this.hasher = hasher;
    this.files = files;
  }

  /** @param damagedPaths the files in which `verifyLog` found damage */
  static async open(disk: Disk, hasher: Hasher, damagedPaths: readonly string[]): Promise<DamagedLog> {
    const { segments } = segmentsAmong(await disk.list(segmentFolder));
    if (segments[0]?.base !== 0) segments.unshift({ path: segmentPath(0), base: 0, pack: null });
    const headers = new Map((await listSegments(disk, hasher, () => undefined)).map((file) => [file.base, file]));
    const files = segments.map((segment, index) => {
      const header = headers.get(segment.base);
      const next = segments.at(index + 1)?.base;
      const isDamaged = header === undefined || header.roomEnd < (next ?? 0) || damagedPaths.includes(segment.path);
      return { ...segment, header, isDamaged, end: next ?? Number.POSITIVE_INFINITY };
    });
    return new DamagedLog(disk, hasher, files);
  }

  /** Addresses of the bytes that were corrected in the files read so far. */
  get correctedAddresses(): LogAddress[] {
    return [...this.#corrections].flatMap(([address, found]) => (found === null ? [] : [address + found.at]));
  }

  /** Known once `pieces` has read the file. */
  isSorted({ base }: LogFile): boolean {
    return this.#valueParts.has(base);
  }

  /** The pieces that hold the values of a file, given its `pieces`. */
  async valuePieces({ base, pack, path, isDamaged }: LogFile, pieces: Piece[]): Promise<Piece[]> {
    const length = this.#valueParts.get(base);
    if (length === undefined || pack === null) return pieces;
    return packPieces((await this.#read(path)).subarray(0, length), pack, isDamaged, this.hasher);
  }

  async pieces(file: LogFile): Promise<Piece[]> {
    const { base, pack, path, header } = file;
    const bytes = await this.#read(path);
    const codec = { checksum: this.hasher };
    const hasNoFrames = pack === null || (header?.pack?.sorted === null && header.pack.runIndex === undefined);
    const frames = hasNoFrames ? [] : framesOf(bytes, codec);
    const own = this.#ownPieces(file, bytes, frames);
    const remote = this.bucket === null ? null : await objectPieces(this.bucket, file, frames, own.length > 0, codec);
    if (remote === null) return own;
    if (frames.length === 0) this.#valueParts.set(base, header?.pack?.runIndex?.at ?? bytes.length);
    return [...own, ...remote];
  }

  #ownPieces(file: LogFile, bytes: Uint8Array, frames: readonly Uint8Array[]): Piece[] {
    const { base, end, pack, path } = file;
    if (frames.length > 0) {
      this.#valueParts.set(base, frames[0].byteOffset);
      return sortedPieces(frames, base, file.isDamaged);
    }
    const pieces =
      pack === null
        ? this.#entries(bytes.subarray(segmentHeader.bytes, segmentHeader.bytes + end - base), base)
        : packPieces(bytes, pack, file.isDamaged, this.hasher);
    const format = pack === null ? segmentHeader : packHeader;
    const field = (at: number): number => (bytes.length < format.bytes ? 0 : viewOf(bytes).getUint32(at, true));
    const isReadable = pieces.some(({ kind }) => pack !== null || kind === 'entry');
    if (!isReadable && field(format.magicAt) === format.magic && field(format.versionAt) > format.version) {
      throw new RepairError(`${path} has the format of a newer release: use that release`);
    }
    return pieces;
  }

  async #read(path: string): Promise<Uint8Array> {
    const file = await this.disk.open(path, 'read').catch((error: { code?: string }) => {
      if (error.code === 'ENOENT') return null;
      throw error;
    });
    if (file === null) return new Uint8Array(0);
    try {
      const bytes = new Uint8Array(await file.size());
      for (let at = 0, count = -1; at < bytes.length && count !== 0; at += count)
        count = await file.read(bytes.subarray(at), at);
      return bytes;
    } finally {
      await file.close();
    }
  }

  #entries(bytes: Uint8Array, base: LogAddress): Piece[] {
    const pieces: Piece[] = [];
    let written = bytes.length;
    while (written > 0 && bytes[written - 1] === 0) written--;
    for (let at = 0; at < written;) {
      const piece =
        this.#entryAt(bytes, base, at) ??
        this.#correctedAt(bytes, base, at) ??
        this.#suspectAt(bytes, base, at, written);
      pieces.push(piece);
      at += piece.bytes.length;
    }
    return pieces;
  }

  #entryAt(bytes: Uint8Array, base: LogAddress, at: number): Piece | null {
    const view = viewOf(bytes);
    const entry = emptyEntryFacts();
    if (at + entryHeader.bytes > bytes.length || readEntryHeader(view, at, base + at, entry) !== null) return null;
    if (at + entry.length > bytes.length || !entryChecksumHolds(bytes, view, at, entry.length, this.hasher))
      return null;
    const unknown = unknownEntryVersion(view, at);
    if (unknown !== null) throw new RepairError(`${unknown}: use the newer release that wrote it`);
    this.lastEpoch = Math.max(this.lastEpoch, entry.epoch);
    return { kind: 'entry', address: base + at, bytes: bytes.subarray(at, at + entry.length), entry };
  }

  #correctedAt(bytes: Uint8Array, base: LogAddress, at: number): Piece | null {
    if (!this.#corrections.has(base + at) && this.#corrections.size < searchesMax)
      this.#corrections.set(base + at, findCorrection(bytes.subarray(at), this.hasher));
    const correction = this.#corrections.get(base + at);
    if (!correction) return null;
    bytes[at + correction.at] = correction.value;
    return this.#entryAt(bytes, base, at);
  }

  /** The bytes up to the next intact entry, or to the end that a readable header names if that comes first. */
  #suspectAt(bytes: Uint8Array, base: LogAddress, at: number, written: number): Piece {
    let next = at;
    do next = bytes.indexOf(entryHeader.magic & 0xff, next + 1);
    while (next >= 0 && this.#entryAt(bytes, base, next) === null);
    const entry = emptyEntryFacts();
    const hasHeader =
      at + entryHeader.bytes <= bytes.length && readEntryHeader(viewOf(bytes), at, base + at, entry) === null;
    const end = hasHeader ? at + entry.length : written;
    return { kind: 'suspect', address: base + at, bytes: bytes.subarray(at, next < 0 ? end : Math.min(next, end)) };
  }
}
