/** How a TypeScript worker starts, and how it reserves slots. What both SDKs share is in scenarios.json. */
import assert from 'node:assert/strict';
import { EventEmitter, once } from 'node:events';
import { after, before, type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { limits } from '@lanemq/protocol';
import { App } from '@lanemq/tasks';
import { startTestBroker } from '@lanemq/tasks/testing';
import { Worker, type WorkerOptions } from '@lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { FaultyProxy } from '../support/faulty-proxy.ts';

let broker: BrokerProcess;
before(async () => {
  broker = await BrokerProcess.pooled({ args: ['--shards', '2'] });
});
after(() => broker.dispose());

function setUp(t: TestContext, options = {}) {
  const warnings: string[] = [];
  // A busy machine can block the event loop in any test.
  const warn = (line: string) => line.includes('the event loop was blocked') || warnings.push(line);
  const app = new App({ url: broker.url, logger: { info() {}, warn, error: warn }, ...options });
  const start = async (workerOptions: WorkerOptions = {}) => {
    const worker = new Worker(app, { grace: 0, ...workerOptions });
    t.after(() => worker.stop());
    await worker.start();
    return worker;
  };
  return { app, warnings, start };
}

const range = (length: number) => Array.from({ length }, (_, n) => n);

test('a worker with many queues pops only for its free slots, and warns of nothing', async (t) => {
  const { app, warnings, start } = setUp(t);
  const emitted = t.mock.method(process, 'emitWarning');
  const send = fetch;
  const asked: number[] = [];
  t.mock.method(globalThis, 'fetch', (url, init) => {
    if (url.includes('/pop/')) asked.push(Number(new URL(url).searchParams.get('partitions')));
    return send(url, init);
  });
  let running = 0;
  const tasks = range(12).map((n) =>
    app.queue(`many-${n}`).task({ name: 'hold' }, (_, { signal }) => {
      running += 1;
      return once(signal, 'abort');
    }),
  );
  await app.enqueueMany(range(30).flatMap(() => tasks.map((task) => task.prepare())));
  await start({ concurrency: 24 });
  await until(async () => running === 24, 'all slots are in use');
  assert.deepEqual([asked.slice(0, 12), warnings, emitted.mock.callCount()], [Array(12).fill(2), [], 0]);
});

test('a queue whose pops hang does not keep the slots from the others', async (t) => {
  const { app, start } = setUp(t);
  const send = fetch;
  t.mock.method(globalThis, 'fetch', (url, init) =>
    url.includes('/pop/queue/hanging') ? once(init.signal, 'abort').then(() => send(url, init)) : send(url, init),
  );
  const [, task] = ['hanging', 'healthy'].map((name) => app.queue(name).task({ name }, () => name));
  await start({ concurrency: 1, strictOrder: true });
  for (const _ of range(3)) assert.equal(await (await task.enqueue()).result(), 'healthy');
});

test('on a slow network, a pop keeps its slots until it responds', async (t) => {
  const { app, start } = setUp(t);
  const send = fetch;
  const popped: string[] = [];
  t.mock.method(globalThis, 'fetch', async (url, init) => {
    if (!url.includes('/pop/')) return send(url, init);
    popped.push(url);
    const response = await send(url, init);
    await sleep(1200);
    return response;
  });
  const tasks = ['far-high', 'far-low'].map((name) => app.queue(name).task({ name }, () => {}));
  await app.enqueueMany(range(50).flatMap(() => tasks.map((task) => task.prepare())));
  await start({ concurrency: 1, strictOrder: true });
  const isReserved = (url: string) => url.includes('far-high') && !url.includes('wait=true');
  await until(async () => popped.slice(-3).filter(isReserved).length === 3, 'only the first queue is asked');
});

test('jobs that fail together do not use up the reads that the broker runs at once', async (t) => {
  const { app, start } = setUp(t);
  const send = fetch;
  let [runs, reading, most] = [0, 0, 0];
  t.mock.method(globalThis, 'fetch', (url, init) => {
    if (!url.includes('/peek')) return send(url, init);
    most = Math.max(most, ++reading);
    return send(url, init).finally(() => reading--);
  });
  const gate = new EventEmitter().setMaxListeners(0);
  const task = app.queue('together').task({ name: 'fail', retries: 1, backoff: 1 }, async () => {
    if (++runs % 30 === 0) gate.emit('open');
    else await once(gate, 'open');
    throw new Error('the database is down');
  });
  const jobs = await app.enqueueMany(range(30).map(() => task.prepare()));
  await start({ concurrency: 30 });
  for (const job of jobs) await assert.rejects(job.result(), /database is down/);
  assert.equal(runs, 60);
  assert.ok(most < limits.readsAtOnceMax, String(most));
});

test('a job whose retry state gets no response frees its slot, and has its retries', async (t) => {
  const { app, start } = setUp(t);
  const [send, setTimer] = [fetch, setTimeout];
  const gate = new EventEmitter();
  t.after(() => gate.emit('open'));
  t.mock.method(globalThis, 'fetch', async (url, init) => {
    if (url.includes('/peek')) await once(gate, 'open');
    return send(url, init);
  });
  let runs = 0;
  const task = app.queue('unread').task({ name: 'fail', retries: 2, backoff: 1 }, () => {
    // Shortens the wait for the read, which begins in this turn.
    const timers = t.mock.method(globalThis, 'setTimeout', (work, ms, ...rest) =>
      setTimer(work, ms === 10_000 ? 10 : ms, ...rest),
    );
    setImmediate(() => timers.mock.restore());
    throw new Error(`run ${++runs}`);
  });
  await start({ concurrency: 1 });
  await assert.rejects((await task.enqueue()).result({ timeout: '1m' }), /run 3/);
});

for (const [concurrency, strictOrder] of [
  [1, false],
  [7, false],
  [7, true],
] as const) {
  test(`${concurrency} slots run every job once and in order, with strictOrder ${strictOrder}`, async (t) => {
    const { app, start } = setUp(t);
    let [running, most] = [0, 0];
    const runs = range(40).map(() => []);
    const tasks = range(4).map((queue) =>
      app.queue(`mixed-${concurrency}-${strictOrder}-${queue}`).task({ name: 'run' }, async ({ n }) => {
        most = Math.max(most, ++running);
        if (queue > 1) await sleep(n % 5);
        runs[n % 40].push(n);
        running -= 1;
      }),
    );
    await start({ concurrency, strictOrder });
    for (const burst of range(4)) {
      const numbers = range(60).map((n) => burst * 60 + n);
      await app.enqueueMany(numbers.map((n) => tasks[n % 4].prepare({ n }, { account: n % 5, lane: n % 40 })));
    }
    await until(async () => runs.flat().length >= 240, 'all have run');
    assert.deepEqual(
      runs,
      range(40).map((lane) => range(6).map((n) => lane + 40 * n)),
    );
    assert.ok(most <= concurrency);
  });
}

for (const status of [404, 403, 502, 200]) {
  test(`a worker that starts while a proxy responds with ${status} waits, and then applies its options`, async (t) => {
    using proxy = await FaultyProxy.start(broker.url);
    const { app, warnings, start } = setUp(t, { url: proxy.url, retryAttempts: 1 });
    const task = app.queue(`proxy-${status}`, { lease: '33s' }).task({ name: 'one' }, () => 1);
    proxy.page = { status, body: '<html>no route</html>' };
    const starting = start();
    await until(async () => /keeps trying/.test(warnings.join()), 'it has met the outage');
    proxy.page = null;
    const worker = await starting;
    assert.equal(await (await task.enqueue()).result(), 1);
    assert.equal((await app.client.queue(task.queue.name).configure()).options.leaseTime, 33);
    await worker.stop();
  });
}

test('a refused separator leaves the other options, and a failure queue gets its own', async (t) => {
  const { app, warnings, start } = setUp(t);
  await app.client.queue('spread').configure({ spread: 2 });
  app
    .queue('spread', { lease: '7s' })
    .task({ name: 'one', account: () => 'acme' }, () => 1)
    .onFailure(() => {});
  app.queue('spread.on-failure', { lease: '8s' });
  await start();
  const leaseOf = async (name: string) => (await app.client.queue(name).configure()).options.leaseTime;
  assert.deepEqual([await leaseOf('spread'), await leaseOf('spread.on-failure')], [7, 8]);
  assert.match(warnings.join(), /accounts in queue spread are off/);
  const limited = setUp(t);
  limited.app.queue('spread', { perAccount: { backlog: 1 } }).task({ name: 'one' }, () => 1);
  await assert.rejects(limited.start(), /lacks maxSizePerAccount=1.*use a new queue/);
});

test('an application that boots again gets its new handlers, and other code cannot take a name', async (t) => {
  const { app, start } = setUp(t);
  const queue = app.queue('boots');
  const declared = queue.declare({ name: 'declared' });
  const hooked = [];
  for (const instance of [1, 2]) {
    declared.handler(() => instance).onFailure(() => instance);
    const own = queue.task({ name: 'own' }, () => instance);
    queue.cron('0 0 29 2 *', { name: 'leap' }, () => instance);
    const removeHook = app.hook((_, next) => next().then(() => hooked.push(instance)));
    const worker = await start();
    for (const task of [declared, own]) assert.equal(await (await task.enqueue()).result(), instance);
    await worker.stop();
    removeHook();
  }
  assert.deepEqual(hooked, [1, 1, 2, 2]);
  assert.throws(() => declared.handler(() => 'other'), /already has a handler/);
  assert.throws(() => queue.task({ name: 'own' }, () => 'other'), /already has a task/);
});

test('bound and wrapped handlers, whose source texts are equal, cannot take the name of another', async () => {
  const queue = new App().queue('names');
  const wrapped = (handler: () => number) => () => handler();
  queue.task({ name: 'bound' }, Math.random.bind(Math));
  queue.cron('@daily', { name: 'wrapped' }, wrapped(Math.random));
  await Promise.resolve();
  assert.throws(() => queue.task({ name: 'bound' }, Date.now.bind(Date)), /already has a task/);
  assert.throws(() => queue.cron('@daily', { name: 'wrapped' }, wrapped(Date.now)), /already has a task/);
});

test('a worker refuses a name that was registered twice, unless the app was closed between', async (t) => {
  const { app, start } = setUp(t);
  const register = async (value: number) => app.queue('helper').task({ name: 'same' }, () => value);
  await register(1);
  await register(2);
  await assert.rejects(start(), /queue helper got the task same twice/);
  await app.close();
  const task = await register(3);
  await start();
  assert.equal(await (await task.enqueue()).result(), 3);
});

test('a queue that a pause or resume creates is spread as declared', async (t) => {
  const { app } = setUp(t);
  for (const action of ['pause', 'resume'] as const) {
    await app.queue(action, { options: { spread: true } })[action]();
    assert.equal((await app.client.queue(action).configure()).options.spread, 2);
  }
});

test('options and handlers that can have no effect are refused', async (t) => {
  assert.throws(() => new App({ handleSignals: true }), /call worker.run/);
  const failing = (app: App) =>
    app
      .queue('unserved')
      .declare({ name: 'elsewhere' })
      .onFailure(() => {});
  const withoutDeadLetters = { options: { deadLetterQueue: false, dlqAfterMaxRetries: false } };
  const cases: [RegExp | null, WorkerOptions, ((app: App) => unknown)?][] = [
    [/needs a healthPort/, { healthHost: '127.0.0.1' }],
    [/limits per child/, { maxTasksPerChild: 1 }],
    [
      null,
      { maxTasksPerChild: 1, queues: ['unused'] },
      (app) => app.queue('heavy').task({ name: 'a', runIn: 'process' }, () => {}),
    ],
    [/strictOrder/, {}, (app) => app.queue('unused', { options: { priority: 1 } })],
    [/onFailure in queue unserved/, {}, failing],
    [null, { queues: ['unused'] }, failing],
    [
      /needs the dead letters/,
      {},
      (app) =>
        app
          .queue('dropping', withoutDeadLetters)
          .task({ name: 'a' }, () => {})
          .onFailure(() => {}),
    ],
  ];
  for (const [error, options, declare] of cases) {
    const { app, start } = setUp(t);
    app.queue('unused').task({ name: 'early' }, () => {});
    declare?.(app);
    if (error) await assert.rejects(start(options), error);
    else await start(options);
  }
});

test("a cron job takes a lane, and an undefined option leaves the declaration's", async (t) => {
  const { app, start } = setUp(t);
  const queue = app.queue('options');
  const cron = queue.cron('0 0 29 2 *', { name: 'leap', lane: () => 'reports' }, () => {});
  assert.equal((await cron.prepare()).ref.address.partition, '_:reports');
  const task = queue.declare({ name: 'once', retries: 0 }).handler(() => assert.fail(), { retries: undefined });
  await start();
  await assert.rejects((await task.enqueue()).result({ timeout: '1m' }), /dead-lettered/);
});

test('a queue that is deleted under its workers gets the options of each app again', async (t) => {
  const { app, start } = setUp(t);
  const task = app.queue('deleted', { lease: '33s' }).task({ name: 'one' }, () => 1);
  const queue = app.client.queue('deleted');
  const other = setUp(t);
  other.app.queue('deleted', { limits: { backlog: 77 } }).task({ name: 'one' }, () => 1);
  await start();
  await other.start();
  await queue.delete();
  assert.equal(await (await task.enqueue()).result(), 1);
  await until(async () => {
    const { accountSeparator, leaseTime, maxSize } = (await queue.configure()).options;
    return accountSeparator === ':' && leaseTime === 33 && maxSize === 77;
  }, 'all options are back');
});

test("a worker keeps an operator's changes, and restores a deleted queue that can no longer be spread", async (t) => {
  const { app, warnings, start } = setUp(t);
  const declared = { lease: '33s', perAccount: { concurrency: 2 } } as const;
  app.queue('edited', declared).task({ name: 'one' }, () => 1);
  const task = app.queue('narrowed', { ...declared, options: { spread: true } }).task({ name: 'one' }, () => 1);
  const [edited, narrowed] = [app.client.queue('edited'), app.client.queue('narrowed')];
  await start();
  await edited.configure({ accountSeparator: '', leaseTime: 99 });
  await narrowed.delete();
  await task.enqueue();
  await until(async () => (await narrowed.configure()).options.accountSeparator === ':', 'accounts are on again');
  assert.equal((await narrowed.configure()).options.leaseTime, 33);
  assert.doesNotMatch(warnings.join(), /edited/);
  assert.equal((await edited.configure()).options.leaseTime, 99);
});

test('a spread queue stores large results, and one that has expired is an error', async (t) => {
  const { app, start } = setUp(t);
  const queue = app.queue('results', { options: { spread: true } });
  const large = queue.task({ name: 'large' }, () => 'x'.repeat(300_000));
  const brief = queue.task({ name: 'brief' }, (_, job) =>
    app.client.transaction().ack(job.message, 'completed', { result: 1, resultTtl: '1s' }).commit(),
  );
  await start();
  for (const ref of await app.enqueueMany(range(40).map((n) => large.prepare(undefined, { key: `${n}`, lane: n % 4 }))))
    assert.equal((await ref.result()).length, 300_000);
  const ref = await brief.enqueue();
  await until(async () => (await ref.status()).resultError !== null, 'the result has expired');
  await assert.rejects(ref.result(), ({ message }) => message.includes('expired') && message.includes(ref.id));
  for (const filter of [undefined, { account: undefined }, 'acme', new URLSearchParams('account=acme')])
    await assert.rejects(queue.cancel(filter), TypeError);
  assert.equal((await queue.counts(Object.defineProperty({}, 'account', { value: 'nobody' }))).succeeded, 0);
});

test('the ID of a job with a key gives its result after retention has removed the message', async (t) => {
  const { app, start } = setUp(t);
  const queue = app.queue('retained', { options: { retentionEnabled: true, completedRetentionSeconds: 1 } });
  const task = queue.task({ name: 'id' }, (_, job) => job.id);
  await start();
  const early = await task.prepare(undefined, { key: 'early' });
  assert.ok(early.ref.id);
  const refs = await app.enqueueMany([early, task.prepare(undefined, { key: 'a' })]);
  for (const { id, address } of [...refs, await task.enqueue(undefined, { key: 'b' })]) {
    const lane = app.client.queue('retained').partition(address.partition);
    await until(async () => (await lane.status(address.key, { wait: false })).offset === null, 'it is removed');
    assert.equal(await app.job(id).result(), id);
  }
});

test('an ID that is made before the push names its job after the key is reused', async (t) => {
  const { app, start } = setUp(t);
  const queue = app.queue('reused', { options: { dedupWindowSeconds: 0 } });
  const task = queue.task({ name: 'id' }, (_, job) => job.id);
  const prepare = () => task.prepare(undefined, { key: 'a' });
  const parent = queue.task({ name: 'parent' }, (_, job) => job.gather('all', [prepare()], { returnOutcomes: true }));
  await start();
  const prepared = await prepare();
  await prepared.addTo(app.client.transaction()).commit();
  const [child] = await (await parent.enqueue()).result();
  const later = await task.enqueue(undefined, { key: 'a', delay: '1h' });
  for (const { id } of [prepared.ref, child]) {
    const ref = app.job(id);
    assert.deepEqual(
      [await ref.result({ timeout: '30s' }), await ref.send('ok'), await ref.cancel()],
      [id, false, false],
    );
  }
  assert.deepEqual([(await later.status()).phase, await later.cancel()], ['delayed', true]);
});

test('the end of every job in a lane is recorded, also without a result or forgetAfter', async (t) => {
  const { app, start } = setUp(t);
  const queue = app.queue('unforgetting', { options: { retentionEnabled: true, retentionSeconds: 3600 } });
  const task = queue.task({ name: 'quiet', lane: () => 'one' }, () => {});
  const refs = await app.enqueueMany(range(60).map(() => task.prepare()));
  await start();
  for (const ref of refs) assert.deepEqual([await ref.result(), (await ref.status()).attempts], [null, 1]);
});

test('a job enqueues its own key again after the deduplication window', async (t) => {
  const { app, start } = setUp(t);
  const task = app.queue('chain', { options: { dedupWindowSeconds: 1 } }).declare({ name: 'poll' });
  const options = { key: 'a', delay: '1100ms' } as const;
  task.handler(async ({ n }) => {
    if (n === 0) return (await task.enqueue({ n: 1 }, options)).id;
    return n === 1 ? (await app.enqueueMany([task.prepare({ n: 2 }, { key: 'a' })]))[0].id : 'end';
  });
  await start();
  let { id } = await task.enqueue({ n: 0 }, options);
  for (const _ of range(3)) id = String(await app.job(id).result());
  assert.equal(id, 'end');
});

test('a hundred consumers and twenty workers that start at once get no 503', async (t) => {
  const refusals = async () => (await (await fetch(`${broker.url}/metrics/prometheus`)).text()).match(/^.*="503".*$/gm);
  const before = await refusals();
  const fleet = range(120).map(() => setUp(t));
  await fleet[0].app.client.queue('fleet').pushMany(range(500).map((n) => ({ partition: `p${n}`, value: n })));
  const starts = fleet.map(async ({ app, start }, n) => {
    if (n < 100) return await app.client.queue('fleet').group('g').subscriptionMode('all').wait(false).pop();
    app.queue('fleet-tasks').task({ name: 'idle' }, () => {});
    return await start();
  });
  await Promise.all(starts);
  assert.deepEqual(await refusals(), before);
});

test('drain finishes a parent that has looked at its child just before the ack of that child arrived', async (t) => {
  const { app } = setUp(t);
  const testBroker = await startTestBroker(app);
  t.after(() => testBroker.stop());
  const send = fetch;
  const gate = new EventEmitter();
  const [acking, suspended] = [once(gate, 'acking'), once(gate, 'suspended')];
  let isHolding = false;
  t.mock.method(globalThis, 'fetch', async (url, init) => {
    if (url.includes('/ack') && !isHolding) {
      isHolding = true;
      gate.emit('acking');
      await suspended;
    }
    return await send(url, init);
  });
  app.hook((_job, next) =>
    next().catch((error) => {
      setImmediate(() => gate.emit('suspended'));
      throw error;
    }),
  );
  const child = app.queue('children').task({ name: 'child' }, () => 1);
  const parent = app.queue('parents').task({ name: 'parent' }, async (_args, job) => {
    await acking;
    return await job.gather('all', [child.prepare({}, { key: 'k' })]);
  });
  await child.enqueue({}, { key: 'k' });
  await parent.enqueue();
  assert.equal((await testBroker.drain({ concurrency: 4 })).completed, 2);
});
