import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Audit, hex } from '../../../src/cli/bench/audit.ts';

type Delivered = readonly [push: number, position: number, offset: number, count: number];

/** After two pushes of ten messages to one partition. Push 2 is from another process. */
function audited(...deliveries: Delivered[]): number[] {
  const audit = new Audit();
  const prefixes = [audit.newPrefix(), audit.newPrefix(), new Audit().newPrefix()];
  audit.pushed(prefixes[0], 'a', 0, 10);
  for (const [push, position, offset, count] of deliveries)
    audit.received([{ partitionId: '1', transactionId: prefixes[push] + hex(position, 3), offset, count }]);
  audit.pushed(prefixes[1], 'a', 10, 10);
  return [audit.misordered, audit.missing, audit.foreign];
}

it('passes split batches, redeliveries and messages of other processes', () => {
  assert.deepEqual(audited([0, 0, 0, 4], [0, 0, 0, 6], [0, 6, 6, 4], [1, 0, 10, 10], [2, 0, 20, 3]), [0, 0, 3]);
});

it('passes an expired lease whose messages come again in two pops', () => {
  assert.deepEqual(audited([0, 0, 0, 10], [0, 0, 0, 5], [0, 5, 5, 5], [1, 0, 10, 10]), [0, 0, 0]);
});

it('counts disorder within a pop', () => {
  const audit = new Audit();
  audit.received([0, 2, 1].map((offset) => ({ partitionId: '1', transactionId: '', offset, count: 1 })));
  assert.equal(audit.misordered, 1);
});

it('counts lost, late and swapped messages', () => {
  assert.deepEqual(audited([0, 0, 0, 9], [1, 0, 10, 10]), [0, 1, 0]);
  assert.equal(audited([1, 0, 10, 10], [0, 0, 0, 10])[0], 10);
  assert.deepEqual(audited([1, 0, 0, 10], [0, 0, 10, 10]), [20, 0, 0]);
});
