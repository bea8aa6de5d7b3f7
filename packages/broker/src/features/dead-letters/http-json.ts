/** Answers about dead letters, replays and redrives. */

import type * as Json from '@lanemq/protocol';
import type { Times } from '../../answers/mod.ts';
import { messageMissing, payloadNames, writeWithPayload } from '../../answers/mod.ts';
import { asciiBytes, type ByteWriter } from '../../codec/mod.ts';
import type { PageOf, RedriveView, Replayed, ReplayOutcome } from '../../engine/mod.ts';
import type { DeadLetterPage, DeadLetterView, LetterCauses } from './views.ts';

const messagesAre = asciiBytes('{"messages":[');
const comma = 44;

/** A row without its payload, which is the client's own JSON text. */
function rowJson(row: DeadLetterView, times: Times): Omit<Json.DeadLetter, 'data' | 'payload'> {
  return {
    id: row.id,
    queue: row.queue,
    partition: row.partition,
    partitionId: String(row.pid),
    createdAt: times.text(row.createdAtUs),
    consumerGroup: row.group,
    offset: row.offset,
    messageId: row.messageId,
    transactionId: row.transactionId,
    ...(row.headers ? { headers: row.headers } : {}),
    errorMessage: row.error,
    retryCount: row.retryCount,
    failedAt: times.text(row.failedAtUs),
    isEncrypted: row.isEncrypted ?? false,
  };
}

/** Writes a {@link Json.DeadLetterPage}. */
export function writeDeadLetterPage(
  writer: ByteWriter,
  { rows, ...counts }: DeadLetterPage,
  { limit, offset }: PageOf,
  times: Times,
): void {
  writer.raw(messagesAre);
  for (const [place, row] of rows.entries()) {
    if (place > 0) writer.byte(comma);
    writeWithPayload(writer, rowJson(row, times), payloadNames, row.payload);
  }
  const end: Omit<Json.DeadLetterPage, 'messages'> = { ...counts, pagination: { limit, offset } };
  writer.text(`],${JSON.stringify(end).slice(1)}`);
}

/** Message id of a replay that stored nothing. */
const noMessageId = '00000000-0000-0000-0000-000000000000';

export function replayJson(outcome: Replayed): Json.ReplayResult {
  const isMoved = outcome.result === 'moved';
  return {
    success: true,
    result: outcome.result,
    queue: outcome.queue,
    partition: outcome.partition,
    consumerGroup: outcome.group,
    dlqId: outcome.id,
    originalTransactionId: outcome.originalTransactionId,
    replayedAs: {
      index: 0,
      message_id: isMoved ? outcome.messageId : noMessageId,
      transaction_id: outcome.transactionId,
      queueName: outcome.queue,
      status: isMoved ? 'queued' : 'duplicate',
      offset: outcome.offset,
    },
    dlqRowRemoved: isMoved,
  };
}

export function redriveJson(view: RedriveView, times: Times): Json.Redrive {
  const { request } = view;
  const timeOrNull = (us: number | null = null): string | null => (us === null ? null : times.text(us));
  return {
    id: view.id,
    state: view.state,
    queue: request.queue,
    partition: request.partition ?? null,
    consumerGroup: request.group,
    error: request.error ?? null,
    ...(request.cause !== undefined && { cause: request.cause }),
    from: timeOrNull(request.fromUs),
    to: timeOrNull(request.toUs),
    max: request.max,
    perSecond: request.perSecond,
    toAllGroups: request.target.toAllGroups,
    destination: request.target.toAllGroups
      ? { queue: request.target.queue, partition: request.target.partition }
      : null,
    moved: view.moved,
    duplicates: view.duplicates,
    failed: view.failed,
    startedAt: times.text(view.startedAtUs),
    endedAt: timeOrNull(view.endedAtUs || null),
    lastError: view.lastError === '' ? null : view.lastError,
  };
}

/** The error body of a replay that moved nothing. */
export function replayRefusalJson(outcome: Exclude<ReplayOutcome, Replayed>): Json.ErrorBody {
  if (outcome.result === 'gone') return { success: false, result: 'gone', ...messageMissing };
  const { code, message } = outcome.refusal;
  return { success: false, error: message, code, reason: code, dlqRowRemoved: false };
}

/** The error body of a deletion that found nothing. @param address as the client sent it */
export function noDeadLetterJson(address: {
  readonly partitionId: string;
  readonly transactionId: string;
}): Json.ErrorBody {
  const message = 'there is no dead letter with this partitionId and transactionId';
  return { success: false, ...address, ...messageMissing, message };
}

export function causesJson(queue: string, causes: LetterCauses, top: number, times: Times): Json.DeadLetterCauses {
  const { examined } = causes;
  return {
    queue,
    rowsNow: causes.total,
    sample: examined,
    retryCounts: Object.fromEntries(causes.byRetryCount),
    groups: Object.fromEntries(causes.byGroup),
    oldest: times.textOrNull(causes.oldestUs),
    newest: times.textOrNull(causes.newestUs),
    avgBytes: null,
    signatures: causes.causes
      .slice(0, top)
      .map(({ text, count, example }) => ({ text, n: count, share: count / examined, example })),
    byDay: Object.fromEntries(causes.byDay),
  };
}
