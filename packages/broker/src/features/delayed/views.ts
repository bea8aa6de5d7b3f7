/** Inputs and outputs of the operations on delayed messages. */

import type { DueChange } from '../../core/mod.ts';
import type { PartitionRef } from '../../engine/mod.ts';

/** Position in the list of waiting messages. The next page starts after it. */
export interface DuePlace {
  readonly dueUs: number;
  readonly pid: number;
  readonly offset: number;
}

export interface DueFilter {
  /** null = all. `partition` needs `queue`. */
  readonly queue: string | null;
  readonly partition: string | null;
  /** Only messages due at `fromUs` or later, and before `untilUs`. */
  readonly fromUs: number;
  readonly untilUs: number;
  readonly limit: number;
  readonly after: DuePlace | null;
}

/** A waiting message. Times in microseconds. */
export interface DueMessage extends DuePlace {
  readonly queue: string;
  readonly partition: string;
  readonly messageId: string;
  readonly transactionId: string;
  readonly createdAtUs: number;
}

export interface DuePage {
  /** Earliest first. */
  readonly rows: readonly DueMessage[];
  /** Null on the last page. */
  readonly next: DuePlace | null;
  /** Number of waiting messages in all queues of the tenant. */
  readonly waiting: number;
}

export interface DueChangeRequest {
  /** The message's partition, by id or by name; null = the partition that the message id names. */
  readonly partition: PartitionRef | { readonly queue: string; readonly partition: string } | null;
  /** Without a partition: the queue that the message must belong to; null = any. */
  readonly queue?: string | null;
  /** transactionId or message id. Without a partition it must be a message id. */
  readonly name: string;
  /** A time in microseconds, or −1 − d for d microseconds from now; null = cancel. */
  readonly due: number | null;
}

export interface ChangedDue extends DueChange {
  readonly pid: number;
}
