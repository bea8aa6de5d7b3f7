/** Reads the feed for its view: a page, or the newest commits. */
import type { FeedOptions } from '@lanemq/client';
import type { FeedEntry } from '@lanemq/protocol';
import { client } from '../live/client.ts';

const pageMessages = 50;
/** Requests for one page. With a filter, each examines up to 100,000 messages. */
const roundsMax = 5;
const liveMessages = 200;
const liveCommits = 100;

export type FeedFilter = Pick<FeedOptions, 'queues' | 'partitions' | 'where' | 'since'>;

/** The messages of one push or transaction. */
export type Commit = readonly FeedEntry[];

export interface FeedPart {
  readonly commits: readonly Commit[];
  readonly cursor: string;
  /** False if the reading has ended before the end of the log. */
  readonly isComplete: boolean;
  /** The queues in which retention has removed messages that would be here. */
  readonly missed: readonly string[];
}

export const commitKey = ([{ shard = 0, position }]: Commit): string => `${shard}.${position}`;

/** Oldest first. There is no order between shards, so their commits are merged by time. */
export async function readPart(filter: FeedFilter, from: string, maxRecords = pageMessages): Promise<FeedPart> {
  const [entries, missed] = [[] as FeedEntry[], new Set<string>()];
  const onMissed = (queues: readonly string[]): void => {
    for (const queue of queues) missed.add(queue);
  };
  let [cursor, isComplete, rounds] = [from, false, 0];
  for await (const page of client.value.feed({ ...filter, from, maxRecords, follow: false, onMissed })) {
    for (const entry of page.entries) entries.push(entry);
    [cursor, isComplete] = [page.cursor, page.caughtUp];
    if (entries.length >= maxRecords || ++rounds === roundsMax) break;
  }
  const commits = [...Map.groupBy(entries, (entry) => commitKey([entry])).values()];
  return { commits: commits.sort(([a], [b]) => a.ts.localeCompare(b.ts)), cursor, isComplete, missed: [...missed] };
}

/** Newest first. If more has arrived than it reads at once, it skips to the present, and is incomplete from then on. */
export async function readLive(filter: FeedFilter, before: FeedPart | undefined): Promise<FeedPart> {
  const part = await readPart(filter, before?.cursor ?? 'now', liveMessages);
  return {
    commits: [...part.commits.toReversed(), ...(before?.commits ?? [])].slice(0, liveCommits),
    cursor: part.isComplete ? part.cursor : (await readPart(filter, 'now')).cursor,
    isComplete: part.isComplete && (before?.isComplete ?? true),
    missed: [...new Set([...(before?.missed ?? []), ...part.missed])],
  };
}
