/** Finds how far the groups of a queue with links have come. */
import { type BrokerState, completedRule } from '../../core/mod.ts';

/** The stamp of a partition's oldest unacked message, or Infinity. `stampOf` gives 0 if it does not know; the result is then a lower bound. */
export function unackedSinceUs(state: BrokerState, slot: number, stampOf: (offset: number) => number): number {
  const { partitions } = state;
  if (partitions.isEmpty(slot)) return Number.POSITIVE_INFINITY;
  const { completedThrough, completedUntilUs } = completedRule(state, slot);
  const next = Math.max(completedThrough + 1, partitions.logStart[slot]);
  const sinceUs = Math.min(completedUntilUs, next < partitions.nextOffset[slot] ? stampOf(next) : completedUntilUs);
  if (sinceUs > partitions.lastStampUs[slot]) return Number.POSITIVE_INFINITY;
  return Math.max(sinceUs, partitions.oldestStampUs(slot));
}
