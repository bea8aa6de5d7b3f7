/** When a broker writes on its event loop, and what happens if the disk stalls during such a write. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

const nodeArgs = ['--import', new URL('./stalled-disk-preload.js', import.meta.url).href];

async function start(t, shards: number, ...args: string[]) {
  const broker = await BrokerProcess.start({ nodeArgs, args: ['--shards', String(shards), ...args] });
  t.after(() => broker.dispose());
  const push = async (name: string, count = 1, rest = ''): Promise<void> => {
    for (let n = 0; n < count; n++)
      await broker.client.push([{ queue: 'q', partition: name, payload: [`payload ${name}`, rest] }]);
  };
  await push('warm', 50);
  return { broker, push, blockers: () => new Set(broker.output.match(/(?<=^blocked by )\w+/gm)) };
}

test('a stall costs no lease, and the thread pool writes until the disk has been quick again', async (t) => {
  const { broker, push, blockers } = await start(t, 1);
  const [message] = await broker.client.pop('q', { partition: 'warm', leaseSeconds: 1 });
  await push('large', 1, 'x'.repeat(20_000));
  await push('stall');
  assert.deepEqual(await broker.client.pop('q', { partition: 'warm' }), []);
  assert.equal((await broker.client.ackOne(message)).success, true);
  await push('wary', 50);
  await push('later', 100);
  await until(async () => blockers().has('later'), 'a write blocks again');
  assert.deepEqual([...blockers()], ['warm', 'stall', 'later']);
});

test('the write of a pop does not block, since a client that leaves during a stall must return its messages', async (t) => {
  const { broker, blockers } = await start(t, 1);
  // The pop's entry registers the group, so the preload finds this name in it.
  const query = 'consumerGroup=payload%20pop&subscriptionMode=all';
  assert.equal((await broker.client.request('GET', `/api/v1/pop/queue/q?${query}`)).status, 200);
  await broker.stop();
  assert.deepEqual([...blockers()], ['warm']);
});

for (const queue of ['q', 'new']) {
  test(`no write blocks once a queue caps its leases (${queue})`, async (t) => {
    const { broker, push, blockers } = await start(t, 1);
    await broker.client.request('POST', '/api/v1/configure', { json: { queue, options: { maxLeaseSeconds: 600 } } });
    await push('capped');
    await broker.stop();
    assert.deepEqual([...blockers()], ['warm']);
  });
}

test('no write blocks a thread that other shards depend on', async (t) => {
  const { broker, blockers } = await start(t, 2);
  await broker.stop();
  assert.deepEqual([...blockers()], []);
});

test('no write blocks while a lock is held or an ephemeral queue exists, since a stall extends neither', async (t) => {
  const { broker, push, blockers } = await start(t, 1);
  const post = (path: string, json: object) => broker.client.request('POST', `/api/v1/${path}`, { json });
  const acquired = await post('locks', { operations: [{ op: 'acquire', name: 'l', ttlSeconds: 1 }] });
  await push('locked');
  await post('locks', { operations: [{ op: 'release', name: 'l', token: acquired.body.results[0].token }] });
  await push('released');
  await post('ephemeral/push', { queue: 'e', messages: [{ payload: 1 }] });
  await push('ephemeral');
  await broker.client.request('DELETE', '/api/v1/ephemeral/queue/e');
  await push('deleted');
  await until(async () => blockers().has('deleted'), 'a write blocks again');
  assert.deepEqual([...blockers()], ['warm', 'released', 'deleted']);
});

test('the first write of a segment does not block, since turns could run before its stall is noticed', async (t) => {
  const { broker, push, blockers } = await start(t, 1, '--segment-bytes', '64KiB');
  await push('rolling', 30, 'x'.repeat(10_000));
  await broker.stop();
  assert.deepEqual([...blockers()], ['warm', 'rolling']);
});

test('a key that is renewed in time survives a stall', async (t) => {
  const { broker, push } = await start(t, 1);
  const put = (json: object) => broker.client.request('PUT', '/api/v1/kv/leaders/k', { json });
  const { version } = (await put({ value: 1, ttlSeconds: 1 })).body;
  // The clock moves only while the loop is blocked, so the renewal stands for one that waited in its socket.
  await push('stall');
  assert.equal((await put({ value: 2, ttlSeconds: 1, expect: version })).body.applied, true);
});
