/** `lanemq orphans`: lists and deletes the objects that a data directory has lost track of. */
import { counted } from '@lanemq/protocol';
import { sizeText } from '../platform/config/mod.ts';
import { BackupError } from '../storage/backup/backup-manifest.ts';
import type { Orphans } from '../storage/backup/orphans.ts';
import { type FlagFacts, readFlags, usage } from './arguments.ts';
import { watched } from './backup.ts';
import type { Command } from './command.ts';

/** Runs `work` while the bucket is open. */
export type WithOrphans = (
  order: { readonly folder: string; readonly tierUrl: string; readonly abandoned: readonly string[] },
  work: (orphans: Orphans, store: { delete(key: string): Promise<void> }) => Promise<void>,
) => Promise<void>;

const flags: readonly FlagFacts[] = [
  {
    flag: '--data',
    value: 'folder',
    required: true,
    meaning: 'Data directory, which is only read. Its broker may run.',
  },
  { flag: '--tier-url', value: 'url', required: true, meaning: 'The bucket, as the broker was given it.' },
  { flag: '--dry-run', meaning: 'List the objects, and delete nothing.' },
  { flag: '--yes', meaning: 'Delete them.' },
  {
    flag: '--abandoned',
    value: 'names',
    meaning:
      'Histories of other data directories that are gone for good, separated by commas. Their objects count too.',
  },
];

export const orphansCommand: Command = {
  name: 'orphans',
  topic: 'data folder',
  summary: 'List or delete objects in the bucket that a data directory does not know.',
  details:
    'After `restore --take-over`, these are the uploads that followed the backup. Objects of other data directories ' +
    'under the same URL are counted by history, and kept.',
  operands: [],
  flags,
  run: async ({ args, terminal, tools }) => {
    const read = readFlags(args, flags);
    if (!read.ok) return usage('orphans', read.errors, terminal);
    const { '--data': folder = '', '--tier-url': tierUrl = '', '--abandoned': names } = Object.fromEntries(read.values);
    const isDryRun = read.values.has('--dry-run');
    if (!isDryRun && !read.values.has('--yes'))
      return usage('orphans', ['pass --dry-run to list, or --yes to delete'], terminal);
    const abandoned = names?.split(',') ?? [];
    if (abandoned.some((name) => !/^[\da-f]{16}$/.test(name))) {
      return usage(
        'orphans',
        ['--abandoned takes histories of 16 hexadecimal digits, as --dry-run lists them'],
        terminal,
      );
    }
    return watched('orphans', 'run it again to continue', terminal, (watcher) =>
      tools.withOrphans(
        { folder, tierUrl, abandoned },
        async ({ objects, others, undecided, skippedShards }, store) => {
          let total = 0;
          let refused = 0;
          for (const [key, bytes] of objects) {
            watcher.signal.throwIfAborted();
            watcher.status(`deleting ${key}`);
            try {
              if (!isDryRun) await store.delete(key);
            } catch (error) {
              if ((error as { fault?: unknown }).fault !== 'refused') throw error;
              watcher.warn((error as Error).message);
              refused++;
              continue;
            }
            terminal.out(`${key}  ${sizeText(bytes)}`);
            total += bytes;
          }
          terminal.out(
            `${isDryRun ? 'would delete' : 'deleted'} ${counted(objects.size - refused, 'object')}, ${sizeText(total)}`,
          );
          for (const [history, { size }] of others) {
            terminal.out(
              `kept ${counted(size, 'object')} of the history ${history}, which another data directory may need`,
            );
          }
          if (undecided.size > 0) {
            terminal.out(
              `kept ${counted(undecided.size, 'unknown object')} of its own history, which may be in use: ` +
                'they count once the broker has been restarted after their upload, and has run for 15 minutes',
            );
          }
          if (skippedShards.length > 0)
            terminal.out(`skipped shards: ${skippedShards.join(', ')}. Run the command on members that hold them`);
          if (refused > 0) throw new BackupError(`the bucket refused to delete ${counted(refused, 'object')}`);
        },
      ),
    );
  },
};
