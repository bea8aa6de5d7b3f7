/** A message's status as that of a job. */
import type { DeliveryStatus } from '@lanemq/client';
import { unmarked } from '../values/hints.ts';
import { type JobStatus, laneOf, resultErrorKey } from './job-format.ts';

const dateOf = (time: string | null | undefined): Date | null => (time ? new Date(time) : null);

export function statusOf(row: DeliveryStatus): JobStatus {
  const { state, final, outcome = null } = row;
  const resultError = Object(row.result)[resultErrorKey] ?? row.resultError ?? null;
  return {
    args: row.data === undefined ? null : (Object(row.data).args ?? {}),
    lane: laneOf(row.partition),
    pause: row.pause ? { ...row.pause, until: dateOf(row.pause.until) } : null,
    phase: row.phase ?? 'unknown',
    waitsFor: Array.isArray(row.waitsFor) ? row.waitsFor : null,
    state,
    final,
    succeeded: outcome === 'succeeded',
    outcome,
    enqueuedAt: dateOf(row.enqueuedAt),
    startedAt: dateOf(row.startedAt),
    finishedAt: dateOf(row.finishedAt),
    attempts: row.attempts ?? 0,
    priority: row.priority ?? null,
    worker: row.worker ?? null,
    error: row.lastError,
    errors: (row.errors ?? []).map(({ attempt, error, at }) => ({ attempt, error: error ?? '', at: new Date(at) })),
    progress: row.progress ?? null,
    result: resultError === null ? unmarked(row.result ?? null).value : null,
    resultError,
  };
}
