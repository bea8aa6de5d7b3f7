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
 */
import { limits } from '@lanemq/protocol';
import {
  decidePop,
  handBack,
  type PopCommand,
  type PopDecision,
  type PopNotes,
  type PopOutcome,
  type Queue,
  type Refusal,
  smallestBurst,
} from '../../core/mod.ts';
import type { Caller, PopRequest, ReadReply } from '../../engine/mod.ts';
import { backfillWaitMs } from '../links/backfills.ts';
import { isRefusal, type Operation } from '../loop/operations.ts';
import type { Session } from '../loop/session.ts';
import { utf8, utf8Length } from '../loop/text.ts';
import { Waiter } from '../loop/waiters.ts';
import { FetchedFacts } from '../store/store-access.ts';

/** Time before its timeout at which a parked pop stops taking work; at most a quarter of its wait. */
const closingMs = 100;

/** Reads for others that a pop without `wait` awaits, while it finds nothing else. */
const loadsAwaitedMax = 10;

type Phase = 'queued' | 'parked' | 'collecting' | 'loading' | 'answered' | 'sent';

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
  #timed = false;
  #collected = false;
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

  #toCommand(nowUs: number): PopCommand {
    const { target } = this.#request;
    let coreTarget: PopCommand['target'];
    if (target.kind === 'partition') {
      const partitionBytes = utf8(target.partition);
      const { hasher } = this.#session;
      hasher.hash(partitionBytes, 0, partitionBytes.length);
      coreTarget = { ...target, partitionBytes, partitionHash: hasher.low };
    } else coreTarget = target;
    return {
      target: coreTarget,
      group: this.group,
      groupBytes: utf8Length(this.group),
      queueBytes: utf8Length(this.queueName),
      batch: this.#request.batch,
      partitions: this.#request.partitions,
      leaseSeconds: this.#request.leaseSeconds,
      subscriptionMode: this.#request.subscriptionMode,
      subscriptionFrom: this.#request.subscriptionFrom,
      commitOnDelivery: this.#request.commitOnDelivery,
      conflation: this.#request.conflation,
      backoff: this.#request.backoff,
      each: this.#request.each,
      perPartition: this.#request.perPartition,
      autopilot: this.#request.autopilot,
      where: this.#request.where ?? null,
      worker: this.worker,
      arrivedUs: this.labels === null ? Math.min(nowUs, this.#request.continuedUs ?? nowUs) : nowUs,
      continuedUs: this.#request.continuedUs,
    };
  }

  decide(): 'done' | 'needs-load' | 'later' | 'parked' {
    const wasWoken = this.#woken;
    this.#woken = false;
    this.#closing ||= this.#session.placements.hasMoved(this.caller, this.queueName);
    if (wasWoken && (this.#cancelled || this.#closing)) {
      this.#session.parkedPops.passOn(this);
      this.#session.parkedPops.wakeForRoom(this.caller.tenant, this.queueName, this.group);
    }
    if (this.#cancelled) {
      this.#finish();
      return 'parked';
    }
    const { context } = this.#session;
    this.#command ??= this.#toCommand(context.nowUs);
    if (this.#closing) return this.#answerEmpty();
    const waits = this.#request.wait && !(this.labels !== null && context.state.isQueenMode);
    if (waits && !this.#timed) this.#startTimer();
    if (waits && !this.#collected && this.#collects()) return 'parked';
    const decision = decidePop(context, this.#command);
    const isBorrowing = this.facts.awaited !== null;
    if (isRefusal(decision)) {
      if (isBorrowing) return 'needs-load';
      this.#refusal = decision;
      this.#phase = 'answered';
      return 'done';
    }
    if (decision.outcome.notes !== null) this.#note(decision.outcome.notes);
    // This pop left room within the limits of its group: the next one may use it.
    if (!decision.isLimited || (isBorrowing && decision.outcome.runs.length > 0))
      this.#session.parkedPops.wakeForRoom(this.caller.tenant, this.queueName, this.group);
    const queue = decision.subscription?.queue;
    if (queue?.backfill) this.#session.backfills.start();
    const claimed = decision.outcome.runs.length > 0;
    if (decision.missing.length > 0) {
      // Fetched blocks of partitions that another pop has claimed since are useless.
      if (!claimed) this.facts.forgetBlocksBut(new Set(decision.missing.map(({ pid }) => pid)));
      this.#session.loader.loadRows(
        decision.missing,
        claimed ? null : this,
        claimed ? null : this.#reply,
        this.partition === null,
      );
    }
    if (this.wokenFor !== null && (claimed || decision.missing.length > 0)) {
      if (context.schedule.readyCount(this.wokenFor) > 0) this.#session.parkedPops.subscriptionReady(this.wokenFor);
    }
    if (claimed) return this.#answer(decision);
    if (decision.missing.length > 0) {
      this.#phase = 'loading';
      return 'parked';
    }
    if (decision.unfinished) return 'later';
    if (isBorrowing) {
      this.#woken = wasWoken;
      return 'needs-load';
    }
    this.facts.askedLimits = null;
    if (!waits) {
      if (queue?.backfill && this.#awaitsBackfill(queue)) return 'parked';
      // Partitions that are being read from disk will be claimable soon: an empty answer would be premature.
      if (this.#loadsAwaited < loadsAwaitedMax && this.#session.loader.awaitLoads(this)) {
        this.#loadsAwaited++;
        this.#phase = 'loading';
        return 'parked';
      }
      return this.#answer(decision);
    }
    this.#refusal = this.#session.pace.parkRefusal(this.caller.tenant);
    if (this.#refusal !== null) {
      this.#phase = 'answered';
      return 'done';
    }
    this.#phase = 'parked';
    this.waitsSinceUs ||= context.nowUs;
    this.facts.forgetBlocks();
    this.#reply.reserve?.(0);
    this.wokenFor = null;
    if (decision.isLimited && this.labels === null) this.#session.parkedPops.parkForRoom(this);
    else this.#session.parkedPops.park(this);
    return 'parked';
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
    this.#notes = { ...notes, givenUp: [...(this.#notes?.givenUp ?? []), ...notes.givenUp] };
  }

  #answer(decision: PopDecision): 'done' {
    this.#leaseStamp = decision.outcome.leaseStamp;
    this.#phase = 'answered';
    const { schedule, tally, turns } = this.#session;
    if (this.#leaseStamp > 0) schedule.notes.leased(this.#leaseStamp, this.worker);
    turns.addWork(tally.countDelivered(decision.outcome));
    this.#reply.encode(this.#notes === null ? decision.outcome : { ...decision.outcome, notes: this.#notes });
    return 'done';
  }

  #answerEmpty(): 'done' {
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
    });
    return 'done';
  }

  #startTimer(): void {
    this.#timed = true;
    const { timeoutMs } = this.#request;
    const marginMs = Math.min(closingMs, timeoutMs / 4);
    const { scheduler } = this.#session.host;
    this.#cancelTimer = scheduler.after(timeoutMs - marginMs, () => {
      this.#closing = true;
      if (this.#phase === 'parked') this.#session.parkedPops.remove(this);
      this.#cancelTimer = scheduler.after(marginMs, () => this.end());
    });
  }

  /** For `minPopWaitTime`: lets a waiting pop collect messages when its batch is not complete at its arrival. */
  #collects(): boolean {
    this.#collected = true;
    const waitMs = Math.min(collectMs(this.#session, this.#request, this.caller), this.#request.timeoutMs / 2);
    if (waitMs <= 0) return false;
    this.#phase = 'collecting';
    this.#cancelCollecting = this.#session.host.scheduler.after(waitMs, () => {
      if (this.#phase === 'collecting') this.wake();
    });
    return true;
  }

  wake(): void {
    this.#woken = true;
    this.#phase = 'queued';
    this.#session.submit(this);
  }

  end(): void {
    if (this.#phase === 'queued') return;
    if (this.#phase === 'answered' || this.#phase === 'sent' || this.#phase === 'loading') return;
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

/** Returns the claim of a pop whose answer reached nobody. */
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
    handBack(this.#session.context, this.#leaseStamp);
    return 'done';
  }

  release(): void {
    // No client waits for an answer.
  }
}

/** Milliseconds for which a waiting pop collects messages at its arrival; 0 when its batch is complete, or as large as a rate allows. */
function collectMs({ state, schedule }: Session, request: PopRequest, { tenant }: Caller): number {
  if (request.target.kind === 'discover') return 0;
  const queue = state.queues.get(tenant, request.target.queue)?.forGroup(request.group);
  if (queue === undefined || queue.options.minPopWaitTime === 0) return 0;
  const subscription = queue.subscription(request.group);
  const pending = subscription?.pending() ?? queue.retainedRecords;
  const burst = smallestBurst(queue);
  // Partitions in which the group has no position may be missing from its count.
  if (subscription?.isCountExact === false && schedule.readyCount(subscription) >= burst) return 0;
  if (pending >= burst) return 0;
  return subscription && pending >= (request.batch ?? limits.popBatchDefault) ? 0 : queue.options.minPopWaitTime;
}
