/** From when a slow commit counts as a freeze. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { FreezeWatch } from '../../../src/runtime/loop/freeze-watch.ts';
import { VirtualMachine } from '../virtual-machine.ts';

it('begins no freeze before a turn that ran during the commit, and may have ended leases', async () => {
  const machine = new VirtualMachine(2 ** 20);
  await machine.start();
  const watch = new FreezeWatch(machine.shard.session);
  assert.equal(watch.takeFreeze(1000), null);
  watch.report(1010);
  assert.equal(watch.takeFreeze(90_000), 1010);

  assert.equal(watch.takeFreeze(100_000), null);
  assert.equal(watch.takeFreeze(170_000), null);
  watch.report(100_010);
  assert.equal(watch.takeFreeze(190_000), 170_000);
  await machine.stop();
});
