/** Stores the results of acks. A result that cannot be stored never fails its ack, or the finished job would run again. */
import { limits } from '@lanemq/protocol';
import { type AckItems, type AckOutcome, ackError, type SentResult } from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { readResult, resultKey, writeResult } from './result-keys.ts';

/** Call it in the decision of the ack, so that both are in one entry of the log. */
export function storeResults(session: Session, group: string, items: AckItems, outcome: AckOutcome): AckOutcome {
  const { results, pids, hashes } = items;
  if (results === undefined) return outcome;
  const { state } = session;
  const store = ({ text, ttlSeconds }: SentResult, item: number): string | null => {
    const pid = pids[item];
    const slot = outcome.errors[item] === ackError.none ? state.slotOf(pid) : -1;
    const subscription = slot < 0 ? undefined : state.queueOfSlot(slot).subscription(group);
    if (subscription === undefined) return 'the ack was refused';
    if (text === null) return `it has more than ${limits.resultBytesMax} bytes`;
    const key = resultKey(subscription, state.partitions.nameText(slot), hashes[2 * item], hashes[2 * item + 1]);
    let offset = outcome.completed?.[item] ?? -1;
    if (offset < 0) {
      offset = outcome.completedEarlier?.[item] ?? -1;
      // A repeated ack finds its own result.
      const stored = readResult(session, key);
      if (stored?.pid === pid && (offset < 0 || stored.offset === offset)) return null;
      const isDead = offset >= 0 && state.deadLetters.rowsAt(pid, offset).some((letter) => letter.group === group);
      if (offset < 0 || isDead) return 'this ack did not complete the message';
    }
    if (state.due.isCancelledAt(pid, offset)) return 'the message was cancelled';
    const written = writeResult(session, subscription, key, { pid, offset, text, ttlSeconds });
    return typeof written === 'number' ? null : written.message;
  };
  return { ...outcome, resultErrors: results.map((result, item) => result && store(result, item)) };
}
