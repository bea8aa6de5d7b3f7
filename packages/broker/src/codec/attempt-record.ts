/**
 * Layout of the record `attempt`. Summary and value are one stored value. The summary also has a checksum of its own, so
 * that a list of jobs need not read their results. The flags of the header are 1 if the value is a result.
 *
 *   record   header | u64 pid | u64 offset | u32 subscription | u32 checksum | u32 length and u32 checksum of the summary
 *            | summary | value
 *   summary  u64 startedUs | u64 endedUs | u64 expiresUs | u32 number | u8 end | u8 1 if the value is encrypted
 *            | u16 length of the worker's name | that name | resultError
 */

import { type Attempt, attemptEnds, type GroupMessage, type RecordHandlers, recordType } from '../core/mod.ts';
import { readU64, recordHeaderBytes, writeU64 } from './format.ts';
import { type ReadRecord, type RecordOutput, writeHeader } from './record-layout.ts';
import { textOf, utf8BytesMax, writeUtf8 } from './utf8.ts';

const fixedBytes = recordHeaderBytes + 2 * 8 + 4 * 4;
const workerAt = 32;

export function writeAttempt({ space, hasher }: RecordOutput, message: GroupMessage, attempt: Attempt): void {
  const { worker, resultError, value } = attempt;
  const isText = typeof value === 'string';
  const valueBytesMax = isText ? utf8BytesMax(value) : value.length;
  space.require(fixedBytes + workerAt + utf8BytesMax(worker) + utf8BytesMax(resultError) + valueBytesMax);
  const { view, bytes, position: start } = space;
  const at = start + fixedBytes;
  const workerEnd = writeUtf8(bytes, at + workerAt, worker);
  const valueAt = writeUtf8(bytes, workerEnd, resultError);
  if (!isText) bytes.set(value, valueAt);
  const end = isText ? writeUtf8(bytes, valueAt, value) : valueAt + value.length;
  writeU64(view, at, attempt.startedUs);
  writeU64(view, at + 8, attempt.endedUs);
  writeU64(view, at + 16, attempt.expiresUs);
  view.setUint32(at + 24, attempt.number, true);
  bytes[at + 28] = attemptEnds.indexOf(attempt.end);
  bytes[at + 29] = isText ? 0 : 1;
  view.setUint16(at + 30, workerEnd - at - workerAt, true);

  writeHeader(view, start, end - start, recordType.attempt, attempt.end === 'completed' && end > valueAt ? 1 : 0);
  writeU64(view, start + 8, message.pid);
  writeU64(view, start + 16, message.offset);
  view.setUint32(start + 24, message.subscription, true);
  hasher.checksum(bytes, at, end);
  view.setUint32(start + 28, hasher.low, true);
  view.setUint32(start + 32, valueAt - at, true);
  if (valueAt < end) hasher.checksum(bytes, at, valueAt);
  view.setUint32(start + 36, hasher.low, true);
  space.position = end;
}

export const readAttemptRecord: ReadRecord<Partial<RecordHandlers>> = (_, view, at, length, handlers) =>
  handlers.attempt?.({
    pid: readU64(view, at + 8),
    offset: readU64(view, at + 16),
    subscription: view.getUint32(at + 24, true),
    checksum: view.getUint32(at + 28, true),
    summaryLength: view.getUint32(at + 32, true),
    summaryChecksum: view.getUint32(at + 36, true),
    hasResult: view.getUint16(at + 6, true) === 1,
    address: at + fixedBytes,
    length: length - fixedBytes,
  });

/** @param bytes a summary, with or without its value */
export function decodeAttempt(bytes: Uint8Array, summaryLength: number): Attempt {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const workerEnd = workerAt + view.getUint16(30, true);
  const isEncrypted = bytes[29] === 1 && bytes.length > summaryLength;
  return {
    startedUs: readU64(view, 0),
    endedUs: readU64(view, 8),
    expiresUs: readU64(view, 16),
    number: view.getUint32(24, true),
    end: attemptEnds[bytes[28]],
    worker: textOf(bytes, workerAt, workerEnd),
    resultError: textOf(bytes, workerEnd, summaryLength),
    value: isEncrypted ? bytes.subarray(summaryLength) : textOf(bytes, summaryLength, bytes.length),
  };
}
