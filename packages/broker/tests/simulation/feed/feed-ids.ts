import { defaultCaller } from '../../../src/engine/mod.ts';
import { readFeed } from '../../../src/features/feed/operations.ts';
import type { FeedPage } from '../../../src/features/feed/views.ts';
import type { PackMachine } from '../../runtime/upkeep/pack-machine.ts';

/** The `transactionId`s in the feed of a queue. The caller lets time pass. */
export async function idsIn(
  machine: PackMachine,
  queue: string,
  maxRecords: number,
  afterPage?: () => Promise<void>,
): Promise<string[]> {
  const all = { sinceTimeUs: 0, namespace: null, partitions: [], where: [], shard: null, maxBytes: 1e7, waitMs: 0 };
  const ids: string[] = [];
  for (let page: FeedPage | undefined; !page?.isCaughtUp; await afterPage?.()) {
    const request = { ...all, queues: [queue], maxRecords, from: page?.cursor ?? ('earliest' as const) };
    page = await new Promise<FeedPage>((resolve, reject) => {
      machine.shard.run(readFeed, request, {
        caller: defaultCaller,
        encode: (read: FeedPage) => resolve(structuredClone(read)),
        send: (failure) => failure === null || reject(new Error(failure.message)),
      });
    });
    ids.push(...JSON.parse(`[${Buffer.concat(page.entries)}]`).map(({ transactionId }) => transactionId));
  }
  return ids;
}
