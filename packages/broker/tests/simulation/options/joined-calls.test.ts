/** What becomes of a call that joins a unique job, and of the jobs that it moves. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { type JobChange, type JobPage, jobHeaders } from '@lanemq/protocol';
import { groupPath, jobsPath, RecordsMachine } from '../records/records-machine.ts';

const call = (mode: string, n: number) => ({
  transactionId: `t${n}`,
  headers: { [jobHeaders.unique]: 'k', [jobHeaders.uniqueMode]: mode, [jobHeaders.uniqueAlias]: '1' },
});

it("a recent call is not lost with the queue's ttl of the job that it has joined", async (t) => {
  const machine = await RecordsMachine.with(t, 1, { ttl: 60 });
  await machine.enqueue(call('started', 1));
  await machine.pass(58);
  await machine.enqueue(call('started', 2));
  await machine.pass(5);
  assert.ok(await machine.take());
});

it('a list includes a job that is debounced between its pages', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  for (const item of [call('debounce', 1), { partition: 'other' }]) await machine.enqueue(item);
  const { jobs, next } = await machine.call<JobPage>('GET', `${jobsPath}?limit=1`);
  await machine.enqueue(call('debounce', 2));
  assert.equal(jobs.length + (await machine.jobs({ after: String(next) })).length, 2);
});

it('a cancellation includes a job that is debounced between its pages', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(call('debounce', 1));
  await machine.enqueue(...Array.from({ length: 1100 }, () => ({ partition: 'other' })));
  const { next } = await machine.call<JobChange>('POST', `${jobsPath}/cancel`, { task: 't' });
  await machine.enqueue(call('debounce', 2));
  await machine.change('cancel', { task: 't', after: next });
  assert.deepEqual(await machine.counts(), { cancelled: 1101 });
});

for (const mode of ['finished', 'debounce']) {
  it(`every call of a failed job names it for as long as its dead letter is kept: ${mode}`, async (t) => {
    const machine = await RecordsMachine.with(t, 1);
    for (const n of [1, 2]) await machine.enqueue(call(mode, n));
    await machine.run({ status: 'dlq' });
    await machine.take();
    await machine.pass(300);
    assert.deepEqual([(await machine.record('t1')).phase, (await machine.record('t2')).phase], ['failed', 'failed']);
  });
}

it('a call after a seek back does not get the old failure of its key', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(call('finished', 1));
  await machine.run({ status: 'dlq' });
  await machine.call('POST', `${groupPath}/partitions/p/seek`, { offset: 0 });
  await machine.enqueue(call('finished', 2));
  await machine.ack(await machine.pop('q'));
  assert.equal((await machine.record('t2')).phase, 'succeeded');
});

it('a job that has expired behind a running one is forgotten without another pop', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue({}, { headers: { [jobHeaders.expiresIn]: '3000' } });
  const job = await machine.take();
  await machine.pass(5);
  await machine.settle(job);
  await machine.pass(300);
  assert.deepEqual(await machine.counts(), {});
});

it('pages keep their order while jobs of one push are debounced, also after a restart', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const calls = [...'abcde'].map((key) => ({ headers: { ...call('debounce', 0).headers, [jobHeaders.unique]: key } }));
  const ids = (await machine.enqueue(...calls)).map(({ message_id }) => message_id);
  const listed: string[] = [];
  for (let after: string | null = ''; after !== null;) {
    const page: JobPage = await machine.call('GET', `${jobsPath}?limit=1${after && `&after=${after}`}`);
    listed.unshift(...page.jobs.map(({ id }) => id));
    after = page.next;
    await machine.enqueue(...calls.reverse());
    if (listed.length === 2) await machine.restart();
  }
  assert.deepEqual(listed, ids);
  assert.deepEqual(await machine.counts(), { queued: 5 });
});

it('a call does not join a job of the same push that has arrived after its deadline', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const late = call('finished', 1);
  await machine.enqueue({ ...late, headers: { ...late.headers, [jobHeaders.expiresAt]: '1' } }, call('finished', 2));
  assert.equal((await machine.take()).transactionId, 't2');
  assert.equal((await machine.record('t1')).phase, 'expired');
});

it('a failed job keeps all its IDs when the calls before and after its message are forgotten', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const [{ message_id: id }] = await machine.enqueue(call('debounce', 1));
  for (const item of [call('debounce', 2), call('started', 3), {}]) await machine.enqueue(item);
  await machine.run({ status: 'dlq' });
  await machine.run();
  await machine.pass(100);
  const ids = [id, 't1', 't2', 't3'];
  for (const each of ids) assert.equal((await machine.record(each)).phase, 'failed', each);
  assert.equal((await machine.record('t4')).phase, 'unknown');
  await machine.restart();
  await machine.change('retry');
  await machine.run({ result: 7 });
  for (const each of ids) assert.equal((await machine.record(each)).result, 7, each);
  await machine.pass(300);
  for (const each of ids) assert.equal((await machine.record(each)).phase, 'unknown', each);
});

it('a page of a cancellation does not free a debounced job that the next page cancels', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const debounced = { headers: { [jobHeaders.unique]: 'k', [jobHeaders.uniqueMode]: 'debounce' } };
  for (const item of [debounced, { delayMs: 900_000 }, debounced]) await machine.enqueue(item);
  await machine.enqueue(...Array.from({ length: 999 }, () => ({ partition: 'other' })));
  assert.equal(await machine.take(), undefined);
  await machine.call('POST', `${jobsPath}/cancel`, {});
  assert.equal(await machine.take(), undefined, 'the debounced job has started');
});

it('the pages of a dry run count a debounced job once, and their cancellation does not free it', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  const debounced = { headers: { [jobHeaders.unique]: 'k', [jobHeaders.uniqueMode]: 'debounce' } };
  for (const item of [debounced, { delayMs: 900_000 }, debounced]) await machine.enqueue(item);
  await machine.enqueue(...Array.from({ length: 999 }, () => ({ partition: 'other' })));
  const cancel = (body: object) => machine.call<JobChange>('POST', `${jobsPath}/cancel`, body);
  const first = await cancel({ dryRun: true });
  const second = await cancel({ dryRun: true, after: first.next });
  assert.equal(first.changed + second.changed, 1001);
  await machine.change('cancel', { counted: first.counted });
  assert.equal(await machine.take(), undefined, 'the debounced job has started');
  await machine.change('cancel', { counted: second.counted });
  assert.deepEqual(await machine.counts(), { cancelled: 1001 });
});

it('a snapshot has the IDs of all calls of a job, and they are released with it', async (t) => {
  const machine = await RecordsMachine.with(t, 1);
  await machine.enqueue(...Array.from({ length: 1100 }, (_, n) => call('debounce', n)), {});
  await machine.run({ status: 'dlq' });
  await machine.run();
  await machine.pass(100);
  await machine.damage([]);
  assert.equal(machine.store.state.jobs.options.aliasCount, 1100);
  for (const id of ['t0', 't1050']) assert.equal((await machine.record(id)).phase, 'failed');
  await machine.change('cancel', { phase: 'failed' });
  await machine.pass(300);
  assert.equal(machine.store.state.jobs.options.aliasCount, 0);
});
