/** Fetched jobs in the conditions that the job model lacks: a blocked event loop and a slow network. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

async function setUp(t, handler, options = {}) {
  const broker = await BrokerProcess.pooled(options);
  const app = new App({ url: broker.url, logger: null });
  const queue = app.queue('q');
  const task = queue.task({ name: 't' }, handler);
  const worker = new Worker(app, { concurrency: 4 });
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  const enqueue = (length, options) => app.enqueueMany(Array.from({ length }, (_, n) => task.prepare({ n }, options)));
  return { url: `${broker.url}/api/v1`, app, queue, worker, enqueue };
}

test('no job starts after a pause that came while another blocked the event loop', async (t) => {
  let runs = 0;
  const { url, queue, worker, enqueue } = await setUp(t, () => {
    const pause = `fetch('${url}/resources/queues/q/pause', { method: 'POST' }).then((r) => process.exit(+!r.ok))`;
    if (++runs === 1) execFileSync(process.execPath, ['-e', pause]);
  });
  const refs = await enqueue(4);
  await worker.start();
  await until(async () => runs > 0 && (await queue.counts()).running === 0, 'the worker holds no job');
  assert.equal(runs, 1);
  await queue.resume();
  for (const ref of refs) {
    await ref.result();
    assert.equal((await ref.status()).attempts, 1);
  }
});

test('jobs run although every response takes longer than a worker may wait to start one', async (t) => {
  const send = fetch;
  const slow = t.mock.method(globalThis, 'fetch', (...request) => send(...request).then((reply) => sleep(300, reply)));
  const { worker, enqueue } = await setUp(t, ({ n }) => n);
  const refs = await enqueue(20, { lane: 'x' });
  await worker.start();
  assert.equal(await refs[19].result(), 19);
  assert.ok(slow.mock.calls.some((call) => String(call.arguments[0]).endsWith('/extend')));
});

test('a long poll tells a worker how long it has waited, and no more', async (t) => {
  const { url, enqueue } = await setUp(t, () => {});
  const sentAtMs = performance.now();
  const poll = fetch(`${url}/pop/queue/q?wait=true&timeout=60000`, { headers: { 'LaneMQ-Confirm': '1' } });
  await until(async () => (await (await fetch(`${url}/resources/tenant`)).json()).use.parkedPolls === 1, 'it waits');
  await sleep(200);
  await enqueue(1);
  const waitedMs = Number((await poll).headers.get('LaneMQ-Waited'));
  assert.ok(waitedMs >= 195 && waitedMs <= performance.now() - sentAtMs, String(waitedMs));
});

test('a worker gets deadlines and logs in the binary form', async (t) => {
  const requests = t.mock.method(globalThis, 'fetch');
  const { worker, enqueue } = await setUp(t, async (_, job) => {
    const { expiresAt = null } = job.message;
    const first = await job.step('deadline', () => expiresAt);
    if (job.attempt === 1) throw new Error('once more');
    return [first && Date.parse(first), job.message.hasLog];
  });
  const expires = new Date(Date.now() + 3_600_000);
  const refs = [...(await enqueue(1)), ...(await enqueue(1, { expires }))];
  await worker.start();
  const [plain, [deadline, hasLog]] = await Promise.all(refs.map((ref) => ref.result()));
  await worker.stop();
  assert.deepEqual([plain, hasLog], [[null, true], true]);
  assert.ok(Math.abs(deadline - expires.getTime()) < 1000);
  const pops = requests.mock.calls.filter((call) => String(call.arguments[0]).includes('/pop/'));
  const types = await Promise.all(
    pops.map(({ result }) =>
      result.then(
        ({ headers }) => headers.get('content-type'),
        () => null,
      ),
    ),
  );
  assert.deepEqual([...new Set(types.filter(Boolean))], ['application/x-lanemq-popped']);
});

test('the old child of a rewound parent does not run again, however soon the seek comes', async (t) => {
  const { url, queue, worker } = await setUp(t, () => {});
  const runs: string[] = [];
  const child = queue.task({ name: 'child' }, (_, job) => void runs.push(job.id));
  const parent = queue.task({ name: 'parent' }, (_, job) => job.gather('all', [child.prepare()]));
  await worker.start();
  const ref = await parent.enqueue();
  for (let round = 0; round < 4; round++) {
    await ref.result();
    const body = JSON.stringify({ timestamp: '2000-01-01T00:00:00Z' });
    assert.ok((await fetch(`${url}/consumer-groups/__QUEUE_MODE__/queues/q/seek`, { method: 'POST', body })).ok);
  }
  await ref.result();
  assert.deepEqual([runs.length, new Set(runs).size], [5, 5]);
});

test('nor does it run while a long seek has reached its lane, but not yet that of its parent', async (t) => {
  const { url, app, queue, worker, enqueue } = await setUp(t, () => {});
  const seek = async (target) => {
    const request = { method: 'POST', body: JSON.stringify(target) };
    assert.ok((await fetch(`${url}/consumer-groups/__QUEUE_MODE__/queues/q/seek`, request)).ok);
  };
  const runs: string[] = [];
  const child = queue.task({ name: 'child' }, (_, job) => void runs.push(job.id));
  const parent = queue.task({ name: 'parent' }, (_, job) =>
    job.gather('all', [child.prepare(undefined, { lane: 'first' })]),
  );
  // A seek moves the lanes in the order of their creation.
  await enqueue(1, { lane: 'first' });
  await app.client
    .queue('q')
    .pushMany(Array.from({ length: 30_000 }, (_, n) => ({ partition: `_:${n}`, value: { task: 'filler' } })));
  await seek({ toEnd: true });
  await worker.start();
  const ref = await parent.enqueue();
  const { enqueuedAt } = await ref.status();
  for (let round = 0; round < 3; round++) {
    await ref.result();
    await seek({ timestamp: new Date(enqueuedAt.getTime() - 1) });
  }
  await ref.result();
  assert.deepEqual([runs.length, new Set(runs).size], [4, 4]);
});

test('nor in a spread queue, whose shards are rewound at different times', async (t) => {
  const { url, app, queue, worker } = await setUp(t, () => {}, { args: ['--shards', '3'] });
  const seek = async (target) => {
    const request = { method: 'POST', body: JSON.stringify(target) };
    assert.ok((await fetch(`${url}/consumer-groups/__QUEUE_MODE__/queues/q/seek`, request)).ok);
  };
  const accounts = [...'abcdefgh'];
  const runs: string[] = [];
  const child = queue.task({ name: 'child' }, (_, job) => void runs.push(job.id));
  const children = () => accounts.map((account) => child.prepare(undefined, { account, lane: 'first' }));
  const parent = queue.task({ name: 'parent' }, (_, job) => job.gather('all', children()));
  const plain = app.client.queue('q');
  await plain.configure({ spread: 3, accountSeparator: ':' });
  await app.enqueueMany(children());
  // The home shard, which has the lowest IDs, is rewound last. It has to wait for this account's shard.
  const firsts = (await Promise.all(accounts.map((account) => plain.partition(`${account}:first`).pop()))).flat();
  const [slow] = firsts.sort((a, b) => Number(b.partitionId) - Number(a.partitionId))[0].partition;
  await plain.pushMany(
    Array.from({ length: 30_000 }, (_, n) => ({ partition: `${slow}:${n}`, value: { task: 'filler' } })),
  );
  await seek({ toEnd: true });
  await worker.start();
  const timestamp = new Date(Date.now() + 1);
  await sleep(2);
  // Each shard has parents and children.
  const refs = await app.enqueueMany(accounts.map((account) => parent.prepare(undefined, { account })));
  for (let round = 0; round < 2; round++) {
    if (round > 0) await seek({ timestamp });
    for (const ref of refs) await ref.result();
  }
  assert.deepEqual([runs.length, new Set(runs).size], [128, 128]);
});
