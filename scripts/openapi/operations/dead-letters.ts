import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

interface DeadLetterFilter extends Q.ByPartition, Q.TimeRange {
  /** The group that failed the message. */
  consumerGroup?: string;
  /** A substring of the error, or a whole cause. */
  error?: string;
  /** Only a whole cause, such as `order <n> failed`, as it is listed with `keepStatusCodes`. */
  cause?: string;
}

interface ReplayScope extends Q.ByPartition {
  /** The queue that the dead letter must belong to. */
  queue?: string;
  /** The group that must have failed the message. */
  consumerGroup?: string;
}

export interface DeadLetters {
  /** Lists dead letters, newest first. A page ends at 8 MiB. */
  listDeadLetters: {
    route: 'GET dlq';
    query: Q.ByQueue & DeadLetterFilter & Q.Page<'deadLetter'> & { where?: string; namespace?: string };
    200: P.DeadLetterPage;
  };
  /** Deletes all matches, in steps. */
  purgeDeadLetters: {
    route: 'DELETE dlq';
    query: Required<Q.ByQueue> & DeadLetterFilter & Q.DryRun;
    200: P.DeletedDeadLetters | P.DeadLetterCount;
  };
  /** Deletes one. */
  deleteDeadLetterById: { route: 'DELETE dlq/{id}'; 200: P.DeletedDeadLetters };
  /** Deletes a message's dead letters in all groups. */
  deleteDeadLetter: { route: 'DELETE messages/{partitionId}/{transactionId}'; 200: P.DeletedDeadLetters };
  /** Returns the `top` most common causes, by default eight. It reads the newest 100,000 errors, drops stack traces, and masks IDs, dates and numbers. `keepStatusCodes` keeps status and error codes apart. */
  listDeadLetterCauses: {
    route: 'GET analytics/dlq-signatures';
    query: Required<Q.ByQueue> & { limit?: number; keepStatusCodes?: boolean; top?: number };
    200: P.DeadLetterCauses;
  };
}

export interface Replay {
  /** Redelivers a dead letter and removes it atomically. One outside the query's scope is `gone`. */
  replayDeadLetter: { route: 'POST dlq/{id}/replay'; query: ReplayScope; body?: P.ReplayBody; 200: P.ReplayResult };
  /** Replays the dead letter of a message. */
  retryMessage: {
    route: 'POST messages/{partitionId}/{transactionId}/retry';
    body?: P.ReplayBody;
    200: P.ReplayResult;
  };
}

export interface Redrives {
  /** Replays all matches, oldest first, each to the group that failed it. */
  startRedrive: {
    route: 'POST dlq/redrive';
    body: P.RedriveBody;
    200: P.DeadLetterCount;
    202: P.ShownRedrive;
  };
  /** Lists the last 100 jobs. */
  listRedrives: { route: 'GET dlq/redrive'; 200: { redrives: P.Redrive[] } };
  /** Returns a job's progress. */
  getRedrive: { route: 'GET dlq/redrive/{id}'; 200: P.ShownRedrive };
  /** Cancels a job. */
  cancelRedrive: { route: 'DELETE dlq/redrive/{id}'; 200: P.ShownRedrive };
}
