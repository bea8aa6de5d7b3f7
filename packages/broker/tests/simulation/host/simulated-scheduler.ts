/**
 * Deferred work and time that move only when a test says so. Promises settle between the tasks, as they do between the
 * turns of a real loop.
 */
import type { Scheduler } from '../../../src/platform/ports/mod.ts';

/** Turns that may follow each other while time stands still. */
const turnsAtOnceMax = 100_000;

interface Timer {
  readonly atMs: number;
  readonly order: number;
  /** Null = cancelled. */
  task: (() => void) | null;
}

function isEarlier(a: Timer, b: Timer): boolean {
  return a.atMs < b.atMs || (a.atMs === b.atMs && a.order < b.order);
}

export class SimulatedScheduler implements Scheduler {
  #nowMs = 0;
  #order = 0;
  #soon: (() => void)[] = [];
  /** A binary heap: the next timer is at 0. Cancelled ones stay until they are due, as there may be ten thousands of them. */
  readonly #timers: Timer[] = [];
  readonly #settle: () => Promise<void>;

  /** @param settle what happens between two tasks */
  constructor(settle = settlePromises) {
    this.#settle = settle;
  }

  /** Milliseconds since the simulation began. */
  get nowMs(): number {
    return this.#nowMs;
  }

  soon(task: () => void): void {
    this.#soon.push(task);
  }

  after(delayMs: number, task: () => void): () => void {
    const timer: Timer = { atMs: this.#nowMs + Math.max(0, delayMs), order: this.#order++, task };
    this.#add(timer);
    return () => {
      timer.task = null;
    };
  }

  /**
   * Runs all due work, and the work that follows from it, until only later timers are left. Rejects when the work never
   * ends because some task asks for the next turn again and again.
   */
  async runUntilIdle(): Promise<void> {
    for (let turns = 0; ; turns++) {
      if (turns > turnsAtOnceMax) throw new Error(`${turns} turns passed, but no time`);
      await this.#settle();
      const tasks = this.#soon;
      this.#soon = [];
      for (const task of tasks) {
        task();
        await this.#settle();
      }
      const timer = this.#nextTimer();
      if (timer !== undefined && timer.atMs <= this.#nowMs) this.#runNext();
      else if (this.#soon.length === 0 && tasks.length === 0) return;
    }
  }

  /** Lets time pass; timers run when they are due, in order. */
  async advance(ms: number): Promise<void> {
    const endMs = this.#nowMs + ms;
    await this.runUntilIdle();
    for (let timer = this.#nextTimer(); timer !== undefined && timer.atMs <= endMs; timer = this.#nextTimer()) {
      this.#nowMs = Math.max(this.#nowMs, timer.atMs);
      this.#runNext();
      await this.runUntilIdle();
    }
    this.#nowMs = endMs;
  }

  /** Lets time pass from timer to timer until the promise settles. Rejects when no timer is left that could settle it. */
  async runUntil<Result>(promise: Promise<Result>): Promise<Result> {
    let settled = false;
    const mark = (): void => {
      settled = true;
    };
    promise.then(mark, mark);
    await this.runUntilIdle();
    while (!settled) {
      const timer = this.#nextTimer();
      if (timer === undefined) throw new Error('the simulation stands still: nothing is left that could go on');
      await this.advance(timer.atMs - this.#nowMs);
    }
    return promise;
  }

  #nextTimer(): Timer | undefined {
    while (this.#timers.length > 0 && this.#timers[0].task === null) this.#take();
    return this.#timers[0];
  }

  #runNext(): void {
    const { task } = this.#take();
    task?.();
  }

  #add(timer: Timer): void {
    const timers = this.#timers;
    let place = timers.push(timer) - 1;
    while (place > 0) {
      const parent = (place - 1) >> 1;
      if (!isEarlier(timer, timers[parent])) break;
      timers[place] = timers[parent];
      place = parent;
    }
    timers[place] = timer;
  }

  /** Removes the timer at 0. */
  #take(): Timer {
    const timers = this.#timers;
    const [first] = timers;
    const last = timers.pop() as Timer;
    if (timers.length === 0) return first;
    let place = 0;
    for (let child = 1; child < timers.length; child = place * 2 + 1) {
      if (child + 1 < timers.length && isEarlier(timers[child + 1], timers[child])) child++;
      if (!isEarlier(timers[child], last)) break;
      timers[place] = timers[child];
      place = child;
    }
    timers[place] = last;
    return first;
  }
}

/** Like `settlePromises`, and then the real loop turns once: for code that asks the host itself for the next turn. */
export function settleTurn(): Promise<void> {
  return new Promise((resolve) => {
    setImmediate(resolve);
  });
}

/** Like `settleTurn`, until no code waits for a turn. A call between shards takes several, and the clock must not jump meanwhile. */
export async function settleAllTurns(): Promise<void> {
  do await settleTurn();
  while (process.getActiveResourcesInfo().includes('Immediate'));
}

/** All promise reactions that are due have run when this resolves: the host runs them before the next tick callback. */
function settlePromises(): Promise<void> {
  return new Promise((resolve) => {
    process.nextTick(resolve);
  });
}
