/** A spread queue behaves as a plain one. LANEMQ_TEST_PARITY_SEED and LANEMQ_TEST_PARITY_RUNS select the generated sequences. */
import assert from 'node:assert/strict';
import { after, before, describe, it } from 'node:test';
import { BackgroundWork } from '../support/background-work.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { accepted, groupCases, limitCases, quotaCases, replayCases, tenantsOn } from '../support/cases/parity-cases.ts';
import { compareSequence } from '../support/cases/parity-sequence.ts';
import { lanes } from '../support/cases/parity-tenant.ts';
import { clock } from '../support/manual-clock.ts';
import { chooseCount, chooseSeed } from '../support/seeded-random.ts';

describe('a queue spread over three shards', () => {
  let broker: BrokerProcess;
  const background = new BackgroundWork('packing');
  const create = tenantsOn(() => [broker]);

  before(async () => {
    broker = await BrokerProcess.start({ clock, background, args: ['--trust-tenant-header', 'true', '--shards', '3'] });
  });
  after(async () => {
    await broker.dispose();
    background[Symbol.dispose]();
  });

  quotaCases(create);
  limitCases(create);
  groupCases(create);
  replayCases(create);

  it('maxMessagesPerSecond charges a push to all shards', async () => {
    const tenant = await create({}, { maxMessagesPerSecond: 1000 });
    assert.equal((await tenant.push('q', new Array(4000).fill('hot'))).status, 201);
    await clock.advance(60);
    let more = 0;
    for (let last = -1; last !== 0; more += last) last = await accepted(tenant, 'rate_limited');
    assert.ok(more < 2000, `${more} messages were accepted without credit`);
    await clock.advance(6000);
    assert.equal(await accepted(tenant, ''), 12);
  });

  it('maxPerSecond is not rounded up in each shard', async () => {
    const tenant = await create({ maxPerSecond: 1 });
    await tenant.push(
      'q',
      Array.from({ length: 100 }, (_, i) => `p${i}`),
    );
    let delivered = 0;
    for (let second = 0; second < 9; second++) {
      delivered += (await tenant.popAll('q')).length;
      await clock.advance(1010);
    }
    assert.equal(delivered, 9);
  });

  it('fires timers up to maxSize', async () => {
    const tenant = await create({ maxSize: 7 });
    for (const partition of lanes) {
      const timer = {
        op: 'schedule',
        queue: 'q',
        partition,
        timerKey: 'k',
        txn: 'k',
        delayMs: 1000,
        payload: btoa('1'),
      };
      await tenant.ok('POST', 'timers', { operations: [timer] });
    }
    const stored = async (): Promise<number> => (await tenant.ok('GET', 'resources/tenant')).use.messages;
    await clock.advanceUntil(1000, async () => (await stored()) >= 7, 'the timers fire');
    const messages = await tenant.popAll('q');
    assert.equal(messages.length, 7);
    await tenant.ack(messages);
    await clock.advanceUntil(1000, async () => (await stored()) === 12, 'the other timers fire');
  });

  it('keeps its limits after a restart', async () => {
    const tenant = await create({ maxLeasedPartitions: 2 }, { maxPartitions: 8 });
    await tenant.push('q', lanes.slice(0, 5));
    assert.equal((await tenant.pop('q')).length, 1);
    await broker.restart();
    assert.equal((await tenant.popAll('q')).length, 1);
    assert.equal(await accepted(tenant, 'quota_exceeded'), 8);
  });

  const first = chooseSeed('LANEMQ_TEST_PARITY_SEED');
  for (let seed = first; seed < first + chooseCount('LANEMQ_TEST_PARITY_RUNS', 2); seed++) {
    it(`equals a plain queue in generated sequence ${seed}`, () =>
      compareSequence([broker], { seed, steps: 150, isLimited: seed % 2 === 0, clock }));
  }
});
