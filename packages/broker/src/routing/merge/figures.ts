/** Figures over time of several shards, put together. */

import { limits, type SeriesFigure } from '@lanemq/protocol';
import type {
  ActivityRequest,
  ActivityView,
  LivenessRequest,
  LivenessRow,
  QueueSeriesView,
  SeriesInterval,
  SeriesView,
} from '../../engine/mod.ts';
import { type BacklogRequest, type BacklogView, byBacklog } from '../../engine/mod.ts';
import { operations } from '../operations.ts';
import type { SeriesRequest } from '../queue-operations.ts';
import type { AskedShards } from './asked-shards.ts';
import { earliest, existing, groupBy, sum } from './combine.ts';
import { joinUnread } from './queues.ts';

const summed = ['pushed', 'delivered', 'completed', 'failed', 'dead', 'pending'] as const satisfies SeriesFigure[];

function joinIntervals(parts: readonly (readonly SeriesInterval[])[]): SeriesInterval[] {
  const minutes = groupBy(parts.flat(), ({ minute }) => minute);
  const joined = Array.from(minutes.values(), (same): SeriesInterval => {
    const sums = Object.fromEntries(summed.map((name) => [name, sum(same, (interval) => interval[name])]));
    return {
      ...same[0],
      ...sums,
      // A pop of a spread queue waits in all shards.
      waitingPops: Math.max(...same.map(({ waitingPops }) => waitingPops)),
      lagMs: Math.max(...same.map(({ lagMs }) => lagMs)),
    };
  });
  return joined.sort((a, b) => a.minute - b.minute);
}

export async function joinSeries(
  shards: AskedShards,
  queue: string | null,
  stepSeconds: 60 | 900,
): Promise<SeriesView | null> {
  const parts = existing(await shards.askAll(shards.of(queue), operations.series, { queue, stepSeconds }));
  if (parts.length === 0) return null;
  return {
    intervals: joinIntervals(parts.map(({ intervals }) => intervals)),
    isKept: parts.every(({ isKept }) => isKept),
  };
}

export async function joinQueueSeries(
  shards: AskedShards,
  range: SeriesRequest,
): Promise<{ readonly queues: readonly QueueSeriesView[] }> {
  const parts = await shards.askAll(shards.of(range.queue), operations.queueSeries, range);
  const queues = groupBy(
    parts.flatMap((part) => part.queues),
    ({ queue }) => queue,
  );
  const joined = Array.from(
    queues.values(),
    (same): QueueSeriesView => ({
      ...same[0],
      partitions: sum(same, ({ partitions }) => partitions),
      messages: sum(same, ({ messages }) => messages),
      unread: joinUnread(same),
      processing: sum(same, ({ processing }) => processing),
      deadLetters: sum(same, ({ deadLetters }) => deadLetters),
      retainedBytes: sum(same, ({ retainedBytes }) => retainedBytes),
      intervals: joinIntervals(same.map(({ intervals }) => intervals)),
    }),
  );
  return { queues: joined.sort((a, b) => (a.queue < b.queue ? -1 : 1)) };
}

function joinLivenessRows(parts: readonly LivenessRow[]): LivenessRow {
  return {
    ...parts[0],
    partitions: sum(parts, ({ partitions }) => partitions),
    live1h: sum(parts, ({ live1h }) => live1h),
    live24h: sum(parts, ({ live24h }) => live24h),
    live7d: sum(parts, ({ live7d }) => live7d),
    created24h: sum(parts, ({ created24h }) => created24h),
    oldestWriteUs: earliest(parts.map(({ oldestWriteUs }) => oldestWriteUs)),
    newestWriteUs: Math.max(...parts.map(({ newestWriteUs }) => newestWriteUs)),
    unread: joinUnread(parts),
  };
}

/** A queue that is large in one shard is large in all: its partitions are spread evenly. */
export async function joinLiveness(
  shards: AskedShards,
  { limit }: LivenessRequest,
): Promise<{ readonly rows: readonly LivenessRow[] }> {
  const [others, ...parts] = await Promise.all([
    shards.ask(shards.home, operations.liveness, { limit, spread: false }),
    ...shards
      .of(null)
      .map((shard) => shards.ask(shard, operations.liveness, { limit: limits.livenessPageMax, spread: true })),
  ]);
  const spread = groupBy(
    parts.flatMap(({ rows }) => rows),
    ({ queue }) => queue,
  );
  const rows = [...others.rows, ...Array.from(spread.values(), joinLivenessRows)];
  return { rows: rows.sort((a, b) => b.partitions - a.partitions).slice(0, limit) };
}

/**
 * What happens in all shards at this moment. Events are numbered by their time, because each shard has numbers of its own. Those that are newer
 * than what the slowest shard has told so far are left for the next call: so none is missed, and none is told twice.
 */
export async function joinActivity(shards: AskedShards, { queue, after }: ActivityRequest): Promise<ActivityView> {
  const parts = await shards.askAll(shards.of(queue), operations.activity, { queue, after: 0 });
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
}

export async function mergeBacklogs(shards: AskedShards, request: BacklogRequest): Promise<BacklogView> {
  const parts = await shards.askAll(shards.of(request.queue), operations.backlogs, request);
  const partitions = parts.flatMap((part) => part.partitions).sort(byBacklog);
  return { partitions: partitions.slice(0, request.limit), walked: sum(parts, ({ walked }) => walked) };
}
