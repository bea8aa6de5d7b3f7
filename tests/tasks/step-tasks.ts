/** Tasks with steps, which a child process can import. */
import { App, RetryLater } from 'lanemq/tasks';

export const app = new App({ logger: null });
const queue = app.queue('isolated');
const double = queue.task({ name: 'double', runIn: 'process' }, ({ n }, job) => job.step('double', () => n * 2));

export const isolated = queue.task({ name: 'isolated', runIn: 'process' }, async (_, job) => {
  const first = await job.step('pid', () => {
    job.write('once');
    return process.pid;
  });
  if (first === process.pid) process.exit(1);
  await job.sleep('nap', '1d');
  return [await job.gather('all', [double.prepare({ n: 2 })]), await job.waitFor('go', { timeout: '1d' })];
});

export const outlasting = app
  .queue('brief', { lease: '2s' })
  .task({ name: 'outlasting', runIn: 'process' }, async (_, job) => {
    await new Promise((resolve) => setTimeout(resolve, 2100));
    return await job.step('late', () => 'done');
  });

export const refusedInProcess = queue.task({ name: 'refused', runIn: 'process' }, async ({ ending }, job) => {
  const refusal = new RetryLater('1h', 'busy\n'.padEnd(500_000, 'x'), { pause: 'account' });
  await job.step('call', () => Promise.reject(refusal)).catch(() => {});
  if (ending === 'crash') process.exit(1);
  await new Promise(() => {});
});

// After a crash, it runs once more in the worker.
app.hook((job, next) => {
  job.write('hook');
  return next();
});
