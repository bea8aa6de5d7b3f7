/**
 * Growing typed arrays. State that exists once per partition or cursor lives in columns of numbers, one array per
 * field, indexed by row: nothing for the garbage collector to walk, and memory that can be counted. Memory that was
 * never written is not resident. A capacity far beyond the need, or a column of zeros, costs address space and no RAM.
 * So a broker starts with room for a million rows, and a fresh row is not filled with zeros again.
 */

/**
 * Pieces of memory from this size on are returned to the system as soon as they are freed. Of smaller ones the allocator of the C
 * library keeps what it likes, most of all what a thread leaves behind that has ended. So a table that grows large gets a
 * piece of this size at once, of which only what is written takes RAM.
 */
export const returnedBytesMin: number = 33 * 1024 * 1024;

/** One piece of memory for all columns of a table that would each be smaller than `returnedBytesMin`. */
export class ColumnSpace {
  readonly memory: ArrayBuffer;
  #used = 0;

  /** @param bytes of all columns together. */
  constructor(bytes: number) {
    this.memory = new ArrayBuffer(bytes);
  }

  /** The place of a column in `memory`. `bytes` must be a multiple of 8. */
  take(bytes: number): number {
    const at = this.#used;
    this.#used += bytes;
    return at;
  }
}

export function grownFloat64(column: Float64Array, capacity: number, space?: ColumnSpace): Float64Array<ArrayBuffer> {
  const grown =
    space === undefined
      ? new Float64Array(capacity)
      : new Float64Array(space.memory, space.take(capacity * 8), capacity);
  grown.set(column);
  return grown;
}

export function grownInt32(column: Int32Array, capacity: number, space?: ColumnSpace): Int32Array<ArrayBuffer> {
  const grown =
    space === undefined ? new Int32Array(capacity) : new Int32Array(space.memory, space.take(capacity * 4), capacity);
  grown.set(column);
  return grown;
}

export function grownUint32(column: Uint32Array, capacity: number, space?: ColumnSpace): Uint32Array<ArrayBuffer> {
  const grown =
    space === undefined ? new Uint32Array(capacity) : new Uint32Array(space.memory, space.take(capacity * 4), capacity);
  grown.set(column);
  return grown;
}

export function grownUint16(column: Uint16Array, capacity: number, space?: ColumnSpace): Uint16Array<ArrayBuffer> {
  const grown =
    space === undefined ? new Uint16Array(capacity) : new Uint16Array(space.memory, space.take(capacity * 2), capacity);
  grown.set(column);
  return grown;
}

export function grownUint8(column: Uint8Array, capacity: number, space?: ColumnSpace): Uint8Array<ArrayBuffer> {
  const grown =
    space === undefined ? new Uint8Array(capacity) : new Uint8Array(space.memory, space.take(capacity), capacity);
  grown.set(column);
  return grown;
}

/** Columns grow this share of the capacity apart. */
const growthGap = 1 / 128;

/**
 * Doubles the columns of a table one at a time while its last rows are taken, because copying all of them at once
 * stalls a large table for seconds. The column that grows last has the table's capacity.
 */
export class ColumnGrowth {
  readonly #columns: readonly ((capacity: number) => void)[];
  #capacity: number;
  #grown = 0;
  #dueRow = 0;

  /** @param columns each replaces one column with a longer copy. */
  constructor(capacity: number, columns: readonly ((capacity: number) => void)[]) {
    this.#capacity = capacity;
    this.#columns = columns;
    this.#plan();
  }

  /** Makes room for a row. */
  reach(row: number): void {
    while (row >= this.#dueRow) {
      this.#columns[this.#grown++](this.#capacity * 2);
      if (this.#grown === this.#columns.length) {
        this.#grown = 0;
        this.#capacity *= 2;
      }
      this.#plan();
    }
  }

  /** Grows all columns at once. Only for a table that was never used. */
  reserve(capacity: number): void {
    for (const grow of this.#columns) grow(capacity);
    this.#capacity = capacity;
    this.#plan();
  }

  #plan(): void {
    const later = this.#columns.length - 1 - this.#grown;
    this.#dueRow = this.#capacity - later * Math.floor(this.#capacity * growthGap);
  }
}

/** Default capacity of a new table, in rows. */
export const rowsAtFirst = 1024;

/** Rows of a table that has outgrown its first ones: its columns then take more than `returnedBytesMin`. */
export const roomyRows: number = 1 << 20;

/** A table whose number of rows is known beforehand gets so many times the room, so that it does not grow soon after. */
export const roomToGrow = 1.5;

/** Hands out row numbers: freed rows first, then the first row never used. */
export class RowAllocator {
  #free = new Int32Array(16);
  #freeCount = 0;
  /** One more than the highest row ever used. */
  used = 0;

  get live(): number {
    return this.used - this.#freeCount;
  }

  /** Returns a row. When `used` grows, the row was never used before and all its columns still hold zeros. */
  take(): number {
    return this.#freeCount > 0 ? this.#free[--this.#freeCount] : this.used++;
  }

  give(row: number): void {
    if (this.#freeCount === this.#free.length) this.#free = grownInt32(this.#free, this.#free.length * 2);
    this.#free[this.#freeCount++] = row;
  }
}
