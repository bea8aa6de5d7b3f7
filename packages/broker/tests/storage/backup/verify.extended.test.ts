/** The offline tools on a real directory with sorted packs. */
import assert from 'node:assert/strict';
import { cpSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, before, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { backUp, restoreBackup } from '../../../src/app/backups.ts';
import { startBroker } from '../../../src/app/mod.ts';
import { repairDataFolder } from '../../../src/storage/backup/repair.ts';
import { verifyDataFolder } from '../../../src/storage/backup/verify.ts';
import { frameKind } from '../../../src/storage/packs/frames.ts';
import { EdgeMachine } from '../../runtime/edge-machine.ts';
import { PackMachine, partitionNames, payloadOf } from '../../runtime/upkeep/pack-machine.ts';
import type { VirtualMachine } from '../../runtime/virtual-machine.ts';

const home = mkdtempSync(join(tmpdir(), 'lanemq-packs-'));
const newDirectory = (): string => mkdtempSync(join(home, 'data-'));
const watcher = { signal: new AbortController().signal, status: () => undefined, warn: assert.fail };
const options = { segmentBytes: 131_072, dashboard: 'off', defaultSubscriptionMode: 'all', logLevel: 'error' } as const;
const machine = new PackMachine(128 * 1024);
const names = partitionNames(40);
const all = names.flatMap((name) => Array.from({ length: 30 }, (_, offset) => `${name}:${offset}`)).sort();

before(async () => {
  await machine.start();
  await machine.pushRounds(names, 0, 30);
  await machine.pass(5);
  await machine.stop();
});
after(() => rmSync(home, { recursive: true }));

function sample({ disk }: VirtualMachine = machine): string {
  const directory = newDirectory();
  for (const path of disk.paths().filter((each) => /^(segments|snapshots)\//.test(each))) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), disk.contents(path));
  }
  return directory;
}

async function delivered(dataFolder: string): Promise<string[]> {
  const { url, stop } = await startBroker({ dataFolder, ...options });
  const client = new LaneClient({ url, logger: null });
  const ids: string[] = [];
  try {
    for (;;) {
      const batch = await client.queue<string>('q').group('g').batch(1000).wait(false).commitOnDelivery().pop();
      if (batch.length === 0) return ids;
      for (const { partition, offset, data } of batch) {
        assert.equal(data, payloadOf(partition, offset));
        ids.push(`${partition}:${offset}`);
      }
    }
  } finally {
    await client.close().then(stop);
  }
}

it('are verified, backed up and restored', async () => {
  const [dataFolder, target, restored] = [sample(), newDirectory(), newDirectory()];
  const { log, problems } = await verifyDataFolder(dataFolder);
  assert.deepEqual([log.damage, problems], [[], []]);
  await backUp({ dataFolder, target }, watcher);
  await restoreBackup([target], restored, watcher);
  assert.deepEqual((await delivered(restored)).sort(), all);
});

it('are left out of a backup if their member begins to delete the shard meanwhile', async () => {
  const [dataFolder, target] = [sample(), newDirectory()];
  for (const shard of [1, 2]) cpSync(sample(), join(dataFolder, `shards/${shard}`), { recursive: true });
  // The last shard is copied first.
  const status = (): void => void mkdirSync(join(dataFolder, 'shards/2/unfinished'), { recursive: true });
  await backUp({ dataFolder, target }, { ...watcher, status });
  assert.deepEqual(readdirSync(join(target, 'shards')), ['1']);
  assert.deepEqual(JSON.parse(readFileSync(join(target, 'backup.json'), 'utf8')).shards, [1]);
});

const at = (path: string, kind: number, index = 0): number => machine.frames(path, kind)[index].at + 40;
const damages: Record<string, [losesMessages: boolean, (bytes: Buffer, path: string) => unknown]> = {
  'a flipped bit': [false, (bytes, path) => (bytes[at(path, frameKind.chunk, 1) + 100] ^= 4)],
  'a lost header': [false, (bytes) => bytes.fill(0, 0, 128)],
  'a lost directory': [false, (bytes, path) => bytes.fill(0, at(path, frameKind.directory))],
  'a lost chunk': [
    true,
    (bytes, path) => bytes.fill(0, at(path, frameKind.chunk, 1), at(path, frameKind.chunk, 1) + 9),
  ],
  'all frames lost': [true, (bytes) => bytes.fill(0, 128)],
};

for (const [name, [losesMessages, damage]] of Object.entries(damages)) {
  it(`with ${name} fail verification and backups, and are repaired`, async () => {
    const [dataFolder, target] = [sample(), newDirectory()];
    const [path] = machine.sortedPacks();
    const bytes = readFileSync(join(dataFolder, path));
    damage(bytes, path);
    writeFileSync(join(dataFolder, path), bytes);
    assert.equal((await verifyDataFolder(dataFolder)).log.damage[0].segment, path);
    await assert.rejects(backUp({ dataFolder, target: newDirectory() }, watcher), { code: 'ELOGDAMAGE' });
    const { shards } = await repairDataFolder(dataFolder, target);
    const lost = shards[0].lost.messages.flatMap(({ partition, firstOffset, lastOffset }) =>
      Array.from({ length: lastOffset - firstOffset + 1 }, (_, i) => `${partition}:${firstOffset + i}`),
    );
    assert.equal(lost.length > 0, losesMessages);
    if (name === 'a lost chunk') assert.ok(lost.length < 130);
    assert.deepEqual([...(await delivered(target)), ...lost].sort(), all);
  });
}

for (const [damaged, lostSeqs] of [
  ['LMQP', []],
  ['<value3>', [3]],
] as const) {
  it(`with values and blocks lose only what is damaged: ${damaged}`, async () => {
    const mixed = new EdgeMachine();
    await mixed.begin();
    const seqs = Array.from({ length: 40 }, (_, seq) => seq);
    let partition = 0;
    for (const seq of seqs) {
      [partition] = (await mixed.enqueue([{ seq, value: `<value${seq}>` }])).partitions;
      await mixed.push([{ id: `p:${seq}`, payload: payloadOf('p', seq) }]);
    }
    await mixed.pass(10);
    await mixed.stop();
    const [dataFolder, target] = [sample(mixed), newDirectory()];
    const path = join(
      dataFolder,
      mixed.disk
        .paths()
        .filter((each) => each.endsWith('.pack'))
        .sort()[0],
    );
    const bytes = readFileSync(path);
    assert.ok(bytes[4] === 2 && bytes.includes('<value3>'));
    writeFileSync(path, bytes.fill('=', bytes.indexOf(damaged), bytes.indexOf(damaged) + 8));
    const { lost } = (await repairDataFolder(dataFolder, target)).shards[0];
    const other = lostSeqs.map(
      (seq) => `queue/v1 message with seq ${seq} in partition ${partition} of ns/q (tenant default)`,
    );
    assert.deepEqual(lost, { messages: [], other });
    assert.deepEqual((await verifyDataFolder(target)).log.damage, []);
    assert.deepEqual(
      await delivered(target),
      seqs.map((seq) => `p:${seq}`),
    );
    const { url, stop } = await startBroker({ dataFolder: target, ...options });
    const client = new LaneClient({ url, logger: null });
    const polling = client.v1('ns').queue('q').poll(partition, { limit: 100 });
    const { messages } = await polling.finally(() => client.close().then(stop));
    assert.deepEqual(
      messages.map(({ value }) => value),
      seqs.filter((seq) => seq !== lostSeqs[0]).map((seq) => `<value${seq}>`),
    );
  });
}
