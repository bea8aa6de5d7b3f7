/**
 * Connections that send no HTTP, too much of it, or too slowly; clients that vanish, wait in large numbers, or never
 * read.
 */
import assert from 'node:assert/strict';
import { once, setMaxListeners } from 'node:events';
import { readFile } from 'node:fs/promises';
import { connect, type Socket } from 'node:net';
import { describe, it } from 'node:test';
import { Worker } from 'node:worker_threads';
import { type Answer, freshName, type PopBody, popPath } from '../support/broker-client.ts';
import { type BrokerProcess, sized, slow } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { EdgeClient } from '../support/edge-client.ts';
import { hostLines, postText, RawConnection } from '../support/raw-connection.ts';
import { chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { serving } from '../support/serving.ts';
import { connected, dial, isOverTls } from '../support/transport.ts';
import { metric, patienceMs, underWatch } from './watched-broker.ts';

const miB = 1024 * 1024;
const healthRequest = 'GET /health HTTP/1.1\r\nHost: localhost\r\n\r\n';

/** Sends bytes on a new connection. Resolves with everything received until the broker closed it. */
async function converse(port: number, bytes: string | Uint8Array): Promise<string> {
  const connection = await RawConnection.open(port).catch(() => null);
  // A busy broker has given up the handshake.
  if (connection === null) return '';
  connection.write(bytes);
  return connection.untilClosed();
}

/** Opens connections that never read, one at a time, so that their handshakes are no part of the load under test. */
async function pausedSockets(port: number, count: number): Promise<Socket[]> {
  const sockets: Socket[] = [];
  while (sockets.length < count) {
    const socket = dial(port);
    await connected(socket);
    sockets.push(socket.on('error', () => undefined).pause());
  }
  return sockets;
}

describe('connections that send no HTTP', () => {
  it('other protocols and random bytes are refused and closed, and hurt nobody', async (context) => {
    const seed = chooseSeed('LANEMQ_TEST_HOSTILE_SEED');
    context.diagnostic(
      `repeat with: LANEMQ_TEST_HOSTILE_SEED=${seed} node --test dist/tests/bad-input/connections.extended.test.js`,
    );
    const random = new SeededRandom(seed);
    await underWatch(context, { args: ['--receive-timeout-ms', '4000'] }, {}, async (broker) => {
      const { port } = broker.client;
      const greetings = [
        'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n',
        '\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03',
        'SSH-2.0-OpenSSH_9.0\r\n',
        '*1\r\n$4\r\nPING\r\n',
        'GET /health HTTP/9.9\r\nHost: localhost\r\n\r\n',
        'GET\x00/health HTTP/1.1\r\nHost: localhost\r\n\r\n',
        'GET /health HTTP/1.1\r\nHost: localhost\r\nBad Header\r\n\r\n',
        'GET /health HTTP/1.1\r\nHost: localhost\r\n: empty\r\n\r\n',
        'GET /health HTTP/1.1\r\nHost: localhost\r\nX: a\x00b\r\n\r\n',
        'GET /health HTTP/1.1\r\n\r\n',
      ];
      for (const greeting of greetings) {
        const text = await converse(port, Buffer.from(greeting, 'latin1'));
        assert.doesNotMatch(text, /HTTP\/1\.1 (2|5)/, `${JSON.stringify(greeting)}: ${text.slice(0, 100)}`);
      }
      const sendBlob = async (): Promise<void> => {
        const bytes = Uint8Array.from({ length: random.between(1, 4000) }, () => random.integer(256));
        // A blob may look like the start of a request, for whose rest the broker would wait; the empty line ends it.
        const text = await converse(port, Buffer.concat([bytes, Buffer.from('\r\n\r\n')]));
        assert.doesNotMatch(text, /HTTP\/1\.1 (2|5)/);
      };
      for (let i = 0; i < sized(2, 10); i++) await Promise.all(Array.from({ length: 20 }, sendBlob));
    });
  });

  it('requests pipelined before garbage are answered in order or not at all, and the garbage ends the connection', async () => {
    await serving({ isPooled: true }, async (broker) => {
      const queue = freshName('pipelined');
      const push = (n: number): string => postText('/api/v1/push', `{"items":[{"queue":"${queue}","payload":${n}}]}`);
      const garbage = '\x01\x02garbage\r\n\r\n';
      const connection = await RawConnection.open(broker.client.port);
      connection.write(
        `${push(0)}${push(1)}GET ${popPath(queue, { batch: 1 })} HTTP/1.1\r\n${hostLines}\r\n${push(2)}`,
      );
      assert.match((await connection.nextAnswer())?.body ?? '', /"offset":0/);
      assert.match((await connection.nextAnswer())?.body ?? '', /"offset":1/);
      assert.equal((await connection.nextAnswer())?.status, 200);
      assert.match((await connection.nextAnswer())?.body ?? '', /"offset":2/);
      connection.write(garbage);
      assert.match(await connection.untilClosed(), /^(HTTP\/1\.1 400|$)/);
      const together = await RawConnection.open(broker.client.port);
      together.write(push(3) + push(4) + garbage);
      const offsets = (await together.untilClosed()).match(/"offset":\d/g) ?? [];
      assert.ok(['', '"offset":3', '"offset":3,"offset":4'].includes(offsets.join()), `answers in order: ${offsets}`);
    });
  });

  it('a thousand requests pipelined on one connection are all answered, in order', async () => {
    await serving({ isPooled: true }, async (broker) => {
      const queue = freshName('pipe');
      const connection = await RawConnection.open(broker.client.port);
      const requests = Array.from({ length: 1000 }, (_, n) =>
        postText('/api/v1/push', `{"items":[{"queue":"${queue}","payload":${n}}]}`),
      );
      connection.write(requests.join(''));
      for (let n = 0; n < 1000; n++) {
        const answer = await connection.nextAnswer();
        assert.equal(answer?.status, 201);
        assert.ok(answer.body.includes(`"offset":${n},`), `answer ${n}: ${answer.body}`);
      }
      connection.destroy();
    });
  });
});

describe('headers and paths that are too much', () => {
  it('long headers, many headers and long paths are refused with 431 or 414, and the next client is served', async (context) => {
    await underWatch(context, {}, {}, async (broker) => {
      const { port } = broker.client;
      const long = 'x'.repeat(miB);
      const requests = [
        `GET /health HTTP/1.1\r\nHost: localhost\r\nX-Long: ${long}\r\n\r\n`,
        `GET /health HTTP/1.1\r\nHost: localhost\r\n${long}: 1\r\n\r\n`,
        `GET /health HTTP/1.1\r\nHost: localhost\r\n${'X-Many: 1\r\n'.repeat(50_000)}\r\n`,
        `GET /${long} HTTP/1.1\r\nHost: localhost\r\n\r\n`,
        `GET /api/v1/pop/queue/q?consumerGroup=${long} HTTP/1.1\r\n${hostLines}\r\n`,
        `${long} / HTTP/1.1\r\nHost: localhost\r\n\r\n`,
      ];
      for (const request of requests) {
        const text = await converse(port, request);
        // The refusal may be lost when the broker closes the connection while bytes are still arriving.
        if (text !== '') assert.match(text, /^HTTP\/1\.1 4\d\d/, text.slice(0, 200));
      }
      const crowd = Array.from({ length: sized(20, 100) }, () => converse(port, requests[0]));
      await Promise.all(crowd);
      assert.equal((await broker.client.request('GET', '/health')).status, 200);
    });
  });

  it('odd but legal requests are answered', async () => {
    await serving({ isPooled: true }, async (broker) => {
      const { port } = broker.client;
      const statusOf = async (text: string): Promise<number | undefined> => {
        const connection = await RawConnection.open(port);
        connection.write(Buffer.from(text, 'latin1'));
        const answer = await connection.nextAnswer();
        connection.destroy();
        return answer?.status;
      };
      const body = '{"items":[]}';
      assert.equal(await statusOf('GET /health HTTP/1.0\r\n\r\n'), 200);
      const absolute = await statusOf('GET http://elsewhere/health HTTP/1.1\r\nHost: localhost\r\n\r\n');
      assert.ok(absolute !== undefined && absolute < 500, `an absolute target: ${absolute}`);
      assert.equal(await statusOf('GET /health HTTP/1.1\r\nHost: localhost\r\nX-Latin: \xe9\xff\r\n\r\n'), 200);
      assert.equal(
        await statusOf(
          `POST /api/v1/push HTTP/1.1\r\n${hostLines}Content-Type: text/html\r\nContent-Length: 12\r\n\r\n${body}`,
        ),
        201,
      );
      assert.equal(
        await statusOf('GET /health HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n'),
        200,
      );
      const patient = await RawConnection.open(port);
      patient.write(
        'POST /api/v1/push HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 12\r\n\r\n',
      );
      assert.equal((await patient.nextAnswer())?.status, 100);
      patient.write(body);
      assert.equal((await patient.nextAnswer())?.status, 201);
      patient.destroy();
      for (const method of ['TRACE', 'OPTIONS', 'PUT', 'PATCH', 'PROPFIND']) {
        const status = await statusOf(`${method} /api/v1/push HTTP/1.1\r\n${hostLines}\r\n`);
        assert.ok(status !== undefined && status >= 400 && status < 500, `${method}: ${status}`);
      }
    });
  });
});

describe('clients that are slow', () => {
  it('headers and bodies sent byte by byte are given up, and nobody waits for them', async (context) => {
    const args = ['--receive-timeout-ms', '2000'];
    await underWatch(context, { args }, {}, async (broker) => {
      const { port } = broker.client;
      const queue = freshName('loris');
      const body = `{"items":[{"queue":"${queue}","payload":"${'x'.repeat(5000)}"}]}`;
      const texts = [`GET /health HTTP/1.1\r\nX: ${'y'.repeat(5000)}`, postText('/api/v1/push', body)];
      const dribbled: Promise<number>[] = [];
      for (let i = 0; i < sized(30, 300); i++) {
        // Null: the broker has also given up a handshake that took too long.
        const connection = await RawConnection.open(port).catch(() => null);
        if (connection !== null) dribbled.push(dribble(connection, texts[i % 2]));
      }
      assert.ok(dribbled.length > 0);
      for (const sent of await Promise.all(dribbled)) {
        assert.ok(sent < dribbledMax, `a connection that never finishes took ${sent} bytes`);
      }
      assert.equal(await broker.client.queueExists(queue), false);
    });
  });

  // S-078
  it('readers that do not read are cut, cost bounded memory, and their messages come back at lease end (RSS is checked only in the soak)', async (context) => {
    const args = ['--slow-reader-seconds', '1', '--answer-bytes', '32MiB'];
    // Memory for these readers is freed at the next garbage collection, which an idle broker does not hurry.
    await underWatch(context, { args }, { growthBytesMax: 352 * miB, peakBytesMax: 512 * miB }, async (broker) => {
      const { client } = broker;
      const queue = freshName('unread');
      // More than the kernel buffers for a client that does not read.
      const partitions = Array.from({ length: sized(4, 14) }, (_, n) => `p${n}`);
      const payload = 'x'.repeat(14 * miB);
      for (const partition of partitions) await client.push([{ queue, partition, payload, transactionId: partition }]);
      const readers: Socket[] = [];
      for (const partition of partitions) {
        const socket = dial(client.port);
        socket.on('error', () => undefined);
        await connected(socket);
        socket.pause();
        const path = popPath(queue, { partition, leaseSeconds: 3 });
        socket.write(`GET ${path} HTTP/1.1\r\n${hostLines}\r\n`);
        readers.push(socket);
      }
      await eventually(async () => (await metric(broker, 'readersCut')) > 0, patienceMs, 'readers are cut');
      for (const socket of readers) socket.destroy();
      const found = new Set<string>();
      while (found.size < partitions.length) {
        const popped = async (): Promise<boolean> => {
          const answer = await client.request<PopBody>('GET', popPath(queue, { batch: 1, leaseSeconds: 600 }));
          // The broker may still hold answers for the readers that have just gone.
          if (answer.status === 503) return false;
          for (const { transactionId } of answer.body?.messages ?? []) found.add(transactionId);
          return answer.status === 200;
        };
        await eventually(popped, patienceMs, `message ${found.size + 1} of ${partitions.length} comes back`);
      }
      await client.deleteQueue(queue);
    });
  });
});

describe('clients that send ahead', () => {
  it('many that flood the broker with requests and read no answer leave the others their turn', async (context) => {
    // Sender and reader of the flood use the cores that the good client needs, so only the broker's CPU time is limited.
    const cpuMsMax = 1000;
    const limits = { growthBytesMax: 128 * miB, peakBytesMax: 256 * miB, roundCpuMsMax: cpuMsMax };
    await underWatch(context, {}, limits, async (broker) => {
      const push = postText('/api/v1/push', `{"items":[{"queue":"${freshName('flood')}","payload":1}]}`);
      for (const request of [healthRequest, push]) {
        const flood = Buffer.from(request.repeat(Math.ceil((256 * 1024) / request.length)));
        const sockets = await pausedSockets(broker.client.port, sized(10, 50));
        const cpuBefore = await broker.cpuMs();
        for (const socket of sockets) socket.write(flood);
        assert.equal((await broker.client.request('GET', '/health', { keepAlive: false })).status, 200);
        const cpuUsed = (await broker.cpuMs()) - cpuBefore;
        context.diagnostic(`a new connection was served after ${cpuUsed} ms of CPU`);
        if (slow) assert.ok(cpuUsed <= cpuMsMax, `${cpuUsed} ms of CPU before a new connection was served`);
        await passed(sized(200, 1500));
        for (const socket of sockets) socket.destroy();
      }
    });
  });

  it('requests of all sizes, cut anywhere, are answered in order to a client that reads late', async (context) => {
    const seed = chooseSeed('LANEMQ_TEST_HOSTILE_SEED');
    context.diagnostic(
      `repeat with: LANEMQ_TEST_HOSTILE_SEED=${seed} node --test dist/tests/bad-input/connections.extended.test.js`,
    );
    const random = new SeededRandom(seed);
    await serving({ isPooled: true }, async (broker) => {
      const queue = freshName('sizes');
      const connection = await RawConnection.open(broker.client.port);
      const requests: string[] = [];
      // Null stands for any answer without an offset.
      const offsets: (number | null)[] = [];
      for (let offset = 0; offset < 300;) {
        if (random.chance(40)) {
          requests.push(random.chance(50) ? healthRequest : 'GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n');
          offsets.push(null);
          continue;
        }
        const payload = random.pick(['x', '\r\n\r\n']).repeat(random.pick([1, 200, 500, 5000, 40_000]));
        const body = JSON.stringify({ items: [{ queue, payload }] }, null, random.pick(['', '\r\n']));
        const chunked = `Transfer-Encoding: chunked\r\n\r\n${body.length.toString(16)}\r\n${body}\r\n0\r\n\r\n`;
        requests.push(
          random.chance(30)
            ? `POST /api/v1/push HTTP/1.1\r\n${hostLines}${chunked}`
            : postText('/api/v1/push', body, `X: ${'y'.repeat(random.pick([1, 1500]))}\r\n`),
        );
        offsets.push(offset++);
      }
      connection.socket.pause();
      const bytes = Buffer.from(requests.join(''));
      for (let at = 0; at < bytes.length;) {
        const end = at + random.pick([1, 100, 3000, 200_000]);
        connection.write(bytes.subarray(at, end));
        at = end;
        if (random.chance(20)) await passed(1);
      }
      await passed(200);
      connection.socket.resume();
      for (const [n, offset] of offsets.entries()) {
        const answer = await connection.nextAnswer();
        assert.equal(answer?.status, offset === null ? 200 : 201, `answer ${n}: ${answer?.body.slice(0, 200)}`);
        if (offset !== null) assert.ok(answer.body.includes(`"offset":${offset},`), `answer ${n}: ${answer.body}`);
      }
      connection.destroy();
    });
  });
});

describe('pops whose answers nobody reads', () => {
  it('many of 16 MB take no more memory than answers may have, and give it back (RSS is checked only in the soak)', async (context) => {
    const args = ['--answer-bytes', '64MiB', '--tail-bytes', '16MiB', '--cold-bytes', '16MiB'];
    // The memory includes the threads for large bodies and for indexes, which are still running.
    const limits = { growthBytesMax: 160 * miB, peakBytesMax: 384 * miB };
    // By default glibc keeps freed buffers of this size, and RSS would not show whether the broker has released them.
    const env = { MALLOC_MMAP_THRESHOLD_: '131072' };
    await underWatch(context, { args, env }, limits, async (broker) => {
      const { client } = broker;
      const queue = freshName('unread');
      const payload = 'x'.repeat(miB);
      for (let i = 0; i < sized(1, 10); i++) {
        await client.push(Array.from({ length: 16 }, () => ({ queue, partition: `${i}`, payload })));
      }
      const sockets: Socket[] = [];
      for (let i = 0; i < sized(20, 400); i++) {
        const socket = dial(client.port);
        sockets.push(socket);
        // Handshakes of all at once would hold up the good client, which shares the thread.
        await connected(socket);
        socket.on('error', () => undefined);
        socket.pause();
        socket.write(`GET ${popPath(queue, { group: `g${i % 40}`, mode: 'all' })} HTTP/1.1\r\n${hostLines}\r\n`);
      }
      await eventually(async () => (await metric(broker, 'unsentAnswerBytes')) > 32 * miB, patienceMs, 'answers wait');
      await passed(sized(500, 2000));
      assert.ok((await metric(broker, 'unsentAnswerBytes')) <= 96 * miB);
      for (const socket of sockets) socket.destroy();
      await client.deleteQueue(queue);
    });
  });
});

describe('pops whose clients hang up', () => {
  it('while messages are read from disk, and leave the memory for answers to others', async () => {
    await serving({ isPooled: true, args: ['--answer-bytes', '1MiB'] }, async (broker) => {
      const { client } = broker;
      const queues = Array.from({ length: sized(10, 40) }, (_, i) => `gone-${i}`);
      const partitions = 200;
      const payload = 'x'.repeat(6000);
      for (const queue of queues)
        await client.push(Array.from({ length: partitions }, (_, i) => ({ queue, partition: `${i}`, payload })));
      // Nothing is left in memory.
      await broker.restart();
      const { port } = client;
      const hangUp = async (queue: string, group: string, afterMs: number): Promise<void> => {
        const socket = dial(port);
        socket.on('error', () => undefined);
        await connected(socket);
        socket.write(
          `GET ${popPath(queue, { group, mode: 'all', batch: 1000, partitions })} HTTP/1.1\r\n${hostLines}\r\n`,
        );
        await passed(afterMs);
        // The broker hears of it at once. A TLS connection cannot be reset.
        if (isOverTls) socket.destroy();
        else socket.resetAndDestroy();
      };
      for (let round = 0; round < sized(3, 10); round++)
        await Promise.all(queues.map((queue, i) => hangUp(queue, `g${round}`, 1 + ((i * 7) % 30))));
      const isServed = async (): Promise<boolean> => {
        const path = popPath(queues[0] as string, { group: 'last', mode: 'all', batch: 1000, partitions });
        return (await client.request('GET', path)).status === 200;
      };
      await eventually(isServed, patienceMs, 'a large pop is answered');
    });
  });
});

if (isOverTls)
  describe('clients that connect all at once', () => {
    it('do not hold up others with their handshakes', async (context) => {
      await underWatch(context, {}, { roundCpuMsMax: 450 }, async (broker) => {
        // A thread of their own: here they would hold up the good client themselves.
        const crowd = new Worker(new URL('./crowd.js', import.meta.url), {
          workerData: { port: broker.client.port, size: sized(100, 1000) },
        });
        assert.deepEqual(await once(crowd, 'exit'), [0]);
      });
    });
  });

describe('large reads whose answers nobody reads', () => {
  const connections = sized(20, 60);
  const queue = freshName('large');
  const group = 'hoarders';

  /** Sends the request on every connection at once, after the last handshake. */
  async function unread(port: number, method: string, path: string, body: string): Promise<Socket[]> {
    const sockets = await pausedSockets(port, connections);
    for (const socket of sockets)
      socket.write(`${method} ${path} HTTP/1.1\r\n${hostLines}Content-Length: ${body.length}\r\n\r\n${body}`);
    return sockets;
  }

  it('many of each route cost bounded memory, and others are served (RSS is checked only in the soak)', async (context) => {
    const args = ['--answer-bytes', '64MiB', '--slow-reader-seconds', '5'];
    // Sixteen running requests, the answers of the others, and memory that kernel and collector have not yet freed.
    // TLS keeps an encrypted copy of each unsent response.
    const copies = isOverTls ? 2 : 1;
    const limits = { growthBytesMax: copies * 640 * miB, peakBytesMax: copies * 768 * miB, roundCpuMsMax: 0 };
    await underWatch(context, { args }, limits, async (broker) => {
      const { client } = broker;
      const payload = 'x'.repeat(100_000);
      const partitions = ['p0', 'p1', 'p2', 'p3'];
      for (const partition of partitions) {
        for (let i = 0; i < sized(2, 10); i++)
          await client.push(Array.from({ length: 15 }, () => ({ queue, partition, payload })));
      }
      const wide = `${queue}-wide`;
      for (let first = 0; first < sized(5000, 20_000); first += 5000) {
        await client.push(
          Array.from({ length: 5000 }, (_, i) => ({
            queue: wide,
            partition: `${first + i}-${'y'.repeat(200)}`,
            payload: 1,
          })),
        );
      }
      const path = `/api/v1/consumer-groups/${group}/queues/${wide}/seek`;
      const seek = await client.request('POST', path, { json: { toBeginning: true } });
      assert.equal(seek.status, 200);
      const entries = partitions.map((partition) => ({ queue, partition, offset: 0, maxBytes: 8 * miB }));
      const attacks: readonly [string, string, object | null][] = [
        ['POST', '/api/v1/fetch', { entries, maxBytes: 32 * miB }],
        ['POST', '/api/v1/partitions/changed', { entries: Array.from({ length: 20 }, () => ({ queue: wide })) }],
        ['POST', '/api/v1/consumer-groups/positions', { consumerGroup: group }],
        ['GET', `/api/v1/messages?queue=${queue}&limit=1000`, null],
        ['GET', `/api/v1/resources/queues/${queue}/partitions/p1/peek?limit=1000`, null],
        ['GET', `/api/v1/consumer-groups/${group}?limit=5000`, null],
        ['GET', `/api/v1/resources/queues/${wide}?limit=1000`, null],
      ];
      // The good client may wait for the sixteen reads that run together, whatever they cost on this machine.
      for (const [method, path, json] of slow ? attacks : []) {
        const cpuBefore = await broker.cpuMs();
        for (let i = 0; i < 16; i++)
          assert.equal((await client.request(method, path, json ? { json } : {})).status, 200);
        limits.roundCpuMsMax = Math.max(limits.roundCpuMsMax, (await broker.cpuMs()) - cpuBefore);
      }
      if (slow) context.diagnostic(`sixteen of the costliest read took ${limits.roundCpuMsMax} ms of CPU`);
      for (const [method, path, body] of attacks) {
        const text = body === null ? '' : JSON.stringify(body);
        const sockets = await unread(client.port, method, path, text);
        await passed(sized(200, 1500));
        // A disconnect does not end a read, which would take the place of the next route's.
        await eventually(async () => (await metric(broker, 'workingRequests')) === 0, patienceMs, 'the reads end');
        for (const socket of sockets) socket.destroy();
      }
      await client.deleteQueue(queue);
      await client.deleteQueue(wide);
    });
  });

  it('many polls of queue/v1 at once are given no more memory than answers may have', async () => {
    const args = ['--answer-bytes', '32MiB', '--tail-bytes', '1MiB', '--cold-bytes', '1MiB', '--segment-bytes', '1MiB'];
    await serving({ isPooled: true, args }, async (broker) => {
      const client = new EdgeClient(broker);
      const lane = await client.newQueue(1);
      const value = 'x'.repeat(200_000);
      for (let i = 0; i < 5; i++) {
        await client.enqueue(
          lane,
          Array.from({ length: 20 }, (_, n) => ({ key: 'k', seq: i * 20 + n, value })),
        );
      }
      const path = `${lane}/partitions/0/poll?limit=1000`;
      const sockets = await unread(broker.client.port, 'GET', path, '');
      await eventually(async () => (await metric(broker, 'unsentAnswerBytes')) > 16 * miB, patienceMs, 'answers wait');
      await passed(1000);
      const unsent = await metric(broker, 'unsentAnswerBytes');
      assert.ok(unsent < 48 * miB, `${unsent} bytes wait`);
      const refused = await broker.client.request('GET', path);
      // Those who have not read for two seconds are cut when somebody else needs the memory.
      if (refused.status === 503) assert.equal(refused.headers['retry-after'], '1');
      else assert.ok((await metric(broker, 'readersCut')) > 0, `answered ${refused.status}, and nobody was cut`);
      for (const socket of sockets) socket.destroy();
      await eventually(async () => (await client.call('GET', path)).status === 200, patienceMs, 'there is room again');
    });
  });
});

const crowd = sized(100, 2000);
/** Connections that are opened at the same moment. Handshakes of more could take longer than a broker waits for one. */
const crowdStep = 50;

describe('crowds', () => {
  it('a thousand connections wait in the kernel while the broker accepts none', async () => {
    const count = Math.min(1000, Number(await readFile('/proc/sys/net/core/somaxconn', 'utf8')));
    await serving({}, async (broker) => {
      await broker.freeze();
      const sockets = Array.from({ length: count }, () => connect(broker.client.port, '127.0.0.1'));
      try {
        await eventually(async () => sockets.every((socket) => !socket.connecting), patienceMs, 'all are connected');
      } finally {
        for (const socket of sockets) socket.destroy();
        broker.thaw();
      }
    });
  });

  // S-028, small; S-006
  it('a crowd of parked pops: one push answers exactly one, the others stay; abandoned ones take nothing', async (context) => {
    await underWatch(context, {}, { growthBytesMax: 128 * miB }, async (broker) => {
      const { client } = broker;
      const queue = freshName('crowd');
      let answered = 0;
      const hangUp = new AbortController();
      setMaxListeners(0, hangUp.signal);
      const park = (): Promise<Answer<PopBody> | null> => {
        const pop = client.request<PopBody>('GET', popPath(queue, { waitMs: 60_000 }), { signal: hangUp.signal });
        return pop.then(
          (answer: Answer<PopBody>) => {
            answered++;
            return answer;
          },
          () => null,
        );
      };
      const parked: Promise<Answer<PopBody> | null>[] = [];
      // Too many handshakes at once would take longer than a broker waits for one.
      while (parked.length < crowd) {
        for (let i = 0; i < crowdStep; i++) parked.push(park());
        await parkedCount(broker, parked.length);
      }
      for (let n = 1; n <= 3; n++) {
        await client.pushAll(queue, `p${n}`, [`m${n}`]);
        await eventually(async () => answered >= n, patienceMs, `push ${n} answers a parked pop`);
        await passed(100);
        assert.equal(answered, n, 'one push answers exactly one');
      }
      hangUp.abort();
      const results = await Promise.all(parked);
      const messages = results.flatMap((answer) => answer?.body?.messages ?? []);
      assert.deepEqual(messages.map((message) => message.data).sort(), ['m1', 'm2', 'm3']);
      await parkedCount(broker, 0);
      await client.pushAll(queue, 'p4', ['m4']);
      const [late] = await client.pop(queue);
      assert.equal(late?.data, 'm4', 'no abandoned pop took it');
      assert.equal(late.deliveryAttempt, 1);
    });
  });

  // S-077, small
  it('idle connections cost little and are gone when they leave (RSS is checked only in the soak)', async (context) => {
    // Nobody is to be idle for too long before the last has come.
    const args = ['--keep-alive-ms', '3600000'];
    // The allocator keeps what OpenSSL has freed, for the next connections.
    const limits = isOverTls ? { growthBytesMax: 320 * miB, peakBytesMax: 320 * miB } : { growthBytesMax: 128 * miB };
    await underWatch(context, { args }, limits, async (broker) => {
      const { port } = broker.client;
      const filesBefore = await broker.openFiles();
      const bytesBefore = await broker.residentBytes();
      const sockets: Socket[] = [];
      while (sockets.length < 2 * crowd) {
        const opened = Array.from({ length: crowdStep }, () => dial(port));
        for (const socket of opened) socket.on('error', () => undefined);
        await Promise.all(opened.map(connected));
        for (const socket of opened) socket.write(healthRequest);
        sockets.push(...opened);
      }
      await eventually(
        async () => (await metric(broker, 'openConnections')) > sockets.length,
        patienceMs,
        'all are accepted',
      );
      await passed(200);
      const each = ((await broker.residentBytes()) - bytesBefore) / sockets.length;
      context.diagnostic(`${(each / 1024).toFixed(1)} KiB per idle connection`);
      if (slow) assert.ok(each < (isOverTls ? 120 : 40) * 1024, `${each} bytes per idle connection`);
      for (const socket of sockets) socket.destroy();
      await eventually(
        async () => (await broker.openFiles()) <= filesBefore + 20,
        patienceMs,
        'all descriptors are back',
      );
    });
  });

  // S-062
  it('connections leave files for the rest of the broker: established clients go on, and new ones are accepted as soon as others go', async () => {
    await serving({ openFilesMax: 256, args: ['--segment-bytes', '64KiB'] }, async (broker) => {
      const { client } = broker;
      const queue = freshName('files');
      // An HTTP agent may open a second connection, which the full broker would reject.
      const established = await RawConnection.open(client.port);
      const push = async (payload: string): Promise<void> => {
        established.write(postText('/api/v1/push', JSON.stringify({ items: [{ queue, partition: 'p', payload }] })));
        assert.equal((await established.nextAnswer())?.status, 201);
      };
      await push('first');
      const sockets: Socket[] = [];
      for (let i = 0; i < 400; i++) {
        const socket = dial(client.port);
        socket.on('error', () => undefined);
        sockets.push(socket);
      }
      const isFull = async (): Promise<boolean> => /rejecting new connections: 128 are open/.test(broker.output);
      await eventually(isFull, patienceMs, 'the connection limit is reached');
      assert.doesNotMatch(broker.output, /could not be accepted|EMFILE/);
      // The open connection keeps working, although the broker has to open segments meanwhile.
      for (let i = 0; i < 40; i++) await push('x'.repeat(5000));
      for (const socket of sockets) socket.destroy();
      const isServed = async (): Promise<boolean> =>
        (await client.request('GET', '/health', { keepAlive: false }).catch(() => null))?.status === 200;
      await eventually(isServed, patienceMs, 'a new connection is served');
      established.write(`GET /api/v1/resources/queues HTTP/1.1\r\n${hostLines}\r\n`);
      const { queues } = JSON.parse((await established.nextAnswer()).body);
      assert.equal(queues.find(({ name }) => name === queue).messages.total, 41);
      established.destroy();
    });
  });
});

/** Waits until `count` pops are waiting. */
async function parkedCount(broker: BrokerProcess, count: number): Promise<void> {
  await eventually(async () => (await metric(broker, 'parkedPops')) === count, patienceMs, `${count} parked pops`);
}

/** Bytes after which `dribble` gives up, which takes a minute or more. */
const dribbledMax = 1200;

/** Sends text one byte at a time, twenty in a second, until the broker closes the connection. Resolves with their number. */
async function dribble(connection: RawConnection, text: string): Promise<number> {
  connection.socket.setNoDelay(true);
  let sent = 0;
  while (sent < dribbledMax && !connection.closed) {
    connection.write(text[sent++]);
    await passed(50);
  }
  connection.destroy();
  return sent;
}
