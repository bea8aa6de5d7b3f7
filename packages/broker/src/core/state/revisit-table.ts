/**
 * Revisits: records that one group gets once more although its position is beyond them. The position does not move, and
 * other groups are not affected.
 *
 *   range    a replay up to a time: consecutive records, at most one range per cursor
 *   letter   a dead letter that went back to the group that had given it up: one record, which stays readable even when
 *            the partition begins behind it
 *
 * A group gets its revisits before it goes on at its position: the range first, then the letters by offset, no matter
 * when they came back. A letter that the group has begun stays first until it is settled or given back.
 * `collectGarbage` gives back rows of deleted groups, in slices.
 */
import { assert } from '../assert.ts';
import { grownFloat64, grownUint8, grownUint32, RowAllocator } from './columns.ts';
import type { Attempts } from './cursor-table.ts';
import { OrderedRows } from './ordered-rows.ts';

/** Scratch row that holds the key of a search. */
const probe = 0;

const rowsAtFirst = 64;

/** Order of the revisits of a cursor. Letters of the same turn are ordered by offset. */
const turns = { range: 0, begunLetter: 1, letter: 2 } as const;

export class RevisitTable {
  #subscription = new Uint32Array(rowsAtFirst);
  #pid = new Float64Array(rowsAtFirst);
  /** One of `turns`. */
  #turn = new Uint8Array(rowsAtFirst);
  #from = new Float64Array(rowsAtFirst);
  #to = new Float64Array(rowsAtFirst);
  #isLetter = new Uint8Array(rowsAtFirst);
  readonly #rows = new RowAllocator();
  readonly #byCursor = new OrderedRows(
    (a, b) =>
      this.#subscription[a] - this.#subscription[b] ||
      this.#pid[a] - this.#pid[b] ||
      this.#turn[a] - this.#turn[b] ||
      this.#from[a] - this.#from[b],
  );
  readonly #letters = new OrderedRows(
    (a, b) =>
      this.#pid[a] - this.#pid[b] || this.#from[a] - this.#from[b] || this.#subscription[a] - this.#subscription[b],
  );
  /** By row: the attempts of the message at the group's position, set aside while the cursor counts for that revisit. */
  readonly suspended = new Map<number, Attempts>();
  readonly #forgotten: number[] = [];

  constructor() {
    this.#rows.take();
  }

  get size(): number {
    return this.#byCursor.size;
  }

  /** Row of the group's next revisit in the partition; −1 = none. */
  next(subscription: number, pid: number): number {
    const row = this.#atOrAfter(subscription, pid);
    return row >= 0 && this.#subscription[row] === subscription && this.#pid[row] === pid ? row : -1;
  }

  /** The next partition after `pid` in which the group has a revisit; 0 = none. */
  pidAfter(subscription: number, pid: number): number {
    const row = this.#atOrAfter(subscription, pid + 1);
    return row >= 0 && this.#subscription[row] === subscription ? this.#pid[row] : 0;
  }

  #atOrAfter(subscription: number, pid: number): number {
    this.#seekTo(subscription, pid);
    return this.#byCursor.atOrAfter(probe);
  }

  /** Sets the search key before all rows of a cursor. */
  #seekTo(subscription: number, pid: number): void {
    this.#subscription[probe] = subscription;
    this.#pid[probe] = pid;
    this.#turn[probe] = 0;
    this.#from[probe] = 0;
  }

  /** Marks the group's next revisit as begun or not. A begun letter keeps its place when others come back. */
  setBegun(subscription: number, pid: number, isBegun: boolean): void {
    const row = this.next(subscription, pid);
    const turn = isBegun ? turns.begunLetter : turns.letter;
    if (row < 0 || !this.isLetter(row) || this.#turn[row] === turn) return;
    this.#byCursor.remove(row);
    this.#turn[row] = turn;
    this.#byCursor.add(row);
  }

  subscriptionOf(row: number): number {
    return this.#subscription[row];
  }

  pidOf(row: number): number {
    return this.#pid[row];
  }

  /** Offset of the first record of a row that is not settled yet. */
  fromOf(row: number): number {
    return this.#from[row];
  }

  /** Offset of the last record of a row. */
  toOf(row: number): number {
    return this.#to[row];
  }

  isLetter(row: number): boolean {
    return this.#isLetter[row] === 1;
  }

  add(subscription: number, pid: number, from: number, to: number, isLetter: boolean): number {
    const row = this.#rows.take();
    if (row >= this.#pid.length) this.#grow(this.#pid.length * 2);
    this.#subscription[row] = subscription;
    this.#pid[row] = pid;
    this.#turn[row] = isLetter ? turns.letter : turns.range;
    this.#from[row] = from;
    this.#to[row] = to;
    this.#isLetter[row] = isLetter ? 1 : 0;
    this.#byCursor.add(row);
    if (isLetter) this.#letters.add(row);
    return row;
  }

  /**
   * Settles the records of a row up to `through`, and removes the row with its last record. Returns how many were
   * settled.
   */
  settle(row: number, through: number): number {
    const count = through - this.#from[row] + 1;
    assert(row > probe && count > 0 && through <= this.#to[row], 'only records that are left are settled');
    if (through === this.#to[row]) this.#remove(row);
    else this.#from[row] = through + 1;
    return count;
  }

  /** Removes the range of a cursor, and its letters from `from` to `to`. Returns how many records they had. */
  drop(subscription: number, pid: number, from: number, to: number): number {
    let count = 0;
    for (const row of this.#ofCursor(subscription, pid)) {
      if (this.isLetter(row) && (this.#from[row] < from || this.#from[row] > to)) continue;
      count += this.#to[row] - this.#from[row] + 1;
      this.#remove(row);
    }
    return count;
  }

  /** Number of records that the group still gets again in the partition. */
  countIn(subscription: number, pid: number): number {
    return this.#ofCursor(subscription, pid).reduce((sum, row) => sum + this.#to[row] - this.#from[row] + 1, 0);
  }

  /** Offsets of the letters of a cursor. */
  lettersOf(subscription: number, pid: number): number[] {
    return this.#ofCursor(subscription, pid).flatMap((row) => (this.isLetter(row) ? this.#from[row] : []));
  }

  /** True when the group still gets the record again. */
  holds(subscription: number, pid: number, offset: number): boolean {
    const range = this.next(subscription, pid);
    if (range < 0) return false;
    const isInRange = !this.isLetter(range) && this.#from[range] <= offset && offset <= this.#to[range];
    return isInRange || this.hasLetter(subscription, pid, offset);
  }

  hasLetter(subscription: number, pid: number, offset: number): boolean {
    this.#pid[probe] = pid;
    this.#from[probe] = offset;
    this.#subscription[probe] = subscription;
    const row = this.#letters.atOrAfter(probe);
    return row >= 0 && this.#pid[row] === pid && this.#from[row] === offset && this.#subscription[row] === subscription;
  }

  /** True when a letter refers to a record of the partition in [from, to), whose payload must then be kept. */
  refersTo(pid: number, from: number, to: number): boolean {
    this.#pid[probe] = pid;
    this.#from[probe] = from;
    this.#subscription[probe] = 0;
    const row = this.#letters.atOrAfter(probe);
    return row >= 0 && this.#pid[row] === pid && this.#from[row] < to;
  }

  /** Notes that the group was deleted: its rows have no meaning any more. */
  forget(subscription: number): void {
    if (this.size > 0) this.#forgotten.push(subscription);
  }

  get hasGarbage(): boolean {
    return this.#forgotten.length > 0;
  }

  /** Gives back up to `max` rows of deleted groups. */
  collectGarbage(max: number): void {
    let left = max;
    for (let last = this.#forgotten.at(-1); last !== undefined && left > 0; last = this.#forgotten.at(-1)) {
      const row = this.#atOrAfter(last, 0);
      if (row >= 0 && this.#subscription[row] === last) {
        this.#remove(row);
        left--;
      } else this.#forgotten.pop();
    }
  }

  /** All rows, those of a cursor in order of delivery. The table must not change meanwhile. */
  all(): Generator<number> {
    return this.#byCursor.all();
  }

  #ofCursor(subscription: number, pid: number): number[] {
    const rows: number[] = [];
    this.#seekTo(subscription, pid);
    this.#byCursor.forEachFrom(probe, (row) => {
      if (this.#subscription[row] !== subscription || this.#pid[row] !== pid) return false;
      rows.push(row);
      return true;
    });
    return rows;
  }

  #remove(row: number): void {
    this.#byCursor.remove(row);
    if (this.isLetter(row)) this.#letters.remove(row);
    this.suspended.delete(row);
    this.#rows.give(row);
  }

  #grow(capacity: number): void {
    this.#subscription = grownUint32(this.#subscription, capacity);
    this.#pid = grownFloat64(this.#pid, capacity);
    this.#turn = grownUint8(this.#turn, capacity);
    this.#from = grownFloat64(this.#from, capacity);
    this.#to = grownFloat64(this.#to, capacity);
    this.#isLetter = grownUint8(this.#isLetter, capacity);
  }
}
