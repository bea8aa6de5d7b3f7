/** Which branch a job takes, and when it waits. Python's `test_generated_steps.py` checks that no run changes a branch. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, type Job, type JobRef, RetryLater } from 'lanemq/tasks';
import { startTestBroker, type TestBroker } from 'lanemq/tasks/testing';
import * as v from 'valibot';

const app = new App({ logger: null });
const day = { timeout: '1d' };
let broker: TestBroker;

before(async () => {
  broker = await startTestBroker(app);
});
after(() => broker.stop());

async function enqueue(...handlers: ((job: Job) => unknown)[]): Promise<JobRef[]> {
  app.queues.clear();
  await broker.reset();
  const task = app.queue('docs').task({ name: 'job', retries: 2 }, ({ n }, job) => handlers[n as number](job));
  return await app.enqueueMany(handlers.map((_, n) => task.prepare({ n })));
}

async function results(refs: JobRef[], options = {}): Promise<unknown[]> {
  assert.deepEqual((await broker.drain({ concurrency: 10, ...options })).errors, []);
  return await Promise.all(refs.map((ref) => ref.result({ timeout: 0 })));
}

async function redrive(): Promise<void> {
  for (const { partitionId, transactionId } of (await app.client.admin.listDeadLetters({ queue: 'docs' })).messages)
    await app.client.admin.retryMessage(partitionId, transactionId);
}

test('the wait that ended first wins, however late the worker is', async () => {
  const refs = await enqueue((job) =>
    Promise.race([job.waitFor('c', day), job.waitFor('a', day).then(() => job.waitFor('b', day))]),
  );
  await broker.drain();
  for (const name of 'abc') await sleep(2).then(() => refs[0].send(name, name));
  assert.deepEqual(await results(refs), ['b']);
});

test('a race that is awaited late has the same winner in every run', async () => {
  const wrappers: ((step: Promise<string>) => Promise<string>)[] = [
    (step) => step,
    (step) => step.then((name) => name),
    (step) => [step, step.catch(() => {})][0] as Promise<string>,
  ];
  const bought: string[] = [];
  const refs = await enqueue(
    ...wrappers.map((wrap) => async (job: Job) => {
      const events = new EventEmitter();
      const a = wrap(job.step('a', () => once(events, 'decided').then(() => 'a')));
      const b = wrap(job.step('b', () => 'b'));
      await sleep(200);
      const winner = await Promise.race([a, b]);
      events.emit('decided');
      await a;
      await job.step(`buy-${winner}`, () => bought.push(winner));
      await job.sleep('nap', '1d');
      return winner;
    }),
  );
  assert.deepEqual([await results(refs, { skipSleeps: true }), bought], Array(2).fill(['b', 'b', 'b']));
});

test('a winner that works outside steps first stays the winner, and a stored duration is not read again', async () => {
  let runs = 0;
  const refs = await enqueue(async (job) => {
    const first = sleep(50).then(() => job.step('a', () => 'a'));
    const winner = await Promise.race([first, job.step('b', () => first.then(() => 'b'))]);
    await job.sleep('nap', runs++ === 0 ? '1d' : Number.NaN);
    return winner;
  });
  assert.deepEqual(await results(refs, { skipSleeps: true }), ['a']);
});

test('a blocked event loop does not change the winner in a later run', async (t) => {
  const now = performance.now.bind(performance);
  let blockedMs = 0;
  t.mock.method(performance, 'now', () => now() + blockedMs);
  const refs = await enqueue(async (job) => {
    // Reads the log, so that the race starts without a request.
    await job.step('load', () => {});
    const first = sleep(20).then(async () => {
      blockedMs += 3000;
      await sleep(20);
      return await job.step('a', () => 'a');
    });
    const winner = await Promise.race([first, job.step('b', () => first.then(() => 'b'))]);
    await job.sleep('nap', '1d');
    return winner;
  });
  assert.deepEqual(await results(refs, { skipSleeps: true }), ['a']);
});

test('a wait that nothing awaits, that has lost or that is withdrawn does not suspend the job', async () => {
  const starts = [
    (job: Job) => void job.waitFor('go', day).catch(() => {}),
    (job: Job) => Promise.race([job.sleep('nap', '1d').then(() => 1), job.step('a', () => 2)]),
    async (job: Job) => {
      const loser = new AbortController();
      await Promise.race([(async () => await job.sleep('nap', '1d', { signal: loser.signal }))(), job.sleep('a', 0)]);
      loser.abort();
    },
  ];
  const slowly = (start) => (job: Job) => Promise.resolve(start(job)).then(() => sleep(200, 1));
  assert.deepEqual(await results(await enqueue(...starts.map(slowly))), [1, 1, 1]);
});

test('a wait suspends the job however it is awaited', async () => {
  const refs = await enqueue(
    (job) => new Promise((resolve) => void job.waitFor('go', day).then((value) => resolve(value))),
    (job) => job.waitFor('go', day).finally(() => {}),
    async (job) => {
      const go = job.waitFor('go', day);
      await Promise.race([go, job.step('a', () => {})]);
      await sleep(50);
      return await go;
    },
  );
  assert.equal((await broker.drain({ concurrency: 3 })).completed, 0);
  for (const ref of refs) await ref.send('go', 1);
  assert.deepEqual(await results(refs), [1, 1, 1]);
});

test('the status names the waits that the job awaits', async () => {
  const until = '2100-01-01T00:00:00.000Z';
  const [ref] = await enqueue((job) => {
    void job.waitFor('ignored', day);
    return job.sleep('nap', new Date(until));
  });
  await broker.drain();
  assert.equal(JSON.stringify((await ref.status()).waitsFor), JSON.stringify([{ kind: 'sleep', name: 'nap', until }]));
});

test('a caught error comes back with its class and fields, and without its request', async () => {
  class Declined extends RangeError {
    response = { status: 402, config: { token: 'secret' } };
    isFinal() {
      return this.response.status < 500;
    }
  }
  let charges = 0;
  const refs = await enqueue(async (job) => {
    const error = await job.step('charge', () => charges++ || Promise.reject(new Declined('no'))).catch((each) => each);
    await job.sleep('nap', '1d');
    return [error instanceof TypeError, error instanceof Declined && error.isFinal(), error.message, error.response];
  });
  assert.deepEqual(await results(refs, { skipSleeps: true }), [[false, true, 'no', { status: 402 }]]);
});

test('a malformed event is repaired by another event, or by another schema', async () => {
  let schema: v.GenericSchema = v.number();
  const handler = async (job: Job) => [await job.waitFor('go', { ...day, schema }), await job.sleep('nap', '1d')][0];
  const refs = await enqueue(handler, handler);
  for (const value of ['one', 'two']) {
    for (const ref of refs) assert.equal(await ref.send('go', value), true);
    await redrive();
    assert.equal((await broker.drain()).dead, 2);
  }
  assert.deepEqual([await refs[0].send('go', 3), await refs[0].send('go', 4)], [true, false]);
  schema = v.unknown();
  await redrive();
  await broker.drain();
  assert.equal(await refs[1].send('go', 5), false);
  assert.deepEqual(await results(refs, { skipSleeps: true }), [3, 'two']);
});

test('a wait inside a step fails the job although it is caught, and the step is not stored', async () => {
  let isFixed = false;
  const agent = (job: Job) => isFixed || job.waitFor('approval', day).catch(() => false);
  const refs = await enqueue((job) => job.step('agent', () => agent(job)).catch(() => false));
  assert.match((await broker.drain()).errors.join(), /approval cannot wait inside the step agent/);
  isFixed = true;
  await redrive();
  assert.deepEqual(await results(refs), [true]);
});

test('what a listener or another branch writes during a step appears once after a wait', async (t) => {
  const shared = new EventEmitter();
  const ticking = (emitter: EventEmitter) => {
    const timer = setInterval(() => emitter.emit('token', 'token'), 5);
    t.after(() => clearInterval(timer));
    return emitter;
  };
  ticking(shared);
  const listen = (job: Job, emitter) => job.step('a', () => once(emitter.once('token', job.write), 'token'));
  const starts = [
    (job: Job) => listen(job, shared),
    (job: Job) => listen(job, ticking(new EventEmitter())),
    (job: Job) => {
      const branch = sleep(1).then(() => job.write('token'));
      return Promise.all([branch, job.step('a', () => branch)]);
    },
  ];
  const handlerOf = (start) => async (job: Job) => {
    await start(job);
    job.write('end');
    await job.sleep('nap', '1d');
  };
  const refs = await enqueue(...starts.map(handlerOf));
  await results(refs, { skipSleeps: true });
  for (const ref of refs) assert.deepEqual(Object((await ref.output().next()).value).chunks, ['token', 'end']);
});

test('ten times the waits read at most fifteen times the bytes', async (t) => {
  const bytesOf = async (waits: number): Promise<number> => {
    const refs = await enqueue(async (job) => {
      const turns = await job.step('turns', () => []);
      for (let n = 0; n < waits; n += 1) {
        await job.step(`send-${n}`, () => app.job(job.id).send(`turn-${n}`, 'x'.repeat(500)));
        turns.push(await job.waitFor(`turn-${n}`, day));
      }
      return turns.length;
    });
    const reads = t.mock.method(app.jobClient.jobs, 'readLog');
    assert.deepEqual(await results(refs, { timeout: '5m' }), [waits]);
    assert.ok(reads.mock.callCount() >= waits);
    return JSON.stringify(await Promise.all(reads.mock.calls.map(({ result }) => result))).length;
  };
  const [few, many] = [await bytesOf(6), await bytesOf(60)];
  assert.ok(many <= 15 * few, `${few} and ${many} bytes`);
});

test('the copy of an error keeps dates, headers and the class of its cause, but no credentials', async () => {
  const kept = { requested: 5n, requestId: 'r', at: new Date(0) };
  const fields = { kept, headers: new Headers({ 'Retry-After': '7', 'X-Api-Key': 's' }), client: { password: 's' } };
  const thrown = Object.assign(new Error('no', { cause: new RangeError('far') }), fields);
  let copy = thrown;
  const refs = await enqueue(async (job) => {
    copy = await job.step('a', () => Promise.reject(thrown)).catch((error) => error);
    await job.sleep('nap', '1d');
  });
  await results(refs, { skipSleeps: true });
  assert.deepEqual([copy.kept, JSON.stringify(copy.client), copy.cause instanceof RangeError], [kept, '{}', true]);
  assert.deepEqual([...copy.headers], [['retry-after', '7']]);
});

test('a job polls behind a caught error without filling its log, and repeats a throttled step', async () => {
  let tries = 0;
  const lengths = new Set<number>();
  const refs = await enqueue(async (job) => {
    await job.step('optional', () => Promise.reject(new Error(`try ${++tries}`))).catch(() => {});
    await job.step('fallback', () => {});
    const attempt = await job
      .step('throttled', () => (job.attempt > 3 ? job.attempt : Promise.reject(new Error('429'))))
      .catch(() => Promise.reject(new RetryLater(0)));
    const { queue, partition, id } = job.message;
    if (job.attempt > 4) lengths.add((await app.client.jobs.readLog({ queue, partition, id })).length);
    if (job.attempt < 15) throw new RetryLater(0);
    return attempt;
  });
  assert.deepEqual([await results(refs), tries, lengths.size], [[4], 1, 1]);
});

test("the result of a job's own ack is converted like a returned one", async () => {
  class Order {
    id = 7;
    get total() {
      return 5;
    }
  }
  const result = new Order();
  const refs = await enqueue(
    () => result,
    (job) => app.client.ack(job.message, 'completed', { result }),
    (job) => app.client.transaction().ack(job.message, 'completed', { result }).commit(),
  );
  for (const order of (await results(refs)) as Order[]) {
    assert.equal(order.id, 7);
    assert.throws(() => order.total, /total/);
  }
});

test("the output validator checks the result of a job's own ack", async () => {
  await enqueue();
  const output = v.pipeAsync(
    v.number(),
    v.checkAsync((n) => sleep(5, n > 0)),
  );
  const task = app.queue('docs').task({ name: 'own', output }, async ({ result, isAlone }, { message }) => {
    if (isAlone) await app.client.ack(message, 'completed', { result });
    else await app.client.transaction().ack(message, 'completed', { result }).commit();
    return 1;
  });
  for (const isAlone of [true, false]) {
    const [good, bad] = await app.enqueueMany([7, -7].map((result) => task.prepare({ result, isAlone })));
    await broker.drain();
    assert.equal(await good.result(), 7);
    await assert.rejects(app.job(bad.id).result(), /invalid result/);
  }
});

test('a parent that has lost its lease enqueues no child', async (t) => {
  const refs = await enqueue((job) => {
    const { jobs } = app.client;
    const readLog = jobs.readLog.bind(jobs);
    // As after a freeze that no timer has noticed yet.
    const freeze = async (...args) => {
      Object.defineProperty(job, 'leaseLeftMs', { value: 0 });
      const { leaseId, partitionId, transactionId } = job.message;
      const body = { leaseId, partitionId, transactionId, status: 'dlq' };
      await jobs.request({ method: 'POST', path: '/api/v1/ack', body });
      return await readLog(...args);
    };
    t.mock.method(jobs, 'readLog', freeze, { times: 1 });
    return job.gather('all', [child.prepare()]);
  });
  const child = app.queue('docs').task({ name: 'child' }, () => {});
  await broker.drain();
  assert.deepEqual(
    (await app.queue('docs').jobs().page()).jobs.map(({ id }) => id),
    [refs[0].id],
  );
});

test('a catch reads the same from the copy of an error', async () => {
  class Declined extends Error {
    readonly #isFinal = true;
    response = new Response(null, { status: 402, headers: { 'retry-after': '7' } });
    data = {
      body: { error: { details: [{ violations: [{ id: 'quota' }] }] } },
      ids: Array.from({ length: 150 }, (_, id) => id),
      byId: new Map([[1, 'a']]),
      stderr: Buffer.from('fatal'),
    };
    get isFinal() {
      return this.#isFinal;
    }
  }
  const seen: unknown[] = [];
  const refs = await enqueue(async (job) => {
    const thrown = new Declined(`${'x'.repeat(100_000)} fatal`);
    const error = await job.step('a', () => Promise.reject(thrown)).catch((each) => each);
    const { isFinal, data, response, message } = error;
    seen.push([error.constructor.name, isFinal, data, response.ok, [...response.headers], message.endsWith('fatal')]);
    await job.sleep('nap', '1d');
  });
  await results(refs, { skipSleeps: true });
  assert.deepEqual(seen, [seen[0], seen[0]]);
});

test('a job that throws the first of many errors is told how to repeat them all', async () => {
  let isUp = false;
  await enqueue(async (job) => {
    const errors: unknown[] = [];
    for (const item of 'abcdefgh')
      await job
        .step(item, () => isUp || Promise.reject(new Error(item)))
        .catch((error) => errors.push(error) && job.step(`undo-${item}`, () => {}));
    if (errors.length > 0) throw isUp ? new AggregateError(errors) : errors[0];
  });
  assert.match((await broker.drain()).errors[0], /throw new AggregateError/);
  isUp = true;
  await redrive();
  assert.equal((await broker.drain()).completed, 1);
});

test('the copy of a cause keeps what the AI SDK and Zod recognize their errors by', async () => {
  const mark = Symbol.for('vercel.ai.error');
  const internals = { traits: new Set(['ZodError']) };
  const cause = Object.defineProperties(new Error(), { [mark]: { value: true }, _zod: { value: internals } });
  const refs = await enqueue(async (job) => {
    const error = await job.step('a', () => Promise.reject(new Error('no', { cause }))).catch((each) => each);
    await job.sleep('nap', '1d');
    return [error.cause[mark], error.cause._zod.traits.has('ZodError')];
  });
  assert.deepEqual(await results(refs, { skipSleeps: true }), [[true, true]]);
});
