/** The migration of data directories of release 0.1: interrupted, on damaged input, and what follows it. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { brokerModule } from '../support/broker-module.ts';
import { assertResponses, openFixture, send } from '../support/fixtures/fixture.ts';

const { migrateDataFolder } = await brokerModule('storage/migration/migrate.js');
const { NodeDisk } = await brokerModule('platform/system/node-disk.js');

const migrate = (folder: string, packBytes?: number) => migrateDataFolder(folder, () => undefined, packBytes);
const lanemq = (...args: string[]) => spawnSync(process.execPath, [brokerEntry, ...args], { encoding: 'utf8' });

/** Contents by path; null for a directory. */
type Files = Map<string, Buffer | null>;

async function filesOf(folder: string): Promise<Files> {
  const files: Files = new Map();
  for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
    const path = join(entry.parentPath, entry.name).slice(folder.length + 1);
    if (!path.startsWith('lock')) files.set(path, entry.isFile() ? await readFile(join(folder, path)) : null);
  }
  return files;
}

/** Adds the lock of a dead process: without any, locking waits a second for a possible holder. */
async function resetTo(folder: string, files: Files): Promise<void> {
  await rm(folder, { recursive: true });
  await mkdir(join(folder, 'lock'), { recursive: true });
  await writeFile(join(folder, 'lock/1'), '');
  for (const [path, bytes] of files)
    await (bytes === null ? mkdir(join(folder, path)) : writeFile(join(folder, path), bytes));
}

async function legacy(t: TestContext, kind: string) {
  const fixture = await openFixture(t, `942754bc-${kind}`);
  const original = await filesOf(fixture.folder);
  await resetTo(fixture.folder, original);
  const paths = (suffix: string) => [...original.keys()].filter((path) => path.endsWith(suffix)).sort();
  return { ...fixture, original, paths };
}

/** Changes one bit where `text` last occurs in a segment. */
function damaged(files: Files, text: string, distance = 0): Files {
  const path = [...files.keys()].sort().findLast((each) => each.endsWith('.seg') && files.get(each)?.includes(text));
  assert.ok(path !== undefined, text);
  const bytes = Buffer.from(files.get(path) as Buffer);
  bytes[bytes.lastIndexOf(text) + distance] ^= 1;
  return new Map([...files, [path, bytes]]);
}

test('verify and backup name lanemq migrate, which keeps the original files and can be repeated', async (t) => {
  const { folder, original } = await legacy(t, 'compacted');
  for (const command of [['verify'], ['backup', '--to', `${folder}-backup`]]) {
    const refused = lanemq(...command, '--data', folder);
    assert.equal(refused.status, 1);
    assert.match(refused.stderr, /run `lanemq migrate --data /);
  }
  assert.match(lanemq('migrate', '--data', folder).stdout, /verified 12 queues and tables, 18 partitions, 82 messages/);
  assert.deepEqual(await filesOf(join(folder, 'pre-migration')), original);
  assert.equal(await migrate(folder), false);
  assert.equal(lanemq('verify', '--data', folder).status, 0);
});

test('the log refuses legacy entries and changes no byte, even when the first one is damaged', async (t) => {
  const { folder, original } = await legacy(t, 'log');
  const { openLog } = await brokerModule('../tests/storage/log/log-driver.js');
  for (const files of [original, damaged(original, 'saltHigh')]) {
    await resetTo(folder, files);
    await assert.rejects(openLog(new NodeDisk(folder)), /layout of an earlier release/);
    assert.deepEqual(await filesOf(folder), files);
  }
});

test('a migration that is interrupted at any step gives the same files when it runs again', async (t) => {
  const { folder } = await legacy(t, 'compacted');
  // A killed process leaves the files as they are at that moment.
  const moments = new Map<string, Files>();
  for (const name of ['open', 'rename', 'makeFolder', 'syncFolder']) {
    const method = NodeDisk.prototype[name];
    t.mock.method(NodeDisk.prototype, name, async function (this: unknown, ...args: unknown[]) {
      const result = await method.apply(this, args);
      const files = args[1] === 'read' ? null : await filesOf(folder);
      if (files !== null) moments.set([...files.keys()].join(), files);
      return result;
    });
  }
  await migrate(folder);
  t.mock.restoreAll();
  const expected = await filesOf(folder);
  assert.ok(moments.size > 20);
  for (const files of moments.values()) {
    await resetTo(folder, files);
    await migrate(folder);
    assert.deepEqual(await filesOf(folder), expected);
  }
});

test('a broker finishes a migration that was killed while the directory had no segments', async (t) => {
  const { folder, serve, reads } = await legacy(t, 'compacted');
  const killer = `${folder}-killer.cjs`;
  await writeFile(
    killer,
    `const fs = require('fs'), { rename } = fs;
    fs.rename = (from, to, done) =>
      rename(from, to, to.endsWith('pre-migration/segments') ? () => process.kill(process.pid, 'SIGKILL') : done);`,
  );
  assert.equal(spawnSync(process.execPath, ['-r', killer, brokerEntry, 'migrate', '--data', folder]).signal, 'SIGKILL');
  assert.equal(existsSync(join(folder, 'segments')), false);
  await assertResponses((await serve(['--new-log', 'refused'])).url, reads);
  const guard = await readFile(join(folder, 'segments/0000000000000001.seg'));
  assert.equal(guard.readUInt32LE(4), 2, 'a segment version that 942754bc refuses');
});

test('a directory that lacks acknowledged data is refused unchanged', async (t) => {
  const { folder, original, paths } = await legacy(t, 'compacted');
  const without = (...gone: string[]): Files => new Map([...original].filter(([path]) => !gone.includes(path)));
  const cases: [Files, RegExp][] = [
    [damaged(original, 'yyyy'), /offset 12 of partition p in queue kept is damaged or missing/],
    [damaged(original, 'secret-late'), /the log is damaged or missing at address \d+/],
    [without(paths('.seg')[0]), /queue kept is damaged or missing/],
    [without(...paths('.snap')), /the log is damaged or missing at address 0/],
    [new Map([...original, ['pre-migration', null], ['pre-migration/segments', null]]), /earlier migration/],
  ];
  for (const [files, message] of cases) {
    await resetTo(folder, files);
    await assert.rejects(migrate(folder), { code: 'EMIGRATION', message });
    assert.deepEqual(await filesOf(folder), files);
  }
});

test('a directory that is in use is not migrated', async (t) => {
  const { folder, original } = await legacy(t, 'log');
  const lock = await new NodeDisk(folder).lock();
  await assert.rejects(migrate(folder), { code: 'EDATALOCKED' }).finally(() => lock.release());
  assert.deepEqual(await filesOf(folder), original);
});

test('a torn last entry is left out', async (t) => {
  const { folder, original, serve, reads } = await legacy(t, 'log');
  await resetTo(folder, damaged(original, 'LMQE', 20));
  await assertResponses((await serve()).url, reads);
});

test('a log that was being compacted migrates without its snapshots', async (t) => {
  const { folder, serve, reads, writes } = await legacy(t, 'compacting');
  await rm(join(folder, 'snapshots'), { recursive: true, force: true });
  await assertResponses((await serve()).url, [...reads, ...writes]);
});

test('copies stand in for a lost snapshot and lost sidecars, and order holds across many packed segments', async (t) => {
  const { folder, serve, reads, writes, paths } = await legacy(t, 'compacted');
  for (const path of [paths('.snap')[1], ...paths('.idx')]) await rm(join(folder, path));
  await migrate(folder, 500);
  await assertResponses((await serve()).url, [...reads, ...writes]);
});

test('the feed has all of a push that the migration has divided among packs', async (t) => {
  const pagesAfter = async (packBytes?: number) => {
    const { folder, serve } = await legacy(t, 'compacted');
    await migrate(folder, packBytes);
    await using client = new LaneClient({ url: (await serve()).url, handleSignals: false });
    const pages = await Array.fromAsync(client.feed({ follow: false, maxRecords: 1 }));
    return pages
      .map(({ entries }) => entries.map(({ queue, partition, offset }) => `${queue}/${partition}/${offset}`))
      .filter(({ length }) => length > 0);
  };
  const whole = await pagesAfter();
  assert.equal(whole.flat().length, 82);
  assert.deepEqual(await pagesAfter(1), whole);
});

test('the backup of a migrated directory takes more shards, and the client acks old and new messages', async (t) => {
  const { folder, serve, reads, nodeArgs } = await legacy(t, 'compacted');
  await migrate(folder);
  assert.equal(lanemq('backup', '--data', folder, '--to', `${folder}-backup`).status, 0);
  const restore = ['restore', '--from', `${folder}-backup`, '--data', `${folder}-restored`];
  assert.equal(spawnSync(process.execPath, [...nodeArgs, brokerEntry, ...restore]).status, 0);
  const { url } = await serve(['--shards', '2'], `${folder}-restored`);
  await assertResponses(url, reads);
  const client = new LaneClient(url);
  await send(url, '/api/v1/push', { items: [{ queue: 'kept', partition: 'p', payload: 'new' }] });
  const queue = client.queue('kept').group('reader').subscriptionMode('all').batch(99).autopilot(false);
  const messages = await queue.pop();
  await client.ack(messages);
  await client.close();
  const listed = await send(url, '/api/v1/messages?queue=kept');
  assert.deepEqual(
    messages.map(({ id }) => id),
    listed.messages.map(({ id }: { id: string }) => id).sort(),
  );
  assert.equal((await send(url, '/api/v1/resources/queues/kept')).partitions[0].stats.completed, 25);
});
