/** A data directory that lacks a shard, in which only a spread queue has data. */
import assert from 'node:assert/strict';
import { cp, mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, it } from 'node:test';
import { S3Mock } from '../../scripts/lib/s3-mock.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { lanemq } from '../support/cluster/lanemq-command.ts';

const shards = ['--shards', '3'];
let folder: string;
let copies = 0;
const fresh = (): string => join(folder, String(copies++));

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'lanemq-missing-'));
  const broker = await BrokerProcess.pooled({ args: shards, dataFolder: join(folder, 'whole') });
  const json = { queue: 'events', options: { spread: true } };
  assert.equal((await broker.operator.request('POST', '/api/v1/configure', { json })).status, 200);
  await broker.dispose();
});
after(() => rm(folder, { recursive: true }));

async function copyWithout(...paths: string[]): Promise<string> {
  const data = fresh();
  await cp(join(folder, 'whole'), data, { recursive: true, filter: (path) => !path.includes('/lock') });
  for (const path of paths) await rm(join(data, path), { recursive: true, force: true });
  return data;
}

async function expect(code: number, pattern: RegExp, args: string[], env = {}): Promise<void> {
  const result = await lanemq(args, env);
  assert.match(result.output, pattern);
  assert.equal(result.code, code, result.output);
}

it('is not served, and neither is one without shard 0', async () => {
  const serve = ['serve', '--port', '0', ...shards, '--data'];
  await expect(1, /lacks shard 1: /, [...serve, await copyWithout('shards/1')]);
  await expect(1, /lacks shard 0: /, [...serve, await copyWithout('segments', 'snapshots').then(withSegments)]);
});

async function withSegments(data: string): Promise<string> {
  await mkdir(join(data, 'segments'));
  return data;
}

it('gives a backup that says so and is not restored, also while the shard is being deleted', async () => {
  const [data, backup] = [await copyWithout(), fresh()];
  await mkdir(join(data, 'shards/2/unfinished'));
  await expect(0, /lacks shards: 2\./, ['backup', '--allow-partial', '--data', data, '--to', fresh()]);
  await expect(1, /lacks shards: 2\..*--allow-partial/, ['backup', '--data', data, '--to', backup]);
  await expect(0, /^missing shards: 2$/m, ['verify', '--data', backup]);
  const restore = ['restore', '--from', backup, '--data', fresh()];
  await expect(1, /lacks shard 2: /, restore);
  await expect(1, /cannot be combined/, [...restore, '--from', backup]);
  // As release 0.10 writes it.
  const file = join(backup, 'backup.json');
  await writeFile(file, JSON.stringify({ ...JSON.parse(await readFile(file, 'utf8')), missingShards: undefined }));
  await expect(1, /lacks shard 2: /, restore);
});

it("does not take that shard's objects for orphans", async (t) => {
  const bucket = await S3Mock.start();
  t.after(() => bucket.down());
  const history = 'f'.repeat(16);
  const keys = [1, 2].map((shard) => `lanemq/${history}/${shard}/0-1-2.pack`);
  for (const key of keys) bucket.versions.put(key, Buffer.alloc(100));
  const data = await copyWithout('shards/2');
  const args = ['orphans', '--data', data, '--tier-url', `${bucket.url}/lanemq`, '--abandoned', history, '--yes'];
  await expect(0, /deleted 1 object.*skipped shards: 2\./s, args, bucket.environment);
  assert.deepEqual([...bucket.objects.keys()], [keys[1]]);
});
