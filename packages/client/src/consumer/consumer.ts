/**
 * The consumer: one fetcher (fetcher.ts) feeds `concurrency` slots. A slot runs one task at a time (delivery.ts): with
 * `each()` the messages that a pop brought of one partition, otherwise the whole pop.
 *
 * Guarantees, as far as a client can give them:
 * - a message is acked `completed` only after its handler returned, and `failed` with the error's text when it threw;
 *   an ack by the program itself counts instead (batch-acks.ts);
 * - messages of one partition are handled one after the other, also across leases (busy-partitions.ts). After a failed
 *   message, or a lost lease (lease.ts), nothing more of that partition is handled from the same batch;
 * - quick handlers run on while an ack travels; when the broker has confirmed nothing for 500 ms, the next message
 *   waits for the ack;
 * - with `each()`, no partition waits while a slot is free. A consumer that renews its leases fetches about a second of
 *   work per slot, and returns partitions that it has not begun within a second: a handler that hangs holds up only its
 *   own partition;
 * - on a queue with accounts, a partition whose account has its share of the slots (account-slots.ts) leaves a free slot
 *   empty for one pop, which may bring another account's partition. Beside long jobs, nothing is prefetched;
 * - under a rate limit, a message begins soon after its delivery or is returned, so handlers see the rate too;
 * - a stop lets running handlers end, settles their messages, and returns fetched but unhandled ones by `retry`, also
 *   those that a poll under way still brings;
 * - a handler that ends with the error `closed` while the client closes has not failed: its message is returned. The same holds for
 *   every error after the client has told the handler by its signal that it closes;
 * - when the client closes without a handler, the lease is kept: the handler may still be at work. It ends soon, because it was
 *   renewed only for as long as the client waited;
 * - unhandled messages are returned with the mark `unhandled`, so that they are not charged for a delivery;
 * - one poll at a time waits at the broker.
 */

import { accountOf, type WireMessage } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import type { StandardSchema } from '../queues/schema.ts';
import { outsideTrace } from '../tracing.ts';
import { freshContexts } from '../transport/async-context.ts';
import { AccountSlots, type AccountTask } from './account-slots.ts';
import { BusyPartitions } from './busy-partitions.ts';
import { ConsumerVoice } from './consumer-voice.ts';
import { type ConsumerState, Delivery } from './delivery.ts';
import { type Fetched, Fetcher } from './fetcher.ts';
import { HandlerWatch } from './handler-watch.ts';
import type { HandlerContext } from './handling.ts';
import type { LeaseKeeper } from './lease.ts';
import type { Message } from './message.ts';
import type { PopSettings, PopTarget } from './pop.ts';
import { batchMillis, rateLimited } from './pop-sizer.ts';
import { insertByPriority, priorityOf } from './priorities.ts';
import type { ResultSettings } from './results.ts';
import { type PoolMember, type PoolOptions, SlotPool } from './slot-pool.ts';
import { suspectPause } from './suspects.ts';

/** Handles the messages of one pop. */
export type BatchHandler<T> = (messages: readonly Message<T>[], context: HandlerContext) => unknown;

/** Handles one message. */
export type MessageHandler<T> = (message: Message<T>, context: HandlerContext) => unknown;

/** How a consumer runs, apart from how it pops. */
export interface ConsumeSettings {
  readonly concurrency: number;
  readonly limit: number | null;
  readonly idleMillis: number | null;
  readonly each: boolean;
  readonly autoAck: boolean;
  readonly renewLease: boolean;
  readonly renewIntervalMillis: number | null;
  /** Missing: what a handler returns is ignored. */
  readonly results?: ResultSettings;
  readonly abortsOnCancel?: boolean;
}

/** Options of a call of `consume`. */
export interface ConsumeOptions {
  /** Ends the consumer: running handlers end and their messages are settled; unhandled messages are returned. */
  readonly signal?: AbortSignal;
  /**
   * Called for errors that do not end the consumer, with the messages concerned: a handler that threw, a lost lease, an
   * unreachable broker. Default: the logger.
   */
  readonly onTrouble?: (error: unknown, messages: readonly WireMessage[]) => void;
  /** @internal For the task worker. Consumers that are given the same object share their `concurrency`. */
  readonly pool?: PoolOptions | undefined;
  /** @internal For the task worker, whose handler asks `mayStart` of its context. */
  readonly confirmsStarts?: boolean;
  /** @internal For the task worker. */
  readonly keeper?: LeaseKeeper | undefined;
}

/** Callbacks for each handled message, or for each batch without `each()`. */
export interface ConsumeCallbacks<T> {
  onSuccess?: (handled: Message<T> | readonly Message<T>[], result: unknown) => unknown;
  onError?: (handled: Message<T> | readonly Message<T>[], error: unknown) => unknown;
}

/** Everything that defines one consumer. */
export interface ConsumerJob<T> {
  readonly context: ClientContext;
  readonly target: PopTarget;
  readonly pop: PopSettings;
  readonly settings: ConsumeSettings;
  readonly schema: StandardSchema | null;
  readonly handler: BatchHandler<T> | MessageHandler<T>;
  readonly callbacks: ConsumeCallbacks<T>;
  readonly options: ConsumeOptions;
}

/** Time after which a partition gives up its slot, when the fetcher has overestimated the handler's speed. */
const sliceMillis = 2 * batchMillis;
/** How long a partition without a reserved slot may wait for one, before it goes back to the broker for other workers. */
const unreservedMillis = 25;

/**
 * Resolves when the consumer was stopped; rejects when the broker refuses for good (4xx, an answer of unknown shape).
 */
export async function runConsumer<T>(job: ConsumerJob<T>): Promise<void> {
  const { signal } = job.options;
  if (signal?.aborted) return;
  const consumer = outsideTrace(job.context, () => new Consumer(job));
  const stop = () => consumer.stop();
  const late = { hurry: () => consumer.hurry(), leave: () => consumer.leave() };
  const untrack = job.context.track((closesAtMs) => consumer.close(closesAtMs), late);
  signal?.addEventListener('abort', stop, { once: true });
  try {
    await outsideTrace(job.context, () => consumer.run());
  } finally {
    signal?.removeEventListener('abort', stop);
    untrack();
  }
}

/** A delivery from its arrival until its last ack is answered. */
interface Open<T> {
  readonly delivery: Delivery<T>;
  /** Its message may be the one that crashes workers, which would cost every other leased message an attempt. */
  readonly isRedelivery: boolean;
  /** When a delivery under a rate limit arrived; null without one. */
  readonly pacedFromMs: number | null;
  /** Tasks that wait or run. */
  tasks: number;
  returnTimer?: ReturnType<typeof setTimeout>;
}

interface Task<T> extends AccountTask {
  readonly open: Open<T>;
  readonly messages: readonly WireMessage[];
  readonly partitions: Fetched['partitions'];
}

class Consumer<T> implements PoolMember {
  slots: number;
  running = 0;
  readonly #pool: SlotPool;
  readonly #job: ConsumerJob<T>;
  readonly #state: ConsumerState;
  readonly #voice: ConsumerVoice;
  readonly #fetcher: Fetcher<T>;
  readonly #open = new Set<Open<T>>();
  /** Tasks that wait for a slot, oldest first. */
  #ready: Task<T>[] = [];
  readonly #busy = new BusyPartitions<Task<T>>();
  /** One watch per slot, created when the slot is first used. */
  readonly #watches: HandlerWatch[] = [];
  readonly #freeWatches: HandlerWatch[] = [];
  readonly #accounts = new AccountSlots();
  /** Open deliveries that only wait for their acks. */
  #acking = 0;
  #redeliveries = 0;
  #lastMessageAtMs = 0;
  #fault: { readonly error: unknown } | null = null;
  #onEnded = () => {};

  constructor(job: ConsumerJob<T>) {
    const { limit, concurrency } = job.settings;
    const unlimited = Number.POSITIVE_INFINITY;
    this.#job = job;
    const left = Math.floor(limit ?? unlimited);
    this.#state = { isStopped: false, isHurried: false, closesAtMs: unlimited, left, freshContext: freshContexts() };
    const slots = Math.max(1, Math.floor(concurrency));
    this.#pool = SlotPool.of(slots, job.options.pool);
    this.slots = this.#pool.isShared ? 0 : slots;
    this.#voice = new ConsumerVoice(job.context, job.target, job.options.onTrouble);
    this.#fetcher = new Fetcher(job, this.#pool, this.#voice, {
      onFetched: (fetched) => this.#accept(fetched),
      onFatal: this.#fail,
      onPollEnded: () => {
        if (this.#reservedSlots > 0) this.fillSlots();
        this.#pool.schedule(this);
      },
    });
  }

  get committed(): number {
    return this.running + this.#ready.length + this.#fetcher.expected;
  }

  get wanted(): number {
    const mayPop = !this.#state.isStopped && this.#acking <= this.#job.settings.concurrency;
    return mayPop && this.#fetcher.mayHaveBacklog ? Number.POSITIVE_INFINITY : this.committed;
  }

  get isFast(): boolean {
    return this.#fetcher.sizer.prefetch(1) > 0;
  }

  get #freeSlots(): number {
    return this.slots - this.running;
  }

  recheck(): void {
    this.#fetcher.recheck();
  }

  async run(): Promise<void> {
    if (this.#state.left <= 0) return;
    this.#pool.join(this);
    this.#lastMessageAtMs = performance.now();
    await new Promise<void>((resolve) => {
      this.#onEnded = resolve;
      this.advance();
      if (this.#pool.isShared) this.#pool.schedule(this);
    });
    this.#pool.leave(this);
    for (const watch of this.#watches) watch.close();
    if (this.#fault !== null) throw this.#fault.error;
  }

  stop(): void {
    this.#state.isStopped = true;
    for (const poll of this.#fetcher.polls) poll.stop();
    this.#giveBackAll();
    this.#cutPolls();
    this.#pool.schedule(this);
  }

  /** Stops because the client closes, which waits for handlers until `closesAtMs`. */
  close(closesAtMs: number): void {
    this.#state.closesAtMs = closesAtMs;
    this.stop();
  }

  hurry(): void {
    this.#state.isHurried = true;
    for (const { delivery } of this.#open) delivery.lease.hurry();
  }

  leave(): void {
    for (const { messages } of this.#watches) {
      const lease = this.#job.context.leases.find(messages[0]?.leaseId);
      if (lease !== undefined) this.#voice.cutOff(messages, Math.ceil(lease.leftMillis / 1000));
    }
  }

  readonly #fail = (error: unknown): void => {
    this.#fault ??= { error };
    this.stop();
  };

  /**
   * After a stop: ends the polls under way soon after the last messages are settled. Until then each ack may release a
   * partition, and the broker may answer a waiting poll with it at any moment.
   */
  #cutPolls(): void {
    if (!this.#state.isStopped) return;
    for (const poll of this.#fetcher.polls) {
      if (this.#open.size > 0) poll.hold();
      else poll.cutSoon();
    }
  }

  advance(): void {
    const { isStopped, left } = this.#state;
    const { idleMillis, concurrency } = this.#job.settings;
    const { hasLongJobs } = this.#accounts;
    if (hasLongJobs) this.#giveBack(this.#ready.splice(0));
    const isQuiet = this.#open.size === 0 && this.#fetcher.polls.size === 0;
    const isIdle = isQuiet && idleMillis !== null && performance.now() - this.#lastMessageAtMs >= idleMillis;
    if (isStopped) {
      if (isQuiet) this.#onEnded();
    } else if (isIdle || (left <= 0 && this.#open.size === 0)) this.stop();
    else if (this.#reservedSlots > 0 && left <= this.#ready.length) this.fillSlots();
    else if (this.#acking <= concurrency) {
      this.#fetcher.fetch({
        slots: this.slots,
        free: this.#freeSlots - this.#ready.length,
        reserved: this.#reservedSlots,
        allowed: left - this.#ready.length,
        mayPrefetch: this.#redeliveries === 0 && !hasLongJobs && this.#pool.allowsPrefetch,
        timeoutMillis: this.#pollTimeoutMillis(),
      });
    }
  }

  /** Slots that are free although tasks wait, because their accounts have their shares. */
  get #reservedSlots(): number {
    return this.#ready.length > 0 ? this.#freeSlots : 0;
  }

  fillSlots(): void {
    this.#accounts.divide(this.slots, this.#ready);
    while (this.#freeSlots > 0) {
      const task = this.#accounts.take(this.#ready);
      if (task === undefined) return;
      void this.#runSlot(task);
    }
  }

  #pollTimeoutMillis(): number {
    const { timeoutMillis } = this.#job.pop;
    const { idleMillis } = this.#job.settings;
    if (idleMillis === null) return timeoutMillis;
    const leftMillis = Math.ceil(this.#lastMessageAtMs + idleMillis - performance.now());
    // While handlers run the consumer is not idle, and this poll may end before they do.
    return Math.max(1, Math.min(timeoutMillis, this.#open.size > 0 ? idleMillis : leftMillis));
  }

  #accept(fetched: Fetched): void {
    const { each, renewLease } = this.#job.settings;
    const parts = each ? fetched.partitions : [fetched.messages];
    const open: Open<T> = {
      delivery: new Delivery(this.#job, this.#state, this.#voice, fetched),
      isRedelivery: fetched.messages[0].deliveryAttempt > 1,
      pacedFromMs: fetched.isRateLimited ? performance.now() : null,
      tasks: parts.length,
    };
    this.#open.add(open);
    if (open.isRedelivery) this.#redeliveries += 1;
    this.#cutPolls();
    const separator = this.#fetcher.choosesWidth ? fetched.accountSeparator : null;
    const { sizer, choosesBatch } = this.#fetcher;
    const tasks = parts.map((messages) => ({
      open,
      messages,
      partitions: each ? [messages] : fetched.partitions,
      account: separator ? accountOf(messages[0].partition, separator) : null,
      priority: each && choosesBatch ? priorityOf(messages) : 0,
    }));
    sizer.hasPriorities ||= tasks.some(({ priority }) => priority !== 0);
    // The broker has ended the leases of those that wait for the same partitions.
    for (const task of tasks) this.#giveBack(this.#busy.takeBlocked(task));
    this.#enqueue(tasks.filter((task) => this.#busy.admit(task)));
    if (this.#state.isStopped) this.#giveBackAll();
    if (!fetched.isReserved) this.#pool.recheckBefore(this);
    this.#pool.assignSlots([this]);
    this.fillSlots();
    // Without renewals, the end of the lease frees the partitions for other workers.
    if (this.#ready.length === 0 || !(renewLease || fetched.isRateLimited)) return;
    const isReserved = fetched.isReserved && !this.#pool.isStrict;
    const waitMillis = fetched.isRateLimited ? rateLimited.slotMillis : isReserved ? batchMillis : unreservedMillis;
    open.returnTimer = setTimeout(() => this.#returnWaiting(open), waitMillis);
  }

  #enqueue(tasks: Task<T>[]): void {
    if (this.#fetcher.sizer.hasPriorities) insertByPriority(this.#ready, tasks);
    else this.#ready.push(...tasks);
  }

  /** The return timer cannot fire while handlers keep the event loop busy. */
  #returnLate(): void {
    const open = this.#ready[0]?.open;
    if (open?.pacedFromMs == null || performance.now() - open.pacedFromMs <= rateLimited.slotMillis) return;
    this.#returnWaiting(open);
    this.#returnLate();
  }

  #returnWaiting(open: Open<T>): void {
    const waiting = this.#ready.filter((task) => task.open === open);
    if (waiting.length === 0) return;
    this.#ready = this.#ready.filter((task) => task.open !== open);
    this.#fetcher.sizer.reset();
    this.#giveBack(waiting);
  }

  #giveBackAll(): void {
    this.#giveBack([...this.#busy.takeBlocked(), ...this.#ready.splice(0)]);
  }

  #giveBack(tasks: readonly Task<T>[]): void {
    for (const task of tasks) {
      const { open, messages } = task;
      open.delivery.giveBack(messages);
      if (--open.tasks === 0) void this.#finish(open);
      // Nothing would start them: no slot has ended.
      this.#giveBack(this.#busy.release(task));
    }
  }

  /** Occupies a slot for as long as there are tasks. */
  async #runSlot(first: Task<T>): Promise<void> {
    const { sizer, choosesBatch, choosesWidth } = this.#fetcher;
    const watch = this.#freeWatches.pop() ?? this.#newWatch();
    this.running += 1;
    for (let task: Task<T> | undefined = first; task !== undefined; task = this.#accounts.take(this.#ready)) {
      const { open, messages } = task;
      const { delivery } = open;
      if (open.isRedelivery) await suspectPause(messages[0].leaseId);
      try {
        if (this.#job.settings.each) {
          const beganAtMs = performance.now();
          const sliceEndMs = choosesBatch ? beganAtMs + sliceMillis : Number.POSITIVE_INFINITY;
          const untilMs = open.pacedFromMs === null ? sliceEndMs : open.pacedFromMs + rateLimited.burstMillis;
          sizer.handled(await delivery.handleEach(messages, watch, untilMs), performance.now() - beganAtMs);
          if (delivery.isUnconfirmed) await delivery.settler.flushed();
        } else await delivery.handleBatch(messages, watch);
      } catch (error) {
        this.#fail(error);
      }
      const unblocked = this.#busy.release(task);
      if (unblocked.length > 0) {
        this.#enqueue(unblocked);
        this.fillSlots();
      }
      if (--open.tasks === 0) {
        const finished = this.#finish(open);
        const runsAheadOfAcks = choosesBatch && choosesWidth && this.#fetcher.waitsAtBroker && !open.isRedelivery;
        const isOrdered = this.#pool.isStrict || (sizer.hasPriorities && sizer.prefetch(1) === 0);
        // In strict order or by priority, the slot is due to the partition's next message, which only the ack makes ready.
        if (!runsAheadOfAcks || isOrdered) await finished;
      }
      this.#accounts.ended(task);
      this.#returnLate();
      this.#pool.schedule(this);
      if (this.#pool.reclaimsSlotOf(this)) {
        this.slots -= 1;
        break;
      }
    }
    this.running -= 1;
    this.#freeWatches.push(watch);
  }

  #newWatch(): HandlerWatch {
    const watch = new HandlerWatch((messages, seconds) => {
      // The jobs of tasks may run for hours, and have a timeout of their own.
      if (!this.#job.options.confirmsStarts) this.#voice.runsLong(messages, seconds);
    });
    this.#watches.push(watch);
    return watch;
  }

  async #finish(open: Open<T>): Promise<void> {
    clearTimeout(open.returnTimer);
    this.#acking += 1;
    await open.delivery.settler.flushed().catch(this.#fail);
    this.#acking -= 1;
    open.delivery.close();
    this.#open.delete(open);
    if (open.isRedelivery) this.#redeliveries -= 1;
    this.#lastMessageAtMs = performance.now();
    this.#fetcher.released();
    this.#cutPolls();
    this.#pool.schedule(this);
  }
}
