/** `lanemq profile`: names for brokers, with address and token. */

import { redactCredentials } from '../../platform/config/mod.ts';
import { readFlags, usage } from '../arguments.ts';
import { outputFlag, readFormat } from '../call.ts';
import type { Command } from '../command.ts';
import { Printer } from '../printer.ts';
import { type ProfileFile, profilePath, readProfiles, urlDefault, writeProfiles } from '../profiles.ts';
import { exitCode } from '../terminal.ts';
import { Given, UsageError } from '../values.ts';

const operands = [
  { name: 'action', meaning: 'list (the default), save, use or remove.' },
  { name: 'name', meaning: 'The profile.' },
];
const flags = [
  {
    flag: '--url',
    value: 'address',
    meaning: `Address of the broker, for save. Default: LANEMQ_URL, else ${urlDefault}.`,
  },
  { flag: '--protected', meaning: 'For save: destructive commands require the queue name, and bench is disabled.' },
  outputFlag,
];

/** The file after an action. */
function changed(
  file: ProfileFile,
  action: string,
  given: Given,
  environment: Record<string, string | undefined>,
): ProfileFile {
  const name = given.text('name');
  if (name === undefined) throw new UsageError(`profile ${action} needs the name of the profile`);
  const { [name]: old, ...others } = file.profiles;
  if (action === 'save') {
    const url = given.text('--url') ?? (environment['LANEMQ_URL'] || urlDefault);
    if (!/^https?:\/\//.test(url))
      throw new UsageError(`--url must begin with http:// or https://, got ${redactCredentials(url)}`);
    const profile = { url, token: environment['LANEMQ_TOKEN'] || null, protected: given.has('--protected') };
    return { current: file.current ?? name, profiles: { ...others, [name]: profile } };
  }
  if (old === undefined) throw new UsageError(`there is no profile ${name}: \`lanemq profile\` lists them`);
  if (action === 'use') return { ...file, current: name };
  if (action === 'remove') return { current: file.current === name ? null : file.current, profiles: others };
  throw new UsageError(`there is no action ${action}: list, save, use or remove`);
}

export const profile: Command = {
  name: 'profile',
  topic: 'shell',
  summary: 'Manage named profiles of broker URL and token.',
  details:
    'The token is read from LANEMQ_TOKEN and stored in a file only you can read. The first profile becomes active.',
  operands,
  flags,
  run: async ({ args, environment, terminal }) => {
    const read = readFlags(args, flags, operands);
    if (!read.ok) return usage('profile', read.errors, terminal);
    const given = new Given(read.values, terminal);
    try {
      const printer = new Printer(terminal, readFormat(given, terminal));
      const action = given.text('action') ?? 'list';
      let file = await readProfiles(environment);
      if (action !== 'list') {
        file = changed(file, action, given, environment);
        await writeProfiles(environment, file);
      }
      const rows = Object.entries(file.profiles).map(([name, { url, token, protected: isProtected }]) => ({
        name,
        url: redactCredentials(url),
        hasToken: token !== null,
        protected: isProtected,
        current: name === file.current,
      }));
      printer.say(
        rows.length === 0 ? 'there are no profiles: `lanemq profile save` creates one' : profilePath(environment),
      );
      printer.rows(rows, {
        PROFILE: ({ name, current }) => (current ? `${name} (in use)` : name),
        URL: ({ url }) => url,
        TOKEN: ({ hasToken }) => (hasToken ? 'stored' : '-'),
        PROTECTED: (row) => (row.protected ? 'yes' : ''),
      });
      return exitCode.done;
    } catch (error) {
      if (error instanceof UsageError) return usage('profile', [error.message], terminal);
      throw error;
    }
  },
};
