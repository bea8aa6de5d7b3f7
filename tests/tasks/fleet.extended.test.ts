/** What many workers, many queues and many waiting callers cost. */
import assert from 'node:assert/strict';
import { once, setMaxListeners } from 'node:events';
import { type TestContext, test } from 'node:test';
import { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { eventually, until } from '../support/clock.ts';
import { clock } from '../support/manual-clock.ts';

const send = fetch;
const range = (length: number): number[] => Array.from({ length }, (_, n) => n);

async function call({ url }: BrokerProcess, method: string, path: string, body?: object) {
  const response = await send(url + path, { method, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, text);
  return JSON.parse(text);
}

/** `rewrite` changes the URL or body of each request, so that the broker refuses it as an older one would. */
async function setUp(t: TestContext, options = {}, rewrite = (text: string) => text) {
  const broker = await BrokerProcess.pooled(options);
  const requests: { path: string; app: string; isOpen: boolean; body: string }[] = [];
  t.mock.method(globalThis, 'fetch', (url, init) => {
    const body = typeof init.body === 'string' ? rewrite(init.body) : init.body;
    const request = { path: new URL(url).pathname.slice('/api/v1/'.length), app: init.headers.app, isOpen: true, body };
    requests.push(request);
    return send(rewrite(url), { ...init, body }).finally(() => Object.assign(request, { isOpen: false }));
  });
  const apps: App[] = [];
  const workers: Worker[] = [];
  t.after(async () => {
    await Promise.all(workers.map((worker) => worker.stop()));
    await Promise.all(apps.map((app) => app.close()));
    await broker.dispose();
  });
  const get = (path: string) => call(broker, 'GET', `/api/v1/${path}`);
  return {
    broker,
    requests,
    get,
    parked: (count: number) =>
      until(async () => (await get('resources/tenant')).use.parkedPolls === count, `${count} polls wait`),
    createApp(name: string, queues: number, handler = ({ n }) => n, firstOptions = {}) {
      const app = new App({ url: broker.url, logger: null, headers: { app: name } });
      apps.push(app);
      const tasks = range(queues).map((n) =>
        app.queue(`q${n}`, n === 0 ? firstOptions : {}).task({ name: 't' }, handler),
      );
      const start = (): Promise<void> => workers[workers.push(new Worker(app)) - 1].start();
      return { app, tasks, start };
    },
  };
}

test('an idle worker sends the same requests for one queue and for thirty', async (t) => {
  const { createApp, requests, parked } = await setUp(t, { clock });
  const apps = [1, 30].map((queues) => createApp(String(queues), queues));
  for (const { app, tasks, start } of apps) {
    for (const task of tasks) task.onFailure(() => {});
    for (const n of tasks.keys()) app.queue(`unserved${n}`);
    await start();
  }
  const pathsOf = (name: string) => requests.filter(({ app }) => app === name).map(({ path }) => path);
  const isBeat = (path: string): boolean => path === 'workers/heartbeat';
  await parked(62);
  await until(
    () => ['1', '30'].every((name) => pathsOf(name).slice(-4).filter(isBeat).length === 4),
    'only heartbeats are sent',
  );
  // Polls that began apart are merged when they end. The worker does that only once its own clock has reached their end.
  const [now, originMs] = [performance.now.bind(performance), clock.nowMs()];
  t.mock.method(performance, 'now', () => now() + clock.nowMs() - originMs);
  const renewsOnePoll = async (): Promise<boolean> => {
    requests.length = 0;
    await clock.advance(31_000);
    await until(() => requests.some(({ path }) => !isBeat(path)), 'the polls are renewed');
    await parked(62);
    return ['1', '30'].every((name) => String(pathsOf(name).filter((path) => !isBeat(path))) === 'pop/queues');
  };
  await eventually(renewsOnePoll, 100 * 31_000, 'each worker has one poll');
});

test('a worker that stops ends its polls while a job runs, and no others', async (t) => {
  const { broker, createApp, parked } = await setUp(t, { clock });
  const hold = new AbortController();
  const { app, tasks } = createApp('', 3, () => once(hold.signal, 'abort'));
  const worker = new Worker(app);
  await worker.start();
  await tasks[0].enqueue({});
  await until(async () => (await app.queue('q0').counts()).running === 1, 'the job runs');
  await parked(3);
  const other = { headers: { 'LaneMQ-Confirm': '1' }, signal: hold.signal };
  send(`${broker.url}/api/v1/pop/queue/q1?wait=true&consumer=other`, other).catch(() => {});
  await parked(4);
  const stopped = worker.stop();
  await parked(1);
  hold.abort();
  await stopped;
});

test('the steps per job do not depend on the number of queues that share the slots', async (t) => {
  const { broker } = await setUp(t);
  // The bundle does not export the fetcher.
  const load = (path: string) => import(new URL(`../${path}`, import.meta.resolve('@lanemq/client')).href);
  const [{ LaneClient }, { Fetcher }] = await Promise.all([load('mod.js'), load('consumer/fetcher.js')]);
  const client = new LaneClient({ urls: [broker.url], logger: null });
  const queues = range(300).map((n) => client.queue(`q${n}`).each().concurrency(10));
  await Promise.all(queues.map((queue) => queue.push(1)));
  const looks = t.mock.getter(Fetcher.prototype, 'mayHaveBacklog');
  const [stop, pool, handler] = [new AbortController(), { strictOrder: false }, t.mock.fn()];
  setMaxListeners(0, stop.signal);
  const consumers = Promise.all(queues.map((queue) => queue.consume(handler, { pool, signal: stop.signal })));
  await until(() => handler.mock.callCount() === 300, 'all messages are handled');
  const count = looks.mock.callCount();
  stop.abort();
  await consumers.then(() => client.close());
  assert.ok(count > 0 && count < 300 * 200, `${count} looks at a queue`);
});

test('a result does not send the jobs of many pending ones again', async (t) => {
  const { createApp, requests, parked } = await setUp(t);
  const { app, tasks, start } = createApp('', 1);
  const refs = await app.enqueueMany(range(1900).map((n) => tasks[0].prepare({ n }, { delay: '1h' })));
  const stop = new AbortController();
  setMaxListeners(0, stop.signal);
  const pending = Promise.allSettled(refs.map((ref) => ref.result({ signal: stop.signal })));
  await parked(1900);
  await start();
  // The pending jobs are also sent again when their own polls end, which can fall into a round.
  await until(async () => {
    requests.length = 0;
    for (const n of range(5)) assert.equal(await (await tasks[0].enqueue({ n })).result(), n);
    const batches = requests.filter(({ path }) => path === 'messages/status');
    return batches.length >= 5 && batches.every(({ body }) => JSON.parse(body).entries.length <= 32);
  }, 'five results in a row need only small batches');
  stop.abort();
  await pending;
});

for (const queues of [1, 3]) {
  test(`three idle workers of ${queues} queues share a burst`, async (t) => {
    const { createApp, parked } = await setUp(t, { clock });
    const running = [0, 0, 0];
    const allRun = () => until(() => running[0] + running[1] + running[2] === 9, 'all jobs run');
    const apps = range(3).map((n) =>
      createApp('', queues, () => {
        running[n] += 1;
        return allRun();
      }),
    );
    for (const { start } of apps) await start();
    await parked(3 * queues);
    await apps[0].app.enqueueMany(range(9).map((n) => apps[0].tasks[0].prepare({ n })));
    await allRun();
    assert.deepEqual(running, [3, 3, 3]);
  });
}

test('a burst that arrives job by job is shared, and a backlog fills every slot', async (t) => {
  const { broker, createApp, parked } = await setUp(t, { clock });
  const [task] = createApp('', 1).tasks;
  const pop = async (worker: number): Promise<number> => {
    const url = `${broker.url}/api/v1/pop/queue/q0?wait=true&partitions=10&consumer=${worker}`;
    return (await (await send(url, { headers: { 'LaneMQ-Confirm': '1' } })).json()).messages.length;
  };
  const first = range(3).map(pop);
  await parked(3);
  for (const n of range(9)) await task.enqueue({ n });
  assert.deepEqual([...(await Promise.all(first)), await pop(0), await pop(1), await pop(2)], [1, 1, 1, 2, 2, 2]);
  await Promise.all(range(100).map((n) => task.enqueue({ n })));
  assert.equal(await pop(0), 10);
});

for (const spread of [false, true]) {
  const setUpQueues = async (t: TestContext, handler?) => {
    const context = await setUp(t, spread ? { args: ['--shards', '3'] } : {});
    await call(context.broker, 'POST', '/api/v1/configure', { queue: 'q0', options: spread ? { spread } : {} });
    return { ...context, ...context.createApp('', 3, handler) };
  };

  test(`2,000 results share a few connections (spread: ${spread})`, async (t) => {
    const { app, tasks, start, requests } = await setUpQueues(t);
    const refs = await app.enqueueMany(range(2000).map((n) => tasks[n % 3].prepare({ n })));
    const results = refs.map((ref) => ref.result());
    const late = await tasks[0].enqueue({ n: 0 }, { delay: '1h' });
    await assert.rejects(late.result({ timeout: '50ms' }), { name: 'TimeoutError' });
    await assert.rejects(late.result({ signal: AbortSignal.timeout(50) }), DOMException);
    await Promise.all([assert.rejects(late.result(), /was cancelled/), late.cancel()]);
    assert.ok(requests.filter(({ isOpen }) => isOpen).length <= 16);
    await start();
    assert.deepEqual(await Promise.all(results), range(2000));
  });

  test(`a wait for several statuses ends with the first final one (spread: ${spread})`, async (t) => {
    const { broker, app, tasks, get } = await setUpQueues(t);
    const refs = await app.enqueueMany(range(9).map((n) => tasks[0].prepare({ n })));
    const entries = refs.map(({ address: { queue, partition, key } }) => ({ queue, partition, id: key }));
    const absent = { queue: 'q0', partition: 'p', id: 'x', waitIfUnknown: true };
    const wait = call(broker, 'POST', '/api/v1/messages/status', {
      entries: [...entries, absent],
      waitMs: 60_000,
    });
    const waiting = async (): Promise<number> => (await get('resources/tenant')).use.parkedPolls;
    await until(async () => (await waiting()) > 0, 'it waits');
    await refs[8].cancel();
    assert.deepEqual(
      (await wait).statuses.map(({ state }) => state),
      [...Array(8).fill('pending'), 'cancelled', 'unknown'],
    );
    await until(async () => (await waiting()) === 0, 'the other waits have ended');
  });

  test(`a heartbeat tells of children and dead letters (spread: ${spread})`, async (t) => {
    const { broker, app, tasks, start } = await setUpQueues(t, (_, job) =>
      job.gather('children', [child.prepare({}, { delay: '1h' })]),
    );
    const child = app.queue('q0').task({ name: 'child', retries: 0 }, () => Promise.reject(new Error('no')));
    const body = { id: 'w', name: 'w', slots: 1, queues: [], otherQueues: ['q0'] };
    const hint = async () => (await call(broker, 'POST', '/api/v1/workers/heartbeat', body)).sweeps[0] ?? hint();
    await start();
    assert.deepEqual(await hint(), { queue: 'q0', hasChildren: false, deadLetterMark: '' });
    const marks = new Set(['']);
    for (const _ of range(4)) {
      await assert.rejects((await child.enqueue({})).result());
      marks.add((await hint()).deadLetterMark);
    }
    assert.equal(marks.size, 5);
    const parent = await tasks[1].enqueue({});
    await until(async () => (await parent.status()).phase === 'waiting', 'the parent waits');
    assert.equal((await hint()).hasChildren, true);
    await parent.cancel();
    await until(async () => (await app.queue('q0').counts()).cancelled === 1, 'the child is cancelled');
  });
}

test('a shared poll leases from one queue, and refuses a bad list or a spread queue', async (t) => {
  const { broker, createApp, get, parked } = await setUp(t, { args: ['--shards', '2'] });
  const { app, tasks } = createApp('', 2);
  const path = (names: unknown): string => `pop/queues?anyOf=${encodeURIComponent(JSON.stringify(names))}`;
  const polls = range(2).map(() => get(path(['q0', 'q1'])));
  await parked(4);
  await app.enqueueMany(tasks.map((task) => task.prepare({})));
  assert.deepEqual((await Promise.all(polls)).map(({ queue }) => queue).sort(), ['q0', 'q1']);
  await parked(0);
  const statusOf = async (names: unknown) => (await send(`${broker.url}/api/v1/${path(names)}`)).status;
  for (const names of [[], 'q0', [''], [1], ['\ud800'], range(65).map(String)])
    assert.equal(await statusOf(names), 400);
  await call(broker, 'POST', '/api/v1/configure', { queue: 'wide', options: { spread: true } });
  assert.equal(await statusOf(['q0', 'wide']), 409);
});

test('jobs and results arrive if the broker refuses shared requests', async (t) => {
  const rewrite = (text: string): string => text.replace('pop/queues', 'pop/other').replace('"waitMs"', '"other"');
  const { createApp, parked } = await setUp(t, {}, rewrite);
  const { app, tasks, start } = createApp('', 3);
  await start();
  await parked(3);
  const refs = await app.enqueueMany(range(30).map((n) => tasks[n % 3].prepare({ n })));
  assert.deepEqual(await Promise.all(refs.map((ref) => ref.result())), range(30));
});

for (const [fault, respond] of Object.entries({
  hides: async () => new Response('Not Found', { status: 404 }),
  drops: () => Promise.reject(new TypeError('fetch failed')),
})) {
  test(`jobs and results arrive if a gateway ${fault} shared requests`, async (t) => {
    const { createApp, parked } = await setUp(t);
    const isShared = (url: string): boolean => /v1\/(pop\/queues|messages\/status)/.test(url);
    fetch.mock.mockImplementation((url, init) => (isShared(url) ? respond() : send(url, init)));
    const { app, tasks, start } = createApp('', 3);
    await start();
    await parked(3);
    const refs = await app.enqueueMany(range(30).map((n) => tasks[n % 3].prepare({ n })));
    assert.deepEqual(await Promise.all(refs.map((ref) => ref.result())), range(30));
  });
}

test('closing an app ends all its waits for results', async (t) => {
  const { createApp, parked } = await setUp(t);
  const { app, tasks } = createApp('', 1);
  const refs = await app.enqueueMany(range(12).map((n) => tasks[0].prepare({ n })));
  const ends = refs.map((ref) => assert.rejects(ref.result({ timeout: '30s' }), { code: 'closed' }));
  await parked(12);
  await Promise.all([app.close(), ...ends]);
});

for (const reason of ['the batch hangs', 'the response is full']) {
  test(`result() asks by itself if ${reason}`, async (t) => {
    const { broker, createApp } = await setUp(t);
    const hangs = reason.includes('hangs');
    const { app, tasks } = createApp('', 1);
    const refs = await app.enqueueMany(range(12).map((n) => tasks[0].prepare({ n })));
    const status = { partition: '_:p', state: 'completed', final: true, outcome: 'succeeded', result: 1 };
    // Without the broker's headers, a response counts as that of a proxy.
    const real = await send(`${broker.url}/api/v1/workers`);
    const headers = [...real.headers].filter(([name]) => name !== 'content-length');
    let batches = 0;
    fetch.mock.mockImplementation(async (url, init) => {
      if (!url.includes('/status')) return await send(url, init);
      if (!url.includes('v1/messages/status')) return Response.json(status, { headers });
      batches += 1;
      if (hangs) await once(init.signal, 'abort');
      return Response.json({ statuses: [status] }, { headers });
    });
    const results = await Promise.all(refs.map((ref) => ref.result(hangs ? { timeout: 3200 } : {})));
    assert.deepEqual(results, Array(12).fill(1));
    if (!hangs) assert.equal(batches, 1);
  });
}

test('results arrive if retention is shortened under a shared wait, and the next round is late', async (t) => {
  const { createApp, parked } = await setUp(t, { clock });
  const { app, tasks } = createApp('', 1);
  const refs = await app.enqueueMany(range(12).map((n) => tasks[0].prepare({ n }, n === 11 ? { delay: '1s' } : {})));
  const results = Promise.all(refs.map((ref) => ref.result()));
  await parked(12);
  const late = new AbortController();
  const statuses: number[] = [];
  fetch.mock.mockImplementation(async (url, init) => {
    if (!String(init.body).includes('"waitMs"')) return await send(url, init);
    if (!late.signal.aborted) await once(late.signal, 'abort');
    const response = await send(url, init);
    statuses.push(response.status);
    return response;
  });
  await createApp('worker', 1, undefined, { forgetAfter: '1s' }).start();
  await until(async () => (await refs[10].status()).final, 'the first round is over');
  await clock.advance(1100);
  await until(async () => (await refs[11].status()).final, 'the last job has run');
  await clock.advance(6000);
  late.abort();
  assert.deepEqual(await results, range(12));
  assert.deepEqual(statuses, [409]);
  await clock.advance(20_000);
  await until(async () => (await refs[11].status()).state === 'unknown', 'the job is forgotten');
});
