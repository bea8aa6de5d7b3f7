/**
 * Ephemeral queues: messages that live in the memory of the broker alone, and are gone when it stops. Routes under
 * `/api/v1/ephemeral`.
 */

/** What to do with a push that does not fit into the queue. */
export type EphemeralPolicy = 'reject' | 'dropOldest';

/** A long poll lingers for up to `ms` milliseconds until `count` messages are available. */
export interface EphemeralWindow {
  readonly ms: number;
  readonly count: number;
}

/** Options of an ephemeral queue. Missing ones have the defaults of the broker. */
export interface EphemeralOptions {
  /** Maximum payload bytes. The default and upper limit is `--ephemeral-queue-bytes`. */
  readonly maxBytes?: number;
  /** Maximum number of messages. The default and upper limit is `--ephemeral-queue-length`. */
  readonly maxLength?: number;
  /**
   * When the queue is full, `reject` (the default) refuses the push with `queue_full`, and `dropOldest` drops the
   * oldest messages.
   */
  readonly policy?: EphemeralPolicy;
  /** Seconds after which a message is dropped, consumed or not; 0 (the default) = never. */
  readonly ttlSeconds?: number;
  /** Visibility timeout in seconds; default 30, at most 86,400. */
  readonly leaseSeconds?: number;
  /** Redeliveries after which a message is dropped; default 5, at most 1,000. */
  readonly retryLimit?: number;
  /** If missing, a long poll returns with the first message. */
  readonly windowBuffer?: EphemeralWindow;
}

/** The options in effect. `windowBuffer` is absent if it is off. */
export type EphemeralOptionsInForce = Required<Omit<EphemeralOptions, 'windowBuffer'>> &
  Pick<EphemeralOptions, 'windowBuffer'>;

/** Body of `POST /api/v1/ephemeral/push`. Its messages are stored atomically. */
export interface EphemeralPushBody {
  /** 1 to 512 bytes without control characters, like the partition. */
  readonly queue: string;
  /** Default `Default`. */
  readonly partition?: string;
  readonly messages: readonly { readonly payload: unknown }[];
}

export interface EphemeralPushed {
  readonly pushed: number;
}

export interface EphemeralMessage<T = unknown> {
  /** Identifies the message in an ack, and the position after which a subscriber resumes. */
  readonly id: string;
  readonly partition: string;
  /** Earlier deliveries to this group; 0 for the first. */
  readonly attempts: number;
  readonly payload: T;
}

/** Response to `GET /api/v1/ephemeral/pop`. */
export interface EphemeralPopped<T = unknown> {
  readonly queue: string;
  /** Empty when there is nothing. */
  readonly messages: readonly EphemeralMessage<T>[];
}

/** `completed` acks a message; `failed` and `retry` redeliver it at once. */
export type EphemeralAckStatus = 'completed' | 'failed' | 'retry';

/** Body of `POST /api/v1/ephemeral/ack`. */
export interface EphemeralAckBody {
  readonly queue: string;
  /** The group that popped the messages; missing = none. */
  readonly group?: string;
  readonly acks: readonly { readonly id: string; readonly status?: EphemeralAckStatus; readonly error?: string }[];
}

/**
 * What became of an acked message.
 *
 *   acked        the group is done with it
 *   redelivered  it comes again, or was dropped because its retries are used up
 *   stale        it belongs to contents that are gone: the broker was restarted, or the queue reset
 *   unknown      the group has no such message leased: it was acked before, dropped, or its lease has ended
 */
export type EphemeralAckOutcome = 'acked' | 'redelivered' | 'stale' | 'unknown';

export interface EphemeralAcked {
  /** In the order of the request. */
  readonly results: readonly { readonly id: string; readonly outcome: EphemeralAckOutcome }[];
}

/** Response to `POST /api/v1/ephemeral/configure`, with the options as they were sent. */
export interface EphemeralConfigured {
  readonly queue: string;
  readonly options: EphemeralOptions;
  readonly declared: true;
}

export interface EphemeralReset {
  readonly queue: string;
  /** Messages that were in the queue. */
  readonly dropped: number;
}

export interface EphemeralDeletion {
  readonly queue: string;
  /** False when there was no such queue. */
  readonly deleted: boolean;
  /** True when the queue had been configured. */
  readonly declared: boolean;
}

/** Dropped messages by cause: the queue's limits, their age, or exhausted retries. */
export interface EphemeralDrops {
  readonly bounds: number;
  readonly ttl: number;
  readonly retry: number;
}

/** `declared`: it was configured, and comes back empty after a restart. `implicit`: the first push, pop or subscriber created it. */
export type EphemeralTier = 'declared' | 'implicit';

export interface EphemeralQueueRow {
  readonly queue: string;
  readonly tier: EphemeralTier;
  /** Messages that some group has not acked, or that wait for the first group. */
  readonly depth: number;
  /** Payload bytes in memory, including those kept only for subscribers. */
  readonly bytes: number;
  readonly partitions: number;
  readonly groups: number;
  /** Open event streams on the queue. */
  readonly followers: number;
  readonly drops: EphemeralDrops;
  readonly options: EphemeralOptionsInForce;
}

/** Response to `GET /api/v1/ephemeral/queues`. */
export interface EphemeralQueueList {
  readonly queues: readonly EphemeralQueueRow[];
  readonly count: number;
  /** Memory used by the ephemeral queues of all tenants, on all members of a cluster. */
  readonly cellBytes: number;
}

/** Response to `GET /api/v1/ephemeral/queues/{queue}/depth`. */
export interface EphemeralDepth {
  readonly queue: string;
  /** The group that the counts refer to; null = all. */
  readonly group: string | null;
  readonly tier: EphemeralTier;
  readonly pending: number;
  readonly partitionsPending: number;
  readonly bytes: number;
  readonly partitions: readonly { readonly partition: string; readonly pending: number; readonly bytes: number }[];
  readonly groups: readonly {
    readonly group: string;
    readonly pending: number;
    /** Messages that were dropped before the group received them. */
    readonly skipped: number;
  }[];
}

/** Response to `GET /api/v1/system/ephemeral`. */
export interface EphemeralSwitch {
  readonly ephemeralEnabled: boolean;
}

/** Data of an event `message` of a followed ephemeral queue. Its ID is the event's. */
export interface EphemeralEvent<T = unknown> {
  readonly partition: string;
  readonly payload: T;
}

/**
 * Data of an event `missed`: messages between the last event and the next are not in memory any more, or not in the log.
 *
 *   dropped    the queue dropped messages before the subscriber read them
 *   restarted  the broker was restarted, or the queue reset: what was before is gone
 *   removed    retention has removed messages of the lane
 */
export interface MissedEvent {
  readonly reason: 'dropped' | 'restarted' | 'removed';
}
