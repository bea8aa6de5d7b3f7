/** `Stream`: a chain of steps on the messages of a queue. Building it sends nothing; `run` starts it. */

import { checkMethods } from '../arguments/check-methods.ts';
import { refuseMistake } from '../arguments/mistakes.ts';
import * as signatures from '../arguments/signatures.ts';
import type { Message } from '../consumer/message.ts';
import type { SourceQueue } from '../consumer/pop.ts';
import { startMistake } from '../consumer/start-check.ts';
import type { Log } from '../log.ts';
import type { ScopeRule } from '../queues/builder-scope.ts';
import { QueueCalls } from '../queues/queue-calls.ts';
import { badArgument, checkName, shown } from '../transport/answers.ts';
import type { GateContext, GateDecision } from './gates.ts';
import { JoinOperator, type JoinOptions, type Unmatched } from './join.ts';
import type { Branch, Gate, Plan, Sink } from './plan.ts';
import { type Aggregated, type Aggregators, aggregator, customReducer, type Reducer } from './reducers.ts';
import type { RunOptions, StreamRun } from './run-options.ts';
import { startStream } from './runner.ts';
import { type EventContext, isPromise, nameOf, type ResultContext, type Step, type StepFunction } from './steps.ts';
import {
  type CalendarUnit,
  calendar,
  session,
  sliding,
  tumbling,
  WindowOperator,
  type WindowOptions,
  type WindowShape,
} from './windows.ts';

/** What is stored of a value: the payload of a message, and a scalar or an array as `{ value }`. */
export type Stored<T> =
  PayloadOf<T> extends infer Value
    ? Value extends readonly unknown[]
      ? { readonly value: Value }
      : Value extends object
        ? Value
        : { readonly value: Value }
    : never;

/** The payload of a message; any other value is its own. */
export type PayloadOf<T> = T extends Message<infer Data> ? Data : T;

type Awaitable<T> = T | Promise<T>;

/** A queue that takes values of this type: one of `client.queue(name)`. */
export interface QueueFor<T> {
  readonly name: string;
  readonly push: (value: T) => unknown;
}

/** A queue whose handlers get messages with this payload: one of `client.queue(name)`. */
export interface StreamedQueue<T> {
  readonly name: string;
  /** @internal */
  source(): SourceQueue<T>;
}

/** Where `to` pushes. */
export interface SinkOptions<T, Context> {
  /** Name of the partition, or a function of the value. Default: the partition of the messages, and behind `keyBy` the key. */
  readonly partition?: string | ((value: T, context: Context) => string);
}

/** A chain that can run. */
export interface RunnableStream {
  /** What the stored state depends on: queues, windows, fields and the order of the steps, not the text of functions. */
  readonly shape: string;
  /**
   * Starts the stream. Resolves when the broker knows the query. Any number of programs may run the same one: they share its
   * partitions.
   *
   * @throws LaneError `conflict` when the query had other steps before: start it with `reset`, or with another `queryId`.
   *
   * @example
   * const run = await Stream.from(client.queue<Order>('orders'))
   *   .foreach(({ data }) => charge(data.orderId))
   *   .run({ queryId: 'charges', subscriptionMode: 'new' });
   * await run.stop();
   */
  run(options: RunOptions): Promise<StreamRun>;
}

/** Values that can still be changed, and then pushed or handed to a function. */
export interface StreamResults<T, Context> extends RunnableStream {
  /** Makes another value of each. */
  map<Result>(run: (value: T, context: Context) => Awaitable<Result>): StreamResults<Result, Context>;
  /** Keeps the values for which the function returns something true. */
  filter<Kept extends T>(run: (value: T, context: Context) => value is Kept): StreamResults<Kept, Context>;
  filter(run: (value: T, context: Context) => unknown): StreamResults<T, Context>;
  /** Makes any number of values of each. */
  flatMap<Result>(run: (value: T, context: Context) => Awaitable<Iterable<Result>>): StreamResults<Result, Context>;
  /**
   * Pushes each value as a message, in one step with the ack of the messages from which it comes: it is there once, also after a
   * crash. Of a message its payload is pushed; a scalar or an array as `{ value }`. The partition is that of `options`,
   * or else the one that `queue` names, or else that of the value.
   */
  to(queue: QueueFor<Stored<T>>, options?: SinkOptions<T, Context>): RunnableStream;
  /** Calls a function with each value. After a crash it may be called again with the same ones. */
  foreach(run: (value: T, context: Context) => unknown): RunnableStream;
}

/** Values in windows, before they are folded. */
export interface WindowedStream<T> {
  /**
   * Folds the values of a window into one. The accumulator may hold JSON, non-finite numbers, bigints, Dates, Sets
   * and Maps. `merge` joins two sessions
   * that a late event connects; without it they stay apart.
   */
  reduce<Result>(
    run: (accumulated: Result, value: T) => Awaitable<Result>,
    initial: Result,
    merge?: (earlier: Result, later: Result) => Result,
  ): StreamResults<Result, ResultContext>;
  /** Sums, minimums, maximums and averages of a window: `{ largest: { max: ({ cents }) => cents } }`. */
  aggregate<Fields extends Aggregators<T>>(fields: Fields): StreamResults<Aggregated<Fields>, ResultContext>;
}

/**
 * Messages of a queue on their way through functions. The first functions get messages, as the handlers of `consume` do; behind a
 * `map` or `flatMap` they get what it returned.
 */
export interface Stream<T> extends StreamResults<T, EventContext> {
  map<Result>(run: (value: T, context: EventContext) => Awaitable<Result>): Stream<Result>;
  filter<Kept extends T>(run: (value: T, context: EventContext) => value is Kept): Stream<Kept>;
  filter(run: (value: T, context: EventContext) => unknown): Stream<T>;
  flatMap<Result>(run: (value: T, context: EventContext) => Awaitable<Iterable<Result>>): Stream<Result>;
  /** Names the thing that a value is about. Values of one key come together, whatever partitions they are from. Default: the partition. */
  keyBy(run: (value: T, context: EventContext) => Awaitable<string | number>): Stream<T>;
  /** Windows of `seconds`, one behind the other. */
  windowTumbling(options: WindowOptions<T> & { readonly seconds: number }): WindowedStream<T>;
  /** Windows of `size` seconds that begin every `slide` seconds; `size` is a multiple of `slide`. */
  windowSliding(options: WindowOptions<T> & { readonly size: number; readonly slide: number }): WindowedStream<T>;
  /** Windows that end when nothing has come for `gap` seconds. */
  windowSession(options: WindowOptions<T> & { readonly gap: number }): WindowedStream<T>;
  /** Seconds, minutes, hours, days or weeks of the calendar, in UTC. Weeks begin on Monday. */
  windowCron(options: WindowOptions<T> & { readonly every: CalendarUnit }): WindowedStream<T>;
  /**
   * Holds values back until the function lets them go on. The partition of a value that waits stands still, and keeps its order;
   * others go on.
   */
  gate<State = Record<string, unknown>>(
    run: (value: T, context: GateContext<State>) => Awaitable<GateDecision>,
  ): StreamResults<T, EventContext>;
  /** Pairs of values of this and another stream with the same key, whose messages were stored within some time of each other. */
  join<Other, Result>(
    other: Stream<Other>,
    options: JoinOptions,
    run: (left: PayloadOf<T>, right: PayloadOf<Other>, context: ResultContext) => Awaitable<Result>,
  ): StreamResults<Result, ResultContext>;
  /** As `join`; a value of this stream that found no other one comes with null, once its time is over. */
  leftJoin<Other, Result>(
    other: Stream<Other>,
    options: JoinOptions,
    run: (left: PayloadOf<T>, right: PayloadOf<Other> | null, context: ResultContext) => Awaitable<Result>,
  ): StreamResults<Result, ResultContext>;
  /** As `join`; a value of either stream that found no other one comes with null, once its time is over. */
  outerJoin<Other, Result>(
    other: Stream<Other>,
    options: JoinOptions,
    run: (left: PayloadOf<T> | null, right: PayloadOf<Other> | null, context: ResultContext) => Awaitable<Result>,
  ): StreamResults<Result, ResultContext>;
}

/**
 * Streams begin with a queue.
 *
 * @example
 * const run = await Stream.from(client.queue<Order>('orders'))
 *   .windowTumbling({ seconds: 60 })
 *   .aggregate({ orders: { sum: () => 1 } })
 *   .map(({ orders }, { key, windowKey }) => ({ customer: key, minute: windowKey, orders }))
 *   .to(client.queue('orders-per-minute'))
 *   .run({ queryId: 'orders-per-minute', subscriptionMode: 'new' });
 * await run.stop();
 */
export const Stream = {
  /**
   * The messages of a queue. Its `subscriptionMode`, `subscriptionFrom`, `partition`, `leaseSeconds` and `concurrency` count for the stream.
   *
   * @throws LaneError `bad_argument` when the queue has no name.
   */
  from<T>(queue: StreamedQueue<T>): Stream<Message<T>> {
    checkName('the name of the queue', queue.name);
    if (queue.name === '') throw badArgument('a stream reads one queue, and needs its name');
    if (queue instanceof QueueCalls) queue.checkScope(streamScope);
    const source: SourceQueue = queue.source();
    const branch: Branch = { source, steps: [] };
    const plan: Plan = {
      branches: [branch],
      operator: null,
      gate: null,
      after: [],
      sink: null,
      shape: [`from ${queue.name}`],
    };
    return new Chain(plan, 'events') as unknown as Stream<Message<T>>;
  },
};

/** The function of a join. */
const streamScope: ScopeRule = {
  call: 'Stream.from()',
  ignores: [
    'group',
    'batch',
    'partitions',
    'limit',
    'idleMillis',
    'autoAck',
    'commitOnDelivery',
    'keepResults',
    'abortOnCancel',
  ],
  effect: 'a stream takes its settings from run()',
};

type PairFunction = (left: unknown, right: unknown, context: unknown) => unknown;

/** What may come next. */
type Stage = 'events' | 'windowed' | 'results' | 'end';

interface Windowed {
  readonly shape: WindowShape;
  readonly options: WindowOptions<never>;
}

/** All interfaces above in one class. Programs without types get an error that says what is wrong with the order of their steps. */
class Chain {
  readonly #plan: Plan;
  readonly #stage: Stage;
  readonly #window: Windowed | null;

  constructor(plan: Plan, stage: Stage, window: Windowed | null = null) {
    this.#plan = plan;
    this.#stage = stage;
    this.#window = window;
  }

  get log(): Log {
    return this.#plan.branches[0].source.context.log;
  }

  get shape(): string {
    return this.#plan.shape.join(' | ');
  }

  #step(kind: Step['kind'], run: StepFunction): Chain {
    const name = `.${kind}()`;
    if (this.#stage === 'end') throw badArgument(`${name} must come before .to() and .foreach()`);
    if (this.#stage === 'windowed')
      throw badArgument(`${name} cannot come between a window and its reduce or aggregate`);
    const plan = this.#plan;
    const step: Step = { kind, run };
    const shape = [...plan.shape, kind];
    if (this.#stage === 'results') return new Chain({ ...plan, shape, after: [...plan.after, step] }, 'results');
    const [branch] = plan.branches;
    return new Chain({ ...plan, shape, branches: [{ ...branch, steps: [...branch.steps, step] }] }, 'events');
  }

  map(run: StepFunction): Chain {
    return this.#step('map', run);
  }

  filter(run: StepFunction): Chain {
    return this.#step('filter', run);
  }

  flatMap(run: StepFunction): Chain {
    return this.#step('flatMap', run);
  }

  keyBy(run: StepFunction): Chain {
    if (this.#stage !== 'events') throw badArgument('.keyBy() must come before windows, joins and gates');
    if (this.#plan.branches[0].steps.some(({ kind }) => kind === 'keyBy')) {
      throw badArgument('a stream has only one .keyBy()');
    }
    const keyOf = (key: unknown): string => nameOf(this.log, 'keyBy()', key);
    return this.#step('keyBy', (value, context) => {
      const key = run(value, context);
      return isPromise(key) ? key.then(keyOf) : keyOf(key);
    });
  }

  #events(name: string): void {
    if (this.#stage === 'events') return;
    throw badArgument(`${name} must come before other windows, joins and gates: a stream has only one of them`);
  }

  #windowed(name: string, shape: WindowShape, options: WindowOptions<never>): Chain {
    this.#events(name);
    const onLate = options.onLate ?? (this.#plan.branches[0].source.context.conventions.isOutspoken ? 'dlq' : 'drop');
    return new Chain(this.#plan, 'windowed', { shape, options: { ...options, onLate } });
  }

  windowTumbling(options: WindowOptions<never> & { readonly seconds: number }): Chain {
    return this.#windowed('.windowTumbling()', tumbling(options.seconds), options);
  }

  windowSliding(options: WindowOptions<never> & { readonly size: number; readonly slide: number }): Chain {
    return this.#windowed('.windowSliding()', sliding(options.size, options.slide), options);
  }

  windowSession(options: WindowOptions<never> & { readonly gap: number }): Chain {
    return this.#windowed('.windowSession()', session(options.gap), options);
  }

  windowCron(options: WindowOptions<never> & { readonly every: CalendarUnit }): Chain {
    return this.#windowed('.windowCron()', calendar(options.every), options);
  }

  #folded(name: string, reducer: Reducer): Chain {
    if (this.#window === null) throw badArgument(`${name} needs a window before it`);
    const { shape, options } = this.#window;
    const operator = new WindowOperator(shape, options, reducer);
    const shapes = [...this.#plan.shape, shape.name, reducer.shape];
    return new Chain({ ...this.#plan, operator, shape: shapes }, 'results');
  }

  reduce(run: StepFunction, initial: unknown, merge?: (earlier: unknown, later: unknown) => unknown): Chain {
    return this.#folded('.reduce()', customReducer(run, initial, merge));
  }

  aggregate(fields: Aggregators<never>): Chain {
    return this.#folded('.aggregate()', aggregator(fields, this.log));
  }

  gate(run: Gate): Chain {
    this.#events('.gate()');
    return new Chain({ ...this.#plan, gate: run, shape: [...this.#plan.shape, 'gate'] }, 'results');
  }

  #joined(other: unknown, options: JoinOptions, run: PairFunction, unmatched: Unmatched): Chain {
    this.#events('.join()');
    if (!(other instanceof Chain)) throw badArgument(`.join() needs another stream, got ${shown(other)}`);
    other.#events('.join()');
    const [right] = other.#plan.branches;
    const [left] = this.#plan.branches;
    if (left.source.target.queue === right.source.target.queue) {
      throw badArgument('a stream cannot be joined with one of the same queue: read it once, and use a session window');
    }
    const operator = new JoinOperator(options, unmatched);
    const shape = [`(${other.shape})`, operator.shape];
    const pair: Step = {
      kind: 'map',
      run: ([one, another]: [unknown, unknown], context) => run(one, another, context),
    };
    const plan = { ...this.#plan, branches: [left, right], operator, after: [pair] };
    return new Chain({ ...plan, shape: [...plan.shape, ...shape] }, 'results');
  }

  join(other: unknown, options: JoinOptions, run: PairFunction): Chain {
    return this.#joined(other, options, run, 'none');
  }

  leftJoin(other: unknown, options: JoinOptions, run: PairFunction): Chain {
    return this.#joined(other, options, run, 'left');
  }

  outerJoin(other: unknown, options: JoinOptions, run: PairFunction): Chain {
    return this.#joined(other, options, run, 'both');
  }

  #ended(sink: Sink, shape: string): Chain {
    if (this.#stage === 'end') throw badArgument('.to() and .foreach() end a stream: it has only one of them');
    if (this.#stage === 'windowed') throw badArgument('a window needs .reduce() or .aggregate() after it');
    return new Chain({ ...this.#plan, sink, shape: [...this.#plan.shape, shape] }, 'end');
  }

  to(queue: { readonly name: string; source?(): SourceQueue }, options: SinkOptions<never, never> = {}): Chain {
    checkName('the name of the queue', queue?.name);
    if (queue.name === '') throw badArgument('.to() needs a queue with a name');
    const { target, schema = null } = queue.source?.() ?? {};
    // `queen-mq` ignores the partition of the queue.
    const named = this.log.toleratesMistakes ? null : target?.partition;
    const partition = (options.partition ?? named ?? null) as (Sink & { kind: 'queue' })['partition'];
    if (partition === null && target?.partition)
      refuseMistake(this.log, `.to() cannot honour partition() of ${queue.name}: use .to(queue, { partition })`);
    return this.#ended({ kind: 'queue', queue: queue.name, partition, schema }, `to ${queue.name}`);
  }

  foreach(run: StepFunction): Chain {
    return this.#ended({ kind: 'function', run }, 'foreach');
  }

  async run(options: RunOptions): Promise<StreamRun> {
    if (this.#stage === 'windowed') throw badArgument('a window needs .reduce() or .aggregate() after it');
    refuseMistake(this.log, startMistake(options));
    return await startStream(this.#plan, this.shape, options);
  }
}
checkMethods(Chain, { ...signatures.Stream, ...signatures.WindowedStream });
