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
  if (base.accountOverrides.withRate > 0 || base.options.maxPerSecondPerAccount !== undefined) return true;
  return perSecondMax > 0 || partitionRate > 0 || base.rateOverrides.size > 0;
}

/** Number of records that the rate lets the group have now. */
export function rateAllowance(subscription: Subscription, nowUs: number): number {
  return allowanceOf(subscription.queue.perSecondMax, subscription.rateFreeAtUs, nowUs);
}

/** Records that a bucket allows now, if it is full again at `freeAtUs`. */
export function allowanceOf(perSecond: number, freeAtUs: number, nowUs: number): number {
  if (perSecond === 0) return Number.POSITIVE_INFINITY;
  const intervalUs = usPerSecond / perSecond;
  const used = Math.max(0, freeAtUs - nowUs);
  return Math.max(0, Math.floor((burstUs(intervalUs) - used) / intervalUs + slack));
}

/** Stamp from which such a bucket allows a record. */
export function allowedFromUs(perSecond: number, freeAtUs: number): number {
  const intervalUs = usPerSecond / perSecond;
  return Math.ceil(freeAtUs + intervalUs - burstUs(intervalUs));
}

/** Only the part of the bucket that has not refilled since the lease began is returned, or the group would get it twice. */
export function refundUs(perSecond: number, count: number, leaseStamp: number, nowUs: number): number {
  const intervalUs = usPerSecond / perSecond;
  return Math.max(0, Math.min(count * intervalUs, leaseStamp + burstUs(intervalUs) - nowUs));
}

/** What a lower rate has used holds the group back no longer than the new one would. */
export function adoptedRate(perSecond: number, freeAtUs: number, nowUs: number): number {
  return Math.min(freeAtUs, nowUs + burstUs(usPerSecond / perSecond));
}

/** Number of records that a lease has counted against rates. */
export function leasedCount({ due }: BrokerState, { pid, committed, leaseEnd, conflated }: CursorRecord): number {
  if (conflated) return 1;
  return leaseEnd - committed - (due.size === 0 ? 0 : due.cancelledIn(pid, committed + 1, leaseEnd));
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

/** Takes back a lease of which no handler saw a record. */
export function returnRate(
  state: BrokerState,
  subscription: Subscription,
  record: CursorRecord,
  leaseStamp: number,
  nowUs: number,
): void {
  const { perSecondMax } = subscription.queue;
  if (perSecondMax === 0) return;
  subscription.rateFreeAtUs -= refundUs(perSecondMax, leasedCount(state, record), leaseStamp, nowUs);
}

/** Follows a change of the rate. */
export function adoptRate(subscription: Subscription, nowUs: number): void {
  const { perSecondMax } = subscription.queue;
  if (perSecondMax === 0) return;
  subscription.rateFreeAtUs = adoptedRate(perSecondMax, subscription.rateFreeAtUs, nowUs);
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
    const atUs = allowedFromUs(subscription.queue.perSecondMax, subscription.rateFreeAtUs);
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
