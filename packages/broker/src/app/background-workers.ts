/**
 * The background workers of one thread's shards. Starting a worker costs as much as a whole index, because V8 compiles all its
 * code anew, so the shards take turns: one index or snapshot and one pack run at a time, in at most two workers.
 *
 * A worker runs the jobs of only one shard at a time, so that terminating it cancels no other shard's work. It ends after an
 * idle time, because it holds some 80 MB, and after a snapshot the memory of a whole state.
 */
import { getEnvironmentData, setEnvironmentData, type Worker } from 'node:worker_threads';
import { startThread } from '../cluster/transport/thread/start-thread.ts';
import { threadLimits } from '../platform/config/mod.ts';
import type { BuiltSnapshot, LogAddress, PackJob, SegmentRows } from '../platform/ports/mod.ts';

export type Job =
  | { readonly kind: 'index'; readonly base: LogAddress; readonly end: LogAddress; readonly rows: SegmentRows | null }
  | { readonly kind: 'snapshot'; readonly throughSequence: number }
  | {
      readonly kind: 'pack';
      readonly pack: PackJob;
      /** Set to 1 to end the job. */
      readonly stop: Int32Array;
    };

/** A shard's data directory, and the path by which this process currently reaches it. */
export interface JobFolder {
  readonly location: string;
  readonly root: string;
}

/** Jobs of different lanes run at the same time. */
type Lane = 'build' | 'pack';

export interface JobOrder extends JobFolder {
  readonly lane: Lane;
  readonly job: Job;
  /** Pack jobs that run in this process. */
  readonly runningPacks: Int32Array;
}

export interface JobAnswer {
  readonly built?: BuiltSnapshot;
  readonly warnings?: readonly string[];
  readonly error?: { readonly message: string; readonly code?: string };
}

interface Request extends PromiseWithResolvers<JobAnswer> {
  readonly folder: JobFolder;
  readonly job: Job;
  worker?: Worker;
}

/** Idle time after which a worker ends; the shorter one once it has built a snapshot of more than `largeBytes`. */
const idleMs = { small: 60_000, large: 4000 } as const;
const largeBytes = 16 * 1024 * 1024;

/** The other threads inherit this counter from the main thread. */
const runningPacks = (getEnvironmentData('lanemq.packs') ?? new Int32Array(new SharedArrayBuffer(4))) as Int32Array;
setEnvironmentData('lanemq.packs', runningPacks);

export class BackgroundWorkers {
  /** In the order of arrival. The first of each lane runs. */
  readonly #lanes: Record<Lane, Request[]> = { build: [], pack: [] };
  readonly #workers = new Map<Worker, { idleMs: number; timer?: NodeJS.Timeout }>();

  run(folder: JobFolder, job: Job): Promise<JobAnswer> {
    const request = { folder, job, ...Promise.withResolvers<JobAnswer>() };
    this.#lanes[job.kind === 'pack' ? 'pack' : 'build'].push(request);
    this.#dispatch();
    return request.promise;
  }

  /** Rejects the jobs for a directory. Resolves when none of them writes any more. */
  async cancel(folder: JobFolder): Promise<void> {
    const worker = this.#running.find((request) => request.folder === folder)?.worker;
    const terminated = worker && this.#end(worker);
    this.#reject((request) => request.folder === folder, new Error('background work was stopped'));
    await terminated;
  }

  /** Rejects a job unless it has started. */
  withdraw(job: Job): void {
    this.#reject((request) => request.job === job && request.worker === undefined, new Error('packing was stopped'));
  }

  /** Ends the workers that have no job. */
  async endIdle(): Promise<void> {
    await Promise.all(this.#idle.map((worker) => this.#end(worker)));
  }

  get #running(): Request[] {
    return Object.values(this.#lanes).flatMap(([first]) => (first?.worker === undefined ? [] : [first]));
  }

  get #idle(): Worker[] {
    const running = this.#running;
    return [...this.#workers.keys()].filter((worker) => !running.some((request) => request.worker === worker));
  }

  #dispatch(): void {
    for (const lane of ['build', 'pack'] as const) {
      const [request] = this.#lanes[lane];
      if (request === undefined || request.worker !== undefined) continue;
      const { folder, job } = request;
      try {
        const order: JobOrder = { lane, job, location: folder.location, root: folder.root, runningPacks };
        const worker = this.#running.find((other) => other.folder === folder)?.worker ?? this.#idle[0] ?? this.#start();
        worker.postMessage(order);
        clearTimeout(this.#workers.get(worker)?.timer);
        request.worker = worker;
        if (lane === 'build') continue;
        Atomics.add(runningPacks, 0, 1);
        const uncount = (): number => Atomics.sub(runningPacks, 0, 1);
        request.promise.then(uncount, uncount);
      } catch (error) {
        this.#reject((other) => other === request, error as Error);
      }
    }
  }

  #start(): Worker {
    const worker = startThread(new URL('./background-worker.js', import.meta.url), { resourceLimits: threadLimits() });
    worker.unref();
    worker.on('message', ([lane, answer]: [Lane, JobAnswer]) => this.#answered(worker, lane, answer));
    const failed = (error: Error): void => {
      if (this.#workers.has(worker)) void this.#end(worker);
      this.#reject((request) => request.worker === worker, error);
    };
    worker.on('error', failed);
    worker.on('exit', (code) => failed(new Error(`the background worker ended with code ${code}`)));
    this.#workers.set(worker, { idleMs: idleMs.small });
    return worker;
  }

  #answered(worker: Worker, lane: Lane, answer: JobAnswer): void {
    const life = this.#workers.get(worker);
    if (life === undefined) return;
    const request = this.#lanes[lane].shift() as Request;
    if (answer.error === undefined) request.resolve(answer);
    else request.reject(Object.assign(new Error(answer.error.message), answer.error));
    if ((answer.built?.bytes ?? 0) > largeBytes) life.idleMs = idleMs.large;
    if (this.#idle.includes(worker)) life.timer = setTimeout(() => void this.#end(worker), life.idleMs).unref();
    this.#dispatch();
  }

  #reject(isAffected: (request: Request) => boolean, error: Error): void {
    for (const lane of ['build', 'pack'] as const) {
      for (const request of this.#lanes[lane].filter(isAffected)) request.reject(error);
      this.#lanes[lane] = this.#lanes[lane].filter((request) => !isAffected(request));
    }
    this.#dispatch();
  }

  #end(worker: Worker): Promise<number> {
    clearTimeout(this.#workers.get(worker)?.timer);
    this.#workers.delete(worker);
    return worker.terminate();
  }
}
