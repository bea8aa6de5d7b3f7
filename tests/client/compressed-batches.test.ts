/** Large batches travel as zstd frames between the client and a broker that has several shards, and hold what JSON holds. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { after, before, test } from 'node:test';
import { zstdCompressSync } from 'node:zlib';
import { LaneClient } from '@lanemq/client';
import type { Delivery } from '@lanemq/protocol';
import { BrokerProcess } from '../support/broker-process.ts';

const u16 = (value: number) => Buffer.of(value, value >>> 8);
const u32 = (value: number) => Buffer.concat([u16(value), u16(value >>> 16)]);
const zstdMagic = u32(0xfd2fb528);
let broker: BrokerProcess;
let client: LaneClient;
let lastRequest = Buffer.alloc(0);
let lastResponse = Buffer.alloc(0);

const send = globalThis.fetch;
globalThis.fetch = async (url, init) => {
  const response = await send(url, init);
  lastRequest = Buffer.from(init?.body ?? '');
  lastResponse = Buffer.from(await response.clone().arrayBuffer());
  return response;
};

before(async () => {
  broker = await BrokerProcess.start({ args: ['--shards', '2'] });
  client = new LaneClient({ url: broker.url, handleSignals: false });
  // The first response tells the client what kind of broker this is.
  await client.queue('first').push(1);
});

after(async () => {
  await client.close();
  await broker.dispose();
});

const orders = (count: number) =>
  Array.from({ length: count }, (_, i) => ({
    value: { order: i, note: `ä "${i}" 💧 ${'paid and shipped '.repeat(12)}` },
    ...(i % 2 === 0 && { transactionId: `order "${i}" ä` }),
  }));

/** Pops everything with the client, in batches of this size, and compares it with the JSON of another group. */
async function popBothWays(queue: string, batch: number) {
  const group = client.queue(queue).group(`by-${batch}`).subscriptionMode('all').batch(batch).wait(false);
  const popped = [];
  let frames = 0;
  for (let messages = await group.pop(); messages.length > 0; messages = await group.pop()) {
    if (lastResponse.includes(zstdMagic)) frames++;
    popped.push(...messages.map((message) => JSON.parse(JSON.stringify(message))));
    await client.ack(messages);
  }
  const query = `consumerGroup=json-${batch}&subscriptionMode=all&batch=1000`;
  const { messages } = (await (await send(`${broker.url}/api/v1/pop/queue/${queue}?${query}`)).json()) as Delivery;
  const withoutLease = (message: object) => ({ headers: null, ...message, leaseId: '', consumerGroup: '', queue });
  assert.deepEqual(popped.map(withoutLease), messages.map(withoutLease));
  return { messages, frames };
}

test('a large batch is sent and received as a frame, and a part of it as single records', async () => {
  const pushed = orders(100);
  const results = await client.queue('orders').partition('Bäckerei').pushMany(pushed);
  assert.ok(lastRequest.includes(zstdMagic));
  const whole = await popBothWays('orders', 1000);
  assert.equal(whole.frames, 1);
  assert.deepEqual(
    whole.messages.map(({ id, transactionId, offset, data }) => [id, transactionId, offset, data]),
    results.map((result, i) => [result.message_id, result.transaction_id, result.offset, pushed[i].value]),
  );
  assert.equal((await popBothWays('orders', 30)).frames, 0);
  const again = await client.queue('orders').partition('Bäckerei').pushMany(pushed);
  assert.deepEqual(
    again.map(({ status }) => status),
    pushed.map(({ transactionId }) => (transactionId === undefined ? 'queued' : 'duplicate')),
  );
});

test('small and incompressible batches are sent as they are', async () => {
  await client.queue('small').pushMany(orders(10));
  assert.ok(!lastRequest.includes(zstdMagic));
  await client.queue('random').pushMany(orders(100).map(() => ({ value: randomBytes(2000).toString('base64') })));
  assert.ok(!lastRequest.includes(zstdMagic));
});

test("a frame from Queen MQ's clients arrives with its message IDs and headers", async () => {
  const text = (value: string) => Buffer.concat([u16(Buffer.byteLength(value)), Buffer.from(value)]);
  const items = orders(40).map(({ value }, i) => {
    const id = Buffer.from(`0190a0a0a0a07000800000000000${i.toString(16).padStart(4, '0')}`, 'hex');
    const pairs =
      i % 3 === 0 ? [u16(0)] : [u16(2), Buffer.from('\x04team'), text('ä'), Buffer.from('\x01n'), text(`${i}`)];
    const headers = i === 1 ? [] : [u16(Buffer.concat(pairs).length), ...pairs];
    const parts = [Buffer.of(i === 1 ? 0 : 8), id, text(i === 2 ? '' : `t${i}`), ...headers];
    const item = Buffer.concat([...parts, Buffer.from(JSON.stringify(value))]);
    return Buffer.concat([u32(item.length), item]);
  });
  const frame = zstdCompressSync(Buffer.concat(items));
  const head = [Buffer.from('QPB1\x08'), u32(1), text('theirs'), text('p'), u32(items.length), u32(frame.length)];
  const response = await send(`${broker.url}/api/v1/push`, { method: 'POST', body: Buffer.concat([...head, frame]) });
  assert.equal(response.status, 201);
  const { messages, frames } = await popBothWays('theirs', 1000);
  assert.equal(frames, 1);
  assert.deepEqual(
    [messages[4].id, messages[4].headers],
    ['0190a0a0-a0a0-7000-8000-000000000004', { team: 'ä', n: '4' }],
  );
});
