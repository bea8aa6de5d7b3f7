/** Bodies packed with zstd, as a coding of HTTP and inside of binary pushes and transactions. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { gzipSync } from 'node:zlib';
import * as fc from 'fast-check';
import type { PushItems } from '../../../src/core/mod.ts';
import {
  type BinaryGroup,
  binaryPush,
  binaryTransaction,
  flag,
  zstdBomb,
  zstdFrame,
} from '../../codec/binary-bodies.ts';
import { ask, type RawAnswer } from '../raw-client.ts';
import { queued, startServer, type TestServer } from '../silent-engine.ts';

const zstd = { 'Content-Encoding': 'zstd' };
const maxBodyBytes = 4 * 1024 * 1024;

function group(payload: unknown, count = 1): BinaryGroup {
  return { queue: 'q', partition: 'p', items: Array.from({ length: count }, (_, i) => ({ id: `t${i}`, payload })) };
}

describe('packed bodies', () => {
  let server: TestServer;
  before(async () => {
    server = await startServer({ maxBodyBytes });
  });
  after(() => server.close());

  /** Sends a push that is accepted. Returns the answer, and the items as the engine got them. */
  async function pushed(body: Uint8Array, headers = {}): Promise<[RawAnswer, PushItems]> {
    const answer = ask(server.port, 'POST', '/api/v1/push', body, headers);
    const { items, reply } = await Promise.race([
      server.engine.next('push'),
      answer.then(({ body: text }) => Promise.reject(new Error(`refused: ${text}`))),
    ]);
    const copy = { ...items, bytes: items.bytes.slice() };
    reply.encode({ ...queued(items.count) });
    reply.send(null);
    return [await answer, copy];
  }

  async function refused(path: string, body: Uint8Array, headers = {}): Promise<number> {
    const { status } = await ask(server.port, 'POST', `/api/v1/${path}`, body, headers);
    assert.deepEqual(server.engine.arrived, [], 'nothing reached the engine');
    return status;
  }

  it('with the coding zstd are read, small and large, JSON and binary', async () => {
    for (const bytes of [10, 1_000_000]) {
      const json = Buffer.from(JSON.stringify({ items: [{ queue: 'q', payload: 'x'.repeat(bytes) }] }));
      const [answer, items] = await pushed(zstdFrame(json), zstd);
      assert.equal(answer.status, 201);
      assert.ok(Buffer.from(items.bytes).includes('x'.repeat(bytes)));
      assert.equal((await pushed(zstdFrame(binaryPush([group(1)], flag.framed)), zstd))[0].status, 201);
    }
    const settings = zstdFrame(Buffer.from('{"seconds":77}'));
    const extended = ask(server.port, 'POST', '/api/v1/lease/x/extend', settings, zstd);
    const { seconds, reply } = await server.engine.next('extend');
    assert.equal(seconds, 77);
    reply.encode({ ok: true, renewed: 0, expiresAtUs: 0, leaseUs: 0, pids: [] });
    reply.send(null);
    assert.equal((await extended).status, 200);
  });

  it('are refused by the size to which they unpack', async () => {
    const over = maxBodyBytes + 1;
    assert.equal(await refused('push', zstdBomb(over), zstd), 413);
    assert.equal(await refused('push', zstdBomb(1_000_000_000), zstd), 413);
    assert.equal(await refused('push', zstdBomb(10, over), zstd), 413);
    assert.equal(await refused('push', zstdBomb(1_000_000, 10), zstd), 400, 'more than it states');
    assert.equal(await refused('push', zstdBomb(maxBodyBytes), zstd), 400, 'spaces are no push');
    for (const [path, start] of [
      ['push', Buffer.from('QPB1\x08')],
      ['transaction', Buffer.from('QTB1\0\0\0\0\0')],
    ] as const) {
      const bomb = zstdBomb(1000, 3_000_000);
      const names = Buffer.from('\x01\0q\x01\0p\x01\0\0\0');
      const length = Buffer.alloc(4);
      length.writeUInt32LE(bomb.length);
      const one = Buffer.concat([names, length, bomb]);
      assert.equal(await refused(path, Buffer.concat([start, Buffer.of(1, 0, 0, 0), one])), 400, 'less than it states');
      const two = Buffer.concat([start, Buffer.of(2, 0, 0, 0), one, one]);
      assert.equal(await refused(path, two), 413, 'together too much');
      assert.equal(await refused(path, zstdFrame(two), zstd), 413, 'packed twice');
      assert.equal(await refused(path, gzipSync(two), { 'Content-Encoding': 'gzip' }), 413, 'packed in two ways');
    }
  });

  it('that are damaged answer 400 or mean something, and the server goes on', async () => {
    const bodies = [
      [zstdFrame(Buffer.from('{"items":[{"queue":"q","payload":1}]}')), zstd],
      [binaryPush([group(1, 3), group('a')], flag.framed), {}],
      [binaryPush([group(1, 3), group('a')], flag.packed | flag.ids), {}],
    ] as const;
    const changes = fc.array(fc.tuple(fc.nat(), fc.nat(255)), { minLength: 1, maxLength: 3 });
    await fc.assert(
      fc.property(fc.constantFrom(...bodies), changes, async ([body, headers], some) => {
        const bytes = Buffer.from(body);
        for (const [at, byte] of some) bytes[at % bytes.length] = byte;
        const answer = ask(server.port, 'POST', '/api/v1/push', bytes, headers);
        const first = await Promise.race([answer, server.engine.next('push')]);
        if ('items' in first) {
          first.reply.encode(queued(first.items.count));
          first.reply.send(null);
        }
        const { status } = await answer;
        assert.ok([201, 400, 413].includes(status), `answered ${status}`);
      }),
      { numRuns: 300 },
    );
  });

  it('of a push with flag 2 get counts', async () => {
    const [answer] = await pushed(binaryPush([group(1, 3)], flag.framed | flag.counts));
    assert.deepEqual([answer.status, JSON.parse(answer.body)], [201, { count: 3, queued: 3, duplicate: 0, error: 0 }]);
    const nothing = await ask(server.port, 'POST', '/api/v1/push', binaryPush([], flag.counts));
    assert.deepEqual(JSON.parse(nothing.body), { count: 0, queued: 0, duplicate: 0, error: 0 });
  });

  it('of transactions are read like JSON ones: first the operations of the head, then the pushed items', async () => {
    const head = { operations: [{ type: 'ack', transactionId: 'a', partitionId: '1' }], requiredLeases: [] };
    const answer = ask(server.port, 'POST', '/api/v1/transaction', binaryTransaction(head, [group('x', 2)]));
    const { request, reply } = await server.engine.next('transaction');
    assert.deepEqual([request.acks.length, request.push?.count], [1, 2]);
    reply.send({ ok: false, code: 'retry', message: 'not now' });
    assert.equal((await answer).status, 503);
  });

  it('of transactions may not push in their head, nor do nothing', async () => {
    const push = { operations: [{ type: 'push', queue: 'q', payload: 1 }] };
    assert.equal(await refused('transaction', binaryTransaction(push, [group(1)])), 400);
    assert.equal(await refused('transaction', binaryTransaction({}, [group(1)], 4)), 400);
    const empty = await ask(server.port, 'POST', '/api/v1/transaction', binaryTransaction(null, []));
    assert.deepEqual([empty.status, JSON.parse(empty.body).reason], [200, 'bad_request']);
  });
});
