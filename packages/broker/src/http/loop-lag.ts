/** Measures how late timers of the process are: everything else waits as long. */
import { Histogram } from '../platform/base/histogram.ts';

const everyMs = 100;

export class LoopLag {
  readonly times = new Histogram();
  readonly #timer: NodeJS.Timeout;

  constructor() {
    let dueMs = performance.now() + everyMs;
    this.#timer = setInterval(() => {
      const nowMs = performance.now();
      this.times.observe(Math.max(0, nowMs - dueMs) / 1000);
      dueMs = nowMs + everyMs;
    }, everyMs);
    this.#timer.unref();
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}
