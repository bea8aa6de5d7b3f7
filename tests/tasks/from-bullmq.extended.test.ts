/** The rows of docs/guides/from-bullmq.md. Each scenario runs on BullMQ with Redis, and on LaneMQ. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { after, afterEach, before, beforeEach, describe, test } from 'node:test';
import * as Bull from 'bullmq';
import { App, DeadLetter, type Job, RetryLater } from 'lanemq/tasks';
import { startTestBroker } from 'lanemq/tasks/testing';
import { Worker } from 'lanemq/tasks/worker';
import { RedisServer } from '../../benchmarks/support/redis-server.ts';
import { repositoryRoot } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { freeze } from '../support/freeze.ts';
import { without } from '../support/programs.ts';

const hourMs = 3_600_000;
const app = new App({ logger: null });
const queue = app.queue('docs');
let ran: { bull: unknown[]; lane: unknown[] };
let handle: (job: Job) => unknown;
const work = queue.task({ name: 'work' }, ({ n }: { n: unknown }, job) => {
  ran.lane.push(n);
  return handle(job) ?? n;
});
const flow = queue.task({ name: 'flow', retries: 0 }, (_, job) =>
  job.gather(
    'parts',
    [1, 2].map((n) => work.prepare({ n }, { retries: 0 })),
  ),
);
const tasks: Record<string, typeof work> = { work };

async function forward(job: Bull.Job, token?: string): Promise<void> {
  try {
    await tasks[job.name].enqueue(job.data, { key: `${job.id}-${job.timestamp}` });
  } catch (error) {
    await job.log(String(error));
    await job.moveToDelayed(Date.now() + 10_000, token);
    throw new Bull.DelayedError();
  }
}

const assertBothRan = (...values: unknown[]): void => assert.deepEqual(ran, { bull: values, lane: values });

test('the guide shows the forwarder that is tested', () => {
  const [shown, tested] = ['docs/guides/from-bullmq.md', 'tests/tasks/from-bullmq.extended.test.ts'].map((path) =>
    readFileSync(`${repositoryRoot}/${path}`, 'utf8').replace(/\s+/g, ' '),
  );
  assert.ok(tested.includes(shown.split(/```(?:ts)?/)[1]));
});

describe('BullMQ and LaneMQ', { skip: without('redis-server') }, () => {
  let redis: RedisServer;
  let broker: Awaited<ReturnType<typeof startTestBroker>>;
  let bull: Bull.Queue;
  const options = () => ({ connection: { host: '127.0.0.1', port: redis.port } });
  before(async () => {
    [redis, broker] = await Promise.all([RedisServer.start(), startTestBroker(app)]);
  });
  after(() => Promise.all([redis.end(), broker.stop()]));
  beforeEach(() => {
    bull = new Bull.Queue(randomUUID(), options());
    ran = { bull: [], lane: [] };
    handle = () => {};
    return broker.reset();
  });
  afterEach(() => bull.close());

  /** Runs the jobs that are due, on both systems. */
  async function drain(processor?: (job: Bull.Job, token?: string) => unknown): Promise<void> {
    const run: Bull.Processor = async (job, token) => {
      ran.bull.push(job.data.n);
      return (await processor?.(job, token)) ?? job.data.n;
    };
    const worker = new Bull.Worker(bull.name, run, options());
    await worker.waitUntilReady();
    await until(async () => !(await bull.getJobCountByTypes('waiting', 'prioritized', 'active')), 'BullMQ is idle');
    await worker.close();
    await broker.drain();
  }

  async function drainDelayed(processor?: Bull.Processor): Promise<void> {
    await bull.promoteJobs();
    await drain(processor);
    await broker.drain({ delayed: true });
  }

  test('bulk jobs run after a pause, and have progress and a result', async (t) => {
    const events = new Bull.QueueEvents(bull.name, options());
    t.after(() => events.close());
    await Promise.all([bull.pause(), queue.pause(), events.waitUntilReady()]);
    const [job] = await bull.addBulk([1, 2].map((n) => ({ name: 'work', data: { n } })));
    const [ref] = await app.enqueueMany([1, 2].map((n) => work.prepare({ n })));
    assert.deepEqual([await bull.count(), (await queue.counts()).queued], [2, 2]);
    await Promise.all([bull.resume(), queue.resume()]);
    handle = async ({ progress, id }) => {
      progress(50);
      for await (const status of app.job(id).updates()) if (status.progress === 50) break;
      return 'done';
    };
    await drain((each) => each.updateProgress(50).then(() => 'done'));
    assertBothRan(1, 2);
    assert.equal((await bull.getJob(String(job.id)))?.progress, 50);
    assert.deepEqual([await job.waitUntilFinished(events), await ref.result()], ['done', 'done']);
  });

  test('a delayed job is counted and found, and holds back no other', async () => {
    const job = await bull.add('work', { n: 1 }, { delay: hourMs, deduplication: { id: 'a' } });
    const ref = await work.enqueue({ n: 1 }, { delay: hourMs, unique: { key: 'a' } });
    await Promise.all([bull.add('work', { n: 2 }), work.enqueue({ n: 2 })]);
    await drain();
    assertBothRan(2);
    assert.deepEqual([(await bull.getJobCounts()).delayed, (await queue.counts()).delayed], [1, 1]);
    assert.deepEqual([await bull.getDeduplicationJobId('a'), (await work.find('a'))?.id], [job.id, ref.id]);
  });

  const replacing = { delay: hourMs, deduplication: { id: 'a', ttl: hourMs, extend: true, replace: true } };
  for (const [name, theirs, ours, expected] of [
    ['deduplication', { deduplication: { id: 'a' } }, { unique: { key: 'a' } }, [1, 3]],
    ['jobId with removeOnComplete', { jobId: 'a', removeOnComplete: true }, { unique: { key: 'a' } }, [1, 3]],
    ['jobId of a kept job', { jobId: 'a' }, { key: 'a' }, [1]],
  ] as const) {
    test(`${name} drops the same jobs`, async () => {
      for (const n of [1, 2, 3]) {
        await Promise.all([bull.add('work', { n }, theirs), work.enqueue({ n }, ours)]);
        if (n > 1) await drain();
      }
      assertBothRan(...expected);
    });
  }

  test('debounce keeps the last arguments', async () => {
    for (const n of [1, 2, 3]) {
      await bull.add('work', { n }, replacing);
      await work.enqueue({ n }, { debounce: { key: 'a', period: hourMs } });
    }
    await drainDelayed();
    assertBothRan(3);
  });

  const addToBoth = (n: number, theirs: Bull.JobsOptions, ours: Parameters<typeof work.enqueue>[1]) =>
    Promise.all([bull.add('work', { n }, theirs), work.enqueue({ n }, ours)]);
  const down = () => Promise.reject(new Error('down'));
  const unique = { key: 'a' };

  for (const [ours, lane] of [
    [{ key: 'a' }, []],
    [{ unique }, [2]],
  ] as const) {
    test(`a reminder with ${Object.keys(ours)} is removed and added again`, async () => {
      const [job, ref] = await addToBoth(1, { jobId: 'a', delay: hourMs }, { ...ours, delay: hourMs });
      await Promise.all([job.remove(), ref.cancel()]);
      await addToBoth(2, { jobId: 'a' }, ours);
      await drain();
      assert.deepEqual(ran, { bull: [2], lane });
    });
  }

  test('keys are per account and lane, and a finished job is found, but neither removed nor retried', async () => {
    const theirs = { deduplication: { id: 'a' } };
    const [job, ref] = await addToBoth(1, theirs, { unique });
    for (const place of [{ account: 'x' }, { lane: 'x' }]) await addToBoth(1, theirs, { unique, ...place });
    await drain();
    assert.deepEqual(ran, { bull: [1], lane: [1, 1, 1] });
    assert.deepEqual([await bull.getDeduplicationJobId('a'), (await work.find('a'))?.id], [null, ref.id]);
    await job.remove();
    assert.deepEqual([await job.getState(), await ref.cancel(), await ref.retry()], ['unknown', false, false]);
  });

  for (const [name, theirs, processor] of [
    ['a ttl outlasts its job', { deduplication: { id: 'a', ttl: hourMs } }, () => {}],
    ['a failed job keeps its jobId', { jobId: 'a', removeOnComplete: true }, down],
  ] as const) {
    test(`only in BullMQ, ${name}`, async () => {
      handle = processor;
      for (const n of [1, 2]) {
        await addToBoth(n, theirs, { unique, retries: 0 });
        await drain(processor);
      }
      assert.deepEqual(ran, { bull: [1], lane: [1, 2] });
    });
  }

  for (const [ours, lane] of [
    [{ unique }, [1]],
    [{ unique: { key: 'a', until: 'started' } }, [1, 2]],
    [{ debounce: { key: 'a', period: 1 } }, [1, 3]],
  ] as const) {
    test(`keepLastIfActive beside ${JSON.stringify(ours)}`, async () => {
      const theirs = { deduplication: { id: 'a', keepLastIfActive: true } };
      await addToBoth(1, theirs, ours);
      handle = async () => {
        for (const n of ran.lane.length === 1 ? [2, 3] : []) await work.enqueue({ n }, ours);
      };
      await drainDelayed(async ({ data }) => {
        for (const n of data.n === 1 ? [2, 3] : []) await bull.add('work', { n }, theirs);
      });
      assert.deepEqual(ran, { bull: [1, 3], lane });
    });
  }

  test('only LaneMQ replaces a debounced job that is due', async () => {
    const theirs = { delay: 1, deduplication: { ...replacing.deduplication, ttl: 1 } };
    for (const n of [1, 2]) {
      await addToBoth(n, theirs, { debounce: { key: 'a', period: 1 } });
      await until(async () => !(await bull.getDeduplicationJobId('a')), 'the period has passed');
    }
    await drainDelayed();
    assert.deepEqual([ran.bull.length, ran.lane], [2, [2]]);
  });

  test('only LaneMQ restores the retries of a failed job', async () => {
    const jobs = await addToBoth(1, { attempts: 3 }, { retries: 2 });
    handle = down;
    await drain(down);
    for (const job of jobs) await job.retry();
    await drain(down);
    assert.deepEqual([ran.bull.length, ran.lane.length], [4, 6]);
  });

  test('only in LaneMQ, a run in backoff holds up its schedule', async () => {
    handle = down;
    await bull.upsertJobScheduler('a', { every: 100 }, { opts: { attempts: 2, backoff: hourMs } });
    await work.schedule('a', { n: 1 }, { every: 1000, backoff: hourMs, coalesce: false });
    const [theirs, ours] = [
      new Bull.Worker(bull.name, () => down().finally(() => ran.bull.push(1)), options()),
      new Worker(app),
    ];
    try {
      await ours.start();
      await until(async () => {
        const { retrying, queued } = await queue.counts();
        return ran.bull.length > 1 && retrying === 1 && queued > 0;
      }, 'further runs are due');
    } finally {
      await Promise.all([theirs.close(), ours.stop(), work.unschedule('a')]);
    }
    assert.deepEqual(ran.lane, [1]);
  });

  test('a delay that has passed runs at once, and another holds back its lane', async () => {
    for (const [n, delay] of [-5, hourMs, 0].entries()) await addToBoth(n, { delay }, { delay, lane: 'a' });
    await drain();
    assert.deepEqual([ran.bull.sort(), ran.lane], [[0, 2], [0]]);
  });

  test('a failed child leaves its parent waiting only in BullMQ', async (t) => {
    const flows = new Bull.FlowProducer(options());
    t.after(() => flows.close());
    const node = (n: number) => ({ name: 'work', queueName: bull.name, data: { n } });
    const start = () => Promise.all([flows.add({ ...node(0), children: [1, 2].map(node) }), flow.enqueue()]);
    const [{ job }, ref] = await start();
    await drain();
    assert.deepEqual([ran.bull, Object.values(await job.getChildrenValues()).sort()], [[1, 2, 0], await ref.result()]);
    const [theirs, ours] = await start();
    handle = down;
    await drain(down);
    assert.equal(await theirs.job.getState(), 'waiting-children');
    await assert.rejects(ours.result(), /down/);
  });

  test('only BullMQ starts the jobs of a limiter at once', async () => {
    await app.client.queue(queue.name).configure({ maxPerSecond: 2 / 3600 });
    for (const n of [1, 2, 3]) await addToBoth(n, {}, {});
    const limiter = { max: 2, duration: hourMs };
    const theirs = new Bull.Worker(bull.name, async ({ data }) => ran.bull.push(data.n), { ...options(), limiter });
    const ours = new Worker(app);
    await ours.start();
    try {
      await until(() => ran.bull.length > 1 && ran.lane.length > 0, 'both are limited');
    } finally {
      await Promise.all([theirs.close(), ours.stop()]);
    }
    assert.deepEqual([ran.bull.length, ran.lane.length], [2, 1]);
  });

  test('the failed event and a hook see each failure, and only LaneMQ keeps the stack in the error', async (t) => {
    const seen = { event: 0, strategy: 0, hook: 0, onFailure: 0 };
    const task = app.queue('failures').task({ name: 'fail', retries: 2 }, down);
    task.onFailure(() => seen.onFailure++);
    t.after(app.hook((_, next) => next().catch(() => void seen.hook++)));
    const job = await bull.add('work', {}, { attempts: 3, backoff: { type: 'custom' } });
    const worker = new Bull.Worker(bull.name, down, {
      ...options(),
      settings: { backoffStrategy: () => ++seen.strategy },
    });
    worker.on('failed', () => seen.event++);
    await until(() => job.isFailed(), 'it has failed').finally(() => worker.close());
    const ref = await task.enqueue();
    await broker.drain();
    assert.deepEqual(seen, { event: 3, strategy: 2, hook: 3, onFailure: 1 });
    assert.equal((await bull.getJob(String(job.id)))?.failedReason, 'down');
    assert.match(String((await ref.status()).error), /down\n +at /);
  });

  test('only LaneMQ removes a running job', async () => {
    const [job, ref] = await addToBoth(1, {}, {});
    handle = ({ signal }) => ref.cancel().then(() => until(() => signal.aborted, 'it is interrupted'));
    await drain(() => assert.rejects(job.remove(), /locked/));
    assert.equal(await job.getState(), 'completed');
    await assert.rejects(ref.result(), /cancelled/);
  });

  test('three attempts are two retries', async () => {
    await Promise.all([bull.add('work', { n: 1 }, { attempts: 3 }), work.enqueue({ n: 1 }, { retries: 2 })]);
    const failures: number[] = [];
    const fail = (count: number): never => {
      failures.push(count);
      throw new Error('down');
    };
    handle = (job) => fail(job.failures);
    await drain((job) => fail(job.attemptsMade));
    assert.deepEqual(failures, [0, 1, 2, 0, 1, 2]);
  });

  test('a stalled job runs again without retries, unless BullMQ has a maxStalledCount of 0', async (t) => {
    const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    const stalls = { lockDuration: 100, stalledInterval: 100, maxStalledCount: 0 };
    const theirs = new Bull.Worker(bull.name, async () => ran.bull.push(block(200)), { ...options(), ...stalls });
    t.after(() => theirs.close());
    theirs.on('error', () => {}); // It reports the lost lock.
    const job = await bull.add('work', {});
    await until(() => job.isFailed(), 'BullMQ has failed the job');
    assert.equal(ran.bull.length, 1);

    const other = new App({ url: broker.url, bearerToken: broker.token, logger: null });
    const stall = other.queue('stalls', { lease: '1s' }).task({ name: 'stall', retries: 0 }, (_, { attempt }) => {
      if (attempt === 1) freeze(1500);
      return attempt;
    });
    const ours = new Worker(other);
    t.after(() => ours.stop().then(() => other.close()));
    await ours.start();
    assert.ok((await (await stall.enqueue({})).result()) > 1);
  });

  test('only LaneMQ retries by default', async () => {
    await Promise.all([bull.add('work', { n: 1 }), work.enqueue({ n: 1 })]);
    const fail = () => Promise.reject(new Error('down'));
    handle = fail;
    await drain(fail);
    assert.deepEqual([ran.bull.length, ran.lane.length], [1, 21]);
  });

  test('an unrecoverable job runs again only when it is retried', async () => {
    const jobs = await Promise.all([bull.add('work', { n: 1 }, { attempts: 3 }), work.enqueue({ n: 1 })]);
    handle = () => Promise.reject(new DeadLetter('invalid'));
    await drain(() => Promise.reject(new Bull.UnrecoverableError('invalid')));
    assertBothRan(1);
    for (const job of jobs) await job.retry();
    handle = () => {};
    await drain();
    assertBothRan(1, 1);
  });

  test('a job that postpones itself uses no retry', async () => {
    await Promise.all([bull.add('work', { n: 1 }), work.enqueue({ n: 1 }, { retries: 0 })]);
    handle = ({ attempt }) => attempt === 1 && Promise.reject(new RetryLater(1));
    await drain(async (job, token) => {
      await job.moveToDelayed(Date.now() + hourMs, token);
      throw new Bull.DelayedError();
    });
    await drainDelayed();
    assertBothRan(1, 1);
  });

  test('priorities run in opposite orders', async () => {
    for (const n of [1, 0, 2]) {
      const priority = n === 0 ? {} : { priority: n };
      await Promise.all([bull.add('work', { n }, priority), work.enqueue({ n }, priority)]);
    }
    await drain();
    assert.deepEqual(ran, { bull: [0, 1, 2], lane: [2, 1, 0] });
  });

  test('only BullMQ runs an interval at once', async () => {
    await bull.upsertJobScheduler('a', { every: hourMs }, { data: { n: 1 } });
    await work.schedule('a', { n: 1 }, { every: hourMs });
    await drain();
    assert.deepEqual(ran, { bull: [1], lane: [] });
  });

  test('only BullMQ turns a Date into a string', async () => {
    const n = new Date(0);
    await bull.add('work', { n });
    await assert.rejects(work.enqueue({ n }), /a Date/);
    await drain();
    assert.deepEqual(ran, { bull: [n.toJSON()], lane: [] });
  });

  test('a delayed job is forwarded once, despite an outage and a redelivery', async (t) => {
    const job = await bull.add('work', { n: 1 }, { delay: hourMs });
    const outage = t.mock.method(work, 'enqueue', () => Promise.reject(new Error('down')));
    await drainDelayed(forward);
    assert.deepEqual([await job.getState(), ran.lane], ['delayed', []]);
    outage.mock.restore();
    await drainDelayed(forward);
    await job.retry('completed');
    await drain(forward);
    assert.deepEqual(ran.lane, [1]);
  });
});
