/** The tasks of `deployed.py`. */
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from 'lanemq/tasks';

export const app = new App();

const child = app
  .queue('children')
  .task({ name: 'child', retries: 0 }, async ({ n, size, ms = 0, fails, cut, hangs }, job) => {
    await sleep(hangs ? 3_600_000 : ms, null, hangs && { signal: job.signal });
    if (cut && fails) throw new Error('😀'.repeat(1000));
    if (cut) return { preview: 'preview 😀'.slice(0, 9) };
    if (fails) throw new Error('torn '.repeat(80));
    return size ? `secret-${'x'.repeat(size)}` : n;
  });

const options = { name: 'parent', retries: 2, backoff: 50 };
app.queue('parents').task(options, async ({ count, pad = 0, waits, outcomes = false, args }, job) => {
  await job.step('draft', async () => {
    job.write('draft');
    process.stdout.write('drafting\n');
    await sleep(args?.ms ?? 0);
    return 'drafted';
  });
  const children = Array.from({ length: count }, (_, n) => child.prepare({ n, text: 'p'.repeat(pad), ...args }));
  let results = await job.gather('all', children, { returnOutcomes: outcomes });
  job.write('gathered');
  if (outcomes) results = results.map((each) => (each.succeeded ? each.result : each.outcome));
  results = results.map((each) => (each?.startsWith?.('secret') ? each.length : each));
  if (waits) {
    await job.sleep('nap', 100);
    results.push(await job.waitFor('review', { timeout: '1h' }));
  }
  return results;
});
