/** Outcomes, logs and suspension through failovers. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { test } from 'node:test';
import { limits } from '@lanemq/protocol';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { EventReader } from '../support/event-reader.ts';
import { JobCalls, suspension } from '../support/job-calls.ts';

/** The timeout only guards against a hang, such as on an event stream that should have been ended. */
const settings = { skip: withoutNats, timeout: 300_000 };

test('jobs survive a failover', settings, async (t) => {
  const cluster = await BrokerCluster.start({ brokers: 2, shards: 2 });
  t.after(() => cluster.dispose());
  const [follower, leader] = cluster.brokers;
  // The partition `p` of a spread queue is in shard 0. Each broker leads one shard, so that balancing moves none.
  await cluster.arrange([1, 0], {});
  const jobs = new JobCalls(leader, 'waits');
  const job = await jobs.start({ spread: true, leaseTime: 3600 });
  const dropped = new JobCalls(leader, 'dropped');
  const options = { retryLimit: 0, deadLetterQueue: false, dlqAfterMaxRetries: false };
  await dropped.ack(await dropped.start(options), { status: 'failed', error: 'no' });
  await jobs.append(job, { name: 'x', value: 1 });
  await jobs.ack(job, suspension);
  const failing = new JobCalls(leader, 'fails');
  await failing.ack(await failing.start(), { status: 'failed', error: 'the bank is down' });
  const reader = await EventReader.open(follower, `/api/v1/${jobs.path}/log/events`);
  assert.equal((await reader.next(1))[0].data.value, 1);

  await leader.kill();
  for (const shard of [0, 1]) await cluster.owner([follower], shard);
  assert.deepEqual(await reader.next(1), []);
  assert.equal((await new JobCalls(follower, 'fails').status()).lastError, 'the bank is down');
  assert.equal((await new JobCalls(follower, 'dropped').status()).outcome, 'dropped');
  const moved = new JobCalls(follower, 'waits');
  assert.equal(await moved.take(), undefined);
  const woken = moved.take('?wait=true&timeout=60000');
  assert.equal((await moved.sendEvent('go', 2)).status, 200);
  assert.deepEqual((await moved.append(await woken, { name: 'x', value: 3 })).stored, [false]);
  assert.deepEqual(await moved.values(), [1, 2]);
});

test('a pop is repeated and cancelled at another broker, after a failover', settings, async (t) => {
  const cluster = await BrokerCluster.start({ brokers: 2, shards: 2 });
  t.after(() => cluster.dispose());
  const [survivor, lost] = cluster.brokers;
  await cluster.arrange([1, 0], {});
  await new JobCalls(lost, 'q').call('POST', 'configure', { queue: 'q', options: { spread: true, leaseTime: 3600 } });
  await lost.client.push([...'abcdefgh'].map((partition) => ({ queue: 'q', partition, payload: 1 })));
  const pop = async ({ client }, id: string) =>
    (await client.request('GET', '/api/v1/pop/queue/q', { headers: { 'LaneMQ-Pop-Id': id } })).body?.messages ?? [];
  // The shards take turns, so each gives a lease.
  const ids = [randomUUID(), randomUUID()];
  const first = [await pop(lost, ids[0]), await pop(lost, ids[1])];
  assert.deepEqual([await pop(survivor, ids[0]), await pop(survivor, ids[1])], first);

  await lost.kill();
  for (const shard of [0, 1]) await cluster.owner([survivor], shard);
  assert.deepEqual([await pop(survivor, ids[0]), await pop(survivor, ids[1])], first);
  for (const [index, id] of ids.entries()) {
    await new JobCalls(survivor, 'q').call('POST', `pops/${id}/cancel`);
    const [again] = await survivor.client.pop('q', { partition: first[index][0].partition });
    assert.equal(again.deliveryAttempt, 1);
  }
});

test("a pause waits for the start window of the previous leader's leases", settings, async (t) => {
  const cluster = await BrokerCluster.start({ brokers: 2, shards: 1 });
  t.after(() => cluster.dispose());
  const leader = await cluster.owner(cluster.brokers, 0);
  const next = 1 - cluster.brokers.indexOf(leader);
  await new JobCalls(leader, 'q').call('POST', 'push', { items: [{ queue: 'q', payload: 1 }] });
  const poppedAtMs = performance.now();
  await leader.client.request('GET', '/api/v1/pop/queue/q', { headers: { 'LaneMQ-Confirm': '1' } });
  const json = { shard: 0, to: `b${next + 1}` };
  assert.equal((await leader.operator.request('POST', '/api/v1/raft/hand-over', { json })).status, 200);
  await new JobCalls(cluster.brokers[next], 'q').call('POST', 'resources/queues/q/pause');
  assert.ok(performance.now() - poppedAtMs >= limits.startWindowMs);
});

test(
  'a heartbeat at any broker ends the polls of a worker of 0.10, and keeps the leases that it has not read',
  settings,
  async (t) => {
    const cluster = await BrokerCluster.start({ brokers: 2, shards: 2 });
    t.after(() => cluster.dispose());
    await cluster.arrange([1, 0], {});
    const headers = { 'LaneMQ-Confirm': '1' };
    // A tenant's first spread queue changes the path of its heartbeats.
    for (const [queue, spread] of [
      ['plain', false],
      ['spread', true],
    ] as const) {
      const calls = cluster.brokers.map((broker) => new JobCalls(broker, queue));
      await calls[0].call('POST', 'configure', { queue, options: { spread, leaseTime: 50 } });
      for (const [at, broker] of cluster.brokers.entries()) {
        const name = `worker-${at}`;
        const heartbeat = { id: name, name, slots: 1, queues: [{ queue, tasks: [], running: 0 }], stopping: true };
        const beat = (fields = {}) => calls[at].call('POST', 'workers/heartbeat', { ...heartbeat, ...fields });
        const pop = (consumer: string) =>
          broker.client.request(
            'GET',
            `/api/v1/pop/queue/${queue}?wait=true&timeout=300000&batch=1&consumer=${consumer}`,
            { headers },
          );

        let hasEnded = false;
        const poll = pop(name).finally(() => {
          hasEnded = true;
        });
        await until(() => beat().then(() => hasEnded), 'the poll has ended');
        assert.equal((await poll).status, 204);

        const items = ['a', 'b', 'c', 'd'].map((partition) => ({ queue, partition, payload: 1 }));
        await calls[at].call('POST', 'push', { items });
        const jobs = [];
        for (const consumer of [name, name, name, 'other']) jobs.push((await pop(consumer)).body.messages[0]);
        const endOf = async ({ leaseId }) =>
          (await calls[at].call('POST', `lease/${leaseId}/extend`, { seconds: 1 })).newExpiresAt;
        const before = await Promise.all(jobs.map(endOf));
        const moved = async () => (await Promise.all(jobs.map(endOf))).map((end, index) => end > before[index]);
        const { unreadLeases } = await beat({ ttlSeconds: 60, knownLeases: [jobs[0].leaseId] });
        assert.deepEqual(unreadLeases.sort(), [jobs[1].leaseId, jobs[2].leaseId].sort());
        assert.deepEqual(await moved(), [false, true, true, false]);
        for (const job of jobs) await calls[at].ack(job);
      }
    }
  },
);
