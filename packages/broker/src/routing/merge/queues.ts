/** What the shards say of queues, put together. */

import { limits } from '@lanemq/protocol';
import { shardOf, type TraceCommand, type TraceOutcome } from '../../core/mod.ts';
import type { MessageDetail, PartitionRef } from '../../engine/mod.ts';
import {
  countMessages,
  type MessageFilter,
  type MessagePage,
  type MinuteSample,
  type NextPartitions,
  OverviewSums,
  type OverviewView,
  type PageOf,
  type PartitionPage,
  type QueueContents,
  type QueueDepth,
  type QueueDetail,
  type QueueList,
  type QueuePage,
  type QueueSizes,
  type QueueSummary,
  type ReaderCounts,
  type RouteReaderView,
  type RouteView,
  type StatusFilter,
  type StatusView,
  type TraceNamePage,
  type TraceNameRow,
  type TracePage,
  type UnreadMessages,
} from '../../engine/mod.ts';
import { operations } from '../operations.ts';
import type { AskedShards } from './asked-shards.ts';
import { earliest, existing, groupBy, sum } from './combine.ts';
import type { Listed } from './listed.ts';
import { pageOfAll } from './sorted-rows.ts';

/** Messages of a part in partitions in which a group has no position. */
function elsewhereIn({ messages, readers }: QueueSummary, name: string): number {
  return readers.find(({ group }) => group === name)?.elsewhere ?? messages.total;
}

function joinReaders(parts: readonly QueueSummary[]): ReaderCounts[] {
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

function joinRouteReaders(rows: readonly RouteReaderView[]): RouteReaderView[] {
  return Array.from(groupBy(rows, ({ queue, group }) => JSON.stringify([queue, group])).values(), (same) => ({
    ...(same.find(({ holdsRetention }) => holdsRetention) ?? same[0]),
    ...(same[0].oldestUs !== undefined && { oldestUs: earliest(same.map(({ oldestUs = 0 }) => oldestUs)) }),
  }));
}

function joinRoutes(parts: readonly RouteView[]): Pick<QueueSummary, 'route'> {
  if (parts.length === 0) return {};
  const running = existing(parts.map(({ catchUp }) => catchUp));
  const progress = { read: sum(running, ({ read }) => read), total: sum(running, ({ total }) => total) };
  const catchUp = running.length === 0 ? null : { ...running.find(({ error }) => error), ...progress };
  const readers = joinRouteReaders(parts.flatMap((part) => part.readers));
  return { route: { ...parts[0], catchUp, readers, holders: joinRouteReaders(parts.flatMap((part) => part.holders)) } };
}

/** @param parts that of the tenant's home first */
function joinSummaries<Part extends QueueSummary>(parts: readonly Part[]): Part {
  const readers = joinReaders(parts);
  const total = sum(parts, ({ messages }) => messages.total);
  const deadLetters = sum(parts, ({ messages }) => messages.deadLetter);
  return {
    ...parts[0],
    partitionCount: sum(parts, ({ partitionCount }) => partitionCount),
    segmentCount: sum(parts, ({ segmentCount }) => segmentCount),
    messages: countMessages(total, deadLetters, readers),
    readers,
    ...joinRoutes(parts.flatMap(({ route }) => route ?? [])),
    retainedBytes: sum(parts, ({ retainedBytes }) => retainedBytes),
  };
}

export async function joinQueues(shards: AskedShards, page: QueuePage): Promise<Listed<QueueSummary, QueueList>> {
  const list = await shards.ask(shards.home, operations.queues, page);
  const only = list.rows.map(({ name }) => name).filter((name) => shards.isSpread(name));
  if (only.length === 0) return list;
  const [, ...others] = shards.of(null);
  const lists = await shards.askAll(others, operations.queues, { ...page, limit: only.length, offset: 0, only });
  const parts = groupBy(
    lists.flatMap(({ rows }) => rows),
    ({ name }) => name,
  );
  return { ...list, rows: list.rows.map((row) => joinSummaries([row, ...(parts.get(row.name) ?? [])])) };
}

interface PartitionRow {
  readonly pid: number;
  readonly createdAtUs: number;
}

/** A page of partitions in the order of their creation. The cursor has the last pid of each shard. */
async function pageOfPartitions<Row extends PartitionRow, Part extends { readonly partitionsNext: NextPartitions }>(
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

export async function joinQueue(shards: AskedShards, queue: string, page: PartitionPage): Promise<QueueDetail | null> {
  const { parts, rows, partitionsNext } = await pageOfPartitions(
    shards.of(queue),
    page,
    (part: QueueDetail) => part.partitions,
    (shard, own) => shards.ask(shard, operations.queue, { queue, page: own }),
  );
  return parts.length === 0 ? null : { ...joinSummaries(parts), partitions: rows, partitionsNext };
}

export async function joinDepth(
  shards: AskedShards,
  queue: string,
  group: string,
  page: PartitionPage,
): Promise<QueueDepth | null> {
  const { parts, rows, partitionsNext } = await pageOfPartitions(
    shards.of(queue),
    page,
    (part: QueueDepth) => part.partitions,
    (shard, own) => shards.ask(shard, operations.depth, { queue, group, page: own }),
  );
  if (parts.length === 0) return null;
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
    conflation: parts.some(({ conflation }) => conflation),
    partitions: rows,
    partitionsNext,
  };
}

export async function joinSizes(shards: AskedShards, queue: string, page: PartitionPage): Promise<QueueSizes | null> {
  const { parts, rows, partitionsNext } = await pageOfPartitions(
    shards.of(queue),
    page,
    (part: QueueSizes) => part.partitions,
    (shard, own) => shards.ask(shard, operations.sizes, { queue, page: own }),
  );
  const retainedBytes = sum(parts, (part) => part.retainedBytes);
  return parts.length === 0 ? null : { queue, retainedBytes, partitions: rows, partitionsNext };
}

export function joinUnread(parts: readonly { readonly unread: readonly UnreadMessages[] }[]): UnreadMessages[] {
  const groups = groupBy(
    parts.flatMap(({ unread }) => unread),
    ({ group }) => group,
  );
  return Array.from(groups, ([group, same]) => ({ group, unread: sum(same, ({ unread }) => unread) }));
}

export async function joinContents(shards: AskedShards, queue: string): Promise<QueueContents | null> {
  const parts = existing(await shards.askAll(shards.of(queue), operations.contents, queue));
  if (parts.length === 0) return null;
  return {
    partitions: sum(parts, ({ partitions }) => partitions),
    messages: sum(parts, ({ messages }) => messages),
    deadLetters: sum(parts, ({ deadLetters }) => deadLetters),
    groups: joinUnread(parts.map(({ groups: unread }) => ({ unread }))),
  };
}

/** Visits all queues of the tenant, the oldest first. */
async function eachQueue(shards: AskedShards, visit: (queue: QueueSummary) => void): Promise<void> {
  const limit = limits.queuesPageMax;
  const { end } = await shards.ask(shards.home, operations.queues, { limit: 1, offset: 0, counted: false });
  // Pages come newest first: the last one is read first.
  for (let offset = Math.floor(end.total / limit) * limit; offset >= 0; offset -= limit) {
    const { rows } = await joinQueues(shards, { limit, offset, counted: true });
    for (const queue of rows.toReversed()) visit(queue);
  }
}

export async function joinOverview(shards: AskedShards): Promise<OverviewView> {
  const sums = new OverviewSums();
  await eachQueue(shards, (queue) => sums.add(queue));
  return sums.view(shards.engine.nowUs());
}

/** Texts asked of each shard for every one that is shown: the most frequent ones of all may be less frequent in some shards. */
const errorsAsked = 200;
const errorsShown = 5;
const statusQueuesMax = 1000;

export async function joinStatus(shards: AskedShards, filter: StatusFilter): Promise<StatusView> {
  const { queue: name, namespace, task } = filter;
  const parts = await shards.askAll(shards.of(name), operations.status, { ...filter, errorsMax: errorsAsked });
  const sums = new OverviewSums();
  const queues: QueueSummary[] = [];
  await eachQueue(shards, (queue) => {
    const isWanted =
      (name === null || queue.name === name) &&
      (namespace === null || queue.namespace === namespace) &&
      (task === null || queue.task === task);
    sums.add(queue, isWanted);
    if (isWanted && queue.messages.total > 0 && queues.length < statusQueuesMax) queues.push(queue);
  });
  const errors = groupBy(
    parts.flatMap(({ topErrors }) => topErrors),
    ({ error }) => error,
  );
  const counted = Array.from(errors, ([error, same]) => ({ error, count: sum(same, ({ count }) => count) }));
  return {
    isWhole: parts[0].isWhole,
    samples: joinSamples(parts),
    overview: sums.view(shards.engine.nowUs()),
    leasedPartitions: sum(parts, ({ leasedPartitions }) => leasedPartitions),
    leasedRecords: sum(parts, ({ leasedRecords }) => leasedRecords),
    deadLetterPartitions: sum(parts, ({ deadLetterPartitions }) => deadLetterPartitions),
    topErrors: counted.sort((a, b) => b.count - a.count).slice(0, errorsShown),
    queues: queues.sort((a, b) => (a.name < b.name ? -1 : 1)),
    sinceUs: parts[0].sinceUs,
    pushed: sum(parts, ({ pushed }) => pushed),
    delivered: sum(parts, ({ delivered }) => delivered),
    acked: sum(parts, ({ acked }) => acked),
  };
}

function joinSamples(parts: readonly StatusView[]): MinuteSample[] {
  const minutes = groupBy(
    parts.flatMap(({ samples }) => samples),
    ({ atUs }) => atUs,
  );
  return Array.from(minutes, ([atUs, same]) => ({
    atUs,
    pushed: sum(same, ({ pushed }) => pushed),
    delivered: sum(same, ({ delivered }) => delivered),
    acked: sum(same, ({ acked }) => acked),
    deadLettered: sum(same, ({ deadLettered }) => deadLettered),
  })).sort((a, b) => b.atUs - a.atUs);
}

export async function joinMessages(shards: AskedShards, filter: MessageFilter): Promise<MessagePage> {
  const newestFirst = ({ createdAtUs }: MessagePage['rows'][number]): number => -createdAtUs;
  const { rows, pages } = await pageOfAll(shards.matching(filter), filter, newestFirst, (shard, page) =>
    shards.ask(shard, operations.messages, { ...filter, ...page }),
  );
  const total = sum(pages, (page) => page.total);
  // A search ends when one message behind the page is found.
  const wanted = filter.offset + filter.limit + 1;
  return {
    rows,
    total: Math.min(total, wanted),
    totalIsExact: total <= wanted && pages.every(({ totalIsExact }) => totalIsExact),
    mode: {
      hasQueueMode: pages.some(({ mode }) => mode.hasQueueMode),
      busGroupsCount: Math.max(...pages.map(({ mode }) => mode.busGroupsCount)),
    },
  };
}

/** A trace is where its partition is. */
export function recordTrace(shards: AskedShards, trace: TraceCommand): Promise<TraceOutcome> {
  const shard = shardOf(trace.pid);
  const isKnown = trace.pid > 0 && shards.of(null).includes(shard);
  return shards.ask(isKnown ? shard : shards.home, operations.recordTrace, trace);
}

export async function joinTraces(shards: AskedShards, name: string, page: PageOf): Promise<TracePage> {
  const newestFirst = ({ createdAtUs }: TracePage['rows'][number]): number => -createdAtUs;
  const { rows, pages } = await pageOfAll(shards.of(null), page, newestFirst, (shard, own) =>
    shards.ask(shard, operations.tracesNamed, { name, page: own }),
  );
  return { rows, total: sum(pages, ({ total }) => total) };
}

export async function joinTraceNames(shards: AskedShards, { limit, offset }: PageOf): Promise<TraceNamePage> {
  const all = { limit: limits.traceNamesCountedMax, offset: 0 };
  const parts = await shards.askAll(shards.of(null), operations.traceNames, all);
  const names = groupBy(
    parts.flatMap(({ rows }) => rows),
    ({ name }) => name,
  );
  const rows = Array.from(
    names,
    ([name, same]): TraceNameRow => ({
      name,
      traces: sum(same, ({ traces }) => traces),
      messages: sum(same, ({ messages }) => messages),
      lastSeenUs: Math.max(...same.map(({ lastSeenUs }) => lastSeenUs)),
    }),
  ).sort((a, b) => b.lastSeenUs - a.lastSeenUs);
  return { rows: rows.slice(offset, offset + limit), total: rows.length };
}

export async function findMessage(
  shards: AskedShards,
  partition: PartitionRef,
  name: string,
): Promise<MessageDetail | null> {
  const shard = shardOf(partition.pid);
  return shards.of(null).includes(shard) ? shards.ask(shard, operations.message, { partition, name }) : null;
}
