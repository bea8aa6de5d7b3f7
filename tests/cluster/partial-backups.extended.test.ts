/** Backups of members that each hold only some shards, and the recovery of their cluster when NATS has lost its data. */
import assert from 'node:assert/strict';
import { existsSync } from 'node:fs';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { type ClusterMembers, type Peek, shardOfPartition } from '@lanemq/protocol';
import type { BrokerProcess } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { names } from '../support/spread-tenant.ts';

/** Resolves with the pattern's first group. */
async function expect(code: number, pattern: RegExp, command: string): Promise<string> {
  const result = await lanemq(command.split(' '));
  assert.match(result.output, pattern);
  assert.equal(result.code, code, result.output);
  return pattern.exec(result.output)?.[1] ?? '';
}

async function spread({ client }: BrokerProcess, queue: string): Promise<void> {
  const json = { queue, options: { spread: true } };
  assert.equal((await client.request('POST', '/api/v1/configure', { json })).status, 200);
}

async function push({ client }: BrokerProcess, queue: string, round: string): Promise<void> {
  await client.push(names.map((partition) => ({ queue, partition, payload: `${partition} ${round}` })));
}

async function read({ client }: BrokerProcess, queue: string): Promise<unknown[]> {
  const pages = await Promise.all(
    names.map((name) =>
      client.request<Partial<Peek>>('GET', `/api/v1/resources/queues/${queue}/partitions/${name}/peek`),
    ),
  );
  return pages.flatMap(({ body }) => body.records ?? []).map(({ data }) => data);
}

const further = [1, 2];
const holds = ({ dataFolder }: BrokerProcess, shard: number): boolean =>
  existsSync(join(dataFolder, `shards/${shard}/segments`));
const shardOfName = (name: string): number =>
  further[shardOfPartition(Buffer.from(name), 0, name.length, further.length)];
const pushed = (...rounds: string[]): string[] => names.flatMap((name) => rounds.map((round) => `${name} ${round}`));

test('a cluster is rebuilt from backups that each lack shards', { skip: withoutNats }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'lanemq-partial-'));
  t.after(() => rm(folder, { recursive: true }));
  const cluster = await BrokerCluster.start({ brokers: 5, shards: 3 });
  t.after(() => cluster.dispose());
  const { brokers, nats } = cluster;
  const isPlaced = async (): Promise<boolean> => {
    const { body } = await brokers[0].operator.request<ClusterMembers>('GET', '/api/v1/raft/members');
    return (
      body.placement?.moves.length === 0 &&
      brokers.every((broker) => further.some((shard) => holds(broker, shard))) &&
      further.every((shard) => brokers.filter((broker) => holds(broker, shard)).length === 3)
    );
  };
  await eventually(isPlaced, 120_000, 'each further shard is on three members');
  const [a, b] = brokers.filter((broker) => !holds(broker, 2));
  const [c] = brokers.filter((broker) => holds(broker, 2));
  await spread(a, 'events');
  await spread(a, 'gone');
  await push(a, 'events', '1');
  await push(a, 'gone', '1');
  const old = join(folder, 'old');
  const firstRoundAt = new Date().toISOString();
  const oldEnd = await expect(0, /complete up to (\S+Z)/, `backup --allow-partial --data ${c.dataFolder} --to ${old}`);
  assert.ok(oldEnd >= firstRoundAt, `${oldEnd} is before the backup began`);
  const secondRoundAt = new Date().toISOString();
  await push(a, 'events', '2');
  await spread(a, 'late');
  await push(a, 'late', '1');
  await a.client.deleteQueue('gone');
  for (const broker of brokers) await broker.stop();
  for (const shard of [0, 1, 2]) await nats.administer((api) => api.streams.delete(`lanemq-${shard}`));
  const create = `cluster create --assume-sync --replicas 1 --shards 3 --cluster ${nats.addresses.join()} --data`;
  const note = await readFile(join(a.dataFolder, 'cluster.json'), 'utf8');
  await expect(1, /lacks shard 2/, `${create} ${a.dataFolder}`);
  await expect(1, /lacks shard 2/, `serve --port 0 --shards 3 --leave-cluster allowed --data ${a.dataFolder}`);
  assert.equal(await readFile(join(a.dataFolder, 'cluster.json'), 'utf8'), note);
  await expect(0, /lacks shards: 2/, `backup --allow-partial --data ${a.dataFolder} --to ${folder}/new`);
  for (const { dataFolder } of brokers) await rm(dataFolder, { recursive: true });
  await expect(1, /lacks shard 2/, `restore --from ${folder}/new --data ${a.dataFolder}`);
  const restore = `restore --from ${old} --from ${folder}/new --data`;
  const end = await expect(0, /complete up to (\S+Z)/, `${restore} ${a.dataFolder} --only-shards 0,1`);
  assert.ok(
    end < secondRoundAt,
    `the older copy of shard 2 lacks what came after ${secondRoundAt}, but the end is ${end}`,
  );
  await expect(0, /other machines: 0, 1/, `${restore} ${b.dataFolder} --only-shards 2`);
  await expect(1, /lacks shard 2: first/, `${create} ${a.dataFolder}`);
  for (let run = 0; run < 2; run++) await expect(0, /seeded shards: 2/, `${create} ${b.dataFolder}`);
  await expect(0, /was created/, `${create} ${a.dataFolder}`);
  await cluster.mend();
  await eventually(isPlaced, 120_000, 'the replicas are back on their members');
  const inOld = (text: string): boolean => shardOfName(text.split(' ')[0]) === 2;
  assert.deepEqual(
    await read(c, 'events'),
    pushed('1', '2').filter((text) => text.endsWith('1') || !inOld(text)),
  );
  await push(c, 'late', '2');
  assert.deepEqual(
    await read(c, 'late'),
    pushed('1', '2').filter((text) => text.endsWith('2') || !inOld(text)),
  );
  await spread(c, 'gone');
  assert.deepEqual(await read(c, 'gone'), []);
});
