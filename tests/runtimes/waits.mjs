/** Prints the forms of waiting that suspend a job only briefly, and the attempt in which a job with a stray error succeeds. */
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from '@lanemq/tasks';
import { Worker } from '@lanemq/tasks/worker';

const [url, name] = process.argv.slice(2);
const app = new App({ url, logger: null });
const nap = (job, name = 'nap') => job.sleep(name, '30d');
const helper = async (job, name) => void (await nap(job, name));
const forms = {
  returned: nap,
  awaited: helper,
  nested: async (job) => void (await helper(job)),
  afterStep: async (job) => [await job.step('a', () => {}), await nap(job)],
  race: async (job) => void (await Promise.race([nap(job), job.waitFor('go', { timeout: '30d' })])),
  any: async (job) => void (await Promise.any([nap(job), nap(job, 'b')])),
  all: async (job) => void (await Promise.all([nap(job), job.step('a', () => {})])),
  allSettled: async (job) => void (await Promise.allSettled([nap(job), nap(job, 'b')])),
  allOfHelpers: async (job) => void (await Promise.all([helper(job), helper(job, 'b')])),
  raceOfHelpers: async (job) => void (await Promise.race([helper(job), helper(job, 'b')])),
};
const waiting = app.queue(name).task({ name: 'waiting' }, ({ form }, job) => forms[form](job));
const stray = app.queue(name).task({ name: 'stray' }, async (_, job) => {
  // biome-ignore lint/nursery/noMisusedPromises: It is the mistake under test.
  ['a'].forEach(async (step) => {
    await job.step(step, () => job.attempt > 1 || Promise.reject(new Error('503')));
  });
  return job.attempt;
});

const delays = new Map();
app.hook((job, next) => next().catch((error) => delays.set(job.message.data.args?.form, error.delayMs)));
const worker = new Worker(app, { grace: 0, concurrency: 20 });
await worker.start();
for (const form in forms) await waiting.enqueue({ form });
const attempt = await (await stray.enqueue()).result({ timeout: '2m' });
while (!Object.keys(forms).every((form) => delays.has(form))) await sleep(20);
await worker.stop();
process.stdout.write(
  `${JSON.stringify([Object.keys(forms).filter((form) => !(delays.get(form) > 100_000)), attempt])}\n`,
);
void Promise.reject(new Error('a rejection of the application, which must end the process'));
