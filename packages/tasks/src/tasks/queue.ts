/** A queue of tasks, with the options that a worker applies. */
import type { QueueOptionChanges, StandardSchema } from '@lanemq/client';
import { type QueueOptionName, queueOptionTable, readQueueOption } from '@lanemq/protocol';
import { isLaneError, shareClass } from '../values/classes.ts';
import type { Json } from '../values/json.ts';
import { checkBooleans, checkOptions } from '../values/options.ts';
import { type Duration, millis } from '../values/time.ts';
import type { App } from './app.ts';
import { creationOptions, Encryption } from './encryption.ts';
import { escapeAccount, forgetSecondsDefault, type JobPhase, separator } from './job-format.ts';
import { askQueue, type BulkOptions, changeJobs, filterOf, type JobFilter, JobList } from './job-lists.ts';
import { JobRef } from './job-ref.ts';
import { Registrations } from './registrations.ts';
import { listSchedules, type Schedule } from './schedules.ts';
import {
  type Declaration,
  type Handler,
  type RunOptions,
  runnableOf,
  Task,
  type TaskOptions,
  taskOptionNames,
} from './task.ts';

/** Limits across all workers. A missing one stays as it is at the broker, and 0 removes it. */
export interface Limits {
  readonly concurrency?: number;
  /** Can be a fraction, such as `100 / 60`. */
  readonly perSecond?: number;
  /** The most unfinished jobs that are accepted. */
  readonly backlog?: number;
}

export interface QueueOptions {
  readonly limits?: Limits;
  readonly perAccount?: Limits;
  /** How long the jobs of a crashed worker wait. It does not limit a job's length. Default: 60 s. */
  readonly lease?: Duration;
  /**
   * How long finished jobs, their results and their keys are kept; 0 is forever. Default: an hour.
   *
   * If the queue has `retentionSeconds` or `completedRetentionSeconds`, the default is 0. With 0, a result can have only
   * 64 KiB, and is deleted after an hour.
   *
   * With 0, once the broker holds a million finished jobs, their status can lack the start and end times.
   *
   * Until a worker has applied it to a queue, the queue's expired jobs are deleted after an hour.
   */
  readonly forgetAfter?: Duration;
  /**
   * Further queue options, under their names in the HTTP API.
   *
   * `encryptionEnabled` is set before jobs are stored, which costs each call one more request. The token needs `read`
   * for that check, and `manage` unless the queue is encrypted already. Only a process's first job through the outbox
   * is checked, and a job that is on its way is not checked again. So stop the producers and the relay before you
   * delete such a queue.
   */
  readonly options?: QueueOptionChanges;
}

export interface CronOptions
  extends RunOptions,
    Pick<TaskOptions<void>, 'formerNames' | 'priority' | 'expires' | 'headers'> {
  readonly name: string;
  /** Default: UTC. */
  readonly timeZone?: string;
  /** At most one run waits, so a night without workers leaves one job. Default: false. */
  readonly coalesce?: boolean;
}

type WithOutput<Returned, Result> = { readonly output: StandardSchema<Returned, Result> };

const limitNames = { concurrency: 'maxLeasedPartitions', perSecond: 'maxPerSecond', backlog: 'maxSize' };

function limitOptions(limits: Limits = {}, suffix = ''): Record<string, number> {
  checkOptions('a limit', limits, Object.keys(limitNames));
  return Object.fromEntries(Object.entries(limits).map(([name, n]) => [limitNames[name as keyof Limits] + suffix, n]));
}

const seconds = (name: string, duration: Duration | undefined): number | undefined =>
  duration === undefined ? undefined : Math.ceil(millis(name, duration) / 1000);

export class Queue {
  readonly app: App;
  readonly name: string;
  /** @internal By their names and former names. */
  readonly tasks = new Map<string, Task>();
  /** @internal By task. */
  readonly crons = new Map<string, { readonly cron: string; readonly timeZone: string; readonly coalesce: boolean }>();
  /** @internal */
  readonly options: QueueOptionChanges = {};
  /** @internal */
  readonly registrations = new Registrations();
  readonly #encryption = new Encryption();

  /** @internal */
  constructor(app: App, name: string) {
    this.app = app;
    this.name = name;
  }

  /** @internal */
  get forgetSeconds(): number {
    return Number(this.options.forgetAfterSeconds) || forgetSecondsDefault;
  }

  /** @internal */
  addOptions(given: QueueOptions): void {
    checkOptions(`queue ${this.name}`, given, ['limits', 'perAccount', 'lease', 'forgetAfter', 'options']);
    const own: Record<string, unknown> = {
      ...limitOptions(given.limits),
      ...limitOptions(given.perAccount, 'PerAccount'),
      accountSeparator: given.perAccount && separator,
      leaseTime: seconds('lease', given.lease),
      forgetAfterSeconds: seconds('forgetAfter', given.forgetAfter),
    };
    checkOptions(`queue ${this.name}`, given.options ?? {}, [...Object.keys(queueOptionTable), 'maxQueueSize']);
    const declared = [...Object.entries(own), ...Object.entries(given.options ?? {})];
    if ((given.options?.accountSeparator ?? separator) !== separator) {
      throw new TypeError(`the account separator of a task queue is always '${separator}'`);
    }
    if (own['forgetAfterSeconds'] === 0) {
      const remedy = "use '1s' to forget them soon, or options: { forgetAfterSeconds: 0 } to keep them";
      this.app.warnOnce(`queue ${this.name}: a forgetAfter of 0 keeps finished jobs forever: ${remedy}`);
    }
    const options: Record<string, unknown> = { ...this.options };
    for (const [alias, value] of declared.filter(([, each]) => each !== undefined)) {
      const name = (alias === 'maxQueueSize' ? 'maxSize' : alias) as QueueOptionName;
      const isChecked = value !== null && !(name === 'spread' && typeof value === 'boolean');
      const read = isChecked ? readQueueOption(name, value) : null;
      if (read?.ok === false) throw new TypeError(`queue ${this.name}: ${read.message}`);
      const earlier = JSON.stringify(options[name] ?? value);
      if (earlier !== JSON.stringify(value)) throw new TypeError(`queue ${this.name} already has ${name}=${earlier}`);
      if (!(name in options)) this.refuseWhileServed(`the option ${name}`, false);
      options[name] = value;
    }
    Object.assign(this.options, options);
  }

  /** @internal A worker keeps the handlers and options that it has started with. */
  refuseWhileServed(what: string, isHandler: boolean): void {
    if (![...this.app.serving].some((serves) => serves(this.name, isHandler))) return;
    const remedy = 'declare it before worker.start(), or give the worker `queues` without this one';
    throw new TypeError(`queue ${this.name} got ${what} after its worker had started: ${remedy}`);
  }

  /** @internal Undefined if a job may be stored at once. */
  requireEncryption(isForOutbox: boolean): Promise<void> | undefined {
    return this.options.encryptionEnabled
      ? this.#encryption.require(this.app.client, this.name, this.options, isForOutbox)
      : undefined;
  }

  /** Declares a task with its handler. The arguments are an object, and travel as JSON, as does the result. */
  task<Returned, Result, Args = void, Input = Args>(
    options: TaskOptions<Args, Input> & WithOutput<Returned, Result>,
    handler: Handler<Args, NoInfer<Returned>>,
  ): Task<Input, Result, Args, Returned>;
  task<Returned, Args = void, Input = Args>(
    options: TaskOptions<Args, Input> & { readonly output?: never },
    handler: Handler<Args, Returned>,
  ): Task<Input, Json<Returned>, Args, Returned>;
  task(options: Declaration, handler: Handler<unknown, unknown>): unknown {
    return this.#add(this.task, options, handler).handler(handler);
  }

  /** Declares a task without its handler, for code that only enqueues. The worker's code calls `task.handler`. */
  declare<Args = void, Input = Args, Returned = unknown, Result = Returned>(
    options: TaskOptions<Args, Input> & Partial<WithOutput<Returned, Result>>,
  ): Task<Input, Result, Args, Returned>;
  declare(options: Declaration, ...none: unknown[]): unknown {
    if (none.length > 0) throw new TypeError('declare() takes no handler: use queue.task(options, handler)');
    return this.#add(this.declare, options);
  }

  /** Declares a task without arguments that runs on a schedule, once however many workers declare it. */
  cron<Returned>(
    expression: string,
    { timeZone = 'UTC', coalesce = false, ...options }: CronOptions,
    handler: Handler<void, Returned>,
  ): Task<void, Json<Returned>, void, Returned> {
    checkOptions('cron()', options, [...taskOptionNames, 'timeZone', 'coalesce']);
    checkBooleans({ coalesce });
    // Runs share a lane, so that they never overlap.
    const declaration = { lane: () => `cron${separator}${options.name}`, ...options } as Declaration;
    const run = handler as Handler<unknown, unknown>;
    const task = this.#add(this.cron, declaration, run).handler(run);
    this.crons.set(task.name, { cron: expression, timeZone, coalesce });
    return task as Task<void, Json<Returned>, void, Returned>;
  }

  /** A job that SQL or HTTP has enqueued, by its partition and `transactionId`. */
  job(partition: string, key: string): JobRef {
    return new JobRef(this.app, { queue: this.name, partition, key, outboxUntil: 0 });
  }

  /** The number of jobs in each phase. */
  async counts(...filter: [] | [Pick<JobFilter, 'account'>]): Promise<Record<JobPhase, number>> {
    const fields = filterOf('counts()', filter, ['account']);
    return (await askQueue<{ counts: Record<JobPhase, number> }>(this, 'GET', ['jobs', 'counts'], fields)).counts;
  }

  /** The matching jobs, newest first. */
  jobs(...filter: [] | [JobFilter]): JobList {
    return new JobList(this, filter);
  }

  /** The matching schedules from `task.schedule`, by task and ID. */
  schedules(...filter: [] | [Pick<JobFilter, 'account' | 'task'>]): AsyncGenerator<Schedule, void, undefined> {
    return listSchedules(this, filterOf('schedules()', filter, ['account', 'task']));
  }

  /** Runs the matching failed jobs again, with their IDs and stored steps. Resolves with their number. */
  retry(...options: [] | [BulkOptions]): Promise<number> {
    return this.app.calls.track(() => changeJobs(this, 'retry', options));
  }

  /** Cancels the matching jobs: without `phase`, the unfinished ones. Resolves with their number. */
  cancel(...options: [] | [BulkOptions]): Promise<number> {
    return this.app.calls.track(() => changeJobs(this, 'cancel', options));
  }

  /** No job starts until `resume`, on any worker. Running jobs finish, and `enqueue` still works. */
  async pause(...none: []): Promise<void> {
    await this.app.calls.track(() => this.#setPause('pause', none));
  }

  async resume(...none: []): Promise<void> {
    await this.app.calls.track(() => this.#setPause('resume', none));
  }

  async #setPause(action: 'pause' | 'resume', given: readonly unknown[]): Promise<void> {
    if (given.length > 0) throw new TypeError(`${action}() applies to the whole queue, and takes no filter`);
    const queue = this.app.client.queue(this.name);
    try {
      await queue[action]();
    } catch (error) {
      if (!isLaneError(error) || error.code !== 'not_found') throw error;
      await queue.configure(creationOptions(this.options));
      await queue[action]();
    }
  }

  /** Overrides `perAccount` for one customer, and sets its share of the workers. */
  async configureAccount(
    account: string,
    { weight, priority, ...limits }: Limits & { readonly weight?: number; readonly priority?: number },
  ): Promise<void> {
    const shares = { ...(weight !== undefined && { weight }), ...(priority !== undefined && { priority }) };
    const settings = { ...limitOptions(limits), ...shares };
    const queue = this.app.client.queue(this.name);
    await this.app.calls.track(async () => {
      await queue.configure({ accountSeparator: separator });
      await queue.account(escapeAccount(account)).configure(settings);
    });
  }

  #add(method: CallableFunction, options: Declaration, handler?: Handler<unknown, unknown>): Task {
    const declared = new Task(this, options);
    // Checks the remaining options before the name is taken.
    if (handler !== undefined) {
      runnableOf(options, handler);
      this.refuseWhileServed(`the task ${declared.name}`, true);
    }
    const names = [declared.name, ...(options.formerNames ?? [])];
    for (const name of names) {
      if (!this.registrations.add(`task ${name}`, handler ?? Object.keys(options), method))
        throw new TypeError(`queue ${this.name} already has a task ${name}`);
    }
    const task = this.tasks.get(declared.name) ?? declared;
    task.declaration = declared.declaration;
    if (task.declaration.account ?? this.app.defaultAccount)
      Object.assign(this.options, { accountSeparator: separator });
    for (const name of names) this.tasks.set(name, task);
    return task;
  }
}
shareClass(Queue, 'Queue');
