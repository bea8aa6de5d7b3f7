import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

interface StreamCycleBody extends Pick<P.StreamStateBody, 'query_id' | 'partition_id' | 'shard'> {
  consumer_group?: string;
  /** Must match the query's, which fences outdated workers. */
  config_hash?: string;
  state_ops?: P.StreamStateChange[];
  push_items?: Omit<P.NewMessage, 'delayMs' | 'dueAt'>[];
  /** Acks the partition's whole lease. With `count` 0, releases a claim. */
  ack?: (Partial<Pick<P.AckItem, 'transactionId' | 'leaseId' | 'status'>> & { count?: number }) | null;
  /** False acks up to the named message and keeps the lease. */
  release_lease?: boolean;
  /** An alternative to `ack`. */
  acknowledgments?: P.AckItem[];
  /** Added to the query's count of dropped events. */
  late_events?: number;
}

interface StreamClaimBody {
  query_id: string;
  /** Up to 1,000. */
  partition_ids: string[];
  /** Default: the query's. */
  consumer_group?: string;
  /** Default 30, capped at 600. */
  lease_seconds?: number;
}

export interface Streams {
  /** Registers a query, and returns `query_id` and `fresh`. */
  registerStream: { route: 'POST /streams/v1/queries'; body: P.StreamBody; 200: P.StreamRegistration };
  /** Lists queries. */
  listStreams: { route: 'GET /streams/v1/queries'; query: Q.Cursor<'streams'>; 200: P.StreamPage };
  /** Deletes a query with its state, and keeps its group. */
  deleteStream: { route: 'DELETE /streams/v1/queries/{name}'; 200: P.StreamDeletion };
  /** Returns `rows` of `{key, value, version, updated_at}` in key order. */
  getStreamState: { route: 'POST /streams/v1/state/get'; body: P.StreamStateBody; 200: P.StreamState };
  /** Commits state, output and acks atomically. */
  commitStreamCycle: {
    route: 'POST /streams/v1/cycle';
    body: StreamCycleBody;
    200: P.StreamCycleDone | P.StreamCycleRefused;
  };
  /** Leases up to 1,000 idle partitions. */
  claimStreamPartitions: {
    route: 'POST /streams/v1/claim';
    body: StreamClaimBody;
    200: P.StreamClaimResult;
  };
  /** Lists partitions that have state, up to 1,000 per page. It finds windows that a stopped runner left open. */
  listStreamPartitions: {
    route: 'POST /streams/v1/state/partitions';
    body: { query_id: string; untouched_for_ms?: number; after?: string; limit?: number };
    200: P.StreamPartitionPage;
  };
}
