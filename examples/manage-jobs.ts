/** Finds a customer's failed jobs, and runs them again. */
import { App, typed } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';

const app = new App({ logger: null });
const invoices = app.queue('invoice-mail');
let isDown = true;
const send = invoices.task({ name: 'send', input: typed<{ invoice: number }>(), retries: 0 }, ({ invoice }) => {
  if (isDown) throw new Error('the mail server is down');
  return `sent ${invoice}`;
});

const worker = new Worker(app);
await worker.start();
const ref = await send.enqueue({ invoice: 7 }, { account: 'acme' });
await ref.result().catch(() => {});

console.log('failed:', (await invoices.counts({ account: 'acme' })).failed);
for await (const job of invoices.jobs({ account: 'acme', phase: 'failed' })) {
  console.log(job.task, job.args, job.error?.split('\n')[0]);
}

isDown = false;
console.log('retried:', await invoices.retry({ account: 'acme', task: 'send' }));
console.log(await ref.result());
await worker.stop();
await app.close();
