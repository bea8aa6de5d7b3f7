/** `lanemq recall`: brings the messages in the bucket back to a data directory. */
import { type FlagFacts, readFlags, usage } from './arguments.ts';
import { watched } from './backup.ts';
import type { Command } from './command.ts';

const flags: readonly FlagFacts[] = [
  { flag: '--data', value: 'folder', required: true, meaning: 'Data directory. Stop its broker first.' },
  { flag: '--tier-url', value: 'url', required: true, meaning: 'The bucket, as the broker was given it.' },
];

export const recallCommand: Command = {
  name: 'recall',
  topic: 'data folder',
  summary: 'Bring all tiered messages back from the bucket to local disk.',
  details: 'The bucket is only read. An interrupted recall continues when it is run again.',
  operands: [],
  flags,
  run: async ({ args, terminal, tools }) => {
    const read = readFlags(args, flags);
    if (!read.ok) return usage('recall', read.errors, terminal);
    const { '--data': folder = '', '--tier-url': url = '' } = Object.fromEntries(read.values);
    return watched('recall', 'run it again to continue', terminal, async (watcher) => {
      terminal.out(`objects downloaded: ${await tools.recallFolder(folder, url, watcher)}`);
      terminal.out(`${folder} holds all its messages; start the broker without --tier-url`);
    });
  },
};
