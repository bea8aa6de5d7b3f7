/** `lanemq worker`: runs the tasks of a module. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { inspect } from 'node:util';
import type { LaneError } from '@lanemq/client';
import type { WorkerOptions } from 'lanemq/tasks/worker';
import { type FlagFacts, type OperandFacts, readFlags, usage, type Values } from '../arguments.ts';
import { exitCodeOf } from '../call.ts';
import type { Command, Invocation } from '../command.ts';
import { type ExitCode, exitCode } from '../terminal.ts';
import { Given, UsageError } from '../values.ts';

const operands: readonly OperandFacts[] = [
  { name: 'module', required: true, meaning: 'File that exports the App of lanemq/tasks, or its tasks.' },
];
const watchFlags = ['--watch', '--reload'];
const flags: readonly FlagFacts[] = [
  { flag: '--concurrency', value: 'count', meaning: 'Jobs at a time, of all queues together. Default 10.' },
  { flag: '--queues', value: 'names', meaning: 'Queues to serve, comma-separated. Default: all that have a handler.' },
  { flag: '--grace', value: 'time', meaning: 'How long running jobs may go on after a signal. Default 25s.' },
  {
    flag: '--unknown-task-wait',
    value: 'time',
    meaning: 'How long a job waits for a worker with its task. Default 15m.',
  },
  { flag: '--max-tasks-per-child', value: 'count', meaning: 'Replace a child process after this many jobs.' },
  { flag: '--max-memory-per-child', value: 'size', meaning: 'Replace a child process whose RSS is above this.' },
  { flag: '--health-port', value: 'port', meaning: 'Serve /health and Prometheus /metrics on this port.' },
  { flag: '--health-host', value: 'address', meaning: 'Address of that port. Default 127.0.0.1.' },
  { flag: '--watch', meaning: 'Restart when an imported file changes. The default grace is then 1s.' },
  { flag: '--reload', meaning: 'The same as --watch.' },
];

function optionsOf(given: Given): WorkerOptions {
  const module = given.required('module');
  if (!existsSync(module)) throw new UsageError(`there is no file ${module}`);
  return {
    module,
    concurrency: given.number('--concurrency', 1, 10_000),
    queues: given.text('--queues')?.split(','),
    grace: given.duration('--grace'),
    unknownTaskWait: given.duration('--unknown-task-wait'),
    maxTasksPerChild: given.number('--max-tasks-per-child', 1, Number.MAX_SAFE_INTEGER),
    maxMemoryPerChild: given.text('--max-memory-per-child'),
    healthPort: given.number('--health-port', 0, 65_535),
    healthHost: given.text('--health-host'),
  };
}

/** Node's watch mode knows which files the worker has imported. */
async function watch(values: Values): Promise<ExitCode> {
  const kept = [...new Map([['--grace', '1s'], ...values])].filter(([name]) => !watchFlags.includes(name));
  const args = kept.map(([name, value]) => (name === 'module' ? value : `${name}=${value}`));
  const node = ['--watch', '--watch-preserve-output', ...process.execArgv];
  const child = spawn(process.execPath, [...node, process.argv[1], 'worker', ...args], { stdio: 'inherit' });
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => child.kill(signal));
  const [code] = await once(child, 'exit');
  return code ? exitCode.failed : exitCode.done;
}

async function run({ args, environment, terminal }: Invocation): Promise<ExitCode> {
  const read = readFlags(args, flags, operands);
  if (!read.ok) return usage('worker', read.errors, terminal);
  const given = new Given(read.values, terminal);
  // The command hides the broker's secrets, but a variable such as JWT_SECRET belongs to the application here.
  for (const [name, value] of Object.entries(environment)) process.env[name] ??= value;
  let isLoading = false;
  try {
    const options = optionsOf(given);
    if (watchFlags.some((flag) => given.has(flag))) return await watch(read.values);
    const { loadApp, Worker } = await import('lanemq/tasks/worker');
    isLoading = true;
    const app = await loadApp(given.required('module'));
    isLoading = false;
    // The worker logs the error that stops it.
    return await new Worker(app, options).run().then(
      () => exitCode.done,
      (error: LaneError) => (error.name === 'LaneError' ? exitCodeOf(error) : exitCode.failed),
    );
  } catch (error) {
    if (!isLoading) return usage('worker', [(error as Error).message], terminal);
    const needsLoader = Object(error).code === 'ERR_UNKNOWN_FILE_EXTENSION';
    terminal.err(`lanemq worker: ${inspect(error)}`);
    if (needsLoader) terminal.err('For TypeScript, use Node 22.18 or newer, or set NODE_OPTIONS="--import tsx".');
    return exitCode.failed;
  }
}

export const worker: Command = {
  name: 'worker',
  topic: 'messages',
  summary: 'Run the TypeScript tasks of a module, until SIGTERM.',
  details: "The module's App sets the broker and the token. A second signal stops the worker at once.",
  operands,
  flags,
  run,
};
