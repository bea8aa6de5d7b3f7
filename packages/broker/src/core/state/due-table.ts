/**
 * Records that must not be delivered yet, and cancelled records. Both are found by partition and
 * offset, the waiting ones by their due time as well. Other records have no row here, so partitions without due
 * messages cost nothing.
 *
 * A row has a meaning while its record can be delivered and is cancelled or not yet due. Rows without a meaning are given back
 * in slices; the state means the same with and without them.
 *
 * Withdrawn records (../job-options) are treated as cancelled. Neighbours share one row, which has the offset of the last.
 */
import type { MessagesWithdrawnRecord, WithdrawalReason } from '../job-options/option-records.ts';
import type { CancelledGroup } from '../record-kinds.ts';
import { grownFloat64, grownInt32, grownUint8, RowAllocator } from './columns.ts';
import { OrderedRows } from './ordered-rows.ts';
import { WaitingRows } from './waiting-rows.ts';

/** Scratch row that holds the key of a search. */
const probe = 0;

const rowsAtFirst = 64;

/** Waiting rows whose time has come that are removed whenever one is added, so they do not pile up during a replay. */
const passedRowsPerAdd = 2;

const kind = { free: 0, waiting: 1, cancelled: 2, merged: 3, expired: 4 } as const;

/** Cancelled rows that `firstKept` passes at most. */
const passedRowsMax = 32;

/** Of a chunk of rows, so that a search in a long partition need not visit each. */
interface Summary {
  /** Records, of which a row may have several. */
  readonly cancelled: number;
  readonly hasWaiting: boolean;
}

export class DueTable {
  #pid = new Float64Array(rowsAtFirst);
  #offset = new Float64Array(rowsAtFirst);
  #stampUs = new Float64Array(rowsAtFirst);
  #kind = new Uint8Array(rowsAtFirst);
  #tenant = new Int32Array(rowsAtFirst);
  /** Waiting and cancelled records by tenant. */
  readonly #waitingOf = new Map<number, number>();
  readonly #cancelledOf = new Map<number, number>();
  readonly #rows = new RowAllocator();
  readonly #comparePlaces = (a: number, b: number): number =>
    this.#pid[a] - this.#pid[b] || this.#offset[a] - this.#offset[b];
  readonly #byPlace = new OrderedRows<Summary>(this.#comparePlaces);
  readonly #summarize = (rows: Int32Array): Summary => {
    let [cancelled, hasWaiting] = [0, false];
    for (const row of rows) {
      if (this.isCancelled(row)) cancelled += this.#offset[row] + 1 - this.firstOffsetOf(row);
      else hasWaiting = true;
    }
    return { cancelled, hasWaiting };
  };
  readonly #byTime = new WaitingRows(rowsAtFirst, this.#comparePlaces);
  /** Partitions that lost all records below an offset, and may still have rows for them. */
  readonly #forgotten: { readonly pid: number; from: number; readonly below: number }[] = [];
  /** By row. */
  readonly #groups = new Map<number, readonly CancelledGroup[]>();
  /** Of the rows that stand for several records. */
  readonly #firstOffsets = new Map<number, number>();
  #withdrawnRows = 0;

  constructor() {
    this.#rows.take();
  }

  /** Number of rows, waiting and cancelled. */
  get size(): number {
    return this.#byPlace.size;
  }

  /** Number of waiting records, including some whose time came a moment ago. */
  get waiting(): number {
    return this.#byTime.size;
  }

  /** Number of waiting records of a tenant, including some whose time came a moment ago. */
  waitingOf(tenant: number): number {
    return this.#waitingOf.get(tenant) ?? 0;
  }

  /** Number of cancelled records of a tenant. */
  cancelledOf(tenant: number): number {
    return this.#cancelledOf.get(tenant) ?? 0;
  }

  #count(counts: Map<number, number>, row: number, change: 1 | -1): void {
    const tenant = this.#tenant[row];
    const count = (counts.get(tenant) ?? 0) + change;
    if (count === 0) counts.delete(tenant);
    else counts.set(tenant, count);
  }

  get cancelled(): number {
    return this.#byPlace.size - this.#byTime.size - this.#withdrawnRows;
  }

  /** Earliest due time (a stamp) of a waiting record; Infinity when none waits. */
  get firstDueUs(): number {
    return this.#byTime.firstUs;
  }

  /** Adds a record that waits for the stamp `dueUs`. Rows due at or before `passedUs` may be removed. */
  add(
    pid: number,
    offset: number,
    dueUs: number,
    stampUs: number,
    isDate: boolean,
    passedUs: number,
    tenant: number,
  ): void {
    this.dropPassed(passedUs, passedRowsPerAdd);
    const row = this.#insert(pid, offset);
    this.#stampUs[row] = stampUs;
    this.#kind[row] = kind.waiting;
    this.#tenant[row] = tenant;
    this.#byTime.add(row, dueUs, isDate);
    this.#count(this.#waitingOf, row, 1);
  }

  #insert(pid: number, offset: number): number {
    const row = this.#rows.take();
    if (row >= this.#pid.length) this.#grow(this.#pid.length * 2);
    this.#pid[row] = pid;
    this.#offset[row] = offset;
    this.#byPlace.add(row);
    return row;
  }

  /** The records must not be cancelled. */
  withdraw({ pid, from, to, reason }: MessagesWithdrawnRecord): void {
    let [first, last] = [from, to];
    for (let row = this.next(pid, from - 1); row >= 0 && this.firstOffsetOf(row) <= to + 1;) {
      const offset = this.#offset[row];
      const isNeighbour = this.#kind[row] === kind[reason];
      if (isNeighbour) [first, last] = [Math.min(first, this.firstOffsetOf(row)), Math.max(last, offset)];
      if (isNeighbour || (offset >= from && offset <= to)) this.#remove(row);
      row = offset > to ? -1 : this.next(pid, offset + 1);
    }
    const row = this.#insert(pid, last);
    this.#kind[row] = kind[reason];
    this.#withdrawnRows++;
    if (first < last) this.#firstOffsets.set(row, first);
  }

  withdrawalOf(row: number): WithdrawalReason | undefined {
    return this.#kind[row] === kind.merged ? 'merged' : this.#kind[row] === kind.expired ? 'expired' : undefined;
  }

  withdrawalAt(pid: number, offset: number): WithdrawalReason | undefined {
    const row = this.#withdrawnRows === 0 ? -1 : this.find(pid, offset);
    return row < 0 ? undefined : this.withdrawalOf(row);
  }

  firstOffsetOf(row: number): number {
    return (this.#kind[row] > kind.cancelled ? this.#firstOffsets.get(row) : undefined) ?? this.#offset[row];
  }

  /** The first offset from `offset` on that is not cancelled. It stops early in a long run of cancelled records. */
  firstKept(pid: number, offset: number, rowsMax = passedRowsMax): number {
    let kept = offset;
    for (let rows = 0; rows < rowsMax && this.size > 0; rows++) {
      const row = this.find(pid, kept);
      if (row < 0 || !this.isCancelled(row)) break;
      kept = this.#offset[row] + 1;
    }
    return kept;
  }

  /** The row of a record, or −1. */
  find(pid: number, offset: number): number {
    const row = this.next(pid, offset);
    return row >= 0 && this.firstOffsetOf(row) <= offset ? row : -1;
  }

  /** First row of the partition at or behind `offset`; −1 when there is none. */
  next(pid: number, offset: number): number {
    this.#pid[probe] = pid;
    this.#offset[probe] = offset;
    const row = this.#byPlace.atOrAfter(probe);
    return row >= 0 && this.#pid[row] === pid ? row : -1;
  }

  /**
   * Offset of the first waiting record of the partition at or behind `offset`; Infinity when there is none. Expired
   * records (with a stamp before `expiredBeforeUs`) are left out: they hold up nothing.
   */
  firstWaiting(pid: number, offset: number, nowUs: number, expiredBeforeUs: number): number {
    let found = Number.POSITIVE_INFINITY;
    if (this.waiting === 0) return found;
    this.#pid[probe] = pid;
    this.#offset[probe] = offset;
    const skips = ({ hasWaiting }: Summary, last: number): boolean => !hasWaiting && this.#pid[last] === pid;
    this.#byPlace.skimFrom(probe, this.#summarize, skips, (row) => {
      if (this.#pid[row] !== pid) return false;
      if (!this.isWaiting(row, nowUs) || this.#stampUs[row] < expiredBeforeUs) return true;
      found = this.#offset[row];
      return false;
    });
    return found;
  }

  /** The last offset from `offset` down to `from` that was not cancelled; `from` − 1 when all of them were. */
  lastKept(pid: number, from: number, offset: number): number {
    let kept = offset;
    const last = this.find(pid, offset);
    if (last < 0) return offset;
    this.#byPlace.forEachBackFrom(last, (row) => {
      if (kept < from || this.#pid[row] !== pid || this.#offset[row] < kept || !this.isCancelled(row)) return false;
      kept = this.firstOffsetOf(row) - 1;
      return true;
    });
    return Math.max(kept, from - 1);
  }

  /** Number of cancelled records of the partition from `from` to `to`, both included. `visit` gets the offsets of those that a client cancelled. */
  cancelledIn(pid: number, from: number, to: number, visit?: (offset: number) => void): number {
    if (this.size === this.waiting) return 0;
    let count = 0;
    this.#pid[probe] = pid;
    this.#offset[probe] = from;
    const skips = ({ cancelled }: Summary, last: number): boolean => {
      if (this.#pid[last] !== pid || this.#offset[last] > to || (visit !== undefined && cancelled > 0)) return false;
      count += cancelled;
      return true;
    };
    this.#byPlace.skimFrom(probe, this.#summarize, skips, (row) => {
      if (this.#pid[row] !== pid || this.firstOffsetOf(row) > to) return false;
      if (!this.isCancelled(row)) return true;
      count += Math.max(0, Math.min(to, this.#offset[row]) + 1 - Math.max(from, this.firstOffsetOf(row)));
      if (this.#kind[row] === kind.cancelled) visit?.(this.#offset[row]);
      return true;
    });
    return count;
  }

  pidOf(row: number): number {
    return this.#pid[row];
  }

  offsetOf(row: number): number {
    return this.#offset[row];
  }

  dueUsOf(row: number): number {
    return this.#byTime.dueUsOf(row);
  }

  stampOf(row: number): number {
    return this.#stampUs[row];
  }

  isDate(row: number): boolean {
    return this.#byTime.isDate(row);
  }

  isCancelled(row: number): boolean {
    return this.#kind[row] >= kind.cancelled;
  }

  /** True while the record's time has not come. */
  isWaiting(row: number, nowUs: number): boolean {
    return this.#kind[row] === kind.waiting && this.#byTime.dueUsOf(row) > nowUs;
  }

  move(row: number, dueUs: number, isDate: boolean): void {
    this.#byTime.move(row, dueUs, isDate);
  }

  /**
   * Moves all due dates by `byUs`, after a correction of the clock; delays stay. Records that were due at `passedUs` do
   * not wait again.
   */
  moveDates(byUs: number, passedUs: number): void {
    this.dropPassed(passedUs, Number.POSITIVE_INFINITY);
    this.#byTime.moveDates(byUs);
  }

  cancel(row: number): void {
    this.#byTime.remove(row);
    this.#count(this.#waitingOf, row, -1);
    this.#count(this.#cancelledOf, row, 1);
    this.#kind[row] = kind.cancelled;
    this.#byPlace.touch(row);
  }

  /** Cancels any record. Its row is made anew, because that of a record that became due may or may not be there. */
  addCancelled(pid: number, offset: number, tenant: number, groups: readonly CancelledGroup[] = []): void {
    const known = this.find(pid, offset);
    if (known >= 0) this.#remove(known);
    this.add(pid, offset, 0, 0, false, -1, tenant);
    const row = this.find(pid, offset);
    this.cancel(row);
    if (groups.length > 0) this.#groups.set(row, groups);
  }

  /** The groups that had a record when it was cancelled. */
  groupsAt(pid: number, offset: number): readonly CancelledGroup[] {
    return this.#groups.get(this.find(pid, offset)) ?? [];
  }

  /** The rows with such groups, in no order. */
  rowsWithGroups(): Iterable<number> {
    return this.#groups.keys();
  }

  /** The due time that reads show: 0 = the record does not wait, −1 = it was cancelled. */
  shownUs(pid: number, offset: number, nowUs: number): number {
    const row = this.size === 0 ? -1 : this.find(pid, offset);
    if (row < 0) return 0;
    if (this.isCancelled(row)) return -1;
    return this.isWaiting(row, nowUs) ? this.dueUsOf(row) : 0;
  }

  isCancelledAt(pid: number, offset: number): boolean {
    const row = this.size === 0 ? -1 : this.find(pid, offset);
    return row >= 0 && this.isCancelled(row);
  }

  /** Notes that all records of the partition below `offset` were removed. */
  forgetBelow(pid: number, offset: number): void {
    const row = this.next(pid, 0);
    if (row >= 0 && this.#offset[row] < offset) this.#forgotten.push({ pid, from: 0, below: offset });
  }

  /** True when rows can be given back. `passedUs`: as for `add`. */
  hasGarbage(passedUs: number): boolean {
    return this.#forgotten.length > 0 || this.firstDueUs <= passedUs;
  }

  /** Gives back up to `max` rows without a meaning. `outlives`: true for a removed record that may still be delivered. */
  collectGarbage(passedUs: number, max: number, outlives?: (pid: number, offset: number) => boolean): void {
    let left = max - this.dropPassed(passedUs, max);
    for (let last = this.#forgotten.at(-1); last !== undefined && left > 0; last = this.#forgotten.at(-1)) {
      const row = this.next(last.pid, last.from);
      if (row >= 0 && this.#offset[row] < last.below) {
        last.from = this.#offset[row] + 1;
        if (!this.isCancelled(row) || !outlives?.(last.pid, this.#offset[row])) this.#remove(row);
        left--;
      } else this.#forgotten.pop();
    }
  }

  /** Gives back up to `max` rows of records due at or before `passedUs`. Returns how many. */
  dropPassed(passedUs: number, max: number): number {
    let dropped = 0;
    while (dropped < max && this.firstDueUs <= passedUs) {
      this.#remove(this.#byTime.first);
      dropped++;
    }
    return dropped;
  }

  /** Visits waiting rows in the order (time, pid, offset), starting at that key, until `visit` returns false. */
  forEachByTime(dueUs: number, pid: number, offset: number, visit: (row: number) => boolean): void {
    this.#pid[probe] = pid;
    this.#offset[probe] = offset;
    this.#byTime.forEachFrom(probe, dueUs, visit);
  }

  /** All rows by (pid, offset). The table must not change meanwhile. */
  all(): Generator<number> {
    return this.#byPlace.all();
  }

  #remove(row: number): void {
    if (this.#kind[row] === kind.waiting) {
      this.#byTime.remove(row);
      this.#count(this.#waitingOf, row, -1);
    } else if (this.#kind[row] === kind.cancelled) this.#count(this.#cancelledOf, row, -1);
    else {
      this.#withdrawnRows--;
      this.#firstOffsets.delete(row);
    }
    this.#byPlace.remove(row);
    this.#groups.delete(row);
    this.#kind[row] = kind.free;
    this.#rows.give(row);
  }

  #grow(capacity: number): void {
    this.#pid = grownFloat64(this.#pid, capacity);
    this.#offset = grownFloat64(this.#offset, capacity);
    this.#stampUs = grownFloat64(this.#stampUs, capacity);
    this.#kind = grownUint8(this.#kind, capacity);
    this.#tenant = grownInt32(this.#tenant, capacity);
    this.#byTime.grow(capacity);
  }
}
