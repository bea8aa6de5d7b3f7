/** A broker with several shards: its tenants are distributed among threads, and each has a log of its own. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdtemp, open, readdir, rename, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import type { Health, TenantPage, TenantRow } from '@lanemq/protocol';
import type { Answer, Message, PopBody } from '../support/broker-client.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { RawConnection } from '../support/raw-connection.ts';

const run = promisify(execFile);
const args = ['--trust-tenant-header', 'true'];

/** A broker with some tenants, each of which is in the shard that the test expects. */
class Sharded {
  readonly broker: BrokerProcess;

  constructor(broker: BrokerProcess) {
    this.broker = broker;
  }

  static async start(shards: number, dataFolder?: string): Promise<Sharded> {
    const settings = {
      args: [...args, '--shards', String(shards)],
      ...(dataFolder === undefined ? {} : { dataFolder }),
    };
    return new Sharded(await BrokerProcess.pooled(settings));
  }

  // biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many answers
  send<Body = any>(tenant: number, method: string, path: string, json?: object): Promise<Answer<Body>> {
    const headers: Record<string, string> = tenant === 0 ? {} : { 'x-queen-tenant': nameOf(tenant) };
    return this.broker.client.request<Body>(method, path, json === undefined ? { headers } : { headers, json });
  }

  async push(tenant: number, payload: unknown = tenant): Promise<void> {
    const items = [{ queue: 'orders', partition: 'p', payload }];
    const { status, body } = await this.send(tenant, 'POST', '/api/v1/push', { items });
    assert.equal(status, 201, JSON.stringify(body));
  }

  /** Payloads that a new group of the tenant gets. */
  async read(tenant: number, group: string): Promise<unknown[]> {
    const path = `/api/v1/pop/queue/orders?consumerGroup=${group}&subscriptionMode=all&batch=1000`;
    const { status, body } = await this.send<PopBody>(tenant, 'GET', path);
    return status === 204 ? [] : body.messages.map(({ data }: Message) => data);
  }
}

function nameOf(tenant: number): string {
  return `7e7a2700-0000-4000-8000-${String(tenant).padStart(12, '0')}`;
}

/** Shard of a partition, by its number. */
const shardOf = (partitionId: string): number => Math.floor(Number(partitionId) / 2 ** 36);

describe('a broker with several shards', () => {
  it('distributes its tenants, and finds them and their messages after a kill', async () => {
    const sharded = await Sharded.start(3);
    const { broker } = sharded;
    const places = new Map<number, number>();
    for (const tenant of [0, 1, 2, 3, 4, 5]) {
      await sharded.push(tenant);
      const { body } = await sharded.send<PopBody>(tenant, 'GET', '/api/v1/pop/queue/orders');
      places.set(tenant, shardOf(body.partitionId));
    }
    assert.equal(places.get(0), 0);
    assert.deepEqual([...places.values()].sort(), [0, 0, 1, 1, 2, 2]);
    await broker.killAndRestart();
    for (const tenant of places.keys()) {
      await sharded.push(tenant, 'later');
      assert.deepEqual(await sharded.read(tenant, 'g'), [tenant, 'later']);
      const { body } = await sharded.send<{ partitions: { id: string }[] }>(
        tenant,
        'GET',
        '/api/v1/resources/queues/orders',
      );
      assert.equal(body.partitions.length, 1);
    }
    const { body } = await sharded.send<TenantPage>(0, 'GET', '/api/v1/resources/tenants');
    assert.deepEqual(
      body.tenants.map(({ use }: TenantRow) => use.messages),
      [2, 2, 2, 2, 2, 2],
    );
    await broker.dispose();
  });

  it('takes more shards later, and never fewer', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-shards-'));
    try {
      const one = await Sharded.start(1, folder);
      await one.push(1);
      await one.broker.dispose();
      const three = await Sharded.start(3, folder);
      assert.deepEqual(await three.read(1, 'g'), [1]);
      await three.push(2);
      await three.push(3);
      await three.broker.dispose();
      const fewer = await BrokerProcess.prepare({ args: [...args, '--shards', '2'], dataFolder: folder });
      const { code, output } = await fewer.launchToExit();
      assert.equal(code, 1);
      assert.match(output, /the data directory has 3 shards, .*--shards 3 or more/);
      // Nor when the folders of the others are lost.
      await rename(join(folder, 'shards'), join(folder, 'all'));
      const alone = await BrokerProcess.prepare({ args, dataFolder: folder });
      assert.match((await alone.launchToExit()).output, /the data directory has 3 shards, .*--shards 3 or more/);
      await rename(join(folder, 'all'), join(folder, 'shards'));
      // A shard that is lost must not come back empty.
      await rename(join(folder, 'shards/2'), join(folder, 'elsewhere'));
      const lost = await BrokerProcess.prepare({ args: [...args, '--shards', '3'], dataFolder: folder });
      assert.match((await lost.launchToExit()).output, /lacks shard 2: restore a backup/);
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  });

  it('ends the deletion of a tenant when it was killed meanwhile', async () => {
    const sharded = await Sharded.start(2);
    const { broker } = sharded;
    const items = Array.from({ length: 4000 }, (_, i) => ({ queue: `q${i}`, payload: i }));
    assert.equal((await sharded.send(1, 'POST', '/api/v1/push', { items })).status, 201);
    const listed = async (): Promise<TenantRow | undefined> => {
      const { body } = await sharded.send<TenantPage>(0, 'GET', '/api/v1/resources/tenants');
      return body.tenants.find(({ tenant }) => tenant === nameOf(1));
    };
    assert.equal((await listed())?.use.queues, 4000);
    const deletion = sharded.send(0, 'DELETE', '/api/v1/resources/tenant', { tenant: nameOf(1) }).catch(() => null);
    await until(async () => ((await listed())?.use.queues ?? 0) === 0, 'the deletion has begun');
    await broker.kill();
    await deletion;
    await broker.launch();
    assert.equal(await listed(), undefined);
    await sharded.push(1, 'new');
    assert.deepEqual(await sharded.read(1, 'g'), ['new']);
    assert.equal((await listed())?.use.queues, 1);
    await broker.dispose();
  });

  it('has nothing of a tenant that was deleted while the broker was saved', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-shards-'));
    const [data, first, second, restored] = ['data', 'first', 'second', 'restored'].map((name) => join(folder, name));
    const command = (...words: string[]) => run(process.execPath, [brokerMain, ...words]);
    try {
      const sharded = await Sharded.start(3, data);
      for (const tenant of [1, 2]) await sharded.push(tenant);
      await command('backup', '--data', data, '--to', first);
      const deleted = await sharded.send(0, 'DELETE', '/api/v1/resources/tenant', { tenant: nameOf(1) });
      assert.equal(deleted.status, 200);
      await command('backup', '--data', data, '--to', second);
      await sharded.broker.dispose();
      // A backup copies the first shard last.
      await rm(join(second, 'shards'), { recursive: true });
      await rename(join(first, 'shards'), join(second, 'shards'));
      await command('restore', '--from', second, '--data', restored);
      const again = await Sharded.start(3, restored);
      // The name begins anew, in the same shard.
      await again.push(1, 'new');
      assert.deepEqual(await again.read(1, 'g'), ['new']);
      assert.deepEqual(await again.read(2, 'g'), [2]);
      assert.match(again.broker.output, new RegExp(`removed leftover data of deleted tenants: ${nameOf(1)}`));
      await again.broker.dispose();
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  });

  it('does not take tenants for deleted when the first shard alone was restored', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-shards-'));
    const [data, old, later] = ['data', 'old', 'later'].map((name) => join(folder, name));
    try {
      const sharded = await Sharded.start(3, data);
      await sharded.broker.stop();
      await cp(data, old, { recursive: true, filter: (path) => !path.includes('/lock') });
      await sharded.broker.launch();
      for (const tenant of [1, 2]) await sharded.push(tenant);
      await sharded.broker.stop();
      await rename(data, later);
      await rename(old, data);
      await rm(join(data, 'shards'), { recursive: true });
      await rename(join(later, 'shards'), join(data, 'shards'));
      const { output } = await sharded.broker.launchToExit();
      assert.match(output, /the log of the first shard is older than that of shard \d, and does not know its tenant/);
      await rename(join(data, 'shards'), join(later, 'shards'));
      await rm(data, { recursive: true });
      await rename(later, data);
      await sharded.broker.launch();
      for (const tenant of [1, 2]) assert.deepEqual(await sharded.read(tenant, 'g'), [tenant]);
      await sharded.broker.dispose();
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  });

  it('stores nothing for a tenant that is deleted while its push arrives', async () => {
    const sharded = await Sharded.start(3);
    const { broker } = sharded;
    for (const tenant of [1, 2]) await sharded.push(tenant);
    const body = JSON.stringify({ items: [{ queue: 'orders', payload: 'late' }] });
    const slow = await RawConnection.open(broker.client.port);
    slow.write(
      `POST /api/v1/push HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\nx-queen-tenant: ${nameOf(1)}\r\n` +
        `Expect: 100-continue\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n`,
    );
    // The broker asks for the body once it has found the tenant.
    assert.equal((await slow.nextAnswer())?.status, 100);
    const headers = { 'x-queen-tenant': nameOf(1) };
    const deleted = await broker.client.request('DELETE', '/api/v1/resources/tenant', { json: { tenant: nameOf(1) } });
    assert.equal(deleted.status, 200, JSON.stringify(deleted.body));
    // It comes back in another shard, where the push must not follow it, nor stay where it was.
    for (const tenant of [3, 1]) await sharded.push(tenant);
    slow.write(body);
    // Another thread than the main one knows only that something has changed.
    assert.match(await slow.untilClosed(), /^HTTP\/1.1 (?:404 .*the tenant was deleted|503 .*nothing was done)/s);
    const { body: list } = await broker.client.request<{ queues: unknown[] }>('GET', '/api/v1/resources/queues', {
      headers,
    });
    assert.equal(list.queues.length, 1);
    assert.deepEqual(await sharded.read(1, 'g'), [1]);
    await broker.dispose();
  });

  it('serves the tenants of other shards while one cannot write, and says which', async () => {
    const sharded = await Sharded.start(3);
    const { broker } = sharded;
    const health = async (): Promise<Answer<Health>> => sharded.send<Health>(0, 'GET', '/health');
    // The first tenant is in the last shard.
    for (const tenant of [0, 1, 2]) await sharded.push(tenant);
    const own = join(broker.dataFolder, 'shards/2');
    await rename(own, `${own}-away`);
    await until(
      async () =>
        (await sharded.send(1, 'POST', '/api/v1/push', { items: [{ queue: 'orders', payload: 0 }] })).status === 503,
      'its pushes are refused',
    );
    for (const tenant of [0, 2]) await sharded.push(tenant);
    const { status, body } = await health();
    assert.deepEqual([status, body.status, body.failingShards?.map(({ shard }) => shard)], [200, 'partial', [2]]);
    const text = (await sharded.send(0, 'GET', '/metrics/prometheus')).bytes.toString();
    assert.match(text, /^lanemq_shard_healthy\{shard="1"\} 1\nlanemq_shard_healthy\{shard="2"\} 0$/m);
    await rename(`${own}-away`, own);
    await until(async () => (await health()).body.status === 'healthy', 'the shard is back');
    await sharded.push(1, 'again');
    const got = await sharded.read(1, 'g');
    assert.deepEqual([got[0], got.at(-1)], [1, 'again']);
    await broker.dispose();
  });

  it('says what is damaged in a shard that goes on', async () => {
    const small = ['--segment-bytes', '64KiB', '--snapshot-log-bytes', '64KiB'];
    const broker = await BrokerProcess.pooled({ args: [...args, '--shards', '3', ...small] });
    const sharded = new Sharded(broker);
    for (let n = 0; n < 10; n++) await sharded.push(1, 'x'.repeat(20_000));
    await broker.killAndRestart();
    const segments = join(broker.dataFolder, 'shards/2/segments');
    const [first] = (await readdir(segments)).filter((name) => name.endsWith('.seg')).sort();
    const file = await open(join(segments, first), 'r+');
    await file.write('harm', 40_000);
    await file.close();
    const peeked = await sharded.send(1, 'GET', '/api/v1/resources/queues/orders/partitions/p/peek?limit=10');
    assert.equal(peeked.status, 409);
    const { body } = await sharded.send<Health>(0, 'GET', '/health');
    assert.equal(body.status, 'healthy');
    assert.match(body.detail ?? '', /^shard 2: .* is damaged$/);
    await broker.dispose();
  });

  it('answers waiting requests of all shards when it stops, and forgets those whose client has gone', async () => {
    const sharded = await Sharded.start(2);
    const { broker } = sharded;
    await sharded.push(1);
    await sharded.read(1, 'g');
    const pop = '/api/v1/pop/queue/orders?consumerGroup=g&wait=true&timeout=60000';
    const waits = async (count: number): Promise<void> =>
      until(
        async () => (await sharded.send<{ parkedPops: number }>(0, 'GET', '/metrics')).body.parkedPops === count,
        `${count} pops wait`,
      );
    const gone = new AbortController();
    const headers = { 'x-queen-tenant': nameOf(1) };
    const lost = broker.client.request('GET', pop, { headers, signal: gone.signal, keepAlive: false });
    const staying = sharded.send(1, 'GET', pop);
    await waits(2);
    gone.abort();
    await assert.rejects(lost);
    await waits(1);
    const stopped = broker.stop();
    assert.equal((await staying).status, 204);
    await stopped;
    await broker.dispose();
  });

  it('ends with the exit code of a broken state when a thread does', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-shards-'));
    const source = `import { BroadcastChannel, isMainThread, workerData } from 'node:worker_threads';
       const channel = new BroadcastChannel('fault');
       if (isMainThread) process.on('SIGUSR2', () => channel.postMessage(null));
       else if (workerData?.identity) channel.onmessage = () => { throw new Error('planted'); };`;
    const module = `data:text/javascript,${encodeURIComponent(source)}`;
    const broken = await BrokerProcess.start({
      args: ['--shards', '2'],
      dataFolder: folder,
      nodeArgs: ['--import', module],
    });
    assert.equal((await broken.signal('SIGUSR2')).code, 70, broken.output);
    assert.match(broken.output, /shard 1 has failed: Error: planted/);
    await rm(folder, { recursive: true, force: true });
  });

  it('is checked, saved and restored with all its shards', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-shards-'));
    const command = (...words: string[]) => run(process.execPath, [brokerMain, ...words]);
    try {
      const sharded = await Sharded.start(3, join(folder, 'data'));
      for (const tenant of [0, 1, 2]) await sharded.push(tenant);
      const [data, first, second, restored] = ['data', 'first', 'second', 'restored'].map((name) => join(folder, name));
      await command('backup', '--data', data, '--to', first);
      await sharded.push(2, 'later');
      await command('backup', '--data', data, '--to', second, '--since', first);
      await sharded.broker.dispose();
      const checked = await command('verify', '--data', data);
      assert.match(checked.stdout, /^shard 0$.*^shard 1$.*^shard 2$.*^nothing is wrong$/ms);
      const inspected = JSON.parse((await command('inspect', '--json', '--data', data)).stdout);
      assert.deepEqual(
        inspected.shards.map(({ shard, recordsByType }: { shard: number; recordsByType: object }) => [
          shard,
          'tenant' in recordsByType,
        ]),
        [
          [1, true],
          [2, true],
        ],
      );
      await command('restore', '--from', second, '--data', restored);
      assert.ok(!existsSync(join(restored, 'backup.json')));
      const again = await Sharded.start(3, restored);
      assert.deepEqual(await Promise.all([0, 1, 2].map((tenant) => again.read(tenant, 'g'))), [[0], [1], [2, 'later']]);
      await again.broker.dispose();
      await rm(join(second, 'shards/1/segments'), { recursive: true });
      await assert.rejects(command('restore', '--from', second, '--data', join(folder, 'never')), /shards\/1/);
    } finally {
      await rm(folder, { recursive: true, force: true });
    }
  });

  it('has one switch for all shards, which new ones learn', async () => {
    const sharded = await Sharded.start(2);
    await sharded.push(1);
    const key = () => sharded.send(1, 'PUT', '/api/v1/kv/a/b', { value: 1, forever: true });
    assert.equal((await key()).status, 200);
    assert.equal((await sharded.send(0, 'POST', '/api/v1/system/kv-timers', { kv: false })).status, 200);
    assert.equal((await key()).status, 503);
    await sharded.broker.stop();
    const more = await Sharded.start(3, sharded.broker.dataFolder);
    await more.push(2);
    const { body } = await more.send<PopBody>(2, 'GET', '/api/v1/pop/queue/orders');
    assert.equal(shardOf(body.partitionId), 2);
    assert.equal((await more.send(2, 'PUT', '/api/v1/kv/a/b', { value: 1, forever: true })).status, 503);
    await more.broker.dispose();
    await sharded.broker.removeFolder();
  });

  it('says what a token allows, and notes refused requests in the audit log of their tenant, wherever it is', async () => {
    const broker = await BrokerProcess.pooled({ args: ['--shards', '2', '--auth', 'tokens'] });
    const clientFor = async (role: string, tenant: string): Promise<LaneClient> => {
      const words = ['token', 'create', '--data', broker.dataFolder, '--role', role, '--tenant', tenant];
      const { stdout } = await run(process.execPath, [brokerMain, ...words]);
      return new LaneClient({ url: broker.url, bearerToken: stdout.trim(), logger: null });
    };
    // One tenant for each shard.
    for (const tenant of ['team-a', 'team-b']) {
      const admin = await clientFor('admin', tenant);
      await admin.queue('orders').create();
      const me = await admin.admin.whoAmI();
      assert.deepEqual([me.authentication, me.tenant, me.expiresAt === null], [true, tenant, false]);
      const reader = await clientFor('read-only', tenant);
      await assert.rejects(reader.queue('orders').delete(), /Insufficient permissions/);
      const refused = async () => (await admin.admin.getAuditLog({ action: 'access.refuse' })).entries;
      await until(async () => (await refused()).length > 0, `${tenant} has the note`);
      const [{ method, path, outcome, effects }] = await refused();
      assert.deepEqual([method, path, outcome], ['DELETE', '/api/v1/resources/queues/orders', 'forbidden']);
      assert.equal(effects['requests'], 1);
    }
    await broker.dispose();
  });
});
