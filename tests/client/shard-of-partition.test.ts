/** Partitions of spread queues are found by the hash of their names: it must never change. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { shardOfPartition } from '@lanemq/protocol';

function placeOf(name: string, shards: number): number {
  const bytes = new TextEncoder().encode(name);
  return shardOfPartition(bytes, 0, bytes.length, shards);
}

describe('the shard of a partition', () => {
  it('is the same for ever', () => {
    const names = ['Default', 'customer-42', 'customer-43', 'ü', ''];
    assert.deepEqual(
      [2, 3, 4, 256].map((shards) => names.map((name) => placeOf(name, shards))),
      [
        [0, 0, 0, 0, 1],
        [0, 0, 0, 1, 2],
        [2, 0, 0, 2, 3],
        [66, 76, 32, 198, 11],
      ],
    );
  });

  it('is any of them, with a fair part of all names', () => {
    for (const shards of [2, 3, 4, 9]) {
      const counts = new Map<number, number>();
      const names = 20_000;
      for (let i = 0; i < names; i++) {
        const shard = placeOf(`customer-${i}`, shards);
        counts.set(shard, (counts.get(shard) ?? 0) + 1);
      }
      assert.equal(counts.size, shards);
      for (const count of counts.values()) assert.ok(Math.abs((count * shards) / names - 1) < 0.1, `${count}`);
    }
  });
});
