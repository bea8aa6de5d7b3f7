/** Records the attempts that an ack ends, with their results. */
import { cancelledText, limits } from '@lanemq/protocol';
import {
  type AttemptDraft,
  attemptRowBytes,
  keepProgress,
  missingKeyRefusal,
  type Queue,
  type SentResult,
} from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';

/** Gives the attempt its value. Returns why that cannot be stored; '' = it can. */
function setValue({ host, state }: Session, queue: Queue, attempt: AttemptDraft, text: string | null): string {
  if (text === null) return `it has more than ${limits.logValueBytesMax} bytes`;
  if (attempt.end === 'cancelled') return cancelledText;
  if (host.isDiskFull()) return 'storage is full';
  // A backlog may fill the quota, and its jobs must still keep their results.
  const { maxBytes } = queue.owner.quota;
  if (maxBytes > 0 && queue.owner.bytes >= 2 * maxBytes)
    return `the tenant stores twice its quota of ${maxBytes} bytes`;
  const lacksKey = missingKeyRefusal(state, queue);
  if (lacksKey === null) attempt.value = text;
  return lacksKey?.message ?? '';
}

/** Call it after the ack's cursor is written. Returns why the result is not stored; null = it is, or there is none. */
export function storeAttempt(
  session: Session,
  attempt: AttemptDraft,
  result: SentResult | null,
  waitsFor: string | null,
): string | null {
  const { state, context } = session;
  const { pid, offset } = attempt;
  if (!state.jobs.isKept(attempt)) return result && 'retention has removed the message';
  const queue = state.queueOfSlot(state.slotOf(pid));
  if (state.due.isCancelledAt(pid, offset)) attempt.end = 'cancelled';
  keepProgress(context, queue, attempt);
  if (result !== null) {
    attempt.resultError = setValue(session, queue, attempt, result.text);
    const ttlUs = result.ttlSeconds * 1e6;
    // Task workers send the queue's period, and mean for as long as the job is kept.
    if (ttlUs !== queue.forgetUs) attempt.expiresUs = context.nowUs + ttlUs;
  } else if (waitsFor !== null) setValue(session, queue, attempt, waitsFor);
  // A result is recorded even when memory is short, or it would read as null.
  else if (attempt.resultError === '' && state.tenants.memory.admit(0, attemptRowBytes, true) !== null) return null;
  context.journal.attempt(attempt, attempt);
  return attempt.resultError || null;
}

/** True if retention may remove the job, and its attempt, while the result is still promised. */
export function mayOutliveJob({ state, context }: Session, pid: number, { ttlSeconds }: SentResult): boolean {
  const slot = state.slotOf(pid);
  const { ageUs, completedUs, forgetUs } = state.queueOfSlot(slot);
  if (forgetUs === 0) return true;
  const keptUs = Math.min(ttlSeconds * 1e6, forgetUs);
  return completedUs < keptUs || (ageUs > 0 && state.partitions.oldestStampUs(slot) + ageUs < context.nowUs + keptUs);
}
