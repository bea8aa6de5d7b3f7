/** Reads the feed for its view: a page, or the newest commits. */
import type { FeedOptions } from '@lanemq/client';
import { cursorText, type FeedEntry, parseCursor } from '@lanemq/protocol';
import { client } from '../live/client.ts';

const pageMessages = 50;
/** Requests for one page. With a filter, each examines up to 100,000 messages. */
const roundsMax = 5;
/** The feed reads only forwards, so this is the longest burst whose end the live view finds. */
const liveMessages = 5000;
const liveCommits = 100;
const yearMillis = 365 * 86_400_000;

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
async function readPart(filter: FeedFilter, from: string, maxRecords = pageMessages): Promise<FeedPart> {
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

const shardOf = ([{ shard = 0 }]: Commit): number => shard;

/**
 * Oldest first, also across pages. Each shard fills its own share of a response, so the page ends where the first share does,
 * and the cursors of the other shards are moved back to that time.
 */
export async function readPage(filter: FeedFilter, from: string): Promise<FeedPart> {
  const part = await readPart(filter, from);
  const { commits } = part;
  const end =
    1 + commits.findIndex((commit, at) => at === commits.findLastIndex((it) => shardOf(it) === shardOf(commit)));
  const later = commits.slice(end);
  if (part.isComplete || later.length === 0) return part;
  const cursor = cursorText(
    (parseCursor(part.cursor) ?? []).map((each) => {
      const positions = later.filter((commit) => shardOf(commit) === each.shard).map(([{ position }]) => position);
      return { ...each, position: Math.min(each.position, ...positions) };
    }),
  );
  // The broker refuses a cursor that was moved back across a restore. With a future time, this request reads no message.
  return readPart({ ...filter, since: Date.now() + yearMillis }, cursor).then(
    () => ({ ...part, commits: commits.slice(0, end), cursor }),
    () => part,
  );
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
