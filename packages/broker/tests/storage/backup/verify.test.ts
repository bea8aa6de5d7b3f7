/** The offline tools on a real directory with sorted packs. */
import assert from 'node:assert/strict';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { after, before, it } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { backUp, restoreBackup } from '../../../src/app/backups.ts';
import { startBroker } from '../../../src/app/mod.ts';
import { repairDataFolder } from '../../../src/storage/backup/repair.ts';
import { verifyDataFolder } from '../../../src/storage/backup/verify.ts';
import { frameKind } from '../../../src/storage/packs/frames.ts';
import { PackMachine, partitionNames, payloadOf } from '../../runtime/upkeep/pack-machine.ts';

const home = mkdtempSync(join(tmpdir(), 'lanemq-packs-'));
const newDirectory = (): string => mkdtempSync(join(home, 'data-'));
const watcher = { signal: new AbortController().signal, status: () => undefined, warn: assert.fail };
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

function sample(): string {
  const directory = newDirectory();
  for (const path of machine.disk.paths().filter((each) => /^(segments|snapshots)\//.test(each))) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), machine.disk.contents(path));
  }
  return directory;
}

async function delivered(dataFolder: string): Promise<string[]> {
  const options = { dataFolder, dashboard: 'off', defaultSubscriptionMode: 'all', logLevel: 'error' } as const;
  const { url, stop } = await startBroker(options);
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
  await restoreBackup(target, restored, watcher);
  assert.deepEqual((await delivered(restored)).sort(), all);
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
