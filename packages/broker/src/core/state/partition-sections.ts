/** The binary sections of a snapshot, which grow with the number of partitions. Their layouts are in docs/internals/formats.md. */
import { assert } from '../assert.ts';
import { forgetHead } from '../decisions/retry-policy.ts';
import { CursorRecord } from '../record-kinds.ts';
import type { BrokerState } from './broker-state.ts';
import { claimBit, cursorBit } from './cursor-table.ts';
import type { Queue } from './queue.ts';
import type { Section, StatePiece } from './snapshot-section.ts';

const pieceBytes = 1024 * 1024;
const claimFollows = 128;
const partitionFixedBytes = 4 + 6 * 8 + 4 + 2;
const cursorFixedBytes = 8 + 4 + 1 + 3 * 8 + 4 + 8 + 4;
const dueRowBytes = 4 * 8 + 1;
const claimBytes = 3 * 8 + 1 + 4 + 8 + 4 + 8 + 4 + 8;

export const partitionSections: readonly Section[] = [
  { position: 4, save: partitionPieces, load: { partitions: loadPartitions } },
  { position: 5, save: cursorPieces, load: { cursors: loadCursors } },
  { position: 9, save: keptSincePieces, load: { 'kept-since': loadKeptSince } },
  { position: 12, save: duePieces, load: { due: loadDue } },
];

export function queuesInOrder(state: BrokerState): Queue[] {
  return [...state.queueByNumber.values()].sort((a, b) => a.number - b.number);
}

function* partitionPieces(state: BrokerState): Generator<StatePiece> {
  const { partitions } = state;
  const bytes = new Uint8Array(pieceBytes);
  const view = new DataView(bytes.buffer);
  let p = 0;
  for (const queue of queuesInOrder(state)) {
    for (let i = 0; i < queue.slotCount; i++) {
      const slot = queue.slots[i];
      const name = partitions.nameBytes(slot);
      if (p + partitionFixedBytes + name.length > pieceBytes) {
        yield { name: 'partitions', bytes: bytes.subarray(0, p) };
        p = 0;
      }
      view.setUint32(p, queue.number, true);
      view.setFloat64(p + 4, partitions.pid[slot], true);
      view.setFloat64(p + 12, partitions.nextOffset[slot], true);
      view.setFloat64(p + 20, partitions.logStart[slot], true);
      view.setFloat64(p + 28, partitions.lastStampUs[slot], true);
      view.setFloat64(p + 36, partitions.createdAtUs[slot], true);
      view.setFloat64(p + 44, partitions.retainedBytes[slot], true);
      view.setUint32(p + 52, partitions.nameHash(slot), true);
      view.setUint16(p + 56, name.length, true);
      bytes.set(name, p + partitionFixedBytes);
      p += partitionFixedBytes + name.length;
    }
  }
  if (p > 0) yield { name: 'partitions', bytes: bytes.subarray(0, p) };
}

function loadPartitions(state: BrokerState, bytes: Uint8Array): void {
  const { partitions, queueByNumber } = state;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  let queue: Queue | undefined;
  for (let p = 0; p < bytes.length;) {
    const queueNumber = view.getUint32(p, true);
    if (queue?.number !== queueNumber) queue = queueByNumber.get(queueNumber);
    assert(queue !== undefined, 'a partition belongs to a known queue');
    const pid = view.getFloat64(p + 4, true);
    const length = view.getUint16(p + 56, true);
    const nameStart = p + partitionFixedBytes;
    const slot = partitions.add(
      pid,
      queueNumber,
      view.getFloat64(p + 36, true),
      view.getUint32(p + 52, true),
      bytes,
      nameStart,
      nameStart + length,
    );
    partitions.nextOffset[slot] = view.getFloat64(p + 12, true);
    partitions.logStart[slot] = view.getFloat64(p + 20, true);
    partitions.lastStampUs[slot] = view.getFloat64(p + 28, true);
    partitions.retainedBytes[slot] = view.getFloat64(p + 44, true);
    queue.addSlot(slot);
    queue.lastWriteUs = Math.max(queue.lastWriteUs, partitions.lastStampUs[slot]);
    queue.retainedRecords += partitions.nextOffset[slot] - partitions.logStart[slot];
    if (partitions.nextOffset[slot] > partitions.logStart[slot]) queue.filledSlots++;
    queue.retainedBytes += partitions.retainedBytes[slot];
    queue.owner.messages += partitions.nextOffset[slot] - partitions.logStart[slot];
    queue.owner.bytes += partitions.retainedBytes[slot];
    p = nameStart + length;
  }
}

function* cursorPieces(state: BrokerState): Generator<StatePiece> {
  const { partitions, cursors } = state;
  const bytes = new Uint8Array(pieceBytes);
  const view = new DataView(bytes.buffer);
  const rows: number[] = [];
  let p = 0;
  for (const queue of queuesInOrder(state)) {
    for (let i = 0; i < queue.slotCount; i++) {
      const slot = queue.slots[i];
      rows.length = 0;
      for (let row = partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row]) {
        // Rows of deleted groups may not be given back yet.
        if ((cursors.flags[row] & cursorBit.placed) === 0 || state.subscriptionOf(row) === undefined) continue;
        rows.push(row);
      }
      if (rows.length > 1) rows.sort((a, b) => cursors.subscription[a] - cursors.subscription[b]);
      for (const row of rows) {
        if (p + cursorFixedBytes + claimBytes > pieceBytes) {
          yield { name: 'cursors', bytes: bytes.subarray(0, p) };
          p = 0;
        }
        p = writeCursorRow(state, view, p, partitions.pid[slot], row);
      }
    }
  }
  if (p > 0) yield { name: 'cursors', bytes: bytes.subarray(0, p) };
}

function writeCursorRow(state: BrokerState, view: DataView, start: number, pid: number, row: number): number {
  const { cursors } = state;
  const claim = cursors.claim[row];
  let p = start;
  view.setFloat64(p, pid, true);
  view.setUint32(p + 8, cursors.subscription[row], true);
  view.setUint8(p + 12, cursors.flags[row] | (claim >= 0 ? claimFollows : 0));
  view.setFloat64(p + 13, cursors.committed[row], true);
  view.setFloat64(p + 21, cursors.memoStamp[row], true);
  view.setFloat64(p + 29, cursors.memoFrom[row], true);
  view.setUint32(p + 37, cursors.memoCount[row], true);
  view.setFloat64(p + 41, cursors.totalConsumed[row], true);
  view.setUint32(p + 49, cursors.batchesConsumed[row], true);
  p += cursorFixedBytes;
  if (claim < 0) return p;
  view.setFloat64(p, cursors.leaseStamp[claim], true);
  view.setFloat64(p + 8, cursors.leaseEnd[claim], true);
  view.setFloat64(p + 16, cursors.expiresAtUs[claim], true);
  view.setUint8(p + 24, cursors.claimFlags[claim]);
  view.setUint32(p + 25, cursors.retryCount[claim], true);
  view.setFloat64(p + 29, cursors.attemptOffset[claim], true);
  view.setUint32(p + 37, cursors.attemptCount[claim], true);
  view.setFloat64(p + 41, cursors.heldUntilUs[claim], true);
  view.setUint32(p + 49, cursors.lostCount[claim], true);
  view.setFloat64(p + 53, cursors.aloneThrough[claim], true);
  return p + claimBytes;
}

function loadCursors(state: BrokerState, bytes: Uint8Array): void {
  const { partitions, cursors, subscriptions } = state;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const record = new CursorRecord();
  for (let p = 0; p < bytes.length;) {
    const slot = partitions.findPid(view.getFloat64(p, true));
    assert(slot >= 0, 'a cursor belongs to a known partition');
    const subscription = subscriptions.get(view.getUint32(p + 8, true));
    assert(subscription !== undefined, 'a cursor belongs to a known subscription');
    const flags = view.getUint8(p + 12);
    const row = state.addCursor(slot, subscription);
    const batches = view.getUint32(p + 49, true);
    p = readCursorRow(view, p, record);
    cursors.write(row, record);
    cursors.flags[row] = flags & ~claimFollows;
    cursors.totalConsumed[row] = record.consumed;
    cursors.batchesConsumed[row] = batches;
    const gone = partitions.logStart[slot] - 1;
    subscription.placedPending += partitions.nextOffset[slot] - 1 - Math.max(record.committed, gone);
    subscription.placedRecords += partitions.nextOffset[slot] - partitions.logStart[slot];
    subscription.placedCursors++;
    if (partitions.nextOffset[slot] > partitions.logStart[slot]) subscription.placedFilled++;
    if (Math.max(record.committed, gone) < partitions.nextOffset[slot] - 1) subscription.placedBehind++;
  }
}

function readCursorRow(view: DataView, start: number, record: CursorRecord): number {
  let p = start;
  const hasClaim = (view.getUint8(p + 12) & claimFollows) !== 0;
  record.committed = view.getFloat64(p + 13, true);
  record.memoStamp = view.getFloat64(p + 21, true);
  record.memoFrom = view.getFloat64(p + 29, true);
  record.memoCount = view.getUint32(p + 37, true);
  record.consumed = view.getFloat64(p + 41, true);
  record.batchDone = false;
  p += cursorFixedBytes;
  if (!hasClaim) {
    record.revisits = false;
    record.leaseStamp = 0;
    record.aloneThrough = -1;
    forgetHead(record);
    return p;
  }
  record.leaseStamp = view.getFloat64(p, true);
  record.leaseEnd = view.getFloat64(p + 8, true);
  record.expiresAtUs = view.getFloat64(p + 16, true);
  const flags = view.getUint8(p + 24);
  record.conflated = (flags & claimBit.conflated) !== 0;
  record.backoff = (flags & claimBit.backoff) !== 0;
  record.revisits = (flags & claimBit.revisits) !== 0;
  record.retryCount = view.getUint32(p + 25, true);
  record.attemptOffset = view.getFloat64(p + 29, true);
  record.attemptCount = view.getUint32(p + 37, true);
  record.heldUntilUs = view.getFloat64(p + 41, true);
  record.lostCount = view.getUint32(p + 49, true);
  record.aloneThrough = view.getFloat64(p + 53, true);
  return p + claimBytes;
}

function* keptSincePieces(state: BrokerState): Generator<StatePiece> {
  const { partitions } = state;
  let values: number[] = [];
  for (const queue of queuesInOrder(state)) {
    for (let i = 0; i < queue.slotCount; i++) {
      const slot = queue.slots[i];
      if (partitions.logStart[slot] === 0 || partitions.isEmpty(slot)) continue;
      values.push(partitions.pid[slot], partitions.keptSinceUs[slot]);
      if (values.length * 8 < pieceBytes) continue;
      yield { name: 'kept-since', bytes: new Uint8Array(Float64Array.from(values).buffer) };
      values = [];
    }
  }
  if (values.length > 0) yield { name: 'kept-since', bytes: new Uint8Array(Float64Array.from(values).buffer) };
}

function loadKeptSince(state: BrokerState, bytes: Uint8Array): void {
  const { partitions } = state;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  for (let p = 0; p < bytes.length; p += 16) {
    const slot = partitions.findPid(view.getFloat64(p, true));
    assert(slot >= 0, 'a partition that lost records is known');
    partitions.keptSinceUs[slot] = view.getFloat64(p + 8, true);
  }
}

export function isDueRowNeeded(state: BrokerState, row: number): boolean {
  const { due, partitions } = state;
  const [pid, offset] = [due.pidOf(row), due.offsetOf(row)];
  const slot = state.slotOf(pid);
  const isKept = slot >= 0 && offset >= partitions.logStart[slot];
  // These are saved with the options of jobs.
  if (due.withdrawalOf(row) !== undefined) return false;
  if (due.isCancelled(row)) return isKept || state.outlivesRetention(pid, offset);
  return isKept && due.isWaiting(row, state.lastStampUs);
}

/** Cancelled messages, and delayed messages that are not due yet. */
function* duePieces(state: BrokerState): Generator<StatePiece> {
  const { due } = state;
  const bytes = new Uint8Array(pieceBytes - (pieceBytes % dueRowBytes));
  const view = new DataView(bytes.buffer);
  let p = 0;
  for (const row of due.all()) {
    if (!isDueRowNeeded(state, row)) continue;
    if (p === bytes.length) {
      yield { name: 'due', bytes };
      p = 0;
    }
    view.setFloat64(p, due.pidOf(row), true);
    view.setFloat64(p + 8, due.offsetOf(row), true);
    view.setFloat64(p + 16, due.stampOf(row), true);
    view.setFloat64(p + 24, due.isCancelled(row) ? 0 : due.dueUsOf(row), true);
    view.setUint8(p + 32, due.isDate(row) ? 1 : 0);
    p += dueRowBytes;
  }
  if (p > 0) yield { name: 'due', bytes: bytes.subarray(0, p) };
}

function loadDue(state: BrokerState, bytes: Uint8Array): void {
  const { due, partitions } = state;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  for (let p = 0; p < bytes.length; p += dueRowBytes) {
    const pid = view.getFloat64(p, true);
    const offset = view.getFloat64(p + 8, true);
    const dueUs = view.getFloat64(p + 24, true);
    const slot = partitions.findPid(pid);
    assert(slot >= 0, 'a record that waits is in a known partition');
    const { tenant } = state.queueOfSlot(slot);
    due.add(pid, offset, dueUs, view.getFloat64(p + 16, true), view.getUint8(p + 32) === 1, 0, tenant);
    if (dueUs === 0) due.cancel(due.find(pid, offset));
  }
}
