/** The simulated worlds with a disk budget so small that nearly all messages are in a faulty bucket. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { TierCatalogue } from '../../../src/core/tier/tier-catalogue.ts';
import type { TieredRecord } from '../../../src/core/tier/tier-records.ts';
import { objectLimits } from '../../../src/runtime/tier/uploads.ts';
import { soakTest } from '../../sized.ts';
import { type ClusterOptions, drawCluster } from '../cluster/cluster-options.ts';
import { runCluster } from '../cluster/cluster-world.ts';
import { firstSeeds } from '../fixed-seeds.ts';
import { LinksWorld } from '../links/links-world.ts';
import { runWorld } from '../world.ts';
import { drawWorld } from '../world-options.ts';

function tieredCluster(seed: number): ClusterOptions {
  const drawn = drawCluster(seed);
  return {
    ...drawn,
    brokers: 3,
    durationMs: 60_000,
    faultEveryMs: 5000,
    delayMsMax: Math.min(drawn.delayMsMax, 30),
    diskLatencyMsMax: Math.min(drawn.diskLatencyMsMax, 2),
    lossShare: Math.min(drawn.lossShare, 0.01),
    segmentBytes: 8192,
    largeBytes: 0,
    senders: 2,
    partitionRoundEnded: () => undefined,
    tier: { localBytes: 262_144, keepMs: 8000 },
  };
}

/** With two inputs per object, a range takes several, whose boundaries the other members lack. */
async function runTiered(seed: number, more: Partial<ClusterOptions> = {}) {
  const limits = objectLimits as { inputs: number };
  const { inputs } = limits;
  if (seed % 2 === 1) limits.inputs = 2;
  return runCluster({ ...tieredCluster(seed), ...more }).finally(() => {
    limits.inputs = inputs;
  });
}

const { replace } = TierCatalogue.prototype;
const planting = (then: (catalogue: TierCatalogue, record: TieredRecord) => void) => (mock: TestContext['mock']) =>
  mock.method(TierCatalogue.prototype, 'replace', function (this: TierCatalogue, record: TieredRecord) {
    replace.call(this, record);
    then(this, record);
  });

const bugs = {
  'a replaced object is deleted before the keep period is over': planting(({ retired }, { stampUs }) => {
    for (const each of retired.values()) if (each.sinceUs === stampUs) retired.set(each.key, { ...each, sinceUs: 0 });
  }),
  'a finished upload still counts as abandoned': planting(({ retired }, { ranges, stampUs }) => {
    for (const { object } of ranges) if (object) retired.set(object.key, { ...object, sinceUs: stampUs });
  }),
};

describe('with tiered storage', () => {
  it('a cluster keeps its promises, and leaves nothing in the bucket but live objects', async () => {
    let deleted = 0;
    for (const seed of firstSeeds(1, 60)) {
      const { failure, events, deletedObjects } = await runTiered(seed);
      assert.equal(failure, null, `seed ${seed}: ${failure?.stack}\n${events.slice(-60).join('\n')}`);
      deleted += deletedObjects;
    }
    assert.ok(deleted > 0);
  });

  it('also while its replicas move', async () => {
    let drops = 0;
    for (const seed of firstSeeds(1, 20)) {
      const { failure, events, ...counts } = await runTiered(seed, { brokers: 5, moveEveryMs: 8000 });
      assert.equal(failure, null, `seed ${seed}: ${failure?.stack}\n${events.slice(-60).join('\n')}`);
      drops += counts.drops;
    }
    assert.ok(drops > 0);
  });

  for (const [name, plant] of Object.entries(bugs)) {
    soakTest(`finds the planted bug: ${name}`, async (t) => {
      plant(t.mock);
      assert.match((await runTiered(2)).failure?.message ?? 'nothing', /is deleted [\d.]+ ms after its use/);
    });
  }

  it('a single broker keeps its promises', async () => {
    let reads = 0;
    for (const seed of firstSeeds(1, 100)) {
      const { failure, events, bucketReads } = await runWorld({ ...drawWorld(seed), isTiered: true });
      assert.equal(failure, null, `seed ${seed}: ${failure?.stack}\n${events.slice(-30).join('\n')}`);
      reads += bucketReads;
    }
    assert.ok(reads > 0);
  });

  it('filtered groups, reading queues and links agree with their model', async () => {
    for (const seed of firstSeeds(1, 30)) {
      const world = new LinksWorld(seed, true);
      const { failure, events } = await world.run();
      assert.equal(failure, null, `seed ${seed}: ${failure?.stack}\n${events.slice(-20).join('\n')}`);
      assert.ok((world.bucket?.counts.readBytes ?? 0) > 100_000);
    }
  });
});
