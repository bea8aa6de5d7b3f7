/**
 * Finds what the origins of links must keep, for holders that completed retention cannot follow partition by partition.
 * Recent links hold every origin partition, by their age alone. Links that stay unacked for longer than the retention
 * period are read once, and from then on hold only the partitions that they point into.
 */
import { BlockReader } from '../../codec/mod.ts';
import { type BrokerState, completedRule, isPerPartition, type Queue } from '../../core/mod.ts';
import { ObjectStoreError } from '../../platform/ports/mod.ts';
import type { Store } from '../store/store.ts';
import { type StoreAccess, StoreDamage } from '../store/store-access.ts';

const rowsPerStep = 2000;
/** Per holder. Further links hold by their age. */
const runsMax = 4_000_000;
/** A run is released when its last link is acked. */
const runLengthMax = 1024;

/** Consecutive links into one origin partition. */
interface Run {
  readonly originPid: number;
  /** Stamp of the oldest payload. */
  originUs: number;
  readonly from: number;
  to: number;
}

/** The links of one partition at the offsets [from, to). */
interface KnownLinks {
  readonly from: number;
  to: number;
  readonly runs: Run[];
}

/** The result of one walk over a holder. */
interface Walk {
  /** Links with lower stamps are read. */
  readonly readBeforeUs: number;
  readonly known: Map<number, KnownLinks>;
  readonly originsUs: Map<number, number>;
  runs: number;
  /** No unacked link that was not read has a lower stamp. */
  unreadSinceUs: number;
}

interface Host {
  readonly store: Store;
  readonly access: Pick<StoreAccess, 'readStoredBlock'>;
  /** Undefined = the place of the block cannot be read. */
  readonly load: Store['index']['load'];
  pause(): Promise<void>;
}

export class UnackedLinks {
  readonly #host: Host;
  readonly #state: BrokerState;
  readonly #reader = new BlockReader();
  /** By holder and pid. */
  readonly #known = new WeakMap<Queue, ReadonlyMap<number, KnownLinks>>();
  #rows = 0;

  constructor(host: Host) {
    this.#host = host;
    this.#state = host.store.state;
  }

  /** Updates `unackedSinceUs` and `unackedOriginsUs` of the holders. */
  async measure(nowUs: number): Promise<void> {
    const state = this.#state;
    const periodsUs = new Map<Queue, number>();
    for (const { completedUs, linkHolds } of state.queueByNumber.values()) {
      for (const hold of completedUs > 0 ? linkHolds : []) {
        const holder = state.links.queue(hold.holder);
        if (!isPerPartition(hold, holder))
          periodsUs.set(holder, Math.min(completedUs, periodsUs.get(holder) ?? completedUs));
      }
    }
    for (const [holder, periodUs] of periodsUs) await this.#walk(holder, state.timeline.expiredBefore(periodUs, nowUs));
  }

  async #walk(holder: Queue, readBeforeUs: number): Promise<void> {
    const state = this.#state;
    holder.rewoundToUs = Number.POSITIVE_INFINITY;
    // Links that are written during the walk have at least this stamp.
    const unreadSinceUs = holder.backfill?.nextUs ?? state.lastStampUs + 1;
    const walk: Walk = { readBeforeUs, known: new Map(), originsUs: new Map(), runs: 0, unreadSinceUs };
    for (let pid = 0; state.queueByNumber.has(holder.number);) {
      const index = state.slotIndexAfter(holder, pid);
      if (index === holder.slotCount) break;
      const slot = holder.slots[index];
      pid = state.partitions.pid[slot];
      const next = state.partitions.oldestStampUs(slot) < walk.unreadSinceUs ? firstUnacked(state, slot) : -1;
      if (next >= 0) await this.#visit(walk, slot, pid, stillUnacked(this.#known.get(holder)?.get(pid), next));
      if (this.#isStepOver()) await this.#host.pause();
    }
    this.#known.set(holder, walk.known);
    holder.unackedSinceUs = Math.min(walk.unreadSinceUs, holder.rewoundToUs);
    holder.unackedOriginsUs = walk.originsUs;
  }

  async #visit(walk: Walk, slot: number, pid: number, links: KnownLinks): Promise<void> {
    const state = this.#state;
    while (state.slotOf(pid) === slot && links.to < state.partitions.nextOffset[slot]) {
      const stampUs = (await this.#host.load(slot, pid, links.to))?.stampUs ?? 0;
      const isWanted = stampUs > 0 && stampUs < walk.readBeforeUs && walk.runs + links.runs.length < runsMax;
      if (!isWanted || !(await this.#readBlock(slot, pid, links))) {
        walk.unreadSinceUs = Math.min(walk.unreadSinceUs, stampUs);
        break;
      }
      if (this.#isStepOver()) await this.#host.pause();
    }
    if (links.to > links.from) walk.known.set(pid, links);
    walk.runs += links.runs.length;
    for (const { originPid, originUs } of links.runs) {
      walk.originsUs.set(originPid, Math.min(originUs, walk.originsUs.get(originPid) ?? originUs));
      if (this.#isStepOver()) await this.#host.pause();
    }
  }

  /** Adds the links from `links.to` to the end of their block. False when it cannot be read. */
  async #readBlock(slot: number, pid: number, links: KnownLinks): Promise<boolean> {
    const block = await this.#host.access.readStoredBlock(slot, pid, links.to, this.#reader).catch((error: unknown) => {
      if (error instanceof StoreDamage || error instanceof ObjectStoreError) return null;
      throw error;
    });
    if (block === null) return false;
    const end = block.firstOffset + block.count;
    for (let offset = links.to; block.hasLinks && offset < end; offset++) {
      const { originPid, originUs } = block.select(offset - block.firstOffset);
      const last = links.runs.at(-1);
      if (last?.originPid === originPid && offset - last.from < runLengthMax) {
        last.originUs = Math.min(last.originUs, originUs);
        last.to = offset + 1;
      } else if (originPid !== 0) links.runs.push({ originPid, originUs, from: offset, to: offset + 1 });
    }
    links.to = end;
    return true;
  }

  #isStepOver(): boolean {
    this.#rows++;
    return this.#rows % rowsPerStep === 0;
  }
}

/** The first offset that a group may still get; −1 = none. */
function firstUnacked(state: BrokerState, slot: number): number {
  const { logStart, nextOffset, lastStampUs } = state.partitions;
  const { completedThrough, completedUntilUs } = completedRule(state, slot);
  // A group without a position starts at a time, not at a known offset.
  const next = completedUntilUs <= lastStampUs[slot] ? logStart[slot] : Math.max(completedThrough + 1, logStart[slot]);
  return next < nextOffset[slot] ? next : -1;
}

/** What an earlier walk has read from the offset `next` on. */
function stillUnacked(known: KnownLinks | undefined, next: number): KnownLinks {
  if (known === undefined || next < known.from || next >= known.to) return { from: next, to: next, runs: [] };
  return next === known.from ? known : { from: next, to: known.to, runs: known.runs.filter(({ to }) => to > next) };
}
