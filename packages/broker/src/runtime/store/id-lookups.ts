/**
 * The transactionIds that one operation has to look up on disk, with the results. One row per id, some hundred bytes;
 * `id-finder.ts` fills in the results.
 */

import type { BlockLocation, FoundId } from '../../platform/ports/mod.ts';

export type Place = Pick<BlockLocation, 'address' | 'length' | 'count'>;

/** State of an id. */
export const lookupState = {
  /** Not looked up yet. */
  open: 0,
  /** No record has the id, as far as the index reached at the lookup. */
  absent: 1,
  /** The record of the row has the id. */
  found: 2,
  /** The record of the row has the same fingerprint, but another id. */
  other: 3,
  /** The record of the row was removed. */
  removed: 4,
} as const;

/** Cells of a row. */
export const lookupCell = {
  pid: 0,
  slot: 1,
  hashHigh: 2,
  hashLow: 3,
  /** End of the id in `texts`; it begins at the end of the row before. */
  textEnd: 4,
  state: 5,
  /** The record with the fingerprint: its offset, the stamp of its append, and its index in the append. */
  offset: 6,
  stampUs: 7,
  index: 8,
  /** The block of that record: address, or 0 while unknown; length; number of records. */
  address: 9,
  length: 10,
  count: 11,
  stride: 12,
} as const;

const rowsAtFirst = 16;

/** Memory of a row without its id. */
const rowBytes = 120;

/** Memory that an operation may use for rows before it needs a share of the memory for lookups. */
const bytesWithoutShare = 512 * 1024;

/** Columns with one row per id, found by partition, fingerprint and id. */
export class IdLookups {
  count = 0;
  cells = new Float64Array(rowsAtFirst * lookupCell.stride);
  /** The ids, one behind the other. */
  texts = new Uint8Array(rowsAtFirst * 40);
  /** Row + 1 by fingerprint: open addressing, at most half full. */
  #buckets = new Int32Array(rowsAtFirst * 2);
  /** Message ids that the found records store, by row. Few records do. */
  readonly messageIds = new Map<number, Uint8Array>();
  #open: number[] = [];
  /** Only records with this stamp or a later one are looked for. */
  sinceUs = Number.POSITIVE_INFINITY;
  /** Generation of the index before the last lookup. */
  generation = -1;
  /** Generation of the index in which the oldest open row got the address of its block. */
  placedIn = Number.POSITIVE_INFINITY;
  /** Memory of the ids that wait until the operation has a share. */
  postponedBytes = 0;
  /** Bytes of the operation's share of the memory. */
  share = 0;

  /** The row of an id; −1 = none. */
  rowOf(pid: number, hashHigh: number, hashLow: number, bytes: Uint8Array, start: number, end: number): number {
    const { cells } = this;
    const mask = this.#buckets.length - 1;
    let bucket = bucketOf(pid, hashLow, mask);
    for (; this.#buckets[bucket] !== 0; bucket = (bucket + 1) & mask) {
      const row = this.#buckets[bucket] - 1;
      const at = row * lookupCell.stride;
      const isIt =
        cells[at + lookupCell.hashLow] === hashLow &&
        cells[at + lookupCell.hashHigh] === hashHigh &&
        cells[at + lookupCell.pid] === pid &&
        this.#hasText(row, bytes, start, end);
      if (isIt) return row;
    }
    return -1;
  }

  /** Adds a row for an id that has none; the caller opens it. −1 = the id is postponed. */
  add(
    slot: number,
    pid: number,
    hashHigh: number,
    hashLow: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): number {
    if (this.share === 0 && this.count > 0 && this.bytes + rowBytes + end - start > bytesWithoutShare) {
      this.postpone(end - start);
      return -1;
    }
    return this.#add(slot, pid, hashHigh, hashLow, bytes, start, end);
  }

  /** Notes that an id of this length waits for the share. */
  postpone(length: number): void {
    this.postponedBytes += rowBytes + length;
  }

  /** Memory of the rows. */
  get bytes(): number {
    return this.count * rowBytes + this.textStart(this.count);
  }

  /**
   * Marks a row for the next lookup, also a second one: `takeOpen` returns it. `record` and `block`: the known facts
   * about the record with the fingerprint.
   */
  open(row: number, record: FoundId | undefined, block: Place | undefined): void {
    this.cells[row * lookupCell.stride + lookupCell.state] = lookupState.open;
    if (record === undefined) this.cells[row * lookupCell.stride + lookupCell.address] = 0;
    else this.place(row, record, block);
    this.#open.push(row);
  }

  /** Sets the record with the fingerprint, and its block when known. */
  place(row: number, record: FoundId, block: Place | undefined): void {
    const { cells } = this;
    const at = row * lookupCell.stride;
    cells[at + lookupCell.offset] = record.offset;
    cells[at + lookupCell.stampUs] = record.stampUs;
    cells[at + lookupCell.index] = record.index;
    cells[at + lookupCell.address] = block?.address ?? 0;
    cells[at + lookupCell.length] = block?.length ?? 0;
    cells[at + lookupCell.count] = block?.count ?? 0;
  }

  get hasOpen(): boolean {
    return this.#open.length > 0 || this.postponedBytes > 0;
  }

  /** The rows to look up. They are no longer open afterwards. */
  takeOpen(): readonly number[] {
    const open = this.#open;
    this.#open = [];
    return open;
  }

  #reserve(rows: number): void {
    if (rows * lookupCell.stride > this.cells.length) {
      const cells = new Float64Array(rows * lookupCell.stride);
      cells.set(this.cells);
      this.cells = cells;
    }
    if (rows * 2 <= this.#buckets.length) return;
    let size = this.#buckets.length;
    while (size < rows * 2) size *= 2;
    const buckets = new Int32Array(size);
    for (let row = 0; row < this.count; row++) {
      const at = row * lookupCell.stride;
      let bucket = bucketOf(this.cells[at + lookupCell.pid], this.cells[at + lookupCell.hashLow], size - 1);
      while (buckets[bucket] !== 0) bucket = (bucket + 1) & (size - 1);
      buckets[bucket] = row + 1;
    }
    this.#buckets = buckets;
  }

  textStart(row: number): number {
    return row === 0 ? 0 : this.cells[(row - 1) * lookupCell.stride + lookupCell.textEnd];
  }

  #add(
    slot: number,
    pid: number,
    hashHigh: number,
    hashLow: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): number {
    const row = this.count;
    if ((row + 1) * 2 > this.#buckets.length) this.#reserve(row * 2);
    const textStart = this.textStart(row);
    const textEnd = textStart + end - start;
    if (textEnd > this.texts.length) {
      const texts = new Uint8Array(Math.max(textEnd, this.texts.length * 2));
      texts.set(this.texts);
      this.texts = texts;
    }
    this.texts.set(bytes.subarray(start, end), textStart);
    const at = row * lookupCell.stride;
    const { cells } = this;
    cells[at + lookupCell.pid] = pid;
    cells[at + lookupCell.slot] = slot;
    cells[at + lookupCell.hashHigh] = hashHigh;
    cells[at + lookupCell.hashLow] = hashLow;
    cells[at + lookupCell.textEnd] = textEnd;
    const mask = this.#buckets.length - 1;
    let bucket = bucketOf(pid, hashLow, mask);
    while (this.#buckets[bucket] !== 0) bucket = (bucket + 1) & mask;
    this.#buckets[bucket] = row + 1;
    this.count++;
    return row;
  }

  #hasText(row: number, bytes: Uint8Array, start: number, end: number): boolean {
    let p = this.textStart(row);
    if (this.cells[row * lookupCell.stride + lookupCell.textEnd] - p !== end - start) return false;
    for (let q = start; q < end; p++, q++) if (this.texts[p] !== bytes[q]) return false;
    return true;
  }
}

function bucketOf(pid: number, hashLow: number, mask: number): number {
  return (hashLow ^ Math.imul(pid, 0x9e3779b1)) & mask;
}
