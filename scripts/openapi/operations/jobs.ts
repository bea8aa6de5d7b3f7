import type * as P from '@lanemq/protocol';

interface OfAccount {
  /** Only the partitions that start with this name and the queue's `accountSeparator`, or with a colon if it has none. */
  account?: string;
}

export interface Jobs {
  /** Counts a queue's jobs by phase. A job is a message as the default group reads it. A token for one account gets that account's. */
  countJobs: {
    route: 'GET resources/queues/{queue}/jobs/counts';
    query: OfAccount;
    200: P.JobCounts;
  };
  /** Lists a queue's jobs, newest first. A filter that is unknown or empty is refused. */
  listJobs: {
    route: 'GET resources/queues/{queue}/jobs';
    query: OfAccount & {
      /** Only the jobs whose payload has this `task`. One request searches up to 5,000 jobs in each shard. */
      task?: string;
      /** Only the jobs that match this filter, such as `data.args.doc = 7`. It searches like `task`. */
      where?: string;
      /** Only the jobs in this phase. */
      phase?: P.JobPhase;
      /** With the phase `expired`: only the jobs that have missed their deadline at this ISO time or later. */
      expiredFrom?: string;
      /** The most jobs of a page: 100 by default, and at most 1,000. */
      limit?: number;
      /** The `next` of the previous page. */
      after?: string;
      /** Only the jobs enqueued at this ISO time or later. */
      from?: string;
      /** Only the jobs enqueued at this ISO time or earlier. */
      to?: string;
    };
    200: P.JobPage;
  };
  /** Runs failed jobs again, oldest first, up to 1,000 in each shard. They keep their IDs and logs. With the phase `delayed` or `retrying`, it ends the wait of those jobs instead. */
  retryJobs: {
    route: 'POST resources/queues/{queue}/jobs/retry';
    body: P.JobChangeBody;
    200: P.JobChange;
  };
  /** Cancels jobs for all groups, newest first, up to 1,000 in each shard. */
  cancelJobs: {
    route: 'POST resources/queues/{queue}/jobs/cancel';
    body: P.JobChangeBody;
    200: P.JobChange;
  };
  /** Runs one failed job again, or ends its wait, as `jobs/retry` does for many. */
  retryJob: {
    route: 'POST resources/queues/{queue}/partitions/{partition}/messages/{id}/retry';
    query: { phase?: 'failed' | 'delayed' | 'retrying' };
    200: P.JobRetry;
  };
  /** Delays a job, or changes its delay, unless a worker has fetched it or it has ended. */
  rescheduleJob: {
    route: 'POST resources/queues/{queue}/partitions/{partition}/messages/{id}/reschedule';
    body: P.DueBody;
    200: P.JobRetry;
  };
}
