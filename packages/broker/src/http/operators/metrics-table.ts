/**
 * Metrics on the metrics pages. Names are those of `engine.metrics()` and of the HTTP side. The Prometheus name is
 * `lanemq_` and the name in snake case, with `_total` for a counter. Labels never name a partition, a worker or an error text:
 * there may be millions.
 */
import type { GroupMeasures, QueueMeasures } from '../../engine/mod.ts';

export interface MetricFacts {
  readonly kind: 'counter' | 'gauge' | 'histogram';
  readonly meaning: string;
}

/** Metrics of the HTTP side and of the process. */
export const httpMetrics = {
  healthy: { kind: 'gauge', meaning: '1 while the broker accepts writes.' },
  uptimeSeconds: { kind: 'gauge', meaning: 'Seconds since the process started.' },
  pushRequests: { kind: 'counter', meaning: 'Push requests that arrived.' },
  popRequests: { kind: 'counter', meaning: 'Pop requests that arrived.' },
  ackRequests: { kind: 'counter', meaning: 'Ack requests that arrived.' },
  otherRequests: { kind: 'counter', meaning: 'Other requests that arrived, unknown paths included.' },
  malformedRequests: {
    kind: 'counter',
    meaning: 'Connections that sent no HTTP request: bad syntax, headers too large, too slow.',
  },
  failedHandshakes: { kind: 'counter', meaning: 'Connections whose TLS handshake failed.' },
  foreignRequests: { kind: 'counter', meaning: 'Cross-origin requests rejected.' },
  deniedRequests: { kind: 'counter', meaning: 'Requests that failed authentication or authorization.' },
  popsAbandoned: { kind: 'counter', meaning: 'Pops whose client disconnected before the response.' },
  readersCut: { kind: 'counter', meaning: 'Connections closed because the client did not read its response.' },
  openConnections: { kind: 'gauge', meaning: 'Open client connections.' },
  workingRequests: { kind: 'gauge', meaning: 'Requests other than pops that wait for the engine.' },
  unsentAnswerBytes: { kind: 'gauge', meaning: 'Response bytes that clients have not read yet.' },
  admittedBytes: { kind: 'gauge', meaning: 'Memory of pushes in flight: their bodies, items and results.' },
  admissionWaiting: { kind: 'gauge', meaning: 'Pushes waiting for request body memory.' },
  residentBytes: { kind: 'gauge', meaning: 'Resident memory of the process.' },
  heapUsedBytes: { kind: 'gauge', meaning: 'JavaScript heap in use.' },
  externalBytes: { kind: 'gauge', meaning: 'Memory of byte arrays outside the JavaScript heap.' },
  cpuUserSeconds: { kind: 'counter', meaning: 'CPU time of the process in user mode.' },
  cpuSystemSeconds: { kind: 'counter', meaning: 'CPU time of the process in the kernel.' },
} as const satisfies Record<string, MetricFacts>;

export type HttpMetricName = keyof typeof httpMetrics;

/** With the label `status`. */
export const responseMetrics = {
  answers: { kind: 'counter', meaning: 'Responses by status.' },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of a server that speaks TLS. */
export const tlsMetrics = {
  certificateDaysLeft: { kind: 'gauge', meaning: 'Whole days until the certificate in use expires.' },
  certificateStale: { kind: 'gauge', meaning: '1 while the certificate files have changed and cannot be used.' },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of a broker that belongs to a cluster. */
export const clusterMetrics = {
  clusterDecides: { kind: 'gauge', meaning: '1 while this broker is the leader.' },
  clusterEpoch: { kind: 'gauge', meaning: 'Leader term; increases with each leader change.' },
  clusterNodes: { kind: 'gauge', meaning: 'Cluster members with a recent heartbeat.' },
  clusterApplied: { kind: 'gauge', meaning: 'Newest log entry in the state of this broker.' },
  clusterLagEntries: { kind: 'gauge', meaning: 'Replication lag in log entries.' },
  clusterCopies: {
    kind: 'gauge',
    meaning: 'Online brokers that have the messages on disk. With fewer than --cluster-copies, the shared log grows.',
  },
  clusterStreamBytes: {
    kind: 'gauge',
    meaning:
      'Size of the shared log in NATS. It grows beyond --cluster-keep-bytes while brokers are offline or lagging.',
  },
  clusterSkippedFrames: {
    kind: 'counter',
    meaning: 'Shared log frames ignored because a former leader wrote them.',
  },
  clusterHeldRequests: { kind: 'gauge', meaning: 'Requests waiting for a leader.' },
  clusterForwarding: {
    kind: 'gauge',
    meaning: 'Forwarded requests in flight, including long polls.',
  },
  clusterRepeated: {
    kind: 'counter',
    meaning: 'Forwarded requests retried because the target was unreachable or no longer the leader.',
  },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of a broker that belongs to a cluster, with labels or buckets. */
export const clusterFamilies = {
  clusterForwarded: {
    kind: 'counter',
    meaning: 'Forwarded requests by outcome: answered, unknown, or unserved because there was no leader in time.',
  },
  clusterClaims: {
    kind: 'counter',
    meaning:
      'Times that this broker became the leader: the previous one had stopped (released), had closed its port (gone) ' +
      'or was silent, this one was restarted, or NATS had left a write of its own unconfirmed.',
  },
  clusterAppendSeconds: {
    kind: 'histogram',
    meaning: 'Time until NATS has confirmed a write to the shared log. Every push and ack waits for that.',
  },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of the engine. Those missing here are shown as gauges. */
export const engineMetrics: Readonly<Record<string, MetricFacts>> = {
  turns: { kind: 'counter', meaning: 'Turns of the loop.' },
  entries: { kind: 'counter', meaning: 'Log entries sealed.' },
  pushedRecords: { kind: 'counter', meaning: 'Messages of accepted pushes, duplicates included.' },
  duplicates: { kind: 'counter', meaning: 'Messages deduplicated by transactionId.' },
  deliveredRecords: { kind: 'counter', meaning: 'Messages delivered, every delivery counted.' },
  ackedItems: { kind: 'counter', meaning: 'Items of acks.' },
  reloads: { kind: 'counter', meaning: 'Times the data directory was opened again after a failure.' },
  damagedReads: { kind: 'gauge', meaning: 'Reads that found corrupt data since the process started.' },
  snapshots: { kind: 'counter', meaning: 'Snapshots taken.' },
  queues: { kind: 'gauge', meaning: 'Queues.' },
  partitions: { kind: 'gauge', meaning: 'Partitions.' },
  cursors: { kind: 'gauge', meaning: 'Cursors: one per partition and group that has met it.' },
  subscriptions: { kind: 'gauge', meaning: 'Registered groups, one per queue and group.' },
  leases: { kind: 'gauge', meaning: 'Partitions leased.' },
  deadLetters: { kind: 'gauge', meaning: 'Dead letters.' },
  dueMessages: { kind: 'gauge', meaning: 'Delayed messages.' },
  cancelledMessages: { kind: 'gauge', meaning: 'Cancelled messages that are still kept.' },
  keys: { kind: 'gauge', meaning: 'Keys in the key-value store, including recently expired ones.' },
  keyBytes: { kind: 'gauge', meaning: 'Key-value store memory, limited by kvBytesMax.' },
  timers: { kind: 'gauge', meaning: 'Timers that have not fired yet.' },
  timerBytes: { kind: 'gauge', meaning: 'Timer memory, limited by timerBytesMax.' },
  timersLateSeconds: { kind: 'gauge', meaning: 'How late the earliest timer is; 0 = none is.' },
  firedTimers: { kind: 'counter', meaning: 'Timer runs that pushed a message, including duplicates.' },
  failedTimers: { kind: 'counter', meaning: 'Failed timer runs, excluding waits for a full queue or disk.' },
  ephemeralPushed: { kind: 'counter', meaning: 'Messages pushed to ephemeral queues.' },
  ephemeralDelivered: { kind: 'counter', meaning: 'Messages of ephemeral queues popped, every delivery counted.' },
  ephemeralAcked: { kind: 'counter', meaning: 'Ephemeral messages acked.' },
  ephemeralDroppedForBounds: {
    kind: 'counter',
    meaning: 'Messages that ephemeral queues with the policy dropOldest dropped to make room.',
  },
  ephemeralDroppedForAge: { kind: 'counter', meaning: 'Messages of ephemeral queues dropped for their ttlSeconds.' },
  ephemeralDroppedAfterRetries: {
    kind: 'counter',
    meaning: 'Ephemeral messages dropped after their last retry.',
  },
  ephemeralQueues: { kind: 'gauge', meaning: 'Ephemeral queues in memory.' },
  ephemeralBytes: { kind: 'gauge', meaning: 'Memory of ephemeral queues, of which the limit is --ephemeral-bytes.' },
  ephemeralParkedPops: { kind: 'gauge', meaning: 'Pops that wait for messages of ephemeral queues.' },
  ephemeralFollowers: { kind: 'gauge', meaning: 'Clients that follow ephemeral queues.' },
  diskUsedRatio: { kind: 'gauge', meaning: 'Used part of the disk, from 0 to 1.' },
  memoryUsedRatio: {
    kind: 'gauge',
    meaning: 'Used share of the memory budget. At 1, growth is refused with memory_pressure.',
  },
  diskFull: { kind: 'gauge', meaning: '1 while the disk is over its watermark and pushes are refused.' },
  parkedPops: { kind: 'gauge', meaning: 'Pops that wait for messages.' },
  parkedWatches: { kind: 'gauge', meaning: 'Watches of keys that wait for a change.' },
  parkedLocks: { kind: 'gauge', meaning: 'Acquires that wait for a lock.' },
  parkedFetches: { kind: 'gauge', meaning: 'Fetches that wait for records.' },
  queuedOperations: { kind: 'gauge', meaning: 'Requests that wait for the next turn.' },
  expiredRecords: { kind: 'counter', meaning: 'Messages that retention removed.' },
  missedRecords: {
    kind: 'gauge',
    meaning:
      'Unacked messages removed by retention, counted once per group. Omits expired ones that a pop skipped first.',
  },
  deletedPartitions: {
    kind: 'counter',
    meaning: 'Idle partitions deleted.',
  },
  reclaimedSegments: {
    kind: 'counter',
    meaning: 'Segments compacted.',
  },
  reclaimedBytes: { kind: 'counter', meaning: 'Disk bytes reclaimed by compaction.' },
  packedBytes: {
    kind: 'counter',
    meaning: 'Bytes of live data written to packs, before compression.',
  },
  erasureAgeSeconds: {
    kind: 'gauge',
    meaning: 'Data removed longer ago than this is erased from every member, NATS and the bucket; 0 = erasure is off.',
  },
  erasureBoundSeconds: {
    kind: 'gauge',
    meaning: 'The age from which erasure is overdue: --erase-within-ms, plus --tier-keep-ms with a bucket.',
  },
  tierBudgetBytes: { kind: 'gauge', meaning: "The shard's part of --tier-local-bytes." },
  tierLocalBytes: { kind: 'gauge', meaning: 'Disk use that counts against the budget; the cache counts as full.' },
  tierRemoteBytes: { kind: 'gauge', meaning: 'Size of the live objects in the bucket.' },
  tierObjects: { kind: 'gauge', meaning: 'Live objects in the bucket.' },
  tierRetiredBytes: { kind: 'gauge', meaning: 'Size of replaced objects that stay for --tier-keep-ms.' },
  tierInheritedObjects: {
    kind: 'gauge',
    meaning: 'Objects that another data directory may need. They are never deleted.',
  },
  tierUploadLagBytes: { kind: 'gauge', meaning: 'Disk use above the level at which uploads start.' },
  tierUploadLagSeconds: {
    kind: 'gauge',
    meaning: 'How long disk use has been above the level at which uploads start.',
  },
  tierFailing: { kind: 'gauge', meaning: '1 while requests to the bucket, or background work on its objects, fail.' },
  tierGets: { kind: 'counter', meaning: 'GET requests to the bucket, without retries.' },
  tierPuts: { kind: 'counter', meaning: 'PUT requests to the bucket, without retries.' },
  tierDeletes: { kind: 'counter', meaning: 'DELETE requests to the bucket, without retries.' },
  tierErrors: { kind: 'counter', meaning: 'Requests to the bucket that failed after their retries.' },
  bytesSinceSnapshot: { kind: 'gauge', meaning: 'Log bytes since the newest snapshot.' },
  fsyncs: { kind: 'counter', meaning: 'Times the log was made durable.' },
  syncs: { kind: 'counter', meaning: 'Times the log was made durable.' },
  writes: { kind: 'counter', meaning: 'Writes to the log.' },
  bytesWritten: { kind: 'counter', meaning: 'Bytes written to the log.' },
  coldReads: { kind: 'counter', meaning: 'Reads of old messages from disk.' },
  coldBytesRead: { kind: 'counter', meaning: 'Bytes of old messages read from disk.' },
  tailBytesHeld: { kind: 'gauge', meaning: 'Memory that holds the newest messages.' },
  coldBytesHeld: { kind: 'gauge', meaning: 'Memory that holds old messages read from disk.' },
  segmentsInMemory: { kind: 'gauge', meaning: 'Segments whose index lies in memory.' },
  blocksInMemory: { kind: 'gauge', meaning: 'Blocks indexed in memory.' },
  idsInMemory: { kind: 'gauge', meaning: 'TransactionIds indexed in memory.' },
  blockBytes: { kind: 'gauge', meaning: 'Memory of the block index.' },
  idBytes: { kind: 'gauge', meaning: 'Memory of the transactionId index.' },
  slotBytes: { kind: 'gauge', meaning: 'Memory of the newest block of each partition.' },
  sidecars: { kind: 'gauge', meaning: 'Index files of sealed segments in use.' },
  sidecarBytes: { kind: 'gauge', meaning: 'Memory of the directories of index files.' },
  cachedBytes: { kind: 'gauge', meaning: 'Memory of pages of index files.' },
  openFiles: { kind: 'gauge', meaning: 'Index files held open.' },
  rememberedBlocks: { kind: 'gauge', meaning: 'Cached locations of old blocks.' },
  logTail: { kind: 'gauge', meaning: 'End address of the log.' },
  logEpoch: { kind: 'gauge', meaning: 'Number of this opening of the log.' },
};

/** Metrics of the engine of which the greatest counts for all shards together. Of the others the sum does. */
export const notSummed: ReadonlySet<string> = new Set([
  'diskUsedRatio',
  'diskFull',
  'memoryUsedRatio',
  'timersLateSeconds',
  'erasureAgeSeconds',
  'erasureBoundSeconds',
  'tierUploadLagSeconds',
  'tierFailing',
  'logEpoch',
]);

/** Of a broker with several shards, with the label `shard`, which the metrics above have then, too. */
export const shardHealthy: MetricFacts = { kind: 'gauge', meaning: '1 while the shard accepts writes.' };

/** Metrics of a queue, with the label `queue`. `_other` sums the queues beyond the first 200, and those of tenants. */
export const queueMetrics = {
  queuePushed: { kind: 'counter', meaning: 'Messages stored.' },
  queueRefused: { kind: 'counter', meaning: 'Pushes refused, by reason.' },
  queueDeadLetters: { kind: 'gauge', meaning: 'Dead letters that are kept.' },
  queueEmptyPartitions: {
    kind: 'gauge',
    meaning:
      'Partitions without messages, including those of filtered groups. forgetAfterSeconds or partitionIdleSeconds frees their memory.',
  },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of queue/v1. Prometheus on Kubernetes sets the label `namespace` itself, so it is called `database`, as in the table routes. */
export const sortedQueueMetrics = {
  sortedQueueMessages: { kind: 'gauge', meaning: 'Messages that are not committed, due or not.' },
  sortedQueueLagSeconds: {
    kind: 'gauge',
    meaning:
      'Longest wait of the first message of a partition, since its enqueue or due time; 0 while the queue is disabled.',
  },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of the queues of a named tenant, with the label `tenant`. `_other` sums those beyond a shard's first 100. */
export const tenantMetrics: Readonly<Record<string, MetricFacts & { readonly measure: keyof QueueMeasures }>> = {
  tenantPushed: { kind: 'counter', meaning: 'Messages stored.', measure: 'pushed' },
  tenantDeadLettered: { kind: 'counter', meaning: 'Messages dead-lettered.', measure: 'dead' },
  tenantDeadLetters: { kind: 'gauge', meaning: 'Dead letters that are kept.', measure: 'deadLetters' },
  tenantRetainedBytes: { kind: 'gauge', meaning: 'Size of retained messages.', measure: 'bytes' },
  tenantEmptyPartitions: { kind: 'gauge', meaning: 'Partitions without messages.', measure: 'emptyPartitions' },
  tenantPending: { kind: 'gauge', meaning: 'Consumer lag, summed over groups.', measure: 'pending' },
  tenantWaitSeconds: { kind: 'gauge', meaning: 'Longest wait of a lane for a consumer.', measure: 'waitSeconds' },
  tenantRetryingSeconds: {
    kind: 'gauge',
    meaning: 'How long the oldest failing message has been retried.',
    measure: 'retryingSeconds',
  },
};

interface GroupMetric extends MetricFacts {
  /** Samples by their further label; '' = there is none. */
  readonly label: '' | 'result' | 'state';
  readonly samples: Readonly<Record<string, keyof GroupMeasures>>;
}

/** Metrics of a group on a queue, with the labels `queue` and `group`. `_other` sums those beyond the first 1,000. */
export const groupMetrics: Readonly<Record<string, GroupMetric>> = {
  groupSettled: {
    kind: 'counter',
    meaning: 'Messages by outcome: completed, dead-lettered (dead), or to be redelivered (failed, retry).',
    label: 'result',
    samples: { completed: 'completed', failed: 'failed', retry: 'retried', dead: 'dead' },
  },
  groupPending: {
    kind: 'gauge',
    meaning: 'Consumer lag: messages not yet acked.',
    label: '',
    samples: { '': 'pending' },
  },
  groupWorkers: {
    kind: 'gauge',
    meaning: 'Workers that wait for messages or hold a lease, as of the scrape before.',
    label: '',
    samples: { '': 'workers' },
  },
  groupWaitSeconds: {
    kind: 'gauge',
    meaning: 'How long the oldest ready lane has waited for a consumer. Use it for alerts.',
    label: '',
    samples: { '': 'waitSeconds' },
  },
  groupLanes: {
    kind: 'gauge',
    meaning:
      'Lanes by state. Ready would go to more workers; limited wait for a limit or pause of their account, group or queue; retrying and suspended are as of the previous scrape.',
    label: 'state',
    samples: { ready: 'ready', limited: 'limited', leased: 'leased', retrying: 'retrying', suspended: 'suspended' },
  },
  groupRetryingSeconds: {
    kind: 'gauge',
    meaning: 'How long the oldest failing message has been retried.',
    label: '',
    samples: { '': 'retryingSeconds' },
  },
  groupPausedSeconds: {
    kind: 'gauge',
    meaning: 'Age of the pause of the group or its queue; 0 = none.',
    label: '',
    samples: { '': 'pausedSeconds' },
  },
};

/** Durations. */
export const durationMetrics = {
  requestSeconds: {
    kind: 'histogram',
    meaning:
      'Time that the engine worked on a request, by route: push, ack or other. Pops wait on purpose and are not counted.',
  },
  commitSeconds: { kind: 'histogram', meaning: 'Time from writing an entry of the log to its being durable.' },
  loopLagSeconds: {
    kind: 'histogram',
    meaning: 'Event loop delay, sampled every 100 ms, or 500 ms in an idle thread.',
  },
} as const satisfies Record<string, MetricFacts>;

/** Name of a metric for Prometheus. */
export function prometheusName(name: string, { kind }: MetricFacts): string {
  const snake = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`).replace(/[^a-z0-9_]/g, '_');
  return `lanemq_${snake}${kind === 'counter' ? '_total' : ''}`;
}
