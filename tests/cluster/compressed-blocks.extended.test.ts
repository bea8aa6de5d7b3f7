/** Compressed blocks in real brokers: across shards, through a backup and a failover, and beside a member of the latest release. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { zstdCompressSync } from 'node:zlib';
import type { Message } from '../support/broker-client.ts';
import { BrokerProcess, brokerMain, soakTest } from '../support/broker-process.ts';
import { eventually } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { buildRelease, latestRelease, mainOf } from '../support/release-build.ts';

const itemsPerFrame = 40;

function sized(lengthBytes: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const bytes = Buffer.concat(parts.map((part) => Buffer.from(part)));
  return Buffer.concat([number(bytes.length, lengthBytes), bytes]);
}

function number(value: number, length: number): Buffer {
  const bytes = Buffer.alloc(length);
  bytes.writeUIntLE(value, 0, length);
  return bytes;
}

/** The messages of a partition, as a pop shows them. */
function messagesOf(partition: string, payloadBytes: number) {
  return Array.from({ length: itemsPerFrame }, (_, n) => ({
    id: `018bcfe5-6800-7000-8000-${String(n).padStart(12, '0')}`,
    transactionId: `${partition}-${n}`,
    data: `${partition} ${n}`.padEnd(payloadBytes, '.'),
  }));
}

function frameOf(partition: string, payloadBytes = 200): Buffer {
  const items = messagesOf(partition, payloadBytes).map(({ id, transactionId, data }) =>
    sized(4, Buffer.of(0), Buffer.from(id.replaceAll('-', ''), 'hex'), sized(2, transactionId), JSON.stringify(data)),
  );
  return zstdCompressSync(Buffer.concat(items));
}

/** Pushes one frame to each partition, and returns the statuses that occur. */
async function push({ operator }: BrokerProcess, partitions: readonly string[], payloadBytes = 200): Promise<string[]> {
  const groups = partitions.flatMap((name) => [
    sized(2, 'q'),
    sized(2, name),
    number(itemsPerFrame, 4),
    sized(4, frameOf(name, payloadBytes)),
  ]);
  const bytes = Buffer.concat([Buffer.from('QPB1\x08'), number(partitions.length, 4), ...groups]);
  const headers = { 'content-type': 'application/x-queen-push' };
  const answer = await operator.request<{ status: string }[]>('POST', '/api/v1/push', { bytes, headers });
  assert.equal(answer.status, 201, String(answer.bytes));
  return [...new Set(answer.body.map(({ status }) => status))];
}

async function assertDelivers(broker: BrokerProcess, partition: string, payloadBytes = 200): Promise<void> {
  const path = `/api/v1/pop/queue/q/partition/${partition}?batch=100`;
  const { body } = await broker.operator.request<{ messages: Message[] }>('GET', path);
  const shown = body.messages.map(({ id, transactionId, data }) => ({ id, transactionId, data }));
  assert.deepEqual(shown, messagesOf(partition, payloadBytes));
  assert.ok((await broker.operator.ack(body.messages)).every(({ success }) => success));
}

async function stores({ dataFolder }: BrokerProcess, frame: Buffer): Promise<boolean> {
  for (const path of await readdir(dataFolder, { recursive: true }))
    if (path.endsWith('.seg') && (await readFile(join(dataFolder, path))).includes(frame)) return true;
  return false;
}

const run = (...args: string[]) => promisify(execFile)(process.execPath, [brokerMain, ...args]);

soakTest('a spread queue keeps the frames of concurrent pushes, and so does its backup', async (t) => {
  const args = ['--shards', '2', '--segment-bytes', '1MiB'];
  const broker = await BrokerProcess.start({ args });
  t.after(() => broker.dispose());
  await broker.operator.configure('q', { spread: true });
  // The second size exceeds what one turn parses, and the third is parsed by the thread for large bodies.
  const pushes = [200, 3000, 20_000].flatMap((bytes) =>
    [1, 1, 3].map((width, i) => ({
      bytes,
      partitions: Array.from({ length: width }, (_, j) => `p${bytes}-${i}-${j}`),
    })),
  );
  const pushAll = async (to: BrokerProcess) =>
    new Set((await Promise.all(pushes.map(({ partitions, bytes }) => push(to, partitions, bytes)))).flat());
  assert.deepEqual(await pushAll(broker), new Set(['queued']));
  assert.ok(await stores(broker, frameOf('p200-0-0')));

  const [backup, restored] = [await BrokerProcess.prepare(), await BrokerProcess.prepare({ args })];
  t.after(() => Promise.all([backup.removeFolder(), restored.dispose()]));
  await run('backup', '--data', broker.dataFolder, '--to', backup.dataFolder);
  await run('restore', '--from', backup.dataFolder, '--data', restored.dataFolder);
  await run('verify', '--data', restored.dataFolder);
  await restored.launch();
  assert.deepEqual(await pushAll(restored), new Set(['duplicate']));
  await Promise.all(
    pushes.flatMap(({ partitions, bytes }) => partitions.map((name) => assertDelivers(restored, name, bytes))),
  );
});

test('frames are kept only once every member can read them, and survive a change of leader', {
  skip: withoutNats,
}, async (t) => {
  const main = mainOf(await buildRelease(latestRelease));
  const cluster = await BrokerCluster.start({ main, nats: 1, brokers: 2, shards: 1 });
  t.after(() => cluster.dispose());
  const old = await cluster.owner();
  const upgraded = cluster.brokers.find((broker) => broker !== old);
  const upgrade = async (broker: BrokerProcess): Promise<void> => {
    broker.main = brokerMain;
    await broker.restart();
    await cluster.ready();
  };
  const handOver = async (from: BrokerProcess, to: BrokerProcess): Promise<void> => {
    await cluster.handOver(from);
    await cluster.owner([to]);
  };
  await upgrade(upgraded);
  await handOver(old, upgraded);
  assert.deepEqual(await push(upgraded, ['mixed']), ['queued']);
  await handOver(upgraded, old);
  assert.deepEqual(await push(old, ['mixed']), ['duplicate']);
  await assertDelivers(old, 'mixed');
  assert.equal(await stores(upgraded, frameOf('mixed')), false);

  await upgrade(old);
  const leader = await cluster.owner();
  const follower = leader === old ? upgraded : old;
  let round = 0;
  const isKept = async (): Promise<boolean> => {
    await push(follower, [`p${++round}`]);
    const { bytes } = await follower.operator.request(
      'GET',
      `/api/v1/pop/queue/q/partition/p${round}?batch=100&frames=true&consumerGroup=g&subscriptionMode=all`,
    );
    return bytes.includes(frameOf(`p${round}`));
  };
  await eventually(isKept, 60_000, 'a frame is kept');
  await handOver(leader, follower);
  assert.deepEqual(await push(follower, [`p${round}`]), ['duplicate']);
  await assertDelivers(follower, `p${round}`);
});
