/** `lanemq/tasks` with a worker in the test's process. Each test has a tenant of its own. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, DeadLetter, JobFailed, RetryLater, TimeoutError, typed } from 'lanemq/tasks';
import { startTestBroker, type TestBroker } from 'lanemq/tasks/testing';
import { Worker, type WorkerOptions } from 'lanemq/tasks/worker';
import * as v from 'valibot';
import { JobOrder } from '../../../packages/tasks/dist/tasks/job-order.js';
import { UnknownTasks } from '../../../packages/tasks/dist/worker/unknown-tasks.js';
import { BrokerProcess } from '../support/broker-process.ts';
import { eventually, until } from '../support/clock.ts';

let broker: TestBroker;
let logged: string[];
const log = (line: string) => logged.push(line);
const logger = { info: log, warn: log, error: log };
const shared = new App({ logger });

before(async () => {
  broker = await startTestBroker(shared);
});
after(() => broker.stop());

/** Empties the app and the broker. */
async function fresh() {
  logged = [];
  shared.queues.clear();
  shared.hooks.length = 0;
  await broker.reset();
  return { app: shared, queue: shared.queue('docs') };
}

const otherApp = () => new App({ url: broker.url, bearerToken: broker.token, logger });

async function start(t: TestContext, app: App, options: WorkerOptions = {}): Promise<Worker> {
  const worker = new Worker(app, { grace: 0, ...options });
  t.after(() => worker.stop());
  await worker.start();
  return worker;
}

function gate() {
  let open: () => void;
  const opened = new Promise<void>((resolve) => {
    open = resolve;
  });
  return { open, opened };
}

const fail = (error: unknown) => () => Promise.reject(error);
const sample = (worker: Worker, start: string) =>
  Number(
    worker
      .metrics()
      .split('\n')
      .find((line) => line.startsWith(`lanemq_worker_${start}`))
      ?.split(' ')
      .at(-1),
  );
const date = v.pipe(
  v.union([v.date(), v.string()]),
  v.transform((value) => new Date(value)),
);

test('arguments and results pass their schemas, and a job knows its ID, account and lane', async () => {
  const { app, queue } = await fresh();
  const input = v.object({ customer: v.string(), doc: v.optional(v.number(), 7), at: date });
  const task = queue.task(
    {
      name: 'read',
      input,
      output: v.object({ id: v.string(), at: date }),
      account: (a) => a.customer,
      lane: (a) => a.doc,
    },
    ({ at }, job) => ({ id: `${job.id} ${job.account}`, at: new Date(at.getTime() + 1) }),
  );
  const ref = await task.enqueue({ customer: 'a:b%', at: new Date(5) });
  assert.equal(ref.address.partition, 'a%3Ab%25:7');
  assert.equal((await ref.status()).state, 'pending');
  await assert.rejects(ref.result({ timeout: 20 }), TimeoutError);
  await assert.rejects(ref.result({ signal: AbortSignal.timeout(20) }), { name: 'TimeoutError', code: 23 });
  assert.deepEqual(await broker.drain(), { completed: 1, retried: 0, dead: 0, errors: [] });
  assert.deepEqual(await task.job(ref.id).result(), { id: `${ref.id} a:b%`, at: new Date(6) });
  assert.equal((await app.job(ref.id).result()).at, new Date(6).toJSON());
  assert.throws(() => app.job('nonsense'), /is not a job ID/);
  assert.throws(() => otherApp().job(ref.id), /does not declare/);
});

test('what would arrive changed is refused at the call', async () => {
  const { queue } = await fresh();
  const plain = queue.declare({ name: 'plain', input: typed() });
  const values = [Number.NaN, new Map([[1, 2]]), new Date(), [undefined], () => {}, Buffer.from('a'), /a/];
  for (const value of values) await assert.rejects(plain.enqueue({ value }), /which JSON cannot express/);
  for (const value of [new Date(0), { toJSON: () => ({ id: 7 }) }])
    await assert.rejects(plain.enqueue({ value }), /give the task an input schema/);
  for (const input of [1, null, []]) await assert.rejects(plain.enqueue(input), /must be an object/);
  await assert.rejects(plain.enqueue({}, { jobId: 'a' }), /no option jobId/);
  await assert.rejects(plain.enqueue({}, { key: '' }), /deduplication key/);
  await assert.rejects(plain.enqueue({}, { delay: 'soon' }), /delay must be/);
  const dated = queue.declare({ name: 'dated', input: v.object({ at: v.date() }) });
  await assert.rejects(dated.enqueue({ at: new Date() }), { code: 'bad_payload', message: /task dated: at: / });
  await assert.rejects(queue.declare({ name: 'lost', lane: (a) => a.doc }).enqueue({}), /lane must be a string/);
  // Python would name them `True`.
  for (const option of ['lane', 'account'])
    await assert.rejects(plain.enqueue({}, { [option]: true }), /must be a string or a number, got true/);
  assert.throws(() => queue.declare({ name: 'plain' }), /already has a task/);
  assert.throws(() => queue.task({ name: 'a', attempts: 3 }, () => {}), /no option attempts/);
  assert.throws(() => plain.handler(() => {}).handler(() => {}), /already has a handler/);
  assert.throws(() => plain.using(undefined), /needs the connection/);
  assert.throws(() => new Worker(shared, { maxMemoryPerChild: 200_000 }), /at least 1MiB/);
  assert.equal((await broker.drain()).completed, 0);
});

test('a key can be long, and a delay can be a date', async () => {
  const { app, queue } = await fresh();
  const task = queue.task({ name: 'echo' }, ({ n }) => n);
  const refs = await app.enqueueMany([1, 2].map((n) => task.prepare({ n }, { key: 'k'.repeat(200) })));
  await task.enqueue({ n: 3 }, { delay: new Date(Date.now() + 3_600_000) });
  assert.deepEqual([refs[0].id, (await broker.drain()).completed], [refs[1].id, 1]);
});

test('a dead letter has the stack and the causes of its error', async () => {
  const { queue } = await fresh();
  const error = new RangeError('too far', { cause: new Error('the cause') });
  const ref = await queue.task({ name: 'far', retries: 0 }, fail(error)).enqueue();
  assert.match(
    (await broker.drain()).errors[0],
    /^RangeError: too far\n +at .*tasks\.test.*Caused by: Error: the cause/s,
  );
  await assert.rejects(ref.result(), (cause) => cause instanceof JobFailed && /too far/.test(cause.message));
});

test('retryOn, DeadLetter and malformed jobs dead-letter at once', async () => {
  const { app, queue } = await fresh();
  class Refused extends DeadLetter {}
  assert.ok(new Refused() instanceof DeadLetter && !(new DeadLetter() instanceof Refused));
  const cases = [
    [RangeError, new RangeError(), 2],
    [[RangeError, TypeError], new Error(), 1],
    [(error) => error.status === 503, { status: 503 }, 2],
    [(error) => error.status === 503, null, 2],
    [() => false, Object.create(null), 1],
    [undefined, new Refused(), 1],
  ];
  const runs = cases.map(() => 0);
  for (const [index, [retryOn, error]] of cases.entries()) {
    const handler = () => {
      runs[index] += 1;
      throw error;
    };
    await queue.task({ name: `case-${index}`, retries: 1, retryOn }, handler).enqueue();
  }
  queue.task({ name: 'strict', input: v.object({ n: v.number() }) }, () => assert.fail());
  const payloads = [null, { task: 'strict', args: { n: 'x' } }, { task: 'strict', args: [] }, { task: 'missing' }];
  await app.client.queue('docs').pushMany(payloads.map((value) => ({ value })));
  const { dead, errors } = await broker.drain();
  assert.deepEqual([dead, runs], [10, cases.map(([, , count]) => count)]);
  for (const text of [/^not a job/, /arguments: n: /, /must be an object/, /no worker knows the task 'missing'/]) {
    assert.ok(
      errors.some((error) => text.test(error)),
      String(text),
    );
  }
});

test('an unusable result completes the job, and makes result() throw', async () => {
  const { queue } = await fresh();
  const large = await queue.task({ name: 'large' }, () => 'x'.repeat(1_100_000)).enqueue();
  const wrong = await queue.task({ name: 'wrong', output: v.number() }, () => 'one').enqueue();
  const none = await queue.task({ name: 'none', output: v.void() }, () => {}).enqueue();
  const deep = await queue.task({ name: 'deep' }, () => JSON.parse('['.repeat(995) + ']'.repeat(995))).enqueue();
  assert.equal((await broker.drain()).completed, 4);
  for (const ref of [large, wrong, deep]) await assert.rejects(ref.result(), /its result was not stored/);
  assert.equal(await none.result(), undefined);
});

test('only a job that a handler has completed has succeeded', async () => {
  const { app, queue } = await fresh();
  const task = queue.task({ name: 'one' }, () => 1);
  const done = await task.enqueue();
  await broker.drain();
  const skipped = await task.enqueue();
  await app.client.admin.seekConsumerGroup('__QUEUE_MODE__', 'docs', { toEnd: true });
  const { outcome, succeeded } = await skipped.status();
  assert.deepEqual([outcome, succeeded, (await done.status()).succeeded], ['skipped', false, true]);
  await assert.rejects(skipped.result(), /its outcome is skipped/);
  await assert.rejects(queue.job('_:a', 'missing').result(), /it never arrived, or was forgotten/);
  const inOutbox = await (await task.using(async () => {}).enqueue()).status();
  assert.deepEqual([inOutbox.phase, inOutbox.final, inOutbox.outcome], ['unknown', false, null]);
});

test("Python's lists of unset fields reach no schema", async () => {
  const { app, queue } = await fresh();
  const patches = v.strictObject({ patches: v.array(v.strictObject({ name: v.null() })) });
  const result = { patches: [{ name: null, 'lanemq-unset': ['name'] }] };
  // A job would keep the key as the application's own, so it acks a plain copy of its message.
  queue.task({ name: 'patch', input: patches }, (_, job) =>
    app.client.ack(structuredClone(job.message), 'completed', { result }),
  );
  const args = { patches: [{ name: null }] };
  const value = { task: 'patch', args, unset: { '/patches/0': ['name'] } };
  await app.client.queue('docs').partition('_:a').push(value, { transactionId: 'a' });
  await broker.drain();
  const ref = queue.job('_:a', 'a');
  assert.deepEqual((await ref.status()).result, args);
  assert.deepEqual(await queue.declare({ name: 'strict', output: patches }).job(ref.id).result(), args);
});

test('a dead letter names the cause of an AggregateError, which has no message', async () => {
  const { queue } = await fresh();
  await queue.task({ name: 'connect', retries: 0 }, fail(new AggregateError([new Error('ECONNREFUSED')]))).enqueue();
  assert.match((await broker.drain()).errors[0], /Caused by: Error: ECONNREFUSED/);
});

test('queues share the slots of a worker, and one with a backlog starves no other', async (t) => {
  const { app } = await fresh();
  const { open, opened } = gate();
  const runs = [];
  let [running, most] = [0, 0];
  const [busy, quiet] = ['busy', 'quiet'].map((name) =>
    app.queue(name).task({ name, retries: 0 }, async () => {
      most = Math.max(most, ++running);
      runs.push(name);
      await opened;
      // The backlog must last until a slow machine has popped the other queue.
      await sleep(runs.length > 2 && !runs.includes('quiet') ? 500 : 20);
      running -= 1;
    }),
  );
  const refs = await app.enqueueMany(Array.from({ length: 20 }, () => busy.prepare()));
  const worker = await start(t, app, { concurrency: 2 });
  await until(async () => running === 2, 'both slots are in use');
  const acks = t.mock.method(globalThis, 'fetch');
  const late = await quiet.enqueue();
  await until(async () => acks.mock.calls.some(({ arguments: [url] }) => url.includes('/ack')), 'it is delivered');
  await until(async () => (await late.status()).state === 'pending', 'it is returned for other workers');
  assert.equal((await late.status()).attempts, 0);
  open();
  for (const ref of [late, ...refs]) await ref.result();
  assert.deepEqual([most, sample(worker, 'slots'), runs.length], [2, 2, 21]);
  assert.ok(runs.indexOf('quiet') < 20, String(runs));
});

test('hooks see every failure, cannot hide one, and can replace one', async () => {
  const { app, queue } = await fresh();
  const seen = [];
  app.hook((job, next) => next().catch((error) => seen.push(`${job.task} ${error.name} ${error.cause?.message}`)));
  app.hook(async (job, next) => {
    if (job.task === 'hasty') return void next();
    if (job.task === 'replaced') return await next().catch(fail(new DeadLetter('replaced')));
    return await next().catch(() => {});
  });
  for (const name of ['plain', 'hasty', 'replaced'])
    await queue.task({ name, retries: 0 }, fail(new Error())).enqueue();
  const slow = (_, { signal }) => once(signal, 'abort').then(fail(new Error('own')));
  await queue.task({ name: 'slow', retries: 0, timeout: 10 }, slow).enqueue();
  assert.equal((await broker.drain()).dead, 4);
  const expected = ['hasty Error undefined', 'plain Error undefined', 'replaced DeadLetter undefined'];
  assert.deepEqual(seen.sort(), [...expected, 'slow TimeoutError own']);
});

test('a job that ignores its timeout keeps its lane, and fails the health check', async (t) => {
  const { app, queue } = await fresh();
  const { open, opened } = gate();
  const runs = [];
  const task = queue.task({ name: 'deaf', lane: () => 'a', timeout: 10, retries: 0 }, async ({ n }) => {
    if (n === 1) await opened;
    runs.push(n);
  });
  const [first, second] = await app.enqueueMany([1, 2].map((n) => task.prepare({ n })));
  const worker = await start(t, app, { concurrency: 1 });
  await until(async () => sample(worker, 'job_timeouts_total') === 1, 'it has timed out');
  assert.equal(worker.problem, null);
  await until(async () => worker.problem === 'all its slots are held by hung jobs', 'it is hung');
  assert.deepEqual([sample(worker, 'jobs_hung'), sample(worker, 'healthy')], [1, 0]);
  open();
  await second.result();
  assert.deepEqual([runs, worker.problem], [[1, 2], null]);
  await assert.rejects(first.result(), /TimeoutError: the job ran for more than 0.01 s/);
});

test('updates show progress, and a cancellation aborts the job', async (t) => {
  const { app, queue } = await fresh();
  const aborted = gate();
  const task = queue.task({ name: 'long' }, async (_, { signal, progress }) => {
    const timer = setInterval(() => progress({ percent: 50 }), 20);
    await once(signal, 'abort');
    clearInterval(timer);
    aborted.open();
  });
  const ref = await task.enqueue();
  const seen = [];
  for await (const { state, progress } of ref.updates()) {
    if (seen.push(state) === 1) await start(t, app);
    if (state === 'leased' && progress?.percent === 50) assert.equal(await ref.cancel(), true);
  }
  await aborted.opened;
  assert.deepEqual([seen[0], seen.at(-1), await ref.cancel()], ['pending', 'cancelled', false]);
  await assert.rejects(ref.result(), /was cancelled/);
});

test('a stop costs no retry and no delivery, whether the job fails or returns early', async (t) => {
  const { app, queue } = await fresh();
  app.queue('docs', { options: { maxDeliveries: 1 } });
  const { open, opened } = gate();
  let isStopping = true;
  const handlers = [(_, { signal }) => once(signal, 'abort'), () => opened.then(fail(new Error('the pool is closed')))];
  const tasks = handlers.map((handler, n) =>
    queue.task({ name: `task-${n}`, retries: 0 }, (...given) => (isStopping ? handler(...given) : 'done')),
  );
  const refs = await app.enqueueMany(tasks.map((task) => task.prepare()));
  const worker = await start(t, app, { grace: 100 });
  await until(async () => worker.metrics().match(/jobs_running.* 1\n/g)?.length === 2, 'both run');
  const stopped = worker.stop();
  open();
  await stopped;
  isStopping = false;
  assert.equal(worker.problem, 'it has stopped');
  await start(t, app);
  for (const ref of refs) assert.equal(await ref.result(), 'done');
});

test('a worker applies declarations, resets no other option, and cron fires once for two workers', async (t) => {
  const { app } = await fresh();
  await app.client.queue('docs').configure({ leaseTime: 33 });
  const runs = [];
  for (const each of [app, otherApp()]) {
    const queue = each.queue('docs', { perAccount: { concurrency: 3 }, forgetAfter: '2h' });
    queue.cron('* * * * * *', { name: 'tick', retries: 30 }, (_, job) => void runs.push(job.message));
    await start(t, each);
  }
  await app.queue('docs').configureAccount('a:b', { concurrency: 5, weight: 2 });
  const { options } = await app.client.queue('docs').configure();
  const expected = { leaseTime: 33, maxLeasedPartitionsPerAccount: 3, accountSeparator: ':' };
  assert.deepEqual(options, { ...options, ...expected, forgetAfterSeconds: 7200, dedupWindowSeconds: 7200 });
  await until(async () => runs.length >= 2, 'it has fired twice');
  assert.deepEqual([runs[0].partition, runs[1].offset], ['_:cron:tick', 1]);
  assert.notEqual(runs[0].transactionId, runs[1].transactionId);
  assert.throws(() => app.queue('docs', { forgetAfter: '3h' }), /already has forgetAfterSeconds=7200/);
});

test('onFailure runs once for each dead letter, also for one that no worker made', async () => {
  const { app, queue } = await fresh();
  const failures = [];
  const task = queue.task({ name: 'doomed', input: v.object({ at: date }), retries: 0 }, fail(new Error('no')));
  task.onFailure((failure) => {
    if (failures.push(failure) === 1) throw new Error('it is retried');
  });
  await app.enqueueMany(Array.from({ length: 205 }, (_, n) => task.prepare({ at: new Date(n) })));
  const client = app.client.queue('docs').partitions(64).batch(64).wait(false);
  for (let left = 205; left > 0;) left -= (await app.client.ack(await client.pop(), 'dlq', { error: 'x' })).processed;
  const ref = await task.enqueue({ at: new Date(999) }, { account: 'acme' });
  const { errors, ...counts } = await broker.drain({ concurrency: 20 });
  assert.deepEqual(counts, { completed: 0, retried: 0, dead: 1 });
  await broker.drain();
  assert.deepEqual([failures.length, new Set(failures.map(({ id }) => id)).size], [207, 206]);
  const { failedAt, ...failure } = failures.find(({ id }) => id === ref.id);
  assert.deepEqual(failure, {
    id: ref.id,
    task: 'doomed',
    account: 'acme',
    args: { at: new Date(999) },
    error: errors[0],
  });
  assert.ok(failedAt.getTime() > 0);
});

test('an unknown job waits for another worker without using deliveries, and is then dead-lettered', async (t) => {
  const { app, queue } = await fresh();
  queue.task({ name: 'old' }, () => {});
  const ref = await queue.declare({ name: 'new' }).enqueue();
  const old = await start(t, app, { unknownTaskWait: '1h' });
  await until(async () => sample(old, 'unknown_jobs_total') > 0, 'it is delivered');
  await old.stop();
  const { state, attempts } = await ref.status();
  assert.deepEqual([state, attempts], ['pending', 0]);
  await ref.cancel();

  const orphan = await queue.declare({ name: 'orphan' }).enqueue();
  const impatient = await start(t, app, { unknownTaskWait: 200 });
  await assert.rejects(orphan.result(), /no worker knows the task 'orphan'/);
  assert.ok(sample(impatient, 'unknown_jobs_total') > 4);
  assert.doesNotMatch(logged.join('\n'), /ignores/);
});

test('a job completes and enqueues its successor in one transaction', async () => {
  const { app, queue } = await fresh();
  const second = queue.task({ name: 'second' }, ({ n }) => n + 1);
  const first = queue.task({ name: 'first' }, async (_, job) => {
    const next = await second.prepare({ n: 1 });
    await next.addTo(app.client.transaction().ack(job.message, 'completed', { result: next.ref.id })).commit();
  });
  const ref = await first.enqueue();
  assert.equal((await broker.drain()).completed, 2);
  assert.equal(await second.job(await ref.result()).result(), 2);
  assert.deepEqual(
    logged.filter((line) => !/does not exist yet|the event loop was blocked/.test(line)),
    [],
  );
});

test('jobs of a lane keep the order of their calls, whether or not their tasks have a schema', async () => {
  const { queue } = await fresh();
  const runs = [];
  const tasks = [v.object({}), undefined].map((input, n) =>
    queue.task({ name: `task-${n}`, input, lane: () => 'a' }, () => void runs.push(n)),
  );
  await Promise.all(tasks.map((task) => task.enqueue({})));
  await broker.drain();
  assert.deepEqual(runs, [0, 1]);
});

test('an asynchronous schema keeps the order of a lane, and delays no job without one', async () => {
  const { queue } = await fresh();
  const { open, opened } = gate();
  const runs = [];
  const input = v.pipeAsync(
    v.object({ n: v.number() }),
    v.checkAsync(async ({ n }) => n !== 2 && (n !== 1 || (await opened.then(() => true)))),
  );
  const [slow, plain] = [input, undefined].map((input, n) =>
    queue.task({ name: `task-${n}`, input }, ({ n }) => void runs.push(n)),
  );
  const calls = Promise.allSettled(
    [slow, slow, slow, plain].map((task, n) => task.enqueue({ n: n + 1 }, { lane: 'a' })),
  );
  await plain.enqueue({ n: 0 });
  open();
  assert.equal((await calls)[1].reason.code, 'bad_payload');
  await broker.drain();
  assert.deepEqual(runs.filter(Boolean), [1, 3, 4]);
});

/** The result resolves with each job when it is sent. */
function orderOfQueue() {
  const order = new JobOrder();
  return (job: unknown, schema = job) => order.send('q', 'broker', job, schema, async (sent) => sent);
}

test('a schema that never ends fails its call before later jobs overtake it', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const send = orderOfQueue();
  const slow = send(new Promise(() => {}));
  const next = send('next');
  await new Promise((resolve) => setImmediate(resolve));
  t.mock.timers.tick(10_000);
  await assert.rejects(slow, /held up later jobs/);
  assert.equal(await next, 'next');
  assert.equal(await send('after'), 'after');
});

test('schemas that take turns at a slow resource all succeed, in order', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const [send, gates] = [orderOfQueue(), [gate(), gate(), gate()]];
  const calls = Promise.all(gates.map(({ opened }, n) => send(opened.then(() => n))));
  await new Promise((resolve) => setImmediate(resolve));
  for (const { open } of gates) {
    t.mock.timers.tick(9000);
    open();
    await new Promise((resolve) => setImmediate(resolve));
  }
  assert.deepEqual(await calls, [0, 1, 2]);
});

test('a request that outlasts the wait for schemas still holds back later jobs', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout'] });
  const [send, { open, opened }, ended] = [orderOfQueue(), gate(), []];
  const calls = [send(opened, Promise.resolve()), send('next')];
  const all = Promise.all(calls.map(async (call, n) => ended.push(await Promise.resolve(call).then(() => n))));
  for (const ms of [0, 60_000, 0]) {
    t.mock.timers.tick(ms);
    await new Promise((resolve) => setImmediate(resolve));
  }
  open();
  await all;
  assert.deepEqual(ended, [0, 1]);
});

test('a handler does not start after its job has timed out in a hook', async () => {
  const { app, queue } = await fresh();
  let runs = 0;
  app.hook(({ signal }, next) => once(signal, 'abort').then(next));
  await queue.task({ name: 'late', timeout: 10, retries: 0 }, () => ++runs).enqueue();
  assert.match((await broker.drain()).errors[0], /^TimeoutError/);
  assert.equal(runs, 0);
});

test("onFailure runs although the application's clock is ahead", async (t) => {
  const { queue } = await fresh();
  const nowMs = Date.now();
  t.mock.method(Date, 'now', () => nowMs + 7 * 86_400_000);
  let failures = 0;
  const task = queue.task({ name: 'doomed', retries: 0 }, fail(new Error('no'))).onFailure(() => ++failures);
  await task.enqueue();
  await broker.drain();
  assert.equal(failures, 1);
});

test('drain runs delayed jobs that become due while it moves them', async () => {
  const { app, queue } = await fresh();
  const task = queue.task({ name: 'soon' }, () => {});
  await app.enqueueMany(Array.from({ length: 60 }, (_, n) => task.prepare({}, { delay: 50 + n * 4 })));
  assert.equal((await broker.drain({ delayed: true })).completed, 60);
});

test('drain leaves the jobs of a paused queue', async () => {
  const { queue } = await fresh();
  await queue.task({ name: 'held' }, () => {}).enqueue();
  await queue.pause();
  assert.equal((await broker.drain()).completed, 0);
  await queue.resume();
  assert.equal((await broker.drain()).completed, 1);
});

for (const account of ['acme', '50%', 'org:42', 'é/ü']) {
  test(`drain leaves the jobs of the paused customer ${account}`, async () => {
    const { app, queue } = await fresh();
    const task = queue.task({ name: 'held' }, () => {});
    await broker.drain(); // Declares the queue's accounts.
    for (const each of [account, account, 'other']) await task.enqueue({}, { account: each });
    await app.client.queue('docs').account(account).pause();
    assert.equal((await broker.drain()).completed, 1);
    await app.client.queue('docs').account(account).resume();
    assert.equal((await broker.drain()).completed, 2);
  });
}

test('drain leaves the jobs of a paused lane', async () => {
  const { app, queue } = await fresh();
  const task = queue.task({ name: 'held' }, () => {});
  for (const lane of ['a', 'b']) await task.enqueue({}, { account: 'acme', lane });
  await app.client.queue('docs').partition('acme:a').pause();
  assert.equal((await broker.drain()).completed, 1);
});

test('drain ends the backoff that an earlier worker has left, and keeps the attempts', async (t) => {
  const { app, queue } = await fresh();
  const runs: [string, number][] = [];
  const task = queue.task({ name: 'flaky', retries: 1, backoff: '1h', maxBackoff: '1h' }, ({ how }, job) => {
    if (runs.push([how, job.attempt]) > 2) return;
    throw how === 'later' ? new RetryLater('1h') : new Error('once');
  });
  const worker = await start(t, app);
  for (const how of ['error', 'later']) await task.enqueue({ how });
  const depth = () => app.client.admin.getQueueDepth('docs', '__QUEUE_MODE__');
  await until(async () => runs.length === 2 && (await depth()).processing === 0, 'both jobs wait');
  await worker.stop();
  assert.equal((await broker.drain()).completed, 2);
  assert.deepEqual(
    runs.filter(([how]) => how === 'error'),
    [
      ['error', 1],
      ['error', 2],
    ],
  );
});

test('drain skips a rate limit behind more than a page of paused jobs', async () => {
  const { app, queue } = await fresh();
  const task = queue.task({ name: 'held' }, () => {});
  await broker.drain();
  await app.client.queue('docs').account('acme').pause();
  await app.client.queue('docs').account('other').configure({ maxPerSecond: 0.001 });
  await app.enqueueMany(Array.from({ length: 1100 }, () => task.prepare({}, { account: 'acme' })));
  for (let count = 0; count < 3; count++) await task.enqueue({}, { account: 'other' });
  assert.equal((await broker.drain()).completed, 3);
  assert.equal((await app.client.queue('docs').account('other').get()).settings.maxPerSecond, 0.001);
});

test('drain skips the declared rate limits, and restores those that no job has changed', async () => {
  const { app } = await fresh();
  const slow = { perSecond: 0.001 };
  const queue = app.queue('mail', { limits: slow, perAccount: slow });
  const task = queue.task({ name: 'send' }, async ({ n }) => {
    if (n === 2) await app.client.queue('mail').configure({ maxPerSecond: 5 });
  });
  for (const n of [0, 1, 2]) await task.enqueue({ n }, { account: 'acme', lane: 'a' });
  assert.equal((await broker.drain()).completed, 3);
  const { options } = await app.client.admin.getQueue('mail');
  assert.deepEqual([options.maxPerSecond, options.maxPerSecondPerAccount], [5, 0.001]);
});

test('a drain that times out while it lifts the rate limits restores them all', async (t) => {
  const { app } = await fresh();
  const slow = { perSecond: 0.001 };
  const task = app.queue('mail', { limits: slow, perAccount: slow }).task({ name: 'send' }, () => {});
  await broker.drain();
  for (const _ of [0, 1, 2]) await task.enqueue({}, { account: 'acme' });
  const { admin } = app.client;
  const getQueue = admin.getQueue.bind(admin);
  const reads: Promise<unknown>[] = [];
  // With a job in progress, the check for runnable jobs reads no queue. So the first read is for the limits.
  t.mock.method(admin, 'getQueueDepth', async () => ({ pending: 1, processing: 1, ready: 0 }));
  t.mock.method(admin, 'getQueue', (...args) => {
    const read = sleep(reads.length === 0 ? 1000 : 0).then(() => getQueue(...args));
    reads.push(read);
    return read;
  });
  await assert.rejects(broker.drain({ timeout: 500 }), /jobs are left/);
  assert.notEqual(reads.length, 0);
  await Promise.all(reads);
  await sleep(200);
  const { options } = await getQueue('mail');
  assert.deepEqual([options.maxPerSecond, options.maxPerSecondPerAccount], [0.001, 0.001]);
});

test('the error of a job shows the fields of a thrown object, without its secrets', async () => {
  const { queue } = await fresh();
  const thrown = [
    { status: 403, body: { error: 'denied', apiKey: 'hidden' }, headers: { 'x-key': 'hidden' }, config: { a: 1 } },
    Object.assign(Object.create(null), { code: 7n }),
    { message: { status: 403 } },
    [{ status: 403 }],
    {},
    { errors: [{ message: 'denied' }] },
    { message: null, status: 500 },
    new Response('', { status: 403 }),
  ];
  const task = queue.task({ name: 'throws', retries: 0 }, ({ n }) => Promise.reject(thrown[n]));
  for (const n of thrown.keys()) await task.enqueue({ n }, { lane: 'a' });
  const { errors } = await broker.drain();
  assert.deepEqual(errors.slice(0, -1), [
    '{ status: 403, body: { error: "denied" } }',
    '{ code: 7 }',
    'Error: { status: 403 }',
    '{ 0: { status: 403 } }',
    'an object without a message was thrown',
    '{ errors: { 0: { message: "denied" } } }',
    '{ status: 500 }',
  ]);
  assert.match(errors[7], /status: 403/);
});

test('drain waits for the customer "..", beside more than a page of paused customers', async () => {
  const { app, queue } = await fresh();
  const task = queue.task({ name: 'held' }, () => {});
  await broker.drain();
  const docs = app.client.queue('docs');
  await docs.configure({ maxPerSecondPerAccount: 2 });
  const paused = Array.from({ length: 110 }, (_, index) => `c${index}`);
  await Promise.all(paused.map((account) => docs.account(account).pause()));
  await app.enqueueMany([...paused, '..', '..', '..'].map((account) => task.prepare({}, { account })));
  assert.equal((await broker.drain()).completed, 3);
});

test('drain goes on if a job deletes another queue', async () => {
  const { app, queue } = await fresh();
  queue.task({ name: 'unused' }, () => {});
  const cleanUp = app.queue('chores').task({ name: 'clean-up' }, () => app.client.queue('docs').delete());
  await cleanUp.enqueue();
  assert.equal((await broker.drain({ delayed: true })).completed, 1);
});

test('drain goes on if a customer is erased after its delayed job was listed', async (t) => {
  const { app, queue } = await fresh();
  const task = queue.task({ name: 'remind' }, () => {});
  for (const account of ['acme', 'other']) await task.enqueue({}, { account, delay: '1h' });
  const docs = app.client.queue('docs');
  const { due } = docs;
  const listThenErase = async () => {
    const page = await due.call(docs);
    await docs.account('acme').delete();
    return page;
  };
  t.mock.method(Object.getPrototypeOf(docs), 'due', listThenErase, { times: 1 });
  assert.equal((await broker.drain({ delayed: true })).completed, 1);
});

test('drain gives up on a job that never ends', async () => {
  const { queue } = await fresh();
  await queue.task({ name: 'endless' }, fail(new RetryLater(1))).enqueue();
  await assert.rejects(broker.drain({ timeout: 200 }), /jobs are left after 0.2 s/);
});

test('a worker outlasts a small body limit, and reports an outage', async (t) => {
  const small = await BrokerProcess.pooled({ args: ['--max-body-bytes', '2KiB'] });
  t.after(() => small.dispose());
  logged = [];
  const app = new App({ url: small.url, logger, retryAttempts: 1 });
  const task = app.queue('docs').task({ name: 'text', retries: 0, lane: () => 'a' }, ({ n }) => {
    if (n === 0) throw new Error('é'.repeat(3000));
    return 'x'.repeat(n);
  });
  const sizes = [...Array(12).fill(900), 0, 5000, 1];
  const refs = await app.enqueueMany(sizes.map((n) => task.prepare({ n, padding: 'x'.repeat(300) })));
  await assert.rejects(app.enqueueMany([task.prepare({ padding: 'x'.repeat(3000) })]), { status: 413 });
  let failures = 0;
  const doomed = app.queue('docs').declare({ name: 'doomed' });
  doomed.onFailure(() => ++failures);
  await app.enqueueMany(Array.from({ length: 30 }, () => doomed.prepare()));
  const worker = await start(t, app, { unknownTaskWait: 0 });
  const results = await Promise.all(refs.map((ref) => ref.result().catch(() => 'dead')));
  assert.deepEqual(results, [...Array(12).fill('x'.repeat(900)), 'dead', 'dead', 'x']);
  await assert.rejects(refs[13].result(), /its result was not stored: it is over the body limit/);
  await eventually(async () => failures === 30, 30_000, 'each failure is handled');
  await small.kill();
  await until(async () => worker.problem === 'the broker is unavailable', 'it notices');
});

test('an ack that a stopping consumer gives up is not overtaken, which would lose its result', async (t) => {
  await fresh();
  const { client } = new App({ url: broker.url, bearerToken: broker.token, logger, retryAttempts: 1 });
  const lane = client.queue('docs').partition('a');
  await lane.pushMany(['first', 'second'].map((value) => ({ value, transactionId: value })));
  const send = fetch;
  let isDown = true;
  t.mock.method(globalThis, 'fetch', (url, init) =>
    isDown && url.includes('/ack') ? Promise.reject(new TypeError('fetch failed')) : send(url, init),
  );
  const stop = new AbortController();
  const handler = async ({ data }, { signal }) => {
    if (data === 'first') return data;
    stop.abort();
    await once(signal, 'abort');
    isDown = false;
    return data;
  };
  await lane.batch(2).each().keepResults().consume(handler, { signal: stop.signal });
  assert.equal((await lane.status('first', { wait: false })).state, 'leased');
});

test('each run on a worker that has the task restarts the wait of an unknown job', (t) => {
  let nowMs = 0;
  t.mock.method(performance, 'now', () => nowMs);
  const unknown = new UnknownTasks(20_000);
  const see = (deliveryAttempt: number) => {
    nowMs += 5000;
    return unknown.see({ partitionId: '1', offset: 0, deliveryAttempt });
  };
  const states = [1, 1, 1, 1, 2, 2, 2, 2, 3, 3, 3, 3, 3].map(see);
  assert.deepEqual(states, ['first', ...Array(11).fill('waiting'), 'expired']);
});
