/** Radix sort for a million rows in columns of typed arrays, without an object per row or a call per comparison. */

const digitBits = 11;
const digitCount = 1 << digitBits;
const digitMask = digitCount - 1;
const digits = 3;

/** Row numbers, sorted by one column at a time. Sorting is stable: sort by the least important column first. */
export class RowOrder {
  /** Row numbers in their current order. Replaced by each sort, so read this field after the last one. */
  rows: Uint32Array;
  /** The values of the last column, in that order. They move with their rows, so that each pass reads memory in sequence. */
  keys: Uint32Array;
  private spareRows: Uint32Array;
  private spareKeys: Uint32Array;

  /** Starts with rows 0, 1, 2 … count − 1. */
  constructor(count: number) {
    this.rows = new Uint32Array(count);
    this.keys = new Uint32Array(count);
    this.spareRows = new Uint32Array(count);
    this.spareKeys = new Uint32Array(count);
    for (let i = 0; i < count; i++) this.rows[i] = i;
  }

  /** Sorts by a column of u32. A digit that is equal in all rows is only counted. */
  sortBy(column: Uint32Array): void {
    const counts = this.gather(column);
    for (let digit = 0; digit < digits; digit++) {
      const shift = digit * digitBits;
      const starts = counts.subarray(digit * digitCount, (digit + 1) * digitCount);
      if (starts[(this.keys[0] >>> shift) & digitMask] !== this.rows.length) this.distribute(starts, shift);
    }
  }

  /** Fills `keys`, and counts the values of each digit. */
  private gather(column: Uint32Array): Uint32Array {
    const { rows, keys } = this;
    const counts = new Uint32Array(digits * digitCount);
    for (let i = 0; i < rows.length; i++) {
      const key = column[rows[i]];
      keys[i] = key;
      counts[key & digitMask]++;
      counts[digitCount + ((key >>> digitBits) & digitMask)]++;
      counts[2 * digitCount + (key >>> (2 * digitBits))]++;
    }
    return counts;
  }

  /** @param starts how often each value of the digit occurs; it is overwritten */
  private distribute(starts: Uint32Array, shift: number): void {
    for (let d = 0, sum = 0; d < digitCount; d++) {
      const size = starts[d];
      starts[d] = sum;
      sum += size;
    }
    const { rows, keys, spareRows, spareKeys } = this;
    [this.rows, this.keys, this.spareRows, this.spareKeys] = [spareRows, spareKeys, rows, keys];
    for (let i = 0; i < rows.length; i++) {
      const to = starts[(keys[i] >>> shift) & digitMask]++;
      spareRows[to] = rows[i];
      spareKeys[to] = keys[i];
    }
  }

  /** Orders the rows that have the same key by a further column. For hashes, of which few are equal, unless both columns are. */
  breakTies(column: Uint32Array): void {
    const { rows, keys } = this;
    for (let i = 1; i < rows.length; i++) {
      for (let j = i; j > 0 && keys[j - 1] === keys[j] && column[rows[j - 1]] > column[rows[j]]; j--)
        [rows[j - 1], rows[j]] = [rows[j], rows[j - 1]];
    }
  }

  /** Sorts by a column of integers in [0, 2^53). */
  sortByWide(column: Float64Array): void {
    const count = this.rows.length;
    const half = new Uint32Array(count);
    for (let i = 0; i < count; i++) half[i] = column[i] >>> 0;
    this.sortBy(half);
    for (let i = 0; i < count; i++) half[i] = Math.floor(column[i] / 0x1_0000_0000);
    this.sortBy(half);
  }
}

/** The distinct keys in ascending order. */
export function sortedUnique(unsorted: Uint32Array): Uint32Array {
  const order = new RowOrder(unsorted.length);
  order.sortBy(unsorted);
  const { keys } = order;
  let kept = 0;
  for (let i = 0; i < keys.length; i++) {
    if (i === 0 || keys[i] !== keys[kept - 1]) keys[kept++] = keys[i];
  }
  return keys.subarray(0, kept);
}
