/** Stores the progress that the holder of a lease reports for one of its messages. */
import type { ProgressResult } from '@lanemq/protocol';
import { isReachable, leasedFrom, type NeedsLoad, needsLoad, progressKey, type Refusal } from '../../core/mod.ts';
import { foreignOrigin, resultsRefusal, writeResult } from '../../runtime/changes/result-keys.ts';
import type { Session } from '../../runtime/loop/session.ts';
import type { ProgressRequest } from './views.ts';

export function decideProgress(session: Session, request: ProgressRequest): ProgressResult | Refusal | NeedsLoad {
  const { context, state } = session;
  const { cursors, partitions } = state;
  const { leaseStamp, pid, offset } = request;
  const refusal = resultsRefusal(session);
  if (refusal !== null) return refusal;
  const slot = state.slotOf(pid);
  for (let row = slot < 0 ? -1 : partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
    const claim = cursors.claim[row];
    if (!cursors.hasLiveLease(row, context.nowUs) || cursors.leaseStamp[claim] !== leaseStamp) continue;
    const subscription = state.subscriptionOf(row);
    if (subscription === undefined || !isReachable(context, subscription.queue)) break;
    if (offset < leasedFrom(state, row) || offset > cursors.leaseEnd[claim]) break;
    if (foreignOrigin(context, request) === undefined) return needsLoad;
    const key = progressKey(subscription, partitions.nameText(slot), request);
    const written = writeResult(session, subscription, key, request);
    if (typeof written !== 'number') return written;
    session.parkedStatuses.progressed(slot);
    return { progressVersion: written, ...(state.due.isCancelledAt(pid, offset) && { cancelled: true }) };
  }
  return { ok: false, code: 'conflict', message: 'the lease is invalid or expired, or does not hold this message' };
}
