/** Tenants get the shard that has the fewest. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { Tenants } from '../../../src/core/state/tenants.ts';

it('new tenants go where the fewest are: to new shards first, and to the first one last', () => {
  const tenants = new Tenants();
  const begin = (shards: number): number => {
    const number = tenants.nextNumber;
    const shard = tenants.nextShard(shards);
    const record = { number, name: `t${number}`, createdAtUs: 1, exceptions: {}, isClosing: false };
    tenants.set(shard === 0 ? record : { ...record, shard });
    assert.deepEqual(tenants.of(number).record(), shard === 0 ? record : { ...record, shard });
    return shard;
  };
  const beginSome = (count: number, shards: number): number[] => Array.from({ length: count }, () => begin(shards));
  assert.deepEqual(beginSome(2, 1), [0, 0]);
  // The default tenant is in the first shard, too.
  assert.deepEqual(beginSome(7, 3), [2, 1, 2, 1, 2, 1, 2]);
  tenants.set({ ...tenants.of(4).record(), isClosing: true });
  tenants.delete(4);
  assert.deepEqual(
    [0, 1, 2].map((shard) => tenants.countIn(shard)),
    [3, 2, 4],
  );
  assert.equal(begin(3), 1);
});

it('a shard below the first one for data gets no tenant, unless it is the only one', () => {
  const tenants = new Tenants();
  for (const shard of [1, 1, 2, 2, 2]) {
    const number = tenants.nextNumber;
    tenants.set({ number, name: `t${number}`, createdAtUs: 1, exceptions: {}, isClosing: false, shard });
  }
  assert.deepEqual([tenants.nextShard(3), tenants.nextShard(3, 1), tenants.nextShard(1, 1)], [0, 1, 0]);
});
