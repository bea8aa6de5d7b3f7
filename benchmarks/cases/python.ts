/** The Python SDK beside other task queues. Each has one Python process, and a server that syncs every write. */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { median } from '../fairness/target.ts';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { processUsage } from '../support/process-usage.ts';
import { installPython, pythonVariables } from '../support/python-environment.ts';
import { postgres, redis, type Server } from '../support/url-servers.ts';
import type { BenchCase } from './case.ts';

interface System {
  /** Defines the task, and enqueues the jobs when it is run. */
  readonly module: string;
  readonly server: (options: BenchOptions) => Promise<Server>;
  /** What follows `python -m`. */
  readonly worker: (module: string, slots: number) => string;
}

const lanemq = {
  server: BenchBroker.start,
  worker: (module: string, slots: number) => `lanemq worker ${module}:app --concurrency ${slots}`,
};

const systems: Readonly<Record<string, System>> = {
  'LaneMQ, async def': { module: 'with_lanemq_async', ...lanemq },
  'LaneMQ, def': { module: 'with_lanemq', ...lanemq },
  Celery: {
    module: 'with_celery',
    server: redis,
    worker: (module, slots) => `celery -q -A ${module} worker -P ${slots > 1 ? 'threads' : 'solo'} -c ${slots}`,
  },
  Dramatiq: {
    module: 'with_dramatiq',
    server: redis,
    worker: (module, slots) => `dramatiq ${module} --processes 1 --threads ${slots} --skip-logging`,
  },
  Taskiq: {
    module: 'with_taskiq',
    server: redis,
    worker: (module, slots) => `taskiq worker ${module}:broker -w 1 --max-async-tasks ${slots} --log-level ERROR`,
  },
  Procrastinate: {
    module: 'with_procrastinate',
    server: postgres,
    worker: (module, slots) => `procrastinate --log-level error --app ${module}.app worker --concurrency ${slots}`,
  },
};

interface Workload {
  readonly taskMs: number;
  readonly slots: number;
}

/** Some systems are faster with one slot, so the empty task runs with both. */
const workloads: Readonly<Record<string, Workload>> = {
  'empty, 1 slot': { taskMs: 0, slots: 1 },
  'empty, 100 slots': { taskMs: 0, slots: 100 },
  '50 ms, 100 slots': { taskMs: 50, slots: 100 },
};

/** Resident memory of a process and its descendants. */
function residentMb(pid: number): number {
  const children = readFileSync(`/proc/${pid}/task/${pid}/children`, 'latin1').match(/\d+/g) ?? [];
  const own = processUsage(pid).rssBytes / 1024 ** 2;
  return children.reduce((sum, child) => sum + residentMb(Number(child)), own);
}

function environment(url: string, jobs: number, taskMs: number, counter: string): NodeJS.ProcessEnv {
  const settings = { BENCH_URL: url, BENCH_JOBS: `${jobs}`, BENCH_TASK_MS: `${taskMs}`, BENCH_COUNTER: counter };
  return { ...process.env, ...settings, ...pythonVariables, C_FORCE_ROOT: '1' };
}

function versionOf(interpreter: string): string {
  return execFileSync(interpreter, ['--version'], { encoding: 'utf8' }).trim();
}

async function measure(
  options: BenchOptions,
  python: string,
  system: System,
  { taskMs, slots }: Workload,
): Promise<Record<string, number>> {
  const jobs = options.messages ?? 15_000;
  const counter = join(options.folder, 'counter');
  writeFileSync(counter, '');
  const server = await system.server(options);
  const env = environment(server.url, jobs, taskMs, counter);
  const start = (command: string) =>
    spawn(python, ['-m', ...command.split(' ')], { env, stdio: ['ignore', 'ignore', 'inherit'], detached: true });

  const enqueuedAtMs = performance.now();
  const [code] = await once(start(system.module), 'exit');
  if (code !== 0) throw new Error(`${system.module} could not enqueue`);
  const enqueueSeconds = (performance.now() - enqueuedAtMs) / 1000;

  const worker = start(system.worker(system.module, slots));
  const ended = once(worker, 'exit');
  // Some workers have a supervising process.
  const killGroup = (): void => void process.kill(-(worker.pid as number), 'SIGKILL');
  process.once('exit', killGroup);
  const runUntil = async (count: number, seconds: number): Promise<{ done: number; atMs: number }> => {
    const endMs = performance.now() + seconds * 1000;
    while (statSync(counter).size < count && performance.now() < endMs) {
      if (worker.exitCode !== null) throw new Error(`the worker of ${system.module} ended`);
      await delay(10);
    }
    return { done: statSync(counter).size, atMs: performance.now() };
  };
  await runUntil(1, 60);
  const first = await runUntil(jobs * 0.1, 2);
  const last = await runUntil(jobs * 0.9, options.seconds);
  const workerMb = residentMb(worker.pid as number);
  process.off('exit', killGroup);
  killGroup();
  await ended;
  await server.end();
  const rate = ((last.done - first.done) * 1000) / (last.atMs - first.atMs);
  return { 'jobs/s': rate, 'worker MB': workerMb, 'enqueued/s': jobs / enqueueSeconds };
}

export const python: BenchCase = {
  id: 'python',
  async run(given) {
    const options = { ...given, folder: mkdtempSync(join(given.folder, 'python-')) };
    const interpreter = installPython(options.folder);
    const table: Record<string, string | number>[] = [];
    for (const workload of chosen(Object.keys(workloads), options.only)) {
      for (const system of chosen(Object.keys(systems), options.only)) {
        const results = await measure(options, interpreter, systems[system], workloads[workload]);
        table.push({ workload, system, ...results });
      }
    }
    const shape = { python: versionOf(interpreter) };
    rmSync(options.folder, { recursive: true });
    return { name: 'python', question: 'one worker process drains a backlog', shape, phases: [], facts: {}, table };
  },
};

/** The arguments of `enqueue_singly.py`. */
const producers = [
  { system: 'LaneMQ, enqueue', server: lanemq.server, call: ['with_lanemq:enqueue', 'sync'] },
  { system: 'Dramatiq', server: redis, call: ['with_dramatiq:send', 'sync'] },
  { system: 'Celery', server: redis, call: ['with_celery:delay', 'sync'] },
  { system: 'LaneMQ, aenqueue', server: lanemq.server, call: ['with_lanemq_async:aenqueue', 'async'] },
  { system: 'Taskiq', server: redis, call: ['with_taskiq:kiq', 'async'] },
];
const rounds = 5;

export const pythonEnqueue: BenchCase = {
  id: 'python-enqueue',
  async run(given) {
    const options = { ...given, folder: mkdtempSync(join(given.folder, 'python-')) };
    const interpreter = installPython(options.folder);
    const jobs = options.messages ?? 3000;
    const runs = [];
    for (const producer of producers) {
      const server = await producer.server(options);
      runs.push({ ...producer, server, wallSeconds: [] as number[], cpuSeconds: [] as number[] });
    }
    // The systems take turns, so that a slow spell of the disk meets them all.
    for (let round = 0; round < rounds; round++) {
      for (const run of runs) {
        const env = environment(run.server.url, jobs, 0, '/dev/null');
        const { stdout } = await promisify(execFile)(interpreter, ['-m', 'enqueue_singly', ...run.call], { env });
        const [wall, cpu] = JSON.parse(stdout) as [number, number];
        run.wallSeconds.push(wall);
        run.cpuSeconds.push(cpu);
      }
    }
    for (const { server } of runs) await server.end();
    const dramatiqSeconds = median(runs.find(({ system }) => system === 'Dramatiq')?.wallSeconds ?? []);
    const table = runs.map(({ system, wallSeconds, cpuSeconds }) => ({
      system,
      'jobs/s': jobs / median(wallSeconds),
      '× Dramatiq': dramatiqSeconds / median(wallSeconds),
      'Python CPU µs/job': (median(cpuSeconds) * 1e6) / jobs,
    }));
    const shape = { python: versionOf(interpreter), jobs, rounds };
    rmSync(options.folder, { recursive: true });
    const question = 'one process enqueues one job at a time';
    return { name: 'python-enqueue', question, shape, phases: [], facts: {}, table };
  },
};
