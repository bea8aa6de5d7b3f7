/**
 * Parked fetches, by the partitions they watch. An append wakes all of them, because a fetch takes nothing away from
 * the others. Partitions are kept by name: a fetch may wait for one that does not exist yet.
 */
import { limits } from '@lanemq/protocol';
import { type BrokerState, exceedsShare, type Queue, type Refusal, TenantNames } from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import type { TenantPace } from '../tenants/tenant-pace.ts';

type Pace = Pick<TenantPace, 'countParked' | 'parkRefusal'>;

export interface FetchWaiter {
  readonly caller: Caller;
  readonly watched: readonly { readonly queue: string; readonly partition: string }[];
  /** Of a read of the feed, which watches whole queues. It stops waiting at the first append. */
  selects?(queue: Queue): boolean;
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
  readonly #pace: Pace;
  /** By queue name and partition name. */
  readonly #byQueue = new TenantNames<Map<string, Set<FetchWaiter>>>();
  readonly #all = new Set<FetchWaiter>();
  /** Reads of the feed by tenant, and the queues that none of them selects. */
  readonly #feeds = new Map<number, { readonly waiters: Set<FetchWaiter>; readonly ignored: Set<number> }>();
  /** Number of watched partitions over all fetches; one watched by two counts twice. */
  watchedCount = 0;
  readonly #byTenant = new Map<number, { readonly count: number; readonly watched: number }>();

  constructor(state: BrokerState, pace: Pace) {
    this.#state = state;
    this.#pace = pace;
  }

  get count(): number {
    return this.#all.size;
  }

  has(waiter: FetchWaiter): boolean {
    return this.#all.has(waiter);
  }

  /** Refuses if the tenant has its share of the waiting fetches, or of the partitions that they watch. */
  refusalFor(tenant: number): Refusal | null {
    const { count = 0, watched = 0 } = this.#byTenant.get(tenant) ?? {};
    const { tenants } = this.#state;
    const isFull =
      exceedsShare(tenants, limits.parkedFetchesMax, this.count, count) ||
      exceedsShare(tenants, limits.parkedFetchEntriesMax, this.watchedCount, watched);
    if (!isFull) return this.#pace.parkRefusal(tenant);
    const message = `${this.count} fetches of ${this.watchedCount} entries are waiting, which is the limit for this tenant`;
    return { ok: false, code: 'retry', message, retryAfterSeconds: 1 };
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
    if (waiter.selects !== undefined) {
      const feeds = this.#feeds.getOrInsert(waiter.caller.tenant, { waiters: new Set(), ignored: new Set() });
      feeds.waiters.add(waiter);
      feeds.ignored.clear();
    }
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
    const feeds = this.#feeds.get(waiter.caller.tenant)?.waiters;
    if (feeds?.delete(waiter) && feeds.size === 0) this.#feeds.delete(waiter.caller.tenant);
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

  /** Ends the fetches of a tenant that was deleted, or whose partitions may now be in other shards. */
  endOf(tenant: number): void {
    for (const waiter of [...this.#all]) if (waiter.caller.tenant === tenant) waiter.end();
  }

  refuseAll(refusal: Refusal): void {
    for (const waiter of [...this.#all]) waiter.release(refusal);
  }

  slotAppended(queue: Queue, slot: number, bytes: number): void {
    if (this.#all.size === 0) return;
    const feeds = this.#feeds.get(queue.tenant);
    if (feeds !== undefined && !feeds.ignored.has(queue.number)) {
      feeds.ignored.add(queue.number);
      for (const waiter of feeds.waiters) if (waiter.selects?.(queue)) waiter.appended(bytes);
    }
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
