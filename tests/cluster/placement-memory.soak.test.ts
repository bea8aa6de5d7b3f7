/** The memory of a member that gives its replicas away, and gets them back. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { ClusterMembers, Placement } from '@lanemq/protocol';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';

test('moves do not multiply the memory of a member', { skip: withoutNats }, async (t) => {
  const cluster = await BrokerCluster.start({ brokers: 1, shards: 16, env: { LANEMQ_SEGMENT_BYTES: '64MiB' } });
  t.after(() => cluster.dispose());
  const [first] = cluster.brokers;
  const before = await first.residentBytes();
  const settled = (version: number) => async () => {
    const { placement } = (await first.operator.request<ClusterMembers>('GET', '/api/v1/raft/members')).body;
    return placement?.version >= version && placement.moves.length === 0;
  };
  for (let i = 0; i < 3; i++) await cluster.addBroker();
  await eventually(settled(1), 120_000, 'the replicas are placed');
  await first.operator.configure('q', { spread: true });
  for (const without of ['b1', 'b2']) {
    const { body } = await first.operator.request<Placement>('POST', '/api/v1/raft/rebalance', { json: { without } });
    await eventually(settled(body.version), 120_000, 'the moves have ended');
  }
  const after = await first.residentBytes();
  t.diagnostic(`${before} bytes before, ${after} after`);
  assert.ok(after < 4 * before, `${before} bytes have grown to ${after}`);
});
