/** Where the worker has to guess what a task means, a wrong guess costs only time. `test_step_guesses.py` is its twin. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { inherits, inspect, promisify } from 'node:util';
import { App, type Job, type JobRef, RetryLater } from 'lanemq/tasks';
import { startTestBroker, type TestBroker } from 'lanemq/tasks/testing';
import { Worker } from 'lanemq/tasks/worker';
import { restoredError } from '../../../packages/tasks/dist/steps/restored-error.js';

type Handler = (job: Job) => unknown;

const app = new App({ logger: null });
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

const reports: Record<string, [report: (errors: unknown[]) => Error, repeated: string, kept?: string]> = {
  'an aggregate': [(errors) => new AggregateError(errors), 'mail-2 mail-4'],
  'a cause': [([cause]) => new Error('not sent', { cause }), 'mail-2', 'mail-4'],
  'a count': [({ length }) => new Error(`${length} mails were not sent`), '', 'mail-2, mail-4'],
  'their names': [() => new Error('mail-2 and mail-4 bounced'), '', 'mail-2, mail-4'],
};
for (const [way, [report, expected, kept]] of Object.entries(reports)) {
  test(`after a loop that reports its errors by ${way}, a redrive repeats ${expected || 'nothing'}`, async () => {
    const { attempt, repeated } = flaky(/2|4/);
    const handler: Handler = async (job) => {
      const errors: unknown[] = [];
      for (const n of [1, 2, 3, 4, 5]) errors.push(await attempt(job, `mail-${n}`));
      if (errors.some(Boolean)) throw report(errors.filter(Boolean));
    };
    const [ref] = await enqueue([handler], { retries: 0 });
    const { errors } = await broker.drain();
    assert.equal(/keeps the caught error of (.*), because.*AggregateError/.exec(errors[0])?.[1], kept);
    await ref.retry();
    assert.deepEqual([(await broker.drain()).completed, repeated.join(' ')], [kept ? 0 : 1, expected]);
  });
}

test('a retry repeats a step whose fallback has failed too', async () => {
  const { attempt, repeated } = flaky(/./);
  await enqueue([async (job) => assert.ok(!((await attempt(job, 'primary')) && (await attempt(job, 'fallback'))))]);
  assert.deepEqual([(await broker.drain()).completed, repeated], [1, ['primary']]);
});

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

class APIError extends Error {
  config = {
    url: 'https://user:secret@a.test/b?key=secret',
    data: '{"card":{"pin":"secret"}}',
    headers: { id: 'Bearer secret' },
    params: { since: new Date() },
    agent: () => 'secret',
  };
  options = { key: 'secret' };
  request = { id: 4, pass: 'secret' };
  text = 'x'.repeat(20_000);
  limits = [Number.NaN, Number.POSITIVE_INFINITY];
  url = new URL('https://user:secret@a.test/b');
  isRetryable() {
    return false;
  }
  delay() {
    return 0;
  }
}
const subclass = () =>
  class Busy extends APIError {
    readonly #reason = 'funds';
    override isRetryable() {
      return true;
    }
    override delay() {
      return 7;
    }
    reason() {
      return this.#reason;
    }
  };
const [Ours, Theirs] = [subclass(), subclass()];
const caught = (job: Job) => job.step('call', () => Promise.reject(new Ours())).catch((error) => error);

test('a catch reads the same in every run', async () => {
  const Namesake = class Busy extends Error {};
  const readings: [read: (error) => unknown, expected: unknown][] = [
    [(e) => e instanceof Ours && e.delay(), 7],
    [(e) => e instanceof APIError && e instanceof Ours && e.delay(), 7],
    [(e) => e instanceof APIError && e.isRetryable(), true],
    [(e) => [e instanceof Namesake, e instanceof Ours, e instanceof Theirs], [false, true, false]],
    [(e) => [e.constructor.name, e.constructor === Ours], ['Busy', false]],
    [(e) => [e.request.id, e.config.url.includes('a.test/b')], [4, true]],
    [(e) => [JSON.parse(e.config.data).card.pin, e.config.agent()], ['[redacted]', '[redacted]']],
    [(e) => new URL(e.config.url).searchParams.get('key'), '[redacted]'],
    [(e) => e.limits, [Number.NaN, Number.POSITIVE_INFINITY]],
    [(e) => String(e.url).endsWith('a.test/b'), true],
    [(e) => /step-guesses/.test(e.stack.split('\n')[1]), true],
    [(e) => [inspect(e), JSON.stringify(e, Object.getOwnPropertyNames(e))].join().includes('secret'), false],
    [(e) => Object.assign(e, { options: 1 }).options, 1],
  ];
  const seen = readings.map((): unknown[] => []);
  const [{ address }] = await enqueue(
    readings.map(([read], n) => async (job) => {
      seen[n].push(read(await caught(job)));
      await job.sleep('nap', '1d');
    }),
  );
  assert.deepEqual((await broker.drain({ skipSleeps: true, concurrency: 30 })).errors, []);
  assert.deepEqual(
    seen,
    readings.map(([, expected]) => [expected, expected]),
  );
  const { queue, partition, key: id } = address;
  assert.doesNotMatch(JSON.stringify(await app.client.jobs.readLog({ queue, partition, id })), /secret/);
});

test('a catch that needs what the copy lacks fails in its first run, before it takes a branch', async () => {
  const thrown = () => Object.assign(new Ours(), { response: new Response('{}'), client: { password: 'p' } });
  const needs: [need: (error) => unknown, fault: string][] = [
    [(e) => e.options?.key, 'lacks options'],
    [(e) => e.text.includes('y'), 'lacks text'],
    [(e) => e.client.password, 'lacks password'],
    [(e) => e.response.json(), 'lacks json'],
    [(e) => e.delay(), 'has delay() only after instanceof Busy'],
    [(e) => e instanceof APIError && e.delay(), 'has delay() only after instanceof Busy'],
    [(e) => e instanceof Ours && e.reason(), 'lacks what reason() needs'],
    [(e) => e instanceof Theirs, 'cannot tell its class Busy from another of that name'],
  ];
  const handlerOf = (need) => async (job: Job) => {
    await job.step('call', () => Promise.reject(thrown())).catch(need);
    await job.step('fallback', () => {});
  };
  for (const [need, fault] of needs) {
    await enqueue([handlerOf(need)], { retries: 0 });
    const [error] = (await broker.drain()).errors;
    assert.ok(error?.includes(`which ${fault}. Move the catch inside the step`), `${fault}: ${error}`);
  }
  const inside = (job: Job) => job.step('outer', () => caught(job).then((error) => error.reason()));
  const [ref] = await enqueue([inside]);
  await broker.drain();
  assert.equal(await ref.result({ timeout: 0 }), 'funds');
});

test('instanceof fails in the first run for a class that only inherits the prototype of Error', async () => {
  function TokenError() {}
  function Expired() {}
  inherits(TokenError, Error);
  inherits(Expired, TokenError);
  const handlerOf = (test) => (job: Job) => job.step('call', () => Promise.reject(new Expired())).catch(test);
  const tests = [Expired, TokenError, Ours, Error].map((type) => handlerOf((error) => error instanceof type));
  const [expired, token, ...others] = await enqueue(tests, { retries: 0 });
  await broker.drain();
  await assert.rejects(expired.result({ timeout: 0 }), /lacks its class Expired. Move the catch inside the step/);
  await assert.rejects(token.result({ timeout: 0 }), /lacks its class TokenError/);
  assert.deepEqual(await Promise.all(others.map((ref) => ref.result({ timeout: 0 }))), [false, true]);
  assert.deepEqual([new Expired() instanceof TokenError, new TokenError() instanceof Expired], [true, false]);
});

test('the copy of a long list, a text or a class is right, or refuses to be used', async () => {
  class Refusal {}
  class Redirect extends Response {}
  const gone = () => new Response('no', { status: 410 });
  const ids = Array.from({ length: 1500 }, (_, n) => n);
  const rows = ids.slice(0, 900).map((id) => ({ id, text: 'x'.repeat(100) }));
  const errorWith = (fields: object) => Object.assign(new Error('no'), fields);
  const custom = errorWith({ toString: () => 'E42', toJSON: () => ({ code: 42, password: 'p' }) });
  const cases: [thrown: unknown, read: (error) => unknown, expected: RegExp][] = [
    [errorWith({ ids }), (e) => [e.ids.length, e.ids[3]], /^1500,3$/],
    [errorWith({ ids }), (e) => e.ids.includes(1400), /lacks item/],
    [errorWith({ rows }), (e) => e.rows[899].id, /lacks item/],
    [errorWith({ ids: new Set(ids) }), (e) => e.ids.has(1400), /lacks ids/],
    [custom, (e) => `${e} ${JSON.stringify(e)}`, /^E42 {"code":42}$/],
    [errorWith({ query: new URLSearchParams('a=1') }), (e) => `${e.query}`, /lacks toString/],
    [new Refusal(), (e) => e instanceof Refusal, /lacks its class Refusal/],
    [gone(), (e) => [e instanceof Response, e instanceof Request, e.status, e.ok], /^true,false,410,false$/],
    [gone(), (e) => inspect(e), /^Response {.*status: 410/s],
    [gone(), (e) => e.text(), /lacks text/],
    [gone(), (e) => Promise.reject(e), /status: 410/],
    [new Redirect(), (e) => e instanceof Response, /^true$/],
    [new Redirect(), (e) => e instanceof Redirect, /lacks its class Redirect/],
    [errorWith({ response: gone() }), (e) => e.response instanceof Response, /^true$/],
    [errorWith({ response: gone() }), (e) => e, /^Error: no$/],
    [errorWith({ byId: { ...Array(5000).fill(1) } }), (e) => e.byId[4999], /lacks byId/],
    [errorWith({ why: new Refusal() }), (e) => e.why instanceof Refusal, /lacks its class Refusal/],
    [errorWith({ why: new Set([new Refusal()]) }), (e) => [...e.why][0] instanceof Refusal, /lacks its class Refusal/],
    [errorWith({ why: new Refusal() }), (e) => [e.why instanceof Redirect, e.why instanceof Error], /^false,false$/],
    [errorWith({ b: 1, code: 2, c: undefined }), Object.keys, /^b,code,c$/],
    [errorWith({ body: { b: 1, name: 2, c: undefined, f() {} } }), (e) => Object.keys(e.body), /^b,name,c,f$/],
    [errorWith({ body: { b: 1, password: 'p' } }), (e) => Object.values(e.body), /lacks password/],
    [errorWith({ body: { b: 1, password: 'p' }, f() {} }), (e) => JSON.stringify({ ...e }), /^{"body":{"b":1}}$/],
    [errorWith({ bytes: Buffer.alloc(20_000) }), (e) => e.bytes.length, /lacks bytes/],
    [new Error(`${'x'.repeat(20_000)}y`), (e) => e.message.slice(-2), /^xy$/],
    [new AggregateError(ids, 'many'), (e) => Promise.reject(e), /many/],
  ];
  const handlerOf =
    ([thrown, read]: (typeof cases)[0]) =>
    (job: Job) =>
      job.step('call', () => Promise.reject(thrown)).catch(read);
  const refs = await enqueue(cases.map(handlerOf), { retries: 0 });
  await broker.drain();
  for (const [n, ref] of refs.entries())
    assert.match(await ref.result({ timeout: 0 }).then(String, String), cases[n][2]);
});

test('a task may return the copy of an error, or throw it from a later step', async () => {
  const refs = await enqueue([
    (job) => caught(job).then(({ name, request }) => ({ name, id: request.id })),
    (job) => job.step('call', () => Promise.reject(new Ours('busy'))).catch((error) => ({ error })),
    async (job) => {
      const first = await caught(job);
      return await job.step('again', () => Promise.reject(first)).catch((error) => error instanceof APIError);
    },
  ]);
  await broker.drain();
  const [parts, whole, again] = await Promise.all(refs.map((ref) => ref.result({ timeout: 0 })));
  assert.deepEqual([parts, Object(whole).error.message, again], [{ name: 'Error', id: 4 }, 'busy', true]);
});

test('an error that a Python worker has stored is restored as an Error', () => {
  const copy = restoredError({ types: ['builtins:KeyError', 'builtins:LookupError'], fields: { status: 402 } });
  assert.deepEqual([copy instanceof Error, Object(copy).status], [true, 402]);
});

test('hooks and retryOn get the original of a copy that leaves the task, with what the task has added', async (t) => {
  const original = new Ours('busy');
  const ways = [
    (copy) => Object.assign(copy, { message: `order 7: ${copy.message}` }),
    (cause) => new Error('not paid', { cause }),
    (copy) => new AggregateError([new Error('not paid', { cause: copy })]),
  ];
  const [hooked, asked]: Error[][] = [[], []];
  app.hooks.push((_, next) => next().catch((error) => hooked.push(error)));
  t.after(() => app.hooks.pop());
  const handlerOf = (way) => (job: Job) =>
    job.step('call', () => Promise.reject(original)).catch((copy) => Promise.reject(way(copy)));
  for (const way of ways) {
    await enqueue([handlerOf(way)], { retryOn: (error) => asked.push(error) < 0 });
    await broker.drain();
  }
  for (const [thrown, wrapper, aggregate] of [hooked, asked])
    for (const each of [thrown, wrapper.cause, Object(aggregate).errors[0].cause]) assert.equal(each, original);
  assert.equal(original.message, 'order 7: busy');
});

test('with frozen intrinsics, no catch acts on an error whose class instanceof cannot find', async () => {
  const program = `
    import { App } from 'lanemq/tasks';
    import { startTestBroker } from 'lanemq/tasks/testing';
    const app = new App({ logger: null });
    const broker = await startTestBroker(app);
    class Declined extends RangeError {}
    const errors = { own: new Declined('no'), cause: new Error('no', { cause: new Declined() }), plain: new RangeError('no') };
    const task = app.queue('frozen').task({ name: 'job', retries: 1 }, async ({ kind, then, failures }, job) => {
      const step = job.step('a', () => (job.attempt <= failures ? Promise.reject(errors[kind]) : 'paid'));
      if (then === 'throw') return await step;
      const result = await step.catch((error) => (error instanceof RangeError ? 'caught' : 'missed'));
      return then === 'step' ? await job.step('fallback', () => result) : result;
    });
    const cases = [['own', 'step', 2], ['own', 'return', 2], ['cause', 'step', 2], ['own', 'throw', 1], ['own', 'step', 1], ['plain', 'step', 2]];
    const refs = await Promise.all(cases.map(([kind, then, failures]) => task.enqueue({ kind, then, failures })));
    await broker.drain();
    const statuses = await Promise.all(refs.map((ref) => ref.status()));
    console.log(JSON.stringify(statuses.map(({ result, error }) => result ?? error)));
    await broker.stop();`;
  const flags = ['--frozen-intrinsics', '--input-type=module', '-e', program];
  const outcomes = JSON.parse((await promisify(execFile)(process.execPath, flags)).stdout);
  for (const error of outcomes.slice(0, 3))
    assert.match(error, /Error: no\nWith frozen intrinsics, .* Move the catch inside the step/);
  assert.deepEqual(outcomes.slice(3), ['paid', 'paid', 'caught']);
});

test('a step that polls after a caught error does not fill the log', async () => {
  const lengths: number[] = [];
  const [{ address }] = await enqueue([
    async (job) => {
      await caught(job);
      await job.step('poll', async () => {
        const { queue, partition, key: id } = address;
        if (lengths.push((await app.client.jobs.readLog({ queue, partition, id })).length) < 4) throw new RetryLater(1);
      });
    },
  ]);
  assert.deepEqual([(await broker.drain()).completed, lengths.length, new Set(lengths).size], [1, 4, 1]);
});

test('a strict task stays with a fallback that has failed', async () => {
  const { repeated, attempt } = flaky(/./);
  const handler: Handler = async (job) => {
    const error = (await attempt(job, 'ship')) && (await attempt(job, 'refund'));
    if (error) throw error;
  };
  await enqueue([handler], { caughtErrors: 'strict' });
  await broker.drain();
  assert.deepEqual(repeated, ['refund']);
});

test('a task that only logs an error makes the same calls in its retry, and runs once before a wait', async () => {
  const lines: string[] = [];
  await enqueue([
    async (job) => {
      const error = await caught(job);
      lines.push(inspect([error, error.config?.data.length]));
      await job.step('next', () => {});
      assert.ok(job.attempt > 1);
    },
    (job) => caught(job).then((error) => lines.push(error.message) && job.sleep('nap', '1d')),
  ]);
  assert.deepEqual([(await broker.drain()).completed, lines.length], [1, 3]);
});

test('a deploy may give the class of a caught error another base class', async () => {
  const version = (Base: new () => Error) => async (job: Job) => {
    class Declined extends Base {}
    const error = await job.step('call', () => Promise.reject(new Declined())).catch((error) => error);
    await job.sleep('nap', '1d');
    return error instanceof Declined;
  };
  const [ref] = await enqueue([version(Error)]);
  await broker.drain();
  declare([version(APIError)]);
  await broker.drain({ skipSleeps: true });
  assert.equal(await ref.result({ timeout: 0 }), true);
});

test('a deploy during a wait may change the calls after a caught error', async () => {
  const version = (name: string) => async (job: Job) => {
    await caught(job);
    await job.step(name, () => {});
    await job.sleep('nap', '1d');
    return name;
  };
  const [ref] = await enqueue([version('old')]);
  await broker.drain();
  declare([version('new')]);
  await broker.drain({ skipSleeps: true });
  assert.equal(await ref.result({ timeout: 0 }), 'new');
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

test('a wait that nothing has touched fails the job', async () => {
  await enqueue([
    (job) => (job.waitFor('approval', { timeout: '1d' }) ? 'approved' : 'declined'),
    (job) => void job.sleep('nap', '1d').catch(() => {}),
  ]);
  const { completed, retried, errors } = await broker.drain();
  assert.deepEqual([completed, retried, errors.length], [1, 0, 1]);
  assert.match(errors[0], /approval was never awaited/);
});

test('a step that throws and was not awaited fails its run, even if the application listens for such errors', async () => {
  // The test runner listens for unhandled rejections, which a worker does not.
  const program = `
    import { App } from 'lanemq/tasks';
    import { startTestBroker } from 'lanemq/tasks/testing';
    const app = new App({ logger: null });
    const broker = await startTestBroker(app);
    const pause = () => new Promise((resolve) => setTimeout(resolve, 50));
    const ways = [
      (step) => void step,
      (step) => void step.then(() => {}),
      (step) => void step.finally(() => {}),
      (step) => [1].forEach(async () => await step),
      (step) => [1].forEach(async () => await step) ?? pause(),
      async (step) => {
        const handledLate = (async () => await step)();
        await pause();
        await handledLate.catch(() => {});
      },
    ];
    const task = app.queue('q').task({ name: 'job' }, ({ n, text }, job) =>
      ways[n](job.step('a', () => job.attempt > 1 || Promise.reject(text || new Error('503')))));
    for (const n of ways.keys()) for (const text of ['', '503']) await task.enqueue({ n, text });
    const { completed, retried } = await broker.drain();
    console.log(JSON.stringify([completed, retried]));
    const report = () => {};
    process.on('unhandledRejection', report);
    for (const n of [0, 3]) await task.enqueue({ n }, { retries: 0 });
    const { errors } = await broker.drain();
    console.log(JSON.stringify(errors.map((error) => error.includes('did not await a, which threw'))));
    process.off('unhandledRejection', report);
    await broker.stop();
    Promise.reject(new RangeError('of the application'));`;
  const running = promisify(execFile)(process.execPath, ['--input-type=module', '-e', program]);
  await assert.rejects(running, {
    code: 1,
    stdout: '[12,10]\n[true,true]\n',
    stderr: /RangeError: of the application/,
  });
});

const neighbours = [
  ['throw', "process.once('unhandledRejection', note)"],
  // Vitest reports a rejection only if its listener is the only one.
  ['throw', "process.on('unhandledRejection', (e) => process.listenerCount('unhandledRejection') > 1 || note(e))"],
  ['throw', "process.on('uncaughtException', note)"],
  ['strict', "process.on('uncaughtException', note)"],
  ['warn', "process.on('warning', ({ message }) => /^\\w+$/.test(message) && note(message))"],
];
for (const [mode, setup] of neighbours) {
  test(`beside two copies of the SDK, a rejection in mode ${mode} reaches ${setup} once`, async () => {
    const module = new URL('../../../packages/tasks/dist/steps/stray-errors.js', import.meta.url);
    const program = `
      const note = (reason) => /own/.test(reason) && console.log('own');
      ${setup};
      const error = new Error('step');
      for (const copy of 'ab') (await import('${module}?' + copy)).claimRejection(error, () => console.log(copy));
      Promise.reject('own');
      setImmediate(() => setImmediate(() => Promise.reject(error)));`;
    const flags = [`--unhandled-rejections=${mode}`, '--input-type=module', '-e', program];
    assert.equal((await promisify(execFile)(process.execPath, flags)).stdout, 'own\nb\n');
  });
}

for (const caughtErrors of ['keep', 'strict']) {
  test(`with ${caughtErrors}, a repeated step need not be followed by its cleanup`, async () => {
    const joins: ((charge: Promise<unknown>, slow: () => Promise<unknown>) => Promise<unknown>)[] = [
      (charge) => charge,
      (charge, slow) => Promise.all([charge, slow()]),
      (charge, slow) => Promise.allSettled([charge, slow()]).then(() => charge),
    ];
    let shipped = 0;
    const handlers = joins.map((join) => async (job: Job) => {
      await caught(job);
      try {
        const charge = job.step('charge', () => assert.ok(job.attempt > 1));
        await join(charge, () => job.step('reserve', () => sleep(20)));
      } catch (error) {
        await job.step('notify', () => {});
        throw error;
      }
      await job.step('ship', () => (shipped += 1));
      await job.sleep('nap', '1d');
    });
    await enqueue(handlers, { caughtErrors });
    assert.deepEqual([(await broker.drain({ skipSleeps: true })).completed, shipped], [3, 3]);
  });
}
