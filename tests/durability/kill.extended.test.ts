/**
 * A real broker that is killed, started, killed while starting, started twice, stopped and frozen under load. Every answer
 * it gave before must still hold afterwards.
 *
 *   LANEMQ_TEST_CRASH_ROUNDS   number of kills in the long test (default 3; 30 with LANEMQ_TEST_SLOW=1)
 *   LANEMQ_TEST_CRASH_SEED     the seed of a run that failed
 *
 * SIGKILL ends the process, not the machine, so data that the kernel had accepted is kept. Power loss is tested with the
 * simulated disk in packages/broker/tests.
 */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import { Workload } from '../support/audit/workload.ts';
import { type BrokerProcess, sized } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { chooseCount, chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { serving } from '../support/serving.ts';

const rounds = chooseCount('LANEMQ_TEST_CRASH_ROUNDS', sized(3, 30));
const seed = chooseSeed('LANEMQ_TEST_CRASH_SEED');
const repeat = `LANEMQ_TEST_CRASH_SEED=${seed} LANEMQ_TEST_CRASH_ROUNDS=${rounds} node --test dist/tests/durability/kill.extended.test.js`;

/** Lets clients wait while the broker is down. */
class UpGate {
  #up: Promise<void> = Promise.resolve();
  #open: () => void = () => undefined;

  readonly whenUp = (): Promise<void> => this.#up;

  close(): void {
    this.#up = new Promise((resolve) => {
      this.#open = resolve;
    });
  }

  open(): void {
    this.#open();
  }
}

/** Extreme sizes, so that segments roll, indexes and snapshots are written and memory runs out all the time. */
function storageArgs(random: SeededRandom): string[] {
  const choose = (flag: string, values: readonly string[]): string[] => [flag, random.pick(values)];
  return [
    ...choose('--segment-bytes', ['64KiB', '64KiB', '512KiB', '4MiB', '64MiB']),
    ...choose('--snapshot-log-bytes', ['64KiB', '256KiB', '2MiB', '256MiB']),
    ...choose('--tail-bytes', ['1MiB', '32MiB']),
    ...choose('--cold-bytes', ['1MiB', '32MiB']),
  ];
}

interface CrashPlan {
  readonly kills: number;
  readonly clients: number;
  /** Range for the time that a broker runs before it is killed. */
  readonly lifeMs: readonly [number, number];
  /** Range for the number of further kills during each start. */
  readonly startKills: readonly [number, number];
}

async function crashUnderLoad(context: TestContext, random: SeededRandom, plan: CrashPlan): Promise<void> {
  const args = storageArgs(random);
  context.diagnostic(`${args.join(' ')}; repeat with: ${repeat}`);
  const payloadBytesMax = random.pick([400, 3000, 60_000]);
  const use = async (broker: BrokerProcess): Promise<void> => {
    const gate = new UpGate();
    const workload = new Workload({
      client: broker.client,
      random,
      whenUp: gate.whenUp,
      prefix: '',
      payloadBytesMax,
      leaseSecondsMax: sized(1, 3),
      failPercent: 22,
      latePercent: 2,
    });
    await workload.setUp();
    const stop = new AbortController();
    const load = workload.run(plan.clients, stop.signal);
    try {
      const hasAcks = async (): Promise<boolean> => workload.auditor.counts().acks >= 20 || workload.faults.length > 0;
      await eventually(hasAcks, 60_000, 'there are messages and acks to lose');
      for (let kill = 0; kill < plan.kills && workload.faults.length === 0; kill++) {
        await passed(random.between(plan.lifeMs[0], plan.lifeMs[1]));
        gate.close();
        await broker.kill();
        workload.auditor.lastOutageMs = performance.now();
        // Recovery is the last part of a start, after the modules are loaded.
        for (let left = random.between(...plan.startKills); left > 0; left--)
          await killWhileStarting(broker, (broker.startMs * random.between(60, 110)) / 100);
        await broker.launch();
        gate.open();
      }
    } finally {
      stop.abort();
      gate.open();
    }
    await load;
    await workload.drainAndAudit();
    const counts = workload.auditor.counts();
    context.diagnostic(JSON.stringify(counts));
    assert.ok(counts.records > 0 && counts.runs > 0 && counts.acks > 0, 'the load did something');
  };
  await serving({ args }, use, `repeat with: ${repeat}`);
}

async function killWhileStarting(broker: BrokerProcess, afterMs: number): Promise<void> {
  const exit = await broker.launchToExit(afterMs);
  assert.equal(exit.signal, 'SIGKILL', `a start after a kill failed by itself:\n${exit.output}`);
}

describe('crash', { concurrency: true }, () => {
  // S-063, S-058, S-059, S-016; contract section 19, item 40
  it('what was answered 2xx survives kill -9 at any moment under sixteen clients', async (context) => {
    await crashUnderLoad(context, new SeededRandom(seed), {
      kills: rounds,
      clients: 16,
      lifeMs: [100, 900],
      startKills: [0, sized(0, 2)],
    });
  });

  // S-063
  it('kills in quick succession lose nothing', async (context) => {
    await crashUnderLoad(context, new SeededRandom(seed + 1), {
      kills: sized(3, 50),
      clients: 6,
      lifeMs: [0, 60],
      startKills: [0, sized(0, 1)],
    });
  });

  // S-060
  it('a broker that is killed again and again while it recovers starts in the end with everything', async (context) => {
    await crashUnderLoad(context, new SeededRandom(seed + 2), {
      kills: sized(1, 4),
      clients: 8,
      lifeMs: [600, 900],
      startKills: [2, sized(2, 10)],
    });
  });
});
