/** Operations that read dead letters, and how the results of several shards are merged. */

import { limits } from '@lanemq/protocol';
import { findQueue } from '../../core/mod.ts';
import type { QueueLetterFilter } from '../../engine/mod.ts';
import type { AskedShards } from '../../routing/merge/asked-shards.ts';
import { earliest, existing, groupBy, sum } from '../../routing/merge/combine.ts';
import { pageOfAll, shareOut } from '../../routing/merge/sorted-rows.ts';
import { thenRead } from '../../runtime/reads/failed-read.ts';
import { ReadPace } from '../../runtime/reads/read-pace.ts';
import { type Operation, read } from '../operation.ts';
import type { FoundDeadLetters } from './dead-letter-reader.ts';
import { findDeadLetters, readDeadLetters, searchDeadLetters, withPayloads } from './dead-letter-reader.ts';
import { readCauses } from './letter-causes.ts';
import { countMatching } from './letter-changes.ts';
import type { DeadLetterFilter, DeadLetterPage, DeadLetterView, LetterCauses } from './views.ts';

const newestFirst = ({ failedAtUs }: DeadLetterView): number => -failedAtUs;

/** Newest failure first. */
export const listLetters: Operation<DeadLetterFilter, DeadLetterPage> = {
  peer: read('letters'),
  run(session, filter, reply) {
    const { access, host, state } = session;
    const isSearch = filter.where !== undefined;
    const complete = async ({ rows, total }: FoundDeadLetters): Promise<DeadLetterPage> => {
      const letters = withPayloads(state, access, host.cipher, new ReadPace(host.scheduler), rows);
      return isSearch ? searchDeadLetters(letters, total, filter) : { rows: await readDeadLetters(letters), total };
    };
    const candidates = isSearch ? { ...filter, offset: 0, limit: limits.messagesScannedMax } : filter;
    session.walk(() => findDeadLetters(session, candidates), thenRead(session, 'dead letters', reply, complete));
  },
  async merge(shards, filter) {
    const isSearch = filter.where !== undefined;
    const { rows, pages } = await pageOfAll(shards.of(filter.queue), filter, newestFirst, (shard, page) =>
      shards.ask(shard, listLetters, { ...filter, ...page }),
    );
    const total = sum(pages, (page) => page.total);
    return { rows, total, ...(isSearch && { totalIsExact: pages.every((page) => page.totalIsExact) }) };
  },
};

/** Counts the dead letters that a purge or a redrive would take, up to `max`. */
export const countLetters: Operation<QueueLetterFilter & { readonly max?: number | null }, { matched: number }> = {
  peer: read('countLetters'),
  run: countMatching,
  async merge(shards, filter) {
    const outcomes = await shards.change(shards.of(filter.queue), countLetters, filter);
    const matched = sum(outcomes, (outcome) => outcome.matched);
    return { matched: Math.min(matched, filter.max ?? matched) };
  },
};

/** Counts the dead letters of a queue by cause, the newest first, up to `limit`. Null = the queue does not exist. */
export const letterCauses: Operation<
  { readonly queue: string; readonly limit: number; readonly keepStatusCodes?: boolean; readonly top: number },
  LetterCauses | null
> = {
  peer: read('causes'),
  run: (session, { queue, limit, keepStatusCodes }, reply) =>
    session.walk(() => readCauses(session.state, findQueue(session.context, queue), limit, keepStatusCodes), reply),
  async merge(shards, input) {
    const { queue, limit } = input;
    const asked = shards.of(queue);
    let parts = existing(await shards.askAll(asked, letterCauses, input));
    if (parts.length === 0) return null;
    if (sum(parts, ({ examined }) => examined) > limit) {
      const shares = await newestIn(shards, asked, { queue, group: null }, limit);
      const again = asked.map((shard, list) => shards.ask(shard, letterCauses, { ...input, limit: shares[list] }));
      parts = existing(await Promise.all(again));
    }
    const causes = groupBy(
      parts.flatMap((part) => part.causes),
      ({ text }) => text,
    );
    return {
      total: sum(parts, ({ total }) => total),
      examined: sum(parts, ({ examined }) => examined),
      byRetryCount: mergeCounts(parts.map(({ byRetryCount }) => byRetryCount)),
      byGroup: mergeCounts(parts.map(({ byGroup }) => byGroup)),
      byDay: mergeCounts(parts.map(({ byDay }) => byDay)),
      oldestUs: earliest(parts.map(({ oldestUs }) => oldestUs)),
      newestUs: Math.max(...parts.map(({ newestUs }) => newestUs)),
      causes: Array.from(causes, ([text, same]) => ({
        text,
        count: sum(same, ({ count }) => count),
        example: same[0].example,
      })).sort((a, b) => b.count - a.count),
    };
  },
};

/** How many of the newest `count` dead letters each of the shards has. */
export function newestIn(
  shards: AskedShards,
  asked: readonly number[],
  filter: QueueLetterFilter,
  count: number,
): Promise<number[]> {
  return shareOut(asked.length, count, async (list, offset) => {
    const [row] = (await shards.ask(asked[list], listLetters, { ...filter, limit: 1, offset })).rows;
    return row === undefined ? undefined : newestFirst(row);
  });
}

function mergeCounts<Key>(parts: readonly ReadonlyMap<Key, number>[]): Map<Key, number> {
  const counts = new Map<Key, number>();
  for (const part of parts) for (const [key, count] of part) counts.set(key, (counts.get(key) ?? 0) + count);
  return counts;
}
