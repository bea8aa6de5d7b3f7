/** What a repair reports as lost. */
import { type BrokerState, defaultTenant } from '../../../core/mod.ts';

/** Names are null when they were stored in the unreadable bytes. */
export interface PartitionName {
  readonly tenant: string | null;
  readonly queue: string | null;
  readonly partition: string | null;
  /** Present for the links of a filtered group. The offsets are then its own, which count only matches. */
  readonly group?: string;
}

export interface LostMessages extends PartitionName {
  readonly partitionId: string;
  readonly firstOffset: number;
  readonly lastOffset: number;
}

export interface Losses {
  readonly messages: LostMessages[];
  /** Dead letters, timers, queue/v1 messages, edges and changes, one description each. */
  readonly other: string[];
}

export function tenantName({ number, name }: { readonly number: number; readonly name: string }): string {
  return number === defaultTenant ? 'default' : name;
}

export function partitionName(state: BrokerState, slot: number): PartitionName {
  const queue = state.queueOfSlot(slot);
  const name = { tenant: tenantName(queue.owner), queue: queue.name, partition: state.partitions.nameText(slot) };
  return queue.group === null ? name : { ...name, group: queue.group };
}
