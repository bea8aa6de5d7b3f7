/** The tasks of `frozen_options.py`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { app } from './frozen-steps.mjs';

export { app };

const label = process.env.LABEL;
const queue = app.queue('typescript');

function callService() {
  if (label === 'first') throw new RangeError('it is down');
  return 'primary';
}

const caught = queue.task({ name: 'caught' }, async (_, job) => {
  let branch;
  try {
    branch = [await job.step('primary', callService)];
  } catch (error) {
    if (!(error instanceof RangeError)) throw error;
    branch = [error.message, await job.step('fallback', () => label)];
  }
  return [...branch, await job.waitFor('review', { timeout: '1d' })];
});

const race = queue.task({ name: 'race' }, async (_, job) => {
  await job.step('load', () => null);
  let decide;
  const decided = new Promise((resolve) => {
    decide = resolve;
  });
  const fast = async () => {
    await sleep(100);
    await job.sleep('nap', 1);
    return 'fast';
  };
  const steps = [job.step('slow', () => decided.then(() => 'slow')), fast()];
  const winner = await Promise.race(steps);
  decide();
  await Promise.all(steps);
  return [winner, await job.waitFor('review', { timeout: '1d' })];
});

const retried = queue.task({ name: 'retried' }, (_, job) => [
  callService(),
  job.failures,
  job.retriesLeft,
  job.headers.request,
]);
const echo = queue.task({ name: 'echo' }, ({ text }) => text);
const report = queue.task({ name: 'report' }, async ({ text }) => {
  await app.client.queue('reports-typescript').push(text);
});

queue.task({ name: 'start_options' }, async () => {
  await report.schedule('daily', { text: 'cron' }, { cron: '20 14 * * *', timeZone: 'Europe/Zurich' });
  await report.schedule('often', { text: 'every' }, { every: '20m' });
  const debounced = { debounce: { key: 'd', period: '20m' } };
  await echo.enqueue({ text: 'older' }, debounced);
  const refs = {
    caught: await caught.enqueue({}, { unique: { key: 'u' }, priority: 5 }),
    race: await race.enqueue({}),
    retried: await retried.enqueue({}, { retries: 3, backoff: '20m', timeout: '1h', headers: { request: 'r1' } }),
    debounced: await echo.enqueue({ text: 'newer' }, debounced),
    expired: await echo.enqueue({ text: 'late' }, { delay: '5m', expires: '10m' }),
  };
  return Object.fromEntries(Object.entries(refs).map(([name, ref]) => [name, ref.id]));
});
