/**
 * The fixed seeds: each is a world of clients, faults and an auditor. Some are run twice, and must end alike. `npm run sim` draws
 * fresh ones, and runs each twice.
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstSeeds } from './fixed-seeds.ts';
import { runWorld } from './world.ts';
import { drawWorld } from './world-options.ts';

/** Each seed that is divisible by this is run twice. */
const twiceEvery = 3;

/**
 * Together these have every feature and every fault. In 500 and 772, retention meets dead letters. In 209 a short freeze
 * lets a lease expire, and in 435 groups that pop by name lose their partitions. The soak adds the first 200.
 */
const seeds = new Set([1, 4, 6, 24, 209, 435, 500, 772, ...firstSeeds(0, 200)]);

it('the seeds turn on every feature and every fault', () => {
  const switches = [...seeds].map(drawWorld).map(({ features, faults }) => ({ ...features, ...faults }));
  const unused = Object.keys(switches[0]).filter((name) => !switches.some((each) => each[name]));
  assert.deepEqual(unused, []);
});

describe('in every simulated world all promises are kept, and a second run ends alike', () => {
  for (const seed of seeds) {
    it(`seed ${seed}`, async () => {
      const options = drawWorld(seed);
      const first = await runWorld(options);
      const repeat = `repeat: npm run sim -- --seeds 1 --from ${seed}`;
      assert.equal(first.failure, null, `${first.failure?.stack}\n${first.events.slice(-30).join('\n')}\n${repeat}`);
      if (seed % twiceEvery !== 0) return;
      const second = await runWorld(options);
      assert.equal(second.hash, first.hash, `the seed is not deterministic\n${repeat}`);
    });
  }
});
