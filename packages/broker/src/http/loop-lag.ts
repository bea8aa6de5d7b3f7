/** Measures how late timers of the process are: everything else waits as long. */
import { Histogram } from '../platform/base/histogram.ts';

const everyMs = { busy: 100, idle: 2000 } as const;
/** An event loop that was active for a smaller share of the last interval is idle. */
const busyShare = 0.05;

export class LoopLag {
  readonly times = new Histogram();
  #timer: NodeJS.Timeout;

  constructor() {
    this.#timer = this.#sampleAfter(everyMs.busy);
  }

  #sampleAfter(ms: number): NodeJS.Timeout {
    const dueMs = performance.now() + ms;
    const before = performance.eventLoopUtilization();
    return setTimeout(() => {
      this.times.observe(Math.max(0, performance.now() - dueMs) / 1000);
      const isIdle = performance.eventLoopUtilization(before).utilization < busyShare;
      this.#timer = this.#sampleAfter(isIdle ? Math.min(2 * ms, everyMs.idle) : everyMs.busy);
    }, ms).unref();
  }

  stop(): void {
    clearTimeout(this.#timer);
  }
}
