/**
 * A sweep serves a group's ready partitions once in pid order instead of oldest first. Packs are sorted by pid, so
 * neighbours then share chunks and index pages.
 *
 * It ends at the last partition that existed when it began, and passes each partition once. So a partition that becomes ready
 * behind it, or is created meanwhile, waits for at most this round and the next.
 */
import type { BrokerState } from '../state/broker-state.ts';
import type { Subscription } from '../state/queue.ts';
import { staleRowsMax, taken } from './ready-rows.ts';

/** Fewer ready partitions are served from the caches in any order. */
export const readyRowsMin = 1024;
/** A sweep looks at no more partitions than this for each ready one. */
const partitionsPerReadyRow = 256;

export class Sweep {
  readonly #state: BrokerState;
  readonly #subscription: Subscription;
  readonly #endPid: number;
  /** Partitions up to this one have had their turn. Unlike an index into the slots, it survives deletions. */
  #passedPid = 0;

  /** Null when too few partitions are ready. */
  static begin(state: BrokerState, subscription: Subscription, readyRows: number): Sweep | null {
    const isWide = readyRows >= Math.max(readyRowsMin, subscription.queue.slotCount / partitionsPerReadyRow);
    return isWide ? new Sweep(state, subscription) : null;
  }

  private constructor(state: BrokerState, subscription: Subscription) {
    this.#state = state;
    this.#subscription = subscription;
    this.#endPid = state.nextPid;
  }

  /** The next row that `isReady` accepts; `taken.none` at the end of the round, or `taken.unfinished`. */
  next(isReady: (row: number) => boolean): number {
    const { cursors, partitions } = this.#state;
    const { queue, number } = this.#subscription;
    const from = this.#state.slotIndexAfter(queue, this.#passedPid);
    for (let index = from; index < queue.slotCount; index++) {
      if (index - from === staleRowsMax) return taken.unfinished;
      const slot = queue.slots[index];
      if (partitions.pid[slot] >= this.#endPid) break;
      this.#passedPid = partitions.pid[slot];
      const row = cursors.find(partitions.firstCursor[slot], number);
      if (row >= 0 && isReady(row)) return row;
    }
    return taken.none;
  }
}
