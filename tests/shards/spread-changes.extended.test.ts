/** Spread queues that are made and deleted while others use them, and while a shard cannot write. */
import assert from 'node:assert/strict';
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, it } from 'node:test';
import type { AckResult, Answer, PopBody } from '../support/broker-client.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { RawConnection } from '../support/raw-connection.ts';

const settings = { args: ['--shards', '3', '--trust-tenant-header', 'true'] };
const tenant = '7e7a2700-0000-4000-8000-000000000001';
/** Names that fall to all shards. */
const names = Array.from({ length: 12 }, (_, i) => `customer-${i}`);
const newest = '/api/v1/pop/queue/events?consumerGroup=g&subscriptionMode=all';

class Client {
  readonly broker: BrokerProcess;
  readonly #headers: Readonly<Record<string, string>>;

  constructor(broker: BrokerProcess, name: string | null = null) {
    this.broker = broker;
    this.#headers = name === null ? {} : { 'x-queen-tenant': name };
  }

  // biome-ignore lint/suspicious/noExplicitAny: the tests look at fields of many answers
  send<Body = any>(method: string, path: string, json?: object): Promise<Answer<Body>> {
    const headers = this.#headers;
    return this.broker.client.request<Body>(method, path, json === undefined ? { headers } : { headers, json });
  }

  configure(): Promise<Answer<{ readonly error?: string }>> {
    return this.send('POST', '/api/v1/configure', { queue: 'events', options: { spread: true } });
  }

  push(payload: string): Promise<Answer<{ readonly code?: string }>> {
    const items = names.map((partition) => ({ queue: 'events', partition, payload }));
    return this.send('POST', '/api/v1/push', { items });
  }

  /** Takes and settles messages until there are none. Resolves with the last status, and the partitions that had messages. */
  async drain(): Promise<{ readonly status: number; readonly partitions: string[] }> {
    const partitions: string[] = [];
    for (;;) {
      const { status, body } = await this.send<PopBody>('GET', newest);
      if (status !== 200) return { status, partitions: partitions.sort() };
      partitions.push(body.partition);
      const acknowledgments = body.messages.map(({ transactionId, partitionId, leaseId }) => ({
        transactionId,
        partitionId,
        leaseId,
      }));
      const acked = await this.send<AckResult[]>('POST', '/api/v1/ack/batch', { consumerGroup: 'g', acknowledgments });
      assert.ok(acked.body.every(({ success }) => success));
    }
  }

  /** Begins to send a configuration of the queue. The result sends the rest, and resolves with the answer. */
  async configureSlowly(): Promise<() => Promise<string>> {
    const body = JSON.stringify({ queue: 'events', options: { spread: true } });
    const fields = Object.entries(this.#headers).map(([name, value]) => `${name}: ${value}\r\n`);
    const slow = await RawConnection.open(this.broker.client.port);
    slow.write(
      `POST /api/v1/configure HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n${fields.join('')}` +
        `Content-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n${body.slice(0, 10)}`,
    );
    // The broker has read the beginning when it has answered a later request.
    await this.send('GET', '/health');
    return () => {
      slow.write(body.slice(10));
      return slow.untilClosed();
    };
  }
}

describe('a spread queue', () => {
  it('does not take a new tenant for deleted while its first spread queue is made', async (t) => {
    const broker = await BrokerProcess.pooled(settings);
    t.after(() => broker.dispose());
    for (let round = 0; round < 60; round++) {
      const client = new Client(broker, crypto.randomUUID());
      const put = async (): Promise<void> => {
        // The home shard must hear of the tenant only after the change has begun.
        for (let i = 0; i < round % 6; i++) await broker.client.request('GET', '/health');
        const { status, body } = await client.send('PUT', '/api/v1/kv/n/x', { value: 1, ttlSeconds: 60 });
        assert.equal(status, 200, JSON.stringify(body));
      };
      const [configured] = await Promise.all([client.configure(), put()]);
      assert.equal(configured.status, 200);
    }
  });

  it('can be made when consumers wait for it already', async () => {
    const client = new Client(await BrokerProcess.pooled(settings));
    const waiting = client.send('GET', `${newest}&wait=true&timeout=60000`);
    await until(async () => (await client.send('GET', '/metrics')).body.parkedPops === 1, 'the pop waits');
    const made = await client.configure();
    assert.equal(made.status, 200, made.body.error);
    assert.equal((await waiting).status, 204);
    assert.equal((await client.push('first')).status, 201);
    assert.deepEqual((await client.drain()).partitions, [...names].sort());
    await client.broker.dispose();
  });

  it('keeps its messages when it is configured twice at the same time', async () => {
    const client = new Client(await BrokerProcess.pooled(settings));
    const finish = await client.configureSlowly();
    assert.equal((await client.configure()).status, 200);
    assert.equal((await client.push('first')).status, 201);
    assert.match(await finish(), /^HTTP\/1.1 200 /);
    assert.deepEqual((await client.drain()).partitions, [...names].sort());
    await client.broker.dispose();
  });

  it('is not made for a tenant that is deleted meanwhile', async () => {
    const broker = await BrokerProcess.pooled(settings);
    const client = new Client(broker, tenant);
    assert.equal((await client.push('old')).status, 201);
    const finish = await client.configureSlowly();
    assert.equal((await new Client(broker).send('DELETE', '/api/v1/resources/tenant', { tenant })).status, 200);
    // The next tenant of that name has the queue if another thread than the main one has read the request.
    assert.match(await finish(), /^HTTP\/1.1 (?:404 .*the tenant was deleted|200 )/s);
    assert.equal((await client.push('new')).status, 201);
    assert.deepEqual((await client.drain()).partitions, [...names].sort());
    await broker.dispose();
  });

  it('is gone everywhere when the broker was killed before all shards had deleted it', async () => {
    const broker = await BrokerProcess.pooled(settings);
    const client = new Client(broker);
    assert.equal((await client.configure()).status, 200);
    assert.equal((await client.push('old')).status, 201);
    const folder = join(broker.dataFolder, 'shards/2');
    await rename(folder, `${folder}-away`);
    await until(async () => (await client.push('lost')).status === 503, 'pushes are refused');
    assert.equal((await client.send('DELETE', '/api/v1/resources/queues/events')).status, 200);
    await broker.kill();
    await rename(`${folder}-away`, folder);
    await broker.launch();
    const other = { queue: 'other', options: { spread: true } };
    assert.equal((await client.send('POST', '/api/v1/configure', other)).status, 200);
    const { body } = await client.send('GET', '/api/v1/resources/queues');
    assert.deepEqual(
      body.queues.map((queue: { readonly name: string }) => queue.name),
      ['other'],
    );
    await broker.dispose();
  });

  for (const name of [null, tenant]) {
    it(`is read and deleted while a shard cannot write: ${name ?? 'default tenant'}`, async () => {
      const broker = await BrokerProcess.pooled(settings);
      const client = new Client(broker, name);
      assert.equal((await client.configure()).status, 200);
      assert.equal((await client.push('old')).status, 201);
      const shards = new Map<string, number>();
      for (const _ of names) {
        const look = '/api/v1/pop/queue/events?consumerGroup=look&subscriptionMode=all&autoAck=true';
        const { body } = await client.send<PopBody>('GET', look);
        shards.set(body.partition, Math.floor(Number(body.partitionId) / 2 ** 36));
      }
      // The tenant is at home in another one.
      const broken = name === null ? 2 : 1;
      const healthy = names.filter((partition) => shards.get(partition) !== broken);
      assert.ok(healthy.length > 0 && healthy.length < names.length);
      const folder = join(broker.dataFolder, `shards/${broken}`);
      await rename(folder, `${folder}-away`);
      await until(async () => (await client.push('lost')).status === 503, 'pushes are refused');
      const read = await client.drain();
      assert.equal(read.status, 503);
      assert.deepEqual([...new Set(read.partitions)], [...healthy].sort());
      assert.equal((await client.send('DELETE', '/api/v1/resources/queues/events')).status, 200);
      assert.equal((await client.push('early')).body.code, 'retry');
      await rename(`${folder}-away`, folder);
      await until(async () => (await client.configure()).status === 200, 'the name is free');
      assert.equal((await client.push('new')).status, 201);
      assert.deepEqual(await client.drain(), { status: 204, partitions: [...names].sort() });
      await broker.dispose();
    });
  }
});
