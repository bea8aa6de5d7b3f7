/** What a reader of the feed may have lost since it got its cursor: messages that retention removed, and logs that a restore replaced. */
import type { BrokerState } from '../state/broker-state.ts';
import { jsonSection } from '../state/snapshot-section.ts';
import type { StateKind } from './state-kind.ts';

/** Retention removed a message with the stamp `throughUs`, and that raised the shard's version of removals to `version`. */
type Expiry = readonly [version: number, throughUs: number];

interface Fork {
  readonly history: number;
  /** The newest stamp that survived. */
  readonly keptUs: number;
  /** The first stamp of the new history. The last fork has it in `Resets.forkedUs`. */
  resumedUs?: number;
}

type Row =
  { readonly version: number; readonly forks: Fork[] } | { readonly queue: number; readonly expiries: Expiry[] };

/** Per queue. Beyond it the oldest two are joined, which can only report a loss that was none. */
const expiriesMax = 32;

export class FeedLosses {
  version = 0;
  forks: Fork[] = [];
  /**
   * By queue number. Partitions expire unevenly, so one stamp per queue would not do: a reader that began at the oldest message
   * would be told of removals from before its start. An expiry matters only until a later one removes a newer message, so
   * versions rise along a list and stamps fall.
   */
  readonly expiries = new Map<number, Expiry[]>();

  expired(queue: number, throughUs: number): void {
    this.version++;
    const list = this.expiries.getOrInsertComputed(queue, () => []);
    while (list.length > 0 && list[list.length - 1][1] <= throughUs) list.pop();
    list.push([this.version, throughUs]);
    if (list.length > expiriesMax) list.splice(0, 2, [list[1][0], list[0][1]]);
  }

  /** True if a removal after `version` took a message of the queue with the stamp `fromUs` or a later one. */
  hasExpired(queue: number, version: number, fromUs: number): boolean {
    return this.expiries.get(queue)?.some((expiry) => expiry[0] > version && expiry[1] >= fromUs) === true;
  }
}

/** Call it before `Resets` learns of the fork. */
export function noteFork({ feedLosses, kv, resets, lastStampUs }: BrokerState, history: number): void {
  const { forks } = feedLosses;
  // Cursors may have versions of the replaced history. Like those of keys, they are below the time of the fork.
  feedLosses.version = Math.max(feedLosses.version, kv.nextVersion);
  if (forks.length > 0) forks[forks.length - 1].resumedUs = resets.forkedUs ?? lastStampUs;
  forks.push({ history, keptUs: lastStampUs });
}

/** Names the history in which the stamps before `position` were given. */
export function historyBefore({ feedLosses, createdAtUs }: BrokerState, position: number): number {
  return feedLosses.forks.findLast(({ keptUs }) => keptUs + 1 < position)?.history ?? createdAtUs;
}

/** True if this log cannot have handed out the position: it is beyond the end, or among the stamps that a restore has dropped. */
export function isLostPosition({ feedLosses, resets, lastStampUs }: BrokerState, position: number): boolean {
  const isDropped = ({ keptUs, resumedUs = resets.forkedUs ?? 0 }: Fork): boolean =>
    keptUs + 1 < position && position < resumedUs;
  return position > lastStampUs + 1 || feedLosses.forks.some(isDropped);
}

export const feedLosses: StateKind<never> = {
  records: {},
  snapshot: jsonSection({ position: 32, name: 'feed-losses' }, rowsOf, restore),
  memory: null,
  quota: null,
  values: null,
  expiry: null,
  erasure: null,
  describeLoss: null,
  partitionDeletion: null,
  queueDeletion: { deleted: (state, queue) => void state.feedLosses.expiries.delete(queue.number) },
  tenantDeletion: null,
};

function* rowsOf({ feedLosses: { version, forks, expiries } }: BrokerState): Generator<Row> {
  if (version > 0 || forks.length > 0) yield { version, forks };
  for (const [queue, list] of [...expiries].sort(([a], [b]) => a - b)) yield { queue, expiries: list };
}

function restore(state: BrokerState, row: Row): void {
  if ('queue' in row) state.feedLosses.expiries.set(row.queue, row.expiries);
  else Object.assign(state.feedLosses, row);
}
