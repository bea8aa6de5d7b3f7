/**
 * Readers of the feed against an exact model, over HTTP, with power cuts during writes and reads. Each reader goes back to an
 * earlier cursor now and then. The segments are small, so the messages move into packs while they are read.
 */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { firstSeeds } from '../fixed-seeds.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { HttpMachine } from '../links/http-machine.ts';

interface Stored {
  readonly queue: string;
  readonly partition: string;
  readonly offset: number;
  readonly id: string;
  readonly n: number;
  readonly position: number;
  readonly shard: number;
  isErased: boolean;
}

const selections: { body: Json.FeedBody; has: (message: Stored) => boolean }[] = [
  { body: {}, has: () => true },
  { body: { queues: ['small'] }, has: ({ queue }) => queue === 'small' },
  { body: { queues: ['l*'], partitions: ['p1', 'p2'] }, has: (m) => m.queue === 'large' && /p[12]$/.test(m.partition) },
  { body: { where: 'data.n < 3' }, has: ({ n }) => n < 3 },
];

async function runWorld(seed: number, shards: number, happened: Set<string>): Promise<void> {
  const random = new SimulatedRandom(seed, shards);
  const pick = <Item>(items: readonly Item[]): Item => items[random.integer(items.length)];
  const machine = new HttpMachine(shards);
  machine.eraseWithinUs = 40_000_000;
  await machine.start();
  await machine.configure('large');
  await machine.configure('small');
  await machine.configure('brief', { retentionEnabled: true, retentionSeconds: 20 });
  await machine.pop('large', { consumerGroup: 'few', where: 'data.n < 5' });
  const stored: Stored[] = [];

  /** Sometimes a first attempt is interrupted, with or without its effect. */
  async function post<Body>(path: string, body: object): Promise<Body> {
    if (random.chance(0.04)) {
      void machine.begin('POST', path, body);
      await machine.scheduler.advance(pick([0.005, 0.02, 1]));
      machine.cutPower();
      await machine.start();
    }
    return machine.call('POST', path, body);
  }

  async function write(): Promise<void> {
    const items = Array.from({ length: pick([1, 2, 12]) }, (_, i) => ({
      queue: pick(['large', 'large', 'large', 'small', 'brief']),
      partition: `p${random.integer(6)}`,
      transactionId: `m${stored.length + i}`,
      payload: { n: random.integer(10), text: 'x'.repeat(pick([10, 300, 3000])) },
    }));
    for (const { index, offset, position, shard = 0 } of await post<Json.PushResult[]>('push', { items })) {
      const { queue, partition, transactionId: id, payload } = items[index];
      stored.push({ queue, partition, offset, id, n: payload.n, position, shard, isErased: false });
    }
  }

  async function truncate(): Promise<void> {
    const last = pick(stored);
    if (last === undefined || last.queue === 'brief') return;
    await post(`resources/queues/${last.queue}/partitions/${last.partition}/truncate`, {
      before: last.offset,
      force: true,
    });
    for (const each of stored)
      each.isErased ||= each.queue === last.queue && each.partition === last.partition && each.offset < last.offset;
  }

  /** Each place is a cursor, with the messages that its reader had got or had been told that it lost. */
  const readers = selections.map((selection) => ({
    ...selection,
    places: [] as { from: string; seen: Set<Stored> }[],
  }));
  for (const reader of readers) {
    const { cursor } = await post<Json.FeedResponse>('feed', { ...reader.body, from: 'earliest' });
    reader.places.push({ from: cursor, seen: new Set() });
  }

  async function read({ body, has, places }: (typeof readers)[number], place = places.at(-1)): Promise<boolean> {
    const limits = { maxRecords: pick([1, 5, 1000]), maxBytes: pick([1, 4000, 1e6]) };
    const page = await post<Json.FeedResponse<{ n: number }>>('feed', { ...body, ...limits, from: place.from });
    const seen = new Set(place.seen);
    const reached = new Map<number, number>();
    for (const { transactionId, queue, partition, offset, payload, position, shard = 0 } of page.entries) {
      const message = stored[Number(transactionId.slice(1))];
      const found = { queue, partition, offset, id: transactionId, n: payload.n, position, shard, isErased: false };
      assert.deepEqual(found, message);
      assert.ok(has(message) && !seen.has(message), `${transactionId} is selected, and comes once`);
      assert.ok(position >= (reached.get(shard) ?? 0), 'positions rise');
      reached.set(shard, position);
      seen.add(message);
    }
    if (page.missed) happened.add('missed');
    assert.deepEqual(page.missed ?? ['brief'], ['brief']);
    for (const message of stored.filter((each) => has(each) && !each.isErased && !seen.has(each))) {
      if (message.queue === 'brief' && page.missed && (await isExpired(message))) seen.add(message);
      else
        assert.ok(
          !page.caughtUp && message.position > (reached.get(message.shard) ?? 0),
          `${message.id} of ${message.queue} was skipped`,
        );
    }
    places.push({ from: page.cursor, seen });
    return page.caughtUp;
  }

  async function isExpired({ queue, partition, offset, id }: Stored): Promise<boolean> {
    const request = { entries: [{ queue, partition, offset, maxBytes: 1 }] };
    const { entries } = await machine.call<{ entries: Json.FetchedEntry[] }>('POST', 'fetch', request);
    return entries[0].records[0]?.transactionId !== id;
  }

  for (let step = 0; step < 300; step++) {
    const [roll, reader] = [random.integer(100), pick(readers)];
    if (roll < 40) await write();
    else if (roll < 80) await read(reader);
    else if (roll < 88) await read(reader, pick(reader.places));
    else if (roll < 91) await truncate();
    else await machine.pass(pick([0.3, 3, 60]));
  }
  for (const reader of readers) {
    await read(reader, reader.places[0]);
    for (let pages = 0; !(await read(reader)); pages++) assert.ok(pages < stored.length, 'a reader catches up');
  }
  if (machine.disks.some((disk) => disk.paths().some((path) => path.endsWith('.pack')))) happened.add('packing');
  machine.cutPower();
}

for (const shards of [1, 3]) {
  it(`a reader gets each message once and in order from any cursor, or is told of its loss, on ${shards} shards`, async () => {
    const happened = new Set<string>();
    for (const seed of firstSeeds(shards === 1 ? 2 : 1, 30))
      await runWorld(seed, shards, happened).catch((error) => assert.fail(`seed ${seed}: ${error.stack}`));
    assert.deepEqual([...happened].sort(), ['missed', 'packing']);
  });
}
