/**
 * Acknowledgements: results of delivered records move the cursor of their group.
 *
 * The items of a call are split into targets, one per (partition, lease id). Each target is all or nothing and
 * independent of the others. It is decided in three steps: fence (does the caller hold the lease), resolve (which
 * offsets do the items name), settle (where does the cursor go). `plan` does this for all targets and changes nothing,
 * because a look-up may have to wait for the disk; `emit` writes the records.
 */

import type { CursorRecord } from '../record-kinds.ts';
import { cursorBit } from '../state/cursor-table.ts';
import { resolve, type Span, unresolved } from './ack-resolve.ts';
import { Settlement } from './ack-settlement.ts';
import { AckTargets, type ItemNumbers } from './ack-targets.ts';
import type { AckItems } from './commands.ts';
import { type DecisionContext, findPartition, type NeedsLoad, nameRefusal, needsLoad } from './decision.ts';
import { type AckOutcome, ackError, type Refusal } from './outcomes.ts';
import { Overlay } from './overlay.ts';
import { enterRevisit } from './revisit.ts';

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
    const targets = this.#targets;
    targets.split(items, overlay === null ? 0 : overlay.ackCalls++, outcome);
    // Two targets of a call, one with and one without a lease id, may have the same cursor.
    const seen = overlay ?? (targets.sharePartitions ? new Overlay() : null);
    this.#firstLetter = seen === null ? 0 : seen.deadLetters;
    this.#planCount = 0;
    this.#acceptsRepeats = overlay === null || overlay.acceptsRepeats;
    let complete = true;
    for (let target = 0; target < targets.count; target++) {
      if (this.#planCount === this.#plans.length) this.#plans.push(new Settlement());
      const result = this.#planTarget(context, group, items, target, seen);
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

  /** Plans one target; 'nothing' when it changes nothing. */
  #planTarget(
    context: DecisionContext,
    group: string,
    items: AckItems,
    target: number,
    overlay: Overlay | null,
  ): 'planned' | 'nothing' | 'needs-load' {
    const { partitions, cursors, revisits, due } = context.state;
    const outcome = this.#outcome;
    const targets = this.#targets;
    const pid = targets.pids[target];
    const leaseStamp = targets.leaseStamps[target];
    const numbers = targets.itemsOf(target);
    const slot = findPartition(context, pid);
    if (slot < 0) return refuseAll(numbers, outcome, ackError.noPartition);
    const queue = context.state.queueOfSlot(slot);
    const subscription = queue.subscription(group);
    const row = subscription === undefined ? -1 : cursors.find(partitions.firstCursor[slot], subscription.number);
    if (subscription === undefined || row < 0 || (cursors.flags[row] & cursorBit.touched) === 0) {
      return refuseAll(numbers, outcome, ackError.stale);
    }
    const plan = this.#plans[this.#planCount];
    const { record } = plan;
    const earlier = overlay?.cursor(row);
    if (earlier === undefined) cursors.read(row, pid, record);
    else Object.assign(record, earlier.record);
    const settledAgain = earlier === undefined ? -1 : earlier.settledAgain;
    if (leaseStamp !== 0 && !(record.leaseStamp === leaseStamp && record.expiresAtUs >= context.nowUs)) {
      // In a transaction a repeated ack is no success: the messages pushed with it would be pushed again.
      const isRepeat = record.memoStamp === leaseStamp && (this.#acceptsRepeats || wasLive(context, row, leaseStamp));
      if (!isRepeat) return refuseAll(numbers, outcome, ackError.lease);
      if (items.isEmpty === true && record.memoCount === 0) return 'nothing';
      return repeatAck(context, items, numbers, slot, record, settledAgain, outcome);
    }
    if (items.isEmpty === true && leaseStamp !== 0 && !record.revisits && record.leaseEnd === record.committed) {
      plan.releaseEmpty(context);
      outcome.leaseReleased[numbers.order[numbers.begin]] = 1;
      overlay?.writeCursor(context.state, row, record, context.nowUs);
      return 'planned';
    }
    span.slot = slot;
    span.pid = pid;
    const again = record.revisits ? enterRevisit(context.state, record, settledAgain) : -1;
    // Records removed during the lease are found only by their id. The record of a dead letter that came back still
    // exists.
    span.from = record.committed + 1;
    if (again < 0 || !revisits.isLetter(again)) span.from = Math.max(span.from, partitions.logStart[slot]);
    const end = again < 0 ? partitions.nextOffset[slot] - 1 : revisits.toOf(again);
    span.to = record.leaseStamp !== 0 ? record.leaseEnd : end;
    // Records that are not due were not delivered, so no client can have processed them.
    if (due.size > 0 && record.leaseStamp === 0) {
      span.to = Math.min(span.to, due.firstWaiting(pid, span.from, context.nowUs, 0) - 1);
    }
    span.delivered = deliveredAs(record, record.leaseStamp !== 0);
    if (span.delivered === 'each') span.from += items.before ?? 0;
    const offsets = noOffsets(numbers.count);
    if (!resolve(context, items, numbers, span, offsets)) return 'needs-load';
    if (!plan.settle(context, items, numbers, queue, subscription, span.to, offsets, outcome)) return 'nothing';
    if (queue.origins.length > 0 && !plan.knowsOrigins()) return 'needs-load';
    if (overlay !== null) {
      overlay.writeCursor(context.state, row, record, context.nowUs);
      overlay.deadLetters += plan.letterCount;
    }
    return 'planned';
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
  };
}

/** Offsets of the items of the current target: reused. */
let offsetsReused = new Float64Array(64);

function noOffsets(count: number): Float64Array {
  if (count > offsetsReused.length) offsetsReused = new Float64Array(count * 2);
  return offsetsReused.fill(unresolved, 0, count);
}

function refuseAll({ order, begin, count }: ItemNumbers, outcome: AckOutcome, error: number): 'nothing' {
  for (let i = begin; i < begin + count; i++) outcome.errors[order[i]] = error;
  return 'nothing';
}

/** True when the lease was live before the command. If not now, an earlier operation of the command released it. */
function wasLive({ state: { cursors }, nowUs }: DecisionContext, row: number, leaseStamp: number): boolean {
  return cursors.hasLiveLease(row, nowUs) && cursors.leaseStamp[cursors.claim[row]] === leaseStamp;
}

const span = { slot: 0, pid: 0, from: 0, to: 0, delivered: 'unknown' as Span['delivered'] };

function deliveredAs({ conflated }: CursorRecord, isDelivery: boolean): Span['delivered'] {
  if (!isDelivery) return 'unknown';
  return conflated ? 'newest' : 'each';
}

/** Answers an ack that is repeated after it released its lease: items that it settled then are a success. */
function repeatAck(
  context: DecisionContext,
  items: AckItems,
  numbers: ItemNumbers,
  slot: number,
  record: CursorRecord,
  settledAgain: number,
  outcome: AckOutcome,
): 'nothing' | 'needs-load' {
  span.slot = slot;
  span.pid = record.pid;
  const from = record.memoFrom;
  span.from = Math.max(from, context.state.partitions.logStart[slot]);
  span.to = Math.min(record.memoFrom + record.memoCount - 1, record.committed);
  span.delivered = deliveredAs(record, true);
  const offsets = noOffsets(numbers.count);
  if (!resolve(context, items, numbers, span, offsets)) return 'needs-load';
  const { revisits } = context.state;
  const again = record.revisits ? revisits.next(record.subscription, record.pid) : -1;
  const againFrom = again < 0 ? 0 : Math.max(revisits.fromOf(again), settledAgain + 1);
  for (let i = 0; i < numbers.count; i++) {
    const item = numbers.order[numbers.begin + i];
    const comesAgain = again >= 0 && offsets[i] >= againFrom && offsets[i] <= revisits.toOf(again);
    if (offsets[i] >= from && offsets[i] <= span.to && !comesAgain) outcome.leaseReleased[item] = 1;
    else outcome.errors[item] = ackError.lease;
  }
  return 'nothing';
}
