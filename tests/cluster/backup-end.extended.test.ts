/** Operators resend what they pushed after the end that `backup` and `restore` print. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { BrokerProcess } from '../support/broker-process.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';

async function endOf(command: string): Promise<string> {
  const { output } = await lanemq(command.split(' '));
  return /complete up to (\S+Z)/.exec(output)?.[1] ?? assert.fail(output);
}

test('the backup of a broker that has left its cluster ends after its last push', { skip: withoutNats }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'lanemq-end-'));
  t.after(() => rm(folder, { recursive: true }));
  const cluster = await BrokerCluster.start({ brokers: 1, shards: 2 });
  t.after(() => cluster.dispose());
  const [{ dataFolder }] = cluster.brokers;
  await cluster.brokers[0].stop();
  const solo = await BrokerProcess.start({ dataFolder, args: ['--shards', '2', '--leave-cluster', 'allowed'] });
  t.after(() => solo.dispose());
  const pushedAt = new Date().toISOString();
  await solo.client.push([{ queue: 'orders', payload: 1 }]);
  const end = await endOf(`backup --data ${dataFolder} --to ${folder}/backup`);
  await solo.stop();
  assert.ok(end >= pushedAt, `the backup has the push of ${pushedAt}, but ends at ${end}`);
});
