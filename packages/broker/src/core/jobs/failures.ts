/** Stores why deliveries failed: the last error with the cursor, and the whole history of a job in its log. */

import { limits } from '@lanemq/protocol';
import type { DecisionContext } from '../decisions/decision.ts';
import type { Queue } from '../state/queue.ts';
import type { GroupMessage } from './job-records.ts';
import { recordsJobs } from './job-state.ts';
import { logRowBytes, runRowBytes } from './log-table.ts';

/** Characters kept of a last error. */
export const lastErrorLengthMax = 200;

const encoder = new TextEncoder();

/** Call it after the cursor's record. False: the error could not be stored. */
export function storeLastError(context: DecisionContext, row: number, text: string | null): boolean {
  const { cursors, partitions } = context.state;
  const claim = cursors.claim[row];
  const error = text === null ? null : text.slice(0, lastErrorLengthMax);
  if (claim < 0 || error === (cursors.lastErrors.get(claim)?.error ?? null)) return true;
  if (!recordsJobs(context)) return false;
  context.journal.lastError({ pid: partitions.pid[cursors.slot[row]], subscription: cursors.subscription[row], error });
  return true;
}

/** Other queues may keep their messages for ever, so a failure must not cost them memory. */
export function keepsFailures({ state }: DecisionContext, queue: Queue, message: GroupMessage): boolean {
  return queue.hasForgettableJobs || state.jobs.logOf(message) >= 0;
}

/** Appends an entry of the kind `failure`. At a limit it is left out, since the failure itself must go through. */
export function logFailure(
  context: DecisionContext,
  message: GroupMessage,
  originPid: number,
  failure: { readonly attempt: number; readonly error: string | null },
): void {
  const { state, journal, nowUs: stampUs } = context;
  const { logs } = state.jobs;
  const row = logs.find(message);
  const isGone = originPid !== 0 && state.slotOf(originPid) < 0;
  if (isGone || !state.jobs.isKept(message) || (row >= 0 && !state.jobs.isLogLive(row)) || !recordsJobs(context))
    return;
  if (row >= 0 && logs.failures[row] >= limits.logFailuresMax) return;
  if (state.tenants.memory.admit(0, logRowBytes + runRowBytes, true) !== null) return;
  const value = encoder.encode(JSON.stringify(failure));
  const entry = { kind: 'failure', name: '', stampUs, isOutside: false, isEncrypted: false, value } as const;
  journal.logRun({ ...message, originPid, from: row < 0 ? 0 : logs.length[row], entries: [entry] });
}
