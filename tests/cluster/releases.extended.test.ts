/** A data directory of an earlier release starts a cluster, and a new member copies all of it. */
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { soakTest } from '../support/broker-process.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { assertResponses, keyEnvironment, openFixture } from '../support/fixtures/fixture.ts';
import { latestRelease } from '../support/release-build.ts';

for (const [name, shards] of [
  ['942754bc-compacted', 1],
  ['63253c20-member', 1],
  ['63253c20-shards', 3],
  ['1a8a4eaa-member', 1],
  ['dfd9ba6b-member', 1],
  ['cf95fe0d-member', 1],
  ['cc8aaaff-member', 1],
  ['82522daf-member', 1],
  ['1781b5f4-member', 1],
  ['9517bc47-member', 1],
  ['113214ea-member', 1],
] as const) {
  (name.startsWith(latestRelease) ? test : soakTest)(
    `a new member serves the data of ${name} after a failover`,
    { skip: withoutNats },
    async (t) => {
      const { folder, nodeArgs, reads, writes } = await openFixture(t, name);
      const env = { ...keyEnvironment, NODE_OPTIONS: nodeArgs.join(' ') };
      // `lanemq cluster create` inherits these.
      Object.assign(process.env, env);
      execFileSync(process.execPath, [brokerEntry, 'migrate', '--data', folder]);
      const cluster = await BrokerCluster.start({ brokers: 2, shards, dataFolder: folder, env });
      try {
        const [first, second] = cluster.brokers;
        await first.kill();
        for (let shard = 0; shard < shards; shard++) await cluster.owner([second], shard);
        // A cluster does not count a short outage toward leases, delays and expiry, so their deadlines move.
        const recorded = JSON.stringify([...reads, ...writes], (field, value) =>
          ['leaseExpiresAt', 'dueAt', 'deliverAt', 'nextDeliveryAt', 'expiresAt'].includes(field) ? undefined : value,
        );
        await assertResponses(second.url, JSON.parse(recorded));
      } finally {
        await cluster.dispose();
      }
    },
  );
}
