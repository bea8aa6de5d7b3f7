/** A worker whose task blocks the event loop until a file exists. */
import { existsSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';

const { QUEUE, TOKEN, PAUSE_MS, ENQUEUES, LEASE = '2s' } = process.env;
const app = new App(TOKEN === undefined ? {} : { bearerToken: () => TOKEN });
const queue = app.queue(String(QUEUE), { lease: LEASE });
const quick = queue.task({ name: 'quick' }, () => void writeSync(1, 'quick ran\n'));
queue.task({ name: 'block', retries: 0 }, async ({ until }, job) => {
  // Lets the worker send its next long poll.
  if (PAUSE_MS) await sleep(Number(PAUSE_MS));
  // It is due early in the block, before the thread has noticed that.
  if (ENQUEUES) writeSync(1, `enqueued ${(await quick.enqueue({}, { delay: '50ms' })).id}\n`);
  writeSync(1, 'blocking\n');
  while (!existsSync(until)) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
  await job.step('after', () => {});
  return job.signal.aborted;
});
void new Worker(app).run();
