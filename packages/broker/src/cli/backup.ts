/** `lanemq backup` copies a data folder; `lanemq restore` makes a data folder of a copy. */

import { sizeText } from '../platform/config/mod.ts';
import type { BackupOrder } from '../storage/backup/backup.ts';
import { BackupError } from '../storage/backup/backup-manifest.ts';
import type { CopyFacts, CopyWatcher } from '../storage/backup/folder-copy.ts';
import { type FlagFacts, readFlags, usage } from './arguments.ts';
import { stopSignal } from './serve.ts';
import { type ExitCode, exitCode, failureText, type Terminal } from './terminal.ts';

export type BackUp = (order: BackupOrder, watcher: CopyWatcher) => Promise<CopyFacts>;
export type RestoreBackup = (from: string, dataFolder: string, watcher: CopyWatcher) => Promise<CopyFacts>;

export const backupFlags: readonly FlagFacts[] = [
  { flag: '--data', value: 'folder', required: true, meaning: 'Data directory. Its broker may be running.' },
  { flag: '--to', value: 'folder', required: true, meaning: 'Backup destination: a new or empty directory.' },
  {
    flag: '--since',
    value: 'folder',
    meaning: 'Earlier backup on the same disk, for an incremental backup that shares unchanged files.',
  },
  { flag: '--allow-stale', meaning: 'Back up a cluster member even if it is not in sync with its cluster.' },
];

export const restoreFlags: readonly FlagFacts[] = [
  { flag: '--from', value: 'folder', required: true, meaning: 'Backup to restore. It is not modified.' },
  { flag: '--data', value: 'folder', required: true, meaning: 'Data directory to create: a new or empty directory.' },
];

/** Time between two status lines of long work. */
const statusMs = 10_000;

/** Runs work that prints its status now and then, and that SIGINT and SIGTERM end. */
async function watched(
  command: string,
  target: string,
  terminal: Terminal,
  work: (watcher: CopyWatcher) => Promise<void>,
): Promise<ExitCode> {
  const controller = new AbortController();
  void stopSignal(terminal).then((signal) => {
    controller.abort(new BackupError(`stopped by ${signal}; ${target} is unchanged`));
  });
  let status = 'scanning files';
  const timer = setInterval(() => terminal.err(status), statusMs);
  try {
    await work({
      signal: controller.signal,
      status: (text) => {
        status = text;
      },
      warn: (text) => terminal.err(`warning: ${text}`),
    });
    return exitCode.done;
  } catch (error) {
    terminal.err(`lanemq ${command}: ${failureText(error)}`);
    return exitCode.failed;
  } finally {
    clearInterval(timer);
  }
}

/** Names the last entry in the log of a copy. */
function reach({ lastSequence, lastStampUs }: CopyFacts): string {
  if (lastSequence === 0) return 'an empty log';
  return `the log up to entry ${lastSequence}, of ${new Date(lastStampUs / 1000).toISOString()}`;
}

/** Copies a data folder, beside a broker or without one. */
export async function backup(args: readonly string[], terminal: Terminal, backUp: BackUp): Promise<ExitCode> {
  const flags = readFlags(args, backupFlags);
  if (!flags.ok) return usage('backup', flags.errors, terminal);
  const { '--data': dataFolder = '', '--to': target = '', '--since': since } = Object.fromEntries(flags.values);
  return watched('backup', target, terminal, async (watcher) => {
    const stale = flags.values.has('--allow-stale') ? { allowsStale: true } : {};
    const facts = await backUp({ dataFolder, target, ...stale, ...(since === undefined ? {} : { since }) }, watcher);
    const shared = facts.sharedBytes === 0 ? '' : `, ${sizeText(facts.sharedBytes)} of it shared with ${since}`;
    terminal.out(`${target} holds ${reach(facts)}`);
    terminal.out(`${facts.files} files, ${sizeText(facts.bytes)}${shared}`);
  });
}

/** Makes a data folder from a backup. */
export async function restore(
  args: readonly string[],
  terminal: Terminal,
  restoreBackup: RestoreBackup,
): Promise<ExitCode> {
  const flags = readFlags(args, restoreFlags);
  if (!flags.ok) return usage('restore', flags.errors, terminal);
  const { '--from': from = '', '--data': dataFolder = '' } = Object.fromEntries(flags.values);
  return watched('restore', dataFolder, terminal, async (watcher) => {
    const facts = await restoreBackup(from, dataFolder, watcher);
    terminal.out(`${dataFolder} holds ${reach(facts)}; all of it was checked`);
    terminal.out(`Start a broker on it: lanemq serve --data ${dataFolder}`);
  });
}
