/** A request with a strict idempotency key, at a shard whose list of members still has an older release. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { defaultCaller, RequestNote } from '../../../src/engine/mod.ts';
import { configureQueue } from '../../../src/features/queues/operations.ts';
import { VirtualMachine } from '../virtual-machine.ts';

async function configureWithKey(upgradedAfterMs: number) {
  let isUpgraded = false;
  const machine = new VirtualMachine(16_384, { allMembersHave: () => isUpgraded });
  await machine.start();
  machine.scheduler.after(upgradedAfterMs, () => {
    isUpgraded = true;
  });
  const id = { key: 'k', sequence: 0, issuedMs: 0, fingerprint: 1, step: '' };
  const note = new RequestNote({ ...id, isStrict: true, isInternal: false, isRedone: false });
  const request = { queue: 'q', namespace: null, task: null, mode: 'merge' as const, options: {} };
  const outcome = await machine
    .call(
      (reply) => machine.shard.run(configureQueue, request, reply),
      () => 'applied',
      { ...defaultCaller, request: note },
    )
    .catch((error) => error.code);
  await machine.check();
  return { outcome, key: note.state, queues: machine.store.state.queues.size };
}

it('waits until the shard has learnt that the last member is upgraded', async () => {
  assert.deepEqual(await configureWithKey(2000), { outcome: 'applied', key: 'begun', queues: 1 });
});

it('is refused, with nothing done, if a member stays on the older release', async () => {
  assert.deepEqual(await configureWithKey(60_000), { outcome: 'retry', key: 'new', queues: 0 });
});
