/** The SDK under other runtimes and frameworks, and the CLI under the conditions of a container. */
import assert from 'node:assert/strict';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, type TestContext, test } from 'node:test';
import { LaneClient } from '@lanemq/client';
import { BrokerProcess } from '../support/broker-process.ts';
import { createProject, quiet, tool } from '../support/install/runtimes.ts';
import { checkout, run } from '../support/sandbox.ts';

let broker: BrokerProcess;
let client: LaneClient;
let project: string;
before(async () => {
  broker = await BrokerProcess.start();
  client = new LaneClient(broker.url);
  const connect = `new LaneClient('${broker.url}')`;
  const route = (runtime: string) => `import { LaneClient } from '@lanemq/client';
    export const runtime = '${runtime}';
    export async function GET() {
      let job;
      await ${connect}.queue('${runtime}').limit(1).each().consume(({ data }) => { job = data; });
      return Response.json(job);
    }`;
  project = await createProject({
    'app/nodejs/route.js': route('nodejs'),
    'app/edge/route.js': route('edge'),
    'app/enqueue/route.js': `import { App } from 'lanemq/tasks';
      export const runtime = 'edge';
      const app = new App('${broker.url}');
      const task = app.queue('enqueued').declare({ name: 'resize' });
      export async function GET() {
        // Elsewhere, a batch from async functions uses setImmediate.
        await app.enqueueMany([1, 2].map(async () => task.prepare({})));
        const job = await task.enqueue({}, { key: 'k'.repeat(100) });
        return Response.json((await task.job(job.id).status()).state);
      }`,
    'waits.mjs': await readFile(join(checkout, 'tests/runtimes/waits.mjs'), 'utf8'),
    'next.config.js': 'module.exports = { outputFileTracing: false, experimental: { cpus: 1 } };',
    'worker.mjs': `import { createServer } from 'node:net';
      import { LaneClient } from '@lanemq/client';
      const server = createServer();
      await new Promise((resolve) => server.listen(0, '127.0.0.1', resolve));
      const url = 'http://127.0.0.1:' + server.address().port;
      await new Promise((resolve) => server.close(resolve));
      const refused = await new LaneClient({ url, retryAttempts: 1 }).queue('q').push(1).catch((error) => error);
      const queue = ${connect}.queue(process.argv[2]);
      await queue.push('job');
      await queue.each().consume(({ data }) => console.log(data, refused.code, refused.outcomeUnknown));`,
    'nest.cjs': `const { LaneClient } = require('@lanemq/client');
      const client = ${connect};
      class App { onModuleDestroy() { return process.argv[2] === 'closes' ? client.close() : undefined; } }
      require('@nestjs/common').Module({})(App);
      require('@nestjs/core').NestFactory.createApplicationContext(App, { logger: false }).then(async (app) => {
        app.enableShutdownHooks();
        setInterval(() => {}, 1000);
        const queue = client.queue(process.argv[2]);
        await queue.push('job');
        await queue.each().consume(({ data }) => console.log(data));
      });`,
    'timers.test.js': `for (const order of ['before', 'after']) test('timers are faked ' + order + ' the import', async () => {
        jest.resetModules();
        jest[order === 'before' ? 'useFakeTimers' : 'useRealTimers']();
        const { LaneClient } = require('@lanemq/client');
        jest.useFakeTimers();
        const queue = ${connect}.queue(order);
        const handler = jest.fn();
        await queue.push(1);
        await queue.idleMillis(300).consume(handler);
        expect(handler).toHaveBeenCalledTimes(1);
      }, 120000);`,
  });
});
after(async () => {
  await client.close();
  await broker.dispose();
  await rm(project, { recursive: true });
});

/** Starts a program, and waits for output that matches. */
async function start(t: TestContext, [command, ...args]: readonly string[], ready: RegExp) {
  const child = spawn(command, args, { cwd: project, env: quiet, stdio: ['ignore', 'pipe', 'inherit'] });
  t.after(() => child.kill('SIGKILL'));
  const ended = once(child, 'exit');
  let output = '';
  for await (const chunk of child.stdout.iterator({ destroyOnReturn: false })) {
    output += chunk;
    if (ready.test(output)) break;
  }
  assert.match(output, ready);
  return { child, output, ended };
}

for (const [name, ...flags] of [['bun'], ['deno', 'run', '--allow-net']]) {
  test(`${name} consumes, knows that a refused connection had no effect, and stops on SIGTERM`, async (t) => {
    const { child, output, ended } = await start(t, [tool(name), ...flags, 'worker.mjs', name], /\n/);
    assert.equal(output, 'job network false\n');
    child.kill('SIGTERM');
    const [code, signal] = await ended;
    assert.ok(code === 143 || signal === 'SIGTERM', `${code} ${signal}`);
  });
}

const commands = { node: [process.execPath], bun: [tool('bun')], deno: [tool('deno'), 'run', '--allow-all'] };
for (const [name, command] of Object.entries(commands)) {
  test(`${name} suspends a job for a whole wait, and survives only the stray errors of steps`, async (t) => {
    const { output, ended } = await start(t, [...command, 'waits.mjs', broker.url, `waits-${name}`], /\n/);
    assert.deepEqual([output, await ended], ['[[],2]\n', [1, null]]);
  });
}

for (const hook of ['closes', 'leaves']) {
  test(`NestJS exits on SIGTERM with a shutdown hook that ${hook} the client`, async (t) => {
    const { child, ended } = await start(t, [process.execPath, 'nest.cjs', hook], /job/);
    child.kill('SIGTERM');
    assert.deepEqual(await ended, [null, 'SIGTERM']);
  });
}

test("consume runs and ends under Jest's fake timers", async () => {
  assert.match(await run(project, [tool('jest'), '--json', '--transform={}'], quiet), /"numPassedTests":2/);
});

test('a route of Next.js gets each job once, in both runtimes, and enqueues a task at the edge', async (t) => {
  const runtimes = ['nodejs', 'edge'];
  for (const runtime of runtimes) await client.queue(runtime).pushMany([1, 2, 3].map((value) => ({ value })));
  await run(project, [tool('next'), 'build'], quiet);
  const { output } = await start(t, [tool('next'), 'start', '-H', '127.0.0.1', '-p', '0'], /Ready/);
  for (const runtime of runtimes) {
    const url = `${/http:\/\/127\.0\.0\.1:\d+/.exec(output)?.[0]}/${runtime}`;
    for (const job of [1, 2, 3]) assert.equal(await (await fetch(url)).json(), job, runtime);
  }
  assert.equal(await (await fetch(`${/http:\/\/127\.0\.0\.1:\d+/.exec(output)?.[0]}/enqueue`)).json(), 'pending');
});

const lanemq = [process.execPath, join(checkout, 'bin/lanemq.js')];
const skip = spawnSync('unshare', ['-Urpf', 'true']).status !== 0 && 'needs user namespaces';

test('as process 1, a long-running command exits on SIGTERM', { skip }, async (t) => {
  await client.queue('tailed').push('job');
  const tail = [...lanemq, 'tail', 'tailed', '--from', 'beginning', '--url', broker.url];
  const { child, ended } = await start(t, ['unshare', '-Urpf', '--kill-child', ...tail], /job/);
  const pid = Number(await readFile(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'));
  assert.ok(pid > 1);
  process.kill(pid, 'SIGTERM');
  assert.deepEqual(await ended, [143, null]);
});

test('the CLI runs without HOME and a passwd entry', { skip }, async () => {
  const stranger = ['unshare', '--map-user=54321', ...lanemq];
  const env = { PATH: process.env['PATH'] };
  await client.queue('listed').create();
  assert.match(await run(project, [...stranger, 'queues', '--url', broker.url], env), /listed/);
  await assert.rejects(run(project, [...stranger, 'profile', 'save', 'a', '--url', broker.url], env), /set HOME/);
});
