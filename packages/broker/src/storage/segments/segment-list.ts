/** Lists the segments of a data folder, and checks that they follow each other. Never writes. */
import type { Disk, LogAddress, ReadableDisk, ReadableFile } from '../../platform/ports/mod.ts';
import type { Checksum } from './log-checksum.ts';
import { LogDamage } from './log-damage.ts';
import { type PackFacts, type PackName, packHeader, packNameOf, packPath, readPackHeader } from './pack-format.ts';
import {
  addressInSegment,
  readSegmentHeader,
  segmentBaseOf,
  segmentFolder,
  segmentHeader,
  segmentPath,
} from './segment-format.ts';

export interface SegmentFile {
  readonly base: LogAddress;
  readonly path: string;
  readonly fileBytes: number;
  /** Address behind the last byte for which the file has room. */
  readonly roomEnd: LogAddress;
  readonly firstSequence: number;
  readonly epoch: number;
  /** Facts of a packed segment; null = the segment holds all its entries. */
  readonly pack: PackFacts | null;
}

/** A file with a part of the log, described by its name only. */
export interface NamedSegment {
  readonly path: string;
  readonly base: LogAddress;
  readonly pack: PackName | null;
}

/** The files that make up the log, in order of address, and the leftovers that others have replaced. */
export function segmentsAmong(names: readonly string[]): { segments: NamedSegment[]; leftovers: string[] } {
  const found: NamedSegment[] = [];
  for (const name of names) {
    const base = segmentBaseOf(name);
    const pack = packNameOf(name);
    if (base !== undefined) found.push({ path: segmentPath(base), base, pack: null });
    else if (pack !== undefined) found.push({ path: packPath(pack), base: pack.base, pack });
  }
  // Of files that begin at the same address, the one that reaches furthest comes first, and of equal ones the newest.
  found.sort(
    (a, b) =>
      a.base - b.base ||
      (b.pack?.end ?? 0) - (a.pack?.end ?? 0) ||
      (b.pack?.judgedAfter ?? 0) - (a.pack?.judgedAfter ?? 0),
  );
  const segments: NamedSegment[] = [];
  const leftovers: string[] = [];
  let covered = 0;
  for (const one of found) {
    if (one.base < covered) leftovers.push(one.path);
    else {
      segments.push(one);
      covered = one.pack?.end ?? one.base + 1;
    }
  }
  return { segments, leftovers };
}

/**
 * The segments in order of address. Checks every header, and that the segments follow each other without a gap.
 * `onDamage` is called with each problem, and may throw to stop; a segment with a bad header is left out.
 */
export async function listSegments(
  disk: ReadableDisk,
  checksum: Checksum,
  onDamage: (damage: LogDamage) => void,
): Promise<SegmentFile[]> {
  const segments = await readHeaders(disk, checksum, (all) => all);
  const whole: SegmentFile[] = [];
  let isFirst = true;
  let before: SegmentFile | undefined;
  for (const segment of segments) {
    if (segment instanceof LogDamage) onDamage(segment);
    else {
      const damage = isFirst || before !== undefined ? misfit(before, segment) : null;
      if (damage !== null) onDamage(damage);
      whole.push(segment);
    }
    isFirst = false;
    // A gap behind a bad header is not reported a second time.
    before = segment instanceof LogDamage ? undefined : segment;
  }
  return whole;
}

/**
 * The segment that begins at `base` and the next one, checked like in `listSegments`, without reading any other. Fewer
 * than two when the log ends there, or has no such segment.
 */
export async function listSegmentAndNext(
  disk: Disk,
  checksum: Checksum,
  base: LogAddress,
  onDamage: (damage: LogDamage) => void,
): Promise<SegmentFile[]> {
  const segments = await readHeaders(disk, checksum, (all) => {
    const index = all.findIndex((segment) => segment.base === base);
    return index < 0 ? [] : all.slice(index, index + 2);
  });
  return segments.filter((segment) => {
    if (segment instanceof LogDamage) onDamage(segment);
    return !(segment instanceof LogDamage);
  }) as SegmentFile[];
}

/** Lists of the folder before giving up: a broker needs far more time to replace a segment than a new list takes. */
const attemptsMax = 100;

async function readHeaders(
  disk: ReadableDisk,
  checksum: Checksum,
  choose: (segments: readonly NamedSegment[]) => readonly NamedSegment[],
): Promise<(SegmentFile | LogDamage)[]> {
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const { segments } = segmentsAmong(await disk.list(segmentFolder));
    const read: (SegmentFile | LogDamage)[] = [];
    const chosen = choose(segments);
    for (const segment of chosen) {
      const facts = await readHeader(disk, checksum, segment);
      if (facts === undefined) break;
      read.push(facts);
    }
    // A missing segment was replaced after the folder was listed: list it again.
    if (read.length === chosen.length) return read;
  }
  throw new Error(`the segments of ${disk.location} change faster than they can be read`);
}

/** Undefined when the file was removed. */
async function readHeader(
  disk: ReadableDisk,
  checksum: Checksum,
  { base, path, pack }: NamedSegment,
): Promise<SegmentFile | LogDamage | undefined> {
  let file: ReadableFile;
  try {
    file = await disk.open(path, 'read');
  } catch (error) {
    if ((error as { code?: unknown }).code === 'ENOENT') return undefined;
    throw error;
  }
  try {
    const header = new Uint8Array(pack === null ? segmentHeader.bytes : packHeader.bytes);
    const count = await file.read(header, 0);
    const fileBytes = await file.size();
    if (pack !== null) {
      const facts = readPackHeader(header.subarray(0, count), pack, checksum);
      if (typeof facts === 'string') return new LogDamage(path, base, facts);
      const { end, firstSequence, epoch } = facts;
      return { base, path, fileBytes, roomEnd: end, firstSequence, epoch, pack: facts };
    }
    const facts = readSegmentHeader(header.subarray(0, count), base, checksum);
    if (!facts.ok) return new LogDamage(path, base, facts.reason);
    const { firstSequence, epoch } = facts;
    return { base, path, fileBytes, roomEnd: addressInSegment(base, fileBytes), firstSequence, epoch, pack: null };
  } finally {
    await file.close();
  }
}

/** The problem with a segment behind another one, or with the first segment of the log; null = none. */
function misfit(before: SegmentFile | undefined, after: SegmentFile): LogDamage | null {
  const reached = before?.roomEnd ?? 0;
  if (after.base > reached) {
    const reason = `the log is missing from here to ${after.base}: a segment is missing or cut`;
    return new LogDamage(before?.path ?? segmentPath(reached), reached, reason);
  }
  if (before !== undefined && (after.firstSequence <= before.firstSequence || after.epoch < before.epoch)) {
    return new LogDamage(
      after.path,
      after.base,
      `it begins with sequence ${after.firstSequence} of epoch ${after.epoch}, ` +
        `the segment before it with ${before.firstSequence} of epoch ${before.epoch}`,
    );
  }
  return null;
}
