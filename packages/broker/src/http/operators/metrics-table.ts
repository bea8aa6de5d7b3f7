/**
 * Metrics on the metrics pages. Names are those of `engine.metrics()` and of the HTTP side. The Prometheus name is
 * `lanemq_` and the name in snake case, with `_total` for a counter. Labels never name a partition, a worker or an error text:
 * there may be millions.
 */
import type { GroupMeasures } from '../../engine/mod.ts';

export interface MetricFacts {
  readonly kind: 'counter' | 'gauge' | 'histogram';
  readonly meaning: string;
}

/** Metrics of the HTTP side and of the process. */
export const httpMetrics = {
  healthy: { kind: 'gauge', meaning: '1 while the broker takes writes.' },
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
  foreignRequests: { kind: 'counter', meaning: 'Requests refused because a foreign web page may have sent them.' },
  deniedRequests: { kind: 'counter', meaning: 'Requests refused for lack of a valid token or of a right.' },
  popsAbandoned: { kind: 'counter', meaning: 'Pops whose client went away before the answer.' },
  readersCut: { kind: 'counter', meaning: 'Connections cut because the client did not read its answer.' },
  openConnections: { kind: 'gauge', meaning: 'Open client connections.' },
  workingRequests: { kind: 'gauge', meaning: 'Requests other than pops that wait for the engine.' },
  unsentAnswerBytes: { kind: 'gauge', meaning: 'Answer bytes that clients have not read yet.' },
  admittedBytes: { kind: 'gauge', meaning: 'Body bytes of pushes in flight.' },
  admissionWaiting: { kind: 'gauge', meaning: 'Pushes that wait for room for their body.' },
  residentBytes: { kind: 'gauge', meaning: 'Resident memory of the process.' },
  heapUsedBytes: { kind: 'gauge', meaning: 'JavaScript heap in use.' },
  externalBytes: { kind: 'gauge', meaning: 'Memory of byte arrays outside the JavaScript heap.' },
  cpuUserSeconds: { kind: 'counter', meaning: 'CPU time of the process in user mode.' },
  cpuSystemSeconds: { kind: 'counter', meaning: 'CPU time of the process in the kernel.' },
} as const satisfies Record<string, MetricFacts>;

export type HttpMetricName = keyof typeof httpMetrics;

/** Metrics of a server that speaks TLS. */
export const tlsMetrics = {
  certificateDaysLeft: { kind: 'gauge', meaning: 'Whole days until the certificate in use expires.' },
  certificateStale: { kind: 'gauge', meaning: '1 while the certificate files have changed and cannot be used.' },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of a broker that belongs to a cluster. */
export const clusterMetrics = {
  clusterDecides: { kind: 'gauge', meaning: '1 while requests are decided here; the others pass them on.' },
  clusterEpoch: { kind: 'gauge', meaning: 'Rises by 1 whenever a broker takes over.' },
  clusterNodes: { kind: 'gauge', meaning: 'Brokers of the cluster that were heard of in the last seconds.' },
  clusterApplied: { kind: 'gauge', meaning: 'Newest log entry in the state of this broker.' },
  clusterLagEntries: { kind: 'gauge', meaning: 'Log entries that another broker has and this one has not.' },
  clusterCopies: {
    kind: 'gauge',
    meaning:
      'Brokers that are there and have the messages on disk. With fewer than --cluster-copies, the shared log grows.',
  },
  clusterStreamBytes: {
    kind: 'gauge',
    meaning: 'Size of the shared log in NATS. It grows beyond --cluster-keep-bytes while brokers are away or behind.',
  },
  clusterSkippedFrames: {
    kind: 'counter',
    meaning: 'Frames of the shared log that did not count: their broker wrote them when another one decided already.',
  },
  clusterHeldRequests: { kind: 'gauge', meaning: 'Requests that wait here until a broker decides.' },
  clusterForwarding: {
    kind: 'gauge',
    meaning: 'Requests that were passed on and are not answered, waiting pops included.',
  },
  clusterRepeated: {
    kind: 'counter',
    meaning: 'Times that a request was sent again, because the broker that it was sent to did not decide or was lost.',
  },
} as const satisfies Record<string, MetricFacts>;

/** Metrics of a broker that belongs to a cluster, with labels or buckets. */
export const clusterFamilies = {
  clusterForwarded: {
    kind: 'counter',
    meaning:
      'Requests passed on to another broker: answered, of unknown outcome, or unserved because none decided in time.',
  },
  clusterClaims: {
    kind: 'counter',
    meaning:
      'Times that this broker began to decide: the one before had stopped (released) or was silent, this one was restarted, or NATS had left a write of its own unconfirmed.',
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
  duplicates: { kind: 'counter', meaning: 'Messages that were known by their transactionId.' },
  deliveredRecords: { kind: 'counter', meaning: 'Messages delivered, every delivery counted.' },
  ackedItems: { kind: 'counter', meaning: 'Items of acks.' },
  reloads: { kind: 'counter', meaning: 'Times the data folder was opened again after a failure.' },
  snapshots: { kind: 'counter', meaning: 'Snapshots taken.' },
  queues: { kind: 'gauge', meaning: 'Queues.' },
  partitions: { kind: 'gauge', meaning: 'Partitions.' },
  cursors: { kind: 'gauge', meaning: 'Cursors: one per partition and group that has met it.' },
  subscriptions: { kind: 'gauge', meaning: 'Registered groups, one per queue and group.' },
  leases: { kind: 'gauge', meaning: 'Partitions leased.' },
  deadLetters: { kind: 'gauge', meaning: 'Dead letters.' },
  dueMessages: { kind: 'gauge', meaning: 'Messages that wait for their time.' },
  cancelledMessages: { kind: 'gauge', meaning: 'Cancelled messages that are still kept.' },
  keys: { kind: 'gauge', meaning: 'Keys with values; expired ones count for some seconds longer.' },
  keyBytes: { kind: 'gauge', meaning: 'Memory of keys and values, of which the limit is kvBytesMax.' },
  timers: { kind: 'gauge', meaning: 'Timers that have not fired yet.' },
  timerBytes: { kind: 'gauge', meaning: 'Memory of timers, of which the limit is timerBytesMax.' },
  timersLateSeconds: { kind: 'gauge', meaning: 'How late the earliest timer is; 0 = none is.' },
  firedTimers: { kind: 'counter', meaning: 'Runs of timers that gave a message, duplicates included.' },
  failedTimers: { kind: 'counter', meaning: 'Tries of timers that failed; waiting for a full queue or disk is none.' },
  ephemeralPushed: { kind: 'counter', meaning: 'Messages pushed to ephemeral queues.' },
  ephemeralDelivered: { kind: 'counter', meaning: 'Messages of ephemeral queues popped, every delivery counted.' },
  ephemeralAcked: { kind: 'counter', meaning: 'Messages of ephemeral queues settled by an ack.' },
  ephemeralDroppedForBounds: {
    kind: 'counter',
    meaning: 'Messages that ephemeral queues with the policy dropOldest dropped to make room.',
  },
  ephemeralDroppedForAge: { kind: 'counter', meaning: 'Messages of ephemeral queues dropped for their ttlSeconds.' },
  ephemeralDroppedAfterRetries: {
    kind: 'counter',
    meaning: 'Messages of ephemeral queues that a group gave up after its last retry.',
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
  expiredRecords: { kind: 'counter', meaning: 'Messages that retention removed, since the log was opened.' },
  missedRecords: { kind: 'gauge', meaning: 'Of these, those that a group had not settled; once per group.' },
  deletedPartitions: {
    kind: 'counter',
    meaning: 'Partitions deleted because nobody used them, since the log was opened.',
  },
  reclaimedSegments: {
    kind: 'counter',
    meaning: 'Segments packed to what is alive in them, since the log was opened.',
  },
  reclaimedBytes: { kind: 'counter', meaning: 'Bytes that this gave back to the disk.' },
  packedBytes: {
    kind: 'counter',
    meaning: 'Bytes of messages copied out of sparse segments, since the log was opened.',
  },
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
  rememberedBlocks: { kind: 'gauge', meaning: 'Places of old blocks that were looked up a moment ago.' },
  logTail: { kind: 'gauge', meaning: 'Address behind the last entry of the log.' },
  logEpoch: { kind: 'gauge', meaning: 'Number of this opening of the log.' },
};

/** Metrics of the engine of which the greatest counts for all shards together. Of the others the sum does. */
export const notSummed: ReadonlySet<string> = new Set([
  'diskUsedRatio',
  'diskFull',
  'memoryUsedRatio',
  'timersLateSeconds',
  'logEpoch',
]);

/** Of a broker with several shards, with the label `shard`, which the metrics above have then, too. */
export const shardHealthy: MetricFacts = { kind: 'gauge', meaning: '1 while the shard takes writes.' };

/** Metrics of a queue, with the label `queue`. `_other` sums the queues beyond the first 200, and those of tenants. */
export const queueMetrics = {
  queuePushed: { kind: 'counter', meaning: 'Messages stored, since the log was opened.' },
  queueRefused: { kind: 'counter', meaning: 'Pushes refused, by reason.' },
  queueDeadLetters: { kind: 'gauge', meaning: 'Dead letters that are kept.' },
} as const satisfies Record<string, MetricFacts>;

interface GroupMetric extends MetricFacts {
  /** Samples by their further label; '' = there is none. */
  readonly label: '' | 'result' | 'state';
  readonly samples: Readonly<Record<string, keyof GroupMeasures>>;
}

/** Metrics of a group on a queue, with the labels `queue` and `group`. `_other` sums those beyond the first 1,000. */
export const groupMetrics: Readonly<Record<string, GroupMetric>> = {
  groupSettled: {
    kind: 'counter',
    meaning:
      'Messages that a group completed or gave up (dead), and failures after which they come again (failed, retry).',
    label: 'result',
    samples: { completed: 'completed', failed: 'failed', retry: 'retried', dead: 'dead' },
  },
  groupPending: { kind: 'gauge', meaning: 'Messages not settled yet.', label: '', samples: { '': 'pending' } },
  groupWorkers: {
    kind: 'gauge',
    meaning: 'Workers that wait for messages or hold a lease, as of the scrape before.',
    label: '',
    samples: { '': 'workers' },
  },
  groupWaitSeconds: {
    kind: 'gauge',
    meaning:
      'How long the lane at the head of the line has been ready and not taken: the figure to scale and alarm by.',
    label: '',
    samples: { '': 'waitSeconds' },
  },
  groupLanes: {
    kind: 'gauge',
    meaning: 'Lanes by state. Ready is at most so many, retrying is as of the scrape before.',
    label: 'state',
    samples: { ready: 'ready', leased: 'leased', retrying: 'retrying' },
  },
  groupRetryingSeconds: {
    kind: 'gauge',
    meaning: 'How long the message that fails for longest has been tried.',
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
  loopLagSeconds: { kind: 'histogram', meaning: 'How late timers of the process are.' },
} as const satisfies Record<string, MetricFacts>;

/** Name of a metric for Prometheus. */
export function prometheusName(name: string, { kind }: MetricFacts): string {
  const snake = name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`).replace(/[^a-z0-9_]/g, '_');
  return `lanemq_${snake}${kind === 'counter' ? '_total' : ''}`;
}
