/** The life of a job over HTTP, in virtual time: it is awaited, cancelled while it runs, and forgotten. */
import assert from 'node:assert/strict';
import { describe, it, type TestContext } from 'node:test';
import type * as Json from '@lanemq/protocol';
import { type Delivery, HttpMachine } from '../links/http-machine.ts';

const pathOf = (job: string, queue = 'q') => `resources/queues/${queue}/partitions/${job}/messages/${job}`;

async function started(t: TestContext, shards: number, options: object = {}) {
  const machine = await new HttpMachine(shards).start();
  t.after(() => machine.cutPower());
  await machine.configure('q', { leaseTime: 600, ...options });
  const push = async (job: string, partition = job, queue = 'q') => {
    const items = [{ queue, partition, transactionId: job, payload: { n: 1 } }];
    return (await machine.call<Json.PushResult[]>('POST', 'push', { items }))[0].status;
  };
  const ack = ({ transactionId, partitionId, leaseId, consumerGroup }: Delivery, fields: object = {}) =>
    machine.call('POST', 'ack', { transactionId, partitionId, leaseId, consumerGroup, status: 'completed', ...fields });
  const status = (job: string, query = '') =>
    machine.call<Json.DeliveryStatus>('GET', `${pathOf(job)}/status?group=g${query}`);
  const partitions = async (queue = 'q') =>
    (await machine.call<{ partitions: { name: string }[] }>('GET', `resources/queues/${queue}`)).partitions
      .map(({ name }) => name)
      .sort();
  const extend = ({ leaseId }: Delivery) => machine.call<Json.ExtendResult>('POST', `lease/${leaseId}/extend`, {});
  const progress = ({ leaseId, partitionId, offset }: Delivery) =>
    machine.call<Json.ProgressResult>('POST', `lease/${leaseId}/progress`, { partitionId, offset, progress: 1 });
  const restart = async () => {
    machine.cutPower();
    await machine.start();
  };
  return { machine, push, ack, status, partitions, extend, progress, restart };
}

for (const shards of [1, 3]) {
  describe(`on ${shards} shards`, () => {
    for (const query of [{}, { where: 'data.n=1' }]) {
      it(`renewal and progress name a cancelled message, with ${JSON.stringify(query)}`, async (t) => {
        const { machine, push, extend, progress, restart } = await started(t, shards);
        await push('earlier', 'b');
        await machine.ack(await machine.pop('q/partition/b', query));
        for (const job of ['a', 'b']) await push(job, 'b');
        const [a, b] = await machine.pop('q/partition/b', query);
        assert.deepEqual([(await extend(b)).cancelled, (await progress(b)).cancelled], [undefined, undefined]);
        await machine.call('DELETE', pathOf('b'));
        await restart();
        const { success, cancelled } = await extend(b);
        assert.deepEqual([success, cancelled], [true, [{ partitionId: b.partitionId, offset: b.offset }]]);
        assert.deepEqual([(await progress(a)).cancelled, (await progress(b)).cancelled], [undefined, true]);
      });
    }

    it('waitIfUnknown waits for the push, and then for the result', async (t) => {
      const { machine, push, ack, status } = await started(t, shards);
      const waiting = '&waitIfUnknown=true&waitMs=';
      const beganMs = machine.scheduler.nowMs;
      const missing = await status('a', `${waiting}5000`);
      assert.deepEqual([missing.state, missing.final], ['unknown', false]);
      assert.ok(machine.scheduler.nowMs - beganMs >= 4999);
      assert.equal((await status('a', '&waitMs=5000')).final, true);

      const awaited = machine.begin<Json.DeliveryStatus>('GET', `${pathOf('a')}/status?group=g${waiting}60000`);
      await machine.pass(1);
      for (const job of ['other', 'another', 'a']) await push(job, 'a');
      for (const message of await machine.pop('q/partition/a')) await ack(message, { result: message.transactionId });
      const { state, final, result } = (await machine.scheduler.runUntil(awaited)).body;
      assert.deepEqual([state, final, result], ['completed', true, 'a']);
      assert.ok(machine.scheduler.nowMs - beganMs < 7000, 'the push ends the wait, not the timeout');
    });

    for (const restarts of [false, true]) {
      it(`forgetAfterSeconds counts from the end of a job${restarts ? ', also after a restart' : ''}`, async (t) => {
        const { machine, push, ack, status, partitions, progress, restart } = await started(t, shards, {
          forgetAfterSeconds: 20,
        });
        await push('a');
        await machine.pass(30);
        const [job] = await machine.pop('q/partition/a');
        await machine.pass(30);
        await progress(job);
        await ack(job, { result: 7 });
        if (restarts) await restart();
        await machine.pass(19);
        const { state, offset, result } = await status('a');
        assert.deepEqual([state, offset, result], ['completed', 0, 7]);
        await machine.pass(4);
        assert.deepEqual([(await status('a')).state, await partitions(), await push('a')], ['unknown', [], 'queued']);
      });
    }

    it('forgetAfterSeconds keeps unfinished jobs and dead letters, until they are finished or purged', async (t) => {
      const { machine, push, ack, status, partitions } = await started(t, shards, { accountSeparator: ':' });
      for (const job of ['cancelled', 'dead', 'done', 'running', 'waiting']) await push(job);
      await machine.call('DELETE', pathOf('cancelled'));
      assert.deepEqual(await machine.pop('q/partition/cancelled'), []);
      await ack((await machine.pop('q/partition/dead'))[0], { status: 'dlq' });
      await ack((await machine.pop('q/partition/done'))[0]);
      const [running] = await machine.pop('q/partition/running');
      await machine.configure('q', { forgetAfterSeconds: 10 });
      await machine.pass(60);
      assert.deepEqual([await partitions(), (await status('dead')).state], [['dead', 'running', 'waiting'], 'dead']);
      await ack(running);
      await ack((await machine.pop('q/partition/waiting'))[0]);
      await machine.call('DELETE', 'dlq?queue=q');
      await machine.pass(13);
      assert.deepEqual(await partitions(), []);
    });

    it('forgetAfterSeconds reaches filtered groups and reading queues, and waits for them', async (t) => {
      const { machine, push, ack, partitions } = await started(t, shards, { forgetAfterSeconds: 20 });
      await machine.configure('reader', { from: 'q' });
      const filtered = { consumerGroup: 'filtered', where: 'data.n=1' };
      await machine.pop('q', filtered);
      await push('a');
      await ack((await machine.pop('q/partition/a', filtered))[0]);
      await machine.pass(60);
      await ack((await machine.pop('reader/partition/a'))[0]);
      await machine.pass(19);
      assert.deepEqual([await partitions(), await partitions('reader')], [['a'], ['a']]);
      await machine.pass(30);
      assert.deepEqual([await partitions(), await partitions('reader')], [[], []]);
      if (shards === 1) assert.equal(machine.store.state.partitions.count, 0);
    });

    it('a running job keeps its progress and its deduplication key until it is forgotten', async (t) => {
      const { machine, push, ack, status, progress, restart } = await started(t, shards, { forgetAfterSeconds: 10 });
      await push('a');
      const [job] = await machine.pop('q/partition/a');
      await progress(job);
      await machine.pass(30);
      await restart();
      assert.deepEqual([(await status('a')).progress, await push('a')], [1, 'duplicate']);
      await ack(job);
      await machine.pass(9);
      assert.deepEqual([(await status('a')).progress, await push('a')], [1, 'duplicate']);
      await machine.pass(3);
      if (shards === 1) assert.equal(machine.store.state.kv.count, 0);
      assert.equal(await push('a'), 'queued');
    });

    for (const query of [{}, { where: 'data.n=1' }]) {
      it(`an old dead letter is completed for the period after its redrive, with ${JSON.stringify(query)}`, async (t) => {
        const { machine, push, ack, status, partitions } = await started(t, shards, { forgetAfterSeconds: 10 });
        await push('a');
        await ack((await machine.pop('q/partition/a', query))[0], { status: 'dlq' });
        await machine.pass(30);
        await machine.call('POST', 'dlq/redrive', { queue: 'q' });
        await machine.pass(15);
        await ack((await machine.pop('q/partition/a', query))[0]);
        await machine.pass(9);
        assert.equal((await status('a')).state, 'completed');
        await machine.pass(25);
        assert.deepEqual(await partitions(), []);
      });
    }

    it('an explicit deduplication window outlasts forgetAfterSeconds', async (t) => {
      const { machine, push, ack } = await started(t, shards, { forgetAfterSeconds: 5, dedupWindowSeconds: 60 });
      await push('a');
      await ack((await machine.pop('q/partition/a'))[0]);
      await machine.pass(59);
      assert.equal(await push('a'), 'duplicate');
    });
  });
}

it('waitIfUnknown waits for a queue that does not exist yet', async (t) => {
  const { machine, push, ack } = await started(t, 1);
  const path = `${pathOf('a', 'new')}/status?group=g&waitIfUnknown=true&waitMs=60000`;
  const awaited = machine.begin<Json.DeliveryStatus>('GET', path);
  await machine.pass(1);
  await push('a', 'a', 'new');
  await ack((await machine.pop('new'))[0]);
  assert.equal((await machine.scheduler.runUntil(awaited)).body.state, 'completed');
  assert.ok(machine.scheduler.nowMs < 5000);
});

it('a job of hours keeps its result for the period, whatever the restarts', async (t) => {
  const options = { forgetAfterSeconds: 60, leaseTime: 10_000 };
  const { machine, push, ack, status, restart } = await started(t, 1, options);
  await push('a');
  const [job] = await machine.pop('q/partition/a');
  await machine.pass(7200);
  await ack(job, { result: 7 });
  for (const result of [7, 7, undefined]) {
    await restart();
    await machine.pass(25);
    assert.equal((await status('a')).result, result);
  }
});

for (const accountSeparator of ['', ':']) {
  it(`jobs whose leases expire together return in order, with the separator "${accountSeparator}"`, async (t) => {
    const { machine, push } = await started(t, 1, { forgetAfterSeconds: 60, leaseTime: 10, accountSeparator });
    const jobs = [...'lkjihgfedcba'].map((name) => `acme:${name}`);
    for (const job of jobs) await push(job);
    for (const attempt of [1, 2]) {
      const popped = await machine.pop('q', { partitions: jobs.length, batch: jobs.length });
      assert.deepEqual([attempt, popped.map(({ transactionId }) => transactionId)], [attempt, jobs]);
      await machine.pass(15);
    }
  });
}

for (const source of ['the log', 'a snapshot']) {
  it(`jobs that were leased at a restart from ${source} return in order`, async (t) => {
    const { machine, push, restart } = await started(t, 1, { forgetAfterSeconds: 60, leaseTime: 10 });
    const jobs = [...'lkjihgfedcba'];
    for (const job of jobs) await push(job);
    // The grace period after the restart gives the leases of these separate pops one deadline.
    for (const job of [...jobs].reverse()) await machine.pop(`q/partition/${job}`);
    await machine.pass(9);
    // With no text to damage, `damage` only restarts from a new snapshot.
    await (source === 'a snapshot' ? machine.damage([]) : restart());
    await machine.pass(15);
    for (const job of jobs) {
      const [{ transactionId, deliveryAttempt }] = await machine.pop('q');
      assert.deepEqual([transactionId, deliveryAttempt], [job, 2]);
    }
  });
}
