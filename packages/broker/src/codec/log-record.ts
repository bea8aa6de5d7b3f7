/**
 * Layout of the record `logRun`. Its entries are one stored value, to which the message's log refers by address.
 *
 *   record  header | u64 pid | u64 offset | u64 originPid | u32 subscription | u32 from | u32 count | u32 events
 *           | u32 failures | u32 checksum of the entries | entries
 *   entry   u64 stamp | u32 length of the value | u8 flags | u8 length of the name | name | value
 */

import { logEntryKinds } from '@lanemq/protocol';
import { type LogEntry, type NewLogRun, type RecordHandlers, recordType } from '../core/mod.ts';
import { readU64, recordHeaderBytes, writeU64 } from './format.ts';
import { type ReadRecord, type RecordOutput, writeHeader } from './record-layout.ts';
import { textOf, utf8BytesMax, writeUtf8 } from './utf8.ts';

const fixedBytes = recordHeaderBytes + 3 * 8 + 6 * 4;
export const logEntryHeaderBytes = 14;
/** The lowest bits are the index in `logEntryKinds`. */
const flag = { kind: 7, outside: 8, encrypted: 16 } as const;

export function writeLogRun({ space, hasher }: RecordOutput, run: NewLogRun): void {
  let bytesMax = fixedBytes;
  for (const { name, value } of run.entries) bytesMax += logEntryHeaderBytes + utf8BytesMax(name) + value.length;
  space.require(bytesMax);
  const { view, bytes, position: start } = space;
  let [at, events, failures] = [start + fixedBytes, 0, 0];
  for (const { kind, name, stampUs, isOutside, isEncrypted, value } of run.entries) {
    const valueAt = writeUtf8(bytes, at + logEntryHeaderBytes, name);
    writeU64(view, at, stampUs);
    view.setUint32(at + 8, value.length, true);
    bytes[at + 12] = logEntryKinds.indexOf(kind) | (isOutside ? flag.outside : 0) | (isEncrypted ? flag.encrypted : 0);
    bytes[at + 13] = valueAt - at - logEntryHeaderBytes;
    bytes.set(value, valueAt);
    at = valueAt + value.length;
    if (isOutside) events++;
    if (kind === 'failure') failures++;
  }
  hasher.checksum(bytes, start + fixedBytes, at);
  writeHeader(view, start, at - start, recordType.logRun, 0);
  writeU64(view, start + 8, run.pid);
  writeU64(view, start + 16, run.offset);
  writeU64(view, start + 24, run.originPid);
  view.setUint32(start + 32, run.subscription, true);
  view.setUint32(start + 36, run.from, true);
  view.setUint32(start + 40, run.entries.length, true);
  view.setUint32(start + 44, events, true);
  view.setUint32(start + 48, failures, true);
  view.setUint32(start + 52, hasher.low, true);
  space.position = at;
}

export const readLogRun: ReadRecord<Partial<RecordHandlers>> = (_, view, at, length, handlers) =>
  handlers.logRun?.({
    pid: readU64(view, at + 8),
    offset: readU64(view, at + 16),
    originPid: readU64(view, at + 24),
    subscription: view.getUint32(at + 32, true),
    from: view.getUint32(at + 36, true),
    count: view.getUint32(at + 40, true),
    events: view.getUint32(at + 44, true),
    failures: view.getUint32(at + 48, true),
    checksum: view.getUint32(at + 52, true),
    stampUs: readU64(view, at + fixedBytes),
    address: at + fixedBytes,
    length: length - fixedBytes,
  });

/** The entries of a run's value. Their values are views of `bytes`. */
export function readLogEntries(bytes: Uint8Array): LogEntry[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const entries: LogEntry[] = [];
  for (let at = 0; at < bytes.length;) {
    const flags = bytes[at + 12];
    const valueAt = at + logEntryHeaderBytes + bytes[at + 13];
    const end = valueAt + view.getUint32(at + 8, true);
    entries.push({
      kind: logEntryKinds[flags & flag.kind],
      name: textOf(bytes, at + logEntryHeaderBytes, valueAt),
      stampUs: readU64(view, at),
      isOutside: (flags & flag.outside) !== 0,
      isEncrypted: (flags & flag.encrypted) !== 0,
      value: bytes.subarray(valueAt, end),
    });
    at = end;
  }
  return entries;
}
