/** A real broker with two shards and a bucket, and the commands that work on its data directory. */
import assert from 'node:assert/strict';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { inflateRawSync, zstdDecompressSync } from 'node:zlib';
import { LaneClient } from '@lanemq/client';
import { S3Mock } from '../../scripts/lib/s3-mock.ts';
import { BackgroundWork } from '../support/background-work.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { passed, until } from '../support/clock.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';
import { assertHistory, pushRound, textOf } from './history.ts';

const [rounds, bytes] = [150, 4000];
const root = mkdtempSync(join(tmpdir(), 'lanemq-tier-'));
const original = join(root, 'original');
const background = new BackgroundWork();
let bucket: S3Mock;
let env: Record<string, string>;
let url: string[];
let folders = 0;

const fresh = (): string => join(root, `folder-${folders++}`);
const packs = (): string[] => [...bucket.objects.keys()].filter((key) => key.endsWith('.pack'));
const tierArgs = (): string[] => [...url, '--tier-local-bytes', '1MiB'];

function prepare(
  dataFolder: string,
  args: readonly string[],
  nodeArgs: readonly string[] = [],
): Promise<BrokerProcess> {
  return BrokerProcess.prepare({
    background,
    dataFolder,
    env,
    nodeArgs,
    args: ['--shards', '2', '--segment-bytes', '64KiB', ...args],
  });
}

async function serving(
  folder: string,
  args: readonly string[],
  use: (client: LaneClient, broker: BrokerProcess) => Promise<void>,
) {
  const broker = await prepare(folder, args);
  await broker.launch();
  const client = new LaneClient({ url: broker.url, handleSignals: false });
  try {
    await use(client, broker);
  } finally {
    await client.close();
    await broker.dispose();
  }
}

async function assertWhole(client: LaneClient): Promise<void> {
  await assertHistory(client, 'orders', rounds, bytes);
  await assertHistory(client, 'secrets', 10, 400);
  assert.deepEqual((await client.timers.get(client.queue('reminders'), 'later'))?.value, { note: 'kept' });
}

async function run(...args: string[]): Promise<string> {
  const { code, output } = await lanemq(args, env);
  assert.equal(code, 0, output);
  return output;
}

function copyOfOriginal(): string {
  const folder = fresh();
  cpSync(original, folder, { recursive: true, filter: (path) => !path.endsWith('/lock') });
  return folder;
}

function isHead(path: string): boolean {
  try {
    return path.endsWith('.pack') && readFileSync(path)[4] === 3;
  } catch {
    // The broker has replaced it.
    return false;
  }
}

/** The content of all frames of an object. */
function inflated(object: Buffer): Buffer {
  const parts: Buffer[] = [];
  for (let at = 128; at < object.length; at += object.readUInt32LE(at + 12)) {
    const stored = object.subarray(at + 32, at + object.readUInt32LE(at + 12));
    parts.push([(bytes) => bytes, inflateRawSync, zstdDecompressSync][object[at + 17]](stored));
  }
  return Buffer.concat(parts);
}

describe('a tiered data directory', () => {
  before(async () => {
    bucket = await S3Mock.start();
    url = ['--tier-url', `${bucket.url}/lanemq`];
    env = { ...bucket.environment, LANEMQ_ENCRYPTION_KEY: 'ab'.repeat(32) };
    await serving(original, tierArgs(), async (client) => {
      await client.queue('orders').configure({ spread: true });
      await client.queue('secrets').configure({ encryptionEnabled: true });
      await client.timers.schedule(client.queue('reminders'), 'later', { note: 'kept' }, { delay: '1d' });
      for (let round = 0; round < 10; round++) await pushRound(client, 'secrets', round, 400);
      for (let round = 0; round < rounds; round++) await pushRound(client, 'orders', round, bytes);
      const hasHead = (shard: string): boolean =>
        readdirSync(join(original, shard, 'segments')).some((name) => isHead(join(original, shard, 'segments', name)));
      await until(() => passed(200).then(() => hasHead('') && hasHead('shards/1')), 'both shards have an object');
    });
  });
  after(async () => {
    await bucket.down();
    background[Symbol.dispose]();
    rmSync(root, { recursive: true, force: true });
  });

  it('serves all its messages, keeps encrypted payloads encrypted, and logs no credentials', async () => {
    const stored = Buffer.concat(packs().map((key) => inflated(bucket.objects.get(key) as Buffer)));
    assert.ok(stored.includes(textOf('anna', 0, bytes)));
    assert.ok(!stored.includes(`"${textOf('anna', 0, 400)}"`));
    await serving(original, tierArgs(), async (client, broker) => {
      await assertWhole(client);
      const again = await client.queue('orders').partition('ben').push({}, { transactionId: 'm3' });
      assert.equal(again.status, 'duplicate');
      assert.ok(!broker.output.includes(bucket.credentials.secretAccessKey));
    });
  });

  it('holds up no merged push for a duplicate that only the bucket can confirm', async () => {
    await bucket.down();
    await serving(original, tierArgs(), async (client, broker) => {
      const secrets = client.queue('secrets');
      const duplicate = secrets.partition('ben').push({}, { transactionId: 'm3' });
      const others = ['eve', 'finn'].map((name) => secrets.partition(name).push({}));
      assert.deepEqual(
        (await Promise.all(others)).map(({ status }) => status),
        ['queued', 'queued'],
      );
      const item = { queue: 'secrets', partition: 'ben', transactionId: 'm3', payload: {} };
      const refused = await broker.operator.request<{ code: string }>('POST', '/api/v1/push', {
        json: { items: [item] },
      });
      assert.deepEqual([refused.status, refused.body.code], [503, 'tier_unavailable']);
      await bucket.up();
      assert.equal((await duplicate).status, 'duplicate');
    });
  });

  it('is refused without its bucket', async () => {
    const { code, output } = await (await prepare(original, [])).launchToExit();
    assert.equal(code, 1, output);
    assert.match(output, /are in a bucket: pass its --tier-url, or bring them back with `lanemq recall`/);
  });

  it('is restored from a backup without a download, and deletes inherited objects only after a take-over', async () => {
    const backup = fresh();
    const served = bucket.bytesServed;
    assert.match(await run('backup', '--data', original, '--to', backup), /needs \d+ objects in the bucket/);
    for (const flags of [[], ['--take-over']]) {
      const restored = fresh();
      assert.match(await run('restore', '--from', backup, '--data', restored, ...flags), /serve --data \S+ --tier-url/);
      if (flags.length === 0) assert.equal(bucket.bytesServed, served);
      const marks = (): number => [...bucket.objects.keys()].filter((key) => key.endsWith('/owner')).length;
      const before = marks();
      await serving(restored, tierArgs(), async (client, broker) => {
        await assertWhole(client);
        await until(async () => marks() === before + 2, 'both shards have a new history');
        assert.equal(/never deleted.*--tier-take-over/.test(broker.output), flags.length === 0, broker.output);
      });
    }
  });

  it('has the uploads that followed its backup deleted after a take-over, and no other object', async () => {
    const [backup, restored] = [fresh(), fresh()];
    await run('backup', '--data', original, '--to', backup);
    const known = packs();
    const [, history, shard] = known[0].split('/');
    const [later, foreign] = [history, 'f'.repeat(16)].map((name) => `lanemq/${name}/${shard}/0-1-2.pack`);
    for (const key of [later, foreign]) bucket.versions.put(key, Buffer.alloc(100));
    const orphans = (folder: string, ...flags: string[]) => run('orphans', '--data', folder, ...url, ...flags);
    // The object may be newer than what this directory has logged.
    assert.match(await orphans(original, '--yes'), /^deleted 0 objects.*kept 1 unknown object/s);
    const mistyped = await lanemq(['orphans', '--data', original, '--tier-url', `${bucket.url}/typo`, '--yes'], env);
    assert.match(mistyped.output, /is empty: check --tier-url/);
    // An old object may be the original's, while this directory is a copy that the original has yet to notice.
    const marker = `lanemq/${history}/${shard}/owner`;
    const token = bucket.objects.get(marker) as Buffer;
    const store = (key: string, bytes: Buffer, hoursAgo: number): void => {
      bucket.versions.put(key, bytes);
      for (const each of bucket.versions.all) if (each.key === key) each.modifiedMs -= hoursAgo * 3_600_000;
    };
    store(later, Buffer.alloc(100), 2);
    for (const [bytes, hoursAgo, count] of [
      [token, 0, 0],
      [token, 3, 0],
      [Buffer.from('shared'.padEnd(16)), 1, 0],
      [token, 1, 1],
    ] as const) {
      store(marker, bytes, hoursAgo);
      assert.match(await orphans(original, '--dry-run'), new RegExp(`would delete ${count} object`));
    }
    await run('restore', '--from', backup, '--data', restored, '--take-over');
    assert.equal((await lanemq(['orphans', '--data', restored, ...url], env)).code, 2);
    assert.match(
      await orphans(restored, '--dry-run'),
      /0-1-2\.pack.*would delete.*kept 1 object of the history f{16}/s,
    );
    assert.ok(bucket.objects.has(later));
    const marks = [...bucket.objects].filter(([key]) => key.endsWith('/owner'));
    bucket.inject({ status: 403, code: 'AccessDenied' }, { method: 'DELETE' });
    const refused = await lanemq(['orphans', '--data', restored, ...url, '--yes'], env);
    assert.equal(refused.code, 1);
    assert.match(refused.output, /deleted [1-9].*refused to delete 1 object/s);
    await orphans(restored, '--yes');
    assert.deepEqual(packs(), [...known, foreign]);
    await orphans(restored, '--yes', '--abandoned', 'f'.repeat(16));
    assert.deepEqual(packs(), known);
    for (const [key, bytes] of marks) bucket.versions.put(key, bytes);
  });

  it('needs no bucket after a full backup or a recall, and then loads no S3 code', async () => {
    const [backup, restored, recalled] = [fresh(), fresh(), copyOfOriginal()];
    await run('backup', '--data', original, '--to', backup, '--full', ...url);
    await run('restore', '--from', backup, '--data', restored);
    assert.match(await run('recall', '--data', recalled, ...url), /objects downloaded: [1-9]/);
    assert.doesNotMatch(await run('verify', '--data', recalled), /bucket/);
    for (const folder of [restored, recalled]) await serving(folder, [], assertWhole);

    const report = `import { createRequire } from 'node:module';
      process.on('exit', () => console.log('AWS SDK:', Object.keys(createRequire('/').cache).some((path) => path.includes('@aws-sdk'))));`;
    for (const args of [[], ['--tier-url', `${bucket.url}/other`]]) {
      const broker = await prepare(fresh(), args, ['--import', `data:text/javascript,${encodeURIComponent(report)}`]);
      await broker.launch();
      await broker.dispose();
      assert.ok(broker.output.includes(`AWS SDK: ${args.length > 0}`), broker.output);
    }
  });

  it('has its objects checked by verify, and a lost one reported and replaced by repair', async () => {
    assert.match(await run('verify', '--data', original), /objects in the bucket: \d+, not checked/);
    assert.match(await run('verify', '--data', original, ...url), /objects in the bucket: \d+, checked/);
    assert.match(await run('repair', '--data', original), /bucket were not checked/);
    const mistyped = await lanemq(['repair', '--data', original, '--tier-url', `${bucket.url}/typo`], env);
    assert.match(mistyped.output, /note: no object of this shard is intact: check --tier-url/);
    const key = packs().find((each) => each.includes('/1/0000000000000000-')) ?? assert.fail();
    const object = bucket.objects.get(key) as Buffer;
    bucket.objects.delete(key);
    const verified = await lanemq(['verify', '--data', original, ...url], env);
    assert.equal(verified.code, 1);
    assert.match(verified.output, /shard 1: DAMAGE.*its object .* is missing/);
    const repaired = fresh();
    const report = await run('repair', '--data', original, '--to', repaired, ...url);
    const lost = [...report.matchAll(/lost: offsets 0 to (\d+) of queue "orders", partition "(\w+)"/g)];
    assert.ok(lost.length > 0, report);
    await run('verify', '--data', repaired, ...url);
    await serving(
      repaired,
      [...tierArgs(), '--tier-take-over', new Date(Date.now() + 50_000).toISOString()],
      async (client, broker) => {
        await assertHistory(client, 'secrets', 10, 400);
        await pushRound(client, 'orders', rounds, bytes);
        const messages = await client.queue('orders').partition(lost[0][2]).group('g').subscriptionMode('all').pop();
        assert.equal(messages[0].offset, Number(lost[0][1]) + 1);
        assert.doesNotMatch(broker.output, /damaged|missing/);
      },
    );
    bucket.objects.set(key, object);
  });

  it('loses nothing with a head, which repair takes from the bucket', async () => {
    const [damaged, repaired] = [copyOfOriginal(), fresh()];
    const segments = join(damaged, 'shards/1/segments');
    rmSync(join(segments, readdirSync(segments).filter((name) => name.endsWith('.pack'))[0]));
    assert.match((await lanemq(['repair', '--data', damaged], env)).output, /pass its --tier-url/);
    assert.match(await run('repair', '--data', damaged, '--to', repaired, ...url), /nothing is lost/);
    await serving(repaired, tierArgs(), assertWhole);
  });
});
