/** Answers about figures over time, and about what happens at this moment. */

import type * as Json from '@lanemq/protocol';
import { isoTime, type Times } from '../../answers/mod.ts';
import type { SeriesRange } from './http-json.ts';
import type { ActivityView, LivenessRow, QueueSeriesView, SeriesInterval, SeriesView } from './views.ts';
import { pendingOf } from './views.ts';

const usPerMinute = 60_000_000;

export function seriesJson(queue: string | null, stepSeconds: 60 | 900, view: SeriesView): Json.QueueSeries {
  const points = view.intervals.map(({ minute, ...figures }) => ({ at: minuteText(minute), ...figures }));
  return { queue, stepSeconds, points, isKept: view.isKept };
}

function minuteText(minute: number): string {
  return isoTime(minute * usPerMinute);
}

export function activityJson(view: ActivityView, times: Times): Json.Activity {
  const events = view.events.map(({ atUs, ...event }) => ({ ...event, at: times.text(atUs) }));
  return { events, next: view.next, leftOut: view.leftOut };
}

// The shapes of Queen's consoles

/** The process that answers. */
export interface Replica {
  readonly hostname: string;
  readonly workerId: number;
}

function rangeJson({ fromUs, toUs, bucketMinutes }: SeriesRange) {
  return { timeRange: { from: isoTime(fromUs), to: isoTime(toUs) }, bucketMinutes };
}

interface Bucket extends SeriesInterval {
  /** ISO time at which the bucket begins. */
  readonly at: string;
}

/** Sums of the intervals by bucket, oldest first; buckets without any are left out. */
function bucketsOf(intervals: readonly SeriesInterval[], { bucketMinutes }: SeriesRange): Bucket[] {
  const buckets = new Map<number, { -readonly [Name in keyof Bucket]: Bucket[Name] }>();
  for (const interval of intervals) {
    const minute = Math.floor(interval.minute / bucketMinutes) * bucketMinutes;
    const bucket = buckets.get(minute);
    if (bucket === undefined) {
      buckets.set(minute, { ...interval, minute, at: minuteText(minute) });
      continue;
    }
    for (const name of ['pushed', 'delivered', 'completed', 'failed', 'dead'] as const) bucket[name] += interval[name];
    bucket.pending = interval.pending;
    bucket.waitingPops = interval.waitingPops;
    bucket.lagMs = Math.max(bucket.lagMs, interval.lagMs);
  }
  return [...buckets.values()];
}

function isBusy({ pushed, delivered, completed, failed, dead, waitingPops }: SeriesInterval): boolean {
  return pushed + delivered + completed + failed + dead + waitingPops > 0;
}

function perSecond(count: number, { bucketMinutes }: SeriesRange): number {
  return Math.round((count * 100) / (bucketMinutes * 60)) / 100;
}

export function queueLagJson(queues: readonly QueueSeriesView[], range: SeriesRange): Json.QueueLagRow[] {
  const { bucketMinutes } = range;
  return queues.flatMap(({ queue: queueName, intervals }) =>
    bucketsOf(intervals, range)
      .filter(({ delivered }) => delivered > 0)
      .map(({ at: bucketTime, delivered: popCount, lagMs: maxLagMs }) => ({
        queueName,
        popCount,
        avgLagMs: null,
        maxLagMs,
        bucketMinutes,
        bucketTime,
      })),
  );
}

export function queueOperationsJson(queues: readonly QueueSeriesView[], range: SeriesRange): Json.QueueOperations {
  const series = queues.flatMap(({ queue: queueName, partitions, intervals }) =>
    bucketsOf(intervals, range)
      .filter(isBusy)
      .map(
        (bucket): Json.QueueOperationsRow => ({
          bucket: bucket.at,
          queueName,
          pushRequests: null,
          pushMessages: bucket.pushed,
          popMessages: bucket.delivered,
          popEmpty: null,
          ackRequests: null,
          ackSuccess: bucket.completed,
          ackFailed: bucket.failed,
          transactions: null,
          partitionsCreated: null,
          partitionsDeleted: null,
          partitionCount: partitions,
          avgLagMs: null,
          maxLagMs: bucket.lagMs,
          pushPerSecond: perSecond(bucket.pushed, range),
          popPerSecond: perSecond(bucket.delivered, range),
          ackPerSecond: perSecond(bucket.completed, range),
          emptyPerSecond: null,
          parkedCount: bucket.waitingPops,
        }),
      ),
  );
  return { ...rangeJson(range), series, queues: queues.map(({ queue }) => queue) };
}

export function parkedPopsJson(
  queues: readonly QueueSeriesView[],
  range: SeriesRange,
  replica: Replica,
): Json.ParkedPops {
  const series = queues.flatMap(({ queue: queueName, intervals }) =>
    bucketsOf(intervals, range)
      .filter(({ waitingPops }) => waitingPops > 0)
      .map(({ at: bucket, waitingPops: parkedCount }) => ({ bucket, queueName, ...replica, parkedCount })),
  );
  return { ...rangeJson(range), series, replicas: [replica] };
}

export type WorkloadKey = 'namespace' | 'task' | 'queue';

export function workloadJson(
  queues: readonly QueueSeriesView[],
  range: SeriesRange,
  groupBy: WorkloadKey,
): Json.Workload {
  const byKey = new Map<string, QueueSeriesView[]>();
  for (const queue of queues) {
    const members = byKey.get(queue[groupBy]);
    if (members === undefined) byKey.set(queue[groupBy], [queue]);
    else members.push(queue);
  }
  const buckets = bucketsOf(
    queues.flatMap(({ intervals }) => intervals).sort((a, b) => a.minute - b.minute),
    range,
  ).map(({ at }) => at);
  return {
    ...rangeJson(range),
    buckets,
    rows: [...byKey].map(([key, members]) => workloadRow(key, members, range, buckets)),
    tenant: null,
  };
}

function total<Row>(rows: readonly Row[], count: (row: Row) => number): number {
  return rows.reduce((sum, row) => sum + count(row), 0);
}

function workloadRow(
  key: string,
  members: readonly QueueSeriesView[],
  range: SeriesRange,
  buckets: readonly string[],
): Json.WorkloadRow {
  const found = members.flatMap(({ intervals }) => bucketsOf(intervals, range));
  const over = (count: (bucket: Bucket) => number): number[] => {
    const sums = new Map(buckets.map((at) => [at, 0]));
    for (const bucket of found) sums.set(bucket.at, (sums.get(bucket.at) ?? 0) + count(bucket));
    return [...sums.values()];
  };
  const parked = over(({ waitingPops }) => waitingPops);
  const longest = new Map(buckets.map((at) => [at, 0]));
  for (const { at, lagMs } of found) longest.set(at, Math.max(longest.get(at) ?? 0, lagMs));
  const maxLagMs = [...longest.values()];
  const withoutGroup = members.filter(({ unread }) => unread.length === 0);
  return {
    key,
    queues: members.length,
    window: {
      pushMessages: total(found, ({ pushed }) => pushed),
      pushRequests: null,
      popMessages: total(found, ({ delivered }) => delivered),
      popEmpty: null,
      ackRequests: null,
      ackSuccess: total(found, ({ completed }) => completed),
      ackFailed: total(found, ({ failed }) => failed),
      transactions: null,
      conflated: null,
      partitionsCreated: null,
      partitionsDeleted: null,
      parkedAvg: parked.length === 0 ? 0 : total(parked, (count) => count) / parked.length,
      avgLagMs: null,
      maxLagMs: Math.max(0, ...maxLagMs),
    },
    series: {
      push: over(({ pushed }) => pushed),
      pop: over(({ delivered }) => delivered),
      popEmpty: buckets.map(() => null),
      ackFailed: over(({ failed }) => failed),
      parked,
      avgLagMs: buckets.map(() => null),
      maxLagMs,
    },
    now: {
      pending: total(members, pendingOf),
      processing: total(members, ({ processing }) => processing),
      deadLetter: total(members, ({ deadLetters }) => deadLetters),
      retainedBytes: total(members, ({ retainedBytes }) => retainedBytes),
      partitions: total(members, ({ partitions }) => partitions),
      groups: total(members, ({ unread }) => unread.length),
      queuesWithoutGroup: withoutGroup.length,
      pendingWithoutGroup: total(withoutGroup, pendingOf),
      queuesTouched: members.filter(({ intervals }) => intervals.some(isBusy)).length,
      queuesActive: members.filter(({ intervals }) => intervals.some(({ pushed, delivered }) => pushed + delivered > 0))
        .length,
    },
  };
}

export function workerMetricsJson(
  queues: readonly QueueSeriesView[],
  range: SeriesRange,
  replica: Replica,
  times: Times,
): Json.WorkerMetrics {
  const buckets = new Map<string, Bucket[]>();
  for (const bucket of queues.flatMap(({ intervals }) => bucketsOf(intervals, range))) {
    const same = buckets.get(bucket.at);
    if (same === undefined) buckets.set(bucket.at, [bucket]);
    else same.push(bucket);
  }
  const timeSeries = [...buckets]
    .sort(([a], [b]) => (a < b ? 1 : -1))
    .map(([timestamp, same]) => {
      const pushMessages = total(same, ({ pushed }) => pushed);
      const popMessages = total(same, ({ delivered }) => delivered);
      const ackSuccess = total(same, ({ completed }) => completed);
      const ackFailed = total(same, ({ failed }) => failed);
      return {
        timestamp,
        pushMessages,
        popMessages,
        ackMessages: ackSuccess + ackFailed,
        pushRequests: null,
        popRequests: null,
        ackRequests: null,
        jobsDone: null,
        pushPerSecond: perSecond(pushMessages, range),
        popPerSecond: perSecond(popMessages, range),
        ackPerSecond: perSecond(ackSuccess + ackFailed, range),
        avgEventLoopLagMs: null,
        maxEventLoopLagMs: null,
        avgLagMs: null,
        maxLagMs: Math.max(...same.map(({ lagMs }) => lagMs)),
        lagCount: popMessages,
        dbErrors: 0 as const,
        ackSuccess,
        ackFailed,
        dlqCount: total(same, ({ dead }) => dead),
      };
    });
  const busiest = queues
    .map(({ queue: queueName, intervals }) => ({
      queueName,
      popCount: total(intervals, ({ delivered }) => delivered),
      avgLagMs: null,
      maxLagMs: Math.max(0, ...intervals.map(({ lagMs }) => lagMs)),
    }))
    .sort((a, b) => b.popCount - a.popCount);
  return {
    ...rangeJson(range),
    pointCount: timeSeries.length,
    timeSeries,
    workers: [
      {
        ...replica,
        avgEventLoopLagMs: null,
        maxEventLoopLagMs: null,
        messagesProcessed: total(timeSeries, ({ popMessages }) => popMessages),
        lastSeen: isoTime(times.now()),
      },
    ],
    queues: busiest,
    summary: {
      totalPushMessages: total(timeSeries, ({ pushMessages }) => pushMessages),
      totalPopMessages: total(timeSeries, ({ popMessages }) => popMessages),
      totalAckMessages: total(timeSeries, ({ ackMessages }) => ackMessages),
      totalPushRequests: null,
      totalPopRequests: null,
      totalAckRequests: null,
      totalDbErrors: 0,
      totalAckFailed: total(timeSeries, ({ ackFailed }) => ackFailed),
      totalDlq: total(timeSeries, ({ dlqCount }) => dlqCount),
      pendingMessages: total(queues, pendingOf),
    },
  };
}

/** @param expired messages that the rules of their queues have removed since the start of the process */
export function retentionJson(range: SeriesRange, expired: number, isGrouped: boolean): Json.RetentionFigures {
  return {
    ...rangeJson(range),
    series: [],
    totals: {
      retentionMsgs: expired,
      completedRetentionMsgs: null,
      evictionMsgs: null,
      totalMsgs: expired,
      eventCount: null,
    },
    ...(isGrouped ? { rows: [] } : {}),
  };
}

/** Figures of the process at this moment. Times of the processor in microseconds since the start. */
export interface ProcessFigures {
  readonly userUs: number;
  readonly systemUs: number;
  readonly rssBytes: number;
  readonly port: number;
}

export function systemMetricsJson(
  range: SeriesRange,
  replica: Replica,
  { userUs, systemUs, rssBytes, port }: ProcessFigures,
  times: Times,
): Json.SystemMetrics {
  const gauge = (value: number) => ({ avg: value, min: value, max: value, last: value });
  const metrics = {
    cpu: { user_us: gauge(userUs), system_us: gauge(systemUs) },
    memory: { rss_bytes: gauge(rssBytes), virtual_bytes: null },
    raft: null,
    database: null,
    threadpool: null,
    registries: null,
    shared_state: null,
  };
  const timeSeries = [{ timestamp: isoTime(times.now()), sampleCount: 1, metrics }];
  return { ...rangeJson(range), replicaCount: 1, pointCount: 1, replicas: [{ ...replica, port, timeSeries }] };
}

export function livenessJson(rows: readonly LivenessRow[], times: Times): Json.PartitionLiveness {
  return {
    capturedAt: isoTime(times.now()),
    rows: rows.map(({ oldestWriteUs, newestWriteUs, unread, ...row }) => ({
      ...row,
      pending: Math.max(0, ...unread.map((each) => each.unread)),
      oldestWriteAt: times.textOrNull(oldestWriteUs),
      newestWriteAt: times.textOrNull(newestWriteUs),
    })),
  };
}
