/**
 * `Background` on a worker thread. The thread starts for the first job and ends after an idle time, because it holds some
 * 80 MB, and after a snapshot the memory of a whole state. Starting it costs as much as a whole index, because V8 compiles
 * all its code anew. The idle time is therefore long enough for load that comes in bursts.
 */

import { getEnvironmentData, setEnvironmentData, type Worker } from 'node:worker_threads';
import { startThread } from '../cluster/transport/thread/start-thread.ts';
import { threadLimits } from '../platform/config/mod.ts';
import type { Background, BuiltSnapshot, LogAddress, PackJob, SegmentRows } from '../platform/ports/mod.ts';

export type Job =
  | {
      readonly number: number;
      readonly kind: 'index';
      readonly base: LogAddress;
      readonly end: LogAddress;
      readonly rows: SegmentRows | null;
    }
  | { readonly number: number; readonly kind: 'snapshot'; readonly throughSequence: number }
  | {
      readonly number: number;
      readonly kind: 'pack';
      readonly pack: PackJob;
      /** Set to 1 to end the job. */
      readonly stop: Int32Array;
      /** Pack jobs that run in this process. */
      readonly running: Int32Array;
    };

export interface JobAnswer {
  readonly number: number;
  readonly built?: BuiltSnapshot | null;
  readonly warnings?: readonly string[];
  readonly error?: { readonly message: string; readonly code?: string };
}

interface Waiting {
  resolve(answer: JobAnswer): void;
  reject(error: Error): void;
}

/** Idle time after which the thread ends; the shorter one once it has built a snapshot of more than `largeBytes`. */
const idleMs = { small: 60_000, large: 4000 } as const;
const largeBytes = 16 * 1024 * 1024;

const stopPollMs = 10;

/** The threads of the other shards inherit this counter from the main thread. */
const runningPacks = (getEnvironmentData('lanemq.packs') ?? new Int32Array(new SharedArrayBuffer(4))) as Int32Array;
setEnvironmentData('lanemq.packs', runningPacks);

export class WorkerBackground implements Background {
  readonly #disk: { readonly location: string; readonly root: string };
  readonly #warn: (text: string) => void;
  #worker: Worker | null = null;
  #nextNumber = 1;
  readonly #waiting = new Map<number, Waiting>();
  #idleTimer: NodeJS.Timeout | null = null;
  #idleMs: number = idleMs.small;
  #closed = false;

  /** @param disk the data folder, and the path by which this process currently reaches it */
  constructor(disk: { readonly location: string; readonly root: string }, warn: (text: string) => void) {
    this.#disk = disk;
    this.#warn = warn;
  }

  async buildSegmentIndex(base: LogAddress, end: LogAddress, rows: SegmentRows | null): Promise<void> {
    await this.#run({ number: this.#nextNumber++, kind: 'index', base, end, rows });
  }

  async buildSnapshot(throughSequence: number): Promise<BuiltSnapshot> {
    const answer = await this.#run({ number: this.#nextNumber++, kind: 'snapshot', throughSequence });
    for (const text of answer.warnings ?? []) this.#warn(text);
    if (answer.built === undefined || answer.built === null) throw new Error('the worker built no snapshot');
    return answer.built;
  }

  async writePack(pack: PackJob, isStopped: () => boolean): Promise<void> {
    const stop = new Int32Array(new SharedArrayBuffer(4));
    const poll = setInterval(() => Atomics.store(stop, 0, Number(isStopped())), stopPollMs);
    Atomics.add(runningPacks, 0, 1);
    try {
      await this.#run({ number: this.#nextNumber++, kind: 'pack', pack, stop, running: runningPacks });
    } finally {
      Atomics.sub(runningPacks, 0, 1);
      clearInterval(poll);
    }
  }

  async cancel(): Promise<void> {
    const worker = this.#end();
    this.#rejectAll(new Error('background work was stopped'));
    await worker?.terminate();
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.cancel();
  }

  #run(job: Job): Promise<JobAnswer> {
    if (this.#closed) return Promise.reject(new Error('background work was stopped'));
    const worker = this.#worker ?? this.#start();
    if (this.#idleTimer !== null) clearTimeout(this.#idleTimer);
    return new Promise((resolve, reject) => {
      this.#waiting.set(job.number, { resolve, reject });
      worker.postMessage(job);
    });
  }

  #start(): Worker {
    const worker = startThread(new URL('./background-worker.js', import.meta.url), {
      resourceLimits: threadLimits(),
      workerData: { location: this.#disk.location, root: this.#disk.root },
    });
    worker.unref();
    worker.on('message', (answer: JobAnswer) => this.#answered(answer));
    const failed = (error: Error): void => {
      if (this.#worker !== worker) return;
      this.#end();
      this.#rejectAll(error);
    };
    worker.on('error', failed);
    worker.on('exit', (code) => failed(new Error(`the background worker ended with code ${code}`)));
    this.#worker = worker;
    this.#idleMs = idleMs.small;
    return worker;
  }

  #answered(answer: JobAnswer): void {
    const waiting = this.#waiting.get(answer.number);
    if ((answer.built?.bytes ?? 0) > largeBytes) this.#idleMs = idleMs.large;
    this.#waiting.delete(answer.number);
    if (answer.error === undefined) waiting?.resolve(answer);
    else waiting?.reject(Object.assign(new Error(answer.error.message), answer.error));
    if (this.#waiting.size > 0) return;
    this.#idleTimer = setTimeout(() => void this.#end()?.terminate(), this.#idleMs).unref();
  }

  #rejectAll(error: Error): void {
    for (const waiting of this.#waiting.values()) waiting.reject(error);
    this.#waiting.clear();
  }

  #end(): Worker | null {
    const worker = this.#worker;
    this.#worker = null;
    if (this.#idleTimer !== null) clearTimeout(this.#idleTimer);
    return worker;
  }
}
