/** Reads the feed for its view: a page, or the newest commits. */
import { cursorText, type FeedBody, type FeedEntry, type FeedResponse, parseCursor } from '@lanemq/protocol';
import { client } from '../live/client.ts';

const pageMessages = 50;
/** Requests for one page. With a filter, each examines up to 100,000 messages. */
const roundsMax = 5;
/** The feed reads only forwards, so this is the longest burst whose end the live view finds. */
const liveMessages = 5000;
const liveCommits = 100;
const yearMillis = 365 * 86_400_000;

export type FeedFilter = Pick<FeedBody, 'queues' | 'partitions' | 'where' | 'since'>;

/** The messages of one push or transaction. */
export type Commit = readonly FeedEntry[];

export interface FeedPart {
  readonly commits: readonly Commit[];
  readonly cursor: string;
  /** ISO time up to which every message was read; null if the reading has reached the end of the log. */
  readonly unreadFrom: string | null;
  /** The queues in which retention has removed messages that would be here. */
  readonly missed: readonly string[];
}

export const commitKey = ([{ shard = 0, position }]: Commit): string => `${shard}.${position}`;

/** Oldest first. There is no order between shards, so their commits are merged by time. */
async function readPart(filter: FeedFilter, from: string, maxRecords = pageMessages): Promise<FeedPart> {
  const [entries, missed] = [[] as FeedEntry[], new Set<string>()];
  for (let cursor = from, rounds = 1; ; rounds++) {
    // The SDK's pages lack `resolvedTs`.
    const body = { ...filter, from: cursor, maxRecords };
    const page = await client.value.jobs.request<FeedResponse>({
      method: 'POST',
      path: '/api/v1/feed',
      body,
      waiting: true,
    });
    for (const entry of page.entries) entries.push(entry);
    for (const queue of page.missed ?? []) missed.add(queue);
    cursor = page.cursor;
    if (!page.caughtUp && entries.length < maxRecords && rounds < roundsMax) continue;
    const commits = [...Map.groupBy(entries, (entry) => commitKey([entry])).values()];
    commits.sort(([a], [b]) => a.ts.localeCompare(b.ts));
    return { commits, cursor, unreadFrom: page.caughtUp ? null : page.resolvedTs, missed: [...missed] };
  }
}

const shardOf = ([{ shard = 0 }]: Commit): number => shard;

/**
 * Oldest first, also across pages. Each shard reads as far as it can, so the page ends where the slowest has stopped, and the
 * cursors of the other shards are moved back to that time.
 */
export async function readPage(filter: FeedFilter, from: string): Promise<FeedPart> {
  const part = await readPart(filter, from);
  const { commits, unreadFrom } = part;
  const end = commits.findIndex(([{ ts }]) => unreadFrom !== null && ts > unreadFrom);
  if (end < 0) return part;
  const later = commits.slice(end);
  const cursor = cursorText(
    (parseCursor(part.cursor) ?? []).map((each) => {
      const positions = later.filter((commit) => shardOf(commit) === each.shard).map(([{ position }]) => position);
      return { ...each, position: Math.min(each.position, ...positions) };
    }),
  );
  // The broker refuses a cursor that was moved back across a restore. With a future time, this request reads no message.
  return readPart({ ...filter, since: new Date(Date.now() + yearMillis).toJSON() }, cursor).then(
    () => ({ ...part, commits: commits.slice(0, end), cursor }),
    () => part,
  );
}

/** Newest first. If more has arrived than it reads at once, it skips to the present, and keeps the time of its first skip. */
export async function readLive(filter: FeedFilter, before: FeedPart | undefined): Promise<FeedPart> {
  const part = await readPart(filter, before?.cursor ?? 'now', liveMessages);
  return {
    commits: [...part.commits.toReversed(), ...(before?.commits ?? [])].slice(0, liveCommits),
    cursor: part.unreadFrom === null ? part.cursor : (await readPart(filter, 'now')).cursor,
    unreadFrom: before?.unreadFrom ?? part.unreadFrom,
    missed: [...new Set([...(before?.missed ?? []), ...part.missed])],
  };
}
