/**
 * Bounds that hold for all tenants of a broker together. While there are several tenants, none may have more of such a bound than
 * is free: one alone gets half of it, two get a third each, and there is always room for the next.
 */
import type { Tenants } from '../state/tenants.ts';

/** A bound, and what is used of it. */
export interface SharedBound {
  /** What is counted, in the plural: `messages that wait for their time`. */
  readonly what: string;
  readonly max: number;
  /** Used by all tenants. */
  readonly used: number;
  /** Counts what is used by the tenant that wants more. */
  own(): number;
}

/** Under `exceedsShare`, a tenant may have this multiple of what is free. */
export const freeMultiple = 16;

/**
 * A more lenient rule, which takes effect only when a limit is nearly reached: one tenant gets 16/17 of it. `own` of `used`
 * belongs to the tenant that wants `more`.
 */
export function exceedsShare(tenants: Tenants, max: number, used: number, own: number, more = 1): boolean {
  return used + more + (tenants.count === 1 ? 0 : Math.min(own, used) / freeMultiple) > max;
}

/** Why a tenant may not have `more` of what is bounded; null = it may. */
export function sharedBoundFault(tenants: Tenants, bound: SharedBound, more: number): string | null {
  if (more <= 0) return null;
  const { what, max, used } = bound;
  const limit = `the limit of the broker is ${max} for all tenants together`;
  if (used + more > max) return `there are ${used} ${what}, and ${limit}: ${more} more would not fit`;
  const free = max - used - more;
  // What all have together, this one does not exceed.
  if (tenants.count === 1 || used + more <= free) return null;
  const count = bound.own();
  if (count + more <= free) return null;
  const rule = 'a tenant may have no more than it leaves free for the others';
  return (
    `the tenant has ${count} ${what}, and ${limit}, of which ${max - used} are free: ${more} more would not fit, ` +
    `because ${rule}`
  );
}
