/** Open-loop load: calls start on schedule, however long earlier ones take. */
import { setTimeout as delay } from 'node:timers/promises';

/**
 * Resolves with the number of calls once all have ended, and rejects at the first failure. `send` gets the scheduled
 * time by `performance.now()`. Measure latency from it, so that a stall counts against every call that it delays.
 */
export async function atFixedRate(
  perSecond: number,
  seconds: number,
  send: (index: number, dueMs: number) => PromiseLike<unknown>,
): Promise<number> {
  const count = Math.round(perSecond * seconds);
  const startMs = performance.now();
  const dueMsOf = (index: number): number => startMs + (index * 1000) / perSecond;
  const failures: unknown[] = [];
  let started = 0;
  let ended = 0;
  while (ended < count) {
    for (const nowMs = performance.now(); started < count && dueMsOf(started) <= nowMs; started++) {
      send(started, dueMsOf(started)).then(
        () => ended++,
        (error: unknown) => failures.push(error),
      );
    }
    await delay(1);
    if (failures.length > 0) throw failures[0];
  }
  return count;
}
