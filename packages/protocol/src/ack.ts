/** `POST /api/v1/ack…` and `POST /api/v1/lease/{leaseId}/extend`: what becomes of messages that were delivered. */

/** Statuses of an ack. */
export type AckStatus = 'completed' | 'failed' | 'retry' | 'dlq';

/** One ack or nack. */
export interface AckItem {
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** The message's `offset`. It tells apart messages with the same `transactionId`, so that a repeated ack cannot complete the next one. */
  readonly offset?: number;
  /** ID of the lease. If absent or empty, the lease is not checked. */
  readonly leaseId?: string;
  /** What to do with the message. */
  readonly status: AckStatus;
  /** Why the message failed; kept with it when it becomes a dead letter. */
  readonly error?: string;
  /** With `retry`: no handler has started on the message, so its delivery is not counted. */
  readonly unhandled?: true;
  /** With `retry`: the handler has put off its work, so the job can still expire. Any other run may have left work half done. */
  readonly deferred?: true;
  /** With `failed` or `retry`: milliseconds until the group's next delivery from this partition. Replaces the retry delay. */
  readonly delayMs?: number;
  /** With `failed`: the number of retries that this message may have, in place of the queue's `retryLimit`. It is not stored, so send it with each failure. */
  readonly retryLimit?: number;
  /**
   * With `retry`: suspends the message for `delayMs`, or until its log has `untilEvents` events, whichever comes first.
   * Its retries and deliveries then count from the start again.
   */
  readonly suspend?: true;
  /** With `suspend`: a number of entries from outside, counting those that the log has already. */
  readonly untilEvents?: number;
  /** With `suspend`, on a queue with `forgetAfterSeconds`: JSON of at most 4 KiB that the status shows during the wait. */
  readonly waitsFor?: unknown;
  /**
   * With `completed`: JSON that is stored with the ack and shown in the message's status. Null means none. At most 1 MiB on a
   * queue with `forgetAfterSeconds`, and 64 KiB on others.
   */
  readonly result?: unknown;
  /** How long `result` is kept. Default 3600. */
  readonly resultTtlSeconds?: number;
}

/** The body of an ack. The fields of a single item may also be at the top level. */
export interface AckBody {
  /** Missing or null: the default group. */
  readonly consumerGroup?: string | null;
  /** Items with the same partition and lease apply atomically. */
  readonly acknowledgments: readonly AckItem[];
  /** `counts`: the response is `{count, success, failed, error}` instead of a result per item. */
  readonly answer?: 'counts';
}

/** The result of one ack item. The response to an ack is a list of these. */
export interface AckResult {
  /** Position in the call, from 0. */
  readonly index: number;
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** True on success. */
  readonly success: boolean;
  /**
   * Null on success. Otherwise `invalid or expired lease`, `no partition`, `partitionId is not a partition id`,
   * `transaction is unresolvable, already committed, or acknowledgment is stale`, or another reason.
   */
  readonly error: string | null;
  /** True: the lease of the message's partition ended with this ack. */
  readonly leaseReleased: boolean;
  /** True: this ack dead-lettered the message. */
  readonly dlq: boolean;
  /** True: the message was already acked. */
  readonly noop: boolean;
  /** Only for an item with a `result`: null if it is stored, else why not. That does not fail the ack. */
  readonly resultError?: string | null;
  /** Present if the `result` was not stored because the message was cancelled. */
  readonly cancelled?: true;
}

/** The body of a progress report. */
export interface ProgressBody {
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** The `offset` of the delivered message. */
  readonly offset: number;
  /** JSON of at most 8 KiB. It replaces the previous report. */
  readonly progress: unknown;
  /** How long it is kept. Default 3600. */
  readonly ttlSeconds?: number;
}

/** The `resultError` of a cancelled message. */
export const cancelledText = 'the message was cancelled';

/** The `error` of an ack whose message is unknown, and of a nack whose message is already completed. */
export const staleAckText = 'transaction is unresolvable, already committed, or acknowledgment is stale';

/** Response to a progress report. */
export interface ProgressResult {
  /** As in the message's status. */
  readonly progressVersion: number;
  /** Present if the message was cancelled, so that the worker can stop. */
  readonly cancelled?: true;
}

/** The body of a lease extension. */
export interface ExtendBody {
  /** The lease ends at least this long from now. Default 60. */
  readonly seconds?: number;
}

/** Response to a lease extension. The Queen MQ API has three names for the new expiry. */
export interface ExtendResult {
  /** The lease, as it was sent. */
  readonly leaseId: string;
  /** False: no live lease has this ID. */
  readonly success: boolean;
  /** Partitions whose lease was extended. */
  readonly renewed: number;
  /** The earliest new expiry as an ISO time; null if nothing was extended. */
  readonly newExpiresAt: string | null;
  /** As `newExpiresAt`. */
  readonly expiresAt?: string | null;
  /** As `newExpiresAt`. */
  readonly lease_expires_at?: string | null;
  /** Milliseconds until the new expiry. Not every broker sends it. */
  readonly leaseMs?: number;
  /** Partitions that are still leased. Not every broker sends it. */
  readonly partitionIds?: readonly string[];
  /** The cancelled messages under the lease, so that the worker can stop them. Absent if there are none. */
  readonly cancelled?: readonly { readonly partitionId: string; readonly offset: number }[];
  /** For a confirmation: the IDs of the leased partitions that a pause holds, or a truncation has cut. Absent if there are none. */
  readonly paused?: readonly string[];
  /** Why nothing was extended. */
  readonly error?: string;
}
