/** The flags and the behaviour that `lanemq-worker` and the broker's `lanemq worker` share. Not for applications. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { createRequire } from 'node:module';
import { resolve } from 'node:path';
import { pathToFileURL } from 'node:url';
import { inspect } from 'node:util';
import { parseDuration } from '@lanemq/protocol';
import type { App } from '../tasks/app.ts';

interface Flag {
  readonly flag: string;
  /** Names the value in the help. A switch has none. */
  readonly value?: string;
  readonly meaning: string;
  /** The flag can be given several times. Each value is then a line of its text. */
  readonly repeats?: boolean;
  /** Converts the text for the worker's option of the same name. */
  readonly parse?: (flag: string, text: string) => unknown;
}

const integer =
  (min: number, max = Number.MAX_SAFE_INTEGER) =>
  (flag: string, text: string): number => {
    const value = text.trim() === '' ? Number.NaN : Number(text);
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new TypeError(`${flag} is ${JSON.stringify(text)}, but must be a whole number from ${min} to ${max}`);
  };

const slots = integer(1, 10_000);

export const summary = 'Run the TypeScript tasks of a module, until SIGTERM.';
export const details = "The module's App sets the broker and the token. A second signal stops the worker at once.";
export const operand = { name: 'module', required: true, meaning: 'File that exports the App, or its tasks.' };

const watchFlags = ['--watch', '--reload'];
export const flags: readonly Flag[] = [
  {
    flag: '--concurrency',
    value: 'count',
    parse: slots,
    meaning: 'Jobs at a time, of the queues that share slots. Default 10.',
  },
  {
    flag: '--queues',
    value: 'names',
    parse: (_, text) => text.split(/[,\n]/),
    repeats: true,
    meaning: 'Queues to serve, comma-separated. Default: all that have a handler.',
  },
  {
    flag: '--queue-concurrency',
    value: 'list',
    parse: slotsByQueue,
    repeats: true,
    meaning: 'Give queues slots of their own, as in imports=2,mail=50.',
  },
  {
    flag: '--strict-order',
    parse: () => true,
    meaning: 'Give a free slot to the first of --queues that has a job ready.',
  },
  {
    flag: '--grace',
    value: 'time',
    parse: duration,
    meaning: 'How long running jobs may go on after a signal. Default 25s.',
  },
  {
    flag: '--unknown-task-wait',
    value: 'time',
    parse: duration,
    meaning: 'How long a job waits for a worker with its task. Default 15m.',
  },
  {
    flag: '--max-tasks-per-child',
    value: 'count',
    parse: integer(1),
    meaning: 'Replace a child process after this many jobs.',
  },
  { flag: '--max-memory-per-child', value: 'size', meaning: 'Replace a child process whose RSS is above this.' },
  {
    flag: '--health-port',
    value: 'port',
    parse: integer(0, 65_535),
    meaning: 'Serve /health and Prometheus /metrics on this port.',
  },
  { flag: '--health-host', value: 'address', meaning: 'Address of that port. Default 127.0.0.1.' },
  { flag: '--watch', meaning: 'Restart when an imported file changes. The default grace is then 1s.' },
  { flag: '--reload', meaning: 'The same as --watch.' },
];

/** The module under `module`, and the text of each flag that was given. */
type Values = ReadonlyMap<string, string>;

function duration(flag: string, text: string): number {
  const ms = parseDuration(text);
  if (ms !== undefined) return ms;
  throw new TypeError(`${flag} is ${JSON.stringify(text)}, but must be a duration such as 30s, 1h30m or 1w`);
}

function slotsByQueue(flag: string, text: string): Record<string, number> {
  const entries = text.split(/[,\n]/).map((entry) => {
    const [, name, count] = /^(.+)=(.*)$/.exec(entry) ?? [];
    if (name === undefined) throw new TypeError(`${flag} has ${JSON.stringify(entry)}, but takes QUEUE=COUNT`);
    return [name, slots(`${flag} of ${name}`, count)];
  });
  return Object.fromEntries(entries);
}

function optionsOf(values: Values): Record<string, unknown> {
  const options: Record<string, unknown> = {};
  for (const { flag, parse } of flags) {
    const text = values.get(flag);
    const name = flag.slice(2).replace(/-(.)/g, (_, letter) => letter.toUpperCase());
    if (text !== undefined) options[name] = parse?.(flag, text) ?? text;
  }
  return options;
}

/**
 * A worker uses the internals of its app, so both must be of one release. The command may have been installed apart from the
 * application, so it prefers the worker of the package that the module would import.
 */
function importWorker(module: string): Promise<typeof import('../worker/worker.ts')> {
  const file = resolve(module);
  const name = '@lanemq/tasks/command';
  const command = resolveFrom(file, name) ?? resolveFrom(resolveFrom(file, 'lanemq/tasks') ?? file, name);
  return command ? import(new URL('worker.js', pathToFileURL(command)).href) : import('../worker/worker.ts');
}

function resolveFrom(file: string, specifier: string): string | undefined {
  try {
    return createRequire(file).resolve(specifier);
  } catch {
    return undefined;
  }
}

/** Node's watch mode knows which files the worker has imported. */
async function watch(subcommand: readonly string[], values: Values): Promise<Error | null> {
  const kept = [...new Map([['--grace', '1s'], ...values])].filter(([name]) => !watchFlags.includes(name));
  const args = kept.map(([name, text]) => (name === 'module' ? text : text === '' ? name : `${name}=${text}`));
  // This process only supervises, and must leave the port of `--inspect` to the worker.
  if (process.features.inspector) (await import('node:inspector')).close();
  const node = ['--watch', '--watch-preserve-output', ...process.execArgv];
  const child = spawn(process.execPath, [...node, process.argv[1], ...subcommand, ...args], { stdio: 'inherit' });
  for (const signal of ['SIGTERM', 'SIGINT'] as const) process.on(signal, () => child.kill(signal));
  const [code] = await once(child, 'exit');
  return code ? new Error(`the worker exited with code ${code}`) : null;
}

/**
 * Resolves with null, or with the error that ended the worker, which has been printed. Rejects if the command line is wrong.
 * `command` is the name of the program, with its subcommand if it has one.
 */
export async function runWorker(command: readonly string[], values: Values): Promise<Error | null> {
  const module = String(values.get('module'));
  const [, path, name = ':app'] = /^(?:\.\/)?(.*?)(?:\.py)?(:\w+)?$/s.exec(module) ?? [];
  const isPython =
    module.endsWith('.py') || (!existsSync(module) && !/\.[cm]?[jt]s$/.test(path) && module.endsWith(name));
  if (isPython)
    throw new TypeError(
      `Python tasks have their own worker: run \`python -m lanemq worker ${path.replaceAll('/', '.')}${name}\``,
    );
  if (!existsSync(module)) throw new TypeError(`there is no file ${module}`);
  const options = { module, ...optionsOf(values) };
  if (watchFlags.some((flag) => values.has(flag))) return await watch(command.slice(1), values);
  const { loadApp, Worker } = await importWorker(module);
  let app: App;
  try {
    app = await loadApp(module);
  } catch (cause) {
    process.stderr.write(`${command.join(' ')}: ${inspect(cause)}\n`);
    return new Error(`${module} could not be loaded`, { cause });
  }
  return await new Worker(app, options).run().then(
    () => null,
    (error: Error) => error,
  );
}
