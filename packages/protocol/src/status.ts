/** `/api/v1/resources/overview`, `…/namespaces`, `…/tasks` and `/api/v1/status…`: metrics over queues and over time. */
import type { MessageCounts, QueueDetail, ShownOptions } from './queues.ts';

/** Messages by state; failed ones are not counted separately. */
type AllCounts = MessageCounts & { readonly failed: 0 };

interface Spread {
  readonly avg: number;
  readonly median: number;
  readonly min: number;
  readonly max: number;
}

/** Totals over all queues. */
export interface Overview {
  readonly queues: number;
  readonly partitions: number;
  /** Number of different labels. */
  readonly namespaces: number;
  readonly tasks: number;
  readonly messages: AllCounts;
  /** Pending messages per queue. Their age is not measured, and null. */
  readonly lag: { readonly time: { readonly [Name in keyof Spread]: null }; readonly offset: Spread };
  /** ISO time of the response. */
  readonly timestamp: string;
  /** Always 0: statistics are always current. */
  readonly statsAge: number;
}

/** All queues with one label. */
export interface LabelRow {
  readonly queues: number;
  readonly partitions: number;
  readonly messages: { readonly total: number; readonly pending: number };
}

/** Queues by namespace. */
export interface NamespaceList {
  readonly namespaces: readonly (LabelRow & { readonly namespace: string })[];
  /** Number of all namespaces. */
  readonly total: number;
}

/** Queues by task. */
export interface TaskList {
  readonly tasks: readonly (LabelRow & { readonly task: string })[];
  /** Number of all tasks. */
  readonly total: number;
}

/** Metrics of one time bucket. Those that are not measured are null, not 0. */
export interface BucketFigures {
  /** ISO time at which the bucket begins. */
  readonly timestamp: string;
  /** Messages pushed. */
  readonly ingested: number;
  /** Messages acked. */
  readonly processed: number;
  /** Messages delivered. */
  readonly popMessages: number;
  readonly ingestedPerSecond: number;
  readonly processedPerSecond: number;
  readonly popPerSecond: number;
  readonly avgLagMs: null;
  readonly maxLagMs: null;
  readonly avgEventLoopLagMs: null;
  readonly maxEventLoopLagMs: null;
  readonly minFreeSlots: null;
  readonly dbErrors: 0;
  readonly ackFailed: null;
  /** Messages dead-lettered. */
  readonly dlqCount: number;
  readonly queenCpuUserPct: null;
  readonly queenCpuSysPct: null;
  readonly queenRssMb: null;
  readonly dbPoolActive: null;
  readonly dbPoolIdle: null;
  readonly dbPoolSize: null;
}

/** Time range of the metrics. */
interface Series {
  /** ISO times. */
  readonly timeRange: { readonly from: string; readonly to: string };
  /** Length of a bucket. */
  readonly bucketMinutes: number;
  /** Number of buckets with any activity; the others are left out. */
  readonly pointCount: number;
  /** ISO time at which the process started counting; null: not yet. */
  readonly countedSince: string | null;
}

/** Metrics by kind of request; null if queues were selected, because requests are not counted per queue. */
interface ByRequest {
  readonly push: number | null;
  readonly pop: number | null;
  readonly ack: number | null;
}

/** Metrics for the status page of Queen MQ's console. */
export interface StatusPage extends Series {
  /** Identifies a broker of this API for clients. */
  readonly engine: string;
  /** Newest first. */
  readonly throughput: readonly BucketFigures[];
  /** The queues that hold messages. */
  readonly queues: readonly {
    readonly id: string;
    readonly name: string;
    readonly namespace: string;
    readonly task: string;
    readonly partitions: number;
    readonly totalConsumed: number;
  }[];
  /** `batchEfficiency`: messages per request. */
  readonly messages: AllCounts & { readonly requests: ByRequest; readonly batchEfficiency: ByRequest };
  /** Leased partitions, and their leased messages. */
  readonly leases: {
    readonly active: number;
    readonly partitionsWithLeases: number;
    readonly totalBatchSize: number;
    readonly totalAcked: number;
  };
  readonly deadLetterQueue: {
    readonly totalMessages: number;
    readonly currentMessages: number;
    readonly affectedPartitions: number;
    readonly topErrors: readonly { readonly error: string; readonly count: number }[];
  };
  /** Always empty. */
  readonly workers: readonly never[];
  readonly errors: { readonly dbErrors: number; readonly ackFailed: number; readonly dlqMessages: number };
  /** Always 0: statistics are always current. */
  readonly statsAge: number;
}

/** Metrics over time, with their totals. */
export interface AnalyticsPage extends Series {
  /** Messages pushed per `interval`, oldest first, between `from` and `to`. */
  readonly dataPoints: readonly { readonly timestamp: string; readonly messages: number }[];
  readonly interval: 'hour';
  readonly from: string;
  readonly to: string;
  /** Newest first. */
  readonly data: readonly BucketFigures[];
  readonly totals: {
    readonly ingested: number;
    readonly processed: number;
    readonly popMessages: number;
    readonly dlqCount: number;
  };
}

/** The counts of one queue. */
export interface QueueFigures {
  readonly id: string;
  readonly name: string;
  readonly namespace: string;
  readonly task: string;
  /** ISO time, microseconds. */
  readonly createdAt: string;
  readonly partitions: number;
  readonly messages: MessageCounts;
}

/** The counts of all queues, newest first. */
export interface QueueFiguresPage {
  readonly queues: readonly QueueFigures[];
  readonly pagination: { readonly limit: number; readonly offset: number; readonly total: number };
}

/** Metrics of one queue. */
export interface QueueFiguresDetail extends QueueDetail {
  /** As `options`. */
  readonly config: ShownOptions;
  /** `messages` repeats the counts. */
  readonly totals: MessageCounts & { readonly messages: MessageCounts };
}

/** Response of `GET /api/v1/resources/partitions`. */
export type PartitionBacklogPage = {
  /** Largest backlog first. */
  readonly partitions: readonly {
    readonly queue: string;
    readonly partition: string;
    /** UUID of the partition. */
    readonly id: string;
    /** Unacked messages of the slowest group, including those in `processing`. */
    readonly pending: number;
    readonly processing: number;
    /** Age of the oldest pending message; null if there is none. */
    readonly lagSeconds: number | null;
  }[];
  /** Partitions examined. */
  readonly walked: number;
  /** True if there are more partitions than rows. */
  readonly truncated: boolean;
};
