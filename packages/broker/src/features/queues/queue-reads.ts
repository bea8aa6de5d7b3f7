/** Builds the views of queues from the state. Everything that may take long is a walk, see runtime/loop/walk.ts. */

import {
  type BrokerState,
  defaultGroup,
  isListed,
  leasedFrom,
  namesakeIn,
  type Queue,
  type Schedule,
  type Subscription,
  visibleQueues,
} from '../../core/mod.ts';
import type { PartitionPage } from '../../engine/mod.ts';
import { filterView } from '../../runtime/links/route-views.ts';
import type { Walk } from '../../runtime/loop/walk.ts';
import { walkStepRows } from '../../runtime/loop/walk.ts';
import { boundsOf, groupHoldsOn, readersOf, standingOf } from '../../runtime/reads/group-standing.ts';
import type { Sight } from '../../runtime/reads/sight.ts';
import { partitionId, queueId, walkSlots } from '../../runtime/reads/sight.ts';
import { type Audience, audienceOf, countMessages, countsOf } from './message-counts.ts';
import type {
  DepthRequest,
  PartitionDetail,
  QueueDepth,
  QueueDetail,
  QueueList,
  QueuePage,
  QueueSizes,
  QueueSummary,
  ReaderCounts,
  UnreadMessages,
} from './views.ts';

/**
 * Rank of a group for counting messages: higher ranks count first. −1 = a group that never consumed.
 * @param hasPosition in the partition that is counted. There, a group that pops only by name ranks like any other.
 */
function rankOf({ registered, group, isConsumer }: Subscription, hasPosition = false): number {
  if (!registered && !hasPosition) return isConsumer ? 0 : -1;
  return group === defaultGroup ? 1 : 2;
}

/**
 * Records under live leases, by subscription number. The deadlines are walked by place: when the walk takes several
 * turns, leases that begin and end meanwhile may be missed.
 */
export function* leasedRecords({ state, schedule }: Sight): Generator<number, Map<number, number>, undefined> {
  const leased = new Map<number, number>();
  const { cursors } = state;
  const { deadlines } = schedule;
  for (let place = 0; place < deadlines.count; place++) {
    if (place % walkStepRows === walkStepRows - 1) yield walkStepRows;
    const row = deadlines.rowAt(place);
    if (row < 0 || !cursors.hasLiveLease(row, schedule.nowUs)) continue;
    const count = leasedIn(state, row);
    const subscription = cursors.subscription[row];
    leased.set(subscription, (leased.get(subscription) ?? 0) + count);
  }
  return leased;
}

/** Number of kept records under the lease of a row. Like the lag, it leaves out those that are cancelled. */
function leasedIn(state: BrokerState, row: number): number {
  const { cursors, due, partitions } = state;
  const [from, to] = [leasedFrom(state, row), cursors.leaseEnd[cursors.claim[row]]];
  return Math.max(0, to - from + 1 - due.cancelledIn(partitions.pid[cursors.slot[row]], from, to));
}

function readersIn({ cancelledLag }: Schedule, queue: Queue, leased: ReadonlyMap<number, number>): ReaderCounts[] {
  return queue.groups
    .filter(({ isConsumer }) => isConsumer)
    .map((reader) => ({
      group: reader.group,
      rank: rankOf(reader),
      pending: cancelledLag.lagOf(reader),
      elsewhere: reader.registered ? 0 : queue.retainedRecords - reader.placedRecords,
      processing: leased.get(reader.number) ?? 0,
      consumed: reader.consumed,
    }));
}

/** The messages of a queue in this shard, and its groups' shares of them. */
export function countIn({ schedule }: Sight, queue: Queue, leased: ReadonlyMap<number, number>) {
  const readers = readersIn(schedule, queue, leased);
  const kept = readers.length === 0 ? schedule.cancelledLag.keptIn(queue) : 0;
  return { readers, messages: countMessages(queue.retainedRecords, kept, queue.deadLetterCount, readers) };
}

export function audienceIn({ groups, readers }: Queue): Audience {
  return audienceOf(
    groups.some(({ isConsumer }) => isConsumer),
    readers.length > 0,
  );
}

export function unreadIn({ cancelledLag }: Schedule, queue: Queue): UnreadMessages[] {
  return Array.from(readersOf(queue), (reader) => ({ group: reader.group, unread: cancelledLag.lagOf(reader) }));
}

export function summarize(sight: Sight, queue: Queue, leased: ReadonlyMap<number, number>): QueueSummary {
  return {
    id: queueId(sight.state, queue),
    name: queue.name,
    namespace: queue.namespace,
    task: queue.task,
    createdAtUs: queue.createdAtUs,
    partitionCount: queue.slotCount,
    segmentCount: sight.segmentCount,
    ...countIn(sight, queue, leased),
    retainedBytes: queue.retainedBytes,
    options: queue.options,
    setOptions: queue.setOptions,
    pausedAtUs: queue.pausedAtUs,
    ...(queue.isTaskQueue && { isTaskQueue: true }),
    ...sight.routes?.summary(queue),
  };
}

/** Cost of a summary, in rows of a walk. */
const summaryRows = 20;

/** Passes each queue of the page to `row`, newest first. */
export function* summarizePage(
  sight: Sight,
  page: QueuePage,
  row: (queue: QueueSummary) => void,
): Generator<number, QueueList, undefined> {
  const { state, tenant } = sight;
  const leased = page.counted ? yield* leasedRecords(sight) : new Map<number, number>();
  const named = page.only?.flatMap((name) => state.queues.get(tenant, name) ?? []);
  const numbers = Array.from(named ?? visibleQueues(sight), ({ number }) => number).reverse();
  yield walkStepRows;
  const sums = { total: numbers.length, keys: 0, keyBytes: 0, timers: 0, timerBytes: 0 };
  for (const { namespace, keys, bytes } of state.kv.namespacesOf(tenant)) {
    if (sight.scope?.grants.allows('keys', namespace) === false) continue;
    sums.keys += keys;
    sums.keyBytes += bytes;
  }
  for (const { name, timers, bytes } of state.timers.queuesOf(tenant)) {
    if (!isListed(sight, name)) continue;
    sums.timers += timers;
    sums.timerBytes += bytes;
  }
  let shown = 0;
  for (const [place, number] of numbers.entries()) {
    const queue = state.queueByNumber.get(number);
    if (queue === undefined || place < page.offset) continue;
    if (shown === page.limit) return { ...sums, isWhole: false };
    row(summarize(sight, queue, leased));
    shown++;
    yield summaryRows;
  }
  return { ...sums, isWhole: true };
}

/** Cost of a partition in a detail, in rows of a walk. */
const detailRows = 5;

export function* describeQueue(sight: Sight, queue: Queue, page: PartitionPage): Walk<QueueDetail> {
  const { state, schedule } = sight;
  const leased = yield* leasedRecords(sight);
  const partitions: PartitionDetail[] = [];
  let next: number | null = null;
  yield* walkSlots(state, queue, page.after, (slot) => {
    if (partitions.length === page.limit) {
      next = partitions[page.limit - 1].pid;
      return false;
    }
    partitions.push(describePartition(state, schedule, slot));
    return true;
  });
  yield partitions.length * detailRows;
  const route = sight.routes && (yield* sight.routes.detail(queue));
  return { ...summarize(sight, queue, leased), ...route, partitions, partitionsNext: next };
}

/** For `standingOf`, where delays do not matter. */
const noStamp = (): number => 0;

const noMatches = { pending: 0, processing: 0, committed: -1 };

/** `own`: the partition in which the group has its position. A filtered group has its own, or none yet (−1). */
function lagIn(state: BrokerState, { nowUs }: Schedule, subscription: Subscription, slot: number) {
  const { queue } = subscription;
  const own = queue === state.queueOfSlot(slot) ? slot : namesakeIn(state, queue, slot);
  const { pending, processing, committed } =
    own < 0 ? noMatches : standingOf(state, nowUs, noStamp, queue, subscription, own);
  return { own, pending, processing, committed };
}

/** The group with the most lag in a partition, among those of the highest rank. `next`: the offset after its position, in `slot`. */
export function slowestIn(state: BrokerState, schedule: Schedule, slot: number) {
  const { partitions, cursors } = state;
  const total = partitions.nextOffset[slot] - partitions.logStart[slot];
  const queue = state.queueOfSlot(slot);
  const kept = total - state.due.cancelledIn(partitions.pid[slot], partitions.logStart[slot], Number.POSITIVE_INFINITY);
  let counted = { rank: -1, unsettled: kept, processing: 0, row: -1, slot, next: partitions.logStart[slot] };
  for (const subscription of queue.groups) {
    const named = subscription.registered ? -1 : cursors.find(partitions.firstCursor[slot], subscription.number);
    const rank = rankOf(subscription, named >= 0 && cursors.isPlaced(named));
    if (rank < Math.max(0, counted.rank)) continue;
    const { own, pending, processing, committed } = lagIn(state, schedule, subscription, slot);
    const row = own < 0 ? -1 : cursors.find(partitions.firstCursor[own], subscription.number);
    const unsettled = pending + processing;
    if (rank > counted.rank || unsettled > counted.unsettled)
      counted = { rank, unsettled, processing, row, slot: own, next: committed + 1 };
  }
  return counted;
}

function describePartition(state: BrokerState, schedule: Schedule, slot: number): PartitionDetail {
  const { partitions, cursors } = state;
  const total = partitions.nextOffset[slot] - partitions.logStart[slot];
  const { unsettled, processing, row } = slowestIn(state, schedule, slot);
  const totalConsumed = row < 0 ? 0 : cursors.totalConsumed[row];
  const deadLetters = state.deadLetters.countOfPid(partitions.pid[slot]);
  return {
    id: partitionId(state, slot),
    pid: partitions.pid[slot],
    name: partitions.nameText(slot),
    createdAtUs: partitions.createdAtUs[slot],
    firstWriteAtUs: partitions.oldestStampUs(slot),
    lastWriteAtUs: partitions.lastStampUs[slot],
    counts: countsOf(total, unsettled, processing, totalConsumed, deadLetters),
    totalConsumed,
    batchesConsumed: row < 0 ? 0 : cursors.batchesConsumed[row],
    retainedBytes: partitions.retainedBytes[slot],
    pausedAtUs: state.pausedPartitions.get(partitions.pid[slot]) ?? 0,
  };
}

type PartitionDepth = Pick<QueueDepth, 'pending' | 'processing' | 'ready'>;

/** Queen MQ counts leased messages as pending, and all others as ready. */
function queenDepth(unacked: number, leased: number): PartitionDepth {
  const processing = Math.min(leased, unacked);
  return { pending: unacked, processing, ready: unacked - processing };
}

/** The backlog of the slowest group, with the leases of all groups. */
function slowestDepth({ state, schedule }: Sight, queue: Queue, slot: number): PartitionDepth {
  const leased = queue.groups.reduce((sum, each) => sum + lagIn(state, schedule, each, slot).processing, 0);
  return queenDepth(audienceIn(queue) === 'queues' ? 0 : slowestIn(state, schedule, slot).unsettled, leased);
}

/**
 * Messages that a group has still to consume on a queue. `partitions` lists those with any, behind `page.after`; for Queen MQ's
 * clients it lists the others too.
 */
export function* measureDepth(
  sight: Sight,
  stampOf: (slot: number, offset: number) => number,
  stored: Queue,
  { group, page, asQueen }: DepthRequest,
): Walk<QueueDepth> {
  const { state, schedule } = sight;
  const queue = stored.forGroup(group);
  const depthIn = (slot: number): PartitionDepth => {
    if (asQueen === 'slowest') return slowestDepth(sight, queue, slot);
    const standing = standingOf(state, schedule.nowUs, stampOf, queue, queue.subscription(group), slot);
    return asQueen ? queenDepth(standing.pending + standing.processing, standing.processing) : standing;
  };
  const depth: Mutable<QueueDepth> = {
    queue: queue.name,
    group,
    pending: 0,
    processing: 0,
    ready: 0,
    partitionsPending: 0,
    partitionsReady: 0,
    partitionsPaused: 0,
    blockedBy: groupHoldsOn(queue, queue.subscription(group), schedule.nowUs),
    bounds: boundsOf(queue, queue.subscription(group), schedule.nowUs),
    conflation: queue.subscription(group)?.conflation ?? false,
    ...filterView(queue),
    partitions: [],
    partitionsNext: null,
  };
  const rows: QueueDepth['partitions'][number][] = [];
  const { pid: pids } = state.partitions;
  let lastShown = 0;
  yield* walkSlots(state, queue, 0, (slot) => {
    const standing = depthIn(slot);
    const isEmpty = standing.pending === 0 && standing.processing === 0;
    if (isEmpty && !asQueen) return true;
    const { ready } = standing;
    const isPaused = state.pausedPartitions.has(pids[slot]);
    depth.pending += standing.pending;
    depth.processing += standing.processing;
    depth.ready += ready;
    if (standing.pending > 0) depth.partitionsPending++;
    if (ready > 0) depth.partitionsReady++;
    if (isPaused && !isEmpty) depth.partitionsPaused++;
    if (pids[slot] <= page.after) return true;
    if (rows.length === page.limit) {
      depth.partitionsNext = lastShown;
      return true;
    }
    lastShown = pids[slot];
    rows.push({
      partition: state.partitions.nameText(slot),
      pid: lastShown,
      createdAtUs: state.partitions.createdAtUs[slot],
      pending: standing.pending,
      processing: standing.processing,
      ready,
      paused: isPaused,
    });
    return true;
  });
  if (asQueen) depth.unread = asQueen === 'slowest' && audienceIn(queue) === 'nobody' ? depth.pending : 0;
  return { ...depth, partitions: rows };
}

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

export function* measureSizes(state: BrokerState, queue: Queue, page: PartitionPage): Walk<QueueSizes> {
  const partitions: QueueSizes['partitions'][number][] = [];
  let last = 0;
  let next: number | null = null;
  yield* walkSlots(state, queue, page.after, (slot) => {
    if (partitions.length === page.limit) {
      next = last;
      return false;
    }
    last = state.partitions.pid[slot];
    partitions.push({
      name: state.partitions.nameText(slot),
      pid: last,
      createdAtUs: state.partitions.createdAtUs[slot],
      bytes: state.partitions.retainedBytes[slot],
    });
    return true;
  });
  return { queue: queue.name, retainedBytes: queue.retainedBytes, partitions, partitionsNext: next };
}
