/** Runs scenarios.json, as packages/python/tests/test_task_scenarios.py does. docs/testing.md describes the table. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { after, before, type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, DeadLetter, type Job, JobFailed, RetryLater } from '@lanemq/tasks';
import { startTestBroker, type TestBroker } from '@lanemq/tasks/testing';
import { Worker } from '@lanemq/tasks/worker';
import { until } from '../support/clock.ts';

const scenarios = JSON.parse(readFileSync(new URL('../../../tests/tasks/scenarios.json', import.meta.url), 'utf8'));
const app = new App({ logger: null });
let broker: TestBroker;

before(async () => {
  broker = await startTestBroker(app);
});
after(() => broker.stop());

function check(actual, expected): void {
  if (typeof expected === 'string' && expected.startsWith('/')) assert.match(actual, new RegExp(expected.slice(1, -1)));
  else if (Object(expected) !== expected) assert.equal(actual, expected);
  else {
    if (Array.isArray(expected)) assert.equal(actual.length, expected.length);
    for (const key of Object.keys(expected)) check(actual[key], expected[key]);
  }
}

async function runScenario(t: TestContext, scenario): Promise<void> {
  const [tasks, refs] = [{}, {}];
  const runs: string[] = [];
  const failures: string[] = [];
  let isReleased = false;
  const prepare = (label, task, options) => tasks[task].prepare({ label }, options);

  async function execute(job: Job, label: string, program, cause?: unknown) {
    const operations = {
      fail: () => Promise.reject(new Error('it has failed')),
      deadLetter: () => Promise.reject(new DeadLetter('it is hopeless')),
      retryLater: (seconds = 3600) => Promise.reject(new RetryLater(seconds * 1000)),
      try: (tried, ...handler) => execute(job, label, [tried]).catch((error) => execute(job, label, handler, error)),
      rethrow: () => Promise.reject(cause),
      wrap: () => Promise.reject(new Error('it is wrapped', { cause })),
      wrapInRetryLater: () => Promise.reject(new RetryLater(0, 'it is busy', { cause })),
      inRuns: (numbers, ...inner) =>
        numbers.includes(runs.filter((each) => each === label).length) ? execute(job, label, inner, cause) : null,
      unless: (note, ...inner) => (runs.includes(note) ? null : execute(job, label, inner)),
      label: () => label,
      id: () => job.id,
      text: (length) => 'x'.repeat(length),
      note: (text) => void runs.push(text),
      work: (ms) => sleep(ms),
      hold: () => until(async () => isReleased, 'the job is released'),
      untilStopped: () => once(job.signal, 'abort').then(() => runs.push('stopped')),
      ackItself: (result) =>
        app.client
          .transaction()
          .ack(job.message, 'completed', { result })
          .commit()
          .then(() => null),
      enqueue: (task) => tasks[task].enqueue({ label: task }).then(() => null),
      write: (chunk) => job.write(chunk),
      step: (name, ...inner) => job.step(name, () => execute(job, label, inner)),
      sleep: (name, seconds) => job.sleep(name, seconds * 1000),
      waitFor: (name, seconds) => job.waitFor(name, { timeout: seconds * 1000 }),
      leave: (name, children, options) => void operations.gather(name, children, options).catch(() => {}),
      gather: (name, children, options) =>
        job.gather(
          name,
          children.map((child) => prepare(...child)),
          options,
        ),
    };
    let value = null;
    for (const [name, ...args] of program) value = await operations[name](...args);
    return value;
  }

  const laneOf = (label) => app.client.queue(refs[label].address.queue).partition(refs[label].address.partition);
  const actions = {
    async enqueue(label, task, options) {
      refs[label] = await tasks[task].enqueue({ label }, options);
    },
    flood: (task, length, options) => app.enqueueMany(Array.from({ length }, () => prepare(task, task, options))),
    configure: (queue, options) => app.client.queue(queue).configure(options),
    drain: async (options, expected) => check(await broker.drain(options), expected),
    start(options) {
      const worker = new Worker(app, { grace: 0, ...options });
      t.after(() => worker.stop());
      return worker.start();
    },
    release() {
      isReleased = true;
    },
    send: async (label, name, value, expected) => check(await refs[label].send(name, value), expected),
    cancel: async (label, expected) => check(await refs[label].cancel(), expected),
    async enqueueMany(label, task, options, readsId) {
      const job = await prepare(label, task, options);
      const id = readsId && job.ref.id;
      [refs[label]] = await app.enqueueMany([job]);
      if (readsId) assert.equal(refs[label].id, id);
    },
    enqueueAgain: (earlier, label, task, options) =>
      until(async () => {
        await actions.enqueue(label, task, options);
        return refs[label].id !== refs[earlier].id;
      }, 'the key is free'),
    sameId: (label, other) => assert.equal(refs[label].id, refs[other].id),
    returnedId: async (label) => assert.equal(await app.job(refs[label].id).result({ timeout: 0 }), refs[label].id),
    failures: (labels) =>
      assert.deepEqual(
        failures,
        labels.map((label) => refs[label].id),
      ),
    retry: async (label, expected) => check(await refs[label].retry(), expected),
    runNow: async (label, expected) => check(await refs[label].runNow(), expected),
    async queue(call, filter, expected = null) {
      check((await app.queue('jobs')[call](...(filter ? [filter] : []))) ?? null, expected);
    },
    refuses: (call, filter) => assert.rejects(async () => app.queue('jobs')[call](filter), TypeError),
    async jobs(filter, labels, first) {
      const [all, paged] = [[], []];
      for await (const job of app.queue('jobs').jobs(filter)) all.push(job);
      for (let page = { next: undefined }; page.next !== null; paged.push(...page.jobs)) {
        page = await app.queue('jobs').jobs(filter).page({ limit: 2, after: page.next });
        assert.ok(page.jobs.length === 2 || (page.jobs.length < 2 && page.next === null));
      }
      const expected = labels.map((label) => ({ id: refs[label].id, args: { label } }));
      check([all, paged], [expected, expected]);
      check(all[0], first);
    },
    async recorded(label) {
      const { enqueuedAt, startedAt, finishedAt, worker } = await refs[label].status();
      assert.ok([enqueuedAt, startedAt, finishedAt].every((time) => time.getTime() > 0));
      check(worker, `/:${process.pid}:[0-9a-f]{8}$/`);
    },
    async workers(expected) {
      const running = (workers) => workers.map((each) => each.running).join();
      await until(async () => running(await app.workers()) === running(expected), 'the heartbeats have arrived');
      check(await app.workers(), expected);
    },
    erase: (label) => laneOf(label).delete(),
    post: (route, body) =>
      fetch(`${broker.url}/api/v1/${route}`, {
        method: 'POST',
        headers: { authorization: `Bearer ${broker.token}`, 'content-type': 'application/json' },
        body: JSON.stringify(body),
      }).then(async (response) => assert.ok(response.ok, await response.text())),
    async childOf(parent, index, label) {
      const { queue, partition, key: id } = refs[parent].address;
      const { entries } = await app.client.jobs.readLog({ queue, partition, id });
      const [name, ...address] = entries.find((entry) => entry.name === 'enqueued:all').value.children[index];
      refs[label] = app.queue(name).job(...address);
    },
    ended: (label) => until(async () => (await refs[label].status()).final, `${label} has ended`),
    waiting: (label) =>
      until(async () => ['retrying', 'delayed'].includes((await refs[label].status()).state), `${label} waits`),
    async retryAfter(label, secondsMin, secondsMax) {
      const { key } = refs[label].address;
      const delay = async () => {
        const { nextDeliveryAt, errors } = await laneOf(label).status(key, { wait: false });
        return Math.round((Date.parse(nextDeliveryAt) - Date.parse(errors?.at(-1).at)) / 1000);
      };
      await until(async () => (await delay()) > 60, `${label} waits long for its retry`);
      const seconds = await delay();
      assert.ok(seconds >= secondsMin && seconds <= secondsMax, `${seconds} s`);
    },
    status: async (label, expected) => check(await refs[label].status(), expected),
    result: async (label, expected) => check(await refs[label].result({ timeout: 0 }), expected),
    async noResult(label, expected) {
      const error = await refs[label].result({ timeout: 0 }).catch((cause) => cause);
      assert.ok(error instanceof JobFailed);
      check(error.message, expected);
    },
    async output(label, expected) {
      let shown = [];
      for await (const { reset, chunks } of refs[label].output()) shown = [...(reset ? [] : shown), ...chunks];
      check(shown, expected);
    },
    async runs(expected) {
      await until(async () => runs.length >= expected.length, `${expected} have run`);
      assert.deepEqual(runs, expected);
    },
    ranAmongFirst: (label, count) => assert.ok(runs.slice(0, count).includes(label), String(runs.indexOf(label))),
    ran: (label) => until(async () => runs.includes(label), `${label} has run`),
    neverRan: (label) => assert.ok(!runs.includes(label)),
  };

  app.queues.clear();
  await broker.reset();
  for (const [name, { queue = 'jobs', does, notesFailures, ...options }] of Object.entries(scenario.tasks)) {
    tasks[name] = app.queue(queue, { options: scenario.queues?.[queue] }).declare({ name, ...options });
    if (notesFailures) tasks[name].onFailure(({ id }) => failures.push(id));
    if (does === undefined) continue;
    tasks[name].handler(({ label }, job) => {
      runs.push(label);
      return execute(job, label, does);
    });
  }
  for (const [name, ...args] of scenario.script) await actions[name](...args);
}

for (const scenario of scenarios) test(scenario.name, (t) => runScenario(t, scenario));
