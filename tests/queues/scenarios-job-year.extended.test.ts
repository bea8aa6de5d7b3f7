/** The queue of the job queue guide runs for a year. At full size, its jobs would otherwise exhaust the broker. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess, sized } from '../support/broker-process.ts';
import { clock } from '../support/manual-clock.ts';

const rounds = sized(24, 365);
const jobsPerRound = 300;
const yearMs = 365 * 86_400_000;

it('a year of jobs leaves nothing behind', async (t) => {
  const broker = await BrokerProcess.start({ clock, args: ['--memory-limit-bytes', '256MiB'] });
  const client = new LaneClient({ url: broker.url, logger: null });
  t.after(() => client.close().finally(() => broker.dispose()));
  const metric = async (name: string): Promise<number> => {
    const text = (await broker.operator.request('GET', '/metrics/prometheus')).bytes.toString();
    const values = [...text.matchAll(new RegExp(`^lanemq_${name}(?:{.*})? (.*)`, 'gm'))].map(([, value]) =>
      Number(value),
    );
    assert.notEqual(values.length, 0, name);
    return values.reduce((sum, value) => sum + value);
  };
  const jobs = client.queue<{ image: string }>('thumbnails');
  // The queue gets the options that a worker gives it by default.
  const app = new App({ url: broker.url, logger: null });
  app.queue('thumbnails').task({ name: 'resize', account: ({ customer }) => customer }, () => {});
  const worker = new Worker(app);
  await worker.start();
  await worker.stop();
  await app.close();
  const isForgotten = async () => (await client.admin.getOverview()).partitions === 0;

  for (let round = 0; round < rounds; round++) {
    const images = Array.from({ length: jobsPerRound }, (_, i) => `customer-${round}-${i % 10}:${i}.jpg`);
    await jobs.pushMany(images.map((image) => ({ partition: image, value: { image } })));
    for (let left = jobsPerRound; left > 0;) {
      const messages = await jobs.batch(64).partitions(64).pop();
      await client.ack(messages, 'completed', { result: 'done' });
      left -= messages.length;
    }
    await clock.jump(yearMs / rounds);
    await clock.advanceUntil(5000, isForgotten, `the jobs of round ${round} are forgotten`);
  }
  assert.deepEqual([await metric('keys'), await metric('partitions'), (await jobs.accounts()).accounts], [0, 0, []]);
  assert.doesNotMatch(broker.output, /memory (pressure|is filling up)/);
});
