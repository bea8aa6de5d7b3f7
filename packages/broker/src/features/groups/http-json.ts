/** Answers about consumer groups. */

import type * as Json from '@lanemq/protocol';
import { counted } from '@lanemq/protocol';
import {
  clockText,
  groupText,
  isoTime,
  lastErrorText,
  partitionMissing,
  sentence,
  type Times,
} from '../../answers/mod.ts';
import { type BrokerIdentity, firstNumber, idText, shardOf } from '../../core/mod.ts';
import type { SeekOutcome, SeekRequest } from '../../engine/mod.ts';
import type { Call } from '../../http/call.ts';
import { asksAsQueen } from '../../http/queen-mode.ts';
import type {
  DeleteGroupOutcome,
  DeleteGroupRequest,
  GroupPartitionRow,
  GroupPosition,
  GroupProgress,
  GroupQueue,
  GroupRow,
  ListedGroupRow,
  PauseOutcome,
  PauseRequest,
} from './views.ts';

const usPerSecond = 1_000_000;
/** Seconds. A group is lagging when its oldest message is older. */
const laggingSeconds = 300;

function seconds(us: number): number {
  return Math.floor(us / usPerSecond);
}

function stateOf(row: GroupRow): Json.GroupRow['state'] {
  if (row.members === 0) return 'Dead';
  return seconds(row.oldestAgeUs) > laggingSeconds ? 'Lagging' : 'Stable';
}

/** The id of a live lease; null = no lease. It names the shard of the partition. */
function leaseId(identity: BrokerIdentity, { leaseStamp, pid }: GroupPartitionRow): string | null {
  return leaseStamp > 0 ? idText(identity, leaseStamp, firstNumber(shardOf(pid)), 0) : null;
}

/** Where the group starts, and whether it is paused. */
function registrationJson(row: GroupRow, times: Times) {
  return {
    subscriptionMode: row.registered ? row.mode : null,
    subscriptionTimestamp: row.registered ? times.textOrNull(row.sinceUs) : null,
    // A group that only made pinned pops, or was only moved, never subscribed.
    subscriptionCreatedAt: row.registered ? times.text(row.createdAtUs) : null,
    conflation: row.conflation,
    ...row.filter,
    paused: row.pausedAtUs > 0,
    pausedAt: times.textOrNull(row.pausedAtUs),
    queuePaused: row.queuePausedAtUs > 0,
  };
}

/** Queen MQ has these fields on every group, and fills them only for Kafka consumers. */
export function presenceFor(call: Call): object {
  return asksAsQueen(call) ? { liveMembers: null, lastSeenAt: null, inactiveSeconds: null } : {};
}

/** A row of the list of groups. */
export function groupJson(row: ListedGroupRow, times: Times): Json.GroupRow {
  return {
    name: row.group,
    topics: [row.queue],
    queueName: row.queue,
    members: row.members,
    partitionCursors: row.partitionCursors,
    partitionsWithLag: row.partitionsBehind,
    totalLag: row.pending,
    replayPending: row.again,
    lagIsExact: row.isCountExact,
    ...(row.pending > 0 && row.hasDemand === false && { lagIsHeld: true }),
    maxTimeLag: seconds(row.oldestAgeUs),
    failing: failingJson(row, times),
    state: stateOf(row),
    storage: 'segments',
    kind: 'queen',
    ...registrationJson(row, times),
  };
}

function groupQueueJson(queue: GroupQueue, identity: BrokerIdentity, times: Times): Json.GroupOnQueue {
  return {
    kind: 'queen',
    members: queue.row.members,
    totalLag: queue.row.pending,
    replayPending: queue.row.again,
    partitionsWithLag: queue.row.partitionsBehind,
    lagIsExact: queue.row.isCountExact,
    ...registrationJson(queue.row, times),
    partitions: queue.partitions.map((row) => ({
      partition: row.partition,
      partitionId: String(row.pid),
      workerId: leaseId(identity, row),
      lastConsumedAt: null,
      totalConsumed: row.totalConsumed,
      nextOffset: row.next,
      offsetLag: row.pending,
      replayPending: row.again,
      timeLagSeconds: seconds(row.oldestAgeUs),
      leaseActive: row.leaseStamp > 0,
      paused: row.pausedAtUs > 0,
    })),
    partitionsTotal: queue.partitionsTotal,
    partitionsTruncated: queue.partitionsThrough < queue.partitionsTotal,
  };
}

/** A group's detail, with one member for each queue that knows the group. */
export function groupDetailJson(
  queues: readonly GroupQueue[],
  identity: BrokerIdentity,
  times: Times,
  presence: object,
): Readonly<Record<string, Json.GroupOnQueue>> {
  return Object.fromEntries(
    queues.map((queue) => [queue.row.queue, { ...groupQueueJson(queue, identity, times), ...presence }]),
  );
}

/** A partition in which a group is behind. */
export function laggingJson(row: GroupPartitionRow, identity: BrokerIdentity, times: Times): Json.LaggingPartition {
  const lagSeconds = seconds(row.oldestAgeUs);
  return {
    consumer_group: row.group,
    queue_name: row.queue,
    partition_name: row.partition,
    partition_id: row.id,
    worker_id: leaseId(identity, row),
    kind: 'queen',
    offset_lag: row.pending,
    time_lag_seconds: lagSeconds,
    lag_hours: Math.round((lagSeconds / 3600) * 100) / 100,
    oldest_unconsumed_at: row.oldestUs > 0 ? times.msText(row.oldestUs) : null,
    last_consumed_at: null,
    paused: row.pausedAtUs > 0,
  };
}

export function groupProgressJson(
  consumerGroup: string,
  queue: string,
  { throughUs, behind }: GroupProgress,
  times: Times,
): Json.GroupProgress {
  return {
    consumerGroup,
    queue,
    through: times.text(throughUs),
    behind: behind.map(({ partition, oldestUs }) => ({ partition, oldest: times.text(oldestUs) })),
  };
}

/** A row of {@link Json.GroupPositions}. */
export function positionJson({ queue, partition, next, metadata }: GroupPosition): Json.GroupPosition {
  return { queue, partition, offset: next, metadata };
}

export function groupDeletionJson(request: DeleteGroupRequest, outcome: DeleteGroupOutcome): Json.GroupDeletion {
  return {
    success: true,
    consumerGroup: request.group,
    queueName: request.queue,
    deletedPartitions: outcome.partitions,
    metadataDeleted: !request.keepRegistration,
    queues: outcome.queues,
  };
}

export function groupDeletionCountJson(
  request: DeleteGroupRequest,
  { partitions, queues, unread }: DeleteGroupOutcome,
): Json.GroupDeletionCount {
  const { group: consumerGroup, queue: queueName } = request;
  return { success: true, dryRun: true, consumerGroup, queueName, queues, partitions, unread };
}

/** @param time as the client sent it */
export function groupStartJson(group: string, time: string, changed: number): Json.GroupStart {
  return { success: true, consumerGroup: group, newTimestamp: time, rowsUpdated: changed };
}

/** The answer of a seek that found its queue and partition. */
export function seekJson(request: SeekRequest, outcome: SeekOutcome, times: Times): Json.SeekResult {
  const { target, until } = request;
  return {
    success: true,
    consumerGroup: request.group,
    queueName: request.queue,
    partitionName: request.partition,
    seekToEnd: target.kind === 'end',
    seekToBeginning: target.kind === 'beginning',
    targetTimestamp: target.kind === 'time' ? times.text(target.stampUs) : null,
    targetOffset: target.kind === 'offset' ? target.offset : null,
    ...(until === null
      ? {}
      : { until: times.text(until.stampUs), afterwards: until.after, messages: outcome.messages }),
    partitionsUpdated: outcome.partitions,
    updated: true,
  };
}

export function seekCountJson(request: SeekRequest, outcome: SeekOutcome): Json.SeekCount {
  return {
    success: true,
    dryRun: true,
    consumerGroup: request.group,
    queueName: request.queue,
    partitionName: request.partition,
    partitions: outcome.partitions,
    repeated: outcome.messages,
    skipped: outcome.skipped,
  };
}

/** The answer of a pause or resumption that found its target. */
export function pauseJson(request: PauseRequest, outcome: PauseOutcome, times: Times): Json.PauseResult {
  return {
    success: true,
    queueName: request.queue,
    partitionName: request.partition,
    consumerGroup: request.group,
    paused: outcome.pausedAtUs > 0,
    pausedAt: times.textOrNull(outcome.pausedAtUs),
    until: (outcome.terms?.untilTimeUs ?? 0) > 0 ? isoTime(outcome.terms?.untilTimeUs ?? 0) : null,
    by: outcome.terms?.by || null,
    reason: outcome.terms?.reason || null,
    changed: outcome.changed,
  };
}

/** The error body of a seek whose queue or partition does not exist. */
export function seekMissingJson({ group, queue }: SeekRequest, missing: 'queue' | 'partition'): Json.ErrorBody {
  const error = missing === 'queue' ? 'Queue not found or has no partitions' : partitionMissing.error;
  const facts = { consumerGroup: group, queueName: queue, partitionsUpdated: 0 };
  return { success: false, error, code: 'not_found', ...facts };
}

function failingJson({ group, queue, failing }: ListedGroupRow, times: Times): Json.FailingLanes | null {
  if (failing === null) return null;
  const { lanes, sinceUs, lastError } = failing;
  const since = sinceUs > 0 ? ` since ${clockText(sinceUs, times)}` : '';
  const last = lastErrorText(lastError);
  const text = sentence(`${groupText(group)} fails on ${counted(lanes, 'lane')} of ${queue}${since}${last}`);
  return { lanes, since: times.textOrNull(sinceUs), lastError, text };
}
