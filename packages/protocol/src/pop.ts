/** `GET /api/v1/pop…`: answers of pops. Without messages the answer is a 204 without a body. */
import type { MessageHeaders } from './push.ts';

/** A message as a pop delivers it. */
export interface WireMessage {
  /** A UUID of version 7. */
  readonly id: string;
  /** Names the message in its partition. */
  readonly transactionId: string;
  /** A UUID, or null. */
  readonly traceId: string | null;
  /** The payload. */
  readonly data: unknown;
  /** Texts that travel with the message beside its payload; absent: none. */
  readonly headers?: MessageHeaders;
  /** User who pushed the message, where the broker knows users; else null. */
  readonly producerSub: string | null;
  /** When the message was stored: ISO time, microseconds. */
  readonly createdAt: string;
  /** Number of the partition, as text. */
  readonly partitionId: string;
  /** Name of the partition. */
  readonly partition: string;
  /** Id of the lease; empty with commit on delivery. */
  readonly leaseId: string;
  /** The group; null: queue mode. */
  readonly consumerGroup: string | null;
  /** 1 at the first delivery. */
  readonly deliveryAttempt: number;
  /** Position in the partition, from 0. */
  readonly offset: number;
  /** True when the message was a dead letter and was replayed; otherwise absent. */
  readonly redriven?: true;
}

/** The answer of a pop. `partition` and `partitionId` are those of the first message, and empty without one. */
export interface Delivery {
  /** The group has a filter. */
  readonly filtered?: true;
  /** Always true. */
  readonly success: true;
  /** Name of the queue; empty when the pop was by labels. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** Number of the partition, as text. */
  readonly partitionId: string;
  /** Id of the lease, which covers all partitions of the answer; empty: none. */
  readonly leaseId: string;
  /** The group. */
  readonly consumerGroup: string;
  /** Messages of one partition stand together, in order of their offsets. */
  readonly messages: readonly WireMessage[];
  /** Number of partitions of the messages. */
  readonly partitionsClaimed: number;
  /** Length of the lease in milliseconds, from the delivery on. Absent unless the pop had `tellLease`. */
  readonly leaseMs?: number;
  /** True: leases of the only message expired repeatedly, so it may crash its worker. Absent unless the pop had `tellLease`. */
  readonly suspect?: true;
  /** True: the group gets the newest message of each partition only. */
  readonly conflation?: true;
  /** True: conflation was asked for, and the group was registered without it. */
  readonly conflationConflict?: true;
  /** Values that the broker chose, where the pop left them open. */
  readonly autopilot?: { readonly partitions: number; readonly batch: number };
}
