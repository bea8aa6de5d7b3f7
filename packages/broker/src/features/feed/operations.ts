/** Reads the feed of one shard, or of all that have the queues. There is no order between shards. */
import { refusal } from '../../core/mod.ts';
import { type AskedShards, type Pending, Refused, refusalOf } from '../../routing/merge/asked-shards.ts';
import { type Operation, read } from '../operation.ts';
import { FeedRead } from './feed-read.ts';
import { areNames } from './selection.ts';
import { type FeedPage, type FeedRequest, hasNews } from './views.ts';

const needsCursor = refusal(
  'bad_request',
  'a position is in one shard, but these queues are spread over several: pass the cursor of a page as from',
);

export const readFeed: Operation<FeedRequest, FeedPage> = {
  peer: read('feed'),
  run(session, request, reply) {
    const feed = new FeedRead(session, request, reply);
    feed.advance();
    return () => feed.cancel();
  },
  merge(shards, request, reply) {
    const calls: Pending<FeedPage>[] = [];
    let isCancelled = false;
    const withdraw = (): void => {
      for (const call of calls) call.withdraw();
    };
    const ask = (shard: number, asked: FeedRequest): Promise<FeedPage> => {
      if (isCancelled) return Promise.reject(new Error('the client is gone'));
      calls.push(shards.begin(shard, readFeed, asked));
      return calls[calls.length - 1].answer;
    };
    readShards(shards, request, ask)
      .finally(withdraw)
      .then((page) => {
        reply.encode(page);
        reply.send(null);
      })
      .catch((error: Error) => isCancelled || reply.send(refusalOf(error)));
    return () => {
      isCancelled = true;
      withdraw();
    };
  },
};

/** All shards read without waiting. If none has news, all wait, and the first that has some responds. */
async function readShards(
  shards: AskedShards,
  request: FeedRequest,
  ask: (shard: number, request: FeedRequest) => Promise<FeedPage>,
): Promise<FeedPage> {
  const { queues, from, maxRecords, maxBytes, waitMs } = request;
  const all = [...new Set(areNames(queues) ? queues.flatMap((queue) => shards.of(queue)) : shards.of(null))];
  if (all.length === 1) return await ask(all[0], request);
  if (typeof from === 'number' && from > 1) throw new Refused(needsCursor);
  const share = { maxRecords: Math.ceil(maxRecords / all.length), maxBytes: Math.ceil(maxBytes / all.length) };
  const pages = await Promise.all(all.map((shard) => ask(shard, { ...request, ...share, waitMs: 0 })));
  if (waitMs > 0 && !pages.some(hasNews)) {
    const wait = async (shard: number, place: number) =>
      [place, await ask(shard, { ...request, from: pages[place].cursor })] as const;
    const [place, page] = await Promise.race(all.map(wait));
    pages[place] = page;
  }
  return {
    entries: pages.flatMap(({ entries }) => entries),
    cursor: pages.flatMap(({ cursor }) => cursor),
    isCaughtUp: pages.every(({ isCaughtUp }) => isCaughtUp),
    missed: [...new Set(pages.flatMap(({ missed }) => missed))],
    applied: Math.max(...pages.map(({ applied }) => applied)),
    resolvedTimeUs: Math.min(...pages.map(({ resolvedTimeUs }) => resolvedTimeUs)),
  };
}
