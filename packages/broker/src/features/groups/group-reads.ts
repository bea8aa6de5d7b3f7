/** Reads about groups: the list, one group, lagging partitions, and positions. */

import { limits } from '@lanemq/protocol';
import {
  cursorBit,
  demandOf,
  findQueue,
  needsLoad,
  type Queue,
  type Subscription,
  visibleQueues,
} from '../../core/mod.ts';
import type { Reply, RowsReply } from '../../engine/mod.ts';
import { groupNameRefusal, slotOfName } from '../../runtime/changes/names.ts';
import { filterView } from '../../runtime/links/route-views.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { unfinished } from '../../runtime/loop/sliced-operation.ts';
import { type Walk, walkStepRows } from '../../runtime/loop/walk.ts';
import {
  GroupWalk,
  oldestStamp,
  type Place,
  placeOf,
  type Slice,
  sliceLimits,
} from '../../runtime/reads/group-walk.ts';
import { partitionId } from '../../runtime/reads/sight.ts';
import { failingLanes } from './failing-lanes.ts';
import type {
  DescribeRequest,
  FailingLanes,
  GroupDetail,
  GroupNames,
  GroupPage,
  GroupPartitionRow,
  GroupPosition,
  GroupQueue,
  GroupRow,
  LagFilter,
  ListedGroupRow,
  PositionsRequest,
} from './views.ts';

/** A group that popped within this time counts as having a member, even without leases and waiting pops. */
const memberSeenUs = 60_000_000;

export function* readNames({ context }: Session): Walk<GroupNames> {
  const names = new Map<string, Map<string, boolean>>();
  let looked = 0;
  for (const { name, spread, groups: subscriptions } of visibleQueues(context)) {
    const groups = subscriptions.filter((subscription) => spread > 0 || isMember(subscription));
    names.set(name, new Map(groups.map((subscription) => [subscription.group, isMember(subscription)])));
    looked += 1 + subscriptions.length;
    if (looked < walkStepRows) continue;
    yield looked;
    looked = 0;
  }
  return names;
}

/** False for a group that only pops of single partitions have named, without finding a message. */
function isMember({ registered, placedCursors }: Subscription): boolean {
  return registered || placedCursors > 0;
}

/** Partitions that are checked for each group without members. */
const demandSteps = 100;

/** A group that only pops single partitions has no line, and one with a long backlog is not checked to its end. */
function mayHaveDemand({ schedule, context }: Session, subscription: Subscription): boolean {
  if (!subscription.registered || !schedule.skipHeldBacklog(subscription, demandSteps)) return true;
  return demandOf(schedule, subscription, demandSteps, context.nowUs).ready > 0;
}

/** Partitions with revisits that are counted for one group, in one step. */
const revisitedPartitionsMax = 10_000;

/** Those in which the group is behind, and those in which it only gets messages again. */
function partitionsWithLag({ context, state }: Session, subscription: Subscription): number {
  let count = subscription.partitionsBehind();
  for (let pid = 0, left = subscription.revisits && revisitedPartitionsMax; left > 0; left--) {
    pid = state.revisits.pidAfter(subscription.number, pid);
    if (pid === 0) break;
    const slot = state.slotOf(pid);
    if (slot >= 0 && placeOf(context, subscription, slot)?.next === state.partitions.nextOffset[slot]) count++;
  }
  return count;
}

function mayHaveLag(subscription: Subscription): boolean {
  return subscription.partitionsBehind() > 0 || subscription.revisits > 0 || !subscription.isCountExact;
}

function groupRow(session: Session, subscription: Subscription, oldestUs: number): GroupRow {
  const { nowUs } = session.context;
  const { group, queue, leasedPartitions } = subscription;
  const waiting = session.parkedPops.countOf(queue, group);
  const isSeen = subscription.lastPopUs > 0 && nowUs - subscription.lastPopUs < memberSeenUs;
  const members = Math.max(waiting + leasedPartitions, isSeen ? 1 : 0);
  return {
    group,
    queue: queue.name,
    registered: subscription.registered,
    mode: subscription.mode,
    sinceUs: subscription.sinceUs,
    createdAtUs: subscription.createdAtUs,
    conflation: subscription.conflation,
    ...(queue.group !== null && { filter: filterView(queue) }),
    members,
    hasDemand: members > 0 || mayHaveDemand(session, subscription),
    waiting,
    leased: leasedPartitions,
    partitionCursors: subscription.placedCursors,
    partitionsBehind: partitionsWithLag(session, subscription),
    pending: session.schedule.cancelledLag.lagOf(subscription),
    again: subscription.revisits,
    isCountExact: subscription.isCountExact,
    oldestAgeUs: session.state.timeline.ageOf(oldestUs, nowUs),
    pausedAtUs: subscription.pausedAtUs,
    queuePausedAtUs: queue.pausedAtUs,
  };
}

function partitionRow(
  session: Session,
  subscription: Subscription,
  slot: number,
  place: Place,
  next: number,
  oldestUs: number,
): GroupPartitionRow {
  const { state, nowUs } = session.context;
  const { partitions, cursors } = state;
  const { row } = place;
  const isLeased = row >= 0 && cursors.hasLiveLease(row, nowUs);
  const again = subscription.revisits === 0 ? 0 : state.revisits.countIn(subscription.number, partitions.pid[slot]);
  return {
    group: subscription.group,
    queue: subscription.queue.name,
    partition: partitions.nameText(slot),
    pid: partitions.pid[slot],
    createdAtUs: partitions.createdAtUs[slot],
    id: partitionId(state, slot),
    next: place.isPlaced ? next : null,
    pending:
      partitions.nextOffset[slot] -
      next +
      again -
      state.due.cancelledIn(partitions.pid[slot], next, Number.POSITIVE_INFINITY),
    again,
    totalConsumed: row < 0 ? 0 : cursors.totalConsumed[row],
    oldestUs,
    oldestAgeUs: oldestUs > 0 ? state.timeline.ageOf(oldestUs, nowUs) : 0,
    leaseStamp: isLeased ? cursors.leaseStamp[cursors.claim[row]] : 0,
    pausedAtUs: state.pausedPartitions.get(partitions.pid[slot]) ?? 0,
  };
}

interface ListedGroup {
  readonly subscription: Subscription;
  oldestUs: number;
}

export class ListGroupsOperation extends GroupWalk<object> {
  readonly #reply: RowsReply<ListedGroupRow, object>;
  readonly #failures: ReturnType<typeof failingLanes>;
  readonly #only: GroupNames | undefined;
  /** Null until the walk over the lanes that fail has ended, which comes first. */
  #failing: ReadonlyMap<number, FailingLanes> | null = null;
  #skip: number;
  #left: number;
  #listed: ListedGroup[] | null = null;
  #slots = 0;
  #lookups = 0;
  /** Pids of partitions whose oldest message is being looked up. */
  #again: number[] = [];

  constructor(session: Session, page: GroupPage, reply: RowsReply<ListedGroupRow, object>) {
    super(session, reply);
    this.#reply = reply;
    this.#failures = failingLanes(session);
    this.#only = page.only;
    this.#skip = page.offset;
    this.#left = page.limit;
  }

  protected slice(): Slice<object> {
    for (let rows = 0; this.#failing === null;) {
      const step = this.#failures.next();
      if (step.done === true) this.#failing = step.value;
      else rows += step.value;
      if (rows >= sliceLimits.pairs) return unfinished;
    }
    const again = this.#again;
    this.#again = [];
    for (const pid of again) this.#look(this.session.state.slotOf(pid));
    this.mustLookAgain(false);
    for (let cost = 0; cost < sliceLimits.pairs;) {
      const queue = this.#left === 0 && this.#listed === null ? undefined : this.currentQueue();
      if (queue === undefined) return {};
      this.#listed ??= this.#select(queue);
      cost += 10 + this.#listed.length + this.#walk(queue);
      if (this.#again.length > 0) return needsLoad;
      if (
        this.#slots < limits.groupListPartitionsMax &&
        this.session.state.slotIndexAfter(queue, this.pid) < queue.slotCount
      ) {
        continue;
      }
      this.#emit(queue);
      this.nextQueue();
    }
    return unfinished;
  }

  #select(queue: Queue): ListedGroup[] {
    const listed: ListedGroup[] = [];
    this.#slots = 0;
    for (const subscription of queue.subscriptions) {
      if (this.#left === 0) break;
      if (!isMember(subscription)) continue;
      if (this.#only !== undefined && this.#only.get(queue.name)?.get(subscription.group) !== true) continue;
      if (this.#skip > 0) {
        this.#skip--;
        continue;
      }
      this.#left--;
      listed.push({ subscription, oldestUs: Number.POSITIVE_INFINITY });
    }
    return listed;
  }

  /** Examines some partitions of the queue for messages older than those found; returns the cost. */
  #walk(queue: Queue): number {
    const { partitions } = this.session.state;
    let cost = 0;
    let index = this.session.state.slotIndexAfter(queue, this.pid);
    while (cost < sliceLimits.pairs && index < queue.slotCount && this.#slots < limits.groupListPartitionsMax) {
      const slot = queue.slots[index++];
      // No message is older than its partition, and the partitions that follow are younger.
      const mayBeOlder = this.#listed?.some(
        ({ subscription, oldestUs }) => partitions.createdAtUs[slot] < oldestUs && mayHaveLag(subscription),
      );
      if (mayBeOlder !== true) index = queue.slotCount;
      this.pid = partitions.pid[mayBeOlder === true ? slot : queue.slots[queue.slotCount - 1]];
      if (mayBeOlder !== true) break;
      this.#slots++;
      this.#look(slot);
      cost += this.#listed?.length ?? 1;
      if (this.#again.length >= sliceLimits.lookups) break;
    }
    return cost;
  }

  #look(slot: number): void {
    if (slot < 0) return;
    const { partitions } = this.session.state;
    let missed = false;
    for (const listed of this.#listed ?? []) {
      if (partitions.createdAtUs[slot] >= listed.oldestUs) continue;
      const next = placeOf(this.session.context, listed.subscription, slot)?.next;
      const stampUs = next === undefined ? next : oldestStamp(this.session, listed.subscription, slot, next);
      if (stampUs === undefined) missed = true;
      else if (stampUs > 0) listed.oldestUs = Math.min(listed.oldestUs, stampUs);
    }
    if (missed && this.#lookups++ < sliceLimits.listLookups) this.#again.push(partitions.pid[slot]);
  }

  protected override nextQueue(): void {
    super.nextQueue();
    this.#listed = null;
  }

  #emit(queue: Queue): void {
    const { subscriptions } = this.session.state;
    const rows: ListedGroupRow[] = [];
    for (const { subscription, oldestUs } of this.#listed ?? []) {
      // The subscription may have been deleted between two slices.
      if (subscriptions.get(subscription.number)?.queue !== queue) continue;
      const failing = this.#failing?.get(subscription.number) ?? null;
      rows.push({ ...groupRow(this.session, subscription, oldestUs), failing });
    }
    this.#reply.rows(rows);
  }
}

export class DescribeOperation extends GroupWalk<GroupDetail | null> {
  readonly #group: string;
  readonly #wanted: string | undefined;
  readonly #limit: number;
  readonly #offset: number;
  #left: number;
  #found: GroupQueue[] = [];
  /** Index of the next partition of the queue; −1 = the queue has not begun. */
  #index = -1;

  constructor(session: Session, request: DescribeRequest, reply: Reply<GroupDetail | null>) {
    super(session, reply);
    this.#group = request.group;
    this.#wanted = request.queue;
    this.#limit = request.limit;
    this.#offset = request.offset;
    this.#left = limits.groupPartitionsMax;
  }

  protected slice(): Slice<GroupDetail | null> {
    for (let cost = 0; cost < sliceLimits.rows;) {
      const queue = this.#left > 0 ? this.currentQueue() : undefined;
      if (queue === undefined) return this.#found.length === 0 ? null : { queues: this.#found };
      const subscription =
        this.#wanted === undefined || queue.name === this.#wanted ? queue.subscription(this.#group) : undefined;
      cost++;
      if (subscription === undefined || (this.#wanted === undefined && !isMember(subscription))) {
        this.nextQueue();
        continue;
      }
      if (this.#index < 0) {
        this.#index = this.#offset;
        this.#left--;
        const row = groupRow(this.session, subscription, Number.POSITIVE_INFINITY);
        const begin = { partitionsThrough: this.#offset, throughCreatedUs: 0 };
        this.#found.push({ row, partitionsTotal: queue.slotCount, ...begin, partitions: [] });
      }
      const found = this.#found[this.#found.length - 1];
      // Partitions may have been deleted since the last slice, which moves the later ones up.
      if (this.pid > 0) this.#index = this.session.state.slotIndexAfter(queue, this.pid);
      const room = Math.min(
        this.#left,
        this.#offset + this.#limit - found.partitionsThrough,
        queue.slotCount - this.#index,
      );
      if (room <= 0) {
        this.nextQueue();
        continue;
      }
      const count = Math.min(sliceLimits.rows, room);
      const rows = this.#chunk(queue, subscription, count);
      if (rows === undefined) return needsLoad;
      found.partitions.push(...rows);
      this.#index += count;
      this.pid = this.session.state.partitions.pid[queue.slots[this.#index - 1]];
      found.partitionsThrough += count;
      found.throughCreatedUs = this.session.state.partitions.createdAtUs[queue.slots[this.#index - 1]];
      this.#left -= count;
      cost += count;
    }
    return unfinished;
  }

  protected override nextQueue(): void {
    super.nextQueue();
    this.#index = -1;
  }

  #chunk(queue: Queue, subscription: Subscription, count: number): GroupPartitionRow[] | undefined {
    const { partitions } = this.session.state;
    const rows: GroupPartitionRow[] = [];
    let missed = false;
    for (let i = this.#index; i < this.#index + count; i++) {
      const slot = queue.slots[i];
      const place = placeOf(this.session.context, subscription, slot);
      if (place === null) continue;
      if (place.next === undefined) missed = true;
      const next = place.next ?? partitions.logStart[slot];
      const stampUs = oldestStamp(this.session, subscription, slot, next);
      if (stampUs === undefined) missed = true;
      const oldestUs = stampUs ?? partitions.createdAtUs[slot];
      rows.push(partitionRow(this.session, subscription, slot, place, next, oldestUs));
    }
    return this.mustLookAgain(missed) ? undefined : rows;
  }
}

export class LaggingOperation extends GroupWalk<object> {
  readonly #reply: RowsReply<GroupPartitionRow, object>;
  readonly #ageUs: number;
  #left: number;
  #lookups = 0;

  constructor(session: Session, filter: LagFilter, reply: RowsReply<GroupPartitionRow, object>) {
    super(session, reply);
    this.#reply = reply;
    this.#ageUs = filter.ageUs;
    this.#left = filter.limit;
  }

  protected slice(): Slice<object> {
    for (let cost = 0; cost < sliceLimits.pairs;) {
      const queue = this.#left > 0 && this.#lookups < sliceLimits.laggingLookups ? this.currentQueue() : undefined;
      if (queue === undefined) return {};
      const behind = queue.subscriptions.filter(mayHaveLag);
      cost += 10 + queue.subscriptions.length;
      if (behind.length === 0) {
        this.nextQueue();
        continue;
      }
      const chunk = this.#chunk(queue, behind);
      if (chunk === undefined) return needsLoad;
      this.#reply.rows(chunk.rows);
      this.#left -= chunk.rows.length;
      cost += sliceLimits.pairs;
      if (chunk.isLast) this.nextQueue();
      else this.pid = chunk.pid;
    }
    return unfinished;
  }

  /** Lagging partitions among the next ones of a queue; undefined when something must be looked up first. */
  #chunk(
    queue: Queue,
    behind: readonly Subscription[],
  ): { readonly rows: GroupPartitionRow[]; readonly pid: number; readonly isLast: boolean } | undefined {
    const { state, nowUs } = this.session.context;
    const { partitions } = state;
    const beforeUs = state.timeline.olderThan(this.#ageUs, nowUs);
    const rows: GroupPartitionRow[] = [];
    let missed = false;
    let { pid } = this;
    let index = this.session.state.slotIndexAfter(queue, pid);
    const slots = Math.max(1, Math.floor(sliceLimits.searchedPairs / behind.length));
    const end = Math.min(queue.slotCount, index + slots);
    let isLast = end === queue.slotCount;
    for (; index < end && rows.length < this.#left; index++) {
      const slot = queue.slots[index];
      // No message is older than its partition, and the partitions that follow are younger.
      if (partitions.createdAtUs[slot] > beforeUs) {
        isLast = true;
        break;
      }
      pid = partitions.pid[slot];
      for (const subscription of behind) {
        const place = placeOf(this.session.context, subscription, slot);
        if (place === null) continue;
        const { next } = place;
        if (next === undefined) missed = true;
        else {
          const stampUs = oldestStamp(this.session, subscription, slot, next);
          if (stampUs === undefined) missed = true;
          else if (stampUs > 0 && stampUs <= beforeUs && rows.length < this.#left) {
            rows.push(partitionRow(this.session, subscription, slot, place, next, stampUs));
          }
        }
      }
    }
    if (missed) this.#lookups += this.session.access.needs.length;
    return this.mustLookAgain(missed) ? undefined : { rows, pid, isLast };
  }
}

export class PositionsOperation extends GroupWalk<{ readonly truncated: boolean }> {
  readonly #reply: RowsReply<GroupPosition, { readonly truncated: boolean }>;
  readonly #group: string;
  readonly #entries: PositionsRequest['entries'];
  #entry = 0;
  #left: number = limits.positionsMax;

  constructor(
    session: Session,
    request: PositionsRequest,
    reply: RowsReply<GroupPosition, { readonly truncated: boolean }>,
  ) {
    super(session, reply);
    this.#reply = reply;
    this.#group = request.group;
    this.#entries = request.entries;
  }

  protected slice(): Slice<{ readonly truncated: boolean }> {
    const tooLong = groupNameRefusal('', this.#group);
    if (tooLong !== null) return tooLong;
    const rows: GroupPosition[] = [];
    const isDone = this.#entries === null ? this.#allQueues(rows) : this.#listed(this.#entries, rows);
    this.#reply.rows(rows);
    if (isDone) return { truncated: false };
    return this.#left === 0 ? { truncated: true } : unfinished;
  }

  #allQueues(rows: GroupPosition[]): boolean {
    for (let cost = 0; cost < sliceLimits.pairs && this.#left > 0;) {
      const queue = this.currentQueue();
      if (queue === undefined) return true;
      this.#ofQueue(queue, rows);
      cost += queue.subscription(this.#group) === undefined ? 10 : sliceLimits.rows;
      if (this.session.state.slotIndexAfter(queue, this.pid) >= queue.slotCount) this.nextQueue();
    }
    return false;
  }

  #listed(entries: readonly { readonly queue: string; readonly partition: string | null }[], rows: GroupPosition[]) {
    for (let cost = 0; cost < sliceLimits.pairs; cost++) {
      if (this.#entry >= entries.length) return true;
      if (this.#left === 0) return false;
      const { queue: name, partition } = entries[this.#entry];
      const queue = findQueue(this.session.context, name)?.forGroup(this.#group);
      if (partition !== null) {
        const slot = queue === undefined ? -1 : slotOfName(this.session, queue, partition);
        rows.push({ queue: name, partition, entry: this.#entry, ...this.#positionIn(queue, slot) });
        this.#left--;
      } else if (queue !== undefined) {
        this.#ofQueue(queue, rows);
        cost += sliceLimits.rows;
        if (this.session.state.slotIndexAfter(queue, this.pid) < queue.slotCount) continue;
        this.pid = 0;
      }
      this.#entry++;
    }
    return false;
  }

  /** Positions in the next partitions of a queue. */
  #ofQueue(queue: Queue, rows: GroupPosition[]): void {
    const { partitions } = this.session.state;
    const isKnown = queue.subscription(this.#group) !== undefined;
    let index = isKnown ? this.session.state.slotIndexAfter(queue, this.pid) : queue.slotCount;
    const end = Math.min(queue.slotCount, index + sliceLimits.rows);
    for (; index < end && this.#left > 0; index++) {
      const slot = queue.slots[index];
      this.pid = partitions.pid[slot];
      const position = this.#positionIn(queue, slot);
      if (position.next === null) continue;
      rows.push({ queue: queue.name, partition: partitions.nameText(slot), entry: this.#entry, ...position });
      this.#left--;
    }
    if (!isKnown && queue.slotCount > 0) this.pid = partitions.pid[queue.slots[queue.slotCount - 1]];
  }

  #positionIn(queue: Queue | undefined, slot: number): Omit<GroupPosition, 'queue' | 'partition' | 'entry'> {
    const { partitions, cursors, positionNotes, sealing } = this.session.state;
    const subscription = queue?.subscription(this.#group);
    const row =
      subscription === undefined || slot < 0 ? -1 : cursors.find(partitions.firstCursor[slot], subscription.number);
    const createdAtUs = slot < 0 ? 0 : partitions.createdAtUs[slot];
    if (row < 0 || (cursors.flags[row] & cursorBit.placed) === 0) return { createdAtUs, next: null, metadata: null };
    const next = cursors.committed[row] + 1;
    const note = positionNotes.find(subscription?.number ?? 0, partitions.pid[slot]);
    const stored = note?.offset === next ? note.metadata : null;
    return {
      createdAtUs,
      next: Math.max(next, partitions.logStart[slot]),
      metadata: stored !== null && note?.isSealed ? sealing.open(stored) : stored,
    };
  }
}
