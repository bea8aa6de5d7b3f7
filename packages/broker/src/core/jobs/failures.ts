/** Stores why deliveries failed: the last error with the cursor, and the whole history of a job in its log. */

import { limits } from '@lanemq/protocol';
import type { DecisionContext } from '../decisions/decision.ts';
import { keptError } from '../state/kept-error.ts';
import type { Queue } from '../state/queue.ts';
import { openError } from '../state/sealing.ts';
import type { GroupMessage } from './job-records.ts';
import { logRowBytes, runRowBytes } from './log-table.ts';

/** Characters kept of a last error. */
const lastErrorLengthMax = 200;

const encoder = new TextEncoder();

/** Call it after the cursor's record. */
export function storeLastError(context: DecisionContext, row: number, text: string | null): void {
  const { cursors, partitions } = context.state;
  const claim = cursors.claim[row];
  if (claim < 0) return;
  const error = text && keptError(context.state.tenants.memory, text.slice(0, lastErrorLengthMax), 0);
  const before = cursors.lastErrors.get(claim)?.error ?? null;
  if (error === (before && openError(context.state, before))) return;
  context.journal.lastError({ pid: partitions.pid[cursors.slot[row]], subscription: cursors.subscription[row], error });
}

/** Other queues may keep their messages for ever, so a failure must not cost them memory. */
export function keepsFailures({ state }: DecisionContext, queue: Queue, message: GroupMessage): boolean {
  return queue.hasForgettableJobs || state.jobs.logOf(message) >= 0;
}

export interface Failure {
  readonly attempt: number;
  readonly error: string | null;
}

/** Reads the value of an entry of the kind `failure`. */
export function parseFailure(state: DecisionContext['state'], json: string): Failure {
  const failure: Failure = JSON.parse(json);
  return { ...failure, error: failure.error && openError(state, failure.error) };
}

/** Appends an entry of the kind `failure`. At a limit it is left out, since the failure itself must go through. */
export function logFailure(context: DecisionContext, message: GroupMessage, originPid: number, failure: Failure): void {
  const { state, journal, nowUs: stampUs } = context;
  const { logs } = state.jobs;
  const row = logs.find(message);
  if (!state.jobs.isKept(message) || (row >= 0 && !state.jobs.isLogLive(row))) return;
  if (row >= 0 && logs.failures[row] >= limits.logFailuresMax) return;
  if (state.tenants.memory.admit(0, logRowBytes + runRowBytes, true) !== null) return;
  const value = encoder.encode(JSON.stringify(failure));
  const entry = { kind: 'failure', name: '', stampUs, isOutside: false, isEncrypted: false, value } as const;
  journal.logRun({ ...message, originPid, from: row < 0 ? 0 : logs.length[row], entries: [entry] });
}
