/** A member from before release 0.10 cannot share a cluster with this build. Whichever comes second is refused. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMembers } from '@lanemq/protocol';
import { brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { buildRelease, mainOf, release09 } from '../support/release-build.ts';

const oldMain = mainOf(await buildRelease(release09));
const settings = { skip: withoutNats };

test('this build stops when it joins a cluster of 0.9, which goes on', settings, async (t) => {
  const cluster = await BrokerCluster.start({ main: oldMain, nats: 1, brokers: 2, shards: 1 });
  t.after(() => cluster.dispose());
  const leader = await cluster.owner();
  const upgraded = cluster.brokers.find((broker) => broker !== leader);
  await upgraded.stop();
  upgraded.main = brokerMain;
  const { code, output } = await upgraded.launchToExit();
  assert.ok(code > 0, output);
  assert.match(output, /stopping because the cluster member b\d runs release 0\.9\.0, .* go through 0\.10/);
  const [{ status }] = await leader.operator.push([{ queue: 'q', payload: 1 }]);
  assert.equal(status, 'queued');
});

test('a member of 0.9 that joins this build is removed, and gets no ephemeral queue', settings, async (t) => {
  const cluster = await BrokerCluster.start({ nats: 1, brokers: 2, shards: 1 });
  t.after(() => cluster.dispose());
  const leader = await cluster.owner();
  const follower = cluster.brokers.find((broker) => broker !== leader);
  const old = await cluster.addBroker(undefined, undefined, oldMain);
  await until(() => /b3 runs release 0\.9\.0, .* go through 0\.10/.test(leader.output), 'the leader names it');
  await until(() => /this broker was removed/.test(old.output), 'it learns that');
  const { members } = (await leader.operator.request<ClusterMembers>('GET', '/api/v1/raft/members')).body;
  assert.deepEqual(members.map(({ mayLead }) => mayLead).sort(), [false, true, true]);

  await follower.restart();
  for (let n = 0; n < 20; n++) {
    const json = { queue: `brief-${n}`, messages: [{ payload: n }] };
    assert.equal((await follower.operator.request('POST', '/api/v1/ephemeral/push', { json })).status, 201);
  }
  assert.equal((await old.operator.metrics())['ephemeralQueues'], 0);
  assert.doesNotMatch(follower.output, /stopping because/);
});
