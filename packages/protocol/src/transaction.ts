/** `POST /api/v1/transaction`: its operations take effect together or not at all. */
import type { AckItem } from './ack.ts';
import type { ErrorBody } from './errors.ts';
import type { KvOperationBody, KvPreconditionLost, KvResult } from './kv.ts';
import type { NewMessage } from './push.ts';
import type { LinkOperation, LinkResult } from './reading-queues.ts';
import type { TimerOperationBody, TimerResult } from './timers.ts';

/** Settles a delivered message, in the group that its delivery was for. */
export interface TransactionAck extends AckItem {
  readonly type: 'ack';
  /** Missing or null: queue mode. */
  readonly consumerGroup?: string | null;
}

/** Stores messages. The fields of a single one may also stand in the operation itself. */
export interface TransactionPush {
  readonly type: 'push';
  readonly items: readonly NewMessage[];
}

/** The body of a transaction. */
export interface TransactionBody {
  readonly operations: readonly (TransactionAck | TransactionPush | LinkOperation)[];
  /** Ids of leases: nothing is done unless each of them is live. An ack without a lease gets the only one that is named. */
  readonly requiredLeases?: readonly string[];
  /** At most 64 operations on 256 keys. `getPrefix` is not among them. */
  readonly kv?: readonly KvOperationBody[];
  /** At most 256 operations, each on another timer. */
  readonly timers?: readonly TimerOperationBody[];
  /** Positions of groups that read by offset. */
  readonly positions?: readonly TransactionPosition[];
}

/** Moves a group in one partition; a lease that it has there ends. */
export interface TransactionPosition {
  /** Name of the queue, which must exist. */
  readonly queue: string;
  /** Name of the partition; missing, null or empty: `Default`. */
  readonly partition?: string | null;
  /** The group. */
  readonly consumerGroup: string;
  /** The next message that the group is to get. Outside of the partition it counts as its start or end. Null removes the position. */
  readonly offset: number | null;
  /** Text of at most 4096 bytes, shown with the position until the group moves on; missing or null: none. */
  readonly metadata?: string | null;
}

/** Result of one acknowledgement in a transaction that was done. */
export interface TransactionAckResult {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'ack';
  readonly success: true;
  /** Names the message in its partition. */
  readonly transactionId: string;
  readonly error: null;
  /** This ack made the message a dead letter. */
  readonly dlq: boolean;
  /** The lease of the message's partition is gone after this ack; absent: the broker does not say. */
  readonly leaseReleased?: boolean;
}

/** Result of one pushed item in a transaction that was done. */
export interface TransactionPushResult {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'push';
  readonly success: true;
  /** As it was sent, or the message id. */
  readonly transactionId: string;
  /** UUID of the message. */
  readonly messageId: string;
  /** The queue. */
  readonly queueName: string;
  /** Position in the partition; absent: the broker does not say. */
  readonly offset?: number;
  /** An earlier item of the transaction has the same transactionId and partition: there is one message. */
  readonly duplicate?: true;
}

/** The result of an operation on keys. `index` counts all results. */
export type TransactionKvResult = KvResult & {
  readonly type: 'kv';
  /** Place of the operation in `kv`, from 0. */
  readonly opIndex: number;
};

/** The result of an operation on a timer. */
export type TransactionTimerResult = TimerResult & {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'timer';
  /** Place of the operation in `timers`, from 0. */
  readonly opIndex: number;
};

/** The result of a position. */
export interface TransactionPositionResult {
  /** Position among all results, from 0. */
  readonly index: number;
  readonly type: 'position';
  /** Place in `positions`, from 0. */
  readonly opIndex: number;
  readonly success: true;
}

/** Answer to a transaction that was done. */
export interface TransactionDone {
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
 *   rejected_ack    a message cannot be settled: its lease is over, or it was settled before; or a required lease is over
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
  | 'queue_not_found'
  | 'source_gone'
  | 'source_mismatch'
  | 'reading_queue'
  | 'too_large'
  | 'name_too_long'
  | 'timer_horizon_exceeded'
  | 'bad_request';

/** Answer to a transaction of which nothing was done; its status is 200 all the same. */
export interface TransactionRolledBack extends Partial<Omit<KvPreconditionLost, 'reason' | 'failedIndex'>> {
  /** UUID of this call. */
  readonly transactionId: string;
  readonly success: false;
  readonly reason: RollbackReason | (string & {});
  /** For people. */
  readonly error: string;
  /**
   * The messages that the transaction pushes are stored, and those that it acknowledges are settled. Most likely an earlier try was done. Absent: it is not, or the broker does not say.
   */
  readonly alreadyDone?: true;
  /**
   * With the reason `duplicate`: all messages that the transaction pushes are stored, whether those that it acknowledges are
   * settled or not. Absent: some are not, or the broker does not say.
   */
  readonly alreadyPushed?: true;
  /** `index` of the result that the refused item would have had; absent when no single item is the reason. */
  readonly failedIndex?: number;
  readonly results: readonly [];
}

/** `POST /api/v1/transaction/batch`: independent transactions in one request. */
export interface TransactionBatchBody {
  /** At most 256, which name at most 1,024 keys together. */
  readonly transactions: readonly Partial<TransactionBody>[];
}

/** What `POST /api/v1/transaction` responds to one transaction of a batch. */
export interface TransactionBatchItem {
  /** The HTTP status. */
  readonly status: number;
  /** The `Retry-After` header, if any. */
  readonly retryAfterSeconds?: number;
  readonly body: TransactionDone | TransactionRolledBack | ErrorBody;
}

export interface TransactionBatchResult {
  /** One for each transaction, in their order. */
  readonly responses: readonly TransactionBatchItem[];
}
