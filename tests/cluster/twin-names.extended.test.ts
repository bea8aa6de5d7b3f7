/** A broker is started by mistake under the name of a live member, and then stopped. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import type { ClusterMembers } from '@lanemq/protocol';
import type { BrokerProcess } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';

describe('two brokers with one name', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;
  let twin: BrokerProcess;
  const status = () => cluster.command('status', '--output', 'table', '--url', cluster.brokers[0].url);
  const areReachable = async (count: number) => {
    const { body } = await cluster.brokers[0].operator.request<ClusterMembers>('GET', '/api/v1/raft/members');
    return body.members.filter(({ reachable }) => reachable).length === count;
  };

  before(async () => {
    cluster = await BrokerCluster.start({ brokers: 2, shards: 1 });
    // A new broker is named after its place in the list.
    const [second] = cluster.brokers.splice(1);
    twin = await cluster.addBroker().finally(() => cluster.brokers.push(second));
    await eventually(() => areReachable(3), 60_000, 'both are listed');
  });

  after(() => cluster?.dispose());

  it('are named as the reason why cluster status fails', async () => {
    await assert.rejects(status(), { code: 1, stdout: /runs twice/ });
  });

  // Nothing else can end the alert: `cluster remove b2` would drain the one that still runs.
  it('are no longer an alert once one has stopped', async () => {
    await twin.stop();
    await eventually(() => areReachable(2), 60_000, 'the twin counts as down');
    await status();
  });
});
