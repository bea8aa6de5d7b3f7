/** Reads by offset: `POST /api/v1/fetch`, `/api/v1/fetch/offsets` and `/api/v1/partitions/changed`. */
import type { MessageHeaders } from './push.ts';

/** Why an entry has no result. */
export type EntryError =
  | 'UNKNOWN_TOPIC_OR_PARTITION'
  | 'OFFSET_OUT_OF_RANGE'
  | 'BAD_CURSOR'
  /** The stored record at the entry's offset is damaged and cannot be served. */
  | 'RECORD_DAMAGED';

/** The body of a fetch. */
export interface FetchBody {
  /** Each entry has its own result, in the order of the request. */
  readonly entries: readonly {
    readonly queue: string;
    /** Default `Default`. */
    readonly partition?: string;
    /** Offset of the first record to read. Default 0. */
    readonly offset?: number;
    /** Skips all but this many of the newest records. */
    readonly last?: number;
    /** Maximum payload and header bytes of the entry; its first record is returned whatever its size. Default 1 MiB. */
    readonly maxBytes?: number;
  }[];
  /** Milliseconds to wait for `minBytes`, up to 30,000. Default 0. */
  readonly maxWaitMs?: number;
  /** Default 1. */
  readonly minBytes?: number;
  /** Maximum payload and header bytes of the whole response, which never exceeds 32 MiB. */
  readonly maxBytes?: number;
}

/** A message, as reads by offset return it. */
export interface FetchedRecord<T = unknown> {
  /** Position in the partition, from 0. */
  readonly offset: number;
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** The stored payload. */
  readonly payload: T;
  /** Headers of the push; absent when there were none. */
  readonly headers?: MessageHeaders;
  /** ISO time with microseconds of the push that stored it. */
  readonly ts: string;
  /** The delivery time while the message is delayed; otherwise absent. */
  readonly dueAt?: string;
  /** True if the message was cancelled; otherwise absent. */
  readonly cancelled?: true;
}

/** Bounds of a partition; both are 0 when it was never written. */
interface Bounds {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** Offset of the next record that will be written. */
  readonly highWatermark: number;
  /** Oldest retained offset. */
  readonly logStartOffset: number;
  /** Absent if the entry succeeded. */
  readonly error?: EntryError | (string & {});
}

/** An entry of a fetch. */
export interface FetchedEntry<T = unknown> extends Bounds {
  /** In the order of their offsets. */
  readonly records: readonly FetchedRecord<T>[];
}

/** The body of a look-up of offsets by time. */
export interface OffsetsBody {
  readonly entries: readonly {
    readonly queue: string;
    /** Default `Default`. */
    readonly partition?: string;
    /** ISO time, or milliseconds since 1970: the first record of that time or later is looked up. */
    readonly timestamp: string | number;
  }[];
}

/** The first record of a partition at or after a time. */
export interface FoundOffset extends Bounds {
  /** Null if all records are older than the time. */
  readonly offset: number | null;
  /** ISO time of the record; null: there is none. */
  readonly ts: string | null;
}

/** The body of a request for changed partitions. */
export interface ChangedBody {
  readonly entries: readonly {
    readonly queue: string;
    /** The `safeTime` of the previous response. Default: all partitions. */
    readonly since?: string | null;
    /** The `next` of the previous page. */
    readonly after?: string | null;
    /** Size of the page, 1 to 1,000. Default 1,000. */
    readonly limit?: number;
  }[];
}

/** A partition in a list of changed ones. */
export interface ChangedPartition {
  /** Name of the partition. */
  readonly name: string;
  /** A UUID of version 7. */
  readonly id: string;
  /** Offset of the newest record; −1 when none was ever written. */
  readonly lastOffset: number;
  /** Oldest retained offset. */
  readonly logStart: number;
  /** ISO time of the newest record. */
  readonly lastWriteAt: string;
}

/** Changed partitions of a queue. With an `error`, `partitions` and `next` are absent. */
export interface ChangedEntry {
  /** Name of the queue. */
  readonly queue: string;
  /** Since that time, a call has deleted partitions or the queue, or the data was restored: list everything again. Otherwise absent. */
  readonly reset?: true;
  /** In the order of their creation. */
  readonly partitions?: readonly ChangedPartition[];
  /** `after` of the next page; null on the last one. */
  readonly next?: string | null;
  /** Absent if the entry succeeded. */
  readonly error?: EntryError | (string & {});
}

/** Response to a request for changed partitions. */
export interface ChangedPage {
  /** The next `since`: no write is missed between the two. */
  readonly safeTime: string;
  /** Always false. */
  readonly safeTimeDegraded: boolean;
  /** In the order of the request. */
  readonly entries: readonly ChangedEntry[];
}
