/** Pages and views that both the kernel and the features use. Times in microseconds. */
import type { CatchUp, QueueRoute, RouteReader } from '@lanemq/protocol';

export interface RouteReaderView extends Omit<RouteReader, 'oldestUnconsumedAt'> {
  /** In details; 0 = nothing is unacked. */
  readonly oldestUs?: number;
}

export interface RouteView extends Pick<QueueRoute, 'from' | 'partitionBy'> {
  readonly catchUp: CatchUp | null;
  readonly readers: readonly RouteReaderView[];
  readonly holders: readonly RouteReaderView[];
}

/** Partitions in the order of their creation, after the partition with pid `after` (0 = from the first). */
export interface PartitionPage {
  readonly limit: number;
  readonly after: number;
  /** Instead of `after`, for a queue in several shards: the last pid of each of them on the page before. */
  readonly afterEach?: readonly number[];
}

export interface PageOf {
  readonly limit: number;
  readonly offset: number;
}
