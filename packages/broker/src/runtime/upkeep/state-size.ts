/** Counts the memory that a shard's state takes. Resident memory would not do: it does not fall when rows are freed for reuse. */
import { dutiesOf } from '../../core/mod.ts';
import type { Store } from '../store/store.ts';

export interface StateSize {
  /** Bytes in typed arrays. */
  readonly tableBytes: number;
  /** Bytes of the index of sealed segments. */
  readonly indexBytes: number;
  /** Falls when something in the heap was deleted. */
  readonly heapItems: number;
}

/** Bytes per row, without names and error messages. */
export const rowBytes = { partition: 100, position: 74, deadLetter: 100, delayed: 64 } as const;

export function stateSize(store: Store): StateSize {
  const { partitions, deadLetters, due, tenants, queues, subscriptions } = store.state;
  let tableBytes =
    partitions.count * rowBytes.partition +
    // All names are in one array, which is copied when it grows.
    partitions.liveNameBytes * 1.5 +
    deadLetters.count * rowBytes.deadLetter +
    deadLetters.textBytes +
    (due.waiting + due.cancelled) * rowBytes.delayed;
  // Positions count in advance, for registered groups and for the first group of a queue: a backlog must stay consumable.
  for (const tenant of tenants.all()) tableBytes += Math.max(tenant.positions, tenant.partitions) * rowBytes.position;
  let heapItems = queues.size + subscriptions.size;
  for (const use of dutiesOf('memory').map((useOf) => useOf(store.state))) {
    tableBytes += use.tableBytes;
    heapItems += use.heapItems;
  }
  return { tableBytes, indexBytes: store.stats()['sidecarBytes'] ?? 0, heapItems };
}
