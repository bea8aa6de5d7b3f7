/** `/api/v1/due…`: delayed messages. */

/** A delayed message. */
export interface DueMessage {
  /** A UUID of version 7. */
  readonly id: string;
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** Position in the partition, from 0. */
  readonly offset: number;
  /** When the message was stored: ISO time, microseconds. */
  readonly createdAt: string;
  /** ISO time before which the message is not delivered. */
  readonly dueAt: string;
}

/** Delayed messages, earliest first. */
export interface DuePage {
  /** The rows of the page. */
  readonly messages: readonly DueMessage[];
  /** `after` of the next page; null on the last one. */
  readonly next: string | null;
  /** Delayed messages in all queues. */
  readonly waiting: number;
}

/** The body that reschedules a delayed message: exactly one of its fields. */
export interface DueBody {
  /** ISO time, or milliseconds since 1970. */
  readonly dueAt?: string | number;
  /** Milliseconds from now. */
  readonly delayMs?: number;
}

/** Result of rescheduling or cancelling a delayed message. */
export interface DueChange {
  /** True on success. */
  readonly success: true;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** Position in the partition, from 0. */
  readonly offset: number;
  /** True: the message is never delivered. */
  readonly cancelled: boolean;
  /** The new delivery time, which may be in the past. Null if the message was cancelled. */
  readonly dueAt: string | null;
  /** False when the message had this state already. */
  readonly changed: boolean;
}
