/**
 * Runs compiled test files, each in its own process, and ends with one line of totals.
 *
 *   node scripts/test.mjs [--suite quick|extended|full] [--only SUBSTRING]... [--shards N] [--concurrency N] [--verbose] [--again]
 *
 * The default suite is quick, or full with --only or --shards. --verbose prints the output of passing files too.
 * --again reruns failed files alone, to show whether a failure depends on load; the first result still counts.
 * The exit code is 1 when a test failed or none ran.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { availableParallelism, setPriority } from 'node:os';
import { fileURLToPath } from 'node:url';
import { parseArgs, stripVTControlCharacters } from 'node:util';
import { isCluster, isPromiseHeavy, isSimulation, jobsOf } from './test-suites.mjs';

const { values } = parseArgs({
  options: {
    suite: { type: 'string' },
    only: { type: 'string', multiple: true },
    shards: { type: 'string' },
    concurrency: { type: 'string' },
    verbose: { type: 'boolean', default: false },
    again: { type: 'boolean', default: false },
  },
});
const root = fileURLToPath(new URL('..', import.meta.url));
/** Ends a file that hangs. */
const fileMinutesMax = process.env.LANEMQ_TEST_SLOW === '1' ? 120 : 20;

/** A test process is too short-lived for eager optimization and parallel collection to pay. Child processes keep the defaults. */
const v8Flags = [
  '--min-semi-space-size=16',
  '--single-threaded-gc',
  process.version.startsWith('v20.') ? '--interrupt-budget=2000000' : '--invocation-count-for-turbofan=30000',
];

const compiled = (file) => file.replace('tests/', 'dist/tests/').replace(/\.ts$/, '.js');
const print = (text) => process.stdout.write(`${text}\n`);

/** Each file leads a process group, so that its brokers and servers end with it. */
const groups = new Set();
function endGroup(pid) {
  groups.delete(pid);
  try {
    process.kill(-pid, 'SIGKILL');
  } catch (error) {
    if (error.code !== 'ESRCH') throw error;
  }
}
process.on('exit', () => groups.forEach(endGroup));
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));

/** With NODE_EXTRA_CA_CERTS, each Node process parses all certificates at its start. Only npm needs it: see tests/install/sandbox.ts. */
const { NODE_EXTRA_CA_CERTS: NPM_EXTRA_CA_CERTS, ...inherited } = process.env;

/**
 * Leaves a process only the CPU time that others do not want.
 * @param {number} pid
 */
function giveWay(pid) {
  setPriority(pid, 19);
  // Where Linux shares the CPU between sessions first, the priority of the session counts.
  if (existsSync(`/proc/${pid}/autogroup`)) writeFileSync(`/proc/${pid}/autogroup`, '19');
}

/** @param {import('./test-suites.mjs').Job} job */
async function run(job, isFiller = false) {
  const startedAtMs = performance.now();
  const preload = isPromiseHeavy(job) ? ['--require', `${root}scripts/untracked-promises.cjs`] : [];
  const child = spawn(process.execPath, [...v8Flags, ...preload, '--test-reporter=spec', compiled(job.file)], {
    cwd: root,
    env: { ...inherited, NPM_EXTRA_CA_CERTS, ...(job.shards && { LANEMQ_TEST_SHARDS: job.shards }) },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  groups.add(child.pid);
  if (isFiller) giveWay(child.pid);
  const minutesMax = isFiller ? 120 : fileMinutesMax;
  let output = '';
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text));
  const timer = setTimeout(() => {
    output += `\nkilled after ${minutesMax} minutes`;
    child.kill('SIGKILL');
  }, minutesMax * 60_000);
  child.once('exit', () => endGroup(child.pid));
  const [code] = await once(child, 'close');
  clearTimeout(timer);

  const plain = stripVTControlCharacters(output);
  const count = (name) => Number(new RegExp(`^ℹ ${name} (\\d+)$`, 'm').exec(plain)?.[1] ?? 0);
  // A crash, an early exit or a failed hook fails no single test.
  const isBroken = code !== 0 || count('tests') + count('suites') === 0 || /^✖ /m.test(plain);
  const failed = count('fail') + count('cancelled') || Number(isBroken);
  const skipped = count('skipped') + count('todo');
  const name = job.shards ? `${job.file} (${job.shards} shards)` : job.file;
  const seconds = ((performance.now() - startedAtMs) / 1000).toFixed(1);
  if (failed > 0 || values.verbose) print(output);
  print(`${failed > 0 ? 'FAIL' : 'ok  '} ${seconds.padStart(6)} s  ${name}${skipped ? `, ${skipped} skipped` : ''}`);
  return { job, name, passed: count('pass'), failed, skipped };
}

const suite = values.suite ?? (values.only || values.shards ? 'full' : 'quick');
const jobs = jobsOf(suite, values.shards).filter(
  ({ file }) => values.only?.some((word) => file.includes(word) || compiled(file).includes(word)) ?? true,
);
if (values.suite !== undefined && suite !== 'quick') {
  const { missingPrerequisites } = await import('../dist/tests/prerequisites.js');
  const missing = await missingPrerequisites();
  if (missing.length > 0) {
    print(`The ${suite} suite cannot run:\n${missing.join('\n')}\n\n0 passed, ${missing.length} failed`);
    process.exit(1);
  }
}

const results = [];
/** @type {(queue: import('./test-suites.mjs').Job[], concurrency: number) => Promise<unknown>} */
function runAll(queue, concurrency) {
  const workers = Array.from({ length: Number(values.concurrency ?? concurrency) }, async () => {
    while (queue.length > 0) results.push(await run(queue.shift()));
  });
  return Promise.all(workers);
}

const clusters = jobs.filter(isCluster);
const others = jobs.filter((job) => !isCluster(job));
/** Simulations have no real clock, so they can run in the time that clusters spend waiting. */
async function fillIdleTime() {
  while (values.concurrency === undefined && clusters.length > 0 && others.some(isSimulation)) {
    results.push(await run(others.splice(others.findIndex(isSimulation), 1)[0], true));
  }
}
// One cluster per core, because starved leaders fail over. Other files are more, because they also wait for disks and sockets.
await Promise.all([runAll(clusters, availableParallelism()), fillIdleTime()]);
await runAll(others, availableParallelism() + 2);

for (const { job, name } of results.filter(({ failed }) => failed > 0)) {
  print(`failed: ${name}`);
  if (values.again) await run(job);
}
const total = (kind) => results.reduce((sum, result) => sum + result[kind], 0);
print(
  `\n${total('passed')} passed, ${total('failed')} failed${total('skipped') ? `, ${total('skipped')} skipped` : ''}`,
);
process.exitCode = total('failed') > 0 || total('passed') === 0 ? 1 : 0;
