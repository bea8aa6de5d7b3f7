/** Answers about messages for operators: the list, one message, and a peek into a partition. */

import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/mod.ts';
import { payloadNames, writeWithPayload } from '../../answers/mod.ts';
import { asciiBytes, type ByteWriter } from '../../codec/mod.ts';
import type { PageOf } from '../../engine/mod.ts';
import { optionsJson } from '../queues/http-json.ts';
import type {
  ConsumptionMode,
  DueFacts,
  MessageDetail,
  MessagePage,
  MessageView,
  PeekGroup,
  PeekRecord,
  PeekView,
  RecordView,
} from './views.ts';

const messagesAre = asciiBytes('{"messages":[');
const end = asciiBytes(']}');
const comma = 44;

type WithoutPayload<Row> = Omit<Row, 'data' | 'payload'>;

function modeJson({ hasQueueMode, busGroupsCount }: ConsumptionMode): Json.ConsumptionMode {
  const both = hasQueueMode && busGroupsCount > 0;
  const type = both ? 'hybrid' : hasQueueMode ? 'queue' : busGroupsCount > 0 ? 'bus' : 'none';
  return { hasQueueMode, busGroupsCount, type };
}

/** Fields of a message that waits for its due time, or was cancelled before it. Other messages have none of them. */
function dueJson(
  { dueUs, movedUs, isCancelled }: DueFacts,
  times: Times,
): Pick<Json.MessageRow, 'dueAt' | 'movedTo' | 'cancelled'> {
  return {
    ...(dueUs > 0 ? { dueAt: times.text(dueUs) } : {}),
    ...(movedUs > 0 ? { movedTo: times.text(movedUs) } : {}),
    ...(isCancelled ? { cancelled: true } : {}),
  };
}

/** As in a pop, messages that were pushed without headers have no such field. */
function headersJson({ headers }: RecordView): Pick<Json.MessageRow, 'headers'> {
  return headers === null ? {} : { headers };
}

/** @param asQueen `headers` is null instead of missing, and `queueStatus` repeats `status` */
function messageJson(message: MessageView, times: Times, asQueen: boolean): WithoutPayload<Json.MessageRow> {
  const queenFields: object = asQueen ? { headers: message.headers, queueStatus: message.status } : {};
  return {
    id: message.id,
    transactionId: message.transactionId,
    txnHash: message.fingerprint,
    traceId: message.traceId,
    producerSub: message.producerSub,
    createdAt: times.msText(message.createdAtUs),
    offset: message.offset,
    queue: message.queue,
    partition: message.partition,
    partitionId: message.partitionId,
    status: message.status,
    queueStatus: message.queueStatus,
    busStatus: { consumedBy: message.consumedBy, totalGroups: message.totalGroups },
    queuePath: `${message.queue}/${message.partition}`,
    namespace: message.namespace,
    task: message.task,
    queuePriority: message.priority,
    payloadAvailable: message.payload !== null,
    leaseExpiresAt: times.textOrNull(message.leaseExpiresAtUs),
    segment: { seq: message.appendOffset, frameIdx: message.appendIndex },
    isEncrypted: message.isEncrypted,
    ...headersJson(message),
    ...dueJson(message, times),
    ...queenFields,
  };
}

/** Writes a {@link Json.MessageList}. */
export function writeMessagePage(
  writer: ByteWriter,
  page: MessagePage,
  pagination: PageOf,
  times: Times,
  asQueen: boolean,
): void {
  writer.raw(messagesAre);
  for (const [place, row] of page.rows.entries()) {
    if (place > 0) writer.byte(comma);
    writeWithPayload(writer, messageJson(row, times, asQueen), payloadNames, row.payload);
  }
  const { total, totalIsExact } = page;
  const last: Json.MessageListEnd = { total, totalIsExact, pagination, mode: modeJson(page.mode) };
  writer.text(`],${JSON.stringify(last).slice(1)}`);
}

/** Writes a {@link Json.MessageDetail}. */
export function writeMessageDetail(writer: ByteWriter, message: MessageDetail, times: Times, asQueen: boolean): void {
  const detail: WithoutPayload<Json.MessageDetail> = {
    ...messageJson(message, times, asQueen),
    errorMessage: message.errorMessage,
    retryCount: message.retryCount,
    queueConfig: optionsJson(message.options),
    mode: modeJson(message.mode),
    consumerGroups: message.groups.map(({ name, committed, consumed, leaseExpiresAtUs }) => ({
      name,
      committed,
      consumed,
      leaseExpiresAt: times.textOrNull(leaseExpiresAtUs),
    })),
  };
  writeWithPayload(writer, detail, payloadNames, message.payload);
}

function peekGroupJson({ group, lease, ...facts }: PeekGroup, times: Times): Json.PeekGroup {
  return {
    group,
    committed: facts.committed,
    lease:
      lease === null
        ? null
        : {
            leaseId: lease.id,
            since: times.text(lease.sinceUs),
            from: lease.from,
            to: lease.to,
            expiresAt: times.text(lease.expiresAtUs),
          },
    retryCount: facts.retryCount,
    retryLimit: facts.retriesMax,
    nextRetryDelayMs: facts.nextRetryDelayMs,
    deliveryAttempts: facts.attemptCount,
    lostLeases: facts.lostCount,
    oneByOneThrough: facts.aloneThrough < 0 ? null : facts.aloneThrough,
    heldUntil: times.textOrNull(facts.heldUntilUs),
    delayedUntil: times.textOrNull(facts.delayedUntilUs),
    blockedBy: facts.blockedBy,
  };
}

function peekRecordJson(
  record: PeekRecord,
  groups: readonly PeekGroup[],
  times: Times,
): WithoutPayload<Json.PeekRecord> {
  return {
    offset: record.offset,
    id: record.id,
    transactionId: record.transactionId,
    traceId: record.traceId,
    producerSub: record.producerSub,
    createdAt: times.text(record.createdAtUs),
    isEncrypted: record.isEncrypted,
    payloadAvailable: record.payload !== null,
    deadLetter: record.isDeadLetter,
    ...headersJson(record),
    ...dueJson(record, times),
    states: record.states.map(({ state, untilUs, outcome }, place) => ({
      group: groups[place].group,
      state,
      until: times.textOrNull(untilUs),
      ...(outcome && { outcome }),
    })),
  };
}

/** Writes a {@link Json.Peek}. @param limit size of the page, requested or default */
export function writePeek(writer: ByteWriter, view: PeekView, limit: number, times: Times): void {
  const head: Json.PeekHead = {
    queue: view.queue,
    partition: view.partition,
    partitionId: String(view.pid),
    id: view.partitionId,
    logStart: view.logStart,
    nextOffset: view.nextOffset,
    limit,
    next: view.next,
    groups: view.groups.map((group) => peekGroupJson(group, times)),
  };
  writer.text(`${JSON.stringify(head).slice(0, -1)},"records":[`);
  for (const [place, record] of view.records.entries()) {
    if (place > 0) writer.byte(comma);
    writeWithPayload(writer, peekRecordJson(record, view.groups, times), payloadNames, record.payload);
  }
  writer.raw(end);
}
