import type { Scheduler } from '../ports/mod.ts';
import { afterTicks } from './ticker.ts';

/** Longest delay of a timer of the host; longer delays use several timers. */
const timerMsMax = 0x7fff_ffff;

/** Runs tasks on the event loop of this process. */
export class SystemScheduler implements Scheduler {
  readonly #run: (task: () => void) => void;

  /** @param onError gets what a task throws. Default: it is an uncaught exception. */
  constructor(onError?: (error: Error) => void) {
    this.#run = (task) => {
      try {
        task();
      } catch (error) {
        if (onError === undefined) throw error;
        onError(error instanceof Error ? error : new Error(String(error)));
      }
    };
  }

  soon(task: () => void): void {
    setImmediate(this.#run, task);
  }

  after(delayMs: number, task: () => void, precision: 'exact' | 'coarse' = 'exact'): () => void {
    if (precision === 'coarse') return afterTicks(delayMs, () => this.#run(task));
    let timer: NodeJS.Timeout;
    const wait = (leftMs: number): void => {
      const stepMs = Math.min(leftMs, timerMsMax);
      timer = setTimeout(() => (leftMs > stepMs ? wait(leftMs - stepMs) : this.#run(task)), stepMs);
      timer.unref();
    };
    wait(Math.max(0, delayMs));
    return () => clearTimeout(timer);
  }
}
