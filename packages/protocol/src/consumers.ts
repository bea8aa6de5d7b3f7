/** `GET /api/v1/consumers`: the workers that ask for messages, and what they hold. */
import type { WorkerName } from './why.ts';

/** A worker of a group on a queue. */
export interface ConsumerRow extends WorkerName {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the group; `__QUEUE_MODE__` for pops without a group. */
  readonly group: string;
  /** ISO time of the worker's oldest lease, or at which it started polling. */
  readonly since: string;
  /** The worker's open long polls. */
  readonly waiting: number;
  /** Partitions that the worker has leased. */
  readonly leasedLanes: number;
  /** The oldest of these leases, at most ten. */
  readonly lanes: readonly {
    readonly partition: string;
    /** ISO times of the delivery and of the end of the lease. */
    readonly since: string;
    readonly until: string;
    /** First and last offset under the lease. */
    readonly from: number;
    readonly to: number;
  }[];
}

/** Workers that are polling or hold a lease, those with the most leases first. */
export interface ConsumerList {
  readonly consumers: readonly ConsumerRow[];
  /** Number of all matches, including those not in `consumers`. */
  readonly total: number;
  /** Live leases from before the broker's last start, whose workers are unknown. */
  readonly leasesNotKnown: number;
}
