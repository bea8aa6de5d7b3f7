/** Steps beside the rest of an application: hooks, limiters, processes and deploys. */
import assert from 'node:assert/strict';
import { syncBuiltinESMExports } from 'node:module';
import { after, before, type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as api from '@opentelemetry/api';
import { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } from '@opentelemetry/sdk-trace-node';
import { App, EventTimeout, type Job, TimeoutError } from 'lanemq/tasks';
import { startTestBroker, type TestBroker } from 'lanemq/tasks/testing';
import { Worker } from 'lanemq/tasks/worker';
import * as v from 'valibot';
import { BrokerProcess } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { freeze } from '../support/freeze.ts';
import { isolated, app as isolatedApp, outlasting } from './step-tasks.ts';

let broker: TestBroker;
const warnings: string[] = [];
// A busy machine can block the event loop in any test.
const warn = (text: string) => text.includes('the event loop was blocked') || warnings.push(text);
const logger = { ...console, info() {}, debug() {}, error() {}, warn };
const app = new App({ logger });

before(async () => {
  broker = await startTestBroker(app);
});
after(() => broker.stop());

async function fresh(options = {}) {
  app.queues.clear();
  app.hooks.length = 0;
  await broker.reset();
  return app.queue('docs', options);
}

async function start(t: TestContext, served = app): Promise<void> {
  const worker = new Worker(served, { grace: 0 });
  t.after(() => worker.stop());
  await worker.start();
}

const range = (length: number) => Array.from({ length }, (_, n) => n);
const drain = (options = {}) => broker.drain({ timeout: '10s', ...options });

test('a failed run does not keep the lock under which its later steps start', async () => {
  const docs = await fresh();
  let last: Promise<unknown> = Promise.resolve();
  const locked = (work: () => Promise<unknown>) => {
    const result = last.then(() => sleep(1)).then(work);
    last = result.catch(() => {});
    return result;
  };
  const task = docs.task({ name: 'job' }, (_, job) => {
    const page = (n: number) => (job.attempt === 1 ? Promise.reject(new Error('down')) : n);
    return Promise.all(range(3).map((n) => locked(() => job.step(`page-${n}`, () => page(n)))));
  });
  const ref = await task.enqueue();
  assert.equal((await drain()).retried, 1);
  assert.deepEqual(await ref.result(), [0, 1, 2]);
});

test('a wait ends, or is interrupted, while a step that needs it is running', async () => {
  const docs = await fresh();
  const child = docs.task({ name: 'child' }, () => 'child');
  const task = docs.task({ name: 'job' }, (_, job) => {
    const waits = [
      job.sleep('nap', 100).then(() => null),
      job.waitFor('go', { timeout: '1d' }),
      job.gather('all', [child.prepare()]),
    ];
    return job.step('use', () =>
      app
        .job(job.id)
        .send('go', 'event')
        .then(() => Promise.all(waits)),
    );
  });
  const limited = docs.task({ name: 'limited', timeout: 300, retries: 0 }, (_, job) => {
    const review = job.waitFor('review', { timeout: '1d' });
    return job.step('use', () => review);
  });
  const refs = [await task.enqueue(), await limited.enqueue()];
  await drain({ concurrency: 3 });
  assert.deepEqual(await refs[0].result(), [null, 'event', ['child']]);
  await assert.rejects(refs[1].result(), new RegExp(TimeoutError.name));
});

test('a wait that fails before it is awaited is no unhandled rejection', async () => {
  const docs = await fresh();
  const task = docs.task({ name: 'job' }, async (_, job) => {
    const review = job.waitFor('review', { timeout: 0 });
    await job.step('slow', () => sleep(150));
    return review.catch((error) => error instanceof EventTimeout);
  });
  const ref = await task.enqueue();
  await drain();
  assert.equal(await ref.result(), true);
});

test('a wait does not hide the error of a step whose branch cleans up first', async () => {
  const task = (await fresh()).task({ name: 'job', retries: 0 }, (_, job) => {
    const failing = job.step('a', () => Promise.reject(new Error('down')));
    const nap = job.sleep('nap', '1d');
    return Promise.all([failing.finally(() => sleep(100)), nap]);
  });
  await task.enqueue();
  assert.match((await drain()).errors.join(), /down/);
});

test('work that a failed step leaves behind writes no output', async () => {
  const task = (await fresh()).task({ name: 'job' }, async (_, job) => {
    let leftover: Promise<void> | undefined;
    const failing = () => {
      leftover = sleep(1).then(() => job.write('late'));
      throw new Error('down');
    };
    await job.step('a', failing).catch(() => job.step('a', () => leftover.then(() => job.write('kept'))));
  });
  const ref = await task.enqueue();
  await drain();
  const written = [];
  for await (const { chunks } of ref.output()) written.push(...chunks);
  assert.deepEqual(written, ['kept']);
});

test('an event from Python loses the names of its unset fields', async () => {
  const schema = v.strictObject({ n: v.number() });
  const task = (await fresh()).task({ name: 'job' }, (_, job) => job.waitFor('go', { timeout: '1d', schema }));
  const ref = await task.enqueue();
  const { queue, partition, key: id } = ref.address;
  await task.queue.app.client.jobs.sendEvent({ queue, partition, id }, 'go', { n: 1, 'lanemq-unset': ['n'] });
  await drain();
  assert.deepEqual(await ref.result(), { n: 1 });
});

test('a job is suspended under fake timers', async (t) => {
  const task = (await fresh()).task({ name: 'job' }, (_, job) => job.sleep('nap', '1d'));
  await task.enqueue(undefined, { expires: '1h' });
  t.mock.timers.enable({ apis: ['setImmediate'] });
  // Named imports then get the mocks too, as in the CommonJS build.
  syncBuiltinESMExports();
  t.after(() => {
    t.mock.timers.reset();
    syncBuiltinESMExports();
  });
  assert.equal((await drain({ skipSleeps: true })).completed, 1);
});

test('a hook that waits, or starts a step after the handler, fails its job', async () => {
  const docs = await fresh();
  const hooks = {
    before: (job: Job, next) => job.sleep('nap', '1d').then(next),
    after: (job: Job, next) => next().then(() => job.step('audit', () => {})),
    suspended: (job: Job, next) => next().finally(() => job.step('audit', () => {})),
  };
  app.hook((job, next) => hooks[job.task](job, next));
  for (const name of Object.keys(hooks))
    await docs.task({ name }, (_, job) => name === 'suspended' && job.sleep('nap', '1d')).enqueue();
  const { errors } = await drain({ skipSleeps: true });
  assert.deepEqual(errors.map((error) => error.split('\n')[0]).sort(), [
    'DeadLetter: audit cannot start after the handler has ended',
    'DeadLetter: audit cannot start after the handler has ended',
    'DeadLetter: nap cannot wait in a hook',
  ]);
});

test('a hook that wraps errors does not turn a suspension into a failure, and nothing is logged', async () => {
  const docs = await fresh();
  app.hook((job, next) => next().catch((error) => Promise.reject(new Error(`${job.task}: ${error.message}`))));
  await docs
    .task({ name: 'job', retries: 0 }, (_, job) => job.waitFor('go', { timeout: '1d' }).catch(() => {}))
    .enqueue();
  warnings.length = 0;
  assert.deepEqual(await drain({ skipTimeouts: true }), { completed: 1, retried: 0, dead: 0, errors: [] });
  assert.deepEqual(warnings, []);
});

test('a deploy may add, remove and reorder calls, and a stored value that no longer fits is named', async () => {
  const ran = [];
  const step = (job: Job, name: string, options?) => job.step(name, () => ran.push(name) && name, options);
  const old = (await fresh()).task({ name: 'job' }, async (_, job) => {
    for (const name of ['a', 'b', 'removed']) await step(job, name);
    await job.waitFor('go', { timeout: '1d' });
  });
  const refs = [await old.enqueue({ isTyped: false }), await old.enqueue({ isTyped: true })];
  await drain();
  app.queues.clear();
  app.queue('docs').task({ name: 'job' }, async ({ isTyped }, job) => {
    await job.waitFor('go', { timeout: '1d' });
    return [
      await step(job, 'b', isTyped ? { schema: v.number() } : {}),
      await step(job, 'added'),
      await step(job, 'a'),
    ];
  });
  ran.length = 0;
  for (const ref of refs) await ref.send('go');
  await drain();
  assert.deepEqual([await refs[0].result(), ran], [['b', 'added', 'a'], ['added']]);
  await assert.rejects(refs[1].result(), /step b has another type/);
});

test('a parent that fails halfway through enqueueing adds only the missing children, and is woken a few times', async (t) => {
  const docs = await fresh();
  let [parentRuns, childRuns] = [0, 0];
  const child = app.queue('pages').task({ name: 'child' }, ({ n }) => ++childRuns && n);
  const parent = docs.task({ name: 'parent', backoff: 1 }, async (_, job) => {
    parentRuns += 1;
    const children = range(1100).map((n) => child.prepare({ n }));
    return (await job.gather('all', children)).every((result, n) => result === n);
  });
  const pushes = t.mock.method(app.jobClient.jobs, 'pushAwaited');
  pushes.mock.mockImplementationOnce(() => Promise.reject(new Error('the worker has died')), 1);
  const ref = await parent.enqueue();
  const startMs = performance.now();
  await start(t);
  assert.equal(await ref.result({ timeout: '60s' }), true);
  assert.deepEqual([pushes.mock.calls.map((call) => call.arguments[1].length), childRuns], [[1000, 100, 100], 1100]);
  // Apart from the last child, only the periodic check wakes it.
  assert.ok(parentRuns <= 4 + (performance.now() - startMs) / 2000, `${parentRuns} runs`);
});

test('a task in a process resumes after a crash, and can wait, gather and write', async (t) => {
  const own = await startTestBroker(isolatedApp);
  t.after(() => own.stop());
  const ref = await isolated.enqueue();
  await ref.send('go', 'event');
  const drained = await own.drain({ module: new URL('./step-tasks.js', import.meta.url), skipSleeps: true });
  assert.deepEqual([drained.retried, await ref.result({ timeout: 0 })], [1, [[4], 'event']]);
  for await (const update of ref.output()) assert.deepEqual(update, { reset: false, chunks: ['hook', 'once'] });
});

test('values, events and output are the same after a wait', async () => {
  const docs = await fresh();
  const value = JSON.parse('{"z":"\\ud83d","2":"\\u0000","__proto__":{"a":1e21},"b":[0.1,null]}');
  const seen = [];
  const task = docs.task({ name: 'job' }, async (_, job) => {
    seen.push(await job.step('a', () => value));
    for (const half of '😀'.split('')) job.write(half);
    seen.push(await job.waitFor('go', { timeout: '1d' }));
  });
  const ref = await task.enqueue();
  await drain();
  await ref.send('go', value);
  await drain();
  assert.equal(JSON.stringify(seen), JSON.stringify([value, value, value]));
  for await (const { chunks } of ref.output()) assert.equal(chunks.join(''), '😀');
});

test('a parent learns of children that expired, lost their lease too often or were forgotten', async () => {
  const docs = await fresh();
  const settings = {
    expiring: { ttl: 1 },
    crashing: { leaseTime: 1, maxDeliveries: 1 },
    forgetting: { forgetAfterSeconds: 1 },
  };
  for (const [name, options] of Object.entries(settings)) await app.client.queue(name).configure(options);
  const children = Object.keys(settings).map((name) => app.queue(name).declare({ name }));
  const parent = docs.task({ name: 'parent' }, async (_, job) => {
    const jobs = children.map((child) => child.prepare(undefined, { key: 'only' }));
    return (await job.gather('all', jobs, { returnOutcomes: true })).map(({ outcome }) => outcome);
  });
  const ref = await parent.enqueue();
  await drain();
  await app.client.queue('crashing').pop();
  const forgotten = await children[2].find('only');
  await app.client.ack((await app.client.queue('forgetting').pop())[0]);
  await eventually(async () => (await forgotten.status()).state === 'unknown', 30_000, 'the child is forgotten');
  // The broker applies a ttl and a delivery limit at a pop.
  await sleep(1100);
  for (const name of ['expiring', 'crashing']) await app.client.queue(name).wait(false).pop();
  await drain();
  assert.deepEqual(await ref.result({ timeout: '20s' }), ['expired', 'failed', 'unknown']);
});

test('each step that runs is a span within that of its run', async (t) => {
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  const traced = new App({ url: broker.url, bearerToken: broker.token, logger: null, tracing: api });
  const task = traced.queue('traced').task({ name: 'job', backoff: 1 }, async (_, job) => {
    await job.step('a', () => {});
    await job.step('b', () => job.attempt > 1 || Promise.reject(new Error('down')));
  });
  await start(t, traced);
  t.after(() => traced.close());
  await (await task.enqueue()).result({ timeout: '20s' });
  const spans = exporter.getFinishedSpans().filter(({ name }) => name.startsWith('step '));
  assert.deepEqual(
    spans.map(({ name, status }) => `${name} ${status.code}`),
    ['step a 0', 'step b 2', 'step b 0'],
  );
  assert.ok(spans.every(({ parentSpanContext }) => parentSpanContext !== undefined));
  assert.equal(spans[1].attributes['error.type'], 'Error');
});

test('a result that does not fit its type is not taken for a failed child', async () => {
  const docs = await fresh();
  const child = app.queue('pages').task({ name: 'child' }, () => 'text');
  const other = new App({ logger }).queue('pages').declare({ name: 'child', output: v.number() });
  const parent = docs.task({ name: 'parent' }, (_, job) =>
    job.gather('all', [child.prepare({}), other.prepare({})], { returnOutcomes: true }),
  );
  const ref = await parent.enqueue({});
  await drain();
  await assert.rejects(ref.result(), /dead-lettered.*a result of gather all has another type/);
});

test('output is stored in parts that fit a low body limit', async (t) => {
  const small = await BrokerProcess.pooled({ args: ['--max-body-bytes', '2KiB'] });
  const limited = new App({ url: small.url, logger });
  const worker = new Worker(limited, { grace: 0 });
  t.after(async () => {
    await worker.stop();
    await limited.close();
    await small.dispose();
  });
  const chunks = range(40).map((n) => `${n}`.repeat(100));
  const parent = limited.queue('docs').task({ name: 'parent', backoff: 1 }, async (_, job) => {
    await job.step('draft', () => {
      for (const chunk of chunks) job.write(chunk);
      if (job.attempt === 1) throw new Error('down');
    });
  });
  await worker.start();
  const ref = await parent.enqueue({});
  await ref.result();
  const updates = [];
  for await (const update of ref.output()) updates.push(...update.chunks);
  assert.deepEqual(updates, chunks);
});

test('the jobs of a lane are pushed in parts that fit a low entry limit', async (t) => {
  const small = await BrokerProcess.pooled({ args: ['--max-entry-bytes', '4KiB'] });
  const limited = new App({ url: small.url, logger });
  const worker = new Worker(limited, { grace: 0 });
  t.after(async () => {
    await worker.stop();
    await limited.close();
    await small.dispose();
  });
  const docs = limited.queue('docs');
  const inLane: number[] = [];
  const child = docs.task({ name: 'child' }, ({ n }) => (n % 2 ? inLane.push(n) : 0));
  const children = (size: number) =>
    range(8).map((n) => child.prepare({ n, pad: 'x'.repeat(size) }, n % 2 ? { lane: 'a' } : { key: `${size} ${n}` }));
  const parent = docs.task({ name: 'parent', retries: 0 }, ({ size }, job) => job.gather('all', children(size)));
  await worker.start();
  assert.deepEqual(await (await parent.enqueue({ size: 2000 })).result(), [0, 1, 0, 2, 0, 3, 0, 4]);
  const refs = await limited.enqueueMany(children(3000));
  assert.ok(refs.every(({ isNew }) => isNew));
  await refs[7].result();
  assert.deepEqual(inLane, [1, 3, 5, 7, 1, 3, 5, 7]);
  await assert.rejects((await parent.enqueue({ size: 5000 })).result(), /--max-entry-bytes/);
});

test('a worker that was frozen past its lease starts no step', async (t) => {
  const docs = await fresh({ lease: '1s' });
  const attempts: number[] = [];
  const task = docs.task({ name: 'job' }, async (_, job) => {
    if (job.attempt === 1) {
      // Only the first lease is meant to expire.
      await app.client.queue('docs').configure({ leaseTime: 600 });
      freeze(1500);
    }
    return job.step('ship', () => attempts.push(job.attempt));
  });
  const ref = await task.enqueue();
  await start(t);
  await ref.result({ timeout: '30s' });
  assert.deepEqual(attempts, [2]);
});

test('a process confirms a lease that its worker has renewed', async (t) => {
  const own = await startTestBroker(isolatedApp);
  t.after(() => own.stop());
  const ref = await outlasting.enqueue();
  await own.drain({ module: new URL('./step-tasks.js', import.meta.url) });
  assert.equal(await ref.result({ timeout: 0 }), 'done');
});
