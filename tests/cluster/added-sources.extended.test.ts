/** A member of release 0.10 cannot continue the backfill of an added source, so none begins while there is one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { brokerMain } from '../support/broker-process.ts';
import { eventually, until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';

const releaseMain = mainOf(await buildRelease(latestRelease));

test('the history of an added source is refused until all members are upgraded', { skip: withoutNats }, async (t) => {
  const cluster = await BrokerCluster.start({ nats: 1, brokers: 1, shards: 1 });
  t.after(() => cluster.dispose());
  const { operator } = await cluster.owner();
  const old = await cluster.addBroker(undefined, undefined, releaseMain);
  const members = async () => (await operator.request('GET', '/api/v1/raft/members')).body.members.length;
  await until(async () => (await members()) === 2, 'the leader knows the old member');

  for (const queue of ['a', 'b', 'c']) await operator.push([{ queue, payload: `early ${queue}` }]);
  const read = (from: string[], start: string) =>
    operator.request('POST', '/api/v1/configure', { json: { queue: 'reader', options: { from, start } } });
  const payloads = async () => {
    const json = { entries: [{ queue: 'reader', partition: 'Default', offset: 0 }] };
    return (await operator.request('POST', '/api/v1/fetch', { json })).body.entries[0].records.map((it) => it.payload);
  };
  assert.equal((await read(['a'], 'all')).status, 200);
  const refused = await read(['a', 'b'], 'all');
  assert.deepEqual([refused.status, refused.body.code], [409, 'conflict']);
  assert.match(refused.body.error, /once all brokers are upgraded/);
  assert.equal((await read(['a', 'c'], 'now')).status, 200);
  await operator.push([{ queue: 'b', payload: 'late b' }]);
  assert.deepEqual(await payloads(), ['early a']);

  await old.stop();
  old.main = brokerMain;
  await old.launch();
  await eventually(async () => (await read(['a', 'c', 'b'], 'all')).status === 200, 90_000, 'the gate opens');
  await until(async () => (await payloads()).length >= 3, 'the backfill');
  assert.deepEqual(await payloads(), ['early a', 'early b', 'late b']);
});
