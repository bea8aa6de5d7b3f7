/**
 * Walks over the partitions of queues, for reads about groups. A queue can have a million partitions, so each read walks in
 * slices, a chunk of partitions at a time. Data that a chunk needs from disk is fetched, and the chunk is examined again. Records
 * may move meanwhile, so after some tries the chunk is answered with the data at hand.
 */
import {
  cursorBit,
  type DecisionContext,
  firstUncancelled,
  idLookup,
  isVisible,
  type NeedsLoad,
  type Queue,
  type Refusal,
  type Subscription,
} from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Session } from '../loop/session.ts';
import { SlicedOperation, type Unfinished } from '../loop/sliced-operation.ts';

export const sliceLimits = {
  /** Pairs of a partition and a group examined by one slice. */
  pairs: 4000,
  /** The same limit where each pair may need a look-up on disk, and the look-ups made at the same time. */
  searchedPairs: 1000,
  lookups: 200,
  /** Rows returned by one slice. */
  rows: 500,
  /** Times that a chunk is examined again after a fetch. */
  tries: 3,
  /** Look-ups on disk for the oldest messages in the list of groups, and for the lagging partitions. */
  listLookups: 1000,
  laggingLookups: 50_000,
} as const;

export type Slice<Outcome> = Outcome | Refusal | NeedsLoad | Unfinished;

/** Position of a group in a partition. */
export interface Place {
  /** Row of the cursor; −1 = the group has none in the partition. */
  readonly row: number;
  readonly isPlaced: boolean;
  /**
   * Offset of the next record; the partition's next offset when nothing is left; undefined when it must be looked up.
   */
  readonly next: number | undefined;
}

/** null when the group has no position in the partition, and no registration that would give it one. */
export function placeOf(context: DecisionContext, subscription: Subscription, slot: number): Place | null {
  const { partitions, cursors } = context.state;
  const first = partitions.logStart[slot];
  const row = cursors.find(partitions.firstCursor[slot], subscription.number);
  if (row >= 0 && (cursors.flags[row] & cursorBit.placed) !== 0) {
    return { row, isPlaced: true, next: Math.max(cursors.committed[row] + 1, first) };
  }
  if (!subscription.registered) return null;
  if (subscription.mode === 'all') return { row, isPlaced: false, next: first };
  if (partitions.lastStampUs[slot] < subscription.sinceUs) {
    return { row, isPlaced: false, next: partitions.nextOffset[slot] };
  }
  const found = context.ids.firstFrom(slot, partitions.pid[slot], subscription.sinceUs);
  if (found === idLookup.missing) return { row, isPlaced: false, next: undefined };
  return { row, isPlaced: false, next: found === idLookup.absent ? first : Math.max(found, first) };
}

/**
 * Stamp of the first record from `from` on that is not cancelled. It is the current stamp if there is none, or while the record waits
 * for its due time; undefined: to be looked up.
 */
export function stampAt(session: Session, slot: number, from: number): number | undefined {
  const { state, nowUs } = session.context;
  const { partitions, due } = state;
  const offset = firstUncancelled(state, slot, from);
  if (offset >= partitions.nextOffset[slot]) return nowUs;
  // A record that is not due yet does not count as late.
  if (due.size > 0) {
    const row = due.find(partitions.pid[slot], offset);
    if (row >= 0 && due.isWaiting(row, nowUs)) return nowUs;
  }
  // A partition begins with its first append.
  if (offset === 0) return partitions.createdAtUs[slot];
  return session.access.stampAt(slot, partitions.pid[slot], offset);
}

/**
 * Stamp of the oldest message that a group has to get in a partition, at its position `next` or again from before it.
 * 0 = there is none; undefined: to be looked up.
 */
export function oldestStamp(
  session: Session,
  subscription: Subscription,
  slot: number,
  next: number,
): number | undefined {
  const { partitions, revisits } = session.state;
  const revisit = subscription.revisits === 0 ? -1 : revisits.next(subscription.number, partitions.pid[slot]);
  // A redriven message outlives retention. The next newer one then counts.
  const offset = revisit < 0 ? next : Math.max(Math.min(next, revisits.fromOf(revisit)), partitions.logStart[slot]);
  if (offset < partitions.nextOffset[slot]) return stampAt(session, slot, offset);
  return revisit < 0 ? 0 : partitions.lastStampUs[slot];
}

/** Visits queues in the order of their numbers, and the partitions of each in the order of their pids. */
export abstract class GroupWalk<Outcome extends object | null> extends SlicedOperation<Outcome> {
  protected readonly session: Session;
  protected queueNumber = 0;
  /** Partitions of the queue up to this pid are done. */
  protected pid = 0;
  protected tries = 0;

  constructor(session: Session, reply: Reply<Outcome>) {
    super(session.turns.budget, reply);
    this.session = session;
  }

  /** The queue at which the walk stands; undefined at the end. Numbers of deleted queues cost little. */
  protected currentQueue(): Queue | undefined {
    const { queueByNumber, nextQueueNumber } = this.session.state;
    for (; this.queueNumber < nextQueueNumber; this.nextQueue()) {
      const queue = queueByNumber.get(this.queueNumber);
      if (isVisible(this.caller, queue)) return queue;
    }
    return undefined;
  }

  protected nextQueue(): void {
    this.queueNumber++;
    this.pid = 0;
  }

  /** True when the chunk must be examined again after a fetch. */
  protected mustLookAgain(missed: boolean): boolean {
    if (!missed || ++this.tries > sliceLimits.tries) {
      this.tries = 0;
      this.facts.forgetTimes();
      return false;
    }
    return true;
  }
}
