/** What direct routing must not cost: the pushes of other shards, a request whose extra connection fails, or TLS connections. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http, { type ServerResponse } from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { type TestContext, test } from 'node:test';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import { shardOfPartition } from '@lanemq/protocol';
import { TestAuthority } from '../support/certificates.ts';
import { until } from '../support/clock.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

const shardOf = (name: string): number => shardOfPartition(Buffer.from(name), 0, name.length, 2);
const names = Array.from({ length: 100 }, (_, n) => `p${n}`);
const [healthy, stalled] = [0, 1].map((shard) => names.filter((name) => shardOf(name) === shard));
const queued = [{ index: 0, status: 'queued' }];

/** A queue with two shards. Requests wait in `held` if `holds` is true for one of their partitions. */
async function spreadQueue(t: TestContext, holds = (partition: string): boolean => shardOf(partition) === 1) {
  const held: ServerResponse[] = [];
  const server = await ScriptedServer.start(({ body }, response) => {
    const { items } = body as { items: { partition: string }[] };
    response.setHeader('LaneMQ-Shards', '0-1');
    if (items.some(({ partition }) => holds(partition))) held.push(response);
    else answer(response, 201, Array(items.length).fill(queued[0]));
  });
  const client = new LaneClient({ url: server.url, logger: null, retryAttempts: 1, timeoutMillis: 5000 });
  t.after(() => server[Symbol.asyncDispose]());
  const queue = client.queue('q');
  await queue.partition(healthy[0]).push(0);
  return { queue, held };
}

async function listen(t: TestContext, server: net.Server): Promise<number> {
  const sockets: net.Socket[] = [];
  server.on('connection', (socket) => sockets.push(socket));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => [server.close(), sockets.map((socket) => socket.destroy())]);
  return (server.address() as net.AddressInfo).port;
}

test('a shard that does not respond leaves the others their requests', async (t) => {
  const { queue } = await spreadQueue(t);
  let failures = 0;
  const fail = (): number => failures++;
  for (const partition of stalled.slice(0, 20)) {
    queue.partition(partition).push(1).catch(fail);
    await queue.partition(healthy[0]).push(1);
  }
  assert.equal(failures, 0);
});

test('a push that runs out of retries fails the waiting pushes of its own shard only', async (t) => {
  const { queue, held } = await spreadQueue(t, (partition) => partition !== healthy[0] && held.length < 2);
  const first = queue.partition(healthy[1]).push(1);
  await until(async () => held.length === 1, 'the first push is held');
  const pushes = Promise.all([first, queue.partition(healthy[1]).push(2)]);
  const failing = queue.partition(stalled[0]).push(1);
  await until(async () => held.length === 2, 'the push for the other shard is held');
  answer(held[1], 503, { code: 'no_leader', error: 'no leader' });
  await assert.rejects(failing, { code: 'no_leader' });
  answer(held[0], 201, queued);
  await pushes;
});

test('a push for one shard shares no request with a push for several', async (t) => {
  const { queue } = await spreadQueue(t);
  queue.pushMany([healthy[1], stalled[0]].map((partition) => ({ partition, value: 1 }))).catch(() => {});
  await queue.partition(healthy[0]).push(1);
});

test('concurrent pops give the shards that have messages equal turns, also one that was empty before', async (t) => {
  const width = 8;
  // Counted from shard 1, as in a large cluster.
  const partitionIn = (shard: number) =>
    names.find((name) => shardOfPartition(Buffer.from(name), 0, name.length, width) === shard);
  let busy: readonly number[] = [0];
  const server = http.createServer(({ headers }, response) => {
    const first = Number(headers['lanemq-first-shard'] ?? 1) - 1;
    const partition = partitionIn(busy.find((shard) => shard >= first) ?? busy[0]);
    response.setHeader('LaneMQ-Shards', `1-${width}`);
    answer(response, 200, { messages: [{ partition, partitionId: partition, leaseId: '', data: 1 }] });
  });
  await using client = new LaneClient({ url: `http://127.0.0.1:${await listen(t, server)}`, logger: null });
  const popMany = async (count: number): Promise<string[]> => {
    const popped: string[] = [];
    while (popped.length < count) {
      const batches = await Promise.all(Array.from({ length: 4 }, () => client.queue('q').pop()));
      popped.push(...batches.map(([{ partition }]) => partition));
    }
    return popped;
  };
  for (busy of [
    [4, 5, 6, 7],
    [0, 1, 2],
    [1, 2, 5, 6],
  ]) {
    await popMany(2 * width);
    const popped = await popMany(24);
    const turns = busy.map((shard) => popped.filter((partition) => partition === partitionIn(shard)).length);
    assert.deepEqual(turns, Array(busy.length).fill(24 / busy.length));
  }
});

test('pops go to the leader of the only shard with messages, and still start at the empty one', async (t) => {
  const seen: string[] = [];
  const urls: string[] = [];
  for (const leads of ['0', '1']) {
    const server = http.createServer(({ url, headers }, response) => {
      if (url?.includes('/pop/')) seen.push(`to ${leads}, from ${headers['lanemq-first-shard']}`);
      response.setHeader('LaneMQ-Shards', '0-1').setHeader('LaneMQ-Leads', leads);
      answer(response, 200, { messages: [{ partition: stalled[0], partitionId: '1', leaseId: '', data: 1 }] });
    });
    urls.push(`http://127.0.0.1:${await listen(t, server)}`);
  }
  await using client = new LaneClient({ urls, logger: null });
  for (let n = 0; n < 12; n++) await client.queue('q').pop();
  assert.deepEqual(seen.slice(-3), Array(3).fill('to 1, from 0'));
});

test('with many addresses, most of which lead nothing, each is tried once at most', async (t) => {
  const leaders = [17, 58];
  const asked: number[] = [];
  const urls: string[] = [];
  for (let member = 0; member < 60; member++) {
    const server = http.createServer(({ url }, response) => {
      if (url?.includes('/pop/')) asked.push(member);
      response.setHeader('LaneMQ-Shards', '1');
      response.setHeader('LaneMQ-Leads', leaders.includes(member) ? String(leaders.indexOf(member)) : 'none');
      answer(response, 200, { messages: [] });
    });
    urls.push(`http://127.0.0.1:${await listen(t, server)}`);
  }
  await using client = new LaneClient({ urls, logger: null });
  for (const leader of [58, 3]) {
    leaders[1] = leader;
    // One more request gets the first hint, or the news that the shard has moved.
    for (let n = 0; n < urls.length + 3; n++) await client.queue('q').wait(false).pop();
    assert.deepEqual(asked.slice(-3), Array(3).fill(leader));
  }
});

test('a broker that accepts no further connection serves every push on the one that is open', async (t) => {
  const server = http.createServer((request, response) => {
    response.setHeader('LaneMQ-Thread', '1').setHeader('LaneMQ-Leads', '0,1');
    request.resume().on('end', () => answer(response, 201, queued));
  });
  server.maxConnections = 1;
  let refused = 0;
  server.on('drop', () => refused++);
  await using client = new LaneClient({ url: `http://127.0.0.1:${await listen(t, server)}`, retryAttempts: 1 });
  for (let n = 0; n < 40; n++) await client.queue('q').push(n);
  assert.ok(refused > 0);
});

test('a busy process keeps its TLS connection', async (t) => {
  const authority = new TestAuthority();
  const { cert, key } = authority.issue('broker');
  const server = https.createServer({ cert: readFileSync(cert), key: readFileSync(key) }, (request, response) =>
    request.resume().on('end', () => answer(response, 201, queued)),
  );
  let connections = 0;
  server.on('connection', () => connections++);
  // The response arrives while the process is blocked, in the turn that has sent the request.
  const program = `
    import { LaneClient } from '${import.meta.resolve('@lanemq/client')}';
    const queue = new LaneClient({ url: 'https://127.0.0.1:${await listen(t, server)}' }).queue('q');
    for (let n = 0; n < 8; n++) {
      const pushed = queue.push(n);
      await null;
      setImmediate(() => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20));
      await pushed;
    }`;
  const env = { ...process.env, NODE_EXTRA_CA_CERTS: authority.path };
  await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program], { env });
  assert.equal(connections, 1);
});

test('the error names a TLS handshake that the other side ends', async (t) => {
  const server = net.createServer((socket) => socket.once('data', () => socket.end()));
  await using client = new LaneClient({ url: `https://127.0.0.1:${await listen(t, server)}`, retryAttempts: 1 });
  await assert.rejects(client.queue('q').push(1), { code: 'network', message: /before secure TLS connection/ });
});
