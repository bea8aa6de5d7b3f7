/** Moving and withdrawing a job that has not started, and the arguments in its status. `test_moving_jobs.py` is its twin. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { App, type JobFailed } from 'lanemq/tasks';
import { Worker } from 'lanemq/tasks/worker';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { BrokerProcess } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';
import { answer, ScriptedServer } from '../support/scripted-server.ts';

async function setUp(t, handler, queueOptions = {}) {
  const broker = await BrokerProcess.start({ port: (await freePorts(1))[0] });
  const app = new App({ url: broker.url, logger: null });
  const queue = app.queue('mail', queueOptions);
  const task = queue.task({ name: 'send', retries: 1, backoff: '1h' }, handler);
  const worker = new Worker(app, { grace: 0 });
  t.after(async () => {
    await worker.stop();
    await app.close();
    await broker.dispose();
  });
  return { broker, app, queue, task, worker };
}

const phaseOf = async (ref) => (await ref.status()).phase;

test('a job that has not started is moved or withdrawn, and stays so through a crash', async (t) => {
  const ran: string[] = [];
  const { broker, queue, task, worker } = await setUp(t, ({ name }) => ran.push(name));
  const later = await task.enqueue({ name: 'later' });
  const sooner = await task.enqueue({ name: 'sooner' }, { delay: '1h' });
  const unique = await task.enqueue({ name: 'unique' }, { debounce: { key: 'k', period: '1h' } });
  await task.enqueue({ name: 'debounced' }, { debounce: { key: 'k', period: '1h' } });
  const withdrawn = await task.enqueue({ name: 'withdrawn' }, { key: 'w' });
  const expiring = await task.enqueue({ name: 'expiring' }, { delay: '1m', expires: '1h' });
  assert.equal((await queue.counts()).queued, 2);
  const changes = [
    later.reschedule(new Date(Date.now() + 3_600_000)),
    sooner.reschedule(0),
    unique.reschedule(new Date(Date.now() - 1000)),
    withdrawn.cancel({ unlessStarted: true }),
  ];
  assert.deepEqual(await Promise.all(changes), [true, true, true, true]);
  assert.equal(await withdrawn.reschedule('1h'), false);
  await assert.rejects(expiring.reschedule('2h'), /expires before/);
  await assert.rejects(later.reschedule('400d'), /366 days/);
  await assert.rejects(later.cancel({ ifNotStarted: true }), TypeError);
  const { queued, delayed } = await queue.counts();
  assert.deepEqual([queued, delayed], [2, 2]);
  await broker.kill();
  await broker.launch();
  await worker.start();
  await Promise.all([sooner.result(), unique.result()]);
  assert.deepEqual([ran.sort(), await phaseOf(later)], [['debounced', 'sooner'], 'delayed']);
  assert.equal(await later.reschedule('50ms'), true);
  await later.result();
});

test('a rescheduled job keeps its time after it is due, and through restarts', async (t) => {
  const { broker, task } = await setUp(t, () => {});
  const time = new Date(Math.ceil(Date.now() / 1000) * 1000 + 3_600_000);
  const refs = [];
  for (const options of [{}, { delay: '5h' }, { priority: 1, expires: '9h' }]) {
    refs.push(await task.enqueue({}, { lane: 'a', ...options }));
    assert.equal(await refs.at(-1).reschedule(time), true);
  }
  await task.enqueue({}, { lane: 'a' });
  for (const ref of refs) assert.equal(await ref.runNow(), true);
  const timesOf = (messages) => messages.map(({ movedTo }) => movedTo && new Date(movedTo));
  const expected = [time, time, time, undefined];
  const lane = `/api/v1/resources/queues/mail/partitions/${encodeURIComponent(refs[0].address.partition)}`;
  // The first start replays the log, and the second reads a snapshot.
  for (const end of [() => broker.kill(), () => broker.stop()]) {
    await end();
    await broker.launch();
    assert.deepEqual(timesOf((await broker.client.request('GET', `${lane}/peek?offset=0`)).body.records), expected);
  }
  const { body } = await broker.client.request('GET', '/api/v1/pop/queue/mail?batch=4');
  assert.deepEqual(timesOf(body.messages), expected);
});

test('a change of a job follows the buffered pushes to its partition', async (t) => {
  const { app, task } = await setUp(t, () => {});
  const changes = [
    (ref) => ref.cancel(),
    (ref) => ref.cancel({ unlessStarted: true }),
    (ref) => ref.reschedule('2h'),
    (ref) => ref.runNow(),
  ];
  for (const change of changes) {
    const ref = await task.enqueue({}, { delay: '1h' });
    const lane = app.client.queue('mail').partition(ref.address.partition);
    await lane.buffer({ messageCount: 100, timeMillis: 3_600_000 }).push({}, { transactionId: 'buffered' });
    assert.equal(await change(ref), true);
    // Unlike the lane's `status`, this flushes nothing.
    const [{ state }] = await app.client.jobs.statuses([
      { queue: 'mail', partition: ref.address.partition, id: 'buffered' },
    ]);
    assert.notEqual(state, 'unknown', String(change));
  }
});

test('a job that has started is neither moved nor withdrawn', async (t) => {
  const { queue, task, worker } = await setUp(t, async ({ phase }, job) => {
    if (phase === 'running') await new Promise((resolve) => job.signal.addEventListener('abort', resolve));
    if (phase === 'waiting' || phase === 'queued') await job.waitFor('go', { timeout: '1h' });
    if (phase === 'retrying' || phase === 'failed') throw new Error('503');
  });
  const phases = ['running', 'waiting', 'retrying', 'failed', 'succeeded', 'queued'];
  const refs = await Promise.all(
    phases.map((phase) => task.enqueue({ phase }, phase === 'failed' ? { retries: 0 } : {})),
  );
  const current = () => Promise.all(refs.map(phaseOf));
  await worker.start();
  await until(async () => String(await current()) === String(phases.with(5, 'waiting')), 'each job is in its phase');
  await queue.pause();
  await refs[5].send('go');
  for (const ref of refs)
    assert.deepEqual([await ref.cancel({ unlessStarted: true }), await ref.reschedule('1h')], [false, false]);
  assert.deepEqual(await current(), phases);
});

test('a job that a lost worker held counts as started', async (t) => {
  const { app, task } = await setUp(t, () => {});
  const refs = await app.enqueueMany([0, 1, 2].map((n) => task.prepare({ n }, { lane: 'x' })));
  const pop = (batch) =>
    app.client.jobs.request({
      method: 'GET',
      path: `/api/v1/pop/queue/mail?batch=${batch}&leaseSeconds=1&retryPolicy=backoff&wait=true`,
    });
  await pop(2);
  await pop(1);
  const results = [await refs[1].cancel({ unlessStarted: true }), await refs[2].cancel({ unlessStarted: true })];
  assert.deepEqual(results, [false, true]);
});

test('a job that a deploy has interrupted counts as started, also with maxDeliveries', async (t) => {
  let hasStarted = false;
  const untilAborted = (_, { signal }) => {
    hasStarted = true;
    return new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
  };
  const { broker, task, worker } = await setUp(t, untilAborted, { options: { maxDeliveries: 5 } });
  const ref = await task.enqueue({}, { lane: 'x' });
  await worker.start();
  await until(() => hasStarted, 'the job has started');
  await worker.stop();
  const next = await task.enqueue({}, { lane: 'x' });
  await broker.restart();
  assert.equal(await phaseOf(ref), 'queued');
  assert.deepEqual([await ref.reschedule('1h'), await ref.cancel({ unlessStarted: true })], [false, false]);
  assert.equal(await next.cancel({ unlessStarted: true }), true);
});

test('a status has the arguments and the lane, and a list has the lane', async (t) => {
  const { app, queue, task, worker } = await setUp(t, () => assert.fail('no such user'));
  const ref = await task.enqueue({ to: 'zoë' }, { account: 'a:b', lane: 'inbox:7', retries: 0 });
  const facts = ({ args, lane }) => ({ args, lane });
  const updates = ref.updates();
  const seen = [(await updates.next()).value];
  await worker.start();
  for await (const status of updates) seen.push(status);
  seen.push(await ref.result().catch((error: JobFailed) => error.status), ...(await queue.jobs().page()).jobs);
  for (const status of seen) assert.deepEqual(facts(status), { args: { to: 'zoë' }, lane: 'inbox:7' });
  assert.equal((await queue.job('a:b', 'none').status()).args, null);
  const plain = app.client.queue('plain').partition('p');
  await plain.push({ secret: 1 }, { transactionId: 'm' });
  assert.equal('data' in (await plain.status('m')), false);
});

test('a broker without the route is named as too old', async (t) => {
  await using old = await ScriptedServer.start((_seen, response) =>
    answer(response, 404, { code: 'no_such_route', error: 'not found' }),
  );
  const app = new App({ url: old.url });
  t.after(() => app.close());
  const id = Buffer.from(JSON.stringify(['mail', '_:a', 'a', 0])).toString('base64url');
  const ref = app.queue('mail').declare({ name: 'send' }).job(id);
  await assert.rejects(ref.reschedule('1h'), { code: 'no_such_route', message: /upgrade/ });
});
