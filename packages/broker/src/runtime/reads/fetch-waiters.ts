/**
 * Parked fetches, by the partitions they watch. An append wakes all of them, because a fetch takes nothing away from
 * the others. Partitions are kept by name: a fetch may wait for one that does not exist yet.
 */
import { limits } from '@lanemq/protocol';
import { type BrokerState, exceedsShare, type Queue, type Refusal, TenantNames } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import type { ParkedCount } from '../tenants/tenant-pace.ts';

export interface FetchWaiter {
  readonly caller: Caller;
  readonly watched: readonly { readonly queue: string; readonly partition: string }[];
  /** A watched partition has grown by `bytes`. */
  appended(bytes: number): void;
  /** A watched partition, or its queue, was deleted. */
  removed(): void;
  /** Answers the fetch now, with the available records. */
  end(): void;
  release(failure: Refusal): void;
}

export class FetchWaiters {
  readonly #state: BrokerState;
  readonly #pace: ParkedCount;
  /** By queue name and partition name. */
  readonly #byQueue = new TenantNames<Map<string, Set<FetchWaiter>>>();
  readonly #all = new Set<FetchWaiter>();
  /** Number of watched partitions over all fetches; one watched by two counts twice. */
  watchedCount = 0;
  readonly #byTenant = new Map<number, { readonly count: number; readonly watched: number }>();

  constructor(state: BrokerState, pace: ParkedCount) {
    this.#state = state;
    this.#pace = pace;
  }

  get count(): number {
    return this.#all.size;
  }

  has(waiter: FetchWaiter): boolean {
    return this.#all.has(waiter);
  }

  /** False if the tenant has its share of the waiting fetches, or of the partitions that they watch. */
  hasCapacity(tenant: number): boolean {
    const { count = 0, watched = 0 } = this.#byTenant.get(tenant) ?? {};
    const { tenants } = this.#state;
    return (
      !exceedsShare(tenants, limits.parkedFetchesMax, this.count, count) &&
      !exceedsShare(tenants, limits.parkedFetchEntriesMax, this.watchedCount, watched)
    );
  }

  #count({ caller: { tenant }, watched: { length } }: FetchWaiter, change: 1 | -1): void {
    const { count = 0, watched = 0 } = this.#byTenant.get(tenant) ?? {};
    if (count + change === 0) this.#byTenant.delete(tenant);
    else this.#byTenant.set(tenant, { count: count + change, watched: watched + change * length });
    this.watchedCount += change * length;
    this.#pace.countParked(tenant, change);
  }

  add(waiter: FetchWaiter): void {
    this.#all.add(waiter);
    this.#count(waiter, 1);
    for (const { queue, partition } of waiter.watched) {
      let byPartition = this.#byQueue.get(waiter.caller.tenant, queue);
      if (byPartition === undefined) {
        byPartition = new Map();
        this.#byQueue.set(waiter.caller.tenant, queue, byPartition);
      }
      const waiters = byPartition.get(partition);
      if (waiters === undefined) byPartition.set(partition, new Set([waiter]));
      else waiters.add(waiter);
    }
  }

  /** Does nothing when the fetch is not parked. */
  remove(waiter: FetchWaiter): void {
    if (!this.#all.delete(waiter)) return;
    this.#count(waiter, -1);
    for (const { queue, partition } of waiter.watched) {
      const byPartition = this.#byQueue.get(waiter.caller.tenant, queue);
      const waiters = byPartition?.get(partition);
      if (byPartition === undefined || waiters === undefined) continue;
      waiters.delete(waiter);
      if (waiters.size > 0) continue;
      byPartition.delete(partition);
      if (byPartition.size === 0) this.#byQueue.delete(waiter.caller.tenant, queue);
    }
  }

  endAll(): void {
    for (const waiter of [...this.#all]) waiter.end();
  }

  /** Ends the fetches of a tenant that was deleted. */
  endOf(tenant: number): void {
    for (const waiter of [...this.#all]) if (waiter.caller.tenant === tenant) waiter.end();
  }

  refuseAll(refusal: Refusal): void {
    for (const waiter of [...this.#all]) waiter.release(refusal);
  }

  slotAppended(queue: Queue, slot: number, bytes: number): void {
    if (this.#all.size === 0) return;
    const byPartition = this.#byQueue.get(queue.tenant, queue.name);
    if (byPartition === undefined) return;
    const { partitions } = this.#state;
    const waiters = byPartition.get(partitions.nameText(slot));
    if (waiters === undefined) return;
    for (const waiter of waiters) waiter.appended(bytes);
  }

  partitionRemoved(queue: Queue, partition: string): void {
    for (const waiter of this.#byQueue.get(queue.tenant, queue.name)?.get(partition) ?? []) waiter.removed();
  }

  queueRemoved(queue: Queue): void {
    const byPartition = this.#byQueue.get(queue.tenant, queue.name);
    if (byPartition === undefined) return;
    for (const waiters of byPartition.values()) for (const waiter of waiters) waiter.removed();
  }
}
