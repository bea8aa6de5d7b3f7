/** Deliveries between brokers that never reach a client. */
import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { names } from '../support/spread-tenant.ts';

const settings = { skip: withoutNats, timeout: 300_000 };
const mail = 'queue/mail';
const defaultTenant = '00000000-0000-0000-0000-000000000001';

const cases = [
  { name: 'one shard', shards: 1, path: mail },
  { name: 'shard 0 of two', shards: 2, path: mail, tenant: defaultTenant },
  { name: 'a tenant that it knows', shards: 2, path: mail, isKnown: true },
  { name: 'a tenant that it does not know', shards: 2, path: mail },
  { name: 'a spread queue of a tenant that it does not know', shards: 2, path: mail, spread: true },
  { name: 'a spread queue that it does not know', shards: 2, path: mail, isKnown: true, spread: true },
  { name: 'a partition of such a queue', shards: 2, path: `${mail}/partition/ann`, isKnown: true, spread: true },
];

for (const { name, shards, path, tenant = randomUUID(), isKnown = false, spread = false } of cases) {
  test(
    `a follower hands back a delivery that has crossed the cancellation of its pop: ${name}`,
    settings,
    async (t) => {
      const args = ['--trust-tenant-header', 'true'];
      const cluster = await BrokerCluster.start({ brokers: 2, shards, hasProxies: true, args });
      t.after(() => cluster.dispose());
      const leader = await cluster.owner(cluster.brokers, 0);
      const follower = cluster.brokers.find((broker) => broker !== leader);
      if (shards > 1) await cluster.handOver(follower);
      await until(async () => (await cluster.owner()) === leader, 'one broker leads all shards');
      const call = async (broker, route, json) => {
        const headers = { 'x-queen-tenant': tenant, 'content-type': 'application/json' };
        const method = json === undefined ? 'GET' : 'POST';
        const response = await fetch(`${broker.url}/api/v1/${route}`, { method, headers, body: JSON.stringify(json) });
        assert.ok(response.ok, `${route}: ${response.status}`);
        assert.doesNotMatch([...response.headers.keys()].join(), /lanemq-delivery/);
        return response.status === 204 ? null : response.json();
      };
      if (isKnown) {
        await call(leader, 'configure', { queue: 'other' });
        const routesItself = async () => {
          const sent = cluster.networksOf(leader).fromBrokers.record();
          await call(follower, 'pop/queue/other');
          return sent().includes('lanemq-shard');
        };
        await until(routesItself, 'the follower knows the tenant');
      }
      // From here on, the follower's view is stale.
      for (const network of cluster.networksOf(follower).toLog) network.hold();
      await call(leader, 'configure', { queue: 'mail', options: { spread } });

      const client = connect(follower.client.port, '127.0.0.1').resume();
      const target = `/api/v1/pop/${path}?wait=true&timeout=60000&leaseSeconds=3600`;
      client.write(`GET ${target} HTTP/1.1\r\nHost: 127.0.0.1\r\nx-queen-tenant: ${tenant}\r\n\r\n`);
      await until(async () => (await call(leader, 'resources/tenant')).use.parkedPolls > 0, 'the long poll is parked');
      const { fromBrokers } = cluster.networksOf(leader);
      fromBrokers.hold('from server');
      await call(leader, 'push', { items: [{ queue: 'mail', partition: 'ann', payload: 1 }] });
      const isLeased = async () => (await call(leader, 'messages?queue=mail')).messages[0].status === 'processing';
      await until(isLeased, 'the long poll has got the message');
      // The follower sees its client go before it gets the delivery.
      await once(client.resetAndDestroy(), 'close');
      await sleep(200);
      fromBrokers.release();
      await until(async () => !(await isLeased()), 'the lease is handed back');
      assert.equal((await call(follower, `pop/${path}`)).messages[0].deliveryAttempt, 1);
      for (const network of cluster.networksOf(follower).toLog) network.release();
    },
  );
}

test(
  'a lease whose shard fails before it responds is handed back, although another shard serves the pop',
  settings,
  async (t) => {
    const cluster = await BrokerCluster.start({ brokers: 2, shards: 2, hasProxies: true });
    const [near, far] = cluster.brokers;
    const client = new LaneClient({ url: near.url, logger: null });
    t.after(() => client.close().finally(() => cluster.dispose()));
    await cluster.arrange([0, 1], {});
    const queue = client.queue('mail');
    await queue.configure({ spread: true, leaseTime: 3600 });
    const push = (transactionId: string) =>
      near.client.push(names.map((partition) => ({ queue: 'mail', partition, transactionId, payload: 1 })));
    const pop = (count = 1) => queue.batch(count).partitions(count).wait(false).pop();
    await push('first');
    const earlier = [...(await pop(99)), ...(await pop(99))];
    await client.ack(earlier);
    await push('second');
    const paths = earlier
      .filter(({ partitionId }) => Number(partitionId) >= 2 ** 36)
      .map(({ partition }) => `/api/v1/resources/queues/mail/partitions/${partition}/messages/second/status`);
    const hasLeased = async () =>
      (await Promise.all(paths.map((path) => far.client.request('GET', path)))).some(
        ({ body }) => body.state === 'leased',
      );
    assert.equal(await hasLeased(), false);
    const { fromBrokers } = cluster.networksOf(far);
    fromBrokers.hold('from server');
    const attempts: number[] = [];
    const popAll = async () => attempts.push(...(await pop()).map((each) => each.deliveryAttempt)) === names.length;
    const delivered = until(popAll, 'every message is delivered');
    await until(hasLeased, 'the far shard has taken a lease');
    fromBrokers.cut();
    fromBrokers.release();
    await delivered;
    assert.deepEqual(new Set(attempts), new Set([1]));
  },
);
