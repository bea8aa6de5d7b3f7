import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstSeeds } from '../fixed-seeds.ts';
import { EquivalenceWorld } from './equivalence-world.ts';

describe('a filtered group equals a group that filters in its handler, and a link equals a copy', () => {
  for (const [shards, seeds] of [
    [1, firstSeeds(4, 150)],
    [3, firstSeeds(2, 50)],
  ] as const) {
    it(`with ${shards} shard(s)`, async () => {
      const happened = new Map<string, number>();
      for (const seed of seeds) {
        const world = new EquivalenceWorld(seed, shards);
        await world.run(80).catch((error: Error) => {
          assert.fail(`seed ${seed}, ${shards} shard(s): ${error.stack}\n${world.events.join('\n')}`);
        });
        for (const [name, count] of Object.entries(world.counts)) happened.set(name, (happened.get(name) ?? 0) + count);
      }
      for (const [name, count] of happened) assert.ok(count > 0, name);
    });
  }
});
