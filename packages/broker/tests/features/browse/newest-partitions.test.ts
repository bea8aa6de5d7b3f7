import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { NewestPartitions } from '../../../src/features/browse/newest-partitions.ts';
import { SimulatedRandom } from '../../simulation/host/simulated-random.ts';

describe('the newest partitions', () => {
  it('are those that sorting all of them finds, also when many have the same stamp', () => {
    for (let seed = 1; seed <= 300; seed++) {
      const random = new SimulatedRandom(seed);
      const [count, max, stamps] = [random.integer(200), 1 + random.integer(20), 1 + random.integer(100)];
      const all = Array.from({ length: count }, (_, i) => ({ pid: i + 1, newestUs: 1 + random.integer(stamps) }));
      const newest = new NewestPartitions(max);
      for (const { pid, newestUs } of all) newest.add(pid, newestUs);
      const expected = all.toSorted((a, b) => b.newestUs - a.newestUs || a.pid - b.pid).slice(0, max);
      assert.deepEqual(newest.sorted(), expected, `seed ${seed}`);
      assert.equal(newest.isCut, count > max);
    }
  });
});
