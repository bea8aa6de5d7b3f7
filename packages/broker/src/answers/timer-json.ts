/** The result of an operation on a timer, in a timer batch or a transaction. */
import type * as Json from '@lanemq/protocol';
import type { TimerOutcome } from '../core/mod.ts';
import type { Times } from './iso-time.ts';

export function timerResultJson(outcome: TimerOutcome, times: Times): Json.TimerResult {
  const { status, queue, timerKey, txn, messageId, dueUs } = outcome;
  return {
    ok: status !== 'absent',
    status,
    queue,
    timerKey,
    ...(txn === null ? {} : { txn }),
    ...(messageId === null ? {} : { messageId, deliverAt: times.text(dueUs) }),
  };
}
