/** What the shards say of dead letters and of messages that wait for their time, and do with them, put together. */

import type { RedriveState } from '@lanemq/protocol';
import {
  type DeadLetterPage,
  type LetterCauses,
  noRedrive,
  type QueueLetterFilter,
  type RedriveRequest,
  type RedriveView,
} from '../../engine/mod.ts';
import { operations } from '../operations.ts';
import type { LetterPageFilter } from '../queue-operations.ts';
import { type AskedShards, Refused } from './asked-shards.ts';
import { earliest, existing, groupBy, sum } from './combine.ts';
import { pageOfAll, shareOut } from './sorted-rows.ts';

type Letter = DeadLetterPage['rows'][number];

const newestFirst = ({ failedAtUs }: Letter): number => -failedAtUs;

export async function joinLetters(shards: AskedShards, filter: LetterPageFilter): Promise<DeadLetterPage> {
  const { rows, pages } = await pageOfAll(shards.of(filter.queue), filter, newestFirst, (shard, page) =>
    shards.ask(shard, operations.letters, { ...filter, ...page }),
  );
  return { rows, total: sum(pages, ({ total }) => total) };
}

/** How many of the newest `count` dead letters each of the shards has. */
function newestIn(
  shards: AskedShards,
  asked: readonly number[],
  filter: QueueLetterFilter,
  count: number,
): Promise<number[]> {
  return shareOut(asked.length, count, async (list, offset) => {
    const [row] = (await shards.ask(asked[list], operations.letters, { ...filter, limit: 1, offset })).rows;
    return row === undefined ? undefined : newestFirst(row);
  });
}

export async function purgeEverywhere(shards: AskedShards, filter: QueueLetterFilter): Promise<{ deleted: number }> {
  const outcomes = await shards.change(shards.of(filter.queue), operations.purge, filter);
  return { deleted: sum(outcomes, ({ deleted }) => deleted) };
}

export async function countEverywhere(
  shards: AskedShards,
  filter: QueueLetterFilter & { readonly max?: number | null },
): Promise<{ matched: number }> {
  const outcomes = await shards.change(shards.of(filter.queue), operations.countLetters, filter);
  const matched = sum(outcomes, (outcome) => outcome.matched);
  return { matched: Math.min(matched, filter.max ?? matched) };
}

export async function joinCauses(shards: AskedShards, queue: string, limit: number): Promise<LetterCauses | null> {
  const asked = shards.of(queue);
  let parts = existing(await shards.askAll(asked, operations.causes, { queue, limit }));
  if (parts.length === 0) return null;
  if (sum(parts, ({ examined }) => examined) > limit) {
    const shares = await newestIn(shards, asked, { queue, group: null }, limit);
    const again = asked.map((shard, list) => shards.ask(shard, operations.causes, { queue, limit: shares[list] }));
    parts = existing(await Promise.all(again));
  }
  const causes = groupBy(
    parts.flatMap((part) => part.causes),
    ({ text }) => text,
  );
  return {
    total: sum(parts, ({ total }) => total),
    examined: sum(parts, ({ examined }) => examined),
    byRetryCount: joinCounts(parts.map(({ byRetryCount }) => byRetryCount)),
    byGroup: joinCounts(parts.map(({ byGroup }) => byGroup)),
    byDay: joinCounts(parts.map(({ byDay }) => byDay)),
    oldestUs: earliest(parts.map(({ oldestUs }) => oldestUs)),
    newestUs: Math.max(...parts.map(({ newestUs }) => newestUs)),
    causes: Array.from(causes, ([text, same]) => ({
      text,
      count: sum(same, ({ count }) => count),
      example: same[0].example,
    })).sort((a, b) => b.count - a.count),
  };
}

function joinCounts<Key>(parts: readonly ReadonlyMap<Key, number>[]): Map<Key, number> {
  const counts = new Map<Key, number>();
  for (const part of parts) for (const [key, count] of part) counts.set(key, (counts.get(key) ?? 0) + count);
  return counts;
}

/**
 * Starts a redrive in each shard, all with the id of the first. They share the most messages to move as the oldest dead letters lie, and the
 * speed evenly.
 */
export async function startRedriveEverywhere(shards: AskedShards, request: RedriveRequest): Promise<RedriveView> {
  const asked = shards.matching(request);
  const shares = await sharesOf(shards, asked, request);
  const wanted = asked.filter((_, list) => shares[list] !== 0);
  const [first = asked[0], ...others] = wanted;
  const perSecond = request.perSecond === null ? null : request.perSecond / Math.max(1, wanted.length);
  const partOf = (shard: number, id: string | null) => ({
    request,
    part: { id, max: shares[asked.indexOf(shard)], perSecond },
  });
  const [view] = await shards.change([first], operations.startRedrive, partOf(first, null));
  try {
    const views = await Promise.all(
      others.map((shard) => shards.ask(shard, operations.startRedrive, partOf(shard, view.id))),
    );
    return joinRedrives([view, ...views]);
  } catch (error) {
    await shards.askAll(wanted, operations.cancelRedrive, view.id);
    throw error;
  }
}

/** Most messages that each shard is to move: the oldest ones of all. Null = no limit. */
async function sharesOf(
  shards: AskedShards,
  asked: readonly number[],
  request: RedriveRequest,
): Promise<(number | null)[]> {
  const { max, perSecond: _perSecond, target: _target, ...filter } = request;
  if (max === null || asked.length === 1) return asked.map(() => max);
  const pages = await shards.askAll(asked, operations.letters, { ...filter, limit: 1, offset: 0 });
  const total = sum(pages, (page) => page.total);
  const kept = await newestIn(shards, asked, filter, Math.max(0, total - max));
  return pages.map((page, list) => page.total - kept[list]);
}

const statesByWeight: readonly RedriveState[] = ['running', 'failed', 'cancelled', 'done'];

function joinRedrives(parts: readonly RedriveView[]): RedriveView {
  const state = statesByWeight.find((each) => parts.some((part) => part.state === each)) ?? parts[0].state;
  return {
    ...parts[0],
    state,
    moved: sum(parts, ({ moved }) => moved),
    duplicates: sum(parts, ({ duplicates }) => duplicates),
    failed: sum(parts, ({ failed }) => failed),
    startedAtUs: Math.min(...parts.map(({ startedAtUs }) => startedAtUs)),
    endedAtUs: state === 'running' ? 0 : Math.max(...parts.map(({ endedAtUs }) => endedAtUs)),
    lastError: parts.find(({ lastError }) => lastError !== '')?.lastError ?? '',
  };
}

export async function listRedrives(shards: AskedShards): Promise<RedriveView[]> {
  const views = (await shards.askAll(shards.of(null), operations.redrives, null)).flat();
  const joined = Array.from(groupBy(views, ({ id }) => id).values(), joinRedrives);
  return joined.sort((a, b) => b.startedAtUs - a.startedAtUs);
}

export async function cancelEverywhere(shards: AskedShards, id: string): Promise<RedriveView> {
  const views = existing(await shards.change(shards.of(null), operations.cancelRedrive, id));
  if (views.length === 0) throw new Refused(noRedrive);
  return joinRedrives(views);
}
