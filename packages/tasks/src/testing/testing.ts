/** `@lanemq/tasks/testing`: a real broker for the tests of an app, under any test runner. */
import { type ChildProcess, fork } from 'node:child_process';
import { createHmac, randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { WaitingJobs } from '../steps/waiting-jobs.ts';
import type { App } from '../tasks/app.ts';
import { TimeoutError } from '../tasks/errors.ts';
import type { Queue } from '../tasks/queue.ts';
import { laneOfTimer, schedulePrefix, timersOf } from '../tasks/schedules.ts';
import type { Task } from '../tasks/task.ts';
import { checkBooleans, checkOptions } from '../values/options.ts';
import { type Duration, millis, sleep, within } from '../values/time.ts';
import { programPath } from '../worker/program-path.ts';
import { Worker } from '../worker/worker.ts';
import { endBackoff, endDelays, hasRunnableJobs } from './backlog.ts';
import { RateLimits } from './rate-limits.ts';
import type { RelayRequest, Reply } from './test-broker.ts';

export interface DrainOptions {
  /** Also runs the jobs that were enqueued with a delay or a debounce. */
  readonly delayed?: boolean;
  /** First enqueues one run of each schedule and cron job. */
  readonly schedules?: boolean;
  /** Ends each `sleep` once nothing else can run. */
  readonly skipSleeps?: boolean;
  /** Lets each `waitFor` time out once nothing else can run. */
  readonly skipTimeouts?: boolean;
  /** Jobs at a time. Default: 1. */
  readonly concurrency?: number;
  /** Default: 30 s. */
  readonly timeout?: Duration;
  /** The URL of a database whose outbox is relayed too. */
  readonly outbox?: string;
  /** As for a worker. Without it, tasks with `runIn: 'process'` run in the test's process, where mocks apply. */
  readonly module?: string | URL;
}

export interface Drained {
  readonly completed: number;
  /** Runs that failed or threw `RetryLater`. */
  readonly retried: number;
  readonly dead: number;
  /** The text of each dead letter. */
  readonly errors: readonly string[];
}

async function replyOf(child: ChildProcess): Promise<Reply> {
  const stop = new AbortController();
  const exited = once(child, 'exit', { signal: stop.signal }).then(([code]) => [{ error: `it exited with ${code}` }]);
  const [reply] = await Promise.race([once(child, 'message', { signal: stop.signal }), exited]);
  stop.abort();
  if (reply.error !== undefined) throw new Error(`the test broker failed: ${reply.error}`);
  return reply;
}

async function fireSchedules({ app: { client }, name, crons, tasks }: Queue): Promise<void> {
  for (const [task, { coalesce }] of crons)
    await client.queue(name).pushMany([await (tasks.get(task) as Task).timerJob(task, undefined, {}, coalesce)]);
  for await (const row of timersOf(client, name, { keyPrefix: schedulePrefix })) {
    const timer = await client.timers.get(laneOfTimer(client, row), row.timerKey);
    if (timer !== null) await laneOfTimer(client, row).push(timer.value, { headers: timer.headers ?? {} });
  }
}

/** Starts a broker in a child process, and connects the app to it, whatever the app's own URL is. */
export async function startTestBroker(app: App): Promise<TestBroker> {
  // The SDK then ignores mocked timers, with which `drain` would never return.
  Object.defineProperty(globalThis, 'lanemqRealTime', { value: true, configurable: true });
  const secret = randomUUID();
  const main = programPath('./test-broker.js');
  const env = { ...process.env, NODE_OPTIONS: '', LANEMQ_JWT_SECRET: secret };
  const child = fork(main, { execArgv: [], env, stdio: ['ignore', 'ignore', 'inherit', 'ipc'] });
  const { url = '' } = await replyOf(child).catch((error: unknown) => {
    child.kill();
    throw error;
  });
  const broker = new TestBroker(app, child, url, secret);
  await broker.reset();
  return broker;
}

export class TestBroker {
  readonly url: string;
  /** The token of the current tenant, for other programs. */
  token = '';
  readonly #app: App;
  readonly #child: ChildProcess;
  readonly #secret: string;
  #waitingJobs = new WaitingJobs();

  /** @internal */
  constructor(app: App, child: ChildProcess, url: string, secret: string) {
    this.url = url;
    this.#app = app;
    this.#child = child;
    this.#secret = secret;
  }

  /** Moves the app to a new, empty tenant. */
  async reset(): Promise<void> {
    // The expiry is fixed, because a test may fake the clock.
    const parts = [{ alg: 'HS256' }, { sub: 'test', role: 'admin', tenant: randomUUID(), exp: 2 ** 32 }];
    const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
    this.token = `${signed}.${createHmac('sha256', this.#secret).update(signed).digest('base64url')}`;
    this.#app.testConnection = { url: this.url, bearerToken: this.token };
    this.#waitingJobs = new WaitingJobs();
    await this.#app.close();
  }

  /** Runs the app's jobs, and those that they enqueue, until each has ended or is waiting. It skips backoff and rate limits. */
  async drain(options: DrainOptions = {}): Promise<Drained> {
    checkOptions('drain()', options, [
      'delayed',
      'schedules',
      'skipSleeps',
      'skipTimeouts',
      'concurrency',
      'timeout',
      'outbox',
      'module',
    ]);
    const { concurrency = 1, timeout = '30s', module, outbox: _, ...switches } = options;
    checkBooleans(switches);
    const timeoutMs = millis('timeout', timeout);
    const worker = new Worker(this.#app, { concurrency, module, grace: 0, unknownTaskWait: 0 });
    const drained = { completed: 0, retried: 0, dead: 0, errors: [] as string[] };
    const rates = new RateLimits(this.#app);
    let runs = 0;
    const waitingJobs = this.#waitingJobs;
    const skipped = [
      ...(options.skipSleeps ? (['sleep'] as const) : []),
      ...(options.skipTimeouts ? (['event'] as const) : []),
    ];
    waitingJobs.noteChange();
    worker.waitingJobs = waitingJobs;
    worker.observer = ({ isFailureQueue }, result, error) => {
      runs += 1;
      if (result === 'suspended') return;
      waitingJobs.noteChange();
      if (result === 'dead') drained.dead = drained.errors.push(String(error));
      else if (!isFailureQueue && result !== 'interrupted') drained[result === 'succeeded' ? 'completed' : 'retried']++;
    };
    const run = async (): Promise<void> => {
      await worker.start();
      for (const { name } of worker.runners) await endBackoff(this.#app.client, name);
      if (options.schedules) for (const queue of this.#app.queues.values()) await fireSchedules(queue);
      while (worker.problem !== 'it has stopped') {
        const before = runs;
        const isEmpty = await this.#isEmpty(worker, options);
        // A job that has acked itself may still be running.
        const isBusy = worker.runners.some(
          ({ settling, running }) => settling > 0 || [...running].some((job) => job.interruption === null),
        );
        if (!isEmpty && !isBusy && runs === before) for (const { name } of worker.runners) await rates.lift(name);
        const isIdle = isEmpty && runs === before && !isBusy;
        if (isIdle && !(await waitingJobs.wakeNext(this.#app.client, skipped)) && runs === before) return;
        await sleep(10);
      }
    };
    const running = run();
    const isInTime = await within(timeoutMs, running);
    await worker.stop();
    const error = await worker.stopped;
    if (error !== null) throw error;
    await rates.restore();
    if (!isInTime)
      throw new TimeoutError(`jobs are left after ${timeoutMs / 1000} s; so far: ${JSON.stringify(drained)}`);
    await running;
    return drained;
  }

  /** Stops the broker and deletes its data. The app stays connected to it, so a late job cannot reach a real broker. */
  async stop(): Promise<void> {
    await this.#app.close();
    if (!this.#child.connected) return;
    const exited = once(this.#child, 'exit');
    this.#child.disconnect();
    await exited;
  }

  async #isEmpty(worker: Worker, { delayed, outbox }: DrainOptions): Promise<boolean> {
    const { runners, sweeps } = worker;
    const { client } = this.#app;
    const isQueueEmpty = async ({ name }: Worker['runners'][number]): Promise<boolean> =>
      !(delayed && (await endDelays(client, name))) && !(await hasRunnableJobs(client, name));
    const areEmpty = async (): Promise<boolean> => (await Promise.all(runners.map(isQueueEmpty))).every(Boolean);
    if (!(await areEmpty())) return false;
    if (outbox !== undefined) {
      this.#child.send({ databaseUrl: outbox, bearerToken: this.token } satisfies RelayRequest);
      await replyOf(this.#child);
    }
    for (const sweep of sweeps) await sweep.sweep();
    await worker.sweepChildren();
    return await areEmpty();
  }
}
