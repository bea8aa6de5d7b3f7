/** A worker of two queues with different leases, whose tasks block the event loop. */
import { once } from 'node:events';
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';

const block = (ms?: number) => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
const app = new App();
const mail = app.queue('mail', { lease: '2s' });
const send = mail.task({ name: 'send' }, () => {});
mail.task({ name: 'compress' }, () => block(1000));
mail.task({ name: 'hang' }, () => {
  writeSync(1, 'hanging\n');
  block();
});
app.queue('reports', { lease: '10m' }).task({ name: 'render' }, async () => {
  // Lets the worker send its next long poll.
  await sleep(300);
  writeSync(1, `enqueued ${(await send.enqueue({}, { delay: '50ms' })).id}\n`);
  block();
});
if (process.env.WAITS_FOR_SIGNAL) {
  // A signal's listener does not keep the process alive.
  setInterval(() => {}, 60_000);
  const signalled = once(process, 'SIGUSR2');
  writeSync(1, `named ${app.client.jobs.consumerName}\n`);
  await signalled;
}
void new Worker(app, { concurrency: Number(process.env.CONCURRENCY) }).run();
