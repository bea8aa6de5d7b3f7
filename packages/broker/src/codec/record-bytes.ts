/**
 * Writers and readers of records. `recordWriters` append to the draft of a log entry; `readRecords` passes each record
 * of an entry to its handler. Kinds and their numbers are in core/record-kinds.ts; this file has the layouts of those that
 * are not JSON, see also format.ts and docs/internals/formats.md. An unknown type or version stops the process with a clear
 * error: the effect of such a record cannot be guessed.
 */

import {
  CursorRecord,
  type EdgeRecordHandlers,
  edgeRecordType,
  hasMessageId,
  type Journal,
  type LogStartRecord,
  messageIdBytes,
  type PushItems,
  pushHash,
  pushSlice,
  type RecordHandlers,
  recordType,
} from '../core/mod.ts';
import { readAttemptRecord, writeAttempt } from './attempt-record.ts';
import { BlockReader } from './block-reader.ts';
import { compressedBlockVersion, hasItsCount, isCompressed } from './compressed-block.ts';
import { readDeadLetter, readLetterRemoved, writeDeadLetter, writeLetterRemoved } from './dead-letter-records.ts';
import { edgeReaders, edgeWriters } from './edge-records.ts';
import { block, blockFlag, readU64, recordFlag, recordHeaderBytes, writeU64 } from './format.ts';
import type { Hasher } from './hasher.ts';
import { readJobOptions, readWithdrawn, writeJobOptions, writeWithdrawn } from './job-option-records.ts';
import { readKvWritten, writeKvWritten } from './kv-record.ts';
import { type SealedPayloads, someAreLinks, writeLinkBlock } from './link-block.ts';
import { readLogRun, writeLogRun } from './log-record.ts';
import { fingerprintMessageId } from './message-fingerprint.ts';
import {
  type ReadRecord,
  type RecordOutput,
  recordCodec,
  recordVersion,
  writeBlockHeader,
  writeHeader,
} from './record-layout.ts';
import { callerRequestVersion, readRequest, writeRequest } from './request-record.ts';
import { readTimer, writeTimer } from './timer-record.ts';

/** Records without a handler are skipped. */
type SomeHandlers = Partial<RecordHandlers>;

/** Bits of a cursor record's flags: the optional groups of fields that follow, in this order. */
const cursorFlag = {
  lease: 1,
  conflated: 2,
  attempt: 4,
  memo: 8,
  held: 16,
  consumed: 32,
  batchDone: 64,
  backoff: 128,
  alone: 256,
  revisits: 512,
} as const;
const cursorFixedBytes = recordHeaderBytes + 8 + 4 + 8;
const cursorBytesMax = cursorFixedBytes + 24 + 16 + 20 + 8 + 4 + 12;
const partitionFixedBytes = recordHeaderBytes + 8 + 4 + 8 + 4;
const logStartBytes = recordHeaderBytes + 5 * 8;

const expiryVersion = 2;

/** Layout: header | u64 pid | u64 logStart | u64 records | u64 bytes | u64 keptSinceUs | in version 2 u64 expiredUs. */
function writeLogStart({ space }: RecordOutput, record: LogStartRecord): void {
  const length = logStartBytes + (record.expiredUs ? 8 : 0);
  space.require(length);
  const { view, position: p } = space;
  writeHeader(view, p, length, recordType.logStart, 0);
  writeU64(view, p + 8, record.pid);
  writeU64(view, p + 16, record.logStart);
  writeU64(view, p + 24, record.records);
  writeU64(view, p + 32, record.bytes);
  writeU64(view, p + 40, record.keptSinceUs);
  if (record.expiredUs) {
    view.setUint8(p + 5, expiryVersion);
    writeU64(view, p + 48, record.expiredUs);
  }
  space.position = p + length;
}

/** Reused for every record. */
const logStartRead = { pid: 0, logStart: 0, records: 0, bytes: 0, keptSinceUs: 0, expiredUs: 0 };

function readLogStart(view: DataView, at: number): LogStartRecord {
  logStartRead.pid = readU64(view, at + 8);
  logStartRead.logStart = readU64(view, at + 16);
  logStartRead.records = readU64(view, at + 24);
  logStartRead.bytes = readU64(view, at + 32);
  logStartRead.keptSinceUs = readU64(view, at + 40);
  logStartRead.expiredUs = view.getUint8(at + 5) === expiryVersion ? readU64(view, at + 48) : 0;
  return logStartRead;
}

/** Layout: header | u64 pid | u32 queue number | u64 createdAtUs | u32 hash of the name | the name's bytes. */
function writePartition(
  { space }: RecordOutput,
  pid: number,
  queueNumber: number,
  createdAtUs: number,
  nameHash: number,
  bytes: Uint8Array,
  nameStart: number,
  nameEnd: number,
): void {
  const length = partitionFixedBytes + nameEnd - nameStart;
  space.require(length);
  const view = space.view;
  let p = space.position;
  writeHeader(view, p, length, recordType.partition, 0);
  writeU64(view, p + 8, pid);
  view.setUint32(p + 16, queueNumber, true);
  writeU64(view, p + 20, createdAtUs);
  view.setUint32(p + 28, nameHash, true);
  p += partitionFixedBytes;
  const target = space.bytes;
  for (let i = nameStart; i < nameEnd; i++) target[p++] = bytes[i];
  space.position = p;
}

const readPartition: ReadRecord<SomeHandlers> = (bytes, view, at, length, handlers) => {
  handlers.partition?.(
    readU64(view, at + 8),
    view.getUint32(at + 16, true),
    readU64(view, at + 20),
    view.getUint32(at + 28, true),
    bytes,
    at + partitionFixedBytes,
    at + length,
  );
};

/** Layout: header | u64 pid | u32 subscription | u64 committed + 1 | the optional groups of `cursorFlag`. */
function writeCursor({ space }: RecordOutput, record: CursorRecord): void {
  space.require(cursorBytesMax);
  const view = space.view;
  const start = space.position;
  let flags = 0;
  writeU64(view, start + 8, record.pid);
  view.setUint32(start + 16, record.subscription, true);
  writeU64(view, start + 20, record.committed + 1);
  let p = start + cursorFixedBytes;
  if (record.leaseStamp !== 0) {
    flags |= cursorFlag.lease | (record.conflated ? cursorFlag.conflated : 0);
    writeU64(view, p, record.leaseStamp);
    writeU64(view, p + 8, record.leaseEnd);
    writeU64(view, p + 16, record.expiresAtUs);
    p += 24;
  }
  // A suspension has no attempts, but names its message.
  if (record.retryCount !== 0 || record.attemptCount !== 0 || (record.heldUntilUs !== 0 && record.attemptOffset >= 0)) {
    flags |= cursorFlag.attempt;
    view.setUint32(p, record.retryCount, true);
    view.setUint32(p + 4, record.attemptCount, true);
    writeU64(view, p + 8, record.attemptOffset + 1);
    p += 16;
  }
  if (record.memoStamp !== 0) {
    flags |= cursorFlag.memo;
    writeU64(view, p, record.memoStamp);
    writeU64(view, p + 8, record.memoFrom);
    view.setUint32(p + 16, record.memoCount, true);
    p += 20;
  }
  if (record.heldUntilUs !== 0) {
    flags |= cursorFlag.held;
    writeU64(view, p, record.heldUntilUs);
    p += 8;
  }
  if (record.consumed !== 0) {
    flags |= cursorFlag.consumed;
    view.setUint32(p, record.consumed, true);
    p += 4;
  }
  if (record.batchDone) flags |= cursorFlag.batchDone;
  if (record.backoff) flags |= cursorFlag.backoff;
  if (record.aloneThrough >= 0 || record.lostCount !== 0) {
    flags |= cursorFlag.alone;
    writeU64(view, p, record.aloneThrough + 1);
    view.setUint32(p + 8, record.lostCount, true);
    p += 12;
  }
  if (record.revisits) flags |= cursorFlag.revisits;
  writeHeader(view, start, p - start, recordType.cursor, flags);
  space.position = p;
}

const cursorRead = new CursorRecord();

function readCursor(view: DataView, start: number): CursorRecord {
  const r = cursorRead;
  const flags = view.getUint16(start + 6, true);
  r.pid = readU64(view, start + 8);
  r.subscription = view.getUint32(start + 16, true);
  r.committed = readU64(view, start + 20) - 1;
  let p = start + cursorFixedBytes;
  if ((flags & cursorFlag.lease) !== 0) {
    r.leaseStamp = readU64(view, p);
    r.leaseEnd = readU64(view, p + 8);
    r.expiresAtUs = readU64(view, p + 16);
    p += 24;
  } else {
    r.leaseStamp = 0;
    r.leaseEnd = 0;
    r.expiresAtUs = 0;
  }
  r.conflated = (flags & cursorFlag.conflated) !== 0;
  r.revisits = (flags & cursorFlag.revisits) !== 0;
  if ((flags & cursorFlag.attempt) !== 0) {
    r.retryCount = view.getUint32(p, true);
    r.attemptCount = view.getUint32(p + 4, true);
    r.attemptOffset = readU64(view, p + 8) - 1;
    p += 16;
  } else {
    r.retryCount = 0;
    r.attemptCount = 0;
    r.attemptOffset = -1;
  }
  if ((flags & cursorFlag.memo) !== 0) {
    r.memoStamp = readU64(view, p);
    r.memoFrom = readU64(view, p + 8);
    r.memoCount = view.getUint32(p + 16, true);
    p += 20;
  } else {
    r.memoStamp = 0;
    r.memoFrom = 0;
    r.memoCount = 0;
  }
  if ((flags & cursorFlag.held) !== 0) {
    r.heldUntilUs = readU64(view, p);
    p += 8;
  } else r.heldUntilUs = 0;
  if ((flags & cursorFlag.consumed) !== 0) {
    r.consumed = view.getUint32(p, true);
    p += 4;
  } else r.consumed = 0;
  r.batchDone = (flags & cursorFlag.batchDone) !== 0;
  r.backoff = (flags & cursorFlag.backoff) !== 0;
  if ((flags & cursorFlag.alone) !== 0) {
    r.aloneThrough = readU64(view, p) - 1;
    r.lostCount = view.getUint32(p + 8, true);
  } else {
    r.aloneThrough = -1;
    r.lostCount = 0;
  }
  return r;
}

/** Up to this length a byte loop is faster than a call that copies memory. */
const shortCopyBytes = 40;

/** A message id and its fingerprint. */
const keyedIdBytes = messageIdBytes + 8;

/** Writes the message id of an item, and the fingerprint by which it is found unless the item has it as transactionId, too. */
function writeMessageId(
  { space: { bytes: target, view }, hasher }: RecordOutput,
  at: number,
  items: PushItems,
  messageIds: Uint8Array,
  item: number,
): void {
  for (let i = 0; i < messageIdBytes; i++) target[at + i] = messageIds[item * messageIdBytes + i];
  const hasKey = fingerprintMessageId(hasher, items, messageIds, item);
  view.setUint32(at + messageIdBytes, hasKey ? hasher.high : 0, true);
  view.setUint32(at + messageIdBytes + 4, hasKey ? hasher.low : 0, true);
}

/**
 * Appends the items `numbers[from, from + count)` of a push as one block. Afterwards the block begins at
 * `space.position − length`.
 */
function writeBlock(
  output: RecordOutput,
  pid: number,
  firstOffset: number,
  stampUs: number,
  items: PushItems,
  numbers: Int32Array,
  from: number,
  count: number,
  sealed: SealedPayloads = null,
): void {
  const own = items.links && (count === numbers.length ? numbers : numbers.subarray(from, from + count));
  if (own !== undefined && someAreLinks(items, own)) {
    writeLinkBlock(output, { pid, firstOffset, stampUs }, items, own, sealed);
    return;
  }
  const { space, hasher } = output;
  const { bytes: source, slices, hashes, encrypted } = items;
  const { buffer, byteOffset } = source;
  const due = items.due ?? null;
  const subject = items.subject ?? null;
  const messageIds = items.messageIds ?? null;
  const traceIds = items.traceIds ?? null;
  let dueCount = 0;
  let keyCount = 0;
  let dataBytes = subject === null ? 0 : count * (2 + subject.length);
  for (let i = from; i < from + count; i++) {
    const s = numbers[i] * pushSlice.stride;
    const idStart = slices[s + pushSlice.idStart];
    dataBytes +=
      1 + (sealed?.[i - from]?.length ?? slices[s + pushSlice.payloadEnd] - slices[s + pushSlice.payloadStart]);
    if (idStart >= 0) dataBytes += 2 + slices[s + pushSlice.idEnd] - idStart;
    const headersBytes = slices[s + pushSlice.headersEnd] - slices[s + pushSlice.headersStart];
    if (traceIds !== null) dataBytes += traceIds[numbers[i]]?.length ?? 0;
    if (headersBytes > 0) dataBytes += 2 + headersBytes;
    if (messageIds !== null && hasMessageId(messageIds, numbers[i])) keyCount++;
    if (due !== null && Math.abs(due[numbers[i]]) > 0) dueCount++;
  }
  dataBytes += dueCount * 8 + keyCount * keyedIdBytes;
  const length = block.headerBytes + count * block.rowBytes + dataBytes;
  space.require(length);
  const { bytes: target, view } = space;
  const start = space.position;
  const flags = (dueCount > 0 ? blockFlag.hasDue : 0) | (keyCount > 0 ? blockFlag.hasMessageKeys : 0);
  writeBlockHeader(view, start, start + length, flags, { pid, firstOffset, stampUs }, count);
  let row = start + block.tableAt;
  const dataAt = row + count * block.rowBytes;
  let p = dataAt;
  for (let i = from; i < from + count; i++) {
    const number = numbers[i];
    const s = number * pushSlice.stride;
    const idStart = slices[s + pushSlice.idStart];
    const dataStart = p;
    const ciphertext = sealed?.[i - from];
    const baseFlags = ciphertext !== undefined || encrypted?.[number] ? recordFlag.encrypted : 0;
    if (idStart >= 0) {
      target[p++] = baseFlags | recordFlag.transactionId;
      const idEnd = slices[s + pushSlice.idEnd];
      view.setUint16(p, idEnd - idStart, true);
      p += 2;
      if (idEnd - idStart <= shortCopyBytes) {
        for (let q = idStart; q < idEnd; q++) target[p++] = source[q];
      } else {
        target.set(source.subarray(idStart, idEnd), p);
        p += idEnd - idStart;
      }
      view.setUint32(row + 4, hashes[number * pushHash.stride + pushHash.idHigh], true);
      view.setUint32(row + 8, hashes[number * pushHash.stride + pushHash.idLow], true);
    } else {
      target[p++] = baseFlags;
      view.setUint32(row + 4, 0, true);
      view.setUint32(row + 8, 0, true);
    }
    const traceId = traceIds?.[number];
    if (traceId !== undefined) {
      target[dataStart] |= recordFlag.traceId;
      target.set(traceId, p);
      p += traceId.length;
    }
    if (subject !== null) {
      target[dataStart] |= recordFlag.producerSub;
      view.setUint16(p, subject.length, true);
      target.set(subject, p + 2);
      p += 2 + subject.length;
    }
    if (messageIds !== null && hasMessageId(messageIds, number)) {
      target[dataStart] |= recordFlag.messageId;
      writeMessageId(output, p, items, messageIds, number);
      p += keyedIdBytes;
    }
    if (due !== null && Math.abs(due[number]) > 0) {
      target[dataStart] |= recordFlag.dueAt | (due[number] > 0 ? recordFlag.dueIsDate : 0);
      writeU64(view, p, Math.abs(due[number]));
      p += 8;
    }
    const headersStart = slices[s + pushSlice.headersStart];
    const headersEnd = slices[s + pushSlice.headersEnd];
    if (headersEnd > headersStart) {
      target[dataStart] |= recordFlag.headers;
      view.setUint16(p, headersEnd - headersStart, true);
      target.set(source.subarray(headersStart, headersEnd), p + 2);
      p += 2 + headersEnd - headersStart;
    }
    const payloadStart = slices[s + pushSlice.payloadStart];
    const payloadEnd = slices[s + pushSlice.payloadEnd];
    if (ciphertext !== undefined) {
      target.set(ciphertext, p);
      p += ciphertext.length;
    } else if (payloadEnd - payloadStart <= shortCopyBytes) {
      for (let q = payloadStart; q < payloadEnd; q++) target[p++] = source[q];
    } else {
      // `subarray` of the host's Buffer is slower.
      target.set(new Uint8Array(buffer, byteOffset + payloadStart, payloadEnd - payloadStart), p);
      p += payloadEnd - payloadStart;
    }
    view.setUint32(row, p - dataAt, true);
    row += block.rowBytes;
  }
  hasher.checksum(target, start + block.tableAt, p);
  view.setUint32(start + block.checksumAt, hasher.low, true);
  space.position = p;
}

/**
 * True when a block that was read back is undamaged and the expected one: its checksum and lengths are right, and it
 * belongs to this partition and offset.
 */
export function isWholeBlock(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
  pid: number,
  firstOffset: number,
  stampUs: number,
  hasher: Hasher,
): boolean {
  if (view.getUint32(at, true) !== length || view.getUint8(at + 4) !== recordType.block) return false;
  if (readU64(view, at + block.pidAt) !== pid) return false;
  if (readU64(view, at + block.firstOffsetAt) !== firstOffset) return false;
  if (readU64(view, at + block.stampAt) !== stampUs) return false;
  const dataAt = block.tableAt + view.getUint32(at + block.countAt, true) * block.rowBytes;
  if (dataAt > length || dataAt === block.tableAt) return false;
  const isConsistent = isCompressed(view, at)
    ? hasItsCount(view, at, dataAt, length)
    : dataAt + view.getUint32(at + dataAt - block.rowBytes, true) === length;
  if (!isConsistent) return false;
  hasher.checksum(bytes, at + block.tableAt, at + length);
  return hasher.low === view.getUint32(at + block.checksumAt, true);
}

/** Number of records in a block. */
export function blockCount(view: DataView, at: number): number {
  return view.getUint32(at + block.countAt, true);
}

const dueReader = new BlockReader();

const readBlock: ReadRecord<SomeHandlers> = (bytes, view, at, length, handlers) => {
  // Due times are passed on first, so that the block's handler knows which records have to wait.
  if ((view.getUint16(at + 6, true) & blockFlag.hasDue) !== 0) readDue(bytes, view, at, handlers);
  handlers.block?.(
    readU64(view, at + block.pidAt),
    readU64(view, at + block.firstOffsetAt),
    readU64(view, at + block.stampAt),
    view.getUint32(at + block.countAt, true),
    length,
    bytes,
    view,
    at,
  );
};

function readDue(bytes: Uint8Array, view: DataView, at: number, handlers: SomeHandlers): void {
  if (handlers.dueRecord === undefined) return;
  const reader = dueReader.open(bytes, view, at);
  for (let index = 0; index < reader.count; index++) {
    const { dueUs, flags } = reader.select(index);
    if (dueUs === 0) continue;
    const isDate = (flags & recordFlag.dueIsDate) !== 0;
    handlers.dueRecord(reader.pid, reader.firstOffset + index, dueUs, reader.stampUs, isDate);
  }
}

const { writers, readers } = recordCodec<typeof recordType, Omit<Journal, 'edges'>, SomeHandlers>(recordType, {
  block: { write: writeBlock, read: readBlock },
  cursor: { write: writeCursor, read: (_, view, at, _length, to) => to.cursor?.(readCursor(view, at)) },
  deadLetter: {
    write: writeDeadLetter,
    read: (bytes, view, at, length, to) => to.deadLetter?.(readDeadLetter(bytes, view, at, length)),
  },
  deadLetterRemoved: {
    write: writeLetterRemoved,
    read: (bytes, view, at, length, to) => to.deadLetterRemoved?.(readLetterRemoved(bytes, view, at, length)),
  },
  partition: { write: writePartition, read: readPartition },
  kvWritten: {
    write: writeKvWritten,
    read: (bytes, view, at, length, to) => to.kvWritten?.(readKvWritten(bytes, view, at, length)),
  },
  request: {
    write: writeRequest,
    read: (bytes, view, at, length, to) => to.request?.(readRequest(bytes, view, at, length)),
  },
  logStart: { write: writeLogStart, read: (_, view, at, _length, to) => to.logStart?.(readLogStart(view, at)) },
  timerScheduled: { write: writeTimer, read: readTimer },
  attempt: { write: writeAttempt, read: readAttemptRecord },
  jobOptions: { write: writeJobOptions, read: readJobOptions },
  messagesWithdrawn: { write: writeWithdrawn, read: readWithdrawn },
  logRun: { write: writeLogRun, read: readLogRun },
});

/** A writer for each method of the journal, with the method's arguments. */
export const recordWriters = { ...writers, block: writeBlock, edges: edgeWriters };

/** Names of all record kinds by number, for messages. */
export const recordNames: ReadonlyMap<number, string> = new Map([
  ...Object.entries(recordType).map(([kind, type]): [number, string] => [type, kind]),
  ...Object.entries(edgeRecordType).map(([kind, type]): [number, string] => [type, `edges.${kind}`]),
]);

/** Readers by number, including those of edge tables. */
const allReaders: readonly (ReadRecord<SomeHandlers> | undefined)[] = readers.map(
  (read, type) => read ?? edgeReader(edgeReaders[type]),
);

/** The kinds that have a further layout, with its version. */
const secondVersions: Readonly<Record<number, number>> = {
  [recordType.block]: compressedBlockVersion,
  [recordType.request]: callerRequestVersion,
  [recordType.logStart]: expiryVersion,
};

function edgeReader(read: ReadRecord<EdgeRecordHandlers> | undefined): ReadRecord<SomeHandlers> | undefined {
  if (read === undefined) return undefined;
  return (bytes, view, at, length, { edges }) => {
    if (edges !== undefined) read(bytes, view, at, length, edges);
  };
}

/**
 * Passes the record at `at` to its handler, if `handlers` has one for its kind. Returns where the next record begins.
 * Handlers get byte ranges and reused objects that are valid only during the call. Throws when the type or version is
 * unknown, or the length is wrong.
 */
export function readRecord(bytes: Uint8Array, view: DataView, at: number, end: number, handlers: SomeHandlers): number {
  const length = view.getUint32(at, true);
  const type = view.getUint8(at + 4);
  const version = view.getUint8(at + 5);
  const read = allReaders[type];
  if (read === undefined) {
    throw new Error(`the log holds a record of unknown type ${type}: it was written by a newer release`);
  }
  if (version !== recordVersion && version !== secondVersions[type]) {
    throw new Error(`the log holds a record of type ${type} in version ${version}, which this release cannot read`);
  }
  if (length < recordHeaderBytes || at + length > end) throw new Error(`record of ${length} bytes leaves its entry`);
  read(bytes, view, at, length, handlers);
  return at + length;
}

/** Passes each record in `bytes[from, to)` to its handler, in order. Returns the number of records. */
export function readRecords(
  bytes: Uint8Array,
  view: DataView,
  from: number,
  to: number,
  handlers: SomeHandlers,
): number {
  let count = 0;
  for (let at = from; at < to; count++) at = readRecord(bytes, view, at, to, handlers);
  return count;
}
