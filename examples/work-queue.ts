/** Independent jobs, processed in parallel. */
import { App, typed } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';

const app = new App({ logger: null }); // Connects to LANEMQ_URL.
const resize = app
  .queue('thumbnails')
  .task(
    { name: 'resize', input: typed<{ customer: string; image: string }>(), account: (a) => a.customer },
    async ({ image }, job) => {
      job.progress({ percent: 50 });
      return { file: `small-${image}` };
    },
  );

const worker = new Worker(app);
await worker.start();
const { id } = await resize.enqueue({ customer: 'acme', image: 'beach.jpg' });
const ref = resize.job(id);
console.log((await ref.result({ timeout: '1m' })).file);
await worker.stop();
