/** Requests of one connection, however its bytes are cut. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import * as fc from 'fast-check';
import { pushSlice } from '../../../src/core/mod.ts';
import { RawClient } from '../raw-client.ts';
import { queued, startServer, type TestServer } from '../silent-engine.ts';

function pushOf(payload: string): Buffer {
  const body = JSON.stringify({ items: [{ queue: 'q', payload }] });
  return Buffer.from(
    `POST /api/v1/push HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`,
  );
}

/** A text that looks like a request of its own, should a server lose its place in the body. */
const hidden = pushOf('hidden').toString();

describe('a connection', () => {
  let server: TestServer;
  before(async () => {
    server = await startServer({ keepAliveMs: 1000 });
  });
  after(() => server.close());

  async function answerNext(): Promise<string> {
    const { items, reply } = await server.engine.next('push');
    const { slices, bytes } = items;
    const payload = Buffer.from(bytes).toString('utf8', slices[pushSlice.payloadStart], slices[pushSlice.payloadEnd]);
    reply.encode({ ...queued(items.count) });
    reply.send(null);
    return JSON.parse(payload) as string;
  }

  it('has the same requests wherever its bytes are cut, and none that stands in a body', async () => {
    const payload = fc.oneof(fc.string({ maxLength: 5 }), fc.constant(hidden), fc.constant('x'.repeat(3000)));
    const sent = fc.array(fc.record({ payload, cuts: fc.array(fc.nat(4000), { maxLength: 3 }), waits: fc.boolean() }), {
      minLength: 2,
      maxLength: 5,
    });
    await fc.assert(
      fc.property(sent, async (requests) => {
        const client = await RawClient.open(server.port);
        const found: string[] = [];
        const serving = (async () => {
          while (found.length < requests.length) found.push(await answerNext());
        })();
        let ahead = 0;
        for (const { payload: text, cuts, waits } of requests) {
          const bytes = pushOf(text);
          let from = 0;
          for (const cut of [...cuts.sort((a, b) => a - b), bytes.length]) {
            client.write(bytes.subarray(from, cut));
            from = Math.min(cut, bytes.length);
            // Else the kernel joins the pieces again.
            await sleep(0);
          }
          ahead++;
          for (; waits && ahead > 0; ahead--) assert.equal((await client.answer())?.status, 201);
        }
        for (; ahead > 0; ahead--) assert.equal((await client.answer())?.status, 201);
        await serving;
        assert.deepEqual(
          found,
          requests.map((each) => each.payload),
        );
        assert.deepEqual(server.engine.arrived, []);
        client.destroy();
      }),
      { numRuns: 300 },
    );
  });

  it('loses its place at no request that offers another protocol', async () => {
    const headOf = (fields: string) => `POST /api/v1/push HTTP/1.1\r\nHost: localhost\r\n${fields}\r\n`;
    const offer = headOf('Connection: Upgrade\r\nUpgrade: h2c\r\n');
    const carrier = headOf(`Content-Length: ${hidden.length}\r\n`);
    for (const pieces of [
      [offer, carrier + hidden],
      [offer + carrier, hidden],
      // The client has sent ahead: the answer to its offer ends the connection.
      [headOf('') + offer + carrier, hidden],
    ]) {
      const client = await RawClient.open(server.port);
      for (const piece of pieces) {
        client.write(piece);
        await sleep(20);
      }
      assert.deepEqual(server.engine.arrived, []);
      for (let i = 0; i < 2; i++) assert.equal((await client.answer())?.status, 400);
      client.destroy();
    }
  });

  it('stays open while a request waits for longer than an idle connection may, and is closed when it is idle', async () => {
    const client = await RawClient.open(server.port);
    for (let i = 0; i < 2; i++) {
      client.write(pushOf('a'));
      if (i === 1) await sleep(2500);
      await answerNext();
      assert.equal((await client.answer())?.status, 201);
    }
    await client.closed();
  });
});
