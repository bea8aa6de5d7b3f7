/** Changes to leases other than acks. */

import { accountOf, limits } from '@lanemq/protocol';
import { isReachable } from '../grants.ts';
import { refundRates } from '../readiness/rates.ts';
import { CursorRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { claimBit } from '../state/cursor-table.ts';
import { defaultGroup, type Queue, type Subscription, usPerSecond } from '../state/queue.ts';
import type { DecisionContext } from './decision.ts';
import type { ExtendOutcome } from './outcomes.ts';
import { uncountDelivery } from './retry-policy.ts';
import { enterRevisit } from './revisit.ts';
import { Move, unconfirmedLease, writeCursor } from './write-cursor.ts';

const record = new CursorRecord();
const move = new Move();

/** Offset of the first kept record under the lease of a cursor. */
export function leasedFrom({ cursors, partitions, revisits }: BrokerState, row: number): number {
  const slot = cursors.slot[row];
  if ((cursors.claimFlags[cursors.claim[row]] & claimBit.revisits) !== 0) {
    return revisits.fromOf(revisits.next(cursors.subscription[row], partitions.pid[slot]));
  }
  return Math.max(cursors.committed[row] + 1, partitions.logStart[slot]);
}

/** Every live lease under an id gets a later end, but none an earlier one, and none beyond the queue's maxLeaseSeconds. */
export function decideExtend(
  context: DecisionContext,
  leaseStamp: number,
  seconds: number,
  confirms = false,
): ExtendOutcome {
  const { state, nowUs } = context;
  const { cursors, partitions } = state;
  const askedUs = nowUs + Math.ceil(Math.min(Math.max(1, seconds), limits.leaseSecondsMax) * usPerSecond);
  const pids: number[] = [];
  const cancelled: { pid: number; offset: number }[] = [];
  const paused: number[] = [];
  let earliestUs = 0;
  for (let row = leaseStamp > 0 ? cursors.firstOfLease(leaseStamp) : -1; row >= 0;) {
    const next = cursors.nextOfLease[cursors.claim[row]];
    const subscription = state.subscriptionOf(row);
    if (subscription !== undefined && isReachable(context, subscription.queue) && cursors.hasLiveLease(row, nowUs)) {
      const pid = partitions.pid[cursors.slot[row]];
      cursors.read(row, pid, record);
      const untilUs = withinMax(subscription.queue, leaseStamp, askedUs);
      if (untilUs > record.expiresAtUs || record.heldUntilUs === unconfirmedLease) {
        record.expiresAtUs = Math.max(untilUs, record.expiresAtUs);
        if (record.heldUntilUs === unconfirmedLease) record.heldUntilUs = 0;
        writeCursor(context, record, 'stay');
      }
      pids.push(pid);
      if (confirms && (isPaused(state, subscription, cursors.slot[row]) || isCut(state, row, pid))) paused.push(pid);
      if (state.due.cancelled > 0) {
        state.due.cancelledIn(pid, leasedFrom(state, row), record.leaseEnd, (offset) =>
          cancelled.push({ pid, offset }),
        );
      }
      earliestUs = earliestUs === 0 ? record.expiresAtUs : Math.min(earliestUs, record.expiresAtUs);
    }
    row = next;
  }
  const leaseUs = Math.max(0, earliestUs - nowUs);
  return {
    ok: true,
    renewed: pids.length,
    expiresAtUs: earliestUs,
    leaseUs,
    pids,
    ...(cancelled.length > 0 && { cancelled }),
    ...(paused.length > 0 && { paused }),
  };
}

/** The leases on the named queues, live or expired, that a worker has taken since this broker became the leader. */
export function leasesOfWorker(context: DecisionContext, consumer: string, queues: readonly string[]): number[] {
  const { state } = context;
  const { notes } = context.schedule;
  return [...state.cursors.leaseStamps()].filter((leaseStamp) => {
    const row = state.cursors.firstOfLease(leaseStamp);
    if (notes.workerOf(row)?.consumer !== consumer) return false;
    const { queue, group } = state.subscriptionOf(row) ?? {};
    return group === defaultGroup && queue?.tenant === context.tenant && queues.includes(queue.name);
  });
}

/** True if a truncation has removed unacked records of a lease. Its holder then returns what it has not begun, as under a pause. */
function isCut({ cursors, revisits, truncatedBefore }: BrokerState, row: number, pid: number): boolean {
  const isRevisit = (cursors.claimFlags[cursors.claim[row]] & claimBit.revisits) !== 0;
  const first = isRevisit ? revisits.fromOf(revisits.next(cursors.subscription[row], pid)) : cursors.committed[row] + 1;
  return first < (truncatedBefore.get(pid) ?? 0);
}

/** True if any kind of pause holds a partition for a group. */
function isPaused({ partitions, pausedPartitions }: BrokerState, group: Subscription, slot: number): boolean {
  const { pausedAtUs, accountSeparator, accountOverrides } = group.queue;
  if (pausedAtUs !== 0 || group.pausedAtUs !== 0 || pausedPartitions.has(partitions.pid[slot])) return true;
  if (!accountSeparator || accountOverrides.records.size === 0) return false;
  return Boolean(accountOverrides.records.get(accountOf(partitions.nameText(slot), accountSeparator))?.pausedAtUs);
}

/**
 * Lets the lease of a cursor last for a grace period from now, if it was live at `downSinceUs`. A short outage earns no
 * more than its own length. True when the lease was changed.
 */
export function extendAfterOutage(context: DecisionContext, row: number, downSinceUs: number): boolean {
  const { state, nowUs } = context;
  const { cursors, partitions } = state;
  const subscription = state.subscriptionOf(row);
  if (subscription === undefined || !cursors.hasLiveLease(row, downSinceUs)) return false;
  cursors.read(row, partitions.pid[cursors.slot[row]], record);
  const graceUs = Math.min(limits.leaseGraceSeconds * usPerSecond, nowUs - downSinceUs);
  const untilUs = withinMax(subscription.queue, record.leaseStamp, nowUs + graceUs);
  if (untilUs <= Math.max(record.expiresAtUs, nowUs)) return false;
  record.expiresAtUs = untilUs;
  writeCursor(context, record, 'stay');
  return true;
}

export function withinMax({ leaseMaxUs }: Queue, leaseStamp: number, untilUs: number): number {
  return leaseMaxUs > 0 ? Math.min(untilUs, leaseStamp + leaseMaxUs) : untilUs;
}

/** True when a group of the caller's tenant holds a partition under the lease. */
export function isLiveLease(context: DecisionContext, leaseStamp: number): boolean {
  const { state, nowUs } = context;
  const { cursors } = state;
  for (let row = leaseStamp > 0 ? cursors.firstOfLease(leaseStamp) : -1; row >= 0;) {
    if (isReachable(context, state.subscriptionOf(row)?.queue) && cursors.hasLiveLease(row, nowUs)) return true;
    row = cursors.nextOfLease[cursors.claim[row]];
  }
  return false;
}

/**
 * Takes back a claim whose answer was never sent: removes the lease, and does not count the delivery as an attempt.
 * Rows that have changed since are left alone.
 */
export function handBack(context: DecisionContext, leaseStamp: number): void {
  const { state } = context;
  const { cursors, partitions } = state;
  for (let row = cursors.firstOfLease(leaseStamp); row >= 0;) {
    const next = cursors.nextOfLease[cursors.claim[row]];
    const subscription = state.subscriptionOf(row);
    if (subscription !== undefined) {
      cursors.read(row, partitions.pid[cursors.slot[row]], record);
      if (record.revisits) enterRevisit(state, record);
      refundRates(context, subscription, record, leaseStamp);
      record.leaseStamp = 0;
      uncountDelivery(record);
      writeCursor(context, record, move.begin(record.committed));
    }
    row = next;
  }
}
