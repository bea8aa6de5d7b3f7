/** `POST /api/v1/feed`: the messages of many queues, in the order of their commits. */
import type { Filter } from './filters.ts';
import type { FetchedRecord } from './offsets.ts';

/** Which messages a read of the feed returns. */
export interface FeedSelection {
  /** Names, or patterns with `*` and `?`. Default: all queues that the caller may read. */
  readonly queues?: readonly string[];
  /** Only the queues of this namespace. */
  readonly namespace?: string;
  /** Names of partitions. Default: all. */
  readonly partitions?: readonly string[];
  /** Only the messages that match. */
  readonly where?: Filter;
  /**
   * Splits the work among `count` readers, by the FNV-1a hash of each partition's name. With `queues`, the other queues are
   * not split, and every reader gets them.
   */
  readonly shard?: { readonly count: number; readonly index: number; readonly queues?: readonly string[] };
  /** ISO time of the oldest message. */
  readonly since?: string;
  /** A page ends with the position that reaches this number of messages. Default 1,000, at most 10,000. */
  readonly maxRecords?: number;
  /** Payload bytes of a page, unless its first position is larger. Default 1 MiB, at most 16 MiB. */
  readonly maxBytes?: number;
}

/** The body of a read of the feed. */
export interface FeedBody extends FeedSelection {
  /** The `cursor` or `next` of a page, a position (inclusive), `earliest` or `now`. Default `now`, or `earliest` with `since`. */
  readonly from?: string | number;
  /** Milliseconds to wait for a message, up to 30,000. Default 0. */
  readonly maxWaitMs?: number;
  /** The feed has only pushes. */
  readonly kinds?: readonly 'push'[];
}

/** Where a commit is in the feed. */
export interface FeedPosition {
  /** Rises with each commit in a shard. The messages of one push or transaction share it. */
  readonly position: number;
  /** The broker's shard; absent for shard 0. */
  readonly shard?: number;
}

/** A message in the feed. */
export interface FeedEntry<T = unknown> extends FetchedRecord<T>, FeedPosition {
  /** The message ID. */
  readonly id: string;
  /** Always `push`. */
  readonly kind: 'push';
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** Changes if the partition is deleted and created again. */
  readonly partitionId: string;
  /** The source of a message that a transaction has linked, if the caller may read it. */
  readonly link?: { readonly queue: string; readonly partition: string; readonly offset: number };
}

/** The response to a read of the feed. */
export interface FeedResponse<T = unknown> {
  /**
   * In the order of their positions within each shard. A page never ends inside a position. The messages of one position are
   * grouped by partition, oldest partition first.
   */
  readonly entries: readonly FeedEntry<T>[];
  /** The next `from`. It is opaque, and advances even if no message matched. */
  readonly cursor: string;
  /** The next `from` of Queen MQ's clients: a position, or the cursor if several shards were read. */
  readonly next: number | string;
  /** True if the page reaches the end of the log. */
  readonly caughtUp: boolean;
  /** The queues in which retention has removed messages that this reader had not read, and the histories in which a repair has lost some. Absent if there are none. */
  readonly missed?: readonly string[];
  /** The newest position in the log. */
  readonly applied: number;
  /** ISO time up to which all messages have been returned. */
  readonly resolvedTs: string;
}

/** The part of a cursor for one shard. */
export interface ShardCursor {
  readonly shard: number;
  /** The first position that has not been read. */
  readonly position: number;
  /** Names the log that the position is in. It changes with a restore. */
  readonly history: number;
  /** The shard's version of removals by retention, up to which the reader has been told. */
  readonly expiries: number;
}

const cursorForm = /^\d{1,3}(\.\d{1,16}){3}(_\d{1,3}(\.\d{1,16}){3}){0,255}$/;

export function cursorText(parts: readonly ShardCursor[]): string {
  return parts
    .map(({ shard, position, history, expiries }) => [shard, position, history, expiries].join('.'))
    .join('_');
}

/** Undefined if the text is not a cursor. */
export function parseCursor(text: string): ShardCursor[] | undefined {
  if (!cursorForm.test(text)) return undefined;
  return text.split('_').map((part) => {
    const [shard, position, history, expiries] = part.split('.').map(Number);
    return { shard, position, history, expiries };
  });
}
