/** `@lanemq/tasks/worker`: runs the tasks of an app, from its start to its stop. */
import { once } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { constants } from 'node:os';
import { type LaneClient, LaneError } from '@lanemq/client';
import { parseSize } from '@lanemq/protocol';
import type { App } from '../tasks/app.ts';
import type { Queue } from '../tasks/queue.ts';
import type { Runnable } from '../tasks/task.ts';
import { isLaneError } from '../values/classes.ts';
import { checkOptions, wholeNumber } from '../values/options.ts';
import { type Duration, millis, sleep, within } from '../values/time.ts';
import { applyCrons, applyOptions } from './declarations.ts';
import { FailureSweep } from './failures.ts';
import { childMark, moduleUrl } from './load-app.ts';
import { metricsText } from './metrics.ts';
import { ProcessPool } from './processes.ts';
import { type Log, QueueRunner, type RunnerContext } from './queue-runner.ts';
import type { RunningJob } from './running-job.ts';
import { Slots } from './slots.ts';
import { UnknownTasks } from './unknown-tasks.ts';

export { loadApp } from './load-app.ts';

export interface WorkerOptions {
  /** Jobs at a time, of all queues together. Default: 10. */
  readonly concurrency?: number | undefined;
  /** Default: every queue that has a handler. */
  readonly queues?: readonly string[] | undefined;
  /** How long running jobs may go on after a stop. Default: 25 s. */
  readonly grace?: Duration | undefined;
  /** How long a job waits for a worker that has its task, before it is dead-lettered. Default: 15 min. */
  readonly unknownTaskWait?: Duration | undefined;
  /** The path or URL of the module that a child process imports to get the app and its handlers. */
  readonly module?: string | URL | undefined;
  /** A child process is replaced after this many jobs. */
  readonly maxTasksPerChild?: number | undefined;
  /** A child process is replaced after a job that leaves its RSS above these bytes, or a size such as `512MiB`. */
  readonly maxMemoryPerChild?: number | string | undefined;
  /** Serves `/health` and `/metrics` on this port. */
  readonly healthPort?: number | undefined;
  /** Default: 127.0.0.1. */
  readonly healthHost?: string | undefined;
}

const optionNames = [
  ...['concurrency', 'queues', 'grace', 'unknownTaskWait', 'healthPort', 'healthHost'],
  ...['module', 'maxTasksPerChild', 'maxMemoryPerChild'],
];
const tickMs = 1000;
const sweepMs = 5000;
/** A job counts as hung if it still runs this long after its interruption. */
const hungMs = 5000;
const closeMs = 2000;
const unhealthyBlockMs = 30_000;
const signals = ['SIGTERM', 'SIGINT'] as const;

function memoryBytes(size: number | string | undefined): number {
  const bytes = typeof size === 'string' ? parseSize(size) : (size ?? Number.POSITIVE_INFINITY);
  if (bytes !== undefined && bytes >= 1024 ** 2) return bytes;
  throw new TypeError(`maxMemoryPerChild must be a size of at least 1MiB, such as 512MiB, got ${size}`);
}

const runnablesOf = ({ tasks }: Queue): Runnable[] => [...tasks.values()].flatMap(({ runnable }) => runnable ?? []);

const isHung = ({ interruption }: RunningJob): boolean =>
  interruption !== null && performance.now() - interruption.atMs > hungMs;

export class Worker {
  /** @internal */
  readonly runners: QueueRunner[] = [];
  /** @internal */
  readonly sweeps: FailureSweep[] = [];
  /** @internal Set by the test broker. Its worker skips retry delays and cron jobs. */
  observer: RunnerContext['onRun'] | null = null;
  /** @internal Set by the test broker. */
  waitingJobs: RunnerContext['waitingJobs'] = null;
  /** Resolves once the worker has stopped, with the error that stopped it or null. */
  readonly stopped: Promise<Error | null>;
  readonly #app: App;
  readonly #options: WorkerOptions;
  readonly #concurrency: number;
  readonly #graceMs: number;
  readonly #unknownTasks: UnknownTasks;
  readonly #childLimits: { readonly maxTasks: number; readonly maxMemoryBytes: number };
  readonly #control: LaneClient;
  readonly #stopping = new AbortController();
  readonly #exits = { max_tasks: 0, max_memory: 0, crashed: 0, killed: 0 };
  #processes: ProcessPool | null = null;
  #server: Server | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #started: Promise<void> | null = null;
  #consumers: Promise<unknown> = Promise.resolve();
  #state: 'starting' | 'ready' | 'stopped' = 'starting';
  #error: Error | null = null;
  #isInOutage = false;
  #isSweeping = false;
  #sweepAtMs = 0;
  #tickedAtMs = 0;
  #blockedForMs = 0;

  constructor(app: App, options: WorkerOptions = {}) {
    checkOptions('a worker', options, optionNames);
    const { maxTasksPerChild: maxTasks } = options;
    this.#app = app;
    this.#options = { ...options };
    this.#concurrency = wholeNumber('concurrency', options.concurrency ?? 10, 1);
    this.#graceMs = millis('grace', options.grace ?? '25s');
    this.#unknownTasks = new UnknownTasks(millis('unknownTaskWait', options.unknownTaskWait ?? '15m'));
    this.#childLimits = {
      maxTasks: maxTasks === undefined ? Number.POSITIVE_INFINITY : wholeNumber('maxTasksPerChild', maxTasks, 1),
      maxMemoryBytes: memoryBytes(options.maxMemoryPerChild),
    };
    this.#control = app.createClient();
    this.stopped = once(this.#stopping.signal, 'abort').then(() => this.#shutDown());
  }

  /** Applies the declarations and starts to take jobs. It waits for an unavailable broker, and handles no signals. */
  start(): Promise<void> {
    this.#started ??= this.#start().catch((error: unknown) => {
      if (this.#stopping.signal.aborted) return;
      this.#fail(error);
      throw error;
    });
    return this.#started;
  }

  /** Returns the jobs that have not started, and gives the others the grace time. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.stopped;
  }

  /**
   * Runs until SIGTERM or SIGINT, and then closes the app. Rejects if an error stops the worker. It exits the process
   * after a second signal, or if a job cannot be stopped.
   */
  async run(): Promise<void> {
    const onSignal = (signal: (typeof signals)[number]): void => {
      if (this.#stopping.signal.aborted) void this.#exit(128 + constants.signals[signal]);
      else this.#log('info', `${signal}: the worker stops within ${this.#graceMs / 1000} s`);
      this.#stopping.abort();
    };
    for (const signal of signals) process.on(signal, onSignal);
    this.start().catch(() => {});
    const error = await this.stopped;
    if (this.#running().length > 0) await this.#exit(1);
    // Sends the messages that jobs have buffered.
    await within(closeMs, this.#app.close());
    for (const signal of signals) process.off(signal, onSignal);
    if (error !== null) throw error;
  }

  /** Why the worker is not healthy, or null. `/health` then responds with 503. */
  get problem(): string | null {
    if (this.#state === 'stopped' || this.#error !== null) return 'it has stopped';
    if (this.#state === 'starting') return 'it is starting';
    if (this.#isInOutage) return 'the broker is unavailable';
    const blockedMs = Math.max(this.#blockedForMs, performance.now() - this.#tickedAtMs);
    if (blockedMs > unhealthyBlockMs) return 'its event loop is blocked';
    const isStuck = this.#running().filter(isHung).length >= this.#concurrency;
    return isStuck ? 'all its slots are held by hung jobs' : null;
  }

  /** The metrics in the text format of Prometheus. */
  metrics(): string {
    const tasks = this.runners.flatMap((runner) =>
      [...runner.tasks].map(([name, { metrics }]) => {
        const jobs = [...runner.running].filter(({ task }) => task === name);
        return { metrics, running: jobs.length, hung: jobs.filter(isHung).length };
      }),
    );
    const unknown = this.runners.map(({ name, unknownJobs }) => [name, unknownJobs] as const);
    const slots = this.#concurrency;
    return metricsText({ tasks, unknown, exits: this.#exits, slots, isHealthy: this.problem === null });
  }

  async #start(): Promise<void> {
    if (childMark in globalThis) throw new TypeError('the module of a child process must not start a worker');
    const queues = this.#servedQueues();
    this.#stopping.signal.throwIfAborted();
    this.#processes = this.#createPool(queues);
    await this.#serveHealth();
    this.#stopping.signal.throwIfAborted();
    // A module that a child cannot load fails the start, before any job is taken.
    this.#processes?.release(await this.#processes.acquire());
    const context = this.#runnerContext();
    for (const queue of queues) await this.#declare(queue, context);
    this.#stopping.signal.throwIfAborted();
    const consumers = this.runners.map((runner) => runner.consume().then(() => this.#stopping.abort(), this.#fail));
    this.#consumers = Promise.all(consumers);
    this.#state = 'ready';
    this.#tickedAtMs = performance.now();
    this.#tick();
    const tasks = this.runners.map(({ name, tasks }) => `${name}: ${[...tasks.keys()].join(', ')}`);
    this.#log('info', `the worker is ready, with ${this.#concurrency} slots (${tasks.join('; ')})`);
  }

  #servedQueues(): Queue[] {
    const served = [...this.#app.queues.values()].filter((queue) => runnablesOf(queue).length > 0);
    const names = served.map(({ name }) => name);
    const { queues = names } = this.#options;
    if (queues.length === 0) throw new TypeError('the app has no handlers: import the modules that define them');
    const unknown = queues.find((name) => !names.includes(name));
    if (unknown !== undefined) throw new TypeError(`the app has no handlers in a queue ${unknown}, only in: ${names}`);
    return served.filter(({ name }) => queues.includes(name));
  }

  #createPool(queues: readonly Queue[]): ProcessPool | null {
    const { module } = this.#options;
    const tasks = queues.flatMap((queue) =>
      runnablesOf(queue).flatMap(({ name, isInProcess }) => (isInProcess ? [[queue.name, name] as const] : [])),
    );
    if (tasks.length === 0 || (module === undefined && this.observer !== null)) return null;
    if (module === undefined) throw new TypeError(`task ${tasks[0][1]} runs in a process: give the worker a module`);
    return new ProcessPool(this.#app, { module: moduleUrl(module), tasks, ...this.#childLimits }, (reason) => {
      this.#exits[reason] += 1;
    });
  }

  #runnerContext(): RunnerContext {
    return {
      app: this.#app,
      control: this.#control,
      concurrency: this.#concurrency,
      slots: new Slots(this.#concurrency, this.#stopping.signal),
      stopping: this.#stopping.signal,
      unknownTasks: this.#unknownTasks,
      processes: this.#processes,
      skipsDelays: this.observer !== null,
      waitingJobs: this.waitingJobs,
      log: this.#log,
      onOutage: (error) => void this.#watchOutage(error),
      onFatal: this.#fail,
      onRun: (runner, result, error) => {
        if (result === 'dead') this.#sweepAtMs = 0;
        this.observer?.(runner, result, error);
      },
    };
  }

  async #declare(queue: Queue, context: RunnerContext): Promise<void> {
    const add = async (name: string, tasks: readonly Runnable[], source: Queue | null) => {
      const runner = new QueueRunner(context, name, tasks, source === null);
      const retries = Math.max(...tasks.map((task) => task.retries));
      const options = await this.#apply(`the options of queue ${name}`, () =>
        applyOptions(this.#control, name, source?.options ?? {}, retries),
      );
      runner.resultSeconds = options?.forgetAfterSeconds || queue.forgetSeconds;
      runner.hasMaxDeliveries = Number((options ?? source?.options)?.maxDeliveries) > 0;
      this.runners.push(runner);
      return options;
    };
    const options = await add(queue.name, runnablesOf(queue), queue);
    if (this.observer === null)
      await this.#apply(`the cron jobs of queue ${queue.name}`, () => applyCrons(this.#control, queue));
    const sweep = new FailureSweep(this.#control, queue);
    if (sweep.tasks.length === 0) return;
    if (
      options !== undefined &&
      (Number(options.ttl) > 0 || !(options.deadLetterQueue || options.dlqAfterMaxRetries))
    ) {
      this.#log('warn', `queue ${queue.name} has a ttl or no dead-letter queue, so onFailure can miss jobs`);
    }
    await add(sweep.queueName, sweep.tasks, null);
    this.sweeps.push(sweep);
  }

  async #apply<T>(what: string, apply: () => Promise<T>): Promise<T | undefined> {
    for (;;) {
      try {
        return await apply();
      } catch (error) {
        if (!isLaneError(error) || this.#stopping.signal.aborted) throw error;
        if (error.status === 403 || error.status === 409) {
          this.#log('warn', `${what} were not applied, and the worker goes on without them: ${error.message}`);
          return undefined;
        }
        if (!error.retriable) throw error;
        this.#log('warn', `the broker is unavailable, and the worker keeps trying: ${error.message}`);
        await sleep(1000);
      }
    }
  }

  async #serveHealth(): Promise<void> {
    const { healthPort, healthHost = '127.0.0.1' } = this.#options;
    if (healthPort === undefined) return;
    this.#server = createServer(({ url = '' }, response) => {
      const [path] = url.split('?');
      const { problem } = this;
      const health = { healthy: problem === null, problem, running: this.#running().length };
      if (path === '/metrics') response.setHeader('content-type', 'text/plain; version=0.0.4').end(this.metrics());
      else if (path !== '/health') response.writeHead(404).end();
      else response.writeHead(problem ? 503 : 200, { 'content-type': 'application/json' }).end(JSON.stringify(health));
    });
    await once(this.#server.listen(healthPort, healthHost), 'listening');
    this.#log('info', `health and metrics on http://${healthHost}:${(this.#server.address() as AddressInfo).port}`);
  }

  #tick(): void {
    const nowMs = performance.now();
    this.#blockedForMs = nowMs - this.#tickedAtMs - tickMs;
    this.#tickedAtMs = nowMs;
    const tasks = this.runners.flatMap(({ recent }) => [...recent]);
    if (this.#blockedForMs > tickMs && tasks.length > 0) {
      const blocked = `the event loop was blocked for ${Math.round(this.#blockedForMs / 1000)} s`;
      const advice = "No lease is renewed meanwhile: give CPU-bound tasks runIn: 'process'";
      this.#log('warn', `${blocked} while these tasks ran: ${tasks.join(', ')}. ${advice}`);
    }
    for (const { recent, running, tasks } of this.runners) {
      recent.clear();
      for (const job of running) {
        job.watchLease();
        if (!tasks.get(job.task)?.task.isInProcess) recent.add(job.task);
      }
    }
    if (nowMs >= this.#sweepAtMs && this.observer === null) void this.#sweep();
    this.#timer = setTimeout(() => this.#tick(), tickMs);
  }

  async #sweep(): Promise<void> {
    if (this.#isSweeping || this.#stopping.signal.aborted) return;
    this.#isSweeping = true;
    this.#sweepAtMs = performance.now() + sweepMs;
    for (const sweep of this.sweeps) {
      await sweep.sweep().catch(({ message }: Error) => {
        if (this.#state !== 'stopped') this.#log('warn', `the jobs of ${sweep.queueName} are delayed: ${message}`);
      });
    }
    this.#isSweeping = false;
  }

  /** The client's consumer reports a failed request, but not its recovery. */
  async #watchOutage(cause: unknown): Promise<void> {
    if (this.#isInOutage) return;
    this.#isInOutage = true;
    this.#log('warn', `the broker is unavailable, and the worker keeps trying: ${(cause as Error).message}`);
    const isDown = (error: unknown): boolean => isLaneError(error) && error.retriable;
    const probe = () => this.#control.admin.getQueueDepth(this.runners[0].name, undefined, { partitionsLimit: 1 });
    while (await probe().then(() => false, isDown)) await sleep(1000);
    this.#isInOutage = false;
    if (this.#state !== 'stopped') this.#log('info', 'the broker is available again');
  }

  #running(): RunningJob[] {
    return this.runners.flatMap(({ running }) => [...running]);
  }

  readonly #fail = (error: unknown): void => {
    if (this.#error === null) this.#log('error', `the worker stops: ${(error as Error).message}`);
    this.#error ??= error as Error;
    this.#stopping.abort();
  };

  async #shutDown(): Promise<Error | null> {
    this.#processes?.stopAcquiring();
    if (!(await within(this.#graceMs, this.#consumers))) {
      const reason = new LaneError({ code: 'closed', message: 'the grace time of the worker has ended' });
      for (const job of this.#running()) job.interrupt(reason);
      await within(hungMs, this.#consumers);
    }
    for (const { task } of this.#running()) this.#log('error', `a job of task ${task} ignores its signal, and goes on`);
    this.#state = 'stopped';
    clearTimeout(this.#timer);
    await Promise.all([this.#control.close(), this.#processes?.close()]);
    await within(tickMs, Promise.resolve(this.#started));
    this.#server?.close().closeAllConnections();
    return this.#error;
  }

  async #exit(code: number): Promise<never> {
    await within(1000, Promise.all(this.runners.map((runner) => runner.abandon())));
    process.exit(code);
  }

  /** Continuation lines are indented, so that the text of a job cannot forge an entry. */
  readonly #log: Log = (level, text) => {
    const { logger = console, structuredLogs } = this.#app.options;
    if (this.observer !== null && level === 'info') return;
    const message = `lanemq: ${text.replace(/\n */g, '\n    ').replace(/[^\P{Cc}\n]/gu, ' ')}`;
    logger?.[level](structuredLogs ? { event: 'worker', message } : message);
  };
}
