/**
 * Runs a stream: reads messages, gives them to cycles (cycles.ts), and looks after keys to which nothing comes
 * (closer.ts). Only one of them changes a key at a time (concurrency.ts). The next messages are fetched meanwhile.
 */

import type { GroupProgress, StreamBody, StreamRegistration } from '@lanemq/protocol';
import { registerGroup } from '../consumer/pop.ts';
import { beginDelay } from '../consumer/retry-later.ts';
import { suspectPause } from '../consumer/suspects.ts';
import type { ClientContext } from '../context.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { errorText } from '../log.ts';
import { outsideTrace } from '../tracing.ts';
import { badArgument, objectIn, pathSegment } from '../transport/answers.ts';
import { pause } from '../transport/transport.ts';
import type { Frontier } from './closer.ts';
import { concurrencyOf, cyclesOverlap, KeyLocks } from './concurrency.ts';
import { type CycleHost, type Held, isFinal } from './cycles.ts';
import { isShared, type Plan } from './plan.ts';
import {
  newMetrics,
  type RunOptions,
  type RunSettings,
  readRunOptions,
  type StreamErrorContext,
  type StreamMetrics,
  type StreamRun,
} from './run-options.ts';
import { ShardStates } from './shard-states.ts';
import { type Lane, SourceReader } from './source-reader.ts';

/** While all partitions are held back, the end of the stream is noticed within this time. */
const heldPauseMillisMax = 500;
const failedPauseMillis = 500;

/** Starts a stream. Resolves when the broker knows its query: like a consumer, it waits for a broker that is away. */
export async function startStream(plan: Plan, shape: string, options: RunOptions): Promise<StreamRun> {
  const settings = readRunOptions(options);
  if (plan.operator?.idleFlushMs === 0 && isShared(plan)) {
    throw badArgument('after keyBy only idle flushes close a window: idleFlushMs must be above 0');
  }
  const { context, target } = plan.branches[0].source;
  const body = {
    name: settings.queryId,
    source_queue: target.queue,
    sink_queue: plan.sink?.kind === 'queue' ? plan.sink.queue : null,
    consumer_group: settings.group,
    config_hash: shape,
    reset: settings.reset,
    crosses_partitions: isShared(plan) || (plan.sink?.kind === 'queue' && plan.sink.partition !== null),
    ...(plan.branches.length > 1 && { joined_queue: plan.branches[1].source.target.queue }),
  };
  const signal = options.abortSignal;
  // A group that starts with new messages must exist when `run` resolves, and a refusal of its start must reject `run`.
  const checkStarts = async (): Promise<void> => {
    for (const { source } of plan.branches) {
      const pop = { ...source.pop, ...settings.pop };
      const startsNow = (pop.subscriptionFrom ?? 'now') === 'now' && pop.subscriptionMode?.toLowerCase() !== 'all';
      if (startsNow && context.conventions.isOutspoken)
        await registerGroup(context, { ...source.target, group: settings.group }, pop, signal);
    }
  };
  const registered = await register(context, body, signal, checkStarts);
  return outsideTrace(context, () => new Runner(plan, settings, options, body, registered).start());
}

async function register(
  context: ClientContext,
  body: StreamBody,
  signal: AbortSignal | undefined,
  check?: () => Promise<void>,
): Promise<StreamRegistration> {
  for (;;) {
    try {
      await check?.();
      const answer = await context.transport.send({ method: 'POST', path: '/streams/v1/queries', body, signal });
      return objectIn<StreamRegistration>(answer);
    } catch (error) {
      if (!(error instanceof LaneError) || !error.retriable) throw error;
      const text = `stream ${body.name} waits for the broker: ${error.message}`;
      context.log.warn('stream.waits', text, { queue: body.source_queue, error: error.message });
      await pause(failedPauseMillis, signal ?? new AbortController().signal);
    }
  }
}

class Runner {
  readonly #plan: Plan;
  readonly #context: ClientContext;
  readonly #settings: RunSettings;
  readonly #options: RunOptions;
  readonly #readers: readonly SourceReader[];
  readonly #query: StreamBody;
  readonly #host: CycleHost;
  #states: ShardStates;
  readonly #stop = new AbortController();
  readonly #metrics: StreamMetrics;
  #held: readonly Held[] = [];
  /** Cycles that may run at once, and that do. */
  readonly #slots: number;
  #running = 0;
  #onCycleEnded = () => {};
  /** The last work on the state that was begun. */
  #last: Promise<unknown> = Promise.resolve();

  constructor(
    plan: Plan,
    settings: RunSettings,
    options: RunOptions,
    query: StreamBody,
    registered: StreamRegistration,
  ) {
    const { branches } = plan;
    const { signal } = this.#stop;
    this.#plan = plan;
    this.#slots = cyclesOverlap(plan) ? concurrencyOf(plan) : 1;
    this.#context = branches[0].source.context;
    this.#settings = settings;
    this.#options = options;
    this.#metrics = newMetrics(settings.queryId, registered.query_id);
    const report = this.#report.bind(this);
    this.#readers = branches.map(
      ({ source }, side) => new SourceReader(source, side, settings, signal, (error) => report(error, 'pop')),
    );
    this.#query = query;
    this.#host = {
      group: settings.group,
      log: this.#context.log,
      metrics: this.#metrics,
      signal,
      locks: new KeyLocks(),
      report,
      beginDelay: ({ side }, message, error) =>
        beginDelay(this.#context, { queue: branches[side].source.target.queue as string, ...message }, error),
      giveBack: (lanes) => this.#giveBack(lanes),
    };
    this.#states = new ShardStates(plan, query.config_hash, registered.shards ?? 0, this.#host);
  }

  /** True if `error` arose because a queue was spread or recreated after `used` was set up, so that a retry can succeed. */
  async #followsSource(error: unknown, used: ShardStates): Promise<boolean> {
    if (!isLaneError(error, 'other_shard')) return false;
    try {
      const { shards = 0 } = await register(this.#context, { ...this.#query, reset: false }, this.#stop.signal);
      if (shards !== this.#states.width)
        this.#states = new ShardStates(this.#plan, this.#query.config_hash, shards, this.#host);
      if (this.#states !== used) return true;
      if (shards === 0) return false;
      this.#report(error, 'commit');
    } catch (failure) {
      if (this.#stop.signal.aborted) return true;
      if (!isLaneError(failure, 'other_shard')) throw failure;
      // The sink is usually spread right after the source.
      this.#report(failure, 'commit');
    }
    await pause(failedPauseMillis, this.#stop.signal).catch(() => {});
    return true;
  }

  start(): StreamRun {
    const { abortSignal } = this.#options;
    const stop = () => this.#stop.abort();
    const untrack = this.#context.track(stop);
    const ended = this.#run().finally(() => {
      abortSignal?.removeEventListener('abort', stop);
      untrack();
    });
    // Whoever does not ask for it learns of a refusal by the log.
    ended.catch(() => {});
    if (abortSignal?.aborted) stop();
    else abortSignal?.addEventListener('abort', stop, { once: true });
    return {
      ended,
      metrics: () => ({ ...this.#metrics }),
      stop: async () => {
        stop();
        await ended.catch(() => {});
      },
    };
  }

  async #run(): Promise<void> {
    const loop = async (work: () => Promise<void>): Promise<void> => {
      try {
        await work();
      } finally {
        // One loop that ends takes the other with it.
        this.#stop.abort();
      }
    };
    try {
      const ends = await Promise.allSettled([loop(() => this.#read()), loop(() => this.#close())]);
      const failed = ends.find((end) => end.status === 'rejected');
      if (failed !== undefined) throw failed.reason;
    } catch (error) {
      this.#report(error, 'commit');
      throw error;
    } finally {
      await this.#giveBack(this.#held.map(({ lane }) => lane));
      for (const reader of this.#readers) await reader.close();
    }
  }

  async #giveBack(lanes: readonly Lane[]): Promise<void> {
    for (const reader of this.#readers) await reader.giveBack(lanes.filter(({ side }) => side === reader.side));
  }

  /** Runs `work` when nothing else uses the state, unless cycles overlap. */
  #inTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.#slots > 1) return work();
    const run = this.#last.then(work, work);
    this.#last = run.catch(() => {});
    return run;
  }

  async #read(): Promise<void> {
    const { signal } = this.#stop;
    const failures: unknown[] = [];
    const start = async (lanes: readonly Lane[]): Promise<void> => {
      this.#running++;
      try {
        await this.#cycle(lanes);
      } catch (error) {
        failures.push(error);
        this.#stop.abort();
      }
      this.#running--;
      this.#onCycleEnded();
    };
    try {
      while (!signal.aborted) {
        const due = this.#takeDue();
        for (const lanes of this.#cyclesOf(due.length > 0 ? due : await this.#nextLanes())) {
          if (signal.aborted) this.#hold(lanes);
          else void start(lanes);
          while (this.#running >= this.#slots) await this.#cycleEnded();
        }
      }
    } finally {
      while (this.#running > 0) await this.#cycleEnded();
    }
    if (failures.length > 0) throw failures[0];
  }

  #cycleEnded(): Promise<void> {
    return new Promise((resolve) => {
      this.#onCycleEnded = resolve;
    });
  }

  #hold(lanes: readonly Lane[]): void {
    this.#held = [...this.#held, ...lanes.map((lane) => ({ lane, againAtMs: 0 }))];
  }

  /** The lanes of each cycle to run now. A cycle stays within one shard. */
  #cyclesOf(taken: readonly Lane[]): readonly (readonly Lane[])[] {
    if (this.#slots > 1 || taken.length === 0) return taken.map((lane) => [lane]);
    const state = this.#states.of(taken[0]);
    this.#hold(taken.filter((lane) => this.#states.of(lane) !== state));
    return [taken.filter((lane) => this.#states.of(lane) === state)];
  }

  async #cycle(lanes: readonly Lane[]): Promise<void> {
    const states = this.#states;
    try {
      for (const { messages } of lanes) if (messages[0].deliveryAttempt > 1) await suspectPause(messages[0].leaseId);
      const held = await this.#inTurn(() => states.of(lanes[0]).cycles.run(lanes));
      this.#held = [...this.#held, ...held];
    } catch (error) {
      await this.#giveBack(lanes);
      if (isLaneError(error, 'closed')) return this.#stop.abort();
      if (await this.#followsSource(error, states)) return;
      if (isFinal(error)) throw error;
      this.#report(error, 'commit');
      await pause(failedPauseMillis, this.#stop.signal).catch(() => {});
    }
  }

  #takeDue(): readonly Lane[] {
    const nowMs = performance.now();
    const due = this.#held.filter(({ againAtMs }) => againAtMs <= nowMs);
    if (due.length > 0) this.#held = this.#held.filter(({ againAtMs }) => againAtMs > nowMs);
    return due.map(({ lane }) => lane);
  }

  /** The next messages of all queues. Empty when a partition that was held back is due, and now and then without a reason. */
  async #nextLanes(): Promise<readonly Lane[]> {
    const wake = new AbortController();
    // A gate that lets nothing through must not collect more and more partitions.
    const isFull = this.#held.length >= this.#settings.maxPartitions;
    const readers = isFull ? [] : this.#readers;
    const waits = readers.map((reader) => reader.ready());
    // A cycle may leave messages that are due at once.
    if (this.#running > 0) waits.push(this.#cycleEnded());
    if (this.#held.length > 0) {
      const untilDueMs = Math.min(...this.#held.map(({ againAtMs }) => againAtMs)) - performance.now();
      waits.push(pause(Math.min(heldPauseMillisMax, Math.max(0, untilDueMs)), wake.signal).catch(() => {}));
    }
    await Promise.race(waits);
    wake.abort();
    return this.#stop.signal.aborted ? [] : readers.flatMap((reader) => reader.take());
  }

  #report(error: unknown, phase: StreamErrorContext['phase'], partition?: string): void {
    this.#metrics.errorsTotal++;
    this.#metrics.lastError = errorText(error);
    if (this.#options.onError !== undefined) {
      this.#options.onError(error, partition === undefined ? { phase } : { phase, partition });
      return;
    }
    const where = partition === undefined ? '' : ` of partition ${partition}`;
    const what = {
      pop: 'messages could not be read',
      function: `a function threw for a message${where}, which will be retried`,
      commit: `a cycle${where} was not committed`,
      flush: 'idle windows could not be closed; retrying',
    }[phase];
    const text = `stream ${this.#settings.queryId}: ${what}: ${errorText(error)}`;
    const facts = { queue: this.#readers[0].source.target.queue, error: errorText(error) };
    this.#context.log.warn(`stream.${phase}`, text, facts);
  }

  /** Looks at keys to which nothing comes, again and again. */
  async #close(): Promise<void> {
    const { signal } = this.#stop;
    if (this.#states.all[0].closer === null) {
      // The other loop says when the stream ends.
      await new Promise<void>((resolve) => {
        if (signal.aborted) resolve();
        else signal.addEventListener('abort', () => resolve(), { once: true });
      });
      return;
    }
    while (!signal.aborted) {
      const states = this.#states;
      try {
        const frontier = await this.#progress();
        for (const { cycles, closer } of states.all) {
          cycles.throughMs = frontier.throughMs;
          if (closer === null) continue;
          const flushed = await this.#inTurn(() => closer.close(frontier, signal));
          this.#metrics.flushCyclesTotal += flushed.cycles;
          this.#metrics.pushItemsTotal += flushed.pushed;
        }
        this.#metrics.lastFlushAt = new Date().toISOString();
      } catch (error) {
        if (isLaneError(error, 'closed') || isLaneError(error, 'aborted')) return;
        if (await this.#followsSource(error, states)) continue;
        if (isFinal(error)) throw error;
        this.#report(error, 'flush');
      }
      await pause(this.#plan.operator?.idleFlushMs ?? 0, signal).catch(() => {});
    }
  }

  /** How far the group has come in all queues of the stream. */
  async #progress(): Promise<Frontier> {
    let throughMs = Number.POSITIVE_INFINITY;
    const behind = new Map<string, number>();
    for (const { source } of this.#readers) {
      const place = `${pathSegment(this.#settings.group)}/queues/${pathSegment(source.target.queue)}`;
      const path = `/api/v1/consumer-groups/${place}/progress`;
      try {
        const answer = await this.#context.transport.send({ method: 'GET', path, signal: this.#stop.signal });
        const progress = objectIn<GroupProgress>(answer);
        throughMs = Math.min(throughMs, Date.parse(progress.through));
        for (const { partition, oldest } of progress.behind) behind.set(partition, Date.parse(oldest));
      } catch (error) {
        // Before its first pop the group does not exist.
        if (!isLaneError(error, 'not_found')) throw error;
        throughMs = 0;
      }
    }
    // A key of several partitions has all messages up to a time when none of them is behind.
    if (isShared(this.#plan)) throughMs = Math.min(throughMs, ...behind.values());
    return { throughMs, behind };
  }
}
