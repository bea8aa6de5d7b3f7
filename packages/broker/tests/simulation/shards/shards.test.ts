import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstSeeds } from '../fixed-seeds.ts';
import { drawShards } from './shards-options.ts';
import { runShards } from './shards-world.ts';

const seeds = firstSeeds(3, 50);
/** Each seed that is divisible by this is run twice. */
const twiceEvery = 3;

describe('in every simulated broker with three shards all promises are kept, and a second run ends alike', () => {
  for (const seed of seeds) {
    it(`seed ${seed}`, async () => {
      const options = drawShards(seed);
      const first = await runShards(options);
      const repeat = `repeat: npm run sim -- --shards --seeds 1 --from ${seed}`;
      assert.equal(first.failure, null, `${first.failure?.stack}\n${first.events.slice(-60).join('\n')}\n${repeat}`);
      if (seed % twiceEvery !== 0) return;
      const second = await runShards(options);
      assert.equal(second.hash, first.hash, `the seed is not deterministic\n${repeat}`);
    });
  }
});
