/** `GET /api/v1/pop…`: responses of pops. Without messages the response is a 204 without a body. */
import type { MessageHeaders } from './push.ts';

/**
 * Gives a pop an ID: `KEY`, or `KEY.N` for a client that numbers the pops of a key. A repetition gets the same lease. In a response,
 * it says that a failed shard may have another lease for the pop.
 */
export const popIdHeader = 'lanemq-pop-id';

/** Follows the ID in a pop's first copy, which saves a search for its lease in a spread queue. */
export const firstCopyMark = ';first';

/** A message as a pop delivers it. */
export interface WireMessage {
  /** A UUID of version 7. */
  readonly id: string;
  /** Identifies the message in its partition. */
  readonly transactionId: string;
  /** A UUID, or null. */
  readonly traceId: string | null;
  /** The payload. */
  readonly data: unknown;
  /** String headers of the message; absent if there are none. */
  readonly headers?: MessageHeaders;
  /** Subject of the token that pushed the message, or null. */
  readonly producerSub: string | null;
  /** When the message was stored: ISO time, microseconds. */
  readonly createdAt: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** Name of the partition. */
  readonly partition: string;
  /** Name of the queue; present only after a pop by labels. */
  readonly queue?: string;
  /** ID of the lease; empty with `autoAck`. */
  readonly leaseId: string;
  /** The group; null for the default group. */
  readonly consumerGroup: string | null;
  /** 1 at the first delivery. */
  readonly deliveryAttempt: number;
  /** Position in the partition, from 0. */
  readonly offset: number;
  /** True when the message was a dead letter and was replayed; otherwise absent. */
  readonly redriven?: true;
  /** True when entries were appended to the message's log; otherwise absent. */
  readonly hasLog?: true;
  /** ISO time after which the job should not start. Absent if it has no expiry, or may have started before. */
  readonly expiresAt?: string;
  /** ISO time that the job was last rescheduled to; otherwise absent. */
  readonly movedTo?: string;
}

/** Response to a pop. `partition` and `partitionId` are those of the first message, or empty if there is none. */
export interface Delivery {
  /** The group has a filter. */
  readonly filtered?: true;
  /** Always true. */
  readonly success: true;
  /** Name of the queue; empty when the pop was by labels. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** ID of the lease, which covers all partitions of the response; empty: none. */
  readonly leaseId: string;
  /** The group. */
  readonly consumerGroup: string;
  /** Grouped by partition, in offset order. */
  readonly messages: readonly WireMessage[];
  /** Number of partitions of the messages. */
  readonly partitionsClaimed: number;
  /** Lease duration in milliseconds from the delivery. Absent unless the pop had `tellLease`. */
  readonly leaseMs?: number;
  /** True: leases of the only message expired repeatedly, so it may crash its worker. Absent unless the pop had `tellLease`. */
  readonly suspect?: true;
  /** True: a rate limit may apply, which counts messages at delivery. Absent unless the pop had `tellLease`. */
  readonly rateLimited?: true;
  /** True: the group gets the newest message of each partition only. */
  readonly conflation?: true;
  /** True: the pop's `conflation` differs from the group's, which applies. */
  readonly conflationConflict?: true;
  /** Values that the broker chose for omitted parameters. */
  readonly autopilot?: { readonly partitions: number; readonly batch: number };
}
