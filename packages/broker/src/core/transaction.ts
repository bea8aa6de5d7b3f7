/**
 * Transactions: a command takes effect as a whole or not at all, in one entry of the log.
 *
 * All operations are planned before the first one is written. Planning changes no state. A plan may refuse, or report that
 * data must be loaded first; the command is then decided again. The overlay shows each plan the state as the operations
 * before it will leave it.
 *
 * Acks take effect before pushes, so that they make room for the pushed records. Positions, keys and timers come last.
 * A new kind of operation needs a class with `plan` and `emit`, and a field of the command.
 */
import { limits } from '@lanemq/protocol';
import { assert } from './assert.ts';
import { AckDecider } from './decisions/ack.ts';
import { type AckItems, ackStatus, type PushItems } from './decisions/commands.ts';
import { type DecisionContext, findQueue, type NeedsLoad, needsLoad } from './decisions/decision.ts';
import { decideRemovePosition, decideSeek, ensureSubscription } from './decisions/groups.ts';
import { emitKv, type KvLost, type KvOperation, type KvResult, type PlannedKeys, planKv } from './decisions/kv.ts';
import { isLiveLease } from './decisions/lease.ts';
import { type AckOutcome, ackError, itemStatus, type PushOutcome, type Refusal } from './decisions/outcomes.ts';
import { Overlay } from './decisions/overlay.ts';
import { isLink, PushDecider } from './decisions/push.ts';
import { tooManyRefusal, tooMuchMetadataRefusal } from './decisions/quota.ts';
import {
  footprintOf,
  partitionElsewhere,
  placingSeparator,
  severalLanesRefusal,
  unequalSeparators,
  unequalWidths,
} from './decisions/spread.ts';
import { streamGroupRefusal } from './decisions/streams.ts';
import { type PlannedTimers, planTimers, type TimerOperation, type TimerOutcome } from './decisions/timers.ts';

const encoder = new TextEncoder();

/** Items that one group acknowledges. */
export interface AckCall {
  readonly group: string;
  /** Length of the group's name in UTF-8. */
  readonly groupBytes: number;
  readonly items: AckItems;
}

/** A new position of a group in a partition. */
export interface PositionChange {
  readonly queue: string;
  /** Name of the partition in UTF-8, and its keyed hash. */
  readonly partition: Uint8Array;
  readonly partitionHash: number;
  readonly group: string;
  /** Offset of the next record that the group gets. Outside of the partition it counts as its start or end. Null removes the position. */
  readonly offset: number | null;
  /** Text that is stored with the position; null = none. */
  readonly metadata: string | null;
}

export interface TransactionRequest {
  /** In the order in which they take effect. A group may occur more than once. */
  readonly acks: readonly AckCall[];
  /** All items that the command pushes, in one list, so that the items of one partition become one append. Null = none. */
  readonly push: PushItems | null;
  /** Stamps of leases: the command is done only while each is live. −1 = the lease is not one of this broker. */
  readonly requiredLeases: readonly number[];
  /** In the order in which they take effect. */
  readonly kv: readonly KvOperation[];
  /** Each on another timer. */
  readonly timers: readonly TimerOperation[];
  readonly positions: readonly PositionChange[];
  /**
   * True: the acks alone tell whether the command was done before, because its pushed messages may be without transactionIds. An
   * ack of messages that are settled already then refuses the command, also while their lease is live.
   */
  readonly isTracedByAcks?: boolean;
  /** A stream cycle, which has its own rules for spread queues. */
  readonly isCycle?: boolean;
}

export interface TransactionCommand extends TransactionRequest {
  /** Asked between planning and emitting. False: the caller has to load something, and decide again. */
  readonly isLoaded?: ((acks: readonly AckOutcome[]) => boolean) | undefined;
}

/** A transaction that took effect. Outcomes are reused from call to call, like those of single pushes and acks. */
export interface Committed {
  readonly ok: true;
  readonly isCommitted: true;
  /** One for each element of `acks`. */
  readonly acks: readonly AckOutcome[];
  readonly push: PushOutcome | null;
  /** One for each element of `kv`. */
  readonly kv: readonly KvResult[];
  /** One for each element of `timers`. */
  readonly timers: readonly TimerOutcome[];
  readonly warning?: string | null;
}

/**
 * A transaction that changed nothing, because of one item.
 *
 *   rejected_ack   item `item` of `acks[call]` has an error, one of `ackError`
 *   lost_lease     element `item` of `requiredLeases` is not live
 *   duplicate      the partition holds a record with the transactionId of pushed item `item`, at `offset`
 *   offset_conflict  the partition of pushed item `item` has the next offset `offset`, which the item does not expect
 *   too_large      the pushed items of one partition, `item` the first, exceed the size of one append
 *   source_gone, source_mismatch  pushed item `item` is a link to a message that is not there
 *   queue_not_found  the queue of `positions[item]` does not exist
 *   metadata_too_large  the metadata of `positions[item]` is too long
 *   kv_precondition  `kv[item]` is required, and did not apply: `lost` says why
 */
export type RolledBack = Rejected & {
  readonly ok: true;
  readonly isCommitted: false;
  /**
   * True: all pushed messages are stored and all acknowledged ones are settled, so most likely the command was done before and
   * its sender did not see the answer. For a command with keys, timers or positions and no push, the messages must have been settled
   * under the leases that the command names.
   */
  readonly wasDone: boolean;
  /** True for a `duplicate` when not only that item is stored, but all pushed messages are. */
  readonly wasPushed: boolean;
};

/** Why one item cannot be done. */
type Rejected = { readonly item: number } & (
  | { readonly reason: 'rejected_ack'; readonly call: number; readonly error: number }
  | { readonly reason: 'duplicate'; readonly offset: number }
  | { readonly reason: 'offset_conflict'; readonly offset: number; readonly isStale: boolean }
  | {
      readonly reason:
        | 'lost_lease'
        | 'too_large'
        | 'queue_not_found'
        | 'metadata_too_large'
        | 'source_gone'
        | 'source_mismatch';
    }
  | ({ readonly reason: 'kv_precondition' } & KvLost)
);

/** One ack or push of a command. */
interface Operation {
  /** Null = accepted. Changes only the overlay. */
  plan(context: DecisionContext, overlay: Overlay): Rejected | Refusal | NeedsLoad | null;
  /** True when the state already is as the operation would make it. `overlay`: without planned changes. */
  wasDone(context: DecisionContext, overlay: Overlay): boolean | NeedsLoad;
  /** Writes the planned records. Cannot fail. */
  emit(context: DecisionContext): void;
}

class AckOperation implements Operation {
  readonly #decider: AckDecider;
  readonly #ack: AckCall;
  readonly #call: number;
  readonly #isOnlyTrace: boolean;
  readonly #refusesRepeats: boolean;
  outcome: AckOutcome | null = null;

  /**
   * `isOnlyTrace`: whether the other operations of the command were done can be told from its acks alone. `refusesRepeats`: an ack
   * that finds its message settled is refused.
   */
  constructor(decider: AckDecider, ack: AckCall, call: number, isOnlyTrace: boolean, refusesRepeats: boolean) {
    this.#decider = decider;
    this.#ack = ack;
    this.#call = call;
    this.#isOnlyTrace = isOnlyTrace;
    this.#refusesRepeats = refusesRepeats;
  }

  plan(context: DecisionContext, overlay: Overlay): Rejected | Refusal | NeedsLoad | null {
    const { group, groupBytes, items } = this.#ack;
    const outcome = this.#decider.plan(context, group, groupBytes, items, overlay);
    if (outcome.ok !== true) return outcome;
    const call = this.#call;
    for (let item = 0; item < outcome.count; item++) {
      const isRepeat = this.#refusesRepeats && outcome.noop[item] === 1;
      const error = isRepeat ? ackError.lease : outcome.errors[item];
      if (error !== ackError.none) return { reason: 'rejected_ack', item, call, error };
    }
    this.outcome = outcome;
    return null;
  }

  /**
   * A settled message counts as done, under whichever lease it was settled; a message that is to come again does not. When the
   * ack is the only trace of the command, the lease must match: another worker that settled the message did not write these keys.
   */
  wasDone(context: DecisionContext, overlay: Overlay): boolean | NeedsLoad {
    const { group, groupBytes, items } = this.#ack;
    const { count, statuses } = items;
    if (statuses.some((status) => status !== ackStatus.completed && status !== ackStatus.dlq)) return false;
    const leaseStamps = this.#isOnlyTrace ? items.leaseStamps : new Float64Array(count);
    const settled = { ...items, leaseStamps, statuses: new Uint8Array(count) };
    const outcome = this.#decider.plan(context, group, groupBytes, settled, overlay);
    if (outcome.ok !== true) return outcome.ok === 'needs-load' && outcome;
    return !this.#decider.hasChanges && outcome.errors.subarray(0, count).every((error) => error === ackError.none);
  }

  emit(): void {
    this.#decider.emit();
  }
}

/** Changes nothing: it is a condition. */
class RequiredLeases implements Operation {
  readonly #stamps: readonly number[];

  constructor(stamps: readonly number[]) {
    this.#stamps = stamps;
  }

  plan(context: DecisionContext): Rejected | null {
    const item = this.#stamps.findIndex((stamp) => !isLiveLease(context, stamp));
    return item < 0 ? null : { reason: 'lost_lease', item };
  }

  wasDone(): boolean {
    return true;
  }

  emit(): void {}
}

class PushOperation implements Operation {
  readonly #decider: PushDecider;
  readonly #items: PushItems;
  readonly #isTraced: boolean;
  outcome: PushOutcome | null = null;

  /** `isTraced`: whether the messages were pushed before can be told from their transactionIds. */
  constructor(decider: PushDecider, items: PushItems, isTraced: boolean) {
    this.#decider = decider;
    this.#items = items;
    this.#isTraced = isTraced;
  }

  plan(context: DecisionContext, overlay: Overlay): Rejected | Refusal | NeedsLoad | null {
    const outcome = this.#decider.plan(context, this.#items, overlay);
    if (outcome.ok !== true) return outcome;
    if (this.#decider.conflict !== 'none') {
      const item = outcome.statuses.indexOf(itemStatus.conflict);
      const isStale = this.#decider.conflict === 'stale';
      return { reason: 'offset_conflict', item, offset: outcome.offsets[item], isStale };
    }
    for (let item = 0; item < outcome.count; item++) {
      // An id that occurs twice in the command is stored once, as in a push.
      if (outcome.statuses[item] === itemStatus.queued || this.#decider.isRepeat(item)) continue;
      if (outcome.statuses[item] === itemStatus.error) {
        return { reason: 'too_large', item };
      }
      // A duplicate link commits.
      if (isLink(this.#items, item)) continue;
      return { reason: 'duplicate', item, offset: outcome.offsets[item] };
    }
    this.outcome = outcome;
    return null;
  }

  wasDone(context: DecisionContext): boolean | NeedsLoad {
    if (!this.#isTraced) return true;
    const outcome = this.#decider.plan(context, this.#items, null);
    if (outcome.ok !== true) return outcome.ok === 'needs-load' && outcome;
    return outcome.statuses.subarray(0, outcome.count).every((status) => status === itemStatus.duplicate);
  }

  emit(context: DecisionContext): void {
    this.#decider.emit(context, this.#items);
  }
}

class PositionOperations implements Operation {
  readonly #changes: readonly PositionChange[];
  /** About the first position that was not stored as sent. */
  warning: string | null = null;

  constructor(changes: readonly PositionChange[]) {
    this.#changes = changes;
  }

  plan(context: DecisionContext, overlay: Overlay): Rejected | Refusal | null {
    for (const group of new Set(this.#changes.map(({ group }) => group))) {
      const refusal = streamGroupRefusal(context, group);
      if (refusal !== null) return refusal;
    }
    const { partitions, positionNotes, cursors, tenants } = context.state;
    const pushed = overlay.newPartitions;
    const groups = new Set<string>();
    const positions = new Set<string>();
    let metadataBytes = 0;
    for (const [item, { queue: name, partition, partitionHash, group, offset, metadata }] of this.#changes.entries()) {
      const queue = findQueue(context, name)?.forGroup(group);
      if (queue === undefined) return { reason: 'queue_not_found', item };
      const slot = partitions.find(queue.number, partitionHash, partition, 0, partition.length);
      if (offset === null) continue;
      if (slot < 0) {
        const elsewhere = partitionElsewhere(context.state, queue, partition, 0, partition.length);
        if (elsewhere !== null) return elsewhere;
        overlay.makePartition(name, partitionHash, queue.registrations);
      }
      const subscription = queue.subscription(group);
      if (subscription === undefined) groups.add(`${queue.number} ${group}`);
      const row = slot < 0 ? -1 : cursors.find(partitions.firstCursor[slot], subscription?.number ?? -1);
      if (row < 0 && !subscription?.registered) positions.add(`${queue.number} ${partitionHash} ${group}`);
      metadataBytes += positionNotes.growth(subscription?.number, partitions.pid[slot], metadata);
      if (metadata === null) continue;
      const isTooLarge = encoder.encode(metadata).length > limits.positionMetadataBytesMax;
      if (isTooLarge) return { reason: 'metadata_too_large', item };
    }
    const tooMuch = tooMuchMetadataRefusal(context, metadataBytes);
    if (tooMuch !== null || overlay.newPartitions - pushed + groups.size + positions.size === 0) return tooMuch;
    return tooManyRefusal(tenants, context.tenant, {
      partitions: overlay.newPartitions,
      groups: groups.size,
      positions: overlay.newPositions + positions.size,
    });
  }

  /** A position that is set again stays as it is. */
  wasDone(): boolean {
    return true;
  }

  emit(context: DecisionContext): void {
    const { state, journal, nowUs } = context;
    for (const [item, { queue: name, partition, partitionHash, group, offset, metadata }] of this.#changes.entries()) {
      const queue = findQueue(context, name)?.forGroup(group);
      assert(queue !== undefined, 'the queue of a position was there when it was planned');
      const find = (): number => state.partitions.find(queue.number, partitionHash, partition, 0, partition.length);
      let slot = find();
      if (offset === null) {
        const known = queue.subscription(group);
        if (known !== undefined && slot >= 0) decideRemovePosition(context, known, slot);
        continue;
      }
      if (slot < 0) {
        journal.partition(state.nextPid, queue.number, nowUs, partitionHash, partition, 0, partition.length);
        slot = find();
      }
      const subscription = ensureSubscription(context, queue, group);
      assert(decideSeek(context, subscription, slot, { kind: 'offset', offset }), 'an offset needs no search');
      const pid = state.partitions.pid[slot];
      const row = state.cursors.find(state.partitions.firstCursor[slot], subscription.number);
      const next = state.cursors.committed[row] + 1;
      if (next !== offset) {
        this.warning ??= `positions[${item}]: offset ${offset} is outside the partition, so ${next} is stored`;
      }
      if (metadata === null && state.positionNotes.find(subscription.number, pid) === undefined) continue;
      journal.positionNoted({ pid, subscription: subscription.number, offset: next, metadata });
    }
  }
}

class KvOperations implements Operation {
  readonly #operations: readonly KvOperation[];
  #planned: PlannedKeys | null = null;
  outcome: readonly KvResult[] = [];

  constructor(operations: readonly KvOperation[]) {
    this.#operations = operations;
  }

  plan(context: DecisionContext, { keys }: Overlay): Rejected | Refusal | null {
    const outcome = planKv(context, this.#operations, keys);
    if ('lost' in outcome) return { reason: 'kv_precondition', ...outcome };
    if ('ok' in outcome) return outcome;
    this.outcome = outcome;
    this.#planned = keys;
    return null;
  }

  /** Always true: keys leave no trace, and the messages of the command, written in the same step, decide. */
  wasDone(): boolean {
    return true;
  }

  emit(context: DecisionContext): void {
    if (this.#planned !== null) emitKv(context, this.#planned);
  }
}

class TimerOperations implements Operation {
  readonly #operations: readonly TimerOperation[];
  #planned: PlannedTimers | null = null;

  constructor(operations: readonly TimerOperation[]) {
    this.#operations = operations;
  }

  get outcomes(): readonly TimerOutcome[] {
    return this.#planned?.outcomes ?? [];
  }

  plan(context: DecisionContext): Refusal | null {
    const planned = planTimers(context, this.#operations, limits.timerTransactionHorizonMsMax);
    if ('ok' in planned) return planned;
    this.#planned = planned;
    return null;
  }

  /** Always true, as for keys: a timer that has fired leaves no trace. */
  wasDone(): boolean {
    return true;
  }

  emit(context: DecisionContext): void {
    this.#planned?.emit(context);
  }
}

/** Decides transactions. The buffers of its operations are reused from one transaction to the next. */
export class TransactionDecider {
  readonly #ackDeciders: AckDecider[] = [];
  readonly #pushDecider: PushDecider;

  constructor(entryBytesMax?: number) {
    this.#pushDecider = new PushDecider(entryBytesMax);
  }

  decide(context: DecisionContext, command: TransactionCommand): Committed | RolledBack | Refusal | NeedsLoad {
    const footprint = context.state.spreadQueues.size === 0 || command.isCycle ? null : footprintOf(context, command);
    const elsewhere = footprint && severalLanesRefusal(footprint);
    if (elsewhere !== null) return elsewhere;
    const { push, isTracedByAcks = false } = command;
    const isOnlyTrace =
      isTracedByAcks || (push === null && command.kv.length + command.timers.length + command.positions.length > 0);
    const acks = command.acks.map((ack, call) => {
      this.#ackDeciders[call] ??= new AckDecider();
      return new AckOperation(this.#ackDeciders[call], ack, call, isOnlyTrace, isTracedByAcks);
    });
    const pushing = push === null ? null : new PushOperation(this.#pushDecider, push, !isTracedByAcks);
    const keys = command.kv.length === 0 ? null : new KvOperations(command.kv);
    const timers = command.timers.length === 0 ? null : new TimerOperations(command.timers);
    const positions = command.positions.length === 0 ? null : new PositionOperations(command.positions);
    const operations: Operation[] = [...acks];
    if (command.requiredLeases.length > 0) operations.push(new RequiredLeases(command.requiredLeases));
    if (pushing !== null) operations.push(pushing);
    if (positions !== null) operations.push(positions);
    if (keys !== null) operations.push(keys);
    if (timers !== null) operations.push(timers);
    const overlay = new Overlay();
    const refusal = planAll(context, operations, overlay);
    if (refusal !== null) {
      if (!('reason' in refusal)) return refusal;
      const mayBeDone = acks.length + (push === null ? 0 : 1) > 0 && (isLeaseOver(refusal) || isDuplicate(refusal));
      const wasDone = mayBeDone && areDone(context, operations, overlay.ackCalls);
      if (typeof wasDone !== 'boolean') return wasDone;
      const wasPushed = isDuplicate(refusal) && (pushing?.wasDone(context) ?? false);
      if (typeof wasPushed !== 'boolean') return wasPushed;
      return { ok: true, isCommitted: false, wasDone, wasPushed, ...refusal };
    }
    const ackOutcomes = acks.map(({ outcome }) => outcome as AckOutcome);
    if (command.isLoaded?.(ackOutcomes) === false) return needsLoad;
    // The versions of the keys are planned, and pushes and positions may write keys too.
    keys?.emit(context);
    for (const operation of operations) if (operation !== keys) operation.emit(context);
    return {
      ok: true,
      isCommitted: true,
      acks: ackOutcomes,
      push: pushing?.outcome ?? null,
      kv: keys?.outcome ?? [],
      timers: timers?.outcomes ?? [],
      warning:
        [
          footprint &&
            (unequalWidths(footprint.widths) ??
              unequalSeparators(footprint.widths.keys(), (name) => placingSeparator(context, name))),
          positions?.warning,
        ]
          .filter(Boolean)
          .join('; ') || null,
    };
  }
}

/** Null = all operations are accepted; else the reason to refuse the command. */
function planAll(
  context: DecisionContext,
  operations: readonly Operation[],
  overlay: Overlay,
): Rejected | Refusal | NeedsLoad | null {
  let isComplete = true;
  let first: Rejected | null = null;
  for (const operation of operations) {
    const refusal = operation.plan(context, overlay);
    if (refusal === null) continue;
    // After a plan that needs a load, the others are planned only to load their data too: their refusals may still change.
    if ('ok' in refusal && refusal.ok === 'needs-load') isComplete = false;
    else if (!isComplete) continue;
    else if (first === null && isLeaseOver(refusal)) first = refusal;
    else if (first === null || isDuplicate(refusal)) return refusal;
  }
  return isComplete ? first : needsLoad;
}

/**
 * True when an ack failed for its lease. Most likely the client repeats a command whose answer it never saw; if a pushed
 * transactionId is a duplicate, that is the better reason to report.
 */
function isLeaseOver(refusal: Rejected | Refusal): refusal is Rejected {
  if (!('reason' in refusal)) return false;
  return refusal.reason === 'lost_lease' || (refusal.reason === 'rejected_ack' && refusal.error === ackError.lease);
}

function isDuplicate(refusal: Rejected | Refusal): boolean {
  return 'reason' in refusal && refusal.reason === 'duplicate';
}

/** True when the state already is as all operations would make it. `ackCalls`: number of ack calls that were planned before. */
function areDone(context: DecisionContext, operations: readonly Operation[], ackCalls: number): boolean | NeedsLoad {
  const overlay = new Overlay();
  // These ack calls are numbered after the planned ones, so that each keeps its own progress of searches.
  overlay.ackCalls = ackCalls;
  overlay.acceptsRepeats = true;
  let isComplete = true;
  for (const operation of operations) {
    const wasDone = operation.wasDone(context, overlay);
    if (wasDone === false) return false;
    if (wasDone !== true) isComplete = false;
  }
  return isComplete ? true : needsLoad;
}
