/** `lanemq worker`, and tasks in child processes. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, afterEach, before, test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { build } from 'esbuild';
import { App } from 'lanemq/tasks';
import { BrokerProcess, brokerMain } from '../support/broker-process.ts';
import { eventually, until } from '../support/clock.ts';
import { killPrograms, lanemq, Program } from '../support/connector-command.ts';
import { without } from '../support/programs.ts';

const tasks = fileURLToPath(new URL('./example-tasks.js', import.meta.url));
let broker: BrokerProcess;
let directory: string;
let queues = 0;

before(async () => {
  broker = await BrokerProcess.pooled();
  directory = await mkdtemp(join(tmpdir(), 'lanemq-worker-'));
});
afterEach(killPrograms);
after(async () => {
  await broker.dispose();
  await rm(directory, { recursive: true });
});

/** A worker with a queue of its own. */
function start(flags: string[] = [], env = {}, module = tasks) {
  const QUEUE = `jobs-${queues++}`;
  const queue = new App(broker.url).queue(QUEUE);
  const worker = lanemq(['worker', module, ...flags], { LANEMQ_URL: broker.url, QUEUE, ...env });
  const enqueue = (name: string, args = {}, options = {}) =>
    (queue.tasks.get(name) ?? queue.declare({ name })).enqueue(args, options);
  return { worker, enqueue };
}

function isRunning(pid: number | string): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, 'utf8'));
  } catch {
    return false;
  }
}

test('children are reused, and replaced after a number of jobs or above a memory limit', async () => {
  const limits = ['--max-tasks-per-child', '2', '--max-memory-per-child', '300MiB'];
  const { worker, enqueue } = start([...limits, '--health-port', '0'], { JWT_SECRET: 'of the application' });
  const pids = [];
  for (const megabytes of [0, 0, 300, 0]) {
    const ref = await enqueue('pid', { megabytes });
    const { pid, id } = await ref.result();
    assert.deepEqual([id, (await ref.status()).progress], [ref.id, 'started']);
    pids.push(pid);
  }
  assert.deepEqual(
    pids.map((pid) => pids.indexOf(pid)),
    [0, 0, 2, 3],
  );
  assert.equal(await (await enqueue('secret')).result(), 'of the application');
  const exits = /reason="max_tasks"} 1\n.*reason="max_memory"} 1\n.*reason="crashed"} 0/;
  await until(async () => exits.test((await worker.get('/metrics')).text), 'both have exited');
  assert.match((await worker.get('/metrics')).text, /jobs_total\{.*task="pid",outcome="succeeded"} 4/);
  assert.deepEqual(await worker.get('/health'), { status: 200, text: '{"healthy":true,"problem":null,"running":0}' });
  await worker.stop();
  assert.deepEqual(pids.filter(isRunning), []);
});

test('progress that a finished job reports does not reach the next job of its child', async () => {
  const { enqueue } = start();
  await (await enqueue('chatty')).result();
  const next = await enqueue('silent');
  await next.result();
  assert.equal((await next.status()).progress, null);
});

test('a child that crashes after its job fails no other job', async () => {
  const { enqueue } = start();
  const refs = await Promise.all(['careless', 'pid'].map((name) => enqueue(name, {}, { lane: 'a' })));
  for (const ref of refs) await ref.result();
});

test("a finished job's uncaught error fails no later job, and its child is replaced", async () => {
  const { worker, enqueue } = start(['--concurrency', '1']);
  const pids = new Set<number>();
  for (const way of ['throw', 'reject']) {
    const pid = await (await enqueue('stray', { way })).result();
    assert.equal(await (await enqueue('after-stray')).result(), pid);
    pids.add(pid);
  }
  assert.equal(pids.size, 2);
  await worker.printed(/a finished job of task stray has left an uncaught error: .*left behind/);
  await assert.rejects((await enqueue('own-stray')).result(), /exited with code 1/);
});

test('the programs of a job that has thrown end before its retry, and a child without any is reused', async () => {
  const { worker, enqueue } = start(['--concurrency', '1']);
  const last = await (await enqueue('abandon')).result();
  const [, first, second, program] = await worker.printed(
    /attempt 1 in (\d+).*attempt 2 in (\d+) has started (\d+)\./s,
  );
  assert.equal(second, first);
  assert.notEqual(String(last), second);
  assert.equal(isRunning(program), false);
});

test('progress goes on while a child reports it from a busy loop', async () => {
  const ref = await start().enqueue('counting');
  await until(async () => (await ref.status()).progress > 100_000, 'a report after the burst has arrived');
  await ref.cancel();
});

test('messages that jobs have buffered are sent when a child is replaced and when the worker stops', async () => {
  const { worker, enqueue } = start(['--max-tasks-per-child', '1']);
  const names = ['buffer', 'buffer-in-child'];
  for (const name of names) await (await enqueue(name, { name })).result();
  await worker.stop();
  const { client } = new App(broker.url);
  const popped = await Promise.all(names.map((name) => client.queue(name).wait(false).pop()));
  assert.deepEqual(
    popped.map(({ length }) => length),
    [1, 1],
  );
});

test('Prometheus accepts the metrics', { skip: without('promtool') }, async () => {
  const { worker, enqueue } = start(['--health-port', '0']);
  await (await enqueue('secret')).result();
  const file = join(directory, 'metrics');
  await writeFile(file, (await worker.get('/metrics')).text);
  assert.equal(await new Program(['sh', '-c', 'promtool check metrics < "$0"', file]).output(), '');
});

test('a timeout and a cancellation kill the child, a crash is retried, and hooks see the failures', async () => {
  const { worker, enqueue } = start();
  await assert.rejects((await enqueue('limited')).result(), /TimeoutError: the job ran for more than 0.2 s/);
  await assert.rejects((await enqueue('exit')).result(), /ChildProcessError: the task's process exited with code 3/);
  await worker.printed(/hook: limited TimeoutError.*(hook: exit ChildProcessError.*){2}/s);
  worker.stdout = '';
  const ref = await enqueue('spin');
  const [, pid] = await worker.printed(/spinning in (\d+)\n/);
  await ref.cancel();
  await until(async () => !isRunning(pid), 'the child is killed');
  await worker.stop();
  assert.doesNotMatch(worker.stdout, /hook/);
});

test('a busy child ends with its worker, whether that is stopped or killed', async () => {
  for (const signal of ['SIGTERM', 'SIGKILL']) {
    const { worker, enqueue } = start(['--grace', '100ms']);
    const ref = await enqueue('spin');
    const [, pid] = await worker.printed(/spinning in (\d+)\n/);
    worker.child.kill(signal);
    assert.equal(await worker.exitCode, signal === 'SIGTERM' ? 0 : null);
    await until(async () => !isRunning(pid), 'the child has ended');
    assert.equal((await ref.status()).state, signal === 'SIGTERM' ? 'retrying' : 'leased');
  }
});

test('the programs of running jobs end with a worker that is killed', async () => {
  for (const name of ['convert', 'convert-in-child']) {
    const { worker, enqueue } = start();
    await enqueue(name);
    const [, pid] = await worker.printed(/converting in (\d+)\n/);
    await (await enqueue('secret')).result();
    worker.child.kill('SIGKILL');
    await until(async () => !isRunning(pid), `the program of ${name} has ended`);
  }
});

test('a killed worker ends programs however they were started, unless they are detached', async (t) => {
  const { worker, enqueue } = start();
  await enqueue('start-programs');
  const pids = (await worker.printed(/started ([\d ]+)\n/))[1].split(' ').map(Number);
  t.after(() => pids.filter(isRunning).map((pid) => process.kill(pid, 'SIGKILL')));
  const [detached, ...others] = pids;
  worker.child.kill('SIGKILL');
  await until(async () => !others.some(isRunning), 'the programs have ended');
  assert.ok(isRunning(detached));
});

test('a killed application ends the synchronous programs of its jobs, and not its own', async (t) => {
  const main = fileURLToPath(new URL('./embedded-worker.js', import.meta.url));
  const application = new Program([process.execPath, main], { LANEMQ_URL: broker.url, QUEUE: 'embedded' });
  const own = (await application.printed(/own ([\d ]+)\n/))[1].split(' ').map(Number);
  await new App(broker.url).queue('embedded').declare({ name: 'start-programs' }).enqueue();
  const pids = (await application.printed(/started ([\d ]+)\n/))[1].split(' ').map(Number);
  t.after(() => [...own, ...pids].filter(isRunning).map((pid) => process.kill(pid, 'SIGKILL')));
  const [detached, ...others] = pids;
  application.child.kill('SIGKILL');
  await until(async () => !others.some(isRunning), 'the programs have ended');
  assert.ok(isRunning(detached) && own.every(isRunning));
});

test('a program that a finished job has left running outlives the worker', async (t) => {
  const { worker, enqueue } = start();
  const pid = await (await enqueue('daemon')).result();
  t.after(() => process.kill(pid));
  await worker.stop();
  await start().worker.printed(/is ready/);
  assert.ok(isRunning(pid));
});

test('a child streams its output while it computes', async () => {
  const until = join(directory, 'seen');
  const seen = [];
  for await (const { chunks } of (await start().enqueue('render', { until })).output()) {
    if (seen.push(...chunks) === 3) await writeFile(until, '');
  }
  assert.deepEqual(seen, ['é'.repeat(300_000), 'a\u2028b\r', 'last']);
});

test("lanemq-worker takes the same flags, and its children get Node's flags without the debugger's", async () => {
  const node = [process.execPath, '--inspect-port', '9230', '--require', 'node:os', '--inspect-publish-uid', 'http'];
  const command = [...node, 'packages/tasks/bin/lanemq-worker.js'];
  const flags = ['--queue-concurrency', 'own=3', '--strict-order'];
  const worker = new Program([...command, tasks, ...flags], { LANEMQ_URL: broker.url, QUEUE: 'own' });
  await worker.printed(/is ready, with 3 slots/);
  await (await new App(broker.url).queue('own').declare({ name: 'pid' }).enqueue()).result();
  await worker.stop();
  assert.match(await new Program([...command, '--help']).output(), /--max-tasks-per-child <count>/);
  assert.equal(await new Program([...command, tasks, '--slots=1']).exitCode, 2);
});

test('a bundled worker with process tasks says what to leave out of the bundle', async () => {
  const contents = `import { App } from 'lanemq/tasks'; import { Worker } from 'lanemq/tasks/worker';
    const app = new App(); app.queue('a').task({ name: 'a', runIn: 'process' }, () => {});
    new Worker(app, { module: 'tasks.js' }).run();`;
  for (const [format, name] of [
    ['cjs', 'bundle.cjs'],
    ['esm', 'bundle.mjs'],
  ] as const) {
    const outfile = join(directory, name);
    const stdin = { contents, resolveDir: import.meta.dirname };
    await build({ stdin, outfile, format, bundle: true, platform: 'node', logLevel: 'error' });
    const worker = new Program([process.execPath, outfile], { LANEMQ_URL: broker.url });
    assert.equal(await worker.exitCode, 1);
    assert.match(worker.stderr, /mark lanemq and @lanemq\/tasks as external/);
  }
});

test('a child that cannot start stops the worker, and costs the job nothing', async () => {
  const BROKEN = join(directory, 'broken');
  const { worker, enqueue } = start(['--max-tasks-per-child', '1'], { BROKEN });
  await (await enqueue('pid')).result();
  await writeFile(BROKEN, '');
  const refs = await Promise.all([1, 2, 3, 4, 5].map(() => enqueue('pid')));
  assert.equal(await worker.exitCode, 1);
  for (const ref of refs) assert.deepEqual((await ref.status()).attempts, 0);
  const next = start([], { BROKEN }).worker;
  assert.equal(await next.exitCode, 1);
  assert.match(next.stderr, /could not load its tasks: Error: the deploy is broken/);
});

test('a frozen idle child is replaced, and a stop returns a job whose child is still starting', async (t) => {
  const SLOW = join(directory, 'slow');
  const { worker, enqueue } = start(['--grace', '1h'], { SLOW });
  const { pid } = await (await enqueue('pid')).result();
  process.kill(pid, 'SIGSTOP');
  t.after(() => isRunning(pid) && process.kill(pid, 'SIGKILL'));
  await writeFile(SLOW, '');
  const ref = await enqueue('pid');
  await worker.printed(/loading/);
  assert.equal(isRunning(pid), false);
  worker.child.kill('SIGTERM');
  await eventually(async () => (await ref.status()).state === 'pending', 30_000, 'it is returned');
  assert.deepEqual([await worker.exitCode, (await ref.status()).attempts], [0, 0]);
});

test('a job that cannot be stopped is returned at the exit, also after a second signal', async () => {
  const stop = async (grace: string, signals: number): Promise<number> => {
    const { worker, enqueue } = start(['--grace', grace]);
    const ref = await enqueue('deaf');
    await worker.printed(/ignoring the signal/);
    worker.child.kill('SIGTERM');
    await worker.printed(/the worker stops within/);
    if (signals === 2) worker.child.kill('SIGTERM');
    const code = await worker.exitCode;
    // The worker may exit before a slow broker has stored the ack.
    await eventually(async () => (await ref.status()).state === 'retrying', 30_000, 'it is returned within its lease');
    return code;
  };
  assert.deepEqual(await Promise.all([stop('0s', 1), stop('1h', 2)]), [1, 143]);
});

test('--watch restarts the worker when an imported file changes', async (t) => {
  const [main, imported] = ['main.mjs', 'imported.mjs'].map((name) => join(directory, name));
  await writeFile(imported, 'console.log("first", process.pid)');
  await writeFile(main, `import './imported.mjs'; export * from ${JSON.stringify(tasks)};`);
  const { worker, enqueue } = start(['--watch'], {}, main);
  t.after(() => worker.child.kill('SIGTERM'));
  await (await enqueue('pid')).result();
  await writeFile(imported, 'console.log("second", process.pid)');
  await worker.printed(/first.*is ready.*second.*is ready/s);
  const { pid } = await (await enqueue('pid')).result();
  assert.match(worker.stdout, new RegExp(`second ${pid}\n`));
  worker.child.kill('SIGTERM');
  await worker.exitCode;
  await until(async () => !worker.stdout.match(/(?<=(first|second) )\d+/g).some(isRunning), 'all have ended');
});

test('with --watch, --inspect debugs the worker and not its supervisor', async (t) => {
  const main = join(directory, 'inspected.mjs');
  const report = 'import { url } from "node:inspector"; console.log("inspector:", url());';
  await writeFile(main, `${report} export * from ${JSON.stringify(tasks)};`);
  const probe = createServer();
  await once(probe.listen(0, '127.0.0.1'), 'listening');
  const { port } = probe.address();
  await once(probe.close(), 'close');
  const command = [process.execPath, `--inspect=127.0.0.1:${port}`, brokerMain, 'worker', main, '--watch'];
  const worker = new Program(command, { LANEMQ_URL: broker.url, QUEUE: 'inspected' });
  t.after(() => worker.child.kill('SIGTERM'));
  assert.match((await worker.printed(/inspector: (\S+)/))[1], new RegExp(`^ws://127.0.0.1:${port}/`));
  await worker.printed(/is ready/);
  worker.child.kill('SIGTERM');
  await worker.exitCode;
});

test('mistakes are named', async () => {
  const empty = join(directory, 'empty.mjs');
  await writeFile(empty, 'export const a = 1;');
  const mistakes = [
    [[], join(directory, 'missing.js'), 2, /there is no file/],
    [[], empty, 1, /must export one App/],
    [['--queues', 'other'], tasks, 1, /no handlers in a queue other/],
    [['--queue-concurrency', 'other=1'], tasks, 1, /queue other has a concurrency, but/],
    [['--queue-concurrency', '5'], tasks, 2, /takes QUEUE=COUNT/],
    [['--max-memory-per-child', '200000'], tasks, 2, /at least 1MiB/],
  ];
  for (const [flags, module, code, text] of mistakes) {
    const { worker } = start(flags, {}, module);
    assert.equal(await worker.exitCode, code);
    assert.match(worker.stderr, text);
  }
});
