/** Finds the queues whose empty partitions take much of a shard's memory. */
import { type BrokerState, defaultTenant, type Queue } from '../../core/mod.ts';
import { rowBytes } from './state-size.ts';

export interface EmptyPartitions {
  readonly tenant: number;
  readonly count: number;
  /** Names the queue, and the options that free the memory. */
  readonly advice: string;
}

/** Includes the partitions of the queue's filtered groups. */
export function emptyPartitionsOf(queue: Queue): number {
  return queue.filtered.reduce((sum, hidden) => sum + emptyPartitionsOf(hidden), queue.slotCount - queue.filledSlots);
}

/** Queues whose empty partitions take at least `tableBytes`, largest first. */
export function queuesWithEmptyPartitions(state: BrokerState, tableBytes: number): EmptyPartitions[] {
  const { count: all, liveNameBytes } = state.partitions;
  const bytesEach = rowBytes.partition + rowBytes.position + liveNameBytes / Math.max(1, all);
  const found: EmptyPartitions[] = [];
  for (const queue of state.queueByNumber.values()) {
    const count = queue.group === null ? emptyPartitionsOf(queue) : 0;
    if (count === 0 || count * bytesEach < tableBytes) continue;
    const owner = queue.tenant === defaultTenant ? '' : ` of tenant ${queue.owner.name}`;
    const verb = queue.idleUs === 0 ? 'set' : 'lower';
    const advice = `queue ${queue.name}${owner} has ${count} empty partitions: to free them, ${verb} its partitionIdleSeconds, together with retention and a short dedupWindowSeconds`;
    found.push({ tenant: queue.tenant, count, advice });
  }
  return found.sort((a, b) => b.count - a.count);
}
