/** A task: its declaration, its handler, and how its jobs are enqueued. */
import {
  type Message,
  type MessageHeaders,
  newTransactionId,
  type PushEntry,
  type StandardSchema,
  type Transaction,
} from '@lanemq/client';
import { jobHeaders, jobIdHeader, parseJson, stringifyJson, taskQueueHeader } from '@lanemq/protocol';
import { shareClass } from '../values/classes.ts';
import { encode } from '../values/encoder.ts';
import { isObject, restored } from '../values/hints.ts';
import { checkedValue, isValidator, typed } from '../values/json.ts';
import { checkOptions, wholeNumber } from '../values/options.ts';
import { andThen } from '../values/pending.ts';
import { type Duration, millis } from '../values/time.ts';
import { successorHeaders } from './current-job.ts';
import { variable } from './environment.ts';
import { findJob, laneOfUnique, storedTask } from './find-job.ts';
import {
  accountOf,
  escapeAccount,
  idHeaders,
  type JobAddress,
  laneOfKey,
  outboxHeader,
  separator,
} from './job-format.ts';
import {
  defaultNames,
  EncodedOptions,
  type JobDefaults,
  type JobKey,
  type JobOptions,
  keyOptions,
  keyText,
  ownHeaders,
  retriesOf,
  type Timing,
} from './job-options.ts';
import type { Ordered } from './job-order.ts';
import { JobRef } from './job-ref.ts';
import { checkConnection, type OutboxConnection, writeToOutbox } from './outbox.ts';
import { refuseArgumentName, refusePlaceholders } from './placeholders.ts';
import type { Queue } from './queue.ts';
import {
  headersOfRuns,
  putTimer,
  removeTimer,
  type ScheduleOptions,
  scheduleKey,
  type TimerJob,
  timeOf,
} from './schedules.ts';
import { plainKey, storedKey } from './shared-keys.ts';
import type { Steps } from './steps.ts';

/** The job that is running. */
export interface Job extends Steps {
  /** The same as that of the reference that `enqueue` returned. */
  readonly id: string;
  /** The name of the task. */
  readonly task: string;
  readonly account: string | null;
  /** Counts deliveries from 1, including those after `RetryLater` or a lost lease. */
  readonly attempt: number;
  /**
   * The earlier runs that have used a retry.
   *
   * If the worker cannot get that number from the broker, it gives the number of earlier runs, which can be higher.
   */
  readonly failures: number;
  /**
   * 0 if a failure of this run is final.
   *
   * If the queue limits all runs with `maxDeliveries`, a job can fail for good before this is 0.
   */
  readonly retriesLeft: number;
  readonly headers: MessageHeaders;
  /** Aborts after a cancellation, a timeout, a lost lease, a suspension or the end of the grace time. */
  readonly signal: AbortSignal;
  /** Reports progress as JSON of up to 8 KiB. It never blocks or throws, and the latest value wins. */
  readonly progress: (value: unknown) => void;
  /** The job as a message, for `client.transaction().ack()` and `client.kv.of()`. */
  readonly message: Omit<Message, 'trace' | 'payloadText'>;
}

export type Handler<Args, Returned> = (args: Args, job: Job) => Returned | PromiseLike<Returned>;

/** A job that was dead-lettered, or for `app.onFailure` one that has expired. */
export interface Failure<Args = unknown> {
  readonly id: string;
  /** Empty if the message names no task. */
  readonly task: string;
  readonly account: string | null;
  /** The job's JSON as it is, if the schema refuses it or the task is unknown. */
  readonly args: Args;
  /** The text of the dead letter, or `the job has expired`. */
  readonly error: string;
  readonly failedAt: Date;
}

type ErrorClass = abstract new (...args: never[]) => Error;

export interface RunOptions {
  /** Default: as set on the queue, or else 20, which takes about a quarter of an hour. */
  readonly retries?: number;
  /**
   * A job is dead-lettered once its worker has died, or lost its lease, in so many of its runs. Default: 3.
   *
   * Such runs use no retry, but the crash of a child process does. A crash hits every job that the worker holds, so the
   * last one counts only if the job was running alone. For that, the worker holds back other jobs for up to 20 seconds.
   * A limit of 1 counts any crash. The broker itself stops at 10, unless the queue has `maxDeliveries`.
   */
  readonly maxCrashes?: number;
  /** The delay before the first retry, which then doubles. Default: the queue's delays, or else 1 s. */
  readonly backoff?: Duration;
  /** The longest delay, also among the queue's. Without it, doubling ends at a minute. */
  readonly maxBackoff?: Duration;
  /** The errors that are retried; any other dead-letters the job. Default: all. */
  readonly retryOn?: ErrorClass | readonly ErrorClass[] | ((error: unknown) => boolean);
  /**
   * With `repeat`, every run repeats the steps whose errors the task has caught. `strict` keeps an error even if
   * every later step has failed too. Default: `LANEMQ_CAUGHT_ERRORS`, or `keep`.
   *
   * The methods of a kept error, such as `isRetryable()`, return what they returned in the first run.
   *
   * If a run throws an incomplete copy of a kept error before it has made the calls that followed the original, the job
   * still keeps the error. A step that has thrown or was cut short counts as such a call, so each step after such an
   * error takes two entries of the log. If one of those calls fails too, and a retry repeats it, the calls that
   * followed that failure need not be made again. So test a detail of the error before the task starts another call.
   */
  readonly caughtErrors?: 'keep' | 'repeat' | 'strict';
  /** Default: none. */
  readonly timeout?: Duration;
  /**
   * Runs the handler in a child process, which can be killed. Default: the worker's event loop.
   *
   * If a child cannot start, its job runs again. The worker stops with an error after five such children in a row.
   */
  readonly runIn?: 'process';
}

export interface TaskOptions<Args, Input = Args> extends RunOptions, JobDefaults<JobKey | ((args: Args) => JobKey)> {
  /** Identifies the task in its queue. */
  readonly name: string;
  /**
   * Jobs that were enqueued under these names run this task too. Its schedules and cron job replace those of these names.
   *
   * Keys include the name, so a new job is no duplicate of one with a former name, and `find` does not see those.
   */
  readonly formerNames?: readonly string[];
  /**
   * A Standard Schema, such as one of Zod or Valibot, or `typed<T>()`. It checks the JSON of the arguments.
   *
   * An integer beyond `Number.MAX_SAFE_INTEGER` from another language or from release 0.9 arrives as a `bigint`. If the
   * schema rejects that, it gets a `number` with the same digits, where there is one.
   *
   * If the schema validates asynchronously, a job with a lane waits for the earlier calls on its queue. A call that
   * holds it up for ten seconds fails with `TimeoutError`.
   */
  readonly input?: StandardSchema<Input, Args>;
  /** Accounts share the workers fairly. */
  readonly account?: (args: Args) => JobKey;
  /**
   * The jobs of one account and lane run one at a time, in order, whatever their task.
   *
   * If Python enqueues to the same lanes, build their names from strings and integers. Python writes a float as `1.0`
   * where JavaScript writes `1`, which would be two lanes.
   */
  readonly lane?: (args: Args) => JobKey;
}

export interface EnqueueOptions extends JobOptions {
  /**
   * A second job of this task with the same key, account and lane is dropped.
   *
   * The key is stored as `TASK:KEY`, so the key `b:c` of a task `a` would equal the key `c` of a task `a:b`. The SDK
   * prevents that only in an app that declares both tasks, so declare such a pair in every app.
   */
  readonly key?: JobKey;
  /** In place of the task's own. */
  readonly account?: JobKey;
  readonly lane?: JobKey;
}

/** A checked job that has its ID, and is not enqueued yet. */
export interface PreparedJob<Result = unknown> {
  readonly ref: JobRef<Result>;
  /** @internal The job as a message of the queue `ref.address.queue`. */
  readonly entry: PushEntry<unknown>;
  /** @internal */
  readonly forgetSeconds: number;
  /** @internal Its address if `key` takes the place of a generated key. */
  addressWith(key: string): JobAddress;
  /** @internal Its address with the plain key, if its key is escaped. */
  readonly plainAddress?: JobAddress | undefined;
  /** @internal */
  readonly orderedIn: Ordered['orderedIn'];
  /** Makes the job a push of a broker transaction. */
  addTo(transaction: Transaction): Transaction;
}

interface CheckedJob {
  readonly address: JobAddress;
  readonly plainAddress?: JobAddress;
  /** The payload. */
  readonly json: string;
  readonly timing: Timing;
  readonly headers: MessageHeaders;
  readonly isUnique: boolean;
  /** The account's part of the partition's name. */
  readonly prefix: string;
  readonly hasLane: boolean;
  readonly hasGeneratedKey: boolean;
}

/** A job whose checks have begun. */
interface Checking extends Ordered {
  readonly job: CheckedJob | PromiseLike<CheckedJob>;
}

const timerJobOf = ({ address, json, headers }: CheckedJob, timerKey: string, coalesce: boolean): TimerJob => ({
  partition: address.partition,
  value: parseJson(json),
  headers: headersOfRuns(headers, timerKey, coalesce),
});

/** How a job reaches the broker. */
interface Route {
  readonly isDirect?: boolean;
  readonly outboxUntil?: number;
  readonly timerKey?: string;
}

/** @internal What a worker needs to run the jobs of a task. */
export interface Runnable {
  readonly name: string;
  readonly input?: StandardSchema | undefined;
  readonly output?: StandardSchema | undefined;
  readonly declaration: Declaration;
  readonly handler: Handler<unknown, unknown>;
  readonly retries: number | undefined;
  readonly maxCrashes: number;
  readonly backoffMs: number | undefined;
  readonly maxBackoffMs: number | undefined;
  readonly retryOn: RunOptions['retryOn'];
  readonly caughtErrors?: RunOptions['caughtErrors'];
  readonly timeoutMs: number | null;
  readonly isInProcess: boolean;
}

/** @internal */
export type Declaration = TaskOptions<unknown> & { readonly output?: StandardSchema };

const unchecked = typed();

const declaring = (headers: MessageHeaders): MessageHeaders => ({ ...headers, [taskQueueHeader]: '1' });

const jobOptionNames = ['key', 'delay', 'account', 'lane', 'retries', 'backoff', 'timeout', ...defaultNames];
/** The transactionId of a call that joins a unique job then names that job. */
const aliasHeaders = { [jobHeaders.uniqueAlias]: '1' };

export const runOptionNames = [
  'retries',
  'maxCrashes',
  'backoff',
  'maxBackoff',
  'retryOn',
  'caughtErrors',
  'timeout',
  'runIn',
];
export const taskOptionNames = [
  'name',
  'formerNames',
  'input',
  'output',
  'account',
  'lane',
  ...defaultNames,
  ...runOptionNames,
];

/** @internal */
export function runnableOf(options: Declaration, handler: Runnable['handler']): Runnable {
  const { name, input, output, retryOn, runIn, timeout } = options;
  const backoffMs = options.backoff == null ? undefined : millis('backoff', options.backoff);
  const timeoutMs = timeout === undefined ? null : millis('timeout', timeout);
  if (typeof handler !== 'function') throw new TypeError(`task ${name}: the handler must be a function`);
  if (timeoutMs === 0) throw new TypeError(`task ${name}: a timeout must be above 0`);
  if (runIn !== undefined && runIn !== 'process') throw new TypeError(`task ${name}: runIn can only be 'process'`);
  if ([retryOn ?? []].flat().some((each) => typeof each !== 'function')) {
    throw new TypeError(`task ${name}: retryOn must be a class, a list of classes or a function`);
  }
  const retries = options.retries == null ? undefined : retriesOf(options.retries);
  const maxBackoffMs = options.maxBackoff == null ? undefined : millis('maxBackoff', options.maxBackoff);
  const caughtErrors = options.caughtErrors ?? variable('LANEMQ_CAUGHT_ERRORS') ?? 'keep';
  if (caughtErrors !== 'keep' && caughtErrors !== 'repeat' && caughtErrors !== 'strict') {
    throw new TypeError(`task ${name}: caughtErrors and LANEMQ_CAUGHT_ERRORS can only be 'strict', 'keep' or 'repeat'`);
  }
  const isInProcess = runIn === 'process';
  return {
    name,
    input,
    output,
    declaration: options,
    handler,
    retries,
    maxCrashes: wholeNumber('maxCrashes', options.maxCrashes ?? 3, 1),
    backoffMs,
    maxBackoffMs,
    retryOn,
    caughtErrors,
    timeoutMs,
    isInProcess,
  };
}

/** `Input` is what `enqueue` takes and `Args` what the handler gets; likewise `Returned` and `Result`. */
export class Task<Input = unknown, Result = unknown, Args = Input, Returned = Result> {
  readonly queue: Queue;
  readonly name: string;
  /** @internal Null until the task has a handler. */
  runnable: Runnable | null = null;
  /** @internal */
  failureHandler: ((failure: Failure) => unknown) | null = null;
  /** @internal */
  declaration: Declaration;

  /** @internal */
  constructor(queue: Queue, options: Declaration) {
    if (typeof options?.name !== 'string' || options.name === '') throw new TypeError('a task needs a name');
    const { name, input, output, account, lane } = options;
    checkOptions(`task ${name}`, options, taskOptionNames);
    const { formerNames = [] } = options;
    if (!Array.isArray(formerNames) || formerNames.some((each) => typeof each !== 'string' || each === ''))
      throw new TypeError(`task ${name}: formerNames must be a list of names`);
    if (typeof options.expires === 'object') throw new TypeError(`task ${name}: expires must be a duration`);
    // Refuses a bad default now, not at the first job.
    new EncodedOptions(options, {});
    if ([input, output].some((schema) => schema !== undefined && !('~standard' in Object(schema)))) {
      throw new TypeError(`task ${name}: input and output must be a Standard Schema or typed<T>()`);
    }
    if ([account, lane].some((each) => each !== undefined && typeof each !== 'function')) {
      throw new TypeError(`task ${name}: account and lane must be functions of the arguments`);
    }
    this.queue = queue;
    this.name = name;
    this.declaration = { ...options };
  }

  /**
   * Gives a task from `queue.declare` its handler. `options` override those of the declaration.
   *
   * A second handler is an error. But tests often start an application several times in one process, so a second
   * handler or failure handler replaces the first if the same source line registers it.
   */
  handler(handler: Handler<Args, Returned>, options: RunOptions = {}): this {
    checkOptions('handler()', options, runOptionNames);
    const given = Object.entries(options).filter(([, value]) => value !== undefined);
    const runnable = runnableOf({ ...this.declaration, ...Object.fromEntries(given) }, handler as Runnable['handler']);
    this.queue.refuseWhileServed(`the handler of task ${this.name}`, true);
    if (!this.queue.registrations.add(`handler ${this.name}`, handler, this.handler))
      throw new TypeError(`task ${this.name} already has a handler`);
    this.runnable = runnable;
    return this;
  }

  /** Runs at least once for each job of this task that is dead-lettered, by a worker or by the broker. */
  onFailure(handler: (failure: Failure<Args>) => unknown): this {
    if (typeof handler !== 'function') throw new TypeError(`task ${this.name}: onFailure needs a function`);
    this.queue.refuseWhileServed(`the failure handler of task ${this.name}`, true);
    if (!this.queue.registrations.add(`failure ${this.name}`, handler, this.onFailure))
      throw new TypeError(`task ${this.name} already has a failure handler`);
    this.failureHandler = handler as (failure: Failure) => unknown;
    return this;
  }

  /** Checks the arguments, and resolves once the job is durable. */
  enqueue(input: Input, options: EnqueueOptions = {}): Promise<JobRef<Result>> {
    return this.queue.app.calls.track(() => this.#send(input, options, { isDirect: true }, (job) => this.#push(job)));
  }

  async #push(job: CheckedJob): Promise<JobRef<Result>> {
    const { address, json, timing, headers: own, isUnique, hasGeneratedKey } = job;
    const { app } = this.queue;
    const { queue, partition, key: transactionId } = address;
    const headers = hasGeneratedKey
      ? own
      : { ...own, ...idHeaders, ...(isUnique && aliasHeaders), ...successorHeaders(address) };
    const item = {
      queue,
      partition,
      transactionId,
      payload: { task: this.name },
      ...timing,
      headers: declaring(headers),
    };
    const mayExist = isUnique || !hasGeneratedKey;
    const ref = new JobRef<Result>(app, address, this.declaration.output, mayExist);
    await ref.onPushed(this.name, await app.client.jobs.push(item, json, !mayExist), headers);
    return ref;
  }

  /** Enqueues through the outbox: the job exists if and only if the connection's transaction commits. */
  using(database: OutboxConnection): { enqueue(input: Input, options?: EnqueueOptions): Promise<JobRef<Result>> } {
    checkConnection(database);
    return {
      enqueue: async (input, options = {}) => {
        const until = Math.floor(Date.now() / 1000) + this.queue.forgetSeconds;
        return await this.#send(input, options, { outboxUntil: until }, async (job) => {
          const { ref, entry } = this.#prepared(job);
          const headers = { ...entry.headers, ...this.queue.app.traceHeaders(), [outboxHeader]: String(until) };
          await writeToOutbox(database, this.queue.name, { ...entry, headers });
          return ref;
        });
      },
    };
  }

  /** Builds a job for `job.gather`, `app.enqueueMany` or a broker transaction. */
  prepare(input: Input, options: EnqueueOptions = {}): Promise<PreparedJob<Result>> {
    try {
      const { job, orderedIn, schema } = this.#check(input, options, {});
      this.queue.app.jobOrder.notePrepare(orderedIn, job, schema);
      return Object.assign(Promise.resolve(andThen(job, (checked) => this.#prepared(checked))), { orderedIn, schema });
    } catch (error) {
      return Promise.reject(error);
    }
  }

  /** Like `app.job`, but the result has this task's type. */
  job(id: string): JobRef<Result> {
    return new JobRef(this.queue.app, this.queue.app.job(id).address, this.declaration.output);
  }

  /**
   * The job of a `unique`, `debounce` or idempotency key: the unfinished one, or else the newest that is kept. Give the
   * account and lane if the job has them.
   */
  async find(key: JobKey, options: Pick<EnqueueOptions, 'account' | 'lane'> = {}): Promise<JobRef<Result> | null> {
    checkOptions('find()', options, ['account', 'lane']);
    const given = this.#withDefaultAccount(options);
    const [account, lane] = (['account', 'lane'] as const).map((option) => {
      if (given[option] == null && this.declaration[option] !== undefined)
        throw new TypeError(`find() needs the ${option}, since task ${this.name} declares one`);
      return this.#nameOf(option, given[option], undefined);
    });
    const { app, name } = this.queue;
    const prefix = escapeAccount(account) + separator;
    const address = await findJob(app.client, name, prefix, lane, this.name, keyText('a key', key));
    return address && new JobRef(app, address, this.declaration.output);
  }

  /**
   * Runs the task repeatedly, in place of its schedule with this ID. Resolves with the next run, which an unchanged time keeps.
   *
   * @throws LaneError `conflict` if that schedule belongs to another account.
   */
  schedule(id: JobKey, input: Input, options: ScheduleOptions): Promise<Date> {
    return this.queue.app.calls.track(async () => {
      const [key, time] = [scheduleKey(this.name, id), timeOf(options)];
      const { cron: _cron, timeZone: _timeZone, every: _every, coalesce = true, ...own } = options;
      const next = await this.#send(input, own, { timerKey: key }, (job) =>
        putTimer(this.queue.app.client, this.queue, key, timerJobOf(job, key, coalesce), time),
      );
      await this.#removeSchedules(this.declaration.formerNames ?? [], id);
      return next;
    });
  }

  /** False if there was no such schedule. A run that is enqueued already stays. */
  async unschedule(id: JobKey, ...none: []): Promise<boolean> {
    if (none.length > 0) throw new TypeError('unschedule() takes only an ID, which names one schedule in all accounts');
    const names = [this.name, ...(this.declaration.formerNames ?? [])];
    return await this.queue.app.calls.track(() => this.#removeSchedules(names, id));
  }

  async #removeSchedules(names: readonly string[], id: JobKey): Promise<boolean> {
    return (await Promise.all(names.map((name) => removeTimer(this.queue, scheduleKey(name, id))))).includes(true);
  }

  /** @internal */
  async timerJob(timerKey: string, input: Input, options: EnqueueOptions, coalesce: boolean): Promise<TimerJob> {
    return timerJobOf(await this.#check(input, options, { timerKey }).job, timerKey, coalesce);
  }

  /** The runs of a cron job keep one account, or they would have several lanes, and could overlap. */
  #withDefaultAccount(options: EnqueueOptions): EnqueueOptions {
    const { app, crons } = this.queue;
    if (!app.defaultAccount || options.account !== undefined || this.declaration.account || crons.has(this.name))
      return options;
    const account = app.defaultAccount();
    return account == null ? options : { ...options, account };
  }

  #hasLane(options: EnqueueOptions): boolean {
    const { unique, debounce } = keyOptions(this.declaration, options);
    return Boolean(unique || debounce) || (options.lane ?? this.declaration.lane) !== undefined;
  }

  /** Jobs that may share a lane keep the order of their calls. */
  #send<Sent>(
    input: Input,
    options: EnqueueOptions,
    route: Route,
    send: (job: CheckedJob) => Promise<Sent>,
  ): Promise<Sent> {
    const { job, orderedIn, schema } = this.#check(input, options, route);
    if (orderedIn === null) return Promise.resolve(andThen(job, send));
    return this.queue.app.jobOrder.send(orderedIn, route.outboxUntil ? 'outbox' : 'broker', job, schema, send);
  }

  #check(input: Input, options: EnqueueOptions, route: Route): Checking {
    checkOptions('a job', options, jobOptionNames);
    const encoded = new EncodedOptions(this.declaration, options, Boolean(route.outboxUntil));
    const hasLane = this.#hasLane(options);
    const key = options.key === undefined ? undefined : keyText('a deduplication key', options.key);
    const [json, checking] = this.#encode(input);
    const placed = andThen(
      this.#build(json, checking, this.#withDefaultAccount(options), route, encoded, hasLane),
      (built) =>
        key === undefined || built.address.key.includes(separator) ? built : this.#withPlainKey(built, key, route),
    );
    const job = andThen(placed, (each) =>
      andThen(this.queue.requireEncryption(Boolean(route.outboxUntil)), () => each),
    );
    return { job, orderedIn: hasLane ? this.queue.name : null, schema: checking };
  }

  /** For a job with an escaped key. Release 0.7, or an app with fewer tasks, may have enqueued it with the plain one. */
  async #withPlainKey(job: CheckedJob, given: string, { isDirect }: Route): Promise<CheckedJob> {
    const key = plainKey(this.name, given);
    const partition = job.hasLane ? job.address.partition : job.prefix + (await laneOfKey(key));
    const plainAddress = { ...job.address, partition, key };
    if (!isDirect || successorHeaders(plainAddress)) return { ...job, plainAddress };
    return (await storedTask(this.queue.app.client, plainAddress)) === this.name
      ? { ...job, address: plainAddress }
      : job;
  }

  /** Synchronous if it can be, since keeping the order of promises costs CPU for each job. */
  #build(
    json: string,
    checking: unknown,
    { key: given, account, lane }: EnqueueOptions,
    { outboxUntil = 0, timerKey }: Route,
    options: EncodedOptions,
    hasLane: boolean,
  ): CheckedJob | PromiseLike<CheckedJob> {
    const { queue } = this;
    const { timing, isUnique } = options;
    return andThen(checking, (args) => {
      const key = given === undefined ? newTransactionId() : storedKey(this.name, String(given), queue.tasks.keys());
      const ownAccount = this.#nameOf('account', account, args);
      const prefix = escapeAccount(ownAccount) + separator;
      const own = options.headersFor(this.name, args);
      const headers = timerKey === undefined ? Object.assign(this.#hookHeaders(prefix, args), own) : own;
      const ownLane = this.#nameOf('lane', lane, args);
      refusePlaceholders(this.name, [options.key, given, timerKey, account, lane], args, json);
      if (options.isKeyDeclared) refuseArgumentName(this.name, options.key, args);
      const naming = ownLane ?? (isUnique ? laneOfUnique(own[jobHeaders.unique]) : laneOfKey(timerKey ?? key));
      return andThen(naming, (laneName) => {
        const address = { queue: queue.name, partition: prefix + laneName, key, outboxUntil };
        return { address, json, timing, headers, isUnique, prefix, hasLane, hasGeneratedKey: given === undefined };
      });
    });
  }

  #hookHeaders(prefix: string, args: unknown): Record<string, string> {
    const headers = {};
    for (const hook of this.queue.app.enqueueHooks)
      Object.assign(
        headers,
        ownHeaders(hook({ queue: this.queue.name, task: this.name, account: accountOf(prefix), args }), true),
      );
    return headers;
  }

  /** The payload, and the arguments as the handler will get them, or a promise of them. */
  #encode(input: Input): [json: string, args: unknown] {
    const { declaration } = this;
    const subject = `invalid arguments for task ${this.name}`;
    const { value: data, js } = encode(
      input === undefined ? {} : input,
      'input',
      isValidator(declaration.input),
      subject,
    );
    const json = stringifyJson({ task: this.name, args: data, js }) as string;
    if (!isObject(data) || Array.isArray(data)) throw new TypeError(`${subject}: they must be an object`);
    // The schema gets a copy, as it will in the worker, and may change it.
    const copy = isValidator(declaration.input) ? data : restored({ value: data, js });
    const check = (declaration.input ?? unchecked)['~standard'].validate(copy);
    return [json, andThen(check, (result) => checkedValue(result, subject))];
  }

  #prepared(job: CheckedJob): PreparedJob<Result> {
    const { address, json, timing, isUnique, prefix, hasLane, hasGeneratedKey } = job;
    const { queue, declaration } = this;
    const { partition, key } = address;
    const value = parseJson(json);
    const preparedMs = Date.now();
    const isDated = !hasGeneratedKey && !isUnique;
    const headers = {
      ...job.headers,
      ...(isUnique && aliasHeaders),
      ...successorHeaders(address),
      ...(isDated && { [jobIdHeader]: String(preparedMs) }),
    };
    const message = { partition, transactionId: key, ...timing, headers: declaring(headers) };
    return {
      ref: new JobRef(
        queue.app,
        isDated ? { ...address, preparedMs } : address,
        declaration.output,
        isUnique || !hasGeneratedKey,
      ),
      forgetSeconds: queue.forgetSeconds,
      addressWith: (other) =>
        hasGeneratedKey ? { ...address, key: other, partition: hasLane ? partition : prefix + other } : address,
      plainAddress: job.plainAddress,
      orderedIn: hasLane ? queue.name : null,
      entry: { value, ...message },
      addTo: (transaction) => transaction.push(queue.app.client.queue(queue.name), value, message),
    };
  }

  #nameOf(option: 'account' | 'lane', given: JobKey | undefined, args: unknown): string | undefined {
    const choose = this.declaration[option];
    if (given === undefined && choose === undefined) return undefined;
    const name = given ?? choose?.(args);
    if (typeof name === 'string' || typeof name === 'bigint' || Number.isFinite(name)) return String(name);
    throw new TypeError(`task ${this.name}: the ${option} must be a string or a number, got ${String(name)}`);
  }
}
shareClass(Task, 'Task');
