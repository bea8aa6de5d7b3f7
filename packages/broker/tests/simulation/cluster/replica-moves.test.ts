import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { firstSeeds } from '../fixed-seeds.ts';
import { SimulatedScheduler } from '../host/simulated-scheduler.ts';
import { drawCluster } from './cluster-options.ts';
import { runCluster } from './cluster-world.ts';
import { ReplicaMoves, versions } from './replica-moves.ts';

describe('replicas move between five brokers that crash', () => {
  let drops = 0;
  for (const seed of firstSeeds(2, 60)) {
    it(`seed ${seed}`, async () => {
      const drawn = drawCluster(seed);
      const faults = { ...drawn.faults, kills: true, powerCuts: true };
      const report = await runCluster({ ...drawn, faults, brokers: 5, durationMs: 40_000, moveEveryMs: 4000 });
      assert.equal(report.failure, null, `${report.failure?.stack}\n${report.events.slice(-60).join('\n')}`);
      drops += report.drops;
    });
  }

  it('and complete ones were deleted', () => assert.ok(drops > 0));
});

/** Without disks, many more orders of events can be tried. Resolves with the violations. */
async function moveAlone(seed: number): Promise<Error[]> {
  const scheduler = new SimulatedScheduler();
  const failures: Error[] = [];
  const moves = new ReplicaMoves(scheduler, seed, 5, 3000, { note: () => null, fail: (each) => failures.push(each) });
  for (let i = 0; i < 5; i++) {
    const become = (replica: string) => void Object.assign(shard, { replica });
    const shard = { replica: 'absent', hold: () => become('complete'), drop: async () => become('absent') };
    moves.start(i, shard as never, { isAlive: true, answers: true });
  }
  for (let second = 0; second < 100; second++) {
    if (second === 70) moves.settle();
    await scheduler.advance(1000);
  }
  assert.ok(moves.isSettled || versions.areIgnored, `seed ${seed} does not settle`);
  return failures;
}

describe('members that read the records at different speeds', () => {
  const seeds = [...Array(30).keys()];
  const run = async () => (await Array.fromAsync(seeds, moveAlone)).flat();

  it('never leave a shard with fewer than three copies', async () => assert.deepEqual(await run(), []));

  it('would do so without the versions', async (t) => {
    t.mock.property(versions, 'areIgnored', true);
    assert.notEqual((await run()).length, 0);
  });
});
