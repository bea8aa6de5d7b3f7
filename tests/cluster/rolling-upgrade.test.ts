/** A cluster of an earlier release with three shards is upgraded broker by broker, under audited load. Needs the git history. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import type { BrokerProcess } from '../e2e/broker-process.ts';

// The harness reads this when it is loaded. The load then belongs to a tenant of shard 2.
Object.assign(process.env, { LANEMQ_TEST_SHARDS: '3' });
const { chooseSeed } = await import('../crash/seeded-random.ts');
const { brokerMain } = await import('../e2e/broker-process.ts');
const { eventually } = await import('../e2e/clock.ts');
const { buildRelease, latestRelease, mainOf } = await import('../install/release-build.ts');
const { BrokerCluster } = await import('./broker-cluster.ts');
const { ClusterLoad } = await import('./cluster-load.ts');
const { withoutNats } = await import('./nats-servers.ts');

const patienceMs = 120_000;

/** Retries a 503, since the brokers also hand shards over by themselves. */
async function send(
  client: BrokerProcess['client'],
  method: string,
  path: string,
  parts: object = {},
): Promise<string> {
  let text = '';
  const succeeds = async (): Promise<boolean> => {
    const { status, body } = await client.request(method, path, parts);
    text = JSON.stringify(body);
    assert.ok(status < 300 || status === 503, `${method} ${path}: ${status} ${text}`);
    return status < 300;
  };
  await eventually(succeeds, patienceMs, `${method} ${path} succeeds`);
  return text;
}

/** Uses what the load does not: a body too large for a frame, an event stream, and the calls about tenants. */
async function usePeerProtocol({ client, operator, url }: BrokerProcess): Promise<void> {
  const tenant = randomUUID();
  const json = { items: [{ queue: 'large', partition: tenant, payload: 'x'.repeat(300_000) }] };
  await send(client, 'POST', '/api/v1/push', { json });
  const streams = async (): Promise<boolean> => {
    const { body } = await fetch(`${url}/api/v1/resources/queues/large/partitions/${tenant}/events?from=all`);
    let bytes = 0;
    for await (const piece of body ?? []) {
      bytes += piece.length;
      if (bytes > 300_000) return true;
    }
    return false;
  };
  await eventually(streams, patienceMs, 'the message arrives as an event');
  await send(client, 'POST', '/api/v1/push', { json, headers: { 'x-queen-tenant': tenant } });
  await send(operator, 'POST', '/api/v1/resources/quota', { json: { tenant, maxQueues: 77 } });
  assert.match(await send(operator, 'GET', '/api/v1/resources/tenants'), /"maxQueues":77/);
  await send(operator, 'DELETE', '/api/v1/resources/tenant', { json: { tenant } });
  assert.doesNotMatch(await send(operator, 'GET', '/api/v1/resources/tenants'), /"maxQueues":77/);
}

/** Starts a cluster of the release under load. */
async function begin(t: TestContext, release: string) {
  const seed = chooseSeed('LANEMQ_CLUSTER_SEED');
  t.diagnostic(`LANEMQ_CLUSTER_SEED=${seed}`);
  const cluster = await BrokerCluster.start({ main: mainOf(await buildRelease(release)) });
  const load = await ClusterLoad.begin(cluster, 'upgrade', seed);
  t.after(() => {
    load.abandon();
    return cluster.dispose();
  });
  const upgrade = async (broker: BrokerProcess): Promise<void> => {
    broker.main = brokerMain;
    await broker.restart();
    await send(broker.client, 'GET', '/health');
    await load.goesOn();
  };
  const [first, second] = cluster.brokers;
  const lead = async (shard: number, to: string): Promise<void> => {
    const handOver = () => send(second.operator, 'POST', '/api/v1/raft/hand-over', { json: { shard, to } });
    await eventually(async () => JSON.parse(await handOver()).to === to, patienceMs, `${to} leads shard ${shard}`);
    await Promise.all([load.goesOn(), usePeerProtocol(first).then(() => usePeerProtocol(second))]);
  };
  return { brokers: cluster.brokers, load, upgrade, lead };
}

/** Shard 0 and the load's shard each go to the new build (b1) and back, so either build calls the other. */
const handOvers = [
  [0, 'b1'],
  [2, 'b1'],
  [0, 'b2'],
  [2, 'b3'],
] as const;

test(`a rolling upgrade from ${latestRelease} loses, duplicates and reorders nothing`, {
  skip: withoutNats,
}, async (t) => {
  const { brokers, load, upgrade, lead } = await begin(t, latestRelease);
  await upgrade(brokers[0]);
  for (const [shard, to] of handOvers) await lead(shard, to);
  for (const broker of brokers.slice(1)) await upgrade(broker);
  await usePeerProtocol(brokers[2]);
  await load.audit();
});

test('a rolling upgrade from 63253c20 also holds back what that release cannot read', {
  skip: withoutNats,
}, async (t) => {
  const { brokers, load, upgrade, lead } = await begin(t, '63253c20');
  const [first, second, third] = brokers;
  await upgrade(first);
  for (const [shard, to] of handOvers) {
    await lead(shard, to);
    // A new leader of shard 0 refuses to spread, and an old one ignores the option.
    for (const { client } of [first, second]) {
      const json = { queue: randomUUID(), options: { spread: true } };
      const { status, body } = await client.request<{ options: { spread: number } }>('POST', '/api/v1/configure', {
        json,
      });
      assert.ok(status === 503 || body.options.spread === 0, JSON.stringify(body));
    }
  }
  const oldMain = third.main;
  await upgrade(second);
  // An upgraded leader writes no links while a member could not read them.
  const json = { shard: 2, to: 'b1' };
  const leads = async () =>
    JSON.parse(await send(first.operator, 'POST', '/api/v1/raft/hand-over', { json })).to === 'b1';
  const filtered = '/api/v1/pop/queue/large?where=data=1';
  const refuses = async () =>
    /to be upgraded/.test(
      (await first.client.request('GET', `${filtered}&consumerGroup=${randomUUID()}`)).bytes.toString(),
    );
  await eventually(async () => (await leads()) && refuses(), patienceMs, 'a filter is refused');
  await upgrade(third);
  assert.match(await send(third.client, 'GET', `${filtered}&consumerGroup=g`), /"filtered":true/);
  await usePeerProtocol(third);
  await load.audit();

  const spread = { queue: 'spread', options: { spread: true } };
  assert.match(await send(third.client, 'POST', '/api/v1/configure', { json: spread }), /"spread":3/);
  // An old build that returns cannot read the placement, so it leads nothing.
  await third.stop();
  await send(first.client, 'POST', '/api/v1/configure', { json: { ...spread, queue: 'later' } });
  third.main = oldMain;
  await third.launch();
  await eventually(async () => /newer release/.test(third.output), patienceMs, 'the old build reports the record');
  assert.equal((await third.client.request('GET', '/health')).status, 503);
  const items = Array.from({ length: 30 }, (_, i) => ({ queue: 'later', partition: `${i}`, payload: i }));
  await send(second.client, 'POST', '/api/v1/push', { json: { items } });
});
