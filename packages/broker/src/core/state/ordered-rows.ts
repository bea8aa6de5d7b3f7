/**
 * Row numbers sorted by a comparison, in chunks: a row is found, added or removed in O(log n), and the rows of a range
 * lie side by side. 4 to 8 bytes a row.
 *
 *   order:   2  0  1          numbers of the chunks, lowest rows first
 *   rows:    [chunk 0 ....][chunk 1 ....][chunk 2 ....]
 *
 * The comparison must order all rows strictly, and must not change for a row while the row is in here.
 */
import { assert } from '../assert.ts';
import { grownInt32, grownUint16, RowAllocator, returnedBytesMin } from './columns.ts';

const chunkRows = 256;
const chunksAtFirst = 1;
/** When there are more chunks than the first of these, there is room for the second at once. */
const smallChunks = 64;
const roomyChunks = returnedBytesMin / (chunkRows * Int32Array.BYTES_PER_ELEMENT);

/** Place of a row, valid until the next change. */
interface Position {
  /** Index in `order`. */
  chunk: number;
  at: number;
}

export class OrderedRows<Summary = never> {
  readonly #compare: (a: number, b: number) => number;
  readonly #numbers = new RowAllocator();
  /** By chunk. `skimFrom` makes them, and a change of the chunk drops them. */
  readonly #summaries = new Map<number, Summary>();
  /** Chunk `n` is rows[n × chunkRows, n × chunkRows + counts[n]). No chunk in `order` is empty. */
  #rows: Int32Array = new Int32Array(chunksAtFirst * chunkRows);
  #counts: Uint16Array = new Uint16Array(chunksAtFirst);
  #order: Int32Array = new Int32Array(chunksAtFirst);
  /** Chunks in `order`. */
  #chunks = 0;
  #size = 0;
  readonly #found: Position = { chunk: 0, at: 0 };

  /**
   * @param compare < 0 when row `a` comes before row `b`, 0 only when they are the same.
   * @param rows initial rows, in order
   */
  constructor(compare: (a: number, b: number) => number, rows: Int32Array = new Int32Array(0)) {
    this.#compare = compare;
    this.#size = rows.length;
    for (let from = 0; from < rows.length; from += chunkRows) {
      const part = rows.subarray(from, from + chunkRows);
      const chunk = this.#insertChunk(this.#chunks);
      this.#rows.set(part, chunk * chunkRows);
      this.#counts[chunk] = part.length;
    }
  }

  get size(): number {
    return this.#size;
  }

  /** The lowest row; −1 when there is none. */
  get first(): number {
    return this.#chunks === 0 ? -1 : this.#rows[this.#order[0] * chunkRows];
  }

  /** Puts an empty chunk at `index` of the order, and returns its number. */
  #insertChunk(index: number): number {
    const chunk = this.#numbers.take();
    if (chunk === this.#counts.length) {
      const doubled = chunk * 2;
      const chunks = doubled > smallChunks ? Math.max(doubled, roomyChunks) : doubled;
      this.#rows = grownInt32(this.#rows, chunks * chunkRows);
      this.#counts = grownUint16(this.#counts, chunks);
      this.#order = grownInt32(this.#order, chunks);
    }
    this.#order.copyWithin(index + 1, index, this.#chunks);
    this.#order[index] = chunk;
    this.#chunks++;
    return chunk;
  }

  #removeChunk(index: number): void {
    this.#changed(this.#order[index]);
    this.#numbers.give(this.#order[index]);
    this.#order.copyWithin(index, index + 1, this.#chunks);
    this.#chunks--;
  }

  #changed(chunk: number): void {
    if (this.#summaries.size > 0) this.#summaries.delete(chunk);
  }

  /** The last row of the chunk at `index` of the order. */
  #lastOf(index: number): number {
    const chunk = this.#order[index];
    return this.#rows[chunk * chunkRows + this.#counts[chunk] - 1];
  }

  /** Moves `#found` to the first row that does not come before `row`. */
  #seek(row: number): Position {
    const compare = this.#compare;
    const found = this.#found;
    let low = 0;
    let high = this.#chunks;
    // Rows often arrive in order, for example from a snapshot: each then belongs behind the last one.
    if (high > 0 && compare(this.#lastOf(high - 1), row) < 0) low = high;
    else if (this.#isNearFound(row)) return found;
    // The first chunk whose last row does not come before `row`.
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (compare(this.#lastOf(middle), row) < 0) low = middle + 1;
      else high = middle;
    }
    found.chunk = low;
    found.at = 0;
    if (low === this.#chunks) return found;
    const chunk = this.#order[low];
    const start = chunk * chunkRows;
    const rows = this.#rows;
    let from = 0;
    let to = this.#counts[chunk];
    while (from < to) {
      const middle = (from + to) >>> 1;
      if (compare(rows[start + middle], row) < 0) from = middle + 1;
      else to = middle;
    }
    found.at = from;
    return found;
  }

  /**
   * Moves `#found` to the place of `row` if that is the same as before or the next one: a row is mostly looked up before it is
   * added or removed, and rows often arrive in order. False = it is elsewhere.
   */
  #isNearFound(row: number): boolean {
    const compare = this.#compare;
    const found = this.#found;
    if (found.chunk >= this.#chunks) return false;
    const chunk = this.#order[found.chunk];
    const count = this.#counts[chunk];
    if (found.at >= count) return false;
    const rows = this.#rows;
    const place = chunk * chunkRows + found.at;
    if (compare(rows[place], row) >= 0) return found.at > 0 && compare(rows[place - 1], row) < 0;
    if (found.at + 1 === count || compare(rows[place + 1], row) < 0) return false;
    found.at++;
    return true;
  }

  /** The first row that does not come before `row`; −1 when there is none. `row` itself need not be in here. */
  atOrAfter(row: number): number {
    const { chunk, at } = this.#seek(row);
    return chunk === this.#chunks ? -1 : this.#rows[this.#order[chunk] * chunkRows + at];
  }

  add(row: number): void {
    let { chunk: index, at } = this.#seek(row);
    if (this.#chunks === 0) this.#insertChunk(0);
    else if (index === this.#chunks) {
      index--;
      at = this.#counts[this.#order[index]];
    }
    let chunk = this.#order[index];
    this.#changed(chunk);
    if (this.#counts[chunk] === chunkRows) {
      // The last chunk, filled in ascending order, stays full; any other chunk is cut in the middle.
      const keep = index === this.#chunks - 1 && at === chunkRows ? chunkRows : chunkRows >>> 1;
      const upper = this.#insertChunk(index + 1);
      const start = chunk * chunkRows;
      this.#rows.copyWithin(upper * chunkRows, start + keep, start + chunkRows);
      this.#counts[upper] = chunkRows - keep;
      this.#counts[chunk] = keep;
      if (at >= keep) {
        at -= keep;
        chunk = upper;
      }
    }
    const place = chunk * chunkRows + at;
    this.#rows.copyWithin(place + 1, place, chunk * chunkRows + this.#counts[chunk]);
    this.#rows[place] = row;
    this.#counts[chunk]++;
    this.#size++;
  }

  remove(row: number): void {
    const { chunk: index, at } = this.#seek(row);
    const chunk = this.#order[index];
    const place = chunk * chunkRows + at;
    assert(index < this.#chunks && this.#rows[place] === row, 'only a row that is there is taken out');
    this.#changed(chunk);
    this.#rows.copyWithin(place, place + 1, chunk * chunkRows + this.#counts[chunk]);
    this.#size--;
    const count = --this.#counts[chunk];
    if (count === 0) this.#removeChunk(index);
    else if (count < chunkRows >>> 2) this.#join(index);
  }

  /** Joins a chunk with the next one when both together fill at most half a chunk. */
  #join(index: number): void {
    if (index + 1 === this.#chunks) return;
    const chunk = this.#order[index];
    const next = this.#order[index + 1];
    const count = this.#counts[chunk];
    const more = this.#counts[next];
    if (count + more > chunkRows >>> 1) return;
    const start = next * chunkRows;
    this.#rows.copyWithin(chunk * chunkRows + count, start, start + more);
    this.#counts[chunk] = count + more;
    this.#counts[next] = 0;
    this.#removeChunk(index + 1);
  }

  /** Visits rows in order, starting at the first that does not come before `row`, until `visit` returns false. */
  forEachFrom(row: number, visit: (row: number) => boolean): void {
    const { chunk: first, at } = this.#seek(row);
    for (let index = first, i = at; index < this.#chunks; index++, i = 0) {
      const chunk = this.#order[index];
      const end = chunk * chunkRows + this.#counts[chunk];
      for (let place = chunk * chunkRows + i; place < end; place++) if (!visit(this.#rows[place])) return;
    }
  }

  /**
   * As `forEachFrom`, but leaves out each whole chunk for which `skips` returns true.
   *
   * @param summarize must be the same in every call. If its result for a row changes, call `touch`.
   */
  skimFrom(
    row: number,
    summarize: (rows: Int32Array) => Summary,
    skips: (summary: Summary, lastRow: number) => boolean,
    visit: (row: number) => boolean,
  ): void {
    const { chunk: first, at } = this.#seek(row);
    for (let index = first, i = at; index < this.#chunks; index++, i = 0) {
      const chunk = this.#order[index];
      const start = chunk * chunkRows;
      const end = start + this.#counts[chunk];
      // Most searches end within their first chunk.
      if (index > first) {
        let summary = this.#summaries.get(chunk);
        if (summary === undefined) {
          summary = summarize(this.#rows.subarray(start, end));
          this.#summaries.set(chunk, summary);
        }
        if (skips(summary, this.#rows[end - 1])) continue;
      }
      for (let place = start + i; place < end; place++) if (!visit(this.#rows[place])) return;
    }
  }

  /** Drops the summary of the chunk that has the row. */
  touch(row: number): void {
    if (this.#summaries.size > 0) this.#changed(this.#order[this.#seek(row).chunk]);
  }

  /** Visits rows in reverse, starting at the last that does not come after `row`, until `visit` returns false. */
  forEachBackFrom(row: number, visit: (row: number) => boolean): void {
    let { chunk: index, at } = this.#seek(row);
    const isThere = index < this.#chunks && this.#compare(this.#rows[this.#order[index] * chunkRows + at], row) === 0;
    if (!isThere) at--;
    for (;;) {
      if (at < 0) {
        if (--index < 0) return;
        at = this.#counts[this.#order[index]] - 1;
      }
      if (!visit(this.#rows[this.#order[index] * chunkRows + at])) return;
      at--;
    }
  }

  *all(): Generator<number> {
    for (let index = 0; index < this.#chunks; index++) {
      const chunk = this.#order[index];
      const start = chunk * chunkRows;
      for (let i = 0; i < this.#counts[chunk]; i++) yield this.#rows[start + i];
    }
  }
}
