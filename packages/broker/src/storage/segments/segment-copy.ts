/**
 * Copies a segment entry by entry, so that every byte of the copy was checked. The copy ends behind the last whole
 * entry: it does not contain the unfinished write at the end of a log that a broker is writing to.
 */
import type { DiskFile, LogAddress, ReadableFile } from '../../platform/ports/mod.ts';
import { EntryScanner, type ScannedFile } from './entry-scanner.ts';
import { isLegacyEntry, MigrationNeeded } from './legacy-layout.ts';
import type { Checksum } from './log-checksum.ts';
import { LogDamage } from './log-damage.ts';
import { logOptions } from './log-options.ts';
import { addressInSegment, positionInSegment, readSegmentHeader, segmentHeader } from './segment-format.ts';
import { judgeTail } from './segment-tail.ts';

const options = logOptions();

export interface SegmentSource {
  readonly base: LogAddress;
  /** Name of the file, for errors. */
  readonly path: string;
  readonly file: ReadableFile;
  /** Bytes of the file that may belong to the segment. */
  readonly bytes: number;
  /** True when entries must reach to the last of these bytes, because the next segment continues there. */
  readonly isContinued: boolean;
}

/** The last entry of a copy. */
export interface LastEntry {
  readonly sequence: number;
  readonly stampUs: number;
  /** Position of the entry in the file. */
  readonly position: number;
}

/**
 * Writes the copy into the empty file `target`. `onBytes` is called with the number of bytes after each write; an error
 * thrown there ends the copying. Resolves with the last entry of the copy; null when the segment holds none. Rejects
 * with LogDamage when a part of the segment is damaged.
 */
export async function copySegment(
  source: SegmentSource,
  target: DiskFile,
  checksum: Checksum,
  onBytes: (count: number) => void,
): Promise<LastEntry | null> {
  const { base, path, file } = source;
  const header = new Uint8Array(segmentHeader.bytes);
  const headerBytes = await file.read(header, 0);
  const facts = readSegmentHeader(header.subarray(0, headerBytes), base, checksum);
  if (!facts.ok) throw new LogDamage(path, base, facts.reason);
  await target.write(header, 0);
  const copying: ScannedFile = {
    read: async (bytes, position) => {
      const count = await file.read(bytes, position);
      await target.write(bytes.subarray(0, count), position);
      onBytes(count);
      return count;
    },
  };
  const scanner = new EntryScanner(checksum, options);
  scanner.sequence = facts.firstSequence - 1;
  scanner.epoch = facts.epoch;
  const range = { base, path, from: base, end: addressInSegment(base, source.bytes), throughSequence: Infinity };
  const { address, reason } = await scanner.scan(copying, range, () => undefined);
  if (reason !== null) {
    if (address === base && (await isLegacyEntry(file, base, header.length, checksum))) throw new MigrationNeeded();
    const isEnd = !source.isContinued && (await isUnfinished(source, address, scanner, checksum));
    if (!isEnd) throw new LogDamage(path, address, reason);
  }
  await target.truncate(positionInSegment(base, address));
  const { last } = scanner;
  return address === range.from
    ? null
    : { sequence: last.sequence, stampUs: last.stampUs, position: positionInSegment(base, last.address) };
}

/**
 * True when the bytes at `from` are an unfinished write: a crash cut it short, or a broker was writing during the read.
 * In the second case a later entry may say that the place is on disk by now; a second look then finds an entry there.
 */
async function isUnfinished(
  source: SegmentSource,
  from: LogAddress,
  before: EntryScanner,
  checksum: Checksum,
): Promise<boolean> {
  const { base, path, file, bytes } = source;
  const { proof } = await judgeTail(file, { base, from, fileBytes: bytes }, before, checksum, options);
  if (proof === null) return true;
  const scanner = new EntryScanner(checksum, options);
  scanner.sequence = before.sequence;
  scanner.epoch = before.epoch;
  const range = { base, path, from, end: addressInSegment(base, bytes), throughSequence: before.sequence + 1 };
  return (await scanner.scan(file, range, () => undefined)).address > from;
}
