/** In a cluster, every thread accepts connections, and the SDKs send to the leader of each shard. */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, before, describe, it } from 'node:test';
import { promisify } from 'node:util';
import { LaneClient } from '@lanemq/client';
import { shardOfPartition } from '@lanemq/protocol';
import { type BrokerProcess, repositoryRoot, sized, slow } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { withCores } from '../support/cores.ts';
import { pythonForSdk } from '../support/python-client.ts';
import { postText, type RawConnection } from '../support/raw-connection.ts';
import { SdkStream } from './sdk-stream.ts';
import { ask, threadConnections } from './thread-connections.ts';

const shards = 3;
const tenant = '7e7a2700-0000-4000-8000-000000000001';
const pushOf = (queue: string, headers = ''): string =>
  postText('/api/v1/push', JSON.stringify({ items: [{ queue, partition: 'one', payload: 1 }] }), headers);

const connectionsTo = (broker: BrokerProcess): Promise<RawConnection[]> => threadConnections(broker, shards);

describe('direct routing in a cluster', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;
  let urls: string[];
  const configure = (queue: string, options: object): Promise<void> =>
    until(async () => {
      const { status } = await cluster.brokers[0].client.request('POST', '/api/v1/configure', {
        json: { queue, options },
      });
      return status === 200;
    }, `${queue} is configured`);

  /** Resolves with what the brokers send each other while the stream goes on. */
  async function peerTraffic(stream: SdkStream): Promise<string> {
    const recordings = cluster.brokers.map((broker) => cluster.networksOf(broker).fromBrokers.record());
    await stream.goesOn(20);
    return recordings.map((text) => text()).join();
  }

  before(async () => {
    // A broker that stops returns leases only within its grace period, which a busy machine could use up.
    const args = ['--trust-tenant-header', 'true', '--stop-grace-ms', '20s'];
    cluster = await BrokerCluster.start({ shards, hasProxies: true, args, env: withCores(shards) });
    urls = cluster.brokers.map(({ url }) => url);
  });
  after(() => cluster.dispose());

  // First, because handing over an ephemeral queue would wait for the held network until the link times out.
  it('a broker that stops first returns the lease that a pop has taken in vain', async () => {
    await configure('surplus', { spread: 2 });
    await cluster.arrange([0, 1, 2], {});
    const [stopping, other] = cluster.brokers;
    const path = '/api/v1/pop/queue/surplus?leaseSeconds=600&wait=true&timeout=20000';
    const push = (shard: number) => {
      const partition = [...'abcdefgh'].find((name) => shardOfPartition(Buffer.from(name), 0, 1, 2) === shard);
      return cluster.brokers[shard].client.push([{ queue: 'surplus', partition, payload: shard }]);
    };
    const polling = stopping.client.request('GET', path);
    await until(async () => (await other.client.request('GET', '/metrics')).body.parkedPops > 0, 'the pop waits');
    const network = cluster.networksOf(other).fromBrokers;
    network.holdOpenResponses();
    await push(1);
    await push(0);
    assert.equal((await polling).body.messages[0].data, 0);
    const stopped = stopping.stop();
    await until(
      () =>
        fetch(`${stopping.url}/health`).then(
          () => false,
          () => true,
        ),
      'the port is closed',
    );
    network.release();
    await stopped;
    assert.equal((await other.client.request('GET', path)).body?.messages[0].data, 1);
    await cluster.mend();
  });

  it('no push or ack passes between brokers, also after the leaders have changed', async (t) => {
    await configure('direct', { spread: true, accountSeparator: ':' });
    const stream = new SdkStream('direct', { urls });
    t.after(() => stream.abandon());
    for (const leaders of [
      [0, 1, 2],
      [1, 2, 0],
    ]) {
      await cluster.arrange(leaders, {});
      await stream.goesOn(20);
      assert.doesNotMatch(await peerTraffic(stream), /api\/v1\/(push|ack)|"name":"(push|ack)"/);
    }
    await stream.audit();
  });

  it('the Python SDK finds the leaders too, for pushes, pops and acks', async (t) => {
    const sdk = await pythonForSdk();
    if ('missing' in sdk) return t.skip(`without Python: ${sdk.missing}`);
    await configure('python', { spread: true, accountSeparator: ':' });
    const leaders = [1, 2, 0];
    await cluster.arrange(leaders, {});
    const bytecode = { PYTHONDONTWRITEBYTECODE: '', PYTHONPYCACHEPREFIX: join(tmpdir(), 'lanemq-bytecode') };
    const options = {
      cwd: repositoryRoot,
      env: { ...process.env, ...bytecode, PYTHONPATH: 'packages/python/src' },
      signal: t.signal,
    };
    const program = ['tests/cluster/direct-routing.py', leaders.map((index) => urls[index]).join(), 'python'];
    const { stdout } = await promisify(execFile)(sdk.python, program, options);
    t.diagnostic(stdout.trim());
    const direct = Object.entries<number[]>(JSON.parse(stdout)).flatMap(([name, rounds]) =>
      rounds.includes(0) ? name : [],
    );
    assert.deepEqual(direct, ['push', 'apush', 'threads', 'coroutines'], stdout);
  });

  it('a client with one address is served by forwarding, and connects to no other', async (t) => {
    await configure('forwarded', { spread: true });
    const stream = new SdkStream('forwarded', { url: urls[0] });
    t.after(() => stream.abandon());
    const traffic = await peerTraffic(stream);
    assert.match(traffic, /api\/v1\/push/);
    assert.doesNotMatch(traffic, /user-agent/i);
    await stream.audit();
  });

  it('an outdated map causes no error and no reordering', async (t) => {
    const client = new LaneClient({ urls, logger: null });
    for (const options of [{ spread: 3 }, { spread: 2, accountSeparator: ':' }, {}, { spread: 3 }].slice(
      0,
      sized(3, 4),
    )) {
      await configure('changing', options);
      const stream = new SdkStream('changing', {}, client);
      t.after(() => stream.abandon());
      await stream.goesOn();
      await stream.audit();
      await cluster.brokers[1].client.request('DELETE', '/api/v1/resources/queues/changing');
    }
  });

  it('a forwarded long poll outlasts the silence after which a link counts as broken', {
    skip: !slow,
  }, async () => {
    const connections = (await Promise.all(cluster.brokers.map(connectionsTo))).flat();
    const poll = 'GET /api/v1/pop/queue/quiet?wait=true&timeout=7000&autoAck=true HTTP/1.1\r\nHost: localhost\r\n\r\n';
    const answers = await Promise.all(connections.map((connection) => ask(connection, poll)));
    for (const { socket } of connections) socket.destroy();
    assert.deepEqual(new Set(answers.map(({ status }) => status)), new Set([204]));
  });

  it('every thread serves every kind of request', async (t) => {
    const connections = (await Promise.all(cluster.brokers.map(connectionsTo))).flat();
    t.after(() => connections.map(({ socket }) => socket.destroy()));
    const get = (path: string): string => `GET ${path} HTTP/1.1\r\nHost: localhost\r\n\r\n`;
    await ask(connections[0], pushOf('hello'));
    const ephemeral = JSON.stringify({ queue: 'brief', messages: [{ payload: 1 }] });
    for (const [text, status] of [
      [get('/health'), 200],
      [get('/api/v1/resources/queues/hello'), 200],
      [postText('/api/v1/ephemeral/push', ephemeral), 201],
      [get('/api/v1/ephemeral/pop?queue=brief&autoAck=true'), 200],
      [postText('/internal/shards/1/call', '{}', 'x-queen-forwarded: 1\r\n'), 403],
      [get('/internal/members'), 404],
    ] as const) {
      for (const connection of connections) assert.equal((await ask(connection, text)).status, status, text);
    }
    for (let round = 0; round < 3; round++) {
      for (const [offset, connection] of connections.entries()) {
        const { status, body } = await ask(connection, pushOf('orders', `x-queen-tenant: ${tenant}\r\n`));
        assert.deepEqual([status, JSON.parse(body)[0]?.offset], [201, offset], body);
      }
      const deletion = postText('/api/v1/resources/tenant', JSON.stringify({ tenant })).replace('POST', 'DELETE');
      assert.equal((await ask(connections[round * 4], deletion)).status, 200);
    }
  });

  it('writes that the main thread takes over share an idempotency session', async (t) => {
    const connections = await Promise.all(cluster.brokers.map(connectionsTo));
    t.after(() => connections.flat().map((connection) => connection.destroy()));
    await ask(connections[0][0], pushOf('paused'));
    const recordings = cluster.brokers.map((broker) => cluster.networksOf(broker).fromBrokers.record());
    for (const [, connection] of connections) {
      for (let i = 0; i < 5; i++) await ask(connection, postText('/api/v1/resources/queues/paused/pause', '{}'));
    }
    const traffic = recordings.map((text) => text()).join();
    const sessions = traffic.match(/[\w-]{16}(?=;seq=)/g) ?? [];
    assert.ok(sessions.length >= 10, `${sessions.length} requests were forwarded`);
    assert.ok(new Set(sessions).size < sessions.length / 2, sessions.join());
  });
});
