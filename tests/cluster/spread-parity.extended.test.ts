/** A spread queue behaves as a plain one when each of its shards has another leader. Requests go to all brokers in turn. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { slow } from '../support/broker-process.ts';
import { linkTests } from '../support/cases/link-cases.ts';
import { accepted, groupCases, limitCases, quotaCases, replayCases, tenantsOn } from '../support/cases/parity-cases.ts';
import { compareSequence } from '../support/cases/parity-sequence.ts';
import { lanes } from '../support/cases/parity-tenant.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { chooseSeed } from '../support/seeded-random.ts';

describe('a queue spread over three brokers', { skip: withoutNats }, () => {
  let cluster: BrokerCluster;
  const create = tenantsOn(() => cluster.brokers);

  before(async () => {
    cluster = await BrokerCluster.start({ shards: 3, args: ['--trust-tenant-header', 'true'] });
    cluster.background.hold('packing');
  });
  after(() => cluster?.dispose());

  // tests/shards runs these on the shards of one broker.
  if (slow) {
    quotaCases(create);
    limitCases(create);
    groupCases(create);
    replayCases(create);
    describe('links', () => linkTests(() => cluster.brokers[1], { spread: true }));
  }

  const first = chooseSeed('LANEMQ_TEST_PARITY_SEED');
  for (const seed of slow ? [first, first + 1] : [first + 1]) {
    it(`equals a plain queue in generated sequence ${seed}`, () =>
      compareSequence(cluster.brokers, { seed, steps: 80, isLimited: seed % 2 === 0 }));
  }

  it('keeps its limits when a shard changes its leader', async () => {
    const tenant = await create({ maxLeasedPartitions: 2 }, { maxPartitions: 8 });
    await tenant.push('q', lanes.slice(0, 5));
    assert.equal((await tenant.pop('q')).length, 1);
    await cluster.handOver(await cluster.owner());
    await cluster.owner();
    assert.equal((await tenant.popAll('q')).length, 1);
    assert.equal(await accepted(tenant, 'quota_exceeded'), 8);
  });
});
