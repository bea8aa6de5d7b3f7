import { test } from 'node:test';
import type { ClusterMembers } from '@lanemq/protocol';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';

test('a follower learns that a dead member was removed, and still knows as leader', {
  skip: withoutNats,
}, async (t) => {
  const cluster = await BrokerCluster.start({ shards: 1 });
  t.after(() => cluster.dispose());
  const leader = await cluster.owner();
  const [follower, dead] = cluster.brokers.filter((broker) => broker !== leader);
  const name = `b${cluster.brokers.indexOf(dead) + 1}`;
  const seen = async () => {
    const { body } = await follower.operator.request<ClusterMembers>('GET', '/api/v1/raft/members');
    return body.members.find(({ nodeId }) => nodeId === name);
  };
  await eventually(async () => (await seen()) !== undefined, 30_000, 'the follower knows the member');
  // The follower then has later news of the member than the leader can relay.
  await leader.freeze();
  const uptime = (await seen())?.uptimeSeconds ?? 0;
  await eventually(async () => ((await seen())?.uptimeSeconds ?? 0) > uptime, 30_000, 'a heartbeat has arrived');
  await dead.kill();
  leader.thaw();
  await cluster.command('remove', name, '--url', leader.url);
  await eventually(async () => (await seen())?.mayLead === false, 30_000, 'the follower shows the removal');
  await cluster.handOver(leader);
  await cluster.owner([leader, follower]);
  const isHealthy = () => cluster.command('status', '--url', follower.url).then(Boolean, () => false);
  await eventually(isHealthy, 30_000, 'cluster status exits with 0');
});
