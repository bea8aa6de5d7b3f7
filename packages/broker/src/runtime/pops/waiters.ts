/**
 * Parked pops. When a partition becomes claimable, one pop that could claim it is woken: the pop of its group that has
 * waited longest for this partition, else for any of the queue, else for its labels. A woken pop that finds nothing
 * parks again.
 */

import {
  type BrokerState,
  hasLimits,
  isListed,
  type Labels,
  labelKey,
  labelKeysOf,
  type PopId,
  type Queue,
  queuesWith,
  type ReadyListener,
  type Refusal,
  type Subscription,
  TenantNames,
  type Worker,
} from '../../core/mod.ts';
import type { Caller } from '../../engine/mod.ts';
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';
import type { ParkedCount } from '../tenants/tenant-pace.ts';
import { BurstShares } from './burst-shares.ts';

/** A pop that can be parked. */
export abstract class Waiter extends ListNode<Waiter> {
  abstract readonly caller: Caller;
  abstract readonly group: string;
  abstract readonly queueName: string;
  /** null = any partition of the queue. */
  abstract readonly partition: string | null;
  /** Null = the pop names its queue. */
  labels: Labels | null = null;
  /** Of a pop by labels: the subscription for which it was woken, though it may take another's messages. */
  wokenFor: Subscription | null = null;
  /** Who asks; null = not known. */
  worker: Worker | null = null;
  isOfTaskWorker = false;
  id: PopId | undefined;
  /** Stamp since which the pop waits; 0 = it never did. */
  waitsSinceUs = 0;
  /** True when the pop waits for room within its group's limits, not for messages. */
  awaitsRoom = false;
  /** Decides the pop again: something may be claimable. */
  abstract wake(): void;
  /** Answers the pop now, without messages. */
  abstract end(): void;
  abstract release(failure: Refusal): void;
}

const nobody: readonly never[] = [];

type AppendListener = Pick<ReadyListener, 'slotAppended' | 'queueRemoved'>;

export class Waiters implements ReadyListener {
  readonly #state: BrokerState;
  /** Pops that wait for any partition, by queue name and group, oldest first. */
  readonly #anywhere = new TenantNames<Map<string, LinkedList<Waiter>>>();
  /** Pops that wait for one partition, by queue name, partition name and group. */
  readonly #pinned = new TenantNames<Map<string, Map<string, LinkedList<Waiter>>>>();
  /** Pops that wait for room within their group's limits, by queue name and group, oldest first. */
  readonly #limited = new TenantNames<Map<string, LinkedList<Waiter>>>();
  /** Pops by labels, by group and `labelKey`, oldest first. They wait for messages and for room alike. */
  readonly #labelled = new TenantNames<Map<string, LinkedList<Waiter>>>();
  /** Pops with an ID, by its key. A pop of several queues has a waiter for each. */
  readonly #withId = new TenantNames<Set<Waiter>>();
  count = 0;
  readonly bursts = new BurstShares();
  readonly #appends: AppendListener | null;
  readonly #pace: ParkedCount;
  /** Told of every group that may have messages, whether a pop waits for them or not. */
  watches: { notify(subscription: Subscription): void; end(subscription: Subscription): void } | null = null;

  /** @param appends another listener for appends, of whatever group. */
  constructor(state: BrokerState, appends: AppendListener | null, pace: ParkedCount) {
    this.#state = state;
    this.#appends = appends;
    this.#pace = pace;
  }

  #count(waiter: Waiter, change: 1 | -1): void {
    const { caller, id } = waiter;
    this.count += change;
    this.#pace.countParked(caller.tenant, change);
    if (id === undefined) return;
    const copies = this.#withId.get(caller.tenant, id.key) ?? new Set();
    if (change > 0) this.#withId.set(caller.tenant, id.key, copies.add(waiter));
    else if (copies.delete(waiter) && copies.size === 0) this.#withId.delete(caller.tenant, id.key);
  }

  /** An ID has got a lease or was cancelled, so the pops that wait with its key have to be decided again. */
  wakeCopies(tenant: number, { key }: PopId): void {
    for (const waiter of this.#withId.get(tenant, key) ?? nobody) {
      this.remove(waiter);
      waiter.wake();
    }
  }

  park(waiter: Waiter): void {
    this.#count(waiter, 1);
    if (waiter.labels !== null) {
      waitersOf(mapOfName(this.#labelled, waiter, waiter.group), labelKey(waiter.labels)).add(waiter);
    } else if (waiter.partition === null) {
      waitersOf(mapOfName(this.#anywhere, waiter), waiter.group).add(waiter);
    } else {
      waitersOf(mapOf(mapOfName(this.#pinned, waiter), waiter.partition), waiter.group).add(waiter);
    }
  }

  /** Parks a pop whose group has messages, but no room within its limits. */
  parkForRoom(waiter: Waiter): void {
    this.#count(waiter, 1);
    waiter.awaitsRoom = true;
    waitersOf(mapOfName(this.#limited, waiter), waiter.group).add(waiter);
  }

  #removeFrom(maps: TenantNames<Map<string, LinkedList<Waiter>>>, name: string, key: string, waiter: Waiter): boolean {
    const map = maps.get(waiter.caller.tenant, name);
    const waiters = map?.get(key);
    if (map === undefined || waiters === undefined || !waiters.remove(waiter)) return false;
    this.#count(waiter, -1);
    if (waiters.size > 0) return true;
    map.delete(key);
    if (map.size === 0) maps.delete(waiter.caller.tenant, name);
    return true;
  }

  /** Wakes the pop that has waited longest for room. A woken pop wakes the next one, unless it finds no room. */
  wakeForRoom(tenant: number, queueName: string, group: string): void {
    if (this.#limited.size > 0 && this.#wakeFirst(this.#limited.get(tenant, queueName)?.get(group))) return;
    if (this.#labelled.size === 0) return;
    const subscription = this.#state.queues.get(tenant, queueName)?.forGroup(group).subscription(group);
    if (subscription !== undefined && hasLimits(subscription)) this.#wakeLabelled(subscription);
  }

  /** The waiting pops of a group whose labels select the queue. */
  #labelledOf(queue: Queue, group: string): readonly LinkedList<Waiter>[] {
    const byLabels = this.#labelled.size === 0 ? undefined : this.#labelled.get(queue.tenant, group);
    return byLabels === undefined ? nobody : labelKeysOf(queue.base).flatMap((key) => byLabels.get(key) ?? []);
  }

  #wakeLabelled(subscription: Subscription): boolean {
    const { queue, group } = subscription;
    return this.#labelledOf(queue, group).some((waiters) => this.#wakeAllowed(waiters, queue, subscription));
  }

  /** Wakes the oldest pop whose token may consume the queue. */
  #wakeAllowed(waiters: LinkedList<Waiter>, queue: Queue, wokenFor: Subscription | null): boolean {
    for (const waiter of waiters) {
      if (!isListed(waiter.caller, queue.name)) continue;
      waiter.wokenFor = wokenFor;
      this.remove(waiter);
      waiter.wake();
      return true;
    }
    return false;
  }

  /** A pop of each group registers it on the queue, which then wakes the others as needed. */
  labelsChanged(queue: Queue): void {
    for (const group of [...this.#labelled.of(queue.tenant).keys()]) {
      for (const waiters of this.#labelledOf(queue, group)) this.#wakeAllowed(waiters, queue, null);
    }
  }

  /** The names of the queues for which a pop waits. */
  queuesOf({ caller, labels, queueName }: Waiter): readonly string[] {
    return labels === null ? [queueName] : queuesWith(this.#state, caller, labels).map(({ name }) => name);
  }

  roomAgain(subscription: Subscription): void {
    const { queue, group } = subscription;
    if (!this.#wakeFirst(this.#limited.get(queue.tenant, queue.name)?.get(group))) this.#wakeLabelled(subscription);
  }

  /** False when the pop was not parked. */
  remove(waiter: Waiter): boolean {
    if (waiter.labels !== null) return this.#removeFrom(this.#labelled, waiter.group, labelKey(waiter.labels), waiter);
    if (waiter.awaitsRoom) {
      waiter.awaitsRoom = false;
      return this.#removeFrom(this.#limited, waiter.queueName, waiter.group, waiter);
    }
    const byPartition = waiter.partition === null ? null : this.#pinned.get(waiter.caller.tenant, waiter.queueName);
    const byGroup =
      waiter.partition === null
        ? this.#anywhere.get(waiter.caller.tenant, waiter.queueName)
        : byPartition?.get(waiter.partition);
    const waiters = byGroup?.get(waiter.group);
    if (byGroup === undefined || waiters === undefined || !waiters.remove(waiter)) return false;
    this.#count(waiter, -1);
    if (waiters.size > 0) return true;
    byGroup.delete(waiter.group);
    if (byGroup.size > 0) return true;
    if (waiter.partition === null || byPartition === null || byPartition === undefined) {
      this.#anywhere.delete(waiter.caller.tenant, waiter.queueName);
    } else {
      byPartition.delete(waiter.partition);
      if (byPartition.size === 0) this.#pinned.delete(waiter.caller.tenant, waiter.queueName);
    }
    return true;
  }

  endAll(): void {
    for (const waiter of this.all()) waiter.end();
  }

  /** Ends the pops of a tenant that was deleted. */
  endOf(tenant: number): void {
    for (const waiter of this.all()) if (waiter.caller.tenant === tenant) waiter.end();
  }

  /** Ends the pops with which a task worker waits for a queue. */
  endOfWorker(tenant: number, queueName: string, consumer: string): void {
    const lists = [this.#anywhere, this.#limited].flatMap((maps) => [...(maps.get(tenant, queueName)?.values() ?? [])]);
    for (const waiter of lists.flatMap((waiters) => [...waiters])) {
      if (waiter.isOfTaskWorker && waiter.worker?.consumer === consumer) waiter.end();
    }
  }

  refuseAll(refusal: Refusal): void {
    for (const waiter of this.all()) {
      this.remove(waiter);
      waiter.release(refusal);
    }
  }

  /** All parked pops, those for room within limits first. */
  all(): Waiter[] {
    const found: Waiter[] = [];
    for (const maps of [this.#limited, this.#anywhere, this.#labelled]) {
      for (const map of maps.values()) for (const waiters of map.values()) found.push(...waiters);
    }
    for (const byPartition of this.#pinned.values()) {
      for (const byGroup of byPartition.values()) for (const waiters of byGroup.values()) found.push(...waiters);
    }
    return found;
  }

  #wakeFirst(waiters: LinkedList<Waiter> | undefined): boolean {
    const first = waiters?.oldest ?? null;
    if (first === null) return false;
    this.remove(first);
    first.wake();
    return true;
  }

  /** Wakes the next pop in place of one that was woken and takes no work. */
  passOn(woken: Waiter): void {
    const { caller, queueName, partition, group } = woken;
    const { tenant } = caller;
    if (woken.labels !== null) {
      // The next one also registers the group, in case a new queue was the cause.
      this.#wakeFirst(this.#labelled.get(tenant, group)?.get(labelKey(woken.labels)));
      if (woken.wokenFor !== null) this.subscriptionReady(woken.wokenFor);
      return;
    }
    const pinned = partition === null ? undefined : this.#pinned.get(tenant, queueName)?.get(partition)?.get(group);
    if (this.#wakeFirst(pinned) || this.#wakeFirst(this.#anywhere.get(tenant, queueName)?.get(group))) return;
    const subscription = this.#state.queues.get(tenant, queueName)?.forGroup(group).subscription(group);
    if (subscription !== undefined) this.#wakeLabelled(subscription);
  }

  rowReady(subscription: Subscription, row: number): void {
    this.watches?.notify(subscription);
    if (this.count === 0) return;
    const byPartition = this.#pinned.get(subscription.queue.tenant, subscription.queue.name);
    if (byPartition !== undefined) {
      const name = this.#state.partitions.nameText(this.#state.cursors.slot[row]);
      if (this.#wakeFirst(byPartition.get(name)?.get(subscription.group))) return;
    }
    this.subscriptionReady(subscription);
  }

  waitingGroups(queue: Queue): readonly Subscription[] {
    const byGroup = this.count === 0 ? undefined : this.#anywhere.get(queue.tenant, queue.name);
    if (this.#labelled.size > 0 && this.#labelled.of(queue.tenant).size > 0) {
      const waits = (group: string) => byGroup?.has(group) || this.#labelled.get(queue.tenant, group) !== undefined;
      return queue.subscriptions.filter(({ group }) => waits(group));
    }
    if (byGroup === undefined) return nobody;
    return [...byGroup.keys()].flatMap((group) => queue.subscription(group) ?? []);
  }

  subscriptionReady(subscription: Subscription): void {
    this.watches?.notify(subscription);
    if (this.count === 0) return;
    const { queue, group } = subscription;
    if (this.#wakeFirst(this.#anywhere.get(queue.tenant, queue.name)?.get(group))) return;
    if (this.#labelled.size > 0) this.#wakeLabelled(subscription);
  }

  slotAppended(queue: Queue, slot: number, bytes: number): void {
    if (queue.group === null) this.#appends?.slotAppended(queue, slot, bytes);
    if (this.#pinned.size === 0) return;
    const byPartition = this.#pinned.get(queue.tenant, queue.name);
    if (byPartition === undefined) return;
    const byGroup = byPartition.get(this.#state.partitions.nameText(slot));
    if (byGroup === undefined) return;
    for (const [group, waiters] of byGroup) {
      if (queue.base.forGroup(group) !== queue) continue;
      // Groups with a cursor in the partition are woken when its row becomes ready.
      const subscription = queue.subscription(group);
      const row =
        subscription === undefined
          ? -1
          : this.#state.cursors.find(this.#state.partitions.firstCursor[slot], subscription.number);
      if (row < 0) this.#wakeFirst(waiters);
    }
  }

  manyReady(subscription: Subscription, rows: number, includes?: (partition: string) => boolean): void {
    this.watches?.notify(subscription);
    if (this.count === 0) return;
    const { group, queue } = subscription;
    // A pop that waits for one partition checks by itself whether that one is ready.
    for (const [partition, byGroup] of [...(this.#pinned.get(queue.tenant, queue.name) ?? [])]) {
      if (includes?.(partition) !== false) this.#wakeFirst(byGroup.get(group));
    }
    const anywhere = this.#anywhere.get(queue.tenant, queue.name)?.get(group);
    for (let woken = 0; woken < rows && this.#wakeFirst(anywhere); woken++);
    // Each pop by labels wakes the next while partitions are left.
    if (rows > 0) this.#wakeLabelled(subscription);
  }

  subscriptionRemoved(subscription: Subscription): void {
    this.watches?.end(subscription);
    if (this.count === 0) return;
    const { group, queue } = subscription;
    // The registration of these pops was deleted: they end empty, and the next pop registers the group again.
    const byPartition = [...(this.#pinned.get(queue.tenant, queue.name)?.values() ?? [])];
    const byQueue = [this.#anywhere, this.#limited].map((maps) => maps.get(queue.tenant, queue.name));
    const named = [...byQueue, ...byPartition].flatMap((byGroup) => byGroup?.get(group) ?? []);
    for (const waiter of [...named, ...this.#labelledOf(queue, group)].flatMap((waiters) => [...waiters])) {
      this.remove(waiter);
      waiter.end();
    }
  }

  /** Number of a group's pops that wait for messages of a queue, or for room within its limits. */
  countOf(queue: Queue, group: string): number {
    const { tenant, name } = queue;
    let count = this.#anywhere.get(tenant, name)?.get(group)?.size ?? 0;
    count += this.#limited.get(tenant, name)?.get(group)?.size ?? 0;
    for (const waiters of this.#labelledOf(queue, group)) count += waiters.size;
    for (const byGroup of this.#pinned.get(tenant, name)?.values() ?? []) count += byGroup.get(group)?.size ?? 0;
    return count;
  }

  /** Number of pops that name a queue and wait. */
  countOfQueue({ tenant, name }: Queue): number {
    if (this.count === 0) return 0;
    let count = 0;
    for (const waiters of this.#anywhere.get(tenant, name)?.values() ?? []) count += waiters.size;
    for (const waiters of this.#limited.get(tenant, name)?.values() ?? []) count += waiters.size;
    for (const byGroup of this.#pinned.get(tenant, name)?.values() ?? []) {
      for (const waiters of byGroup.values()) count += waiters.size;
    }
    return count;
  }

  queueRemoved(queue: Queue): void {
    // A hidden queue shares its name with a queue that may stay.
    if (queue.group !== null) return;
    this.#appends?.queueRemoved(queue);
    // The registrations of these pops were deleted with the queue: they end empty. Pops of one partition need no
    // registration.
    const anywhere = this.#anywhere.get(queue.tenant, queue.name)?.values() ?? [];
    const limited = this.#limited.get(queue.tenant, queue.name)?.values() ?? [];
    for (const waiters of [...anywhere, ...limited]) {
      for (const waiter of [...waiters]) {
        this.remove(waiter);
        waiter.end();
      }
    }
  }
}

function mapOfName<Value>(
  maps: TenantNames<Map<string, Value>>,
  { caller, queueName }: Waiter,
  name = queueName,
): Map<string, Value> {
  let map = maps.get(caller.tenant, name);
  if (map === undefined) {
    map = new Map();
    maps.set(caller.tenant, name, map);
  }
  return map;
}

function mapOf<Value>(map: Map<string, Map<string, Value>>, key: string): Map<string, Value> {
  let inner = map.get(key);
  if (inner === undefined) {
    inner = new Map();
    map.set(key, inner);
  }
  return inner;
}

function waitersOf(map: Map<string, LinkedList<Waiter>>, key: string): LinkedList<Waiter> {
  let waiters = map.get(key);
  if (waiters === undefined) {
    waiters = new LinkedList();
    map.set(key, waiters);
  }
  return waiters;
}
