/** Contract sections 14 and 17.3: limits for bodies, for bytes in flight, and for the use of the disk. */
import assert from 'node:assert/strict';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import { freshName, type PushResult } from '../support/broker-client.ts';
import { BrokerProcess, type BrokerSettings } from '../support/broker-process.ts';
import { timed, until, withoutIntervals, withoutTimeouts } from '../support/clock.ts';
import { hostLines, RawConnection } from '../support/raw-connection.ts';
import { testedShards } from '../support/tested-shards.ts';
import '../support/documented-responses.ts';

const bodyBytesMax = 1024 * 1024;
/** Memory for one largest body and a small one. */
const admissionBytes = bodyBytesMax + 4096;
const shortWaitMs = 200;

/** The text of a push of one item that is `bytes` long. */
function pushOfBytes(queue: string, bytes: number): string {
  const frame = JSON.stringify({ items: [{ queue, payload: '' }] });
  return JSON.stringify({ items: [{ queue, payload: 'x'.repeat(bytes - Buffer.byteLength(frame)) }] });
}

describe('limits', { concurrency: 8 }, () => {
  let broker: BrokerProcess;
  before(async () => {
    broker = await BrokerProcess.pooled({ args: ['--max-body-bytes', String(bodyBytesMax)] });
  });
  after(() => broker.dispose());

  // Contract 14.1
  it('takes a body of exactly the limit and refuses one byte more with 413 as plain text', async () => {
    const queue = freshName('q');
    const accepted = await broker.client.request<PushResult[]>('POST', '/api/v1/push', {
      bytes: pushOfBytes(queue, bodyBytesMax),
    });
    assert.equal(accepted.status, 201);
    const connection = await RawConnection.open(broker.client.port);
    connection.write(
      `POST /api/v1/push HTTP/1.1\r\n${hostLines}Content-Length: ${bodyBytesMax + 1}\r\nConnection: keep-alive\r\n\r\n`,
    );
    const text = await connection.untilClosed();
    assert.match(text, /^HTTP\/1\.1 413 /);
    assert.match(text, /^content-type: text\/plain/im);
    assert.equal((await broker.client.pop(queue)).length, 1);
  });

  // Contract 14.1: chunked bodies have no length to look at
  it('refuses a chunked body as soon as it is over the limit', async () => {
    const queue = freshName('q');
    const connection = await RawConnection.open(broker.client.port);
    connection.write('POST /api/v1/push HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n');
    const chunk = Buffer.from(`10000\r\n${'x'.repeat(0x10000)}\r\n`);
    let sent = 0;
    while (!connection.closed && sent < 64 * bodyBytesMax) {
      await connection.writeDrained(chunk);
      sent += 0x10000;
    }
    assert.ok(connection.closed, 'the broker ended the connection');
    const text = await connection.untilClosed();
    // A connection reset may overtake the answer. The broker must not read on.
    if (text !== '') assert.match(text, /^HTTP\/1\.1 413 /);
    assert.ok(sent < 32 * bodyBytesMax, `it took ${sent} bytes`);
    assert.equal(await broker.client.queueExists(queue), false);
  });

  // Contract 17.3: the limit holds for the unpacked size
  it('refuses a small gzip body that unpacks over the limit, and takes one that fits', async () => {
    const queue = freshName('q');
    const send = (bytes: number) =>
      broker.client.request('POST', '/api/v1/push', {
        bytes: gzipSync(pushOfBytes(queue, bytes)),
        headers: { 'content-encoding': 'gzip' },
      });
    assert.equal((await send(bodyBytesMax)).status, 201);
    assert.equal((await send(bodyBytesMax + 1)).status, 413);
    assert.equal((await send(100 * bodyBytesMax)).status, 413);
    assert.equal((await broker.client.pop(queue)).length, 1);
  });

  // Contract 14.1: the limit is for every route with a body
  it('refuses bodies over the limit on the other routes too', async () => {
    const paths = ['/api/v1/ack', '/api/v1/ack/batch', '/api/v1/configure', '/api/v1/lease/x/extend'];
    await Promise.all(
      paths.map(async (path) => {
        const connection = await RawConnection.open(broker.client.port);
        connection.write(`POST ${path} HTTP/1.1\r\n${hostLines}Content-Length: ${bodyBytesMax + 1}\r\n\r\n`);
        assert.match(await connection.untilClosed(), /^HTTP\/1\.1 413 /, path);
      }),
    );
  });
});

const skip =
  testedShards > 1 ? 'each thread has a part of the memory, and the connections of these tests are anywhere' : false;

describe('bytes in flight', { skip }, () => {
  let broker: BrokerProcess;
  const start = (waitMs: number, settings: BrokerSettings = { isPooled: true }) =>
    BrokerProcess.start({
      ...settings,
      args: [
        ...['--max-body-bytes', String(bodyBytesMax)],
        ...['--admission-bytes', String(admissionBytes)],
        ...['--admission-wait-ms', String(waitMs)],
      ],
    });
  afterEach(() => broker.dispose());

  async function admittedBytes(): Promise<number> {
    const { http } = (await broker.client.metrics()) as { http: { admittedBytes: number } };
    return http.admittedBytes;
  }

  /** A push without its last bytes. The others are in flight, as the metrics show, until `finish` is called. */
  async function halfPush(queue: string): Promise<{ finish: () => Promise<number>; connection: RawConnection }> {
    const text = pushOfBytes(queue, bodyBytesMax);
    const connection = await RawConnection.open(broker.client.port);
    connection.write(
      `POST /api/v1/push HTTP/1.1\r\n${hostLines}Content-Length: ${Buffer.byteLength(text)}\r\n\r\n${text.slice(0, -100)}`,
    );
    await until(async () => (await admittedBytes()) >= bodyBytesMax - 100, 'the push was admitted');
    return {
      connection,
      finish: async () => {
        connection.write(text.slice(-100));
        const answer = await connection.nextAnswer();
        connection.destroy();
        return answer?.status ?? 0;
      },
    };
  }

  // Contract 3.4, 14.1, 14.2
  it('refuses a push with 429 and Retry-After when there is no room for it in time, and serves acks and pops', async () => {
    broker = await start(shortWaitMs);
    const queue = freshName('q');
    await broker.client.pushAll(queue, 'p', ['a']);
    const held = await halfPush(queue);
    const { result, tookMs } = await timed(
      broker.client.request('POST', '/api/v1/push', { bytes: pushOfBytes(queue, 100_000) }),
    );
    assert.equal(result.status, 429);
    assert.equal(result.body.code, 'overloaded');
    assert.match(result.headers['retry-after'] ?? '', /^[1-5]$/);
    assert.ok(tookMs > shortWaitMs * 0.7, `after ${tookMs} ms`);

    const messages = await broker.client.pop(queue);
    assert.equal(messages.length, 1);
    assert.equal((await broker.client.ackOne(messages[0])).success, true);
    await broker.client.configure(freshName('q'));
    assert.equal(await held.finish(), 201);
    assert.equal((await broker.client.pop(queue)).length, 1, 'the refused push stored nothing');
  });

  // Contract 14.1: a request waits for room
  it('lets a push wait for room and serves it when there is some', async () => {
    // Otherwise the broker evicts the stalled body a second after another one starts to wait.
    broker = await start(60_000, { nodeArgs: withoutIntervals(1000) });
    const queue = freshName('q');
    const held = await halfPush(queue);
    const waiting = broker.client.request('POST', '/api/v1/push', { bytes: pushOfBytes(queue, 100_000) });
    const metrics = async () => (await broker.client.metrics()) as { http: { admissionWaiting: number } };
    await until(async () => (await metrics()).http.admissionWaiting === 1, 'the push waits');
    assert.equal(await held.finish(), 201);
    assert.equal((await waiting).status, 201);
  });

  // Contract 14.1
  it('stores all of what had to wait for room, small bodies and large ones', async () => {
    broker = await start(1000);
    const queue = freshName('q');
    const sizes = Array.from({ length: 60 }, (_, i) => (i % 3 === 0 ? 400_000 : 50_000));
    const answers = await Promise.all(
      sizes.map((bytes) => broker.client.request('POST', '/api/v1/push', { bytes: pushOfBytes(queue, bytes) })),
    );
    const stored = answers.filter(({ status }) => status === 201).length;
    for (const { status, bytes } of answers) assert.ok(status === 201 || status === 429, `${status} ${bytes}`);
    assert.ok(stored > 0);
    assert.equal((await broker.client.queueRow(queue))?.messages.total, stored);
  });

  for (const [items, payloadBytes] of [
    [20, 1500],
    [150, 170],
  ]) {
    it(`stores a burst of pushes of ${items} items that needs more than all the room`, async () => {
      // The intake's timeout would slowly undo a deadlock between it and the budget.
      broker = await BrokerProcess.start({ args: ['--admission-bytes', '20000000'], nodeArgs: withoutTimeouts(1000) });
      const body = JSON.stringify({ items: Array(items).fill({ queue: 'q', payload: 'x'.repeat(payloadBytes) }) });
      const head = `POST /api/v1/push HTTP/1.1\r\n${hostLines}Content-Length: ${body.length}\r\n\r\n`;
      // The bad ones use up the first turn, so the others fill the budget while no push is in flight.
      const statuses = Array.from({ length: 200 }, (_, i) => (i < 20 ? 400 : 201));
      const connections = await Promise.all(statuses.map(() => RawConnection.open(broker.client.port)));
      for (const connection of connections) connection.write(`GET /health HTTP/1.1\r\n${hostLines}\r\n`);
      for (const connection of connections) await connection.nextAnswer();
      await broker.freeze();
      for (const [i, connection] of connections.entries())
        await connection.writeDrained(Buffer.from(head + (statuses[i] === 201 ? body : body.replace('{', '['))));
      broker.thaw();
      const answers = await Promise.all(connections.map((connection) => connection.nextAnswer()));
      for (const connection of connections) connection.destroy();
      assert.deepEqual(
        answers.map((answer) => answer?.status),
        statuses,
      );
      assert.equal((await broker.client.queueRow('q'))?.messages.total, 180 * items);
    });
  }

  // Contract 14.1: bytes in flight of a client that is gone are given back
  it('gives back the room of a client that went away in the middle of its body', async () => {
    broker = await start(shortWaitMs);
    const queue = freshName('q');
    for (let i = 0; i < 5; i++) {
      (await halfPush(queue)).connection.destroy();
      await until(async () => (await admittedBytes()) === 0, 'its room was given back');
    }
    const result = await broker.client.request('POST', '/api/v1/push', { bytes: pushOfBytes(queue, 100_000) });
    assert.equal(result.status, 201);
  });

  it('gives back the room of a client that went away while its whole body waited', async () => {
    // Otherwise the broker evicts the stalled bodies a second after another one starts to wait.
    broker = await start(60_000, { nodeArgs: withoutIntervals(1000) });
    const body = pushOfBytes('q', 300);
    const chunk = (start: number) => `64\r\n${body.slice(start, start + 100)}\r\n`;
    const gone = await RawConnection.open(broker.client.port);
    gone.write(`POST /api/v1/push HTTP/1.1\r\n${hostLines}Transfer-Encoding: chunked\r\n\r\n${chunk(0)}`);
    await until(async () => (await admittedBytes()) > 0, 'the push has begun');
    const held = await halfPush('q');
    gone.socket.end(`${chunk(100)}${chunk(200)}0\r\n\r\n`);
    await gone.untilClosed();
    assert.equal(await held.finish(), 201);
    assert.equal(await admittedBytes(), 0);
  });
});

describe('a disk over its watermark', () => {
  // Contract 14.2, 14.3
  it('refuses pushes with 507 and goes on with pops, acks, deletes and reads', async () => {
    const dataFolder = await mkdtemp(join(tmpdir(), 'lanemq-e2e-'));
    try {
      const before = await BrokerProcess.pooled({ dataFolder });
      await before.client.pushAll('q', 'p', ['a', 'b']);
      await before.client.pushAll('other', 'p', ['a']);
      const [leased] = await before.client.pop('q', { batch: 1 });
      const keyed = [1, 4097].map((length) => ({
        json: {
          items: Array.from({ length }, (_, i) => ({
            queue: 'keyed',
            partition: `p${i % 8}`,
            transactionId: `${length}-${i}`,
            payload: i,
          })),
        },
        headers: { 'idempotency-key': `session-of-a-push-${length};seq=1;at=${Date.now()}` },
      }));
      for (const push of keyed) await before.client.request('POST', '/api/v1/push', push);
      await before.dispose();

      // Every disk with an operating system on it is more than one percent full.
      const full = await BrokerProcess.pooled({
        dataFolder,
        args: ['--disk-full-share', '0.01', '--disk-free-share', '0.01'],
      });
      const { client } = full;
      const refused = await client.request('POST', '/api/v1/push', { json: { items: [{ queue: 'q', payload: 1 }] } });
      assert.equal(refused.status, 507);
      assert.equal(refused.body.code, 'storage_full');
      for (const push of keyed) {
        const { status } = await client.request('POST', '/api/v1/push', push);
        assert.equal(status, 201, 'the retry of a stored push is not refused');
      }
      assert.equal((await client.ackOne(leased)).success, true);
      const rest = await client.pop('q');
      assert.deepEqual(
        rest.map((message) => message.data),
        ['b'],
      );
      assert.equal((await client.ackOne(rest[0], 'dlq')).dlq, true);
      assert.equal((await client.deleteQueue('other')).deleted, true);
      assert.equal((await client.queueDetail('q')).partitions[0].stats.total, 2);
      await full.dispose();

      const after = await BrokerProcess.pooled({ dataFolder });
      assert.equal((await after.client.pushAll('q', 'p', ['c']))[0].offset, 2, 'the refused push stored nothing');
      await after.dispose();
    } finally {
      await rm(dataFolder, { recursive: true, force: true });
    }
  });
});
