/** An operator's retry of a lane. */
import { decideTryNow, type Subscription } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { isHealthyJob, triedSince } from '../../runtime/reads/group-standing.ts';

/** Resets the lane's failures, but not the time since which it is blocked. True when a live lease has ended. */
export function tryLaneNow(session: Session, subscription: Subscription, slot: number): boolean {
  const { context, schedule } = session;
  const row = schedule.rowOf(subscription, slot);
  if (row >= 0 && !isHealthyJob(session, row)) schedule.notes.carry(row, triedSince(session, row));
  return decideTryNow(context, subscription, slot);
}
