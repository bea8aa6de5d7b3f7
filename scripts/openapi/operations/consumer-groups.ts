import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

interface GroupPage {
  /** Page size, up to 5,000. */
  limit?: number;
  /** Rows to skip. */
  offset?: number;
}

interface GroupDeletionQuery extends Q.DryRun {
  /** False keeps the registration and pause. */
  deleteMetadata?: boolean;
}

export interface Lag {
  /** Lists one row per group and queue. */
  listGroups: { route: 'GET consumer-groups'; query: GroupPage; 200: P.GroupRow[] };
  /**
   * Returns a page of partitions per queue. Each has `nextOffset`, `offsetLag`, `timeLagSeconds` and `leaseActive`.
   */
  getGroup: { route: 'GET consumer-groups/{group}'; query: GroupPage; 200: Record<string, P.GroupOnQueue> };
  /** Lists partitions whose next message is at least `minLagSeconds` old (default 60). */
  listLagging: {
    route: 'GET consumer-groups/lagging';
    query: GroupPage & { minLagSeconds?: number };
    200: P.LaggingPartition[];
  };
  /**
   * Returns the next `offset` and `metadata` for each `{queue, partition}`. Omit `partition` or `entries` for all, up
   * to 65,536.
   */
  getPositions: { route: 'POST consumer-groups/positions'; body: P.PositionsBody; 200: P.GroupPositions };
  /**
   * Returns a group's watermark. Everything pushed before `through` is acked, except in the up to 1,000 partitions in
   * `behind`.
   */
  getProgress: { route: 'GET consumer-groups/{group}/queues/{queue}/progress'; 200: P.GroupProgress };
}

export interface Seek {
  /** Seeks in all partitions. */
  seek: {
    route: 'POST consumer-groups/{group}/queues/{queue}/seek';
    body?: P.SeekBody;
    200: P.SeekResult | P.SeekCount;
  };
  /** Seeks in one partition. */
  seekPartition: {
    route: 'POST consumer-groups/{group}/queues/{queue}/partitions/{partition}/seek';
    body?: P.SeekBody;
    200: P.SeekResult | P.SeekCount;
  };
  /**
   * Changes a group's start or filter. `subscriptionTimestamp` applies to partitions where it has no position yet.
   * `queue` and `where` replace its filter for later pushes.
   */
  setSubscription: {
    route: 'POST consumer-groups/{group}/subscription';
    body: P.GroupStartBody | P.GroupFilterBody;
    200: P.GroupFilterSet | P.GroupStart;
  };
}

export interface Pause {
  /** Pauses a queue. */
  pauseQueue: { route: 'POST resources/queues/{queue}/pause'; body?: P.PauseBody; 200: P.PauseResult };
  /** Pauses a queue or an account for a time, as `RetryLater` with `pause` does. */
  pauseForConsumer: {
    route: 'POST resources/queues/{queue}/consumers/pause';
    body: P.ConsumerPauseBody;
    200: { success: boolean };
  };
  /** Pauses a partition. */
  pausePartition: {
    route: 'POST resources/queues/{queue}/partitions/{partition}/pause';
    body?: P.PauseBody;
    200: P.PauseResult;
  };
  /** Pauses a group. */
  pauseGroup: { route: 'POST consumer-groups/{group}/queues/{queue}/pause'; body?: P.PauseBody; 200: P.PauseResult };
  /** Resumes a queue. */
  resumeQueue: { route: 'POST resources/queues/{queue}/resume'; 200: P.PauseResult };
  /** Resumes a partition. */
  resumePartition: { route: 'POST resources/queues/{queue}/partitions/{partition}/resume'; 200: P.PauseResult };
  /** Resumes a group. */
  resumeGroup: { route: 'POST consumer-groups/{group}/queues/{queue}/resume'; 200: P.PauseResult };
}

export interface DeleteGroup {
  /** Removes a group's positions, leases and pauses. */
  deleteGroup: {
    route: 'DELETE consumer-groups/{group}';
    query: GroupDeletionQuery;
    200: P.GroupDeletion | P.GroupDeletionCount;
  };
  /** Removes a group from one queue. */
  deleteGroupOnQueue: {
    route: 'DELETE consumer-groups/{group}/queues/{queue}';
    query: GroupDeletionQuery;
    200: P.GroupDeletion | P.GroupDeletionCount;
  };
}
