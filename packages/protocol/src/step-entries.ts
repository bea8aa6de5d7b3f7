/** Names the entries that the task SDKs write to a job's log. docs/internals/jobs.md describes their values. */

export type EntryPrefix =
  // Steps and waits
  | 'step'
  | 'rejected'
  | 'sleep'
  | 'wait'
  | 'ended'
  | 'skipped'
  | 'unused'
  | 'lanemq:reopened'
  // Caught errors
  | 'failed'
  | 'acted'
  | 'retried'
  | 'polling'
  // Corrections
  | 'checked'
  // Children
  | 'gather'
  | 'enqueued'
  | 'listed'
  | 'children'
  | 'unmet'
  | 'round'
  | 'renewed'
  | 'lanemq:parent'
  | 'lanemq:succeeded'
  | 'lanemq:failed';

export const entryName = (prefix: EntryPrefix, ...parts: readonly (string | number)[]): string =>
  `${prefix}:${parts.join(':')}`;

/** Any client can append to a log, so the prefix may also be an unknown one, or empty. */
export function splitEntryName(name: string): readonly [prefix: EntryPrefix, rest: string] {
  const [, prefix = '', rest = ''] = /^((?:lanemq:)?\w+):(.+)/s.exec(name) ?? [];
  return [prefix as EntryPrefix, rest];
}
