/**
 * Rows of a table by key, lowest first: a heap in typed arrays, by default 4-ary. Each row is in it at most once. A column of the
 * table holds the row's place in the heap (place + 1, 0 = none), so moving or removing a row is O(log n) and leaves no
 * stale entries.
 */
import { assert } from '../assert.ts';
import { grownFloat64, grownInt32 } from '../state/columns.ts';

/** The table. Read anew at every use, because a table that grows replaces its column. */
export interface HeapColumn {
  readonly heapPlace: Int32Array;
}

/** Not a power of two, so that a large heap does not double in the same step as its table. */
const placesAtFirst = 72;

export class Heap {
  #keys = new Float64Array(placesAtFirst);
  #rows = new Int32Array(placesAtFirst);
  #count = 0;
  readonly #table: HeapColumn;
  readonly #isBefore: ((a: number, b: number) => boolean) | null;
  /** Binary logarithm of the number of children. */
  readonly #shift: number;

  /** @param isBefore orders rows with equal keys. When its result for a row changes, `set` that row again. */
  constructor(table: HeapColumn, isBefore: ((a: number, b: number) => boolean) | null = null, children: 2 | 4 = 4) {
    this.#shift = Math.log2(children);
    this.#table = table;
    this.#isBefore = isBefore;
  }

  get count(): number {
    return this.#count;
  }

  /** Infinity when the heap is empty. */
  get minKey(): number {
    return this.#count === 0 ? Number.POSITIVE_INFINITY : this.#keys[0];
  }

  /** All rows by place: the one with the lowest key, then its children, then the others. Valid until the next change. */
  get rows(): Int32Array {
    return this.#rows.subarray(0, this.#count);
  }

  /** The row at a place from 0 to `count` − 1; −1 for higher places. */
  rowAt(place: number): number {
    return place < this.#count ? this.#rows[place] : -1;
  }

  /** Adds or moves a row. */
  set(row: number, key: number): void {
    let place = this.#table.heapPlace[row] - 1;
    if (place < 0) {
      if (this.#count === this.#keys.length) {
        this.#keys = grownFloat64(this.#keys, this.#count * 2);
        this.#rows = grownInt32(this.#rows, this.#count * 2);
      }
      place = this.#count++;
    }
    this.#sift(place, row, key);
  }

  clear(row: number): void {
    const place = this.#table.heapPlace[row] - 1;
    if (place < 0) return;
    this.#table.heapPlace[row] = 0;
    const last = --this.#count;
    if (place !== last) this.#sift(place, this.#rows[last], this.#keys[last]);
  }

  /** Removes and returns the first row if its key is at most `maxKey`; −1 otherwise. */
  take(maxKey: number): number {
    if (this.#count === 0 || this.#keys[0] > maxKey) return -1;
    const row = this.#rows[0];
    this.clear(row);
    return row;
  }

  #put(place: number, row: number, key: number): void {
    this.#keys[place] = key;
    this.#rows[place] = row;
    this.#table.heapPlace[row] = place + 1;
  }

  #precedes(row: number, key: number, other: number, otherKey: number): boolean {
    return key < otherKey || (key === otherKey && this.#isBefore !== null && this.#isBefore(row, other));
  }

  /** Puts a row at `start`, or as far above or below it as the order demands. */
  #sift(start: number, row: number, key: number): void {
    const keys = this.#keys;
    const rows = this.#rows;
    const shift = this.#shift;
    let place = start;
    while (place > 0) {
      const parent = (place - 1) >> shift;
      if (!this.#precedes(row, key, rows[parent], keys[parent])) break;
      this.#put(place, rows[parent], keys[parent]);
      place = parent;
    }
    for (let first = (place << shift) + 1; first < this.#count; first = (place << shift) + 1) {
      let least = first;
      for (let child = first + 1; child < first + (1 << shift) && child < this.#count; child++) {
        if (this.#precedes(rows[child], keys[child], rows[least], keys[least])) least = child;
      }
      if (!this.#precedes(rows[least], keys[least], row, key)) break;
      this.#put(place, rows[least], keys[least]);
      place = least;
    }
    assert(place < this.#count, 'a row stays inside its heap');
    this.#put(place, row, key);
  }
}
