/** Inputs and outputs of the operations on a queue's jobs. */
import type { FilterCondition, JobPhase, ListedJob } from '@lanemq/protocol';
import type { StatusView } from '../partitions/views.ts';

/** A job's place in the order of its shard. A tuple, so that its stamp is not converted between shards. */
export type Position = readonly [stampUs: number, pid: number, offset: number];

/** By shard: the last job that was looked at; null = all were. A shard that is missing starts at its first job. */
export type Cursor = Readonly<Record<number, Position | null>>;

/** By shard: jobs as `pid:offset`, and the stamps between which they lie. A tuple, like a position. */
export type Counted = Readonly<Record<number, readonly [fromUs: number, toUs: number, places: readonly string[]]>>;

export interface CountRequest {
  readonly queue: string;
  readonly account: string | null;
}

/** The stamps between which a job was enqueued, both included. */
export interface Period {
  readonly fromUs?: number;
  readonly toUs?: number;
}

export interface PageRequest extends CountRequest, Period {
  readonly task: string | null;
  readonly where?: readonly FilterCondition[];
  readonly phases: readonly JobPhase[];
  /** Only the jobs that have missed their deadline at this stamp or later. */
  readonly expiredFromUs?: number;
  readonly after: Cursor;
  readonly limit: number;
}

export interface ChangeRequest extends PageRequest {
  readonly action: 'retry' | 'cancel';
  readonly dryRun: boolean;
  /** Only these jobs, if they still match. */
  readonly counted?: Counted;
}

export interface JobView extends Pick<ListedJob, 'partition' | 'id' | 'transactionId' | 'superseded'> {
  readonly position: Position;
  readonly enqueuedUs: number;
  readonly status: StatusView;
  /** JSON texts. */
  readonly headers: string;
  readonly data: string;
}

/** `next` is null after the last page. */
export interface PageView {
  readonly jobs: readonly JobView[];
  readonly next: Cursor | null;
  /** No job of a later page is newer than this. */
  readonly reachedUs: number;
}

export interface ChangeView {
  readonly changed: number;
  /** The jobs of a dry run. */
  readonly counted?: Counted;
  readonly next: Cursor | null;
}
