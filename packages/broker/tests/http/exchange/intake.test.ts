import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Intake } from '../../../src/http/exchange/intake.ts';

/** @param isAnsweredAtOnce false: a push stays in flight until `answer` is called */
function newIntake(isAnsweredAtOnce = true) {
  const [tasks, parsed, inFlight, timers] = [[], [], [], new Set()];
  const after = (_, task) => {
    timers.add(task);
    return () => timers.delete(task);
  };
  const intake = new Intake({ soon: (task) => tasks.push(task), after });
  return {
    take: (name, bytes, tenant = 0) =>
      intake.take(tenant, bytes, (done) => {
        parsed.push(name);
        if (isAnsweredAtOnce) done();
        else inFlight.push(done);
      }),
    answer: (index) => inFlight[index](),
    expire() {
      for (const task of timers) if (timers.delete(task)) task();
    },
    /** What the turn has parsed. The next one begins. */
    endTurn() {
      const names = parsed.splice(0);
      for (const task of tasks.splice(0)) task();
      return names;
    },
  };
}

test('a burst of large pushes is parsed over several turns, in order, and small ones pass it', () => {
  const { take, endTurn } = newIntake();
  for (let i = 0; i < 7; i++) take(i, 200_000);
  take('small', 300);
  assert.deepEqual([endTurn(), endTurn(), endTurn(), endTurn()], [[0, 1, 2, 'small'], [3, 4, 5], [6], []]);
  take('later', 800_000);
  assert.deepEqual(endTurn(), ['later']);
});

test("a tenant does not wait for all of another's backlog", () => {
  const { take, endTurn } = newIntake();
  for (let i = 0; i < 100; i++) take(i, 200_000, 1);
  take('other', 200_000, 2);
  assert.ok([...endTurn(), ...endTurn()].includes('other'));
});

test('pushes wait for those in flight, but not for ever', () => {
  const { take, endTurn, answer, expire } = newIntake(false);
  const settle = () => Array.from({ length: 6 }, endTurn).flat();
  for (let i = 0; i < 9; i++) take(i, 800_000);
  assert.deepEqual(settle(), [0, 1, 2]);
  answer(0);
  answer(0);
  assert.deepEqual(settle(), [3]);
  expire();
  assert.deepEqual(settle(), [4, 5, 6]);
  answer(1);
  assert.deepEqual(settle(), [], 'a push that has ceased to count makes no room');
});
