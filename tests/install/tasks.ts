/** `lanemq/tasks` as installed: its types, the test runners, a bundler and a TypeScript loader. */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { text as textOf } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { build } from 'esbuild';
import { compile, whileRunning, withBroker } from '../support/install/checks.ts';
import { install, quiet } from '../support/install/runtimes.ts';
import { checkout, run } from '../support/sandbox.ts';

const tools = { '@sentry/node': '11.31.0', jest: '30.5.2', tsx: '4.23.18', vitest: '5.1.2', zod: '4.7.4' };
const cache = join(homedir(), '.cache/lanemq-tasks');
const toolPackage = (name: string): string => join(cache, 'node_modules', name);
const tool = (name: string): string => toolPackage(`.bin/${name}`);

const jobs = `import { App, typed } from 'lanemq/tasks';
import { z } from 'zod';
export const app = new App();
export const docs = app.queue('docs');
const input = z.object({ customer: z.string(), pages: z.number().default(2) });
export const count = docs.declare({ name: 'count', input, output: typed<number>(), account: (a) => a.customer });`;

const tasks = (extension: string) => `import { ChildProcessError } from 'lanemq/tasks';
import { count, docs } from './jobs.${extension}';
export { app, count } from './jobs.${extension}';
// Only a loader or a compiler handles an enum.
enum Words { PerPage = 100 }
count.handler(({ pages }, job) => {
  if (job.attempt === 1) throw new Error('only in the handler');
  return pages * Words.PerPage;
}, { runIn: 'process', backoff: process.env.BACKOFF ?? '1h' });
export const crash = docs.task({ name: 'crash', runIn: 'process', backoff: 0, retryOn: ChildProcessError }, (_, job) =>
  job.attempt === 1 ? process.exit(1) : 'recovered');`;

const types = `import { type Job, typed } from 'lanemq/tasks';
import { z } from 'zod';
import { app, count, docs } from './jobs.mjs';
const plain = docs.task({ name: 'plain' }, async (args: { n: number }, job) => ({ at: new Date(), n: args.n + job.attempt }));
const dated = docs.task({ name: 'dated', input: typed<{ n: number }>(), output: z.coerce.date(), lane: (a) => a.n }, ({ n }) => new Date(n));
const nightly = docs.cron('0 3 * * *', { name: 'nightly' }, (_, job: Job) => {});
type Same<A, B> = (<T>() => T extends A ? 1 : 2) extends <T>() => T extends B ? 1 : 2 ? true : false;
const results = [
  await (await plain.enqueue({ n: 1 })).result(),
  await (await dated.enqueue({ n: 1 })).result(),
  await (await nightly.enqueue()).result(),
  await (await app.enqueueMany([count.prepare({ customer: 'a' })]))[0].result(),
] as const;
true satisfies Same<typeof results, readonly [{ at: string; n: number }, Date, null, number]>;
// @ts-expect-error
plain.enqueue({ n: 'one' });
// @ts-expect-error
count.enqueue({ pages: 1 });
// @ts-expect-error
count.using(async () => {}).enqueue();
// @ts-expect-error
count.handler(() => 'many');
// @ts-expect-error
docs.task({ name: 'wrong', output: z.number() }, () => 'many');
// @ts-expect-error
docs.declare({ name: 'wrong', input: typed<{ n: number }>(), lane: (a) => a.missing });`;

/** The backoff is an hour, and the runner's timers are faked. */
const test = (imports: string, fakeTimers: string, options = '') => `${imports}
test('drains', async () => {
  const broker = await startTestBroker(app);
  ${fakeTimers};
  try {
    await count.enqueue({ customer: 'forgotten' });
    await broker.reset();
    const job = await count.enqueue({ customer: 'acme' });
    assert.equal(JSON.stringify(await broker.drain(${options})), '{"completed":1,"retried":1,"dead":0,"errors":[]}');
    assert.equal(await job.result(), 200);
  } finally {
    await broker.stop();
  }
}, 120000);`;

const esm = (module: string) => `import assert from 'node:assert';
import { startTestBroker } from 'lanemq/tasks/testing';
import { app, count } from './${module}';`;
const commonJs = `const assert = require('node:assert');
const { startTestBroker } = require('lanemq/tasks/testing');
const { app, count } = require('./out/tasks.cjs');`;

const files = {
  'package.json': '{}',
  'jobs.mts': jobs,
  'jobs.cts': jobs,
  'tasks.mts': tasks('mjs'),
  'tasks.cts': tasks('cjs'),
  'types.mts': types,
  'node.test.mjs': test(
    `import { mock, test } from 'node:test';\n${esm('out/tasks.mjs')}`,
    'mock.timers.enable({ apis: ["Date"] })',
  ),
  'vitest.test.mts': test(esm('tasks.mts'), 'vi.useFakeTimers()'),
  'jest.test.js': test(commonJs, 'jest.useFakeTimers()', "{ module: 'out/tasks.cjs' }"),
  'web.mjs': `import { app, count, docs } from './out/jobs.mjs';
    const jobs = [await count.enqueue({ customer: 'acme' }), await docs.declare({ name: 'crash' }).enqueue()];
    console.log(await jobs[0].result(), await app.job(jobs[1].id).result());`,
};

const withSentry = (hook: string) => `import * as Sentry from '@sentry/node';
import { setTimeout as sleep } from 'node:timers/promises';
import { App, RetryLater, TimeoutError } from 'lanemq/tasks';
import { startTestBroker } from 'lanemq/tasks/testing';
Sentry.init({ dsn: process.env.SENTRY_DSN });
export const app = new App({ logger: null });
${hook}
const task = (name, options, handler) => app.queue('docs').task({ name, retries: 0, ...options }, handler);
const tasks = [
  task('throws', { runIn: 'process' }, () => Promise.reject(new RangeError())),
  task('crashes', { runIn: 'process' }, () => process.exit(1)),
  task('slow', { timeout: 10 }, (_, { signal }) => sleep(60000, null, { signal })),
  task('with_user', {}, () => {
    Sentry.setUser({ id: 'customer-1' });
    throw new Error();
  }),
  task('without_user', {}, () => Promise.reject(new Error())),
  task('later', {}, (_, job) => job.attempt > 1 || Promise.reject(new RetryLater(1))),
  task('cancelled', {}, async (_, { id, signal, progress }) => {
    await app.job(id).cancel();
    progress(1);
    await sleep(60000, null, { signal });
  }),
];
if (process.send === undefined) {
  const broker = await startTestBroker(app);
  for (const each of tasks) await each.enqueue();
  await broker.drain({ module: import.meta.url, timeout: '2m' }).finally(() => broker.stop());
}`;

/** Runs the manual's hook with Sentry's SDK, which reports to a server of the test. */
async function checkSentry(cwd: string): Promise<void> {
  const manual = await readFile(join(checkout, 'docs/reference/tasks.md'), 'utf8');
  await writeFile(join(cwd, 'sentry.mjs'), withSentry(/^app\.hook\(.*?^}\);/ms.exec(manual)[0]));
  await symlink(toolPackage('@sentry'), join(cwd, 'node_modules/@sentry'));
  const reported: string[] = [];
  const server = createServer(async (request, response) => {
    const text = await textOf(request);
    const [task] = /(?<="task":")\w+/.exec(text) ?? [];
    if (task !== undefined) reported.push(text.includes('"id":"customer-1"') ? `${task} of customer-1` : task);
    response.end('{}');
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const SENTRY_DSN = `http://key@127.0.0.1:${server.address().port}/1`;
  await run(cwd, [process.execPath, 'sentry.mjs'], { ...quiet, SENTRY_DSN }).finally(() => server.close());
  assert.deepEqual(reported.sort(), ['crashes', 'slow', 'throws', 'with_user of customer-1', 'without_user']);
}

/** `project` has `lanemq` installed. */
export async function checkTasks(project: string): Promise<void> {
  await install(cache, tools);
  const cwd = join(project, 'tasks');
  await mkdir(join(cwd, 'node_modules'), { recursive: true });
  await symlink(toolPackage('zod'), join(cwd, 'node_modules/zod'));
  for (const [name, text] of Object.entries(files)) await writeFile(join(cwd, name), text);
  await writeFile(
    join(cwd, 'entries.cts'),
    "export * from 'lanemq/tasks/worker'; export * from 'lanemq/tasks/testing';",
  );
  await run(cwd, [...compile, '--outDir', 'out', 'tasks.mts', 'tasks.cts', 'types.mts', 'entries.cts']);

  assert.match(await run(cwd, [process.execPath, 'node.test.mjs']), /pass 1$/m);
  assert.match(await run(cwd, [tool('jest'), '--json', '--transform={}', 'jest.test'], quiet), /"numPassedTests":1/);
  const vitest = [tool('vitest'), 'run', '--globals', '--reporter=tap-flat', 'vitest.test'];
  assert.match(await run(cwd, vitest, quiet), /^1\.\.1\nok 1 (?!.*# SKIP)/m);

  await checkSentry(cwd);

  // A bundle for browsers fails at any import of Node.
  const bundle = {
    entryPoints: ['web.mjs'],
    outfile: 'bundle.mjs',
    bundle: true,
    format: 'esm',
    metafile: true,
  } as const;
  const { metafile } = await build({ ...bundle, absWorkingDir: cwd, platform: 'browser' });
  const inputs = Object.keys(metafile.inputs).filter((path) => !/zod|@lanemq|^(out\/jobs|web)\.mjs/.test(path));
  assert.deepEqual(
    inputs.filter((path) => !/\/tasks\/index\.js$/.test(path)),
    [],
  );
  assert.doesNotMatch(await readFile(join(cwd, 'bundle.mjs'), 'utf8'), /only in the handler|QueueRunner|RunningJob/);

  // The command is an ES module, so with CommonJS tasks the process has two copies of the package.
  const lanemq = [join(project, 'node_modules/.bin/lanemq')];
  const loader = { NODE_OPTIONS: `--import ${pathToFileURL(join(toolPackage('tsx'), 'dist/loader.mjs'))}` };
  await withBroker({ cwd, lanemq }, async (env) => {
    for (const [module, variables] of [
      ['out/tasks.cjs', {}],
      ['tasks.mts', loader],
    ] as const) {
      await whileRunning(
        cwd,
        [...lanemq, 'worker', module],
        { ...env, ...variables, BACKOFF: '1ms' },
        /ready/,
        async () => assert.equal(await run(cwd, [process.execPath, 'bundle.mjs'], env), '200 recovered'),
      );
    }
  });
}
