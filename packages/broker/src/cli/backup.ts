/** `lanemq backup` copies a data folder; `lanemq restore` makes a data folder of a copy. */

import { refusalText, sizeText } from '../platform/config/mod.ts';
import type { BackupOrder, RestoreOptions } from '../storage/backup/backup.ts';
import { BackupError } from '../storage/backup/backup-manifest.ts';
import type { CopyFacts, CopyWatcher } from '../storage/backup/folder-copy.ts';
import { type FlagFacts, readFlags, usage } from './arguments.ts';
import { stopSignal } from './serve.ts';
import { type ExitCode, exitCode, failureText, type Terminal } from './terminal.ts';

export type BackUp = (order: BackupOrder, watcher: CopyWatcher, tierUrl?: string) => Promise<CopyFacts>;
export type RestoreBackup = (
  from: readonly string[],
  dataFolder: string,
  watcher: CopyWatcher,
  options?: RestoreOptions,
) => Promise<CopyFacts>;

export const backupFlags: readonly FlagFacts[] = [
  { flag: '--data', value: 'folder', required: true, meaning: 'Data directory. Its broker may be running.' },
  { flag: '--to', value: 'folder', required: true, meaning: 'Backup destination: a new or empty directory.' },
  {
    flag: '--since',
    value: 'folder',
    meaning: 'Earlier backup on the same disk, for an incremental backup that shares unchanged files.',
  },
  { flag: '--allow-stale', meaning: 'Back up a cluster member even if it is not in sync with its cluster.' },
  { flag: '--allow-partial', meaning: 'Exit with 0 even if the member lacks shards.' },
  { flag: '--full', meaning: 'Include the messages in the bucket, so that the backup does not depend on it.' },
  { flag: '--tier-url', value: 'url', meaning: 'The bucket, for --full.' },
];

export const restoreFlags: readonly FlagFacts[] = [
  {
    flag: '--from',
    value: 'folder',
    required: true,
    repeats: true,
    meaning: 'Backup to restore. It is not modified. Repeat it for the members of a cluster.',
  },
  { flag: '--data', value: 'folder', required: true, meaning: 'Data directory to create: a new or empty directory.' },
  {
    flag: '--only-shards',
    value: 'numbers',
    meaning: 'Restore only these shards, such as 0,1,2, and the others on other machines.',
  },
  {
    flag: '--take-over',
    meaning: 'Let the restored broker delete the objects in the bucket. The original must never run again.',
  },
  {
    flag: '--tokens-from',
    value: 'folder',
    meaning:
      'Old data directory, or a later backup, that says which tokens are still valid. Default: the original path.',
  },
  { flag: '--keep-tokens', meaning: 'Keep tokens that cannot be checked, even if they were revoked after the backup.' },
];

/** Time between two status lines of long work. */
const statusMs = 10_000;

/** Runs work that prints its status now and then, and that SIGINT and SIGTERM end. */
export async function watched(
  command: string,
  /** What a signal leaves behind. */
  afterStop: string,
  terminal: Terminal,
  work: (watcher: CopyWatcher) => Promise<void>,
): Promise<ExitCode> {
  const controller = new AbortController();
  void stopSignal(terminal).then((signal) => {
    controller.abort(new BackupError(`stopped by ${signal}; ${afterStop}`));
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

/** Says where a copy ends. */
function reach({ lastSequence, lastStampUs, completeAt }: CopyFacts): string {
  if (completeAt !== undefined) return `the logs of its shards, complete up to ${completeAt}`;
  if (lastSequence === 0) return 'an empty log';
  return `the log up to entry ${lastSequence}, of ${new Date(lastStampUs / 1000).toISOString()}`;
}

/** Copies a data folder, beside a broker or without one. */
export async function backup(args: readonly string[], terminal: Terminal, backUp: BackUp): Promise<ExitCode> {
  const flags = readFlags(args, backupFlags);
  if (!flags.ok) return usage('backup', flags.errors, terminal);
  const { '--data': dataFolder = '', '--to': target = '', '--since': since } = Object.fromEntries(flags.values);
  const tierUrl = flags.values.get('--tier-url');
  if (flags.values.has('--full') !== (tierUrl !== undefined))
    return usage('backup', ['--full and --tier-url must be given together'], terminal);
  return watched('backup', `${target} is unchanged`, terminal, async (watcher) => {
    const stale = flags.values.has('--allow-stale') ? { allowsStale: true } : {};
    const facts = await backUp(
      { dataFolder, target, ...stale, ...(since === undefined ? {} : { since }) },
      watcher,
      tierUrl,
    );
    const shared = facts.sharedBytes === 0 ? '' : `, ${sizeText(facts.sharedBytes)} of it shared with ${since}`;
    terminal.out(`${target} holds ${reach(facts)}`);
    terminal.out(`${facts.files} files, ${sizeText(facts.bytes)}${shared}`);
    if (facts.missingShards === undefined) return;
    const lack = `${target} lacks shards: ${facts.missingShards.join(', ')}`;
    // A script that backs up one member would otherwise go on to delete its last complete backups.
    if (!flags.values.has('--allow-partial'))
      throw new BackupError(`${lack}. It cannot be restored alone: back up every member, with --allow-partial`);
    terminal.out(`${lack}. A restore also needs the backups of other members`);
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
  const only = flags.values.get('--only-shards');
  if (only !== undefined && !/^\d+(,\d+)*$/.test(only))
    return usage('restore', [refusalText('--only-shards', only, 'numbers such as 0,1,2')], terminal);
  return watched('restore', `${dataFolder} is unchanged`, terminal, async (watcher) => {
    const facts = await restoreBackup(from.split('\n'), dataFolder, watcher, {
      onlyShards: only?.split(',').map(Number),
      takesOver: flags.values.has('--take-over'),
      tokensFrom: flags.values.get('--tokens-from'),
      keepsTokens: flags.values.has('--keep-tokens'),
    });
    const data = `--data ${dataFolder}${facts.objects === undefined ? '' : ' --tier-url URL'}`;
    if (facts.objects === undefined) terminal.out(`${dataFolder} holds ${reach(facts)}; all of it was checked`);
    else {
      terminal.out(`${dataFolder} holds ${reach(facts)}, and needs ${facts.objects} objects in the bucket`);
      terminal.out(`If the backup is older than --tier-keep-ms, check that they exist: lanemq verify ${data}`);
    }
    if (facts.missingShards !== undefined) {
      terminal.out(`Shards to restore on other machines: ${facts.missingShards.join(', ')}`);
      terminal.out('Then run lanemq cluster create --data on each machine, last on the one with shard 0');
      return;
    }
    terminal.out(`Start a broker on it, adding the old broker's other flags: lanemq serve ${data}`);
    terminal.out(
      'For a cluster, to roll back all members: stop them, delete the streams, and run lanemq cluster create --data with this directory',
    );
  });
}
