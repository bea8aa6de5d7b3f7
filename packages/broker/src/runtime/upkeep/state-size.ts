/** Counts the memory that a shard's state takes. Resident memory would not do: it does not fall when rows are freed for reuse. */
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
export const rowBytes = { partition: 100, position: 74, deadLetter: 100, delayed: 64, edge: 64 } as const;

export function stateSize(store: Store): StateSize {
  const { partitions, deadLetters, due, timers, edges, tenants, queues, subscriptions, kv } = store.state;
  let tableBytes =
    partitions.count * rowBytes.partition +
    // All names are in one array, which is copied when it grows.
    partitions.liveNameBytes * 1.5 +
    deadLetters.count * rowBytes.deadLetter +
    deadLetters.textBytes +
    (due.waiting + due.cancelled) * rowBytes.delayed +
    timers.bytes;
  // Positions count in advance, for registered groups and for the first group of a queue: a backlog must stay consumable.
  for (const tenant of tenants.all()) tableBytes += Math.max(tenant.positions, tenant.partitions) * rowBytes.position;
  for (const { rowCount } of edges.tables.values()) tableBytes += rowCount * rowBytes.edge;
  return {
    tableBytes,
    indexBytes: store.stats()['sidecarBytes'] ?? 0,
    heapItems: queues.size + subscriptions.size + kv.count + edges.tables.size + store.state.requests.count,
  };
}
