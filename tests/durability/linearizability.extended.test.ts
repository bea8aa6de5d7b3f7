/**
 * Real clients use a few keys and locks at the same time, while the broker is killed and started again. What they saw must be
 * linearizable, key by key.
 *
 *   LANEMQ_TEST_CRASH_ROUNDS   kills (default 3)
 *   LANEMQ_TEST_CRASH_SEED     the seed of a run that failed
 */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { KeyCaller, keyNames, type TimedKeyCall } from '../support/audit/key-caller.ts';
import { type KeyAnswer, type KeyCall, keyModel } from '../support/audit/key-model.ts';
import { findViolation } from '../support/audit/linearizability.ts';
import type { BrokerProcess } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { chooseCount, chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { serving } from '../support/serving.ts';

/** A call from the time `beganAt` to `endedAt`. */
function call(beganAt: number, endedAt: number, input: KeyCall, output: KeyAnswer | null): TimedKeyCall {
  return { beganAt, endedAt, input, output };
}

const applied = { applied: true } as const;

describe('the checker', () => {
  const put = (value: number, version: number) => [{ op: 'put', value } as const, { ...applied, version }] as const;
  const get = (value: number | null) => [{ op: 'get' } as const, { ...applied, value }] as const;
  const incr = (value: number, version: number) =>
    [{ op: 'incr', delta: 1 } as const, { ...applied, value, version }] as const;
  const acquire = (owner: string, version: number) =>
    [{ op: 'acquire', owner } as const, { ...applied, version }] as const;

  it('accepts calls at the same time in whatever order explains their results', () => {
    const history = [call(0, 9, ...put(1, 2)), call(0, 9, ...put(2, 1)), call(1, 3, ...get(2)), call(4, 12, ...get(1))];
    assert.equal(findViolation(keyModel, history), null);
    assert.equal(findViolation(keyModel, [call(0, 5, ...incr(2, 2)), call(0, 5, ...incr(1, 1))]), null);
  });

  it('accepts a call without an answer that took effect late, or never', () => {
    const lost = call(0, 1, { op: 'put', value: 1 }, null);
    assert.equal(findViolation(keyModel, [lost, call(2, 3, ...get(null)), call(4, 5, ...get(1))]), null);
    assert.equal(findViolation(keyModel, [lost, call(2, 3, ...get(null)), call(4, 5, ...get(null))]), null);
    assert.notEqual(findViolation(keyModel, [lost, call(2, 3, ...get(1)), call(4, 5, ...get(null))]), null);
  });

  it('finds a stale read', () => {
    const history = [call(0, 1, ...put(1, 1)), call(2, 3, ...put(2, 2)), call(4, 5, ...get(1))];
    assert.match(findViolation(keyModel, history) ?? '', /after 2 calls .*"value":2/);
  });

  it('finds a lost increment', () => {
    assert.notEqual(findViolation(keyModel, [call(0, 5, ...incr(1, 1)), call(0, 5, ...incr(1, 2))]), null);
    const late = [call(0, 5, ...incr(1, 1)), call(0, 5, ...incr(2, 2)), call(6, 7, ...get(1))];
    assert.notEqual(findViolation(keyModel, late), null);
  });

  it('finds two winners, of a key and of a lock', () => {
    const once = (value: number, version: number) =>
      [{ op: 'put', value, expect: 0 } as const, { ...applied, version }] as const;
    assert.notEqual(findViolation(keyModel, [call(0, 5, ...once(1, 1)), call(0, 5, ...once(2, 2))]), null);
    assert.notEqual(findViolation(keyModel, [call(0, 5, ...acquire('a', 1)), call(0, 5, ...acquire('b', 2))]), null);
    const released = call(0, 5, { op: 'release', token: 1 }, applied);
    const turns = [call(0, 5, ...acquire('a', 1)), released, call(0, 5, ...acquire('b', 2))];
    assert.equal(findViolation(keyModel, turns), null);
  });

  it('finds a token that falls', () => {
    const history = [
      call(0, 1, ...acquire('a', 7)),
      call(2, 3, { op: 'release', token: 7 }, applied),
      call(4, 5, ...acquire('b', 6)),
    ];
    assert.notEqual(findViolation(keyModel, history), null);
  });
});

const kills = chooseCount('LANEMQ_TEST_CRASH_ROUNDS', 3);
const seed = chooseSeed('LANEMQ_TEST_CRASH_SEED');
const repeat = `LANEMQ_TEST_CRASH_SEED=${seed} LANEMQ_TEST_CRASH_ROUNDS=${kills} node --test dist/tests/durability/linearizability.extended.test.js`;

const clients = 8;
const callsPerRound = 500;

/** Kills and restarts the broker while the clients use it. */
async function killUnder(broker: BrokerProcess, callers: readonly KeyCaller[], random: SeededRandom): Promise<void> {
  let isOver = false;
  const working = Promise.all(
    callers.map(async (caller) => {
      while (!isOver) await caller.act();
    }),
  );
  const callsMade = async (count: number): Promise<void> => {
    const isEnough = async () => callers.reduce((sum, { calls }) => sum + calls, 0) >= count;
    await eventually(isEnough, 300_000, `${count} calls are made`);
  };
  try {
    for (let kill = 0; kill < kills; kill++) {
      await Promise.race([working, callsMade((kill + 1) * callsPerRound)]);
      await passed(random.integer(100));
      await broker.killAndRestart();
    }
    await Promise.race([working, callsMade((kills + 1) * callsPerRound)]);
  } finally {
    isOver = true;
  }
  await working;
}

it('what clients see of keys and locks is linearizable, over kills too', { timeout: 300_000 }, async (context) => {
  const random = new SeededRandom(seed);
  context.diagnostic(`repeat with: ${repeat}`);
  await serving(
    { args: ['--snapshot-log-bytes', '64KiB'] },
    async (broker) => {
      const callers = Array.from(
        { length: clients },
        (_, number) => new KeyCaller(broker.client, random.fork(), `client-${number}`),
      );
      await killUnder(broker, callers, random);
      for (const key of keyNames) {
        const history = callers.flatMap(({ histories }) => histories.get(key) ?? []);
        const open = history.filter(({ output }) => output === null).length;
        context.diagnostic(`${key}: ${history.length} calls, ${open} without an answer`);
        const violation = findViolation(keyModel, history);
        assert.equal(violation, null, `${key}: ${violation}`);
      }
    },
    repeat,
  );
});
