/** A customer's job overtakes the flood of another. */
import { App, typed } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';

const app = new App({ logger: null });
const scans = app.queue('scans', { perAccount: { concurrency: 2, perSecond: 1 } }); // The free plan.
const input = typed<{ customer: string }>();
const scan = scans.task({ name: 'scan', input, account: (a) => a.customer }, (a) => `scanned for ${a.customer}`);

const worker = new Worker(app);
await worker.start();
await scans.configureAccount('acme', { concurrency: 8, weight: 3 }); // A paid plan.
await app.enqueueMany(Array.from({ length: 1000 }, () => scan.prepare({ customer: 'acme' })));
const ref = await scan.enqueue({ customer: 'globex' });
console.log(await ref.result());
const urgent = await scan.enqueue({ customer: 'acme' }, { priority: 5, expires: '10m' });
console.log(await urgent.result());
await worker.stop();
