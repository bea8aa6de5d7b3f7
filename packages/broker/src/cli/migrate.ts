/** `lanemq migrate`: converts a data directory of an earlier release without starting a broker. */
import { type FlagFacts, readFlags, usage } from './arguments.ts';
import type { Command } from './command.ts';
import { exitCode, failureText } from './terminal.ts';

const flags: readonly FlagFacts[] = [
  { flag: '--data', value: 'folder', required: true, meaning: 'The data directory. Stop its broker first.' },
];

export const migrateCommand: Command = {
  name: 'migrate',
  topic: 'data folder',
  summary: 'Convert a data directory of an earlier release.',
  details:
    '`lanemq serve` does the same at start. Needs disk space for a copy of the retained data, and keeps the original\n' +
    'files in pre-migration/. Safe to interrupt and to repeat.',
  operands: [],
  flags,
  run: async ({ args, terminal, tools }) => {
    const read = readFlags(args, flags);
    if (!read.ok) return usage('migrate', read.errors, terminal);
    const folder = read.values.get('--data') ?? '';
    try {
      const log = (level: string, text: string): void => (level === 'info' ? terminal.out(text) : terminal.err(text));
      if (!(await tools.migrateFolder(folder, log))) terminal.out(`${folder} needs no migration`);
      return exitCode.done;
    } catch (error) {
      terminal.err(`lanemq migrate: ${failureText(error)}`);
      return exitCode.failed;
    }
  },
};
