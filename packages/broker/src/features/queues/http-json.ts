/** Answers about queues and their partitions. */

import type * as Json from '@lanemq/protocol';
import { type QueueOptions, shownField } from '@lanemq/protocol';
import type { Times } from '../../answers/mod.ts';
import { type Condition, exactCondition } from '../../core/mod.ts';
import type { DeleteQueueOutcome, RouteReaderView, RouteView } from '../../engine/mod.ts';
import type {
  ConfiguredQueue,
  MessageCounts,
  NextPartitions,
  PartitionDetail,
  QueueContents,
  QueueDepth,
  QueueDetail,
  QueueList,
  QueueSizes,
  QueueSummary,
} from './views.ts';

/** All options in the order of their table, with `maxQueueSize` after `maxSize`. */
export function optionsJson(options: QueueOptions): Json.ShownOptions {
  const entries: [string, unknown][] = [];
  for (const entry of Object.entries(options)) {
    entries.push(entry);
    if (entry[0] === 'maxSize') entries.push(['maxQueueSize', entry[1]]);
  }
  return Object.fromEntries(entries) as unknown as Json.ShownOptions;
}

export function countsJson(counts: MessageCounts): Json.MessageCounts {
  const { total, pending, processing, completed, deadLetter } = counts;
  return { total, pending, processing, completed, deadLetter };
}

/** @param ignored parts of the request that had no effect, as texts for people */
export function configuredJson(queue: ConfiguredQueue, ignored: readonly string[]): Json.QueueConfiguration {
  const warnings = [...ignored, ...(queue.warnings ?? [])];
  return {
    configured: true,
    queueId: queue.id,
    partitionId: null,
    queue: queue.name,
    namespace: queue.namespace,
    task: queue.task,
    storage: 'segments',
    options: optionsJson(queue.options),
    setOptions: queue.setOptions,
    ...(queue.route && { route: routeJson(queue.route), catchingUp: queue.route.catchUp !== null }),
    ...(warnings.length > 0 ? { warnings } : {}),
  };
}

export function queueDeletionJson(queue: string, { existed }: DeleteQueueOutcome): Json.QueueDeletion {
  return existed
    ? { deleted: true, existed: true, queue }
    : { deleted: false, existed: false, queue, message: 'Queue not found, nothing was deleted' };
}

export function queueDeletionCountJson(queue: string, contents: QueueContents | null): Json.QueueDeletionCount {
  const { partitions = 0, messages = 0, deadLetters = 0, groups = [], readers = [] } = contents ?? {};
  const others = readers.length > 0 && { readers: readers.map((name) => ({ queue: name })) };
  return { dryRun: true, existed: contents !== null, queue, partitions, messages, deadLetters, groups, ...others };
}

export function queueRowJson(queue: QueueSummary, times: Times): Json.QueueRow {
  return {
    id: queue.id,
    name: queue.name,
    queue: queue.name,
    namespace: queue.namespace,
    task: queue.task,
    storage: 'segments',
    partitions: queue.partitionCount,
    segments: { segments: queue.segmentCount, messages: queue.messages.total },
    messages: countsJson(queue.messages),
    retainedBytes: queue.retainedBytes,
    options: optionsJson(queue.options),
    setOptions: queue.setOptions,
    createdAt: times.text(queue.createdAtUs),
    paused: queue.pausedAtUs > 0,
    pausedAt: times.textOrNull(queue.pausedAtUs),
    ...(queue.isTaskQueue && { isTaskQueue: true }),
    ...(queue.route && { route: routeJson(queue.route, times) }),
  };
}

/** A row of the list without the figures that are costly to count. */
export function laneRowJson(queue: QueueSummary, times: Times): Json.LaneRow {
  return {
    id: queue.id,
    name: queue.name,
    queue: queue.name,
    partitions: queue.partitionCount,
    createdAt: times.text(queue.createdAtUs),
  };
}

/** The JSON text of a {@link Json.QueueList}. Its rows come as texts, because a long list is built in pieces. */
export function queueListText(
  rows: readonly string[],
  { total, isWhole, keys, keyBytes, timers, timerBytes }: QueueList,
  isCheap: boolean,
): string {
  const end: Json.QueueListEnd = {
    ...(isCheap ? { stats: 'lanes' } : { kvRows: keys, kvBytes: keyBytes, timerRows: timers, timerBytes }),
    total,
    queuesTruncated: !isWhole,
  };
  return `{"queues":[${rows.join(',')}],${JSON.stringify(end).slice(1)}`;
}

function partitionJson(partition: PartitionDetail, times: Times): Json.PartitionRow {
  const { counts } = partition;
  const lastWriteAt = times.textOrNull(partition.lastWriteAtUs);
  return {
    id: partition.id,
    name: partition.name,
    createdAt: times.text(partition.createdAtUs),
    messages: counts.total,
    stats: {
      total: counts.total,
      pending: counts.pending,
      processing: counts.processing,
      completed: counts.completed,
      failed: null,
      deadLetter: counts.deadLetter,
    },
    cursor: { totalConsumed: partition.totalConsumed, batchesConsumed: partition.batchesConsumed },
    lastActivity: lastWriteAt,
    oldestMessage: times.textOrNull(partition.firstWriteAtUs),
    newestMessage: lastWriteAt,
    retainedBytes: partition.retainedBytes,
    paused: partition.pausedAtUs > 0,
    pausedAt: times.textOrNull(partition.pausedAtUs),
  };
}

/** The `partitionsAfter` parameter of the next page; null = no next page. */
function nextJson(next: NextPartitions): string | null {
  return next === null ? null : typeof next === 'number' ? String(next) : next.join('.');
}

export function queueDetailJson(queue: QueueDetail, times: Times): Json.QueueDetail {
  return {
    ...queueRowJson(queue, times),
    partitions: queue.partitions.map((partition) => partitionJson(partition, times)),
    partitionsTotal: queue.partitionCount,
    partitionsTruncated: queue.partitions.length < queue.partitionCount,
    partitionsNext: nextJson(queue.partitionsNext),
    totals: countsJson(queue.messages),
  };
}

export function queueDepthJson(depth: QueueDepth): Json.QueueDepth {
  const { partitions, partitionsNext, ...sums } = depth;
  return {
    ...sums,
    // A conflating group gets one message per partition, however many there are.
    effectivePending: depth.conflation ? depth.partitionsPending : depth.pending,
    effectiveReady: depth.conflation ? depth.partitionsReady : depth.ready,
    partitions: partitions.map(({ pid, createdAtUs: _, ...facts }) => ({ ...facts, partitionId: String(pid) })),
    partitionsNext: nextJson(partitionsNext),
  };
}

/** The JSON text of {@link Json.QueueSizes}. An object would reorder partition names that look like numbers. */
export function queueSizesText(sizes: QueueSizes): string {
  const members = sizes.partitions.map(({ name, bytes }) => `${JSON.stringify(name)}:${bytes}`);
  const end: Omit<Json.QueueSizes, 'queue' | 'partitions'> = {
    retainedBytes: sizes.retainedBytes,
    partitionsNext: nextJson(sizes.partitionsNext),
  };
  return `{"queue":${JSON.stringify(sizes.queue)},"partitions":{${members.join(',')}},${JSON.stringify(end).slice(1)}`;
}

function conditionJson(stored: Condition): Json.FilterCondition {
  const { field, op, value } = exactCondition(stored);
  const exact = (each: unknown): unknown => (typeof each === 'bigint' ? Object(JSON).rawJSON(String(each)) : each);
  return { field: shownField(field), op, value: (Array.isArray(value) ? value.map(exact) : exact(value)) as never };
}

function routeJson({ from, partitionBy, catchUp, readers, holders }: RouteView, times?: Times): Json.QueueRoute {
  const readerJson = ({ oldestUs, ...facts }: RouteReaderView): Json.RouteReader =>
    oldestUs === undefined ? facts : { ...facts, oldestUnconsumedAt: times?.textOrNull(oldestUs) ?? null };
  const progress = { catchingUp: catchUp !== null, ...(catchUp && { catchUp }) };
  return {
    from: from.map((source) => ({
      ...source,
      conditions: source.conditions.map(conditionJson),
    })),
    partitionBy: shownField(partitionBy),
    group: null,
    ...progress,
    readers: readers.map(readerJson),
    holders: holders.map(readerJson),
  };
}
