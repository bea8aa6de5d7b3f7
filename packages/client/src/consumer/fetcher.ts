/**
 * Fetches for all slots of a consumer. One poll, the main one, waits at the broker while a slot is free. Each full
 * response allows two further pops that do not wait, so the number of pops in flight grows with the backlog.
 *
 * In a shared pool (slot-pool.ts), a poll that waits cannot reserve slots, or empty queues would hold them all. So the main
 * poll is sent only to a queue that was found empty. Quiet queues share theirs (shared-polls.ts).
 */
import type { WireMessage } from '@lanemq/protocol';
import { isLaneError, LaneError } from '../errors.ts';
import { pause } from '../transport/transport.ts';
import type { ConsumerJob } from './consumer.ts';
import type { ConsumerVoice } from './consumer-voice.ts';
import { type AutopilotChoice, type PopAnswer, type PopSettings, type PopTarget, popMessages } from './pop.ts';
import { PopSizer } from './pop-sizer.ts';
import { PopStop } from './pop-stop.ts';
import type { SlotPool } from './slot-pool.ts';

/** The messages of one pop, and the facts of their lease. */
export interface Fetched {
  readonly messages: readonly WireMessage[];
  /** The same messages, grouped by partition. */
  readonly partitions: readonly (readonly WireMessage[])[];
  /** The lease began then or later. */
  readonly askedAtMs: number;
  readonly leaseMillis: number | null;
  readonly isRateLimited: boolean;
  readonly accountSeparator: string | null;
  /** False if the consumer may have no slot for them. */
  readonly isReserved: boolean;
}

type Popped = Omit<Fetched, 'isReserved'> & Pick<PopAnswer, 'take'> & { readonly asked: PopSettings };

/** What a consumer can take, in tasks: a task is a partition with `each()`, else a whole pop. */
export interface Demand {
  readonly slots: number;
  /** Free slots, less the tasks that wait for one. */
  readonly free: number;
  /** Free slots that wait for the next response, in case it brings partitions of other accounts. */
  readonly reserved: number;
  /** Tasks that `limit` leaves room for. */
  readonly allowed: number;
  readonly mayPrefetch: boolean;
  readonly timeoutMillis: number;
}

export interface FetcherEvents {
  readonly onFetched: (fetched: Fetched) => void;
  readonly onFatal: (error: unknown) => void;
  readonly onPollEnded: () => void;
}

const emptyPollPauseMillis = 100;
const emptyPollPauseMillisMax = 1000;
const unreachablePauseMillis = 1000;

export class Fetcher<T> {
  readonly sizer = new PopSizer();
  /** Polls under way, each with its own signals: one signal for all would collect a listener per poll. */
  readonly polls = new Set<PopStop>();
  /** Whether the fetcher chooses the number of messages, and of partitions, of a pop. */
  readonly choosesBatch: boolean;
  readonly choosesWidth: boolean;
  /** False: polls return at once. Those by namespace or task do so in `--compat queen`. */
  waitsAtBroker: boolean;
  readonly #job: ConsumerJob<T>;
  readonly #voice: ConsumerVoice;
  readonly #events: FetcherEvents;
  readonly #pool: SlotPool;
  /** Null: the broker chooses. Partitions in one call of a batch handler would wait for each other beside free slots. */
  readonly #width: number | null;
  #hasMainPoll = false;
  /** Polls under way beside the main one. They never wait at the broker. */
  #promptPolls = 0;
  /** Pops that may start beside the main poll. */
  #credits = 0;
  /** Tasks expected from the polls under way. */
  expected = 0;
  #lastTasks = 1;
  /** Whether the last response with messages said so. */
  #isRateLimited = false;
  /** False from a delivery or a failure until a long poll has been empty. */
  #isQuiet: boolean;
  #emptyPauseMillis = emptyPollPauseMillis;
  /**
   * Name of an earlier poll. Polls of one partition register no group, nor do those by labels that match no queue: without
   * this name, each poll would count as the first of a new group, and messages pushed between two polls would be skipped.
   */
  #emptyPoll = '0';
  /** The first such poll does not wait: only its response has a name, and a broker that crashes sends none. */
  #needsName: boolean;

  constructor(job: ConsumerJob<T>, pool: SlotPool, voice: ConsumerVoice, events: FetcherEvents) {
    const { pop, settings, target } = job;
    this.#job = job;
    this.#needsName = !registers(target) && target.group !== null && pop.subscriptionMode !== 'all';
    this.#voice = voice;
    this.#events = events;
    const isAdaptive = pop.autopilot && settings.each && settings.renewLease;
    this.choosesBatch = isAdaptive && pop.batch === 0;
    this.choosesWidth = isAdaptive && pop.partitions === null && target.partition === null;
    const hasBatchSlots = !settings.each && settings.concurrency > 1 && job.context.conventions.isOutspoken;
    this.#width = pop.partitions ?? (hasBatchSlots ? 1 : null);
    this.waitsAtBroker = pop.wait;
    this.#pool = pool;
    this.#isQuiet = !pool.isStrict;
    if (this.#pool.isShared) this.#credits = 1;
  }

  /** True until a response has shown that the queue has nothing more to deliver. */
  get mayHaveBacklog(): boolean {
    return this.#credits > 0 || this.#promptPolls > 0;
  }

  /** Acks have released partitions, which only a poll that waits at the broker would notice. */
  released(): void {
    if (!this.waitsAtBroker) this.#credits ||= 1;
  }

  /** Allows a pop beside the main poll, unless the last one has not responded in time. */
  recheck(): void {
    if (this.polls.size <= 1) this.#credits ||= 1;
  }

  /** Starts the pops that the demand calls for. */
  fetch({ slots, free, reserved, allowed, mayPrefetch, timeoutMillis }: Demand): void {
    const { pop, settings, target } = this.#job;
    const isPaced = this.#isRateLimited && settings.each;
    const narrows = this.choosesWidth || (isPaced && target.partition === null);
    // An explicit batch size also bounds what the application wants leased at a time.
    const prefetches = mayPrefetch && this.choosesWidth && this.choosesBatch;
    const prefetch = prefetches ? this.sizer.prefetch(slots, isPaced) : 0;
    if (this.#pool.isShared && !this.#hasMainPoll && !this.mayHaveBacklog) {
      void this.#poll(this.#settingsOf(isPaced ? 1 : this.#pool.pollWidth, true, timeoutMillis), true, 0);
    }
    // At most one pop per slot: a consumer with one slot then never holds two redelivered messages.
    while ((this.#pool.isShared ? this.#promptPolls : this.polls.size) < Math.floor(settings.concurrency)) {
      let room = Math.min(free + prefetch, allowed) - this.expected;
      // Reserved slots need a response at once, even an empty one.
      const isUrgent = reserved > 0 && this.#promptPolls === 0;
      const isMain = !this.#pool.isShared && !this.#hasMainPoll && free > 0 && !isUrgent;
      if (isUrgent) room = Math.max(room, Math.min(reserved, allowed));
      else if (room <= 0 || (!isMain && this.#credits === 0)) return;
      // While the slots have work, wait until a wide pop is possible.
      else if (free <= this.expected && room < Math.min(this.sizer.width, prefetch / 2)) return;
      const width = narrows ? Math.min(room, pop.partitions ?? this.sizer.width) : null;
      void this.#poll(this.#settingsOf(width, isMain, timeoutMillis), isMain, width ?? this.#lastTasks);
    }
  }

  #settingsOf(width: number | null, isMain: boolean, timeoutMillis: number): PopSettings {
    const { pop, settings, options } = this.#job;
    const isPaced = this.#isRateLimited && settings.each;
    const perPartition = this.sizer.hasPriorities ? this.sizer.ranked : isPaced ? this.sizer.burst : null;
    return {
      ...pop,
      batch: this.choosesBatch ? Math.max(width ?? 1, this.sizer.batch) : pop.batch,
      partitions: width ?? this.#width,
      wait: isMain && pop.wait && !this.#needsName,
      timeoutMillis,
      confirms: options.confirmsStarts === true,
      keeper: options.keeper,
      sharesRetries: settings.each,
      perPartition: options.pool?.strictOrder ? 1 : perPartition,
    };
  }

  async #poll(asked: PopSettings, isMain: boolean, tasks: number): Promise<void> {
    const poll = new PopStop(asked.wait);
    this.polls.add(poll);
    this.expected += tasks;
    this.#credits = Math.max(0, this.#credits - 1);
    if (isMain) this.#hasMainPoll = true;
    else this.#promptPolls += 1;
    let isCounted = true;
    const uncount = (): void => {
      if (!isCounted) return;
      isCounted = false;
      if (isMain) this.#hasMainPoll = false;
      else this.#promptPolls -= 1;
      this.expected -= tasks;
    };
    const expire = (): void => {
      uncount();
      this.#credits = 0;
      this.#events.onPollEnded();
    };
    const timer = this.#pool.isShared && !isMain ? setTimeout(expire, this.#pool.reservationMillis) : undefined;
    try {
      const popped = await this.#pop(asked, isMain, poll);
      if (popped !== null && popped.take?.() !== false) {
        const fetched = { ...popped, isReserved: isCounted && tasks > 0 };
        uncount();
        this.#learn(popped.asked, fetched);
        this.#events.onFetched(fetched);
      }
    } catch (error) {
      if (!isLaneError(error, 'aborted')) this.#events.onFatal(error);
    }
    if (timer !== undefined) clearTimeout(timer);
    uncount();
    poll.hold();
    this.polls.delete(poll);
    this.#events.onPollEnded();
  }

  /** Null when the queue had no messages or the broker was unreachable. */
  async #pop(asked: PopSettings, isMain: boolean, poll: PopStop): Promise<Popped | null> {
    const { context, target } = this.#job;
    const askedAtMs = performance.now();
    try {
      const settings = registers(target) ? asked : { ...asked, continues: this.#emptyPoll };
      const shares =
        asked.wait && this.#pool.isShared && this.#isQuiet && !context.transport.shards.isSpread(target.queue);
      const shared = shares ? await this.#pool.polls.pop(this.#job, settings, poll) : null;
      // While jobs run in strict order, a queue must not be without a poll until the next shared one is sent.
      if (shared === 'failed' || (shared === 'ended' && this.#pool.isStrict)) this.#isQuiet = false;
      if (typeof shared === 'string') return null;
      const answer = shared?.answer ?? (await popMessages(context, target, settings, poll, true));
      const { messages, autopilot, leaseMillis, name, isRateLimited = false, accountSeparator = null } = answer;
      this.#emptyPoll = name ?? this.#emptyPoll;
      this.#needsName = false;
      this.#isQuiet = messages.length === 0 && (this.#isQuiet || asked.wait);
      this.#voice.answered();
      if (!asked.wait) this.#pool.roundTripMillis = performance.now() - askedAtMs;
      const wasPrompt = performance.now() - askedAtMs < emptyPollPauseMillis;
      if (asked.wait && target.queue === '' && (messages.length === 0 || !wasPrompt)) this.waitsAtBroker = !wasPrompt;
      if (messages.length > 0) {
        return {
          asked: shared?.asked ?? asked,
          messages,
          partitions: byPartition(messages),
          askedAtMs: Math.min(askedAtMs + (answer.waitedMillis ?? 0), performance.now()),
          leaseMillis,
          isRateLimited,
          accountSeparator,
          take: answer.take,
        };
      }
      this.#credits = 0;
      const skippedWait = this.#job.pop.wait && !asked.wait;
      if (isMain && wasPrompt && !skippedWait) await this.#pauseAfterEmptyPoll(autopilot, poll.signal);
    } catch (error) {
      if (!(error instanceof LaneError) || !error.retriable) throw error;
      this.#credits = 0;
      this.#voice.unanswered(error);
      await pause(unreachablePauseMillis, poll.signal);
    }
    return null;
  }

  #learn(asked: PopSettings, { messages, partitions, isRateLimited }: Fetched): void {
    const { settings, target } = this.#job;
    this.#isRateLimited = isRateLimited;
    const width = asked.partitions ?? 1;
    const isFull = partitions.length >= width || messages.length >= asked.batch;
    if (this.choosesWidth && isFull) this.sizer.filled(partitions.length, width);
    // A redelivered message may come alone, whatever the backlog.
    const mayHaveMore = target.partition === null && (!this.choosesWidth || isFull || messages[0].deliveryAttempt > 1);
    this.#credits = mayHaveMore ? Math.min(this.#credits + 2, Math.ceil(settings.concurrency) + 1) : 0;
    this.#lastTasks = settings.each ? partitions.length : 1;
    this.#emptyPauseMillis = emptyPollPauseMillis;
  }

  /** Pauses after a poll that was empty at once, which would spin otherwise. */
  async #pauseAfterEmptyPoll(autopilot: AutopilotChoice | null, signal: AbortSignal): Promise<void> {
    const pauseMillis = autopilot?.waitMillis ?? this.#emptyPauseMillis;
    if (this.#job.pop.wait) {
      this.#emptyPauseMillis = Math.min(emptyPollPauseMillisMax, this.#emptyPauseMillis * 2);
    }
    await pause(pauseMillis, signal);
  }
}

/** Whether a pop always registers its group. */
function registers({ queue, partition }: PopTarget): boolean {
  return partition === null && queue !== '';
}

function byPartition(messages: readonly WireMessage[]): WireMessage[][] {
  const partitions = new Map<string, WireMessage[]>();
  for (let start = 0, end = 1; start < messages.length; start = end++) {
    const { partitionId } = messages[start];
    while (end < messages.length && messages[end].partitionId === partitionId) end++;
    const run = messages.slice(start, end);
    partitions.set(partitionId, partitions.get(partitionId)?.concat(run) ?? run);
  }
  return [...partitions.values()];
}
