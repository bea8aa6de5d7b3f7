/** `POST /api/v1/push`: stores messages, and returns a result for each. */
import type { FeedPosition } from './feed.ts';

/** String headers of a message, such as a trace context. */
export type MessageHeaders = Readonly<Record<string, string>>;

/** A message to push. */
export interface NewMessage {
  /** Name of the queue, which is created when it does not exist. */
  readonly queue: string;
  /** Name of the partition, which is created when it does not exist; missing, null or empty: `Default`. */
  readonly partition?: string | null;
  /** Deduplication key within the partition, unrelated to transactions. If missing, null or empty, the message ID. */
  readonly transactionId?: string | null;
  /** Any JSON value; stored byte for byte. */
  readonly payload: unknown;
  /** A UUID. Stored in a transaction; ignored by a plain push. */
  readonly traceId?: string;
  /** String headers of the message. */
  readonly headers?: MessageHeaders;
  /** Delivery delay in milliseconds from the push. Excludes `dueAt`. */
  readonly delayMs?: number;
  /** Time before which the message is not delivered: ISO time, or milliseconds since 1970. */
  readonly dueAt?: string | number;
}

/** The body of a push. */
export interface PushBody {
  /** The items of one partition are stored atomically. */
  readonly items: readonly NewMessage[];
  /** For jobs that a running job waits for: no `maxSize` applies. It needs the right to consume. */
  readonly ignoreMaxSize?: boolean;
}

/** A message that may be stored on a condition. */
export interface ConditionalMessage extends NewMessage {
  /** The offset that the message must get: 0 in a new partition. Otherwise nothing is stored. */
  readonly expectedOffset?: number | null;
  /** With `expectedOffset`: the partition's oldest retained offset must be this, so that a truncation is a conflict. */
  readonly expectedLogStartOffset?: number | null;
  /** With `expectedOffset`: the partition's last record must have this `ts`, so that a restore or a deletion is a conflict. */
  readonly expectedTs?: string | null;
}

/** The body of a push with conditions. Its list has another name, so that a broker which would ignore them refuses it. */
export interface AppendBody {
  readonly appends: readonly ConditionalMessage[];
  /** False: a failed condition keeps only the items of its own partition from being stored. */
  readonly required?: boolean;
  /**
   * True: each run of items for one partition is a commit of its own, so the feed has the order of the list. Every item needs an
   * `expectedOffset`, and a failed condition concerns only its run.
   */
  readonly ordered?: boolean;
}

/**
 * The result of one pushed item. The response to a push is a list of these. The mixed casing is that of the Queen MQ
 * API.
 */
export interface PushResult extends Partial<FeedPosition> {
  /** Position of the item in the push. */
  readonly index: number;
  /** UUID of the message; for a duplicate, of the first message. */
  readonly message_id: string;
  /** As it was sent, or the message ID. */
  readonly transaction_id: string;
  /** The queue. */
  readonly queueName: string;
  /** `duplicate`: the partition already holds this transactionId; ID and offset are those of the original. */
  readonly status: 'queued' | 'duplicate' | 'conflict' | (string & {});
  /** With the status `error`: the reason, unless the item was too large. */
  readonly error?: string;
  /** With the status `conflict`: the partition's next offset. */
  readonly nextOffset?: number;
  /** Absent when the item was not stored. */
  readonly offset?: number;
  /** For an item with `expectedLogStartOffset`: the `ts` of its record. */
  readonly ts?: string;
  /** ISO delivery time of a newly stored, delayed message; otherwise absent. */
  readonly dueAt?: string;
}
