/** The records of message logs, outcomes and last errors. A cluster writes them once every member has the feature `jobs`. */

import type { LogEntryKind, MessageOutcome } from '@lanemq/protocol';
import type { StoredValue } from '../kinds/state-kind.ts';

/** One group in one partition. */
export interface CursorName {
  readonly pid: number;
  readonly subscription: number;
}

/** One message as one group reads it. */
export interface GroupMessage extends CursorName {
  readonly offset: number;
}

/** Offsets, both inclusive. */
export interface GroupRange extends CursorName {
  readonly from: number;
  readonly to: number;
}

/** Dead letters and cancellations have tables of their own. */
export type RecordedOutcome = Exclude<MessageOutcome, 'failed' | 'cancelled'>;

/** Replaces the outcomes of a range. `succeeded` clears them, for messages that the group gets again. */
export interface OutcomeRecord extends GroupRange {
  readonly outcome: RecordedOutcome;
}

/** The error of the last failure of the message at the head of a cursor; null = it has none. */
export interface LastErrorRecord extends CursorName {
  readonly error: string | null;
}

/** All groups had finished the messages through `offset` by `stampUs`. */
export interface EndMarkRecord {
  readonly pid: number;
  readonly offset: number;
  readonly stampUs: number;
}

/** A redriven job has ended, and outlives retention until `untilUs`. */
export interface RedriveEndedRecord extends GroupMessage {
  readonly outcome: RecordedOutcome;
  readonly untilUs: number;
}

export interface RedrivesForgottenRecord {
  readonly stampUs: number;
}

/** A suspension of the message ends when its log has this many events from outside; 0 = only time ends it. */
export interface LogAwaitedRecord extends GroupMessage {
  readonly events: number;
  readonly stampUs: number;
}

export interface LogEntry {
  readonly kind: LogEntryKind;
  readonly name: string;
  readonly stampUs: number;
  readonly isOutside: boolean;
  readonly isEncrypted: boolean;
  /** JSON text, or its ciphertext. */
  readonly value: Uint8Array;
}

interface LogRun extends GroupMessage {
  /** Of a link: the partition that has its payload. Otherwise 0. */
  readonly originPid: number;
  /** Position of the first entry. Below the log's length, the record merges runs that the log has already. */
  readonly from: number;
}

/** A run is a sequence of entries that are stored as one value. */
export interface NewLogRun extends LogRun {
  readonly entries: readonly LogEntry[];
}

/** `address` is relative to the memory that the record is read from. */
export interface StoredLogRun extends LogRun, StoredValue {
  /** Of the first entry. */
  readonly stampUs: number;
  readonly count: number;
  /** Entries from outside, and those of the kind `failure`. */
  readonly events: number;
  readonly failures: number;
}

/** How an attempt has ended. The record stores the index. `returned`: the job comes again without having failed. */
export const attemptEnds = ['completed', 'failed', 'suspended', 'returned', 'cancelled'] as const;

/** The latest attempt of a job. A cluster writes it once every member has the feature `attempts`. */
export interface Attempt {
  readonly end: (typeof attemptEnds)[number];
  /** 0 = the job was cancelled before it ran. */
  readonly number: number;
  /** 0 = not known. */
  readonly startedUs: number;
  readonly endedUs: number;
  /** '' = not known. */
  readonly worker: string;
  /** When the result stops being shown; 0 = it stays with the job. */
  readonly expiresUs: number;
  /** Why a result is not stored; '' = it is, or there was none. */
  readonly resultError: string;
  /** The result, or what a suspended job waits for: JSON text or its ciphertext. '' = there is none. */
  readonly value: string | Uint8Array;
}

/** The summary is the start of the stored bytes: everything but `value`. The lengths are 0 if a repair has lost them. */
export interface StoredAttempt extends GroupMessage, StoredValue {
  readonly hasResult: boolean;
  readonly summaryLength: number;
  readonly summaryChecksum: number;
}
