/** The threads of several shards that take connections beside the main thread. */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { after, before, describe, it } from 'node:test';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { passed, until } from '../support/clock.ts';
import { withCores } from '../support/cores.ts';
import { postText, type RawAnswer, RawConnection } from '../support/raw-connection.ts';

/** So many connections that each of three threads has some of them: all but one time in a billion. */
const connectionsMax = 50;

const tenant = '7e7a2700-0000-4000-8000-000000000001';

describe('threads that listen', () => {
  let broker: BrokerProcess;
  let connections: RawConnection[];

  before(async () => {
    const limits = ['--max-connections', String(connectionsMax)];
    broker = await BrokerProcess.start({
      env: withCores(3),
      args: ['--shards', '3', '--trust-tenant-header', 'true', '--allowed-origins', 'https://shop.example', ...limits],
    });
    connections = await Promise.all(
      Array.from({ length: connectionsMax }, () => RawConnection.open(broker.client.port)),
    );
  });
  after(() => broker.dispose());

  /** Sends a request on each connection, one after the other. */
  async function askAll(text: (i: number) => string): Promise<RawAnswer[]> {
    const answers: RawAnswer[] = [];
    for (const [i, connection] of connections.entries()) {
      connection.write(text(i));
      const answer = await connection.nextAnswer();
      assert.ok(answer);
      answers.push(answer);
    }
    return answers;
  }

  const pushOf = (queue: string, i: number): string =>
    JSON.stringify({ items: [{ queue, partition: 'one', payload: i }] });
  const ofTenant = `x-queen-tenant: ${tenant}\r\n`;

  it('keep the order of a lane, whoever gets its messages', async () => {
    for (const headers of ['', ofTenant]) {
      const answers = await askAll((i) => postText('/api/v1/push', pushOf('orders', i), headers));
      assert.deepEqual(
        answers.map(({ status, body }) => [status, JSON.parse(body)[0].offset]),
        connections.map((_, offset) => [201, offset]),
      );
    }
  });

  it('count each request once', async () => {
    const timedBefore = await timedPushes();
    const { body } = await counted();
    const before = { ...body.requests, answers: { ...body.requests.answers } };
    await askAll((i) => postText('/api/v1/push', pushOf('counted', i)));
    const after = (await counted()).body;
    assert.equal(after.requests.push - before.push, connectionsMax);
    assert.equal(after.requests.answers['201'] - before.answers['201'], connectionsMax);
    assert.equal(after.http.openConnections, connectionsMax);
    assert.equal((await timedPushes()) - timedBefore, connectionsMax);
  });

  /** Number of pushes whose time in the first shard was measured, whichever thread they came to. */
  async function timedPushes(): Promise<number> {
    const [connection] = connections as [RawConnection];
    connection.write('GET /metrics/prometheus HTTP/1.1\r\nHost: localhost\r\n\r\n');
    const { body = '' } = (await connection.nextAnswer()) ?? {};
    return Number(/^lanemq_request_seconds_count\{route="push",shard="0"\} (\d+)$/m.exec(body)?.[1]);
  }

  /** Asks on one of the connections, because there may be no other. */
  // biome-ignore lint/suspicious/noExplicitAny: the test looks at some of many figures
  async function counted(): Promise<{ readonly body: any }> {
    const [connection] = connections as [RawConnection];
    connection.write('GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n');
    return { body: JSON.parse((await connection.nextAnswer())?.body ?? '') };
  }

  it('share the limit for connections', async () => {
    const further = await Promise.all(Array.from({ length: 9 }, () => RawConnection.open(broker.client.port)));
    for (const each of further) assert.equal(await each.untilClosed(), '');
    (connections.pop() as RawConnection).socket.destroy();
    await until(async () => {
      const next = await RawConnection.open(broker.client.port);
      next.write('GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n');
      const answer = await Promise.race([next.nextAnswer(), next.untilClosed().then(() => null)]);
      if (answer?.status !== 200) return false;
      connections.push(next);
      return true;
    }, 'a place is free');
  });

  it('share answers with pages of allowed origins, and refuse others', async () => {
    for (const path of ['/api/v1/push', '/api/v1/resources/nothing']) {
      const shared = await askAll((i) => postText(path, pushOf('pages', i), 'Origin: https://shop.example\r\n'));
      for (const { head } of shared) assert.equal(head.match(/access-control-allow-origin/gi)?.length, 1);
    }
    const refused = await askAll((i) =>
      postText('/api/v1/push', pushOf('pages', i), 'Origin: https://evil.example\r\n'),
    );
    assert.ok(refused.every(({ status }) => status === 403));
  });

  it('serve a tenant that is deleted and comes back', async () => {
    const deletion = JSON.stringify({ tenant });
    for (let round = 0; round < 3; round++) {
      const [connection] = connections as [RawConnection];
      connection.write(postText('/api/v1/resources/tenant', deletion).replace('POST', 'DELETE'));
      assert.equal((await connection.nextAnswer())?.status, 200);
      const answers = await askAll((i) => postText('/api/v1/push', pushOf('orders', i), ofTenant));
      assert.deepEqual(
        answers.map(({ status, body }) => [status, JSON.parse(body)[0].offset]),
        connections.map((_, offset) => [201, offset]),
      );
    }
  });

  it('go on with a pop when another queue of its tenant is spread meanwhile', async () => {
    const spread = (queue: string): string =>
      postText('/api/v1/configure', JSON.stringify({ queue, options: { spread: true } }));
    const [operator, ...others] = connections as [RawConnection, ...RawConnection[]];
    const ask = async (text: string): Promise<number | undefined> => {
      operator.write(text);
      return (await operator.nextAnswer())?.status;
    };
    assert.equal(await ask(spread('first')), 200);
    const waiting = others.slice(0, 20);
    const pop = '/api/v1/pop/queue/first?wait=true&timeout=60000&autoAck=true&consumerGroup=g';
    for (const each of waiting) each.write(`GET ${pop} HTTP/1.1\r\nHost: localhost\r\n\r\n`);
    await until(async () => {
      operator.write('GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n');
      return JSON.parse((await operator.nextAnswer())?.body ?? '').parkedPops >= 3 * waiting.length;
    }, 'each pop waits in all three shards');
    assert.equal(await ask(spread('second')), 200);
    const items = waiting.map((_, i) => ({ queue: 'first', partition: `lane-${i}`, payload: i }));
    assert.equal(await ask(postText('/api/v1/push', JSON.stringify({ items }))), 201);
    for (const each of waiting) assert.equal((await each.nextAnswer())?.status, 200);
  });

  it('count what clients have not read of answers that another thread gave', async () => {
    const messageBytes = 1024 * 1024;
    const [first, ...others] = connections as [RawConnection, ...RawConnection[]];
    for (let i = 0; i < 12; i++) {
      first.write(
        postText('/api/v1/push', JSON.stringify({ items: [{ queue: 'large', payload: 'x'.repeat(messageBytes) }] })),
      );
      assert.equal((await first.nextAnswer())?.status, 201);
    }
    const readers = others.slice(-20);
    for (const { socket } of readers) {
      socket.pause();
      socket.write('GET /api/v1/messages?queue=large&limit=12 HTTP/1.1\r\nHost: localhost\r\n\r\n');
    }
    const unread = async (): Promise<number> => (await counted()).body.http.unsentAnswerBytes;
    await until(async () => (await unread()) > readers.length * messageBytes, 'the answers are counted');
    for (const { socket } of readers) socket.destroy();
    connections = connections.filter((each) => !readers.includes(each));
  });

  it('leave the port to one broker', async () => {
    const second = await BrokerProcess.prepare({ port: broker.client.port, args: ['--shards', '3'] });
    const { code, output } = await second.launchToExit();
    assert.notEqual(code, 0);
    assert.match(output, /in use/);
    await second.removeFolder();
  });
});

describe('threads that listen, with tokens', () => {
  let broker: BrokerProcess;

  before(async () => {
    broker = await BrokerProcess.pooled({ args: ['--shards', '3', '--auth', 'tokens'] });
  });
  after(() => broker.dispose());

  function token(command: string, ...args: string[]): string {
    const all = [brokerMain, 'token', command, '--data', broker.dataFolder, ...args];
    const { status, stdout, stderr } = spawnSync(process.execPath, all, { encoding: 'utf8' });
    assert.equal(status, 0, stderr);
    return stdout.trim();
  }

  it('refuse a revoked token, also the first request after a pause', async () => {
    const authorization = `Authorization: Bearer ${token('create', '--role', 'read-write', '--name', 'leaver')}\r\n`;
    const push = postText('/api/v1/push', '{"items":[{"queue":"q","payload":1}]}', authorization);
    const connections = await Promise.all(Array.from({ length: 30 }, () => RawConnection.open(broker.client.port)));
    const statuses = (): Promise<(number | undefined)[]> =>
      Promise.all(
        connections.map(async (each) => {
          each.write(push);
          return (await each.nextAnswer())?.status;
        }),
      );
    await until(async () => (await statuses()).every((status) => status === 201), 'the token is known');
    token('revoke', '--token', 'leaver');
    // The probes have connections of their own, and /auth/me is served by the main thread.
    const headers = { authorization: authorization.slice('Authorization: '.length).trim() };
    const probe = () => broker.client.request('GET', '/auth/me', { headers, keepAlive: false });
    await until(async () => (await probe()).status === 401, 'the broker has read the revocation');
    // A thread trusts a confirmed token for two seconds.
    await passed(2100);
    assert.deepEqual(new Set(await statuses()), new Set([401]));
    for (const each of connections) each.destroy();
  });

  it('refuse strangers before their bodies have come', async () => {
    for (let i = 0; i < 30; i++) {
      const connection = await RawConnection.open(broker.client.port);
      connection.write('POST /api/v1/push HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1000000\r\n\r\n{');
      assert.match(await connection.untilClosed(), /^HTTP\/1.1 401 /);
    }
  });
});
