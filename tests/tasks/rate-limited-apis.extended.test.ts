/** A remote service that refuses calls, and a rate that customers share. `test_rate_limited_apis.py` is its twin. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { explainJob, JobAdmin } from '@lanemq/client/operator';
import { App, RetryLater } from 'lanemq/tasks';
import { startTestBroker } from 'lanemq/tasks/testing';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { app as isolatedApp, refusedInProcess } from './step-tasks.ts';

async function setUp(t, handler, queueOptions = {}, args: string[] = []) {
  const broker = await BrokerProcess.pooled({ args, env: { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) } });
  const [lines, closers] = [[] as string[], [] as (() => Promise<unknown>)[]];
  t.after(async () => {
    for (const close of closers.reverse()) await close();
    await broker.dispose();
  });
  const log = (line) => lines.push(String(line));
  const deploy = () => {
    const app = new App({ url: broker.url, logger: { info() {}, warn: log, error: log } });
    closers.push(() => app.close());
    return { app, task: app.queue('mail', queueOptions).task({ name: 'send' }, handler) };
  };
  const { app, task } = deploy();
  const start = async (concurrency) => {
    const worker = new Worker(deploy().app, { concurrency, grace: 0 });
    closers.push(() => worker.stop());
    await worker.start();
  };
  const enqueue = (length, options = {}) =>
    app.enqueueMany(Array.from({ length }, (_, n) => task.prepare({ n }, options)));
  return { app, queue: app.client.queue('mail'), lines, start, enqueue };
}

test("a customer's block costs few refused calls, and the other customers do not wait", async (t) => {
  let [isBlocked, refused] = [true, 0];
  const { app, queue, start, enqueue } = await setUp(t, async (_, job) => {
    await sleep(5);
    if (!isBlocked || job.account !== '50%') return;
    refused += 1;
    throw new RetryLater('1h', 'the API has answered 429\nwith details', { pause: 'account' });
  });
  const [blocked, others] = [await enqueue(600, { account: '50%' }), await enqueue(200, { account: 'globex' })];
  await Promise.all([start(10), start(10)]);
  for (const ref of others) await ref.result();
  await sleep(1000);
  assert.ok(refused > 0 && refused <= 40, `${refused} calls were refused`);
  const { phase, pause } = await blocked[599].status();
  assert.deepEqual(
    [phase, { ...pause, until: Math.round((Number(pause.until) - Date.now()) / 3_600_000) }],
    ['queued', { scope: 'account', until: 1, by: 'RetryLater', reason: 'the API has answered 429' }],
  );
  const admin = new JobAdmin(app.client.admin);
  const sentence = explainJob(await admin.show(blocked[599].id), await admin.workers());
  assert.match(sentence, /^The customer 50% is paused until .* by RetryLater: the API has answered 429\.$/);
  isBlocked = false;
  await queue.account('50%').resume();
  await blocked[599].result();
});

test('the pause of a queue holds every customer until its end', async (t) => {
  const starts: number[] = [];
  const { start, enqueue } = await setUp(t, (_, job) => {
    if (starts.push(Date.now()) === 1) throw new RetryLater(1500, 'busy', { pause: 'queue' });
    return job.attempt;
  });
  const refs = [...(await enqueue(1, { account: 'a' })), ...(await enqueue(1, { account: 'b' }))];
  await start(1);
  const attempts = await Promise.all(refs.map((ref) => ref.result()));
  assert.deepEqual(attempts.sort(), [1, 2]);
  assert.ok(starts[1] - starts[0] >= 1499);
});

test('a pause without a delay holds a backlog for about a second', async (t) => {
  const starts: number[] = [];
  const { start, enqueue } = await setUp(t, () => {
    starts.push(Date.now());
    throw new RetryLater(0, 'busy', { pause: 'account' });
  });
  await enqueue(20, { account: 'a' });
  await start(1);
  await until(async () => starts.length > 1, 'a second job has started');
  assert.ok(starts[1] - starts[0] >= 749);
});

for (const lateMs of [0, 50]) {
  test(`the pause of a parallel step is not lost to another step's delay (${lateMs} ms later)`, async (t) => {
    const { start, enqueue } = await setUp(t, (_, job) =>
      Promise.all([
        job.step('poll', () => Promise.reject(new RetryLater('5h', 'not ready'))),
        job.step('call', async () => {
          if (lateMs > 0) await sleep(lateMs);
          throw new RetryLater('1h', 'busy', { pause: 'account' });
        }),
      ]),
    );
    const [ref] = await enqueue(1, { account: 'a' });
    await start(1);
    await until(async () => (await ref.status()).error !== null, 'the run has ended');
    const { pause } = await ref.status();
    assert.deepEqual([pause.reason, Math.round((Number(pause.until) - Date.now()) / 3_600_000)], ['busy', 1]);
  });
}

test('a delay that a parallel branch catches does not replace the one that the handler throws', async (t) => {
  const { start, enqueue } = await setUp(t, (_, job) =>
    Promise.all([
      job.step('poll', () => Promise.reject(new RetryLater('1h', 'not ready'))),
      job.step('extra', () => sleep(50).then(() => Promise.reject(new RetryLater('9h', 'caught')))).catch(() => null),
    ]),
  );
  const [ref] = await enqueue(1);
  await start(1);
  await until(async () => (await ref.status()).error !== null, 'the run has ended');
  assert.match((await ref.status()).error, /^not ready/);
});

const both = (job, first: Error) =>
  Promise.all([
    job.step('first', () => Promise.reject(first)),
    job.step('call', () => sleep(50).then(() => Promise.reject(new RetryLater('1h', 'busy', { pause: 'account' })))),
  ]);
for (const [name, handler] of Object.entries({
  'another step has failed': (_, job) => both(job, new Error('broken')),
  'both steps are inside a step': (_, job) => job.step('outer', () => both(job, new RetryLater('5h'))),
  'the handler cleans up meanwhile': (_, job) => both(job, new RetryLater('5h')).finally(() => sleep(200)),
})) {
  test(`the pause of a parallel step holds if ${name}`, async (t) => {
    const { start, enqueue } = await setUp(t, handler);
    const [ref] = await enqueue(1, { account: 'a' });
    await start(1);
    await until(async () => (await ref.status()).error !== null, 'the run has ended');
    assert.equal((await ref.status()).pause?.reason, 'busy');
  });
}

const refused = (job) => job.step('call', () => Promise.reject(new RetryLater('1h', 'busy', { pause: 'account' })));
for (const [name, [hook, handler]] of Object.entries({
  'a hook wraps its error': [
    (_, next) => next().catch((cause) => Promise.reject(new Error('wrapped', { cause }))),
    (_, job) => refused(job),
  ],
  'the step is in a hook that fails': [(job) => both(job, new Error('broken')), () => {}],
  'the run then times out': [
    (_, next) => next(),
    (_, job) => Promise.all([refused(job), job.step('slow', () => once(job.signal, 'abort').then(() => {}))]),
  ],
})) {
  test(`the pause of a step holds if ${name}`, async (t) => {
    const broker = await BrokerProcess.pooled();
    const app = new App({ url: broker.url, logger: null });
    app.hook(hook);
    const task = app.queue('mail').task({ name: 'send', timeout: '1s' }, handler);
    const worker = new Worker(app, { grace: 0 });
    t.after(async () => {
      await worker.stop();
      await app.close();
      await broker.dispose();
    });
    const ref = await task.enqueue({}, { account: 'a' });
    await worker.start();
    await until(async () => (await ref.status()).error !== null, 'the run has ended');
    assert.equal((await ref.status()).pause?.reason, 'busy');
  });
}

for (const ending of ['timeout', 'crash']) {
  test(`the pause of a step outlasts the ${ending} of its process`, async (t) => {
    const broker = await startTestBroker(isolatedApp);
    const worker = new Worker(isolatedApp, { grace: 0, module: new URL('./step-tasks.js', import.meta.url) });
    t.after(() => worker.stop().then(() => broker.stop()));
    const ref = await refusedInProcess.enqueue(
      { ending },
      { account: 'a', ...(ending === 'timeout' && { timeout: '3s' }) },
    );
    await worker.start();
    await until(async () => (await ref.status()).error !== null, 'the run has ended');
    const { error, pause } = await ref.status();
    assert.match(error, ending === 'timeout' ? /^TimeoutError/ : /exited with code 1/);
    assert.equal(pause?.reason, 'busy');
  });
}

test('drain skips the pause of a parallel step', async (t) => {
  const app = new App({ logger: null });
  const broker = await startTestBroker(app);
  t.after(() => broker.stop());
  const task = app.queue('mail').task({ name: 'send' }, (_, job) => job.attempt > 1 || both(job, new Error('broken')));
  await task.enqueue({}, { account: 'a' });
  assert.equal((await broker.drain()).completed, 1);
});

test("a handler's longer pause keeps an operator's name and reason, whichever comes first", async (t) => {
  const { app, queue, enqueue } = await setUp(t, () => {});
  await queue.configure({ accountSeparator: ':' });
  for (const account of ['first', 'second']) {
    const [ref] = await enqueue(1, { account });
    const body = { delayMs: 7_200_000, partition: ref.address.partition, reason: 'busy' };
    const pauses = [
      () => queue.account(account).pause({ until: new Date(Date.now() + 3_600_000), by: 'ann', reason: 'abuse' }),
      () => app.client.jobs.request({ method: 'POST', path: '/api/v1/resources/queues/mail/consumers/pause', body }),
    ];
    for (const pause of account === 'first' ? pauses : pauses.reverse()) await pause();
    const { by, reason, until: end } = (await ref.status()).pause;
    assert.deepEqual([by, reason, Math.round((Number(end) - Date.now()) / 3_600_000)], ['ann', 'abuse', 2]);
  }
});

test('a job that is erased while it runs leaves no pause', async (t) => {
  const { app, queue, enqueue } = await setUp(t, () => {});
  await queue.configure({ accountSeparator: ':' });
  const [ref] = await enqueue(1, { account: 'a' });
  await queue.account('a').delete();
  const message = { queue: 'mail', partition: ref.address.partition, deliveryAttempt: 1 };
  const { error } = await app.client.jobs.beginDelay(message, new RetryLater('1h', 'busy', { pause: 'account' }));
  const [next] = await enqueue(1, { account: 'a' });
  assert.deepEqual([error, (await next.status()).pause], ['busy', null]);
});

test('a pause stores no reason in an encrypted queue', async (t) => {
  const handler = () => Promise.reject(new RetryLater('1h', 'a secret', { pause: 'queue' }));
  const { start, enqueue } = await setUp(t, handler, { options: { encryptionEnabled: true } });
  await start(1);
  const [ref] = await enqueue(1);
  await until(async () => (await ref.status()).phase === 'retrying', 'the job has run');
  const { error, pause } = await ref.status();
  assert.deepEqual([error, pause.by, pause.reason], ['a secret', 'RetryLater', null]);
});

test("a pause that the broker refuses is named in the job's error, for a task and for a consumer", async (t) => {
  const handler = () => Promise.reject(new RetryLater('1h', 'busy', { pause: 'account' }));
  const { app, queue, start, enqueue } = await setUp(t, handler, {}, ['--shards', '2']);
  await queue.configure({ spread: true });
  await start(1);
  const [ref] = await enqueue(1, { account: 'a' });
  await until(async () => (await ref.status()).phase === 'retrying', 'the job has run');
  const refused = /^RetryLater could not pause the account: .*has no accounts.*\nbusy$/;
  assert.match((await ref.status()).error, refused);
  const plain = app.client.queue('plain').partition('p');
  await plain.push({}, { transactionId: 'm' });
  await plain.each().limit(1).consume(handler);
  assert.match((await plain.status('m')).lastError, refused);
});

test('of two pauses, the one that ends later stays', async (t) => {
  const { app, queue, enqueue } = await setUp(t, () => {});
  const [ref] = await enqueue(1, { account: 'a', lane: 'x' });
  await queue.configure({ accountSeparator: ':' });
  await queue.pop();
  const inHours = (hours) => ({ until: new Date(Math.ceil(Date.now() / 1000) * 1000 + hours * 3_600_000) });
  const [soon, late] = [inHours(1), inHours(2)];
  const [later] = await enqueue(1, { account: 'a', lane: 'x' });
  assert.equal((await ref.status()).pause, null);
  for (const paused of [queue, queue.account('a'), queue.partition('a:x')]) {
    for (const [first, second, end] of [
      [{}, soon, null],
      [soon, {}, null],
      [late, soon, late.until],
      [soon, late, late.until],
    ]) {
      await paused.pause(first);
      await paused.pause(second);
      assert.deepEqual((await later.status()).pause.until, end);
      await paused.resume();
    }
  }
  await queue.account('a').pause({ by: 'Kim' });
  const body = { delayMs: 1, partition: later.address.partition };
  await app.client.jobs.request({ method: 'POST', path: '/api/v1/resources/queues/mail/consumers/pause', body });
  await sleep(50);
  assert.deepEqual((await later.status()).pause, { scope: 'account', until: null, by: 'Kim', reason: null });
});

test('repeats of a short delay back off, for a task and for a consumer', async (t) => {
  const times = { task: [] as number[], consumer: [] as number[] };
  const handlerOf = (list) => () => list.push(Date.now()) < 8 && Promise.reject(new RetryLater(0));
  const { app, start, enqueue } = await setUp(t, handlerOf(times.task));
  const plain = app.client.queue('plain');
  await Promise.all([enqueue(1), plain.push({}), start(1)]);
  const stop = new AbortController();
  const consuming = plain.each().consume(handlerOf(times.consumer), { signal: stop.signal });
  await until(() => times.task.length === 8 && times.consumer.length === 8, 'both have succeeded');
  stop.abort();
  await consuming;
  for (const list of Object.values(times)) assert.ok(list[7] - list[6] >= 479);
});

test('a mistake in the options of RetryLater is refused, and drain skips a pause', async (t) => {
  for (const rest of [[{ pause: 'queue' }], ['busy', { pause: true }], ['busy', { paused: 'queue' }]])
    assert.throws(() => new RetryLater(1, ...rest), { code: 'bad_argument' });
  const app = new App({ logger: null });
  const broker = await startTestBroker(app);
  t.after(() => broker.stop());
  const task = app
    .queue('mail')
    .task(
      { name: 'send' },
      (_, job) => job.attempt > 1 || Promise.reject(new RetryLater('1h', '', { pause: 'queue' })),
    );
  await task.enqueue();
  assert.equal((await broker.drain()).completed, 1);
});

// The simulation checks the exact shares, which a busy machine blurs.
test("customers share a queue's rate, however long their jobs are", async (t) => {
  const starts: string[] = [];
  const { start, enqueue } = await setUp(
    t,
    (_, job) => starts.push(job.account) && sleep(job.account === 'slow' ? 2000 : 5),
    { limits: { perSecond: 20 } },
  );
  await enqueue(300, { account: 'flood' });
  await enqueue(300, { account: 'slow' });
  await start(50);
  await until(() => starts.length >= 100, 'a hundred jobs have started');
  const slow = starts.slice(0, 100).filter((account) => account === 'slow').length;
  assert.ok(slow >= 15, `the customer with long jobs got ${slow} of 100 starts`);
});

test('a worker that overwrites a limit logs both values', async (t) => {
  const { queue, lines, start } = await setUp(t, () => {}, { limits: { perSecond: 20, concurrency: 3 } });
  await start(1);
  await queue.configure({ maxPerSecond: 5 });
  await start(1);
  await start(1);
  assert.equal(lines.length, 1);
  assert.match(lines[0], /had maxPerSecond=5, .* maxPerSecond=20/);
});
