/** `/api/v1/consumer-groups…`, and pausing. */
import type { FilteredGroup } from './reading-queues.ts';

/** Where a group starts, and whether it is paused. */
interface Registration extends FilteredGroup {
  /** `all`, `new`, or `timestamp`; null: only pops of single partitions, or a seek, have named the group. */
  readonly subscriptionMode: string | null;
  /** ISO time from which the group starts; null: with the oldest message. */
  readonly subscriptionTimestamp: string | null;
  /** When the group was registered: ISO time; null: never. */
  readonly subscriptionCreatedAt: string | null;
  /** True: the group gets the newest message of each partition only. */
  readonly conflation: boolean;
  /** True: nothing of the queue is delivered to the group. */
  readonly paused: boolean;
  /** ISO time of the pause; null when not paused. */
  readonly pausedAt: string | null;
  /** True: nothing of the queue is delivered to any group. */
  readonly queuePaused: boolean;
}

/** Partitions in which a group's next message has failed three times, or has been failing for a minute. */
export interface FailingLanes {
  readonly lanes: number;
  /** ISO time since which the longest-failing message has been attempted; null if unknown. */
  readonly since: string | null;
  /** The most common error of these partitions; null if unknown. */
  readonly lastError: string | null;
  /** A one-sentence summary. */
  readonly text: string;
}

/** A group on a queue. */
export interface GroupRow extends Registration {
  /** Name of the group. */
  readonly name: string;
  /** The queue, as the only element. */
  readonly topics: readonly string[];
  /** The queue. */
  readonly queueName: string;
  /** Leased partitions plus long polls. One worker may count several times. */
  readonly members: number;
  /** Partitions in which the group has a position. */
  readonly partitionCursors: number;
  /** Partitions with unacked messages. Of those with only replayed ones, at most 10,000 per shard count. */
  readonly partitionsWithLag: number;
  /** Unacked messages, including leased ones. */
  readonly totalLag: number;
  /** The part of the lag that comes from redrives and bounded replays. */
  readonly replayPending: number;
  /** False: partitions in which the group has no position yet may hold more. */
  readonly lagIsExact: boolean;
  /** Present if the group has lag and no members, but a worker would get nothing now: its messages are delayed or paused, for example. */
  readonly lagIsHeld?: true;
  /** Age in seconds of the oldest unacked message. */
  readonly maxTimeLag: number;
  /** Null if no partition is failing. */
  readonly failing: FailingLanes | null;
  /** `Dead` without members, else `Lagging` above 300 seconds, else `Stable`. */
  readonly state: 'Stable' | 'Lagging' | 'Dead';
  /** Always `segments`. */
  readonly storage: string;
  /** Always `queen`. */
  readonly kind: string;
}

/** A partition in the detail of a group. */
export interface GroupPartition {
  /** Name of the partition. */
  readonly partition: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** ID of the live lease; null: none. */
  readonly workerId: string | null;
  /** Always null: not recorded. */
  readonly lastConsumedAt: null;
  /** Messages of the partition that the group has consumed. */
  readonly totalConsumed: number;
  /** Offset of the next message to read; null: the group has no position there yet. */
  readonly nextOffset: number | null;
  /** Messages that the group has not acked. */
  readonly offsetLag: number;
  /** The part of the lag that comes from redrives and bounded replays. */
  readonly replayPending: number;
  /** Age of the group's next message. */
  readonly timeLagSeconds: number;
  /** True: the partition is under a live lease. */
  readonly leaseActive: boolean;
  /** True: nothing of the partition is delivered. */
  readonly paused: boolean;
}

/** A group on one queue, with a page of partitions; the fields are those of {@link GroupRow}. */
export interface GroupOnQueue extends Registration {
  readonly kind: string;
  readonly members: number;
  readonly totalLag: number;
  readonly replayPending: number;
  readonly partitionsWithLag: number;
  readonly lagIsExact: boolean;
  /** In order of their creation. */
  readonly partitions: readonly GroupPartition[];
  /** Partitions of the queue. */
  readonly partitionsTotal: number;
  /** True if there are more queues after this page. */
  readonly partitionsTruncated: boolean;
}

/** A partition in which a group lags. */
export interface LaggingPartition {
  /** The group. */
  readonly consumer_group: string;
  /** The queue. */
  readonly queue_name: string;
  /** The partition. */
  readonly partition_name: string;
  /** A UUID. */
  readonly partition_id: string;
  /** ID of the live lease; null: none. */
  readonly worker_id: string | null;
  /** Always `queen`. */
  readonly kind: string;
  /** Messages that the group has not acked. */
  readonly offset_lag: number;
  /** Age of the group's next message. */
  readonly time_lag_seconds: number;
  /** `time_lag_seconds` in hours, with two decimals. */
  readonly lag_hours: number;
  /** ISO time of the group's next message, milliseconds. */
  readonly oldest_unconsumed_at: string | null;
  /** Always null: not recorded. */
  readonly last_consumed_at: null;
  /** True: nothing of the partition is delivered. */
  readonly paused: boolean;
}

/** The body of a request for positions. */
export interface PositionsBody {
  /** The group. */
  readonly consumerGroup: string;
  /** Missing or null: every position of the group. Without `partition`: every position on that queue. */
  readonly entries?: readonly { readonly queue: string; readonly partition?: string | null }[] | null;
}

/** Position of a group in a partition. */
export interface GroupPosition {
  /** The queue. */
  readonly queue: string;
  /** The partition. */
  readonly partition: string;
  /** Offset of the next message to read; null: no position. */
  readonly offset: number | null;
  /** Metadata that a transaction stored with the position, or null. */
  readonly metadata: string | null;
}

/** Response to a request for positions. */
export interface GroupPositions {
  /** The group. */
  readonly consumerGroup: string;
  /** In the order of the request. */
  readonly entries: readonly GroupPosition[];
  /** True if the list was truncated. */
  readonly truncated: boolean;
}

/** The body of a seek: one target, and with `until` the end of a replay. Without a body it is `toEnd`. */
export interface SeekBody {
  /** Seeks to the next message that is pushed. */
  readonly toEnd?: boolean | null;
  /** Seeks to the oldest retained message. */
  readonly toBeginning?: boolean | null;
  /** ISO time: seeks to the first message at or after it. */
  readonly timestamp?: string | null;
  /** Offset of the next message. */
  readonly offset?: number | null;
  /** ISO time: messages pushed at that time or later are not repeated. */
  readonly until?: string | null;
  /**
   * With `until`: `resume` returns to the group's previous position, and `end` continues with messages pushed after the
   * seek. Default `resume`.
   */
  readonly afterwards?: 'resume' | 'end' | null;
  /** True: only count what the seek would do. Default false. */
  readonly dryRun?: boolean;
}

/** Response to a seek with `dryRun`; nothing was changed. */
export interface SeekCount {
  /** Always true. */
  readonly success: true;
  /** Always true. */
  readonly dryRun: true;
  readonly consumerGroup: string;
  readonly queueName: string;
  /** The partition; null: all. */
  readonly partitionName: string | null;
  /** Partitions that the seek would affect. */
  readonly partitions: number;
  /** Acked messages that would be redelivered. */
  readonly repeated: number;
  /** Unacked messages that would be skipped. */
  readonly skipped: number;
}

/** Response to a seek. */
export interface SeekResult {
  /** True on success. */
  readonly success: boolean;
  /** The group. */
  readonly consumerGroup: string;
  /** The queue. */
  readonly queueName: string;
  /** The partition; null: all. */
  readonly partitionName: string | null;
  /** The target, as it was sent. */
  readonly seekToEnd?: boolean;
  readonly seekToBeginning?: boolean;
  /** ISO time; null if the target was not a time. */
  readonly targetTimestamp?: string | null;
  /** Null if the target was not an offset. */
  readonly targetOffset?: number | null;
  /** Number of partitions that the seek affected. */
  readonly partitionsUpdated: number;
  /** ISO time at which the replay ends; null or absent: no end. */
  readonly until?: string | null;
  /** With `until`: where the group continues after the replay. */
  readonly afterwards?: 'resume' | 'end';
  /** With `until`: number of retained messages that are redelivered. */
  readonly messages?: number;
  /** Always true. */
  readonly updated?: boolean;
}

/** Response to deleting a group, whether or not it existed. */
export interface GroupDeletion {
  /** True on success. */
  readonly success: boolean;
  /** The group. */
  readonly consumerGroup: string;
  /** The queue; null: all. */
  readonly queueName: string | null;
  /** Positions that were removed. */
  readonly deletedPartitions: number;
  /** True when the registration was removed, too. */
  readonly metadataDeleted: boolean;
  /** The queues concerned. */
  readonly queues: readonly string[];
}

/** Response to deleting a group with `dryRun`; nothing was changed. */
export interface GroupDeletionCount {
  /** Always true. */
  readonly success: true;
  /** Always true. */
  readonly dryRun: true;
  readonly consumerGroup: string;
  /** The queue; null: all. */
  readonly queueName: string | null;
  /** The queues concerned. */
  readonly queues: readonly string[];
  /** Positions that would be removed. */
  readonly partitions: number;
  /** Messages that the group has not acked. */
  readonly unread: number;
}

/** The body that changes the start of a group. */
export interface GroupStartBody {
  /** ISO time. */
  readonly subscriptionTimestamp: string;
}

/** Response to changing the start of a group. */
export interface GroupStart {
  /** True on success. */
  readonly success: boolean;
  /** The group. */
  readonly consumerGroup: string;
  /** The time, as it was sent. */
  readonly newTimestamp: string;
  /** Registrations that were changed. */
  readonly rowsUpdated: number;
}

/** The body of a pause; it may be left out. */
export interface PauseBody {
  /** ISO time at which the pause ends by itself. Default: never. An existing pause that ends later stays as it is. */
  readonly until?: string | null;
  /** The operator's name, at most 128 bytes. */
  readonly by?: string | null;
  /** Why, at most 200 bytes. */
  readonly reason?: string | null;
}

/** The pause that a handler asks for. */
export interface ConsumerPauseBody {
  /** How long it lasts. */
  readonly delayMs: number;
  /** Pauses the account of this partition, if that still exists. Without it, the whole queue is paused. */
  readonly partition?: string;
  /** Its first line is kept, up to 200 bytes, unless the queue is encrypted. */
  readonly reason?: string | null;
}

/** Response to pausing or resuming a queue, partition or group. */
export interface PauseResult {
  /** True on success. */
  readonly success: boolean;
  /** The queue. */
  readonly queueName?: string;
  /** The partition; null: none was named. */
  readonly partitionName?: string | null;
  /** The group; null: none was named. */
  readonly consumerGroup?: string | null;
  /** State after the call. */
  readonly paused: boolean;
  /** ISO time of the pause; null when not paused. */
  readonly pausedAt: string | null;
  /** ISO time at which the pause ends by itself; null: never, or not paused. */
  readonly until: string | null;
  /** The operator's name and reason; null if not given, or not paused. */
  readonly by: string | null;
  readonly reason: string | null;
  /** False when the state was the same before. */
  readonly changed: boolean;
}

/** A group's watermark in a queue. */
export interface GroupProgress {
  readonly consumerGroup: string;
  readonly queue: string;
  /** ISO time. Every message stored before it is acked, except in the partitions in `behind`. */
  readonly through: string;
  /** The partitions whose next message is the oldest, up to 1000. */
  readonly behind: readonly {
    readonly partition: string;
    /** ISO time at which the group's next message was stored. */
    readonly oldest: string;
  }[];
}
