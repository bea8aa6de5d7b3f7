/**
 * Timers: messages that are pushed later. A timer is found by queue and key, by partition, and by its time. Payloads stay in the log, and
 * rows refer to them by address; everything else that finding, listing and firing need is in memory, about 65 bytes and the
 * texts per timer.
 *
 * Queues are known here by name: a timer may name a queue that does not exist yet.
 */
import type { StoredValue, ValueWalk } from '../kinds/state-kind.ts';
import type { StoredTimer, TimerNotes, TimerTexts } from '../timer-records.ts';
import {
  ColumnSpace,
  grownFloat64,
  grownInt32,
  grownUint8,
  grownUint16,
  grownUint32,
  RowAllocator,
  roomyRows,
  rowsAtFirst,
} from './columns.ts';
import { OrderedRows } from './ordered-rows.ts';
import { RowTexts } from './row-texts.ts';
import { TenantNames } from './tenant-names.ts';
import { WaitingRows } from './waiting-rows.ts';

/** Memory of a timer beside its texts, in bytes. */
export const timerRowBytes = 65;

/** Bytes of a row in all columns, those of texts and times included. */
const columnBytes = 50;

/** Row of no timer: it holds what is searched. */
const probe = 0;

/** A queue that timers name. */
export interface TimerQueue {
  readonly number: number;
  readonly tenant: number;
  readonly name: string;
  readonly nameBytes: Uint8Array;
  /** Number of its timers, and their memory. */
  timers: number;
  bytes: number;
}

/** What the timers of one tenant take, and when the first of them is due. */
interface TenantTimers {
  timers: number;
  bytes: number;
  /** Null = it has to be looked up. */
  firstUs: number | null;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Timers without special facts. */
const noNotes: TimerNotes = { repeat: null, runMs: 0, hasRun: false, attempts: 0, error: null, runUs: 0, changedUs: 0 };

export class TimerTable {
  readonly #rows = new RowAllocator();
  #queue = new Int32Array(rowsAtFirst);
  /** Stamp of the operation that scheduled the timer, and its place among the timers of that operation. */
  #scheduledUs: Float64Array = new Float64Array(rowsAtFirst);
  #index: Uint16Array = new Uint16Array(rowsAtFirst);
  #address: Float64Array = new Float64Array(rowsAtFirst);
  #length: Uint32Array = new Uint32Array(rowsAtFirst);
  #checksum: Uint32Array = new Uint32Array(rowsAtFirst);
  #isEncrypted: Uint8Array = new Uint8Array(rowsAtFirst);
  /** The text of a row is key, partition and transactionId, one behind the other. */
  #keyBytes: Uint16Array = new Uint16Array(rowsAtFirst);
  #partitionBytes: Uint16Array = new Uint16Array(rowsAtFirst);
  readonly #texts = new RowTexts(rowsAtFirst);
  /** The key that is sought is `#sought[#soughtStart, #soughtEnd)`. */
  #sought: Uint8Array = new Uint8Array(0);
  #soughtStart = 0;
  #soughtEnd = 0;
  readonly #byKey = new OrderedRows((a, b) => this.#queue[a] - this.#queue[b] || this.#compareKeys(a, b));
  readonly #byPartition = new OrderedRows(
    (a, b) => this.#queue[a] - this.#queue[b] || this.#comparePartitions(a, b) || a - b,
  );
  readonly #byTime = new WaitingRows(
    rowsAtFirst,
    (a, b) => this.#scheduledUs[a] - this.#scheduledUs[b] || this.#index[a] - this.#index[b],
    (a, b) => this.#tenantOf(a) - this.#tenantOf(b),
  );
  /** Tenant whose times are sought. */
  #soughtTenant = 0;
  /** Of timers that have any. */
  readonly #notes = new Map<number, TimerNotes>();
  readonly #names = new TenantNames<TimerQueue>();
  /** By number. */
  readonly #queues: TimerQueue[] = [];
  readonly #queueNumbers = new RowAllocator();
  #lastQueue: TimerQueue | null = null;
  /** By tenant, of those that have timers. */
  readonly #tenants = new Map<number, TenantTimers>();
  /** The earliest stamp that a timer waits for; null = it has to be looked up. */
  #firstUs: number | null = Number.POSITIVE_INFINITY;
  /** Memory of all timers, in bytes. */
  bytes = 0;
  /** Bytes of payloads that no timer refers to any more, counted since this state was loaded. */
  droppedBytes = 0;
  /** Told about each timer that is added or gets another time, except by `moveDates`. */
  onPlaced: ((row: number) => void) | null = null;

  constructor() {
    this.#rows.take();
  }

  get size(): number {
    return this.#byKey.size;
  }

  /** Number of a tenant's timers. */
  countOf(tenant: number): number {
    return this.#tenants.get(tenant)?.timers ?? 0;
  }

  /** Memory of a tenant's timers, in bytes. */
  bytesOf(tenant: number): number {
    return this.#tenants.get(tenant)?.bytes ?? 0;
  }

  #tenantOf(row: number): number {
    return row === probe ? this.#soughtTenant : this.#queues[this.#queue[row]].tenant;
  }

  /** Counts a timer that begins to wait for the stamp `dueUs`. */
  #countAdded(tenant: number, dueUs: number, bytes: number): void {
    const own = this.#tenants.get(tenant);
    if (own === undefined) this.#tenants.set(tenant, { timers: 1, bytes, firstUs: dueUs });
    else {
      own.timers++;
      own.bytes += bytes;
      if (own.firstUs !== null) own.firstUs = Math.min(own.firstUs, dueUs);
    }
    if (this.#firstUs !== null) this.#firstUs = Math.min(this.#firstUs, dueUs);
  }

  /** Counts a timer that does not wait for the stamp `dueUs` any more. */
  #countRemoved(tenant: number, dueUs: number, bytes: number): void {
    const own = this.#tenants.get(tenant) as TenantTimers;
    own.bytes -= bytes;
    if (--own.timers === 0) this.#tenants.delete(tenant);
    else if (own.firstUs === dueUs) own.firstUs = null;
    if (this.#firstUs === dueUs) this.#firstUs = null;
  }

  /** The earliest stamp that a timer waits for; Infinity when there is none. */
  get firstUs(): number {
    if (this.#firstUs === null) {
      let first = Number.POSITIVE_INFINITY;
      this.forEachTenant((_, firstUs) => {
        first = Math.min(first, firstUs);
      });
      this.#firstUs = first;
    }
    return this.#firstUs;
  }

  /** Visits all tenants that have timers, with the earliest stamp that one of these waits for. */
  forEachTenant(visit: (tenant: number, firstUs: number) => void): void {
    for (const [tenant, own] of this.#tenants) {
      if (own.firstUs === null) {
        this.forEachByTime(tenant, 0, 0, 0, (row) => {
          own.firstUs = this.dueUsOf(row);
          return false;
        });
      }
      visit(tenant, own.firstUs as number);
    }
  }

  #compareKeys(a: number, b: number): number {
    return this.#compareTexts(a, b, 0, 0, this.#keyBytes);
  }

  #comparePartitions(a: number, b: number): number {
    return this.#compareTexts(a, b, this.#keyBytes[a], this.#keyBytes[b], this.#partitionBytes);
  }

  /** Compares the parts of two rows' texts that begin after the skipped bytes. */
  #compareTexts(a: number, b: number, leftSkip: number, rightSkip: number, lengths: Uint16Array): number {
    const { bytes } = this.#texts;
    const left = a === probe ? this.#sought : bytes;
    const right = b === probe ? this.#sought : bytes;
    const leftAt = a === probe ? this.#soughtStart : this.#texts.startOf(a) + leftSkip;
    const rightAt = b === probe ? this.#soughtStart : this.#texts.startOf(b) + rightSkip;
    const leftBytes = a === probe ? this.#soughtEnd - leftAt : lengths[a];
    const rightBytes = b === probe ? this.#soughtEnd - rightAt : lengths[b];
    const common = Math.min(leftBytes, rightBytes);
    for (let i = 0; i < common; i++) {
      const difference = left[leftAt + i] - right[rightAt + i];
      if (difference !== 0) return difference;
    }
    return leftBytes - rightBytes;
  }

  /** Visits the timers of a partition, in the order of their rows, until `visit` returns false. */
  forEachOfPartition(tenant: number, name: string, partition: string, visit: (row: number) => boolean): void {
    const queue = this.queue(tenant, name);
    if (queue === undefined) return;
    const bytes = encoder.encode(partition);
    this.#seek(queue, bytes, 0, bytes.length);
    this.#byPartition.forEachFrom(
      probe,
      (row) => this.#queue[row] === queue.number && this.#comparePartitions(row, probe) === 0 && visit(row),
    );
  }

  /** Like `forEachOfPartition`, for all partitions whose names begin with `prefix`. */
  forEachOfPrefix(tenant: number, name: string, prefix: string, visit: (row: number) => boolean): void {
    const queue = this.queue(tenant, name);
    if (queue === undefined) return;
    const bytes = encoder.encode(prefix);
    this.#seek(queue, bytes, 0, bytes.length);
    this.#byPartition.forEachFrom(
      probe,
      (row) => this.#queue[row] === queue.number && this.partitionOf(row).startsWith(prefix) && visit(row),
    );
  }

  /** The queue of this name; undefined when no timer names it. */
  queue(tenant: number, name: string): TimerQueue | undefined {
    return this.#names.get(tenant, name);
  }

  /** Queues that timers of a tenant name. */
  queuesOf(tenant: number): Iterable<TimerQueue> {
    return this.#names.of(tenant).values();
  }

  /** The queue with the name `bytes[start, end)`, which is noted if no timer named it before. */
  #noteQueue(tenant: number, bytes: Uint8Array, start: number, end: number): TimerQueue {
    const last = this.#lastQueue;
    if (last !== null && last.tenant === tenant && isSame(last.nameBytes, bytes, start, end)) return last;
    const nameBytes = bytes.slice(start, end);
    const name = decoder.decode(nameBytes);
    let queue = this.#names.get(tenant, name);
    if (queue === undefined) {
      queue = { number: this.#queueNumbers.take(), tenant, name, nameBytes, timers: 0, bytes: 0 };
      this.#queues[queue.number] = queue;
      this.#names.set(tenant, name, queue);
    }
    this.#lastQueue = queue;
    return queue;
  }

  /** The row of a timer, or −1. */
  find(tenant: number, queue: string, key: string): number {
    const found = this.queue(tenant, queue);
    if (found === undefined) return -1;
    const bytes = encoder.encode(key);
    return this.#find(found, bytes, 0, bytes.length);
  }

  /** The row of the timer with the same queue and key, or −1. */
  findSame(tenant: number, queue: string, { bytes, keyStart, partitionStart }: TimerTexts): number {
    const found = this.queue(tenant, queue);
    return found === undefined ? -1 : this.#find(found, bytes, keyStart, partitionStart);
  }

  #seek(queue: TimerQueue, bytes: Uint8Array, start: number, end: number): void {
    this.#queue[probe] = queue.number;
    this.#sought = bytes;
    this.#soughtStart = start;
    this.#soughtEnd = end;
  }

  /** The row of the timer with the key `bytes[start, end)`, or −1. */
  #find(queue: TimerQueue, bytes: Uint8Array, start: number, end: number): number {
    this.#seek(queue, bytes, start, end);
    const row = this.#byKey.atOrAfter(probe);
    return row >= 0 && this.#queue[row] === queue.number && this.#compareKeys(row, probe) === 0 ? row : -1;
  }

  /**
   * Adds a timer, in place of the one with the same queue and key. Returns whether there was one.
   *
   * @param address of the payload in the log.
   */
  put(timer: StoredTimer, address: number): boolean {
    const { bytes, queueStart, keyStart, partitionStart, txnStart, textsEnd } = timer;
    const queue = this.#noteQueue(timer.tenant, bytes, queueStart, keyStart);
    const before = this.#find(queue, bytes, keyStart, partitionStart);
    // The queue stays known while its only timer is replaced.
    queue.timers++;
    if (before >= 0) this.remove(before);
    const row = this.#rows.take();
    if (row >= this.#address.length) this.#grow(Math.max(this.#address.length * 2, roomyRows));
    this.#queue[row] = queue.number;
    this.#scheduledUs[row] = timer.scheduledUs;
    this.#index[row] = timer.index;
    this.#address[row] = address;
    this.#length[row] = timer.length;
    this.#checksum[row] = timer.checksum;
    this.#isEncrypted[row] = timer.isEncrypted ? 1 : 0;
    this.#keyBytes[row] = partitionStart - keyStart;
    this.#partitionBytes[row] = txnStart - partitionStart;
    this.#texts.add(row, bytes, keyStart, textsEnd);
    if (timer.notes !== null) this.#notes.set(row, timer.notes);
    this.#byKey.add(row);
    this.#byPartition.add(row);
    this.#byTime.add(row, timer.dueUs, timer.isDate);
    const memory = timerRowBytes + textsEnd - keyStart + (timer.notes?.headers?.length ?? 0);
    this.#countAdded(queue.tenant, timer.dueUs, memory);
    queue.bytes += memory;
    this.bytes += memory;
    this.onPlaced?.(row);
    return before >= 0;
  }

  remove(row: number): void {
    const queue = this.queueOf(row);
    const dueUs = this.dueUsOf(row);
    this.#byTime.remove(row);
    this.#byKey.remove(row);
    this.#byPartition.remove(row);
    const bytes =
      timerRowBytes + this.#texts.endOf(row) - this.#texts.startOf(row) + (this.notesOf(row).headers?.length ?? 0);
    this.#countRemoved(queue.tenant, dueUs, bytes);
    queue.bytes -= bytes;
    this.bytes -= bytes;
    this.droppedBytes += this.#length[row];
    this.#texts.remove(row);
    this.#notes.delete(row);
    if (--queue.timers === 0) {
      this.#names.delete(queue.tenant, queue.name);
      this.#queueNumbers.give(queue.number);
      if (this.#lastQueue === queue) this.#lastQueue = null;
    }
    // No timer was scheduled at the stamp 0, so nobody takes the row for the timer that it had.
    this.#scheduledUs[row] = 0;
    this.#rows.give(row);
  }

  removeQueue(tenant: number, name: string): void {
    const queue = this.queue(tenant, name);
    const rows: number[] = [];
    if (queue !== undefined) this.forEachFrom(queue, '', (row) => rows.push(row) > 0);
    for (const row of rows) this.remove(row);
  }

  queueOf(row: number): TimerQueue {
    return this.#queues[this.#queue[row]];
  }

  keyOf(row: number): string {
    return decoder.decode(this.keyBytes(row));
  }

  partitionOf(row: number): string {
    return decoder.decode(this.partitionBytes(row));
  }

  txnOf(row: number): string {
    return decoder.decode(this.txnBytes(row));
  }

  // Views of texts are valid until the next change of the table.

  keyBytes(row: number): Uint8Array {
    const start = this.#texts.startOf(row);
    return this.#texts.bytes.subarray(start, start + this.#keyBytes[row]);
  }

  partitionBytes(row: number): Uint8Array {
    const start = this.#texts.startOf(row) + this.#keyBytes[row];
    return this.#texts.bytes.subarray(start, start + this.#partitionBytes[row]);
  }

  txnBytes(row: number): Uint8Array {
    const start = this.#texts.startOf(row) + this.#keyBytes[row] + this.#partitionBytes[row];
    return this.#texts.bytes.subarray(start, this.#texts.endOf(row));
  }

  /** With `indexOf` the name of a timer that is given once; 0 = the row is free. */
  scheduledUsOf(row: number): number {
    return this.#scheduledUs[row];
  }

  indexOf(row: number): number {
    return this.#index[row];
  }

  payloadOf(row: number): StoredValue {
    return { address: this.#address[row], length: this.#length[row], checksum: this.#checksum[row] };
  }

  isEncrypted(row: number): boolean {
    return this.#isEncrypted[row] === 1;
  }

  notesOf(row: number): TimerNotes {
    return this.#notes.get(row) ?? noNotes;
  }

  /** 0 = it has not run, or a failed try has replaced that stamp. */
  lastRunUsOf(row: number): number {
    const { attempts, changedUs } = this.notesOf(row);
    return attempts === 0 ? changedUs : 0;
  }

  /** Rows of the timers that have a cron expression. */
  cronRows(): number[] {
    return [...this.#notes.keys()].filter((row) => this.notesOf(row).repeat?.everyMs === 0);
  }

  /** Null = there are none. */
  storedNotesOf(row: number): TimerNotes | null {
    return this.#notes.get(row) ?? null;
  }

  /** The stamp that the timer waits for: that of its run, or of the next try after a failure. */
  dueUsOf(row: number): number {
    return this.#byTime.dueUsOf(row);
  }

  isDate(row: number): boolean {
    return this.#byTime.isDate(row);
  }

  /** The stamp for which the run was planned that is still to come. */
  runUsOf(row: number): number {
    const { attempts, runUs } = this.notesOf(row);
    return attempts > 0 ? runUs : this.dueUsOf(row);
  }

  /** Makes a timer wait for another stamp. */
  wait(row: number, dueUs: number, isDate: boolean, notes: TimerNotes): void {
    const { tenant } = this.queueOf(row);
    const beforeUs = this.dueUsOf(row);
    this.#byTime.move(row, dueUs, isDate);
    this.#countAdded(tenant, dueUs, 0);
    this.#countRemoved(tenant, beforeUs, 0);
    this.#notes.set(row, notes);
    this.onPlaced?.(row);
  }

  /**
   * Moves all dates by `byUs`, after a correction of the clock. Timers that were due at `passedUs` and have not fired do not wait
   * again.
   */
  moveDates(byUs: number, passedUs: number): void {
    const due: number[] = [];
    for (const tenant of this.#tenants.keys()) {
      this.forEachByTime(tenant, 0, 0, 0, (row) => {
        if (this.dueUsOf(row) > passedUs) return false;
        if (this.isDate(row)) due.push(row);
        return true;
      });
    }
    for (const row of due) this.#byTime.move(row, this.dueUsOf(row), false);
    this.#byTime.moveDates(byUs);
    for (const own of this.#tenants.values()) own.firstUs = null;
    this.#firstUs = null;
  }

  /** Visits the timers of a queue in the order of their keys' bytes, from `key` on, until `visit` returns false. */
  forEachFrom(queue: TimerQueue, key: string, visit: (row: number) => boolean): void {
    const bytes = encoder.encode(key);
    this.#seek(queue, bytes, 0, bytes.length);
    this.#byKey.forEachFrom(probe, (row) => this.#queue[row] === queue.number && visit(row));
  }

  /** Visits timers of a tenant in the order (time, scheduledUs, index), from that place on, until `visit` returns false. */
  forEachByTime(
    tenant: number,
    dueUs: number,
    scheduledUs: number,
    index: number,
    visit: (row: number) => boolean,
  ): void {
    this.#soughtTenant = tenant;
    this.#scheduledUs[probe] = scheduledUs;
    this.#index[probe] = index;
    this.#byTime.forEachFrom(probe, dueUs, (row) => this.#tenantOf(row) === tenant && visit(row));
  }

  /** All timers by tenant, name of the queue and key. The table must not change meanwhile. */
  *all(): Generator<number> {
    const queues = [...this.#names.values()].sort((a, b) => a.tenant - b.tenant || (a.name < b.name ? -1 : 1));
    for (const queue of queues) {
      const rows: number[] = [];
      this.forEachFrom(queue, '', (row) => rows.push(row) > 0);
      yield* rows;
    }
  }

  *walkValues(...[stepRows, isWanted, take]: ValueWalk): Generator<void> {
    for (let from = probe + 1; from < this.#rows.used; from += stepRows) {
      const end = Math.min(this.#rows.used, from + stepRows);
      for (let row = from; row < end; row++) {
        if (this.#scheduledUs[row] > 0 && isWanted(this.#address[row], this.#length[row])) take(this.payloadOf(row));
      }
      yield;
    }
  }

  #grow(rows: number): void {
    const space = new ColumnSpace(rows * columnBytes);
    this.#queue = grownInt32(this.#queue, rows, space);
    this.#scheduledUs = grownFloat64(this.#scheduledUs, rows, space);
    this.#index = grownUint16(this.#index, rows, space);
    this.#address = grownFloat64(this.#address, rows, space);
    this.#length = grownUint32(this.#length, rows, space);
    this.#checksum = grownUint32(this.#checksum, rows, space);
    this.#isEncrypted = grownUint8(this.#isEncrypted, rows, space);
    this.#keyBytes = grownUint16(this.#keyBytes, rows, space);
    this.#partitionBytes = grownUint16(this.#partitionBytes, rows, space);
    this.#texts.grow(rows, space);
    this.#byTime.grow(rows, space);
  }
}

function isSame(text: Uint8Array, bytes: Uint8Array, start: number, end: number): boolean {
  if (text.length !== end - start) return false;
  for (let i = 0; i < text.length; i++) if (text[i] !== bytes[start + i]) return false;
  return true;
}
