import assert from 'node:assert/strict';
import { it } from 'node:test';
import { firstSeeds } from '../fixed-seeds.ts';
import { JobMachine } from '../partitions/job-machine.ts';
import { TimersWorld } from './timers-world.ts';

for (const seed of firstSeeds(2, 40)) {
  it(`every timer that is due fires, seed ${seed}`, async (t) => {
    await new TimersWorld(await JobMachine.with(t, seed % 4 === 0 ? 3 : 1), seed).run(3);
  });
}

it('a timer that is replaced while its queue is full keeps its turn', async (t) => {
  const machine = await JobMachine.with(t, 1, { maxSize: 1 });
  const timer = { op: 'schedule', queue: 'q', partition: 'p', everyMs: 20_000, payload: btoa('1') };
  const schedule = (timerKey: string) =>
    machine.call('POST', 'timers', { operations: [{ ...timer, timerKey, txn: timerKey }] });
  await machine.push('x');
  for (const key of 'abc') await schedule(key);
  await machine.pass(21);
  await schedule('b');
  await machine.configure('q', { maxSize: 0 });
  await machine.pass(10);
  assert.equal((await machine.pop('q')).map(({ transactionId }) => transactionId[0]).join(''), 'xabc');
});
