/** Figures over all queues, and over time, for the charts of consoles. */

import type * as Json from '@lanemq/protocol';
import { isoTime, type Times } from '../../answers/mod.ts';
import type { PageOf } from '../../engine/mod.ts';
import { countsJson, optionsJson, queueDetailJson } from '../queues/http-json.ts';
import { queenDetailJson } from '../queues/http-queen-json.ts';
import type { QueueDetail, QueueSummary } from '../queues/views.ts';
import type { BacklogView, LabelTotals, MinuteSample, OverviewView, StatusView } from './views.ts';

const usPerMinute = 60_000_000;

/** The age of the oldest pending message is always null: finding it would need a read from disk. */
export function overviewJson(sums: OverviewView, times: Times): Json.Overview {
  return {
    queues: sums.queues,
    partitions: sums.partitions,
    namespaces: sums.namespaces.length,
    tasks: sums.tasks.length,
    messages: { ...sums.messages, failed: 0 },
    lag: { time: { avg: null, median: null, min: null, max: null }, offset: sums.offsetLag },
    timestamp: times.text(sums.nowUs),
    statsAge: 0,
  };
}

function labelRowJson({ queues, partitions, total, pending }: LabelTotals): Json.LabelRow {
  return { queues, partitions, messages: { total, pending } };
}

export function namespacesJson({ namespaces }: OverviewView, { limit, offset }: PageOf): Json.NamespaceList {
  const page = namespaces.slice(offset, offset + limit);
  return {
    namespaces: page.map((row) => ({ namespace: row.label, ...labelRowJson(row) })),
    total: namespaces.length,
  };
}

export function tasksJson({ tasks }: OverviewView, { limit, offset }: PageOf): Json.TaskList {
  const page = tasks.slice(offset, offset + limit);
  return { tasks: page.map((row) => ({ task: row.label, ...labelRowJson(row) })), total: tasks.length };
}

export function queueFiguresJson(queue: QueueSummary, times: Times): Json.QueueFigures {
  return {
    id: queue.id,
    name: queue.name,
    namespace: queue.namespace,
    task: queue.task,
    createdAt: times.text(queue.createdAtUs),
    partitions: queue.partitionCount,
    messages: countsJson(queue.messages),
  };
}

export function queueFiguresDetailJson(queue: QueueDetail, times: Times): Json.QueueFiguresDetail {
  const detail = queueDetailJson(queue, times);
  return { ...detail, config: optionsJson(queue.options), totals: { ...detail.totals, messages: detail.totals } };
}

/** The status of a queue as Queen MQ gives it. */
export function queenStatusJson(queue: QueueDetail, times: Times) {
  const detail = queenDetailJson(queue, times);
  const { id, name, namespace, task, createdAt, options: config, totals } = detail;
  return {
    ...detail,
    queue: { id, name, namespace, task, priority: config.priority, createdAt, config },
    config,
    totals: { ...totals, messages: totals, partitions: detail.partitionCount, consumed: detail.totalConsumed },
  };
}

export function backlogJson({ partitions, walked }: BacklogView): Json.PartitionBacklogPage {
  return { partitions, walked, truncated: walked > partitions.length };
}

/** The time range of a series, in times, not stamps. */
export interface SeriesRange {
  readonly fromUs: number;
  readonly toUs: number;
  /** Length of the buckets into which the range is divided. */
  readonly bucketMinutes: number;
}

/** Requests since the process started. */
export interface RequestCounts {
  readonly pushRequests: number;
  readonly popRequests: number;
  readonly ackRequests: number;
}

interface Bucket {
  readonly atUs: number;
  pushed: number;
  delivered: number;
  acked: number;
  deadLettered: number;
}

/** Newest first, without empty buckets. */
function bucketsOf(samples: readonly MinuteSample[], bucketMinutes: number, times: Times): Bucket[] {
  const buckets = new Map<number, Bucket>();
  const bucketUs = bucketMinutes * usPerMinute;
  for (const sample of samples) {
    const atUs = Math.floor(times.of(sample.atUs) / bucketUs) * bucketUs;
    let bucket = buckets.get(atUs);
    if (bucket === undefined) {
      bucket = { atUs, pushed: 0, delivered: 0, acked: 0, deadLettered: 0 };
      buckets.set(atUs, bucket);
    }
    bucket.pushed += sample.pushed;
    bucket.delivered += sample.delivered;
    bucket.acked += sample.acked;
    bucket.deadLettered += sample.deadLettered;
  }
  return [...buckets.values()];
}

function perSecond(count: number, bucketMinutes: number): number {
  return Math.round((count / (bucketMinutes * 60)) * 100) / 100;
}

function bucketJson(bucket: Bucket, minutes: number): Json.BucketFigures {
  return {
    timestamp: isoTime(bucket.atUs),
    ingested: bucket.pushed,
    processed: bucket.acked,
    popMessages: bucket.delivered,
    ingestedPerSecond: perSecond(bucket.pushed, minutes),
    processedPerSecond: perSecond(bucket.acked, minutes),
    popPerSecond: perSecond(bucket.delivered, minutes),
    avgLagMs: null,
    maxLagMs: null,
    avgEventLoopLagMs: null,
    maxEventLoopLagMs: null,
    minFreeSlots: null,
    dbErrors: 0,
    ackFailed: null,
    dlqCount: bucket.deadLettered,
    queenCpuUserPct: null,
    queenCpuSysPct: null,
    queenRssMb: null,
    dbPoolActive: null,
    dbPoolIdle: null,
    dbPoolSize: null,
  };
}

function sumOf(buckets: readonly Bucket[], name: 'pushed' | 'delivered' | 'acked' | 'deadLettered'): number {
  return buckets.reduce((sum, bucket) => sum + bucket[name], 0);
}

export function statusJson(
  status: StatusView,
  range: SeriesRange,
  counters: RequestCounts,
  times: Times,
): Json.StatusPage {
  const buckets = bucketsOf(status.samples, range.bucketMinutes, times);
  // Requests are not counted per queue.
  const ofAllQueues = (requests: number): number | null => (status.isWhole ? requests : null);
  const per = (messages: number, requests: number): number | null =>
    ofAllQueues(requests === 0 ? 0 : Math.round((messages / requests) * 100) / 100);
  return {
    engine: 'raft',
    timeRange: { from: isoTime(range.fromUs), to: isoTime(range.toUs) },
    bucketMinutes: range.bucketMinutes,
    pointCount: buckets.length,
    throughput: buckets.map((bucket) => bucketJson(bucket, range.bucketMinutes)),
    queues: status.queues.map((queue) => ({
      id: queue.id,
      name: queue.name,
      namespace: queue.namespace,
      task: queue.task,
      partitions: queue.partitionCount,
      totalConsumed: Math.max(0, queue.messages.total - queue.messages.pending - queue.messages.deadLetter),
    })),
    messages: {
      ...countsJson(status.overview.messages),
      failed: 0,
      requests: {
        push: ofAllQueues(counters.pushRequests),
        pop: ofAllQueues(counters.popRequests),
        ack: ofAllQueues(counters.ackRequests),
      },
      batchEfficiency: {
        push: per(status.pushed, counters.pushRequests),
        pop: per(status.delivered, counters.popRequests),
        ack: per(status.acked, counters.ackRequests),
      },
    },
    leases: {
      active: status.leasedPartitions,
      partitionsWithLeases: status.leasedPartitions,
      totalBatchSize: status.leasedRecords,
      totalAcked: 0,
    },
    deadLetterQueue: {
      totalMessages: status.overview.messages.deadLetter,
      currentMessages: status.overview.messages.deadLetter,
      affectedPartitions: status.deadLetterPartitions,
      topErrors: status.topErrors,
    },
    workers: [],
    errors: { dbErrors: 0, ackFailed: 0, dlqMessages: sumOf(buckets, 'deadLettered') },
    countedSince: times.textOrNull(status.sinceUs),
    statsAge: 0,
  };
}

export function analyticsJson(status: StatusView, range: SeriesRange, times: Times): Json.AnalyticsPage {
  const buckets = bucketsOf(status.samples, range.bucketMinutes, times);
  return {
    timeRange: { from: isoTime(range.fromUs), to: isoTime(range.toUs) },
    bucketMinutes: range.bucketMinutes,
    pointCount: buckets.length,
    dataPoints: bucketsOf(status.samples, 60, times)
      .reverse()
      .map(({ atUs, pushed }) => ({ timestamp: isoTime(atUs), messages: pushed })),
    interval: 'hour',
    from: isoTime(range.fromUs),
    to: isoTime(range.toUs),
    data: buckets.map((bucket) => bucketJson(bucket, range.bucketMinutes)),
    totals: {
      ingested: sumOf(buckets, 'pushed'),
      processed: sumOf(buckets, 'acked'),
      popMessages: sumOf(buckets, 'delivered'),
      dlqCount: sumOf(buckets, 'deadLettered'),
    },
    countedSince: times.textOrNull(status.sinceUs),
  };
}
