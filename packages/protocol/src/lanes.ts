/** `GET /api/v1/lanes` and `GET /api/v1/find`: lanes are ranked or searched, and never all listed. */
import type { LaneStanding } from './why.ts';

/**
 * `stuck`: the head failed or is leased, and the one in this state for longest comes first. `leased`: under a live lease,
 * the oldest lease first. `waiting`: ready, in the order in which workers get them. `name`: by name, with `prefix`.
 */
export type LaneSort = 'stuck' | 'leased' | 'waiting' | 'name';

/** A partition, with the state of one group in it. */
export interface RankedLane {
  /** Name of the queue. */
  readonly queue: string;
  /** Name of the partition. */
  readonly partition: string;
  /** ID of the partition, as a string. */
  readonly partitionId: string;
  /** The requested group, or else the one in the worst state; null if no group reads the queue. */
  readonly standing: LaneStanding | null;
}

/** The top partitions of a ranking, or those with a prefix. */
export interface LaneRanking {
  /** Name of the queue. */
  readonly queue: string;
  readonly sort: LaneSort;
  /** At most 100. */
  readonly lanes: readonly RankedLane[];
  /** Number of all matching partitions, including those not in `lanes`. */
  readonly total: number;
  /** False: the search ended early, and there are at least `total`. */
  readonly totalIsExact: boolean;
}

/** Search results. Each list has at most 20 rows. */
export interface Found {
  /** The search string. */
  readonly text: string;
  /** Queues whose name contains the search string. */
  readonly queues: readonly string[];
  /** Groups whose name contains the search string, with their queue. */
  readonly groups: readonly { readonly group: string; readonly queue: string }[];
  /** Partitions with exactly this name, in all queues. */
  readonly lanes: readonly { readonly queue: string; readonly partition: string; readonly partitionId: string }[];
  /** The message with this ID, or null. To find a `transactionId`, use `GET /api/v1/messages`. */
  readonly message: {
    readonly queue: string;
    readonly partition: string;
    readonly partitionId: string;
    readonly transactionId: string;
    readonly offset: number;
  } | null;
  /** False: a list was truncated. */
  readonly isComplete: boolean;
}
