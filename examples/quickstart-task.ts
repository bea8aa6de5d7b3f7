import { App, typed } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';

const app = new App();
const input = typed<{ customer: string; doc: string; text: string }>();
const summarize = app
  .queue('documents')
  .task({ name: 'summarize', input, account: (a) => a.customer, lane: (a) => a.doc }, async ({ text }, job) => {
    const words = await job.step('split', () => text.split(' ')); // Stored, so a retry does not repeat it.
    await job.sleep('embargo', '1s'); // Waits without a worker, for seconds or for days.
    return `${words.length} words`;
  });

const worker = new Worker(app); // In production, a process of its own: `lanemq worker`.
await worker.start();
const ref = await summarize.enqueue({ customer: 'acme', doc: 'doc-1', text: 'fair and ordered' });
console.log(await ref.result());
await worker.stop();
