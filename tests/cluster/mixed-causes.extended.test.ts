/** A member of release 0.10 has coarser causes, so it would purge more than a preview of this build has shown. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { brokerMain } from '../support/broker-process.ts';
import { eventually, until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';

const releaseMain = mainOf(await buildRelease(latestRelease));

test('a selection by cause is refused until all members are upgraded', { skip: withoutNats }, async (t) => {
  const cluster = await BrokerCluster.start({ nats: 1, brokers: 1, shards: 1 });
  t.after(() => cluster.dispose());
  const { operator, url } = await cluster.owner();
  await using client = new LaneClient(url);
  const queue = client.queue('q');
  const cause = 'fetch <n> failed';
  for (const error of ['fetch 1 failed', 'fetch 2 failed\n    at main\nCaused by: timeout']) {
    await queue.push(1);
    await client.ack(await queue.pop(), 'dlq', { error });
  }
  // In the first seconds of a cluster, it waits for the reports of the members.
  assert.equal((await queue.dlq().cause(cause).get()).total, 1);

  const old = await cluster.addBroker(undefined, undefined, releaseMain);
  const members = async () => (await operator.request('GET', '/api/v1/raft/members')).body.members.length;
  await until(async () => (await members()) === 2, 'the leader knows the old member');
  for (const letters of [queue.dlq().cause(cause), queue.dlq().error(cause)])
    for (const call of [() => letters.get(), () => letters.purge(), () => letters.redrive()])
      await assert.rejects(call, { code: 'conflict', message: /once all brokers are upgraded/ });
  const preview = () =>
    operator.request('DELETE', `/api/v1/dlq?queue=q&dryRun=true&cause=${encodeURIComponent(cause)}`);
  assert.equal((await preview()).status, 409);
  assert.equal((await queue.dlq().error('failed').get()).total, 2);

  await old.stop();
  old.main = brokerMain;
  await old.launch();
  await eventually(async () => (await preview()).status === 200, 90_000, 'the gate opens');
  assert.equal(await queue.dlq().cause(cause).purge(), 1);
  assert.match((await queue.dlq().get()).messages[0].errorMessage, /Caused by/);
});
