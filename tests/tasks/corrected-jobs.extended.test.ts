/** An operator corrects the arguments of a failed job. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { JobAdmin, JobCorrection } from '@lanemq/client/operator';
import { App, DeadLetter } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

/** It waits for the worker's check, however long that takes. */
const correctionOf = (app: App): JobCorrection => new JobCorrection(new JobAdmin(app.client.admin), Infinity);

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
  await assert.rejects(correctionOf(app).rerun(shared.id, '{}'), /Correct the parent/);
});

test('a correction that belongs to another account or lane is refused, and the old one stays', async (t) => {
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
      ref = task.job(await correctionOf(app).rerun(ref.id, text));
      return await ref.result();
    };
    await assert.rejects(ref.result(), /no address/);
    await assert.rejects(correct({ customer: { id: 'b' } }), /they belong to another account/);
    await assert.rejects(correct({ order: 8 }), task.name === 'unique' ? /another key/ : /another lane/);
    await assert.rejects(correct({ customer: null }), /finds no account, lane or key/);
    assert.equal((await ref.status()).phase, 'failed');
    assert.equal(await correct({}), 'kim');
  }
});

test('only the check of a worker decides about a correction', async (t) => {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null });
  const queue = app.queue('mail');
  const send = queue.task({ name: 'send', lane: ({ order }) => `shard-${order % 2}`, retries: 0 }, ({ order }) => {
    throw new Error(`the mail server says: invalid arguments: ${order}`);
  });
  const worker = new Worker(app, { grace: 0 });
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  await worker.start();
  const admin = new JobAdmin(app.client.admin);
  const first = await send.enqueue({ order: 7 });
  await assert.rejects(first.result());
  // The handler's own error is no refusal.
  const second = send.job(await correctionOf(app).rerun(first.id, '{"order": 9}'));
  await assert.rejects(second.result());
  await worker.stop();
  await assert.rejects(new JobCorrection(admin, 0).rerun(second.id, '{"order": 8}'), /no worker has started/);
  assert.deepEqual(await admin.counts({ queues: ['mail'] }), { cancelled: 2, failed: 1 });

  // Another operator retries the old job while the new one waits for its check.
  const correction = correctionOf(app).rerun(second.id, '{"order": 11}');
  await until(async () => (await admin.counts({ queues: ['mail'] })).queued === 1, 'the new job is queued');
  await admin.change('retry', second.id);
  const refused = assert.rejects(correction, /the new job is .*, but the old one was retried or cancelled meanwhile/);
  for (let acked = 0; acked < 2; acked++) await app.client.ack(await app.client.queue('mail').batch(1).pop());
  await refused;
});

test('a running correction counts as checked only once its worker says so', async (t) => {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null });
  const [hook, work] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  app.hook(async (job, next) => {
    if (job.headers['lanemq-corrected']) await hook.promise;
    await next();
  });
  const send = app
    .queue('mail')
    .task({ name: 'send', lane: ({ order }) => order }, ({ to }) =>
      to ? work.promise : Promise.reject(new DeadLetter('no address')),
    );
  const worker = new Worker(app, { grace: 0 });
  t.after(async () => {
    hook.resolve();
    work.resolve();
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  await worker.start();
  const old = await send.enqueue({ order: 7 });
  await assert.rejects(old.result());
  const admin = new JobAdmin(app.client.admin);
  const args = '{"order": 8, "to": "kim"}';
  const patient = assert.rejects(correctionOf(app).rerun(old.id, args, 'same'), /another lane/);
  await until(async () => (await admin.counts({ queues: ['mail'] })).running === 1, 'the hook holds the new job');
  await assert.rejects(new JobCorrection(admin, 0).rerun(old.id, args, 'same'), {
    code: 'deadline',
    message: /the old one has yet to be cancelled: no worker has confirmed .* its phase is running/,
  });
  hook.resolve();
  await patient;
  assert.equal((await old.status()).phase, 'failed');

  const corrected = send.job(await correctionOf(app).rerun(old.id, '{"order": 7, "to": "kim"}'));
  assert.deepEqual([(await old.status()).phase, (await corrected.status()).phase], ['cancelled', 'running']);
});

test('a correction cancels the failed children and grandchildren of the old job', async (t) => {
  const broker = await BrokerProcess.pooled();
  const app = new App({ url: broker.url, logger: null });
  const page = app.queue('pages').task({ name: 'page' }, () => Promise.reject(new DeadLetter('unreadable')));
  const chapter = app
    .queue('chapters')
    .task({ name: 'chapter', retries: 0 }, (_, job) =>
      job.gather('pages', [...Array.from({ length: 60 }, () => page.prepare({})), page.prepare({}, { key: 'shared' })]),
    );
  const book = app
    .queue('books')
    .task({ name: 'book', retries: 0 }, ({ isEmpty }, job) => isEmpty || job.gather('chapters', [chapter.prepare({})]));
  const worker = new Worker(app, { grace: 0 });
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  await worker.start();
  const admin = new JobAdmin(app.client.admin);
  const counts = () => admin.counts({ queues: ['books', 'chapters', 'pages'] });
  const { id } = await book.enqueue({});
  await until(async () => (await counts()).failed === 63, 'all have failed');
  await correctionOf(app).rerun(id, '{"isEmpty": true}');
  assert.deepEqual(await counts(), { succeeded: 1, cancelled: 62, failed: 1 });
});
