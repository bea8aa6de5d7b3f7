/** The result of an operation on a timer, in a timer batch or a transaction. */
import type * as Json from '@lanemq/protocol';
import type { TimerOutcome } from '../core/mod.ts';
import type { Times } from './iso-time.ts';

type Result = Omit<Json.TimerResult, 'txn'> & { readonly txn?: string | null };

/** @param asQueen an unknown `txn` is null instead of missing */
export function timerResultJson(outcome: TimerOutcome, times: Times, asQueen: boolean): Result {
  const { status, queue, timerKey, txn, messageId, dueUs } = outcome;
  return {
    ok: status !== 'absent',
    status,
    queue,
    timerKey,
    ...(txn === null && !asQueen ? {} : { txn }),
    ...(messageId === null ? {} : { messageId, deliverAt: times.text(dueUs) }),
  };
}
