/** Commands to the core. They carry bytes and numbers that were parsed and hashed outside, so the core does neither. */
import type { BrokerIdentity } from '../ids.ts';
import type { OriginPlace } from '../links/link-records.ts';

/** Fields per item in `PushItems.slices`. Starts and ends are indexes into `bytes`; end is exclusive. */
export const pushSlice = {
  queueStart: 0,
  queueEnd: 1,
  partitionStart: 2,
  partitionEnd: 3,
  /** −1 when the item has no transactionId. */
  idStart: 4,
  idEnd: 5,
  payloadStart: 6,
  payloadEnd: 7,
  /** A JSON object; empty when the item has none. */
  headersStart: 8,
  headersEnd: 9,
  stride: 10,
} as const;

/** Fields per item in `PushItems.hashes`. */
export const pushHash = {
  partitionHigh: 0,
  partitionLow: 1,
  /** Both 0 when the item has no transactionId; never both 0 when it has one. */
  idHigh: 2,
  idLow: 3,
  stride: 4,
} as const;

/** Fields per frame in `PushItems.frames`. Positions are indexes into `bytes`. */
export const pushFrame = {
  /** Where its decompressed items begin. */
  contentStart: 0,
  count: 1,
  start: 2,
  end: 3,
  stride: 4,
} as const;

/**
 * The items of one push, in input order, as slices of the request body. Names and ids are UTF-8 with JSON escapes
 * already resolved; payloads are the client's own JSON text.
 */
export interface PushItems {
  /** The request body, followed by unescaped texts and default names. */
  readonly bytes: Uint8Array;
  readonly count: number;
  readonly slices: Int32Array;
  /** Keyed hashes, filled in by the runtime. */
  readonly hashes: Uint32Array;
  /**
   * Earliest delivery of each item: microseconds since 1970; −1 − d = d microseconds after its stamp; NaN = at once.
   * Absent or null = all at once. When an item is stored, the value is replaced by the stamp that the item waits for,
   * negative for a delay and positive for a date; 0 = at once.
   */
  readonly due?: Float64Array | null;
  /** The offset that each item must get; NaN = any. Absent or null = no item has a condition. */
  readonly expectedOffsets?: Float64Array | null;
  /** Further conditions of items with an expected offset: the partition's first offset, and the time of its last record. NaN = any. */
  readonly expectedLogStarts?: Float64Array;
  readonly expectedTimes?: Float64Array;
  /** True: a conflict in one partition keeps all items from being stored, so the push must not be divided. */
  readonly isAtomic?: boolean;
  /** See `AppendBody.ordered`. */
  readonly isOrdered?: boolean;
  /** UTF-8 of the producer's name, stored with every item; absent or null = not known. Set after the body was parsed. */
  subject?: Uint8Array | null;
  /** No `maxSize` of a queue or an account applies. */
  ignoresMaxSize?: boolean;
  /**
   * Ids that messages have before they are stored, `messageIdBytes` for each item; zeros = it gets one then. Absent or null = no
   * message has one.
   */
  readonly messageIds?: Uint8Array | null;
  /** True: a client made the `messageIds`. Those that another message has, or could have, are replaced by zeros. */
  readonly hasClientIds?: boolean;
  /** The 16 bytes of each item's traceId, where it has one. Absent or null = none has. */
  readonly traceIds?: readonly (Uint8Array | undefined)[] | null;
  /**
   * The zstd frames that are worth storing as the client sent them, in order; absent = none is. Whoever changes the texts of an item
   * must leave them out.
   */
  readonly frames?: Int32Array | undefined;
  /** True: a producer has sent the items by themselves, so a plain queue stores them in clear text. */
  readonly isOwnPush?: boolean;
  /** 1 for each item whose payload was read from storage and is still encrypted. Absent = none is. */
  readonly encrypted?: Uint8Array;
  /** Present if some items are links, whose payloads are stored already. */
  readonly links?: ItemLinks;
  /** Present if timers push the items. */
  readonly runs?: TimerRuns;
}

/** What the job options of a timer's message depend on. */
export interface TimerRuns {
  /** The stamp for which the run was planned. */
  plannedUs(item: number): number;
  /** When the item's timer was last scheduled, if `uniqueKey` is that timer's key; otherwise 0. */
  scheduledUs(item: number, uniqueKey: string | undefined): number;
}

/** As much of a push as decides its shards: only the slices of queues and partitions are read. */
export type PushNames = Pick<PushItems, 'bytes' | 'slices' | 'count'>;

export interface ItemLinks {
  readonly identity: BrokerIdentity;
  /** By item; undefined = not a link. */
  readonly origins: readonly (Origin | undefined)[];
  /** By item: the message that it copies in place of a link. */
  readonly copied?: readonly (Origin | undefined)[] | undefined;
}

/** The message that has a link's payload. */
export interface Origin extends OriginPlace {
  /** Its stamp, and its index in its block. They give its ID unless `messageIds` has one. */
  readonly originUs: number;
  readonly index: number;
  readonly isEncrypted: boolean;
  readonly subject: Uint8Array | null;
}

/** `unhandled`: a retry of a message that the client fetched and never began. */
export const ackStatus = { completed: 0, failed: 1, retry: 2, dlq: 3, unhandled: 4 } as const;
export type AckStatus = (typeof ackStatus)[keyof typeof ackStatus];

/** The result that comes with a completed item. */
export interface SentResult {
  /** JSON text; null = it is too large. */
  readonly text: string | null;
  readonly ttlSeconds: number;
}

/** The acknowledgements of one call, in input order. */
export interface AckItems {
  readonly count: number;
  /** UTF-8 of all transactionIds, concatenated. */
  readonly bytes: Uint8Array;
  /** count + 1 positions in `bytes`: the id of item i is [ends[i], ends[i + 1]); empty when no usable id was sent. */
  readonly ends: Int32Array;
  /** Two keyed hashes per item (high, low), filled by the runtime. */
  readonly hashes: Uint32Array;
  /** Pids; −1 when the partition id is unusable. */
  readonly pids: Float64Array;
  /** Stamp of the lease id; 0 = none was sent; −1 = the lease id is not one of this broker. */
  readonly leaseStamps: Float64Array;
  readonly statuses: Uint8Array;
  /** Text for each item that has one. */
  readonly errors: readonly (string | null)[];
  /** `delayMs` of each item; −1 = it has none. Absent if no item has one. */
  readonly delaysMs?: readonly number[];
  /** For each item that suspends its message, the number of events that ends the wait; else −1. Absent if none does. */
  readonly suspensions?: readonly number[];
  /** `waitsFor` of each item, as JSON text. Absent if no item has one. */
  readonly waitsFor?: readonly (string | null)[];
  /** `retryLimit` of each item; −1 = it has none. Absent if no item has one. */
  readonly retryLimits?: readonly number[];
  /** `deferred` of each item. Absent if no item has it. */
  readonly deferrals?: readonly boolean[];
  /** The `offset` that each item has beside its ID; −1 = none. Absent if no item has one. */
  readonly offsetHints?: readonly number[];
  /** The result of each item; null = it has none. Absent if no item has one. */
  readonly results?: readonly (SentResult | null)[];
  /** Offsets of the messages, whose ids are then not needed; null = the ids name them. */
  readonly offsets: Float64Array | null;
  /** True: a completed item stands for all messages of its lease, whichever of them it names. */
  readonly endsLease?: boolean;
  /** True: the item acks no message, which releases the empty lease of a stream claim. */
  readonly isEmpty?: boolean;
  /** Messages at the beginning of the delivery that no item names, although their ids may be the same; absent = 0. */
  readonly before?: number;
}
