/** A cluster keeps the data format of the latest release until all members are upgraded. */
import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { brokerMain } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { send } from '../support/encrypted-copies.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';

const main = mainOf(await buildRelease(latestRelease));

/** Two members, of which the upgraded one leads. */
async function startMixed(t: TestContext) {
  const cluster = await BrokerCluster.start({ main, nats: 1, brokers: 2, shards: 1 });
  t.after(() => cluster.dispose());
  const old = await cluster.owner();
  const upgraded = cluster.brokers.find((broker) => broker !== old);
  upgraded.main = brokerMain;
  await upgraded.restart();
  await cluster.ready();
  await cluster.handOver(old);
  await cluster.owner([upgraded]);
  return { cluster, old, upgraded };
}

test('a member of the release follows what would raise the format', { skip: withoutNats }, async (t) => {
  const { cluster, old, upgraded } = await startMixed(t);
  const client = upgraded.operator;
  await client.configure('q');
  await client.configure('reader', { from: 'q' });
  await client.push(['p', 'erased'].map((partition) => ({ queue: 'q', partition, payload: 1 })));
  await send(client, 'POST consumer-groups/g/queues/q/seek', { toBeginning: true });
  const links = await client.pop('reader', { batch: 2, partitions: 2 });
  for (const { partitionId, transactionId } of links)
    await send(client, 'POST traces', { partitionId, transactionId, traceNames: ['t'], data: 1 });
  await client.ack(links, 'dlq', 'lanemq:encrypted:x');
  const erase = (path: string) => client.request('DELETE', `/api/v1/resources/queues/q${path}?force=true`);
  for (const path of ['/partitions/erased', '']) assert.match(String((await erase(path)).bytes), /traces .* upgraded/);
  const ns = { name: 'n', queue: 'q', partition: 'only-keys' };
  await send(client, 'POST kv', [{ op: 'put', ns, key: 'k', value: 1, forever: true }]);
  await send(client, 'DELETE resources/queues/q/partitions/only-keys');
  const json = { queue: 'exact', options: { from: 'q', where: 'data = 9007199254740993' } };
  const filterExactly = () => client.request('POST', '/api/v1/configure', { json });
  const { status, bytes } = await filterExactly();
  assert.match(`${status} ${bytes}`, /^503 .*once all brokers are upgraded/);
  const history = await client.request('POST', '/api/v1/configure', { json: { queue: 'h', kind: 'history' } });
  assert.equal(history.status, 503);

  await cluster.handOver(upgraded);
  await cluster.owner([old]);
  assert.equal((await old.operator.pop('q', { group: 'g', partitions: 1 })).length, 1);
  assert.match(await send(old.operator, 'GET resources/queues/q'), /"partitionsTotal":2\b/);
  assert.match(await send(old.operator, 'GET dlq?queue=reader'), /lanemq:encrypted:x/);
  await using sdk = new LaneClient({ url: upgraded.url, logger: null });
  await assert.rejects(sdk.queue('h').configure({ kind: 'history' }), /all brokers to be upgraded/);

  old.main = brokerMain;
  await old.restart();
  await cluster.ready();
  await eventually(async () => (await filterExactly()).status === 200, 60_000, 'the filter is taken');
  const isTraced = async (name: string): Promise<boolean> => {
    const { transactionId } = links.find(({ partition }) => partition === name);
    return (await send(client, 'GET traces/by-name/t')).includes(transactionId);
  };
  assert.ok(await isTraced('erased'));
  assert.equal((await erase('/partitions/erased')).status, 200);
  assert.deepEqual([await isTraced('erased'), await isTraced('p')], [false, true]);

  // One of the two members forwards the conditions of a cached state.
  for (const { url } of [old, upgraded]) {
    await using own = new LaneClient({ url, logger: null });
    const queue = own.queue<number>('h');
    await queue.configure({ kind: 'history' });
    const sums = queue.entities({ initial: 0, evolve: (sum, n) => sum + n });
    const { nextOffset } = await sums.execute('a', () => [5]);
    await queue.partition('a').truncate({ before: nextOffset });
    assert.equal((await sums.execute('a', () => [1])).state, 1);
  }
});

test('a leader of the release honours what an upgraded one has accepted', { skip: withoutNats }, async (t) => {
  const { cluster, old, upgraded } = await startMixed(t);
  const client = upgraded.operator;
  const acquires = async (owner: string): Promise<boolean> => {
    const json = { operations: [{ op: 'acquire', namespace: 'billing', name: 'run', owner, ttlSeconds: 600 }] };
    return (await client.request('POST', '/api/v1/locks', { json })).bytes.includes('"acquired":true');
  };
  const isHeld = await acquires('first');
  await client.configure('q');
  const json = { queue: 'reader', options: { from: 'q', where: 'partition = 42' } };
  const filter = await client.request('POST', '/api/v1/configure', { json });

  await cluster.handOver(upgraded);
  await cluster.owner([old]);
  await t.test('a lock in a namespace has one holder', async () => {
    assert.notDeepEqual([isHeld, await acquires('second')], [true, true]);
  });
  await t.test('a filter that compares a name with a number is refused, or matches', async () => {
    await client.push([{ queue: 'q', partition: '42', payload: 1 }]);
    if (filter.status === 200) assert.equal((await client.pop('reader')).length, 1);
    else assert.equal(filter.status, 503);
  });
});
