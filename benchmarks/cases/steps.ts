/** Jobs with steps, children and output, beside DBOS and BullMQ's flows. Every server syncs every write. */
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import type { LatencyFigures } from '../support/latency.ts';
import { installPython, pythonVariables } from '../support/python-environment.ts';
import { postgres, redis, type Server } from '../support/url-servers.ts';
import type { BenchCase } from './case.ts';

const dbosPackage = '@dbos-inc/dbos-sdk@5.3.0';
const slots = 100;
const writers = 200;
/** DBOS has 10 connections by default in TypeScript, and 20 in Python. */
const largePool = '50';

type Language = 'TypeScript' | 'Python';
type Command = readonly [program: string, ...args: string[]];
type Row = Record<'workload' | 'system' | 'unit', string> & Record<'result' | '× peer', number | string>;

const programs = {
  lanemq: fileURLToPath(new URL('../steps/with-lanemq.js', import.meta.url)),
  dbos: fileURLToPath(new URL('../steps/with-dbos.js', import.meta.url)),
  bullmq: fileURLToPath(new URL('../steps/with-bullmq.js', import.meta.url)),
  readers: fileURLToPath(new URL('../steps/readers.js', import.meta.url)),
  tasks: fileURLToPath(new URL('../steps/tasks.js', import.meta.url)),
};
const node = (...args: string[]): Command => [process.execPath, ...args];

/** Runs the programs in a directory of its own, where it installs the peers when they are first needed. */
class Runner {
  readonly options: BenchOptions;
  #interpreter: string | undefined;
  #hasDbos = false;

  constructor(options: BenchOptions) {
    this.options = { ...options, folder: mkdtempSync(join(options.folder, 'steps-')) };
  }

  python(...args: string[]): Command {
    this.#interpreter ??= installPython(this.options.folder, 'steps-requirements.txt');
    return [this.#interpreter, '-m', ...args];
  }

  dbos(): Command {
    const args = ['install', '--prefix', this.options.folder, '--ignore-scripts', '--no-audit', '--no-fund'];
    if (!this.#hasDbos) execFileSync('npm', [...args, dbosPackage]);
    this.#hasDbos = true;
    return node(programs.dbos);
  }

  /** Resolves with the JSON that `command` prints last. It gets a new server, and `worker` runs beside it. */
  async measure<Result>(
    start: (options: BenchOptions) => Promise<Server>,
    [program, ...args]: Command,
    load: { readonly callers: number; readonly children?: readonly number[]; readonly worker?: Command },
  ): Promise<Result> {
    const server = await start(this.options);
    const env = {
      ...process.env,
      ...pythonVariables,
      BENCH_URL: server.url,
      BENCH_CALLERS: `${load.callers}`,
      BENCH_SECONDS: `${this.options.seconds / 2}`,
      BENCH_CHILDREN: JSON.stringify(load.children ?? []),
    };
    const settings = { env, cwd: this.options.folder };
    const worker = load.worker && spawn(load.worker[0], load.worker.slice(1), { ...settings, stdio: 'ignore' });
    const ended = worker && once(worker, 'exit');
    try {
      const { stdout, stderr } = await promisify(execFile)(program, args, settings);
      process.stderr.write(stderr);
      return JSON.parse(stdout.trimEnd().split('\n').at(-1) ?? '');
    } finally {
      worker?.kill('SIGKILL');
      await ended;
      await server.end();
    }
  }
}

async function stepRows(runner: Runner, language: Language, callers: number): Promise<Row[]> {
  const isPython = language === 'Python';
  const command = isPython ? runner.python('steps_lanemq') : node(programs.lanemq, 'steps');
  const own = await runner.measure<number>(BenchBroker.start, command, { callers });
  const peers: Record<string, Command> = isPython
    ? { 'DBOS, async def': runner.python('steps_dbos', 'async'), 'DBOS, def': runner.python('steps_dbos', 'sync') }
    : { DBOS: runner.dbos() };
  for (const [system, peer] of callers > 1 ? Object.entries(peers) : []) {
    peers[`${system}, pool of ${largePool}`] = [...peer, largePool];
  }
  const common = { workload: `${callers} at a time, ${language}`, unit: 'steps/s' };
  const rows = [];
  for (const [system, peer] of Object.entries(peers)) {
    rows.push({ ...common, system, result: await runner.measure<number>(postgres, peer, { callers }), '× peer': '' });
  }
  const best = Math.max(...rows.map(({ result }) => result));
  return [{ ...common, system: 'LaneMQ', result: own, '× peer': own / best }, ...rows];
}

async function childRows(runner: Runner): Promise<Row[]> {
  const middle = runner.options.messages ?? 10_000;
  const children = [Math.ceil(middle / 10), middle, middle * 10];
  const command = node(programs.lanemq, 'children');
  const own = await runner.measure<number[]>(BenchBroker.start, command, { callers: slots, children });
  const [peer] = await runner.measure<number[]>(redis, node(programs.bullmq), { callers: slots, children: [middle] });
  const rows = children.map((length, index) => ({
    workload: `${length} children`,
    system: 'LaneMQ',
    result: own[index],
    unit: 's',
    '× peer': length === middle ? peer / own[index] : '',
  }));
  return [...rows, { ...rows[1], system: 'BullMQ', result: peer, '× peer': '' }];
}

async function outputRows(runner: Runner, language: Language): Promise<Row[]> {
  const callers = runner.options.connections ?? writers;
  const concurrency = ['--concurrency', `${callers}`];
  const worker =
    language === 'Python'
      ? runner.python('lanemq', 'worker', 'steps_lanemq:app', ...concurrency)
      : node(brokerEntry, 'worker', programs.tasks, ...concurrency);
  const latency = await runner.measure<LatencyFigures>(BenchBroker.start, node(programs.readers), { callers, worker });
  const common = { workload: `output of ${callers} jobs, ${language}`, system: 'LaneMQ', '× peer': '' };
  return [
    { ...common, result: latency.p50Ms, unit: 'ms, p50' },
    { ...common, result: latency.p99Ms, unit: 'ms, p99' },
  ];
}

const workloads: Readonly<Record<string, (runner: Runner, language: Language) => Promise<Row[]>>> = {
  concurrent: (runner, language) => stepRows(runner, language, slots),
  single: (runner, language) => stepRows(runner, language, 1),
  children: async (runner, language) => (language === 'Python' ? [] : childRows(runner)),
  output: outputRows,
};

export const steps: BenchCase = {
  id: 'steps',
  async run(options) {
    const runner = new Runner(options);
    const rows: Row[] = [];
    for (const name of chosen(Object.keys(workloads), options.only)) {
      for (const language of chosen(['TypeScript', 'Python'], options.only)) {
        rows.push(...(await workloads[name](runner, language as Language)));
      }
    }
    rmSync(runner.options.folder, { recursive: true });
    const table = rows.map(({ workload, system, result, unit, ...ratio }) => ({
      workload,
      system,
      result,
      unit,
      ...ratio,
    }));
    const shape = { seconds: options.seconds / 2 };
    return { name: 'steps', question: 'jobs with steps, children and output', shape, phases: [], facts: {}, table };
  },
};
