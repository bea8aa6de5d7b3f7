/** Measures how late timers of the process are: everything else waits as long. */
import { Histogram } from '../platform/base/histogram.ts';

/** An idle thread is sampled by its shared timer, which wakes it anyway. */
const everyMs = { busy: 100, idle: 500 } as const;
/** An event loop that was active for a smaller share of the last interval is idle. */
const busyShare = 0.05;

function onInterval(periodMs: number, task: () => void): () => void {
  const timer = setInterval(task, periodMs).unref();
  return () => clearInterval(timer);
}

export class LoopLag {
  readonly times = new Histogram();
  readonly #stopTicks: () => void;
  /** Undefined while the thread is idle. */
  #busyTimer: NodeJS.Timeout | undefined;
  #sampledMs = performance.now();
  #usage = performance.eventLoopUtilization();

  constructor(onTicks = onInterval) {
    this.#stopTicks = onTicks(everyMs.idle, () => this.#tick());
  }

  #tick(): void {
    const isBusy = performance.eventLoopUtilization(this.#usage).utilization >= busyShare;
    this.#usage = performance.eventLoopUtilization();
    if (this.#busyTimer === undefined) {
      this.#sample(everyMs.idle);
      if (isBusy) this.#busyTimer = setInterval(() => this.#sample(everyMs.busy), everyMs.busy).unref();
    } else if (!isBusy) {
      // A frozen process counts as idle, and the other timer may not have seen the freeze yet.
      this.#sample(everyMs.busy);
      clearInterval(this.#busyTimer);
      this.#busyTimer = undefined;
    }
  }

  #sample(intervalMs: number): void {
    const nowMs = performance.now();
    this.times.observe(Math.max(0, nowMs - this.#sampledMs - intervalMs) / 1000);
    this.#sampledMs = nowMs;
  }

  stop(): void {
    this.#stopTicks();
    clearInterval(this.#busyTimer);
  }
}
