/** Streams over several shards. The home shard has the registration, and the other shards of a spread source have copies. */

import type { ListedStream } from '../../core/mod.ts';
import { operations } from '../operations.ts';
import type { AskedShards } from './asked-shards.ts';

export async function mergeStreams(
  shards: AskedShards,
  page: { readonly after: string; readonly limit: number },
): Promise<ListedStream[]> {
  const lists = await shards.askAll(shards.of(null), operations.streams, page);
  const late = new Map<number, number>();
  for (const { number, lateEvents } of lists.flat()) late.set(number, (late.get(number) ?? 0) + lateEvents);
  return lists[0].map((query) => ({ ...query, lateEvents: late.get(query.number) ?? 0 }));
}

/**
 * Makes the copies of a query match the home shard. It needs no lock: shards ignore outdated copies, and the query is read
 * again afterwards, in case it was reset or deleted meanwhile.
 *
 * @param wanted the query's name or number
 * @param all every shard, because the source of a deleted query is no longer known
 */
export async function copyStream(shards: AskedShards, wanted: string | number, all: readonly number[]): Promise<void> {
  let copy = await shards.ask(shards.home, operations.findStream, wanted);
  for (;;) {
    const { name, query } = copy;
    const others = (query === null ? all : shards.of(query.source)).filter((shard) => shard !== shards.home);
    await shards.askAll(others, operations.adoptStream, copy);
    copy = await shards.ask(shards.home, operations.findStream, name);
    if (JSON.stringify(copy.query) === JSON.stringify(query)) return;
  }
}
