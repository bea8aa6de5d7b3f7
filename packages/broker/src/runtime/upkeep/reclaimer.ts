/**
 * Reclaims the disk space of removed data. A sealed segment with little live data is packed: a new file with the live
 * data replaces it. Addresses in the log stay valid, and nothing is written to the log.
 *
 *   scanned ──little is alive──▶ waits until both snapshots lie behind it ──▶ packed ──▶ merged with its neighbours
 *
 * Live data are the blocks that partitions and dead letters need, and the values that rows of edge tables refer to. The
 * reclaimer asks for a snapshot only when the reclaimed space is worth its size. Ids of removed records stay findable
 * in the sidecar of the segment until they are no longer asked for. Then packed neighbours are merged, so that the
 * number of files stays small however old the log is.
 *
 * The live blocks of a segment are found by reading its sidecar, which lists its blocks. This is done for segments that
 * consist mostly of other data, such as positions of groups, and when stored blocks exceed the blocks of all partitions
 * by enough; then the oldest segments come first, because most garbage is there. Live values are counted by a walk over
 * the rows of edge tables, for all segments at once: when another segment was sealed, or when values of half a
 * segment's size were removed.
 */
import { counted } from '@lanemq/protocol';
import { isLive } from '../../core/mod.ts';
import type { Store, StoredBlock, StoredSegment } from '../store/store.ts';
import { type StoreAccess, StoreDamage } from '../store/store-access.ts';
import { LiveParts } from './live-parts.ts';

/** The folder that the reclaimer works on, and its broker. */
export interface ReclaimerHost {
  readonly store: Store;
  /** Reads that may still need places that they have looked up. */
  readonly access: Pick<StoreAccess, 'readsEnded'>;
  /** Takes a snapshot soon, however little log was written since the last one. */
  requestSnapshot(): void;
  /**
   * Bytes of live data that may be copied now, in order to reclaim the segments around it; Infinity = the disk is not
   * full.
   */
  roomToCopy(): Promise<number>;
  /** True while requests wait for their turn, or for the disk. */
  isBusy(): boolean;
  noteDamage(error: StoreDamage): void;
  log(level: 'info' | 'warn' | 'error', text: string): void;
}

/** Runs the reclaimer's work in steps; each method rejects when the broker stops. */
export interface Steps {
  /** Runs `work` as one operation; resolves when everything that it saw and wrote is durable. */
  decide(work: () => void): Promise<void>;
  pause(): Promise<void>;
  wait(ms: number): Promise<void>;
}

/** A segment is packed when at most this share of its bytes is live. */
const sparseShare = 0.3;
/** A search begins when this share of the log, and at least half a segment, may be garbage that no search has found. */
const searchShare = 1 / 32;
/** Rows of edge tables walked without a pause. */
const rowsPerStep = 4096;
/** A snapshot is requested when this share of its size can be reclaimed. */
const snapshotShare = 0.25;
/** A snapshot from this size on costs seconds of processor time, so more must be gained by it, unless the disk is full. */
const largeSnapshot = { bytes: 32 * 1024 * 1024, share: 2 } as const;
/** A broker that writes less between two passes is quiet. */
const quietBytesMax = 1024 * 1024;
/** So much log is read again in a second or less, so it needs no snapshot. */
const longLogBytes = 256 * 1024 * 1024;
/** Packing gives way to waiting requests for up to `yieldsMax` pauses of `yieldMs`. */
const yieldMs = 10;
const yieldsMax = 20;
/**
 * Packed neighbours are merged when the smaller ones have this share of the largest, or when there are so many; up to
 * `bytesMax`.
 */
const merging = { share: 0.25, count: 16, bytesMax: 64 * 1024 * 1024 } as const;

export interface ReclaimCounts {
  reclaimedSegments: number;
  reclaimedBytes: number;
  packedBytes: number;
}

export class Reclaimer {
  readonly counts: ReclaimCounts = { reclaimedSegments: 0, reclaimedBytes: 0, packedBytes: 0 };
  readonly #host: ReclaimerHost;
  readonly #steps: Steps;
  readonly #bytesPerSecond: number;
  /** Bytes of live blocks by segment base, for segments that were searched. */
  readonly #scanned = new Map<number, number>();
  /** Segments that a search has met before their indexes were complete, as soon after a start. */
  readonly #unindexed = new Set<number>();
  /** Segments with damaged data: they are never packed, so that nothing more is lost. */
  readonly #damaged = new Set<number>();
  /** Bytes of live values by segment base at the last count, and the tables' total of dropped bytes at that time. */
  #valueBytes = new Map<number, number>();
  #droppedBytesCounted = 0;
  /** Garbage that the last full search could not find in any segment. */
  #unexplainedBytes = 0;
  /** Bytes that can be reclaimed once both snapshots lie behind them. */
  #waitingBytes = 0;
  /** End of the log at the last pass. */
  #tailBefore = 0;

  constructor(host: ReclaimerHost, steps: Steps, bytesPerSecond: number) {
    this.#host = host;
    this.#steps = steps;
    this.#bytesPerSecond = bytesPerSecond;
  }

  async pass(): Promise<void> {
    const { segments } = this.#host.store;
    await segments.expireIds();
    this.#waitingBytes = 0;
    const packedBefore = this.counts.reclaimedSegments;
    await this.#search();
    await this.#merge();
    const packed = this.counts.reclaimedSegments - packedBefore;
    if (packed > 0) this.#host.log('info', `compacted ${counted(packed, 'log segment')}`);
    if (this.#isQuietAndLong() || (await this.#isWorthSnapshot())) this.#host.requestSnapshot();
  }

  /**
   * True when little was written since the last pass, and a start would read much log. A busy broker puts large snapshots off; now one costs
   * nobody anything.
   */
  #isQuietAndLong(): boolean {
    const { store } = this.#host;
    const { tail } = store.log;
    const isQuiet = tail - this.#tailBefore < quietBytesMax;
    this.#tailBefore = tail;
    return isQuiet && store.bytesSinceSnapshot() > Math.max(longLogBytes, store.segments.snapshots().newestBytes);
  }

  /** True when a snapshot would allow to give back enough of the disk. */
  async #isWorthSnapshot(): Promise<boolean> {
    const { newestBytes } = this.#host.store.segments.snapshots();
    if (this.#waitingBytes <= newestBytes * snapshotShare) return false;
    if (newestBytes < largeSnapshot.bytes || this.#waitingBytes > newestBytes * largeSnapshot.share) return true;
    return (await this.#host.roomToCopy()) < Number.POSITIVE_INFINITY;
  }

  /** Sealed segments with stored data. */
  #candidates(): StoredSegment[] {
    return this.#host.store.segments.sealed().filter(({ storedBytes }) => storedBytes > 0);
  }

  /** Bytes of stored blocks that are not needed, and that no search has found in a segment yet. */
  #unfoundBytes(candidates: readonly StoredSegment[]): number {
    const { segments, state } = this.#host.store;
    let bytes = segments.unsealedBlockBytes();
    for (const segment of candidates) bytes += this.#blockBytesOf(segment);
    for (const queue of state.queueByNumber.values()) bytes -= queue.retainedBytes;
    return bytes;
  }

  /** True when the segment holds mostly data that is never read again: positions of groups, or removed values. */
  #isSparse(segment: StoredSegment): boolean {
    const { base, storedBytes } = segment;
    const bytes = this.#blockBytesOf(segment) + this.#valueBytesOf(base);
    return !this.#damaged.has(base) && bytes <= storedBytes * sparseShare;
  }

  /** Most bytes of live blocks that the segment can have. */
  #blockBytesOf({ base, blockBytes }: StoredSegment): number {
    return this.#scanned.get(base) ?? blockBytes;
  }

  /** True when no start needs the entries of the segment, from either of the two snapshots. */
  #isCovered({ end }: StoredSegment): boolean {
    return end <= this.#host.store.segments.snapshots().coveredAddress;
  }

  async #search(): Promise<void> {
    await this.#countValueBytes(this.#candidates());
    for (const segment of this.#candidates()) {
      const isUnindexed = this.#unindexed.has(segment.base);
      if (!this.#isSparse(segment) && !isUnindexed) continue;
      if (isUnindexed || this.#isCovered(segment) || !this.#scanned.has(segment.base)) await this.#look(segment);
      else this.#waitingBytes += segment.storedBytes;
    }
    const candidates = this.#candidates();
    if (candidates.length === 0) return;
    const storedBytes = candidates.reduce((sum, segment) => sum + segment.storedBytes, 0);
    const threshold = Math.max(storedBytes / candidates.length / 2, storedBytes * searchShare);
    let unfoundBytes = this.#unfoundBytes(candidates);
    this.#unexplainedBytes = Math.min(this.#unexplainedBytes, unfoundBytes);
    if (unfoundBytes - this.#unexplainedBytes < threshold) return;
    for (const segment of candidates) {
      if (this.#damaged.has(segment.base)) continue;
      unfoundBytes -= await this.#look(segment);
      if (unfoundBytes - this.#unexplainedBytes < threshold / 2) return;
    }
    this.#unexplainedBytes = Math.max(0, unfoundBytes);
  }

  /** Most bytes of live values that the segment can have, by the last count; Infinity = not counted. */
  #valueBytesOf(base: number): number {
    return this.#valueBytes.get(base) ?? Number.POSITIVE_INFINITY;
  }

  /**
   * Counts live values by segment. Sealed segments get no new values; values removed during the count stay in it until
   * the next.
   */
  async #countValueBytes(candidates: readonly StoredSegment[]): Promise<void> {
    if (candidates.length === 0) return;
    const { state } = this.#host.store;
    const { droppedBytes } = state;
    const storedBytes = candidates.reduce((sum, segment) => sum + segment.storedBytes, 0);
    const enoughBytes = storedBytes / candidates.length / 2;
    const isKnown = candidates.every(({ base }) => this.#valueBytes.has(base));
    if (isKnown && droppedBytes - this.#droppedBytesCounted < enoughBytes) return;
    const found = new Map(candidates.map(({ base }) => [base, 0]));
    const count = (address: number, length: number): boolean => {
      const segment = segmentOf(candidates, address);
      if (segment !== undefined) found.set(segment.base, (found.get(segment.base) ?? 0) + length);
      return false;
    };
    for (const _ of state.walkValues(rowsPerStep, count, () => undefined)) await this.#steps.pause();
    this.#valueBytes = found;
    this.#droppedBytesCounted = droppedBytes;
  }

  /**
   * Finds the live data of a segment, and packs the segment when that is little. Returns the bytes of garbage found.
   */
  async #look(segment: StoredSegment): Promise<number> {
    const { base, storedBytes } = segment;
    const bytesBefore = this.#blockBytesOf(segment);
    const roomBytes = storedBytes * sparseShare - this.#valueBytesOf(base);
    const live = new LiveParts();
    const blockBytes = await this.#collectBlocks(segment, live, roomBytes);
    if (blockBytes === null) {
      if (!this.#damaged.has(base)) this.#unindexed.add(base);
      return 0;
    }
    this.#unindexed.delete(base);
    this.#scanned.set(base, blockBytes);
    if (blockBytes > roomBytes) return bytesBefore - blockBytes;
    if (!this.#isCovered(segment)) this.#waitingBytes += storedBytes;
    else if (await this.#pack([segment], live)) {
      this.counts.reclaimedSegments += segment.isPacked ? 0 : 1;
    }
    return bytesBefore - blockBytes;
  }

  /**
   * Adds the live blocks of a segment to `live`, up to `bytesMax` bytes. Returns the bytes of all live blocks; null
   * while the index of the segment is incomplete, or when it is damaged.
   */
  async #collectBlocks(segment: StoredSegment, live: LiveParts, bytesMax: number): Promise<number | null> {
    const { segments, state } = this.#host.store;
    const { base, blockBytes, isPacked } = segment;
    if (isPacked && blockBytes === 0) return 0;
    let bytes = 0;
    const note = ({ pid, firstOffset, count, stampUs, address, length }: StoredBlock): void => {
      if (!isLive(state, pid, firstOffset, count)) return;
      bytes += length;
      if (bytes <= bytesMax) live.add({ kind: 'block', address, length, pid, firstOffset, stampUs });
      else live.clear();
    };
    const isShown = await this.#heedingDamage([base], () =>
      segments.visitBlocks(base, note, () => this.#steps.pause()),
    );
    return isShown === true ? bytes : null;
  }

  /** Packs neighbouring segments into one, given their live blocks. False when that is not possible now. */
  async #pack(group: readonly StoredSegment[], live: LiveParts): Promise<boolean> {
    const { access, store } = this.#host;
    const { base } = group[0];
    const { end } = group[group.length - 1];
    let valueBytes = 0;
    if (group.some((segment) => this.#valueBytesOf(segment.base) > 0)) {
      const isInside = (address: number): boolean => address >= base && address < end;
      const steps = store.state.walkValues(rowsPerStep, isInside, ({ address, length, checksum }) => {
        live.add({ kind: 'value', address, length, checksum });
        valueBytes += length;
      });
      for (const _ of steps) await this.#steps.pause();
    }
    const { bytes } = live;
    if (bytes > (await this.#host.roomToCopy())) return false;
    // Removals that this decision relies on must survive a crash.
    await this.#steps.decide(() => undefined);
    const judgedAfter = store.log.durableSequence;
    // A broker that shares its log has entries in its folder a little later.
    while (store.log.storedSequence < judgedAfter) await this.#steps.wait(yieldMs);
    // Reads that looked up places in these segments earlier may still be running.
    await access.readsEnded();
    // When packing fails, the new segment may be in use: what was counted for its base may then be too low.
    for (const segment of group) this.#valueBytes.delete(segment.base);
    const isPacked = await this.#heedingDamage(
      group.map((segment) => segment.base),
      async () => {
        await store.segments.pack(group, live.take(), judgedAfter, (copied) => this.#pace(copied));
        return true;
      },
    );
    if (isPacked !== true) return false;
    for (const segment of group) {
      this.#scanned.delete(segment.base);
      this.counts.reclaimedBytes += segment.storedBytes;
    }
    this.#valueBytes.set(base, valueBytes);
    this.counts.reclaimedBytes -= bytes;
    this.counts.packedBytes += bytes;
    return true;
  }

  /** Gives way to requests for a while, and keeps to `bytesPerSecond`. */
  async #pace(bytes: number): Promise<void> {
    for (let waited = 0; waited < yieldsMax && this.#host.isBusy(); waited++) await this.#steps.wait(yieldMs);
    await this.#steps.wait((bytes / this.#bytesPerSecond) * 1000);
  }

  /** Merges packed neighbours, and clears the indexes of removed blocks. */
  async #merge(): Promise<void> {
    const { segments } = this.#host.store;
    let group: StoredSegment[] = [];
    let bytes = 0;
    const groups: StoredSegment[][] = [];
    for (const segment of segments.sealed()) {
      const isFree = segment.isPacked && !segments.usesIds(segment.base) && !this.#damaged.has(segment.base);
      if (!isFree || bytes + segment.storedBytes > merging.bytesMax) {
        group = [];
        bytes = 0;
      }
      if (!isFree) continue;
      if (group.length === 0) groups.push(group);
      group.push(segment);
      bytes += segment.storedBytes;
    }
    for (const neighbours of groups) await this.#mergeGroup(neighbours);
  }

  async #mergeGroup(group: readonly StoredSegment[]): Promise<void> {
    const largest = Math.max(...group.map(({ storedBytes }) => storedBytes));
    const others = group.reduce((sum, { storedBytes }) => sum + storedBytes, 0) - largest;
    const isWorthIt = group.length > 1 && (others >= largest * merging.share || group.length >= merging.count);
    const parts = isWorthIt ? [group] : group.filter(({ isSettled }) => !isSettled).map((segment) => [segment]);
    for (const part of parts) {
      const live = new LiveParts();
      let isKnown = true;
      for (const segment of part) {
        if ((await this.#collectBlocks(segment, live, Number.POSITIVE_INFINITY)) === null) isKnown = false;
      }
      if (isKnown) await this.#pack(part, live);
    }
  }

  /** Runs `work`. On damage it reports the segments and excludes them from packing, so that nothing more is lost. */
  async #heedingDamage<Result>(bases: readonly number[], work: () => Promise<Result>): Promise<Result | undefined> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof StoreDamage)) throw error;
      for (const base of bases) this.#damaged.add(base);
      this.#host.noteDamage(error);
      return undefined;
    }
  }
}

/** The segment that holds an address; `segments` are in order of address. */
function segmentOf(segments: readonly StoredSegment[], address: number): StoredSegment | undefined {
  let from = 0;
  let to = segments.length;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (segments[middle].base <= address) from = middle + 1;
    else to = middle;
  }
  const segment = segments[from - 1];
  return segment !== undefined && address < segment.end ? segment : undefined;
}
