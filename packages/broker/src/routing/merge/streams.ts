/** Streams over several shards. The home shard has the registration, and the other shards of a spread source have copies. */

import { kernelCalls } from '../operations.ts';
import type { AskedShards } from './asked-shards.ts';

/** SDKs read the state of every shard from 0 on, even if the source has no partitions in that one. */
function shardsWithCopies(shards: AskedShards, source: string): number[] {
  return shards.isSpread(source) ? [...new Set([0, ...shards.of(source)])] : [];
}

/**
 * Makes the copies of a query match the home shard. It needs no lock: shards ignore outdated copies, and the query is read
 * again afterwards, in case it was reset or deleted meanwhile.
 *
 * @param wanted the query's name or number
 * @param all every shard, because the source of a deleted query is no longer known
 */
export async function copyStream(shards: AskedShards, wanted: string | number, all: readonly number[]): Promise<void> {
  let copy = await shards.ask(shards.home, kernelCalls.findStream, wanted);
  for (;;) {
    const { name, query } = copy;
    const others = (query === null ? all : shardsWithCopies(shards, query.source)).filter(
      (shard) => shard !== shards.home,
    );
    await shards.askAll(others, kernelCalls.adoptStream, copy);
    copy = await shards.ask(shards.home, kernelCalls.findStream, name);
    if (JSON.stringify(copy.query) === JSON.stringify(query)) return;
  }
}
