/** A worker whose long task yields to the event loop between its chunks of work. */
import { writeSync } from 'node:fs';
import { setTimeout as sleep, setImmediate as yieldToLoop } from 'node:timers/promises';
import { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';

const app = new App();
const { LEASE, SEND_QUEUE, SEND_LEASE } = process.env;
const queue = app.queue('reports', { lease: LEASE });
const sendQueue = SEND_QUEUE === 'reports' ? queue : app.queue(String(SEND_QUEUE), { lease: SEND_LEASE });
const send = sendQueue.task({ name: 'send' }, () => {});
queue.task({ name: 'render' }, async ({ chunks, chunkMs, bytes }) => {
  // Lets the worker send its next long poll.
  await sleep(300);
  const text = Buffer.from(Array.from({ length: bytes / 2 }, () => Math.random() * 256)).toString('hex');
  writeSync(1, `enqueued ${(await send.enqueue({ text }, { delay: '100ms' })).id}\n`);
  for (let chunk = 0; chunk < chunks; chunk++) {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, chunkMs);
    await yieldToLoop();
  }
});
void new Worker(app).run();
