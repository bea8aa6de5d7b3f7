/** `/api/v1/messages…` and `…/peek`: messages for operators. These reads lease nothing. */
import type { MessageOutcome } from './partitions.ts';
import type { MessageHeaders } from './push.ts';
import type { Block, ShownOptions } from './queues.ts';

/**
 * `dead_letter` if a group dead-lettered the message, else `completed` if the default group acked it, else
 * `processing` under a live lease of any group, else `pending`.
 */
export type MessageStatus = 'pending' | 'processing' | 'completed' | 'dead_letter';

/** Fields that lists, details and peeks of messages share. */
interface MessageFacts {
  /** A UUID of version 7. */
  readonly id: string;
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** A UUID, or null. */
  readonly traceId?: string | null;
  /** Subject of the token that pushed the message, or null. */
  readonly producerSub?: string | null;
  /** Headers of the push; absent when there were none. */
  readonly headers?: MessageHeaders;
  /** When the message was stored: ISO time; milliseconds in lists, microseconds in a peek. */
  readonly createdAt: string;
  /** Position in the partition, from 0. */
  readonly offset?: number;
  /** The payload; null if it is encrypted and the broker lacks its key. */
  readonly data: unknown;
  /** As `data`. */
  readonly payload?: unknown;
  /** False: the payload is encrypted and the broker lacks its key, or it is gone from its source queue. */
  readonly payloadAvailable?: boolean;
  /** True: the payload is stored encrypted. */
  readonly isEncrypted?: boolean;
  /** The delivery time while the message is delayed; otherwise absent. */
  readonly dueAt?: string;
  /** ISO time that the job was last rescheduled to; otherwise absent. */
  readonly movedTo?: string;
  /** True if the message was cancelled; otherwise absent. */
  readonly cancelled?: true;
}

/** A message as lists show it, with its state. */
export interface MessageRow extends MessageFacts {
  /** Fingerprint of the transactionId, 16 hexadecimal digits. */
  readonly txnHash?: string;
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** A UUID. */
  readonly partitionId: string;
  /** State of the message. */
  readonly status: MessageStatus;
  /** Status in the default group; null if that group does not consume the queue. */
  readonly queueStatus?: MessageStatus | null;
  /** Number of named groups that have consumed the message, and of all named groups. */
  readonly busStatus?: { readonly consumedBy: number; readonly totalGroups: number };
  /** Queue and partition with a slash between them. */
  readonly queuePath?: string;
  /** Label of the queue; empty: none. */
  readonly namespace?: string;
  /** Second label; empty: none. */
  readonly task?: string;
  /** The queue's option `priority`. */
  readonly queuePriority?: number;
  /** End of a live lease that covers the message: ISO time; null: none. */
  readonly leaseExpiresAt?: string | null;
  /** Offset of the first message of the append, and index of this message in the append. */
  readonly segment?: { readonly seq: number; readonly frameIdx: number };
}

/** How a queue is consumed: by the default group, by named groups, by both or by none. */
export interface ConsumptionMode {
  /** True if the default group consumes the queue. */
  readonly hasQueueMode: boolean;
  /** Number of named groups. */
  readonly busGroupsCount: number;
  /** Summary of the two fields above. */
  readonly type: 'hybrid' | 'queue' | 'bus' | 'none';
}

/** Fields after the rows of a page of messages. */
export interface MessageListEnd {
  /** Number of all matches. */
  readonly total: number;
  /** False: the search ended early, and `total` is a lower bound. */
  readonly totalIsExact: boolean;
  /** The requested values, or the defaults. */
  readonly pagination?: { readonly limit: number; readonly offset: number };
  /** How the searched queues are consumed. */
  readonly mode?: ConsumptionMode;
}

/** A page of messages, newest first. */
export interface MessageList extends MessageListEnd {
  /** The rows of the page. */
  readonly messages: readonly MessageRow[];
}

/** One message with its state in every group. */
export interface MessageDetail extends MessageRow {
  /** Error of the dead letter; null if the message is not one. */
  readonly errorMessage: string | null;
  /** Failures counted. */
  readonly retryCount: number;
  /** Options of the queue. */
  readonly queueConfig: ShownOptions;
  /** How the queue is consumed. */
  readonly mode: ConsumptionMode;
  /** Groups of the queue; `committed` is the offset of the last message that the group has consumed, −1 = none. */
  readonly consumerGroups: readonly {
    readonly name: string;
    readonly committed: number;
    readonly consumed: boolean;
    readonly leaseExpiresAt: string | null;
  }[];
}

/**
 * State of a message in one group. `dead`: it is a dead letter of the group; `held`: behind a failed message that waits for its retry; `delayed`: held by
 * `delayedProcessing` or `windowBuffer` of the queue, or because a message up to this one is delayed.
 */
export type PeekState = 'consumed' | 'dead' | 'leased' | 'held' | 'delayed' | 'cancelled' | 'ready';

/** State of a group in the partition of a peek. */
export interface PeekGroup {
  /** Name of the group. */
  readonly group: string;
  /** Offset of the last message that the group has consumed; −1 = none. */
  readonly committed: number;
  /** The live lease with its offsets; null: none. Times are ISO times. */
  readonly lease: {
    readonly leaseId: string;
    readonly since: string;
    readonly from: number;
    readonly to: number;
    readonly expiresAt: string;
  } | null;
  /** Failures counted for the group's next message. */
  readonly retryCount: number;
  /** Retries before the message is dead-lettered; null if failures are not counted. */
  readonly retryLimit: number | null;
  /** The delay after the next failure, by the queue's `retrySchedule` or `retryDelay`; null if neither is set. */
  readonly nextRetryDelayMs?: number | null;
  /** Deliveries of the group's next message. */
  readonly deliveryAttempts: number;
  /** Expired leases of the group's next message, under the retry policy `backoff`. */
  readonly lostLeases: number;
  /** Messages up to this offset are delivered one by one; null: none are. */
  readonly oneByOneThrough: number | null;
  /** End of the retry delay of a failed message: ISO time; null: none. */
  readonly heldUntil: string | null;
  /** Time until which options of the queue hold the next message: ISO time; null: none does. */
  readonly delayedUntil: string | null;
  /** Reasons why the group does not get messages that are ready. */
  readonly blockedBy: readonly Block[];
}

/** A message of a peek. */
export interface PeekRecord extends MessageFacts {
  /** True if a group has dead-lettered the message. */
  readonly deadLetter: boolean;
  /** State of the message in each group; `until` is the earliest ISO time at which the state ends, or null. */
  readonly states: readonly {
    readonly group: string;
    readonly state: PeekState;
    readonly until: string | null;
    /** With `consumed`, unless the message has succeeded: why the group is past it, such as `skipped` or `purged`. */
    readonly outcome?: MessageOutcome;
  }[];
}

/** Fields of a peek beside its records. */
export interface PeekHead {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** UUID of the partition. */
  readonly id: string;
  /** Oldest retained offset. */
  readonly logStart: number;
  /** Offset of the next record that will be written. */
  readonly nextOffset: number;
  /** Size of the page. */
  readonly limit: number;
  /** `offset` of the next page; null on the last one. */
  readonly next: number | null;
  /** State of the groups. */
  readonly groups: readonly PeekGroup[];
}

/** A page of one partition's messages, with their state in each group. */
export interface Peek extends PeekHead {
  /** In the order of their offsets. */
  readonly records: readonly PeekRecord[];
}
