/**
 * Acknowledgements: results of delivered records move the cursor of their group.
 *
 * The items of a call are split into targets, one per (partition, lease id). Each target is all or nothing and
 * independent of the others. It is decided in three steps: fence (does the caller hold the lease), resolve (which
 * offsets do the items name), settle (where does the cursor go). `plan` does this for all targets and changes nothing,
 * because a look-up may have to wait for the disk; `emit` writes the records.
 */

import { assert } from '../assert.ts';
import { draftAttempt, recordsAttempts } from '../jobs/attempts.ts';
import type { Attempt } from '../jobs/job-records.ts';
import { outcomeOf } from '../jobs/outcomes.ts';
import type { CursorRecord } from '../record-kinds.ts';
import { cursorBit } from '../state/cursor-table.ts';
import { defaultGroup, type Subscription } from '../state/queue.ts';
import { AckResolver } from './ack-resolve.ts';
import { Settlement } from './ack-settlement.ts';
import { AckStatuses } from './ack-statuses.ts';
import type { Span } from './ack-target-items.ts';
import { AckTargets, type ItemNumbers } from './ack-targets.ts';
import { type AckItems, ackStatus } from './commands.ts';
import { type DecisionContext, findPartition, type NeedsLoad, nameRefusal, needsLoad } from './decision.ts';
import { type AckOutcome, ackError, type Refusal } from './outcomes.ts';
import { Overlay } from './overlay.ts';
import { enterRevisit } from './revisit.ts';

type Plan = 'planned' | 'nothing' | 'needs-load';

/** Decides acknowledgements. Scratch memory is reused between calls. */
export class AckDecider {
  readonly #targets = new AckTargets();
  /** Planned changes of cursors; the first `#planCount` are in use. */
  readonly #plans: Settlement[] = [];
  #planCount = 0;
  /** Number of the first dead letter of the call. */
  #firstLetter = 0;
  /** Outcome of the call: reused, valid until the next decision. */
  #outcome = newOutcome(64);
  #acceptsRepeats = true;
  /** The call that is being planned, and its current target. */
  #context!: DecisionContext;
  #items!: AckItems;
  #numbers!: ItemNumbers;
  #overlay: Overlay | null = null;
  readonly #resolver = new AckResolver();
  readonly #span = { slot: 0, pid: 0, from: 0, to: 0, delivered: 'unknown' as Span['delivered'] };
  readonly #statuses = new AckStatuses();

  /** Decides an ack that is the only operation of its command. */
  decide(
    context: DecisionContext,
    group: string,
    groupBytes: number,
    items: AckItems,
  ): AckOutcome | Refusal | NeedsLoad {
    const outcome = this.plan(context, group, groupBytes, items, null);
    if (outcome.ok === true) this.emit();
    return outcome;
  }

  /**
   * Works out the changes of a call without making them. `overlay`: planned changes of the earlier operations of the
   * same command; null when there are no other operations.
   */
  plan(
    context: DecisionContext,
    group: string,
    groupBytes: number,
    items: AckItems,
    overlay: Overlay | null,
  ): AckOutcome | Refusal | NeedsLoad {
    const tooLong = nameRefusal(0, groupBytes, 'consumerGroup');
    if (tooLong !== null) return tooLong;
    const outcome = this.#emptyOutcome(items.count);
    outcome.completed = items.results && new Float64Array(items.count).fill(-1);
    outcome.completedEarlier = outcome.completed?.slice();
    outcome.attempts = undefined;
    const targets = this.#targets;
    targets.split(items, overlay === null ? 0 : overlay.ackCalls++, outcome);
    // Two targets of a call, one with and one without a lease id, may have the same cursor.
    const seen = overlay ?? (targets.sharePartitions ? new Overlay() : null);
    this.#firstLetter = seen === null ? 0 : seen.deadLetters;
    this.#context = context;
    this.#items = items;
    this.#overlay = seen;
    this.#planCount = 0;
    this.#acceptsRepeats = overlay === null || overlay.acceptsRepeats;
    let complete = true;
    for (let target = 0; target < targets.count; target++) {
      if (this.#planCount === this.#plans.length) this.#plans.push(new Settlement());
      const result = this.#planTarget(group, target);
      if (result === 'needs-load') complete = false;
      else if (result === 'planned') this.#planCount++;
    }
    return complete ? outcome : needsLoad;
  }

  /** False: the last call of `plan` found nothing to change. */
  get hasChanges(): boolean {
    return this.#planCount > 0;
  }

  /** Writes the changes that the last call of `plan` worked out. */
  emit(): void {
    let letter = this.#firstLetter;
    for (let plan = 0; plan < this.#planCount; plan++) letter = this.#plans[plan].emit(letter);
  }

  #emptyOutcome(count: number): OpenOutcome {
    if (count > this.#outcome.errors.length) this.#outcome = newOutcome(count * 2);
    const outcome = this.#outcome;
    outcome.count = count;
    outcome.errors.fill(ackError.none, 0, count);
    outcome.leaseReleased.fill(0, 0, count);
    outcome.deadLettered.fill(0, 0, count);
    outcome.noop.fill(0, 0, count);
    return outcome;
  }

  #planTarget(group: string, target: number): Plan {
    const overlay = this.#overlay;
    const { state, schedule, nowUs } = this.#context;
    const pid = this.#targets.pids[target];
    this.#numbers = this.#targets.itemsOf(target);
    const slot = findPartition(this.#context, pid);
    if (slot < 0) return this.#refuse(ackError.noPartition);
    const subscription = state.queueOfSlot(slot).subscription(group);
    const row = subscription === undefined ? -1 : schedule.rowOf(subscription, slot);
    if (subscription === undefined || row < 0 || (state.cursors.flags[row] & cursorBit.touched) === 0) {
      return this.#refuse(ackError.stale);
    }
    const settlement = this.#plans[this.#planCount];
    const earlier = overlay?.cursor(row);
    if (earlier === undefined) state.cursors.read(row, pid, settlement.cursor);
    else Object.assign(settlement.cursor, earlier.record);
    this.#span.slot = slot;
    this.#span.pid = pid;
    const plan = this.#fence(
      settlement,
      subscription,
      row,
      this.#targets.leaseStamps[target],
      earlier?.settledAgain ?? -1,
    );
    if (plan === 'planned' && overlay !== null) {
      overlay.writeCursor(state, row, settlement.cursor, nowUs);
      overlay.deadLetters += settlement.letters.size;
      overlay.notePassed(row, settlement.move);
    }
    return plan;
  }

  #refuse(error: number): Plan {
    const { order, begin, count } = this.#numbers;
    for (let i = begin; i < begin + count; i++) this.#outcome.errors[order[i]] = error;
    return 'nothing';
  }

  /** An ack that names a lease must hold it, or repeat the ack that released it. `settledAgain`: see `PlannedCursor`. */
  #fence(
    settlement: Settlement,
    subscription: Subscription,
    row: number,
    leaseStamp: number,
    settledAgain: number,
  ): Plan {
    const { cursor } = settlement;
    const isEmpty = this.#items.isEmpty === true;
    if (leaseStamp !== 0 && (cursor.leaseStamp !== leaseStamp || cursor.expiresAtUs < this.#context.nowUs)) {
      // In a transaction a repeated ack is no success: the messages pushed with it would be pushed again.
      const mayRepeat = this.#acceptsRepeats || wasLive(this.#context, row, leaseStamp);
      if (cursor.memoStamp !== leaseStamp || !mayRepeat) return this.#refuse(ackError.lease);
      return isEmpty && cursor.memoCount === 0 ? 'nothing' : this.#repeat(cursor, subscription, settledAgain);
    }
    if (isEmpty && leaseStamp !== 0 && !cursor.revisits && cursor.leaseEnd === cursor.committed) {
      settlement.releaseEmpty(this.#context, subscription);
      this.#outcome.leaseReleased[this.#numbers.order[this.#numbers.begin]] = 1;
      return 'planned';
    }
    this.#spanUnacked(cursor, cursor.revisits ? enterRevisit(this.#context.state, cursor, settledAgain) : -1);
    return this.#resolve() ? this.#settle(settlement, subscription) : 'needs-load';
  }

  /** Sets the span to the messages that the ack may settle. `revisit`: the row of the one that the cursor is in, or −1. */
  #spanUnacked(cursor: CursorRecord, revisit: number): void {
    const { partitions, revisits, due } = this.#context.state;
    const span = this.#span;
    // Messages that were removed during the lease are found only by their id. A redriven one outlives retention.
    const isRedriven = revisit >= 0 && revisits.isLetter(revisit);
    span.from = Math.max(cursor.committed + 1, isRedriven ? 0 : partitions.logStart[span.slot]);
    if (cursor.leaseStamp !== 0) {
      span.to = cursor.leaseEnd;
      span.delivered = cursor.conflated ? 'newest' : 'each';
      if (!cursor.conflated) span.from += this.#items.before ?? 0;
      return;
    }
    const last = revisit < 0 ? partitions.nextOffset[span.slot] - 1 : revisits.toOf(revisit);
    // Messages that are not due were not delivered, so no client can have processed them.
    span.to = Math.min(last, due.firstWaiting(span.pid, span.from, this.#context.nowUs, 0) - 1);
    span.delivered = 'unknown';
  }

  /** Finds the offsets of the target's items. False when something has to be loaded first. */
  #resolve(): boolean {
    return this.#resolver.resolve(this.#context, this.#items, this.#numbers, this.#span);
  }

  #settle(settlement: Settlement, subscription: Subscription): Plan {
    const before = settlement.cursor.committed;
    this.#statuses.read(this.#items, this.#numbers, this.#resolver.offsets, before, this.#span.to, this.#outcome);
    if (this.#items.suspensions !== undefined && !this.#maySuspend(settlement.cursor))
      return this.#refuse(ackError.unsuspendable);
    const hasChange = settlement.settle(this.#context, subscription, this.#statuses);
    assert(hasChange || settlement.letters.size === 0, 'a dead letter moves its group');
    this.#respond(settlement, before);
    if (!hasChange) return 'nothing';
    if (recordsAttempts(this.#context, subscription.queue)) this.#noteAttempts(settlement.cursor, subscription, before);
    return subscription.queue.origins.length === 0 || settlement.findOrigins() ? 'planned' : 'needs-load';
  }

  /** Named groups read streams of messages, so only their results are worth a record. */
  #noteAttempts({ pid, committed }: CursorRecord, subscription: Subscription, before: number): void {
    const { order, begin, count } = this.#numbers;
    const { statuses, results, suspensions } = this.#items;
    const row = this.#context.schedule.rowOf(subscription, this.#span.slot);
    for (let i = 0; i < count; i++) {
      const [item, offset] = [order[begin + i], this.#resolver.offsets[i]];
      if (offset <= before || this.#outcome.errors[item] !== ackError.none) continue;
      const status = this.#statuses.byOffset.get(offset)?.status ?? ackStatus.completed;
      const isApplied = offset <= committed || offset === this.#statuses.firstNack;
      if (!isApplied || status !== statuses[item] || status === ackStatus.unhandled) continue;
      const isSuspended = (suspensions?.[item] ?? -1) >= 0;
      if (subscription.group !== defaultGroup && !results?.[item] && !isSuspended) continue;
      let end: Attempt['end'] = status === ackStatus.completed ? 'completed' : 'failed';
      if (status === ackStatus.retry) end = isSuspended ? 'suspended' : 'returned';
      this.#outcome.attempts ??= [];
      this.#outcome.attempts[item] = draftAttempt(
        this.#context,
        { pid, subscription: subscription.number, offset },
        row,
        end,
      );
    }
  }

  /** Only the group's next message can wait in its place. Under conflation, a newer one would replace it. */
  #maySuspend({ committed, leaseStamp, conflated }: CursorRecord): boolean {
    const { byOffset, firstNack } = this.#statuses;
    if (byOffset.get(firstNack)?.suspension === undefined) return true;
    const last = Math.max(committed, this.#span.from - 1, this.#statuses.lastCompletedBelow(firstNack));
    return leaseStamp !== 0 && !conflated && firstNack <= last + 1;
  }

  /** `before`: the position before this ack. A completed item after a failed one does not count: its message comes again. */
  #respond({ cursor, letters }: Settlement, before: number): void {
    const { leaseReleased, deadLettered, completed } = this.#outcome;
    const { order, begin, count } = this.#numbers;
    for (let i = 0; i < count; i++) leaseReleased[order[begin + i]] = cursor.leaseStamp === 0 ? 1 : 0;
    if (letters.size === 0 && completed === undefined) return;
    for (let i = 0; i < count; i++) {
      const item = order[begin + i];
      const offset = this.#resolver.offsets[i];
      if (offset <= before) this.#noteCompletedEarlier(cursor, item, offset);
      if (offset <= before || offset > cursor.committed) continue;
      const own = this.#items.statuses[item];
      const decisive = this.#statuses.byOffset.get(offset)?.status ?? ackStatus.completed;
      const letter = letters.get(offset);
      const isFailure = own === ackStatus.failed || own === ackStatus.dlq;
      if (letter !== undefined && (isFailure || (own === ackStatus.retry && letter.wasLastDelivery)))
        deadLettered[item] = 1;
      if (completed !== undefined && decisive === ackStatus.completed) completed[item] = offset;
    }
  }

  #noteCompletedEarlier({ memoFrom, memoCount }: CursorRecord, item: number, offset: number): void {
    const { completedEarlier, errors } = this.#outcome;
    const isOfLastLease = errors[item] === ackError.none && offset >= memoFrom && offset < memoFrom + memoCount;
    if (completedEarlier !== undefined && isOfLastLease) completedEarlier[item] = offset;
  }

  /** Answers an ack that is repeated after it released its lease: items that it settled then are a success. */
  #repeat(cursor: CursorRecord, subscription: Subscription, settledAgain: number): Plan {
    const { partitions, revisits } = this.#context.state;
    const span = this.#span;
    span.from = Math.max(cursor.memoFrom, partitions.logStart[span.slot]);
    span.to = Math.min(cursor.memoFrom + cursor.memoCount - 1, cursor.committed);
    span.delivered = cursor.conflated ? 'newest' : 'each';
    if (!this.#resolve()) return 'needs-load';
    const revisit = cursor.revisits ? revisits.next(cursor.subscription, cursor.pid) : -1;
    const againFrom = revisit < 0 ? 0 : Math.max(revisits.fromOf(revisit), settledAgain + 1);
    const { order, begin, count } = this.#numbers;
    for (let i = 0; i < count; i++) {
      const item = order[begin + i];
      const offset = this.#resolver.offsets[i];
      const comesAgain = revisit >= 0 && offset >= againFrom && offset <= revisits.toOf(revisit);
      if (!(offset >= cursor.memoFrom && offset <= span.to) || comesAgain) this.#outcome.errors[item] = ackError.lease;
      else if (this.#isLate(subscription, item, offset)) this.#outcome.errors[item] = ackError.stale;
      else this.#outcome.leaseReleased[item] = 1;
      this.#noteCompletedEarlier(cursor, item, offset);
    }
    return 'nothing';
  }

  /**
   * True if the item is no repeat, because its message has ended in another way. An expiry or a seek may have passed it after the
   * lease ended. A nack moves the cursor only by dead-lettering or dropping its message.
   */
  #isLate(subscription: Subscription, item: number, offset: number): boolean {
    const status = this.#items.statuses[item];
    const { deadLetters, due, partitions } = this.#context.state;
    const { pid, slot } = this.#span;
    const { number, group, queue } = subscription;
    const { options } = queue;
    const planned = this.#overlay?.reasonOf(this.#context.schedule.rowOf(subscription, slot), offset);
    const outcome = (): string => planned ?? outcomeOf(this.#context, { pid, subscription: number, offset });
    if (status === ackStatus.completed) return ['expired', 'skipped'].includes(outcome());
    // A success removes the dead letter of an earlier run.
    const keepsLetter = planned !== 'succeeded' && deadLetters.rowsIn(pid, group, offset, offset + 1).length > 0;
    if (planned === 'failed' || keepsLetter) return false;
    if (status === ackStatus.dlq || options.deadLetterQueue || options.dlqAfterMaxRetries) return true;
    // No outcome is recorded for these.
    if (offset < partitions.logStart[slot] || due.isCancelledAt(pid, offset)) return false;
    return outcome() === 'succeeded';
  }
}

type OpenOutcome = { -readonly [K in keyof AckOutcome]: AckOutcome[K] };

function newOutcome(capacity: number): OpenOutcome {
  return {
    ok: true,
    count: 0,
    errors: new Uint8Array(capacity),
    leaseReleased: new Uint8Array(capacity),
    deadLettered: new Uint8Array(capacity),
    noop: new Uint8Array(capacity),
    completed: undefined,
    completedEarlier: undefined,
    attempts: undefined,
  };
}

/** True when the lease was live before the command. If not now, an earlier operation of the command released it. */
function wasLive({ state: { cursors }, nowUs }: DecisionContext, row: number, leaseStamp: number): boolean {
  return cursors.hasLiveLease(row, nowUs) && cursors.leaseStamp[cursors.claim[row]] === leaseStamp;
}
