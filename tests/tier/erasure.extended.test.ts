/** Plants markers, deletes or truncates them, and searches every file and object once the metric says that they are erased. */
import assert from 'node:assert/strict';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { it, type TestContext } from 'node:test';
import { inflateRawSync, zstdDecompressSync } from 'node:zlib';
import { LaneClient } from '@lanemq/client';
import { S3Mock } from '../../scripts/lib/s3-mock.ts';
import { BackgroundWork } from '../support/background-work.ts';
import { BrokerProcess, sized, soakTest } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { assertHistory, pushRound } from './history.ts';

const parts = ['payload', 'id', 'header', 'key', 'timer', 'entry', 'event'];
/** Each shard pads its stream with 10 MB eight times per period, which the soak's larger clusters cannot store in 8 s. */
const periodMs = sized(8000, 40_000);
const erasing = ['--segment-bytes', '64KiB', '--erase-within-ms', `${periodMs}`];
const until = (look: () => Promise<boolean>, what: string): Promise<void> =>
  eventually(async () => (await look()) || passed(200).then(() => false), 120_000, what);

/** The markers in a file or an object, also in its compressed frames. */
function markersIn(bytes: Buffer): string[] {
  const contents = [bytes];
  for (let at = bytes.indexOf('LMQF'); at >= 0; at = bytes.indexOf('LMQF', at + 1)) {
    try {
      const decompress = [undefined, inflateRawSync, zstdDecompressSync][bytes[at + 17]];
      if (decompress) contents.push(decompress(bytes.subarray(at + 32, at + bytes.readUInt32LE(at + 12))));
    } catch {
      // Not a frame of a pack.
    }
  }
  return parts.filter((part) => contents.some((content) => content.includes(`secret-${part}`)));
}

/** Asynchronous, because the bucket responds from this process. A directory is listed again when an entry disappears. */
async function search(folders: readonly string[], bucket: S3Mock | null): Promise<string[]> {
  const found = (bucket?.versions.all ?? []).flatMap(({ key, bytes }) =>
    (bytes ? markersIn(bytes) : []).map((part) => `${part} ${key}`),
  );
  const visit = async (path: string): Promise<void> => {
    for (const entry of await readdir(path, { withFileTypes: true })) {
      const child = join(path, entry.name);
      try {
        if (entry.isDirectory()) await visit(child);
        else if (entry.isFile()) found.push(...markersIn(await readFile(child)).map((part) => `${part} ${child}`));
      } catch (error) {
        if (error.code !== 'ENOENT') throw error;
        return visit(path);
      }
    }
  };
  for (const folder of folders) await visit(folder);
  return found;
}

async function openBucket(t: TestContext) {
  const bucket = await S3Mock.start();
  t.after(() => bucket.down());
  bucket.versions.isEnabled = true;
  const args = [...erasing, '--tier-url', bucket.url, '--tier-local-bytes', '1MiB', '--tier-keep-ms', '2000'];
  return { bucket, settings: { args, env: bucket.environment } };
}

async function assertErased(brokers: readonly BrokerProcess[], otherFolders: readonly string[], bucket: S3Mock | null) {
  await using client = new LaneClient({ urls: brokers.map(({ url }) => url), handleSignals: false });
  const folders = [...brokers.map(({ dataFolder }) => dataFolder), ...otherFolders];
  const orders = client.queue('orders');
  const [live, late, review] = ['live', 'late', 'review'].map((name) => client.queue(name));
  const customer = orders.partition('customer');
  const push = (partition: string, mark: string, number: number) =>
    orders
      .partition(partition)
      .push(
        { region: 'north', note: `${mark}-payload` },
        { transactionId: `${mark}-id-${number}`, headers: { note: `${mark}-header` } },
      );
  const fill = async (from: number, to: number): Promise<void> => {
    for (let round = from; round < to; round++) await pushRound(client, 'history', round, 8000);
  };
  const filtered = orders.where('data.region', '=', 'north');
  await orders.create();
  await live.readFrom(filtered, { partitionBy: 'data.region' });
  await Promise.all([push('customer', 'secret', 0), push('other', 'public', 0)]);
  const entity = client.queue('events').partition('entity');
  await entity.pushMany(
    ['secret', 'public'].map((mark) => ({ value: `${mark}-payload`, transactionId: `${mark}-id` })),
    { expectedOffset: 0 },
  );
  await client.kv
    .of({ queue: 'orders', partition: 'customer' })
    .put('profile', 'name', 'secret-key', { forever: true });
  await client.timers.schedule(customer, 'renewal', 'secret-timer', { delay: '30d' });
  const logOf = (partition: string, mark: string) =>
    `/api/v1/resources/queues/orders/partitions/${partition}/messages/${mark}-id-0/log`;
  const [secretLog, publicLog] = [logOf('customer', 'secret'), logOf('other', 'public')];
  const sendEvent = async (path: string, name: string, value: string): Promise<void> =>
    assert.equal((await brokers[0].client.request('POST', path, { json: { entries: [{ name, value }] } })).status, 200);
  await sendEvent(secretLog, 'secret-entry', 'secret-event');
  await sendEvent(publicLog, 'public-entry', 'public-event');
  await fill(0, 25);
  if (bucket) await until(async () => (await search([], bucket)).length >= 3, 'the origins are in the bucket');

  // These links lie in other files than their origins.
  await late.readFrom(orders, { partitionBy: 'data.region', start: 'all' });
  const messages = await filtered.group('checks').subscriptionMode('all').batch(9).partitions(9).pop();
  for (const message of messages) await client.transaction().link(review.partition('all'), message).commit();
  await fill(25, 50);
  if (bucket) await until(async () => (await search([], bucket)).length >= 5, 'the links are in the bucket');
  await Promise.all([push('customer', 'secret', 1), push('other', 'public', 1)]);
  assert.deepEqual(new Set((await search(folders, bucket)).map((line) => line.split(' ')[0])), new Set(parts));
  // NATS may have erased the earlier ones already.
  let marks = 2;
  const isMarked = async (folder: string): Promise<boolean> => {
    await push('customer', 'secret', marks++);
    return (await search([folder], null)).length > 0;
  };
  for (const folder of folders) await until(() => isMarked(folder), `${folder} has markers`);

  await customer.delete({ force: true });
  await entity.truncate({ before: 1 });
  const deletedMs = Date.now();
  await until(async () => {
    const sinceSeconds = (Date.now() - deletedMs) / 1000;
    const metrics = await Promise.all(brokers.map(({ operator }) => operator.metrics()));
    const ageSeconds = Math.max(...metrics.map(({ erasureAgeSeconds = 0 }) => erasureAgeSeconds));
    return ageSeconds > 0 && ageSeconds < sinceSeconds;
  }, 'the metric says erased');
  assert.deepEqual(await search(folders, bucket), []);

  await assertHistory(client, 'history', 50, 8000);
  await entity.push('next', { expectedOffset: 2 });
  const kept = (await client.queue('events').fetch('entity', { last: 3 })).get('entity')?.records;
  assert.deepEqual(
    kept?.map(({ payload }) => payload),
    ['public-payload', 'next'],
  );
  assert.equal((await brokers[0].client.request('GET', publicLog)).body.entries[0].value, 'public-event');
  for (const [queue, count] of [
    [live, 2],
    [late, 2],
    [review, 1],
  ] as const) {
    const pop = () => queue.batch(9).commitOnDelivery().wait(false).pop();
    const popped = [...(await pop()), ...(await pop())];
    const expected = Array.from({ length: count }, (_, number) => [
      `public-id-${number}`,
      'public-header',
      'public-payload',
    ]);
    assert.deepEqual(
      popped.map(({ transactionId, headers, data }) => [transactionId, headers.note, data.note]),
      expected,
    );
  }
  for (const { output } of brokers) {
    assert.equal(output.match(new RegExp(`--erase-within-ms ${periodMs} cannot be met`, 'g')).length, 1);
    assert.doesNotMatch(output, /not been erased| error /);
  }
}

async function withBroker(t: TestContext, settings: { args: string[] }, bucket: S3Mock | null): Promise<void> {
  using background = new BackgroundWork();
  const broker = await BrokerProcess.prepare({ ...settings, background });
  t.after(() => broker.dispose());
  await broker.launch();
  await assertErased([broker], [], bucket);
}

it('a cluster with a versioned bucket', { skip: withoutNats }, async (t) => {
  const { bucket, settings } = await openBucket(t);
  const cluster = await BrokerCluster.start({ ...settings, nats: sized(1, 3), brokers: 2, shards: 1 });
  t.after(() => cluster.dispose());
  await assertErased(cluster.brokers, [cluster.nats.folder], bucket);
});

soakTest('one broker with two shards', (t) => withBroker(t, { args: [...erasing, '--shards', '2'] }, null));

soakTest('one broker with a versioned bucket', async (t) => {
  const { bucket, settings } = await openBucket(t);
  await withBroker(t, settings, bucket);
});

soakTest('a cluster with three shards', { skip: withoutNats }, async (t) => {
  // Otherwise the shared log is trimmed before the third broker joins, and again during each copy that it makes.
  const cluster = await BrokerCluster.start({ args: [...erasing, '--cluster-copies', '3'], shards: 3 });
  t.after(() => cluster.dispose());
  await assertErased(cluster.brokers, [cluster.nats.folder], null);
});
