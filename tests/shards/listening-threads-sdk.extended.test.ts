/** The SDK finds the connections of each shard's thread. It connects through a relay, which sees where its requests arrive. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import net from 'node:net';
import { after, before, describe, it, type TestContext } from 'node:test';
import tls from 'node:tls';
import { LaneClient } from '@lanemq/client';
import { shardOfPartition } from '@lanemq/protocol';
import { BrokerProcess } from '../support/broker-process.ts';
import { TestAuthority } from '../support/certificates.ts';
import { withCores } from '../support/cores.ts';

const shards = 4;
/** By shard: the hint of its thread, on three cores. */
const threads = ['0', '1', '2,3', '2,3'];
const shardOf = (name: string): number => shardOfPartition(Buffer.from(name), 0, name.length, shards);
const partitions = threads.map((_, shard) => [...'abcdefghijklmnop'].find((name) => shardOf(name) === shard) as string);

describe('the SDK and the threads of a broker', () => {
  let broker: BrokerProcess;
  /** For each response: its request's path, and the thread that got it. */
  const arrivals: { path: string; thread: string }[] = [];

  before(async () => {
    broker = await BrokerProcess.start({ args: ['--shards', String(shards)], env: withCores(3) });
  });
  after(() => broker.dispose());

  function relay(client: net.Socket): void {
    const server = net.connect(broker.client.port, '127.0.0.1');
    let path = '';
    client.on('data', (bytes) => {
      path = /^[A-Z]+ (\/api\/v1\/\w+)/.exec(String(bytes))?.[1] ?? path;
    });
    server.on('data', (bytes) => {
      const thread = /^LaneMQ-Thread: ([\d,]+)/m.exec(String(bytes));
      if (thread !== null) arrivals.push({ path, thread: thread[1] });
    });
    client.pipe(server).pipe(client);
    for (const socket of [client, server]) socket.on('error', () => {});
  }

  async function clientOf(t: TestContext, server: net.Server, scheme = 'http') {
    const sockets: net.Socket[] = [];
    server.on('connection', (socket) => sockets.push(socket));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    t.after(() => [server.close(), sockets.map((socket) => socket.destroy())]);
    const url = `${scheme}://localhost:${(server.address() as net.AddressInfo).port}`;
    const queue = new LaneClient({ url, retryAttempts: 1, logger: null }).queue(t.name);
    await broker.client.request('POST', '/api/v1/configure', { json: { queue: t.name, options: { spread: true } } });
    return { queue, sockets };
  }

  async function assertDirect({ queue }: Awaited<ReturnType<typeof clientOf>>): Promise<void> {
    const isDirect = async (): Promise<boolean> => {
      arrivals.length = 0;
      for (const partition of partitions) await queue.partition(partition).push(1);
      const expected = threads.map((thread) => ({ path: '/api/v1/push', thread }));
      await queue
        .limit(shards)
        .batch(1)
        .consume(([{ partition }]) => {
          expected.push(
            ...['pop', 'ack'].map((name) => ({ path: `/api/v1/${name}`, thread: threads[shardOf(partition)] })),
          );
        });
      return JSON.stringify(arrivals) === JSON.stringify(expected);
    };
    let inRow = 0;
    for (let round = 0; round < 500 && inRow < 10; round++) inRow = (await isDirect()) ? inRow + 1 : 0;
    assert.equal(inRow, 10, JSON.stringify(arrivals));
  }

  it('pushes, pops and acks arrive at the thread of their shard', async (t) => {
    await assertDirect(await clientOf(t, net.createServer(relay)));
  });

  it('also over TLS, whose certificate is checked', async (t) => {
    const authority = new TestAuthority();
    const issued = authority.issue('relay', 30);
    const [cert, key] = [readFileSync(issued.cert), readFileSync(issued.key)];
    const client = await clientOf(t, tls.createServer({ cert, key }, relay), 'https');
    arrivals.length = 0;
    await assert.rejects(client.queue.push(1), { code: 'network', message: /certificate/ });
    assert.deepEqual(arrivals, []);
    tls.setDefaultCACertificates([authority.certificate]);
    await assertDirect(client);
  });

  it('a few requests share one connection', async (t) => {
    const { queue, sockets } = await clientOf(t, net.createServer(relay));
    for (const partition of [...partitions, ...partitions.slice(1)]) await queue.partition(partition).push(1);
    assert.equal(sockets.length, 1);
  });

  it('behind a proxy that mixes connections, it stops opening further ones', async (t) => {
    const proxy = http.createServer((request, response) => {
      const { method, url: path, headers } = request;
      const options = { port: broker.client.port, method, path, headers, agent: false };
      const pass = (answer: http.IncomingMessage) =>
        answer.pipe(response.writeHead(answer.statusCode as number, { ...answer.headers, connection: 'keep-alive' }));
      request.pipe(http.request({ ...options, host: '127.0.0.1' }, pass));
    });
    const { queue, sockets } = await clientOf(t, proxy);
    const push = async (): Promise<number> => {
      for (let i = 0; i < 60; i++) await queue.partition(partitions[i % shards]).push(i);
      return sockets.length;
    };
    assert.equal(await push(), await push());
  });

  it('a consumer takes from the shards in turn, however many empty ones lie between', async (t) => {
    const { queue } = await clientOf(t, net.createServer(relay));
    const busy = partitions.slice(2);
    for (const partition of busy) await queue.partition(partition).pushMany(Array(10).fill({ value: 1 }));
    const served: string[] = [];
    await queue
      .limit(20)
      .batch(1)
      .consume(([{ partition }]) => void served.push(partition));
    assert.ok(
      served.every((partition, i) => partition !== served[i - 1]),
      served.join(),
    );
  });
});
