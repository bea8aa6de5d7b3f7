/** Finds the time up to which a group has settled the messages of a queue. */

import { limits } from '@lanemq/protocol';
import { findQueue, needsLoad, type Queue, type Subscription } from '../../core/mod.ts';
import type { Reply } from '../../engine/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { unfinished } from '../../runtime/loop/sliced-operation.ts';
import { GroupWalk, placeOf, type Slice, sliceLimits, stampAt } from '../../runtime/reads/group-walk.ts';
import type { GroupProgress } from './views.ts';

const { progressPartitionsMax } = limits;

export class GroupProgressRead extends GroupWalk<GroupProgress | null> {
  readonly #group: string;
  readonly #queue: string;
  /** Stamp of the first slice; 0 = it has not begun. A partition may get messages after it was looked at, and these are younger. */
  #sinceUs = 0;
  /** The stamp of the oldest unsettled message, by pid. */
  #behind = new Map<number, number>();
  /** The oldest message of all partitions that have left `#behind`. */
  #restUs = Number.POSITIVE_INFINITY;

  constructor(
    session: Session,
    { group, queue }: { readonly group: string; readonly queue: string },
    reply: Reply<GroupProgress | null>,
  ) {
    super(session, reply);
    this.#group = group;
    this.#queue = queue;
  }

  protected slice(): Slice<GroupProgress | null> {
    const { context } = this.session;
    const queue = findQueue(context, this.#queue)?.forGroup(this.#group);
    const subscription = queue?.subscription(this.#group);
    if (queue === undefined || subscription === undefined) return null;
    if (this.#sinceUs === 0) this.#sinceUs = context.nowUs;
    const isCaughtUp = subscription.partitionsBehind() === 0 && subscription.isCountExact;
    if (isCaughtUp) return { throughUs: context.nowUs, behind: [] };
    const isLast = this.#chunk(queue, subscription);
    if (isLast === undefined) return needsLoad;
    return isLast ? this.#result() : unfinished;
  }

  /** Looks at the next partitions. Returns true after the last one, and undefined when something must be loaded first. */
  #chunk(queue: Queue, subscription: Subscription): boolean | undefined {
    const { state } = this.session;
    const { partitions } = state;
    let missed = false;
    let { pid } = this;
    let index = state.slotIndexAfter(queue, pid);
    const end = Math.min(queue.slotCount, index + sliceLimits.searchedPairs);
    for (; index < end; index++) {
      const slot = queue.slots[index];
      pid = partitions.pid[slot];
      const place = placeOf(this.session.context, subscription, slot);
      if (place === null) continue;
      if (place.next === undefined) missed = true;
      const next = place.next ?? partitions.logStart[slot];
      if (next >= partitions.nextOffset[slot]) continue;
      const stampUs = stampAt(this.session, slot, next);
      if (stampUs === undefined) missed = true;
      this.#behind.set(pid, stampUs ?? partitions.createdAtUs[slot]);
    }
    if (this.mustLookAgain(missed)) return undefined;
    this.pid = pid;
    if (this.#behind.size > 2 * progressPartitionsMax) this.#keepOldest();
    return end === queue.slotCount;
  }

  #keepOldest(): void {
    const sorted = [...this.#behind].sort(([, a], [, b]) => a - b);
    this.#restUs = Math.min(this.#restUs, sorted[progressPartitionsMax]?.[1] ?? Number.POSITIVE_INFINITY);
    this.#behind = new Map(sorted.slice(0, progressPartitionsMax));
  }

  #result(): GroupProgress {
    this.#keepOldest();
    const { state } = this.session;
    const behind = [...this.#behind].flatMap(([pid, oldestUs]) => {
      const slot = state.slotOf(pid);
      return slot < 0 ? [] : [{ partition: state.partitions.nameText(slot), oldestUs }];
    });
    return { throughUs: Math.min(this.#restUs, this.#sinceUs), behind };
  }
}
