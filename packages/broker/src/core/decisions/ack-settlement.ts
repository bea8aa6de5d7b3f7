/**
 * Settles one target of an ack. These are the arrows that leave `leased` in the diagram of docs/internals/delivery.md:
 *
 *   every message completed   the cursor moves, and the lease ends with its last message
 *   a nack                    the lease ends, and the first nacked message is returned, retried, suspended or dead-lettered
 *
 * `settle` works out the change, and `emit` writes it. The objects are reused from call to call.
 */

import { assert } from '../assert.ts';
import { endDeadline } from '../job-options/withdrawal.ts';
import { keepsFailures, logFailure, storeLastError } from '../jobs/failures.ts';
import type { GroupMessage } from '../jobs/job-records.ts';
import { recordFailed } from '../jobs/outcomes.ts';
import { awaitEvents, suspend } from '../jobs/suspension.ts';
import { assumedRunUs } from '../readiness/expiry.ts';
import { refundRates } from '../readiness/rates.ts';
import { CursorRecord } from '../record-kinds.ts';
import { isErased } from '../state/erased.ts';
import { type Subscription, usPerMs } from '../state/queue.ts';
import type { AckStatuses, MessageStatus } from './ack-statuses.ts';
import { ackStatus } from './commands.ts';
import type { DecisionContext, RecordFacts } from './decision.ts';
import { fileDeadLetter } from './file-dead-letter.ts';
import { completedRule, isLive } from './retention.ts';
import { forgetHead, nackWaitUs, retriesMax, uncountDelivery } from './retry-policy.ts';
import { Move, type PassReason, writeCursor } from './write-cursor.ts';

/** Error texts of dead letters for which no client gave one. */
const noText = 'Retries exhausted';
const noTextGivenBack = 'given back by an ack';

export interface PlannedLetter {
  readonly message: MessageStatus;
  readonly error: string;
  readonly retryCount: number;
  /** It is filed because of `maxDeliveries`, which also ends a `retry`. */
  readonly wasLastDelivery?: true;
  /** Of a link. Read while planning, because writing may push its block out of memory. */
  origin?: RecordFacts['origin'];
}

export class Settlement {
  /** The cursor. The caller fills it in before `settle`, which changes it. */
  readonly cursor = new CursorRecord();
  /** Dead letters to file, by offset, ascending. */
  readonly letters = new Map<number, PlannedLetter>();
  #context!: DecisionContext;
  #subscription!: Subscription;
  /** The lease that the ack found; 0 = none. */
  #leaseStamp = 0;
  /** The nack that ended the lease, unless it only returned a message that no handler saw. */
  #nack: MessageStatus | null = null;
  /** The message of that nack, the number of its delivery, and its origin if it is a link. */
  #nacked: { offset: number; attempt: number; origin?: RecordFacts['origin'] } = { offset: 0, attempt: 0 };
  readonly move = new Move();
  /** A message failed and comes again. */
  #isCharged = false;
  /** The lease is returned whole, before a handler began. */
  #isUnused = false;
  /** The nack has returned a message whose work may be half done. */
  #isInterrupted = false;

  /** Works out the change; false when there is none to emit. */
  settle(context: DecisionContext, subscription: Subscription, statuses: AckStatuses): boolean {
    const { cursor } = this;
    const before = cursor.committed;
    this.#begin(context, subscription);
    if (cursor.leaseStamp === 0) this.#commitWithoutLease(statuses);
    else if (statuses.hasNack) this.#endWithNack(statuses);
    else this.#complete(statuses);
    assert(cursor.consumed === cursor.committed - before, 'every message that an ack passes is counted once');
    assert(
      this.#leaseStamp === 0 || cursor.committed <= Math.max(before, cursor.leaseEnd),
      'an ack stays within its lease',
    );
    return cursor.committed > before || cursor.leaseStamp !== this.#leaseStamp;
  }

  /** Instead of `settle`: releases a lease that holds no messages. */
  releaseEmpty(context: DecisionContext, subscription: Subscription): void {
    this.#begin(context, subscription);
    this.#release();
  }

  #begin(context: DecisionContext, subscription: Subscription): void {
    assert(this.cursor.subscription === subscription.number, 'an ack changes only cursors of its group');
    this.#context = context;
    this.#subscription = subscription;
    this.#leaseStamp = this.cursor.leaseStamp;
    this.#nack = null;
    this.#isCharged = false;
    this.#isUnused = false;
    this.#isInterrupted = false;
    if (this.letters.size > 0) this.letters.clear();
    this.move.begin(this.cursor.committed);
  }

  // The three kinds of ack

  /** There is no delivery to end early, so only the completed messages before the first nack count. */
  #commitWithoutLease(statuses: AckStatuses): void {
    const { cursor } = this;
    const last = statuses.lastCompletedBelow(statuses.firstNack);
    if (this.#subscription.conflation && !cursor.revisits) this.#commit(last - 1, 'conflated');
    this.#commit(last, 'succeeded');
    // A message that was acked late does not wait for a retry any more.
    if (cursor.backoff && cursor.attemptOffset <= cursor.committed) forgetHead(cursor);
  }

  /** leased → leased, or with the last message → ready or idle */
  #complete(statuses: AckStatuses): void {
    const { cursor } = this;
    const last = statuses.lastCompletedBelow(Number.POSITIVE_INFINITY);
    if (last <= cursor.committed) return;
    if (last >= cursor.leaseEnd || cursor.conflated || statuses.endsLease) {
      this.#release();
      this.#passConflated();
      this.#commit(cursor.leaseEnd, 'succeeded');
      cursor.retryCount = 0;
      cursor.batchDone = true;
      this.#forgetAttempts();
    } else {
      this.#remember();
      this.#commit(last, 'succeeded');
      if (cursor.backoff) this.#countFor(last + 1);
      else cursor.attemptOffset = last + 1;
    }
  }

  /** leased → held, ready or idle */
  #endWithNack(statuses: AckStatuses): void {
    const { cursor } = this;
    const offset = statuses.firstNack;
    const nack = statuses.byOffset.get(offset);
    assert(nack !== undefined && offset > cursor.committed, 'a nack names a message that is not acked');
    const completed = statuses.lastCompletedBelow(offset);
    const isUnhandled = nack.status === ackStatus.unhandled;
    this.#isUnused = isUnhandled && cursor.memoStamp !== cursor.leaseStamp && completed <= cursor.committed;
    const attempt = cursor.attemptOffset === offset ? cursor.attemptCount : 1;
    this.#nacked = { offset, attempt, origin: undefined };
    this.#release();
    this.#commit(completed, 'succeeded');
    if (nack.suspension !== undefined && !this.#isCancelled(offset)) {
      this.#nack = nack;
      suspend(this.#context, cursor, offset, nack.suspension);
      return;
    }
    // With `maxDeliveries`, workers return an interrupted job as unhandled.
    this.#isInterrupted = isUnhandled
      ? attempt > 1 && this.#subscription.queue.deliveriesMax > 0
      : nack.status === ackStatus.retry && !nack.isDeferred;
    if (cursor.backoff) {
      this.#countFor(this.#next(offset));
      this.#isolate(statuses);
    }
    if (!isUnhandled) this.#fail(statuses, offset, nack);
    this.#uncountUnhandled(statuses, this.#next(offset));
    if (statuses.delayMs >= 0 && !this.#isCancelled(offset)) this.#defer(statuses.delayMs);
  }

  // What becomes of a nacked message

  #fail(statuses: AckStatuses, offset: number, nack: MessageStatus): void {
    const { cursor } = this;
    const { queue } = this.#subscription;
    const failures = !cursor.backoff || cursor.attemptOffset === offset ? cursor.retryCount : 0;
    const hasRetry = nack.status === ackStatus.failed && failures < this.#retriesMax(nack);
    this.#nack = nack;
    const isFinal = !hasRetry && nack.status !== ackStatus.retry;
    // Passing a cancelled message now would skip the earlier ones. A pop passes it when it gets there.
    if (!isFinal && this.#isCancelled(offset) && this.#followsUnacked(offset)) return;
    if (isFinal || this.#isCancelled(offset)) {
      this.#deadLetter(statuses, offset, { message: nack, error: nack.error ?? noText, retryCount: failures });
    } else if (this.#wasLastDelivery(offset)) {
      // The message is given up now, and not by the next pop, because only now its error text is known.
      const bound = `delivered ${cursor.attemptCount} times, maxDeliveries ${queue.deliveriesMax}`;
      const error = `${nack.error ?? noTextGivenBack} (${bound})`;
      this.#deadLetter(statuses, offset, { message: nack, error, retryCount: failures, wasLastDelivery: true });
    } else if (hasRetry) this.#charge(offset);
  }

  #retriesMax({ retryLimit }: MessageStatus): number {
    return retryLimit >= 0 ? retryLimit : retriesMax(this.#subscription.queue, this.cursor.backoff);
  }

  /** Charges a failure. Under `backoff` the partition waits even when a message before the failed one comes first. */
  #charge(offset: number): void {
    const { cursor } = this;
    const { state, nowUs } = this.#context;
    this.#isCharged = true;
    if (!cursor.backoff || cursor.attemptOffset === offset) cursor.retryCount++;
    const failures = cursor.attemptOffset === offset ? cursor.retryCount : 1;
    const waitUs = nackWaitUs(this.#subscription.queue, cursor.backoff, failures, state.isQueenMode);
    if (waitUs > 0) cursor.heldUntilUs = nowUs + waitUs;
  }

  /** True when the message had all deliveries that the queue allows, and is the group's next one. */
  #wasLastDelivery(offset: number): boolean {
    const { deliveriesMax } = this.#subscription.queue;
    const { attemptCount, attemptOffset } = this.cursor;
    return (
      deliveriesMax > 0 && attemptCount >= deliveriesMax && attemptOffset === offset && this.#next(offset) === offset
    );
  }

  /** Gives up a message, then goes on through the lease up to the first message that must be delivered again. */
  #deadLetter(statuses: AckStatuses, offset: number, letter: PlannedLetter): void {
    const { cursor } = this;
    if (cursor.conflated) this.#passConflated();
    else if (statuses.lastCompletedBelow(Number.POSITIVE_INFINITY) < offset) this.#commit(offset - 1, 'skipped');
    this.#file(offset, letter);
    const next = cursor.conflated ? cursor.leaseEnd + 1 : this.#passAfter(statuses, offset, letter);
    this.#commit(next - 1, 'succeeded');
    cursor.retryCount = 0;
    if (cursor.attemptOffset <= cursor.committed) this.#forgetAttempts();
    const status = statuses.byOffset.get(next)?.status;
    if (status !== undefined && cursor.backoff) this.#countFor(next);
    if (status !== ackStatus.failed) return;
    if (cursor.backoff) this.#charge(next);
    else cursor.retryCount = letter.retryCount;
  }

  /** Files the messages after `first` that have no retry left either. Returns the offset of the first that comes again. */
  #passAfter(statuses: AckStatuses, first: number, letter: PlannedLetter): number {
    const { queue } = this.#subscription;
    const { backoff, leaseEnd } = this.cursor;
    // Under `backoff` these messages have failed once, now. Otherwise failures belong to the cursor.
    const retryCount = backoff ? 0 : letter.retryCount;
    const isExhausted = (message: MessageStatus): boolean =>
      retryCount >= this.#retriesMax(message) || (backoff && queue.deliveriesMax === 1);
    const lastCompleted = statuses.lastCompletedBelow(Number.POSITIVE_INFINITY);
    for (let offset = first + 1; offset <= leaseEnd; offset++) {
      const message = statuses.byOffset.get(offset);
      const isCompleted = message === undefined ? offset <= lastCompleted : message.status === ackStatus.completed;
      if (message?.status === ackStatus.dlq || (message?.status === ackStatus.failed && isExhausted(message))) {
        this.#file(offset, { message, error: message.error ?? letter.message.error ?? noText, retryCount });
      } else if (!isCompleted && !this.#isCancelled(offset)) return offset;
    }
    return leaseEnd + 1;
  }

  /** Plans a dead letter, unless the queue wants none for exhausted retries, or the message is gone. */
  #file(offset: number, letter: PlannedLetter): void {
    const { state } = this.#context;
    const { options } = this.#subscription.queue;
    const { pid, subscription, revisits } = this.cursor;
    const isWanted = letter.message.status === ackStatus.dlq || options.deadLetterQueue || options.dlqAfterMaxRetries;
    // A redriven message outlives retention.
    const isRedriven = revisits && state.revisits.isLetter(state.revisits.next(subscription, pid));
    const isKept = isRedriven || offset >= state.partitions.logStart[state.slotOf(pid)];
    const reason = !isKept || this.#isCancelled(offset) ? 'removed' : isWanted ? 'failed' : 'dropped';
    if (reason === 'failed') this.letters.set(offset, letter);
    // Completing a later message has completed those that the ack does not name.
    this.#commit(offset - 1, 'succeeded');
    this.#commit(offset, reason);
  }

  /** Holds the partition for as long as the ack asks, in place of the retry delay. */
  #defer(delayMs: number): void {
    const { cursor } = this;
    cursor.heldUntilUs = delayMs === 0 ? 0 : this.#context.nowUs + delayMs * usPerMs;
    // Under `backoff` a hold ends with its message. If that is settled already, the hold belongs to the cursor.
    if (cursor.attemptOffset <= cursor.committed) cursor.backoff = false;
  }

  // Attempts

  /** The message that the group gets next, after a nack of the one at `nacked`. */
  #next(nacked: number): number {
    return this.cursor.conflated ? nacked : this.cursor.committed + 1;
  }

  /** Under `backoff`: makes this the message whose attempts are counted. The ending lease was its first delivery. */
  #countFor(offset: number): void {
    const { cursor } = this;
    if (cursor.attemptOffset === offset) return;
    forgetHead(cursor);
    cursor.attemptOffset = offset;
    cursor.attemptCount = 1;
  }

  #uncountUnhandled(statuses: AckStatuses, next: number): void {
    const isCounted = this.cursor.conflated || this.cursor.attemptOffset === next;
    if (isCounted && statuses.byOffset.get(next)?.status === ackStatus.unhandled) uncountDelivery(this.cursor);
  }

  #forgetAttempts(): void {
    this.cursor.attemptOffset = -1;
    this.cursor.attemptCount = 0;
    this.cursor.lostCount = 0;
  }

  /**
   * Under `backoff`: messages that were named together with a failure were begun, and are delivered one by one next
   * time. So are retried messages if the rest of the lease was not begun: a delivery has one attempt number.
   */
  #isolate(statuses: AckStatuses): void {
    const { cursor } = this;
    if (cursor.conflated) return;
    let lastBegun = -1;
    let hasFailed = false;
    for (const [offset, { status }] of statuses.byOffset) {
      if (status !== ackStatus.unhandled) lastBegun = Math.max(lastBegun, offset);
      if (status === ackStatus.failed) hasFailed = true;
    }
    const isSplit = lastBegun > cursor.committed && lastBegun < cursor.leaseEnd;
    if (hasFailed || isSplit) cursor.aloneThrough = Math.max(cursor.aloneThrough, lastBegun);
  }

  // The position and the lease

  #passConflated(): void {
    if (this.cursor.conflated) this.#commit(this.cursor.leaseEnd - 1, 'conflated');
  }

  #followsUnacked(offset: number): boolean {
    return this.#context.state.due.firstKept(this.cursor.pid, this.#next(offset), Number.POSITIVE_INFINITY) < offset;
  }

  #isCancelled(offset: number): boolean {
    return this.#context.state.due.isCancelledAt(this.cursor.pid, offset);
  }

  #commit(offset: number, reason: PassReason): void {
    const { cursor } = this;
    if (offset <= cursor.committed) return;
    this.move.pass(offset, reason);
    cursor.consumed += offset - cursor.committed;
    cursor.committed = offset;
    if (cursor.aloneThrough <= offset) cursor.aloneThrough = -1;
  }

  #release(): void {
    assert(this.cursor.leaseStamp !== 0, 'only a lease that exists is released');
    this.#remember();
    this.cursor.leaseStamp = 0;
  }

  /** Remembers the whole range of the lease, from its first ack on, to answer a repeated ack. */
  #remember(): void {
    const { cursor } = this;
    if (cursor.memoStamp !== cursor.leaseStamp) {
      cursor.memoStamp = cursor.leaseStamp;
      cursor.memoFrom = cursor.committed + 1;
    }
    cursor.memoCount = Math.min(cursor.leaseEnd - cursor.memoFrom + 1, 0xffff_ffff);
  }

  // Writing

  /** Looks up the origins of links that fail. False when some have to be loaded first. */
  findOrigins(): boolean {
    const { ids, state } = this.#context;
    const { pid } = this.cursor;
    let isComplete = true;
    for (const [offset, letter] of this.letters) {
      const facts = isLive(state, pid, offset, 1) ? ids.record(state.slotOf(pid), pid, offset) : null;
      if (facts === undefined) isComplete = false;
      letter.origin = facts?.origin;
    }
    const { offset } = this.#nacked;
    if (this.#logsFailure() && isLive(state, pid, offset, 1)) {
      const facts = ids.record(state.slotOf(pid), pid, offset);
      if (facts === undefined) isComplete = false;
      this.#nacked.origin = facts?.origin;
    }
    return isComplete;
  }

  /** Writes the change. `filed`: number of dead letters that the command has filed before; returns the new number. */
  emit(filed: number): number {
    const context = this.#context;
    if (this.letters.size > 0) this.#emitLetters(filed);
    if (this.#nack !== null) this.#logNack(this.#nack);
    if (this.#isUnused) refundRates(this.#context, this.#subscription, this.cursor, this.#leaseStamp);
    writeCursor(context, this.cursor, this.move);
    if (this.#nack !== null) this.#noteNack(this.#nack);
    if (this.#isInterrupted) endDeadline(context, this.#subscription, this.#nackedMessage());
    if (this.#leaseStamp !== 0 && context.nowUs - this.#leaseStamp > assumedRunUs) this.#markEnd();
    return filed + this.letters.size;
  }

  #nackedMessage(): GroupMessage {
    return { pid: this.cursor.pid, subscription: this.cursor.subscription, offset: this.#nacked.offset };
  }

  #logsFailure(): boolean {
    const status = this.#nack?.status;
    if (status !== ackStatus.failed && status !== ackStatus.dlq) return false;
    return keepsFailures(this.#context, this.#subscription.queue, this.#nackedMessage());
  }

  #logNack({ error, suspension }: MessageStatus): void {
    const { attempt, origin } = this.#nacked;
    if (suspension !== undefined) awaitEvents(this.#context, this.#nackedMessage(), suspension);
    else if (this.#logsFailure() && !this.#isNackedErased())
      logFailure(this.#context, this.#nackedMessage(), origin?.originPid ?? 0, { attempt, error });
  }

  #isNackedErased(): boolean {
    return isErased(this.#context.state, this.cursor.pid, this.#nacked.offset, this.#nacked.origin);
  }

  /** After a restart, the start of a long lease would not tell when its job ended. */
  #markEnd(): void {
    const { state, journal, nowUs: stampUs } = this.#context;
    const { pid } = this.cursor;
    if (this.#subscription.queue.forgetUs === 0) return;
    journal.endMark({ pid, offset: completedRule(state, state.slotOf(pid)).completedThrough, stampUs });
  }

  #emitLetters(firstIndex: number): void {
    const { journal, nowUs: stampUs, state } = this.#context;
    const { queue, group } = this.#subscription;
    const { pid } = this.cursor;
    const partition = state.partitions.nameText(state.slotOf(pid));
    let index = firstIndex;
    for (const [offset, { message, error, retryCount, origin }] of this.letters) {
      const place = { stampUs, index: index++, queueNumber: queue.base.number, pid, group, offset };
      const { idHigh, idLow } = message;
      fileDeadLetter(state, journal, { ...place, error, retryCount, partition, idHigh, idLow }, origin);
      recordFailed(this.#context, { pid, subscription: this.#subscription.number, offset });
    }
  }

  #noteNack({ error, suspension }: MessageStatus): void {
    const { schedule, state } = this.#context;
    const { queue, counters } = this.#subscription;
    if (this.#isCharged) {
      queue.counters.failed++;
      counters.failed++;
    } else if (suspension === undefined) counters.retried++;
    const row = schedule.rowOf(this.#subscription, state.slotOf(this.cursor.pid));
    const text = suspension === undefined && !this.#isNackedErased() ? error : null;
    storeLastError(this.#context, row, text);
    schedule.notes.failed(row, this.#leaseStamp);
  }
}
