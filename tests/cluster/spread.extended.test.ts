/** A standalone broker with a spread queue becomes a cluster of three, in which any broker serves spread queues. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { Message } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { names } from '../support/spread-tenant.ts';

const args = ['--trust-tenant-header', 'true'];
const operator = '00000000-0000-0000-0000-000000000001';
const named = '7e7a2700-0000-4000-8000-000000000001';

/** A tenant's requests to one broker. None of them is retried, so a stale map must not show. */
function via({ client }: BrokerProcess, tenant = named) {
  const request = (method: string, path: string, json?: object) =>
    // biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many responses
    client.request<any>(method, `/api/v1/${path}`, { headers: { 'x-queen-tenant': tenant }, json });
  const send = async (method: string, path: string, json?: object) => {
    const { status, body } = await request(method, path, json);
    assert.ok(status < 300, `${method} ${path}: ${status} ${JSON.stringify(body)}`);
    return body;
  };
  return {
    request,
    send,
    configure: (queue: string, spread: boolean | number = true) =>
      send('POST', 'configure', { queue, options: { spread } }),
    delete: (queue: string) => send('DELETE', `resources/queues/${queue}`),
    push: (queue: string, payload: string) =>
      send('POST', 'push', { items: names.map((partition) => ({ queue, partition, payload })) }),
    /** Consumes the queue, which must hold one push in `width` shards. */
    async expect(queue: string, payload: string, width: number, mode = 'all'): Promise<void> {
      const all: Message[] = [];
      for (;;) {
        const body = await send(
          'GET',
          `pop/queue/${queue}?consumerGroup=g&subscriptionMode=${mode}&batch=99&partitions=64`,
        );
        if (!body?.messages) break;
        all.push(...body.messages);
      }
      assert.deepEqual(
        all.map(({ data }) => data),
        width === 0 ? [] : names.map(() => payload),
      );
      assert.equal(new Set(all.map(({ partitionId }) => Math.floor(Number(partitionId) / 2 ** 36))).size, width);
      if (width === 0) return;
      const acknowledgments = all.map(({ transactionId, partitionId, leaseId }) => ({
        transactionId,
        partitionId,
        leaseId,
      }));
      for (const { success } of await send('POST', 'ack/batch', { consumerGroup: 'g', acknowledgments }))
        assert.ok(success);
    },
  };
}

describe('spread queues in a cluster', { skip: withoutNats }, () => {
  let solo: BrokerProcess;
  let cluster: BrokerCluster;
  const rotated = (by: number, tenant = named) => [0, 1, 2].map((i) => via(cluster.brokers[(i + by) % 3], tenant));

  before(async () => {
    solo = await BrokerProcess.start({ args: [...args, '--shards', '3'] });
    await via(solo).configure('old');
    await via(solo).push('old', 'solo');
    await solo.stop();
    // With a long lease, a busy machine causes no failover.
    cluster = await BrokerCluster.start({
      shards: 3,
      args,
      hasProxies: true,
      dataFolder: solo.dataFolder,
    });
    const first = () => rotated(0)[0].request('POST', 'configure', { queue: 'first', spread: true });
    await until(async () => (await first()).status === 200, 'all members have reported');
  });
  after(async () => {
    await cluster?.dispose();
    await solo.dispose();
  });

  it('keeps the queue of the standalone broker', () => via(cluster.brokers[2]).expect('old', 'solo', 3));

  for (const tenant of [operator, named]) {
    it(`every broker sees a creation or deletion at once: ${tenant}`, async () => {
      for (const [round, width] of [3, 2, 0, 3, 0, 2].entries()) {
        const [a, b, c] = rotated(round, tenant);
        if (width > 0) assert.equal((await a.configure('q', width)).options.spread, width);
        await b.push('q', `${round}`);
        assert.equal((await a.send('GET', 'resources/queues/q')).partitions.length, names.length);
        await c.expect('q', `${round}`, width || 1);
        await a.delete('q');
      }
    });
  }

  it('accepts the same configuration from all brokers at once', async () => {
    const configured = await Promise.all(rotated(0).map((broker) => broker.configure('raced')));
    assert.equal(new Set(configured.map(({ queueId }) => queueId)).size, 1);
  });

  it('does not disturb a long poll on another queue', async () => {
    const [a, b, c] = rotated(0);
    await a.configure('polled');
    const polls = [a, b, c].map((each, i) =>
      each.send('GET', `pop/queue/polled?consumerGroup=${i}&subscriptionMode=all&wait=true&timeout=60000`),
    );
    await b.configure('other');
    await b.delete('other');
    await c.push('polled', 'late');
    for (const { messages } of await Promise.all(polls)) assert.equal(messages[0].data, 'late');
  });

  it('leaves no lease behind while long polls race and epochs rise', async () => {
    const brokers = rotated(0);
    const rounds = 10;
    await brokers[0].configure('raced');
    const seen = { true: 0, false: 0 };
    let isOver = false;
    const consume = async (broker: (typeof brokers)[number], autoAck: keyof typeof seen): Promise<void> => {
      const query = `consumerGroup=${autoAck}&autoAck=${autoAck}&subscriptionMode=all&leaseSeconds=3600&batch=99&partitions=64`;
      while (!isOver) {
        const messages: Message[] =
          (await broker.send('GET', `pop/queue/raced?${query}&wait=true&timeout=300`))?.messages ?? [];
        seen[autoAck] += messages.length;
        if (autoAck === 'false' && messages.length > 0)
          await broker.send('POST', 'ack/batch', { consumerGroup: autoAck, acknowledgments: messages });
      }
    };
    const produce = async (): Promise<void> => {
      for (let round = 1; round <= rounds; round++) {
        const broker = brokers[round % 3];
        await Promise.all([broker.push('raced', 'x'), round % 2 ? broker.configure('other') : broker.delete('other')]);
        await until(async () => seen.true + seen.false === 2 * round * names.length, 'all messages are delivered');
      }
    };
    const consumers = brokers.flatMap((broker) => [consume(broker, 'true'), consume(broker, 'false')]);
    await Promise.all([
      ...consumers,
      produce().finally(() => {
        isOver = true;
      }),
    ]);
  });

  it('registers a deleted group in all shards again', async () => {
    await rotated(0)[0].configure('groups');
    for (let round = 0; round < 3; round++) {
      const [a, b, c] = rotated(round);
      const popOne = () => a.send('GET', `pop/queue/groups/partition/${names[0]}?consumerGroup=g&subscriptionMode=new`);
      await popOne();
      await a.expect('groups', '', 0, 'new');
      await b.send('DELETE', 'consumer-groups/g/queues/groups');
      await a.expect('groups', '', 0, 'new');
      await c.push('groups', `${round}`);
      await a.expect('groups', `${round}`, 3, 'new');
    }
  });

  it('refuses to spread an existing queue', async () => {
    const [a, b] = rotated(0);
    await a.push('plain', 'kept');
    const { status, body } = await b.request('POST', 'configure', { queue: 'plain', options: { spread: true } });
    assert.equal(status, 409);
    assert.match(body.error, /the queue plain is in one shard/);
    await a.expect('plain', 'kept', 1);
  });

  it('serves through a broker whose replica is stale', async () => {
    const [a] = rotated(0);
    // A fourth broker leads no shard.
    const follower = await cluster.addBroker();
    await cluster.ready();
    const stale = via(follower);
    await stale.push('plain', 'seen');
    for (const network of cluster.networksOf(follower).toLog) network.hold();
    await a.configure('moved');
    await stale.push('moved', 'spread');
    await a.expect('moved', 'spread', 3);
    await a.delete('moved');
    await stale.push('moved', 'plain');
    await a.expect('moved', 'plain', 1);
    await a.configure('popped');
    await a.push('popped', 'all');
    await stale.expect('popped', 'all', 3);
    await a.configure('doomed');
    await a.push('doomed', 'gone');
    await stale.delete('doomed');
    await a.configure('doomed');
    await a.expect('doomed', '', 0);
    // By the stale map, some of these transactions span two shards.
    for (const partition of names.slice(0, 6)) {
      await a.configure(partition);
      const items = ['popped', partition].map((queue) => ({ queue, partition, payload: 1 }));
      assert.equal((await stale.send('POST', 'transaction', { operations: [{ type: 'push', items }] })).success, true);
    }
    await cluster.mend();
  });

  it('reroutes a long poll with only the rest of its wait', async () => {
    const [a] = rotated(0);
    const follower = cluster.brokers[3];
    const path = 'pop/queue/idle?consumerGroup=g&autoAck=true&wait=true&timeout=';
    await a.configure('idle');
    await via(follower).send('GET', `${path}1`);
    const toCoordinator = cluster.networksOf(await cluster.owner(cluster.brokers, 0)).fromBrokers;
    for (const network of cluster.networksOf(follower).toLog) network.hold();
    await a.configure('another');
    for (const broker of cluster.brokers) cluster.networksOf(broker).fromBrokers.slowDown(10);
    const forwarded = toCoordinator.record();
    assert.equal((await via(follower).request('GET', `${path}1000`)).status, 204);
    // Only a rerouted poll keeps the client's query.
    const timeoutMs = Number(/autoAck=true&wait=true&timeout=(\d+)/.exec(forwarded())?.[1]);
    assert.ok(timeoutMs < 1000, `it was rerouted with a timeout of ${timeoutMs}`);
    await cluster.mend();
  });

  it('deletes a tenant from all shards', async () => {
    const leader = await cluster.owner(cluster.brokers, 0);
    const isPlaced = async () => (await via(leader, operator).send('GET', 'raft/members')).placement?.version > 0;
    await until(isPlaced, 'the replicas are placed');
    await via(leader, operator).send('DELETE', 'resources/tenant', { tenant: named });
    await via(leader).configure('old');
    await via(leader).expect('old', '', 0);
    await via(leader).push('old', 'new');
    // With four members, a new tenant's queues leave out shard 0.
    await via(leader).expect('old', 'new', 2);
  });
});
