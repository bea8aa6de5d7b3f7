/** What an operator relies on after a week in production. packages/python/tests/test_safety_nets.py has Python's cases. */
import assert from 'node:assert/strict';
import { AsyncLocalStorage } from 'node:async_hooks';
import { execFile } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:net';
import { after, type TestContext, test } from 'node:test';
import { setImmediate } from 'node:timers/promises';
import { App, currentJob, DeadLetter, RetryLater } from 'lanemq/tasks';
import { Worker, type WorkerOptions } from 'lanemq/tasks/worker';
import { VirtualTime } from '../client/virtual-time.ts';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { until } from '../support/clock.ts';

const broker = await BrokerProcess.start();
after(() => broker.dispose());

function open(t: TestContext, options: object = {}) {
  const app = new App({ url: broker.url, logger: null, ...options });
  const workers: Worker[] = [];
  t.after(() => Promise.all(workers.map((each) => each.stop())).then(() => app.close()));
  const start = async (options?: WorkerOptions): Promise<Worker> => {
    const worker = new Worker(app, options);
    workers.push(worker);
    await worker.start();
    return worker;
  };
  return { app, start, name: `q${randomUUID().slice(0, 8)}` };
}

function lanemq(url: string, ...args: string[]): Promise<{ code: unknown; text: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [brokerMain, ...args, '--url', url, '--output', 'table'], (error, out, err) =>
      resolve({ code: error?.code ?? 0, text: out + err }),
    );
  });
}

test('a worker logs one line for each finished job, without its arguments', async (t) => {
  const entries = [];
  const logger = { info: (entry) => entry.event === 'job' && entries.push(entry), warn() {}, error() {} };
  const { app, start, name } = open(t, { logger, structuredLogs: true });
  const task = app.queue(name).task({ name: 'work', backoff: 1 }, async ({ does }, job) => {
    if (does === 'retry' && job.attempt === 1) throw new Error('once');
    if (does === 'fail') throw new DeadLetter('no');
    if (does === 'wait') await until(() => job.progress(1) ?? job.signal.aborted, 'the job is cancelled');
  });
  const account = 'a "b"\noutcome=x\u2028';
  const refs = [];
  for (const does of ['retry', 'fail', 'wait']) refs.push(await task.enqueue({ does, pin: 'hush' }, { account }));
  refs.push(await app.queue(name).declare({ name: 'gone' }).enqueue());
  await start({ unknownTaskWait: 0 });
  await until(async () => (await refs[2].status()).progress === 1, 'the job runs');
  await refs[2].cancel();
  await until(() => entries.length === 4, 'all jobs are logged');
  const [first, ...others] = refs.map(({ id }) => entries.find((entry) => entry.id === id));
  const { message, durationMs, ...fields } = first;
  const { id } = refs[0];
  assert.deepEqual(fields, { event: 'job', id, queue: name, task: 'work', account, outcome: 'succeeded', attempt: 2 });
  const names = String.raw`queue=${name} task=work account="a \"b\"\noutcome=x\u2028"`;
  assert.equal(
    message,
    `lanemq: job finished: outcome=succeeded ${names} attempt=2 duration_ms=${durationMs} id=${id}`,
  );
  assert.deepEqual(
    others.map(({ task, outcome }) => `${task} ${outcome}`),
    ['work failed', 'work cancelled', 'gone failed'],
  );
  assert.doesNotMatch(JSON.stringify(entries), /hush/);
});

test('a search that finds nothing says how long the queue keeps jobs', async (t) => {
  const { app, start, name } = open(t);
  const task = app.queue(name, { forgetAfter: '30d' }).task({ name: 'work' }, () => {});
  await start();
  const { ref } = await task.prepare();
  const [list, one, failed] = await Promise.all(
    [
      ['--queue', name],
      ['show', ref.id],
      ['--queue', name, '--phase', 'failed'],
    ].map((args) => lanemq(broker.url, 'jobs', ...args)),
  );
  for (const { text } of [list, one]) assert.match(text, new RegExp(`Finished jobs are kept for 30 days in ${name} `));
  assert.equal(failed.text, 'no job matches\n');
});

test("the app's failure handler hears of a failed, an unknown and an expired job, and of a message that is none", async (t) => {
  const { app, start, name } = open(t);
  const [heard, own] = [[], []];
  app.onFailure((failure) => heard.push(failure));
  assert.throws(() => app.onFailure(() => {}), /already has a failure handler/);
  const queue = app.queue(name);
  const task = queue.task({ name: 'work' }, () => Promise.reject(new DeadLetter('no')));
  task.onFailure(({ id }) => own.push(id));
  const refs = [
    await task.enqueue({ n: 1 }, { account: 'acme' }),
    await queue.declare({ name: 'gone' }).enqueue({ n: 2 }),
    await task.enqueue({ n: 3 }, { key: 'late', expires: new Date(1000) }),
  ];
  await app.client.queue(name).partition('_:plain').push('text');
  await start({ unknownTaskWait: 0 });
  await until(() => heard.length >= 4 && own.length > 0, 'the handlers have run');
  const summary = ({ task, account, args, error }) => [task, account, args, error.split('\n')[0]];
  assert.deepEqual(
    refs.map((ref) => summary(heard.find(({ id }) => id === ref.id))),
    [
      ['work', 'acme', { n: 1 }, 'DeadLetter: no'],
      ['gone', null, { n: 2 }, "no worker knows the task 'gone'"],
      ['work', null, { n: 3 }, 'the job has expired'],
    ],
  );
  assert.match(heard.find(({ task }) => task === '').error, /^not a job/);
  assert.deepEqual(own, [refs[0].id]);
});

test('a heartbeat tells when a job has expired, and status --check when there is an alert', async (t) => {
  const own = await BrokerProcess.pooled();
  const { app, name } = open(t, { url: own.url });
  t.after(() => own.dispose());
  assert.equal((await lanemq(own.url, 'status', '--check')).code, 0);
  const task = app.queue(name).declare({ name: 'work' });
  const body = { id: 'w', name: 'w', slots: 1, queues: [{ queue: name, tasks: [], running: 0 }] };
  const markOf = async () =>
    (await app.client.jobs.request({ method: 'POST', path: '/api/v1/workers/heartbeat', body })).sweeps[0].expiryMark;
  await task.enqueue();
  assert.equal(await markOf(), undefined);
  await task.enqueue({}, { expires: '1h' });
  const mark = await markOf();
  assert.equal(await markOf(), mark);
  await task.enqueue({}, { expires: new Date(1000) });
  await until(async () => (await markOf()) !== mark, 'the mark has changed');
  await task.queue.pause();
  const codes = await Promise.all(
    [[], ['--check']].map(async (args) => (await lanemq(own.url, 'status', ...args)).code),
  );
  assert.deepEqual(codes, [0, 1]);
});

test('maxCrashes counts lost leases, and not the runs that ended in RetryLater', async (t) => {
  const { app, start, name } = open(t);
  const queue = app.queue(name, { lease: '1s', options: { retryDelay: 1 } });
  assert.throws(() => queue.task({ name: 'bad', maxCrashes: 0 }, () => {}), /maxCrashes/);
  const [once, twice] = [1, 2].map((maxCrashes) =>
    queue.task({ name: `limit-${maxCrashes}`, maxCrashes, retries: 0 }, (_, job) =>
      job.attempt < 4 ? Promise.reject(new RetryLater(100)) : 'done',
    ),
  );
  await (await start()).stop();
  const refs = [await once.enqueue(), await twice.enqueue()];
  // A worker takes both jobs, and dies.
  assert.equal((await app.client.queue(name).batch(2).partitions(2).pop()).length, 2);
  await start();
  await assert.rejects(refs[0].result(), /its worker crashed or froze in 1 run, the limit of the task's maxCrashes/);
  assert.equal(await refs[1].result(), 'done');
});

/** Takes the only job so many times, as a worker that dies. */
async function crash(app: App, queue: string, times: number): Promise<void> {
  const pop = () => app.client.queue(queue).wait(false).pop();
  for (let count = 0; count < times; count++) await until(async () => (await pop()).length === 1, 'the job is back');
}

test('crashes that a job has shared with others do not end it, and its next run is alone', async (t) => {
  const { app, start, name } = open(t);
  const queue = app.queue(name, { lease: '1s', options: { retryDelay: 1 } });
  const [events, gate] = [[], Promise.withResolvers()];
  const long = queue.task({ name: 'long', retries: 0 }, async () => {
    events.push('long starts');
    await gate.promise;
    events.push('long ends');
  });
  const quick = app.queue(`${name}-other`).task({ name: 'quick' }, () => void events.push('quick'));
  await (await start()).stop();
  const ref = await long.enqueue();
  await crash(app, name, 3);
  await app.client.queue(name).configure({ leaseTime: 60 });
  await start();
  await until(() => events.length > 0, 'the job runs');
  const keys = app.client.kv.of({ queue: name, partition: ref.address.partition });
  const isAlone = async () => (await keys.getPrefix('lanemq-crashes', '0')).rows.length > 0;
  assert.ok(await isAlone());
  // The other job waits for a limited time, and a crash after its start proves nothing.
  await (await quick.enqueue()).result();
  assert.ok(!(await isAlone()));
  gate.resolve();
  await ref.result();
  assert.deepEqual(events, ['long starts', 'quick', 'long ends']);
});

/** A job whose next run is a trial, and a task of another queue. */
async function withSuspect(t: TestContext, run: (signal: AbortSignal) => unknown) {
  const { app, start, name } = open(t);
  const runs: string[] = [];
  const queue = app.queue(name, { lease: '1s', options: { retryDelay: 1 } });
  const suspect = queue.task({ name: 'suspect' }, (_, job) => {
    runs.push('suspect');
    return run(job.signal);
  });
  const other = app.queue(`${name}-other`).task({ name: 'other' }, () => void runs.push('other'));
  await (await start()).stop();
  const ref = await suspect.enqueue();
  await crash(app, name, 2);
  await app.client.queue(name).configure({ leaseTime: 60 });
  const keys = app.client.kv.of({ queue: name, partition: ref.address.partition });
  const isAlone = async () => (await keys.getPrefix('lanemq-crashes', '0')).rows.length > 0;
  return { start, runs, ref, other, isAlone };
}

test('a job that waits for a trial does not start after the stop', async (t) => {
  const { start, runs, other } = await withSuspect(t, (signal) => once(signal, 'abort'));
  const worker = await start({ grace: '200ms' });
  await until(() => runs.length > 0, 'the trial has begun');
  const ref = await other.enqueue();
  await until(async () => (await ref.status()).state !== 'pending', 'the worker has the job');
  const before = [...runs];
  await worker.stop();
  assert.deepEqual(runs, before);
  assert.notEqual((await ref.status()).state, 'leased');
});

test('a job that keeps coming back after two crashes does not hold its worker each time', async (t) => {
  const [marks, now] = [[], performance.now.bind(performance)];
  let skippedMs = 0;
  const { start, ref, isAlone } = await withSuspect(t, async () => {
    marks.push(await isAlone());
    if (marks.length > 1) return;
    skippedMs = 8000;
    throw new RetryLater(1);
  });
  t.mock.method(performance, 'now', () => now() + skippedMs);
  await start();
  await ref.result();
  assert.deepEqual(marks, [true, false]);
});

test('a long trial of one job does not cost the next job its trial', async (t) => {
  const { app, start, name } = open(t);
  const [marks, now] = [[], performance.now.bind(performance)];
  let skippedMs = 0;
  const queue = app.queue(name, { lease: '1s', options: { retryDelay: 1 } });
  const suspect = queue.task({ name: 'suspect', maxCrashes: 2 }, async (_, { message: { partition, id } }) => {
    marks.push((await app.client.kv.of({ queue: name, partition }).get('lanemq-crashes', id))?.value === '2:1');
    skippedMs = 8000;
  });
  await (await start()).stop();
  const refs = [await suspect.enqueue(), await suspect.enqueue()];
  assert.equal((await app.client.queue(name).batch(2).partitions(2).pop()).length, 2);
  await app.client.queue(name).configure({ leaseTime: 60 });
  t.mock.method(performance, 'now', () => now() + skippedMs);
  await start({ concurrency: 1 });
  await Promise.all(refs.map((ref) => ref.result()));
  assert.deepEqual(marks, [true, true]);
});

test('refused connections end a call early, unless the app has retryAttempts', async (t) => {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const url = `http://127.0.0.1:${server.address().port}`;
  await once(server.close(), 'close');
  const waitedMs = async (options, call): Promise<number> => {
    using time = new VirtualTime();
    const task = open(t, { url, ...options })
      .app.queue('jobs')
      .declare({ name: 'work' });
    await time.during(assert.rejects(call(task), { code: 'network', outcomeUnknown: false }));
    return time.elapsedMs;
  };
  assert.equal(await waitedMs({}, (task) => task.enqueue()), 4500);
  assert.equal(await waitedMs({}, (task) => task.queue.counts()), 4500);
  assert.ok((await waitedMs({ retryAttempts: 5 }, (task) => task.enqueue())) >= 15_000);
});

test('a call from outside a job ends early while a job of the same process waits for the broker', async (t) => {
  const own = await BrokerProcess.start();
  const { app, start, name } = open(t, { url: own.url });
  t.after(() => own.dispose());
  const other = app.queue(`${name}-other`).declare({ name: 'other' });
  const [keyed] = ['mail', 'mail:bulk'].map((task) => app.queue(`${name}-keyed`).declare({ name: task }));
  const [started, isDown] = [Promise.withResolvers(), Promise.withResolvers()];
  let hasJobGivenUp = false;
  const work = app.queue(name).task({ name: 'work' }, async (_, job) => {
    started.resolve();
    await isDown.promise;
    const giveUp = () => (hasJobGivenUp = true);
    const calls = [other, keyed].map((task) => task.enqueue(undefined, { lane: 'a', key: 'bulk:7' }).catch(giveUp));
    await Promise.race([...calls, once(job.signal, 'abort')]);
  });
  await start({ grace: 0 });
  await work.enqueue();
  await started.promise;
  await own.kill();
  isDown.resolve();
  await setImmediate();
  const lane = app.client.queue(`${name}-other`).partition('_:a');
  const calls = [
    ...['b', 'a'].map((lane) => other.enqueue(undefined, { lane })),
    app.enqueueMany([other.prepare(undefined, { lane: 'a' })]),
    lane.push([1]),
    lane.status('key', { wait: false }),
    // It needs no lookup, but the job's earlier enqueue does.
    keyed.enqueue(undefined, { lane: 'a' }),
  ];
  await Promise.all(calls.map((call) => assert.rejects(Promise.resolve(call), { code: 'network' })));
  assert.equal(hasJobGivenUp, false);
});

test('a job can ack itself through a client that was taken from the app outside it', async (t) => {
  const warnings = [];
  const note = (line) => warnings.push(line);
  const { app, start, name } = open(t, { logger: { info() {}, warn: note, error: note } });
  const { client } = app;
  const task = app.queue(name).task({ name: 'work' }, async (_, job) => {
    await client.transaction().ack(job.message, 'completed', { result: 'own' }).commit();
    return 'returned';
  });
  const ref = await task.enqueue();
  const worker = await start();
  assert.equal(await ref.result(), 'own');
  await worker.stop();
  assert.deepEqual(warnings, []);
});

test('the app gives the account of each job that names none, and currentJob the running job', async (t) => {
  const customer = new AsyncLocalStorage();
  const { app, start, name } = open(t, { account: () => customer.getStore() ?? currentJob()?.account });
  const queue = app.queue(name);
  const inner = queue.task({ name: 'inner' }, () => setImmediate().then(() => currentJob().id));
  const outer = queue.task({ name: 'outer' }, async () => (await inner.enqueue()).id);
  const declared = queue.declare({ name: 'declared', account: () => 'own' });
  const cron = queue.cron('0 0 1 1 *', { name: 'cron' }, () => {});
  const refs = await customer.run('acme', async () => {
    await inner.schedule('daily', undefined, { every: '1d' });
    const found = [await outer.enqueue(undefined, { key: 'k' }), await outer.find('k'), (await inner.prepare()).ref];
    return [...found, await inner.enqueue(undefined, { account: 7 }), await declared.enqueue(), await cron.enqueue()];
  });
  refs.push(await inner.enqueue());
  assert.deepEqual(
    refs.map(({ account }) => account),
    ['acme', 'acme', 'acme', '7', 'own', null, null],
  );
  assert.equal((await Array.fromAsync(queue.schedules({ account: 'acme' }))).length, 1);
  await assert.rejects(
    customer.run(Promise.resolve('acme'), () => inner.enqueue()),
    /the account must be a string/,
  );
  await start();
  const child = inner.job(await refs[0].result());
  assert.deepEqual([child.account, await child.result(), currentJob()], ['acme', child.id, null]);
});

test('a job expires after RetryLater, whatever its reason says', async (t) => {
  const { app, start, name } = open(t);
  const task = app.queue(name).task({ name: 'work' }, () => Promise.reject(new RetryLater('1h', 'interrupted: busy')));
  await start();
  const ref = await task.enqueue(undefined, { expires: '1s' });
  await until(async () => (await ref.status()).phase === 'expired', 'the job has expired');
});

test('a task takes over the jobs, failures, schedules and cron job of its former names', async (t) => {
  const [old, { app, start, name }] = [open(t), open(t)];
  const before = old.app.queue(name).declare({ name: 'old' });
  old.app.queue(name).cron('0 0 1 1 *', { name: 'old-cron' }, () => {});
  await (await old.start()).stop();
  const refs = [await before.enqueue({ fails: false }), await before.enqueue({ fails: true })];
  for (const id of ['moved', 'removed']) await before.schedule(id, {}, { every: '1d' });
  const [queue, failures] = [app.queue(name), []];
  const task = queue
    .task({ name: 'new', formerNames: ['old'] }, ({ fails }, job) =>
      fails ? Promise.reject(new DeadLetter('no')) : job.task,
    )
    .onFailure(({ id }) => failures.push(id));
  queue.cron('0 0 1 1 *', { name: 'new-cron', formerNames: ['old-cron'] }, () => {});
  assert.throws(() => queue.declare({ name: 'old' }), /already has a task old/);
  assert.throws(() => queue.declare({ name: 'other', formerNames: 'older' }), /must be a list/);
  await task.schedule('moved', {}, { every: '1d' });
  assert.equal(await task.unschedule('removed'), true);
  await start();
  assert.equal(await refs[0].result(), 'old');
  await until(() => failures.includes(refs[1].id), 'the failure handler has run');
  const { rows } = await app.client.jobs.request({ method: 'GET', path: `/api/v1/timers/${name}` });
  assert.deepEqual(rows.map(({ timerKey }) => timerKey).sort(), ['new-cron', 'schedule:new:moved']);
});

test('a job that a hook enqueues gets the account of the running job', async (t) => {
  const { app, start, name } = open(t, { account: () => currentJob()?.account });
  const [audit, accounts] = [app.queue(`${name}-audit`).declare({ name: 'audit' }), []];
  app.hook(async (_, next) => {
    accounts.push((await audit.enqueue()).account);
    await next();
    accounts.push((await audit.enqueue()).account);
  });
  const task = app.queue(name).task({ name: 'work' }, () => {});
  await start();
  await (await task.enqueue(undefined, { account: 'acme' })).result();
  assert.deepEqual(accounts, ['acme', 'acme']);
});

test('a renamed cron job stops under its former name, also if an old worker was the last to start', async (t) => {
  const [old, { app, start, name }] = [open(t), open(t)];
  old.app.queue(name).cron('0 0 1 1 *', { name: 'old' }, () => {});
  app.queue(name).cron('0 0 1 1 *', { name: 'new', formerNames: ['old'] }, () => {});
  await start({ unknownTaskWait: 0 });
  await (await old.start()).stop();
  const timers = async () => (await app.client.jobs.request({ method: 'GET', path: `/api/v1/timers/${name}` })).rows;
  await until(async () => (await timers()).length === 1, 'one timer is left');
  assert.equal((await timers())[0].timerKey, 'new');
});

test('a SuppressedError shows the error of the body, and that of the cleanup', async (t) => {
  const { app, start, name } = open(t);
  const work = (): never => {
    using _file = {
      [Symbol.dispose]() {
        throw new RangeError('cannot close');
      },
    };
    throw new Error('cannot write', { cause: new Error('disk full') });
  };
  const ref = await app.queue(name).task({ name: 'work', retries: 0 }, work).enqueue();
  await start();
  await assert.rejects(ref.result());
  const lines = (await ref.status()).error.split('\n').filter((line) => !/^\s+at /.test(line));
  assert.deepEqual(lines, [
    'Error: cannot write',
    'Caused by: Error: disk full',
    'Then, during cleanup: RangeError: cannot close',
  ]);
  const plain = app.client.queue(`${name}-plain`);
  await plain.configure({ retryLimit: 0 });
  await plain.push(1);
  await plain.each().limit(1).consume(work);
  const [{ errorMessage }] = (await plain.dlq().get()).messages;
  assert.equal(errorMessage, 'cannot write: disk full; then, during cleanup: cannot close');
});

test('the logs, errors and commands of tasks use the words of tasks', async (t) => {
  const lines: string[] = [];
  const note = (line: string): number => lines.push(line);
  const { app, start, name } = open(t, { logger: { info: note, warn: note, error: note } });
  const queue = app.queue(name, { lease: '1s', options: { retryDelay: 1 } });
  const task = queue.task({ name: 'work' }, () => Promise.reject(new DeadLetter('no')));
  await (await start()).stop();
  const ref = await task.enqueue();
  // A worker takes the job, and dies.
  await app.client.queue(name).pop();
  const worker = await start();
  await assert.rejects(ref.result());
  await worker.stop();
  const { partition } = (await task.enqueue(undefined, { lane: 'a' })).address;
  await task.enqueue(undefined, { lane: 'a' });
  const reads = [
    ['why', name, partition],
    ['why', name, ref.address.partition],
    ['lanes', name, '--waiting'],
    ['peek', name, partition],
  ];
  const texts = (await Promise.all(reads.map((args) => lanemq(broker.url, ...args)))).map(({ text }) => text);
  assert.match(texts[0], /Job 0 is ready.* 1 job is behind it/);
  assert.match(texts[1], /^caught up\. Every job has ended/);
  assert.match(texts[2], /LANE +STATE +OLDEST +JOBS +WHY/);
  assert.match(texts[3], /has jobs up to 1\n.*ENQUEUED.*\n.* queued /);
  assert.doesNotMatch(texts.join(), /message|group|partition|\back/i);
  const commands = [
    ['jobs', 'show', ref.id],
    ['delete', name, '--dry-run'],
    ['pause', '--help'],
    ['configure', name],
  ];
  const [show, deletion, help, options] = await Promise.all(commands.map((args) => lanemq(broker.url, ...args)));
  assert.match(show.text, /attempt 1 failed: its worker crashed or froze/);
  assert.match(lines.join('\n'), / in lane _:\S+ of queue /);
  assert.match(deletion.text, /default group has not read 2/);
  assert.doesNotMatch([...lines, show.text, deletion.text].join('\n'), /__QUEUE_MODE__|partition|\back\b/);
  assert.doesNotMatch(help.text, /__QUEUE_MODE__/);
  assert.match(options.text, /^retryLimit +20$/m);
  assert.doesNotMatch(options.text, /immediate/);
});

test("a job's enqueues keep their order with the pushes of a client that was taken outside it", async (t) => {
  const { app, start, name } = open(t);
  const other = new App({ url: broker.url, logger: null });
  t.after(() => other.close());
  const later = other.queue(`${name}-later`).declare({ name: 'later' });
  const { partition } = (await later.enqueue({ n: 0 }, { lane: 'a' })).address;
  const lane = other.client.queue(`${name}-later`).partition(partition);
  const numbers = [1, 2, 3, 4, 5, 6];
  const mixed = app.queue(name).task({ name: 'mixed' }, async () => {
    await Promise.all(numbers.map((n) => (n % 2 === 0 ? lane.push([n]) : later.enqueue({ n }, { lane: 'a' }))));
  });
  await start();
  await (await mixed.enqueue()).result();
  const { records } = (await lane.fetch(partition)).get(partition);
  assert.deepEqual(
    records.map(({ payload }) => Number(/\d+/.exec(JSON.stringify(payload))[0])),
    [0, ...numbers],
  );
});

test('a job that closes the client of its app waits for its calls, and leaves the worker running', async (t) => {
  const { app, start, name } = open(t);
  const closing = app.queue(name).task({ name: 'closing', retries: 0 }, async () => {
    const lane = app.client.queue(`${name}-out`).partition('a');
    void lane.buffer({ messageCount: 100, timeMillis: 600_000 }).push([1]).then();
    await app.client.close();
    return (await lane.fetch('a')).get('a').records.length;
  });
  const worker = await start();
  for (const count of [1, 2])
    assert.equal(await Promise.race([(await closing.enqueue()).result(), worker.stopped]), count);
});

test('a job or hook that closes its app waits for its calls, and leaves the worker running', async (t) => {
  const { app, start, name } = open(t);
  const later = app.queue(name).task({ name: 'later' }, () => {});
  app.hook((_, next) => next().finally(() => app.close()));
  const closing = app.queue(name).task({ name: 'closing', retries: 0 }, async (_, job) => {
    const events: string[] = [];
    const other = new App({ url: broker.url, logger: null });
    const { client } = other;
    await other.close();
    await assert.rejects(client.queue(name).push([1]), { code: 'closed' });
    void later.enqueue().then(() => events.push('enqueued'));
    await app.close();
    await setImmediate();
    events.push('closed');
    return await job.step('after', () => events);
  });
  const worker = await start();
  for (const _ of [1, 2]) {
    const result = (await closing.enqueue()).result();
    assert.deepEqual(await Promise.race([result, worker.stopped]), ['enqueued', 'closed']);
  }
});

test('buffered pushes keep their order across the clients of a job and of its app', async (t) => {
  const { app, start, name } = open(t);
  const laneOf = ({ client }: App) => client.queue(`${name}-out`).partition('a');
  const outside = laneOf(app);
  const mixed = app.queue(name).task({ name: 'mixed' }, async () => {
    const inside = laneOf(app);
    await outside.buffer({ messageCount: 100, timeMillis: 600_000 }).push([1]);
    await inside.buffer({ messageCount: 100, timeMillis: 600_000 }).push([2]);
    await app.client.flushAllBuffers();
    await inside.push([3]);
  });
  await start();
  await (await mixed.enqueue()).result();
  const { records } = (await outside.fetch('a')).get('a');
  assert.equal(records.map(({ payload }) => payload).join(), '1,2,3');
});
