/** `POST /api/v1/configure` and `/api/v1/resources/queues…`: queues, their partitions, and their metrics. */
import type { QueueOptionChanges, QueueOptions } from './queue-options.ts';
import type { FilteredGroup, QueueRoute, ReadingOptions } from './reading-queues.ts';

/** The body of configure. Options may also be at the top level. */
export interface ConfigureBody {
  /** Name of the queue, which is created when it does not exist. */
  readonly queue: string;
  /** Label of the queue; missing, null or empty: unchanged. A label inside `options` overrides this one. */
  readonly namespace?: string | null;
  /** Second label. */
  readonly task?: string | null;
  /** `merge` keeps options that are not named, `replace` resets them. Default `merge`. */
  readonly mode?: 'merge' | 'replace';
  readonly options?: QueueOptionChanges & ReadingOptions;
}

/** All options of a queue. `maxQueueSize` is an alias of `maxSize`. */
export type ShownOptions = QueueOptions & { readonly maxQueueSize?: number };

/** Response to a configure: the queue after the change. */
export interface QueueConfiguration {
  /** Present if the queue reads others, is read, or has messages that are linked to. */
  readonly route?: QueueRoute;
  /** With `route`: its backfill is still running. */
  readonly catchingUp?: boolean;
  /** Always true. */
  readonly configured: true;
  /** UUID of the queue. */
  readonly queueId: string;
  /** Always null. */
  readonly partitionId?: null;
  /** Name of the queue. */
  readonly queue: string;
  /** Label of the queue; empty: none. */
  readonly namespace: string;
  /** Second label; empty: none. */
  readonly task: string;
  /** Always `segments`. */
  readonly storage?: string;
  /** All options of the queue. */
  readonly options: ShownOptions;
  /**
   * Names of the options that were set explicitly. The others may have another value in effect: see
   * docs/reference/options.md.
   */
  readonly setOptions?: readonly string[];
  /** Warnings about options that are unlikely to have the intended effect. The SDK logs each. */
  readonly warnings?: readonly string[];
}

/** Response to deleting a queue. A missing queue is not an error. */
export interface QueueDeletion {
  /** True when something was removed. */
  readonly deleted: boolean;
  /** True when the queue existed. */
  readonly existed: boolean;
  /** Name of the queue. */
  readonly queue: string;
  /** A human-readable message; absent if the queue was deleted. */
  readonly message?: string;
}

/** Response to deleting a queue with `dryRun`; nothing was changed. */
export interface QueueDeletionCount {
  /** Always true. */
  readonly dryRun: true;
  /** False: there is no such queue. */
  readonly existed: boolean;
  readonly queue: string;
  readonly partitions: number;
  /** Retained messages. */
  readonly messages: number;
  readonly deadLetters: number;
  /** The groups, each with its number of unacked messages. */
  readonly groups: readonly { readonly group: string; readonly unread: number }[];
  /** Queues that read this one or link to it, and would lose its messages. If present, the deletion needs `force`. */
  readonly readers?: readonly { readonly queue: string }[];
}

/** Messages by state, for the named group with the highest lag, or for the default group if there is none. */
export interface MessageCounts {
  /** All retained messages. */
  readonly total: number;
  /** Messages neither leased nor acked. */
  readonly pending: number;
  /** Leased messages. */
  readonly processing: number;
  /** Acked messages. */
  readonly completed: number;
  /** Dead letters. */
  readonly deadLetter: number;
}

/** A queue as listed with `?stats=lanes`. */
export interface LaneRow {
  /** A UUID of version 7. */
  readonly id: string;
  /** Name of the queue. */
  readonly name: string;
  /** As `name`. */
  readonly queue?: string;
  /** Number of partitions. */
  readonly partitions: number;
  /** When it was created: ISO time, microseconds. */
  readonly createdAt: string;
}

/** Fields of a queue that its list and its detail share. */
interface QueueFacts {
  /** Present if the queue reads others, is read, or has messages that are linked to. */
  readonly route?: QueueRoute;
  /** A UUID of version 7. */
  readonly id: string;
  /** Name of the queue. */
  readonly name: string;
  /** As `name`. */
  readonly queue?: string;
  /** Label of the queue; empty: none. */
  readonly namespace: string;
  /** Second label; empty: none. */
  readonly task: string;
  /** Always `segments`. */
  readonly storage?: string;
  /** Segments of the whole log, and messages of the queue. */
  readonly segments?: { readonly segments: number; readonly messages: number };
  /** Bytes of retained payloads. */
  readonly retainedBytes: number;
  /** All options of the queue. */
  readonly options: ShownOptions;
  /**
   * Names of the options that were set explicitly. The others may have another value in effect: see
   * docs/reference/options.md.
   */
  readonly setOptions?: readonly string[];
  /** When it was created: ISO time, microseconds. */
  readonly createdAt: string;
  /** True while deliveries are paused. */
  readonly paused?: boolean;
  /** ISO time of the pause; null when not paused. */
  readonly pausedAt?: string | null;
  /** Present once a producer or a worker of tasks has declared the queue. */
  readonly isTaskQueue?: true;
}

/** One row of the queue list. */
export interface QueueRow extends QueueFacts {
  /** Number of partitions. */
  readonly partitions: number;
  /** Messages of the queue. */
  readonly messages: MessageCounts;
}

/** Fields after the rows of a list of queues. */
export interface QueueListEnd {
  /** Number of all queues. */
  readonly total: number;
  /** True if there are more queues after this page. */
  readonly queuesTruncated: boolean;
  /** `lanes` with `stats=lanes`; otherwise absent. */
  readonly stats?: string;
  /** Number of keys, and their memory; absent with `stats=lanes`. */
  readonly kvRows?: number;
  readonly kvBytes?: number;
  /** Number of timers, and their memory; absent with `stats=lanes`. */
  readonly timerRows?: number;
  readonly timerBytes?: number;
}

/** A page of queues, newest first. */
export interface QueueList<Row = QueueRow> extends QueueListEnd {
  /** The rows of the page. */
  readonly queues: readonly Row[];
}

/** A partition in the detail of its queue. */
export interface PartitionRow {
  /** A UUID. */
  readonly id: string;
  /** Name of the partition. */
  readonly name: string;
  /** When it was created: ISO time, microseconds. */
  readonly createdAt: string;
  /** Number of retained messages. */
  readonly messages: number;
  /** Messages by state; failed ones are not counted. */
  readonly stats: MessageCounts & { readonly failed: null };
  /** Consumption by groups. */
  readonly cursor: { readonly totalConsumed: number; readonly batchesConsumed: number };
  /** ISO time of the newest message; null: there was never one. */
  readonly lastActivity: string | null;
  /** ISO time of the oldest retained message; null: none. */
  readonly oldestMessage: string | null;
  /** As `lastActivity`. */
  readonly newestMessage: string | null;
  /** Bytes of retained payloads. */
  readonly retainedBytes: number;
  /** True while deliveries are paused. */
  readonly paused: boolean;
  /** ISO time of the pause; null when not paused. */
  readonly pausedAt: string | null;
}

/** One queue with a page of its partitions. */
export interface QueueDetail extends QueueFacts {
  /** In order of their creation. */
  readonly partitions: readonly PartitionRow[];
  /** Messages of the queue. */
  readonly messages: MessageCounts;
  /** The number of partitions in the queue. */
  readonly partitionsTotal: number;
  /** True when the page does not hold all partitions. */
  readonly partitionsTruncated: boolean;
  /** `partitionsAfter` of the next page; null on the last one. */
  readonly partitionsNext: string | null;
  /** As `messages`. */
  readonly totals: MessageCounts;
}

/** Reasons why a group gets no messages, or no more, although some are ready. */
export type Block =
  | 'queue_paused'
  | 'group_paused'
  | 'partition_paused'
  | 'leased_partitions'
  | 'rate'
  | 'account_paused'
  | 'account_leased_partitions'
  | 'account_rate';

/** A group's leases and rate in a queue, with their limits. */
export interface GroupBounds {
  /** Partitions that the group has leased. */
  readonly leasedPartitions: number;
  /** 0 = no limit. */
  readonly maxLeasedPartitions: number;
  /** Messages per second; 0 = no limit. */
  readonly maxPerSecond: number;
  /** Messages that the rate allows at this moment; null = no limit. */
  readonly allowedNow: number | null;
}

/** A group's backlog in a queue. */
export interface QueueDepth extends FilteredGroup {
  /** Name of the queue. */
  readonly queue: string;
  /** The group. */
  readonly group: string | null;
  /** Messages neither acked nor leased. */
  readonly pending: number;
  /** Leased messages. */
  readonly processing: number;
  /** Messages that a pop could lease now, regardless of pauses and limits. */
  readonly ready: number;
  /** Partitions with pending messages. */
  readonly partitionsPending: number;
  /** Partitions that a pop could lease now. */
  readonly partitionsReady: number;
  /** Paused partitions among those with messages. */
  readonly partitionsPaused?: number;
  /** Reasons why the group does not get messages that are ready. */
  readonly blockedBy?: readonly Block[];
  /** Null: the queue sets no limits for groups. */
  readonly bounds?: GroupBounds | null;
  /** True: the group gets the newest message of each partition only. */
  readonly conflation: boolean;
  /** As `pending`; for a group with conflation, one message per partition. */
  readonly effectivePending: number;
  /** As `ready`; for a group with conflation, one message per partition. */
  readonly effectiveReady: number;
  /** A page of the partitions with messages, in order of their creation. */
  readonly partitions: readonly {
    readonly partition: string;
    readonly partitionId?: string;
    readonly pending: number;
    readonly processing: number;
    readonly ready: number;
    readonly paused?: boolean;
  }[];
  /** `partitionsAfter` of the next page; null on the last one. */
  readonly partitionsNext?: string | null;
}

/** Bytes of retained payloads. */
export interface QueueSizes {
  /** Name of the queue. */
  readonly queue: string;
  /** Bytes by partition name: a page, in order of their creation. */
  readonly partitions: Readonly<Record<string, number>>;
  /** Bytes of the whole queue. */
  readonly retainedBytes: number;
  /** `partitionsAfter` of the next page; null on the last one. */
  readonly partitionsNext: string | null;
}
