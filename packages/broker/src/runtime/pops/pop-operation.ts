/**
 * The life of a pop:
 *
 *   queued ─▶ decided ──claimed something, or does not wait──▶ answered, held until durable ─▶ sent
 *                │  ▲
 *                │  └── woken, blocks loaded, or its collecting time over
 *                ├─▶ parked ──timeout──▶ answered empty
 *                └─▶ loading
 *
 * A pop whose client has gone returns its claim. Shortly before its timeout a parked pop takes no more work: its answer
 * might reach the client too late, with messages under lease.
 *
 * Each decision on a pop with an ID first looks that up, because another copy may have got a lease, or been cancelled, meanwhile.
 */
import { limits } from '@lanemq/protocol';
import {
  assert,
  decideArrival,
  decidePop,
  decideRegistration,
  findQueue,
  handBack,
  isRepeated,
  leaseOfPop,
  type PopCommand,
  type PopDecision,
  type PopNotes,
  type PopOutcome,
  popFilterRefusal,
  type Queue,
  queuesWith,
  type Refusal,
  recordPop,
  recordRepetition,
  repeatPop,
  type Subscription,
  skipRefusal,
  smallestBurst,
} from '../../core/mod.ts';
import type { Caller, PopRequest, ReadReply } from '../../engine/mod.ts';
import { backfillWaitMs } from '../links/backfills.ts';
import { isRefusal, type Operation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Length } from '../loop/text.ts';
import { FetchedFacts } from '../store/store-access.ts';
import { Waiter } from './waiters.ts';

/** Time before its timeout at which a parked pop stops taking work; at most a quarter of its wait. */
const closingMs = 100;

/** Reads for others that a pop without `wait` awaits, while it finds nothing else. */
const loadsAwaitedMax = 10;

type Phase = 'queued' | 'parked' | 'collecting' | 'loading' | 'answered' | 'sent';
type Step = ReturnType<Operation['decide']>;

export class PopOperation extends Waiter implements Operation {
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly group: string;
  readonly queueName: string;
  readonly partition: string | null;
  readonly #session: Session;
  readonly #request: PopRequest;
  readonly #reply: ReadReply<PopOutcome>;
  #command: PopCommand | null = null;
  #phase: Phase = 'queued';
  #cancelled = false;
  /** True when the wait is over, or nearly over, and the pop takes no more work. */
  #closing = false;
  /** True when this pop alone was told that something may be claimable. */
  #woken = false;
  #hasBegunWaiting = false;
  #loadsAwaited = 0;
  #awaitedBackfill = false;
  #cancelTimer: (() => void) | null = null;
  #cancelCollecting: (() => void) | null = null;
  #leaseStamp = 0;
  #refusal: Refusal | null = null;
  /** Notes of all decisions on this pop: some gave up messages and then found none to deliver. */
  #notes: PopNotes | null = null;

  constructor(session: Session, request: PopRequest, reply: ReadReply<PopOutcome>) {
    super();
    this.#session = session;
    this.#request = request;
    this.#reply = reply;
    this.caller = reply.caller;
    this.group = request.group;
    this.worker = request.worker ?? null;
    this.id = request.id;
    this.isOfTaskWorker = request.confirms === true;
    this.queueName = request.target.kind === 'discover' ? '' : request.target.queue;
    this.partition = request.target.kind === 'partition' ? request.target.partition : null;
    this.labels = request.target.kind === 'discover' ? request.target : null;
  }

  /** The client is gone, or no longer wants an answer. */
  cancel(): void {
    if (this.#cancelled || this.#phase === 'sent') return;
    this.#cancelled = true;
    if (this.#phase === 'parked') this.#session.parkedPops.remove(this);
    if (this.#phase === 'parked' || this.#phase === 'collecting') this.#finish();
  }

  #finish(): void {
    this.#phase = 'sent';
    this.#cancelTimer?.();
    this.#cancelCollecting?.();
  }

  decide(): Step {
    const { placements } = this.#session;
    const wasWoken = this.#woken;
    this.#woken = false;
    this.#closing ||= placements.hasMoved(this.caller, this.queueName);
    if (this.#request.needsGroup && this.#subscription === undefined) this.#closing = true;
    const earlier = this.id === undefined ? 0 : leaseOfPop(this.#session.context, this.id);
    if (earlier === 'over') this.#closing = true;
    if (wasWoken && (this.#cancelled || this.#closing)) this.#passOnWakeUp();
    if (this.#cancelled) {
      this.#finish();
      return 'parked';
    }
    if (this.#closing || earlier === 'over') return this.#answerEmpty();
    const repeated = earlier > 0 ? this.#repeat(earlier) : null;
    if (repeated !== null) {
      if (wasWoken) this.#passOnWakeUp();
      return repeated;
    }
    if (this.#request.repeatsOnly) return this.#answerEmpty();
    if (this.#command === null) {
      const command = commandOf(this.#session, this.#request, this.queueName);
      const refusal = this.#arrive(command);
      if (refusal !== null) return this.#isBorrowing ? 'needs-load' : this.#refuse(refusal);
      if (this.#request.isTrial) return this.#answerEmpty(this.#pollingSinceUs(command));
      this.#command = command;
    }
    if (this.#waits && !this.#hasBegunWaiting && this.#beginWaiting()) return 'parked';
    const decision = this.#decideShare(this.#command);
    if (isRefusal(decision)) return this.#isBorrowing ? 'needs-load' : this.#refuse(decision);
    this.#followUp(decision);
    if (this.#request.confirms && decision.outcome.runs.length > 0) this.#session.turns.startWindow.open();
    return decision.outcome.runs.length > 0 ? this.#answer(decision) : this.#withoutMessages(decision, wasWoken);
  }

  /** Responds with the lease of an earlier copy, which this one never hands back. Null: that lease has ended. */
  #repeat(leaseStamp: number): Step | null {
    const { context, idempotency, turns } = this.#session;
    const { commitOnDelivery, confirms, isTrial, anyOf } = this.#request;
    if (commitOnDelivery || isTrial) return null;
    const command = this.#command ?? commandOf(this.#session, this.#request, this.queueName);
    const outcome = repeatPop(context, command, leaseStamp, anyOf);
    if (outcome === null || outcome === 'needs-load') return outcome;
    idempotency.trim();
    recordRepetition(context, leaseStamp);
    if (confirms) turns.startWindow.open();
    this.#phase = 'answered';
    this.#reply.encode(outcome);
    return 'done';
  }

  /** Settles where the group starts, on all queues of the pop. */
  #arrive(command: PopCommand): Refusal | null {
    const { context } = this.#session;
    const { isTrial, registersOn = [] } = this.#request;
    if (isTrial) return skipRefusal(context, command) ?? popFilterRefusal(context, command);
    this.#noteMissingQueue(command);
    const onQueue = (queue: string): PopCommand => ({
      ...command,
      target: { kind: 'queue', queue },
      queueBytes: utf8Length(queue),
    });
    for (const queue of registersOn) {
      const skipped = skipRefusal(context, onQueue(queue));
      if (skipped !== null) return skipped;
    }
    return decideArrival(context, command) ?? this.#registerOnOthers(registersOn, onQueue);
  }

  /** For the trial of a pop by labels. The other shards may not have seen the group's earlier pops. */
  #pollingSinceUs({ group, continuedUs }: PopCommand): number | undefined {
    const { context, schedule } = this.#session;
    return (this.labels && schedule.labelPolls.peek(context, group, this.labels)?.sinceUs) ?? continuedUs;
  }

  /** A consumer of a misspelt queue would wait in silence. A pop by labels says so only when it begins to poll them. */
  #noteMissingQueue({ target, group, continuedUs }: PopCommand): void {
    const { context, state, schedule } = this.#session;
    if (!this.#request.tellsMissingQueue || state.tenants.isGuest(context.tenant)) return;
    const isMissing =
      target.kind === 'discover'
        ? continuedUs === undefined &&
          schedule.labelPolls.peek(context, group, target) === undefined &&
          queuesWith(state, context, target).length === 0
        : findQueue(context, target.queue) === undefined;
    if (!isMissing) return;
    const missing =
      target.kind === 'discover'
        ? `a queue labelled ${target.namespace ?? '*'}.${target.task ?? '*'}`
        : `queue ${target.queue}`;
    this.#note({ givenUp: [], passedOver: null, leftOut: null, missing });
  }

  #registerOnOthers(queues: readonly string[], onQueue: (queue: string) => PopCommand): Refusal | null {
    for (const queue of queues) {
      const refusal = decideRegistration(this.#session.context, onQueue(queue), queue);
      // The queue's own pop waits for a share of a limit that other shards hold.
      if (refusal !== null && !this.#isBorrowing) return refusal;
    }
    return null;
  }

  /** The group, if this is a task worker's long poll for a whole queue. */
  get #sharedGroup(): Subscription | undefined {
    const { confirms, wait, target } = this.#request;
    return confirms && wait && target.kind === 'queue' ? this.#subscription : undefined;
  }

  get #subscription(): Subscription | undefined {
    const { caller, queueName, group } = this;
    return this.#session.state.queues.get(caller.tenant, queueName)?.forGroup(group).subscription(group);
  }

  /** Leaves the shares of other idle workers. */
  #decideShare(command: PopCommand): PopDecision | Refusal {
    const { context, schedule, parkedPops } = this.#session;
    const group = this.#sharedGroup;
    if (group === undefined) return decidePop(context, command);
    const { nowUs } = context;
    const counts = { ready: schedule.readyCount(group), parked: parkedPops.countOf(group.queue, this.group), nowUs };
    const { taken, share } = parkedPops.bursts.arrive(group, this.worker, counts);
    const asked = command.partitions ?? 1;
    const decision = decidePop(context, share < asked ? Object.assign({}, command, { partitions: share }) : command);
    const claimed = isRefusal(decision) ? 0 : decision.outcome.runs.length;
    if (claimed === 0 || claimed >= asked) return decision;
    if (taken < asked) parkedPops.bursts.expect(group, this.worker, taken + claimed, nowUs);
    if (schedule.readyCount(group) > 0) parkedPops.subscriptionReady(group);
    return decision;
  }

  /** Queen MQ answers a pop by labels at once. */
  get #waits(): boolean {
    return this.#request.wait && !(this.labels !== null && this.#session.state.isQueenMode);
  }

  /** The decision has asked other shards for a share of a limit, and is made again when they have responded. */
  get #isBorrowing(): boolean {
    return this.facts.awaited !== null;
  }

  // Before the decision

  /** This pop will take nothing, so another must get its wake-up. */
  #passOnWakeUp(): void {
    this.#session.parkedPops.passOn(this);
    this.#wakeForRoom();
  }

  #wakeForRoom(): void {
    this.#session.parkedPops.wakeForRoom(this.caller.tenant, this.queueName, this.group);
  }

  /** Starts the timeout. True: queued → collecting, because `minPopWaitTime` lets an incomplete batch fill up first. */
  #beginWaiting(): boolean {
    const { scheduler } = this.#session.host;
    const { timeoutMs } = this.#request;
    const marginMs = Math.min(closingMs, timeoutMs / 4);
    this.#hasBegunWaiting = true;
    this.#cancelTimer = scheduler.after(timeoutMs - marginMs, () => {
      this.#closing = true;
      if (this.#phase === 'parked') this.#session.parkedPops.remove(this);
      this.#cancelTimer = scheduler.after(marginMs, () => this.end());
    });
    const waitMs = Math.min(collectMs(this.#session, this.#request, this.caller), timeoutMs / 2);
    if (waitMs <= 0) return false;
    this.#phase = 'collecting';
    this.#cancelCollecting = scheduler.after(waitMs, () => {
      if (this.#phase === 'collecting') this.wake();
    });
    return true;
  }

  // After the decision

  /** Starts the reads that the decision asks for, and wakes the pops that can use what it has left. */
  #followUp({ outcome, missing, isLimited, subscription }: PopDecision): void {
    const { backfills, parkedPops, schedule } = this.#session;
    const hasClaimed = outcome.runs.length > 0;
    if (outcome.notes !== null) this.#note(outcome.notes);
    if (!isLimited || (this.#isBorrowing && hasClaimed)) this.#wakeForRoom();
    if (subscription?.queue.backfill) backfills.start();
    if (missing.length > 0) this.#load(missing, hasClaimed);
    // A pop by labels may have taken from another queue than the one for which it was woken.
    const { wokenFor } = this;
    if (wokenFor === null || (!hasClaimed && missing.length === 0)) return;
    if (schedule.readyCount(wokenFor) > 0) parkedPops.subscriptionReady(wokenFor);
  }

  /** A pop that has messages does not wait for the blocks. They are read for the next one. */
  #load(missing: PopDecision['missing'], hasClaimed: boolean): void {
    // Fetched blocks of partitions that another pop has claimed since are useless.
    if (!hasClaimed) this.facts.forgetBlocksBut(new Set(missing.map(({ pid }) => pid)));
    const { loader } = this.#session;
    loader.loadRows(missing, hasClaimed ? null : this, hasClaimed ? null : this.#reply, this.partition === null);
  }

  #withoutMessages(decision: PopDecision, wasWoken: boolean): Step {
    if (decision.missing.length > 0) {
      this.#phase = 'loading';
      return 'parked';
    }
    if (decision.unfinished) return 'later';
    if (this.#isBorrowing) {
      this.#woken = wasWoken;
      return 'needs-load';
    }
    this.facts.askedLimits = null;
    if (this.#waits) return this.#park(decision);
    const queue = decision.subscription?.queue;
    return (queue?.backfill && this.#awaitsBackfill(queue)) || this.#awaitsLoads() ? 'parked' : this.#answer(decision);
  }

  /** decided → parked, unless the tenant has too many waiting requests */
  #park({ isLimited }: PopDecision): Step {
    const { context, pace, parkedPops } = this.#session;
    const refusal = pace.parkRefusal(this.caller.tenant);
    if (refusal !== null) return this.#refuse(refusal);
    assert(this.#hasBegunWaiting, 'a parked pop has a timeout');
    this.#phase = 'parked';
    this.waitsSinceUs ||= context.nowUs;
    this.facts.forgetBlocks();
    this.#reply.reserve?.(0);
    this.wokenFor = null;
    if (isLimited && this.labels === null) parkedPops.parkForRoom(this);
    else parkedPops.park(this);
    return 'parked';
  }

  /** Partitions that are being read from disk will be claimable soon, so an empty response would be premature. */
  #awaitsLoads(): boolean {
    if (this.#loadsAwaited >= loadsAwaitedMax || !this.#session.loader.awaitLoads(this)) return false;
    this.#loadsAwaited++;
    this.#phase = 'loading';
    return true;
  }

  /** An empty response would suggest that nothing retained matches. */
  #awaitsBackfill(queue: Queue): boolean {
    if (this.#awaitedBackfill) return false;
    this.#awaitedBackfill = true;
    this.#phase = 'loading';
    // A pop of a spread queue asks its shards in turn.
    const waitMs = Math.min(backfillWaitMs, this.#request.timeoutMs) / (1 + queue.spread);
    return this.#session.backfills.wait(queue, () => this.#session.submit(this), waitMs);
  }

  #note(notes: PopNotes): void {
    for (const message of notes.givenUp) this.#session.givenUpLog.tell(message);
    const expiredIn = this.#notes?.expiredIn;
    this.#notes = {
      ...(expiredIn && { expiredIn }),
      ...notes,
      givenUp: [...(this.#notes?.givenUp ?? []), ...notes.givenUp],
    };
  }

  // The response

  #refuse(refusal: Refusal): 'done' {
    this.#refusal = refusal;
    this.#phase = 'answered';
    return 'done';
  }

  #answer(decision: PopDecision): 'done' {
    assert(this.#leaseStamp === 0, 'a pop takes one lease');
    this.#leaseStamp = decision.outcome.leaseStamp;
    this.#phase = 'answered';
    const { context, idempotency, parkedPops, schedule, tally, turns } = this.#session;
    if (this.#leaseStamp > 0) schedule.notes.leased(this.#leaseStamp, this.worker);
    turns.addWork(tally.countDelivered(decision.outcome));
    this.#reply.encode(this.#notes === null ? decision.outcome : { ...decision.outcome, notes: this.#notes });
    if (this.#leaseStamp > 0 && this.id !== undefined) {
      idempotency.trim();
      recordPop(context, this.id);
      parkedPops.wakeCopies(this.caller.tenant, this.id);
    }
    return 'done';
  }

  #answerEmpty(pollingSinceUs?: number): 'done' {
    this.#phase = 'answered';
    const queue = this.#session.state.queues.get(this.caller.tenant, this.queueName)?.forGroup(this.group);
    const conflation = queue?.subscription(this.group)?.conflation ?? false;
    this.#reply.encode({
      ok: true,
      queue: this.queueName,
      group: this.group,
      leaseStamp: 0,
      leaseUs: 0,
      runs: [],
      conflation,
      isFiltered: queue?.group === this.group || Boolean(this.#request.where),
      conflationConflict: this.#request.conflation && !conflation,
      autopilot: null,
      notes: this.#notes,
      ...(pollingSinceUs !== undefined && { pollingSinceUs }),
    });
    return 'done';
  }

  // Events from outside

  wake(): void {
    const { context, parkedPops } = this.#session;
    const group = this.#closing ? undefined : this.#sharedGroup;
    if (group !== undefined) parkedPops.bursts.expect(group, this.worker, 0, context.nowUs);
    this.#woken = true;
    this.#phase = 'queued';
    this.#session.submit(this);
  }

  end(): void {
    if (this.#phase !== 'parked' && this.#phase !== 'collecting') return;
    if (this.#phase === 'parked') this.#session.parkedPops.remove(this);
    this.#closing = true;
    this.wake();
  }

  release(failure: Refusal | null): void {
    if (this.#phase === 'sent') return;
    this.#finish();
    const outcome = failure ?? this.#refusal;
    if (!this.#cancelled) this.#reply.send(outcome);
    else if (outcome === null && this.#leaseStamp > 0) {
      this.#session.submit(new HandBackOperation(this.#session, this.caller, this.#leaseStamp));
    }
  }
}

/** Returns the claim of a pop whose answer reached nobody, unless another copy of the pop has got it since. */
export class HandBackOperation implements Operation {
  /** Who got the messages: his next pop has to be decided later. */
  readonly caller: Caller;
  readonly facts = new FetchedFacts();
  readonly #session: Session;
  readonly #leaseStamp: number;

  constructor(session: Session, caller: Caller, leaseStamp: number) {
    this.#session = session;
    // A lease stays in its shard, so the fence does not apply.
    this.caller = { tenant: caller.tenant };
    this.#leaseStamp = leaseStamp;
  }

  decide(): 'done' {
    const { context } = this.#session;
    if (!isRepeated(context, this.#leaseStamp)) handBack(context, this.#leaseStamp);
    return 'done';
  }

  release(): void {
    // No client waits for an answer.
  }
}

function commandOf({ context, hasher }: Session, request: PopRequest, queueName: string): PopCommand {
  const { nowUs } = context;
  const { group, continuedUs } = request;
  return {
    target: targetOf(request, hasher),
    group,
    groupBytes: utf8Length(group),
    queueBytes: utf8Length(queueName),
    batch: request.batch,
    partitions: request.partitions,
    leaseSeconds: request.leaseSeconds,
    subscriptionMode: request.subscriptionMode,
    subscriptionFrom: request.subscriptionFrom,
    namesStart: request.namesStart,
    refusesSkips: request.refusesSkips,
    commitOnDelivery: request.commitOnDelivery,
    conflation: request.conflation,
    backoff: request.backoff,
    each: request.each,
    perPartition: request.perPartition,
    confirms: request.confirms,
    autopilot: request.autopilot,
    where: request.where ?? null,
    worker: request.worker ?? null,
    arrivedUs: request.target.kind === 'discover' ? nowUs : Math.min(nowUs, continuedUs ?? nowUs),
    continuedUs,
  };
}

function targetOf({ target }: PopRequest, hasher: Session['hasher']): PopCommand['target'] {
  if (target.kind !== 'partition') return target;
  const partitionBytes = utf8(target.partition);
  hasher.hash(partitionBytes, 0, partitionBytes.length);
  return { ...target, partitionBytes, partitionHash: hasher.low };
}

/** Milliseconds for which a waiting pop collects messages at its arrival; 0 when its batch is complete, or as large as a rate allows. */
function collectMs({ state, schedule }: Session, request: PopRequest, { tenant }: Caller): number {
  if (request.target.kind === 'discover') return 0;
  const queue = state.queues.get(tenant, request.target.queue)?.forGroup(request.group);
  if (queue === undefined || queue.popWaitMs === 0) return 0;
  const subscription = queue.subscription(request.group);
  const pending = subscription?.pending() ?? queue.retainedRecords;
  const burst = smallestBurst(queue);
  // Partitions in which the group has no position may be missing from its count.
  if (subscription?.isCountExact === false && schedule.readyCount(subscription) >= burst) return 0;
  if (pending >= burst) return 0;
  return subscription && pending >= (request.batch ?? limits.popBatchDefault) ? 0 : queue.popWaitMs;
}
