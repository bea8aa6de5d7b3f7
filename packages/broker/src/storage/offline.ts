/**
 * Reads a log without opening it for writing, for `lanemq inspect` and `lanemq verify`.
 *
 * Damaged logs can be read too: each damaged place is reported with its address, and reading continues at the next good
 * entry. In a folder that a broker is writing to, the end of the log is the one at the moment of the read.
 */
import type { Disk, LogAddress } from '../platform/ports/mod.ts';
import { EntryScanner, type EntryVisitor, type ScanEnd, type ScanRange } from './segments/entry-scanner.ts';
import { refuseLegacyLayout } from './segments/legacy-layout.ts';
import type { Checksum } from './segments/log-checksum.ts';
import { LogDamage } from './segments/log-damage.ts';
import { walkRecords } from './segments/log-entry.ts';
import { type LogManifest, manifestPath, noManifest, readLogManifest } from './segments/log-manifest.ts';
import { logOptions } from './segments/log-options.ts';
import { type ReadOptions, segmentEnd } from './segments/log-reader.ts';
import { endDamage } from './segments/log-recovery.ts';
import { checkPack, type PackFacts } from './segments/pack-format.ts';
import { segmentFolder } from './segments/segment-format.ts';
import { listSegments, type SegmentFile } from './segments/segment-list.ts';
import { findNextEntry, judgeTail } from './segments/segment-tail.ts';

export interface DamageReport {
  /** File in the data folder. */
  readonly segment: string;
  readonly address: LogAddress;
  readonly reason: string;
}

export interface SegmentReport {
  readonly path: string;
  readonly base: LogAddress;
  /** Address behind the last good entry. */
  readonly end: LogAddress;
  readonly sealed: boolean;
  /** Bytes of live data in a packed segment, which has no entries any more; null = not packed. */
  readonly packedBytes: number | null;
  /** True for a head: its blocks are in a bucket. */
  readonly isTiered?: true;
  /** Size of the file. In the last segment it may exceed end − base, with zeros behind the last entry. */
  readonly fileBytes: number;
  readonly entries: number;
  readonly entryBytes: number;
  readonly records: number;
  /** Facts of the first and the last good entry; 0 when there is none. */
  readonly firstSequence: number;
  readonly lastSequence: number;
  readonly firstEpoch: number;
  readonly lastEpoch: number;
  readonly firstStampUs: number;
  readonly lastStampUs: number;
}

export interface LogReport {
  readonly segments: readonly SegmentReport[];
  readonly damage: readonly DamageReport[];
  /** Number of records by their type number (see codec/format.ts, `recordType`). */
  readonly recordsByType: ReadonlyMap<number, number>;
  readonly entries: number;
  readonly entryBytes: number;
  readonly lastSequence: number;
  /** Address behind the last good entry. */
  readonly tail: LogAddress;
  readonly cleanlyClosed: boolean;
  /** Bytes of an unfinished write behind the tail, which the next start will cut. */
  readonly unfinishedBytes: number;
}

/** Reads the whole log and reports its contents. */
export function inspectLog(disk: Disk, checksum: Checksum, options: ReadOptions = {}): Promise<LogReport> {
  return verifyLog(disk, checksum, () => undefined, options);
}

/**
 * As {@link inspectLog}, and calls `visit` for each good entry, in order. Rejects with errors of `visit`. After damage,
 * entries may be missing between two calls.
 */
export async function verifyLog(
  disk: Disk,
  checksum: Checksum,
  visit: EntryVisitor,
  options: ReadOptions = {},
): Promise<LogReport> {
  await refuseLegacyLayout(disk, checksum);
  return new LogInspection(disk, checksum, visit, options).run();
}

type SegmentCounts = { -readonly [K in keyof SegmentReport]: SegmentReport[K] };

class LogInspection {
  readonly #disk: Disk;
  readonly #checksum: Checksum;
  readonly #visit: EntryVisitor;
  readonly #options: ReturnType<typeof logOptions>;
  readonly #scanner: EntryScanner;
  readonly #segments: SegmentCounts[] = [];
  readonly #damage: DamageReport[] = [];
  readonly #recordsByType = new Map<number, number>();
  /** The log must reach at least to the end that this names. */
  #manifest: LogManifest = noManifest;
  #unfinishedBytes = 0;

  constructor(disk: Disk, checksum: Checksum, visit: EntryVisitor, options: ReadOptions) {
    this.#disk = disk;
    this.#checksum = checksum;
    this.#visit = visit;
    this.#options = logOptions(options);
    this.#scanner = new EntryScanner(checksum, this.#options);
  }

  async run(): Promise<LogReport> {
    const manifest = await readLogManifest(this.#disk, this.#checksum);
    if (manifest === null) this.#report(new LogDamage(manifestPath, 0, 'the manifest is damaged'));
    else this.#manifest = manifest;
    const files = await listSegments(this.#disk, this.#checksum, (damage) => this.#report(damage));
    for (let i = 0; i < files.length; i++) {
      const { base, pack, roomEnd } = files[i];
      // The gap before this segment was reported with the list.
      if (i > 0 && base > files[i - 1].roomEnd) this.#scanner.sequence = -1;
      const end = Math.min(segmentEnd(files, i), roomEnd);
      if (pack === null) await this.#inspectSegment(files[i], end, i === files.length - 1);
      else await this.#inspectPack(files[i], pack);
    }
    const tail = this.#segments[this.#segments.length - 1]?.end ?? 0;
    if (tail < this.#manifest.end && this.#damage.length === 0) {
      const path = files.at(-1)?.path ?? segmentFolder;
      this.#report(endDamage(path, tail, null, this.#manifest));
    }
    return {
      segments: this.#segments,
      damage: this.#damage,
      recordsByType: this.#recordsByType,
      entries: this.#segments.reduce((sum, segment) => sum + segment.entries, 0),
      entryBytes: this.#segments.reduce((sum, segment) => sum + segment.entryBytes, 0),
      lastSequence: Math.max(0, this.#scanner.sequence),
      tail,
      cleanlyClosed: tail === this.#manifest.end,
      unfinishedBytes: this.#unfinishedBytes,
    };
  }

  /** Checks all data of a packed segment. */
  async #inspectPack(segment: SegmentFile, pack: PackFacts): Promise<void> {
    const tiered = pack.runIndex === undefined ? {} : { isTiered: true as const };
    this.#segments.push({ ...emptyCounts(segment, true), end: pack.end, packedBytes: pack.liveBytes, ...tiered });
    try {
      await checkPack(this.#disk, this.#checksum, pack);
    } catch (error) {
      if (!(error instanceof LogDamage)) throw error;
      this.#report(error);
    }
    // The last entry of the range is gone, so the next segment may begin with any sequence.
    this.#scanner.sequence = -1;
  }

  async #inspectSegment(segment: SegmentFile, end: LogAddress, isLast: boolean): Promise<void> {
    const counts = emptyCounts(segment, !isLast);
    this.#segments.push(counts);
    this.#beginSegment(segment);
    const file = await this.#disk.open(segment.path, 'read');
    try {
      let from = counts.end;
      for (;;) {
        const range = { base: segment.base, path: segment.path, from, end, throughSequence: Infinity };
        const stop = await this.#scan(counts, range, file);
        if (stop.reason === null) return;
        const tailRange = { base: segment.base, from: stop.address, fileBytes: segment.fileBytes };
        const tail = await judgeTail(file, tailRange, this.#scanner, this.#checksum, this.#options);
        if (isLast && tail.proof === null && stop.address >= this.#manifest.end) {
          this.#unfinishedBytes = tail.strayBytes;
          return;
        }
        // A running broker may have finished the entry since the scan.
        if (isLast && (await this.#scan(counts, this.#nextEntry(range, stop), file)).address > stop.address) return;
        this.#report(new LogDamage(segment.path, stop.address, stop.reason));
        const next = await findNextEntry(file, tailRange, this.#checksum, this.#options);
        if (next === null || next.address >= end) return;
        from = next.address;
        // The bytes between are lost, and were reported; the sequence starts anew with the entry behind them.
        this.#scanner.sequence = -1;
        this.#scanner.epoch = 0;
      }
    } finally {
      await file.close();
    }
  }

  #nextEntry(range: ScanRange, { address }: ScanEnd): ScanRange {
    return { ...range, from: address, throughSequence: this.#scanner.sequence + 1 };
  }

  #beginSegment(segment: SegmentFile): void {
    const scanner = this.#scanner;
    const before = segment.firstSequence - 1;
    if (scanner.sequence >= 0 && scanner.sequence !== before) {
      const reason = `it begins with sequence ${segment.firstSequence}, and ${scanner.sequence} came before`;
      this.#report(new LogDamage(segment.path, segment.base, reason));
    }
    scanner.sequence = before;
    scanner.epoch = segment.epoch;
  }

  async #scan(
    counts: SegmentCounts,
    range: Parameters<EntryScanner['scan']>[1],
    file: Parameters<EntryScanner['scan']>[0],
  ): Promise<ScanEnd> {
    try {
      return await this.#scanner.scan(file, range, (entry, bytes, view, start, end) => {
        this.#count(counts, entry, bytes, view, start, end);
        this.#visit(entry, bytes, view, start, end);
      });
    } catch (error) {
      if (!(error instanceof LogDamage)) throw error;
      return { address: error.address, reason: error.reason };
    }
  }

  #count(counts: SegmentCounts, ...[entry, bytes, view, start, end]: Parameters<EntryVisitor>): void {
    if (counts.entries === 0) {
      counts.firstSequence = entry.sequence;
      counts.firstEpoch = entry.epoch;
      counts.firstStampUs = entry.stampUs;
    }
    counts.entries++;
    counts.entryBytes += entry.length;
    counts.records += entry.recordCount;
    counts.end = entry.address + entry.length;
    counts.lastSequence = entry.sequence;
    counts.lastEpoch = entry.epoch;
    counts.lastStampUs = entry.stampUs;
    const types = this.#recordsByType;
    const problem = walkRecords(bytes, view, start, end, entry.recordCount, (type) => {
      types.set(type, (types.get(type) ?? 0) + 1);
    });
    if (problem !== null) this.#report(new LogDamage(counts.path, entry.address, problem));
  }

  #report(damage: LogDamage): void {
    this.#damage.push({ segment: damage.segment, address: damage.address, reason: damage.reason });
  }
}

function emptyCounts(segment: SegmentFile, sealed: boolean): SegmentCounts {
  return {
    path: segment.path,
    base: segment.base,
    end: segment.base,
    sealed,
    packedBytes: null,
    fileBytes: segment.fileBytes,
    entries: 0,
    entryBytes: 0,
    records: 0,
    firstSequence: 0,
    lastSequence: 0,
    firstEpoch: 0,
    lastEpoch: 0,
    firstStampUs: 0,
    lastStampUs: 0,
  };
}
