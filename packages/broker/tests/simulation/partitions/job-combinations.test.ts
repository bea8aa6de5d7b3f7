/** Outcomes, logs and suspension together with the broker's other features. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { JobMachine, messagePath } from './job-machine.ts';

const suspension = { status: 'retry', suspend: true, untilEvents: 1 };
const dlq = { status: 'dlq', error: 'no' };
const usedBytes = async (machine: JobMachine) =>
  (await machine.call<{ use: { bytes: number } }>('GET', 'resources/tenant')).use.bytes;
const redrive = async (machine: JobMachine) => {
  await machine.call('POST', 'dlq/redrive', { queue: 'q', consumerGroup: 'g', toAllGroups: false });
  await machine.pass(0.1);
};

/** The queue `q` reads `source`, which has the messages a and b. */
async function reading(t: Parameters<typeof JobMachine.with>[0], shards: number): Promise<JobMachine> {
  const machine = await new JobMachine(shards).start();
  t.after(() => machine.cutPower());
  await machine.configure('source');
  await machine.configure('q', { from: 'source' });
  const items = ['a', 'b'].map((transactionId) => ({ queue: 'source', partition: 'p', transactionId, payload: 1 }));
  await machine.call('POST', 'push', { items });
  return machine;
}

it('a cancelled message keeps its outcome through seeks', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('a b c');
  await machine.run();
  await machine.run(dlq);
  await machine.call('DELETE', 'dlq?queue=q');
  await machine.seek(3);
  for (const id of ['a', 'b', 'c']) await machine.call('DELETE', messagePath(id));
  for (const offset of [0, 3]) {
    await machine.seek(offset);
    await machine.restart();
    assert.equal(await machine.outcomes('a b c'), 'succeeded purged skipped');
  }
});

it('a message that a seek brings back does not keep the outcome of its redrive', async (t) => {
  const machine = await JobMachine.with(t, 1, { forgetAfterSeconds: 100, maxWaitTimeSeconds: 10 });
  await machine.push('a');
  await machine.run(dlq);
  await redrive(machine);
  await machine.run(dlq);
  await machine.seek(0);
  await machine.call('DELETE', 'dlq?queue=q');
  await machine.pass(20);
  await machine.push('b');
  await machine.run();
  assert.notEqual(await machine.outcomes('a'), 'succeeded');
});

it('a late ack without a lease does not complete what conflation has passed', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('a b c');
  const job = await machine.take({ conflation: 'true' });
  await machine.settle(job, { status: 'retry' });
  await machine.settle(job, { leaseId: null });
  assert.equal(await machine.outcomes('a b c'), 'conflated conflated succeeded');
});

it('a message that is passed only because a later one is dead-lettered has not succeeded', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('a b c d');
  const [a, , c] = await machine.pop('q');
  await machine.ack([a, c], (each) => (each === a ? 'completed' : 'dlq'));
  assert.equal(await machine.outcomes('a b c d'), 'succeeded skipped failed pending');
});

it('a suspended message that reaches its ttl frees its partition', async (t) => {
  const machine = await JobMachine.with(t, 1, { ttl: 10 });
  await machine.push('a');
  await machine.run(suspension);
  await machine.pass(8);
  await machine.push('b');
  assert.equal(await machine.take(), undefined);
  await machine.pass(3);
  assert.equal((await machine.take())?.transactionId, 'b');
  assert.equal(await machine.outcomes('a'), 'expired');
});

it('a read that waits gets a failure at once', async (t) => {
  const machine = await JobMachine.with(t, 1, { forgetAfterSeconds: 100 });
  await machine.push('a');
  const job = await machine.take();
  const page = machine.begin<Json.LogPage>('GET', `${messagePath('a')}/log?group=g&waitMs=60000`);
  await machine.pass(1);
  await machine.settle(job, { status: 'failed' });
  assert.equal((await machine.scheduler.runUntil(page)).body.entries.length, 1);
  assert.ok(machine.scheduler.nowMs < 30_000);
});

it('a redriven job is suspended and woken, also after retention has passed it', async (t) => {
  const machine = await JobMachine.with(t, 1, { maxWaitTimeSeconds: 5 });
  await machine.pop('q');
  await machine.push('a');
  await machine.sendEvent('a', 'early');
  await machine.run(dlq);
  await machine.pass(10);
  await redrive(machine);
  await machine.run({ ...suspension, untilEvents: 2 });
  await machine.restart();
  assert.equal(await machine.take(), undefined);
  await machine.sendEvent('a', 'late');
  assert.deepEqual([(await machine.take()).hasLog, await machine.names('a')], [true, 'early failure late']);
});

it('a repair loses only the damaged entries, and the job goes on', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('a');
  const job = await machine.take();
  for (const name of ['first', 'second', 'third']) await machine.append(job, { name, value: `value-of-${name}` });
  await machine.settle(job, suspension);
  await machine.damageAndRepair('value-of-second', () => 0);
  assert.deepEqual(
    (await machine.log('a')).entries.map(({ position }) => position),
    [0, 2],
  );
  await machine.sendEvent('a', 'go');
  const { stored } = await machine.append(await machine.take(), { name: 'first' }, { name: 'second' });
  assert.deepEqual(stored, [false, true]);
});

it('a message that a repair has lost has not succeeded', async (t) => {
  const machine = await JobMachine.with(t, 1);
  await machine.push('first lost-message last');
  await machine.damageAndRepair('lost-message', () => 0);
  await machine.run();
  await machine.run();
  assert.match(await machine.outcomes('first lost-message last'), /^succeeded (?!succeeded)\w+ succeeded$/);
});

for (const shards of [1, 3]) {
  it(`an event may come before the group's first pop, on ${shards} shards`, async (t) => {
    const machine = await JobMachine.with(t, shards);
    for (const partition of ['p', 'r', 's', 't']) {
      await machine.push('a', partition);
      await machine.call('POST', `${messagePath('a', partition)}/log`, { entries: [{ name: 'early' }] });
    }
    for (const partition of ['p', 'r', 's', 't'])
      assert.equal((await machine.take({ consumerGroup: '' }, partition)).hasLog, true);
  });

  it(`deleting the origin of links ends their jobs without success, on ${shards} shards`, async (t) => {
    const machine = await reading(t, shards);
    await machine.run(dlq);
    const job = await machine.take();
    await machine.append(job, { name: 'x', value: 'x'.repeat(5000) });
    await machine.settle(job, suspension);
    await machine.call('DELETE', 'resources/queues/source/partitions/p?force=true');
    await machine.pass(2);
    assert.equal(await machine.take(), undefined);
    // Their IDs are erased with the origins, so nothing finds them.
    assert.deepEqual([await machine.outcomes('a b'), await machine.names('b')], ['unknown unknown', '']);
    assert.ok((await usedBytes(machine)) < 5000);
  });

  for (const path of ['resources/queues/q', 'consumer-groups/g/queues/q', 'consumer-groups/g']) {
    it(`DELETE ${path} frees the logs, on ${shards} shards`, async (t) => {
      const machine = await JobMachine.with(t, shards);
      await machine.pop('q', { where: 'data.n=1' });
      await machine.push('a');
      await machine.append(await machine.take(), { name: 'x', value: 'x'.repeat(5000) });
      await machine.call('DELETE', path);
      await machine.pass(2);
      const bytes = await usedBytes(machine);
      assert.deepEqual([bytes >= 0 && bytes < 5000, await machine.names('a')], [true, '']);
      await machine.restart();
      await machine.pass(2);
      assert.equal(await usedBytes(machine), bytes);
    });
  }
}
