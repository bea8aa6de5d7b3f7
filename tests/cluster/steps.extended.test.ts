/**
 * Jobs with steps, events, children and output, in both languages, while workers and brokers are killed and jobs are
 * cancelled, expire, are redriven and run again after a seek.
 *
 *   LANEMQ_TEST_CRASH_SEED     the seed of a run that failed; it repeats the jobs and the faults, but not their timing
 *   LANEMQ_TEST_CRASH_ROUNDS   how often each kind of fault happens
 */
import assert from 'node:assert/strict';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type TestContext, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { BackgroundWork } from '../support/background-work.ts';
import { BrokerProcess, sized, soakTest } from '../support/broker-process.ts';
import { eventually, passed, until } from '../support/clock.ts';
import { BrokerCluster } from '../support/cluster/broker-cluster.ts';
import { withoutNats } from '../support/cluster/nats-servers.ts';
import { killPrograms, lanemq, Program } from '../support/connector-command.ts';
import { pythonForSdk } from '../support/python-client.ts';
import { chooseCount, chooseSeed, SeededRandom } from '../support/seeded-random.ts';
import { check } from './steps/checker.ts';
import { hourMs, type Plan, queueKinds, randomPlan } from './steps/plans.ts';
import { Workload } from './steps/workload.ts';

const seed = chooseSeed('LANEMQ_TEST_CRASH_SEED');
const rounds = chooseCount('LANEMQ_TEST_CRASH_ROUNDS', sized(1, 8));
/** Longer than the lease of the queues. */
const freezeMs = 3000;
const sdk = await pythonForSdk();
const settings = { timeout: 600_000 + rounds * 60_000 };

/** Dead-letters jobs, and waits until a later job of each one's lane is forgotten. Their other calls follow a redrive. */
async function leaveOldDeadLetters(workload: Workload, languages: readonly string[]): Promise<void> {
  const leave = async (language: string, index: number): Promise<void> => {
    const queue = `${language}-brief`;
    const step = { type: 'steps', count: 1, ms: 0 } as const;
    const child: Plan = { queue: `${languages.at(index - 1)}-kept`, calls: [step] };
    const gather = { type: 'gather', children: [child, child], returnOutcomes: false } as const;
    await workload.enqueue(
      { queue, calls: [{ ...step, fails: 'dead' }, gather, { type: 'event', ms: hourMs }] },
      'old',
    );
    const later = await workload.enqueue({ queue, calls: [] }, 'old');
    await until(async () => (await later.status()).state === 'unknown', 'a job is forgotten');
  };
  await Promise.all(languages.map(leave));
}

async function runWithFaults(t: TestContext, server: BrokerProcess | BrokerCluster): Promise<void> {
  const cluster = server instanceof BrokerCluster ? server : null;
  const brokers = cluster?.brokers ?? [server as BrokerProcess];
  t.diagnostic(
    `LANEMQ_TEST_CRASH_SEED=${seed} LANEMQ_TEST_CRASH_ROUNDS=${rounds} node --test dist/tests/cluster/steps.extended.test.js`,
  );
  const random = new SeededRandom(seed);
  const [plans, events, targets] = [random.fork(), random.fork(), random.fork()];
  if ('missing' in sdk) t.diagnostic(`without Python: ${sdk.missing}`);
  const languages = 'python' in sdk ? ['ts', 'py'] : ['ts'];
  const queuesOf = (language: string): string[] => queueKinds.map((kind) => `${language}-${kind}`);
  const queues = languages.flatMap(queuesOf);

  const urls = brokers.map(({ url }) => url);
  const directory = await mkdtemp(join(tmpdir(), 'lanemq-steps-'));
  await writeFile(join(directory, 'journal'), '');
  const workload = new Workload(urls, queues, join(directory, 'journal'));
  const { client } = workload.app;
  t.after(async () => {
    await killPrograms();
    await workload.close();
    await rm(directory, { recursive: true, force: true });
    await server.dispose();
  });
  for (const [index, queue] of queues.entries()) {
    const options = {
      ...((index + seed) % 2 === 0 && { spread: true }),
      ...(queue.endsWith('-expiring') && { ttl: 2 }),
    };
    await client.queue(queue).configure(options);
  }

  function startWorker(index: number): Program {
    const language = languages[index % languages.length];
    const flags = ['--queues', queuesOf(language).join(), '--grace', '100ms'];
    const env = { LANEMQ_URL: urls.join(), DIRECTORY: directory };
    if (language === 'ts')
      return lanemq(['worker', fileURLToPath(new URL('./steps/tasks.js', import.meta.url)), ...flags], env);
    // Bytecode stays out of the checkout. Without any, each worker would compile the SDK again.
    const bytecode = { PYTHONDONTWRITEBYTECODE: '', PYTHONPYCACHEPREFIX: join(tmpdir(), 'lanemq-bytecode') };
    const pythonEnv = { ...env, ...bytecode, PYTHONPATH: 'packages/python/src:tests/cluster/steps' };
    return new Program([Object(sdk).python, '-m', 'lanemq', 'worker', 'step_tasks:app', ...flags], pythonEnv);
  }
  const workers = [...languages, ...languages].map((_, index) => startWorker(index));
  async function restartWorker(index: number, signal: NodeJS.Signals): Promise<void> {
    const { child, exitCode, stderr } = workers[index];
    assert.equal(child.exitCode, null, `a worker has exited:\n${stderr}`);
    child.kill(signal);
    await exitCode;
    workers[index] = startWorker(index);
  }
  const thaws: Promise<unknown>[] = [];
  function freezeWorker(index: number): void {
    const { child } = workers[index];
    child.kill('SIGSTOP');
    thaws.push(passed(freezeMs).then(() => child.kill('SIGCONT')));
  }
  async function restartBrokers(killed: BrokerProcess[]): Promise<void> {
    await Promise.all(killed.map((broker) => broker.killAndRestart()));
    for (const { client } of brokers) {
      await until(async () => (await client.request('GET', '/health')).status === 200, 'the brokers are healthy');
    }
  }
  /** A request may fail, as when its job is forgotten or its shard is changing leaders. */
  const attempt = (request: Promise<unknown>) => request.catch((error) => assert.ok(error.code, error));
  const redriveAll = () => Promise.all(queues.map((queue) => attempt(client.queue(queue).dlq().redrive())));
  async function redriveOne(): Promise<void> {
    const letters = client.queue(`${targets.pick(languages)}-kept`).dlq();
    const [letter] = (await letters.get()).messages;
    if (letter !== undefined) await letters.replay(letter.id, { toAllGroups: false });
  }
  const someWorker = (language: number): number => language + random.integer(2) * languages.length;
  const faults = [
    ...languages.flatMap((_, language) => [
      () => restartWorker(someWorker(language), 'SIGKILL'),
      () => restartWorker(someWorker(language), 'SIGTERM'),
      () => freezeWorker(someWorker(language)),
      () => attempt(workload.cancel(workload.pick(targets))),
      () => attempt(workload.seekBack(workload.pick(targets))),
    ]),
    async () => restartBrokers(cluster === null ? brokers : [await cluster.owner(brokers, random.integer(2))]),
    () => restartBrokers(brokers),
    () => attempt(redriveOne()),
    redriveAll,
  ];

  await Promise.all(workers.map((worker) => worker.printed(/the worker is ready/)));
  // After a change of leader, nothing expires or is forgotten for five minutes.
  if (cluster === null) await leaveOldDeadLetters(workload, languages);
  const startedAtMs = performance.now();
  const sending: Promise<void>[] = [];
  const sender = setInterval(() => sending.push(workload.sendEvents(events, 15)), 200);
  try {
    for (let round = 0; round < rounds; round++) {
      for (const left = [...faults]; left.length > 0;) {
        for (let n = 0; n < 2; n++) await workload.enqueue(randomPlan(plans, languages));
        await passed(random.between(0, 400));
        await left.splice(random.integer(left.length), 1)[0]();
      }
    }
  } finally {
    clearInterval(sender);
  }
  await Promise.all([...thaws, ...sending]);

  /** Fails if no job makes progress. When a child expires, its parent notices that only after up to half of its own age. */
  async function untilNone(what: string, look: () => Promise<string[]>): Promise<void> {
    let paths: string[] = [];
    const hasAdvanced = async (progress: number): Promise<boolean> => {
      await passed(300);
      await workload.sendEvents(events, 100);
      paths = await look();
      return paths.length === 0 || workload.progress > progress;
    };
    try {
      do {
        const { progress } = workload;
        await eventually(
          () => hasAdvanced(progress),
          120_000 + Math.round((performance.now() - startedAtMs) / 2),
          what,
        );
      } while (paths.length > 0);
    } catch (error) {
      const related = [...workload.jobs.keys()].filter((path) => `${path}/`.startsWith(`${paths[0]}/`));
      const jobs = await Promise.all(related.map((path) => workload.describe(path)));
      const logs = workers.map(({ stderr }) => stderr.slice(-1000));
      assert.fail([error.message, `not ${paths}`, ...jobs, ...logs].join('\n'));
    }
  }
  await untilNone('jobs succeed after redrives', () => redriveAll().then(() => workload.unsuccessful()));
  await untilNone('every job ends', () => workload.unfinished());
  const outcomes = await workload.collect();
  for (const path of workload.jobs.keys()) {
    try {
      check(path, workload.jobs);
    } catch (error) {
      assert.fail(`${error.message}\n${await workload.describe(path)}`);
    }
  }
  assert.ok([...workload.jobs.values()].some(({ result }) => result !== undefined));
  t.diagnostic(JSON.stringify(outcomes));
}

soakTest('every job ends with the right value while a single broker is killed', settings, async (t) => {
  const background = new BackgroundWork();
  const [port] = await freePorts(1);
  const broker = await BrokerProcess.start({ port, background, env: { LANEMQ_SHARDS: '2' } });
  await runWithFaults(t, broker).finally(() => t.after(() => background[Symbol.dispose]()));
});

test('every job ends with the right value through failovers', { ...settings, skip: withoutNats }, async (t) => {
  await runWithFaults(t, await BrokerCluster.start({ brokers: 2, shards: 2 }));
});
