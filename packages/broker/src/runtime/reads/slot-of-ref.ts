import { type DecisionContext, findPartition } from '../../core/mod.ts';
import type { PartitionRef } from '../../engine/mod.ts';

/** The slot of a partition that a client named by its id; −1 = there is none. */
export function slotOfRef(context: Pick<DecisionContext, 'state' | 'tenant' | 'scope'>, ref: PartitionRef): number {
  const slot = findPartition(context, ref.pid);
  if (slot >= 0 && ref.createdAtUs !== 0 && context.state.partitions.createdAtUs[slot] !== ref.createdAtUs) return -1;
  return slot;
}
