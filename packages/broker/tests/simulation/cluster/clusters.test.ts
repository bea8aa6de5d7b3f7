import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstSeeds } from '../fixed-seeds.ts';
import { drawCluster } from './cluster-options.ts';
import { runCluster } from './cluster-world.ts';

const seeds = firstSeeds(2, 50);

describe('in every simulated cluster all promises are kept', () => {
  for (const seed of seeds) {
    it(`seed ${seed}`, async () => {
      const { failure, events } = await runCluster(drawCluster(seed));
      assert.equal(failure, null, `${failure?.stack}\n${events.slice(-60).join('\n')}`);
    });
  }

  for (const seed of seeds) {
    it(`seed ${seed}, with idle periods`, async () => {
      const options = { ...drawCluster(seed), idles: true, durationMs: 100_000, faultEveryMs: 10_000 };
      const { failure, events } = await runCluster(options);
      assert.equal(failure, null, `${failure?.stack}\n${events.slice(-60).join('\n')}`);
    });
  }
});
