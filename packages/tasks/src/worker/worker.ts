/** `@lanemq/tasks/worker`: runs the tasks of an app, from its start to its stop. */
import { once, setMaxListeners } from 'node:events';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { constants } from 'node:os';
import { type LaneClient, LaneError } from '@lanemq/client';
import { parseSize } from '@lanemq/protocol';
import { Parents } from '../steps/parents.ts';
import type { App } from '../tasks/app.ts';
import { throughOutage } from '../tasks/outage.ts';
import type { Queue } from '../tasks/queue.ts';
import type { Runnable } from '../tasks/task.ts';
import { checkOptions, wholeNumber } from '../values/options.ts';
import { type Duration, millis, within } from '../values/time.ts';
import { ChildSweep } from './child-sweep.ts';
import { CrashTrials } from './crash-trials.ts';
import { Crons } from './crons.ts';
import { Declarations } from './declarations.ts';
import { FailureSweep } from './failures.ts';
import { Heartbeat } from './heartbeat.ts';
import { JobLines } from './job-lines.ts';
import { LeaseThread } from './lease-thread.ts';
import { childMark, moduleUrl } from './load-app.ts';
import { metricsText } from './metrics.ts';
import { ProcessPool } from './processes.ts';
import { type Log, QueueRunner, type RunnerContext } from './queue-runner.ts';
import { Reaper } from './reaper.ts';
import type { RunningJob } from './running-job.ts';
import { hasFailureHandlers, runnablesOf, Scheduler, type SchedulerOptions, type Slots } from './scheduler.ts';
import { UnknownTasks } from './unknown-tasks.ts';

export { loadApp } from './load-app.ts';

export interface WorkerOptions extends SchedulerOptions {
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
  ...['concurrency', 'queueConcurrency', 'queues', 'strictOrder'],
  ...['grace', 'unknownTaskWait', 'healthPort', 'healthHost'],
  ...['module', 'maxTasksPerChild', 'maxMemoryPerChild'],
];
const tickMs = 1000;
const sweepMs = 5000;
const childSweepMs = 1500;
/** A job counts as hung if it still runs this long after its interruption. */
const hungMs = 5000;
const outageWarningMs = 30_000;
const closeMs = 2000;
const unhealthyBlockMs = 30_000;
const stoppedText = 'the worker was stopped, and runs no more jobs: create a new Worker for each start';
const signals = ['SIGTERM', 'SIGINT'] as const;

function memoryBytes(size: number | string | undefined): number {
  const bytes = typeof size === 'string' ? parseSize(size) : (size ?? Number.POSITIVE_INFINITY);
  if (bytes !== undefined && bytes >= 1024 ** 2) return bytes;
  throw new TypeError(`maxMemoryPerChild must be a size of at least 1MiB, such as 512MiB, got ${size}`);
}

/** To a client that has never reached the broker, a proxy's error page is a wrong URL. A worker waits for the route to return. */
const isUnavailable = ({ retriable, request, status }: LaneError): boolean =>
  retriable || (request !== null && status !== 0 && status !== 401);

const isHung = ({ interruption }: RunningJob): boolean =>
  interruption !== null && performance.now() - interruption.atMs > hungMs;

/**
 * Runs the tasks of an app. Declare handlers, cron jobs and queue options before it starts.
 *
 * While a handler blocks the event loop, a thread renews the leases. That thread connects directly, without a custom
 * `fetch` or dispatcher. It rereads `LANEMQ_TOKEN_FILE`, but cannot call a `bearerToken` function.
 */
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
  readonly #scheduler: Scheduler;
  readonly #graceMs: number;
  readonly #unknownTasks: UnknownTasks;
  readonly #childLimits: { readonly maxTasks: number; readonly maxMemoryBytes: number };
  readonly #control: LaneClient;
  readonly #jobLines: JobLines;
  readonly #stopping = new AbortController();
  readonly #exits = { max_tasks: 0, max_memory: 0, crashed: 0, killed: 0 };
  #heartbeat: Heartbeat | null = null;
  #leaseThread: LeaseThread | null = null;
  #processes: ProcessPool | null = null;
  #reaper: Reaper | null = null;
  #server: Server | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #started: Promise<void> | null = null;
  #consumers: Promise<unknown> = Promise.resolve();
  #state: 'starting' | 'ready' | 'stopped' = 'starting';
  #error: Error | null = null;
  #isInOutage = false;
  #isSweeping = false;
  #ownsProcess = false;
  #sweepAtMs = 0;
  #childSweep: ChildSweep | null = null;
  #childSweepAtMs = 0;
  #tickedAtMs = 0;
  #blockedForMs = 0;

  constructor(app: App, options: WorkerOptions = {}) {
    checkOptions('a worker', options, optionNames);
    const { maxTasksPerChild: maxTasks } = options;
    this.#app = app;
    this.#options = { ...options };
    this.#scheduler = new Scheduler(options);
    this.#graceMs = millis('grace', options.grace ?? '25s');
    this.#unknownTasks = new UnknownTasks(millis('unknownTaskWait', options.unknownTaskWait ?? '15m'));
    this.#childLimits = {
      maxTasks: maxTasks === undefined ? Number.POSITIVE_INFINITY : wholeNumber('maxTasksPerChild', maxTasks, 1),
      maxMemoryBytes: memoryBytes(options.maxMemoryPerChild),
    };
    this.#jobLines = new JobLines(app.options);
    // Its writes are made again by the next worker, so they must not delay a stop.
    this.#control = app.createClient({ closeTimeoutMillis: 0 });
    // Each queue has a listener.
    setMaxListeners(0, this.#stopping.signal);
    this.stopped = once(this.#stopping.signal, 'abort').then(() => this.#shutDown());
  }

  /** Applies the declarations and starts to take jobs. It waits for an unavailable broker, and handles no signals. */
  async start(): Promise<void> {
    this.#refuseRestart();
    this.#started ??= this.#start().catch((error: unknown) => {
      if (this.#stopping.signal.aborted) return;
      this.#fail(error);
      throw error;
    });
    await this.#started;
  }

  #refuseRestart(): void {
    if (!this.#stopping.signal.aborted) return;
    if (this.#started !== null) throw this.#error ?? new TypeError(stoppedText);
    // An application that gets a signal while it boots stops its worker before the first start.
    this.#app.warnOnce(stoppedText);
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
    // An application may stop its worker between `start` and this call, which then only cleans up.
    if (this.#state === 'stopped') this.#app.warnOnce(stoppedText);
    const onSignal = (signal: (typeof signals)[number]): void => {
      if (this.#stopping.signal.aborted) void this.#exit(128 + constants.signals[signal]);
      else this.#log('info', `${signal}: the worker stops within ${this.#graceMs / 1000} s`);
      this.#stopping.abort();
    };
    for (const signal of signals) process.on(signal, onSignal);
    this.#ownsProcess = true;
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
    const hung = this.runners.flatMap(({ running, slots }) => [...running].filter(isHung).map(() => slots));
    const isStuck = this.runners.some(({ slots }) => hung.filter((each) => each === slots).length >= slots.count);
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
    const slots = this.#scheduler.slots;
    return metricsText({ tasks, unknown, exits: this.#exits, slots, isHealthy: this.problem === null });
  }

  async #start(): Promise<void> {
    if (childMark in globalThis) throw new TypeError('the module of a child process must not start a worker');
    const queues = this.#scheduler.assign(this.#app);
    this.#refuseDuplicateNames();
    this.#refuseUnusedOptions(queues);
    this.#stopping.signal.throwIfAborted();
    this.#processes = this.#createPool([...queues.keys()]);
    this.#holdDeclarations([...queues.keys()]);
    await this.#serveHealth();
    this.#stopping.signal.throwIfAborted();
    if (this.observer === null) this.#leaseThread = new LeaseThread(this.#log);
    const threadStarted = this.#leaseThread?.start(this.#app);
    // A module that a child cannot load fails the start, before any job is taken.
    this.#processes?.release(await this.#processes.acquire());
    const context = this.#runnerContext();
    const crons = this.observer === null ? new Crons(context, this.#unknownTasks.waitMs) : null;
    const declarations = new Declarations({
      ...context,
      crons,
      whenAvailable: (request) => this.#whenAvailable(request),
    });
    for (const [queue, slots] of queues) await this.#declare(queue, slots, context, declarations);
    // Once the app's client has reached the broker, it takes a proxy's error page for an outage.
    await this.#whenAvailable(() => this.#probe(this.#app.jobClient)).catch(() => {});
    this.#stopping.signal.throwIfAborted();
    await this.#startHeartbeat(context, declarations, crons);
    await threadStarted;
    this.#stopping.signal.throwIfAborted();
    this.#reaper = new Reaper(
      (job) => this.runners.some(({ running }) => running.has(job as RunningJob)),
      this.#ownsProcess,
    );
    const consumers = this.runners.map((runner) => runner.consume().then(() => this.#stopping.abort(), this.#fail));
    this.#consumers = Promise.all(consumers);
    this.#state = 'ready';
    this.#tickedAtMs = performance.now();
    this.#tick();
    const tasks = this.runners.map(({ name, tasks }) => `${name}: ${[...tasks.keys()].join(', ')}`);
    this.#log('info', `the worker is ready, with ${this.#scheduler.slots} slots (${tasks.join('; ')})`);
  }

  #refuseDuplicateNames(): void {
    for (const { name, registrations } of this.#app.queues.values()) {
      if (registrations.duplicate !== null) {
        const cure = 'give each task its own name, or call app.close() before the application boots again';
        const message = `queue ${name} got the ${registrations.duplicate} twice: ${cure}`;
        if (this.observer === null) throw new TypeError(message);
        // Under `drain`, an earlier test may have booted the application without a worker.
        this.#log('warn', message);
      }
      registrations.endBoot();
    }
  }

  #refuseUnusedOptions(served: ReadonlyMap<Queue, Slots>): void {
    const { healthHost, healthPort, maxTasksPerChild, maxMemoryPerChild, queues } = this.#options;
    const all = [...this.#app.queues.values()];
    if (healthHost !== undefined && healthPort === undefined) throw new TypeError('healthHost needs a healthPort');
    // Workers of different queues may share their flags.
    const hasChildren = all.flatMap(runnablesOf).some(({ isInProcess }) => isInProcess);
    if ((maxTasksPerChild ?? maxMemoryPerChild) !== undefined && !hasChildren)
      throw new TypeError("the limits per child need a task with runIn: 'process': add that, or remove them");
    for (const queue of all) {
      if (served.has(queue) && queue.options.priority)
        throw new TypeError(
          `a worker ignores the priority of queue ${queue.name}: rank queues with strictOrder instead`,
        );
      if (served.has(queue) || queues !== undefined || this.observer !== null || !hasFailureHandlers(queue)) continue;
      const remedy = 'import one, or if other workers serve that queue, give this one its `queues`';
      throw new TypeError(`onFailure in queue ${queue.name} runs only beside a handler of a task there: ${remedy}`);
    }
  }

  /** Until the worker stops, the app refuses the declarations that it would overlook. */
  #holdDeclarations(served: readonly Queue[]): void {
    const serves = (name: string, isHandler: boolean): boolean =>
      (isHandler && this.#options.queues === undefined) || served.some((queue) => queue.name === name);
    const { serving } = this.#app;
    serving.add(serves);
    this.#stopping.signal.addEventListener('abort', () => serving.delete(serves));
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
    const parents = new Parents(this.#app.jobClient, (text) => this.#log('warn', text));
    this.#childSweep = new ChildSweep(this.#control, parents);
    return {
      app: this.#app,
      control: this.#control,
      stopping: this.#stopping.signal,
      unknownTasks: this.#unknownTasks,
      processes: this.#processes,
      leaseThread: this.#leaseThread,
      skipsDelays: this.observer !== null,
      waitingJobs: this.waitingJobs,
      log: this.#log,
      jobLines: this.observer === null ? this.#jobLines : null,
      onOutage: (error) => void this.#watchOutage(error),
      parents,
      trials: new CrashTrials(this.#control, this.#stopping.signal),
      onFatal: this.#fail,
      onRun: (runner, result, error) => {
        if (result === 'dead') {
          this.#sweepAtMs = 0;
          for (const sweep of this.sweeps) if (sweep.sourceName === runner.name) sweep.idleMark = undefined;
        }
        this.observer?.(runner, result, error);
      },
    };
  }

  async #declare(queue: Queue, slots: Slots, context: RunnerContext, declarations: Declarations): Promise<void> {
    const rank = this.runners.length;
    const add = async (name: string, tasks: readonly Runnable[], source: Queue | null) => {
      const runner = new QueueRunner(context, name, tasks, slots, source === null);
      const options = await declarations.applyOptions(name, this.#app.queues.get(name)?.options ?? {});
      runner.resultSeconds = options.forgetAfterSeconds || queue.forgetSeconds;
      runner.retryPolicy.queueLimit = options.retryLimit;
      runner.hasMaxDeliveries = options.maxDeliveries > 0;
      // Failure handlers rank before their queue, whose backlog would otherwise starve them in strict order.
      this.runners.splice(rank, 0, runner);
      return options;
    };
    const options = await add(queue.name, runnablesOf(queue), queue);
    await declarations.applyAccountsAndCrons(queue, options.accountSeparator);
    const sweep = new FailureSweep(this.#control, queue);
    if (sweep.tasks.length === 0) return;
    if (options.deadLetterQueue === false && options.dlqAfterMaxRetries === false)
      throw new TypeError(
        `onFailure needs the dead letters of queue ${queue.name}: set its option deadLetterQueue to true`,
      );
    await add(sweep.queueName, sweep.tasks, null);
    this.sweeps.push(sweep);
  }

  #startHeartbeat(context: RunnerContext, declarations: Declarations, crons: Crons | null): Promise<void> {
    const onRecreated = async (name: string): Promise<void> => {
      if (context.stopping.aborted) return;
      await declarations.restore(name, this.#app.queues.get(name)).catch((error: unknown) => {
        if (!context.stopping.aborted) this.#fail(error);
      });
    };
    this.#heartbeat = new Heartbeat({
      ...context,
      runners: this.runners,
      slots: this.#scheduler.slots,
      sweptQueues: () => [...this.#app.queues.keys(), ...context.parents.queues],
      onArrived: () => void crons?.onHeartbeat(),
      onRecreated,
    });
    return this.#heartbeat.start();
  }

  #whenAvailable<T>(request: () => Promise<T>): Promise<T> {
    let warnAtMs = 0;
    return throughOutage(request, (error) => {
      if (!isUnavailable(error) || this.#stopping.signal.aborted) return false;
      if (performance.now() >= warnAtMs) {
        this.#log('warn', `the broker is unavailable, and the worker keeps trying: ${error.message}`);
        warnAtMs = performance.now() + outageWarningMs;
      }
      return true;
    });
  }

  #probe(client: LaneClient): Promise<unknown> {
    return client.admin.getQueueDepth(this.runners[0].name, undefined, { partitionsLimit: 1 });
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
      const advice = "All other jobs wait meanwhile: give CPU-bound tasks runIn: 'process'";
      this.#log('warn', `${blocked} while these tasks ran: ${tasks.join(', ')}. ${advice}`);
    }
    for (const { recent, running, tasks } of this.runners) {
      recent.clear();
      for (const job of running) {
        job.watchLease();
        if (!tasks.get(job.task)?.task.isInProcess) recent.add(job.task);
      }
    }
    this.#reaper?.update();
    if (nowMs >= this.#sweepAtMs && this.observer === null) void this.#sweep();
    if (nowMs >= this.#childSweepAtMs && this.observer === null) void this.sweepChildren();
    this.#timer = setTimeout(() => this.#tick(), tickMs);
  }

  /** @internal */
  async sweepChildren(): Promise<void> {
    if (this.#stopping.signal.aborted) return;
    this.#childSweepAtMs = Number.POSITIVE_INFINITY;
    const hints = this.observer === null ? this.#heartbeat?.hints : undefined;
    const isEmpty = (queue: string): boolean => hints?.get(queue)?.hasChildren === false;
    // The consumers report an outage.
    await Promise.allSettled([
      this.#childSweep?.sweep(this.#app.queues.keys(), this.observer === null, isEmpty),
      ...this.runners.map((runner) => runner.interruptAbandoned()),
    ]);
    this.#childSweepAtMs = performance.now() + childSweepMs;
  }

  async #sweep(): Promise<void> {
    if (this.#isSweeping || this.#stopping.signal.aborted) return;
    this.#isSweeping = true;
    this.#sweepAtMs = performance.now() + sweepMs;
    for (const sweep of this.sweeps) {
      await sweep.sweep(this.#heartbeat?.hints.get(sweep.sourceName)).catch(({ message }: Error) => {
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
    await throughOutage(() => this.#probe(this.#control), isUnavailable).catch(() => {});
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
    this.#jobLines.flush();
    clearTimeout(this.#timer);
    this.#reaper?.close(this.#running().length > 0);
    await within(tickMs, Promise.resolve(this.#leaseThread?.stop()));
    await within(tickMs, Promise.resolve(this.#heartbeat?.stop()));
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
