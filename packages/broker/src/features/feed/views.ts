import type { ShardCursor } from '@lanemq/protocol';
import type { Condition } from '../../core/mod.ts';

export interface FeedRequest {
  readonly from: 'earliest' | 'now' | number | readonly ShardCursor[];
  /** A time, not a stamp; 0 = none. */
  readonly sinceTimeUs: number;
  /** Here and below, an empty list selects all. */
  readonly queues: readonly string[];
  readonly namespace: string | null;
  readonly partitions: readonly string[];
  readonly where: readonly Condition[];
  readonly shard: { readonly count: number; readonly index: number; readonly queues: readonly string[] } | null;
  readonly maxRecords: number;
  readonly maxBytes: number;
  readonly waitMs: number;
}

/** A page of one shard, or of several. */
export interface FeedPage {
  /** The entries as JSON, valid during `encode`. Commas are missing only between the pieces. */
  readonly entries: readonly Uint8Array[];
  /** For the shards that were read. */
  readonly cursor: readonly ShardCursor[];
  readonly isCaughtUp: boolean;
  readonly missed: readonly string[];
  readonly applied: number;
  readonly resolvedTimeUs: number;
}

/** True for a page that ends a wait. */
export function hasNews({ entries, missed, isCaughtUp }: FeedPage): boolean {
  return entries.length > 0 || missed.length > 0 || !isCaughtUp;
}
