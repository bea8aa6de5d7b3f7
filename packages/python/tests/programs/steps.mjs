/** A parent and a child for those of `test_typescript_tasks.py`. */
import { App } from 'lanemq/tasks';

export const app = new App();
const queue = app.queue('typescript');
const inPython = app.queue('python').declare({ name: 'child' });

queue.task({ name: 'child' }, ({ n }) => ({ n }));
queue.task({ name: 'parent', backoff: 10 }, async (_, job) => {
  const results = await job.gather('all', await Promise.all([1, 2].map((n) => inPython.prepare({ n }))));
  job.write('title');
  await job.step('draft', () => {
    job.write(`draft ${job.attempt}`);
    if (job.attempt === 1) throw new Error('the first draft fails');
  });
  return [results, await job.waitFor('review', { timeout: '1h' })];
});
