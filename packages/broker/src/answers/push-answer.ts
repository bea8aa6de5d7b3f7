/** The answer of a push: one element per item, in input order. The casing of its names is the contract's. */

import { asciiBytes, type ByteWriter, literal, textOf } from '../codec/mod.ts';
import {
  type BrokerIdentity,
  hasMessageId,
  itemStatus,
  messageIdBytes,
  type PushItems,
  type PushNames,
  type PushOutcome,
  pushSlice,
  type Refusal,
  readingQueueOffset,
  shardOf,
} from '../core/mod.ts';
import type { Times } from './iso-time.ts';
import { writeUuid } from './pop-answer.ts';

const indexIs = literal('{"index":');
const messageIdIs = literal(',"message_id":"');
const transactionIdIs = literal('","transaction_id":');
const queueNameIs = literal(',"queueName":');
const positionIs = literal(',"position":');
const shardIs = literal(',"shard":');
const quote = 34;
const comma = 44;

/** Text after the queue's name, by status. The offset and a brace follow where the offset is known. */
const queuedAt = literal(',"status":"queued","offset":');
const duplicateOf = literal(',"status":"duplicate","offset":');
const dueAtIs = asciiBytes(',"dueAt":"');
const tsIs = asciiBytes(',"ts":"');
const conflictAt = literal(',"status":"conflict","nextOffset":');
const failed = asciiBytes(',"status":"error"');
const notPushable = asciiBytes(
  ',"error":"reading_queue: a reading queue gets its messages only from its sources: push to one of those"',
);

const openBracket = 91;
const closeBracket = 93;
const closeBrace = 125;

const statusNames = ['queued', 'duplicate', 'error'] as const satisfies readonly (keyof typeof itemStatus)[];

/** The answer of a push whose client wants counts only. */
export function pushCountsJson({ count, statuses }: Pick<PushOutcome, 'count' | 'statuses'>): object {
  const counts = { count, queued: 0, duplicate: 0, error: 0 };
  for (let item = 0; item < count; item++) counts[statusNames[statuses[item]]]++;
  return counts;
}

/** QUEUE/PARTITION of a pushed item. */
export function placeOf({ bytes, slices }: PushNames, item: number): string {
  const text = (field: number): string =>
    textOf(bytes, slices[item * pushSlice.stride + field], slices[item * pushSlice.stride + field + 1]);
  return `${text(pushSlice.queueStart)}/${text(pushSlice.partitionStart)}`;
}

export function conflictText(items: PushNames, item: number, nextOffset: number): string {
  return `the next offset of ${placeOf(items, item)} is ${nextOffset}, which is not the expected one`;
}

/** The response to a push in which some partition has a conflict; null for any other. */
export function conflictRefusal(items: PushItems, outcome: PushOutcome): Refusal | null {
  const item = items.expectedOffsets ? outcome.statuses.subarray(0, outcome.count).indexOf(itemStatus.conflict) : -1;
  if (item < 0) return null;
  const nextOffset = outcome.offsets[item];
  return { ok: false, code: 'offset_conflict', message: conflictText(items, item, nextOffset), facts: { nextOffset } };
}

/** Writes the message id of a pushed item. */
export function writePushedId(writer: ByteWriter, identity: BrokerIdentity, outcome: PushOutcome, item: number): void {
  const { messageIds, stamps, pids, indexes } = outcome;
  if (messageIds !== null && hasMessageId(messageIds, item)) writeUuid(writer, messageIds, item * messageIdBytes);
  else writer.id(identity, stamps[item], pids[item], indexes[item]);
}

/** Writes the fields of a stored item's `FeedPosition`. */
export function writePosition(writer: ByteWriter, { stamps, pids }: PushOutcome, item: number): void {
  writer.literal(positionIs);
  writer.integer(stamps[item]);
  if (shardOf(pids[item]) === 0) return;
  writer.literal(shardIs);
  writer.integer(shardOf(pids[item]));
}

/** Writes the answer for items [from, to), by default all. An item without a transactionId shows its message id there. */
export function writePushAnswer(
  writer: ByteWriter,
  identity: BrokerIdentity,
  times: Times,
  items: PushItems,
  outcome: PushOutcome,
  from = 0,
  to = outcome.count,
): void {
  const { bytes, slices } = items;
  const { statuses, offsets, dues } = outcome;
  if (from === 0) writer.byte(openBracket);
  for (let i = from; i < to; i++) {
    if (i > 0) writer.byte(comma);
    const row = i * pushSlice.stride;
    writer.literal(indexIs);
    writer.integer(i);
    writer.literal(messageIdIs);
    writePushedId(writer, identity, outcome, i);
    writer.literal(transactionIdIs);
    const idStart = slices[row + pushSlice.idStart];
    if (idStart >= 0) {
      writer.jsonBytes(bytes, idStart, slices[row + pushSlice.idEnd]);
    } else {
      writer.byte(quote);
      writePushedId(writer, identity, outcome, i);
      writer.byte(quote);
    }
    writer.literal(queueNameIs);
    writer.jsonBytes(bytes, slices[row + pushSlice.queueStart], slices[row + pushSlice.queueEnd]);
    const status = statuses[i];
    if (status === itemStatus.error) {
      writer.raw(failed);
      if (offsets[i] === readingQueueOffset) writer.raw(notPushable);
    } else {
      writer.literal(
        status === itemStatus.queued ? queuedAt : status === itemStatus.duplicate ? duplicateOf : conflictAt,
      );
      writer.integer(offsets[i]);
      if (status !== itemStatus.conflict) writePosition(writer, outcome, i);
      if (status !== itemStatus.conflict && (items.expectedLogStarts?.[i] ?? -1) >= 0) {
        writer.raw(tsIs);
        writer.text(times.text(outcome.stamps[i]));
        writer.byte(quote);
      }
      if (dues !== null && dues[i] > 0) {
        writer.raw(dueAtIs);
        writer.text(times.text(dues[i]));
        writer.byte(quote);
      }
    }
    writer.byte(closeBrace);
  }
  if (to === outcome.count) writer.byte(closeBracket);
}
