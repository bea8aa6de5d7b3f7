/**
 * Snapshot files: `snapshots/<sequence, 16 hex digits>.snap`. A file is a container of named chunks of bytes, whose
 * contents belong to the state. docs/internals/formats.md shows the layout.
 *
 *   header 64 bytes | chunk | chunk | … | trailer
 *
 * Every part has a checksum, the sequence of the snapshot and its number in the file, and the trailer has the number of
 * parts. So a file that was cut, changed or pieced together from two is always detected. A file gets its name only when
 * all of it is on disk, so a crash leaves earlier snapshots unchanged.
 */
import { readU64, writeU64 } from '../codec/format.ts';
import type { Disk, DiskFile, LogAddress } from '../platform/ports/mod.ts';
import type { Checksum } from './segments/log-checksum.ts';

export const snapshotFolder = 'snapshots';

/** Longest chunk; the writer cuts longer ones. */
export const snapshotChunkBytesMax = 8 * 1024 * 1024;
/** Longest name of a section, in ASCII characters. */
export const snapshotNameLengthMax = 64;
/** Chunks up to this size are gathered into one write. */
const gatheredBytesMax = 256 * 1024;
/** Bytes written between two syncs: one large sync at the end would delay the syncs of the log on the same disk. */
const bytesPerSync = 32 * 1024 * 1024;
const readBytes = 1024 * 1024;

export const snapshotHeader = {
  bytes: 64,
  magic: 0x4e514d4c, // "LMQN"
  version: 1,
  /** u32 */ magicAt: 0,
  /** u32 */ versionAt: 4,
  /** u64 as two u32: xxh64, seed 0, of bytes 16..64 */ checksumAt: 8,
  /** u64 */ sequenceAt: 16,
  /** u64 */ addressAt: 24,
  /** u64 */ stampAt: 32,
  /** u32 */ digestAt: 40,
  /** u32 */ formatAt: 44,
  /** zeros up to 64 */ reservedAt: 48,
} as const;

/** In front of each chunk; the trailer is a chunk head of its own kind, with nothing behind it. */
const chunkHead = {
  bytes: 48,
  chunkMagic: 0x4b514d4c, // "LMQK"
  trailerMagic: 0x54514d4c, // "LMQT"
  /** u32 */ magicAt: 0,
  /** u32: length of the name behind the head; of the trailer 0 */ nameLengthAt: 4,
  /** u64 as two u32: xxh64, seed 0, of bytes 16.. of the head and the name */ checksumAt: 8,
  /** u64: of the snapshot */ sequenceAt: 16,
  /** u32: 0, 1, 2 … ; of the trailer the number of chunks */ numberAt: 24,
  /** u32: bytes behind the name; of the trailer 0 */ lengthAt: 28,
  /** u64 as two u32: xxh64, seed 0, of those bytes; of the trailer 0 */ contentChecksumAt: 32,
  /** u64: content bytes of all chunks before this one */ contentBeforeAt: 40,
} as const;

/** Facts of the state in a snapshot. All numbers are below 2^53, `digest` and `format` below 2^32. */
export interface SnapshotMeta {
  /** Sequence of the last log entry that the state includes. */
  readonly sequence: number;
  /** Log address behind that entry, where a replay continues. */
  readonly address: LogAddress;
  /** Broker time of that entry, microseconds. */
  readonly stampUs: number;
  /** Digest of the state. */
  readonly digest: number;
  /** Version of the contents of the sections. */
  readonly format: number;
}

/** A piece of a section. Consecutive pieces with the same name form one section. */
export interface SnapshotChunk {
  /** ASCII, 1 to 64 characters. */
  readonly name: string;
  readonly bytes: Uint8Array;
}

/** A snapshot whose header is whole. */
export interface StoredSnapshot {
  /** Path in the data folder. */
  readonly path: string;
  readonly meta: SnapshotMeta;
  /**
   * The chunks in their written order. The bytes of a chunk are valid until the next one is requested. Checks
   * everything; rejects with SnapshotDamage or SnapshotUnread.
   */
  chunks(): AsyncGenerator<SnapshotChunk, void, undefined>;
}

/** The file of a snapshot is damaged. */
export class SnapshotDamage extends Error {
  readonly code = 'ESNAPSHOTDAMAGE';
  readonly path: string;

  constructor(path: string, reason: string, options?: { cause: unknown }) {
    super(`the snapshot ${path} is damaged: ${reason}`, options);
    this.name = 'SnapshotDamage';
    this.path = path;
  }
}

/** A snapshot could not be read for a reason other than its contents: it may be whole, and is kept. */
export class SnapshotUnread extends Error {
  readonly code = 'ESNAPSHOTUNREAD';
  readonly path: string;

  constructor(path: string, reason: string, options?: { cause: unknown }) {
    super(`the snapshot ${path} cannot be read: ${reason}`, options);
    this.name = 'SnapshotUnread';
    this.path = path;
  }
}

const nameDigits = 16;
const namePattern = /^[0-9a-f]{16}\.snap$/;
const temporaryPattern = /^[0-9a-f]{16}\.tmp$/;

/** The sequence in a file's name; undefined when the file is no snapshot. */
export function snapshotSequenceOf(name: string): number | undefined {
  if (!namePattern.test(name)) return undefined;
  const sequence = Number.parseInt(name.slice(0, nameDigits), 16);
  return Number.isSafeInteger(sequence) ? sequence : undefined;
}

function pathOf(sequence: number, extension: 'snap' | 'tmp'): string {
  return `${snapshotFolder}/${sequence.toString(16).padStart(nameDigits, '0')}.${extension}`;
}

/**
 * Writes a snapshot. When it resolves, the snapshot is durable, and snapshots older than `oldest` and unfinished ones
 * are removed. `oldest` is a sequence from which on a second whole snapshot exists, such as the one that the new
 * snapshot was built from: so two whole ones always stay, however many between them are damaged or unreadable. Only one
 * writer may run at a time. The bytes of each chunk are used until the next one is requested. Rejects with errors of
 * `chunks` or of the disk; the older snapshots then all stay.
 */
export async function writeSnapshot(
  disk: Disk,
  checksum: Checksum,
  meta: SnapshotMeta,
  chunks: AsyncIterable<SnapshotChunk> | Iterable<SnapshotChunk>,
  oldest: number,
): Promise<{ path: string; bytes: number }> {
  await disk.makeFolder(snapshotFolder);
  await disk.syncFolder('');
  const temporary = pathOf(meta.sequence, 'tmp');
  const path = pathOf(meta.sequence, 'snap');
  const file = await disk.open(temporary, 'create');
  let bytes: number;
  try {
    const writer = new SnapshotWriter(file, checksum, meta.sequence);
    await writer.header(meta);
    for await (const { name, bytes: content } of chunks) {
      let from = 0;
      do {
        const to = Math.min(content.length, from + snapshotChunkBytesMax);
        await writer.chunk(name, content, from, to);
        from = to;
      } while (from < content.length);
    }
    bytes = await writer.end();
    await file.sync();
  } finally {
    await file.close();
  }
  await disk.rename(temporary, path);
  await disk.syncFolder(snapshotFolder);
  await removeSuperseded(disk, oldest);
  return { path, bytes };
}

/**
 * The snapshots in the folder up to a sequence, newest first, or the errors that keep them from being used. Changes nothing in the folder.
 *
 * @param reads `headers`: what is behind the header is checked only when the chunks are read. Default: each snapshot is read from end to end.
 */
export async function* findSnapshots(
  disk: Disk,
  checksum: Checksum,
  throughSequence = Number.POSITIVE_INFINITY,
  reads: 'all' | 'headers' = 'all',
): AsyncGenerator<StoredSnapshot | SnapshotDamage | SnapshotUnread, void, undefined> {
  for (const sequence of await listSnapshots(disk)) {
    if (sequence > throughSequence) continue;
    try {
      yield await openSnapshot(disk, checksum, sequence, reads);
    } catch (error) {
      if (!(error instanceof SnapshotDamage || error instanceof SnapshotUnread)) throw error;
      yield error;
    }
  }
}

/** Sequences of the snapshots in the folder, newest first. Does not read the files. */
export async function listSnapshots(disk: Disk): Promise<number[]> {
  const sequences: number[] = [];
  for (const name of await disk.list(snapshotFolder)) {
    const sequence = snapshotSequenceOf(name);
    if (sequence !== undefined) sequences.push(sequence);
  }
  return sequences.sort((a, b) => b - a);
}

/**
 * Facts and lengths of the snapshots up to a sequence, newest first. Reads only their headers; a snapshot with a
 * damaged or unreadable header is left out.
 */
export async function listSnapshotMetas(
  disk: Disk,
  checksum: Checksum,
  throughSequence: number,
): Promise<(SnapshotMeta & { readonly bytes: number })[]> {
  const metas: (SnapshotMeta & { readonly bytes: number })[] = [];
  for (const sequence of await listSnapshots(disk)) {
    if (sequence > throughSequence) continue;
    try {
      metas.push(
        await reading(disk, checksum, sequence, async (reader) => ({
          ...(await reader.header()),
          bytes: await reader.size(),
        })),
      );
    } catch (error) {
      if (!(error instanceof SnapshotDamage || error instanceof SnapshotUnread)) throw error;
    }
  }
  return metas;
}

/** Reads a snapshot from end to end; undefined when all of it is intact. Rejects with SnapshotUnread. */
export async function checkSnapshot(
  disk: Disk,
  checksum: Checksum,
  sequence: number,
): Promise<SnapshotDamage | undefined> {
  try {
    await openSnapshot(disk, checksum, sequence);
    return undefined;
  } catch (error) {
    if (error instanceof SnapshotDamage) return error;
    throw error;
  }
}

/**
 * The oldest whole snapshot, which with the log behind it covers most; it is read once. `from`: address behind which
 * the log is complete, so that older snapshots are useless; one of them may reappear after a power cut when its removal
 * was not durable. Undefined when there is none; rejects with SnapshotUnread when an unreadable snapshot might be one.
 */
export async function openOldestSnapshot(
  disk: Disk,
  checksum: Checksum,
  from: LogAddress,
): Promise<StoredSnapshot | undefined> {
  let oldest: StoredSnapshot | undefined;
  let unread: SnapshotUnread | undefined;
  for await (const found of findSnapshots(disk, checksum)) {
    if (found instanceof SnapshotUnread) unread = found;
    else if (!(found instanceof Error) && found.meta.address >= from) oldest = found;
  }
  if (oldest === undefined && unread !== undefined) throw unread;
  return oldest;
}

async function removeSuperseded(disk: Disk, oldest: number): Promise<void> {
  let removed = false;
  for (const sequence of await listSnapshots(disk)) {
    if (sequence >= oldest) continue;
    await disk.remove(pathOf(sequence, 'snap'));
    removed = true;
  }
  for (const name of await disk.list(snapshotFolder)) {
    if (!temporaryPattern.test(name)) continue;
    await disk.remove(`${snapshotFolder}/${name}`);
    removed = true;
  }
  if (removed) await disk.syncFolder(snapshotFolder);
}

class SnapshotWriter {
  private readonly file: DiskFile;
  private readonly checksum: Checksum;
  private readonly sequence: number;
  private readonly gathered = new Uint8Array(gatheredBytesMax + chunkHead.bytes + snapshotNameLengthMax);
  private readonly view = new DataView(this.gathered.buffer);
  private filled = 0;
  private written = 0;
  private synced = 0;
  private chunkCount = 0;
  private contentBytes = 0;

  constructor(file: DiskFile, checksum: Checksum, sequence: number) {
    this.file = file;
    this.checksum = checksum;
    this.sequence = sequence;
  }

  async header(meta: SnapshotMeta): Promise<void> {
    const h = snapshotHeader;
    const { gathered, view, checksum } = this;
    gathered.fill(0, 0, h.bytes);
    view.setUint32(h.magicAt, h.magic, true);
    view.setUint32(h.versionAt, h.version, true);
    writeU64(view, h.sequenceAt, meta.sequence);
    writeU64(view, h.addressAt, meta.address);
    writeU64(view, h.stampAt, meta.stampUs);
    view.setUint32(h.digestAt, meta.digest, true);
    view.setUint32(h.formatAt, meta.format, true);
    checksum.checksum(gathered, h.checksumAt + 8, h.bytes);
    view.setUint32(h.checksumAt, checksum.low, true);
    view.setUint32(h.checksumAt + 4, checksum.high, true);
    this.filled = h.bytes;
    await this.flush();
  }

  async chunk(name: string, content: Uint8Array, from: number, to: number): Promise<void> {
    const length = to - from;
    const needed = chunkHead.bytes + name.length + Math.min(length, gatheredBytesMax);
    if (this.filled + needed > this.gathered.length) await this.flush();
    this.checksum.checksum(content, from, to);
    this.head(chunkHead.chunkMagic, name, length, this.checksum.high, this.checksum.low);
    this.chunkCount++;
    this.contentBytes += length;
    if (this.filled + length <= this.gathered.length) {
      this.gathered.set(content.subarray(from, to), this.filled);
      this.filled += length;
      return;
    }
    await this.flush();
    await this.write(content.subarray(from, to));
  }

  /** Writes the trailer; returns the length of the file. */
  async end(): Promise<number> {
    if (this.filled + chunkHead.bytes > this.gathered.length) await this.flush();
    this.head(chunkHead.trailerMagic, '', 0, 0, 0);
    await this.flush();
    return this.written;
  }

  private head(magic: number, name: string, length: number, contentHigh: number, contentLow: number): void {
    const h = chunkHead;
    const { gathered, view, checksum } = this;
    const at = this.filled;
    view.setUint32(at + h.magicAt, magic, true);
    view.setUint32(at + h.nameLengthAt, name.length, true);
    writeU64(view, at + h.sequenceAt, this.sequence);
    view.setUint32(at + h.numberAt, this.chunkCount, true);
    view.setUint32(at + h.lengthAt, length, true);
    view.setUint32(at + h.contentChecksumAt, contentLow, true);
    view.setUint32(at + h.contentChecksumAt + 4, contentHigh, true);
    writeU64(view, at + h.contentBeforeAt, this.contentBytes);
    writeName(gathered, at + h.bytes, name, magic === h.trailerMagic ? 0 : 1);
    checksum.checksum(gathered, at + h.checksumAt + 8, at + h.bytes + name.length);
    view.setUint32(at + h.checksumAt, checksum.low, true);
    view.setUint32(at + h.checksumAt + 4, checksum.high, true);
    this.filled = at + h.bytes + name.length;
  }

  private async flush(): Promise<void> {
    if (this.filled === 0) return;
    const { filled } = this;
    this.filled = 0;
    await this.write(this.gathered.subarray(0, filled));
  }

  private async write(bytes: Uint8Array): Promise<void> {
    await this.file.write(bytes, this.written);
    this.written += bytes.length;
    if (this.written - this.synced < bytesPerSync) return;
    await this.file.sync();
    this.synced = this.written;
  }
}

/** Throws a RangeError for a name that is too long, too short or not ASCII. */
function writeName(target: Uint8Array, at: number, name: string, lengthMin: number): void {
  if (name.length < lengthMin || name.length > snapshotNameLengthMax) {
    throw new RangeError(`a section's name has 1 to ${snapshotNameLengthMax} characters: '${name}'`);
  }
  for (let i = 0; i < name.length; i++) {
    const code = name.charCodeAt(i);
    if (code < 0x20 || code > 0x7e) throw new RangeError(`a section's name is printable ASCII: '${name}'`);
    target[at + i] = code;
  }
}

async function openSnapshot(
  disk: Disk,
  checksum: Checksum,
  sequence: number,
  reads: 'all' | 'headers' = 'all',
): Promise<StoredSnapshot> {
  const meta = await reading(disk, checksum, sequence, async (reader) => {
    const header = await reader.header();
    while (reads === 'all' && (await reader.next()) !== undefined);
    return header;
  });
  return { path: pathOf(sequence, 'snap'), meta, chunks: () => readChunks(disk, checksum, sequence) };
}

async function* readChunks(
  disk: Disk,
  checksum: Checksum,
  sequence: number,
): AsyncGenerator<SnapshotChunk, void, undefined> {
  const reader = await SnapshotReader.open(disk, checksum, sequence);
  try {
    await reader.header();
    for (let chunk = await reader.next(); chunk !== undefined; chunk = await reader.next()) yield chunk;
  } finally {
    await reader.close();
  }
}

async function reading<Result>(
  disk: Disk,
  checksum: Checksum,
  sequence: number,
  read: (reader: SnapshotReader) => Promise<Result>,
): Promise<Result> {
  const reader = await SnapshotReader.open(disk, checksum, sequence);
  try {
    return await read(reader);
  } finally {
    await reader.close();
  }
}

/** Turns an error of the disk into one about the snapshot. */
function unread(path: string): (error: Error) => never {
  return (error) => {
    throw new SnapshotUnread(path, error.message, { cause: error });
  };
}

/**
 * Reads a snapshot from beginning to end and checks all of it. Rejects with SnapshotDamage when it is damaged, and with
 * SnapshotUnread when the disk fails.
 */
class SnapshotReader {
  private readonly file: DiskFile;
  private readonly checksum: Checksum;
  private readonly path: string;
  private readonly sequence: number;
  private bytes = new Uint8Array(readBytes);
  private view = new DataView(this.bytes.buffer);
  /** bytes[at, end) are read and not used yet; `position` is the position of bytes[end] in the file. */
  private at = 0;
  private end = 0;
  private position = 0;
  private chunkCount = 0;
  private contentBytes = 0;

  static async open(disk: Disk, checksum: Checksum, sequence: number): Promise<SnapshotReader> {
    const path = pathOf(sequence, 'snap');
    return new SnapshotReader(await disk.open(path, 'read').catch(unread(path)), checksum, path, sequence);
  }

  private constructor(file: DiskFile, checksum: Checksum, path: string, sequence: number) {
    this.file = file;
    this.checksum = checksum;
    this.path = path;
    this.sequence = sequence;
  }

  close(): Promise<void> {
    return this.file.close();
  }

  size(): Promise<number> {
    return this.file.size().catch(unread(this.path));
  }

  async header(): Promise<SnapshotMeta> {
    const h = snapshotHeader;
    await this.need(h.bytes, 'its header');
    const { view, at } = this;
    if (view.getUint32(at + h.magicAt, true) !== h.magic) throw this.damage('the file is not a snapshot (bad magic)');
    const version = view.getUint32(at + h.versionAt, true);
    if (version !== h.version) throw this.damage(`snapshot format version ${version} is not known to this broker`);
    if (!this.holds(at + h.checksumAt + 8, at + h.bytes, at + h.checksumAt)) {
      throw this.damage('the header fails its checksum');
    }
    const sequence = readU64(view, at + h.sequenceAt);
    if (sequence !== this.sequence) throw this.damage(`its header says sequence ${sequence}`);
    this.at += h.bytes;
    return {
      sequence,
      address: readU64(view, at + h.addressAt),
      stampUs: readU64(view, at + h.stampAt),
      digest: view.getUint32(at + h.digestAt, true),
      format: view.getUint32(at + h.formatAt, true),
    };
  }

  /** The next chunk; undefined after the last one, when the trailer matches the chunks that were read. */
  async next(): Promise<SnapshotChunk | undefined> {
    const h = chunkHead;
    const what = `chunk ${this.chunkCount}`;
    await this.need(h.bytes, what);
    const nameLength = this.view.getUint32(this.at + h.nameLengthAt, true);
    const magic = this.view.getUint32(this.at + h.magicAt, true);
    if ((magic !== h.chunkMagic && magic !== h.trailerMagic) || nameLength > snapshotNameLengthMax) {
      throw this.damage(`neither a chunk nor the trailer stands where ${what} should`);
    }
    await this.need(h.bytes + nameLength, what);
    const head = this.at;
    if (!this.holds(head + h.checksumAt + 8, head + h.bytes + nameLength, head + h.checksumAt)) {
      throw this.damage(`the head of ${what} fails its checksum`);
    }
    if (
      readU64(this.view, head + h.sequenceAt) !== this.sequence ||
      this.view.getUint32(head + h.numberAt, true) !== this.chunkCount ||
      readU64(this.view, head + h.contentBeforeAt) !== this.contentBytes
    ) {
      throw this.damage(`the bytes in the place of ${what} belong elsewhere`);
    }
    if (magic === h.trailerMagic) {
      this.at += h.bytes;
      if ((await this.available(1)) > 0) throw this.damage('bytes follow its trailer');
      return undefined;
    }
    const length = this.view.getUint32(head + h.lengthAt, true);
    const headBytes = h.bytes + nameLength;
    await this.need(headBytes + length, what);
    const { at } = this;
    const from = at + headBytes;
    if (!this.holds(from, from + length, at + h.contentChecksumAt)) {
      throw this.damage(`the content of ${what} fails its checksum`);
    }
    let name = '';
    for (let i = at + h.bytes; i < from; i++) name += String.fromCharCode(this.bytes[i]);
    this.at = from + length;
    this.chunkCount++;
    this.contentBytes += length;
    return { name, bytes: this.bytes.subarray(from, from + length) };
  }

  private holds(from: number, to: number, checksumAt: number): boolean {
    this.checksum.checksum(this.bytes, from, to);
    return (
      this.view.getUint32(checksumAt, true) === this.checksum.low &&
      this.view.getUint32(checksumAt + 4, true) === this.checksum.high
    );
  }

  private async need(count: number, what: string): Promise<void> {
    if ((await this.available(count)) < count) throw this.damage(`it ends within ${what}`);
  }

  /** Tries to have `count` unused bytes in memory. Returns their number, which is lower only at the end of the file. */
  private async available(count: number): Promise<number> {
    if (this.end - this.at >= count) return this.end - this.at;
    if (this.at + count > this.bytes.length) this.makeRoom(count);
    while (this.end - this.at < count) {
      const got = await this.file.read(this.bytes.subarray(this.end), this.position).catch(unread(this.path));
      if (got === 0) break;
      this.end += got;
      this.position += got;
    }
    return this.end - this.at;
  }

  private makeRoom(count: number): void {
    const unused = this.bytes.subarray(this.at, this.end);
    if (count > this.bytes.length) {
      this.bytes = new Uint8Array(count + readBytes);
      this.view = new DataView(this.bytes.buffer);
    }
    this.bytes.set(unused);
    this.end = unused.length;
    this.at = 0;
  }

  private damage(reason: string): SnapshotDamage {
    return new SnapshotDamage(this.path, reason);
  }
}
