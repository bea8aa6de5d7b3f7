/** Scenarios of job options. Most of those about uniqueness are kinds of bugs that users of other job queues have reported. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { jobHeaders } from '@lanemq/protocol';
import { messagePath } from '../partitions/job-machine.ts';
import { RecordsMachine } from '../records/records-machine.ts';

const unique = (mode: string, n = 0, headers: object = {}) => ({
  payload: { n },
  headers: { [jobHeaders.unique]: 'k', [jobHeaders.uniqueMode]: mode, ...headers },
});
const debounced = (n: number, headers: object = {}) => ({ ...unique('debounce', n, headers), delayMs: 5000 });
const statusOf = async (machine: RecordsMachine, item: object) => (await machine.enqueue(item))[0].status;
const urgent = { headers: { [jobHeaders.priority]: '5' } };

it('removing an old failed job does not free the key of a newer one', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(unique('finished'));
  await machine.run({ status: 'dlq' });
  assert.equal(await statusOf(machine, { ...unique('finished'), delayMs: 900_000 }), 'queued');
  await machine.call('DELETE', 'dlq?queue=q');
  await machine.pass(100);
  assert.equal(await statusOf(machine, unique('finished')), 'duplicate');
});

it('a killed worker leaves no key behind', async (t) => {
  const machine = await RecordsMachine.with(t, 1, { leaseTime: 2, maxDeliveries: 1 });
  await machine.enqueue(unique('finished'));
  await machine.take();
  await machine.pass(10);
  assert.equal(await machine.take(), undefined);
  assert.equal(await statusOf(machine, unique('finished')), 'queued');
});

it("the queue's ttl frees a key", async (t) => {
  const machine = await RecordsMachine.with(t, 1, { ttl: 5 });
  await machine.enqueue(unique('finished'));
  await machine.pass(400);
  assert.equal(await statusOf(machine, unique('finished')), 'queued');
});

it('concurrent calls make one job, and similar keys do not collide', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const body = { items: [{ queue: 'q', partition: 'p', ...unique('finished') }] };
  await machine.scheduler.runUntil(Promise.all(Array.from({ length: 20 }, () => machine.begin('POST', 'push', body))));
  await machine.enqueue(...Array.from({ length: 3000 }, (_, n) => ({ headers: { [jobHeaders.unique]: `k${n}` } })));
  assert.deepEqual(await machine.counts(), { queued: 3001 });
});

it('a job that waits has started, so a later edit gets a run of its own', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(unique('started', 1, { [jobHeaders.expiresIn]: '2000' }));
  await machine.run({ status: 'retry', suspend: true, delayMs: 1000 });
  await machine.pass(3);
  assert.equal(await statusOf(machine, unique('started', 2)), 'queued');
  assert.equal(await statusOf(machine, unique('started', 3)), 'duplicate');
  assert.deepEqual(await machine.counts(), { queued: 2 });
});

it('a job that a worker returns without starting it still expires', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue({ transactionId: 'a', headers: { [jobHeaders.expiresIn]: '2000' } }, { transactionId: 'b' });
  const job = await machine.take();
  await machine.pass(3);
  await machine.settle(job, { status: 'retry', unhandled: true });
  assert.equal((await machine.take()).transactionId, 'b');
  assert.equal((await machine.record('a')).phase, 'expired');
});

const expiring = { transactionId: 'a', headers: { [jobHeaders.expiresIn]: '2000' } };
const delayed = { status: 'retry', delayMs: 60_000 };
const later = { ...delayed, deferred: true };

it('a job expires while it waits after RetryLater, which frees its lane', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(expiring, { transactionId: 'b' });
  await machine.run({ ...later, error: 'interrupted: by a reason of the task' });
  await machine.pass(3);
  assert.equal((await machine.record('a')).phase, 'expired');
  assert.equal((await machine.take()).transactionId, 'b');
});

it('a job whose deadline passes in a later run expires when that run asks for a delay', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(expiring, { transactionId: 'b' });
  await machine.run({ ...later, delayMs: 100 });
  await machine.pass(1);
  const job = await machine.take();
  await machine.pass(2);
  assert.equal((await machine.record('a')).phase, 'running');
  await machine.settle(job, { ...later, delayMs: 100 });
  await machine.pass(1);
  assert.equal((await machine.take()).transactionId, 'b');
  assert.equal((await machine.record('a')).phase, 'expired');
});

it('a deferred job still expires if a worker has returned it unstarted at its deadline', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(expiring);
  await machine.run({ ...later, delayMs: 100 });
  await machine.pass(1);
  await machine.run({ status: 'retry', unhandled: true });
  await machine.pass(2);
  await machine.run(later);
  await machine.pass(6);
  assert.equal((await machine.record('a')).phase, 'expired');
});

for (const [what, ack] of Object.entries({
  'has failed': { ...delayed, status: 'failed' },
  'was returned at once': { status: 'retry' },
  'has failed while its worker was stopping': { ...delayed, error: 'Error: the pool is closed' },
})) {
  it(`a job that ${what} does not expire`, async (t) => {
    const machine = await RecordsMachine.with(t, 1);
    await machine.enqueue(expiring);
    await machine.run(ack);
    await machine.pass(61);
    assert.equal((await machine.take()).transactionId, 'a');
  });
}

for (const [maxDeliveries, phase] of [
  [0, 'expired'],
  [5, 'succeeded'],
] as const) {
  it(`a deferred job that is returned as unhandled ends as ${phase} with maxDeliveries ${maxDeliveries}`, async (t) => {
    const machine = await RecordsMachine.with(t, 1, { forgetAfterSeconds: 3600, maxDeliveries });
    await machine.enqueue(expiring);
    await machine.run({ ...later, delayMs: 100 });
    await machine.pass(1);
    await machine.run({ ...delayed, unhandled: true });
    await machine.pass(61);
    if (phase === 'succeeded') await machine.run({ status: 'completed' });
    assert.equal((await machine.record('a')).phase, phase);
  });
}

for (const shards of [1, 3]) {
  it(`a list has only the jobs that have expired since a time, however early their deadline (${shards})`, async (t) => {
    const machine = await RecordsMachine.with(t, shards, { forgetAfterSeconds: 3600 });
    await machine.enqueue(expiring);
    const running = await machine.take();
    await machine.enqueue({ ...expiring, transactionId: 'early', partition: 'other' });
    await machine.pass(30);
    await machine.settle(running, later);
    await machine.pass(6);
    const ends = (await machine.jobs({ phase: 'expired' })).map(({ finishedAt }) => Date.parse(finishedAt as string));
    const since = async (ms: number) =>
      (await machine.jobs({ phase: 'expired', expiredFrom: new Date(ms).toISOString() })).map(
        (job) => job.transactionId,
      );
    assert.deepEqual(await since(ends[0]), ['early', 'a']);
    assert.deepEqual(await since(ends[1]), ['a']);
    assert.deepEqual(await since(ends[1] + 1), []);
    await assert.rejects(machine.jobs({ expiredFrom: new Date(0).toISOString() }), /needs phase=expired/);
  });
}

it('a debounced job keeps its ID, events and waiting readers for longer than jobs are kept', async (t) => {
  const machine = await RecordsMachine.with(t, 1, { forgetAfterSeconds: 3 });
  await machine.pop('q');
  const [{ message_id: id }] = await machine.enqueue({ ...debounced(0), transactionId: 'first' });
  await machine.call('POST', `${messagePath(id)}/log`, { entries: [{ name: 'approved' }] });
  for (let n = 1; n <= 100; n++) {
    await machine.pass(4);
    assert.equal(await machine.take(), undefined);
    await machine.enqueue(debounced(n));
  }
  assert.equal((await machine.record('first')).messageId, id);
  assert.equal((await machine.record('lanemq-unique:k')).log?.events, 1);
  const waiting = machine.begin<{ result: unknown }>('GET', `${messagePath(id)}/status?waitMs=30000`);
  await machine.pass(1);
  await machine.enqueue(debounced(101));
  await machine.pass(6);
  const job = await machine.take();
  await machine.settle(job, { result: job.data.n });
  assert.equal((await machine.scheduler.runUntil(waiting)).body.result, 101);
  await machine.pass(30);
  const { jobs, due } = machine.store.state;
  assert.deepEqual([jobs.options.size, due.size], [0, 0]);
});

it('maxWait bounds the delay, also in a lane that is never empty', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const runs: number[] = [];
  await machine.enqueue({}, {}, {});
  for (let n = 1; n <= 20; n++) {
    await machine.enqueue(debounced(n, { [jobHeaders.maxWait]: '7500' }), {});
    await machine.pass(1);
    const job = await machine.take();
    if (job?.data.n) runs.push(job.data.n);
    if (job) await machine.settle(job);
  }
  assert.equal(runs[0], 8);
});

it('debounced calls take neither memory nor backlog, also behind a running job', async (t) => {
  const machine = await RecordsMachine.with(t, 1, { accountSeparator: ':', maxSize: 4, maxSizePerAccount: 4 });
  await machine.enqueue({});
  await machine.take();
  for (let n = 0; n < 100; n++) await machine.enqueue(debounced(n, { [jobHeaders.unique]: `k${n % 2}` }));
  assert.equal(await statusOf(machine, {}), 'queued');
  await assert.rejects(machine.enqueue({}), /holds 4 unfinished messages/);
  assert.equal(await statusOf(machine, debounced(100, { [jobHeaders.unique]: 'k0' })), 'duplicate');
  const { jobs, due } = machine.store.state;
  assert.deepEqual([jobs.options.size, due.size], [2, 3]);
});

it('a transaction commits if its job joins another, and frees the key of the job that it acks', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const push = (transactionId: string) => ({
    type: 'push',
    items: [{ queue: 'q', partition: 'p', transactionId, ...unique('finished') }],
  });
  await machine.transact(push('a'));
  await machine.transact(push('b'));
  const { transactionId, partitionId, leaseId } = await machine.take();
  const ack = { type: 'ack', transactionId, partitionId, leaseId, status: 'completed', result: 7 };
  await machine.call('POST', 'transaction', { operations: [ack, push('c')] });
  assert.equal((await machine.record('b')).result, 7);
  assert.deepEqual(await machine.counts(), { queued: 1, succeeded: 1 });
});

it('a copy of a dead letter does not replace newer arguments', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(unique('debounce', 1));
  await machine.run({ status: 'dlq' });
  await machine.enqueue(unique('debounce', 2));
  await machine.call('POST', 'dlq/redrive', { queue: 'q', toAllGroups: true });
  await machine.pass(1);
  assert.deepEqual(
    (await machine.pop('q')).map(({ data }) => data.n),
    [2, 1],
  );
});

it("an account's priority and limits come before a job's priority, and why names it", async (t) => {
  const machine = await RecordsMachine.with(t, 1, { accountSeparator: ':', maxLeasedPartitionsPerAccount: 1 });
  await machine.call('POST', 'resources/queues/q/accounts/vip/configure', { priority: 1 });
  const next = async () => (await machine.pop('q', { batch: '1' }))[0].partition;
  await machine.enqueue(
    { partition: 'b:1' },
    { partition: 'a:1', ...urgent },
    { partition: 'a:2', ...urgent },
    { partition: 'vip:1' },
  );
  assert.equal(await next(), 'vip:1');
  const why = await machine.call('GET', 'why?queue=q&partition=b:1');
  assert.match(JSON.stringify(why), /jobs of a higher priority \(up to 5\)/);
  assert.deepEqual([await next(), await next()], ['a:1', 'b:1']);
});

it('a bad option is refused with its name', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  for (const name of Object.values(jobHeaders))
    await assert.rejects(machine.enqueue({}, { headers: { [name]: '' } }), new RegExp(`item 1: the header ${name} `));
  await assert.rejects(machine.enqueue({ headers: { [jobHeaders.priority]: '11' } }), /from -10 to 10/);
  assert.deepEqual(await machine.counts(), {});
});
