/** Tells the test runner when the machine has CPU time for one more process. */
import { cpus } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';

const sampleMs = 500;
/** The idle time that counts as spare, in cores. */
const idleCoresMin = 0.25;

/** @type {() => number} */
const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0);

/** @type {Promise<unknown>} */
let previous = Promise.resolve();

/**
 * Resolves once the machine has had spare CPU time, or `isNeeded` is false. Callers take turns, so that each measures the load
 * that the one before it has added.
 * @type {(isNeeded: () => boolean) => Promise<unknown>}
 */
export function spareCpu(isNeeded) {
  previous = previous.then(async () => {
    while (isNeeded()) {
      const before = idleMs();
      await sleep(sampleMs);
      if (idleMs() - before >= idleCoresMin * sampleMs) return;
    }
  });
  return previous;
}
