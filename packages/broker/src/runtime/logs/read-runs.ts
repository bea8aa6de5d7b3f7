/** Reads the entries of a message's log. */

import { readLogEntries } from '../../codec/mod.ts';
import type { LogEntry, LogRun } from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { copyRecent, placed } from '../reads/value-read.ts';

/** The first runs, up to the one with which they reach `bytes`. */
export function firstRuns(runs: readonly LogRun[], bytes: number): LogRun[] {
  let count = 0;
  for (let sum = 0; count < runs.length && sum < bytes; count++) sum += runs[count].length;
  return runs.slice(0, count);
}

/** The entries of each run; none for one that a repair has lost. Rejects with StoreDamage. */
export async function readRuns(session: Session, runs: readonly LogRun[]): Promise<LogEntry[][]> {
  const places = placed(runs);
  const stored = places.filter(({ length }) => length > 0);
  const bytes = new Uint8Array(stored.reduce((sum, { length }) => sum + length, 0));
  if (!copyRecent(session, stored, bytes)) await session.access.readValues(stored, bytes);
  return places.map(({ at, length }) => readLogEntries(bytes.subarray(at, at + length)));
}
