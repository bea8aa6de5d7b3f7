/** Lists of timers over several shards. */

import { limits } from '@lanemq/protocol';
import { kvPlace, scopedTimerKey } from '../../core/mod.ts';
import type { TimerAgendaView, TimerPageRequest, TimerPageView, TimerPlace } from '../../engine/mod.ts';
import { operations } from '../operations.ts';
import type { AskedShards } from './asked-shards.ts';

export async function mergeTimers(shards: AskedShards, request: TimerPageRequest): Promise<TimerPageView> {
  const pages = await shards.askAll(shards.of(request.queue), operations.timers, request);
  if (pages.length === 1) return pages[0];
  const all = pages
    .flatMap(({ rows }) => rows)
    .map((row) => {
      const key = scopedTimerKey(row.timerKey, row.partition);
      // Compares as UTF-8 does.
      return { row, key, order: kvPlace(0, '', key) };
    });
  const page = all.sort((a, b) => (a.order < b.order ? -1 : 1)).slice(0, request.limit);
  const hasMore = all.length > page.length || pages.some(({ nextAfter }) => nextAfter !== null);
  return { rows: page.map(({ row }) => row), nextAfter: hasMore ? page[page.length - 1].key : null };
}

export async function countTimers(shards: AskedShards, queue: string, prefix: string): Promise<{ count: number }> {
  const parts = await shards.askAll(shards.of(queue), operations.timerCount, { queue, prefix });
  return { count: parts.reduce((sum, { count }) => sum + count, 0) };
}

/** In the merged order, each shard has its own range of indexes, which breaks ties between shards. */
export async function mergeAgenda(
  shards: AskedShards,
  limit: number,
  after: TimerPlace | null,
): Promise<TimerAgendaView> {
  const range = limits.timerOperationsMax;
  const pages = await Promise.all(
    shards.of(null).map(async (shard) => {
      const own = after && { ...after, index: Math.max(-1, Math.min(range, after.index - shard * range)) };
      const { rows, next } = await shards.ask(shard, operations.timerAgenda, { limit, after: own });
      return {
        next,
        rows: rows.map((row) => ({ ...row, place: { ...row.place, index: row.place.index + shard * range } })),
      };
    }),
  );
  const all = pages.flatMap(({ rows }) => rows);
  all.sort(({ place: a }, { place: b }) => a.dueUs - b.dueUs || a.scheduledUs - b.scheduledUs || a.index - b.index);
  const hasMore = all.length > limit || pages.some(({ next }) => next !== null);
  return { rows: all.slice(0, limit), next: hasMore ? all[limit - 1].place : null };
}
