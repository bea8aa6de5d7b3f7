import type * as P from '@lanemq/protocol';
import type * as Q from '../parameters.ts';

type Selection = Q.TimeRange & Q.ByQueue & Q.ByLabels;
type ByReplica = { hostname?: string; workerId?: number };
type GroupBy = { groupBy?: 'namespace' | 'task' | 'queue' };

export interface Metrics {
  /** Reports readiness. */
  getHealth: { route: 'GET /health'; 200: P.Health; 503: P.Health | P.ErrorBody };
  /** Returns 200 while the process responds. */
  getLiveness: { route: 'GET raft/liveness'; 200: { alive: true } };
  /** Returns metrics as Prometheus text. */
  getPrometheusMetrics: { route: 'GET /metrics/prometheus'; 200: 'text/plain' };
  /** Returns metrics as JSON. */
  getMetrics: { route: 'GET /metrics'; 200: Record<string, unknown> };
  /**
   * Returns throughput, backlog and lag over time. Points are per minute for 6 hours, or per 900 seconds for 3 days.
   * Kept for the broker and 200 queues.
   */
  getSeries: { route: 'GET series'; query: Q.ByQueue & { stepSeconds?: 60 | 900 }; 200: P.QueueSeries };
  /** Returns the OpenAPI document. */
  getOpenApi: { route: 'GET /openapi.json'; 200: Record<string, unknown> };
}

export interface Lanes {
  /** Explains a partition's state for each group. */
  explainPartition: {
    route: 'GET why';
    query: Required<Q.ByQueue> & Q.ByPartition & Q.ByGroup;
    200: P.Why;
  };
  /** Ranks a queue's partitions. */
  rankPartitions: {
    route: 'GET lanes';
    query: Required<Q.ByQueue> & Q.ByGroup & { sort?: P.LaneSort; prefix?: string } & Q.Limit<'lanes'>;
    200: P.LaneRanking;
  };
  /** Lists workers that are polling or hold leases. */
  listConsumers: { route: 'GET consumers'; query: Q.ByQueue & Q.ByGroup & { limit?: number }; 200: P.ConsumerList };
  /** Lists the workers of tasks that have a current heartbeat, each with the queues that the token may read. */
  listWorkers: { route: 'GET workers'; 200: P.WorkerList };
  /** Reports a live worker of tasks. The list is kept in memory, up to 16 MiB per tenant. */
  sendHeartbeat: { route: 'POST workers/heartbeat'; body: P.HeartbeatBody; 200: P.HeartbeatResult };
  /** Finds queues and groups by substring, partitions by exact name, and messages by ID. */
  find: { route: 'GET find'; query: { text: string }; 200: P.Found };
  /** Samples up to 50 events a second. Recording runs for ten seconds after each call; pass `next` as `after`. */
  getActivity: { route: 'GET activity'; query: Q.ByQueue & { after?: number }; 200: P.Activity };
  /** Ends a partition's lease and retry delay, and resets its failure count. */
  tryPartitionNow: {
    route: 'POST consumer-groups/{group}/queues/{queue}/partitions/{partition}/try-now';
    200: P.TryNowResult;
  };
  /** Ends the retry delays of all partitions. Leases stay. */
  tryQueueNow: { route: 'POST consumer-groups/{group}/queues/{queue}/try-now'; 200: P.TryAllNowResult };
  /** Dead-letters the head message. 409 if the head has moved. Not for delayed or corrupt messages. */
  giveUp: {
    route: 'POST consumer-groups/{group}/queues/{queue}/partitions/{partition}/give-up';
    body: P.GiveUpBody;
    200: P.GiveUpResult;
  };
}

export interface Analytics {
  /** Returns totals, and broker-wide throughput per minute since startup, up to a day. */
  getStatus: { route: 'GET status'; query: Selection; 200: P.StatusPage };
  /** Returns broker-wide throughput. */
  getThroughput: { route: 'GET status/analytics'; query: Selection; 200: P.AnalyticsPage };
  /** Returns lag per queue. */
  getQueueLag: { route: 'GET analytics/queue-lag'; query: Selection; 200: P.QueueLagRow[] };
  /** Counts pushes, pops and acks per queue. */
  getQueueOperations: { route: 'GET analytics/queue-ops'; query: Selection; 200: P.QueueOperations };
  /** Counts long polls per queue. */
  getLongPolls: { route: 'GET analytics/queue-parked-replicas'; query: Selection; 200: P.ParkedPops };
  /** Returns traffic and backlog by label or queue. */
  getWorkload: { route: 'GET analytics/workload'; query: Selection & GroupBy; 200: P.Workload };
  /** Returns this broker's traffic. */
  getWorkerMetrics: { route: 'GET analytics/worker-metrics'; query: Selection & ByReplica; 200: P.WorkerMetrics };
  /** Returns CPU and memory use. */
  getSystemMetrics: { route: 'GET analytics/system-metrics'; query: Q.TimeRange; 200: P.SystemMetrics };
  /** Counts messages deleted by retention. */
  getRetention: { route: 'GET analytics/retention'; query: Q.TimeRange & GroupBy; 200: P.RetentionFigures };
  /** Counts recently written partitions. */
  getPartitionLiveness: {
    route: 'GET analytics/partition-liveness';
    query: Q.Limit<'liveness'>;
    200: P.PartitionLiveness;
  };
  /** Has no effect: statistics are always current. */
  refreshStats: { route: 'POST stats/refresh'; 200: { success: true; refreshed: false; engine: string } };
}
