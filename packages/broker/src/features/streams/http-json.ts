/** Answers about stream queries. The casing of their names is the contract's. */

import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/iso-time.ts';
import { writePushedId } from '../../answers/push-answer.ts';
import { asciiBytes, type ByteWriter } from '../../codec/mod.ts';
import {
  ackError,
  type BrokerIdentity,
  type Committed,
  firstNumber,
  idText,
  itemStatus,
  type ListedStream,
  type PushItems,
  pushSlice,
  type RolledBack,
  type StatePartition,
  type StateRow,
  type StreamClaims,
  type StreamQuery,
  streamIdIndex,
} from '../../core/mod.ts';
import type { StreamRegistered } from './views.ts';

export function streamId(identity: BrokerIdentity, number: number): string {
  return idText(identity, number, firstNumber(identity.shard), streamIdIndex);
}

export function streamRegisteredJson(
  identity: BrokerIdentity,
  { query, outcome, shards }: StreamRegistered,
): Json.StreamRegistration {
  return {
    success: true,
    query_id: streamId(identity, query.number),
    name: query.name,
    config_hash: query.shape,
    fresh: outcome === 'new',
    reset: outcome === 'reset',
    ...(shards === 0 ? {} : { shards }),
  };
}

/** Characters of the former steps that a refusal shows: clients may send more than a hash. */
const shownShapeMax = 300;

/** The refusal of a registration with other steps. */
export function streamChangedJson(identity: BrokerIdentity, { name, number, shape }: StreamQuery): Json.ErrorBody {
  const before = `the query had different operators, ${shape.slice(0, shownShapeMax)}`;
  const why = shape === '' ? 'its last reset or deletion did not finish' : before;
  return {
    success: false,
    query_id: streamId(identity, number),
    name,
    error: `config_hash mismatch: ${why}, and its state does not fit them; register it with reset to begin with an empty state, or under a new name`,
    code: 'conflict',
  };
}

export function streamRowJson(
  identity: BrokerIdentity,
  { name, number, source, sink, shape, lateEvents }: ListedStream,
  times: Times,
): Json.StreamRow {
  return {
    name,
    query_id: streamId(identity, number),
    source_queue: source,
    sink_queue: sink,
    config_hash: shape,
    created_at: times.text(number),
    late_events: lateEvents,
  };
}

/** The text of a {@link Json.StreamState}: values keep the digits that the client sent. */
export function stateText(rows: readonly StateRow[], times: Times): string {
  const texts = rows.map(({ key, value, version, updatedUs }) => {
    const facts = JSON.stringify({ version, updated_at: times.text(updatedUs) }).slice(1);
    return `{"key":${JSON.stringify(key)},"value":${value},${facts}`;
  });
  return `{"success":true,"rows":[${texts.join(',')}]}`;
}

/** `found` has one row more than `limit` if there is another page. */
export function statePartitionsJson(
  found: readonly StatePartition[],
  limit: number,
  times: Times,
): Json.StreamPartitionPage {
  const partitions = found.slice(0, limit).map(({ pid, partition, queue, updatedUs }) => ({
    partition_id: String(pid),
    partition,
    queue,
    updated_at: times.text(updatedUs),
  }));
  return { success: true, partitions, next: found.length > limit ? partitions[limit - 1].partition_id : null };
}

export function streamClaimsJson(
  identity: BrokerIdentity,
  partitionIds: readonly string[],
  { leaseStamp, leaseUs, partitions }: StreamClaims,
  times: Times,
): Json.StreamClaimResult {
  const expiry = { lease_expires_at: times.text(leaseStamp + leaseUs) };
  return {
    success: true,
    lease_id: idText(identity, leaseStamp, firstNumber(identity.shard), 0),
    lease_seconds: leaseUs / 1_000_000,
    now_ms: Math.floor(times.of(leaseStamp) / 1000),
    partitions: partitions.map((claim, i) => ({
      partition_id: partitionIds[i],
      ...claim,
      ...(claim.status === 'claimed' ? expiry : {}),
    })),
  };
}

const pushResults = asciiBytes(',"push_results":[');
const queueNameIs = asciiBytes('{"queueName":');
const messageIdIs = asciiBytes(',"messageId":"');
const transactionIdIs = asciiBytes('","transactionId":');
const isCreated = asciiBytes(',"status":"created"}');
const isDuplicate = asciiBytes(',"status":"duplicate"}');
const end = asciiBytes(']}');
const quote = 34;
const comma = 44;

/** What the answer of a cycle repeats of its request. */
export interface CycleNames {
  readonly queryId: string;
  readonly partitionId: string | null;
  readonly queue: string | null;
  readonly push: PushItems | null;
  readonly ackCount: number | null;
}

/** Writes the text of a {@link Json.StreamCycleDone}. */
export function writeCycleDone(
  writer: ByteWriter,
  identity: BrokerIdentity,
  { queryId, partitionId, queue, push, ackCount }: CycleNames,
  { acks, kv, push: pushed }: Committed,
): void {
  const [ack] = acks;
  const facts: Omit<Json.StreamCycleDone, 'push_results'> = {
    success: true,
    query_id: queryId,
    partition_id: partitionId,
    queueName: queue,
    state_ops_applied: kv.length,
    state_versions: kv.map((result) => ('value' in result && result.value !== null ? result.version : null)),
    ack_result:
      ackCount === null
        ? null
        : {
            success: true,
            count: ackCount,
            lease_released: ack.leaseReleased[0] === 1,
            dlq: ack.deadLettered[0] === 1,
          },
  };
  writer.text(JSON.stringify(facts).slice(0, -1));
  writer.raw(pushResults);
  for (let item = 0; push !== null && pushed !== null && item < push.count; item++) {
    const { bytes, slices } = push;
    const row = item * pushSlice.stride;
    if (item > 0) writer.byte(comma);
    writer.raw(queueNameIs);
    writer.jsonBytes(bytes, slices[row + pushSlice.queueStart], slices[row + pushSlice.queueEnd]);
    writer.raw(messageIdIs);
    writePushedId(writer, identity, pushed, item);
    writer.raw(transactionIdIs);
    const idStart = slices[row + pushSlice.idStart];
    if (idStart >= 0) writer.jsonBytes(bytes, idStart, slices[row + pushSlice.idEnd]);
    else {
      writer.byte(quote);
      writePushedId(writer, identity, pushed, item);
      writer.byte(quote);
    }
    writer.raw(pushed.statuses[item] === itemStatus.duplicate ? isDuplicate : isCreated);
  }
  writer.raw(end);
}

/** The answer of a cycle that had been done before. */
export function cycleRepeatedJson({ queryId, partitionId, queue, ackCount }: CycleNames): Json.StreamCycleDone {
  return {
    success: true,
    query_id: queryId,
    partition_id: partitionId,
    queueName: queue,
    state_ops_applied: 0,
    state_versions: [],
    push_results: [],
    ack_result: ackCount === null ? null : { success: true, count: ackCount, lease_released: true, dlq: false },
    alreadyDone: true,
  };
}

const nothingDone = 'the cycle was not applied';

export function cycleRefusedJson(outcome: RolledBack): Json.StreamCycleRefused {
  const refused = (reason: Json.StreamCycleReason, why: string) =>
    ({ success: false, reason, error: `${why}; ${nothingDone}` }) as const;
  switch (outcome.reason) {
    case 'kv_precondition':
      return {
        ...refused('state_changed', 'a state row does not have the expected version'),
        failed_index: outcome.item,
      };
    case 'duplicate':
      return refused('duplicate', `message ${outcome.item} is in its partition already, at offset ${outcome.offset}`);
    case 'too_large':
      return refused('too_large', 'the messages for one partition exceed the maximum append size');
    case 'rejected_ack':
      return refused(
        'rejected_ack',
        outcome.error === ackError.lease
          ? 'the lease has expired, or its messages were already acked'
          : 'the ack names no message that is leased',
      );
    default:
      return refused('bad_request', 'it was refused');
  }
}
