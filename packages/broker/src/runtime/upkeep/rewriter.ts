/** Finds what is live in sealed segments and packs, and has them rewritten without the rest. The reclaimer decides when. */
import { type BrokerState, completedRule, isLive, type StoredValue } from '../../core/mod.ts';
import { type Clock, packRow } from '../../platform/ports/mod.ts';
import type { PackPlan, PackWatcher, Store, StoredBlock, StoredSegment } from '../store/store.ts';
import { type StoreAccess, StoreDamage } from '../store/store-access.ts';
import { Remnants } from './remnants.ts';

/** The data directory that is rewritten, and its broker. */
export interface RewriterHost {
  readonly store: Store;
  readonly clock: Pick<Clock, 'nowUs'>;
  /** Reads that may still need places that they have looked up; null = nobody reads. */
  readonly access: Pick<StoreAccess, 'readsEnded'> | null;
  /**
   * Bytes of live data that may be copied now, in order to reclaim the segments around it; Infinity = the disk is not
   * full.
   */
  roomToCopy(): Promise<number>;
  noteDamage(error: StoreDamage): void;
  log(level: 'info' | 'warn' | 'error', text: string): void;
}

/** Runs the work in steps; each method rejects when the broker stops. */
export interface Steps {
  /** Runs `work` as one operation; resolves when everything that it saw and wrote is durable. */
  decide(work: () => void): Promise<void>;
  pause(): Promise<void>;
  wait(ms: number): Promise<void>;
  isStopped(): boolean;
  /** Records the format in which packs use zstd, if the cluster can read that. Missing on a follower. */
  raiseFormat?(): Promise<void>;
}

export interface ReclaimCounts {
  reclaimedSegments: number;
  reclaimedBytes: number;
  packedBytes: number;
}

/** Bytes of the blocks of a segment. */
export interface BlockTally {
  readonly liveBytes: number;
  /** Those that a group has yet to consume, or that no group has. */
  readonly backlogBytes: number;
}

interface SizedPlan extends PackPlan {
  readonly blockBytes: number;
  readonly valueBytes: number;
}

/** Rows with stored values that are walked without a pause. */
export const valueRowsPerStep = 4096;
const pollMs = 10;

export class Rewriter {
  readonly counts: ReclaimCounts = { reclaimedSegments: 0, reclaimedBytes: 0, packedBytes: 0 };
  /** Bases of segments with damaged data: they are never rewritten, so that nothing more is lost. */
  readonly damaged = new Set<number>();
  readonly watcher: PackWatcher = { isStopped: () => this.#steps.isStopped(), readsEnded: () => this.#readsEnded() };
  readonly remnants: Remnants;
  readonly #host: RewriterHost;
  readonly #steps: Steps;

  constructor(host: RewriterHost, steps: Steps) {
    this.#host = host;
    this.#steps = steps;
    this.remnants = new Remnants(host.store, () => steps.pause());
  }

  /** Searches the local blocks of a file. Null while its index is incomplete. */
  async hasRemnants(segment: StoredSegment): Promise<boolean | null> {
    return segment.object === null && this.#heedingDamage([segment], () => this.remnants.areIn(segment));
  }

  /** Null while the index of the segment is incomplete, or when it is damaged. */
  async tally(segment: StoredSegment): Promise<BlockTally | null> {
    const { state } = this.#host.store;
    const tally = { liveBytes: 0, backlogBytes: 0 };
    let lastPid = -1;
    let consumed = -1;
    const add = ({ pid, firstOffset, count, length }: StoredBlock): void => {
      if (!isLive(state, pid, firstOffset, count)) return;
      tally.liveBytes += length;
      if (segment.isPacked) return;
      if (pid !== lastPid) consumed = consumedThrough(state, pid);
      lastPid = pid;
      if (firstOffset + count - 1 > consumed) tally.backlogBytes += length;
    };
    return (await this.#heedingDamage([segment], () => this.#visit(segment, add))) ? tally : null;
  }

  /**
   * Replaces neighbours, which both snapshots cover, by one pack. Resolves with the bytes of its live values; null when
   * that is not possible now.
   */
  async rewrite(group: readonly StoredSegment[], hasValues: boolean): Promise<number | null> {
    const plan = await this.#heedingDamage(group, () => this.plan(group, { blocks: true, values: hasValues }));
    if (!plan) return null;
    const { valueBytes } = plan;
    const bytes = plan.blockBytes + valueBytes;
    if (plan.blockBytes > 0) await this.#steps.raiseFormat?.();
    const isPacked = await this.#heedingDamage(group, async () => {
      await this.#host.store.segments.pack(plan, this.watcher);
      return true;
    });
    if (!isPacked) return null;
    for (const segment of group) {
      this.counts.reclaimedSegments += segment.isPacked ? 0 : 1;
      this.counts.reclaimedBytes += segment.storedBytes;
    }
    this.counts.reclaimedBytes -= bytes;
    this.counts.packedBytes += bytes;
    return valueBytes;
  }

  /** Finds the live blocks or values of neighbours. Null when they cannot be copied now. Rejects with StoreDamage. */
  async plan(group: readonly StoredSegment[], wanted: { blocks: boolean; values: boolean }): Promise<SizedPlan | null> {
    const host = this.#host;
    const { store } = host;
    const inputs: PackPlan['inputs'][number][] = [];
    let blockBytes = 0;
    for (const segment of group) {
      const live = wanted.blocks ? await this.#liveBlocks(segment) : { blocks: new Float64Array(0), bytes: 0 };
      if (live === null) return null;
      inputs.push({ base: segment.base, end: segment.end, blocks: live.blocks });
      blockBytes += live.bytes;
    }
    const values = wanted.values ? await this.#liveValues(group[0].base, group[group.length - 1].end) : [];
    const valueBytes = values.reduce((sum, { length }) => sum + length, 0);
    if (!(await this.hasRoomFor(blockBytes + valueBytes))) return null;
    const erasedBefore = new Map(this.remnants.erasedBefore);
    // Removals that this plan relies on must survive a crash.
    await this.#steps.decide(() => undefined);
    const judgedAfter = store.log.durableSequence;
    // A broker that shares its log has entries in its folder a little later.
    while (store.log.storedSequence < judgedAfter) await this.#steps.wait(pollMs);
    const cells = new Float64Array(values.length * 3);
    for (const [i, { address, length, checksum }] of values.entries()) cells.set([address, length, checksum], i * 3);
    return { inputs, values: cells, erasedBefore, judgedAfter, blockBytes, valueBytes };
  }

  /** True when the disk can hold a pack with so much live data, even if that does not compress. */
  async hasRoomFor(bytes: number): Promise<boolean> {
    const room = await this.#host.roomToCopy();
    return bytes <= (room < Number.POSITIVE_INFINITY ? room : (await this.#host.store.segments.freeBytes()) / 2);
  }

  /** Polls, so that a stop does not wait for a slow reader. */
  async #readsEnded(): Promise<void> {
    const { access } = this.#host;
    if (access === null) return;
    let haveEnded = false;
    // A lookup that has just ended hands its address to a read first.
    await this.#steps.pause();
    void access.readsEnded().then(() => {
      haveEnded = true;
    });
    await this.#steps.pause();
    while (!haveEnded) await this.#steps.wait(pollMs);
  }

  async #liveBlocks(segment: StoredSegment): Promise<{ blocks: Float64Array | Int32Array; bytes: number } | null> {
    const { state } = this.#host.store;
    const { columns } = packRow;
    // An index that is repaired during the visit starts over, at an earlier block.
    let last = { pid: -1, firstOffset: -1 };
    const queues = new Int32Array(segment.sortedBlocks);
    let cells = new Float64Array(0);
    let rows = 0;
    let bytes = 0;
    const isVisited = await this.#visit(segment, ({ pid, firstOffset, count, stampUs, address, length }) => {
      const queue = isLive(state, pid, firstOffset, count) ? state.partitions.queueNumber[state.slotOf(pid)] : -1;
      if (queues.length > 0) queues[rows++] = queue;
      else if (queue >= 0) {
        if ((pid - last.pid || firstOffset - last.firstOffset) <= 0) return;
        last = { pid, firstOffset };
        if (rows * columns === cells.length) {
          const grown = new Float64Array(Math.max(64, rows * 2) * columns);
          grown.set(cells);
          cells = grown;
        }
        cells.set([queue, pid, firstOffset, count, stampUs, address, length], rows++ * columns);
      }
      if (queue >= 0) bytes += length;
    });
    return isVisited ? { blocks: queues.length > 0 ? queues : cells.subarray(0, rows * columns), bytes } : null;
  }

  /** In order of address. */
  async #liveValues(base: number, end: number): Promise<StoredValue[]> {
    const values = new Map<number, StoredValue>();
    const steps = this.#host.store.state.walkValues(
      valueRowsPerStep,
      (address, length) => length > 0 && address >= base && address < end,
      ({ address, length, checksum }) => void values.set(address, { address, length, checksum }),
    );
    for (const _ of steps) await this.#steps.pause();
    return [...values.values()].sort((a, b) => a.address - b.address);
  }

  async #visit(segment: StoredSegment, visit: (block: StoredBlock) => void): Promise<boolean> {
    if (segment.isPacked && segment.blockBytes === 0) return true;
    return this.#host.store.segments.visitBlocks(segment.base, visit, () => this.#steps.pause());
  }

  async #heedingDamage<Result>(group: readonly StoredSegment[], work: () => Promise<Result>): Promise<Result | false> {
    try {
      return await work();
    } catch (error) {
      if (!(error instanceof StoreDamage)) throw error;
      for (const { base } of group) this.damaged.add(base);
      this.#host.noteDamage(error);
      return false;
    }
  }
}

/** The last offset of a partition that all its groups have consumed; −1 when one has not begun, or there is none. */
function consumedThrough(state: BrokerState, pid: number): number {
  const { completedThrough, completedUntilUs } = completedRule(state, state.slotOf(pid));
  return completedUntilUs < Number.POSITIVE_INFINITY ? -1 : completedThrough;
}
