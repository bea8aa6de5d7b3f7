/**
 * Texts of the rows of a table, as bytes in one piece of memory: nothing for the garbage collector to walk.
 *
 * The memory has pages, and texts are written one behind the other into the current one. Before each stand its row and its length. When
 * most of a page belongs to removed texts, the others move on: never more than a page at a time.
 */
import { type ColumnSpace, grownInt32, grownUint8, grownUint16, grownUint32, RowAllocator } from './columns.ts';

/** A page has room for the longest text, and a table with few texts takes one page. */
const pageBytes = 1 << 17;
const headerBytes = 6;
/** Texts that take more than the first of these get room for the second at once: see `returnedBytesMin` of columns.ts. */
const smallPages = 8;
const roomyPages = 512;

export class RowTexts {
  #at: Uint32Array;
  #length: Uint16Array;
  readonly #pages = new RowAllocator();
  /** Bytes of each page that were written, and those of removed texts among them. */
  #used: Int32Array = new Int32Array(1);
  #garbage: Int32Array = new Int32Array(1);
  /** The page that is being written. */
  #page: number;
  /** The texts; that of a row is [startOf, endOf). Replaced by `add` and `remove`. */
  bytes: Uint8Array = new Uint8Array(pageBytes);

  /** @param rows capacity, as that of the table. */
  constructor(rows: number) {
    this.#at = new Uint32Array(rows);
    this.#length = new Uint16Array(rows);
    this.#page = this.#pages.take();
  }

  get usedBytes(): number {
    return this.#pages.live * pageBytes;
  }

  startOf(row: number): number {
    return this.#at[row];
  }

  endOf(row: number): number {
    return this.#at[row] + this.#length[row];
  }

  /** Gives a row that has none the text `source[start, end)`, of 1 to 65,535 bytes. */
  add(row: number, source: Uint8Array, start: number, end: number): void {
    const length = end - start;
    // The texts of a cleared page may have filled the next one.
    while (this.#used[this.#page] + headerBytes + length > pageBytes) this.#turnPage();
    const { bytes } = this;
    const page = this.#page;
    let at = page * pageBytes + this.#used[page];
    this.#used[page] += headerBytes + length;
    for (let shift = 0; shift < 32; shift += 8) bytes[at++] = row >>> shift;
    bytes[at++] = length;
    bytes[at++] = length >>> 8;
    this.#at[row] = at;
    this.#length[row] = length;
    for (let i = start; i < end; i++) bytes[at++] = source[i];
  }

  #turnPage(): void {
    const full = this.#page;
    const page = this.#pages.take();
    if (page === this.#used.length) {
      const pages = page < smallPages ? page * 2 : Math.max(page * 2, roomyPages);
      this.bytes = grownUint8(this.bytes, pages * pageBytes);
      this.#used = grownInt32(this.#used, pages);
      this.#garbage = grownInt32(this.#garbage, pages);
    }
    this.#used[page] = 0;
    this.#garbage[page] = 0;
    this.#page = page;
    this.#look(full);
  }

  /** Clears a page when most of it is garbage. */
  #look(page: number): void {
    if (page !== this.#page && this.#garbage[page] * 2 > this.#used[page]) this.#clear(page);
  }

  remove(row: number): void {
    const length = this.#length[row];
    if (length === 0) return;
    const page = Math.floor(this.#at[row] / pageBytes);
    this.#length[row] = 0;
    this.#garbage[page] += headerBytes + length;
    this.#look(page);
  }

  /** Moves the texts that a page still has, and gives it back. */
  #clear(page: number): void {
    const start = page * pageBytes;
    const end = start + this.#used[page];
    const { bytes: before } = this;
    for (let at = start; at < end;) {
      const row = before[at] | (before[at + 1] << 8) | (before[at + 2] << 16) | (before[at + 3] << 24);
      const length = before[at + 4] | (before[at + 5] << 8);
      at += headerBytes;
      if (this.#at[row] === at && this.#length[row] > 0) this.add(row, before, at, at + length);
      at += length;
    }
    this.#pages.give(page);
  }

  grow(rows: number, space: ColumnSpace): void {
    this.#at = grownUint32(this.#at, rows, space);
    this.#length = grownUint16(this.#length, rows, space);
  }
}
