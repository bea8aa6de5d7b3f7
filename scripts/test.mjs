/**
 * Runs compiled test files, a batch of them in each process, and ends with one line of totals.
 *
 *   node scripts/test.mjs [--suite quick|extended|full] [--soak PART] [--only SUBSTRING]... [--changed COMMIT]
 *                         [--shards N] [--concurrency N] [--timeout SECONDS] [--verbose] [--again]
 *
 * The default suite is quick, or every file with --only or --shards. --changed keeps the files that the changes since a
 * commit can affect. --timeout is how long a file may go
 * without a test that starts or ends. --verbose prints the output of passing files too. --again reruns failed files alone,
 * to show whether a failure depends on load or on earlier files; the first result still counts.
 * The exit code is 1 when a test failed or none ran.
 */
import { spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { spareCpu } from './test-load.mjs';
import { batchesOf, compiled, isCluster, isSimulated, jobsOf, soakJobsOf, timeoutSecondsOf } from './test-suites.mjs';

const { values } = parseArgs({
  options: {
    suite: { type: 'string' },
    soak: { type: 'string' },
    changed: { type: 'string' },
    only: { type: 'string', multiple: true },
    shards: { type: 'string' },
    concurrency: { type: 'string' },
    timeout: { type: 'string' },
    verbose: { type: 'boolean', default: false },
    again: { type: 'boolean', default: false },
  },
});
if (values.soak !== undefined && (values.suite ?? values.shards) !== undefined)
  throw new Error('--soak cannot be combined with --suite or --shards');
const root = fileURLToPath(new URL('..', import.meta.url));
// The files that the soak repeats on three shards keep their usual size.
if (![undefined, 'shards'].includes(values.soak)) process.env.LANEMQ_TEST_SLOW = '1';
const isSlow = process.env.LANEMQ_TEST_SLOW === '1';
process.env.LANEMQ_TEST_SEED ??= String(isSlow ? randomInt(2 ** 31) : 1);

/**
 * A test process is too short-lived for eager optimization and parallel collection to pay. A compiler thread can also deadlock
 * with the exit of its process: https://github.com/nodejs/node/issues/54918.
 * @type {(batch: import('./test-suites.mjs').Job[]) => string[]}
 */
function nodeArgsOf(batch) {
  const [job] = batch;
  return [
    '--min-semi-space-size=16',
    '--single-threaded',
    '--invocation-count-for-turbofan=30000',
    '--initial-old-space-size=512',
    '--heap-growing-percent=400',
    // Each start of a broker allocates large buffers. By default, V8 marks the whole heap after every 64 MB of them.
    '--external-memory-accounted-in-global-limit',
    ...(isSimulated(job) ? ['--require', `${root}scripts/untracked-promises.cjs`] : []),
    ...(batch.some(({ file }) => readFileSync(root + file, 'utf8').includes("'fast-check'"))
      ? ['--import', `${root}scripts/seed-properties.mjs`]
      : []),
    `--test-reporter=${root}scripts/test-reporter.mjs`,
  ];
}

const print = (text) => process.stdout.write(`${text}\n`);

/** Each batch leads a process group, so that its brokers and servers end with it. */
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

/** With NODE_EXTRA_CA_CERTS, each Node process parses all certificates at its start. Only npm needs it: see tests/support/sandbox.ts. */
const { NODE_EXTRA_CA_CERTS: NPM_EXTRA_CA_CERTS, ...inherited } = process.env;

/**
 * Each start of a simulated broker allocates large buffers that stay mostly unused. With a fixed threshold, glibc maps them
 * instead of filling them with zeros: see mallopt(3).
 */
const mappedBuffers = { MALLOC_MMAP_THRESHOLD_: '1000000', MALLOC_TRIM_THRESHOLD_: String(2 ** 28) };

/** @type {{ job: import('./test-suites.mjs').Job, name: string, passed: number, failed: number, skipped: number }[]} */
const results = [];

/**
 * Runs the files in one process, and adds to `results`. After one that fails, the rest get a new one.
 * @param {import('./test-suites.mjs').Job[]} batch
 */
async function run(batch) {
  const [{ shards }] = batch;
  const args = [...nodeArgsOf(batch), 'scripts/test-batch.mjs', ...batch.map(({ file }) => file)];
  const child = spawn(process.execPath, args, {
    cwd: root,
    env: {
      ...inherited,
      NPM_EXTRA_CA_CERTS,
      ...(isSimulated(batch[0]) && mappedBuffers),
      ...(shards && { LANEMQ_TEST_SHARDS: shards }),
    },
    stdio: ['ignore', 'pipe', 'pipe', 'pipe'],
    detached: true,
  });
  groups.add(child.pid);
  child.once('exit', () => {
    endGroup(child.pid);
    // A process that has left the group may still hold these pipes.
    for (const stream of [child.stdout, child.stderr]) setTimeout(() => stream.destroy(), 2000).unref();
  });
  const closed = once(child, 'close');

  const variant = shards ? ` (${shards} shards)` : '';
  const remaining = [...batch];
  let counts = { passed: 0, failed: 0, skipped: 0 };
  let output = '';
  const errors = new Set();
  let startedAtMs = performance.now();
  /** Ends the report of the first remaining file. `fault` is a failure that belongs to no single test. */
  function finish(fault) {
    const job = remaining.shift();
    const name = job.file + variant;
    const { failed, skipped } = Object.assign(counts, fault && { failed: counts.failed + 1 });
    const earlier = batch.slice(0, batch.indexOf(job)).map(({ file }) => file);
    const unprinted = [...errors].filter((error) => !output.includes(error));
    if (fault) output += `${[...unprinted, `✖ ${job.file}: ${fault}`].join('\n')}\n`;
    if (failed > 0 && earlier.length > 0) output += `Earlier in the same process: ${earlier.join(' ')}\n`;
    // The network soak reports the pause of each fault.
    if (failed > 0 || values.verbose || values.soak === 'network') print(output);
    const seconds = ((performance.now() - startedAtMs) / 1000).toFixed(1);
    print(`${failed > 0 ? 'FAIL' : 'ok  '} ${seconds.padStart(6)} s  ${name}${skipped ? `, ${skipped} skipped` : ''}`);
    results.push({ job, name, ...counts });
    counts = { passed: 0, failed: 0, skipped: 0 };
    output = '';
    errors.clear();
    startedAtMs = performance.now();
  }
  const emptiness = () => (counts.passed + counts.failed + counts.skipped === 0 ? 'it has no tests' : undefined);

  const running = [];
  const seconds = Number(values.timeout ?? timeoutSecondsOf(batch[0], isSlow));
  let hang;
  const timer = setTimeout(() => {
    hang = `killed after ${seconds} s without progress, in ${running.join(' > ') || 'its exit'}`;
    child.kill('SIGKILL');
  }, seconds * 1000);
  let isComplete = false;
  for (const stream of [child.stdout, child.stderr]) stream.setEncoding('utf8').on('data', (text) => (output += text));
  for await (const line of createInterface({ input: child.stdio[3] })) {
    const { loading, started, ended, outcome, text, error, isFinal } = JSON.parse(line);
    timer.refresh();
    if (started !== undefined) running.push(started);
    if (running.includes(ended)) running.splice(running.lastIndexOf(ended), 1);
    if (outcome !== undefined) counts[outcome]++;
    if (text !== undefined && (outcome !== 'passed' || values.verbose)) output += `${text}\n`;
    if (loading !== undefined && loading !== remaining[0].file) finish(emptiness());
    if (error !== undefined) errors.add(error);
    if (isFinal) isComplete = true;
  }
  const [code, signal] = await closed;
  clearTimeout(timer);
  const hasEndedWell = code === 0 ? isComplete : code === 1 && counts.failed > 0;
  finish(hang ?? (hasEndedWell ? emptiness() : `its process ended with ${signal ?? `code ${code}`}`));
  if (remaining.length > 0) await run(remaining);
}

const suite = values.suite ?? (values.only || values.shards ? 'all' : 'quick');
let jobs = values.soak === undefined ? jobsOf(suite, values.shards) : soakJobsOf(values.soak);
if (values.only !== undefined) {
  const isNamed = ({ file }, word) => file.includes(word) || compiled(file).includes(word);
  const unknown = values.only.filter((word) => !jobs.some((job) => isNamed(job, word)));
  if (unknown.length > 0) throw new Error(`--only matches no test file of this suite: ${unknown.join(', ')}`);
  jobs = jobs.filter((job) => values.only.some((word) => isNamed(job, word)));
}
if (values.changed !== undefined) {
  const { affectedBy, changedSince } = await import('./affected-tests.mjs');
  const changed = changedSince(values.changed);
  const isAffected = affectedBy(changed);
  const edited = jobsOf('all').filter(({ file }) => changed.includes(file) && !jobs.some((job) => job.file === file));
  jobs = [...edited, ...jobs.filter(({ file }) => isAffected(file))];
}
if (isSlow) print(`LANEMQ_TEST_SEED=${process.env.LANEMQ_TEST_SEED}`);
if (values.soak !== undefined || ['extended', 'full'].includes(suite)) {
  const { missingPrerequisites } = await import('../dist/tests/support/prerequisites.js');
  const missing = await missingPrerequisites(jobs.map(({ file }) => file));
  if (missing.length > 0) {
    print(`These tests cannot run:\n${missing.join('\n')}\n\n0 passed, ${missing.length} failed`);
    process.exit(1);
  }
}

const batches = batchesOf(jobs, isSlow);
let clusters = 0;
/** @param {boolean} needsSpareCpu */
async function work(needsSpareCpu) {
  for (;;) {
    if (needsSpareCpu) await spareCpu(() => batches.length > 0);
    // Clusters mostly wait, so they start first. Few run at once, because some of their tests have short leases.
    const cluster =
      clusters < availableParallelism() + (isSlow ? 0 : 1) ? batches.findIndex(([job]) => isCluster(job)) : -1;
    const next = cluster >= 0 ? cluster : batches.findIndex(([job]) => !isCluster(job));
    if (next < 0) return;
    if (next === cluster) clusters++;
    await run(batches.splice(next, 1)[0]);
    if (next === cluster) clusters--;
  }
}
// More processes than cores, because they also wait for disks and sockets, and clusters for each other. Those beyond the cores
// start only while a core is idle. On an overloaded machine, leases expire and work is repeated, which adds to the overload.
const concurrency = Number(
  values.concurrency ?? availableParallelism() + (isSlow ? 0 : batches.some(([job]) => isCluster(job)) ? 4 : 2),
);
const always = values.concurrency === undefined ? availableParallelism() : concurrency;
await Promise.all(Array.from({ length: concurrency }, (_, index) => work(index >= always)));

const counted = results.splice(0);
for (const { job, name } of counted.filter(({ failed }) => failed > 0)) {
  print(`failed: ${name}`);
  if (values.again) await run([job]);
}
const total = (kind) => counted.reduce((sum, result) => sum + result[kind], 0);
print(
  `\n${total('passed')} passed, ${total('failed')} failed${total('skipped') ? `, ${total('skipped')} skipped` : ''}`,
);
process.exitCode = total('failed') > 0 || total('passed') === 0 ? 1 : 0;
