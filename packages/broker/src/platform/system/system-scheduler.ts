import type { Scheduler } from '../ports/mod.ts';
import { afterTicks } from './ticker.ts';

/** Longest delay of a timer of the host; longer delays use several timers. */
const timerMsMax = 0x7fff_ffff;

/** After so many connections in a row, the tasks get a turn however long they have been idle. */
const acceptedInRowMax = 128;

/** Runs tasks on the event loop of this process. */
export class SystemScheduler implements Scheduler {
  readonly #run: (task: () => void) => void;
  /** The tasks that wait while connections are accepted; null = none are. */
  #held: (() => void)[] | null = null;
  #accepted = 0;
  #releasedMs = 0;
  #heldUntilMs = 0;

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
    setImmediate(this.#runUnlessHeld, task);
  }

  readonly #runUnlessHeld = (task: () => void): void => {
    if (this.#held === null) this.#run(task);
    else this.#held.push(task);
  };

  /**
   * Called for each accepted connection. Node accepts only one in each turn of the loop, so a hundred new clients of a busy broker
   * would wait for a hundred long turns. The tasks of `soon` therefore wait until a turn has brought no connection. Without them no
   * response leaves and few requests arrive, which keeps those turns short. They wait for at most half as long as they
   * have run, so that clients who open a connection for every waiting request cannot stop the work.
   */
  yieldToConnections(): void {
    this.#accepted++;
    if (this.#held !== null) return;
    this.#held = [];
    const nowMs = performance.now();
    this.#heldUntilMs = nowMs + (nowMs - this.#releasedMs) / 2;
    setImmediate(this.#releaseUnlessAccepting, 0);
  }

  readonly #releaseUnlessAccepting = (acceptedBefore: number): void => {
    const nowMs = performance.now();
    if (this.#accepted > acceptedBefore && this.#accepted < acceptedInRowMax && nowMs < this.#heldUntilMs) {
      setImmediate(this.#releaseUnlessAccepting, this.#accepted);
      return;
    }
    const held = this.#held ?? [];
    this.#held = null;
    this.#accepted = 0;
    this.#releasedMs = nowMs;
    for (const task of held) this.#run(task);
  };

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
