/** How long a task worker may start jobs after the broker has delivered or confirmed their lease. */
import { limits } from '@lanemq/protocol';

export const confirmHeaders = { 'lanemq-confirm': '1' };
/** The rest of the time that the broker waits is a margin for the way from the check to the handler. */
const windowMillis = 0.4 * limits.startWindowMs;

export class StartWindow {
  /** The latest round trips. They do not overlap, so one stall of the process or the network adds only one long trip. */
  readonly #tripsMillis = [0, 0, 0, 0];
  #measuredAtMs = 0;

  /**
   * Call it when a response arrives. Returns the end of its window. On a slow network every response would come too late, so the
   * window grows with the usual round trip.
   *
   * @param sentAtMs the earliest time at which the broker can have decided the request
   */
  endOf(sentAtMs: number): number {
    if (sentAtMs >= this.#measuredAtMs) {
      this.#measuredAtMs = performance.now();
      this.#tripsMillis.shift();
      this.#tripsMillis.push(this.#measuredAtMs - sentAtMs);
    }
    return sentAtMs + Math.max(windowMillis, 2 * Math.min(...this.#tripsMillis));
  }
}
