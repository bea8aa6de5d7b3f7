/** Steps, waits, children and output, with a worker in the test's process. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { after, before, type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  App,
  ChildrenFailed,
  DeadLetter,
  EventTimeout,
  type Job,
  JobFailed,
  type JobRef,
  Suspended,
} from 'lanemq/tasks';
import { startTestBroker, type TestBroker } from 'lanemq/tasks/testing';
import { Worker, type WorkerOptions } from 'lanemq/tasks/worker';
import * as v from 'valibot';

const app = new App({ logger: null });
let broker: TestBroker;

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

async function start(t: TestContext, options: WorkerOptions = {}): Promise<Worker> {
  const worker = new Worker(app, { grace: 0, ...options });
  t.after(() => worker.stop());
  await worker.start();
  return worker;
}

const numbered = v.object({ n: v.number() });
const range = (length: number) => Array.from({ length }, (_, n) => n);

async function shown(ref: JobRef): Promise<string> {
  let text = '';
  for await (const { reset, chunks } of ref.output()) text = (reset ? '' : text) + chunks.join('');
  return text;
}

test('a retry repeats only the failed step, and every run gets the same form and key', async () => {
  const docs = await fresh();
  const [ran, seen] = [[], []];
  const task = docs.task({ name: 'job' }, async (_, job) => {
    seen.push([await job.step('a', () => ran.push('a') && { at: new Date(0) }), job.stepKey('a')]);
    assert.equal(await job.step('nothing', () => {}), null);
    return job.step('b', () => (ran.push('b') < 4 ? Promise.reject(new Error('down')) : 7));
  });
  const ref = await task.enqueue();
  assert.equal((await broker.drain()).retried, 2);
  assert.equal(await ref.result(), 7);
  assert.deepEqual(ran, ['a', 'b', 'b', 'b']);
  assert.deepEqual(seen, Array(3).fill([{ at: '1970-01-01T00:00:00.000Z' }, seen[0][1]]));
});

test('a mistake ends the job at once, and is named', async () => {
  const docs = await fresh();
  const other = docs.task({ name: 'other', lane: () => 'mine' }, () => 1);
  const middle = docs.task({ name: 'middle' }, (_, job) => job.gather('g', [other.prepare()]));
  let runs = 0;
  const mistakes: [RegExp, (job: Job) => Promise<unknown>][] = [
    [/used twice/, (job) => Promise.all([job.step('a', () => 1), job.sleep('a', 0)])],
    [/cannot wait inside the step a/, (job) => job.step('a', () => job.sleep('b', 1))],
    [/does not start with lanemq:/, (job) => job.step('lanemq:a', () => 1)],
    [/is a Response/, (job) => job.step('a', () => new Response())],
    [/step:a cannot be stored/, (job) => job.step('a', () => 'x'.repeat(2 ** 20))],
    [/step a has another type/, (job) => job.step('a', () => 'x' as never, { schema: v.number() })],
    [/timeout of waitFor/, (job) => job.waitFor('a', undefined)],
    [/its own lane/, (job) => job.gather('g', [other.prepare()])],
    [/its own lane/, (job) => job.gather('g', [middle.prepare()])],
    [/its own lane/, async () => (await other.enqueue()).result()],
    [/its own lane/, (job) => app.job(job.id).result()],
    [
      /other jobs than in its first run/,
      (job) => job.gather('g', [other.prepare({ n: runs++ } as never, { lane: 1 })]),
    ],
  ];
  const task = docs.task({ name: 'job', input: numbered, lane: () => 'mine' }, ({ n }, job) => mistakes[n][1](job));
  const refs = await app.enqueueMany(range(mistakes.length).map((n) => task.prepare({ n })));
  assert.equal((await broker.drain()).retried, 0);
  for (const [n, ref] of refs.entries())
    await assert.rejects(ref.result({ timeout: 0 }), mistakes[n][0], `mistake ${n}`);
});

test('no catch sees a suspension, running steps are stored first, and hooks learn of it', async () => {
  const docs = await fresh();
  const seen = [];
  app.hook((_, next) => next().catch((error) => seen.push(error instanceof Suspended)));
  const task = docs.task({ name: 'job' }, async (_, job) => {
    const slow = async () => {
      for (const name of ['a', 'b']) await job.step(name, () => sleep(30).then(() => seen.push(name)));
    };
    const review = job.waitFor('review', { timeout: '3d', schema: v.boolean() }).catch(() => seen.push('caught'));
    return (await Promise.all([review, slow()]))[0];
  });
  const ref = await task.enqueue();
  assert.deepEqual(await broker.drain({ skipSleeps: true }), { completed: 0, retried: 0, dead: 0, errors: [] });
  assert.deepEqual([await ref.send('review', true), await ref.send('review', false)], [true, false]);
  await broker.drain();
  assert.equal(await ref.result(), true);
  assert.deepEqual(seen, ['a', 'b', true]);
  assert.equal(await ref.send('later'), false);
});

test('an event is kept when it comes early or just before the wait, and refused after the timeout', async (t) => {
  const docs = await fresh();
  const task = docs.task({ name: 'job' }, async (_, job) => {
    const early = await job.waitFor('early', { timeout: '1d' });
    await job.step('send', () => app.job(job.id).send('close', 2));
    const close = await job.waitFor('close', { timeout: '1d' });
    const late = await job.waitFor('late', { timeout: 50 }).catch((error) => error instanceof EventTimeout);
    const isTaken = await job.step('too late', () => app.job(job.id).send('late', 3));
    await job.sleep('again', 20);
    return [early, close, late, isTaken];
  });
  const ref = await task.enqueue();
  await ref.send('early', 1);
  await start(t);
  assert.deepEqual(await ref.result({ timeout: '20s' }), [1, 2, true, false]);
});

test('a sleep keeps the end of its first run, blocks only its lane, and gives the retries back', async (t) => {
  const docs = await fresh();
  const failed = new Set();
  const failOnce = (name: string) => failed.has(name) || (failed.add(name) && Promise.reject(new Error(name)));
  let runs = 0;
  const task = docs.task({ name: 'job', retries: 1, backoff: 1, lane: () => 1 }, async (_, job) => {
    runs += 1;
    await job.step('before', () => failOnce('before'));
    await job.sleep('nap', runs === 2 ? 300 : '1d');
    await job.step('after', () => failOnce('after'));
    return Date.now();
  });
  const now = docs.task({ name: 'now' }, () => Date.now());
  const startMs = Date.now();
  const [ref, behind] = [await task.enqueue(), await now.enqueue(undefined, { lane: 1 })];
  await start(t, { concurrency: 1 });
  const endMs = await ref.result({ timeout: '20s' });
  assert.ok(endMs - startMs >= 300 && (await behind.result()) >= endMs);
  assert.equal(runs, 4);
});

test('drain skips sleeps and timeouts in the order of their ends, and only when nothing else can run', async () => {
  const docs = await fresh();
  const waiter = docs.task({ name: 'waiter', input: numbered }, ({ n }, job) =>
    job.waitFor('go', { timeout: `${n}h` }).catch(() => 'timed out'),
  );
  const refs = [await waiter.enqueue({ n: 1 }), await waiter.enqueue({ n: 3 })];
  await docs
    .task({ name: 'sender' }, async (_, job) => {
      await job.sleep('nap', '2h');
      for (const ref of refs) await ref.send('go', 'sent');
    })
    .enqueue();
  assert.equal((await broker.drain()).completed, 0);
  assert.equal((await broker.drain({ skipSleeps: true, skipTimeouts: true })).completed, 3);
  assert.deepEqual(await Promise.all(refs.map((ref) => ref.result())), ['timed out', 'sent']);
});

test('children run once, although their parents fill the slots and limits, and wake their parent once', async (t) => {
  const docs = await fresh({ perAccount: { concurrency: 1, backlog: 2 }, limits: { backlog: 2 } });
  let [parentRuns, childRuns] = [0, 0];
  const child = docs.task({ name: 'child', input: numbered, account: () => 'acme' }, ({ n }) => ++childRuns && n * 2);
  const parent = docs.task({ name: 'parent', account: () => 'acme' }, (_, job) => {
    parentRuns += 1;
    return job.gather(
      'all',
      range(30).map((n) => child.prepare({ n })),
    );
  });
  await start(t, { concurrency: 1 });
  const refs = await app.enqueueMany([parent.prepare(), parent.prepare()]);
  for (const ref of refs)
    assert.deepEqual(
      await ref.result({ timeout: '20s' }),
      range(30).map((n) => n * 2),
    );
  assert.equal(childRuns, 60);
  assert.ok(parentRuns < 15, `${parentRuns} runs`);
});

async function childrenOf(queue: string) {
  const { messages } = await app.client.admin.listMessages({ queue });
  return messages.map(({ partition, transactionId }) => app.queue(queue).job(partition, transactionId));
}

test('a parent learns of children that failed, were cancelled, were erased or timed out', async () => {
  const docs = await fresh();
  const idle = app.queue('idle').declare({ name: 'idle', input: numbered, lane: ({ n }) => n });
  const child = docs.task({ name: 'child', input: numbered }, ({ n }) => n || Promise.reject(new DeadLetter('zero')));
  const parent = docs.task({ name: 'parent' }, async (_, job) => {
    const jobs = [child.prepare({ n: 0 }), child.prepare({ n: 1 }), idle.prepare({ n: 2 }), idle.prepare({ n: 3 })];
    const error = await job.gather('all', jobs).catch((cause) => cause);
    assert.ok(error instanceof ChildrenFailed);
    const late = await job.gather('late', [idle.prepare({ n: 4 })], { timeout: 0, returnOutcomes: true });
    return [...error.outcomes, ...late].map(({ outcome, result }) => [outcome, result]);
  });
  const ref = await parent.enqueue();
  await broker.drain();
  await (await childrenOf('idle')).find(({ address }) => address.partition === '_:2').cancel();
  await app.client.queue('idle').partition('_:3').delete();
  await broker.drain();
  const ends = [
    ['failed', null],
    ['succeeded', 1],
    ['cancelled', null],
    ['unknown', null],
    ['timed_out', null],
  ];
  assert.deepEqual(await ref.result({ timeout: 0 }), ends);
});

test('a result outlives its forgotten child, and a redrive of child and parent goes on', async () => {
  const docs = await fresh();
  let [isBroken, runs] = [true, 0];
  const child = app.queue('pages').task({ name: 'child', input: numbered, lane: ({ n }) => n }, ({ n }) => {
    runs += 1;
    if (n === 1 && isBroken) throw new DeadLetter('broken');
    return n;
  });
  const keys = new Set();
  const parent = docs.task({ name: 'parent' }, (_, job) => {
    keys.add(job.stepKey('a'));
    return job.gather('all', [child.prepare({ n: 0 }), child.prepare({ n: 1 })]);
  });
  const ref = await parent.enqueue();
  assert.match((await broker.drain()).errors[1], /1 of 2 children of all did not succeed, first child 1 \(failed\)/);
  await app.client.queue('pages').partition('_:0').delete();
  isBroken = false;
  for (const queue of ['pages', 'docs']) {
    const [{ partitionId, transactionId }] = (await app.client.admin.listDeadLetters({ queue })).messages;
    await app.client.admin.retryMessage(partitionId, transactionId);
  }
  await broker.drain();
  assert.deepEqual([await ref.result({ timeout: 0 }), runs, keys.size], [[0, 1], 3, 1]);
});

test('a reader sees no text twice, whether it follows the retries or joins after them', async (t) => {
  const docs = await fresh();
  const reader = new EventTarget();
  const hasSeenDraft = once(reader, 'draft');
  let runs = 0;
  const task = docs.task({ name: 'job', backoff: 1 }, async (_, job) => {
    runs += 1;
    job.write('title ');
    await job.step('intro', () => job.write('intro '));
    job.write('- ');
    await job.step('draft', async () => {
      job.write(`draft ${runs} `);
      await hasSeenDraft;
      if (runs === 1) throw new Error('down');
    });
    job.write(`run ${runs}`);
    if (runs === 2) job.write(' only here');
    await job.sleep('nap', 50);
  });
  const ref = await task.enqueue();
  await start(t);
  let [text, resets] = ['', 0];
  for await (const { reset, chunks } of ref.output()) {
    text = (reset ? '' : text) + chunks.join('');
    resets += Number(reset);
    if (text.includes('draft 1')) reader.dispatchEvent(new Event('draft'));
  }
  assert.deepEqual([text, await shown(ref), resets > 0], ['title intro - draft 2 run 3', text, true]);
});

test('output is never dropped silently, and its reader learns of a failure', async () => {
  const docs = await fresh();
  const flood = docs.task({ name: 'flood', retries: 0 }, (_, job) => {
    for (const _ of range(40)) {
      try {
        job.write('x'.repeat(500_000));
      } catch {
        // The job must fail even so.
      }
    }
  });
  const many = docs.task({ name: 'many' }, (_, job) => {
    for (const n of range(200_000)) job.write(n % 10);
  });
  const refs = [await flood.enqueue(), await many.enqueue()];
  assert.match((await broker.drain()).errors.join(), /16 MiB of output/);
  await assert.rejects(shown(refs[0]), JobFailed);
  assert.equal(await shown(refs[1]), '0123456789'.repeat(20_000));
});

test('drain runs steps and waits under the mocked timers of node:test', async (t) => {
  const docs = await fresh();
  const task = docs.task({ name: 'job' }, async (_, job) => {
    await job.step('a', () => job.write('text'));
    await job.sleep('nap', '1d');
  });
  t.mock.timers.enable({ apis: ['setTimeout', 'setInterval', 'setImmediate', 'Date'] });
  const ref = await task.enqueue();
  assert.equal((await broker.drain({ skipSleeps: true })).completed, 1);
  assert.equal(await shown(ref), 'text');
});
