/** An operator corrects the arguments of a failed job. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JobAdmin } from '@lanemq/client/operator';
import { App, DeadLetter } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

test('the arguments of a job that has become a child later cannot be corrected', async (t) => {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null });
  const child = app.queue('children').task({ name: 'child' }, async () => {
    await until(async () => isGathered, 'the parent has gathered the job');
    throw new DeadLetter('no address');
  });
  const parent = app
    .queue('parents')
    .task({ name: 'parent', retries: 0 }, (_, job) => job.gather('all', [child.prepare({}, { key: 'shared' })]));
  const worker = new Worker(app, { grace: 0 });
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  let isGathered = false;
  const [shared, sharing] = [await child.enqueue({}, { key: 'shared' }), await parent.enqueue()];
  await worker.start();
  await until(async () => !['queued', 'running'].includes((await sharing.status()).phase), 'the parent waits');
  isGathered = true;
  await assert.rejects(shared.result());
  await assert.rejects(new JobAdmin(app.client.admin).rerun(shared.id, '{}'), /Correct the parent/);
});

test('a corrected job does not run in the account or lane of its old arguments', async (t) => {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null });
  const send = ({ to }) => to ?? Promise.reject(new DeadLetter('no address'));
  const account = ({ customer }) => customer.id;
  const tasks = [
    app.queue('mail').task({ name: 'ordered', account, lane: ({ order }) => order }, send),
    app.queue('mail').task({ name: 'unique', account, unique: { key: ({ order }) => order } }, send),
  ];
  const worker = new Worker(app, { grace: 0 });
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  await worker.start();
  const args = { customer: { id: 'a:50%' }, order: 7 };
  for (const task of tasks) {
    let ref = await task.enqueue(args, task.name === 'unique' ? { lane: 'given' } : {});
    const correct = async (change) => {
      const text = JSON.stringify({ ...args, to: 'kim', ...change });
      ref = task.job(await new JobAdmin(app.client.admin).rerun(ref.id, text));
      return await ref.result();
    };
    await assert.rejects(ref.result(), /no address/);
    await assert.rejects(correct({ customer: { id: 'b' } }), /they belong to another account/);
    await assert.rejects(correct({ order: 8 }), task.name === 'unique' ? /another key/ : /another lane/);
    await assert.rejects(correct({ customer: null }), /finds no account, lane or key/);
    assert.equal(await correct({}), 'kim');
  }
});
