/** Pop: chooses ready partitions of a queue, of the queues with some labels, or one by name. claim.ts delivers from each. */

import { limits } from '@lanemq/protocol';
import { declareTaskQueue } from '../jobs/task-queues.ts';
import { ensureFilter, filterRefusal } from '../links/routes.ts';
import { hasLimits } from '../readiness/holds.ts';
import { byPriority, type Labels, queuesWith } from '../readiness/labels.ts';
import { isRateLimited } from '../readiness/rates.ts';
import { taken } from '../readiness/ready-rows.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { Claimer } from './claim.ts';
import { type DecisionContext, findQueue, followsQueen, nameRefusal } from './decision.ts';
import { deletedFilterRefusal } from './deleted-filters.ts';
import { failingQueueRefusal } from './file-dead-letter.ts';
import { decideSeek, type SeekTarget } from './groups.ts';
import { historyRefusal } from './history.ts';
import type { PopOutcome, Refusal } from './outcomes.ts';
import { notePool } from './pools.ts';
import type { PopCommand, PopDecision, PopTarget } from './pop-command.ts';
import { PopResponse } from './pop-response.ts';
import { tooManyRefusal } from './quota.ts';
import { awaitName, forgetName, mayHaveMissed } from './retention.ts';
import { passedOver, register, requestedStart, startOf, subscribe } from './subscribe.ts';

type PartitionTarget = PopTarget & { readonly kind: 'partition' };

const autopilotBatch = 200;
const autopilotPartitionsMax = 8;

export function decidePop(context: DecisionContext, command: PopCommand): PopDecision | Refusal {
  const { target } = command;
  const named = target.kind === 'discover' ? undefined : findQueue(context, target.queue)?.forGroup(command.group);
  const refusal = failingQueueRefusal(context.state, named) ?? prepareGroup(context, command);
  if (refusal !== null) return refusal;
  const pop = new Pop(context, command);
  switch (target.kind) {
    case 'queue':
      return pop.fromQueue(target.queue);
    case 'partition':
      return pop.fromPartition(target);
    case 'discover':
      return pop.byLabels(target);
  }
}

/** Registers the group as a pop of the whole queue would, and delivers nothing. */
export function decideRegistration(context: DecisionContext, command: PopCommand, name: string): Refusal | null {
  const subscription =
    prepareGroup(context, command) ??
    register(context, name, findQueue(context, name)?.forGroup(command.group), command);
  return 'ok' in subscription ? subscription : null;
}

/** Why `decidePop` would refuse the group's filter. */
export function popFilterRefusal(context: DecisionContext, { target, group, where }: PopCommand): Refusal | null {
  return where && target.kind !== 'discover' ? filterRefusal(context, { queue: target.queue, group, where }) : null;
}

/** Checks the names, and creates the hidden queue of a filtered group. */
function prepareGroup(context: DecisionContext, command: PopCommand): Refusal | null {
  const { target, group, where } = command;
  const nameBytes = Math.max(command.groupBytes, target.kind === 'partition' ? target.partitionBytes.length : 0);
  const tooLong = nameRefusal(command.queueBytes, nameBytes, 'consumerGroup');
  if (tooLong !== null || !where || target.kind === 'discover') return tooLong;
  const hidden = ensureFilter(context, { queue: target.queue, group, where }, requestedStart(command).sinceUs);
  if ('ok' in hidden) return hidden;
  if (hidden.subscriptions.length === 0) subscribe(context, hidden, command, true);
  return null;
}

class Pop {
  readonly #context: DecisionContext;
  readonly #command: PopCommand;
  readonly #isAutopilot: boolean;
  /** Most messages in the response. */
  readonly #batch: number;
  readonly #response: PopResponse;
  readonly #claimer: Claimer;

  constructor(context: DecisionContext, command: PopCommand) {
    this.#context = context;
    this.#command = command;
    this.#isAutopilot = command.target.kind === 'queue' && command.autopilot && !command.conflation;
    this.#batch = clamp(
      command.batch ?? (this.#isAutopilot ? autopilotBatch : limits.popBatchDefault),
      limits.popBatchMax,
    );
    this.#response = new PopResponse(this.#batch);
    this.#claimer = new Claimer(context, command, this.#response);
  }

  fromQueue(name: string): PopDecision | Refusal {
    const queue = findQueue(this.#context, name)?.forGroup(this.#command.group);
    const isForTasks = this.#command.confirms ? historyRefusal(queue, 'task workers') : null;
    if (isForTasks !== null) return isForTasks;
    this.#noteExpired(queue);
    const subscription = register(this.#context, name, queue, this.#command);
    if ('ok' in subscription) return subscription;
    // A worker's first pop can come before its heartbeat has reached this shard.
    if (this.#command.confirms && !subscription.queue.isTaskQueue) declareTaskQueue(this.#context, name);
    this.#notePoll(subscription);
    subscription.outrankedBy = null;
    const width = clamp(this.#command.partitions ?? this.#defaultWidth(subscription), limits.popPartitionsMax);
    if (subscription.conflation) this.#response.limitTo(limits.conflatedMessagesMax);
    this.#claimReady(subscription, width, width);
    const outcome = this.#outcome(name, subscription.queue, subscription);
    if (this.#isAutopilot) outcome.autopilot = { partitions: width, batch: this.#batch };
    return this.#decision(outcome, subscription);
  }

  fromPartition(target: PartitionTarget): PopDecision | Refusal {
    const { group, conflation } = this.#command;
    const queue = findQueue(this.#context, target.queue)?.forGroup(group);
    const deleted = deletedFilterRefusal(this.#context, target.queue, queue, group);
    if (deleted !== null) return deleted;
    if (queue === undefined) return this.#decision(this.#outcome(target.queue, null, null), null);
    const known = conflation ? register(this.#context, target.queue, queue, this.#command) : queue.subscription(group);
    if (known !== undefined && 'ok' in known) return known;
    if (known !== undefined) this.#notePoll(known);
    const { partitionHash, partitionBytes: name } = target;
    const slot = this.#context.state.partitions.find(queue.number, partitionHash, name, 0, name.length);
    if (slot >= 0) this.#noteExpired(queue, slot);
    const subscription = slot < 0 ? (known ?? null) : this.#join(queue, known, slot);
    if (subscription !== null && 'ok' in subscription) return subscription;
    if (subscription !== null && slot >= 0) {
      this.#claimPartition(subscription, slot);
      if (!subscription.registered && queue.hasForgettableJobs) this.#ensurePosition(subscription, slot);
    }
    const refusal = subscription && this.#noteName(subscription, target, slot);
    if (refusal !== null) return refusal;
    return this.#decision(this.#outcome(target.queue, queue, subscription), subscription);
  }

  byLabels(labels: Labels): PopDecision | Refusal {
    const context = this.#context;
    const command = this.#command;
    const queues = queuesWith(context.state, context, labels).map((queue) => queue.forGroup(command.group));
    const firstUs = Math.min(command.arrivedUs, command.continuedUs ?? command.arrivedUs);
    const startsNew = requestedStart(command).mode === 'new';
    const polling = startsNew
      ? context.schedule.labelPolls.note(context, command.group, labels, queues, firstUs)
      : null;
    const ready = this.#registerOnAll(labels, queues, polling?.lastUs ?? Number.POSITIVE_INFINITY);
    if ('ok' in ready) return ready;
    this.#claimInTurn(ready);
    const outcome = this.#outcome('', null, null);
    outcome.conflationConflict = false;
    outcome.isRateLimited = queues.some(isRateLimited);
    if (polling !== null) outcome.pollingSinceUs = polling.sinceUs;
    return this.#decision(outcome, null);
  }

  // Subscriptions

  #notePoll(subscription: Subscription): void {
    subscription.lastPopUs = this.#context.nowUs;
    this.#response.passedOver ??= passedOver(subscription, this.#command);
  }

  /** Gives the group a cursor in the partition, and a subscription without a registration if it has none. */
  #join(queue: Queue, known: Subscription | undefined, slot: number): Subscription | Refusal {
    const { state, schedule, tenant, nowUs } = this.#context;
    if (known !== undefined && schedule.rowOf(known, slot) >= 0) return known;
    const added = { groups: known === undefined ? 1 : 0, positions: known?.registered ? 0 : 1 };
    const tooMany = tooManyRefusal(state.tenants, tenant, added);
    if (tooMany !== null) return tooMany;
    const subscription = known ?? subscribe(this.#context, queue, this.#command, false);
    subscription.lastPopUs = nowUs;
    state.addCursor(slot, subscription);
    return subscription;
  }

  /**
   * Returns the subscriptions with ready partitions, or a refusal if quotas allow no registration at all.
   * `unseenFromUs`: all messages of a queue that was created since then are new to the group.
   */
  #registerOnAll(labels: Labels, queues: readonly Queue[], unseenFromUs: number): Subscription[] | Refusal {
    const fromStart: PopCommand = { ...this.#command, subscriptionMode: 'all', subscriptionFrom: null };
    const ready: Subscription[] = [];
    const refusals: Refusal[] = [];
    const start = requestedStart(this.#command);
    for (const queue of queues) {
      this.#noteExpired(queue);
      const command = queue.base.createdAtUs >= unseenFromUs ? fromStart : this.#command;
      const subscription =
        failingQueueRefusal(this.#context.state, queue) ?? register(this.#context, queue.name, queue, command);
      if ('ok' in subscription) {
        refusals.push(subscription);
        this.#response.leftOut ??= { queue: queue.name, why: subscription.message };
        continue;
      }
      notePool(this.#context, subscription, labels, start);
      this.#notePoll(subscription);
      subscription.outrankedBy = null;
      if (this.#context.schedule.readyCount(subscription) > 0) ready.push(subscription);
    }
    return refusals.length > 0 && refusals.length === queues.length ? refusals[0] : ready;
  }

  // The choice of partitions

  #defaultWidth(subscription: Subscription): number {
    if (subscription.conflation) return this.#command.batch ?? limits.popBatchDefault;
    return this.#isAutopilot ? Math.min(autopilotPartitionsMax, this.#context.schedule.readyCount(subscription)) : 1;
  }

  /** True when a hold applies to the whole group. A long poll waits for a limit apart from those that wait for messages. */
  #isHeld(subscription: Subscription, leases: boolean): boolean {
    const hold = this.#context.schedule.holdOn(subscription, leases, this.#context.nowUs);
    if (hold !== null && hold.endedBy !== 'operator') this.#response.isLimited = true;
    return hold !== null;
  }

  /** Claims from the group's line until the response has `runsMax` partitions, or `width` wait for the disk. */
  #claimReady(subscription: Subscription, width: number, runsMax: number): void {
    const { schedule } = this.#context;
    const response = this.#response;
    // Only a limit can come to apply because of this pop.
    const isLimited = hasLimits(subscription);
    for (let isFirst = true; response.hasRoom(runsMax, width); isFirst = false) {
      // A shard with nothing to deliver must not borrow leases from the others.
      const isIdle = subscription.queue.spread > 1 && schedule.readyCount(subscription) === 0;
      if ((isFirst || isLimited) && this.#isHeld(subscription, !this.#command.commitOnDelivery && !isIdle)) return;
      const row = schedule.take(subscription);
      if (row === taken.unfinished) response.unfinished = true;
      if (row < 0) return;
      if (this.#isInResponse(row) || this.#awaitsHigherPriority(subscription, row)) {
        schedule.giveBack(row);
        return;
      }
      this.#claimer.claim(subscription, row);
      if (response.unfinished) return;
    }
  }

  /** The slots of this pop are kept for a more urgent job that is being read from disk. */
  #awaitsHigherPriority({ queue }: Subscription, row: number): boolean {
    const { links } = this.#context.schedule.accounts;
    const loading = queue.hasPriorities ? this.#response.missing.at(0) : undefined;
    return loading !== undefined && links.priorityOf(loading.row) > links.priorityOf(row);
  }

  /** With commit on delivery, a partition is ready again at once. A response has each partition only once. */
  #isInResponse(row: number): boolean {
    if (!this.#command.commitOnDelivery) return false;
    const { cursors, partitions } = this.#context.state;
    return this.#response.runs.some(({ pid }) => pid === partitions.pid[cursors.slot[row]]);
  }

  /** Claims from the queues of the highest priority first. Those of one priority take turns, a partition at a time. */
  #claimInTurn(ready: Subscription[]): void {
    const response = this.#response;
    const width = clamp(this.#command.partitions ?? 1, limits.popPartitionsMax);
    let served: Queue | null = null;
    for (const level of byPriority(ready)) {
      // A subscription that delivers joins the end of its level again.
      for (const subscription of level) {
        const { queue } = subscription;
        if (!response.hasRoom(width, width)) {
          if (served !== null && served.priority > queue.priority) subscription.outrankedBy = served.name;
          continue;
        }
        const runs = response.runs.length;
        this.#claimReady(subscription, width, runs + 1);
        subscription.isOwed = response.hasLeftSuspect;
        if (response.runs.length === runs) continue;
        subscription.turn = ++this.#context.schedule.turns;
        served = queue;
        level.push(subscription);
      }
    }
  }

  #claimPartition(subscription: Subscription, slot: number): void {
    const { state, schedule } = this.#context;
    const response = this.#response;
    const row = schedule.rowOf(subscription, slot);
    schedule.withdrawDeferred(row);
    // The start of a cursor without a position may have moved since the row was last evaluated.
    if (!state.cursors.isPlaced(row)) schedule.evaluate(row);
    if (subscription.conflation) response.limitTo(limits.conflatedMessagesMax);
    // The row is ready again after a claim that only passed messages.
    while (response.hasRoom(1, 1) && !response.unfinished && schedule.isReady(row)) {
      if (!schedule.accounts.admits(subscription, slot)) return;
      if (this.#isHeld(subscription, !this.#command.commitOnDelivery)) return;
      schedule.takeOut(row);
      this.#claimer.claim(subscription, row);
    }
  }

  /**
   * Retention waits for an unregistered group where it has a position. A claim gives it one, but there is no claim in an
   * empty or paused partition.
   */
  #ensurePosition(subscription: Subscription, slot: number): void {
    const { state, schedule } = this.#context;
    const { missing, unfinished } = this.#response;
    const row = schedule.rowOf(subscription, slot);
    if (state.cursors.isPlaced(row) || missing.length > 0 || unfinished) return;
    const { mode, sinceUs } = startOf(this.#context, subscription, this.#command);
    // A position would give it the messages from before that start.
    if (sinceUs > this.#context.nowUs) return;
    const start: SeekTarget = mode === 'all' ? { kind: 'beginning' } : { kind: 'time', stampUs: sinceUs };
    if (decideSeek(this.#context, subscription, slot, start) || schedule.damage.has(row)) return;
    // The start must be looked up on disk. The pop is then decided again.
    missing.push({ row, slot, pid: state.partitions.pid[slot], offset: 0, count: 0, seekUs: sinceUs });
    schedule.setLoading(row);
  }

  /** True for an unregistered group whose start has passed. */
  #popsByName(subscription: Subscription): boolean {
    const context = this.#context;
    if (subscription.registered || followsQueen(context)) return false;
    return startOf(context, subscription, this.#command).sinceUs <= context.nowUs;
  }

  /** Tells an unregistered group what it may have missed in partitions that it pops for the first time. Default: all. */
  #noteExpired(queue: Queue | undefined, only?: number): void {
    if (!queue?.keptFinishedUs) return;
    const subscription = queue.subscription(this.#command.group);
    if (subscription === undefined || !this.#popsByName(subscription)) return;
    const isMissed = (slot: number): boolean => mayHaveMissed(this.#context, subscription, slot);
    const slot = (only === undefined ? queue.slots.subarray(0, queue.slotCount) : Int32Array.of(only)).find(isMissed);
    if (slot === undefined) return;
    this.#response.expiredIn ??= { queue: queue.name, partition: this.#context.state.partitions.nameText(slot) };
  }

  /** Also without retention, which may be turned on before the group's next pop. A pop that has claimed something is never refused. */
  #noteName(subscription: Subscription, { partitionHash }: PartitionTarget, slot: number): Refusal | null {
    const context = this.#context;
    const { state, schedule } = context;
    if (!this.#popsByName(subscription)) return null;
    if (slot < 0 || !state.cursors.isPlaced(schedule.rowOf(subscription, slot)))
      return this.#response.missing.length > 0 ? null : awaitName(context, subscription, partitionHash);
    forgetName(context, subscription, partitionHash);
    return null;
  }

  // The result

  #outcome(name: string, queue: Queue | null, subscription: Subscription | null): OpenOutcome {
    const { group, commitOnDelivery, conflation: wantsConflation } = this.#command;
    const { runs, leaseUs, notes, mayCrashWorker, accountSeparator } = this.#response;
    const conflation = subscription?.conflation ?? false;
    const outcome: OpenOutcome = {
      ok: true,
      queue: name,
      group,
      leaseStamp: runs.length > 0 && !commitOnDelivery ? this.#context.nowUs : 0,
      leaseUs,
      runs,
      conflation,
      isFiltered: queue?.group === group,
      isRateLimited: queue !== null && isRateLimited(queue),
      conflationConflict: wantsConflation && !conflation,
      autopilot: null,
      notes,
    };
    if (mayCrashWorker) outcome.isSuspect = true;
    if (accountSeparator !== '') outcome.accountSeparator = accountSeparator;
    return outcome;
  }

  #decision(outcome: PopOutcome, subscription: Subscription | null): PopDecision {
    const { missing, unfinished, isLimited } = this.#response;
    return { outcome, missing, unfinished, isLimited, subscription };
  }
}

type OpenOutcome = { -readonly [Name in keyof PopOutcome]: PopOutcome[Name] };

function clamp(count: number, max: number): number {
  return Math.min(Math.max(1, count), max);
}
