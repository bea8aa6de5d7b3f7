/** `/api/v1/dlq…`: dead letters. */
import type { MessageHeaders, PushResult } from './push.ts';

/** A dead letter: the message, and the error with which a group failed it. */
export interface DeadLetter<T = unknown> {
  /** A UUID of version 7. */
  readonly id: string;
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** When the message was stored: ISO time, microseconds. */
  readonly createdAt: string;
  /** The group. */
  readonly consumerGroup: string;
  /** Position in the partition, from 0. */
  readonly offset: number;
  /** UUID of the message. */
  readonly messageId: string;
  /** Headers of the push; absent when there were none. */
  readonly headers?: MessageHeaders;
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** The payload. */
  readonly data: T;
  /** As `data`. */
  readonly payload?: T;
  /** Error text of the last failed delivery. */
  readonly errorMessage: string;
  /** Failures counted before the message was dead-lettered. */
  readonly retryCount: number;
  /** ISO time at which the message was dead-lettered. */
  readonly failedAt: string;
  /** True if the payload is stored encrypted. */
  readonly isEncrypted?: boolean;
}

/** A page of dead letters, newest failure first. */
export interface DeadLetterPage<T = unknown> {
  /** The rows of the page. */
  readonly messages: readonly DeadLetter<T>[];
  /** Number of all matching dead letters, not only of this page. */
  readonly total: number;
  /** Present with `where`. False: the search ended early, and `total` is a lower bound. */
  readonly totalIsExact?: boolean;
  /** The requested values, or the defaults. */
  readonly pagination?: { readonly limit: number; readonly offset: number };
}

/** The body of a replay; it may be left out. */
export interface ReplayBody {
  /** Another queue. Default: where the message came from. */
  readonly queue?: string | null;
  /** Another partition. */
  readonly partition?: string | null;
  /** False: only the group that failed the message receives it. Default true. */
  readonly toAllGroups?: boolean | null;
}

/** Result of replaying one dead letter. */
export interface ReplayResult {
  /** Always true; a refused replay gets an error response. */
  readonly success?: boolean;
  /** `duplicate`: the destination has it already, and the dead letter stays. */
  readonly result: 'moved' | 'duplicate';
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** The group. */
  readonly consumerGroup: string;
  /** ID of the dead letter. */
  readonly dlqId: string;
  /** transactionId of the dead letter. */
  readonly originalTransactionId: string;
  /** The result of the push. */
  readonly replayedAs: PushResult;
  /** True when the dead letter was removed. */
  readonly dlqRowRemoved: boolean;
}

/** The body of a redrive: which dead letters are replayed, and where to. */
export interface RedriveBody {
  /** Name of the queue. */
  readonly queue: string;
  /** Only dead letters of this partition. Default: of all partitions. */
  readonly partition?: string | null;
  /** Only dead letters of this group. Default: of all groups. */
  readonly consumerGroup?: string | null;
  /** A substring of the error. */
  readonly error?: string | null;
  /** A whole cause, as `analytics/dlq-signatures` lists it with `keepStatusCodes`. */
  readonly cause?: string | null;
  /** Bounds of the time of failure, inclusive: ISO times. */
  readonly from?: string | null;
  readonly to?: string | null;
  /** Maximum messages to replay, at least 1. */
  readonly max?: number | null;
  /** Messages per second, at least 0.001. Default: unlimited. */
  readonly perSecond?: number | null;
  /** Default: the queue and partition of each message. */
  readonly destination?: { readonly queue?: string | null; readonly partition?: string | null } | null;
  /** True: every group gets the messages. Default: true when the destination is another queue, else false. */
  readonly toAllGroups?: boolean | null;
  /** True: only count the dead letters. */
  readonly dryRun?: boolean;
}

/** The request of a redrive, repeated in its responses; null: not given. */
interface RedriveRequest {
  readonly queue?: string;
  readonly partition?: string | null;
  readonly consumerGroup?: string | null;
  readonly error?: string | null;
  /** Absent unless it was given. */
  readonly cause?: string;
  readonly from?: string | null;
  readonly to?: string | null;
  readonly max?: number | null;
  readonly perSecond?: number | null;
  readonly toAllGroups?: boolean;
  readonly destination?: { readonly queue: string | null; readonly partition: string | null } | null;
}

/** `failed`: the broker stopped, or its log failed; messages that were moved stay moved. */
export type RedriveState = 'running' | 'done' | 'cancelled' | 'failed';

/** A redrive: many dead letters replayed by the broker. */
export interface Redrive extends RedriveRequest {
  /** A UUID of version 7. */
  readonly id: string;
  /** State of the redrive. */
  readonly state: RedriveState;
  /** Messages replayed. */
  readonly moved: number;
  /** Messages that the destination had already. */
  readonly duplicates: number;
  /** Messages that could not be replayed. */
  readonly failed: number;
  /** ISO time. */
  readonly startedAt: string;
  /** ISO time; null while it runs. */
  readonly endedAt: string | null;
  /** The last failure; null: none. */
  readonly lastError: string | null;
}

/** A response with one redrive. */
export interface ShownRedrive {
  /** Always true. */
  readonly success: true;
  /** The redrive. */
  readonly redrive: Redrive;
}

/** Response to a redrive or purge with `dryRun`. */
export interface DeadLetterCount {
  /** Always true. */
  readonly success: true;
  /** Always true. */
  readonly dryRun: true;
  /** Number of dead letters that would be replayed or deleted. */
  readonly matched: number;
}

/** Response to deleting the dead letters of a message, queue or group. Names that were not given are absent or null. */
export interface DeletedDeadLetters {
  /** Always true. */
  readonly success: true;
  /** Number of deleted dead letters. */
  readonly deleted: number;
  /** The message, as it was named. */
  readonly partitionId?: string;
  readonly transactionId?: string;
  /** The queue, and the group on it. */
  readonly queue?: string;
  readonly consumerGroup?: string | null;
}
