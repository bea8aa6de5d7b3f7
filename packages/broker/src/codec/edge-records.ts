/** Writers and readers of the records of edge tables that are not JSON. Layouts in docs/internals/formats.md. */
import {
  type EdgeItems,
  type EdgeJournal,
  type EdgePut,
  type EdgeRecordHandlers,
  edgeRecordType,
  edgeRow,
  type KeyRange,
  type UlidBound,
} from '../core/mod.ts';
import { readU64, recordHeaderBytes, writeU64 } from './format.ts';
import { type ReadRecord, type RecordOutput, type RecordSpace, recordCodec, writeHeader } from './record-layout.ts';

const rowBytes = 36;
const rowsFixedBytes = recordHeaderBytes + 16;
const rangeBytes = recordHeaderBytes + 24;
const targetBytes = 16;
const putsFixedBytes = recordHeaderBytes + 16;
const putBytes = 12;
const deletedFixedBytes = recordHeaderBytes + 12;
const rowsFlag = { ids: 1 } as const;
const rangeFlag = { watermark: 1, target: 2 } as const;
const deletedFlag = { bounded: 1 } as const;
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const encoder = new TextEncoder();

interface DedupId {
  readonly row: number;
  readonly id: Uint8Array;
}

/**
 * Numbers of the messages, sorted by partition: a page of one partition then reads a few pieces of each record, not the
 * whole record.
 */
function byPartition(count: number, sources: Int32Array): Uint32Array {
  const order = Uint32Array.from({ length: count }, (_, i) => i);
  return order.sort((a, b) => sources[a] - sources[b] || a - b);
}

/** Layout: header | u32 table | u32 count | u64 stampUs | rows by partition | values | ids, with flag 1. */
function writeEdgeRows(
  { space, hasher }: RecordOutput,
  table: number,
  stampUs: number,
  items: EdgeItems,
  sources: Int32Array,
  targets: Uint32Array,
): void {
  const { bytes, values, seqs, count } = items;
  const order = byPartition(count, sources);
  const ids = dedupIds(items, order);
  let length = rowsFixedBytes + count * rowBytes + (ids.length > 0 ? 4 : 0);
  for (let i = 0; i < count; i++) length += values[i * 2 + 1] - values[i * 2];
  for (const { id } of ids) length += 6 + id.length;
  space.require(length);
  const { view, bytes: target } = space;
  const start = space.position;
  writeHeader(view, start, length, edgeRecordType.rows, ids.length > 0 ? rowsFlag.ids : 0);
  view.setUint32(start + 8, table, true);
  view.setUint32(start + 12, count, true);
  writeU64(view, start + 16, stampUs);
  let row = start + rowsFixedBytes;
  let p = row + count * rowBytes;
  for (const i of order) {
    const from = values[i * 2];
    const end = values[i * 2 + 1];
    view.setUint32(row, sources[i], true);
    view.setUint32(row + 4, seqs[i * 2], true);
    view.setUint32(row + 8, seqs[i * 2 + 1], true);
    for (let k = 0; k < 4; k++) view.setUint32(row + 12 + k * 4, targets[i * 4 + k], true);
    view.setUint32(row + 28, end - from, true);
    hasher.checksum(bytes, from, end);
    view.setUint32(row + 32, hasher.low, true);
    target.set(new Uint8Array(bytes.buffer, bytes.byteOffset + from, end - from), p);
    p += end - from;
    row += rowBytes;
  }
  if (ids.length > 0) p = writeDedupIds(space, p, ids);
  space.position = p;
}

function dedupIds({ dedupIds: ids }: EdgeItems, order: Uint32Array): DedupId[] {
  const found: DedupId[] = [];
  if (ids === null) return found;
  order.forEach((item, row) => {
    const id = ids[item] ?? null;
    if (id !== null) found.push({ row, id: encoder.encode(id) });
  });
  return found;
}

/** Layout: u32 count | per id u32 row, u16 length, the id. */
function writeDedupIds({ view, bytes }: RecordSpace, at: number, ids: readonly DedupId[]): number {
  view.setUint32(at, ids.length, true);
  let p = at + 4;
  for (const { row, id } of ids) {
    view.setUint32(p, row, true);
    view.setUint16(p + 4, id.length, true);
    bytes.set(id, p + 6);
    p += 6 + id.length;
  }
  return p;
}

/** Layout: header | u32 table, partition, seqHigh, seqLow | u64 watermark, 0 without flag 1 | 4 × u32 target, with flag 2. */
function writeEdgeRangeDeleted(
  { space }: RecordOutput,
  table: number,
  source: number,
  bound: UlidBound,
  watermark: number,
): void {
  const length = rangeBytes + (bound.target === null ? 0 : targetBytes);
  space.require(length);
  const { view, position } = space;
  const isMarked = watermark !== Number.POSITIVE_INFINITY;
  const flags = (isMarked ? rangeFlag.watermark : 0) | (bound.target === null ? 0 : rangeFlag.target);
  writeHeader(view, position, length, edgeRecordType.rangeDeleted, flags);
  view.setUint32(position + 8, table, true);
  view.setUint32(position + 12, source, true);
  view.setUint32(position + 16, bound.high, true);
  view.setUint32(position + 20, bound.low, true);
  writeU64(view, position + 24, isMarked ? watermark : 0);
  if (bound.target !== null) writeTarget(view, position + rangeBytes, bound.target);
  space.position += length;
}

function writeTarget(view: DataView, at: number, target: Uint32Array): void {
  for (let i = 0; i < 4; i++) view.setUint32(at + i * 4, target[i], true);
}

function readTarget(view: DataView, at: number): Uint32Array {
  return Uint32Array.from({ length: 4 }, (_, i) => view.getUint32(at + i * 4, true));
}

/** Layout: header | u32 table | u32 count | u64 stampUs | per edge u32 key length, value length, checksum | keys | values. */
function writeEdgesPut(
  type: number,
  { space, hasher }: RecordOutput,
  table: number,
  stampUs: number,
  edges: readonly EdgePut[],
): void {
  let length = putsFixedBytes + edges.length * putBytes;
  for (const { key, value } of edges) length += key.length + value.length;
  space.require(length);
  const { view, bytes, position: start } = space;
  writeHeader(view, start, length, type, 0);
  view.setUint32(start + 8, table, true);
  view.setUint32(start + 12, edges.length, true);
  writeU64(view, start + 16, stampUs);
  let row = start + putsFixedBytes;
  let p = row + edges.length * putBytes;
  for (const { key, value } of edges) {
    view.setUint32(row, key.length, true);
    view.setUint32(row + 4, value.length, true);
    hasher.checksum(value, 0, value.length);
    view.setUint32(row + 8, hasher.low, true);
    bytes.set(key, p);
    p += key.length;
    row += putBytes;
  }
  for (const { value } of edges) {
    bytes.set(value, p);
    p += value.length;
  }
  space.position = p;
}

/** Layout: header | u32 table | u32 limit | u32 length of from | from | to, with flag 1. */
function writeEdgesDeleted({ space }: RecordOutput, table: number, { from, to }: KeyRange, limit: number): void {
  const length = deletedFixedBytes + from.length + (to?.length ?? 0);
  space.require(length);
  const { view, bytes, position } = space;
  writeHeader(view, position, length, edgeRecordType.edgesDeleted, to === null ? 0 : deletedFlag.bounded);
  view.setUint32(position + 8, table, true);
  view.setUint32(position + 12, limit, true);
  view.setUint32(position + 16, from.length, true);
  bytes.set(from, position + deletedFixedBytes);
  if (to !== null) bytes.set(to, position + deletedFixedBytes + from.length);
  space.position += length;
}

const words = new Uint32Array(edgeRow.words);
const numbers = new Float64Array(edgeRow.numbers);

const readRangeDeleted: ReadRecord<EdgeRecordHandlers> = (_bytes, view, at, _length, handlers) => {
  const flags = view.getUint16(at + 6, true);
  const bound = {
    high: view.getUint32(at + 16, true),
    low: view.getUint32(at + 20, true),
    target: (flags & rangeFlag.target) === 0 ? null : readTarget(view, at + rangeBytes),
  };
  const watermark = (flags & rangeFlag.watermark) === 0 ? Number.POSITIVE_INFINITY : readU64(view, at + 24);
  handlers.rangeDeleted(view.getUint32(at + 8, true), view.getUint32(at + 12, true), bound, watermark);
};

const readEdgesDeleted: ReadRecord<EdgeRecordHandlers> = (bytes, view, at, length, handlers) => {
  const fromAt = at + deletedFixedBytes;
  const toAt = fromAt + view.getUint32(at + 16, true);
  const isBounded = (view.getUint16(at + 6, true) & deletedFlag.bounded) !== 0;
  const range = { from: bytes.slice(fromAt, toAt), to: isBounded ? bytes.slice(toAt, at + length) : null };
  handlers.edgesDeleted(view.getUint32(at + 8, true), range, view.getUint32(at + 12, true));
};

function readRow(view: DataView, row: number): void {
  for (let k = 0; k < edgeRow.words; k++) words[k] = view.getUint32(row + 4 + k * 4, true);
}

const readRows: ReadRecord<EdgeRecordHandlers> = (bytes, view, at, _length, handlers) => {
  const count = view.getUint32(at + 12, true);
  handlers.rowsBegin(view.getUint32(at + 8, true), readU64(view, at + 16));
  const firstRow = at + rowsFixedBytes;
  let p = firstRow + count * rowBytes;
  for (let row = firstRow; row < firstRow + count * rowBytes; row += rowBytes) {
    readRow(view, row);
    numbers[edgeRow.addressAt] = p;
    p += words[edgeRow.lengthAt];
    handlers.row(view.getUint32(row, true), words, numbers);
  }
  if ((view.getUint16(at + 6, true) & rowsFlag.ids) === 0) return;
  const ids = view.getUint32(p, true);
  p += 4;
  for (let i = 0; i < ids; i++) {
    const row = firstRow + view.getUint32(p, true) * rowBytes;
    const end = p + 6 + view.getUint16(p + 4, true);
    readRow(view, row);
    handlers.dedupId(decoder.decode(bytes.subarray(p + 6, end)), view.getUint32(row, true), words);
    p = end;
  }
};

const readPuts: ReadRecord<EdgeRecordHandlers> = (bytes, view, at, _length, handlers) => {
  const count = view.getUint32(at + 12, true);
  const table = view.getUint32(at + 8, true);
  const stampUs = readU64(view, at + 16);
  const firstRow = at + putsFixedBytes;
  let key = firstRow + count * putBytes;
  let address = key;
  for (let i = 0; i < count; i++) address += view.getUint32(firstRow + i * putBytes, true);
  for (let i = 0; i < count; i++) {
    const row = firstRow + i * putBytes;
    const keyEnd = key + view.getUint32(row, true);
    const length = view.getUint32(row + 4, true);
    const checksum = view.getUint32(row + 8, true);
    handlers.edgePut(table, stampUs, { key: bytes.subarray(key, keyEnd), length, checksum, address });
    key = keyEnd;
    address += length;
  }
};

/** Writers by kind, and readers by the number of the kind. */
export const { writers: edgeWriters, readers: edgeReaders } = recordCodec<
  typeof edgeRecordType,
  EdgeJournal,
  EdgeRecordHandlers
>(edgeRecordType, {
  rows: { write: writeEdgeRows, read: readRows },
  rangeDeleted: { write: writeEdgeRangeDeleted, read: readRangeDeleted },
  edgesPut: { write: writeEdgesPut.bind(null, edgeRecordType.edgesPut), read: readPuts },
  rowsPut: { write: writeEdgesPut.bind(null, edgeRecordType.rowsPut), read: readPuts },
  edgesDeleted: { write: writeEdgesDeleted, read: readEdgesDeleted },
});
