/** What the lists of messages and of dead letters share. */
import { taskOf } from '@lanemq/protocol';
import type { FlagFacts } from './arguments.ts';
import { type Columns, count } from './printer.ts';

type WithPayload = { readonly data?: unknown };

export const whereFlag: FlagFacts = {
  flag: '--where',
  value: 'filter',
  meaning: `Search the newest 10,000 with a filter, such as "data.task = 'resize'".`,
};

export function matchesText({
  total,
  totalIsExact,
}: {
  readonly total: number;
  readonly totalIsExact?: boolean;
}): string {
  return `${count(total, 'match', 'matches')}${totalIsExact === false ? ' so far; older ones were not searched' : ''}`;
}

/** The column is left out unless a row is a job. */
export function taskColumn(rows: readonly WithPayload[]): Columns<WithPayload> {
  return rows.some(({ data }) => taskOf(data) !== null) ? { TASK: ({ data }) => taskOf(data) } : {};
}
