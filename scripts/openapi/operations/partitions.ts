import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

interface StatusQuery extends Q.ByGroup {
  /** Waits this many ms, up to 60,000, for a final state. */
  waitMs?: number;
  /** The wait also ends once `progressVersion` is higher than this. Start with 0. */
  progressAfter?: number;
  /** A missing message is not final, so `waitMs` also waits for it to be pushed. */
  waitIfUnknown?: boolean;
}

export interface Partitions {
  /**
   * Deletes a partition and everything that belongs to it. If other queues read its queue or link to it, the response is
   * 409 `has_readers` without `force`.
   */
  deletePartition: {
    route: 'DELETE resources/queues/{queue}/partitions/{partition}';
    query: Q.DryRun & { force?: boolean };
    200: P.PartitionDeletion;
  };
  /** Sets a partition's rate limit. The queue must exist, but the partition need not. */
  setPartitionRate: {
    route: 'POST resources/queues/{queue}/partitions/{partition}/rate';
    body: P.PartitionRateBody;
    200: P.PartitionRate;
  };
  /** Cancels a message for all groups. `id` is its `transactionId` or message ID. */
  cancelMessage: {
    route: 'DELETE resources/queues/{queue}/partitions/{partition}/messages/{id}';
    200: P.MessageCancellation;
  };
  /** Returns the state of a message in one group. It is `unknown` if the queue, partition or message is missing. */
  getMessageStatus: {
    route: 'GET resources/queues/{queue}/partitions/{partition}/messages/{id}/status';
    query: StatusQuery;
    200: P.DeliveryStatus;
  };
}
