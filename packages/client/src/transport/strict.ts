import type { Log } from '../log.ts';

const strict = { prefer: 'handling=strict' } as const;

/** Asks for LaneMQ's own rules, also from a broker with `--compat queen`. `Queen` leaves them to the broker's mode. */
export function strictHeaders(log: Log): Readonly<Record<string, string>> {
  return log.toleratesMistakes ? {} : strict;
}

/** On pops and `configure` the preference has an effect in every mode, so those calls choose for themselves. */
export const alwaysStrictPath = /^\/api\/v1\/(?!pop|configure)/;
