/**
 * Answers of reads by offset, written piece by piece while the records are read. An answer consists of an opening, its
 * entries, and an end after the last entry. `isLast` is also true for the opening of an answer without entries.
 */

import type { EntryError } from '@lanemq/protocol';
import { parseIsoTime } from '@lanemq/protocol';
import { isoTime, type Times, writeUuid } from '../../answers/mod.ts';
import { asciiBytes, type BlockReader, type ByteWriter, literal } from '../../codec/mod.ts';
import { type BrokerIdentity, partitionIdIndex } from '../../core/mod.ts';
import type { ChangedPartition, FoundOffset, OffsetsEntry, PartitionBounds } from './views.ts';

const entriesAre = asciiBytes('{"entries":[');
const queueIs = asciiBytes('{"queue":');
const partitionIs = asciiBytes(',"partition":');
const recordsAre = asciiBytes(',"records":[');
const highWatermarkIs = asciiBytes('],"highWatermark":');
const nextHighWatermarkIs = asciiBytes(',"highWatermark":');
const logStartOffsetIs = asciiBytes(',"logStartOffset":');
const errorIs = asciiBytes(',"error":"');
const offsetIs = literal('{"offset":');
const nextOffsetIs = asciiBytes(',"offset":');
const nullText = asciiBytes('null');
const transactionIdIs = literal(',"transactionId":');
const payloadIs = literal(',"payload":');
const headersAre = literal(',"headers":');
const tsIs = literal(',"ts":"');
const dueAtIs = asciiBytes('","dueAt":"');
const cancelledCloseBrace = asciiBytes('","cancelled":true}');
const nextTsIs = asciiBytes(',"ts":');
const quoteCloseBrace = asciiBytes('"}');
const endOfEntries = asciiBytes(']}');
const safeTimeIs = asciiBytes('{"safeTime":"');
const quoteDegradedIs = asciiBytes('","safeTimeDegraded":false,"entries":[');
const partitionsAre = asciiBytes(',"partitions":[');
const nameIs = asciiBytes('{"name":');
const idIs = asciiBytes(',"id":"');
const quoteLastOffsetIs = asciiBytes('","lastOffset":');
const logStartIs = asciiBytes(',"logStart":');
const lastWriteAtIs = asciiBytes(',"lastWriteAt":"');
const nextIs = asciiBytes('],"next":');
const minusOne = asciiBytes('-1');
const comma = 44;
const quote = 34;
const closeBrace = 125;

function writeError(writer: ByteWriter, error: EntryError): void {
  writer.raw(errorIs);
  writer.raw(asciiBytes(error));
  writer.byte(quote);
}

function writeBounds(writer: ByteWriter, bounds: PartitionBounds): void {
  writer.integer(bounds.highWatermark);
  writer.raw(logStartOffsetIs);
  writer.integer(bounds.logStart);
  if (bounds.error !== null) writeError(writer, bounds.error);
  writer.byte(closeBrace);
}

function writePlace(writer: ByteWriter, index: number, queue: string, partition: string): void {
  if (index > 0) writer.byte(comma);
  writer.raw(queueIs);
  writer.jsonText(queue);
  writer.raw(partitionIs);
  writer.jsonText(partition);
}

export function openFetch(writer: ByteWriter, isLast: boolean): void {
  writer.raw(entriesAre);
  if (isLast) writer.raw(endOfEntries);
}

export function openFetchedEntry(writer: ByteWriter, index: number, queue: string, partition: string): void {
  writePlace(writer, index, queue, partition);
  writer.raw(recordsAre);
}

/** Writes the record that `block` is positioned on, number `index` in it. Other arguments as in `FetchReply.record`. */
export function writeFetchedRecord(
  writer: ByteWriter,
  identity: BrokerIdentity,
  times: Times,
  block: BlockReader,
  index: number,
  bytes: Uint8Array,
  start: number,
  end: number,
  dueUs: number,
): void {
  writer.literal(offsetIs);
  writer.integer(block.firstOffset + index);
  writer.literal(transactionIdIs);
  if (block.idStart >= 0) {
    writer.jsonBytes(block.bytes, block.idStart, block.idEnd);
  } else {
    writer.byte(quote);
    if (block.messageIdStart >= 0) writeUuid(writer, block.bytes, block.messageIdStart);
    else writer.id(identity, block.stampUs, block.pid, index);
    writer.byte(quote);
  }
  writer.literal(payloadIs);
  writer.copy(bytes, start, end);
  if (block.headersStart >= 0) {
    writer.literal(headersAre);
    writer.copy(block.bytes, block.headersStart, block.headersEnd);
  }
  writer.literal(tsIs);
  writer.timestamp(times.of(block.stampUs));
  if (dueUs > 0) {
    writer.raw(dueAtIs);
    writer.timestamp(times.of(dueUs));
  }
  writer.raw(dueUs < 0 ? cancelledCloseBrace : quoteCloseBrace);
}

export function closeFetchedEntry(writer: ByteWriter, bounds: PartitionBounds, isLast: boolean): void {
  writer.raw(highWatermarkIs);
  writeBounds(writer, bounds);
  if (isLast) writer.raw(endOfEntries);
}

/** Writes the whole answer of a look-up of offsets by time. */
export function writeFoundOffsets(
  writer: ByteWriter,
  entries: readonly OffsetsEntry[],
  found: readonly FoundOffset[],
  times: Times,
): void {
  writer.raw(entriesAre);
  for (const [index, place] of found.entries()) {
    const { queue, partition } = entries[index];
    writePlace(writer, index, queue, partition);
    writer.raw(nextOffsetIs);
    if (place.offset < 0) writer.raw(nullText);
    else writer.integer(place.offset);
    writer.raw(nextTsIs);
    if (place.offset < 0) {
      writer.raw(nullText);
    } else {
      writer.byte(quote);
      writer.timestamp(times.of(place.stampUs));
      writer.byte(quote);
    }
    writer.raw(nextHighWatermarkIs);
    writeBounds(writer, place);
  }
  writer.raw(endOfEntries);
}

/** Digits behind the microseconds of a safe time, for each shard: by how many microseconds it is ahead. */
const aheadDigits = 16;
const safeTimeForm = new RegExp(`^(.*\\.\\d{6})((?:\\d{${aheadDigits}})+)Z$`);

/** A safe time that each shard can go on from. It is an ISO time, that of the shard which is furthest behind. */
function safeTimeText(safeTimeUs: number, safeEach: readonly number[]): string {
  const ahead = safeEach.map((stampUs) => String(stampUs - safeTimeUs).padStart(aheadDigits, '0'));
  return `${isoTime(safeTimeUs).slice(0, -1)}${ahead.join('')}Z`;
}

/** Reads the safe time of an answer. `sinceEach`: that of each shard. Undefined = it is no time. */
export function readSafeTime(
  text: string,
): { readonly sinceUs: number; readonly sinceEach?: readonly number[] } | undefined {
  const sinceUs = parseIsoTime(text);
  if (sinceUs === undefined) return undefined;
  const [, , digits = ''] = safeTimeForm.exec(text) ?? [];
  if (digits === '') return { sinceUs };
  const places = Array.from({ length: digits.length / aheadDigits }, (_, shard) => shard * aheadDigits);
  return { sinceUs, sinceEach: places.map((at) => sinceUs + Number(digits.slice(at, at + aheadDigits))) };
}

/** `safeTimeUs` and `lastWriteAt` of a partition are stamps and shown unchanged, not converted to times. */
export function openChanged(
  writer: ByteWriter,
  safeTimeUs: number,
  safeEach: readonly number[] | undefined,
  isLast: boolean,
): void {
  writer.raw(safeTimeIs);
  if (safeEach === undefined) writer.timestamp(safeTimeUs);
  else writer.text(safeTimeText(safeTimeUs, safeEach));
  writer.raw(quoteDegradedIs);
  if (isLast) writer.raw(endOfEntries);
}

function nameChangedEntry(writer: ByteWriter, index: number, queue: string, isReset: boolean): void {
  if (index > 0) writer.byte(comma);
  writer.raw(queueIs);
  writer.jsonText(queue);
  if (isReset) writer.text(',"reset":true');
}

export function openChangedEntry(writer: ByteWriter, index: number, queue: string, isReset: boolean): void {
  nameChangedEntry(writer, index, queue, isReset);
  writer.raw(partitionsAre);
}

export function writeChangedPartition(writer: ByteWriter, identity: BrokerIdentity, row: ChangedPartition): void {
  writer.raw(nameIs);
  writer.jsonBytes(row.name, 0, row.name.length);
  writer.raw(idIs);
  writer.id(identity, row.createdAtUs, row.pid, partitionIdIndex);
  writer.raw(quoteLastOffsetIs);
  if (row.nextOffset === 0) writer.raw(minusOne);
  else writer.integer(row.nextOffset - 1);
  writer.raw(logStartIs);
  writer.integer(row.logStart);
  writer.raw(lastWriteAtIs);
  writer.timestamp(row.lastStampUs);
  writer.raw(quoteCloseBrace);
}

/** @param next pid after which the next page begins, or one for each shard; −1 = this was the last page */
export function closeChangedEntry(writer: ByteWriter, next: number | readonly number[], isLast: boolean): void {
  writer.raw(nextIs);
  if (next === -1) writer.raw(nullText);
  else writer.jsonText(`p|${typeof next === 'number' ? next : next.join('.')}`);
  writer.byte(closeBrace);
  if (isLast) writer.raw(endOfEntries);
}

/** Writes an entry that failed. */
export function writeFailedChange(
  writer: ByteWriter,
  index: number,
  queue: string,
  error: EntryError,
  isReset: boolean,
  isLast: boolean,
): void {
  nameChangedEntry(writer, index, queue, isReset);
  writeError(writer, error);
  writer.byte(closeBrace);
  if (isLast) writer.raw(endOfEntries);
}
