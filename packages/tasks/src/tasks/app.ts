/** An application's queues, hooks and connection. */
import { LaneClient, type LaneClientOptions, type PushEntry, type PushResult } from '@lanemq/client';
import type { WorkerList } from '@lanemq/protocol';
import { shareClass } from '../values/classes.ts';
import { isPending } from '../values/pending.ts';
import { currentJob, isInJobOf } from './current-job.ts';
import { defaultToken, useTlsVariables, variable } from './environment.ts';
import { decodeId, idHeaders } from './job-format.ts';
import type { JobKey } from './job-options.ts';
import { JobOrder, type Place } from './job-order.ts';
import { JobRef } from './job-ref.ts';
import { tracingOfJobs } from './job-spans.ts';
import { MissingWorkers } from './missing-workers.ts';
import { OpenCalls } from './open-calls.ts';
import { Queue, type QueueOptions } from './queue.ts';
import { Registrations } from './registrations.ts';
import { ResultWaits } from './result-waits.ts';
import type { Child } from './steps.ts';
import type { Failure, Job, PreparedJob } from './task.ts';

/** Wraps each run of a job: call `next` to run it. A hook cannot suppress the job's error, but can throw another. */
export type Hook = (job: Job, next: () => Promise<unknown>) => unknown;

/**
 * Returns headers for a new job. It runs synchronously in the caller's context, so it can read a request's ID. A header
 * whose value is undefined is left out.
 */
export type EnqueueHook = (job: {
  readonly queue: string;
  readonly task: string;
  readonly account: string | null;
  readonly args: unknown;
}) => Readonly<Record<string, string | undefined>> | undefined;

export interface AppOptions extends LaneClientOptions {
  /**
   * Gives the account of each job or schedule whose call and task name none, or null for no account. It runs synchronously
   * in the caller's context, also for `find`, but not for cron jobs.
   */
  readonly account?: () => JobKey | null | undefined;
}

const concurrentLookups = 8;
const warningsMax = 1000;

/** A live worker, as of its latest heartbeat. */
export interface WorkerInfo {
  /** `HOST:PID:RANDOM`, as in the status of its jobs. */
  readonly name: string;
  readonly queues: readonly string[];
  readonly tasks: readonly string[];
  readonly slots: number;
  readonly running: number;
}

/** @internal */
export type Connection = Pick<LaneClientOptions, 'url' | 'urls' | 'bearerToken'>;

/** If the iterator throws, the promises that it has yielded must not become unhandled rejections. */
function listOf<T>(items: Iterable<T>): T[] {
  const list: T[] = [];
  try {
    for (const item of items) list.push(item);
    return list;
  } catch (error) {
    void Promise.allSettled(list);
    throw error;
  }
}

/** Holds queues and their tasks. It reads its variables and connects only when it is first used. */
export class App {
  /** @internal */
  readonly calls = new OpenCalls();
  /** @internal One for each running worker: true if the worker would overlook a new handler or option of this queue. */
  readonly serving = new Set<(queue: string, isHandler: boolean) => boolean>();
  /** @internal */
  readonly jobOrder = new JobOrder((wait) => this.client.jobs.unlessDown(wait));
  /** @internal */
  readonly queues = new Map<string, Queue>();
  /** @internal */
  hooks: Hook[] = [];
  /** @internal */
  readonly enqueueHooks = new Set<EnqueueHook>();
  /** @internal */
  failureHandler: ((failure: Failure) => unknown) | null = null;
  /** @internal */
  readonly defaultAccount: AppOptions['account'];
  /** @internal */
  readonly options: LaneClientOptions;
  /** @internal Overrides the options during a test. */
  testConnection: Connection | null = null;
  /** @internal */
  readonly missingWorkers = new MissingWorkers(this);
  /** @internal */
  resultWaits: ResultWaits = new ResultWaits();
  readonly #registrations = new Registrations();
  readonly #warnings = new Set<string>();
  #client: LaneClient | null = null;
  #jobClient: LaneClient | null = null;

  /**
   * Takes the URL or the options of `LaneClient`. The defaults are the CLI's variables, such as `LANEMQ_URL`.
   *
   * A call gives up within five seconds if no broker accepts its connections. With `retryAttempts`, or in a
   * job, it is retried as by a `LaneClient`.
   */
  constructor(options: string | AppOptions = {}) {
    const { account, ...ofClient }: AppOptions = typeof options === 'string' ? { url: options } : { ...options };
    if (account !== undefined && typeof account !== 'function')
      throw new TypeError('the account of an App must be a function');
    this.defaultAccount = account;
    this.options = ofClient;
    if (this.options.handleSignals) throw new TypeError('an App cannot handle signals: call worker.run() instead');
  }

  /** In a job, its `close` sends the buffers and leaves it open, because the worker needs it. */
  get client(): LaneClient {
    return currentJob() === null ? this.#outsideClient : this.jobClient;
  }

  get #outsideClient(): LaneClient {
    if (this.#client === null) {
      this.#client = this.createClient();
      // The application may keep this client, and use it in a job.
      this.#client.jobs.failFastWhile(() => currentJob() === null);
    }
    return this.#client;
  }

  /**
   * @internal For a worker and its jobs. They should outlast an outage, and a web request should not wait for its end. The
   * calls of one client share requests and their retries, so the two cannot have the same client.
   */
  get jobClient(): LaneClient {
    if (this.#jobClient === null) {
      const client = this.createClient();
      client.jobs.join(this.#outsideClient.jobs);
      // A job gets it as `app.client`, but the worker needs it until the app is closed.
      client.jobs.keepOpenWhile(() => this.#jobClient === client);
      this.#jobClient = client;
    }
    return this.#jobClient;
  }

  /** Declares a queue, or adds to its declaration. A worker applies the options when it starts. */
  queue(name: string, options: QueueOptions = {}): Queue {
    if (typeof name !== 'string' || name === '') throw new TypeError('a queue needs a name');
    const queue = this.queues.get(name) ?? new Queue(this, name);
    queue.addOptions(options);
    this.queues.set(name, queue);
    return queue;
  }

  /** Adds a hook around every job, in the job's own process. The first hook is the outermost. Returns a function that removes it. */
  hook(hook: Hook): () => void {
    if (typeof hook !== 'function') throw new TypeError('a hook must be a function (job, next)');
    this.hooks.push(hook);
    return () => {
      // Running jobs keep the list that they started with.
      this.hooks = this.hooks.filter((each) => each !== hook);
    };
  }

  /** Adds headers to each job that is enqueued or prepared, unless the job sets them. Returns a function that removes the hook. */
  onEnqueue(hook: EnqueueHook): () => void {
    if (typeof hook !== 'function') throw new TypeError('onEnqueue needs a function that returns headers');
    this.enqueueHooks.add(hook);
    return () => void this.enqueueHooks.delete(hook);
  }

  /**
   * Runs at least once for each job in the app's queues that is dead-lettered or misses its `expires`, whatever its task.
   * It runs beside the task's own `onFailure`, as a job of its own.
   */
  onFailure(handler: (failure: Failure) => unknown): this {
    if (typeof handler !== 'function') throw new TypeError('onFailure needs a function');
    for (const queue of this.queues.values()) queue.refuseWhileServed('the failure handler of the app', false);
    if (!this.#registrations.add('failure', handler, this.onFailure))
      throw new TypeError('the app already has a failure handler');
    this.failureHandler = handler;
    return this;
  }

  /** The job with this ID; its result is plain JSON. Throws a TypeError unless the ID names a declared queue. */
  job(id: string): JobRef {
    const address = decodeId(id);
    if (this.queues.has(address.queue)) return new JobRef(this, address);
    throw new TypeError(
      `the job belongs to the queue ${JSON.stringify(address.queue)}, which this app does not declare`,
    );
  }

  /** The live workers of both SDKs, in all queues that the token may read. */
  async workers(...none: []): Promise<WorkerInfo[]> {
    if (none.length > 0) throw new TypeError('workers() takes no filter');
    const { workers } = await this.client.jobs.request<WorkerList>({
      method: 'GET',
      path: '/api/v1/workers',
    });
    return workers.map(({ name, slots, queues }) => ({
      name,
      queues: queues.map(({ queue }) => queue),
      tasks: [...new Set(queues.flatMap(({ tasks }) => tasks))],
      slots,
      running: queues.reduce((sum, { running }) => sum + running, 0),
    }));
  }

  /**
   * Enqueues the jobs from `task.prepare` in few requests. After a failure, repeat it with the same jobs.
   *
   * While it waits for a promise that is not from `prepare`, a later call may pass it.
   */
  enqueueMany<Result>(
    jobs: Iterable<PreparedJob<Result> | PromiseLike<PreparedJob<Result>>>,
    ...none: []
  ): Promise<JobRef<Result>[]> {
    return this.calls.track(() => {
      if (none.length > 0) throw new TypeError('enqueueMany() takes no options: give them to each task.prepare()');
      return this.#enqueueMany(jobs);
    });
  }

  async #enqueueMany<Result>(jobs: Iterable<Child<Result>>): Promise<JobRef<Result>[]> {
    const given = listOf(jobs);
    const places = new Map<string, Place>();
    try {
      // An `await` without a place would let the next call overtake this one.
      const prepared = given.some(isPending) ? await this.jobOrder.collect(given, this.queues.keys(), places) : given;
      return await this.#pushPrepared(prepared as PreparedJob<Result>[], places);
    } finally {
      for (const place of places.values()) place.leave();
    }
  }

  async #pushPrepared<Result>(
    prepared: readonly PreparedJob<Result>[],
    places: Map<string, Place>,
  ): Promise<JobRef<Result>[]> {
    const byQueue = new Map<string, PushEntry<unknown>[]>(prepared.map(({ ref }) => [ref.address.queue, []]));
    const refs = new Map<PushEntry<unknown>, JobRef<Result>>();
    const ordered = new Set(prepared.map(({ orderedIn }) => orderedIn));
    for (const [queue, place] of places) if (!ordered.has(queue) && places.delete(queue)) place.leave();
    for (const { ref, entry } of prepared) {
      const sent = ref.takesMessageId ? { ...entry, headers: { ...entry.headers, ...idHeaders } } : entry;
      refs.set(sent, ref);
      byQueue.get(ref.address.queue)?.push(sent);
    }
    // A full queue must not hold up the others, and no push may be under way when the caller repeats the call.
    const pushes = [...byQueue].map(async ([queue, entries]) => {
      const stored: (PushResult | undefined)[] = [];
      const pending = entries.entries();
      const nameJobs = async (): Promise<void> => {
        for (const [index, entry] of pending) {
          const result = stored[index];
          if (result) await refs.get(entry)?.onPushed(Object(entry.value).task, result, entry.headers);
        }
      };
      const push = () => this.client.jobs.pushAll(queue, entries, stored);
      try {
        await (places.get(queue)?.send(push, this.jobOrder.unlessDown) ??
          (ordered.has(queue) ? this.jobOrder.send(queue, 'broker', null, null, push) : push()));
      } finally {
        await Promise.all(Array.from({ length: concurrentLookups }, nameJobs));
      }
    });
    for (const push of await Promise.allSettled(pushes)) if (push.status === 'rejected') throw push.reason;
    return prepared.map(({ ref }) => ref);
  }

  /**
   * Waits for earlier calls that change something, and closes the client. A later call opens a new one.
   *
   * In one of the app's own jobs, it sends the buffers and leaves the client open, because the worker needs it.
   */
  async close(): Promise<void> {
    const isInJob = isInJobOf(this);
    const earlier = this.calls.ended();
    if (earlier !== null) await earlier;
    const clients = [this.#client, this.#jobClient];
    if (isInJob) return void (await Promise.all(clients.map((client) => client?.flushAllBuffers())));
    this.#client = null;
    this.#jobClient = null;
    this.resultWaits = new ResultWaits();
    for (const { registrations } of this.queues.values()) registrations.endBoot();
    await Promise.all(clients.map((client) => client?.close()));
  }

  /** @internal For a mistake in the application's code, which would recur with each call. */
  readonly warnOnce = (text: string): void => {
    if (this.#warnings.has(text) || this.#warnings.size >= warningsMax) return;
    this.#warnings.add(text);
    const { logger = console, structuredLogs } = this.options;
    const message = `lanemq: ${text}`;
    logger?.warn(structuredLogs ? { event: 'app', message } : message);
  };

  /** @internal */
  createClient(overrides: { readonly closeTimeoutMillis?: number } = {}): LaneClient {
    const { url, urls, bearerToken, ...options } = this.options;
    if (options.tracing) options.tracing = tracingOfJobs(options.tracing, (name) => this.queues.has(name));
    // The worker decides what a signal does.
    return new LaneClient({
      ...options,
      ...overrides,
      ...(this.testConnection ?? this.#connection()),
      handleSignals: false,
    });
  }

  #connection(): Connection {
    const { url = variable('LANEMQ_URL') ?? 'http://127.0.0.1:6632', bearerToken = defaultToken() } = this.options;
    const { urls = [url] } = this.options;
    useTlsVariables(urls);
    return { urls, bearerToken };
  }

  /** @internal The active span's context, for a job that does not go through the client. */
  traceHeaders(): Record<string, string> {
    const { tracing } = this.options;
    const headers = {};
    tracing?.propagation.inject(tracing.context.active(), headers);
    return headers;
  }
}
shareClass(App, 'App');
