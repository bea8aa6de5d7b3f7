/** Damages real data directories, repairs them, and compares what a broker then delivers with the report. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { LaneClient } from '@lanemq/client';
import { backUp } from '../../../src/app/backups.ts';
import { type BrokerOptions, startBroker } from '../../../src/app/mod.ts';
import { createToken, listTokens } from '../../../src/http/tokens/mod.ts';
import { NodeDisk } from '../../../src/platform/system/node-disk.ts';
import { type RepairReport, repairDataFolder } from '../../../src/storage/backup/repair.ts';
import { inspectDataFolder } from '../../../src/storage/backup/verify.ts';
import { buildSnapshot } from '../../../src/storage/folder/snapshots.ts';

const home = mkdtempSync(join(tmpdir(), 'lanemq-repair-'));
const sample = join(home, 'sample');
const partitions = ['a', 'b', 'c'];
/** Each round is one log entry with a message for every partition. A segment holds about 20 rounds. */
const rounds = 70;
const snapshotRound = 50;
const ignore = (): void => undefined;
const newDirectory = (): string => mkdtempSync(join(home, 'data-'));
const payload = (partition: string, offset: number): string => `<${partition}${offset}>`.padEnd(2100, 'x');
const message = (partition: string, offset: number) => ({
  partition,
  value: payload(partition, offset),
  transactionId: `id-${offset}`,
});

async function serve<T>(
  dataFolder: string,
  use: (client: LaneClient, url: string) => Promise<T>,
  options: BrokerOptions = {},
): Promise<T> {
  const { url, stop } = await startBroker({
    dataFolder,
    segmentBytes: 131_072,
    dashboard: 'off',
    defaultSubscriptionMode: 'all',
    logLevel: 'error',
    ...options,
  });
  const client = new LaneClient({ url, logger: null });
  return use(client, url).finally(() => client.close().then(stop));
}

async function drain(client: LaneClient, queue = 'orders'): Promise<string[]> {
  const delivered: string[] = [];
  for (;;) {
    const batch = await client.queue<string>(queue).group('audit').batch(1000).wait(false).commitOnDelivery().pop();
    if (batch.length === 0) return delivered.sort();
    for (const { partition, offset, data } of batch) {
      assert.equal(data, payload(partition, offset));
      delivered.push(`${partition}${offset}`);
    }
  }
}

function copyOf(directory = sample): string {
  const copy = newDirectory();
  cpSync(directory, copy, { recursive: true, filter: (path) => !/\/(lock|series)$/.test(path) });
  return copy;
}

function filesOf(directory: string, pattern = /\.(seg|pack)$/): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => pattern.test(name))
    .sort()
    .map((name) => join(directory, name));
}

function edit(path: string, change: (bytes: Buffer) => void): void {
  const bytes = readFileSync(path);
  change(bytes);
  writeFileSync(path, bytes);
}

/** Overwrites `length` bytes of the log, where it first holds `text`. */
function overwrite(directory: string, text: string, length: number): void {
  const path = filesOf(directory).find((each) => readFileSync(each).includes(text)) ?? assert.fail(text);
  edit(path, (bytes) => bytes.fill('=', bytes.indexOf(text), bytes.indexOf(text) + length));
}

function lostMessages({ shards }: RepairReport): string[] {
  return shards
    .flatMap(({ lost }) => lost.messages)
    .filter(({ queue }) => queue !== 'view')
    .flatMap(({ partition, firstOffset, lastOffset }) =>
      Array.from({ length: lastOffset - firstOffset + 1 }, (_, index) => `${partition}${firstOffset + index}`),
    )
    .sort();
}

/** Every message is either delivered intact or reported as lost, the original is unchanged, and backups work. */
async function repairAndAudit(directory: string) {
  const contents = () => filesOf(directory, /^(segments|snapshots)\//).map((path) => readFileSync(path));
  const original = contents();
  const target = newDirectory();
  const report = await repairDataFolder(directory, target);
  const lost = lostMessages(report);
  const pushed = partitions.flatMap((partition) =>
    Array.from({ length: rounds }, (_, offset) => `${partition}${offset}`),
  );
  assert.deepEqual([...(await serve(target, (client) => drain(client))), ...lost].sort(), pushed.sort());
  await backUp(
    { dataFolder: target, target: newDirectory() },
    { signal: new AbortController().signal, status: ignore, warn: assert.fail },
  );
  assert.deepEqual(contents(), original);
  return { target, lost, shard: report.shards[0] };
}

describe('lanemq repair', () => {
  let lastVersion = 0;

  before(async () => {
    const push = async (client: LaneClient, from: number, to: number): Promise<void> => {
      for (let offset = from; offset < to; offset++)
        await client.queue('orders').pushMany(partitions.map((name) => message(name, offset)));
    };
    await serve(sample, async (client) => {
      await push(client, 0, snapshotRound);
      const [first] = await client.queue('orders').partition('a').group('billing').batch(1).pop();
      await client.ack(first, 'dlq');
      const bookings = client.v1('bank').queue('bookings');
      await bookings.ensure({ partitions: 1 });
      for (const seq of [1, 2]) {
        await bookings.enqueue({ key: 'k', seq, value: `<booking${seq}>`, dedupId: `booking-${seq}` });
        await client.timers.schedule(client.queue('reminders'), `timer-${seq}`, `<timer${seq}>`, { delay: '1h' });
      }
    });
    await buildSnapshot(new NodeDisk(sample), (await inspectDataFolder(sample)).lastSequence, ignore);
    await serve(sample, async (client) => {
      await push(client, snapshotRound, rounds);
      ({ version: lastVersion } = await client.kv.put('app', 'owner', 1, { forever: true }));
    });
  });
  after(() => rmSync(home, { recursive: true }));

  it('writes nothing for a sound directory, and refuses one in use or an unsuitable target', async () => {
    const [directory, target] = [copyOf(), newDirectory()];
    assert.deepEqual((await repairDataFolder(directory, target)).shards, []);
    assert.deepEqual(readdirSync(target), []);
    await serve(directory, () => assert.rejects(repairDataFolder(directory), { code: 'EDATALOCKED' }));
    rmSync(filesOf(directory)[0]);
    await assert.rejects(repairDataFolder(directory, join(directory, 'new')), /inside the data directory/);
    await assert.rejects(repairDataFolder(directory, sample), /not empty/);
    rmSync(join(directory, 'snapshots'), { recursive: true });
    await assert.rejects(repairDataFolder(directory), /neither an intact snapshot nor the start of its log/);
  });

  it('corrects single bad bytes without loss, and keeps issued tokens', async () => {
    const directory = copyOf();
    await createToken(directory, { role: 'admin', days: 1, name: 'operator', tenant: null });
    for (const text of ['<a10>', '<a55>', 'timer1>', 'LMQE']) overwrite(directory, text, 1);
    const { lost, shard, target } = await repairAndAudit(directory);
    assert.deepEqual([lost, shard.corrected.length], [[], 4]);
    assert.deepEqual(await listTokens(target), await listTokens(directory));
  });

  it('loses only the damaged payloads, before and after the snapshot, and accepts them again', async () => {
    const directory = copyOf();
    for (const text of ['<b10>', '<c55>']) overwrite(directory, text, 100);
    const { lost, target } = await repairAndAudit(directory);
    assert.deepEqual(lost, ['b10', 'c55']);
    const results = await serve(target, async (client) =>
      client.queue('orders').pushMany([message('a', 10), message('b', 10)]),
    );
    assert.deepEqual(
      results.map(({ status }) => status),
      ['duplicate', 'queued'],
    );
  });

  it('skips links to a lost payload, and reports their dead letters', async () => {
    const directory = copyOf();
    await serve(directory, async (client, url) => {
      const body = JSON.stringify({ queue: 'view', options: { from: 'orders', start: 'all' } });
      const configure = async () => (await fetch(`${url}/api/v1/configure`, { method: 'POST', body })).text();
      while ((await configure()).includes('"catchingUp":true'));
      const [first] = await client.queue('view').partition('b').group('billing').batch(1).pop();
      await client.ack(first, 'dlq');
    });
    overwrite(directory, '<b0>', 100);
    const { shard, target } = await repairAndAudit(directory);
    assert.match(shard.lost.other.join(), /dead letter of group "billing" in queue "view"/);
    assert.deepEqual(
      shard.lost.messages.map(({ queue, partition, firstOffset }) => `${queue} ${partition}${firstOffset}`),
      ['orders b0', 'view b0'],
    );
    const delivered = await serve(target, (client) => drain(client, 'view'));
    assert.deepEqual([delivered.length, delivered.includes('b0')], [3 * rounds - 1, false]);
  });

  it('skips a lost message that was redriven after retention had passed it', async () => {
    const [directory, target] = [newDirectory(), newDirectory()];
    await serve(directory, async (client) => {
      const queue = client.queue('orders');
      await queue.configure({ retentionEnabled: true, completedRetentionSeconds: 1 });
      await queue.push(payload('a', 0), { partition: 'a' });
      await client.ack((await queue.group('audit').pop())[0], 'dlq');
      while ((await queue.fetch('a')).get('a').logStartOffset === 0) await sleep(50);
      await queue.dlq('audit').replay((await queue.dlq('audit').get()).messages[0].id);
      await queue.push(payload('a', 1), { partition: 'a' });
    });
    overwrite(directory, '<a0>', 100);
    assert.deepEqual(lostMessages(await repairDataFolder(directory, target)), ['a0']);
    assert.deepEqual(await serve(target, (client) => drain(client)), ['a1']);
  });

  it('drops the tail when records after the snapshot are unreadable, and never repeats a version', async () => {
    const directory = copyOf();
    overwrite(directory, '<a55>', 4000);
    const { lost, shard, target } = await repairAndAudit(directory);
    assert.equal(lost.length, 3 * (rounds - 55));
    assert.equal(shard.droppedTail?.unreadableEntries, 1);
    assert.match(shard.lost.other.join(), /writes to key "owner"/);
    const { version } = await serve(target, (client) => client.kv.put('app', 'owner', 2, { forever: true }));
    assert.ok(version > lastVersion);
  });

  it('survives a missing segment, a truncated one and missing sidecars', async () => {
    const directory = copyOf();
    const [first, second] = filesOf(directory);
    for (const path of [first, ...filesOf(directory, /\.idx$/)]) rmSync(path);
    truncateSync(second, 60_000);
    const { lost } = await repairAndAudit(directory);
    assert.deepEqual(
      ['a0', 'a25', 'a35', 'a45'].filter((name) => lost.includes(name)),
      ['a0', 'a35'],
    );
  });

  it('loses nothing to damaged headers, sidecars, snapshots and manifests', async () => {
    const directory = copyOf();
    for (const path of filesOf(directory, /^(segments|snapshots)\//)) edit(path, (bytes) => bytes.fill(7, 8, 40));
    assert.deepEqual((await repairAndAudit(directory)).lost, []);
  });

  it('salvages a packed segment with a damaged chunk and header', async () => {
    const [directory, packed] = [copyOf(), newDirectory()];
    overwrite(directory, 'LMQS', 4);
    await repairDataFolder(directory, packed);
    overwrite(packed, '<b10>', 100);
    overwrite(packed, 'LMQP', 100);
    assert.deepEqual((await repairAndAudit(packed)).lost, ['b10']);
  });

  it('names and removes lost dead letters, timers and queue/v1 messages', async () => {
    const directory = copyOf();
    for (const text of ['<a0>', '<timer1>', '<booking1>']) overwrite(directory, text, 4);
    const { shard, target } = await repairAndAudit(directory);
    assert.deepEqual(shard.lost.other, [
      'dead letter of group "billing" in queue "orders", partition "a", offset 0 (tenant default)',
      'queue/v1 message with seq 1 in partition 0 of bank/bookings (tenant default)',
      'timer "timer-1" of queue "reminders" (tenant default)',
    ]);
    await serve(target, async (client) => {
      const bookings = client.v1('bank').queue('bookings');
      for (const seq of [1, 2]) await bookings.enqueue({ key: 'k', seq, value: 'again', dedupId: `booking-${seq}` });
      assert.deepEqual(
        (await bookings.poll(0)).messages.map(({ value }) => value),
        ['again', '<booking2>'],
      );
    });
  });

  it('keeps the tenants and spread partitions of other shards when shard 0 loses its tail', async () => {
    const [directory, target] = [newDirectory(), newDirectory()];
    const options = { shards: 3, trustTenantHeader: 'true' } as const;
    const tenantAt = (url: string) =>
      new LaneClient({ url, logger: null, headers: { 'x-queen-tenant': '11111111-1111-4111-8111-111111111111' } });
    const names = [...'defghijklmno'];
    await serve(
      directory,
      async (client, url) => {
        await client.kv.put('app', 'marker', '<marker>', { forever: true });
        await fetch(`${url}/api/v1/configure`, { method: 'POST', body: '{"queue":"wide","options":{"spread":3}}' });
        await client.queue('wide').pushMany(names.map((name) => message(name, 0)));
        for (const offset of [0, 1, 2])
          await tenantAt(url)
            .queue('orders')
            .pushMany([message('a', offset)]);
      },
      options,
    );
    for (const text of ['<marker>', '<a1>']) overwrite(directory, text, 4);
    const report = await repairDataFolder(directory, target);
    assert.deepEqual(
      report.shards.map(({ shard }) => shard),
      [0, 2],
    );
    await serve(
      target,
      async (client, url) => {
        assert.deepEqual(await drain(tenantAt(url)), ['a0', 'a2']);
        const kept = await drain(client, 'wide');
        assert.ok(kept.length > 0);
        assert.deepEqual([...kept, ...lostMessages(report)].sort(), ['a1', ...names.map((name) => `${name}0`)]);
      },
      options,
    );
  });

  it('is named by the errors of serve and backup, and is a dry run by default', () => {
    const directory = copyOf();
    overwrite(directory, '<c55>', 100);
    const main = fileURLToPath(new URL('../../../src/cli/main.js', import.meta.url));
    const lanemq = (...args: string[]) =>
      spawnSync(process.execPath, [main, ...args, '--data', directory], { encoding: 'utf8', timeout: 120_000 });
    assert.match(lanemq('serve', '--port', '0').stderr, /lanemq repair/);
    assert.match(lanemq('backup', '--to', newDirectory()).stderr, /lanemq repair/);
    const { status, stdout } = lanemq('repair');
    assert.equal(status, 1);
    assert.match(stdout, /lost: offsets 55 to 55 of queue "orders", partition "c".*lost messages: 1\nDry run/s);
  });
});
