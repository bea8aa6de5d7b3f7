/** A worker and its callers in one process, as with DBOS. The argument is `steps` or `children`. */
import { Worker } from 'lanemq/tasks/worker';
import { callers, measureChildren, measureSteps } from './load.ts';
import { app, count, parent } from './tasks.ts';

const worker = new Worker(app, { concurrency: callers });
await worker.start();
if (process.argv[2] === 'steps') await measureSteps(async (number) => (await count.enqueue({ number })).result());
else await measureChildren(async (children) => (await parent.enqueue({ children })).result());
await worker.stop();
await app.close();
