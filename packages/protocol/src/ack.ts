/** `POST /api/v1/ack…` and `POST /api/v1/lease/{leaseId}/extend`: what becomes of messages that were delivered. */

/** Statuses of an ack. */
export type AckStatus = 'completed' | 'failed' | 'retry' | 'dlq';

/** One acknowledgement as sent. */
export interface AckItem {
  /** Names the message in its partition. */
  readonly transactionId: string;
  /** Number of the partition, as text. */
  readonly partitionId: string;
  /** Id of the lease; absent or empty: none is checked. */
  readonly leaseId?: string;
  /** What to do with the message. */
  readonly status: AckStatus;
  /** Why the message failed; kept with it when it becomes a dead letter. */
  readonly error?: string;
  /** With `retry`: no handler has begun with the message, so its delivery does not count. */
  readonly unhandled?: true;
  /** With `failed` or `retry`: milliseconds until the group's next delivery from this partition. Replaces the retry delay. */
  readonly delayMs?: number;
}

/** The body of an ack. The fields of a single item may also stand beside `consumerGroup`. */
export interface AckBody {
  /** Missing or null: queue mode. */
  readonly consumerGroup?: string | null;
  /** Items of one partition and lease are settled together or not at all. */
  readonly acknowledgments: readonly AckItem[];
  /** `counts`: the response is `{count, success, failed, error}` instead of a result per item. */
  readonly answer?: 'counts';
}

/** The broker's result for one ack item. The answer to an ack is a list of these. */
export interface AckResult {
  /** Position in the call, from 0. */
  readonly index: number;
  /** Names the message in its partition. */
  readonly transactionId: string;
  /** True on success. */
  readonly success: boolean;
  /** Why the ack was refused; null on success. */
  readonly error: string | null;
  /** True: the lease of the message's partition ended with this ack. */
  readonly leaseReleased: boolean;
  /** True: this ack made the message a dead letter. */
  readonly dlq: boolean;
  /** True: the message had been settled before. */
  readonly noop: boolean;
}

/** The body of a lease extension. */
export interface ExtendBody {
  /** The lease ends at least this long from now. Default 60. */
  readonly seconds?: number;
}

/** Answer to a lease extension. By the contract it names the new end three times. */
export interface ExtendResult {
  /** The lease, as it was sent. */
  readonly leaseId: string;
  /** False: no live lease has this id. */
  readonly success: boolean;
  /** Partitions whose lease was extended. */
  readonly renewed: number;
  /** The earliest new end as an ISO time; null when nothing was extended. */
  readonly newExpiresAt: string | null;
  /** As `newExpiresAt`. */
  readonly expiresAt?: string | null;
  /** As `newExpiresAt`. */
  readonly lease_expires_at?: string | null;
  /** Milliseconds until the new end; absent: the broker does not say. */
  readonly leaseMs?: number;
  /** Partitions that are still under the lease; absent: the broker does not say. */
  readonly partitionIds?: readonly string[];
  /** Why nothing was extended. */
  readonly error?: string;
}
