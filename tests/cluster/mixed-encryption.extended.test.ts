/** With an encryption key, each build of a mixed cluster reads what the other has written. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { type BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { leaks, storeCopies } from '../support/encrypted-copies.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';

const main = mainOf(await buildRelease(latestRelease));

test('a rolling upgrade with a key keeps every copy readable, and then leaves none in clear text', {
  skip: withoutNats,
}, async (t) => {
  const env = { LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) };
  const cluster = await BrokerCluster.start({ main, nats: 1, brokers: 2, shards: 1, env });
  t.after(() => cluster.dispose());
  const old = await cluster.owner();
  const upgraded = cluster.brokers.find((broker) => broker !== old);
  const upgrade = async (broker: BrokerProcess): Promise<void> => {
    broker.main = brokerMain;
    await broker.restart();
    await cluster.ready();
  };
  const lead = async (broker: BrokerProcess): Promise<void> => {
    await cluster.handOver(broker === old ? upgraded : old);
    await cluster.owner([broker]);
  };
  const copies = await storeCopies(old.operator, 'old');
  await upgrade(upgraded);
  await lead(upgraded);
  const mixed = await storeCopies(upgraded.operator, 'mixed');
  for (const { name, assertKept } of copies) await t.test(`this build reads ${name}`, () => assertKept(old.operator));
  await lead(old);
  for (const { name, assertKept } of mixed)
    await t.test(`the release reads ${name}`, () => assertKept(upgraded.operator, true));

  await upgrade(old);
  const leader = await cluster.owner();
  const before = (await leaks(leader)).length;
  await storeCopies(leader.operator, 'new');
  assert.equal((await leaks(leader)).length, before);
});
