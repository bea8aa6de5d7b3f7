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

interface LogQuery extends Q.ByGroup, Pick<StatusQuery, 'waitIfUnknown'> {
  /** Position of the first entry. Default 0. */
  from?: number;
  /** The `logId` of the previous page. If the log is another one now, it is read from its start. */
  logId?: string;
  /** Kinds of entries, separated by commas. Default: all. */
  kind?: string;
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
  /** Erases the records before an offset. Without `force`, 409 while a group or another queue may still need them. */
  truncatePartition: {
    route: 'POST resources/queues/{queue}/partitions/{partition}/truncate';
    body: P.PartitionTruncationBody;
    200: P.PartitionTruncation;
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
    query: {
      /** Changes nothing if a worker has fetched the message, or it has ended. */
      unlessStarted?: boolean;
    };
    200: P.MessageCancellation;
  };
  /** Returns the state of a message in one group. It is `unknown` if the queue, partition or message is missing. */
  getMessageStatus: {
    route: 'GET resources/queues/{queue}/partitions/{partition}/messages/{id}/status';
    query: StatusQuery;
    200: P.DeliveryStatus;
  };
  /** Returns the statuses of up to 1,024 messages. */
  getMessageStatuses: { route: 'POST messages/status'; body: P.StatusesBody; 200: P.Statuses };
}

export interface MessageLogs {
  /** Appends to the logs of leased messages. */
  appendToLogs: { route: 'POST log'; body: P.AppendsBody; 200: P.AppendResults };
  /**
   * Appends events to a message's log without its lease, also before its first delivery. 404 for an unknown message, and 409
   * once it has ended, unless it is a dead letter.
   */
  appendEvents: {
    route: 'POST resources/queues/{queue}/partitions/{partition}/messages/{id}/log';
    query: Q.ByGroup;
    body: P.EventsBody;
    200: P.Appended;
  };
  /** Returns about 1 MiB of a message's log. */
  readLog: {
    route: 'GET resources/queues/{queue}/partitions/{partition}/messages/{id}/log';
    query: LogQuery & {
      /** Waits this many ms, up to 60,000, for an entry or for a final state. */
      waitMs?: number;
    };
    200: P.LogPage;
  };
  /**
   * Streams a message's log as server-sent events, one per entry. The event `restarted` says that a seek has started a new
   * log. The last event is `end`, with `state` and `outcome`.
   */
  followLog: Q.EventStream & {
    route: 'GET resources/queues/{queue}/partitions/{partition}/messages/{id}/log/events';
    query: LogQuery;
  };
}
