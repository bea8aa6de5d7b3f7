/** Other names under which operators give the data directory. Ignoring one would put the data outside their volume. */
import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Environment } from './environment.ts';
import { optionTable } from './option-table.ts';

export const dataVariables: readonly string[] = ['LANEMQ_DATA_DIR', 'QUEEN_RAFT_DIR'];

/**
 * The variable that names the data directory; undefined if none is set. Adds an error if the data may be in another
 * directory, because the broker would then start empty.
 */
export function dataVariableIn(environment: Environment, errors: string[]): string | undefined {
  const { variable, default: fallback } = optionTable.dataFolder;
  const [first, ...others] = [variable, ...dataVariables].filter((name) => environment[name]);
  if (first === undefined) return undefined;
  const isElsewhere = (path = ''): boolean => resolve(path) !== resolve(environment[first] ?? '');
  for (const other of others.filter((name) => isElsewhere(environment[name])))
    errors.push(`${first} and ${other} name different data directories: set only ${variable}`);
  if (first !== variable && isElsewhere(fallback) && existsSync(fallback))
    errors.push(
      `${first} is set, but ${fallback} exists and may hold the data: name one of them in ${variable}, and unset ${first}`,
    );
  return first;
}
