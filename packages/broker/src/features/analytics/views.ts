/** Inputs and outputs of the analytics operations. Times in microseconds. */

import type { ActivityKind, PartitionBacklogPage } from '@lanemq/protocol';
import type { MinuteSample } from '../../runtime/loop/minute-samples.ts';
import type { SeriesInterval } from '../../runtime/upkeep/series-table.ts';
import type { MessageCounts, QueueSummary, UnreadMessages } from '../queues/views.ts';

export type { MinuteSample, SeriesInterval };

export interface SeriesView {
  /** Oldest first. */
  readonly intervals: readonly SeriesInterval[];
  readonly isKept: boolean;
}

/** Messages that wait in a queue: those of the group that is furthest behind, or all when nobody reads it. */
export function pendingOf({ messages, unread }: Pick<QueueSeriesView, 'messages' | 'unread'>): number {
  return unread.length === 0 ? messages : Math.max(...unread.map((each) => each.unread));
}

/** The series of a queue together with what is known of the queue at this moment. */
export interface QueueSeriesView {
  readonly queue: string;
  readonly namespace: string;
  readonly task: string;
  readonly partitions: number;
  /** Messages that are kept. */
  readonly messages: number;
  /** What each group has still to settle. */
  readonly unread: readonly UnreadMessages[];
  readonly processing: number;
  readonly deadLetters: number;
  readonly retainedBytes: number;
  readonly intervals: readonly SeriesInterval[];
}

/** How many partitions of a queue were written to lately. Times are stamps; 0 = none. */
export interface LivenessRow {
  readonly queue: string;
  readonly namespace: string;
  readonly task: string;
  readonly partitions: number;
  readonly live1h: number;
  readonly live24h: number;
  readonly live7d: number;
  readonly created24h: number;
  /** Newest message of the partition that was left alone for longest, and of the one written to last. */
  readonly oldestWriteUs: number;
  readonly newestWriteUs: number;
  readonly unread: readonly UnreadMessages[];
}

export interface LivenessRequest {
  readonly limit: number;
  /** True: only queues in several shards, false: only the others; missing = all. */
  readonly spread?: boolean;
}

export interface ActivityRequest {
  /** Null = all queues. */
  readonly queue: string | null;
  /** Sequence of the last event that is known. */
  readonly after: number;
}

export interface ActivityView {
  readonly events: readonly {
    readonly sequence: number;
    readonly atUs: number;
    readonly kind: ActivityKind;
    readonly queue: string;
    readonly partition: string;
    readonly group: string | null;
    readonly offset: number;
    readonly count: number;
  }[];
  readonly next: number;
  readonly leftOut: number;
  /** Stamp of the answer: later events have later ones. */
  readonly nowUs: number;
}

export interface BacklogRequest {
  /** Null = all queues. */
  readonly queue: string | null;
  readonly limit: number;
  /** Count as Queen MQ does: see `queenCounts`. */
  readonly asQueen?: boolean;
}

export type BacklogView = Pick<PartitionBacklogPage, 'partitions' | 'walked'>;

type Ranked = Pick<BacklogView['partitions'][number], 'pending' | 'queue' | 'partition'>;

/** Largest backlog first, then by queue and partition name. */
export function byBacklog(a: Ranked, b: Ranked): number {
  const isFirst = a.queue === b.queue ? a.partition < b.partition : a.queue < b.queue;
  return b.pending - a.pending || (isFirst ? -1 : 1);
}

/** Minutes count since 1970; `toMinute` is not included. */
export interface SeriesRequest {
  readonly fromMinute: number;
  readonly toMinute: number;
  readonly queue: string | null;
}

/** Totals of all queues with one namespace, or with one task. */
export interface LabelTotals {
  readonly label: string;
  queues: number;
  partitions: number;
  total: number;
  pending: number;
}

export interface OverviewView {
  readonly queues: number;
  readonly partitions: number;
  readonly namespaces: readonly LabelTotals[];
  readonly tasks: readonly LabelTotals[];
  readonly messages: MessageCounts;
  /** Pending messages per queue. */
  readonly offsetLag: { readonly avg: number; readonly median: number; readonly min: number; readonly max: number };
  readonly nowUs: number;
}

/** Null = no limit, or any value. */
export interface StatusFilter {
  readonly fromUs: number;
  readonly toUs: number;
  readonly queue: string | null;
  readonly namespace: string | null;
  readonly task: string | null;
  /** Most texts in `topErrors`; default 5. */
  readonly errorsMax?: number;
}

export interface StatusView {
  /** True without a filter. Counts that exist only for the whole broker are then shown, too. */
  readonly isWhole: boolean;
  /** Newest first, without empty minutes. Empty with a filter: minutes are not counted per queue. */
  readonly samples: readonly MinuteSample[];
  readonly overview: OverviewView;
  readonly leasedPartitions: number;
  readonly leasedRecords: number;
  readonly deadLetterPartitions: number;
  readonly topErrors: readonly { readonly error: string; readonly count: number }[];
  /** Queues that hold messages, by name; at most one page of queues. */
  readonly queues: readonly QueueSummary[];
  /** Start of the counting, which is the start of the process. */
  readonly sinceUs: number;
  /** Messages of all queues since then. */
  readonly pushed: number;
  readonly delivered: number;
  readonly acked: number;
}
