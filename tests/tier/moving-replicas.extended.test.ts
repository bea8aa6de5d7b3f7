/** Replicas move while tiering is turned off, one member at a time. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { S3Mock } from '../../scripts/lib/s3-mock.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { assertHistory, pushRound } from './history.ts';

const [rounds, bytes] = [50, 8000];
const args = ['--segment-bytes', '64KiB', '--trust-tenant-header', 'true'];
const headers = { 'x-queen-tenant': '11111111-1111-4111-8111-111111111111' };
const holdsShard = ({ dataFolder }: BrokerProcess): boolean => existsSync(join(dataFolder, 'shards/1/segments'));

it('a member without a bucket copies only a replica that needs none', { skip: withoutNats }, async (t) => {
  const bucket = await S3Mock.start();
  t.after(() => bucket.down());
  // Each start of a broker reads these.
  Object.assign(process.env, bucket.environment, { LANEMQ_TIER_URL: bucket.url, LANEMQ_TIER_LOCAL_BYTES: '2MiB' });
  const solo = await BrokerProcess.start({ args: [...args, '--shards', '2'] });
  t.after(() => solo.dispose());
  {
    await using client = new LaneClient({ url: solo.url, headers, handleSignals: false });
    for (let round = 0; round < rounds; round++) await pushRound(client, 'history', round, bytes);
  }
  const isTiered = async () =>
    /objects in the bucket: [1-9]/.test((await lanemq(['verify', '--data', solo.dataFolder])).output);
  await eventually(isTiered, 120_000, 'messages have left the disk');
  await solo.stop();
  process.env['LANEMQ_TIER_LOCAL_BYTES'] = '1GiB';
  const cluster = await BrokerCluster.start({ shards: 2, args, dataFolder: solo.dataFolder });
  t.after(() => cluster.dispose());
  const [first, second, third] = cluster.brokers;
  await cluster.arrange([0, 0], {});
  for (const name of ['LANEMQ_TIER_URL', 'LANEMQ_TIER_LOCAL_BYTES']) delete process.env[name];
  const recall = async (broker: BrokerProcess): Promise<void> => {
    await broker.stop();
    const { output } = await lanemq(['recall', '--data', broker.dataFolder, '--tier-url', bucket.url]);
    assert.match(output, /objects downloaded: [1-9]/);
    await broker.launch();
  };

  const fresh = await cluster.addBroker();
  await cluster.ready();
  const removed = cluster.command('remove', 'b3', '--output', 'table', '--url', first.url);
  removed.catch(() => undefined);
  await eventually(async () => /in a bucket/.test(fresh.output), 60_000, 'the new member says why it waits');
  assert.ok(holdsShard(third));
  await recall(second);
  await eventually(async () => !holdsShard(third), 60_000, 'the move ends').catch((error) => {
    throw new Error(`${error.message}\n${fresh.output}`);
  });
  await removed;

  await first.stop();
  await second.stop();
  await bucket.down();
  await using client = new LaneClient({ url: fresh.url, headers, handleSignals: false });
  await assertHistory(client, 'history', rounds, bytes);
});
