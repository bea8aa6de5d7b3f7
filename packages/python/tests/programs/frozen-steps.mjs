/** The tasks of `frozen_steps.py`. */
import { App, DeadLetter } from 'lanemq/tasks';

const label = process.env.LABEL;
const due = '2030-01-02T03:04:05+01:00';
export const app = new App();
const queue = app.queue('typescript');
const options = { name: 'flow', account: () => 'acme' };
const child = app.queue('python').declare(options);

const flow = queue.task(options, async ({ mode, due }, job) => {
  const draft = await job.step('draft', () => {
    job.write(label);
    return { by: label, due, note: null };
  });
  let got = null;
  if (mode === 'failed') throw new DeadLetter('declined');
  if (mode === 'sleep') await job.sleep('nap', '20m');
  else if (mode === 'gather')
    got = await job.gather(
      'all',
      ['done', 'sleep'].map((mode) => child.prepare({ mode, due })),
    );
  else if (mode !== 'done') got = await job.waitFor('review', { timeout: '1d' });
  job.write('end');
  return { draft, got, by: label };
});

queue.task({ name: 'start' }, async () => {
  const ids = {};
  for (const mode of ['done', 'failed', 'cancelled', 'sleep', 'wait', 'gather'])
    ids[mode] = (await flow.enqueue({ mode, due }, { key: mode, lane: mode })).id;
  return ids;
});

queue.cron('20 14 * * *', { name: 'daily', timeZone: 'Europe/Zurich' }, async () => {
  await app.client.queue('cron-typescript').push(label);
});
