/**
 * Three real brokers over three real NATS servers, under clients that use everything, while brokers, servers and networks fail. Nothing that was
 * answered may be lost, doubled or out of order, and writes must go on. The failover benchmark measures how soon.
 *
 *   LANEMQ_TEST_CLUSTER_SEED   the seed of a run that failed
 *   LANEMQ_TEST_SLOW=1    longer outages, and combined faults
 */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { type BrokerProcess, sized, soakTest } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { ClusterLoad } from '../support/cluster/cluster-load.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { chooseSeed } from '../support/seeded-random.ts';
import { testedShards } from '../support/tested-shards.ts';

const stream = `lanemq-${testedShards - 1}`;
const seed = chooseSeed('LANEMQ_TEST_CLUSTER_SEED');
/** Longer than the lease of an owner, 2.5 s. */
const outageMs = sized(3000, 30_000);

describe('a cluster of three brokers and three NATS servers', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;
  let loads = 0;

  before(async () => {
    process.stdout.write(`LANEMQ_TEST_CLUSTER_SEED=${seed}\n`);
    cluster = await BrokerCluster.start({
      nats: 3,
      hasProxies: true,
      hasShortLease: true,
      args: ['--snapshot-log-bytes', '256KiB'],
    });
  });
  after(() => cluster.dispose());

  /**
   * Disturbs the cluster under load. Everything that `disturb` has not mended itself is mended then.
   */
  async function survives(
    what: string,
    disturb: (load: ClusterLoad, owner: BrokerProcess) => Promise<void>,
  ): Promise<void> {
    loads++;
    const beganAt = new Date().toISOString();
    const load = await ClusterLoad.begin(cluster, `f${loads}`, seed + loads);
    try {
      await disturb(load, await cluster.owner());
      await load.goesOn();
      await cluster.mend();
      load.client.avoided.clear();
      await load.goesOn();
      const { longestPauseMs, failures, slowest } = load.client;
      const seen = [...failures].map(([code, count]) => `${count} ${code}`).join(', ');
      process.stdout.write(
        `${what}: ${Math.round(longestPauseMs)} ms without an answered write; slowest: ${slowest.ms} ms for ${slowest.what}; ${seen || 'no refusals'}\n`,
      );
      await load.audit();
    } catch (error) {
      load.abandon();
      const said = cluster.brokers.map(({ output }, at) => `b${at + 1}:\n${output.slice(-4000)}`);
      await cluster.mend();
      throw new Error(
        [(error as Error).message, `log lines before ${beganAt} belong to earlier tests`, ...said].join('\n'),
        { cause: error },
      );
    }
  }

  soakTest('goes on when the broker that decides is killed', async () => {
    await survives('owner killed', async (_, owner) => {
      await owner.kill();
      cluster.networksOf(owner).fromBrokers.refuse();
    });
  });

  soakTest('goes on when the NATS server that leads the log dies with it', async () => {
    await survives('owner and leading NATS server killed', async (_, owner) => {
      const leader = await cluster.nats.leaderOf(stream);
      await Promise.all([owner.kill(), leader.kill()]);
    });
  });

  soakTest('goes on when the broker that decides hands over', async () => {
    await survives('hand-over', async (_, owner) => {
      process.stdout.write(`the brokers say: ${await cluster.handOver(owner)}`);
    });
  });

  soakTest('answers nothing wrong when the broker that decides was frozen for longer than its lease', async () => {
    await survives('owner frozen', async (load, owner) => {
      await owner.freeze();
      load.client.avoided.add(owner);
      await Promise.all([passed(outageMs), cluster.successorOf(owner)]);
      await load.goesOn();
      load.client.avoided.clear();
      owner.thaw();
    });
  });

  it('goes on when a minority of the NATS servers is lost', async () => {
    await survives('leading NATS server killed', async () => {
      await (await cluster.nats.leaderOf(stream)).kill();
    });
  });

  it('refuses honestly while a majority of the NATS servers is lost, and goes on when it is back', async () => {
    await survives('two of three NATS servers killed', async () => {
      const [, ...lost] = cluster.nats.all;
      await Promise.all(lost.map((server) => server.kill()));
      await passed(outageMs);
      for (const server of lost) server.launch();
    });
  });

  it('has everything that was answered when all is killed at once', async () => {
    await survives('everything killed', async () => {
      const { nats, brokers } = cluster;
      await Promise.all([...brokers, ...nats.all].map((each) => each.kill()));
      await cluster.mend();
    });
  });

  // A leader that seems dead is replaced early, while its clients still reach it.
  const cuts = [
    ['to server', 'dead'],
    ['from server', 'alive'],
    ['to server', 'alive'],
    ['from server', 'dead'],
  ] as const;
  for (const [direction, seems] of cuts.slice(0, sized(1, 4))) {
    it(`goes on when nothing gets through any more between the log and a leader that seems ${seems}, ${direction}`, async () => {
      await survives(`log cut off ${direction}`, async (_, owner) => {
        if (seems === 'dead') cluster.networksOf(owner).fromBrokers.refuse();
        for (const network of cluster.networksOf(owner).toLog) network.hold(direction);
        await Promise.all([passed(outageMs), cluster.successorOf(owner)]);
      });
    });
  }

  soakTest('goes on when the other brokers do not reach the one that decides', async () => {
    await survives('owner cut off from the other brokers', async ({ client }, owner) => {
      cluster.networksOf(owner).fromBrokers.hold();
      await passed(outageMs);
      await eventually(async () => client.failures.size > 0, 120_000, 'a follower gives up a request');
      // The leader stays. Followers hold each request for seconds, and would soon hold those of all callers.
      for (const broker of cluster.brokers) if (broker !== owner) client.avoided.add(broker);
    });
  });

  it('shows clients no error when one broker after the other is restarted', async () => {
    await survives('rolling restart', async (load) => {
      for (const broker of cluster.brokers) {
        await broker.restart();
        await cluster.ready();
      }
      // A connection may still end at the very moment at which an idle client sends a request: HTTP has no word for that.
      assert.equal(load.client.failures.get('outcome_unknown'), undefined);
    });
  });
});
