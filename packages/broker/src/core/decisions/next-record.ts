/** The record that a group gets next in a partition, or has under a lease. */
import type { BrokerState } from '../state/broker-state.ts';
import { claimBit } from '../state/cursor-table.ts';
import type { Subscription } from '../state/queue.ts';

/**
 * Offset of the record; the next offset of the partition when there is none. Of a group with conflation it is the newest record that
 * neither waits for its due time nor was cancelled; `delayedProcessing` may hold that one and let an older one pass.
 *
 * @param row the cursor of the group, which has a position
 */
export function nextRecord(state: BrokerState, subscription: Subscription, row: number, nowUs: number): number {
  return recordOf(state, subscription, row, nowUs, subscription.revisits > 0 ? state.nextRevisit(row) : -1);
}

/** The record that the cursor's lease, attempts and wait belong to. That is the next one, unless a revisit has come before it since. */
export function currentRecord(state: BrokerState, subscription: Subscription, row: number, nowUs: number): number {
  if (state.cursors.isClaimedAtPosition(row)) return recordOf(state, subscription, row, nowUs, -1);
  return nextRecord(state, subscription, row, nowUs);
}

/** True when `offset` is `head`, or only cancelled records come before it. */
export function isFirstFrom({ due }: BrokerState, pid: number, head: number, offset: number): boolean {
  return head <= offset && due.cancelledIn(pid, head, offset - 1) === offset - head;
}

function recordOf(state: BrokerState, subscription: Subscription, row: number, nowUs: number, again: number): number {
  const { cursors, partitions, revisits, due, timeline } = state;
  const slot = cursors.slot[row];
  const claim = cursors.claim[row];
  const isConflated = claim >= 0 && (cursors.claimFlags[claim] & claimBit.conflated) !== 0;
  if (isConflated && cursors.hasLiveLease(row, nowUs)) return cursors.leaseEnd[claim];
  if (again >= 0) return revisits.fromOf(again);
  const first = Math.max(cursors.committed[row] + 1, partitions.logStart[slot]);
  const last = partitions.nextOffset[slot] - 1;
  if (!subscription.conflation || cursors.hasLiveLease(row, nowUs) || first > last) return first;
  if (due.size === 0) return last;
  const pid = partitions.pid[slot];
  const expiredBeforeUs = timeline.expiredBefore(subscription.queue.lifetimeUs, nowUs);
  const newest = Math.min(last, due.firstWaiting(pid, first, nowUs, expiredBeforeUs) - 1);
  return Math.max(first, due.lastKept(pid, first, newest));
}
