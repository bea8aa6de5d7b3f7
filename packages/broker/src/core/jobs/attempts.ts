/** Decides which attempts are recorded, and reads their facts from the cursor before it changes. */

import type { DecisionContext } from '../decisions/decision.ts';
import { keepProgress } from '../decisions/results.ts';
import { defaultGroup, type Queue } from '../state/queue.ts';
import type { Attempt, GroupMessage } from './job-records.ts';

export type AttemptDraft = GroupMessage & { -readonly [Field in keyof Attempt]: Attempt[Field] };

/** Other queues may keep their messages for ever, and the result of a link must go with its origin. Theirs are keys. */
export function recordsAttempts({ state, fanOut }: DecisionContext, queue: Queue): boolean {
  if (!queue.isJobQueue) return false;
  return state.jobs.attempts.isUsed || fanOut?.isSupported('attempts') !== false;
}

/** An attempt that ends now. `row`: the group's cursor, or −1. */
export function draftAttempt(
  { state: { cursors }, schedule, nowUs }: DecisionContext,
  { pid, subscription, offset }: GroupMessage,
  row: number,
  end: Attempt['end'],
): AttemptDraft {
  const claim = row < 0 ? -1 : cursors.claim[row];
  const isHead = claim >= 0 && cursors.attemptOffset[claim] === offset;
  const isLeased = claim >= 0 && cursors.leaseStamp[claim] !== 0 && offset <= cursors.leaseEnd[claim];
  const hasRun = isLeased || end !== 'cancelled';
  return {
    pid,
    subscription,
    offset,
    end,
    number: Math.max(isHead ? cursors.attemptCount[claim] : 0, hasRun ? 1 : 0),
    startedUs: isLeased ? cursors.leaseStamp[claim] : isHead ? cursors.memoStamp[row] : 0,
    endedUs: nowUs,
    worker: ((isLeased || isHead) && schedule.notes.workerOf(row)?.consumer) || '',
    expiresUs: 0,
    resultError: '',
    value: '',
  };
}

/** Records when an unfinished job was cancelled. Call it before its cursor changes. */
export function recordCancellation(context: DecisionContext, slot: number, offset: number): void {
  const { state, schedule, journal } = context;
  const queue = state.queueOfSlot(slot);
  const group = queue.subscription(defaultGroup);
  if (group === undefined || !recordsAttempts(context, queue) || !state.jobs.isUnfinished(slot, offset)) return;
  const message = { pid: state.partitions.pid[slot], subscription: group.number, offset };
  const attempt = draftAttempt(context, message, schedule.rowOf(group, slot), 'cancelled');
  keepProgress(context, queue, attempt);
  journal.attempt(message, attempt);
}
