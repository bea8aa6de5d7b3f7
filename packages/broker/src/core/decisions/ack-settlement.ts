/**
 * Settles one target of an acknowledgement: works out the new position of the cursor, the fate of the lease and the
 * retry budget, and the records that are given up.
 */

import { returnRate } from '../readiness/group-limits.ts';
import { returnPartitionRate } from '../readiness/partition-rate.ts';
import { CursorRecord } from '../record-kinds.ts';
import { type Queue, type Subscription, usPerMs } from '../state/queue.ts';
import { unresolved } from './ack-resolve.ts';
import type { ItemNumbers } from './ack-targets.ts';
import { type AckItems, ackStatus } from './commands.ts';
import type { DecisionContext, RecordFacts } from './decision.ts';
import { fileDeadLetter } from './file-dead-letter.ts';
import { type AckOutcome, ackError } from './outcomes.ts';
import { isLive } from './retention.ts';
import { forgetHead, nackWaitUs, retriesMax } from './retry-policy.ts';
import { writeCursor } from './revisit.ts';

/** Error text of a dead letter when no client gave one. */
const noText = 'Retries exhausted';
/** Error text when the group gave the record back once too often and no client gave a text. */
const noTextGivenBack = 'given back by an ack';

/** Rank of a status. Of several results for one offset the highest counts: dlq, failed, retry, unhandled, completed. */
function strength(status: number): number {
  switch (status) {
    case ackStatus.dlq:
      return 4;
    case ackStatus.failed:
      return 3;
    case ackStatus.retry:
      return 2;
    case ackStatus.unhandled:
      return 1;
    default:
      return 0;
  }
}

interface Named {
  /** The first item that names the offset; its id is the record's id. */
  readonly item: number;
  status: number;
  /** Error text of the item that decides the status, else the first text of another item. */
  error: string | null;
}

/**
 * One target that may change its cursor: `settle` works out the change, `emit` writes it. The objects are reused from
 * call to call.
 */
export class Settlement {
  /** The cursor. The caller fills it in before `settle`, which changes it. */
  readonly record = new CursorRecord();
  #context!: DecisionContext;
  #items!: AckItems;
  #queue!: Queue;
  #subscription!: Subscription;
  /** The item numbers of this target are order[begin … begin + count), in input order. */
  #order!: Int32Array;
  #begin = 0;
  #count = 0;
  #outcome!: AckOutcome;
  /** Results by offset, within the span; null when all items completed. */
  #named: Map<number, Named> | null = null;
  /** Highest completed offset; −1 = none. */
  #highest = -1;
  /** Read while planning, because writing may push their blocks out of memory. */
  #letterFacts: readonly (RecordFacts | null | undefined)[] = [];
  /** Dead letters to file, ascending by offset. */
  #filed: { offset: number; named: Named; error: string; retryCount: number }[] | null = null;
  #changes = false;
  #retriesBefore = 0;
  /** Failures that a message may have before it is given up. */
  #retriesMax = 0;
  /** Offset of a record that had its last allowed delivery and was not settled; −1 = none. */
  #lastDelivered = -1;
  /** The longest delay that an item asks for; −1 = none does. */
  #delayMs = -1;
  /** True: a record failed and comes again. */
  #isCharged = false;
  /** The failure that ended the lease; null = none did. */
  #failure: { readonly leaseStamp: number; readonly error: string | null } | null = null;
  /** Stamp of a lease that is returned whole before a handler began; 0 = none. */
  #unbegun = 0;

  /** Works out the change; false when there is none to emit. `end`: last offset that the items may name. */
  settle(
    context: DecisionContext,
    items: AckItems,
    { order, begin, count }: ItemNumbers,
    queue: Queue,
    subscription: Subscription,
    end: number,
    offsets: Float64Array,
    outcome: AckOutcome,
  ): boolean {
    this.#context = context;
    this.#items = items;
    this.#queue = queue;
    this.#subscription = subscription;
    this.#order = order;
    this.#begin = begin;
    this.#count = count;
    this.#outcome = outcome;
    this.#highest = -1;
    this.#filed = null;
    this.#changes = false;
    this.#lastDelivered = -1;
    this.#failure = null;
    this.#unbegun = 0;
    this.#isCharged = false;
    this.#delayMs = -1;
    this.#retriesBefore = this.record.retryCount;
    this.#retriesMax = retriesMax(queue, this.record.backoff);
    const before = this.record.committed;
    const signal = this.#read(offsets, before, end);
    this.#named = signal === Number.POSITIVE_INFINITY ? null : this.#name(offsets, before, end);
    this.#move(signal);
    this.#answer(offsets, before);
    if (outcome.completed !== undefined) this.#noteCompleted(offsets, before, outcome.completed);
    return this.#changes;
  }

  /** Instead of `settle`: releases a lease that holds no messages. */
  releaseEmpty(context: DecisionContext): void {
    this.#context = context;
    this.#filed = null;
    this.#failure = null;
    this.#unbegun = 0;
    this.#release();
  }

  /** Number of dead letters that `emit` will file. */
  get letterCount(): number {
    return this.#filed?.length ?? 0;
  }

  /**
   * Sorts the items: at or below the cursor, unresolved, or within the span. Returns the lowest offset that did not
   * complete.
   */
  #read(offsets: Float64Array, committed: number, end: number): number {
    let signal = Number.POSITIVE_INFINITY;
    for (let i = 0; i < this.#count; i++) {
      const item = this.#order[this.#begin + i];
      const offset = offsets[i];
      const status = this.#items.statuses[item];
      if (offset === unresolved || offset > end) this.#outcome.errors[item] = ackError.stale;
      else if (offset <= committed) {
        if (status === ackStatus.completed) this.#outcome.noop[item] = 1;
        else this.#outcome.errors[item] = ackError.stale;
      } else if (status !== ackStatus.completed) signal = Math.min(signal, offset);
      else if (offset > this.#highest) this.#highest = offset;
    }
    return signal;
  }

  /** Groups the results by offset. */
  #name(offsets: Float64Array, committed: number, end: number): Map<number, Named> {
    const byOffset = new Map<number, Named>();
    for (let i = 0; i < this.#count; i++) {
      const item = this.#order[this.#begin + i];
      const offset = offsets[i];
      if (offset <= committed || offset > end) continue;
      const status = this.#items.statuses[item];
      const error = this.#items.errors[item] ?? null;
      this.#delayMs = Math.max(this.#delayMs, this.#items.delaysMs?.[item] ?? -1);
      const named = byOffset.get(offset);
      if (named === undefined) byOffset.set(offset, { item, status, error });
      else {
        const decides = strength(status) > strength(named.status);
        if (decides) named.status = status;
        named.error = decides ? (error ?? named.error) : (named.error ?? error);
      }
    }
    return byOffset;
  }

  /** The highest completed offset below `bound`, or the cursor's position. */
  #completedBelow(bound: number): number {
    // All items completed: nothing was grouped by offset, and no bound applies.
    if (this.#named === null) return Math.max(this.#highest, this.record.committed);
    let highest = this.record.committed;
    for (const [offset, named] of this.#named) {
      if (named.status === ackStatus.completed && offset < bound && offset > highest) highest = offset;
    }
    return highest;
  }

  #move(signal: number): void {
    const record = this.record;
    if (signal === Number.POSITIVE_INFINITY && this.#highest <= record.committed) return;
    const held = record.leaseStamp !== 0;
    // Without a lease there is no delivery to end early: only the completed prefix counts.
    if (!held) {
      this.#commit(this.#completedBelow(signal));
      // A message that was settled late does not wait for a retry any more.
      if (record.backoff && record.attemptOffset <= record.committed) forgetHead(record);
      return;
    }
    if (signal === Number.POSITIVE_INFINITY) {
      const endsLease = record.conflated || this.#items.endsLease === true;
      const completed = endsLease ? record.leaseEnd : this.#completedBelow(signal);
      if (completed >= record.leaseEnd) {
        this.#release();
        this.#commit(record.leaseEnd);
        record.retryCount = 0;
        record.batchDone = true;
        this.#forgetAttempts();
      } else if (completed > record.committed) {
        this.#remember();
        this.#commit(completed);
        if (record.backoff) this.#countFor(completed + 1);
        else record.attemptOffset = completed + 1;
      }
      return;
    }
    this.#breakOff(signal);
    this.#uncount(record.conflated ? signal : record.committed + 1);
    if (this.#delayMs >= 0 && !this.#isCancelled(signal)) this.#defer();
  }

  /** Holds the partition for as long as the ack asks, in place of the retry delay. */
  #defer(): void {
    const record = this.record;
    record.heldUntilUs = this.#delayMs === 0 ? 0 : this.#context.nowUs + this.#delayMs * usPerMs;
    // Under `backoff` a hold ends with its message. If that is settled already, the hold belongs to the cursor.
    if (record.attemptOffset <= record.committed) record.backoff = false;
  }

  #isCancelled(offset: number): boolean {
    return this.#context.state.due.isCancelledAt(this.record.pid, offset);
  }

  /** Ends the lease because of a record that did not complete. */
  #breakOff(signal: number): void {
    const record = this.record;
    const head = this.#named?.get(signal) as Named;
    if (head.status !== ackStatus.unhandled) this.#failure = { leaseStamp: record.leaseStamp, error: head.error };
    else if (record.memoStamp !== record.leaseStamp && this.#completedBelow(signal) === record.committed) {
      this.#unbegun = record.leaseStamp;
    }
    this.#release();
    this.#commit(this.#completedBelow(signal));
    if (record.backoff) {
      this.#countFor(record.conflated ? signal : record.committed + 1);
      this.#retriesBefore = record.attemptOffset === signal ? record.retryCount : 0;
      this.#separate();
    }
    if (head.status === ackStatus.unhandled) return;
    const comesAgain =
      head.status === ackStatus.retry || (head.status === ackStatus.failed && this.#retriesBefore < this.#retriesMax);
    if (!comesAgain || this.#isCancelled(signal)) {
      this.#settleAbove(signal, head, head.error ?? noText);
    } else if (this.#wasLastDelivery(signal)) {
      // The record is given up now, and not by the next pop, because only now its error text is known.
      const { attemptCount } = record;
      const bound = `delivered ${attemptCount} times, maxDeliveries ${this.#queue.deliveriesMax}`;
      this.#lastDelivered = signal;
      this.#settleAbove(signal, head, `${head.error ?? noTextGivenBack} (${bound})`);
    } else if (head.status === ackStatus.failed) this.#charge(signal);
  }

  /**
   * Under `backoff`: makes this message the one whose deliveries and failures are counted. The ending lease was its
   * first delivery.
   */
  #countFor(offset: number): void {
    const record = this.record;
    if (record.attemptOffset === offset) return;
    forgetHead(record);
    record.attemptOffset = offset;
    record.attemptCount = 1;
  }

  /** Takes back the delivery that the next record was charged for, if the client never began it; as in `handBack`. */
  #uncount(next: number): void {
    const record = this.record;
    if (this.#named?.get(next)?.status !== ackStatus.unhandled) return;
    if (!record.conflated && record.attemptOffset !== next) return;
    record.attemptCount = Math.max(0, record.attemptCount - 1);
    if (record.attemptCount === 0) record.attemptOffset = -1;
  }

  /**
   * Under `backoff`: messages that were named together with a failure were begun, and are delivered one by one next
   * time. So are retried messages if the rest of the lease was not begun: a delivery has one attempt number.
   */
  #separate(): void {
    const record = this.record;
    if (record.conflated || this.#named === null) return;
    let last = -1;
    let hasFailed = false;
    for (const [offset, { status }] of this.#named) {
      if (offset > last && status !== ackStatus.unhandled) last = offset;
      if (status === ackStatus.failed) hasFailed = true;
    }
    const isSplit = last > record.committed && last < record.leaseEnd;
    if ((hasFailed || isSplit) && last > record.aloneThrough) record.aloneThrough = last;
  }

  /**
   * Charges a failure. Under `backoff` the partition waits even when a message before the failed one is delivered
   * first.
   */
  #charge(offset: number): void {
    const record = this.record;
    this.#isCharged = true;
    const { backoff } = record;
    if (!backoff || record.attemptOffset === offset) record.retryCount++;
    const failures = record.attemptOffset === offset ? record.retryCount : 1;
    const waitUs = nackWaitUs(this.#queue, backoff, failures, this.#context.state.isQueenMode);
    if (waitUs > 0) record.heldUntilUs = this.#context.nowUs + waitUs;
  }

  /** True when the record had all deliveries that the queue allows, and is the group's next one. */
  #wasLastDelivery(offset: number): boolean {
    const { deliveriesMax } = this.#queue;
    const { record } = this;
    const isNext = record.conflated || record.committed + 1 === offset;
    return deliveriesMax > 0 && record.attemptCount >= deliveriesMax && record.attemptOffset === offset && isNext;
  }

  /** Files the failed record, then goes on through the delivery up to the first record that must be delivered again. */
  #settleAbove(signal: number, head: Named, headText: string): void {
    const record = this.record;
    const headError = head.error ?? noText;
    const { backoff } = record;
    // Under `backoff` the records behind the failed one have failed once, now.
    const isExhausted = backoff
      ? this.#retriesMax === 0 || this.#queue.deliveriesMax === 1
      : this.#retriesBefore >= this.#retriesMax;
    const end = record.conflated ? signal : record.leaseEnd;
    const lastCompleted = this.#completedBelow(Number.POSITIVE_INFINITY);
    record.retryCount = 0;
    this.#give(signal, head, headText, this.#retriesBefore);
    let settled = signal;
    let next: Named | undefined;
    for (let offset = signal + 1; offset <= end; offset++) {
      const named = this.#named?.get(offset);
      if (named === undefined) {
        // A cancelled record lies within the lease, but was never delivered.
        if (offset > lastCompleted && !this.#isCancelled(offset)) break;
      } else if (named.status === ackStatus.dlq || (named.status === ackStatus.failed && isExhausted)) {
        this.#give(offset, named, named.error ?? headError, backoff ? 0 : this.#retriesBefore);
      } else if (named.status !== ackStatus.completed && !this.#isCancelled(offset)) {
        next = named;
        break;
      }
      settled = offset;
    }
    this.#commit(record.conflated ? record.leaseEnd : settled);
    if (record.attemptOffset <= record.committed) this.#forgetAttempts();
    if (next === undefined) return;
    if (backoff) this.#countFor(settled + 1);
    if (next.status === ackStatus.failed) {
      if (backoff) this.#charge(settled + 1);
      else record.retryCount = this.#retriesBefore;
    }
  }

  /**
   * Start of the partition. Records before it were removed by the rules of the queue, and cannot be kept as dead
   * letters.
   */
  #logStart(): number {
    const { partitions } = this.#context.state;
    return partitions.logStart[partitions.findPid(this.record.pid)];
  }

  /** True when the record is a dead letter that came back: it exists even before the start of its partition. */
  #isLetter(): boolean {
    const { revisits } = this.#context.state;
    const { record } = this;
    return record.revisits && revisits.isLetter(revisits.next(record.subscription, record.pid));
  }

  /** Gives up a record: files a dead letter, unless the queue wants none for exhausted retries. */
  #give(offset: number, named: Named, error: string, retryCount: number): void {
    const { options } = this.#queue;
    const isKept = named.status === ackStatus.dlq || options.deadLetterQueue || options.dlqAfterMaxRetries;
    if (!isKept || this.#isCancelled(offset) || (offset < this.#logStart() && !this.#isLetter())) return;
    this.#filed ??= [];
    this.#filed.push({ offset, named, error, retryCount });
  }

  #forgetAttempts(): void {
    this.record.attemptOffset = -1;
    this.record.attemptCount = 0;
    this.record.lostCount = 0;
  }

  #commit(offset: number): void {
    const record = this.record;
    if (offset <= record.committed) return;
    record.consumed += offset - record.committed;
    record.committed = offset;
    if (record.aloneThrough <= offset) record.aloneThrough = -1;
    this.#changes = true;
  }

  #release(): void {
    const record = this.record;
    this.#remember();
    record.leaseStamp = 0;
    this.#changes = true;
  }

  /** Remembers the whole range of the lease, from its first ack on, to answer a repeated ack. */
  #remember(): void {
    const record = this.record;
    if (record.memoStamp !== record.leaseStamp) {
      record.memoStamp = record.leaseStamp;
      record.memoFrom = record.committed + 1;
    }
    record.memoCount = Math.min(record.leaseEnd - record.memoFrom + 1, 0xffff_ffff);
  }

  #answer(offsets: Float64Array, before: number): void {
    const released = this.record.leaseStamp === 0 ? 1 : 0;
    const filed = this.#filed === null ? null : new Set(this.#filed.map((row) => row.offset));
    for (let i = 0; i < this.#count; i++) {
      const item = this.#order[this.#begin + i];
      this.#outcome.leaseReleased[item] = released;
      if (filed === null || this.#outcome.errors[item] !== ackError.none || offsets[i] <= before) continue;
      const status = this.#items.statuses[item];
      const gaveUp =
        status === ackStatus.failed ||
        status === ackStatus.dlq ||
        (status === ackStatus.retry && offsets[i] === this.#lastDelivered);
      if (gaveUp && filed.has(offsets[i])) this.#outcome.deadLettered[item] = 1;
    }
  }

  /** A completed item behind a failed one does not count: its message comes again. */
  #noteCompleted(offsets: Float64Array, before: number, completed: Float64Array): void {
    for (let i = 0; i < this.#count; i++) {
      const offset = offsets[i];
      const status = this.#named?.get(offset)?.status ?? ackStatus.completed;
      if (offset > before && offset <= this.record.committed && status === ackStatus.completed) {
        completed[this.#order[this.#begin + i]] = offset;
      }
    }
  }

  /** False when the origins of links that become dead letters have to be loaded first. */
  knowsOrigins(): boolean {
    this.#letterFacts = this.#filed?.map(({ offset }) => this.#factsOf(offset)) ?? [];
    return !this.#letterFacts.includes(undefined);
  }

  #factsOf(offset: number): RecordFacts | null | undefined {
    const { ids, state } = this.#context;
    const { pid } = this.record;
    return isLive(state, pid, offset, 1) ? ids.record(state.slotOf(pid), pid, offset) : null;
  }

  /** Writes the change. `filed`: number of dead letters that the command has filed before; returns the new number. */
  emit(filed: number): number {
    const { journal, nowUs, state } = this.#context;
    const record = this.record;
    const rows = this.#filed ?? [];
    const partition = rows.length === 0 ? '' : state.partitions.nameText(state.partitions.findPid(record.pid));
    rows.forEach((row, index) => {
      fileDeadLetter(
        state,
        journal,
        {
          stampUs: nowUs,
          index: filed + index,
          queueNumber: this.#queue.base.number,
          pid: record.pid,
          group: this.#subscription.group,
          offset: row.offset,
          error: row.error,
          retryCount: row.retryCount,
          partition,
          idHigh: this.#items.hashes[row.named.item * 2],
          idLow: this.#items.hashes[row.named.item * 2 + 1],
        },
        this.#queue.origins.length > 0 ? this.#letterFacts[index]?.origin : undefined,
      );
    });
    if (this.#unbegun > 0) {
      returnRate(state, this.#subscription, record, this.#unbegun, nowUs);
      returnPartitionRate(state, this.#subscription, record.pid, this.#unbegun);
      this.#context.schedule.rateReturned(this.#subscription, record, this.#unbegun);
    }
    writeCursor(this.#context, record);
    if (this.#failure !== null) {
      if (this.#isCharged) {
        this.#queue.counters.failed++;
        this.#subscription.counters.failed++;
      } else this.#subscription.counters.retried++;
      const { cursors, partitions } = state;
      const row = cursors.find(partitions.firstCursor[partitions.findPid(record.pid)], record.subscription);
      this.#context.schedule.notes.failed(row, this.#failure.leaseStamp, this.#failure.error);
    }
    return filed + rows.length;
  }
}
