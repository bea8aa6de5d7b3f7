/** Stores the results of acks. A result that cannot be stored never fails its ack, or the finished job would run again. */
import { cancelledText, limits } from '@lanemq/protocol';
import {
  type AckItems,
  type AckOutcome,
  ackError,
  type DecisionContext,
  idLookup,
  resultKey,
  type SentResult,
  supersededKey,
} from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { foreignOrigin, readResult, writeResult } from './result-keys.ts';

/** Whether a later message of the partition has the item's ID. Undefined = that must be loaded. */
function isSuperseded({ state, ids }: DecisionContext, items: AckItems, item: number, offset: number) {
  const { pids, hashes, bytes, ends } = items;
  const slot = state.slotOf(pids[item]);
  const next = state.partitions.nextOffset[slot];
  if (offset === next - 1) return false;
  const [high, low] = [hashes[2 * item], hashes[2 * item + 1]];
  const newest = ids.find(slot, pids[item], high, low, 0, next, bytes, ends[item], ends[item + 1]);
  return newest === idLookup.missing ? undefined : newest > offset;
}

/** Call it before the planned ack is emitted. False: something that `storeResults` needs must be loaded first. */
export function loadForResults(context: DecisionContext, items: AckItems, outcome: AckOutcome): boolean {
  let isLoaded = true;
  for (const [item, result] of items.results?.entries() ?? []) {
    const offset = Math.max(outcome.completed?.[item] ?? -1, outcome.completedEarlier?.[item] ?? -1);
    if (!result || offset < 0 || outcome.errors[item] !== ackError.none) continue;
    if (isSuperseded(context, items, item, offset) === undefined) isLoaded = false;
    if (foreignOrigin(context, { pid: items.pids[item], offset }) === undefined) isLoaded = false;
  }
  return isLoaded;
}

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
    const partition = state.partitions.nameText(slot);
    const completed = outcome.completed?.[item] ?? -1;
    const offset = completed < 0 ? (outcome.completedEarlier?.[item] ?? -1) : completed;
    const key =
      offset >= 0 && isSuperseded(session.context, items, item, offset)
        ? supersededKey(subscription, partition, { pid, offset })
        : resultKey(subscription, partition, hashes[2 * item], hashes[2 * item + 1]);
    if (completed < 0) {
      // A repeated ack finds its own result.
      const stored = readResult(session, key);
      if (stored?.pid === pid && (offset < 0 || stored.offset === offset)) return null;
      const isDead = offset >= 0 && state.deadLetters.rowsAt(pid, offset).some((letter) => letter.group === group);
      if (offset < 0 || isDead) return 'this ack did not complete the message';
    }
    if (state.due.isCancelledAt(pid, offset)) return cancelledText;
    const keptSeconds = Math.min(ttlSeconds, subscription.queue.forgetUs / 1e6 || ttlSeconds);
    const written = writeResult(session, subscription, key, { pid, offset, text, ttlSeconds: keptSeconds });
    return typeof written === 'number' ? null : written.message;
  };
  return { ...outcome, resultErrors: results.map((result, item) => result && store(result, item)) };
}
