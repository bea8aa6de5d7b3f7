/** Calls about one partition or one of its messages: delete, rate limit, cancel and status. */

/** What deleting a partition removed, or would remove. */
export interface PartitionDeletion {
  readonly queue: string;
  readonly partition: string;
  readonly dryRun: boolean;
  /** False if the name had no partition, timers, keys or rate limit. */
  readonly existed: boolean;
  /** Retained messages, consumed or not. */
  readonly messages: number;
  readonly deadLetters: number;
  readonly timers: number;
  /** Partition-scoped keys and rows of stream state. */
  readonly keys: number;
  /** Queues that read this queue or link to it. If there are any, the deletion needs `force`. */
  readonly readers: readonly { readonly queue: string }[];
}

/** Erases the oldest records of a partition. */
export interface PartitionTruncationBody {
  /** The first offset that stays; at most the partition's next offset. */
  readonly before: number;
  /** Truncates even if a group has not passed those records, or other queues read this one or link to it. */
  readonly force?: boolean;
  /** Erases nothing, but creates the partition with `before` as its first offset. One that exists stays as it is. */
  readonly create?: boolean;
}

/** What a truncation removed. */
export interface PartitionTruncation {
  readonly queue: string;
  readonly partition: string;
  /** The oldest offset that is retained now. */
  readonly logStartOffset: number;
  readonly messages: number;
  readonly deadLetters: number;
}

/** Sets the rate limit of one partition, which need not exist yet. */
export interface PartitionRateBody {
  /** Messages per second for each group. 0 = no limit; null = the queue's `maxPerSecondPerPartition`. */
  readonly maxPerSecond: number | null;
}

/** The rate limit of one partition. */
export interface PartitionRate {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** The limit in effect, in messages per second for each group; 0 = no limit. */
  readonly maxPerSecond: number;
  /** True if the partition has its own limit, and false if it has the queue's. */
  readonly overridden: boolean;
}

/** The result of cancelling a message. */
export interface MessageCancellation {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** Offset of the message. */
  readonly offset: number;
  /** False if the message was already cancelled, or every group had completed it. */
  readonly changed: boolean;
  /** Groups that had already acked, dead-lettered or skipped the message. */
  readonly processedBy: readonly string[];
  /** Groups whose workers held the message. They may still ack it, but it is not retried. */
  readonly leasedBy: readonly string[];
  /** The same for reading queues that have the message. The target of a `link` is listed only if it was working on it. */
  readonly readers: readonly {
    readonly queue: string;
    readonly processedBy: readonly string[];
    readonly leasedBy: readonly string[];
  }[];
}

/**
 * The state of a message in one group.
 *
 * - `pending`: waiting for a worker, for earlier messages, or for a pause or rate limit to end.
 * - `delayed`: not due yet, or suspended.
 * - `leased`: a worker holds it.
 * - `retrying`: it was delivered before, and will be delivered again.
 * - `completed`: the group is past it, and has no dead letter for it. `outcome` tells whether it succeeded.
 * - `dead`: it is in the dead-letter queue.
 * - `cancelled`: it was cancelled.
 * - `unknown`: the partition has no such message, retention removed it, or it does not match the group's filter.
 */
export type MessageState = (typeof messageStates)[number];

export const messageStates = [
  'pending',
  'delayed',
  'leased',
  'retrying',
  'completed',
  'dead',
  'cancelled',
  'unknown',
] as const;

/**
 * How a message has ended in one group.
 *
 * - `succeeded`: a worker acked it as completed, or it was delivered with `autoAck`.
 * - `failed`: it is in the dead-letter queue.
 * - `cancelled`: it was cancelled.
 * - `expired`: its `ttl` or retention ended before a worker completed it.
 * - `conflated`: the group got a newer message instead.
 * - `skipped`: a seek moved the group past it, or the group started later.
 * - `dropped`: it failed, and the queue keeps no dead letters.
 * - `purged`: it failed, and its dead letter was deleted.
 * - `replayed`: it failed, and its dead letter was pushed again as a new message.
 * - `unknown`: the broker does not know the message, or no longer knows how it ended.
 */
export type MessageOutcome = (typeof messageOutcomes)[number];

export const messageOutcomes = [
  'succeeded',
  'failed',
  'cancelled',
  'expired',
  'conflated',
  'skipped',
  'dropped',
  'purged',
  'replayed',
  'unknown',
] as const;

export const unfinishedPhases = ['queued', 'delayed', 'running', 'retrying', 'waiting'] as const;

/**
 * Where a job stands. After its end, that is its outcome.
 *
 * - `queued`: it needs only a worker, or its turn in the partition.
 * - `delayed`: it is not due yet.
 * - `running`: a worker has its lease.
 * - `retrying`: an attempt has failed, and another will follow.
 * - `waiting`: it is suspended until a time, an event or the end of its children.
 */
export type JobPhase = (typeof unfinishedPhases)[number] | MessageOutcome;

export const jobPhases: readonly JobPhase[] = /* @__PURE__ */ [unfinishedPhases, messageOutcomes].flat();

/** A failed attempt. */
export interface AttemptError {
  /** Counts from 1, and again after each suspension or redrive. */
  readonly attempt: number;
  readonly error: string | null;
  /** ISO time of the failure. */
  readonly at: string;
}

/** What has happened to a message in one group. */
export interface DeliveryStatus {
  readonly queue: string;
  readonly partition: string;
  /** `__QUEUE_MODE__` for consumers without a group. */
  readonly group: string;
  readonly state: MessageState;
  /** True for `completed`, `dead`, `cancelled` and `unknown`. A wait that times out returns false, also with `waitIfUnknown`. */
  readonly final: boolean;
  /** Present if `final`. */
  readonly outcome?: MessageOutcome;
  /** Where it stands. */
  readonly phase?: JobPhase;
  /** ISO time of the push; absent for `unknown`. */
  readonly enqueuedAt?: string;
  /** ISO time at which the latest attempt began. Once that is over, only queues with `forgetAfterSeconds` keep it. */
  readonly startedAt?: string;
  /** ISO time at which it was dead-lettered, or on a queue with `forgetAfterSeconds` also completed or cancelled. */
  readonly finishedAt?: string;
  /** The consumer name of the latest attempt, kept like `startedAt`. */
  readonly worker?: string;
  /** The job's priority, while its message is stored. A unique job has the highest of its calls. */
  readonly priority?: number;
  /** Of a unique job: the message ID that all its calls share. */
  readonly messageId?: string;
  /** Up to ten recent failures from the message's log, oldest first. */
  readonly errors?: readonly AttemptError[];
  /** In the phase `waiting`: the `waitsFor` of the ack. */
  readonly waitsFor?: unknown;
  /** On a queue with `forgetAfterSeconds`: why the result of the ack is missing. */
  readonly resultError?: string;
  /** Offset in the partition; null for `unknown`, and if only the result is left. */
  readonly offset: number | null;
  /** Deliveries so far, or the failures of a dead letter; null if not known. */
  readonly attempts: number | null;
  /** The error of the last failure. Unless the state is `dead`, it is cut to 200 characters. */
  readonly lastError: string | null;
  /** ISO time before which the message is not delivered; null if no such time is known. */
  readonly nextDeliveryAt: string | null;
  /** Present while the message is suspended: until `nextDeliveryAt`, or until its log has `untilEvents` events. */
  readonly suspension?: { readonly untilEvents: number | null };
  /** Present if the message has a log: the number of its entries, and of those from outside. */
  readonly log?: { readonly length: number; readonly events: number };
  /** What the worker reported last; absent if it has reported nothing, or that has expired. */
  readonly progress?: unknown;
  /** With `progress`: rises with each report. Send it as `progressAfter` to wait for the next. */
  readonly progressVersion?: number;
  /** With `completed`: the result of the ack; absent if it had none, or that has expired. */
  readonly result?: unknown;
  /** Of the pauses that keep it from being delivered, the one that ends last. */
  readonly pause?: StatusPause;
  /** The payload, if the queue is a task queue, and the request is for this message alone and has no `waitMs`. */
  readonly data?: unknown;
  /** With `data`. */
  readonly headers?: Readonly<Record<string, string>> | null;
}

/** A pause that holds a message. */
export interface StatusPause {
  /** What is paused. */
  readonly scope: 'queue' | 'group' | 'account' | 'partition';
  /** ISO time at which it ends by itself, or null. */
  readonly until: string | null;
  /** The operator's name or `RetryLater`. Like `reason`, it is null for a token that is short-lived or limited to some partitions. */
  readonly by: string | null;
  readonly reason: string | null;
}

/** Asks for the statuses of many messages. */
export interface StatusesBody {
  /** At most 1,024. */
  readonly entries: readonly {
    /** Name of the queue. */
    readonly queue: string;
    /** Name of the partition. */
    readonly partition: string;
    /** A transactionId or a message ID. */
    readonly id: string;
    /** Default: the default group. */
    readonly group?: string | null;
    /** The wait goes on while this message is unknown. */
    readonly waitIfUnknown?: boolean;
  }[];
  /** Waits up to this long, at most a minute, until one of the messages is final. Default 0. Gets 409 if a queue may remove finished messages within a minute. */
  readonly waitMs?: number;
}

/** The statuses of many messages. */
export interface Statuses {
  /** In the order of the entries. The list ends early after 8 MiB of results: ask again for the rest. */
  readonly statuses: readonly DeliveryStatus[];
}
