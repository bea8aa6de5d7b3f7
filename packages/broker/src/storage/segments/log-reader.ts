/**
 * Reads the log from an address on: at start-up, and in the worker that builds snapshots and sidecars.
 *
 * Never writes. A log that a broker is appending to may be read up to a durable sequence.
 */
import type { Disk, DiskFile, LogAddress } from '../../platform/ports/mod.ts';
import { contentOf, frameHead, frameKind, viewOf } from '../packs/frames.ts';
import { EntryScanner, type EntryVisitor } from './entry-scanner.ts';
import type { Checksum } from './log-checksum.ts';
import { LogDamage } from './log-damage.ts';
import { emptyEntryFacts, entryHeaderBytes } from './log-entry.ts';
import { type LogOptions, logOptions } from './log-options.ts';
import { checkPackFile, type PackFacts, PackReader, packPath, readPackDirectory } from './pack-format.ts';
import { segmentFolder, segmentPath } from './segment-format.ts';
import { listSegmentAndNext, listSegments, type SegmentFile } from './segment-list.ts';

export interface ReadRange {
  /** Address of an entry, address behind an entry, or base of a segment. */
  readonly from: LogAddress;
  /** Sequence of the entry before `from`; −1 = unknown. */
  readonly afterSequence: number;
  /** Sequence of the last entry to visit; all entries up to it must exist. */
  readonly throughSequence: number;
}

export type ReadOptions = Partial<Pick<LogOptions, 'scanBytes'>>;

/**
 * Visits the entries from `range.from` to `range.throughSequence`, in order. Resolves with the address behind the last
 * one. Rejects with LogDamage when one of them cannot be read, and with errors of `visit`.
 */
export async function readLog(
  disk: Disk,
  checksum: Checksum,
  range: ReadRange,
  visit: EntryVisitor,
  options: ReadOptions = {},
): Promise<LogAddress> {
  return readSegments(disk, checksum, await listSegments(disk, checksum, refuse), range, visit, options);
}

/**
 * Visits the entries of the sealed segment that begins at `base`. In a packed segment, each remaining run of blocks is
 * passed as if it were an entry. Sorted blocks get addresses that mean nothing. Rejects as
 * `readLog` does.
 */
export async function readSegment(
  disk: Disk,
  checksum: Checksum,
  base: LogAddress,
  visit: EntryVisitor,
  options: ReadOptions = {},
): Promise<void> {
  const [segment, next] = await listSegmentAndNext(disk, checksum, base, refuse);
  if (segment?.base !== base || next === undefined)
    throw new LogDamage(segmentPath(base), base, 'no such sealed segment');
  const { path } = segment;
  const file = await openListed(disk, path);
  // The segment was packed meanwhile.
  if (file === undefined) return readSegment(disk, checksum, base, visit, options);
  try {
    if (segment.pack === null) await readEntries(file, checksum, segment, next.base, visit, options);
    else if (segment.pack.sorted === null) await readPack(file, checksum, segment.pack, visit);
    else await readSorted(file, checksum, segment.pack, visit);
  } finally {
    await file.close();
  }
}

async function openListed(disk: Disk, path: string): Promise<DiskFile | undefined> {
  try {
    return await disk.open(path, 'read');
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return undefined;
    throw error;
  }
}

async function readEntries(
  file: DiskFile,
  checksum: Checksum,
  segment: SegmentFile,
  end: LogAddress,
  visit: EntryVisitor,
  options: ReadOptions,
): Promise<void> {
  const { base, path } = segment;
  const scanner = new EntryScanner(checksum, logOptions(options));
  beginSegment(scanner, segment, base);
  const range = { base, path, from: base, end, throughSequence: Infinity };
  const stop = await scanner.scan(file, range, visit);
  if (stop.reason !== null || stop.address !== end) {
    throw new LogDamage(path, stop.address, stop.reason ?? `the segment ends here, and should end at ${end}`);
  }
}

async function readPack(file: DiskFile, checksum: Checksum, pack: PackFacts, visit: EntryVisitor): Promise<void> {
  const entry = emptyEntryFacts();
  const reader = new PackReader(file, pack, await readPackDirectory(file, pack, checksum), checksum);
  await reader.visit((address, bytes, kind) => {
    if (kind !== 'blocks') return;
    entry.address = address - entryHeaderBytes;
    entry.length = entryHeaderBytes + bytes.length;
    visit(entry, bytes, new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength), 0, bytes.length);
  });
}

async function readSorted(file: DiskFile, checksum: Checksum, pack: PackFacts, visit: EntryVisitor): Promise<void> {
  const entry = { ...emptyEntryFacts(), address: pack.base - entryHeaderBytes };
  // Starts with a block, which may go on in the next chunks.
  let bytes = new Uint8Array(0);
  let filled = 0;
  await checkPackFile(file, pack, checksum, (frame) => {
    if (frame[frameHead.kindAt] !== frameKind.chunk) return;
    const content = contentOf(frame);
    if (content === null) throw new LogDamage(packPath(pack), pack.base, 'a chunk cannot be inflated');
    if (filled + content.length > bytes.length) {
      const grown = new Uint8Array(2 * (filled + content.length));
      grown.set(bytes.subarray(0, filled));
      bytes = grown;
    }
    bytes.set(content, filled);
    filled += content.length;
    const view = viewOf(bytes);
    let end = 0;
    while (end < filled && end + view.getUint32(end, true) <= filled) end += view.getUint32(end, true);
    if (end === 0) return;
    visit(entry, bytes, view, 0, end);
    bytes.copyWithin(0, end, filled);
    filled -= end;
  });
}

/** As `readLog`, for segments that were listed before. */
export async function readSegments(
  disk: Disk,
  checksum: Checksum,
  segments: readonly SegmentFile[],
  range: ReadRange,
  visit: EntryVisitor,
  options: ReadOptions = {},
): Promise<LogAddress> {
  const { throughSequence } = range;
  if (range.afterSequence >= throughSequence) return range.from;
  const scanner = new EntryScanner(checksum, logOptions(options));
  scanner.sequence = range.afterSequence;
  let address = range.from;
  for (let i = 0; i < segments.length; i++) {
    const segment = segments[i];
    const end = segmentEnd(segments, i);
    const isLast = i === segments.length - 1;
    if (address >= end && !isLast) continue;
    if (segment.pack !== null) {
      throw new LogDamage(
        segment.path,
        address,
        'the entries from here on are needed, but the segment was packed and holds only live data',
      );
    }
    if (address <= segment.base) {
      beginSegment(scanner, segment, address);
      address = segment.base;
    }
    const scanRange = { base: segment.base, path: segment.path, from: address, end, throughSequence };
    const file = await disk.open(segment.path, 'read');
    const stop = await scanner.scan(file, scanRange, visit).finally(() => file.close());
    address = stop.address;
    if (scanner.sequence >= throughSequence) return address;
    if (stop.reason !== null) throw new LogDamage(segment.path, address, stop.reason);
  }
  throw new LogDamage(
    segments[segments.length - 1]?.path ?? segmentFolder,
    address,
    `the log ends here, and is needed up to sequence ${throughSequence}`,
  );
}

/** Address behind the last byte that can belong to the segment. */
export function segmentEnd(segments: readonly SegmentFile[], index: number): LogAddress {
  return index + 1 < segments.length ? segments[index + 1].base : segments[index].roomEnd;
}

/** Begins a segment, which must contain `address` and continue with the next sequence. */
function beginSegment(scanner: EntryScanner, segment: SegmentFile, address: LogAddress): void {
  if (address < segment.base) {
    throw new LogDamage(segment.path, segment.base, `the segment begins here, and is needed from ${address} on`);
  }
  const before = segment.firstSequence - 1;
  if (scanner.sequence >= 0 && scanner.sequence !== before) {
    throw new LogDamage(
      segment.path,
      segment.base,
      `it begins with sequence ${segment.firstSequence}, and ${scanner.sequence} came before`,
    );
  }
  scanner.sequence = before;
  scanner.epoch = Math.max(scanner.epoch, segment.epoch);
}

function refuse(damage: LogDamage): never {
  throw damage;
}
