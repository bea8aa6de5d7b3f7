/** How the runs of schedules fare. A timer knows only that it has fired, so this asks the lane of its jobs. */
import { defaultGroupName } from '@lanemq/protocol';
import type { LaneError } from '../errors.ts';
import { type JobAdmin, mapInTurns } from './job-admin.ts';
import { failureText } from './job-reasons.ts';
import type { ScheduleRow } from './task-lists.ts';

/** More than one, because the newest dead letters of the lane may be those of other jobs. */
const lettersSearched = 20;

interface ScheduleFailure {
  readonly phase: 'retrying' | 'failed';
  readonly error: string;
  /** ISO time; null if it is not known. */
  readonly at: string | null;
}

async function failureOf(
  admin: JobAdmin,
  { queue, partition, timerKey }: ScheduleRow,
): Promise<ScheduleFailure | null> {
  const standing = (await admin.broker.why(queue, partition)).groups.find(({ group }) => group === defaultGroupName);
  const retry = standing?.reasons.find((reason) => reason.kind === 'retrying');
  if (retry !== undefined) return { phase: 'retrying', error: failureText(retry.lastError), at: retry.since };
  if (!standing?.deadLetters) return null;
  const filter = { queue, partition, consumerGroup: defaultGroupName, limit: lettersSearched };
  const { messages } = await admin.broker.listDeadLetters(filter);
  const letter = messages.find(({ transactionId }) => transactionId.startsWith(`${timerKey}@`));
  return letter === undefined
    ? null
    : { phase: 'failed', error: failureText(letter.errorMessage), at: letter.failedAt };
}

/** For each schedule, the run that is being retried, or else the newest one that has failed and not been retried or cancelled. */
export function readScheduleFailures(
  admin: JobAdmin,
  rows: readonly ScheduleRow[],
): Promise<(ScheduleFailure | null)[]> {
  // An idle lane is forgotten, and a token for one account may not ask why a lane waits.
  const unlessAbsent = (error: LaneError) => ([403, 404].includes(error.status) ? null : Promise.reject(error));
  return mapInTurns(rows, async (row) => (row.lastRunAt === null ? null : failureOf(admin, row).catch(unlessAbsent)));
}
