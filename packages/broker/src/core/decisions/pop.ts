/**
 * Pop: claims ready partitions and delivers their next records.
 *
 * A pop is decided in one step, but the next block of a partition may not be in memory. The partition's row is then set
 * to `loading` and returned in `missing`: no other pop gets the row until its block was read and the row given back.
 * Other claimed records are answered at once; only a pop that claimed nothing waits for the disk.
 */

import { limits } from '@lanemq/protocol';
import type { Conditions } from '../links/link-records.ts';
import { ensureFilter } from '../links/routes.ts';
import type { Worker } from '../readiness/claim-notes.ts';
import { isRateLimited, rateAllowance, returnRate, useRate } from '../readiness/group-limits.ts';
import { byPriority, type Labels, queuesWith } from '../readiness/labels.ts';
import { burstOf, partitionRate } from '../readiness/partition-rate.ts';
import { taken } from '../readiness/ready-rows.ts';
import { mayCrashWorker } from '../readiness/suspects.ts';
import { CursorRecord, type SubscriptionMode } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { cursorBit } from '../state/cursor-table.ts';
import { type Queue, type Subscription, usPerSecond } from '../state/queue.ts';
import { type BlockView, type DecisionContext, ensureQueue, findQueue, idLookup, nameRefusal } from './decision.ts';
import { fileRecord, passGivenUp } from './give-up.ts';
import { groupStart, resolveStart } from './group-start.ts';
import type { DeliveredPiece, DeliveredRun, GivenUp, PopNotes, PopOutcome, Refusal } from './outcomes.ts';
import { tooManyRefusal } from './quota.ts';
import { isGone } from './retention.ts';
import { forgetHead, isGivenUp, leaseSeconds } from './retry-policy.ts';
import { enterRevisit, writeCursor } from './revisit.ts';

/** Where a pop looks for messages. */
export type PopTarget =
  | { readonly kind: 'queue'; readonly queue: string }
  | {
      readonly kind: 'partition';
      readonly queue: string;
      readonly partition: string;
      /** UTF-8 of `partition` and its keyed hash. */
      readonly partitionBytes: Uint8Array;
      readonly partitionHash: number;
    }
  | { readonly kind: 'discover'; readonly namespace: string | null; readonly task: string | null };

export interface PopCommand {
  readonly target: PopTarget;
  readonly group: string;
  readonly groupBytes: number;
  readonly queueBytes: number;
  readonly batch: number | null;
  readonly partitions: number | null;
  readonly leaseSeconds: number | null;
  readonly subscriptionMode: 'new' | 'all';
  readonly subscriptionFrom: number | 'now' | null;
  readonly commitOnDelivery: boolean;
  readonly conflation: boolean;
  /** True when the lease has the retry policy `backoff`. */
  readonly backoff: boolean;
  /** The client handles each partition by itself, so a failure there cannot fail the others. */
  readonly each?: boolean | undefined;
  /** Most messages from one partition. */
  readonly perPartition?: number | undefined;
  readonly autopilot: boolean;
  /** Stamp of the first decision on this pop. The mode `new` starts there, however long the pop waits. */
  readonly arrivedUs: number;
  /** Of a pop by labels: stamp since which its client has been polling them. */
  readonly continuedUs?: number | undefined;
  readonly where?: Conditions;
  readonly worker?: Worker | null;
}

/** A row whose next block must be read before the row can be claimed. */
export interface MissingRow {
  readonly row: number;
  readonly slot: number;
  readonly pid: number;
  readonly offset: number;
  /** Number of records wanted from `offset` on. */
  readonly count: number;
  /** > 0: the position itself is unknown; it is before the first append with a stamp ≥ this one. */
  readonly seekUs: number;
}

export interface PopDecision {
  readonly outcome: PopOutcome;
  readonly missing: readonly MissingRow[];
  /** True when the walk over a backlog is not finished: decide again in the next turn. */
  readonly unfinished: boolean;
  /** True when the group has reached a limit of the queue: ready records are claimed when there is room again. */
  readonly isLimited: boolean;
  /** The subscription that a waiting pop waits for; null = the partition does not exist, or it is a discover pop. */
  readonly subscription: Subscription | null;
}

const autopilotBatch = 200;
const autopilotPartitionsMax = 8;
const record = new CursorRecord();

export function decidePop(context: DecisionContext, command: PopCommand): PopDecision | Refusal {
  const tooLong = nameRefusal(
    command.queueBytes,
    Math.max(command.groupBytes, command.target.kind === 'partition' ? command.target.partitionBytes.length : 0),
    'consumerGroup',
  );
  if (tooLong !== null) return tooLong;
  const { target, group, where } = command;
  if (where && target.kind !== 'discover') {
    const hidden = ensureFilter(context, { queue: target.queue, group, where }, requestedStart(command).sinceUs);
    if ('ok' in hidden) return hidden;
    if (hidden.subscriptions.length === 0) subscribe(context, hidden, command, true);
  }
  switch (command.target.kind) {
    case 'queue':
      return popQueue(context, command, command.target.queue);
    case 'partition':
      return popPartition(context, command, command.target);
    case 'discover':
      return popDiscover(context, command, command.target);
  }
}

class Claims {
  readonly runs: DeliveredRun[] = [];
  readonly missing: MissingRow[] = [];
  unfinished = false;
  /** Number of partitions that gave no record. */
  passed = 0;
  isLimited = false;
  /** Dead letters filed by this pop. */
  filed = 0;
  readonly givenUp: GivenUp[] = [];
  passedOver: PopNotes['passedOver'] = null;
  leftOut: PopNotes['leftOut'] = null;
  /** Length of the shortest lease granted, microseconds; 0 = none. */
  leaseUs = 0;
  /** True when a message that must be alone in its answer was left to the next pop. */
  leftSuspect = false;
  mayCrashWorker = false;
  accountSeparator = '';
  budget: number;
  bytesLeft: number = limits.popBytesMax;

  constructor(budget: number) {
    this.budget = budget;
  }

  get notes(): PopNotes | null {
    const { givenUp, passedOver, leftOut } = this;
    const isNothing = givenUp.length === 0 && passedOver === null && leftOut === null;
    return isNothing ? null : { givenUp, passedOver, leftOut };
  }
}

function popQueue(context: DecisionContext, command: PopCommand, queueName: string): PopDecision | Refusal {
  const subscription = register(context, queueName, findQueue(context, queueName)?.forGroup(command.group), command);
  if ('ok' in subscription) return subscription;
  subscription.lastPopUs = context.nowUs;
  subscription.outrankedBy = null;
  const conflated = subscription.conflation;
  const autopilot = command.autopilot && !command.conflation;
  const width = effectiveWidth(context, command, subscription, autopilot);
  const batch = effectiveBatch(command, autopilot);
  const claims = new Claims(conflated ? Math.min(batch, limits.conflatedMessagesMax) : batch);
  claims.passedOver = passedOver(subscription, command);
  claimReady(context, command, subscription, claims, width);
  return {
    outcome: {
      ok: true,
      queue: queueName,
      group: command.group,
      leaseStamp: claims.runs.length > 0 && !command.commitOnDelivery ? context.nowUs : 0,
      leaseUs: claims.leaseUs,
      runs: claims.runs,
      conflation: conflated,
      isFiltered: subscription.queue.group !== null,
      isRateLimited: isRateLimited(subscription.queue),
      conflationConflict: command.conflation && !conflated,
      autopilot: autopilot ? { partitions: width, batch } : null,
      notes: claims.notes,
      ...(claims.mayCrashWorker && { isSuspect: true }),
      ...(claims.accountSeparator !== '' && { accountSeparator: claims.accountSeparator }),
    },
    missing: claims.missing,
    unfinished: claims.unfinished,
    isLimited: claims.isLimited,
    subscription,
  };
}

function effectiveBatch(command: PopCommand, autopilot: boolean): number {
  const batch = command.batch ?? (autopilot ? autopilotBatch : limits.popBatchDefault);
  return Math.min(Math.max(1, batch), limits.popBatchMax);
}

function effectiveWidth(
  context: DecisionContext,
  command: PopCommand,
  subscription: Subscription,
  autopilot: boolean,
): number {
  const byDefault = subscription.conflation
    ? (command.batch ?? limits.popBatchDefault)
    : autopilot
      ? Math.min(autopilotPartitionsMax, context.schedule.readyCount(subscription))
      : 1;
  return Math.min(Math.max(1, command.partitions ?? byDefault), limits.popPartitionsMax);
}

function popDiscover(context: DecisionContext, command: PopCommand, labels: Labels): PopDecision | Refusal {
  const { state, schedule } = context;
  const queues = queuesWith(state, context, labels).map((queue) => queue.forGroup(command.group));
  const firstUs = Math.min(command.arrivedUs, command.continuedUs ?? command.arrivedUs);
  const startsNew = requestedStart(command).mode === 'new';
  const polling = startsNew ? schedule.labelPolls.note(context, command.group, labels, queues, firstUs) : null;
  // All messages of a queue that was created while the group was polling are new to it.
  const fromStart: PopCommand = { ...command, subscriptionMode: 'all', subscriptionFrom: null };
  const claims = new Claims(effectiveBatch(command, false));
  const ready: Subscription[] = [];
  let refusal: Refusal | null = null;
  let registrations = 0;
  for (const queue of queues) {
    const isLater = polling !== null && queue.base.createdAtUs >= polling.lastUs;
    const subscription = register(context, queue.name, queue, isLater ? fromStart : command);
    if ('ok' in subscription) {
      // A new queue beyond the quota does not keep the group from the others.
      refusal ??= subscription;
      claims.leftOut ??= { queue: queue.name, why: subscription.message };
      continue;
    }
    registrations++;
    subscription.lastPopUs = context.nowUs;
    subscription.outrankedBy = null;
    claims.passedOver ??= passedOver(subscription, command);
    if (schedule.readyCount(subscription) > 0) ready.push(subscription);
  }
  claimInTurn(context, command, ready, claims);
  if (refusal !== null && registrations === 0) return refusal;
  return {
    outcome: {
      ok: true,
      queue: '',
      group: command.group,
      leaseStamp: claims.runs.length > 0 && !command.commitOnDelivery ? context.nowUs : 0,
      leaseUs: claims.leaseUs,
      runs: claims.runs,
      conflation: false,
      isFiltered: false,
      isRateLimited: queues.some(isRateLimited),
      ...(polling !== null && { pollingSinceUs: polling.sinceUs }),
      conflationConflict: false,
      autopilot: null,
      notes: claims.notes,
      ...(claims.mayCrashWorker && { isSuspect: true }),
      ...(claims.accountSeparator !== '' && { accountSeparator: claims.accountSeparator }),
    },
    missing: claims.missing,
    unfinished: claims.unfinished,
    isLimited: claims.isLimited,
    subscription: null,
  };
}

/** Claims from the queues of the highest priority first. Those of one priority take turns, a partition at a time. */
function claimInTurn(context: DecisionContext, command: PopCommand, ready: Subscription[], claims: Claims): void {
  const width = Math.min(Math.max(1, command.partitions ?? 1), limits.popPartitionsMax);
  const isFull = (): boolean => claims.runs.length >= width || claims.missing.length >= width || claims.budget <= 0;
  let served: Queue | null = null;
  for (const level of byPriority(ready)) {
    // A subscription that delivers joins the end of its level again.
    for (const subscription of level) {
      const { queue } = subscription;
      if (isFull()) {
        if (served !== null && served.options.priority > queue.options.priority) subscription.outrankedBy = served.name;
        continue;
      }
      const runs = claims.runs.length;
      claimReady(context, command, subscription, claims, width, runs + 1);
      subscription.isOwed = claims.leftSuspect;
      if (claims.runs.length === runs) continue;
      subscription.turn = ++context.schedule.turns;
      served = queue;
      level.push(subscription);
    }
  }
}

function popPartition(
  context: DecisionContext,
  command: PopCommand,
  target: PopTarget & { kind: 'partition' },
): PopDecision | Refusal {
  const { state, schedule, tenant } = context;
  const queue = findQueue(context, target.queue)?.forGroup(command.group);
  const claims = new Claims(effectiveBatch(command, false));
  let subscription: Subscription | null = null;
  if (queue !== undefined) {
    subscription = queue.subscription(command.group) ?? null;
    if (command.conflation) {
      const registered = register(context, target.queue, queue, command);
      if ('ok' in registered) return registered;
      subscription = registered;
    }
    if (subscription !== null) {
      subscription.lastPopUs = context.nowUs;
      claims.passedOver = passedOver(subscription, command);
    }
    const slot = state.partitions.find(
      queue.number,
      target.partitionHash,
      target.partitionBytes,
      0,
      target.partitionBytes.length,
    );
    if (slot >= 0) {
      const first = state.partitions.firstCursor[slot];
      let row = subscription === null ? -1 : state.cursors.find(first, subscription.number);
      if (row < 0) {
        const added = { groups: subscription === null ? 1 : 0, positions: subscription?.registered ? 0 : 1 };
        const tooMany = tooManyRefusal(state.tenants, tenant, added);
        if (tooMany !== null) return tooMany;
      }
      subscription ??= subscribe(context, queue, command, false);
      subscription.lastPopUs = context.nowUs;
      if (row < 0) row = state.addCursor(slot, subscription);
      schedule.withdrawDeferred(row);
      // The start of a cursor without a position may have moved since the row was last evaluated.
      if ((state.cursors.flags[row] & cursorBit.placed) === 0) schedule.evaluate(row);
      if (subscription.conflation) claims.budget = Math.min(claims.budget, limits.conflatedMessagesMax);
      // The row is ready again after a claim that only passed expired records.
      while (
        !subscription.isPaused &&
        schedule.isReady(row) &&
        schedule.accounts.admits(subscription, slot) &&
        claims.runs.length === 0 &&
        claims.missing.length === 0 &&
        !claims.unfinished
      ) {
        if (!schedule.hasRoom(subscription, !command.commitOnDelivery, context.nowUs)) {
          claims.isLimited = true;
          break;
        }
        schedule.takeOut(row);
        claim(context, command, subscription, row, claims);
      }
    }
  }
  return {
    outcome: {
      ok: true,
      queue: target.queue,
      group: command.group,
      leaseStamp: claims.runs.length > 0 && !command.commitOnDelivery ? context.nowUs : 0,
      leaseUs: claims.leaseUs,
      runs: claims.runs,
      conflation: subscription?.conflation ?? false,
      isFiltered: queue?.group === command.group,
      isRateLimited: queue !== undefined && isRateLimited(queue),
      conflationConflict: command.conflation && !(subscription?.conflation ?? false),
      autopilot: null,
      notes: claims.notes,
      ...(claims.mayCrashWorker && { isSuspect: true }),
      ...(claims.accountSeparator !== '' && { accountSeparator: claims.accountSeparator }),
    },
    missing: claims.missing,
    unfinished: claims.unfinished,
    isLimited: claims.isLimited,
    subscription,
  };
}

/**
 * The registration of the group on the queue of this name. This pop makes both if necessary, unless a quota refuses that.
 * `queue`: undefined = it does not exist.
 */
function register(
  context: DecisionContext,
  name: string,
  queue: Queue | undefined,
  command: PopCommand,
): Subscription | Refusal {
  const existing = queue?.subscription(command.group);
  if (existing?.registered) return existing;
  const tooMany = tooManyRefusal(context.state.tenants, context.tenant, {
    queues: queue === undefined ? 1 : 0,
    groups: existing === undefined ? 1 : 0,
    positions: (queue?.slotCount ?? 0) - (existing?.positions ?? 0),
    isFirstGroup: queue?.registrations === 0,
  });
  return tooMany ?? subscribe(context, queue ?? ensureQueue(context, name), command, true);
}

function subscribe(context: DecisionContext, queue: Queue, command: PopCommand, registered: boolean): Subscription {
  const { state, journal, nowUs } = context;
  const start = requestedStart(command);
  const existing = queue.subscription(command.group);
  const number = existing?.number ?? state.nextSubscriptionNumber;
  journal.subscription({
    number,
    queueNumber: queue.number,
    group: command.group,
    mode: start.mode,
    sinceUs: start.sinceUs,
    conflation: command.conflation,
    registered,
    createdAtUs: nowUs,
    // Records were appended between the pop and the registration. The group gets them although it has no position yet.
    ...(start.mode === 'new' && queue.lastWriteUs >= start.sinceUs ? { restarted: true } : {}),
  });
  return state.subscriptions.get(number) as Subscription;
}

function requestedStart(command: PopCommand): { mode: SubscriptionMode; sinceUs: number } {
  return resolveStart(command.group, groupStart(command), command.arrivedUs);
}

/**
 * The note about messages that the group passes over; null when it has had, or will get, all messages that this pop
 * would give a new group.
 */
function passedOver(subscription: Subscription, command: PopCommand): PopNotes['passedOver'] {
  if (!subscription.registered || subscription.mode === 'all') return null;
  const { queue, sinceUs, createdAtUs } = subscription;
  const start = requestedStart(command);
  if (start.mode === 'new' || start.sinceUs >= sinceUs || queue.createdAtUs >= sinceUs) return null;
  return subscription.hasPassedOver ? { queue: queue.name, sinceUs, registeredUs: createdAtUs } : null;
}

function claimReady(
  context: DecisionContext,
  command: PopCommand,
  subscription: Subscription,
  claims: Claims,
  width: number,
  runsMax = width,
): void {
  while (claims.runs.length < runsMax && claims.missing.length < width && claims.budget > 0) {
    // A shard with nothing to deliver must not borrow leases from the others.
    const isIdle = subscription.queue.spread > 1 && context.schedule.readyCount(subscription) === 0;
    if (!context.schedule.hasRoom(subscription, !command.commitOnDelivery && !isIdle, context.nowUs)) {
      claims.isLimited = true;
      return;
    }
    const row = context.schedule.take(subscription);
    if (row === taken.none) return;
    if (row === taken.unfinished) {
      claims.unfinished = true;
      return;
    }
    // The partition is ready again because its redelivered messages were just committed at delivery. The next answer
    // gets the rest.
    const { partitions, cursors } = context.state;
    const pid = partitions.pid[cursors.slot[row]];
    if (command.commitOnDelivery && claims.runs.some((delivered) => delivered.pid === pid)) {
      context.schedule.giveBack(row);
      return;
    }
    claim(context, command, subscription, row, claims);
    if (claims.unfinished) return;
  }
}

/**
 * The start of a cursor without a position: `committed`, or `idLookup.missing` when an append must be searched for on
 * disk. The registration of the group decides, or the pop when the group is not registered.
 */
function seed(
  state: BrokerState,
  command: PopCommand,
  subscription: Subscription,
  slot: number,
): { committed: number; seekUs: number } {
  const { partitions } = state;
  const tail = partitions.nextOffset[slot] - 1;
  const start = subscription.registered ? subscription : requestedStart(command);
  if (start.mode === 'all') return { committed: partitions.logStart[slot] - 1, seekUs: 0 };
  if (partitions.lastStampUs[slot] < start.sinceUs) return { committed: tail, seekUs: 0 };
  return { committed: idLookup.missing, seekUs: start.sinceUs };
}

/** Claims a ready row taken out of the line: leases or commits its next records, or finds that it must wait. */
function claim(
  context: DecisionContext,
  command: PopCommand,
  subscription: Subscription,
  row: number,
  claims: Claims,
): void {
  const { state, schedule, nowUs } = context;
  const { cursors, partitions } = state;
  const queue = subscription.queue;
  const slot = cursors.slot[row];
  const pid = partitions.pid[slot];
  cursors.read(row, pid, record);
  if ((cursors.flags[row] & cursorBit.placed) === 0) {
    const start = seed(state, command, subscription, slot);
    if (start.seekUs > 0) {
      const first = context.ids.firstFrom(slot, pid, start.seekUs);
      if (first === idLookup.missing) {
        claims.missing.push({ row, slot, pid, offset: 0, count: 0, seekUs: start.seekUs });
        schedule.setLoading(row);
        return;
      }
      record.committed = (first < 0 ? partitions.nextOffset[slot] : first) - 1;
    } else record.committed = start.committed;
  }
  // Revisits are delivered before the records behind the group's position.
  const again = subscription.revisits > 0 ? state.nextRevisit(row) : -1;
  if (again >= 0) enterRevisit(state, record);
  run.isLetter = again >= 0 && state.revisits.isLetter(again);
  const last = again >= 0 ? state.revisits.toOf(again) : partitions.nextOffset[slot] - 1;
  const before = record.committed;
  if (!run.isLetter) record.committed = Math.min(last, Math.max(before, partitions.logStart[slot] - 1));
  const seeded = again >= 0 ? before : record.committed;
  const onlyNewest = subscription.conflation && again < 0;
  beginRun(record.committed + 1, Math.min(claims.budget, command.perPartition ?? claims.budget));
  // A lease that is still in the row has ended without being settled completely.
  const isLost = record.leaseStamp !== 0 && record.backoff;
  const aloneThrough =
    isLost && !record.conflated ? Math.max(record.aloneThrough, record.leaseEnd) : record.aloneThrough;
  if (onlyNewest) findNewest(context, queue, slot, last, claims);
  // A suspect message is alone in the whole answer. If it crashes or fails its consumer, no other message is charged.
  // With commit at delivery nothing is charged at all, and with `each` only a crash reaches other partitions.
  const head = onlyNewest ? run.end - 1 : record.committed + 1;
  const isSingle = !command.commitOnDelivery && isSuspect(queue, head, aloneThrough, isLost);
  const isAlone = isSingle && (command.each !== true || record.leaseStamp !== 0 || record.lostCount > 0);
  if (isAlone && claims.runs.length > 0) {
    // The row is given back to the head of the line, where the next pop finds it first.
    schedule.giveBack(row);
    claims.budget = 0;
    claims.leftSuspect = true;
    return;
  }
  if (isSingle) run.max = 1;
  const line = schedule.accounts.lineOf(subscription);
  const account = line === undefined ? -1 : schedule.accounts.accountIn(line, slot);
  if (line !== undefined) run.max = Math.min(run.max, line.allowance(account, nowUs));
  const rate = partitionRate(state, queue, slot);
  run.max = Math.min(run.max, rateAllowance(subscription, nowUs), burstOf(rate));
  const backoff = command.backoff || queue.forcesBackoff;
  // A delivery has one attempt number, so later messages do not join those that are retried.
  const retried = record.memoFrom + record.memoCount - head;
  if (backoff && record.attemptOffset === head && retried > 0) run.max = Math.min(run.max, retried);
  if (!onlyNewest) collect(context, queue, slot, last, claims);
  const { pieces, next, end, count, missingAt } = run;
  // Expired records are passed at once, even when the next block must be read: then only that block is needed.
  if (missingAt >= 0 && run.expiredThrough < 0) {
    const wanted = onlyNewest ? last - missingAt + 1 : run.max;
    claims.missing.push({ row, slot, pid, offset: missingAt, count: wanted, seekUs: 0 });
    schedule.setLoading(row);
    return;
  }
  record.committed = Math.max(record.committed, run.expiredThrough);
  // The counted deliveries and failures belonged to a message that was just passed.
  if (record.backoff && record.attemptOffset <= record.committed) forgetHead(record);
  if (pieces.length === 0) {
    // No record can be delivered: expired records were passed, a hold continues, or the answer is full.
    if (record.committed !== seeded || (cursors.flags[row] & cursorBit.placed) === 0) {
      record.consumed = Math.max(0, record.committed - seeded);
      if (record.aloneThrough <= record.committed) record.aloneThrough = -1;
      writeCursor(context, record);
    } else if (run.heldUntilUs > 0) schedule.hold(row, run.heldUntilUs);
    else schedule.giveBack(row);
    // Passed records do not appear in the answer, so their number needs a limit of its own.
    if (run.skipped >= cancelledSkippedMax || ++claims.passed >= partitionsPassedMax) claims.unfinished = true;
    const isFull = missingAt < 0 && run.heldUntilUs === 0 && run.skipped === 0 && next <= last;
    if (claims.runs.length > 0 && isFull) claims.budget = 0;
    return;
  }
  // The attempt of a conflated delivery is that of its newest record; of any other delivery, that of the first record.
  const firstDelivered = onlyNewest && (queue.deliveriesMax > 0 || backoff) ? end - 1 : record.committed + 1;
  const isSameHead = record.attemptOffset === firstDelivered;
  if (!isSameHead) {
    record.lostCount = 0;
    if (backoff) record.retryCount = 0;
  }
  if (isLost && firstDelivered <= record.leaseEnd) record.lostCount++;
  if (isGivenUp(queue, isSameHead ? record.attemptCount : 0, record.lostCount)) {
    record.aloneThrough = aloneThrough;
    giveUp(context, subscription, slot, firstDelivered, seeded, claims);
    return;
  }
  if (isSameHead && command.worker && !command.commitOnDelivery && mayCrashWorker(queue, record)) {
    const untilUs = schedule.suspects.admit(context.tenant, command.worker, row, firstDelivered, nowUs);
    if (untilUs > 0) {
      schedule.hold(row, untilUs);
      if (++claims.passed >= partitionsPassedMax) claims.unfinished = true;
      return;
    }
    claims.mayCrashWorker = true;
  }
  let attempt = 1;
  if (command.commitOnDelivery) {
    record.consumed = end - 1 - seeded;
    record.committed = end - 1;
    record.leaseStamp = 0;
    forgetHead(record);
    record.batchDone = true;
    if (rate > 0) {
      // The rate limit counts from the memo.
      record.memoStamp = nowUs;
      record.memoFrom = end - count;
      record.memoCount = count;
    }
  } else {
    if (isSameHead) attempt = record.attemptCount + 1;
    // The record was in the delivery that was lost or failed as a whole.
    else if (backoff && firstDelivered <= aloneThrough) attempt = 2;
    record.consumed = record.committed - seeded;
    record.leaseStamp = nowUs;
    record.leaseEnd = end - 1;
    const lengthUs = leaseUs(command, queue);
    claims.leaseUs = claims.leaseUs === 0 ? lengthUs : Math.min(claims.leaseUs, lengthUs);
    record.expiresAtUs = nowUs + lengthUs;
    record.conflated = onlyNewest;
    record.backoff = backoff;
    record.attemptOffset = firstDelivered;
    record.attemptCount = attempt;
    record.heldUntilUs = 0;
  }
  record.aloneThrough = aloneThrough > record.committed ? aloneThrough : -1;
  writeCursor(context, record);
  useRate(subscription, count, nowUs);
  line?.delivered(account, count, command.commitOnDelivery, nowUs);
  claims.accountSeparator ||= queue.accountSeparator;
  subscription.unbegun?.delete(pid);
  const { counters } = queue;
  counters.delivered += count;
  if (attempt === 1 && again < 0) counters.lagUsMax = Math.max(counters.lagUsMax, nowUs - run.stampUs);
  claims.budget = isAlone ? 0 : claims.budget - count;
  const nameStart = partitions.nameStart(slot);
  const nameEnd = partitions.nameEnd(slot);
  const { names } = partitions;
  claims.runs.push({ queue: queue.name, pid, names, nameStart, nameEnd, attempt, isRedriven: run.isLetter, pieces });
}

/**
 * True when a message may have caused a failed or lost delivery. These are: messages that were lost or failed together,
 * a message that failed or was lost alone, and with `maxDeliveries` every message that was delivered before.
 */
function isSuspect(queue: Queue, offset: number, aloneThrough: number, isLost: boolean): boolean {
  if (offset <= aloneThrough) return true;
  if (record.attemptCount === 0 || record.attemptOffset !== offset) return false;
  return queue.deliveriesMax > 0 || isLost || (record.backoff && record.retryCount + record.lostCount > 0);
}

/**
 * Gives up a record after its last allowed delivery: files a dead letter, unless the queue wants none, and moves the
 * group behind the record. The row is then ready for the following records.
 */
function giveUp(
  context: DecisionContext,
  subscription: Subscription,
  slot: number,
  offset: number,
  seeded: number,
  claims: Claims,
): void {
  const { queue, group } = subscription;
  const partition = context.state.partitions.nameText(slot);
  const why = givenUpText(queue);
  const isFiled = queue.options.deadLetterQueue || queue.options.dlqAfterMaxRetries;
  claims.givenUp.push({ queue: queue.name, partition, offset, group, why, isFiled });
  if (isFiled) {
    const failure = { error: why, retryCount: record.retryCount };
    fileRecord(context, subscription, slot, offset, failure, claims.filed++);
  }
  passGivenUp(context, record, offset, seeded);
}

function givenUpText(queue: Queue): string {
  const delivered = `delivered ${record.attemptCount} times without being settled`;
  if (queue.deliveriesMax === 0) {
    return `${delivered}: ${record.lostCount} leases ended without an ack, perhaps because the message crashes its consumers`;
  }
  const ending = record.leaseStamp !== 0 ? 'the last lease ended without an ack' : 'it was last given back by an ack';
  return `${delivered} (maxDeliveries ${queue.deliveriesMax}): ${ending}`;
}

/** Records of a partition that can be delivered now. One object, reused by every claim. */
const run = {
  pieces: [] as DeliveredPiece[],
  /** Offset of the next record to check. */
  next: 0,
  /** Offset behind the last record to deliver. */
  end: 0,
  count: 0,
  /** Largest number of records to deliver. */
  max: 0,
  /** Offset of the last record that has expired or was cancelled; −1 = none. */
  expiredThrough: -1,
  /** Stamp of the first record to deliver. */
  stampUs: 0,
  /** Offset whose block must be read first; −1 = none. */
  missingAt: -1,
  /** Stamp at which the first held-back record may be delivered; 0 = no record is held back. */
  heldUntilUs: 0,
  /** Number of cancelled records that were skipped. */
  skipped: 0,
  /** True for a dead letter that came back: it is delivered however old it is. */
  isLetter: false,
};

/** Cancelled records that one claim skips at most; the records behind them wait for a later turn. */
const cancelledSkippedMax = 10_000;

/** Links that are gone which conflation passes on its way back from the end, all with their blocks in memory. */
const goneLinksPassedMax = 64;

/** Partitions without a deliverable record that one decision checks at most. */
const partitionsPassedMax = 5000;

function beginRun(next: number, max: number): void {
  run.pieces = [];
  run.max = max;
  run.next = next;
  run.end = next;
  run.count = 0;
  run.expiredThrough = -1;
  run.missingAt = -1;
  run.heldUntilUs = 0;
  run.skipped = 0;
}

/** Collects records from `run.next` on, until the budget is used up, or a record must not or cannot be delivered. */
function collect(context: DecisionContext, queue: Queue, slot: number, last: number, claims: Claims): void {
  const { blocks, nowUs, state } = context;
  const pid = state.partitions.pid[slot];
  const expiredBeforeUs = run.isLetter ? 0 : state.timeline.expiredBefore(queue.lifetimeUs, nowUs);
  const visibleUntilUs = queue.delayUs > 0 ? nowUs - queue.delayUs : Number.POSITIVE_INFINITY;
  const { due } = state;
  while (run.next <= last && run.count < run.max) {
    const bound = due.size === 0 ? Number.POSITIVE_INFINITY : passCancelled(context, pid, last, expiredBeforeUs);
    if (bound <= run.next || run.next > last || run.skipped >= cancelledSkippedMax) return;
    const view = blocks.open(slot, pid, run.next);
    if (view === undefined) {
      // Records that are in memory are delivered without waiting for more.
      if (run.count === 0) run.missingAt = run.next;
      return;
    }
    if (view.stampUs < expiredBeforeUs) {
      // A replayed range may end inside the append.
      run.next = Math.min(view.firstOffset + view.count, last + 1);
      run.expiredThrough = run.next - 1;
      continue;
    }
    if (view.stampUs > visibleUntilUs) {
      run.heldUntilUs = view.stampUs + queue.delayUs;
      return;
    }
    // The schedule does not know the age of a record that is on disk, or that a new group starts with.
    if (state.isQueenMode && run.count === 0 && !record.revisits && view.stampUs + queue.windowUs > nowUs) {
      run.heldUntilUs = view.stampUs + queue.windowUs;
      return;
    }
    const from = run.next - view.firstOffset;
    const untilDue = Math.min(view.count, Math.min(bound, last + 1) - view.firstOffset);
    let wanted = Math.min(untilDue, from + run.max - run.count);
    if (view.hasLinks) wanted = firstWith(state, view, from, wanted, true);
    if (wanted === from && run.count === 0) {
      run.next = view.firstOffset + firstWith(state, view, from, untilDue, false);
      run.expiredThrough = run.next - 1;
      run.skipped += run.next - view.firstOffset - from;
      continue;
    }
    const to = withinBytes(view, from, wanted, claims, run.count === 0 && claims.runs.length === 0);
    if (to <= from) return;
    if (run.count === 0) run.stampUs = view.stampUs;
    run.pieces.push({ bytes: view.bytes, view: view.view, at: view.at, fromIndex: from, toIndex: to });
    run.count += to - from;
    run.next = view.firstOffset + to;
    run.end = run.next;
    if (to < untilDue) return;
  }
}

/** The first index in [from, to) of a link that is gone, or of a record that is not; else `to`. Gone links are skipped between leases. */
function firstWith(state: BrokerState, view: BlockView, from: number, to: number, gone: boolean): number {
  for (let index = from; index < to; index++) {
    view.select(index);
    if (isGone(state, view) === gone) return index;
  }
  return to;
}

/**
 * Moves `run.next` over cancelled records. Returns the offset of the next record that is cancelled or waits for its
 * time; `run.next` itself when that record waits.
 */
function passCancelled(context: DecisionContext, pid: number, last: number, expiredBeforeUs: number): number {
  const { state, nowUs } = context;
  const { due } = state;
  let from = run.next;
  for (;;) {
    const row = due.next(pid, from);
    if (row < 0) return Number.POSITIVE_INFINITY;
    const offset = due.offsetOf(row);
    if (due.isCancelled(row)) {
      if (offset > run.next) return offset;
      run.next = offset + 1;
      if (run.pieces.length === 0) run.expiredThrough = offset;
      if (++run.skipped >= cancelledSkippedMax || offset >= last) return run.next + 1;
    } else if (due.isWaiting(row, nowUs) && due.stampOf(row) >= expiredBeforeUs) {
      if (offset === run.next) run.heldUntilUs = due.dueUsOf(row);
      return offset;
    }
    from = offset + 1;
  }
}

/** Finds the newest deliverable record at or behind `run.next`, block by block from the end. */
function findNewest(context: DecisionContext, queue: Queue, slot: number, last: number, claims: Claims): void {
  const { blocks, nowUs, state } = context;
  const pid = state.partitions.pid[slot];
  const expiredBeforeUs = state.timeline.expiredBefore(queue.lifetimeUs, nowUs);
  const { due } = state;
  let newest = last;
  if (due.size > 0) {
    passCancelled(context, pid, last, expiredBeforeUs);
    if (run.skipped >= cancelledSkippedMax) return;
    newest = Math.min(last, due.firstWaiting(pid, run.next, nowUs, expiredBeforeUs) - 1);
  }
  const from = run.next;
  for (let at = newest, gone = 0; at >= from; ) {
    if (due.size > 0) {
      at = due.lastKept(pid, from, at);
      if (at < from) return;
    }
    const view = blocks.open(slot, pid, at);
    if (view === undefined) {
      run.missingAt = at;
      return;
    }
    view.select(at - view.firstOffset);
    if (view.stampUs < expiredBeforeUs) {
      // All earlier records are older.
      run.expiredThrough = at;
      run.next = at + 1;
      return;
    }
    if (isGone(state, view)) {
      // Like a cancelled record, a link that is gone supersedes nothing. A search from the front can stop and resume.
      if (--at >= from && ++gone < goneLinksPassedMax) continue;
      run.max = 1;
      collect(context, queue, slot, last, claims);
      return;
    }
    if (view.stampUs + queue.delayUs <= nowUs) {
      run.stampUs = view.stampUs;
      run.pieces.push({
        bytes: view.bytes,
        view: view.view,
        at: view.at,
        fromIndex: at - view.firstOffset,
        toIndex: at - view.firstOffset + 1,
      });
      run.count = 1;
      run.next = at + 1;
      run.end = at + 1;
      return;
    }
    run.heldUntilUs = view.stampUs + queue.delayUs;
    at = view.firstOffset - 1;
  }
}

/** Index up to which records fit into the answer. The first record of an answer always fits. */
function withinBytes(
  view: { sizeOf(index: number): number },
  from: number,
  to: number,
  claims: Claims,
  isFirst: boolean,
): number {
  for (let index = from; index < to; index++) {
    const size = view.sizeOf(index);
    if (size > claims.bytesLeft && !(isFirst && index === from)) return index;
    claims.bytesLeft -= size;
  }
  return to;
}

function leaseUs(command: PopCommand, queue: Queue): number {
  const asked = command.leaseSeconds !== null && command.leaseSeconds > 0 ? command.leaseSeconds : null;
  const byDefault =
    command.target.kind === 'discover' ? limits.leaseSecondsDefault : leaseSeconds(queue, command.backoff);
  const seconds = asked ?? byDefault;
  const us = Math.min(Math.max(1, seconds), limits.leaseSecondsMax) * usPerSecond;
  return queue.leaseMaxUs > 0 ? Math.min(us, queue.leaseMaxUs) : us;
}

/**
 * Takes back a claim whose answer was never sent: removes the lease, and does not count the delivery as an attempt.
 * Rows that have changed since are left alone.
 */
export function handBack(context: DecisionContext, leaseStamp: number): void {
  const { state } = context;
  const { cursors, partitions } = state;
  for (let row = cursors.firstOfLease(leaseStamp); row >= 0; ) {
    const next = cursors.nextOfLease[cursors.claim[row]];
    const subscription = state.subscriptionOf(row);
    if (subscription !== undefined) {
      cursors.read(row, partitions.pid[cursors.slot[row]], record);
      if (record.revisits) enterRevisit(state, record);
      returnRate(state, subscription, record, leaseStamp, context.nowUs);
      context.schedule.rateReturned(subscription, record, leaseStamp);
      record.leaseStamp = 0;
      // No delivery is counted when the message has expired in the meantime.
      record.attemptCount = Math.max(0, record.attemptCount - 1);
      if (record.attemptCount === 0) record.attemptOffset = -1;
      writeCursor(context, record);
    }
    row = next;
  }
}
