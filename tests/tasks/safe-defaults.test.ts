/** With default settings, a call gives the right result or fails. packages/python/tests/test_safe_defaults.py has Python's cases. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { createHmac, randomUUID } from 'node:crypto';
import { after, beforeEach, type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from 'lanemq/tasks';
import { startTestBroker } from 'lanemq/tasks/testing';
import { Worker, type WorkerOptions } from 'lanemq/tasks/worker';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { leaks, marker } from '../support/encrypted-copies.ts';
import { passOn, app as shared, whoAmI } from './safe-defaults-tasks.ts';

const module = new URL('./safe-defaults-tasks.js', import.meta.url);
const testBroker = await startTestBroker(shared);
const secret = 'ab'.repeat(32);
const broker = await BrokerProcess.start({
  args: ['--auth', 'tokens', '--jwt-grants-claim', 'grants'],
  env: { LANEMQ_JWT_SECRET: secret, LANEMQ_ENCRYPTION_KEY: secret },
});
beforeEach(() => testBroker.reset());
after(() => Promise.all([testBroker.stop(), broker.dispose()]));

function tokenWith(grants?: string[]): string {
  const parts = [{ alg: 'HS256' }, { sub: 'test', exp: 2 ** 32, ...(grants ? { grants } : { role: 'admin' }) }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', secret).update(signed).digest('base64url')}`;
}

function open(t: TestContext, ...grants: string[]) {
  const app = new App({ url: broker.url, logger: null, bearerToken: tokenWith(grants.length ? grants : undefined) });
  const workers: Worker[] = [];
  t.after(() => Promise.all(workers.map((each) => each.stop())).then(() => app.close()));
  const start = async (options?: WorkerOptions): Promise<Worker> => {
    const worker = new Worker(app, options);
    workers.push(worker);
    await worker.start();
    return worker;
  };
  return { app, start };
}

test('close waits for calls that nobody has awaited', async (t) => {
  const [{ app }, name] = [open(t), randomUUID()];
  const input = { '~standard': { version: 1, vendor: 'test', validate: (value) => sleep(50, { value }) } };
  const [plain, checked] = [undefined, input].map((input, n) => app.queue(name).declare({ name: `task-${n}`, input }));
  const calls = [
    ...[plain, checked].flatMap((task) => [task.enqueue({}), app.enqueueMany([task.prepare({})])]),
    checked.schedule('a', {}, { every: '1h' }),
    plain.queue.pause(),
  ];
  let ended = 0;
  for (const call of calls) void call.then(() => ended++);
  await Promise.all([app.close(), app.close().then(() => assert.equal(ended, calls.length))]);
  assert.equal((await open(t).app.queue(name).counts()).queued, 4);
});

test('a job does not see the async context of an earlier one, also in a child process', async () => {
  const refs = [];
  for (const task of whoAmI)
    for (const user of ['ann', undefined]) refs.push(await task.enqueue(undefined, { headers: { user } }));
  await testBroker.drain({ module });
  assert.deepEqual(await Promise.all(refs.map((ref) => ref.result())), ['ann', 'nobody', 'ann', 'nobody']);
});

test('no integer is rounded, also in a child process', async () => {
  const args = { id: 2n ** 53n + 1n, small: 5n, float: 2 ** 60 };
  for (const task of passOn) {
    const ref = await task.enqueue(args);
    await ref.send('id', -args.id);
    assert.deepEqual((await testBroker.drain({ module })).errors, []);
    assert.deepEqual(await ref.result(), { args, stored: args, event: -args.id, children: [args.id] });
    assert.equal(ref.address.partition, '_:9007199254740993');
    for await (const { chunks } of ref.output()) assert.deepEqual(chunks, [args.id]);
  }
  const row: string[] = [];
  await passOn[0].using({ query: async (_, values) => row.push(...values) }).enqueue({ id: args.id });
  assert.match(row[2], /"args":\{"id":9007199254740993\}/);
});

test('a large number that release 0.9 has stored stays a number in a step, and for a schema', async (t) => {
  const { app, start } = open(t);
  const validate = (value) => (typeof value.ns === 'number' ? { value } : { issues: [{ message: 'no number' }] });
  const input = { '~standard': { version: 1, vendor: 'test', validate } };
  const seen = [];
  const task = app.queue(randomUUID()).task({ name: 'work', input }, async ({ ns }, job) => {
    const stored = await job.step('earlier', () => 0);
    seen.push(ns, stored.ns);
  });
  const [queue, partition, id] = [task.queue.name, '_:old', 'old'];
  const payload = { task: 'work', args: { ns: 1_700_000_000_000_000_000n } };
  await app.client.queue(queue).partition(partition).push(payload, { transactionId: id });
  const [message] = await app.client.queue(queue).pop();
  await app.client.jobs.append(message, { kind: 'checkpoint', name: 'step:earlier', value: { value: payload.args } });
  await app.client.ack(message, 'retry');
  await start();
  await app.client.queue(queue).partition(partition).status(id, { wait: true });
  assert.deepEqual(seen, [1.7e18, 1.7e18]);
});

test('a worker does not start on a queue of events, and changes nothing in it', async (t) => {
  const job = { task: 'work', args: {} };
  const todo = { task: 'buy milk', done: false };
  for (const [messages, enqueues, isRefused] of [
    [[{ type: 'opened' }], false, true],
    [[todo, job], false, true],
    [[1, 2, 3], true, true],
    [[...Array(11).fill(1), ...Array(30).fill(job)], true, true],
    [[...Array(11).fill(1), ...Array(1200).fill(job)], true, true],
    [[1, ...Array(1200).fill(job)], true, false],
    // Jobs from SQL or HTTP, and a task queue with one malformed job.
    [[job, { task: 'work' }], false, false],
    [[1], true, false],
  ] as const) {
    const [{ app, start }, name] = [open(t), randomUUID()];
    const work = app.queue(name).task({ name: 'work' }, () => {});
    // Plain queues have accounts too.
    await app.client.queue(name).configure({ accountSeparator: ':' });
    await Promise.all(messages.map((message) => app.client.queue(name).push(message)));
    if (enqueues) await work.enqueue();
    const before = await app.client.admin.getQueue(name);
    if (isRefused) {
      await assert.rejects(start(), /holds messages that are not jobs.* a queue of their own/);
      assert.deepEqual(await app.client.admin.getQueue(name), before);
    } else await start();
  }
});

test('a stray message keeps no worker from a queue that workers have served', async (t) => {
  const [{ app, start }, name] = [open(t), randomUUID()];
  const options = { completedRetentionSeconds: 60, spread: true };
  const work = app.queue(name, { options }).task({ name: 'work' }, () => 1);
  const queue = app.client.queue(name);
  await (await start()).stop();
  await queue.push('stray');
  await start();

  await queue.delete();
  await queue.push('stray');
  await until(async () => (await queue.configure()).options.completedRetentionSeconds === 60, 'the options are back');
  assert.equal(await (await work.enqueue()).result(), 1);
});

test("a child's arguments are encrypted in a plain queue too", async (t) => {
  const [{ app, start }, name] = [open(t), randomUUID()];
  const child = app.queue(`${name}-plain`).task({ name: 'child' }, (args: { marker: string }) => args.marker);
  const parent = app
    .queue(name, { options: { encryptionEnabled: true } })
    .task({ name: 'parent' }, (args: { marker: string }, job) => job.gather('children', [child.prepare(args)]));
  await start();
  assert.deepEqual(await (await parent.enqueue({ marker })).result(), [marker]);
  assert.deepEqual(await leaks(broker), []);
});

test('a queue that is declared as encrypted is so before each job, on each way to the broker', async (t) => {
  const { app } = open(t);
  const ways = [
    (task) => task.enqueue({}),
    (task) => task.prepare({}),
    (task) => task.schedule('a', {}, { every: '1h' }),
    (task) => task.using(async () => {}).enqueue({}),
  ];
  const declare = (own: App, name: string) =>
    own.queue(name, { options: { encryptionEnabled: true } }).declare({ name: 'secret' });
  for (const enqueue of ways) {
    const name = randomUUID();
    const web = declare(open(t, `push:${name}`, `read:${name}`).app, name);
    await assert.rejects(enqueue(web), /lanemq configure \S+ encryptionEnabled=true/);
    await assert.rejects(app.client.admin.getQueue(name), { status: 404 });
    await enqueue(declare(app, name));
    assert.equal((await app.client.admin.getQueue(name)).options.encryptionEnabled, true);
    await enqueue(web);
    await app.client.queue(name).delete();
    // A job in the outbox must not need the broker.
    if (enqueue === ways.at(-1)) await enqueue(web);
    else await assert.rejects(enqueue(web), /encryptionEnabled=true/);
  }
});

test('erasing a customer reaches the children of its jobs, except those that name another account', async (t) => {
  const { app, start } = open(t);
  const queue = app.queue('family');
  const child = queue.task({ name: 'child' }, (_, job) => job.account);
  const parent = queue.task({ name: 'parent' }, (_, job) =>
    job.gather(
      'all',
      [{}, { key: 'k' }, { lane: 'one' }, { account: 'shared' }].map((options) => child.prepare(undefined, options)),
    ),
  );
  const worker = await start();
  const account = 'a:b';
  assert.deepEqual(await (await parent.enqueue(undefined, { account })).result(), [
    account,
    account,
    account,
    'shared',
  ]);
  await worker.stop();
  const command = ['customer', 'erase', account, '--yes', '--url', broker.url];
  const { status, stderr } = spawnSync(process.execPath, [brokerMain, ...command], {
    env: { LANEMQ_TOKEN: tokenWith() },
  });
  assert.equal(status, 0, String(stderr));
  assert.deepEqual(
    (await queue.jobs().page()).jobs.map((job) => job.account),
    ['shared'],
  );
});

test('a worker without the manage grant starts only if the queue has its options', async (t) => {
  const name = randomUUID();
  const start = (options?: object, grants = [`consume:${name}`], cron = false) => {
    const { app, start } = open(t, ...grants);
    const queue = app.queue(name, options);
    queue.task({ name: 'work', account: () => 'acme' }, () => {});
    if (cron) queue.cron('@daily', { name: 'nightly' }, () => {});
    return start();
  };
  const declared = { limits: { concurrency: 1, backlog: 0 }, options: { retryLimit: 3 } };
  await assert.rejects(start(), /or run: lanemq configure \S+ forgetAfterSeconds=3600 accountSeparator=:$/);
  await open(t).app.client.queue(name).configure({ forgetAfterSeconds: 3600 });
  await assert.rejects(start(), /or run: lanemq configure \S+ accountSeparator=:$/);
  await open(t).app.client.queue(name).configure({ accountSeparator: ':' });
  await start();
  await assert.rejects(
    start(declared),
    /manage grant, or run: lanemq configure \S+ maxLeasedPartitions=1 retryLimit=3$/,
  );
  await assert.rejects(start({}, undefined, true), /push/);
  await open(t).app.client.queue(name).configure({ maxLeasedPartitions: 1, retryLimit: 3 });
  await start(declared);
  await assert.rejects(start({ limits: { concurrency: 2 } }), /maxLeasedPartitions=2/);
});

test('a declaration that a running worker would overlook fails', async (t) => {
  const { app, start } = open(t);
  const [served, other] = [app.queue(randomUUID(), { lease: '9s' }), app.queue(randomUUID())];
  const task = served.task({ name: 'early' }, () => {});
  const declared = served.declare({ name: 'declared' });
  const worker = await start();
  const late = [
    () => other.task({ name: 'late' }, () => 'ran'),
    () => served.cron('@daily', { name: 'late' }, () => {}),
    () => declared.handler(() => {}),
    () => task.onFailure(() => {}),
    () => app.queue(served.name, { limits: { concurrency: 1 } }),
  ];
  for (const declare of late) assert.throws(declare, /declare it before worker.start/);
  app.queue(served.name, { lease: '9s' }).declare({ name: 'elsewhere', account: () => 'acme' });
  app.queue(other.name, { lease: '9s' });
  await worker.stop();
  await start({ queues: [served.name] });
  const ref = await late[0]().enqueue();
  await start({ queues: [other.name] });
  assert.equal(await ref.result(), 'ran');
});

test('every call refuses an unknown option or value', async (t) => {
  const { app } = open(t);
  const queue = app.queue(randomUUID());
  const task = queue.declare({ name: 'work' });
  const ref = await task.enqueue();
  const cases: [() => unknown, RegExp][] = [
    [() => app.queue('a', { options: { encryption: true } }), /has no option encryption/],
    [() => app.queue('a', { options: { encryptionEnabled: 'yes' } }), /must be a boolean/],
    [() => app.queue('a', { limits: { concurrency: '1' } }), /must be an integer/],
    [() => app.queue('a', { lease: '1s', options: { leaseTime: 2 } }), /already has leaseTime=1/],
    [() => queue.declare({ name: 'a' }, () => {}), /use queue.task/],
    [() => queue.cron('@daily', { name: 'a', timezone: 'Europe/Rome' }, () => {}), /no option timezone.*timeZone/],
    [() => queue.cron('@daily', { name: 'a', coalesce: 'no' }, () => {}), /true or false/],
    [() => task.schedule('a', undefined, { cron: '@daily', timezone: 'Europe/Rome' }), /did you mean timeZone/],
    [() => task.enqueue(undefined, 5000), /must be an object/],
    [() => app.enqueueMany([], { delay: '1h' }), /each task.prepare/],
    [() => ref.result(5000), /must be an object with any of timeout/],
    [() => ref.status({ wait: true }), /takes no options/],
    [() => ref.updates({ timeout: 1 }).next(), /no option timeout/],
    [() => ref.output({ from: 1 }).next(), /no option from/],
    [() => queue.jobs({ phase: 'pending' }).page(), /phase/],
    [() => testBroker.drain({ delayed: 'false' }), /true or false/],
  ];
  for (const [call, error] of cases) await assert.rejects(async () => await call(), error);
});
