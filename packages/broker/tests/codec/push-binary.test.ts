import assert from 'node:assert/strict';
import { isUtf8 } from 'node:buffer';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import type { BinaryTools } from '../../src/codec/binary-reader.ts';
import { startKernel } from '../../src/codec/kernel.ts';
import { unpackWholeZstd } from '../../src/codec/mod.ts';
import { isBinaryPush, scanBinaryPush, unpackedPushBytes } from '../../src/codec/push-binary.ts';
import { scanPushBody } from '../../src/codec/push-items.ts';
import { type PushItems, pushSlice } from '../../src/core/decisions/commands.ts';
import { sized } from '../sized.ts';
import { type BinaryGroup, binaryPush, flag } from './binary-bodies.ts';

startKernel();

const tools: BinaryTools = { isUtf8, unpack: unpackWholeZstd };

/** The texts of each item that a push stores. */
function read(items: PushItems): (string | null)[][] {
  const field = (index: number, start: number, end: number) => {
    const row = index * pushSlice.stride;
    if (items.slices[row + start] < 0) return null;
    return Buffer.from(items.bytes).toString('utf8', items.slices[row + start], items.slices[row + end]);
  };
  return Array.from({ length: items.count }, (_, i) => [
    field(i, pushSlice.queueStart, pushSlice.queueEnd),
    field(i, pushSlice.partitionStart, pushSlice.partitionEnd),
    field(i, pushSlice.idStart, pushSlice.idEnd),
    field(i, pushSlice.payloadStart, pushSlice.payloadEnd),
  ]);
}

const name = fc.string({ unit: 'grapheme', minLength: 1, maxLength: 20 });
const groups = fc.array(
  fc.record({
    queue: name,
    partition: fc.oneof(name, fc.constant('')),
    items: fc.array(fc.record({ id: fc.oneof(name, fc.constant('')), payload: fc.jsonValue() }), { maxLength: 5 }),
  }),
  { maxLength: 5 },
);
/** Flags of all forms in which items have ids. */
const forms = fc.constantFrom(flag.ids, flag.ids | flag.packed, flag.framed, flag.framed | flag.counts);

describe('a binary push', () => {
  it('means the same as the JSON push of its items, in each of its forms', async () => {
    await fc.assert(
      fc.property(groups, forms, (some, form) => {
        const items = some.flatMap(({ queue, partition, items: own }) =>
          own.map(({ id, payload }) => ({ queue, partition, transactionId: id, payload })),
        );
        const json = scanPushBody(Buffer.from(JSON.stringify({ items })));
        const body = binaryPush(some, form);
        assert.equal(isBinaryPush(body), true);
        const binary = scanBinaryPush(body, tools);
        assert.ok(json.ok && binary.ok);
        assert.deepEqual(read(binary.items), read(json.items));
      }),
    );
  });

  it('that is cut off or changed is refused or means something; nothing else happens', async () => {
    await fc.assert(
      fc.property(
        groups,
        forms,
        fc.array(fc.tuple(fc.nat(), fc.nat(255)), { maxLength: 3 }),
        fc.nat(),
        (some, form, changes, cut) => {
          const body = binaryPush(some, form);
          for (const [at, byte] of changes) body[4 + (at % (body.length - 4))] = byte;
          const rest = body.subarray(0, Math.max(9, body.length - (cut % 4)));
          // The broker refuses larger ones before it reads them.
          if (unpackedPushBytes(rest) > 1_000_000) return;
          const scanned = scanBinaryPush(rest, tools);
          if (!scanned.ok) assert.match(scanned.message, /^bad push body: /);
        },
      ),
      { numRuns: sized(500, 2000) },
    );
  });

  it('is refused when its form, its texts or its payloads are not what is read here', () => {
    const one = (payload: unknown, queue = 'q'): BinaryGroup[] => [
      { queue, partition: 'p', items: [{ id: '', payload }] },
    ];
    const plain = binaryPush(one(1));
    const framed = binaryPush(one(1), flag.framed);
    const changed = (body: Buffer, at: number, byte: number) => {
      const copy = Buffer.from(body);
      copy[at < 0 ? body.length + at : at] = byte;
      return copy;
    };
    const refusals: [Buffer, RegExp][] = [
      [changed(plain, 4, 16), /unknown flags 16/],
      [changed(plain, 4, 9), /unknown flags 9/],
      [changed(framed, 4, 5), /not one zstd frame of that length/],
      [binaryPush(one(1, '')), /empty "queue"/],
      [Buffer.concat([plain, Buffer.of(0)]), /after the last group/],
      [plain.subarray(0, -1), /ends inside/],
      [changed(plain, -1, 0x78), /not JSON/],
      [changed(binaryPush(one('a')), -2, 0xff), /not UTF-8/],
      [changed(framed, -1, 0x78), /not JSON/],
      [changed(framed, framed.length - 20, 2), /unknown flags/],
      [framed.subarray(0, -1), /ends inside/],
      [Buffer.concat([framed, Buffer.of(0)]), /after the last group/],
    ];
    for (const [body, why] of refusals) {
      const scanned = scanBinaryPush(body, tools);
      assert.ok(!scanned.ok, String(why));
      assert.match(scanned.message, why);
    }
  });
});
