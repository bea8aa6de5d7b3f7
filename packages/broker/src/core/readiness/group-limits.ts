/**
 * Limits of a group on a queue: partitions under lease (`maxLeasedPartitions`) and records per second (`maxPerSecond`).
 * Both are checked before a partition is taken from the line, so the first partition there stays first.
 *
 * The rate is a bucket for a tenth of a second's records, at least one record. It is kept as one number per
 * subscription: the time until which the delivered records use up the rate. That number is derived and not logged:
 * after a restart the bucket is full. Queues with neither option cost nothing here.
 */

import type { CursorRecord } from '../record-kinds.ts';
import type { BrokerState } from '../state/broker-state.ts';
import { type LimitGate, leaseRoom } from '../state/limit-gate.ts';
import { type Queue, type Subscription, usPerSecond } from '../state/queue.ts';

/** Size of the bucket: the records of this many seconds may be delivered at once. */
export const burstSeconds = 0.1;
/** Tolerance, so that rounding of times does not cost a record. */
const slack = 1e-6;

export function hasLimits(subscription: Subscription): boolean {
  const { queue } = subscription;
  return queue.leasedMax > 0 || queue.perSecondMax > 0;
}

/** True when a rate may apply to messages of the queue. Workers then do not let them wait for a handler. */
export function isRateLimited({ perSecondMax, partitionRate, base }: Queue): boolean {
  return perSecondMax > 0 || partitionRate > 0 || base.rateOverrides.size > 0;
}

/** Number of records that the rate lets the group have now. */
export function rateAllowance(subscription: Subscription, nowUs: number): number {
  const { perSecondMax } = subscription.queue;
  if (perSecondMax === 0) return Number.POSITIVE_INFINITY;
  const intervalUs = usPerSecond / perSecondMax;
  const used = Math.max(0, subscription.rateFreeAtUs - nowUs);
  return Math.max(0, Math.floor((burstUs(intervalUs) - used) / intervalUs + slack));
}

function burstUs(intervalUs: number): number {
  return Math.max(intervalUs, burstSeconds * usPerSecond);
}

/** Counts delivered records against the rate. */
export function useRate(subscription: Subscription, count: number, nowUs: number): void {
  const { perSecondMax } = subscription.queue;
  if (perSecondMax === 0) return;
  subscription.rateFreeAtUs = Math.max(nowUs, subscription.rateFreeAtUs) + (count * usPerSecond) / perSecondMax;
}

/**
 * Takes back a lease of which no handler saw a record. Only the part of the bucket that has not refilled since is
 * returned, or the group would get it twice.
 */
export function returnRate(
  { due }: BrokerState,
  subscription: Subscription,
  { pid, committed, leaseEnd, conflated }: CursorRecord,
  leaseStamp: number,
  nowUs: number,
): void {
  const { perSecondMax } = subscription.queue;
  if (perSecondMax === 0) return;
  const intervalUs = usPerSecond / perSecondMax;
  const cancelled = due.size === 0 ? 0 : due.cancelledIn(pid, committed + 1, leaseEnd);
  const usedUs = (conflated ? 1 : leaseEnd - committed - cancelled) * intervalUs;
  subscription.rateFreeAtUs -= Math.max(0, Math.min(usedUs, leaseStamp + burstUs(intervalUs) - nowUs));
}

/** After a change of the rate: what a lower rate has used holds the group back no longer than the new one would. */
export function adoptRate(subscription: Subscription, nowUs: number): void {
  const { perSecondMax } = subscription.queue;
  if (perSecondMax === 0) return;
  subscription.rateFreeAtUs = Math.min(subscription.rateFreeAtUs, nowUs + burstUs(usPerSecond / perSecondMax));
}

/** True when the group may get another partition now. `leases`: the delivery will lease the partition. */
export function hasRoom(gate: LimitGate, subscription: Subscription, leases: boolean, nowUs: number): boolean {
  return rateAllowance(subscription, nowUs) >= 1 && (!leases || leaseRoom(gate, subscription, 1) >= 1);
}

/** Subscriptions with pops that wait for the rate, and when to look at each of them again. */
export class RateWaits {
  readonly #at = new Map<Subscription, number>();
  /** Earliest of these times; Infinity when no subscription waits. */
  nextUs = Number.POSITIVE_INFINITY;

  /** Called when a pop found no room. If the rate is the reason, `advance` reports when there is room. */
  note(subscription: Subscription, nowUs: number): void {
    if (rateAllowance(subscription, nowUs) >= 1) return;
    const intervalUs = usPerSecond / subscription.queue.perSecondMax;
    const atUs = Math.ceil(subscription.rateFreeAtUs + intervalUs - burstUs(intervalUs));
    this.#at.set(subscription, atUs);
    if (atUs < this.nextUs) this.nextUs = atUs;
  }

  /** Calls `tell` for each subscription whose time has come. */
  advance(nowUs: number, tell: (subscription: Subscription) => void): void {
    if (this.nextUs > nowUs) return;
    this.nextUs = Number.POSITIVE_INFINITY;
    const due: Subscription[] = [];
    for (const [subscription, atUs] of this.#at) {
      if (atUs <= nowUs) due.push(subscription);
      else if (atUs < this.nextUs) this.nextUs = atUs;
    }
    for (const subscription of due) {
      this.#at.delete(subscription);
      tell(subscription);
    }
  }

  forget(subscription: Subscription): void {
    this.#at.delete(subscription);
  }
}
