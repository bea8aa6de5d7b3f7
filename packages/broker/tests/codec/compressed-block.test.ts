/** The same pushes are stored as compressed blocks in one broker and as plain blocks in another. Clients must see no difference. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { binaryForms, limits } from '@lanemq/protocol';
import { SimulatedRandom } from '../simulation/host/simulated-random.ts';
import { sized } from '../sized.ts';
import { type BinaryItem, binaryTransaction, framedPush } from './binary-bodies.ts';
import { BlockMachine, type BlockSettings } from './block-machine.ts';
import { zstdFramesIn } from './stored-frames.ts';

const uuid = (n: number): string => `018bcfe5680070008000${n.toString(16).padStart(12, '0')}`;
const dashed = (digits: string): string => digits.replace(/(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');
const secret = (n: number): string => `secret-${n}-`;

type Shape = (n: number) => Omit<BinaryItem, 'payload'>;

const sameIds: Shape = (n) => ({ id: dashed(uuid(n)), messageId: uuid(n) });
const twoIds: Shape = (n) => ({ id: `order-${n}-é`, messageId: uuid(n) });
const noMessageId: Shape = (n) => ({ id: `order-${n}` });
const noTransactionId: Shape = (n) => ({ id: '', messageId: uuid(n) });
const noIds: Shape = () => ({ id: '' });
const oneHeader: Shape = (n) => ({ ...twoIds(n), headers: { kind: `${secret(n)}kind` } });
const mixed: Shape = (n) => [sameIds, twoIds, noMessageId, noTransactionId, noIds, oneHeader][n % 6](n);
/** Only the soak tries each shape by itself. */
const shapes = Object.entries({ mixed, sameIds, twoIds, noMessageId, noTransactionId, noIds }).slice(0, sized(1, 6));

const batchItems = 20;

/** The messages `from` to `from + count − 1`. Twenty of them are enough for a compressed block. */
function batch(shape: Shape, from = 0, count = batchItems): BinaryItem[] {
  return Array.from({ length: count }, (_, i) => {
    const n = from + i;
    return { ...shape(n), payload: { n, odd: n % 2, secret: secret(n), text: 'lorem ipsum '.repeat(17) } };
  });
}

/** Hides counts of stored bytes, and the microseconds of IDs, times and positions, which depend on how often a broker has read its clock. */
function masked(value: unknown): unknown {
  const text = JSON.stringify(value, (name, member) => (/bytes/i.test(name) ? undefined : member));
  return JSON.parse(
    text
      .replaceAll(/-7[\da-f]{3}-/g, '-7000-')
      .replaceAll(/\d{3}Z/g, '000Z')
      .replaceAll(/(?<="position":\d{13})\d{3}/g, '000'),
  );
}

async function assertEqualForms(scenario: (broker: BlockMachine) => Promise<void>, settings: BlockSettings = {}) {
  const [compressed, plain] = [new BlockMachine(true, settings), new BlockMachine(false, settings)];
  const play = async (broker: BlockMachine): Promise<void> => {
    await scenario(await broker.start());
    assert.deepEqual(broker.errors, []);
    assert.equal(broker.storedFrames().length > 0, broker.isCompressed, 'only one broker stores compressed blocks');
    await broker.stop();
  };
  await play(plain);
  try {
    await play(compressed);
  } finally {
    // The first difference says more than a failure that follows from it.
    for (const [step, noted] of compressed.transcript.entries())
      assert.deepEqual(masked(noted), masked(plain.transcript[step]));
  }
}

const partition = 'resources/queues/q/partitions/p';

function fetchFrom(broker: BlockMachine, offset: number, more: object = {}, queue = 'q') {
  return broker.call('POST fetch', { entries: [{ queue, partition: 'p', offset, ...more }] });
}

/** Every route that reads stored messages without consuming them. */
async function readAll(broker: BlockMachine, pushed: readonly { message_id: string; transaction_id: string }[]) {
  await fetchFrom(broker, 0);
  await fetchFrom(broker, 7, { maxBytes: 1000 });
  await broker.call('POST fetch/offsets', { entries: [{ queue: 'q', partition: 'p', timestamp: 0 }] });
  await broker.call(`GET ${partition}/peek?offset=15&limit=10`);
  await broker.call('GET messages?queue=q&limit=30');
  await broker.call('GET messages?queue=q&where=data.odd%3D1&limit=15');
  await broker.call('GET resources/queues/q/jobs/counts');
  await broker.call('GET resources/queues/q/jobs?limit=30');
  await broker.call('GET resources/queues/q/depth');
  await broker.call('GET why?queue=q&partition=p');
  const ids = pushed.slice(6, 12).flatMap((each) => [each.message_id, each.transaction_id]);
  await broker.call('POST messages/status', { entries: ids.map((id) => ({ queue: 'q', partition: 'p', id })) });
  for (const id of new Set(ids.map(encodeURIComponent))) {
    await broker.note(`GET messages/1/${id}`);
    await broker.note(`GET find?text=${id}`);
    await broker.note(`GET messages?queue=q&transactionId=${id}`);
  }
}

/** Fills further segments, and lets their data expire so that what stays is packed. */
async function pack(broker: BlockMachine): Promise<void> {
  for (let round = 0; round < 3; round++)
    await broker.call('POST push', { items: [{ queue: 'filler', payload: 'x'.repeat(20_000) }] });
  await broker.send('DELETE resources/queues/filler');
  await broker.pass(20);
  const isPacked = broker.disk.paths().some((path) => path.endsWith('.pack')) || broker.bucket.packs().length > 0;
  assert.ok(isPacked, 'a pack was written');
}

for (const [name, shape] of shapes) {
  describe(`compressed and plain blocks, ${name}`, () => {
    it('are popped and acked alike', () =>
      assertEqualForms(async (broker) => {
        await broker.configure('q', { retryLimit: 1, leaseTime: 5 });
        for (const from of [0, 20, 40]) await broker.push(batch(shape, from));
        for (const size of [20, 33]) {
          const query = `subscriptionMode=all&batch=${size}&consumerGroup=binary-${size}`;
          await broker.call(`GET pop/queue/q?${query}`, undefined, binaryForms.popped);
          // Another test covers whole frames with headers.
          for (const form of shape === mixed ? ['false'] : ['false', 'true']) {
            const pop = () => broker.pop(`consumerGroup=${form}-${size}&batch=${size}&frames=${form}`);
            for (let got = await pop(); got.length > 0; got = await pop()) await broker.ack(got);
          }
        }
        const pop = () => broker.pop('consumerGroup=g&batch=12');
        await broker.ack((await pop()).reverse());
        const second = await pop();
        await broker.ack(second.slice(3, 5));
        await broker.ack(second.slice(5, 6), 'failed');
        await broker.ack(second);
        await broker.pass(6);
        const third = await pop();
        await broker.ack(third.map((each) => ({ ...each, transactionId: each.id })));
        await broker.ack(third);
        await broker.ack(await pop(), 'dlq');
        const { messages } = await broker.call<{ messages: { id: string }[] }>('GET dlq?queue=q');
        await broker.call(`POST dlq/${messages[0].id}/replay`, { queue: 'other' });
        await broker.call('POST dlq/redrive', { queue: 'q' });
        await broker.pass(3);
        await broker.ack(await pop());
        await broker.pop('consumerGroup=g&batch=12', 'other');
        await broker.pop('consumerGroup=newest&conflation=true');
        await broker.call('POST consumer-groups/g/queues/q/partitions/p/seek', { offset: 5 });
        await pop();
      }));

    for (const isTiered of shape === mixed ? [false, true] : [false]) {
      it(`are read and deduplicated alike, after a restart and from ${isTiered ? 'a bucket' : 'a pack'}`, () =>
        assertEqualForms(
          async (broker) => {
            await broker.configure('q', { dedupWindowSeconds: 3600 });
            const pushed = await broker.push(batch(shape));
            const check = async (from: number): Promise<void> => {
              await readAll(broker, pushed);
              await broker.push(batch(shape));
              await broker.push([...batch(shape, 10, 10), ...batch(shape, from)]);
              await broker.push(batch(shape).map((item, i) => ({ ...item, id: `again-${from + i}` })));
            };
            await check(100);
            await broker.restart();
            await pack(broker);
            await check(200);
            await broker.restart();
            await broker.push(batch(shape));
            await broker.ack(await broker.pop('consumerGroup=g&batch=15'));
            if (isTiered) assert.ok(broker.bucket.packs().length > 0);
          },
          { isTiered, ...(shape === mixed && { producer: 'billing-service' }) },
        ));
    }

    it('are filtered, linked and backfilled alike', () => assertEqualForms(linkAll(shape)));

    it('are cancelled, truncated and erased alike', () =>
      assertEqualForms(async (broker) => {
        await broker.configure('q', { dedupWindowSeconds: 3600 });
        await broker.configure('reader', { from: 'q' });
        const pushed = await broker.push(batch(shape));
        await broker.push(batch(shape, 20));
        await broker.call(`DELETE ${partition}/messages/${encodeURIComponent(pushed[9].transaction_id)}`);
        await broker.pop('consumerGroup=cancelled&batch=19&frames=true');
        for (const before of [7, 25]) {
          await broker.call(`POST ${partition}/truncate`, { before, force: true });
          await broker.pop(`consumerGroup=cut-${before}&batch=10&frames=true`);
          await pack(broker);
          for (let n = 0; n < 40; n++) assert.equal(broker.stores(secret(n)), n >= before, secret(n));
          await broker.restart();
          await fetchFrom(broker, before);
          await broker.pop(`consumerGroup=erased-${before}&batch=100`);
          await broker.pop(`consumerGroup=erased-${before}&batch=100`, 'reader');
          await broker.call('GET messages?queue=q');
        }
        await broker.push(batch(shape, 15));
      }));
  });
}

function linkAll(shape: Shape) {
  return async (broker: BlockMachine): Promise<void> => {
    await broker.configure('q');
    await broker.configure('live', { from: 'q', where: 'data.odd = 1' });
    await broker.push(batch(shape));
    await broker.pop('consumerGroup=g&batch=100', 'live');
    const [first] = await broker.pop('consumerGroup=g');
    const from = { partitionId: first.partitionId, offset: first.offset, transactionId: first.transactionId };
    await broker.call('POST transaction', { operations: [{ type: 'link', queue: 'linked', partition: 'p', from }] });
    await broker.ack(await broker.pop('consumerGroup=g', 'linked'));
    await broker.ack(await broker.pop('consumerGroup=filtered&batch=100&where=data.odd%3D0'));
    await pack(broker);
    await broker.configure('late', { from: 'q', start: 'all' });
    await broker.pass(3);
    await fetchFrom(broker, 0, {}, 'late');
    await broker.ack(await broker.pop('consumerGroup=g&batch=100', 'late'));
  };
}

describe('compressed and plain blocks', () => {
  it('are linked alike when a token names the producer', () =>
    assertEqualForms(linkAll(twoIds), { producer: 'billing-service' }));

  it('are linked alike when messages have several headers', () =>
    assertEqualForms(linkAll((n) => ({ ...twoIds(n), headers: { a: '1', b: '2', c: '3', d: '4' } }))));

  it('are backfilled alike when a token names the producer', () =>
    assertEqualForms(
      async (broker) => {
        await broker.push(batch(twoIds));
        await broker.configure('late', { from: 'q', start: 'all' });
        await broker.pass(3);
        await broker.pop('consumerGroup=g&batch=2', 'late');
      },
      { producer: 'billing-service' },
    ));

  it('are popped alike as whole frames and in part', () =>
    assertEqualForms(async (broker) => {
      for (const from of [0, 20, 40]) await broker.push(batch(from === 0 ? twoIds : sameIds, from));
      await broker.push(batch(noIds, 60));
      for (const size of [30, 50]) await broker.ack(await broker.pop(`batch=${size}&frames=true`));
      const { bytes } = await broker.send('GET pop/queue/q?consumerGroup=g&subscriptionMode=all&batch=80&frames=true');
      assert.equal(zstdFramesIn(bytes).length, broker.isCompressed ? 3 : 0);
    }));

  it('are popped alike as frames when a token names the producer', () =>
    assertEqualForms(
      async (broker) => {
        await broker.push(batch(sameIds));
        await broker.ack(await broker.pop('batch=20&frames=true'));
      },
      { producer: 'billing-service' },
    ));

  it('are stored alike by a transaction, and by a push to several partitions', () =>
    assertEqualForms(async (broker) => {
      const group = (name: string, from: number, count?: number) => {
        return { queue: 'q', partition: name, items: batch(mixed, from, count) };
      };
      await broker.pushGroups([group('p', 0), group('small', 20, 2), group('', 40), group('b', 60), group('b', 80)]);
      const got = await broker.pop('consumerGroup=g&batch=200&partitions=10');
      const operations = got.map(({ transactionId, partitionId, leaseId }) => {
        return { type: 'ack', transactionId, partitionId, leaseId, consumerGroup: 'g' };
      });
      const transact = (head: object | null) =>
        broker.call<{ success: boolean }>(
          'POST transaction',
          binaryTransaction(head, [group('p', 100), group('c', 120)], 0, broker.pack),
        );
      const result = await transact({ operations });
      assert.ok(result.success, JSON.stringify(result));
      await transact(null);
      assert.equal((await broker.pop('consumerGroup=g&batch=200&partitions=10')).length, 40);
    }));

  it('keep their IDs alike when retention has removed them', () =>
    assertEqualForms(async (broker) => {
      await broker.configure('q', { dedupWindowSeconds: 3600, retentionEnabled: true, retentionSeconds: 10 });
      await broker.push(batch(mixed));
      await broker.pass(30);
      await pack(broker);
      await broker.push(batch(mixed));
      await broker.restart();
      await broker.push(batch(mixed));
      await broker.push(batch(mixed, 20));
      await broker.pop('batch=100');
    }));

  it('are repaired alike', () =>
    assertEqualForms(async (broker) => {
      for (const from of [0, 20, 40]) await broker.push(batch(twoIds, from));
      await broker.call('POST push', { items: [{ queue: 'filler', payload: 'x'.repeat(20_000) }] });
      await broker.push(batch(twoIds, 60));
      const body = framedPush([{ queue: 'q', partition: 'p', items: batch(twoIds, 20) }], broker.pack);
      const part = broker.isCompressed ? zstdFramesIn(body)[0] : Buffer.from(secret(25));
      const { messages } = await broker.damageAndRepair(part);
      assert.equal(messages.length, 1);
      await fetchFrom(broker, 0);
      await broker.ack(await broker.pop('consumerGroup=g&batch=100'));
      await broker.push(batch(twoIds, 10));
    }));

  it('are encrypted alike', () =>
    assertEqualForms(
      async (broker) => {
        await broker.configure('sealed', { encryptionEnabled: true });
        await broker.push(batch(twoIds), 'p', 'sealed');
        assert.equal(broker.stores(secret(3)), false);
        await broker.pop('batch=20&frames=true', 'sealed');
        await broker.push(batch(twoIds, 100));
        await broker.configure('q', { encryptionEnabled: true });
        await broker.push(batch(twoIds, 120));
        assert.equal(broker.stores(secret(123)), false);
        await broker.pop('batch=40');
      },
      { hasKey: true },
    ));
});

for (const isCompressed of [false, true]) {
  describe(isCompressed ? 'a compressed block' : 'a plain block', () => {
    const start = (settings?: BlockSettings) => new BlockMachine(isCompressed, settings).start();

    it('is sent as JSON to a pop of frames when it has headers', async () => {
      const broker = await start();
      await broker.push(batch(oneHeader));
      const { bytes } = await broker.send('GET pop/queue/q?batch=20&frames=true');
      await broker.stop();
      assert.equal(bytes.toString('latin1', 0, 1), '{');
    });

    it('wakes a fetch whose minBytes its payloads reach', async () => {
      const broker = await start();
      await broker.push(batch(twoIds, 0, 1));
      const entries = [{ queue: 'q', partition: 'p', offset: 1 }];
      let isAnswered = false;
      void broker.begin('POST fetch', { entries, minBytes: 4000, maxWaitMs: 20_000 }).then(() => {
        isAnswered = true;
      });
      await broker.push(batch(twoIds, 1));
      await broker.pass(1);
      const wasAnswered = isAnswered;
      await broker.stop();
      assert.equal(wasAnswered, true);
    });

    it('leaves the right count of retained bytes when it is erased in part and then removed', async () => {
      const broker = await start();
      const random = new SimulatedRandom(1);
      const words = Array.from({ length: 2000 }, () => random.integer(2 ** 30).toString(36));
      const text = () => Array.from({ length: 40 }, () => words[random.integer(words.length)]).join(' ');
      await broker.push(batch(twoIds, 0, 300).map((item) => ({ ...item, payload: text() })));
      await broker.push(batch(twoIds, 300));
      const lastBytes = broker.blockBytes(300);
      await broker.call(`POST ${partition}/truncate`, { before: 1, force: true });
      await pack(broker);
      await broker.call(`POST ${partition}/truncate`, { before: 300, force: true });
      const { retainedBytes } = broker;
      await broker.stop();
      assert.equal(retainedBytes, lastBytes);
    });
  });
}

for (const [what, item] of Object.entries({
  payloads: { id: '', payload: ' '.repeat(16_000) },
  'escaped headers': { id: '', payload: 1, headers: { h: '\u0001'.repeat(2700) } },
})) {
  it(`a pop of highly compressible ${what} keeps to the limit on bytes`, async () => {
    const broker = await new BlockMachine(true).start();
    const body = framedPush([{ queue: 'q', partition: 'p', items: new Array(30).fill(item) }], broker.pack);
    for (let round = 0; round < 80; round++) await broker.send('POST push', body);
    const { bytes } = await broker.send('GET pop/queue/q?batch=10000', undefined, binaryForms.popped);
    await broker.stop();
    assert.ok(Math.abs(bytes.length / limits.popBytesMax - 1) < 0.05, `the response has ${bytes.length} bytes`);
  });
}
