/**
 * The rate limiter of groups, accounts and partitions: a token bucket for a tenth of a second's messages, or for one.
 * Its whole state is `freeAtUs`, the stamp at which it is full again (GCRA), so its owner stores it in a field or a
 * column. A rate of 0 is no limit.
 */
import { usPerSecond } from '../state/queue.ts';

const burstSeconds = 0.1;
const quotaBurstSeconds = 2;
/** Tolerance, so that rounding of times does not cost a message. */
const slack = 1e-6;

/** Time in which the bucket refills by `count` messages. */
export function refillUs(perSecond: number, count: number): number {
  return (count * usPerSecond) / perSecond;
}

function burstUs(perSecond: number): number {
  return Math.max(refillUs(perSecond, 1), burstSeconds * usPerSecond);
}

/** Messages that the bucket allows now. */
export function allowance(perSecond: number, freeAtUs: number, nowUs: number): number {
  if (perSecond === 0) return Number.POSITIVE_INFINITY;
  const leftUs = burstUs(perSecond) - Math.max(0, freeAtUs - nowUs);
  return Math.max(0, Math.floor(leftUs / refillUs(perSecond, 1) + slack));
}

/** Messages that a full bucket allows. */
export function burstOf(perSecond: number): number {
  return allowance(perSecond, 0, 0);
}

/** Stamp from which the bucket allows a message. */
export function allowedFromUs(perSecond: number, freeAtUs: number): number {
  return Math.ceil(freeAtUs + refillUs(perSecond, 1) - burstUs(perSecond));
}

/** `freeAtUs` after a delivery. */
export function spend(perSecond: number, freeAtUs: number, count: number, nowUs: number): number {
  return perSecond === 0 ? freeAtUs : Math.max(nowUs, freeAtUs) + refillUs(perSecond, count);
}

/** `freeAtUs` after a delivery was taken back. What has refilled since `spentUs` is not returned a second time. */
export function refund(perSecond: number, freeAtUs: number, count: number, spentUs: number, nowUs: number): number {
  if (perSecond === 0) return freeAtUs;
  return freeAtUs - Math.max(0, Math.min(refillUs(perSecond, count), spentUs + burstUs(perSecond) - nowUs));
}

/** `freeAtUs` after the rate has changed to `perSecond`: the debt is at most one bucket of the new rate. */
export function changeRate(perSecond: number, freeAtUs: number, nowUs: number): number {
  return perSecond === 0 ? 0 : Math.min(freeAtUs, nowUs + burstUs(perSecond));
}

/**
 * For the quota of a tenant, whose bucket holds two seconds' messages. A request of any size is accepted unless the bucket is
 * empty, and its excess delays the next. Returns 0, or the seconds until the bucket allows a message.
 */
export function quotaWaitSeconds(perSecond: number, freeAtUs: number, nowUs: number): number {
  const overdrawnUs = freeAtUs - nowUs - quotaBurstSeconds * usPerSecond;
  return overdrawnUs < 0 ? 0 : Math.ceil((overdrawnUs + refillUs(perSecond, 1)) / usPerSecond);
}
