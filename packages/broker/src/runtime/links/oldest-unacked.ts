/** Finds how far the groups of a queue with links have come, which decides what its origins must keep. */
import { type BrokerState, completedRule, isPerPartition, type Queue } from '../../core/mod.ts';
import type { RecordIndex } from '../../platform/ports/mod.ts';

const slotsPerStep = 2000;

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

/** Updates `unackedSinceUs` of the holders that completed retention waits for as a whole. */
export async function measureHolders(
  state: BrokerState,
  load: RecordIndex['load'],
  pause: () => Promise<void>,
): Promise<void> {
  const holders = new Set<Queue>();
  for (const { completedUs, linkHolds } of state.queueByNumber.values()) {
    for (const hold of linkHolds) {
      const holder = state.links.queue(hold.holder);
      if (completedUs > 0 && !isPerPartition(hold, holder)) holders.add(holder);
    }
  }
  for (const holder of holders) {
    const { rewinds } = holder;
    // Links that are written during the walk have at least this stamp.
    let lowest = holder.backfill?.nextUs ?? state.lastStampUs + 1;
    for (let pid = 0, steps = 1; state.queueByNumber.has(holder.number); steps++) {
      const index = state.slotIndexAfter(holder, pid);
      if (index === holder.slotCount) break;
      const slot = holder.slots[index];
      pid = state.partitions.pid[slot];
      if (state.partitions.oldestStampUs(slot) < lowest) {
        let next = -1;
        const othersUs = unackedSinceUs(state, slot, (offset) => {
          next = offset;
          return Number.POSITIVE_INFINITY;
        });
        lowest = Math.min(lowest, othersUs, next < 0 ? lowest : ((await load(slot, pid, next))?.stampUs ?? 0));
      }
      if (steps % slotsPerStep === 0) await pause();
    }
    if (holder.rewinds === rewinds) holder.unackedSinceUs = lowest;
  }
}
