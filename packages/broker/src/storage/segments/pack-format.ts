/**
 * Packed segments: files that hold only the live data of a range of the log. docs/internals/formats.md shows the layout.
 *
 * Values keep their addresses, as do the blocks in version 1. A directory in memory, with one row per chunk of at most 64 KiB,
 * tells which chunk holds an address; the chunk lists its runs of bytes. Bytes that were not live read as zeros. Version 2
 * adds a part with sorted, compressed blocks: see storage/packs. Version 3 is a head, whose blocks are in a bucket: see
 * storage/tier.
 *
 * A file is never changed. Its name contains its range, and the entry after which its data was live. Of two files with
 * the same range the one with the later entry counts. Every file whose range lies inside that of a packed segment is a
 * leftover.
 */
import { readU64, writeU64 } from '../../codec/format.ts';
import { joinBytes } from '../../platform/base/join-bytes.ts';
import type { Disk, DiskFile, LogAddress } from '../../platform/ports/mod.ts';
import { scanFrames } from '../packs/frames.ts';
import type { Checksum } from './log-checksum.ts';
import { LogDamage } from './log-damage.ts';
import { segmentFolder } from './segment-format.ts';

/** The range of a packed segment, and the entry after which its data was judged to be live. */
export interface PackName {
  readonly base: LogAddress;
  readonly end: LogAddress;
  readonly judgedAfter: number;
}

/** The facts in the header of a packed segment. */
export interface PackFacts extends PackName {
  /** Sequence of the first entry of the range. */
  readonly firstSequence: number;
  /** Epoch of the last segment in the range. */
  readonly epoch: number;
  /**
   * Stamp of the newest append whose ids are only in the sidecar of the range, not in this file; 0 = there are none.
   */
  readonly idsStampUs: number;
  /** Bytes of blocks in the file, and of all live data. */
  readonly blockBytes: number;
  readonly liveBytes: number;
  /** Null in version 1. */
  readonly sorted: SortedFacts | null;
  /** Only in a head, where it follows the values. The other facts then leave out the blocks. */
  readonly runIndex?: { readonly at: number; readonly bytes: number };
}

/** The sorted part of a pack. It ends with the frames of its directory and its pids. */
export interface SortedFacts {
  readonly directoryAt: number;
  readonly directoryBytes: number;
  readonly pidsBytes: number;
  /** Stamp of the newest block. */
  readonly newestUs: number;
  readonly blocks: number;
  readonly chunks: number;
}

/** What the writer of a pack is told about it. */
export type GivenPackFacts = Omit<PackFacts, 'blockBytes' | 'liveBytes' | 'sorted' | 'runIndex'>;

/** Kind of a run of consecutive bytes: whole block records, or a stored value. */
export type RunKind = 'blocks' | 'value';

export const packHeader = {
  bytes: 128,
  magic: 0x50514d4c, // "LMQP"
  /** The newest, that of a head. Other packs have version 2 with sorted blocks, else 1. */
  version: 3,
  /** u32 */ magicAt: 0,
  /** u32 */ versionAt: 4,
  /** u64 as two u32: xxh64, seed 0, of bytes 16..128 */ checksumAt: 8,
  /** u64 */ baseAt: 16,
  /** u64 */ endAt: 24,
  /** u64 */ judgedAfterAt: 32,
  /** u64 */ firstSequenceAt: 40,
  /** u64 */ idsStampAt: 48,
  /** u64 */ blockBytesAt: 56,
  /** u64 */ liveBytesAt: 64,
  /** u64: where the directory begins, behind the last chunk */ directoryAt: 72,
  /** u64 as two u32: xxh64, seed 0, of the directory */ directoryChecksumAt: 80,
  /** u32 */ chunksAt: 88,
  /** u32 */ epochAt: 92,
  /** u64; this and the following are 0 in version 1; in a head, the first two place the run index */ sortedDirectoryAt: 96,
  /** u32 */ sortedDirectoryBytesAt: 104,
  /** u32 */ pidsBytesAt: 108,
  /** u64 */ newestStampAt: 112,
  /** u32 */ sortedBlocksAt: 120,
  /** u32 */ sortedChunksAt: 124,
} as const;

/** Rows of the directory: u64 address of the chunk's first byte | u64 position of the chunk in the file. */
const directoryRowBytes = 16;

/** A chunk: this head, the list of its runs, and then their bytes. */
export const packChunk = {
  headBytes: 16,
  /** u64 as two u32: xxh64, seed 0, of all behind it */ checksumAt: 0,
  /** u32: of the whole chunk */ lengthAt: 8,
  /** u32 */ runsAt: 12,
  /** u64 address | u32 length | u32 kind: 1 = blocks, 2 = a value */ runBytes: 16,
  /** A run that does not fit is continued in the next chunk. */
  dataBytesMax: 64 * 1024,
} as const;

/** One large sync at the end would delay those of the log. */
const bytesPerSync = 8 * 1024 * 1024;

const kindNumber = { blocks: 1, value: 2 } as const;

const nameDigits = 16;
const namePattern = /^([0-9a-f]{16})-([0-9a-f]{16})-([0-9a-f]{16})\.pack$/;

/** `segments/<base>-<end>-<judgedAfter>.pack`, each of 16 hexadecimal digits. */
export function packPath({ base, end, judgedAfter }: PackName): string {
  const digits = [base, end, judgedAfter].map((number) => number.toString(16).padStart(nameDigits, '0'));
  return `${segmentFolder}/${digits.join('-')}.pack`;
}

/** The facts in a file's name; undefined when the file is no packed segment. */
export function packNameOf(name: string): PackName | undefined {
  const parts = namePattern
    .exec(name)
    ?.slice(1)
    .map((digits) => Number.parseInt(digits, 16));
  if (parts === undefined || !parts.every(Number.isSafeInteger)) return undefined;
  return { base: parts[0], end: parts[1], judgedAfter: parts[2] };
}

/** Temporary path of a packed segment until it gets its name. Worthless after a crash. */
export const packTemporaryPath = `${segmentFolder}/pack.tmp`;
export const cacheFolder = 'tier-cache';
/** A pack on its way to or from the bucket, while others are written. */
export const transferPath = `${cacheFolder}/transfer`;

/** Reads and checks the header of the file with this name. Returns the problem as a text. */
export function readPackHeader(bytes: Uint8Array, name: PackName, checksum: Checksum): PackFacts | string {
  const h = packHeader;
  if (bytes.length < h.bytes) return 'the file is shorter than the header of a packed segment';
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.getUint32(h.magicAt, true) !== h.magic) return 'the file is not a packed segment (bad magic)';
  const version = view.getUint32(h.versionAt, true);
  if (version < 1 || version > h.version)
    return `format version ${version} of packed segments is not known to this broker`;
  if (!holds(bytes, view, h.checksumAt, 16, h.bytes, checksum)) return 'the header fails its checksum';
  const sorted = {
    directoryAt: readU64(view, h.sortedDirectoryAt),
    directoryBytes: view.getUint32(h.sortedDirectoryBytesAt, true),
    pidsBytes: view.getUint32(h.pidsBytesAt, true),
    newestUs: readU64(view, h.newestStampAt),
    blocks: view.getUint32(h.sortedBlocksAt, true),
    chunks: view.getUint32(h.sortedChunksAt, true),
  };
  if (sorted.blocks > 0 ? version !== 2 : version === 2) return 'the header does not match its version';
  const facts = {
    ...(version === 3 ? { runIndex: { at: sorted.directoryAt, bytes: sorted.directoryBytes } } : {}),
    sorted: sorted.blocks > 0 ? sorted : null,
    base: readU64(view, h.baseAt),
    end: readU64(view, h.endAt),
    judgedAfter: readU64(view, h.judgedAfterAt),
    firstSequence: readU64(view, h.firstSequenceAt),
    epoch: view.getUint32(h.epochAt, true),
    idsStampUs: readU64(view, h.idsStampAt),
    blockBytes: readU64(view, h.blockBytesAt),
    liveBytes: readU64(view, h.liveBytesAt),
  };
  const isNamed = facts.base === name.base && facts.end === name.end && facts.judgedAfter === name.judgedAfter;
  return isNamed ? facts : 'the header does not match the name of the file';
}

/** Places of the chunks in a packed segment, ascending by address. */
export interface PackDirectory {
  readonly addresses: Float64Array;
  /** One more element than there are chunks: the last is the position of the directory. */
  readonly positions: Float64Array;
}

/** Rejects with LogDamage when the header is damaged. */
export async function readPackFacts(
  file: DiskFile,
  name: PackName,
  checksum: Checksum,
  header: Uint8Array = new Uint8Array(packHeader.bytes),
): Promise<PackFacts> {
  const facts = readPackHeader(header.subarray(0, await file.read(header, 0)), name, checksum);
  if (typeof facts === 'string') throw new LogDamage(packPath(name), name.base, facts);
  return facts;
}

/** Rejects with LogDamage when the header or the directory is damaged. */
export async function readPackDirectory(file: DiskFile, name: PackName, checksum: Checksum): Promise<PackDirectory> {
  const h = packHeader;
  const damage = (reason: string): LogDamage => new LogDamage(packPath(name), name.base, reason);
  const header = new Uint8Array(h.bytes);
  await readPackFacts(file, name, checksum, header);
  const view = new DataView(header.buffer);
  const chunks = view.getUint32(h.chunksAt, true);
  const directoryAt = readU64(view, h.directoryAt);
  const bytes = new Uint8Array(chunks * directoryRowBytes);
  const isRead = (await readWhole(file, bytes, directoryAt)) === bytes.length;
  checksum.checksum(bytes, 0, bytes.length);
  const isWhole =
    view.getUint32(h.directoryChecksumAt, true) === checksum.low &&
    view.getUint32(h.directoryChecksumAt + 4, true) === checksum.high;
  if (!isRead || !isWhole) throw damage('the directory fails its checksum');
  const rows = new DataView(bytes.buffer);
  const directory = { addresses: new Float64Array(chunks), positions: new Float64Array(chunks + 1) };
  for (let i = 0; i < chunks; i++) {
    directory.addresses[i] = readU64(rows, i * directoryRowBytes);
    directory.positions[i] = readU64(rows, i * directoryRowBytes + 8);
  }
  directory.positions[chunks] = directoryAt;
  return directory;
}

/** A chunk that was read and checked. */
export interface PackChunk {
  readonly number: number;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly runs: number;
}

/** Rejects with LogDamage when the chunk is damaged. */
export async function readPackChunk(
  file: DiskFile,
  name: PackName,
  { addresses, positions }: PackDirectory,
  number: number,
  checksum: Checksum,
): Promise<PackChunk> {
  const bytes = new Uint8Array(positions[number + 1] - positions[number]);
  const view = new DataView(bytes.buffer);
  const c = packChunk;
  const isRead = (await readWhole(file, bytes, positions[number])) === bytes.length && bytes.length > c.headBytes;
  const isWhole =
    isRead &&
    view.getUint32(c.lengthAt, true) === bytes.length &&
    holds(bytes, view, c.checksumAt, c.lengthAt, bytes.length, checksum) &&
    readU64(view, c.headBytes) === addresses[number];
  if (!isWhole) throw new LogDamage(packPath(name), addresses[number], 'the chunk there is damaged');
  return { number, bytes, view, runs: view.getUint32(c.runsAt, true) };
}

/** Visits the runs of a chunk, ascending by address; `at` is the index of a run's bytes in the chunk. */
export function visitRuns(
  { view, runs }: PackChunk,
  visit: (address: LogAddress, length: number, kind: RunKind, at: number) => void,
): void {
  const c = packChunk;
  let at = c.headBytes + runs * c.runBytes;
  for (let i = 0, row = c.headBytes; i < runs; i++, row += c.runBytes) {
    const length = view.getUint32(row + 8, true);
    visit(readU64(view, row), length, view.getUint32(row + 12, true) === kindNumber.blocks ? 'blocks' : 'value', at);
    at += length;
  }
}

/** Reads a packed segment by addresses. */
export class PackReader {
  readonly #file: DiskFile;
  readonly #name: PackName;
  readonly #directory: PackDirectory;
  readonly #checksum: Checksum;
  /** The chunk read last: consecutive reads mostly ask for neighbours. */
  #last: PackChunk | null = null;

  constructor(file: DiskFile, name: PackName, directory: PackDirectory, checksum: Checksum) {
    this.#file = file;
    this.#name = name;
    this.#directory = directory;
    this.#checksum = checksum;
  }

  /**
   * Fills `target` with the bytes from `address` on. Those that were not alive are zeros, and so are those of a damaged
   * chunk: whoever reads a block or a value compares it with its own checksum.
   */
  async read(target: Uint8Array, address: LogAddress): Promise<void> {
    const { addresses } = this.#directory;
    const end = address + target.length;
    target.fill(0);
    for (let i = Math.max(0, lastAtOrBefore(addresses, address)); i < addresses.length && addresses[i] < end; i++) {
      const chunk = await this.chunk(i).catch((error: unknown) => {
        if (error instanceof LogDamage) return null;
        throw error;
      });
      if (chunk === null) continue;
      visitRuns(chunk, (from, length, _kind, at) => {
        if (from >= end || from + length <= address) return;
        const first = Math.max(from, address);
        const last = Math.min(from + length, end);
        target.set(chunk.bytes.subarray(at + first - from, at + last - from), first - address);
      });
    }
  }

  async chunk(number: number): Promise<PackChunk> {
    const known = this.#last;
    if (known?.number === number) return known;
    const chunk = await readPackChunk(this.#file, this.#name, this.#directory, number, this.#checksum);
    this.#last = chunk;
    return chunk;
  }

  /** Visits each run as a whole, also when it spans several chunks. `bytes` are valid during the call. */
  async visit(take: (address: LogAddress, bytes: Uint8Array, kind: RunKind) => void): Promise<void> {
    let address = 0;
    let kind: RunKind = 'value';
    let pieces: Uint8Array[] = [];
    let length = 0;
    const flush = (): void => {
      if (pieces.length > 0) take(address, joinBytes(pieces), kind);
      pieces = [];
      length = 0;
    };
    for (let i = 0; i < this.#directory.addresses.length; i++) {
      const chunk = await this.chunk(i);
      visitRuns(chunk, (from, runLength, runKind, at) => {
        const isContinued = pieces.length > 0 && kind === runKind && from === address + length;
        if (!isContinued) {
          flush();
          address = from;
          kind = runKind;
        }
        pieces.push(chunk.bytes.subarray(at, at + runLength));
        length += runLength;
      });
    }
    flush();
  }
}

/** Reads and checks all of a packed segment. Rejects with LogDamage when a part is damaged. */
export async function checkPack(disk: Disk, checksum: Checksum, name: PackName): Promise<void> {
  const file = await disk.open(packPath(name), 'read');
  await checkPackFile(file, name, checksum, () => undefined).finally(() => file.close());
}

/** As `checkPack`, and passes on the frames of the sorted part or the run index. */
export async function checkPackFile(
  file: DiskFile,
  name: PackName,
  checksum: Checksum,
  visit: (frame: Uint8Array) => Promise<void> | void,
): Promise<void> {
  const directory = await readPackDirectory(file, name, checksum);
  const reader = new PackReader(file, name, directory, checksum);
  const chunks = directory.addresses.length;
  for (let chunk = 0; chunk < chunks; chunk++) await reader.chunk(chunk);
  const { sorted, runIndex = { at: 0, bytes: 0 } } = await readPackFacts(file, name, checksum);
  const end = sorted ? sorted.directoryAt + sorted.directoryBytes + sorted.pidsBytes : runIndex.at + runIndex.bytes;
  if (end === 0) return;
  const reached = await scanFrames(
    file,
    directory.positions[chunks] + chunks * directoryRowBytes,
    end,
    checksum,
    visit,
  );
  if (reached < end)
    throw new LogDamage(packPath(name), name.base, `the frame at byte ${reached} of the file is damaged`);
}

/**
 * Writes a packed segment to a temporary file: runs are added in order of address, a `SortedWriter` may follow, then
 * `finish` gives the file its name.
 */
export class PackWriter {
  readonly #disk: Disk;
  readonly #file: DiskFile;
  readonly #checksum: Checksum;
  readonly #chunk = new Uint8Array(packChunk.dataBytesMax);
  readonly #runs: { address: LogAddress; length: number; readonly kind: RunKind }[] = [];
  readonly #directory: { readonly address: LogAddress; readonly position: number }[] = [];
  #filled = 0;
  #position: number = packHeader.bytes;
  #blockBytes = 0;
  #liveBytes = 0;
  #syncedPosition = 0;
  readonly #path: string;
  /** The directory, once the runs have ended. */
  #written: { readonly bytes: Uint8Array; readonly position: number } | null = null;

  private constructor(disk: Disk, path: string, file: DiskFile, checksum: Checksum) {
    this.#disk = disk;
    this.#path = path;
    this.#file = file;
    this.#checksum = checksum;
  }

  static async begin(disk: Disk, checksum: Checksum, path = packTemporaryPath): Promise<PackWriter> {
    return new PackWriter(disk, path, await disk.open(path, 'create'), checksum);
  }

  async add(address: LogAddress, bytes: Uint8Array, kind: RunKind): Promise<void> {
    if (kind === 'blocks') this.#blockBytes += bytes.length;
    this.#liveBytes += bytes.length;
    for (let at = 0; at < bytes.length;) {
      if (this.#filled === this.#chunk.length) await this.#writeChunk();
      const length = Math.min(bytes.length - at, this.#chunk.length - this.#filled);
      this.#chunk.set(bytes.subarray(at, at + length), this.#filled);
      this.#filled += length;
      const last = this.#runs.at(-1);
      if (last !== undefined && last.kind === kind && last.address + last.length === address + at)
        last.length += length;
      else this.#runs.push({ address: address + at, length, kind });
      at += length;
    }
  }

  /** Writes the directory. Resolves with the position after it. */
  async endRuns(): Promise<number> {
    if (this.#filled > 0) await this.#writeChunk();
    const bytes = new Uint8Array(this.#directory.length * directoryRowBytes);
    const rows = new DataView(bytes.buffer);
    this.#directory.forEach(({ address, position }, i) => {
      writeU64(rows, i * directoryRowBytes, address);
      writeU64(rows, i * directoryRowBytes + 8, position);
    });
    this.#written = { bytes, position: this.#position };
    await this.append([bytes]);
    return this.#position;
  }

  async append(pieces: readonly Uint8Array[]): Promise<void> {
    const bytes = joinBytes(pieces);
    if (bytes.length > 0) await this.#file.write(bytes, this.#position);
    this.#position += bytes.length;
    if (this.#position - this.#syncedPosition < bytesPerSync) return;
    await this.#file.sync();
    this.#syncedPosition = this.#position;
  }

  /**
   * Resolves when the temporary file is complete and on disk.
   * @param runIndex makes the pack a head
   */
  async seal(
    facts: GivenPackFacts,
    sorted: (SortedFacts & { readonly blockBytes: number }) | null,
    runIndex?: Uint8Array,
  ): Promise<PackFacts> {
    if (this.#written === null) await this.endRuns();
    const at = this.#position;
    if (runIndex !== undefined) await this.append([runIndex]);
    const sortedBytes = sorted?.blockBytes ?? 0;
    const written = {
      ...facts,
      ...(runIndex === undefined ? {} : { runIndex: { at, bytes: runIndex.length } }),
      sorted,
      blockBytes: this.#blockBytes + sortedBytes,
      liveBytes: this.#liveBytes + sortedBytes,
    };
    await this.#file.write(this.#header(written), 0);
    await this.#file.sync();
    await this.#file.close();
    return written;
  }

  /** Resolves when the file is on disk under its name. */
  async finish(facts: GivenPackFacts, sorted: Parameters<PackWriter['seal']>[1] = null): Promise<PackFacts> {
    const written = await this.seal(facts, sorted);
    await this.#disk.rename(this.#path, packPath(facts));
    await this.#disk.syncFolder(segmentFolder);
    return written;
  }

  /** Removes the temporary file. */
  async abandon(): Promise<void> {
    await this.#file.close().catch(() => undefined);
    await this.#disk.remove(this.#path).catch(() => undefined);
  }

  #header(facts: PackFacts): Uint8Array {
    const h = packHeader;
    const { sorted, runIndex } = facts;
    const { bytes: directory, position } = this.#written as { bytes: Uint8Array; position: number };
    const bytes = new Uint8Array(h.bytes);
    const view = new DataView(bytes.buffer);
    view.setUint32(h.magicAt, h.magic, true);
    view.setUint32(h.versionAt, runIndex ? 3 : sorted === null ? 1 : 2, true);
    writeU64(view, h.baseAt, facts.base);
    writeU64(view, h.endAt, facts.end);
    writeU64(view, h.judgedAfterAt, facts.judgedAfter);
    writeU64(view, h.firstSequenceAt, facts.firstSequence);
    writeU64(view, h.idsStampAt, facts.idsStampUs);
    writeU64(view, h.blockBytesAt, facts.blockBytes);
    writeU64(view, h.liveBytesAt, facts.liveBytes);
    writeU64(view, h.directoryAt, position);
    if (sorted !== null) {
      writeU64(view, h.sortedDirectoryAt, sorted.directoryAt);
      view.setUint32(h.sortedDirectoryBytesAt, sorted.directoryBytes, true);
      view.setUint32(h.pidsBytesAt, sorted.pidsBytes, true);
      writeU64(view, h.newestStampAt, sorted.newestUs);
      view.setUint32(h.sortedBlocksAt, sorted.blocks, true);
      view.setUint32(h.sortedChunksAt, sorted.chunks, true);
    }
    if (runIndex !== undefined) {
      writeU64(view, h.sortedDirectoryAt, runIndex.at);
      view.setUint32(h.sortedDirectoryBytesAt, runIndex.bytes, true);
    }
    view.setUint32(h.chunksAt, this.#directory.length, true);
    view.setUint32(h.epochAt, facts.epoch, true);
    seal(view, h.directoryChecksumAt, directory, 0, directory.length, this.#checksum);
    seal(view, h.checksumAt, bytes, 16, h.bytes, this.#checksum);
    return bytes;
  }

  async #writeChunk(): Promise<void> {
    const c = packChunk;
    const runsEnd = c.headBytes + this.#runs.length * c.runBytes;
    const bytes = new Uint8Array(runsEnd + this.#filled);
    const view = new DataView(bytes.buffer);
    view.setUint32(c.lengthAt, bytes.length, true);
    view.setUint32(c.runsAt, this.#runs.length, true);
    this.#runs.forEach(({ address, length, kind }, i) => {
      const row = c.headBytes + i * c.runBytes;
      writeU64(view, row, address);
      view.setUint32(row + 8, length, true);
      view.setUint32(row + 12, kindNumber[kind], true);
    });
    bytes.set(this.#chunk.subarray(0, this.#filled), runsEnd);
    seal(view, c.checksumAt, bytes, c.lengthAt, bytes.length, this.#checksum);
    await this.#file.write(bytes, this.#position);
    this.#directory.push({ address: this.#runs[0].address, position: this.#position });
    this.#position += bytes.length;
    this.#runs.length = 0;
    this.#filled = 0;
  }
}

/** Index of the last number that is at most `value`; −1 when there is none. */
function lastAtOrBefore(ascending: Float64Array, value: number): number {
  let low = 0;
  let high = ascending.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (ascending[middle] <= value) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

async function readWhole(file: DiskFile, target: Uint8Array, position: number): Promise<number> {
  let got = 0;
  while (got < target.length) {
    const count = await file.read(target.subarray(got), position + got);
    if (count === 0) break;
    got += count;
  }
  return got;
}

/** Writes the checksum of bytes[from, to) at `at`. */
function seal(view: DataView, at: number, bytes: Uint8Array, from: number, to: number, checksum: Checksum): void {
  checksum.checksum(bytes, from, to);
  view.setUint32(at, checksum.low, true);
  view.setUint32(at + 4, checksum.high, true);
}

function holds(bytes: Uint8Array, view: DataView, at: number, from: number, to: number, checksum: Checksum): boolean {
  checksum.checksum(bytes, from, to);
  return view.getUint32(at, true) === checksum.low && view.getUint32(at + 4, true) === checksum.high;
}
