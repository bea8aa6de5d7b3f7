/**
 * Positions that a group may have in a partition, as candidate cursors. Claims that were handed back, expired records
 * that were passed over, open seeks and unseen first pops leave no reply: each adds candidates, and replies strike out
 * those they contradict.
 */
import { requestedStart, withExpiredPassed } from '../expected/expected-pop.ts';
import {
  type ExpectedCursor,
  type ExpectedPartition,
  freshCursor,
  handedBack,
  noLaterThanDrop,
  shapeOf,
  startOf,
} from '../expected/expected-state.ts';
import type { OpenPop } from './open-pops.ts';

/** Positions that come from seeks. */
export interface SoughtPositions {
  /** The known cursors, and where open seeks may have put them. */
  withSeeks(
    partition: ExpectedPartition,
    group: string,
    known: readonly ExpectedCursor[],
    nowUs: number,
  ): readonly ExpectedCursor[];
  /** Positions that seeks may have given a group that has no known cursor in the partition. */
  startsIn(partition: ExpectedPartition, group: string): Iterable<number>;
}

/** The start that a pinned pop asked for; it counts while the group is not registered. */
interface PinnedStart {
  readonly key: string;
  readonly mode: 'all' | 'new' | 'timestamp';
  readonly sinceUs: number;
  /** When such a pop was first sent. */
  readonly sentAtUs: number;
}

export class Positions {
  readonly #sought: () => SoughtPositions;
  readonly #pinnedStarts: PinnedStart[] = [];
  /** The latest time of all decisions: a broker that starts again may begin a little before it. */
  #latestUs = 0;

  constructor(sought: () => SoughtPositions) {
    this.#sought = sought;
  }

  decidedAt(nowUs: number): void {
    this.#latestUs = Math.max(this.#latestUs, nowUs);
  }

  popSubmitted({ request, submittedUs }: OpenPop): void {
    const { target, group } = request;
    if (target.kind !== 'partition') return;
    const start = {
      key: JSON.stringify([target.queue, target.partition, group]),
      sentAtUs: submittedUs,
      ...requestedStart(request, submittedUs),
    };
    const isKnown = this.#pinnedStarts.some(
      ({ key, mode, sinceUs }) => key === start.key && mode === start.mode && sinceUs === start.sinceUs,
    );
    if (!isKnown) this.#pinnedStarts.push(start);
  }

  /** All positions that the group may have. */
  candidates(partition: ExpectedPartition, group: string, nowUs: number): readonly ExpectedCursor[] {
    return this.withExpiredPassed(partition, this.unpassed(partition, group, nowUs), nowUs);
  }

  /** The candidates before expired records were passed over. */
  unpassed(partition: ExpectedPartition, group: string, nowUs: number): readonly ExpectedCursor[] {
    return this.#sought().withSeeks(partition, group, this.unsought(partition, group), nowUs);
  }

  /** The candidates before expired records were passed over, open seeks left aside. */
  unsought(partition: ExpectedPartition, group: string): readonly ExpectedCursor[] {
    const known = partition.cursors.get(group);
    if (known === undefined) return this.#starts(partition, group).map((committed) => freshCursor(committed, 0));
    return known.flatMap((cursor) => (cursor.lease?.mayVanish ? [cursor, handedBack(cursor)] : [cursor]));
  }

  /** The cursors, and where they may be since expired and cancelled records were passed over without a reply. */
  withExpiredPassed(
    partition: ExpectedPartition,
    cursors: readonly ExpectedCursor[],
    nowUs: number,
  ): readonly ExpectedCursor[] {
    // A group without a cursor may begin at any of thousands of places, and thousands lie behind each: once is enough.
    const walked = new Map<string, Set<number>>();
    return cursors.flatMap((cursor) => {
      const shape = shapeOf(cursor);
      const offsets = walked.get(shape) ?? new Set<number>();
      walked.set(shape, offsets);
      return this.passedFrom(partition, cursor, nowUs, offsets);
    });
  }

  /** The same for one cursor; `walked` as in `withExpiredPassed` of expected-pop.ts. */
  passedFrom(
    partition: ExpectedPartition,
    cursor: ExpectedCursor,
    nowUs: number,
    walked?: Set<number>,
  ): readonly ExpectedCursor[] {
    return withExpiredPassed(partition, cursor, nowUs, this.#latestUs, walked);
  }

  /** Positions at which a group may begin in a partition where it has no cursor. */
  #starts(partition: ExpectedPartition, group: string): number[] {
    const subscription = partition.queue.subscriptions.get(group);
    const starts = new Set<number>();
    if (subscription?.registered) {
      for (const { mode, sinceUs } of [subscription, ...(subscription.earlier ?? [])]) {
        starts.add(startOf(partition, mode, sinceUs));
      }
    }
    for (const start of this.#sought().startsIn(partition, group)) starts.add(start);
    const key = JSON.stringify([partition.queue.name, partition.name, group]);
    for (const pinned of this.#pinnedStarts) {
      if (pinned.key !== key) continue;
      // Once the group is registered, the registration decides.
      if (subscription?.registered && pinned.sentAtUs > subscription.seenAtUs) continue;
      const existsSinceUs = pinned.mode === 'new' ? subscription?.existsSinceUs : undefined;
      const sinceUs = noLaterThanDrop(subscription, Math.min(pinned.sinceUs, existsSinceUs ?? pinned.sinceUs));
      if (pinned.mode === 'all' || sinceUs < pinned.sentAtUs) {
        starts.add(startOf(partition, pinned.mode, sinceUs));
        continue;
      }
      // The group starts at the end of the partition as of its decision, some time after the pop was sent.
      for (const append of partition.appends) if (append.stampUs >= pinned.sentAtUs) starts.add(append.first - 1);
      starts.add(partition.last);
    }
    return [...starts];
  }
}
