/** Inputs and outputs of the operations on the logs of messages. */

import type { Appended, AppendRefused, LogEntryKind, LogPage } from '@lanemq/protocol';
import type { Found } from '../partitions/located-message.ts';
import type { GroupMessageName } from '../partitions/views.ts';

export interface SentEntry {
  readonly kind: Exclude<LogEntryKind, 'failure'>;
  readonly name: string;
  /** JSON text. */
  readonly text: string;
}

export interface LeasedEntries {
  readonly leaseId: string;
  readonly pid: number;
  readonly offset: number;
  readonly entries: readonly SentEntry[];
}

export interface EventsRequest extends GroupMessageName {
  readonly entries: readonly SentEntry[];
}

export type AppendedView = Omit<Appended, 'now'> & { readonly nowUs: number };
export type AppendView = AppendedView | AppendRefused;

export interface LogRequest extends GroupMessageName {
  readonly from: number;
  /** The log that `from` refers to; null = the current one. Another is read from its start. */
  readonly logId: string | null;
  readonly kinds: readonly LogEntryKind[];
  readonly waitMs: number;
  readonly waitIfUnknown: boolean;
  /** From an earlier page, to save the search. */
  readonly message?: Found | null;
}

export interface EntryView {
  readonly position: number;
  readonly kind: LogEntryKind;
  readonly name: string;
  readonly stampUs: number;
  readonly isOutside: boolean;
  /** JSON text. */
  readonly text: string;
}

export interface LogView extends Omit<LogPage, 'entries' | 'now'> {
  readonly entries: readonly EntryView[];
  readonly nowUs: number;
  readonly message: Found | null;
}
