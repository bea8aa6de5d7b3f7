#!/usr/bin/env node
/** The `lanemq` executable. */

import { access, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import {
  decodeLines,
  detectMemoryLimit,
  envFileErrors,
  secretVariables,
  variableName,
} from '../platform/config/mod.ts';
import { version } from '../platform/config/version.ts';
import type { Tools } from './command.ts';
import { serve } from './serve.ts';
import { exitCode, type Terminal } from './terminal.ts';

/** Rejects when the folder has no log: a mistyped path must not be reported as an empty log without damage. */
async function requireDataFolder(folder: string): Promise<string> {
  try {
    // An interrupted migration may have moved the segments.
    await access(join(folder, 'migration.tmp')).catch(() => access(join(folder, 'segments')));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    throw Object.assign(new Error(`${folder} is not a data directory: its segments cannot be opened (${code})`), {
      code,
    });
  }
  return folder;
}

/**
 * Makes the process act as the owner of the folder when it runs as root. Root would follow the links that the owner may have put
 * there, and write wherever they lead.
 */
async function actAsOwner(folder: string): Promise<string> {
  await requireDataFolder(folder);
  if (process.geteuid?.() !== 0) return folder;
  const { uid, gid } = await stat(folder);
  process.setgroups?.([gid]);
  process.setegid?.(gid);
  process.seteuid?.(uid);
  return folder;
}

/** Asks on stderr, so that an answer can be given while stdout is a pipe. */
async function ask(question: string): Promise<string> {
  const typed = createInterface({ input: process.stdin, output: process.stderr });
  const answer = await new Promise<string>((resolve) => {
    typed.question(question, resolve);
    typed.once('close', () => resolve(''));
  });
  typed.close();
  return answer;
}

// The thread that filled the young generation also collects it: little survives there, and waking other threads costs more
// processor time than it saves (a twelfth of the broker's). V8 reads this flag at each collection.
setFlagsFromString('--no-parallel-scavenge');
// The old generation may double before it is marked again. By default V8 lets a small heap grow by little more than the
// buffers that one collection of the young generation frees: a busy broker then marks its whole heap eight times a second,
// for a fifth of its processor time.
setFlagsFromString('--heap-growing-percent=100');

// Node joins V8's compiler threads at the exit, and hangs if one of them is waiting for a collection. After this one, none needs to.
// https://github.com/nodejs/node/issues/54918
process.on('exit', () => {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc()');
});

// As process 1, as in a container, a signal without a handler is ignored.
for (const [signal, code] of process.pid === 1 ? Object.entries({ SIGINT: 130, SIGTERM: 143 }) : []) {
  process.on(signal, () => process.listenerCount(signal) === 1 && process.exit(code));
}

// The broker goes on when nobody reads its output any more.
for (const stream of [process.stdout, process.stderr]) stream.on('error', () => undefined);
/** Why a result did not reach stdout. */
let outputError: NodeJS.ErrnoException | undefined;
const noteOutput = (error?: Error | null): void => {
  outputError ??= error ?? undefined;
};

const flush = (): Promise<boolean> =>
  new Promise((resolve) => process.stdout.write('', () => resolve(outputError === undefined)));

const terminal: Terminal = {
  flush,
  progress: process.stderr.isTTY ? (text) => process.stderr.write(`\r\u001b[K${text ?? ''}`) : undefined,
  out: (text) => process.stdout.write(`${text}\n`, noteOutput),
  err: (text) => process.stderr.write(`${text}\n`),
  columns: process.stdout.isTTY ? process.stdout.columns : null,
  ask: process.stdin.isTTY && process.stderr.isTTY ? ask : null,
  // Reading begins with the loop over the lines: a broker must not read its standard input.
  lines: process.stdin.isTTY ? null : { [Symbol.asyncIterator]: () => decodeLines(process.stdin) },
};

// Reports of crashes list the variables of the process.
const environment = { ...process.env };
for (const name of Object.keys(environment)) if (secretVariables.includes(variableName(name))) delete process.env[name];

const [envFileError] = envFileErrors(process.execArgv, environment);
if (envFileError !== undefined) {
  terminal.err(`lanemq: ${envFileError}`);
  process.exit(exitCode.usage);
}

/** Modules of the broker are loaded by the commands that need them: the others answer in a third of the time. */
const server = () => import('../app/server.ts');
const backups = () => import('../app/backups.ts');
const checks = () => import('../storage/backup/verify.ts');
const tier = () => import('../app/tier.ts');
const tokens = () => import('../http/tokens/mod.ts');

const tools: Tools = {
  version,
  startBroker: async (config, log) => {
    // V8 sizes the young generation of each thread by the machine, up to a third of a small limit. It reads this flag before it grows one.
    const isSmall = config.memoryLimitBytes > 0 && config.memoryLimitBytes < 384 * 2 ** 20;
    if (isSmall) setFlagsFromString('--semi-space-growth-factor=1');
    const { collectBuffersEarly, letBuffersGrow, startBroker } = await server();
    letBuffersGrow(config.memoryLimitBytes || detectMemoryLimit());
    collectBuffersEarly();
    return startBroker(config, log);
  },
  inspectFolder: async (folder) => (await checks()).inspectDataFolder(await requireDataFolder(folder)),
  verifyFolder: async (folder, tierUrl) =>
    (await tier()).withBucket(tierUrl, async (objects) =>
      (await checks()).verifyDataFolder(await requireDataFolder(folder), objects),
    ),
  migrateFolder: async (folder, log) =>
    (await import('../storage/migration/migrate.ts')).migrateDataFolder(await actAsOwner(folder), log),
  repairFolder: async (folder, target, tierUrl) =>
    (await tier()).withBucket(tierUrl, async (objects) =>
      (await import('../storage/backup/repair.ts')).repairDataFolder(await actAsOwner(folder), target, objects),
    ),
  recallFolder: async (folder, tierUrl, watcher) =>
    (await tier()).withBucket(tierUrl, async (objects) =>
      (await import('../storage/backup/tiered-folder.ts')).recallDataFolder(await actAsOwner(folder), objects, watcher),
    ),
  withOrphans: async ({ folder, tierUrl, abandoned }, work) =>
    (await tier()).withBucket(tierUrl, async (store) => {
      const { findOrphans } = await import('../storage/backup/orphans.ts');
      await work(await findOrphans(await requireDataFolder(folder), store, abandoned), store);
    }),
  backUp: async (order, watcher, tierUrl) => {
    await requireDataFolder(order.dataFolder);
    return (await tier()).withBucket(tierUrl, async (objects) =>
      (await backups()).backUp({ ...order, objects }, watcher),
    );
  },
  restoreBackup: async (...order) => (await backups()).restoreBackup(...order),
  createCluster: async (order, log) => (await import('../app/cluster/create-cluster.ts')).createCluster(order, log),
  tokens: {
    create: async (folder, ...rest) => (await tokens()).createToken(await actAsOwner(folder), ...rest),
    list: async (folder, warn) => (await tokens()).listTokens(await actAsOwner(folder), warn),
    revoke: async (folder, ...rest) => (await tokens()).revokeTokens(await actAsOwner(folder), ...rest),
  },
};
const args = process.argv.slice(2);
// The load generator has a tiny heap and many short-lived buffers, so even a doubled heap would be marked three times a second.
if (args[0] === 'bench') setFlagsFromString('--heap-growing-percent=500');
// A broker needs neither the other commands nor the client that they load.
const code =
  args[0] === 'serve' && !args.includes('--help') && !args.includes('-h')
    ? await serve(args.slice(1), environment, terminal, version, tools.startBroker)
    : await (await import('./run.ts')).run(args, environment, terminal, tools);
// All output must be written before the process ends, and open handles must not keep the process alive.
await flush();
// A reader such as `head` may close the pipe, unless the messages exist nowhere else any more.
const isWanted = outputError?.code !== 'EPIPE' || args.some((arg) => arg.startsWith('--settle'));
const lost = isWanted && args[0] !== 'serve' ? outputError : undefined;
if (lost !== undefined) terminal.err(`lanemq: the output could not be written: ${lost.message}`);
process.stderr.write('', () => process.exit(lost === undefined ? code : exitCode.failed));
