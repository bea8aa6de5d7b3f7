/** Counts and lists of a queue's jobs, and changes to many of them. A job is a message as the default group reads it. */
import type { DeliveryStatus, JobPhase } from './partitions.ts';

/** The jobs of a queue or an account that are not forgotten yet. */
export interface JobCounts {
  /** By phase. Every phase is present. */
  readonly counts: Readonly<Record<JobPhase, number>>;
}

/** A job with its status, but without its result. */
export interface ListedJob extends Omit<DeliveryStatus, 'result' | 'headers'> {
  /** The message ID. */
  readonly id: string;
  readonly transactionId: string;
  readonly headers: Readonly<Record<string, string>> | null;
  /** The payload; null if it is encrypted and the broker lacks the key. */
  readonly data: unknown;
  /** A later message of the partition has the same `transactionId`, so only `id` names this one. */
  readonly superseded?: true;
}

/** One page of jobs. */
export interface JobPage {
  /** The most recently enqueued first. */
  readonly jobs: readonly ListedJob[];
  /** Send it as `after` for the next page, even if this one is short or empty. Null on the last page. */
  readonly next: string | null;
}

/** Selects the jobs to retry or cancel. A filter that is null or empty is refused. */
export interface JobChangeBody {
  /** Only the jobs of this account. */
  readonly account?: string;
  /** Only the jobs whose payload has this `task`. */
  readonly task?: string;
  /** Only the jobs that match this filter, such as `data.args.doc = 7`. */
  readonly where?: string;
  /** Only the jobs in this phase. Default: `failed` for a retry, and every unfinished phase for a cancellation. */
  readonly phase?: JobPhase;
  /** Counts the jobs without changing them. */
  readonly dryRun?: boolean;
  /** Only the jobs that a dry run has counted: the `counted` of one of its responses. */
  readonly counted?: string;
  /** The `next` of the previous response. */
  readonly after?: string | null;
  /** Only the jobs enqueued at this ISO time or later. */
  readonly from?: string;
  /** Only the jobs enqueued at this ISO time or earlier. */
  readonly to?: string;
}

/** What one request to retry or cancel jobs has done. */
export interface JobChange {
  /** The number of jobs that it has changed, or would change in a dry run. */
  readonly changed: number;
  /** In a dry run that has found jobs: names them, for a later request. Missing during a rolling upgrade. */
  readonly counted?: string;
  /** Repeat the request with this as `after`, until it is null. */
  readonly next: string | null;
}

/** The retry or the rescheduling of one job. */
export interface JobRetry {
  /** False if it was in another phase. */
  readonly changed: boolean;
}
