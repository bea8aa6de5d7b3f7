import type { ErrorCode } from '@lanemq/protocol';
import type { AttemptDraft } from '../jobs/attempts.ts';

/** A refusal: nothing was changed. Refusals are returned, not thrown. */
export interface Refusal {
  readonly ok: false;
  readonly code: ErrorCode;
  readonly message: string;
  readonly retryAfterSeconds?: number;
  /** Further fields of the error body. */
  readonly facts?: object;
  /** Of a push that was stored in part: the outcome per item, with the status `error` for those that were not. */
  readonly partial?: PushOutcome;
  /** With `queue_full`, if only this account is full. */
  readonly fullAccount?: FullAccount;
  /** Nothing was done, and the request may be routed again with a newer shard map. */
  readonly isStale?: boolean;
  /** With `isStale`: the queue whose creation or deletion must end first. */
  readonly changingQueue?: string;
  /** It is recorded under the request's idempotency key, so no other attempt has had another outcome. */
  readonly isFinal?: boolean;
}

export interface FullAccount {
  readonly name: string;
  readonly queue: string;
  /** The `accountSeparator` of its queue. */
  readonly separator: string;
}

export const itemStatus = { queued: 0, duplicate: 1, error: 2, conflict: 3 } as const;

/** Stands for the offset of an item that has the status `error` because its queue is a reading queue. */
export const readingQueueOffset = -2;

/**
 * Outcome of a push. Arrays have one element per item, in input order, and may be longer than `count`. They are reused:
 * read them while `encode` of the reply runs. A message id is made of (stampUs, pid, index): see ids.ts.
 */
export interface PushOutcome {
  readonly ok: true;
  readonly count: number;
  readonly statuses: Uint8Array;
  /** Offsets; negative after an error, and the partition's next offset after a conflict. */
  readonly offsets: Float64Array;
  readonly pids: Float64Array;
  readonly stamps: Float64Array;
  readonly indexes: Uint32Array;
  /**
   * The ids of messages that store theirs, `messageIdBytes` for each item; zeros = the id is made of (stampUs, pid, index). Null when
   * no message stores one.
   */
  readonly messageIds: Uint8Array | null;
  /** The stamp that each stored item waits for; 0 = none. Null when no item waits. */
  readonly dues: Float64Array | null;
}

/** Delivered records of one stored block: fromIndex (inclusive) to toIndex (exclusive). */
export interface DeliveredPiece {
  /** The block record, valid only while `encode` of the reply runs. */
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly at: number;
  readonly fromIndex: number;
  readonly toIndex: number;
}

/** Records of one partition in the answer to a pop. Their offsets are ascending. */
export interface DeliveredRun {
  readonly queue: string;
  readonly pid: number;
  /** The partition's name is names[nameStart, nameEnd), in UTF-8; valid, like the pieces, while `encode` runs. */
  readonly names: Uint8Array;
  readonly nameStart: number;
  readonly nameEnd: number;
  readonly attempt: number;
  /** True when the message is a dead letter that was given back to its group. */
  readonly isRedriven: boolean;
  /** Offsets of the messages that have a log; null = none has. */
  readonly withLogs: ReadonlySet<number> | null;
  /** By offset, when the jobs that have not started expire. */
  readonly deadlinesUs: ReadonlyMap<number, number> | undefined;
  /** By offset, the times that jobs were rescheduled to. */
  readonly movesUs: ReadonlyMap<number, number> | undefined;
  readonly pieces: readonly DeliveredPiece[];
}

/** A message that the broker gave up for a group, after its last allowed delivery ended without settling it. */
export interface GivenUp {
  readonly queue: string;
  readonly partition: string;
  readonly offset: number;
  readonly group: string;
  /** The reason, for people. */
  readonly why: string;
  /** False when the queue wants no dead letters. */
  readonly isFiled: boolean;
}

/** Notes on a pop that are passed on to its caller as warnings. */
export interface PopNotes {
  readonly givenUp: readonly GivenUp[];
  /**
   * Set when the group is registered to start later than this pop would start a new group, and messages from before
   * exist. Set even when the pop named no start.
   */
  readonly passedOver: { readonly queue: string; readonly sinceUs: number; readonly registeredUs: number } | null;
  /** A queue of a namespace or task that the group gets nothing of, because a quota refuses its registration there. */
  readonly leftOut: { readonly queue: string; readonly why: string } | null;
  /** A partition that is new to the group, from which retention may have removed messages since the group exists. */
  readonly expiredIn?: { readonly queue: string; readonly partition: string } | undefined;
  /** Describes the queue, if it did not exist when the pop arrived. */
  readonly missing?: string;
}

export interface PopOutcome {
  readonly ok: true;
  /** '' for a discover pop. */
  readonly queue: string;
  readonly group: string;
  /** Stamp of the lease; 0 with commit on delivery and when nothing was claimed. */
  readonly leaseStamp: number;
  /** Microseconds until the lease ends; the shortest when queues differ; 0 = no lease. */
  readonly leaseUs: number;
  readonly runs: readonly DeliveredRun[];
  readonly conflation: boolean;
  readonly conflationConflict: boolean;
  readonly isFiltered?: boolean;
  /** True when a queue that the pop covers has a rate limit. */
  readonly isRateLimited?: boolean;
  /** Of the first queue with accounts that delivered. */
  readonly accountSeparator?: string;
  /** Of a pop by labels whose group starts with new messages: stamp since which it has been polling them. */
  readonly pollingSinceUs?: number;
  /** True when the only message may crash its worker. */
  readonly isSuspect?: boolean;
  readonly autopilot: { readonly partitions: number; readonly batch: number } | null;
  /** null = none. */
  readonly notes: PopNotes | null;
}

export const ackError = { none: 0, notAPartitionId: 1, noPartition: 2, lease: 3, stale: 4, unsuspendable: 5 } as const;

/** One element per item, in input order; reused like the arrays of a push. */
export interface AckOutcome {
  readonly ok: true;
  readonly count: number;
  readonly errors: Uint8Array;
  readonly leaseReleased: Uint8Array;
  readonly deadLettered: Uint8Array;
  readonly noop: Uint8Array;
  /** Only if an item has a result: the offset of each item that this call has completed; −1 for the others. */
  readonly completed?: Float64Array | undefined;
  /** Likewise for items of the last lease that an earlier ack has completed, perhaps by naming a later message. */
  readonly completedEarlier?: Float64Array | undefined;
  /** By item: the attempts that are still to be recorded. Whoever records them removes the field. */
  attempts?: (AttemptDraft | undefined)[] | undefined;
  /** Present once results were handled: why that of an item is not stored; null = it is, or there is none. */
  readonly resultErrors?: readonly (string | null)[] | undefined;
}

export interface ExtendOutcome {
  readonly ok: true;
  /** The partitions in which no further job may start. */
  readonly paused?: readonly number[];
  readonly renewed: number;
  /** Earliest new expiry, microseconds; 0 when nothing was renewed. */
  readonly expiresAtUs: number;
  /** Microseconds until that expiry. */
  readonly leaseUs: number;
  /** Pids of the partitions under the lease. */
  readonly pids: readonly number[];
  /** Cancelled messages under the lease; missing if there are none. */
  readonly cancelled?: readonly { readonly pid: number; readonly offset: number }[];
}

export function refusal(code: Refusal['code'], message: string): Refusal {
  return { ok: false, code, message };
}
