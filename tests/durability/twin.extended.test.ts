/**
 * Workload and auditor together on the twin broker: a broker that keeps the contract passes, whatever connections break,
 * and one with a planted fault fails. Time is simulated, so the seed alone determines the outcome.
 */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { Workload } from '../support/audit/workload.ts';
import { passed } from '../support/clock.ts';
import { chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { type PlantedFault, plantedFaults, TwinBroker } from './twin-broker.ts';

const seed = chooseSeed('LANEMQ_TEST_CRASH_SEED');
const kills = 7;
const killsMax = 60;
const acksMin = 350;

async function runOnTwin(context: TestContext, fault: PlantedFault | null): Promise<void> {
  context.diagnostic(
    `repeat with: LANEMQ_TEST_CRASH_SEED=${seed} node --test dist/tests/durability/twin.extended.test.js`,
  );
  const { timers } = context.mock;
  timers.enable({ apis: ['setTimeout', 'Date'], now: Date.UTC(2026, 0) });
  const realNow = performance.now;
  let readings = 0;
  // The auditor orders calls by their times, so no two readings may be equal.
  performance.now = () => Date.now() - Date.UTC(2026, 0) + ++readings / 1e8;
  let isOver = false;
  const tick = async (): Promise<void> => {
    for (; !isOver; await setImmediate()) timers.tick(1);
  };
  try {
    await Promise.race([loadAndAudit(fault), tick()]);
  } finally {
    isOver = true;
    performance.now = realNow;
  }
}

async function loadAndAudit(fault: PlantedFault | null): Promise<void> {
  const random = new SeededRandom(seed);
  const twin = new TwinBroker(random.fork(), fault);
  const workload = new Workload({
    client: twin,
    random,
    whenUp: () => passed(1),
    prefix: '',
    payloadBytesMax: 400,
    leaseSecondsMax: 1,
    failPercent: 40,
    latePercent: fault === 'an ended lease still counts' ? 20 : 2,
  });
  await workload.setUp();
  const stop = new AbortController();
  const load = workload.run(12, stop.signal);
  // Kills are repeated until the fault has had enough occasions.
  for (let i = 0; i < kills || (workload.auditor.counts().acks < acksMin && i < killsMax); i++) {
    await passed(random.between(200, 300));
    twin.kill();
  }
  stop.abort();
  await load;
  await workload.drainAndAudit();
}

/** The auditor's rule that finds each planted fault. */
const ruleOf: Readonly<Record<PlantedFault, RegExp>> = {
  'a crash forgets the last records': /^(kept|identity|invented|counts): /m,
  'a crash forgets the last acks': /^settled: /m,
  'a crash forgets leases': /^(holder|kept): /m,
  'a crash forgets transactionIds': /^identity: /m,
  'a crash forgets dead letters': /^kept: .*not in the list/m,
  'a crash forgets options': /^kept: .*retentionSeconds/m,
  'a crash forgets registrations': /^(kept|order): /m,
  'an ended lease still counts': /^holder: /m,
  'a lease does not keep others out': /^holder: /m,
  'a failed message is passed over': /^(order|kept): /m,
  'a batch ack settles what lies above a failure': /^(order|kept): /m,
  'the attempt is not counted': /^attempt: /m,
  'the wrong payload is delivered': /^identity: /m,
  'a refused push is stored': /^invented: /m,
};

describe('the net', () => {
  it('passes a broker that keeps the contract', (context) => runOnTwin(context, null));

  for (const fault of plantedFaults) {
    it(`catches a broker of which this is true: ${fault}`, async (context) => {
      await assert.rejects(runOnTwin(context, fault), { message: ruleOf[fault] });
    });
  }
});
