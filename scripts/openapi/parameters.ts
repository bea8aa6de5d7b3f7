/** Query parameters that several operations share. */
import type { limits } from '@lanemq/protocol';

type Limits = typeof limits;

/** The document states the bounds in words, because the broker clamps instead of refusing. */
type Clamped<Default extends keyof Limits, Max extends keyof Limits> = { clamped: [Limits[Default], Limits[Max]] };

type Paged = { [Name in keyof Limits]: Name extends `${infer List}PageMax` ? List : never }[keyof Limits];

export interface Limit<List extends Paged> {
  /** Page size. */
  limit?: Clamped<`${List}PageDefault` & keyof Limits, `${List}PageMax`>;
}

export interface Page<List extends Paged> extends Limit<List> {
  /** Rows to skip. */
  offset?: number;
}

export interface Cursor<List extends Paged> extends Limit<List> {
  /** `next` or `nextAfter` of the previous page. */
  after?: string;
}

export interface PartitionPage {
  /** Partitions per page. */
  partitionsLimit?: Clamped<'partitionsPageDefault', 'partitionsPageMax'>;
  /** `partitionsNext` of the previous page. */
  partitionsAfter?: string;
}

export interface TimeRange {
  /** Start, in ISO 8601. */
  from?: string;
  /** End, in ISO 8601. */
  to?: string;
}

export interface ByQueue {
  /** Queue name. */
  queue?: string;
}

export interface ByPartition {
  /** Partition name. */
  partition?: string;
}

export interface ByGroup {
  /** Consumer group. */
  group?: string;
}

export interface ByLabels {
  /** Selects queues by their `namespace` label. */
  namespace?: string;
  /** Selects queues by their `task` label. */
  task?: string;
}

export interface DryRun {
  /** Counts what would be affected, and changes nothing. */
  dryRun?: boolean;
}

export interface EventStream {
  header: { 'Last-Event-ID'?: string };
  200: 'text/event-stream';
}
