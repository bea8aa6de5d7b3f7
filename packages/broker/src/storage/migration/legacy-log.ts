/** Reads the segments of a legacy log. Byte i of a segment file has the address base + i; reclaimed segments are missing. */
import { entryHeader, readU64 } from '../../codec/format.ts';
import type { Hasher } from '../../codec/mod.ts';
import type { Disk, LogAddress } from '../../platform/ports/mod.ts';
import { legacyChecksumHolds, legacyEntry, legacyEntryLength } from '../segments/legacy-layout.ts';
import { walkRecords } from '../segments/log-entry.ts';
import { segmentBaseOf, segmentFolder, segmentPath } from '../segments/segment-format.ts';

export interface LegacyRecord {
  readonly type: number;
  readonly address: LogAddress;
  readonly bytes: Uint8Array;
}

export interface LegacyEntry {
  readonly end: LogAddress;
  readonly sequence: number;
  readonly syncedThrough: LogAddress;
  /** Digest of the state before the entry. */
  readonly digest: number;
  readonly records: readonly LegacyRecord[];
}

const readAheadBytes = 64 * 1024;

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** Reads up to `length` bytes; by default the whole file. */
export async function readFile(disk: Disk, path: string, position = 0, length?: number): Promise<Uint8Array> {
  const file = await disk.open(path, 'read');
  try {
    const bytes = new Uint8Array(length ?? (await file.size()));
    return bytes.subarray(0, await file.read(bytes, position));
  } finally {
    await file.close();
  }
}

export class LegacyLog {
  readonly disk: Disk;
  readonly hasher: Hasher;
  /** Bases of the segments, ascending. */
  readonly bases: readonly LogAddress[];
  #cached: Uint8Array = new Uint8Array(0);
  #cachedAddress = 0;

  static async open(disk: Disk, hasher: Hasher): Promise<LegacyLog> {
    const bases = (await disk.list(segmentFolder)).flatMap((name) => segmentBaseOf(name) ?? []);
    return new LegacyLog(disk, hasher, bases);
  }

  private constructor(disk: Disk, hasher: Hasher, bases: readonly LogAddress[]) {
    this.disk = disk;
    this.hasher = hasher;
    this.bases = bases;
  }

  /** The intact entries of a segment. Other bytes are skipped: the caller must notice when it needed them. */
  async entries(base: LogAddress): Promise<Iterable<LegacyEntry>> {
    return entriesIn(await readFile(this.disk, segmentPath(base)), base, this.hasher);
  }

  async read(address: LogAddress, length: number): Promise<Uint8Array> {
    if (address < this.#cachedAddress || address + length > this.#cachedAddress + this.#cached.length) {
      const base = this.bases.findLast((each) => each <= address) ?? 0;
      this.#cached = await readFile(this.disk, segmentPath(base), address - base, length + readAheadBytes);
      this.#cachedAddress = address;
      if (this.#cached.length < length) throw new Error(`the segment that holds log address ${address} is missing`);
    }
    const at = address - this.#cachedAddress;
    return this.#cached.subarray(at, at + length);
  }
}

function* entriesIn(bytes: Uint8Array, base: LogAddress, hasher: Hasher): Generator<LegacyEntry> {
  const view = viewOf(bytes);
  for (let at = 0; at >= 0 && at + entryHeader.bytes <= bytes.length;) {
    const end = at + legacyEntryLength(view, at, base + at);
    if (end > at && end <= bytes.length && legacyChecksumHolds(bytes.subarray(at, end), hasher)) {
      yield parseEntry(bytes.subarray(at, end), base + at);
      at = end;
    } else at = bytes.indexOf(entryHeader.magic & 0xff, at + 1);
  }
}

function parseEntry(bytes: Uint8Array, address: LogAddress): LegacyEntry {
  const view = viewOf(bytes);
  const version = view.getUint32(legacyEntry.versionAt, true);
  if (version !== 1) throw new Error(`the entry at log address ${address} has the unknown version ${version}`);
  const records: LegacyRecord[] = [];
  const count = view.getUint32(legacyEntry.recordCountAt, true);
  const problem = walkRecords(bytes, view, entryHeader.bytes, bytes.length, count, (type, at, length) => {
    records.push({ type, address: address + at, bytes: bytes.subarray(at, at + length) });
  });
  if (problem !== null) throw new Error(`log address ${address}: ${problem}`);
  return {
    end: address + bytes.length,
    sequence: readU64(view, legacyEntry.sequenceAt),
    syncedThrough: readU64(view, legacyEntry.syncedThroughAt),
    digest: view.getUint32(legacyEntry.digestAt, true),
    records,
  };
}
