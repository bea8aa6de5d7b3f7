/**
 * `/api/v1/analytics/…`: metrics in the shapes of Queen's consoles. Metrics that are not measured are null, because 0
 * would be a value. `from` and `to` are ISO times; buckets are 1, 5, 15, 60 or 360 minutes long, by the length of the
 * range.
 */

interface Range {
  readonly timeRange: { readonly from: string; readonly to: string };
  readonly bucketMinutes: number;
}

/** `analytics/queue-lag`: the time from push to delivery. */
export interface QueueLagRow {
  readonly queueName: string;
  /** Messages delivered. */
  readonly popCount: number;
  readonly avgLagMs: number | null;
  readonly maxLagMs: number;
  readonly bucketMinutes: number;
  readonly bucketTime: string;
}

/** A queue in one bucket of `analytics/queue-ops`. */
export interface QueueOperationsRow {
  readonly bucket: string;
  readonly queueName: string;
  readonly pushRequests: null;
  readonly pushMessages: number;
  readonly popMessages: number;
  readonly popEmpty: null;
  readonly ackRequests: null;
  readonly ackSuccess: number;
  readonly ackFailed: number;
  readonly transactions: null;
  readonly partitionsCreated: null;
  readonly partitionsDeleted: null;
  /** Partitions at this moment. */
  readonly partitionCount: number;
  readonly avgLagMs: number | null;
  readonly maxLagMs: number;
  readonly pushPerSecond: number;
  readonly popPerSecond: number;
  readonly ackPerSecond: number;
  readonly emptyPerSecond: null;
  /** Long polls that were open at the end of the bucket. */
  readonly parkedCount: number;
}

/** `analytics/queue-ops`. */
export interface QueueOperations extends Range {
  readonly series: readonly QueueOperationsRow[];
  /** Names of the queues in `series`. */
  readonly queues: readonly string[];
}

/** `analytics/queue-parked-replicas`: long polls by process. */
export interface ParkedPops extends Range {
  readonly series: readonly {
    readonly bucket: string;
    readonly queueName: string;
    readonly hostname: string;
    readonly workerId: number;
    readonly parkedCount: number;
  }[];
  readonly replicas: readonly { readonly hostname: string; readonly workerId: number }[];
}

/** `analytics/retention`: messages that were removed. They are counted since the start of the process, not over time. */
export interface RetentionFigures extends Range {
  readonly series: readonly [];
  readonly totals: {
    readonly retentionMsgs: number;
    readonly completedRetentionMsgs: null;
    readonly evictionMsgs: null;
    readonly totalMsgs: number;
    readonly eventCount: null;
  };
  /** With `groupBy`. */
  readonly rows?: readonly [];
}

/** Queues of one namespace or task, or one queue, in `analytics/workload`. */
export interface WorkloadRow {
  readonly key: string;
  /** Number of queues. */
  readonly queues: number;
  /** Sums over the range. */
  readonly window: {
    readonly pushMessages: number;
    readonly pushRequests: null;
    readonly popMessages: number;
    readonly popEmpty: null;
    readonly ackRequests: null;
    readonly ackSuccess: number;
    readonly ackFailed: number;
    readonly transactions: null;
    readonly conflated: null;
    readonly partitionsCreated: null;
    readonly partitionsDeleted: null;
    readonly parkedAvg: number;
    readonly avgLagMs: number | null;
    readonly maxLagMs: number;
  };
  /** One value per bucket. */
  readonly series: {
    readonly push: readonly number[];
    readonly pop: readonly number[];
    readonly popEmpty: readonly null[];
    readonly ackFailed: readonly number[];
    readonly parked: readonly number[];
    readonly avgLagMs: readonly (number | null)[];
    readonly maxLagMs: readonly number[];
  };
  /** Current values. */
  readonly now: {
    readonly pending: number;
    readonly processing: number;
    readonly deadLetter: number;
    readonly retainedBytes: number;
    readonly partitions: number;
    readonly groups: number;
    readonly queuesWithoutGroup: number;
    readonly pendingWithoutGroup: number;
    readonly queuesTouched: number;
    readonly queuesActive: number;
  };
}

/** `analytics/workload`. */
export interface Workload extends Range {
  /** ISO times at which the buckets begin. */
  readonly buckets: readonly string[];
  readonly rows: readonly WorkloadRow[];
  readonly tenant: null;
}

/** `analytics/dlq-signatures`: the most common errors in a queue's dead letters. */
export interface DeadLetterCauses {
  readonly queue: string;
  /** Dead letters of the queue. */
  readonly rowsNow: number;
  /** Dead letters examined: the newest, at most `limit`. The other counts refer to these. */
  readonly sample: number;
  /** Number of dead letters by their failure count. */
  readonly retryCounts: Readonly<Record<string, number>>;
  /** Number of dead letters by group. */
  readonly groups: Readonly<Record<string, number>>;
  /** ISO times of the oldest and the newest failure; null: there is none. */
  readonly oldest: string | null;
  readonly newest: string | null;
  /** Bytes of a payload, on average; null: not measured. */
  readonly avgBytes: number | null;
  /**
   * The `top` most frequent errors, with IDs, dates and numbers replaced by `<id>`, `<date>` and `<n>`. `example` is
   * one original error, which can be used as the filter `error`.
   */
  readonly signatures: readonly {
    readonly text: string;
    readonly n: number;
    /** Fraction of the sample, from 0 to 1. */
    readonly share: number;
    readonly example: string;
  }[];
  /** Number of dead letters by day, such as `2026-01-31`. */
  readonly byDay: Readonly<Record<string, number>>;
}

/** `analytics/partition-liveness`: counts of recently written partitions. */
export interface PartitionLiveness {
  readonly capturedAt: string;
  /** Queues with the most partitions first. */
  readonly rows: readonly {
    readonly queue: string;
    readonly namespace: string;
    readonly task: string;
    readonly partitions: number;
    /** Partitions with a message pushed within the time. */
    readonly live1h: number;
    readonly live24h: number;
    readonly live7d: number;
    readonly created24h: number;
    readonly oldestWriteAt: string | null;
    readonly newestWriteAt: string | null;
    readonly pending: number;
  }[];
}

/** A metric over the samples of a bucket. */
interface Gauge {
  readonly avg: number;
  readonly min: number;
  readonly max: number;
  readonly last: number;
}

/** `analytics/system-metrics`: current CPU and memory use of the process. */
export interface SystemMetrics extends Range {
  readonly replicaCount: number;
  readonly pointCount: number;
  readonly replicas: readonly {
    readonly hostname: string;
    readonly port: number | null;
    readonly workerId: number;
    readonly timeSeries: readonly {
      readonly timestamp: string;
      readonly sampleCount: number;
      readonly metrics: {
        readonly cpu: { readonly user_us: Gauge; readonly system_us: Gauge };
        readonly memory: { readonly rss_bytes: Gauge; readonly virtual_bytes: null };
        readonly raft: null;
        readonly database: null;
        readonly threadpool: null;
        readonly registries: null;
        readonly shared_state: null;
      };
    }[];
  }[];
}

/** `analytics/worker-metrics`: the broker's traffic over all queues. */
export interface WorkerMetrics extends Range {
  readonly pointCount: number;
  /** Newest first. */
  readonly timeSeries: readonly {
    readonly timestamp: string;
    readonly pushMessages: number;
    readonly popMessages: number;
    readonly ackMessages: number;
    readonly pushRequests: null;
    readonly popRequests: null;
    readonly ackRequests: null;
    readonly jobsDone: null;
    readonly pushPerSecond: number;
    readonly popPerSecond: number;
    readonly ackPerSecond: number;
    readonly avgEventLoopLagMs: null;
    readonly maxEventLoopLagMs: null;
    readonly avgLagMs: number | null;
    readonly maxLagMs: number;
    readonly lagCount: number;
    readonly dbErrors: 0;
    readonly ackSuccess: number;
    readonly ackFailed: number;
    readonly dlqCount: number;
  }[];
  readonly workers: readonly {
    readonly hostname: string;
    readonly workerId: number;
    readonly avgEventLoopLagMs: null;
    readonly maxEventLoopLagMs: null;
    readonly messagesProcessed: number;
    readonly lastSeen: string;
  }[];
  /** Busiest first. */
  readonly queues: readonly {
    readonly queueName: string;
    readonly popCount: number;
    readonly avgLagMs: number | null;
    readonly maxLagMs: number;
  }[];
  readonly summary: {
    readonly totalPushMessages: number;
    readonly totalPopMessages: number;
    readonly totalAckMessages: number;
    readonly totalPushRequests: null;
    readonly totalPopRequests: null;
    readonly totalAckRequests: null;
    readonly totalDbErrors: 0;
    readonly totalAckFailed: number;
    readonly totalDlq: number;
    readonly pendingMessages: number;
  };
}
