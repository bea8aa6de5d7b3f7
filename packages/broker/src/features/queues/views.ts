/** Inputs and outputs of the operations on queues. Times in microseconds, sizes in bytes. */

import type { Block, FilteredGroup, GroupBounds, QueueOptionName, QueueOptions } from '@lanemq/protocol';
import type { PartitionPage, RouteView } from '../../engine/mod.ts';

export interface MessageCounts {
  total: number;
  pending: number;
  processing: number;
  completed: number;
  deadLetter: number;
  /** Only in Queen MQ's counts: pending messages that no group or reading queue will get. */
  unread?: number;
}

/** What a group has done in the partitions of one queue. */
export interface ReaderCounts {
  readonly group: string;
  /** Groups with a higher rank count first: registered ones with a name before queue mode, and both before all others. */
  readonly rank: number;
  /** Messages that the group has not settled, as far as it has positions. */
  readonly pending: number;
  /** Messages in partitions in which an unregistered group has no position. */
  readonly elsewhere: number;
  readonly processing: number;
  /** Messages that it settled. */
  readonly consumed: number;
}

export interface QueueSummary {
  readonly route?: RouteView;
  readonly id: string;
  readonly name: string;
  readonly namespace: string;
  readonly task: string;
  readonly createdAtUs: number;
  readonly partitionCount: number;
  readonly segmentCount: number;
  readonly messages: MessageCounts;
  /** The groups by which the messages may be counted. */
  readonly readers: readonly ReaderCounts[];
  readonly retainedBytes: number;
  readonly options: QueueOptions;
  /** Options that a client set, even to their default. */
  readonly setOptions: readonly QueueOptionName[];
  readonly isTaskQueue?: true;
  /** Start of the pause; 0 = not paused. */
  readonly pausedAtUs: number;
}

export interface PartitionDetail {
  readonly id: string;
  readonly pid: number;
  readonly name: string;
  readonly createdAtUs: number;
  /** Stamp of the oldest append that is kept; 0 = none. */
  readonly firstWriteAtUs: number;
  /** Stamp of the newest append; 0 = nothing was ever pushed. */
  readonly lastWriteAtUs: number;
  readonly counts: MessageCounts;
  readonly totalConsumed: number;
  readonly batchesConsumed: number;
  readonly retainedBytes: number;
  readonly pausedAtUs: number;
}

/** Configuration of a queue. */
export type ConfiguredQueue = Pick<
  QueueSummary,
  'id' | 'name' | 'namespace' | 'task' | 'options' | 'setOptions' | 'route'
> & { readonly warnings?: readonly string[] };

/** A page of the list of queues, newest first. */
export interface QueuePage {
  readonly limit: number;
  readonly offset: number;
  /** False: the messages of the queues need not be counted. */
  readonly counted: boolean;
  /** Only queues with these names. */
  readonly only?: readonly string[];
}

/** End of a list of queues. */
export interface QueueList {
  readonly total: number;
  /** False when more queues follow the page. */
  readonly isWhole: boolean;
  /** Keys of the tenant, and the memory that they take. */
  readonly keys: number;
  readonly keyBytes: number;
  /** The same for timers. */
  readonly timers: number;
  readonly timerBytes: number;
}

export interface QueuePartitions {
  readonly queue: string;
  readonly page: PartitionPage;
}

export interface DepthRequest extends QueuePartitions {
  readonly group: string;
  /** Count as Queen MQ does: for `group`, or for the slowest group of each partition. */
  readonly asQueen?: 'group' | 'slowest';
}

/** `after` or `afterEach` of the next page; null = this was the last page. */
export type NextPartitions = number | readonly number[] | null;

export interface QueueDetail extends QueueSummary {
  readonly partitions: readonly PartitionDetail[];
  readonly partitionsNext: NextPartitions;
}

export interface QueueDepth extends FilteredGroup {
  readonly queue: string;
  readonly group: string;
  /** Messages that are not leased. */
  readonly pending: number;
  readonly processing: number;
  /** Part of `pending` that a pop could get now if nothing were paused and the group were below its limits. */
  readonly ready: number;
  readonly partitionsPending: number;
  readonly partitionsReady: number;
  /** Paused partitions that hold messages. */
  readonly partitionsPaused: number;
  /** Reasons why the group gets nothing of the queue now. */
  readonly blockedBy: readonly Block[];
  readonly bounds: GroupBounds | null;
  readonly conflation: boolean;
  /** See `MessageCounts`. */
  readonly unread?: number;
  readonly partitions: readonly {
    readonly partition: string;
    readonly pid: number;
    readonly createdAtUs: number;
    readonly pending: number;
    readonly processing: number;
    readonly ready: number;
    readonly paused: boolean;
  }[];
  readonly partitionsNext: NextPartitions;
}

export interface UnreadMessages {
  readonly group: string;
  readonly unread: number;
}

/** What a queue holds. */
export interface QueueContents {
  readonly partitions: number;
  readonly messages: number;
  readonly deadLetters: number;
  /** `unread`: messages that the group has not settled. */
  readonly groups: readonly UnreadMessages[];
  /** Queues that read this one or link to it. Older brokers omit it. */
  readonly readers?: readonly string[];
}

export interface QueueSizes {
  readonly queue: string;
  readonly retainedBytes: number;
  readonly partitions: readonly {
    readonly name: string;
    readonly pid: number;
    readonly createdAtUs: number;
    readonly bytes: number;
  }[];
  readonly partitionsNext: NextPartitions;
}
