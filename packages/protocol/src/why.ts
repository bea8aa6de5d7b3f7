/** `GET /api/v1/why`: why a group gets nothing of a lane, and who has it. */
import type { FilteredGroup } from './reading-queues.ts';

/**
 * `caught_up`: the group has settled every message. `moving`: a worker has the next message, or takes it as soon as it
 * asks. `waits`: something holds the next message and ends by itself. `stuck`: the lane goes on only when somebody does
 * something, or its next message has been tried for longer than `stuckAfterSeconds`.
 */
export type Verdict = 'caught_up' | 'moving' | 'waits' | 'stuck';

/** Who asked for messages. All of it is kept in memory only: after a restart of the broker it is null, "not known". */
export interface WorkerName {
  /** Name that the worker gave itself, `consumer` of its pops: at most 128 bytes. Null: none, or not known. */
  readonly consumer: string | null;
  /** Network address of the worker; null: not known. */
  readonly address: string | null;
}

interface ReasonFacts {
  /** ISO time since when this holds; null: not known. */
  readonly since: string | null;
  /** ISO time at which it ends by itself; null: it has no end, or none that is known. */
  readonly until: string | null;
  /** The reason as a sentence in English. */
  readonly text: string;
}

/** Somebody paused the queue, the group on it, or the lane. */
export interface PauseReason extends ReasonFacts {
  readonly kind: 'queue_paused' | 'group_paused' | 'partition_paused';
  /** Who paused; null: not told. */
  readonly by: string | null;
  /** Why; null: not told. */
  readonly reason: string | null;
}

/** A worker has the next message. `since` is the delivery, `until` the end of the lease. */
export interface LeasedReason extends ReasonFacts, WorkerName {
  readonly kind: 'leased';
  /** First and last offset under the lease. */
  readonly from: number;
  readonly to: number;
  /** Number of this delivery of the first message, from 1; null: not counted. */
  readonly attempt: number | null;
  /** Error text of the delivery before, at most 200 bytes; null: none, or not known. */
  readonly lastError: string | null;
}

/** The next message failed, or its lease ended without an answer. `since` is the first failure, `until` the next try. */
export interface RetryingReason extends ReasonFacts, WorkerName {
  readonly kind: 'retrying';
  /** The message that failed. */
  readonly offset: number;
  /** Failed deliveries so far. */
  readonly failures: number;
  /** Failures after which the group gives the message up; null: never. */
  readonly failuresMax: number | null;
  /** Error text of the last failure, at most 200 bytes; null: the lease ended without an answer, or not known. */
  readonly lastError: string | null;
}

/** The next message was pushed with a due time, or an option of the queue holds it until `until`. */
export interface DelayReason extends ReasonFacts {
  readonly kind: 'due' | 'delayed';
  /** The message that waits. */
  readonly offset: number;
  /** The option that holds it; null: its own due time does. */
  readonly option: 'delayedProcessing' | 'windowBuffer' | null;
}

/**
 * The next messages are damaged on disk: the block that holds them fails its checksum. The lane goes on when the group is moved behind
 * them, or the broker is started on a whole copy of its data. `since`: when a worker was to get them.
 */
export interface DamagedReason extends ReasonFacts {
  readonly kind: 'damaged';
  /** First and last offset of the block: a seek to `to` + 1 skips it. */
  readonly from: number;
  readonly to: number;
}

/** The next message is in the bucket of tiered storage, which cannot be read now. The lane resumes by itself. */
export interface BucketReason extends ReasonFacts {
  readonly kind: 'bucket_unreadable';
  /** The message that waits. */
  readonly offset: number;
}

/** The group has reached a limit that the queue sets for each group. */
export interface LimitReason extends ReasonFacts {
  readonly kind: 'leased_partitions' | 'rate';
  /** The limit: leased lanes, or messages per second. */
  readonly limit: number;
  /** Lanes that the group has leased; null for `rate`. */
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

/** The partition has reached its rate limit until `until`. */
export interface ThrottledReason extends ReasonFacts {
  readonly kind: 'throttled';
  /** Messages per second. */
  readonly limit: number;
}

/** Messages are ready, and no worker of the group asks for them. `since` is the last time that one did. */
export interface NoWorkerReason extends ReasonFacts {
  readonly kind: 'no_worker';
}

/** Messages are ready, and the workers of the group take other lanes first. `since` is not known. */
export interface InLineReason extends ReasonFacts {
  readonly kind: 'in_line';
  /** At most so many lanes come first. */
  readonly lanesBefore: number;
}

/** A reason why the next message of a lane has not been settled yet. `kind` tells which, and which fields there are. */
export type WaitReason =
  | PauseReason
  | LeasedReason
  | RetryingReason
  | DelayReason
  | DamagedReason
  | BucketReason
  | LimitReason
  | DeferredReason
  | ThrottledReason
  | NoWorkerReason
  | InLineReason;

/** Names of all reasons. */
export type WaitReasonKind = WaitReason['kind'];

/** How a group stands in a lane. */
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
  /** The answer as a sentence in English: the one to show. */
  readonly text: string;
  /** The reason to clear first is the first. Empty when the group has caught up. */
  readonly reasons: readonly WaitReason[];
  /** Offset of the first message that the group has not settled: the head; null: there is none. */
  readonly head: number | null;
  /** Unsettled messages behind the head. */
  readonly behind: number;
  /** When the head was pushed: ISO time; null: caught up, or not in memory. */
  readonly oldestAt: string | null;
  /** Age of the head in seconds; null: as `oldestAt`. */
  readonly oldestAgeSeconds: number | null;
  /** Messages of the lane that the group has given up and that are kept as dead letters. */
  readonly deadLetters: number;
}

/** Answer to `why`. */
export interface Why {
  /** The partition's rate limit, in messages per second for each group; absent if it has none and no override. */
  readonly rate?: { readonly maxPerSecond: number; readonly overridden: boolean };
  /** Filtered groups that have no match in this partition; absent if there are none. */
  readonly unmatched?: readonly (FilteredGroup & { readonly group: string })[];
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the lane. */
  readonly partition: string;
  /** Number of the partition, as text. */
  readonly partitionId: string;
  /** Oldest offset that is kept, and offset of the next message that is pushed. */
  readonly logStart: number;
  readonly nextOffset: number;
  /** The groups of the queue, or the one that was asked for, with the most trouble first; at most 100. */
  readonly groups: readonly LaneStanding[];
}
