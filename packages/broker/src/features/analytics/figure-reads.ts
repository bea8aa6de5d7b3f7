/** Reads of time series, and of how recently partitions were written to. */

import { defaultTenant, findQueue, isVisible, type Queue, visibleQueues } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { type Walk, walkStepRows } from '../../runtime/loop/walk.ts';
import { readersOf } from '../../runtime/reads/group-standing.ts';
import { sightOf } from '../../runtime/reads/sight.ts';
import type { SeriesInterval } from '../../runtime/upkeep/series-table.ts';
import { brokerRow } from '../../runtime/upkeep/series-table.ts';
import { leasedRecords, unreadIn } from '../queues/queue-reads.ts';
import type { LivenessRequest, LivenessRow, QueueSeriesView, SeriesRequest, SeriesView } from './views.ts';

const usPerMinute = 60_000_000;
/** Cost of reading a series, in rows of a walk. */
const seriesRows = 100;
/** Minutes for which there are figures of single minutes. */
const minutesKept = 360;

function minuteOf({ context, state }: Session): number {
  return Math.floor(state.timeline.timeOf(context.nowUs) / usPerMinute);
}

export function readSeries(session: Session, queueName: string | null, stepSeconds: 60 | 900): SeriesView | null {
  const { context, series, state } = session;
  const queue = queueName === null ? null : findQueue(context, queueName);
  if (queue === undefined) return null;
  const table = series?.table ?? null;
  if (table === null) return { intervals: [], isKept: false };
  const minute = minuteOf(session);
  const read = (row: number): SeriesInterval[] => table.read(row, stepSeconds, 0, minute);
  if (queue !== null) {
    const row = table.rowOf(queue.number);
    return { intervals: row < 0 ? [] : read(row), isKept: row >= 0 };
  }
  // The sums of the whole broker are the business of those who run it.
  if (context.tenant === defaultTenant && context.scope === undefined)
    return { intervals: read(brokerRow), isKept: true };
  const own = table.queueNumbers().filter((number) => isVisible(context, state.queueByNumber.get(number)));
  return { intervals: sumOf(own.map((number) => read(table.rowOf(number)))), isKept: true };
}

export function* readQueueSeries(
  session: Session,
  range: SeriesRequest,
): Walk<{ readonly queues: readonly QueueSeriesView[] }> {
  const { context, series, state } = session;
  const table = series?.table ?? null;
  const minute = minuteOf(session);
  const stepSeconds = range.fromMinute >= minute - minutesKept ? 60 : 900;
  const leased = yield* leasedRecords(sightOf(session));
  const found: QueueSeriesView[] = [];
  for (const number of table?.queueNumbers() ?? []) {
    const queue = state.queueByNumber.get(number);
    if (queue === undefined || !isVisible(context, queue) || (range.queue !== null && queue.name !== range.queue))
      continue;
    let processing = 0;
    for (const { number: reader } of readersOf(queue)) processing += leased.get(reader) ?? 0;
    found.push({
      queue: queue.name,
      namespace: queue.namespace,
      task: queue.task,
      partitions: queue.slotCount,
      messages: queue.retainedRecords,
      unread: unreadIn(session.schedule, queue),
      processing,
      deadLetters: queue.deadLetterCount,
      retainedBytes: queue.retainedBytes,
      intervals: table?.read(table.rowOf(number), stepSeconds, range.fromMinute, range.toMinute) ?? [],
    });
    yield seriesRows;
  }
  return { queues: found.sort((a, b) => (a.queue < b.queue ? -1 : 1)) };
}

export function* readLiveness(
  session: Session,
  { limit, spread }: LivenessRequest,
): Walk<{ readonly rows: readonly LivenessRow[] }> {
  const { context } = session;
  const largest = [...visibleQueues(context)]
    .filter((queue) => spread === undefined || queue.spread > 0 === spread)
    .sort((a, b) => b.slotCount - a.slotCount)
    .slice(0, limit);
  const rows: LivenessRow[] = [];
  for (const queue of largest) rows.push(yield* livenessOf(session, queue, context.nowUs));
  return { rows };
}

/** Partitions that cost as much as one step of a walk: only their times are compared. */
const comparedSlots = 5 * walkStepRows;

function* livenessOf(
  { schedule, state }: Session,
  queue: Queue,
  nowUs: number,
): Generator<number, LivenessRow, undefined> {
  const { createdAtUs, lastStampUs, pid } = state.partitions;
  const hourUs = 60 * usPerMinute;
  const row = { live1h: 0, live24h: 0, live7d: 0, created24h: 0, oldestWriteUs: 0, newestWriteUs: 0 };
  let lastPid = 0;
  for (let isLeft = true; isLeft;) {
    const from = state.slotIndexAfter(queue, lastPid);
    const end = Math.min(queue.slotCount, from + comparedSlots);
    for (let index = from; index < end; index++) {
      const slot = queue.slots[index];
      lastPid = pid[slot];
      const writtenUs = lastStampUs[slot];
      const idleUs = nowUs - writtenUs;
      if (idleUs < hourUs) row.live1h++;
      if (idleUs < 24 * hourUs) row.live24h++;
      if (idleUs < 7 * 24 * hourUs) row.live7d++;
      if (nowUs - createdAtUs[slot] < 24 * hourUs) row.created24h++;
      if (writtenUs > 0 && (row.oldestWriteUs === 0 || writtenUs < row.oldestWriteUs)) row.oldestWriteUs = writtenUs;
      if (writtenUs > row.newestWriteUs) row.newestWriteUs = writtenUs;
    }
    isLeft = end < queue.slotCount;
    yield walkStepRows;
  }
  const { name, namespace, task, slotCount } = queue;
  return { queue: name, namespace, task, partitions: slotCount, ...row, unread: unreadIn(schedule, queue) };
}

/** Adds up series of queues, interval by interval. */
function sumOf(series: readonly (readonly SeriesInterval[])[]): SeriesInterval[] {
  const sums = new Map<number, { -readonly [Name in keyof SeriesInterval]: number }>();
  for (const interval of series.flat()) {
    const sum = sums.get(interval.minute);
    if (sum === undefined) sums.set(interval.minute, { ...interval });
    else {
      for (const name of ['pushed', 'delivered', 'completed', 'failed', 'dead', 'pending', 'waitingPops'] as const) {
        sum[name] += interval[name];
      }
      sum.lagMs = Math.max(sum.lagMs, interval.lagMs);
    }
  }
  return [...sums.values()].sort((a, b) => a.minute - b.minute);
}
