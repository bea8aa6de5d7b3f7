/** The log of a message: an ordered list of entries for one consumer group. */

import type { ErrorCode } from './errors.ts';
import type { DeliveryStatus } from './partitions.ts';
import { entryName } from './step-entries.ts';

/** The order is part of the storage format. */
export const logEntryKinds = ['checkpoint', 'output', 'event', 'failure'] as const;

/**
 * - `checkpoint`: state of the worker, such as the value of a step.
 * - `output`: written by the worker for readers. The `read` grant allows only this kind.
 * - `event`: the only kind that can be appended without the lease.
 * - `failure`: written by the broker for a failed delivery, with the value `{attempt, error}`.
 */
export type LogEntryKind = (typeof logEntryKinds)[number];

/** The checkpoint by which a worker asks for another event of this name, and the name under which that event is stored. */
export const reopenedEventName = (name: string, round: number): string => entryName('lanemq:reopened', round, name);

/** An entry to append. */
export interface NewLogEntry {
  /** At most 255 bytes. Of entries with the same kind and name, only the first is stored. */
  readonly name: string;
  /** Default: `checkpoint` under a lease, and otherwise `event`. */
  readonly kind?: Exclude<LogEntryKind, 'failure'>;
  /** JSON of at most 1 MiB, stored byte for byte. Default: null. */
  readonly value?: unknown;
}

/** An append from outside, without a lease. */
export interface EventsBody {
  /** Stored together, or not at all. */
  readonly entries: readonly NewLogEntry[];
}

/** An append by the holder of the message's lease. */
export interface LeasedAppend extends EventsBody {
  /** ID of the lease. */
  readonly leaseId: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** The `offset` of the delivered message. */
  readonly offset: number;
}

/** Appends to the logs of leased messages. Each succeeds or fails by itself. */
export interface AppendsBody {
  /** At most 1,024, with at most 10,000 entries and 16 MiB together. */
  readonly appends: readonly LeasedAppend[];
}

/** An append that succeeded. */
export interface Appended {
  /** Always true. */
  readonly success: true;
  /** For each entry: false if the log already had one of its kind and name. */
  readonly stored: readonly boolean[];
  /** Number of entries in the log. */
  readonly length: number;
  /** Number of entries from outside. */
  readonly events: number;
  /** The broker's time, which is also that of the stored entries: ISO time. */
  readonly now: string;
  /** Present if the message was cancelled, so that the worker can stop. */
  readonly cancelled?: true;
}

/** An append of which nothing was stored. */
export interface AppendRefused {
  /** Always false. */
  readonly success: false;
  /** `conflict` if the lease has ended, `log_full` at a limit of the log, `body_too_large` for a large value. */
  readonly code: ErrorCode;
  /** The reason. */
  readonly error: string;
}

/** Response to appends under leases. */
export interface AppendResults {
  /** One per append, in order. */
  readonly results: readonly (Appended | AppendRefused)[];
}

/** A stored entry. */
export interface LogEntry {
  /** Position in the log, from 0. */
  readonly position: number;
  readonly kind: LogEntryKind;
  /** Empty for a `failure`. */
  readonly name: string;
  /** When it was stored: ISO time. */
  readonly at: string;
  /** Present if it was appended without the lease. */
  readonly outside?: true;
  /** As it was sent. */
  readonly value: unknown;
}

/** A part of a log. */
export interface LogPage extends Pick<DeliveryStatus, 'state' | 'outcome'> {
  /** Of the requested kinds, in order. It may be empty although `next` has advanced. */
  readonly entries: readonly LogEntry[];
  /** The `from` of the next request. */
  readonly next: number;
  /** Number of entries in the log, of all kinds. */
  readonly length: number;
  /** Number of entries from outside. */
  readonly events: number;
  /** Changes when a seek back starts a new log; null while there is none. */
  readonly logId: string | null;
  /** True if the message is final and this page reaches the end of its log. */
  readonly final: boolean;
  /** The broker's time: ISO time. */
  readonly now: string;
}
