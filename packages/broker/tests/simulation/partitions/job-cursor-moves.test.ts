/** Outcomes and wake-ups when something other than an ack moves a cursor or removes a message. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { JobMachine, messagePath } from './job-machine.ts';

const suspension = { status: 'retry', suspend: true, untilEvents: 1 };
const commit = (machine: JobMachine, offset: number | null) =>
  machine.call('POST', 'transaction', { positions: [{ queue: 'q', partition: 'p', consumerGroup: 'g', offset }] });
const redrive = async (machine: JobMachine) => {
  await machine.call('POST', 'dlq/redrive', { queue: 'q', consumerGroup: 'g', toAllGroups: false });
  await machine.pass(0.1);
};

for (const [outcome, end] of Object.entries({
  succeeded: (machine: JobMachine) => machine.run(),
  expired: (machine: JobMachine) => commit(machine, null),
  cancelled: (machine: JobMachine) => machine.call('DELETE', messagePath('a')),
})) {
  it(`a wait for a redriven job that retention has passed ends as ${outcome}`, async (t) => {
    const machine = await JobMachine.with(t, 1, { maxWaitTimeSeconds: 3 });
    await machine.push('a');
    await machine.run({ status: 'dlq' });
    await machine.pass(6);
    await redrive(machine);
    const status = machine.begin<Json.DeliveryStatus>('GET', `${messagePath('a')}/status?group=g&waitMs=30000`);
    await machine.pass(0.1);
    await end(machine);
    assert.equal((await machine.scheduler.runUntil(status)).body.outcome, outcome);
  });
}

it('a job from before the start of its group stays a success after a seek forward', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('a b c d e');
  await machine.pop('q', { subscriptionMode: 'new' });
  await machine.seek(1);
  await machine.run();
  await machine.run();
  await machine.seek(5);
  await machine.call('DELETE', messagePath('c'));
  assert.equal(await machine.outcomes('a b c d'), 'skipped succeeded succeeded skipped');
});

it('a dead letter is no success after a crash has interrupted the deletion of its partition', async (t) => {
  const machine = await JobMachine.with(t, 1);
  const items = Array.from({ length: 600 }, (_, n) => ({
    queue: 'q',
    partition: 'p',
    transactionId: `m${n}`,
    payload: 1,
  }));
  await machine.call('POST', 'push', { items });
  await machine.ack(await machine.pop('q'), () => 'dlq');
  const seen = new Set<string>();
  for (let ms = 0; !seen.has('unknown'); ms += 0.001) {
    void machine.begin('DELETE', 'resources/queues/q/partitions/p?force=true');
    await machine.scheduler.advance(ms);
    await machine.restart();
    for (const outcome of (await machine.outcomes('m0 m599')).split(' ')) seen.add(outcome);
  }
  assert.deepEqual([...seen], ['failed', 'purged', 'unknown']);
});

it('a position that is removed and committed again does not complete what it passes', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('a b c');
  await machine.run();
  await machine.run();
  for (const offset of [null, 3]) await commit(machine, offset);
  assert.equal(await machine.outcomes('c'), 'skipped');
});

it('a suspended job keeps its log and its wake-up through a redrive in its partition', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('a b');
  await machine.run({ status: 'dlq' });
  await machine.run(suspension);
  await redrive(machine);
  await machine.sendEvent('b', 'go');
  await machine.run();
  const { transactionId, hasLog } = await machine.take();
  assert.deepEqual([transactionId, hasLog], ['b', true]);
});

for (const shards of [1, 3]) {
  it(`an event for a group that does not exist is refused, and leaves its filter open, on ${shards} shards`, async (t) => {
    const machine = await JobMachine.with(t, shards);
    await machine.push('a');
    const { status, body } = await machine.sendEvent('a', 'early');
    assert.deepEqual([status, body.code], [404, 'not_found']);
    await machine.pop('q/partition/other', { where: 'data.n=1' });
    await machine.pass(1);
    assert.equal((await machine.sendEvent('a', 'early')).status, 200);
    assert.equal((await machine.take({ where: 'data.n=1' })).hasLog, true);
  });
}
