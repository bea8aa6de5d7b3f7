/** The parts of a status that are on disk: the job's latest attempt with its result, the errors of earlier ones, and its payload. */

import { type JobPhase, limits } from '@lanemq/protocol';
import {
  type Attempt,
  defaultGroup,
  type GroupMessage,
  type LogRun,
  type Place,
  parseFailure,
  type Refusal,
  type StoredAttempt,
} from '../../core/mod.ts';
import { readRuns } from '../../runtime/logs/read-runs.ts';
import { decrypted } from '../../runtime/loop/sealed-journal.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { utf8Text } from '../../runtime/loop/text.ts';
import { viewRecord } from '../../runtime/reads/record-view.ts';
import { type Standing, undecryptable } from './status.ts';
import { readAttempt } from './stored-attempt.ts';
import type { StatusView } from './views.ts';

const errorsMax = 10;
/** Errors are searched for in this much of the end of a log. Runs that do not fit, such as large steps, are passed over. */
const searched = { entries: 2000, bytes: 128 * 1024 } as const;

/** For each outcome that has a time: how the attempt that caused it has ended. */
const finalAttempts: Partial<Record<JobPhase, Attempt['end']>> = {
  succeeded: 'completed',
  cancelled: 'cancelled',
  expired: 'cancelled',
  dropped: 'failed',
  purged: 'failed',
  replayed: 'failed',
};

export interface History {
  readonly status: StatusView;
  readonly attempt: StoredAttempt | null;
  readonly runs: readonly LogRun[];
  /** The message, if its payload is to be read. */
  readonly job: Place | null;
}

/** Runs in the decision. */
export function planHistory(session: Session, { status, logged, found }: Standing, withJob: boolean): History {
  const { state } = session;
  const { jobs } = state;
  const slot = withJob && found !== null && status.offset !== null ? state.slotOf(found.pid) : -1;
  const job = slot >= 0 && state.queueOfSlot(slot).isTaskQueue ? found : null;
  if (logged === null || !jobs.isKept(logged)) return { status, attempt: null, runs: [], job };
  const { attempts, logs } = jobs;
  const row = status.state === 'leased' ? -1 : attempts.find(logged);
  const log = jobs.logOf(logged);
  const runs: LogRun[] = [];
  if (log >= 0 && logs.failures[log] > 0) {
    let bytes = 0;
    for (const run of logs.runsOf(log, logs.length[log] - searched.entries).reverse()) {
      if (bytes + run.length > searched.bytes) continue;
      bytes += run.length;
      runs.push(run);
    }
  }
  const isUnknown = row < 0 && mayHaveExpiredResult(session, status, logged);
  return {
    status: isUnknown ? { ...status, resultError: 'if there was one, it has expired' } : status,
    attempt: row < 0 ? null : attempts.recordOf(row),
    runs: runs.reverse(),
    job,
  };
}

/** Without `forgetAfterSeconds`, a task's job outlives its result. If its end is not recorded, nothing tells whether it had one. */
function mayHaveExpiredResult({ state, context, schedule }: Session, status: StatusView, job: GroupMessage): boolean {
  const group = state.subscriptions.get(job.subscription);
  if (status.phase !== 'succeeded' || status.result !== undefined || group?.group !== defaultGroup) return false;
  if (group.queue.hasJobRetention || !group.queue.isTaskQueue) return false;
  const row = schedule.rowOf(group, state.slotOf(job.pid));
  const isLast = row >= 0 && state.cursors.committed[row] === job.offset && state.cursors.claim[row] < 0;
  const earliestEndUs = Math.max(status.enqueuedUs ?? 0, isLast ? state.cursors.memoStamp[row] : 0);
  return earliestEndUs + limits.resultTtlSecondsDefault * 1e6 <= context.nowUs;
}

/** Rejects with StoreDamage. */
export async function readHistory(
  session: Session,
  { status, attempt, runs, job }: History,
  withResult: boolean,
): Promise<StatusView | Refusal> {
  const failures = (await readRuns(session, runs)).flat().filter(({ kind }) => kind === 'failure');
  const errors = failures
    .slice(-errorsMax)
    .map(({ value, stampUs }) => ({ atUs: stampUs, ...parseFailure(session.state, utf8Text(value)) }));
  const view = { ...status, ...(errors.length > 0 && { errors }), ...(job && (await readJob(session, job))) };
  return attempt === null ? view : withAttempt(session, view, attempt, withResult);
}

/** Null if the message is gone, or cannot be decrypted. */
async function readJob(
  { state, access, host }: Session,
  { pid, offset }: Place,
): Promise<Pick<StatusView, 'data' | 'headers'> | null> {
  const slot = state.slotOf(pid);
  const block = slot < 0 ? null : await access.readBlockIfKept(state, slot, pid, offset);
  const record = block && viewRecord(state.identity, host.cipher, block, offset - block.firstOffset);
  return record?.payload ? { data: utf8Text(record.payload), headers: record.headers } : null;
}

async function withAttempt(
  session: Session,
  status: StatusView,
  stored: StoredAttempt,
  withResult: boolean,
): Promise<StatusView | Refusal> {
  const { phase } = status;
  const lacksResult = phase === 'succeeded' && status.result === undefined;
  if (stored.length === 0)
    return lacksResult && stored.hasResult ? { ...status, resultError: 'a repair has lost it' } : status;
  const attempt = await readAttempt(session, stored, phase === 'waiting' || (lacksResult && withResult));
  const { end, number, startedUs, endedUs, worker, expiresUs } = attempt;
  const isFinal = phase !== undefined && finalAttempts[phase] === end;
  const view = {
    ...status,
    ...(startedUs > 0 && { startedUs }),
    ...(worker !== '' && { worker }),
    ...(phase === 'failed' && end === 'failed' && { attempts: Math.max(number, status.attempts ?? 0) }),
    ...(isFinal && { finishedUs: endedUs, attempts: number }),
  };
  const value = clearText(session, attempt.value);
  if (phase === 'waiting') return end === 'suspended' && value ? { ...view, waitsFor: value } : view;
  if (!lacksResult || !isFinal) return view;
  if (attempt.resultError !== '') return { ...view, resultError: attempt.resultError };
  if (expiresUs > 0 && expiresUs <= session.context.nowUs) return { ...view, resultError: 'it has expired' };
  if (value === null) return undecryptable;
  return value === '' ? view : { ...view, result: value };
}

/** Null if it cannot be decrypted. */
function clearText({ host }: Session, value: Attempt['value']): string | null {
  if (typeof value === 'string') return value;
  const clear = decrypted(host.cipher, value);
  return clear && utf8Text(clear);
}
