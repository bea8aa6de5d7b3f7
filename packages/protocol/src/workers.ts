/** The workers of tasks, as they report themselves. */

/** A worker's share in one queue. */
export interface WorkerQueue {
  /** Name of the queue. */
  readonly queue: string;
  /** The tasks for which it has a handler. */
  readonly tasks: readonly string[];
  /** Those of them that it declares as cron jobs. */
  readonly crons?: readonly string[] | undefined;
  /** The tasks that it has met without having a handler. The SDKs report the latest 20. */
  readonly unknownTasks?:
    | readonly {
        /** Name of the task. */
        readonly task: string;
        /** The latest job of that task, which may have ended since. */
        readonly jobId: string;
      }[]
    | undefined;
  /** Its running jobs of this queue. */
  readonly running: number;
}

/** A live worker. */
export interface WorkerRow {
  /** As in the `consumer` of its pops. The SDKs use `HOST:PID:RANDOM`. */
  readonly name: string;
  /** How many jobs it can run at a time. */
  readonly slots: number;
  /** The queues that it serves. A heartbeat without any removes the worker. */
  readonly queues: readonly WorkerQueue[];
}

/** Sums over runs of one task. A job with waits or retries has several runs. */
export interface TaskRuns {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the task. */
  readonly task: string;
  /** Runs that have ended. */
  readonly runs: number;
  /** Those that completed their job. */
  readonly succeeded: number;
  /** Those that failed, whether or not their job is retried. */
  readonly failed: number;
  /** The duration of all runs. */
  readonly totalMs: number;
  /** The duration of the longest. */
  readonly longestMs: number;
}

/** The runs of the last hour, since the broker has started or become the leader. */
export interface TaskStats extends TaskRuns {
  /** The jobs that succeeded in each of the 60 minutes, oldest first. */
  readonly perMinute: readonly number[];
}

/** Replaces the worker's previous heartbeat. */
export interface HeartbeatBody extends WorkerRow {
  /** A random string that identifies the worker. It is never shown. Begin it with `2:`, or the workers beside it on a broker of 0.10 give children no account. */
  readonly id: string;
  /** How long the worker is listed, from 1 to 60. Default: 10. */
  readonly ttlSeconds?: number;
  /** The runs since the previous heartbeat. */
  readonly runs?: readonly TaskRuns[];
  /** Numbers the worker's `runs` from 1. After a failure, send the same runs with the same number: they count once. Default: 0, which always counts. */
  readonly runsSequence?: number;
  /** Queues that the worker sweeps without serving them. */
  readonly otherQueues?: readonly string[];
  /** Only for workers of 0.10, whose pops have no IDs. Ends the worker's long polls on its `queues`. */
  readonly stopping?: boolean;
  /** With `stopping`, from a worker that cannot read responses now. Its other leases on its `queues` are extended to `ttlSeconds`. */
  readonly knownLeases?: readonly string[];
  /** With `knownLeases`: leases that are older than this are left alone. Default: none is. */
  readonly unreadMs?: number;
}

/** Response to a heartbeat. */
export interface HeartbeatResult {
  /** In the order of the request. */
  readonly queues: readonly {
    /** Changes if the queue is deleted and created again. Null if it does not exist. */
    readonly queueId: string | null;
    /** The largest result that the queue stores now. */
    readonly resultBytesMax: number;
    /** The retries of a job that has no limit of its own. */
    readonly retryLimit: number;
  }[];
  /** What there is to sweep in `queues` and `otherQueues`. A queue is left out if the broker cannot tell. */
  readonly sweeps?: readonly {
    /** Name of the queue. */
    readonly queue: string;
    /** Whether it has children that must stop if their parent does. */
    readonly hasChildren: boolean;
    /** Changes with its newest dead letter. */
    readonly deadLetterMark: string;
    /** Changes when a job expires. Missing if no job has a deadline. */
    readonly expiryMark?: string;
  }[];
  /** With `knownLeases`: the IDs of the worker's other leases, which it has to renew from now on. */
  readonly unreadLeases?: readonly string[];
}

/** The live workers. */
export interface WorkerList {
  /** Sorted by name. */
  readonly workers: readonly WorkerRow[];
  /** What these and earlier workers have reported. */
  readonly tasks: readonly TaskStats[];
}
