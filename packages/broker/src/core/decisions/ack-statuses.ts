/** What the items of one ack target say about the messages that they name. One object is reused for every target. */
import type { Suspension } from '../jobs/suspension.ts';
import { unresolved } from './ack-target-items.ts';
import type { ItemNumbers } from './ack-targets.ts';
import { type AckItems, ackStatus } from './commands.ts';
import { type AckOutcome, ackError } from './outcomes.ts';

/** Of several statuses for one message, the last in this list counts. */
const byStrength: readonly number[] = [
  ackStatus.completed,
  ackStatus.unhandled,
  ackStatus.retry,
  ackStatus.failed,
  ackStatus.dlq,
];

export interface MessageStatus {
  /** The hash of the message's ID. */
  readonly idHigh: number;
  readonly idLow: number;
  status: number;
  /** Error text of the item that decides the status, else the first text of another item. */
  error: string | null;
  /** What a `retry` with `suspend` waits for. */
  suspension?: Suspension | undefined;
  /** Replaces the queue's limit for this failure; −1 = none. */
  retryLimit: number;
  /** The handler of a `retry` has put off its work. */
  isDeferred: boolean;
}

export class AckStatuses {
  /** The lowest offset that did not complete; Infinity = all did. */
  firstNack = Number.POSITIVE_INFINITY;
  /** The longest delay that an item asks for; −1 = none does. */
  delayMs = -1;
  /** The ack completes the whole lease, whichever messages it names. */
  endsLease = false;
  /** Filled only if there is a nack. */
  readonly byOffset = new Map<number, MessageStatus>();
  #lastCompleted = -1;

  /** Reads the items whose offsets are in (committed, end]. The others get their error, or are marked as no-ops. */
  read(
    items: AckItems,
    numbers: ItemNumbers,
    offsets: Float64Array,
    committed: number,
    end: number,
    outcome: AckOutcome,
  ): void {
    this.firstNack = Number.POSITIVE_INFINITY;
    this.delayMs = -1;
    this.endsLease = items.endsLease === true;
    this.#lastCompleted = -1;
    if (this.byOffset.size > 0) this.byOffset.clear();
    const { order, begin, count } = numbers;
    for (let i = 0; i < count; i++) {
      const item = order[begin + i];
      const offset = offsets[i];
      const isCompleted = items.statuses[item] === ackStatus.completed;
      if (offset === unresolved || offset > end || (offset <= committed && !isCompleted))
        outcome.errors[item] = ackError.stale;
      else if (offset <= committed) outcome.noop[item] = 1;
      else if (isCompleted) this.#lastCompleted = Math.max(this.#lastCompleted, offset);
      else this.firstNack = Math.min(this.firstNack, offset);
    }
    for (let i = 0; this.hasNack && i < count; i++) {
      if (offsets[i] > committed && offsets[i] <= end) this.#add(items, order[begin + i], offsets[i]);
    }
  }

  get hasNack(): boolean {
    return this.firstNack !== Number.POSITIVE_INFINITY;
  }

  /** The highest completed offset below `bound`; −1 = none. Completing a message completes those before it. */
  lastCompletedBelow(bound: number): number {
    if (!this.hasNack) return this.#lastCompleted;
    let last = -1;
    for (const [offset, { status }] of this.byOffset) {
      if (status === ackStatus.completed && offset < bound) last = Math.max(last, offset);
    }
    return last;
  }

  #add(items: AckItems, item: number, offset: number): void {
    const status = items.statuses[item];
    const error = items.errors[item] ?? null;
    const known = this.byOffset.get(offset);
    const delayMs = items.delaysMs?.[item] ?? -1;
    const events = items.suspensions?.[item] ?? -1;
    const retryLimit = items.retryLimits?.[item] ?? -1;
    const isDeferred = items.deferrals?.[item] ?? false;
    const suspension = events < 0 ? undefined : { delayMs, events };
    if (suspension === undefined) this.delayMs = Math.max(this.delayMs, delayMs);
    if (known === undefined) {
      this.byOffset.set(offset, {
        idHigh: items.hashes[item * 2],
        idLow: items.hashes[item * 2 + 1],
        status,
        error,
        suspension,
        retryLimit,
        isDeferred,
      });
    } else if (byStrength.indexOf(status) > byStrength.indexOf(known.status)) {
      known.status = status;
      known.suspension = suspension;
      known.retryLimit = retryLimit;
      known.isDeferred = isDeferred;
      known.error = error ?? known.error;
    } else known.error ??= error;
  }
}
