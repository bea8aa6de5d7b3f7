/**
 * Claims one ready partition for a pop. These are the arrows that leave `ready` in the diagram of
 * docs/internals/delivery.md: to `leased`, to `loading`, to `held`, or past messages and back to `ready` or `idle`.
 *
 * A pop is decided in one step, but the next block of a partition may not be in memory. Its cursor is then `loading`
 * and returned in `missing`: no other pop gets it until the block was read.
 */

import { limits } from '@lanemq/protocol';
import { assert } from '../assert.ts';
import { deadlinesWithin } from '../job-options/job-progress.ts';
import { expireWithin } from '../job-options/withdrawal.ts';
import { keepsFailures, logFailure } from '../jobs/failures.ts';
import { popHolds } from '../readiness/holds.ts';
import { allowedByRates, partitionRate, spendRates } from '../readiness/rates.ts';
import { mayCrashWorker } from '../readiness/suspects.ts';
import { CursorRecord } from '../record-kinds.ts';
import { type Queue, type Subscription, usPerSecond } from '../state/queue.ts';
import { Batch } from './batch.ts';
import { type DecisionContext, idLookup } from './decision.ts';
import { fileRecord, passGivenUp } from './give-up.ts';
import type { DeliveredRun } from './outcomes.ts';
import type { PopCommand } from './pop-command.ts';
import type { PopResponse } from './pop-response.ts';
import {
  countFailures,
  deliveriesOf,
  forgetHead,
  givenUpText,
  isGivenUp,
  isSuspect,
  leaseSeconds,
  nextAttempt,
} from './retry-policy.ts';
import { enterRevisit } from './revisit.ts';
import { startOf } from './subscribe.ts';
import { Move, unconfirmedLease, writeCursor } from './write-cursor.ts';

/** A message that may have caused a failure is delivered without others of its partition, or without any others. */
type Isolation = 'none' | 'partition' | 'response';

/** Serves one pop, a partition at a time. */
export class Claimer {
  readonly #context: DecisionContext;
  readonly #command: PopCommand;
  readonly #response: PopResponse;
  readonly #batch: Batch;
  /** A copy of the cursor. The steps change it, and the last one writes or discards it. */
  readonly #cursor = new CursorRecord();
  readonly #move = new Move();
  #subscription!: Subscription;
  #row = 0;
  #slot = 0;
  /** `committed` before this claim, without messages that retention has removed. */
  #before = 0;

  constructor(context: DecisionContext, command: PopCommand, response: PopResponse) {
    this.#context = context;
    this.#command = command;
    this.#response = response;
    this.#batch = new Batch(context, response);
  }

  /** @param row a ready cursor that was taken out of its line */
  claim(subscription: Subscription, row: number): void {
    this.#open(subscription, row);
    if (!this.#findPosition()) return;
    this.#beginBatch();
    const isolation = this.#isolation();
    if (isolation === 'response' && this.#response.runs.length > 0) this.#leaveToNextPop();
    else if (!this.#fillBatch(isolation)) this.#load(this.#batch.missingAt, this.#batch.missingCount, 0);
    else if (this.#batch.count === 0) this.#pass();
    else if (!this.#expireOverdue()) this.#attempt(isolation);
  }

  // Step 1: where the group stands

  #open(subscription: Subscription, row: number): void {
    const { state, nowUs } = this.#context;
    const { cursors, partitions } = state;
    assert(cursors.subscription[row] === subscription.number, 'a pop claims only cursors of its group');
    assert(!cursors.hasLiveLease(row, nowUs), 'a partition has at most one live lease for each group');
    this.#subscription = subscription;
    this.#row = row;
    this.#slot = cursors.slot[row];
    cursors.read(row, partitions.pid[this.#slot], this.#cursor);
    if (this.#cursor.heldUntilUs !== unconfirmedLease || this.#cursor.leaseStamp === 0) return;
    // No handler has seen the last delivery, so it does not count.
    this.#cursor.leaseStamp = 0;
    forgetHead(this.#cursor);
  }

  /** Gives a new cursor the start of its group, or that of the pop if the group is not registered. False: it is loading. */
  #findPosition(): boolean {
    const { state, ids } = this.#context;
    if (state.cursors.isPlaced(this.#row)) return true;
    const { logStart, nextOffset, lastStampUs } = state.partitions;
    const slot = this.#slot;
    const { mode, sinceUs } = startOf(this.#context, this.#subscription, this.#command);
    let first = mode === 'all' ? logStart[slot] : nextOffset[slot];
    if (mode !== 'all' && lastStampUs[slot] >= sinceUs) first = ids.firstFrom(slot, this.#cursor.pid, sinceUs);
    if (first === idLookup.missing) {
      this.#load(0, 0, sinceUs);
      return false;
    }
    this.#cursor.committed = (first === idLookup.absent ? nextOffset[slot] : first) - 1;
    return true;
  }

  // Step 2: which messages it gets

  /** Revisits come before the messages at the group's position. */
  #beginBatch(): void {
    const { state } = this.#context;
    const { queue, revisits, conflation } = this.#subscription;
    const cursor = this.#cursor;
    const hasRevisit = revisits > 0 && state.nextRevisit(this.#row) >= 0;
    const revisit = hasRevisit ? enterRevisit(state, cursor) : -1;
    const isRedriven = hasRevisit && state.revisits.isLetter(revisit);
    const last = hasRevisit ? state.revisits.toOf(revisit) : state.partitions.nextOffset[this.#slot] - 1;
    const kept = Math.min(last, Math.max(cursor.committed, state.partitions.logStart[this.#slot] - 1));
    this.#before = hasRevisit ? cursor.committed : kept;
    // A redriven message outlives retention.
    if (!isRedriven) cursor.committed = kept;
    this.#move.begin(cursor.committed);
    this.#batch.begin(
      queue,
      this.#slot,
      cursor.committed + 1,
      last,
      isRedriven ? 'redriven' : hasRevisit ? 'replayed' : 'new',
    );
    if (conflation && !hasRevisit) this.#batch.conflate();
  }

  /** With commit on delivery no failure is charged, and with `each` only a crash reaches other partitions. */
  #isolation(): Isolation {
    const cursor = this.#cursor;
    if (this.#command.commitOnDelivery || !isSuspect(this.#subscription.queue, cursor, this.#head())) return 'none';
    const hasCrashed = cursor.leaseStamp !== 0 || cursor.lostCount > 0;
    return this.#command.each === true && !hasCrashed ? 'partition' : 'response';
  }

  /** The message that is delivered first. */
  #head(): number {
    return this.#batch.isConflated ? this.#batch.end - 1 : this.#cursor.committed + 1;
  }

  get #hasBackoff(): boolean {
    return this.#command.backoff || this.#subscription.queue.forcesBackoff;
  }

  /** False when a block must be read first. Removed messages are passed even then, so that only that block is needed. */
  #fillBatch(isolation: Isolation): boolean {
    const batch = this.#batch;
    const cursor = this.#cursor;
    if (!batch.isConflated)
      batch.collect(isolation === 'none' ? this.#batchSize() : 1, !this.#command.commitOnDelivery);
    if (batch.missingAt >= 0 && batch.removedThrough < 0) return false;
    cursor.committed = Math.max(cursor.committed, batch.removedThrough);
    this.#move.pass(cursor.committed, batch.hasExpired ? 'expired' : 'removed');
    // The deliveries and failures in the cursor belonged to a message that was just passed.
    if (cursor.backoff && cursor.attemptOffset <= cursor.committed) forgetHead(cursor);
    return true;
  }

  #batchSize(): number {
    const { messagesLeft } = this.#response;
    const { attemptOffset, memoFrom, memoCount } = this.#cursor;
    const allowed = allowedByRates(this.#context, this.#subscription, this.#slot);
    assert(allowed >= 1, 'a partition is claimed only while its rates allow a message');
    const size = Math.min(messagesLeft, this.#command.perPartition ?? messagesLeft, allowed);
    // A delivery has one attempt number, so new messages do not join those that are retried.
    const retried = this.#hasBackoff && attemptOffset === this.#head() ? memoFrom + memoCount - attemptOffset : 0;
    return retried > 0 ? Math.min(size, retried) : size;
  }

  // Step 3, without a delivery

  /** ready → loading */
  #load(offset: number, count: number, seekUs: number): void {
    this.#response.missing.push({ row: this.#row, slot: this.#slot, pid: this.#cursor.pid, offset, count, seekUs });
    this.#context.schedule.setLoading(this.#row);
  }

  /** ready → ready, at the head of the line */
  #leaveToNextPop(): void {
    this.#context.schedule.giveBack(this.#row);
    this.#response.limitTo(0);
    this.#response.hasLeftSuspect = true;
  }

  /** ready → idle, held or ready: the messages were removed or are delayed, or the response is full. */
  #pass(): void {
    const { state, schedule } = this.#context;
    const batch = this.#batch;
    const cursor = this.#cursor;
    if (cursor.committed !== this.#before || !state.cursors.isPlaced(this.#row)) this.#write();
    else if (batch.heldUntilUs > 0) schedule.hold(this.#row, batch.heldUntilUs);
    else schedule.giveBack(this.#row);
    this.#response.passPartition();
    if (batch.isUnfinished) this.#response.unfinished = true;
    if (batch.didNotFit && this.#response.runs.length > 0) this.#response.limitTo(0);
  }

  /** True: ready → ready, because jobs of the batch have missed their deadline. The next claim passes them. */
  #expireOverdue(): boolean {
    const { pid, committed } = this.#cursor;
    if (!this.#subscription.queue.hasExpiringJobs) return false;
    if (!expireWithin(this.#context, pid, committed + 1, this.#batch.end)) return false;
    this.#context.schedule.giveBack(this.#row);
    this.#response.unfinished = true;
    return true;
  }

  // Step 3, with messages

  #attempt(isolation: Isolation): void {
    const { queue } = this.#subscription;
    const cursor = this.#cursor;
    // Where deliveries are bounded, those of a conflated partition count for its newest message.
    const offset = queue.deliveriesMax > 0 || this.#hasBackoff ? this.#head() : cursor.committed + 1;
    countFailures(cursor, offset, this.#hasBackoff);
    if (isGivenUp(queue, deliveriesOf(cursor, offset), cursor.lostCount)) this.#deadLetter(offset);
    else if (this.#command.commitOnDelivery) this.#deliver(this.#commit(), isolation);
    else if (this.#admitsSuspect(offset)) this.#deliver(this.#lease(offset), isolation);
  }

  /** ready → ready or idle, behind a message that has had its last delivery */
  #deadLetter(offset: number): void {
    const { queue, group } = this.#subscription;
    const partition = this.#context.state.partitions.nameText(this.#slot);
    const why = givenUpText(queue, this.#cursor);
    const isFiled = queue.options.deadLetterQueue || queue.options.dlqAfterMaxRetries;
    this.#response.givenUp.push({ queue: queue.name, partition, offset, group, why, isFiled });
    if (isFiled) {
      const failure = { error: why, retryCount: this.#cursor.retryCount };
      fileRecord(this.#context, this.#subscription, this.#slot, offset, failure, this.#response.deadLetters++);
    }
    this.#logLostLease(offset);
    this.#move.pass(offset - 1, 'conflated');
    this.#move.pass(offset, isFiled ? 'failed' : 'dropped');
    passGivenUp(this.#context, this.#cursor, this.#move, this.#before);
  }

  /** False: ready → held, because the message may crash its worker, and this worker has such a message already. */
  #admitsSuspect(offset: number): boolean {
    const { schedule, tenant, nowUs } = this.#context;
    const { worker } = this.#command;
    const cursor = this.#cursor;
    if (!worker || cursor.attemptOffset !== offset || !mayCrashWorker(this.#subscription.queue, cursor)) return true;
    const untilUs = schedule.suspects.admit(tenant, worker, this.#row, offset, nowUs);
    if (untilUs === 0) this.#response.mayCrashWorker = true;
    else {
      schedule.hold(this.#row, untilUs, popHolds.suspect.condition);
      this.#response.passPartition();
    }
    return untilUs === 0;
  }

  /** ready → ready or idle, behind the batch. Returns the number of the attempt. */
  #commit(): number {
    const { state, nowUs } = this.#context;
    const { end, count } = this.#batch;
    const cursor = this.#cursor;
    this.#move.pass(this.#head() - 1, 'conflated');
    this.#move.pass(end - 1, 'succeeded');
    cursor.committed = end - 1;
    cursor.leaseStamp = 0;
    cursor.batchDone = true;
    forgetHead(cursor);
    if (partitionRate(state, this.#subscription.queue, this.#slot) > 0) {
      // The partition's rate counts from the memo.
      cursor.memoStamp = nowUs;
      cursor.memoFrom = end - count;
      cursor.memoCount = count;
    }
    return 1;
  }

  /** ready → leased. Returns the number of the attempt. */
  #lease(offset: number): number {
    const { nowUs } = this.#context;
    const cursor = this.#cursor;
    const lengthUs = leaseLengthUs(this.#command, this.#subscription.queue);
    this.#logLostLease(offset);
    cursor.attemptCount = nextAttempt(cursor, offset, this.#hasBackoff);
    cursor.attemptOffset = offset;
    cursor.leaseStamp = nowUs;
    cursor.leaseEnd = this.#batch.end - 1;
    cursor.expiresAtUs = nowUs + lengthUs;
    cursor.conflated = this.#batch.isConflated;
    cursor.backoff = this.#hasBackoff;
    cursor.heldUntilUs = 0;
    assert(cursor.committed < offset && offset <= cursor.leaseEnd, 'a lease has the message that is attempted');
    this.#response.leaseUs = Math.min(lengthUs, this.#response.leaseUs || lengthUs);
    return cursor.attemptCount;
  }

  // Step 4: the log and the response

  #logLostLease(offset: number): void {
    const { pid, subscription, leaseStamp, attemptOffset, attemptCount: attempt } = this.#cursor;
    if (leaseStamp === 0 || attemptOffset !== offset) return;
    const message = { pid, subscription, offset };
    if (!keepsFailures(this.#context, this.#subscription.queue, message)) return;
    const error = this.#subscription.queue.isTaskQueue
      ? 'its worker crashed or froze'
      : 'the lease expired without an ack';
    logFailure(this.#context, message, 0, { attempt, error });
  }

  #write(): void {
    const cursor = this.#cursor;
    assert(cursor.committed >= this.#before, 'a claim does not move its group back');
    cursor.consumed = cursor.committed - this.#before;
    if (cursor.aloneThrough <= cursor.committed) cursor.aloneThrough = -1;
    writeCursor(this.#context, cursor, this.#move);
  }

  #deliver(attempt: number, isolation: Isolation): void {
    const { nowUs } = this.#context;
    const { queue } = this.#subscription;
    const { kind, count, end, stampUs } = this.#batch;
    // Read before the write, which makes the jobs leased.
    const deadlinesUs = queue.hasExpiringJobs
      ? deadlinesWithin(this.#context, this.#cursor.pid, this.#before + 1, end)
      : undefined;
    if (this.#command.confirms && this.#cursor.backoff && deadlinesUs?.has(this.#cursor.attemptOffset))
      this.#cursor.heldUntilUs = unconfirmedLease;
    this.#write();
    spendRates(this.#context, this.#subscription, this.#slot, count, this.#command);
    queue.counters.delivered += count;
    if (attempt === 1 && kind === 'new') queue.counters.lagUsMax = Math.max(queue.counters.lagUsMax, nowUs - stampUs);
    // A batch may have cancelled messages in its middle.
    const first = this.#batch.isConflated ? end - 1 : this.#move.start + 1;
    const run = runOf(this.#context, queue, this.#slot, this.#cursor, this.#batch, first, attempt, deadlinesUs);
    this.#response.add(run, count);
    this.#response.accountSeparator ||= queue.accountSeparator;
    if (isolation === 'response') this.#response.limitTo(0);
  }
}

export function leaseLengthUs({ target, backoff, leaseSeconds: asked }: PopCommand, queue: Queue): number {
  const byDefault = target.kind === 'discover' ? limits.leaseSecondsDefault : leaseSeconds(queue, backoff);
  const seconds = asked !== null && asked > 0 ? asked : byDefault;
  const us = Math.min(Math.max(1, seconds), limits.leaseSecondsMax) * usPerSecond;
  return queue.leaseMaxUs > 0 ? Math.min(us, queue.leaseMaxUs) : us;
}

/** A batch as a part of a response. Its messages begin at the offset `first` or later. */
export function runOf(
  { state }: DecisionContext,
  queue: Queue,
  slot: number,
  cursor: CursorRecord,
  { kind, pieces, end }: Batch,
  first: number,
  attempt: number,
  deadlinesUs: DeliveredRun['deadlinesUs'],
): DeliveredRun {
  const { partitions, jobs } = state;
  return {
    queue: queue.name,
    pid: cursor.pid,
    names: partitions.names,
    nameStart: partitions.nameStart(slot),
    nameEnd: partitions.nameEnd(slot),
    attempt,
    isRedriven: kind === 'redriven',
    withLogs: queue.logBytes > 0 ? jobs.offsetsWithLogs(cursor, first, end) : null,
    deadlinesUs,
    movesUs: jobs.options.movesWithin(cursor.pid, first, end),
    pieces,
  };
}
