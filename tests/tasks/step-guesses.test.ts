/** Where the worker has to guess what a task means, a wrong guess costs only time. `test_step_guesses.py` is its twin. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { App, type Job, type JobRef } from 'lanemq/tasks';
import { startTestBroker, type TestBroker } from 'lanemq/tasks/testing';
import { Worker } from 'lanemq/tasks/worker';

type Handler = (job: Job) => unknown;

const logged: string[] = [];
const app = new App({ logger: { ...console, info() {}, error() {}, warn: (text) => logged.push(text) } });
let broker: TestBroker;

before(async () => {
  broker = await startTestBroker(app);
});
after(() => broker.stop());

function declare(handlers: Handler[], options = {}) {
  app.queues.clear();
  return app.queue('docs').task({ name: 'job', retries: 1, ...options }, ({ n }, job) => handlers[n as number](job));
}

async function enqueue(handlers: Handler[], options = {}): Promise<JobRef[]> {
  await broker.reset();
  const task = declare(handlers, options);
  return await app.enqueueMany(handlers.map((_, n) => task.prepare({ n })));
}

/** Steps through one wrapper, of which those that match fail once. `attempt` returns the error, or null. */
function flaky(failing: RegExp) {
  const [ran, repeated] = [new Set<string>(), [] as string[]];
  const work = (name: string): void => {
    if (ran.has(name)) repeated.push(name);
    else if (ran.add(name) && failing.test(name)) throw new Error('503');
  };
  return { repeated, attempt: (job: Job, name: string) => job.step(name, () => work(name)).catch((error) => error) };
}

const loops: [names: string, failing: RegExp, repeated: string][] = [
  ['mail-1 mail-2 mail-3 mail-4 mail-5', /1/, 'mail-1'],
  ['mail-1 mail-2 mail-3 mail-4 mail-5', /2|4/, 'mail-2 mail-4'],
  ['ann@a.org bob@b.org cy@b.org', /bob/, 'bob@b.org'],
  ['primary fallback', /./, 'primary fallback'],
  ['pay-card pay-bank pay-invoice', /card|bank/, ''],
  ['send-1-ses send-2-ses send-2-smtp send-3-ses', /2-ses/, ''],
  ['reserve charge refund notify', /charge/, ''],
  ['7:reserve 7:charge 7:refund', /charge/, ''],
  ['1-reserve 2-charge 3-refund', /charge/, ''],
  ['order-reserve order-charge order-refund', /charge/, ''],
  ['hold_a@b.org charge_a@b.org refund_a@b.org', /charge/, ''],
  ['pay-1-try-1 pay-2-try-1 pay-2-try-2', /2-try-1/, ''],
];
for (const [names, failing, expected] of loops) {
  test(`after a loop over ${names}, a retry repeats ${expected || 'nothing'}`, async () => {
    const { attempt, repeated } = flaky(failing);
    await enqueue([
      async (job) => {
        let failed = 0;
        for (const name of names.split(' ')) if (await attempt(job, name)) failed += 1;
        if (failed > 0) throw new Error(`${failed} mails were not sent`);
      },
    ]);
    assert.deepEqual([(await broker.drain()).completed, repeated.join(' ')], [expected ? 1 : 0, expected]);
  });
}

for (const [cleanup, count] of Object.entries({ cleanup: 30, 'fallback-7': 29 })) {
  test(`one error of thirty parallel steps, thrown after ${cleanup}, repeats ${count}`, async () => {
    const { attempt, repeated } = flaky(/part/);
    await enqueue([
      async (job) => {
        const [error] = await Promise.all(Array.from({ length: 30 }, (_, n) => attempt(job, `part-${n}`)));
        await attempt(job, cleanup);
        if (error) throw error;
      },
    ]);
    assert.deepEqual([(await broker.drain()).completed, repeated.length], [1, count]);
  });
}

for (const way of ['option', 'variable']) {
  test(`a branch is kept until the ${way} that its error names says to repeat`, async (t) => {
    const { attempt, repeated } = flaky(/charge/);
    const handler = async (job: Job) => {
      await attempt(job, '7:reserve');
      if (!(await attempt(job, '7:charge'))) return await job.sleep('nap', '1d');
      await attempt(job, '7:refund');
      throw new Error('unrelated');
    };
    const [ref] = await enqueue([handler]);
    assert.match((await broker.drain()).errors[0], /caughtErrors: 'repeat'.*LANEMQ_CAUGHT_ERRORS=repeat/);
    t.after(() => delete process.env.LANEMQ_CAUGHT_ERRORS);
    if (way === 'variable') process.env.LANEMQ_CAUGHT_ERRORS = 'repeat';
    declare([handler], way === 'option' ? { caughtErrors: 'repeat' } : {});
    await ref.retry();
    await broker.drain();
    declare([handler], { caughtErrors: 'keep' });
    assert.deepEqual([(await broker.drain({ skipSleeps: true })).completed, repeated], [1, ['7:charge']]);
    assert.throws(() => declare([], { caughtErrors: 'again' }), /'keep' or 'repeat'/);
  });
}

test('the copy of an error acts as the original, or fails the job if that takes another branch', async () => {
  class APIError extends Error {
    config = { url: 'https://user:secret@a.test/b?key=secret', data: 'secret' };
    // Axios has such a getter in its errors.
    headers = Object.defineProperty({}, 'toJSON', { get: () => () => ({}) });
    response = new Response();
    options = { key: 'secret' };
    toJSON() {
      return { options: this.options, url: this.config.url };
    }
    isRetryable() {
      return false;
    }
    delay() {
      return 0;
    }
  }
  const subclass = () =>
    class Busy extends APIError {
      override isRetryable() {
        return true;
      }
      override delay() {
        return 7;
      }
    };
  const [Ours, Theirs] = [subclass(), subclass()];
  const cases: [(error, job: Job) => unknown, RegExp][] = [
    [(error) => error instanceof APIError && error.isRetryable(), /^true$/],
    [(error) => error instanceof APIError && error instanceof Ours && error.delay(), /^7$/],
    [(error) => JSON.stringify(error.config), /^{"url":"https:..a.test.b"}$/],
    [(error, job) => job.step(`log-${job.attempt}`, () => error.config).then(() => 'stored'), /^stored$/],
    [(error) => error instanceof APIError && error.delay(), /error of call lacks delay\(\)/],
    [(error) => JSON.stringify(error, Object.getOwnPropertyNames(error)), /"stack"/],
    [(error) => error instanceof APIError && JSON.stringify(error), /^{"url"/],
    [(error) => error instanceof Ours && error.options, /lacks options/],
    [(error) => JSON.stringify([error.headers, error.response.url]), /^.{},"".$/],
    [(error) => error.config.data, /lacks data/],
    [(error) => String(error instanceof Theirs), /two classes named Busy/],
  ];
  const refs = await enqueue(
    cases.map(([read]) => async (job) => {
      const call = job.step('call', () => Promise.reject(new Ours()));
      const seen = await call.catch((error) => read(error, job)).catch(() => 'another branch');
      if (!seen) return 'another branch';
      await job.sleep('nap', '1d');
      return seen;
    }),
  );
  await broker.drain({ skipSleeps: true });
  for (const [n, ref] of refs.entries())
    assert.match(await ref.result({ timeout: 0 }).then(String, String), cases[n][1]);
});

test('a field that the copy lacks may be logged, but not lead to another branch', async () => {
  const config = { url: '/', data: 'a', headers: { id: 'b' }, agent: () => 'c' };
  const failure = Object.assign(new Error('503'), { config, text: () => 'd' });
  const failOnce = (job: Job) => assert.ok(job.attempt > 1);
  const log = (e) => String([e.config?.data, e.config?.headers.id, e.config?.agent(), e.text?.().length]);
  const ran: string[] = [];
  const cases: [(error, job: Job) => Promise<unknown>, RegExp][] = [
    [(_, job) => job.sleep('nap', '1d').then(() => job.step('new', () => {})), /^,,,$/],
    [(_, job) => job.step('outer', () => job.step('inner', () => {}).then(() => failOnce(job))), /^,,,$/],
    [
      (_, job) =>
        Promise.all([
          job.step('a', () => sleep(300).then(() => failOnce(job))),
          sleep(50).then(() => job.step('b', () => {})),
        ]),
      /^,,,$/,
    ],
    [
      (e, job) => (e.config.data ? job.sleep('nap', '1d') : job.step('new', () => ran.push('new')).catch(() => {})),
      /lacks.*reached nap/,
    ],
    [(e, job) => (e.config.data ? job.sleep('nap', '1d') : Promise.reject(e)), /lacks.*reached nap/],
  ];
  const refs = await enqueue(
    cases.map(([next]) => async (job) => {
      const error = await job.step('call', () => Promise.reject(failure)).catch((error) => error);
      const line = log(error);
      await job.step('fallback', () => {});
      await next(error, job);
      return line;
    }),
  );
  const { warnings } = await broker.drain({ skipSleeps: true });
  for (const [n, ref] of refs.entries())
    assert.match(await ref.result({ timeout: 0 }).then(String, String), cases[n][1]);
  assert.deepEqual([ran, warnings], [[], Array(3).fill('the stored copy of the error of call lacks data')]);
});

test('a log line that guards only against a missing request costs one retry', async () => {
  const failure = Object.assign(new Error('503'), { config: { url: '/', data: '{}' } });
  const reads = [(e) => e.config?.data.length, (e) => e.config && JSON.parse(e.config.data)];
  await enqueue(
    reads.map((read) => async (job) => {
      await job.step('call', () => Promise.reject(failure)).catch(read);
      await job.step('fallback', () => {});
      for (const name of ['a', 'b']) await job.sleep(name, '1d');
    }),
  );
  const { completed, retried } = await broker.drain({ skipSleeps: true });
  assert.deepEqual([completed, retried], [2, 2]);
});

const wrappers: ((wait: Promise<unknown>) => Promise<unknown>)[] = [
  (wait) => wait.finally(() => {}),
  (wait) => Array.from({ length: 20 }).reduce<Promise<unknown>>(async (inner) => await inner, wait),
  (wait) => [wait, wait.finally(() => {})][0],
  (wait) => new Promise((resolve) => void wait.then((value) => resolve(value))),
];

test('no loser of a race holds a job, however it is wrapped and however slow the rest is', async (t) => {
  const losers = [
    ...wrappers.map((wrap) => (job: Job) => wrap(job.sleep('loser', '30d'))),
    (job: Job) => job.step('slow', () => sleep(100)).then(() => job.sleep('loser', '30d')),
  ];
  const refs = await enqueue(
    losers.map((loser) => async (job) => {
      await Promise.race([loser(job), job.step('winner', () => {})]);
      return await sleep(3000, 'done');
    }),
  );
  const worker = new Worker(app, { grace: 0 });
  t.after(() => worker.stop());
  await worker.start();
  for (const ref of refs) assert.equal(await ref.result({ timeout: '2m' }), 'done');
});

test('a wait that has lost to a plain promise does not hold the job', async () => {
  const handlers = [(wait: Promise<unknown>) => wait, ...wrappers].map(
    (wrap) => (job: Job) => Promise.race([wrap(job.sleep('loser', '30d')), Promise.resolve()]).then(() => sleep(200)),
  );
  await enqueue(handlers);
  assert.equal((await broker.drain()).completed, handlers.length);
});

test('a wait beside a step suspends the job until its end, and a doubtful one briefly, before the timeout', async () => {
  const handlers = wrappers.map(
    (wrap) => (job: Job) => Promise.all([wrap(job.sleep('nap', '30d')), job.step('a', () => {})]),
  );
  const refs = await enqueue(handlers, { timeout: '2s', retries: 20 });
  assert.equal((await broker.drain({ concurrency: 4 })).dead, 0);
  const isLong = async ({ address: { queue, partition, key } }: JobRef) => {
    const { nextDeliveryAt } = await app.client.queue(queue).partition(partition).status(key, { wait: false });
    assert.ok(Date.parse(nextDeliveryAt) > Date.now() + 600_000, 'a doubtful job must not keep drain busy');
    return Date.parse(nextDeliveryAt) > Date.now() + 86_400_000;
  };
  assert.deepEqual(await Promise.all(refs.map(isLong)), [true, true, false, false]);
});

test('a wait that nothing has touched is named in drain, in the log of the worker and in that of the job', async () => {
  const [ref] = await enqueue([
    (job) => (job.waitFor('approval', { timeout: '1d' }) ? 'approved' : 'declined'),
    (job) => void job.sleep('nap', '1d').catch(() => {}),
  ]);
  const { completed, warnings } = await broker.drain();
  assert.deepEqual([completed, warnings], [2, ['approval was never awaited, so the job did not wait for it']]);
  assert.match(logged.join(), /approval was never awaited/);
  const { queue, partition, key: id } = ref.address;
  assert.equal((await app.client.jobs.readLog({ queue, partition, id })).entries.at(-1).name, 'unused:approval');
});

test('a step that throws and was not awaited fails only its run', async () => {
  // The test runner listens for unhandled rejections, which a worker does not.
  const program = `
    import { App } from 'lanemq/tasks';
    import { startTestBroker } from 'lanemq/tasks/testing';
    const app = new App({ logger: null });
    const broker = await startTestBroker(app);
    const ways = [(step) => step, (step) => step.then(() => {}), (step) => step.finally(() => {})];
    const task = app.queue('q').task({ name: 'job' }, ({ n }, job) => {
      ways[n](job.step('a', () => job.attempt > 1 || Promise.reject(new Error('503'))));
    });
    for (const n of ways.keys()) await task.enqueue({ n });
    const { completed, retried } = await broker.drain();
    console.log(JSON.stringify([completed, retried, process.listenerCount('unhandledRejection')]));
    await broker.stop();`;
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  assert.deepEqual(JSON.parse(stdout), [3, 3, 0]);
});
