/**
 * Finds the end of the log when a broker opens a data folder, and makes it safe to write behind that end.
 *
 * Only the last segment can have an unfinished end after a crash, because a segment gets its name only after everything
 * before it was synced. Earlier segments are checked entry by entry when they are replayed.
 *
 * `recoverLog` changes no file. Once the caller has accepted the log, `finish` treats the end in three steps:
 * - a torn write (see segment-tail.ts) is saved beside the log, then overwritten with zeros;
 * - entries that may not have been synced are written again. A process that died leaves them only in the page cache,
 *   and after a failed sync the system may even consider them written; writing them again makes their pages dirty
 *   again;
 * - file and folder are synced, so that everything a reader sees from now on survives a power cut.
 */
import type { Disk, DiskFile, LogAddress } from '../../platform/ports/mod.ts';
import { type CutBytes, cutTemporaryPath, saveCut } from './cut-file.ts';
import { EntryScanner } from './entry-scanner.ts';
import { refuseLegacyLayout } from './legacy-layout.ts';
import type { Checksum } from './log-checksum.ts';
import { LogDamage } from './log-damage.ts';
import { type LogManifest, manifestTemporaryPath, noManifest, readLogManifest } from './log-manifest.ts';
import type { LogOptions } from './log-options.ts';
import { packTemporaryPath } from './pack-format.ts';
import { positionInSegment, segmentFolder, spareSegmentPath } from './segment-format.ts';
import { listSegments, type SegmentFile, segmentsAmong } from './segment-list.ts';
import { judgeTail } from './segment-tail.ts';

/** Unfinished files that a crash can leave. */
const temporaryPaths: ReadonlySet<string> = new Set([
  spareSegmentPath,
  manifestTemporaryPath,
  packTemporaryPath,
  cutTemporaryPath,
]);

/** Result of the recovery. */
export interface LogRecovery {
  /** True when the log ends where it was cleanly closed, or is empty. */
  readonly cleanlyClosed: boolean;
  /** Sequence of the last entry; 0 when the log never had one. */
  readonly lastSequence: number;
  /** Stamp of the newest entry in the last segment; 0 when that holds none. */
  readonly lastStampUs: number;
  readonly lastEpoch: number;
  /** Address behind the last entry. */
  readonly tail: LogAddress;
  /** Bytes of an unfinished write that were removed behind the tail; null = none. */
  readonly cut: (CutBytes & { readonly reason: string }) | null;
  /** True when the manifest is damaged, so that it cannot prove the end of the log. */
  readonly manifestIsDamaged: boolean;
}

export interface RecoveredLog {
  readonly facts: LogRecovery;
  /** All segments; the log continues in the last one. Empty: the log is new. */
  readonly segments: readonly SegmentFile[];
  /** Makes the log safe to append to. Resolves with the path of the saved cut; null = no cut, or no space for it. */
  finish(): Promise<string | null>;
}

export async function recoverLog(disk: Disk, checksum: Checksum, options: LogOptions): Promise<RecoveredLog> {
  await refuseLegacyLayout(disk, checksum);
  await disk.makeFolder(segmentFolder);
  await disk.syncFolder('');
  const found = await readLogManifest(disk, checksum);
  const manifest = found ?? noManifest;
  const segments = await listSegments(disk, checksum, (damage) => {
    throw damage;
  });
  await disk.syncFolder(segmentFolder);
  const manifestIsDamaged = found === null;
  if (segments.length === 0) {
    if (manifest.end > 0) throw endDamage(segmentFolder, 0, 'no segment is left', manifest);
    const end = { cleanlyClosed: true, lastSequence: 0, lastStampUs: 0, lastEpoch: 0, tail: 0, cut: null };
    return { facts: { ...end, manifestIsDamaged }, segments, finish: () => removeLeftovers(disk).then(() => null) };
  }
  const last = segments[segments.length - 1];
  if (last.pack !== null)
    throw new LogDamage(last.path, last.roomEnd, 'the log ends here, and its last segment is missing');
  const file = await disk.open(last.path, 'read');
  const end = await findEnd(file, last, manifest, checksum, options).finally(() => file.close());
  return { facts: { ...end.facts, manifestIsDamaged }, segments, finish: () => secureEnd(disk, last, end, options) };
}

async function removeLeftovers(disk: Disk): Promise<void> {
  const names = await disk.list(segmentFolder);
  const unfinished = names.map((name) => `${segmentFolder}/${name}`).filter((path) => temporaryPaths.has(path));
  const paths = [...unfinished, ...segmentsAmong(names).leftovers];
  for (const path of paths) await disk.remove(path);
  if (paths.length > 0) await disk.syncFolder(segmentFolder);
}

interface LogEnd {
  readonly facts: Omit<LogRecovery, 'manifestIsDamaged'>;
  /** Entries from this address on may not have been synced. */
  readonly syncedThrough: LogAddress;
}

async function findEnd(
  file: DiskFile,
  segment: SegmentFile,
  manifest: LogManifest,
  checksum: Checksum,
  options: LogOptions,
): Promise<LogEnd> {
  const { base, path, fileBytes, roomEnd } = segment;
  const scanner = new EntryScanner(checksum, options);
  scanner.sequence = segment.firstSequence - 1;
  scanner.epoch = segment.epoch;
  const range = { base, path, from: base, end: roomEnd, throughSequence: Infinity };
  const { address: tail, reason } = await scanner.scan(file, range, () => undefined);
  const end = { base, from: tail, fileBytes };
  const { proof, strayBytes, holdsEntry } = await judgeTail(file, end, scanner, checksum, options);
  if (proof !== null) throw new LogDamage(path, tail, `${reason}, but ${proof}`);
  if (tail < manifest.end) throw endDamage(path, tail, reason, manifest);
  const entries = tail > base;
  const position = positionInSegment(base, tail);
  const facts = {
    cleanlyClosed: tail === manifest.end,
    lastSequence: scanner.sequence,
    lastStampUs: entries ? scanner.last.stampUs : 0,
    lastEpoch: scanner.epoch,
    tail,
    cut: strayBytes === 0 ? null : { address: tail, position, bytes: strayBytes, holdsEntry, reason: reason ?? '' },
  };
  return { facts, syncedThrough: Math.max(scanner.last.syncedThrough, manifest.end, base) };
}

async function secureEnd(
  disk: Disk,
  { base, path }: SegmentFile,
  { facts: { cut, tail }, syncedThrough }: LogEnd,
  { scanBytes }: LogOptions,
): Promise<string | null> {
  await removeLeftovers(disk);
  const file = await disk.open(path, 'write');
  try {
    const saved = cut === null ? null : await saveCut(disk, file, cut, scanBytes);
    if (cut !== null) await overwriteWithZeros(file, cut.position, cut.bytes, scanBytes);
    await writeAgain(file, { base, path, from: syncedThrough, end: tail }, scanBytes);
    await file.sync();
    return saved;
  } finally {
    await file.close();
  }
}

/** The damage of a log that ends before the entry with which it was closed. */
export function endDamage(path: string, tail: LogAddress, reason: string | null, manifest: LogManifest): LogDamage {
  const { sequence, end } = manifest;
  return new LogDamage(
    path,
    tail,
    `${reason ?? 'the log ends here'}, and it was closed after entry ${sequence}, at address ${end}`,
  );
}

/** Removes stray bytes. A later recovery could take them for damage. */
async function overwriteWithZeros(file: DiskFile, from: number, length: number, chunkBytes: number): Promise<void> {
  const zeros = new Uint8Array(Math.min(length, chunkBytes));
  for (let done = 0; done < length; done += zeros.length) {
    await file.write(zeros.subarray(0, Math.min(zeros.length, length - done)), from + done);
  }
}

async function writeAgain(
  file: DiskFile,
  range: { base: LogAddress; path: string; from: LogAddress; end: LogAddress },
  chunkBytes: number,
): Promise<void> {
  const buffer = new Uint8Array(Math.min(chunkBytes, range.end - range.from));
  for (let at = range.from; at < range.end; at += buffer.length) {
    const chunk = buffer.subarray(0, Math.min(buffer.length, range.end - at));
    const position = positionInSegment(range.base, at);
    const count = await file.read(chunk, position);
    if (count !== chunk.length)
      throw new LogDamage(range.path, at + count, 'the file became shorter while it was read');
    await file.write(chunk, position);
  }
}
