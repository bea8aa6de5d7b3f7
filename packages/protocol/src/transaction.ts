/** `POST /api/v1/transaction`: its operations take effect together or not at all. */

import type { AckItem } from './ack.ts';
import type { ErrorBody } from './errors.ts';
import type { FeedPosition } from './feed.ts';
import type { KvOperationBody, KvPreconditionLost, KvResult } from './kv.ts';
import type { ConditionalMessage, NewMessage } from './push.ts';
import type { LinkOperation, LinkResult } from './reading-queues.ts';
import type { TimerOperationBody, TimerResult } from './timers.ts';

/** Acks or nacks a delivered message, in the group that it was delivered to. */
export interface TransactionAck extends AckItem {
  readonly type: 'ack';
  /** Missing or null: the default group. */
  readonly consumerGroup?: string | null;
}

/** Stores messages. The fields of a single item may also be in the operation itself. */
export interface TransactionPush {
  readonly type: 'push';
  readonly items: readonly NewMessage[];
}

/** Like {@link TransactionPush}, for items that may have an `expectedOffset`. */
export interface TransactionAppend {
  readonly type: 'append';
  readonly items: readonly ConditionalMessage[];
}

/** The body of a transaction. */
export interface TransactionBody {
  readonly operations: readonly (TransactionAck | TransactionPush | TransactionAppend | LinkOperation)[];
  /** Lease IDs that must be live. If the transaction names only one lease, acks without `leaseId` use it. */
  readonly requiredLeases?: readonly string[];
  /** At most 64 operations on 256 keys, except `getPrefix`. */
  readonly kv?: readonly KvOperationBody[];
  /** At most 256 operations, each on a different timer. */
  readonly timers?: readonly TimerOperationBody[];
  /** Positions of groups that read by offset. */
  readonly positions?: readonly TransactionPosition[];
}

/** Sets a group's position in one partition, and ends its lease there. */
export interface TransactionPosition {
  /** Name of the queue, which must exist. */
  readonly queue: string;
  /** Name of the partition; missing, null or empty: `Default`. */
  readonly partition?: string | null;
  /** The group. */
  readonly consumerGroup: string;
  /** Offset of the group's next message, clamped to the partition. Null removes the position. */
  readonly offset: number | null;
  /** A string of at most 4096 bytes, shown with the position until the group advances; missing or null: none. */
  readonly metadata?: string | null;
}

/** Result of one ack in a committed transaction. */
export interface TransactionAckResult {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'ack';
  readonly success: true;
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  readonly error: null;
  /** This ack dead-lettered the message. */
  readonly dlq: boolean;
  /** This ack ended the lease of the message's partition. Not every broker sends it. */
  readonly leaseReleased?: boolean;
  /** Only for an ack with a `result`: null if it is stored, else why not. The transaction commits either way. */
  readonly resultError?: string | null;
  /** Present if the `result` was not stored because the message was cancelled. */
  readonly cancelled?: true;
}

/** Result of one pushed item in a committed transaction. */
export interface TransactionPushResult {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'push';
  readonly success: true;
  /** As it was sent, or the message ID. */
  readonly transactionId: string;
  /** UUID of the message. */
  readonly messageId: string;
  /** The queue. */
  readonly queueName: string;
  /** Offset in the partition. Not every broker sends it. */
  readonly offset?: number;
  /** An earlier item of the transaction has the same transactionId and partition: there is one message. */
  readonly duplicate?: true;
}

/** The result of an operation on keys. `index` counts all results. */
export type TransactionKvResult = KvResult & {
  readonly type: 'kv';
  /** Index of the operation in `kv`, from 0. */
  readonly opIndex: number;
};

/** The result of an operation on a timer. */
export type TransactionTimerResult = TimerResult & {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'timer';
  /** Index of the operation in `timers`, from 0. */
  readonly opIndex: number;
};

/** The result of a position. */
export interface TransactionPositionResult {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'position';
  /** Index in `positions`, from 0. */
  readonly opIndex: number;
  readonly success: true;
}

/** Response to a committed transaction. It has a position if it has pushes. */
export interface TransactionDone extends Partial<FeedPosition> {
  /** UUID of this call. */
  readonly transactionId: string;
  readonly success: true;
  /** One for each ack and for each pushed item, in their order; then one for each operation on keys and on timers, and for each position. */
  readonly results: readonly (
    | TransactionAckResult
    | TransactionPushResult
    | LinkResult
    | TransactionKvResult
    | TransactionTimerResult
    | TransactionPositionResult
  )[];
}

/**
 * Reason why nothing was done.
 *
 *   rejected_ack    a message cannot be acked: its lease has ended, or it was acked before; or a required lease has ended
 *   duplicate       a partition holds a message with a pushed transactionId: most likely an earlier try was done
 *   kv_precondition  a required operation on a key did not apply
 *   queue_not_found  there is no such queue to have a position in
 *   source_gone     the message that a link names does not exist
 *   source_mismatch  the message at a link's offset has another transactionId
 *   reading_queue   a push or link targets a reading queue
 *   too_large       the messages for one partition are larger than one append may be
 *   name_too_long   a name is over the name budget
 *   timer_horizon_exceeded  a timer would fire in more than a hundred years
 *   bad_request     something in the body is not accepted
 */
export type RollbackReason =
  | 'rejected_ack'
  | 'duplicate'
  | 'kv_precondition'
  | 'offset_conflict'
  | 'queue_not_found'
  | 'source_gone'
  | 'source_mismatch'
  | 'reading_queue'
  | 'too_large'
  | 'name_too_long'
  | 'timer_horizon_exceeded'
  | 'bad_request';

/** Response to a transaction that was rolled back. Its status is also 200. */
export interface TransactionRolledBack extends Partial<Omit<KvPreconditionLost, 'reason' | 'failedIndex'>> {
  /** UUID of this call. */
  readonly transactionId: string;
  readonly success: false;
  readonly reason: RollbackReason | (string & {});
  /** A human-readable message. */
  readonly error: string;
  /**
   * The transaction's messages are already stored and its acks applied, most likely by an earlier attempt. Otherwise
   * absent. Not every broker sends it.
   */
  readonly alreadyDone?: true;
  /**
   * With the reason `duplicate`: all of the transaction's messages are already stored, whether or not its acks were
   * applied. Otherwise absent. Not every broker sends it.
   */
  readonly alreadyPushed?: true;
  /** `index` of the result that the refused item would have had; absent when no single item is the reason. */
  readonly failedIndex?: number;
  /** With the reason `offset_conflict`: the next offset of that item's partition. */
  readonly nextOffset?: number;
  readonly results: readonly [];
}

/** `POST /api/v1/transaction/batch`: independent transactions in one request. */
export interface TransactionBatchBody {
  /** At most 256, which name at most 1,024 keys together. */
  readonly transactions: readonly Partial<TransactionBody>[];
  /** The `Idempotency-Key` of each transaction, in the same order. */
  readonly idempotencyKeys?: readonly string[];
}

/** What `POST /api/v1/transaction` responds to one transaction of a batch. */
export interface TransactionBatchItem {
  /** The HTTP status. */
  readonly status: number;
  /** The error is recorded under the transaction's idempotency key, so no attempt has committed. */
  readonly final?: true;
  /** The `Retry-After` header, if any. */
  readonly retryAfterSeconds?: number;
  readonly body: TransactionDone | TransactionRolledBack | ErrorBody;
}

export interface TransactionBatchResult {
  /** One for each transaction, in their order. */
  readonly responses: readonly TransactionBatchItem[];
}
