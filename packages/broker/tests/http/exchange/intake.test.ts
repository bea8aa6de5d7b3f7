import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Intake } from '../../../src/http/exchange/intake.ts';

function newIntake() {
  const tasks = [];
  const parsed = [];
  const intake = new Intake((task) => tasks.push(task));
  return {
    take: (name, bytes, tenant = 0) => intake.take(tenant, bytes, () => parsed.push(name)),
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
  for (let i = 0; i < 7; i++) take(i, 100_000);
  take('small', 300);
  assert.deepEqual([endTurn(), endTurn(), endTurn(), endTurn()], [[0, 1, 2, 'small'], [3, 4, 5], [6], []]);
  take('later', 400_000);
  assert.deepEqual(endTurn(), ['later']);
});

test("a tenant does not wait for all of another's backlog", () => {
  const { take, endTurn } = newIntake();
  for (let i = 0; i < 100; i++) take(i, 100_000, 1);
  take('other', 100_000, 2);
  assert.ok([...endTurn(), ...endTurn()].includes('other'));
});
