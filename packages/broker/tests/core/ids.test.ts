import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import * as fc from 'fast-check';
import { resemblesId } from '../../src/core/ids.ts';
import {
  type BrokerIdentity,
  firstNumber,
  idText,
  leaseStampOf,
  parseId,
  shardOf,
  shardsMax,
  writeIdBytes,
} from '../../src/core/mod.ts';

const broker = fc.record({
  saltHigh: fc.nat(0xfff),
  saltLow: fc.nat(0xffff_ffff),
  seedHigh: fc.nat(0xffff_ffff),
  seedLow: fc.nat(0xffff_ffff),
});
const shard = fc.nat(shardsMax - 1);
/** Number of a partition within its shard, or of a queue. */
const local = fc.oneof(fc.nat(100), fc.integer({ min: 0, max: 2 ** 36 - 1 }));
const stamp = fc.integer({ min: 1, max: 2 ** 53 - 1 });
const index = fc.nat(2 ** 20 - 1);

function parsed(identity: BrokerIdentity, id: string): { stampUs: number; number: number; index: number } {
  const parts = { stampUs: 0, number: 0, index: 0 };
  const bytes = new TextEncoder().encode(id);
  assert.ok(parseId(identity, bytes, 0, bytes.length, parts), id);
  return parts;
}

function leaseStamp(identity: BrokerIdentity, id: string): number {
  const bytes = new TextEncoder().encode(id);
  return leaseStampOf(identity, bytes, 0, bytes.length);
}

describe('ids', () => {
  it('are told apart from those of other numbers without being parsed', async () => {
    await fc.assert(
      fc.property(broker, shard, local, stamp, index, (numbers, owner, count, stampUs, at) => {
        const identity = { ...numbers, shard: owner };
        const pid = firstNumber(owner) + count;
        const bytes = new TextEncoder().encode(`x${idText(identity, stampUs, pid, at)}`);
        assert.equal(resemblesId(identity, pid, bytes, 1, bytes.length), true);
        assert.equal(resemblesId(identity, pid, bytes, 0, bytes.length), false);
        assert.equal(resemblesId(identity, pid + 0x1000, bytes, 1, bytes.length), false);
      }),
    );
  });

  it('say in any shard of the broker which one to ask, and for what', async () => {
    await fc.assert(
      fc.property(broker, shard, shard, local, stamp, index, (numbers, owner, reader, count, stampUs, at) => {
        const pid = firstNumber(owner) + count;
        const id = idText({ ...numbers, shard: owner }, stampUs, pid, at);
        assert.match(id, /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
        const parts = parsed({ ...numbers, shard: reader }, id);
        assert.deepEqual(parts, { stampUs, number: pid, index: at });
        assert.equal(shardOf(parts.number), owner);
        const bytes = new Uint8Array(16);
        writeIdBytes(bytes, 0, { ...numbers, shard: owner }, stampUs, pid, at);
        assert.equal(Buffer.from(bytes).toString('hex'), id.replaceAll('-', ''));
        // Ids of things that each shard counts separately take the shard's number from the identity.
        assert.equal(idText({ ...numbers, shard: owner }, stampUs, count, at), id);
      }),
    );
  });

  it('rise as text with the stamps of a partition, and with the places in one append', async () => {
    await fc.assert(
      fc.property(broker, shard, local, stamp, stamp, index, index, (numbers, owner, count, a, b, i, j) => {
        const identity = { ...numbers, shard: owner };
        const isBefore = a < b || (a === b && i < j);
        assert.equal(idText(identity, a, count, i) < idText(identity, b, count, j), isBefore);
      }),
    );
  });

  it('of leases are known in their shard alone', async () => {
    await fc.assert(
      fc.property(broker, shard, shard, stamp, (numbers, owner, reader, stampUs) => {
        const id = idText({ ...numbers, shard: owner }, stampUs, 0, 0);
        assert.equal(leaseStamp({ ...numbers, shard: reader }, id), owner === reader ? stampUs : -1);
      }),
    );
  });
});
