/** Merges what the shards report about a spread queue. */

import { shardOf } from '../../core/mod.ts';
import type { PartitionPage, RouteReaderView, RouteView } from '../../engine/mod.ts';
import { earliest, existing, groupBy, sum } from '../../routing/merge/combine.ts';
import { countMessages } from './message-counts.ts';
import type { NextPartitions, QueueDepth, QueueSummary, ReaderCounts, UnreadMessages } from './views.ts';

/** Messages of a part in partitions in which a group has no position. */
function elsewhereIn({ messages, readers }: QueueSummary, name: string): number {
  return readers.find(({ group }) => group === name)?.elsewhere ?? messages.total;
}

function mergeReaders(parts: readonly QueueSummary[]): ReaderCounts[] {
  const readers = groupBy(
    parts.flatMap((part) => part.readers),
    ({ group }) => group,
  );
  return Array.from(readers, ([group, same]) => ({
    group,
    rank: Math.max(...same.map(({ rank }) => rank)),
    pending: sum(same, ({ pending }) => pending),
    elsewhere: sum(parts, (part) => elsewhereIn(part, group)),
    processing: sum(same, ({ processing }) => processing),
    consumed: sum(same, ({ consumed }) => consumed),
  }));
}

function mergeRouteReaders(rows: readonly RouteReaderView[]): RouteReaderView[] {
  return Array.from(groupBy(rows, ({ queue, group }) => JSON.stringify([queue, group])).values(), (same) => ({
    ...(same.find(({ holdsRetention }) => holdsRetention) ?? same[0]),
    ...(same[0].oldestUs !== undefined && { oldestUs: earliest(same.map(({ oldestUs = 0 }) => oldestUs)) }),
  }));
}

function mergeRoutes(parts: readonly RouteView[]): Pick<QueueSummary, 'route'> {
  if (parts.length === 0) return {};
  const running = existing(parts.map(({ catchUp }) => catchUp));
  const progress = { read: sum(running, ({ read }) => read), total: sum(running, ({ total }) => total) };
  const catchUp = running.length === 0 ? null : { ...running.find(({ error }) => error), ...progress };
  const readers = mergeRouteReaders(parts.flatMap((part) => part.readers));
  return {
    route: { ...parts[0], catchUp, readers, holders: mergeRouteReaders(parts.flatMap((part) => part.holders)) },
  };
}

/** @param parts that of the tenant's home first */
export function mergeSummaries<Part extends QueueSummary>(parts: readonly Part[]): Part {
  const readers = mergeReaders(parts);
  const total = sum(parts, ({ messages }) => messages.total);
  const pending = sum(parts, ({ messages }) => messages.pending);
  const deadLetters = sum(parts, ({ messages }) => messages.deadLetter);
  return {
    ...parts[0],
    // A producer declares it only to the shards that get its jobs.
    ...(parts.some(({ isTaskQueue }) => isTaskQueue) && { isTaskQueue: true }),
    partitionCount: sum(parts, ({ partitionCount }) => partitionCount),
    segmentCount: sum(parts, ({ segmentCount }) => segmentCount),
    messages: countMessages(total, pending, deadLetters, readers),
    readers,
    ...mergeRoutes(parts.flatMap(({ route }) => route ?? [])),
    retainedBytes: sum(parts, ({ retainedBytes }) => retainedBytes),
  };
}

interface PartitionRow {
  readonly pid: number;
  readonly createdAtUs: number;
}

/** A page of partitions in the order of their creation. The cursor has the last pid of each shard. */
export async function pageOfPartitions<
  Row extends PartitionRow,
  Part extends { readonly partitionsNext: NextPartitions },
>(
  shards: readonly number[],
  { limit, after, afterEach = [after] }: PartitionPage,
  rowsOf: (part: Part) => readonly Row[],
  ask: (shard: number, page: PartitionPage) => Promise<Part | null>,
): Promise<{ readonly parts: Part[]; readonly rows: Row[]; readonly partitionsNext: NextPartitions }> {
  const lastPids = new Map(afterEach.map((pid) => [shardOf(pid), pid]));
  const parts = existing(
    await Promise.all(shards.map((shard) => ask(shard, { limit, after: lastPids.get(shard) ?? 0 }))),
  );
  const found = parts.flatMap(rowsOf).sort((a, b) => a.createdAtUs - b.createdAtUs || a.pid - b.pid);
  const rows = found.slice(0, limit);
  for (const { pid } of rows) lastPids.set(shardOf(pid), pid);
  const isLast = rows.length === found.length && parts.every(({ partitionsNext }) => partitionsNext === null);
  return { parts, rows, partitionsNext: isLast ? null : [...lastPids.values()].filter((pid) => pid > 0) };
}

export function mergeUnread(parts: readonly { readonly unread: readonly UnreadMessages[] }[]): UnreadMessages[] {
  const groups = groupBy(
    parts.flatMap(({ unread }) => unread),
    ({ group }) => group,
  );
  return Array.from(groups, ([group, same]) => ({ group, unread: sum(same, ({ unread }) => unread) }));
}

export function mergeDepths(parts: readonly QueueDepth[]): QueueDepth {
  const [first] = parts;
  const bounds = existing(parts.map((part) => part.bounds));
  const allowed = bounds.map(({ allowedNow }) => allowedNow).filter((count) => count !== null);
  const leased = sum(bounds, ({ leasedPartitions }) => leasedPartitions);
  const isAtLimit = leased >= (first.bounds?.maxLeasedPartitions || Number.POSITIVE_INFINITY);
  // A group whose rate is used up in one shard still gets messages from the others.
  const blockedBy = first.blockedBy.filter((block) => parts.every((part) => part.blockedBy.includes(block)));
  if (isAtLimit && !blockedBy.includes('leased_partitions')) blockedBy.push('leased_partitions');
  return {
    ...(parts.find(({ catchingUp }) => catchingUp) ?? first),
    pending: sum(parts, ({ pending }) => pending),
    processing: sum(parts, ({ processing }) => processing),
    ready: sum(parts, ({ ready }) => ready),
    partitionsPending: sum(parts, ({ partitionsPending }) => partitionsPending),
    partitionsReady: sum(parts, ({ partitionsReady }) => partitionsReady),
    partitionsPaused: sum(parts, ({ partitionsPaused }) => partitionsPaused),
    blockedBy,
    bounds:
      bounds.length === 0
        ? null
        : {
            ...bounds[0],
            leasedPartitions: leased,
            allowedNow: allowed.length === 0 ? null : sum(allowed, (count) => count),
          },
    ...(first.unread !== undefined && { unread: sum(parts, ({ unread = 0 }) => unread) }),
    conflation: parts.some(({ conflation }) => conflation),
  };
}
