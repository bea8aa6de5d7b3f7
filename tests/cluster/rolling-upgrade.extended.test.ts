/** A cluster of the latest release with three shards is upgraded broker by broker, under audited load. Needs the git history. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import type { BrokerProcess } from '../support/broker-process.ts';

// The harness reads this when it is loaded. The load then belongs to a tenant of shard 2.
Object.assign(process.env, { LANEMQ_TEST_SHARDS: '3' });
const { chooseSeed } = await import('../support/seeded-random.ts');
const { ackOf } = await import('../support/broker-client.ts');
const { brokerMain } = await import('../support/broker-process.ts');
const { eventually } = await import('../support/clock.ts');
const { buildRelease, latestRelease, mainOf } = await import('../support/release-build.ts');
const { BrokerCluster } = await import('../support/cluster/broker-cluster.ts');
const { ClusterLoad } = await import('../support/cluster/cluster-load.ts');
const { EphemeralLoad } = await import('./ephemeral-load.ts');
const { withoutNats } = await import('../support/cluster/nats-servers.ts');
const { SdkStream } = await import('./sdk-stream.ts');
const { tenantHeaders } = await import('../support/tested-shards.ts');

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

async function sendTransactionBatch(client: BrokerProcess['client']): Promise<void> {
  const transactions = ['a', 'b'].map((partition) => ({
    operations: [{ type: 'push', items: [{ queue: 'batched', partition, payload: 1 }] }],
  }));
  const batch = await send(client, 'POST', '/api/v1/transaction/batch', { json: { transactions } });
  assert.deepEqual(
    JSON.parse(batch).responses.map(({ status }) => status),
    [200, 200],
  );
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
  await send(client, 'POST', '/api/v1/ephemeral/push', { json: { queue: tenant, messages: [{ payload: 'brief' }] } });
  assert.match(await send(client, 'GET', `/api/v1/ephemeral/pop?queue=${tenant}&autoAck=true`), /brief/);
  await sendTransactionBatch(client);
  await send(client, 'POST', '/api/v1/push', { json, headers: { 'x-queen-tenant': tenant } });
  await send(operator, 'POST', '/api/v1/resources/quota', { json: { tenant, maxQueues: 77 } });
  assert.match(await send(operator, 'GET', '/api/v1/resources/tenants'), /"maxQueues":77/);
  await send(operator, 'DELETE', '/api/v1/resources/tenant', { json: { tenant } });
  assert.doesNotMatch(await send(operator, 'GET', '/api/v1/resources/tenants'), /"maxQueues":77/);
}

/** Starts a cluster of the release under load. */
async function begin(t: TestContext) {
  const seed = chooseSeed('LANEMQ_TEST_CLUSTER_SEED');
  t.diagnostic(`LANEMQ_TEST_CLUSTER_SEED=${seed}`);
  const cluster = await BrokerCluster.start({ main: mainOf(await buildRelease(latestRelease)) });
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
  const handOver = async (shard: number, to: string): Promise<boolean> =>
    JSON.parse(await send(second.operator, 'POST', '/api/v1/raft/hand-over', { json: { shard, to } })).to === to;
  const lead = async (shard: number, to: string): Promise<void> => {
    await eventually(() => handOver(shard, to), patienceMs, `${to} leads shard ${shard}`);
    await Promise.all([load.goesOn(), usePeerProtocol(first).then(() => usePeerProtocol(second))]);
  };
  return { cluster, brokers: cluster.brokers, load, upgrade, lead };
}

/** Starts an SDK's load on a spread queue. */
async function beginStream(t: TestContext, brokers: readonly BrokerProcess[]) {
  await send(brokers[0].client, 'POST', '/api/v1/configure', { json: { queue: 'spread', options: { spread: true } } });
  const stream = new SdkStream('spread', { urls: brokers.map(({ url }) => url), headers: tenantHeaders });
  t.after(() => stream.abandon());
  return stream;
}

async function honoursKeys({ client }: BrokerProcess): Promise<boolean> {
  const headers = { 'idempotency-key': 'any' };
  return 'idempotency-key' in (await client.request('GET', '/api/v1/raft/liveness', { headers })).headers;
}

async function increment({ client }: BrokerProcess, key: string): Promise<number> {
  const json = [{ op: 'incr', ns: 'upgrade', key: 'count', delta: 1, forever: true }];
  const headers = { 'idempotency-key': key };
  return JSON.parse(await send(client, 'POST', '/api/v1/kv', { json, headers })).results[0].value;
}

/** Shard 0 and the load's shard each go to the new build (b1) and back, so either build calls the other. */
const handOvers = [
  [0, 'b1'],
  [2, 'b1'],
  [0, 'b2'],
  [2, 'b3'],
] as const;

const jobsPath = '/api/v1/resources/queues/records';

/** Runs a job whose result is its partition. */
async function finishJob({ client }: BrokerProcess, partition: string): Promise<void> {
  await send(client, 'POST', '/api/v1/configure', {
    json: { queue: 'records', options: { forgetAfterSeconds: 3600 } },
  });
  await send(client, 'POST', '/api/v1/push', {
    json: { items: [{ queue: 'records', partition, transactionId: 't', payload: 1 }] },
  });
  const headers = { 'idempotency-key': `pop-${partition}` };
  const [job] = JSON.parse(await send(client, 'GET', '/api/v1/pop/queue/records?wait=true', { headers })).messages;
  await send(client, 'POST', '/api/v1/ack', { json: { ...ackOf(job), result: partition } });
}

test(`a rolling upgrade from ${latestRelease} loses, duplicates and reorders nothing`, {
  skip: withoutNats,
}, async (t) => {
  const { cluster, brokers, load, upgrade, lead } = await begin(t);
  const stream = await beginStream(t, brokers);
  for (const broker of brokers) await eventually(() => honoursKeys(broker), patienceMs, 'keys are honoured');
  const keys = ['before'];
  assert.equal(await increment(brokers[0], 'before'), 1);
  // Each build must recognise the keys that the other has recorded, whichever of them forwards the request.
  const repeatAll = async (): Promise<void> => {
    for (const broker of brokers) {
      for (const [index, key] of keys.entries()) assert.equal(await increment(broker, key), index + 1);
    }
  };
  await finishJob(brokers[0], 'before');
  await upgrade(brokers[0]);
  for (const [shard, to] of handOvers) {
    await lead(shard, to);
    await stream.goesOn();
    keys.push(`${shard}-${to}`);
    await finishJob(brokers[0], `${shard}-${to}`);
    await send(brokers[0].client, 'GET', `${jobsPath}/jobs/counts`);
    await repeatAll();
  }
  for (const broker of brokers.slice(1)) await upgrade(broker);
  await usePeerProtocol(brokers[2]);
  await Promise.all([load.audit(), stream.audit()]);
  await repeatAll();
  assert.equal(
    JSON.parse(await send(brokers[1].client, 'GET', `${jobsPath}/jobs/counts`)).counts.succeeded,
    keys.length,
  );
  await finishJob(brokers[1], 'after');
  const ephemeral = await EphemeralLoad.begin(brokers, 'upgraded');
  t.after(() => ephemeral.abandon());
  await brokers[0].restart();
  await cluster.ready();
  await ephemeral.audit();
  for (const partition of [...keys, 'after']) {
    const status = JSON.parse(
      await send(brokers[0].client, 'GET', `${jobsPath}/partitions/${partition}/messages/t/status`),
    );
    assert.deepEqual([status.result, 'finishedAt' in status], [partition, true]);
  }
});
