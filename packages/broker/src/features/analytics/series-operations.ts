/** Time series, partition liveness, and a live sample of activity. */

import { limits, type SeriesFigure } from '@lanemq/protocol';
import { earliest, existing, groupBy, sum } from '../../routing/merge/combine.ts';
import type { SeriesInterval } from '../../runtime/upkeep/series-table.ts';
import { type Operation, perSession, read } from '../operation.ts';
import { mergeUnread } from '../queues/merge.ts';
import { Activity } from './activity.ts';
import { readLiveness, readQueueSeries, readSeries } from './figure-reads.ts';
import type {
  ActivityRequest,
  ActivityView,
  LivenessRequest,
  LivenessRow,
  QueueSeriesView,
  SeriesRequest,
  SeriesView,
} from './views.ts';

/** `queue` null = all queues of the caller. The output null = the queue does not exist. */
export const series: Operation<{ readonly queue: string | null; readonly stepSeconds: 60 | 900 }, SeriesView | null> = {
  peer: read('series'),
  run: (session, { queue, stepSeconds }, reply) => session.decide(() => readSeries(session, queue, stepSeconds), reply),
  async merge(shards, { queue, stepSeconds }) {
    const parts = existing(await shards.askAll(shards.of(queue), series, { queue, stepSeconds }));
    if (parts.length === 0) return null;
    return {
      intervals: mergeIntervals(parts.map(({ intervals }) => intervals)),
      isKept: parts.every(({ isKept }) => isKept),
    };
  },
};

/** Queues with a series, by name. */
export const queueSeries: Operation<SeriesRequest, { readonly queues: readonly QueueSeriesView[] }> = {
  peer: read('queueSeries'),
  run: (session, range, reply) => session.walk(() => readQueueSeries(session, range), reply),
  async merge(shards, range) {
    const parts = await shards.askAll(shards.of(range.queue), queueSeries, range);
    const queues = groupBy(
      parts.flatMap((part) => part.queues),
      ({ queue }) => queue,
    );
    const merged = Array.from(
      queues.values(),
      (same): QueueSeriesView => ({
        ...same[0],
        partitions: sum(same, ({ partitions }) => partitions),
        messages: sum(same, ({ messages }) => messages),
        unread: mergeUnread(same),
        processing: sum(same, ({ processing }) => processing),
        deadLetters: sum(same, ({ deadLetters }) => deadLetters),
        retainedBytes: sum(same, ({ retainedBytes }) => retainedBytes),
        intervals: mergeIntervals(same.map(({ intervals }) => intervals)),
      }),
    );
    return { queues: merged.sort((a, b) => (a.queue < b.queue ? -1 : 1)) };
  },
};

/** The queues with the most partitions. */
export const liveness: Operation<LivenessRequest, { readonly rows: readonly LivenessRow[] }> = {
  peer: read('liveness'),
  run: (session, request, reply) => session.walk(() => readLiveness(session, request), reply),
  /** A queue that is large in one shard is large in all: its partitions are spread evenly. */
  async merge(shards, { limit }) {
    const [others, ...parts] = await Promise.all([
      shards.ask(shards.home, liveness, { limit, spread: false }),
      ...shards.of(null).map((shard) => shards.ask(shard, liveness, { limit: limits.livenessPageMax, spread: true })),
    ]);
    const spread = groupBy(
      parts.flatMap(({ rows }) => rows),
      ({ queue }) => queue,
    );
    const rows = [...others.rows, ...Array.from(spread.values(), mergeLivenessRows)];
    return { rows: rows.sort((a, b) => b.partitions - a.partitions).slice(0, limit) };
  },
};

const activityOf = perSession(({ state, schedule }) => new Activity(state, schedule));

export const activity: Operation<ActivityRequest, ActivityView> = {
  peer: read('activity'),
  run: (session, request, reply) => session.decide(() => activityOf(session).watch(session.context, request), reply),
  /**
   * What happens in all shards at this moment. Events are numbered by their time, because each shard has numbers of its own. Those that are newer
   * than what the slowest shard has told so far are left for the next call: so none is missed, and none is told twice.
   */
  async merge(shards, { queue, after }) {
    const parts = await shards.askAll(shards.of(queue), activity, { queue, after: 0 });
    const next = Math.min(...parts.map(({ nowUs }) => nowUs));
    const events = parts
      .flatMap((part) => part.events)
      .filter(({ atUs }) => atUs > after && atUs <= next)
      .sort((a, b) => a.atUs - b.atUs);
    let sequence = 0;
    const numbered = events.map((event) => {
      sequence = Math.max(sequence + 1, event.atUs);
      return { ...event, sequence };
    });
    return { events: numbered, next, nowUs: next, leftOut: sum(parts, ({ leftOut }) => leftOut) };
  },
};

const summed = ['pushed', 'delivered', 'completed', 'failed', 'dead', 'pending'] as const satisfies SeriesFigure[];

function mergeIntervals(parts: readonly (readonly SeriesInterval[])[]): SeriesInterval[] {
  const minutes = groupBy(parts.flat(), ({ minute }) => minute);
  const merged = Array.from(minutes.values(), (same): SeriesInterval => {
    const sums = Object.fromEntries(summed.map((name) => [name, sum(same, (interval) => interval[name])]));
    return {
      ...same[0],
      ...sums,
      // A pop of a spread queue waits in all shards.
      waitingPops: Math.max(...same.map(({ waitingPops }) => waitingPops)),
      lagMs: Math.max(...same.map(({ lagMs }) => lagMs)),
    };
  });
  return merged.sort((a, b) => a.minute - b.minute);
}

function mergeLivenessRows(parts: readonly LivenessRow[]): LivenessRow {
  return {
    ...parts[0],
    partitions: sum(parts, ({ partitions }) => partitions),
    live1h: sum(parts, ({ live1h }) => live1h),
    live24h: sum(parts, ({ live24h }) => live24h),
    live7d: sum(parts, ({ live7d }) => live7d),
    created24h: sum(parts, ({ created24h }) => created24h),
    oldestWriteUs: earliest(parts.map(({ oldestWriteUs }) => oldestWriteUs)),
    newestWriteUs: Math.max(...parts.map(({ newestWriteUs }) => newestWriteUs)),
    unread: mergeUnread(parts),
  };
}
