/** Pushes and acks that are taken apart for several shards: nothing is lost, mixed up or changed. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { scanPushBody } from '../../src/codec/push-items.ts';
import { type AckItems, type PushItems, pushSlice } from '../../src/core/decisions/commands.ts';
import type { PushOutcome } from '../../src/core/decisions/outcomes.ts';
import { ackPortions, copyPushOutcome, joinPushOutcomes, pushPortions } from '../../src/routing/parts.ts';

const decoder = new TextDecoder();
const fields = ['queueStart', 'partitionStart', 'idStart', 'payloadStart', 'headersStart'] as const;

/** The texts of an item; a missing id is null. */
function textsOf({ bytes, slices }: PushItems, item: number): (string | null)[] {
  return fields.map((field) => {
    const at = item * pushSlice.stride + pushSlice[field];
    const [start = 0, end = 0] = slices.subarray(at, at + 2);
    return start < 0 ? null : decoder.decode(bytes.subarray(start, end));
  });
}

const message = fc.record(
  {
    queue: fc.constantFrom('orders', 'invoices'),
    partition: fc.constantFrom('a', 'customer-42', 'ü'),
    transactionId: fc.string({ minLength: 1, maxLength: 9, unit: 'grapheme' }),
    payload: fc.oneof(fc.string({ maxLength: 2000 }), fc.integer()),
    headers: fc.constant({ trace: 'x' }),
    delayMs: fc.integer({ min: 0, max: 9 }),
  },
  { requiredKeys: ['queue', 'payload'] },
);
const shard = fc.integer({ min: 0, max: 3 });

describe('the portions of a push', () => {
  it('have each item once, as it was sent', async () => {
    await fc.assert(
      fc.property(fc.array(fc.tuple(message, shard), { minLength: 1, maxLength: 150 }), (sent) => {
        const body = new TextEncoder().encode(JSON.stringify({ items: sent.map(([item]) => item) }));
        const scanned = scanPushBody(body);
        assert.ok(scanned.ok);
        const { items } = scanned;
        const portions = pushPortions(
          items,
          Uint8Array.from(sent, ([, at]) => at),
        );
        const places = portions.flatMap((portion) => [...portion.places]).sort((a, b) => a - b);
        assert.deepEqual(
          places,
          sent.map((_, i) => i),
        );
        for (const portion of portions) {
          for (const [i, place] of portion.places.entries()) {
            assert.equal(sent[place]?.[1], portion.shard);
            assert.deepEqual(textsOf(portion.items, i), textsOf(items, place));
            assert.equal(portion.items.due?.[i] ?? Number.NaN, items.due?.[place] ?? Number.NaN);
          }
        }
      }),
    );
  });

  it('have outcomes that are put together in the order of the items', async () => {
    const outcomeOf = (numbers: readonly number[]): PushOutcome => ({
      ok: true,
      count: numbers.length,
      statuses: Uint8Array.from(numbers, (n) => n % 2),
      offsets: Float64Array.from(numbers),
      pids: Float64Array.from(numbers, (n) => n + 2 ** 40),
      stamps: Float64Array.from(numbers, (n) => n + 2 ** 50),
      indexes: Uint32Array.from(numbers, (n) => n + 7),
      messageIds: null,
      dues: null,
    });
    await fc.assert(
      fc.property(fc.array(shard, { minLength: 1, maxLength: 50 }), (shards) => {
        const all = shards.map((_, i) => i);
        const parts = [0, 1, 2, 3].map((each) => {
          const places = all.filter((i) => shards[i] === each);
          return { places, outcome: copyPushOutcome(outcomeOf(places)) };
        });
        assert.deepEqual(joinPushOutcomes(all.length, parts), outcomeOf(all));
      }),
    );
  });
});

it('the portions of acks have each ack once', () => {
  const ids = ['a', 'bcd', '', 'ef'];
  const items: AckItems = {
    count: 4,
    bytes: new TextEncoder().encode(ids.join('')),
    ends: Int32Array.of(0, 1, 4, 4, 6),
    hashes: new Uint32Array(8),
    pids: Float64Array.of(1, 2, 3, 4),
    leaseStamps: Float64Array.of(5, 6, 7, 8),
    statuses: Uint8Array.of(0, 1, 2, 3),
    errors: [null, 'b', null, 'd'],
    offsets: Float64Array.of(10, 11, 12, 13),
  };
  const found = ackPortions(items, Uint8Array.of(1, 2, 1, 2)).map(({ shard: at, places, items: part }) => ({
    at,
    places,
    ids: places.map((_, i) => decoder.decode(part.bytes.subarray(part.ends[i], part.ends[i + 1]))),
    pids: [...part.pids],
    leases: [...part.leaseStamps],
    statuses: [...part.statuses],
    errors: part.errors,
    offsets: [...(part.offsets ?? [])],
  }));
  assert.deepEqual(found, [
    {
      at: 1,
      places: [0, 2],
      ids: ['a', ''],
      pids: [1, 3],
      leases: [5, 7],
      statuses: [0, 2],
      errors: [null, null],
      offsets: [10, 12],
    },
    {
      at: 2,
      places: [1, 3],
      ids: ['bcd', 'ef'],
      pids: [2, 4],
      leases: [6, 8],
      statuses: [1, 3],
      errors: ['b', 'd'],
      offsets: [11, 13],
    },
  ]);
});
