/** `GET /api/v1/why`: why a group gets nothing from a partition, and which worker holds it. */
import type { FilteredGroup } from './reading-queues.ts';

/**
 * `caught_up`: the group is past every message. `moving`: a worker has the next message, or takes it as soon as it
 * asks. `waits`: something holds the next message and ends by itself. `stuck`: the partition needs an operator or a
 * worker, or its next message has been tried for longer than `stuckAfterSeconds`.
 */
export type Verdict = 'caught_up' | 'moving' | 'waits' | 'stuck';

/** Who asked for messages. All of it is kept in memory only: after a restart of the broker it is null, "not known". */
export interface WorkerName {
  /**
   * The worker's name, from the `consumer` parameter of its pops: at most 128 bytes. Null if it has none or is unknown.
   */
  readonly consumer: string | null;
  /** Network address of the worker; null: not known. */
  readonly address: string | null;
}

interface ReasonFacts {
  /** ISO time since which this applies; null if unknown. */
  readonly since: string | null;
  /** ISO time at which it ends by itself; null if it has no known end. */
  readonly until: string | null;
  /** The reason as a sentence in English. */
  readonly text: string;
}

/** The queue, the group, the partition or its account is paused. */
export interface PauseReason extends ReasonFacts {
  readonly kind: 'queue_paused' | 'group_paused' | 'partition_paused' | 'account_paused';
  /** The operator's name, or null. */
  readonly by: string | null;
  /** The reason for the pause, or null. */
  readonly reason: string | null;
}

/** A worker has leased the next message. `since` is the delivery, and `until` the expiry of the lease. */
export interface LeasedReason extends ReasonFacts, WorkerName {
  readonly kind: 'leased';
  /** First and last offset under the lease. */
  readonly from: number;
  readonly to: number;
  /** Number of this delivery of the first message, from 1; null: not counted. */
  readonly attempt: number | null;
  /** Error of the previous delivery, at most 200 bytes; null if there is none or it is unknown. */
  readonly lastError: string | null;
}

/** The next message failed, or its lease expired. `since` is the first failure, and `until` the next attempt. */
export interface RetryingReason extends ReasonFacts, WorkerName {
  readonly kind: 'retrying';
  /** The message that failed. */
  readonly offset: number;
  /** Failed deliveries so far, including expired leases. */
  readonly failures: number;
  /** The value of `failures` at which the message is dead-lettered if every further delivery is nacked; null: never, or the worker sets the limit. */
  readonly failuresMax: number | null;
  /** Error of the last failure, at most 200 bytes; null if the lease expired, or if it is unknown. */
  readonly lastError: string | null;
}

/** The next message is delayed until `until`, by its push or by a queue option. */
export interface DelayReason extends ReasonFacts {
  readonly kind: 'due' | 'delayed';
  /** The message that waits. */
  readonly offset: number;
  /** The queue option that delays it; null if it was pushed with a delay. */
  readonly option: 'delayedProcessing' | 'windowBuffer' | null;
}

/**
 * The next messages are corrupt: their block fails its checksum. The partition resumes after a seek past them, or when
 * the broker is started on an intact copy of its data. `since` is the first attempt to deliver them.
 */
export interface DamagedReason extends ReasonFacts {
  readonly kind: 'damaged';
  /** First and last offset of the block: a seek to `to` + 1 skips it. */
  readonly from: number;
  readonly to: number;
}

/** The next message is in the bucket of tiered storage, which cannot be read now. The partition resumes by itself. */
export interface BucketReason extends ReasonFacts {
  readonly kind: 'bucket_unreadable';
  /** The message that waits. */
  readonly offset: number;
}

/** The group has reached a limit of the queue, or of the partition's account. */
export interface LimitReason extends ReasonFacts {
  readonly kind: 'leased_partitions' | 'rate' | 'account_leased_partitions' | 'account_rate';
  /** The limit: leased partitions, or messages per second. */
  readonly limit: number;
  /** Partitions that the group has leased, in the queue or the account; null for a rate. */
  readonly used: number | null;
}

/** A worker asked for a delay with `delayMs` in its ack, which lasts until `until`. No failure is counted. */
export interface DeferredReason extends ReasonFacts {
  readonly kind: 'deferred';
  /** The message that waits. */
  readonly offset: number;
  /** Error text of that ack, at most 200 bytes; null: none, or not known. */
  readonly lastError: string | null;
}

/** An ack has suspended the next message until `until`, or until its log has enough events. */
export interface SuspendedReason extends ReasonFacts {
  readonly kind: 'suspended';
  /** The message that waits. */
  readonly offset: number;
  /** Entries from outside that its log has. */
  readonly events: number;
  /** The number that ends the wait; null: only time does. */
  readonly untilEvents: number | null;
}

/** The partition has reached its rate limit until `until`. */
export interface ThrottledReason extends ReasonFacts {
  readonly kind: 'throttled';
  /** Messages per second. */
  readonly limit: number;
}

/** Messages are ready, but no worker of the group is polling. `since` is the last poll. */
export interface NoWorkerReason extends ReasonFacts {
  readonly kind: 'no_worker';
}

/** Messages are ready, but the group's workers get other partitions first. `since` is unknown. */
export interface InLineReason extends ReasonFacts {
  readonly kind: 'in_line';
  /** At most this many partitions of the queue come first; with accounts, of the same account. */
  readonly lanesBefore: number;
  /** A queue of higher priority that filled the group's last pop by namespace or task. */
  readonly outrankedBy?: string;
  /** Other accounts have ready partitions: they are served first, or take turns with the partition's account. */
  readonly otherAccounts?: 'higher_priority' | 'same_priority';
  /** Present if jobs of a higher priority are served first: the highest that is ready. */
  readonly behindPriority?: number;
  /** True: its leases expired repeatedly, so the message waits for a worker that has no other such message. */
  readonly suspect?: true;
}

/** A reason why the next message of a partition has not been acked yet. `kind` tells which, and which fields there are. */
export type WaitReason =
  | PauseReason
  | LeasedReason
  | RetryingReason
  | DelayReason
  | DamagedReason
  | BucketReason
  | LimitReason
  | DeferredReason
  | SuspendedReason
  | ThrottledReason
  | NoWorkerReason
  | InLineReason;

/** Names of all reasons. */
export type WaitReasonKind = WaitReason['kind'];

/** The state of a group in a partition. */
export interface LaneStanding extends FilteredGroup {
  /**
   * Present when messages of the sources do not reach the group. `sources_deleted`: the queue, or all that it reads from, has no
   * source left. `backfilling`: older matches are still to come. The group has not caught up then, even with a `head` of null.
   */
  readonly inflow?: 'sources_deleted' | 'backfilling';
  /** For a filtered group, whose offsets count only its matches: its own ID of the partition. */
  readonly partitionId?: string;
  /** Name of the group; `__QUEUE_MODE__` for pops without a group. */
  readonly group: string;
  readonly verdict: Verdict;
  /** A human-readable summary. */
  readonly text: string;
  /** In the order to resolve them. Empty if the group has caught up. */
  readonly reasons: readonly WaitReason[];
  /** Offset of the group's first unacked message, or null. */
  readonly head: number | null;
  /** Unacked messages after the head. */
  readonly behind: number;
  /** When the head was pushed: ISO time; null: caught up, or not in memory. */
  readonly oldestAt: string | null;
  /** Age of the head in seconds; null: as `oldestAt`. */
  readonly oldestAgeSeconds: number | null;
  /** If the lane is stuck on a message that was delivered: ISO time of the first delivery. `try-now` does not reset it. */
  readonly triedSince?: string;
  /** The group's dead letters in this partition. */
  readonly deadLetters: number;
}

/** Response to `why`. */
export interface Why {
  /** The partition's account; absent if the queue has no accounts. */
  readonly account?: string;
  /** The name that was given to a task's `enqueue`, if `account` is its escaped form. */
  readonly enqueuedAs?: string;
  /** The partition's rate limit, in messages per second for each group; absent if it has none and no override. */
  readonly rate?: { readonly maxPerSecond: number; readonly overridden: boolean };
  /** Filtered groups that have no match in this partition; absent if there are none. */
  readonly unmatched?: readonly (FilteredGroup & { readonly group: string })[];
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** Oldest retained offset, and offset of the next message that is pushed. */
  readonly logStart: number;
  readonly nextOffset: number;
  /** The requested group, or up to 100 groups of the queue, those in the worst state first. */
  readonly groups: readonly LaneStanding[];
}
