/** One shard's `Background`, on the workers of its thread. */

import type { Background, BuiltSnapshot, LogAddress, PackJob, SegmentRows } from '../platform/ports/mod.ts';
import { BackgroundWorkers, type Job, type JobAnswer, type JobFolder } from './background-workers.ts';

const stopPollMs = 10;

export class WorkerBackground implements Background {
  readonly #folder: JobFolder;
  readonly #warn: (text: string) => void;
  readonly #workers: BackgroundWorkers;
  #closed = false;

  constructor(folder: JobFolder, warn: (text: string) => void, workers = new BackgroundWorkers()) {
    this.#folder = folder;
    this.#warn = warn;
    this.#workers = workers;
  }

  async buildSegmentIndex(base: LogAddress, end: LogAddress, rows: SegmentRows | null): Promise<void> {
    await this.#run({ kind: 'index', base, end, rows });
  }

  async buildSnapshot(throughSequence: number): Promise<BuiltSnapshot> {
    const answer = await this.#run({ kind: 'snapshot', throughSequence });
    for (const text of answer.warnings ?? []) this.#warn(text);
    if (answer.built === undefined) throw new Error('the worker built no snapshot');
    return answer.built;
  }

  async writePack(pack: PackJob, isStopped: () => boolean): Promise<void> {
    const stop = new Int32Array(new SharedArrayBuffer(4));
    const job: Job = { kind: 'pack', pack, stop };
    const poll = setInterval(() => {
      if (!isStopped()) return;
      Atomics.store(stop, 0, 1);
      this.#workers.withdraw(job);
    }, stopPollMs);
    try {
      await this.#run(job);
    } finally {
      clearInterval(poll);
    }
  }

  cancel(): Promise<void> {
    return this.#workers.cancel(this.#folder);
  }

  async close(): Promise<void> {
    this.#closed = true;
    await this.cancel();
    await this.#workers.endIdle();
  }

  #run(job: Job): Promise<JobAnswer> {
    if (this.#closed) return Promise.reject(new Error('background work was stopped'));
    return this.#workers.run(this.#folder, job);
  }
}
