/** A follower that gets a delivery for a client that has gone. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { App } from 'lanemq/tasks';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { untilParked } from '../support/long-polls.ts';

const settings = { skip: withoutNats, timeout: 300_000 };

for (const shards of [1, 2]) {
  test(
    `a follower hands back a delivery that has crossed the cancellation of its pop (${shards} shards)`,
    settings,
    async (t) => {
      const cluster = await BrokerCluster.start({ brokers: 2, shards, hasProxies: true });
      const leader = await cluster.owner(cluster.brokers, 0);
      const follower = cluster.brokers.find((broker) => broker !== leader);
      const app = new App({ url: leader.url, logger: null });
      t.after(async () => {
        await app.close();
        await cluster.dispose();
      });
      const client = connect(follower.client.port, '127.0.0.1').resume();
      client.write(
        'GET /api/v1/pop/queue/mail?wait=true&timeout=60000&leaseSeconds=3600 HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n',
      );
      await untilParked(leader);
      const { fromBrokers } = cluster.networksOf(leader);
      fromBrokers.hold('from server');
      const ref = await app.queue('mail').declare({ name: 'send' }).enqueue();
      const isLeased = async () => (await ref.status()).state === 'leased';
      await until(isLeased, 'the long poll has got the job');
      // The follower sees its client go before it gets the delivery.
      await once(client.resetAndDestroy(), 'close');
      await sleep(200);
      fromBrokers.release();
      await until(async () => !(await isLeased()), 'the lease is handed back');
      const response = await fetch(`${follower.url}/api/v1/pop/queue/mail`);
      assert.equal((await response.json()).messages[0].deliveryAttempt, 1);
      assert.equal(response.headers.get('lanemq-delivery'), null);
    },
  );
}
