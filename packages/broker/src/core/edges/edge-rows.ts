/**
 * The index rows of one source of an edge table, sorted by (index value, target).
 *
 * Sorted runs of up to 512 rows in typed arrays: nothing per row for the garbage collector. An insert moves rows of one
 * run. Removing all rows up to a value drops whole runs and leaves no marks, so a source that was emptied a million
 * times is read as fast as a new one.
 *
 *   row = 8 words   0 high half of the value (sign bit flipped, so that halves compare as unsigned numbers) | 1 low half
 *                   | 2 … 5 target, 128 bits | 6 bytes of the stored value | 7 checksum of the stored value
 *       + 2 numbers 0 log address of the stored value | 1 number of the row among all rows ever added to the table
 *
 * A row that was inserted as an edge also has a name, the text of its target. Its target words then hold only the time of
 * the insert, and its stored value is the whole edge.
 */
import { grownFloat64, grownUint32 } from '../state/columns.ts';
import type { StoredEdge } from './keyed-rows.ts';
import { compareTexts, type EdgeTarget, targetText } from './message-ids.ts';

export const edgeRow = {
  words: 8,
  numbers: 2,
  seqHighAt: 0,
  seqLowAt: 1,
  targetAt: 2,
  lengthAt: 6,
  checksumAt: 7,
  addressAt: 0,
  appendedAt: 1,
} as const;

const runRowsMax = 512;
const runRowsAtFirst = 8;
/** The header of a string, and its place in an array. */
const nameFixedBytes = 24;

class Run {
  words: Uint32Array<ArrayBuffer>;
  numbers: Float64Array<ArrayBuffer>;
  /** Null until a row has a name. */
  names: (string | undefined)[] | null = null;
  /** Rows [start, end) are in use. */
  start = 0;
  end = 0;

  constructor(rows: number) {
    this.words = new Uint32Array(rows * edgeRow.words);
    this.numbers = new Float64Array(rows * edgeRow.numbers);
  }

  get capacity(): number {
    return this.numbers.length / edgeRow.numbers;
  }

  grow(): void {
    const rows = Math.min(runRowsMax, this.capacity * 2);
    this.words = grownUint32(this.words, rows * edgeRow.words);
    this.numbers = grownFloat64(this.numbers, rows * edgeRow.numbers);
    if (this.names !== null) this.names.length = rows;
  }

  set(row: number, words: Uint32Array, numbers: Float64Array, name: string | undefined): void {
    this.words.set(words, row * edgeRow.words);
    this.numbers.set(numbers, row * edgeRow.numbers);
    this.#setName(row, name);
  }

  #setName(row: number, name: string | undefined): void {
    if (name !== undefined) this.names ??= new Array(this.capacity);
    if (this.names !== null) this.names[row] = name;
  }

  move(to: number, from: number, end: number): void {
    this.names?.copyWithin(to, from, end);
    this.words.copyWithin(to * edgeRow.words, from * edgeRow.words, end * edgeRow.words);
    this.numbers.copyWithin(to * edgeRow.numbers, from * edgeRow.numbers, end * edgeRow.numbers);
  }

  /** Lets the garbage collector have the names of rows that are no longer in use. */
  releaseNames(): void {
    this.names?.fill(undefined, 0, this.start).fill(undefined, this.end);
  }

  take(other: Run, from: number, end: number): void {
    const { words, numbers } = edgeRow;
    this.words.set(other.words.subarray(from * words, end * words), this.end * words);
    this.numbers.set(other.numbers.subarray(from * numbers, end * numbers), this.end * numbers);
    for (let row = from; row < end; row++) this.#setName(this.end++, other.names?.[row]);
  }
}

/** Rows copied out of a source, in order. The page belongs to the caller. */
export interface EdgePage {
  readonly count: number;
  readonly words: Uint32Array;
  readonly numbers: Float64Array;
  /** Has entries only for the rows with a name. */
  readonly names: readonly (string | undefined)[];
  readonly hasNext: boolean;
}

/** A bound in the order of rows; without a target it stands for all rows with its value. */
export interface EdgeBound {
  readonly high: number;
  readonly low: number;
  readonly target: EdgeTarget | null;
}

export interface EdgeRange {
  /** Exclusive; null = from the beginning. */
  readonly after: EdgeBound | null;
  /** Inclusive; null = to the end. */
  readonly until: EdgeBound | null;
}

/** Position of a row, or the end. */
interface Place {
  run: number;
  row: number;
}

export class EdgeRows {
  #runs: Run[] = [];
  #hasNames = false;
  count = 0;
  /** Bytes of the stored values. */
  valueBytes = 0;
  nameCount = 0;
  /** An estimate of the heap that the names take. */
  nameBytes = 0;

  /** Adds the rows [from, to) to the totals, or subtracts them. */
  #tally({ words, names }: Run, from: number, to: number, sign: 1 | -1): void {
    this.count += sign * (to - from);
    for (let row = from; row < to; row++) {
      this.valueBytes += sign * words[row * edgeRow.words + edgeRow.lengthAt];
      const name = names?.[row];
      if (name === undefined) continue;
      this.nameCount += sign;
      this.nameBytes += sign * (nameFixedBytes + name.length * 2);
    }
  }

  /**
   * Adds a row, or replaces the one with the same value and target. Targets without a name must rise.
   * Returns the bytes of the stored value that was replaced.
   */
  add(words: Uint32Array, numbers: Float64Array, name?: string): number {
    this.#hasNames ||= name !== undefined;
    const target = this.#hasNames ? (name ?? words.subarray(edgeRow.targetAt, edgeRow.targetAt + 4)) : null;
    const high = words[edgeRow.seqHighAt];
    const low = words[edgeRow.seqLowAt];
    let number = this.#runAfter(high, low, target);
    if (number > 0) number--;
    let run = this.#runs[number];
    if (run === undefined) {
      run = new Run(runRowsAtFirst);
      this.#runs.push(run);
    }
    let at = firstAfter(run, high, low, target);
    if (target !== null && at > run.start) {
      const w = (at - 1) * edgeRow.words;
      if (run.words[w] === high && run.words[w + 1] === low && compareTarget(run, at - 1, target) === 0) {
        const replaced = run.words[w + edgeRow.lengthAt];
        this.#tally(run, at - 1, at, -1);
        run.set(at - 1, words, numbers, name);
        this.#tally(run, at - 1, at, 1);
        return replaced;
      }
    }
    if (run.end === run.capacity) {
      if (run.start > 0) {
        run.move(0, run.start, run.end);
        at -= run.start;
        run.end -= run.start;
        run.start = 0;
      } else if (run.capacity < runRowsMax) run.grow();
      else {
        // Rising values leave full runs behind; any other insert splits its run in the middle.
        const isLast = at === run.end && number === this.#runs.length - 1;
        const cut = isLast ? run.end : run.end >>> 1;
        const next = new Run(isLast ? runRowsAtFirst : runRowsMax);
        next.take(run, cut, run.end);
        run.end = cut;
        run.releaseNames();
        this.#runs.splice(number + 1, 0, next);
        if (isLast || at > cut) {
          at -= cut;
          run = next;
        }
      }
    }
    run.move(at + 1, at, run.end);
    run.set(at, words, numbers, name);
    run.end++;
    this.#tally(run, at, at + 1, 1);
    return 0;
  }

  /** Number of runs whose first row is at or below the bound. */
  #runAfter(high: number, low: number, target: EdgeTarget | null): number {
    let from = 0;
    let to = this.#runs.length;
    while (from < to) {
      const middle = (from + to) >>> 1;
      const run = this.#runs[middle];
      if (isAfter(run, run.start, high, low, target)) to = middle;
      else from = middle + 1;
    }
    return from;
  }

  /** The place of the first row behind the bound; null = no bound: the first row. */
  #placeAfter(bound: EdgeBound | null): Place {
    if (bound === null) return { run: 0, row: this.#runs[0]?.start ?? 0 };
    const { high, low, target } = bound;
    const number = this.#runAfter(high, low, target);
    if (number === 0) return { run: 0, row: this.#runs[0]?.start ?? 0 };
    const run = this.#runs[number - 1];
    const row = firstAfter(run, high, low, target);
    if (row < run.end) return { run: number - 1, row };
    return { run: number, row: this.#runs[number]?.start ?? 0 };
  }

  #isEnd(place: Place): boolean {
    return place.run >= this.#runs.length;
  }

  #step(place: Place): void {
    if (++place.row < this.#runs[place.run].end) return;
    place.run++;
    place.row = this.#runs[place.run]?.start ?? 0;
  }

  #isIn(place: Place, { until }: EdgeRange): boolean {
    if (this.#isEnd(place)) return false;
    return until === null || !isAfter(this.#runs[place.run], place.row, until.high, until.low, until.target);
  }

  /**
   * A page that never splits rows of one value: it ends before a value whose rows do not all fit. It exceeds `limit`
   * only when all its rows have one value. Null when that value has more than `runMax` rows or `bytesMax` bytes.
   */
  page(range: EdgeRange, limit: number, runMax: number, bytesMax: number): EdgePage | null {
    const start = this.#placeAfter(range.after);
    const place = { ...start };
    let count = 0;
    /** Rows before the latest change of value. */
    let whole = 0;
    let bytes = 0;
    let previousHigh = -1;
    let previousLow = -1;
    for (; this.#isIn(place, range); this.#step(place)) {
      const run = this.#runs[place.run];
      const w = place.row * edgeRow.words;
      const high = run.words[w];
      const low = run.words[w + 1];
      if (count > 0 && (high !== previousHigh || low !== previousLow)) {
        whole = count;
        if (count >= limit) break;
      }
      if (count >= limit && whole > 0) break;
      if (count >= runMax && whole === 0) return null;
      bytes += run.words[w + edgeRow.lengthAt];
      // All rows of the first value are delivered; rows of later values only while there is room.
      if (bytes > bytesMax) {
        if (whole === 0 && count > 0) return null;
        if (whole > 0) break;
      }
      previousHigh = high;
      previousLow = low;
      count++;
    }
    const ended = !this.#isIn(place, range);
    return this.#copy(start, ended ? count : whole, !ended);
  }

  /** A page of up to `limit` rows and `bytesMax` bytes, but at least one row. May end between rows of one value. */
  compoundPage(range: EdgeRange, limit: number, bytesMax: number): EdgePage {
    const start = this.#placeAfter(range.after);
    const place = { ...start };
    let count = 0;
    let bytes = 0;
    for (; count < limit && this.#isIn(place, range); this.#step(place)) {
      bytes += this.#runs[place.run].words[place.row * edgeRow.words + edgeRow.lengthAt];
      if (bytes > bytesMax && count > 0) break;
      count++;
    }
    return this.#copy(start, count, this.#isIn(place, range));
  }

  /** A copy of the first row in a range; null when there is none. */
  first(range: EdgeRange): EdgePage | null {
    const place = this.#placeAfter(range.after);
    return this.#isIn(place, range) ? this.#copy(place, 1, false) : null;
  }

  /** A copy of the last row; null when there is none. */
  last(): EdgePage | null {
    const run = this.#runs.length - 1;
    return run < 0 ? null : this.#copy({ run, row: this.#runs[run].end - 1 }, 1, false);
  }

  #copy(start: Place, count: number, hasNext: boolean): EdgePage {
    const words = new Uint32Array(count * edgeRow.words);
    const numbers = new Float64Array(count * edgeRow.numbers);
    const place = { ...start };
    const names: (string | undefined)[] = [];
    let done = 0;
    while (done < count) {
      const run = this.#runs[place.run];
      const end = Math.min(run.end, place.row + count - done);
      words.set(run.words.subarray(place.row * edgeRow.words, end * edgeRow.words), done * edgeRow.words);
      numbers.set(run.numbers.subarray(place.row * edgeRow.numbers, end * edgeRow.numbers), done * edgeRow.numbers);
      for (let row = place.row; run.names !== null && row < end; row++) names[done + row - place.row] = run.names[row];
      done += end - place.row;
      place.run++;
      place.row = this.#runs[place.run]?.start ?? 0;
    }
    return { count, words, numbers, names, hasNext };
  }

  /** Removes the rows up to and including a bound that were added at or before `watermark`. Returns how many. */
  removeThrough(bound: EdgeBound, watermark: number): number {
    const before = this.count;
    const place = this.#placeAfter(bound);
    const kept: Run[] = [];
    for (let i = 0; i < place.run; i++) {
      const run = this.#runs[i];
      if (!this.#keepLater(run, run.end, watermark)) continue;
      // Rests of several runs are joined, or each rest would keep the memory of a full run.
      const last = kept[kept.length - 1];
      if (last !== undefined && last.end + run.end - run.start <= last.capacity) last.take(run, run.start, run.end);
      else {
        run.move(0, run.start, run.end);
        run.end -= run.start;
        run.start = 0;
        kept.push(run);
      }
    }
    const partial = this.#runs[place.run];
    if (partial !== undefined && place.row > partial.start) this.#keepLater(partial, place.row, watermark);
    this.#runs.splice(0, place.run, ...kept);
    return before - this.count;
  }

  /** Removes the rows behind `after`, up to and including `until`. Returns how many. */
  removeBetween(after: EdgeBound, until: EdgeBound): number {
    const before = this.count;
    const first = this.#placeAfter(after);
    const end = this.#placeAfter(until);
    for (let i = Math.min(end.run, this.#runs.length - 1); i >= first.run; i--) {
      const run = this.#runs[i];
      const from = i === first.run ? first.row : run.start;
      const to = i === end.run ? end.row : run.end;
      this.#tally(run, from, to, -1);
      run.move(from, to, run.end);
      run.end -= to - from;
      run.releaseNames();
      if (run.start === run.end) this.#runs.splice(i, 1);
    }
    return before - this.count;
  }

  /** Number of rows that `removeThrough` would remove. */
  countThrough(bound: EdgeBound, watermark: number): number {
    const place = this.#placeAfter(bound);
    let count = 0;
    for (let i = 0; i <= place.run && i < this.#runs.length; i++) {
      const run = this.#runs[i];
      const end = i < place.run ? run.end : place.row;
      if (watermark === Number.POSITIVE_INFINITY) count += end - run.start;
      else for (let row = run.start; row < end; row++) if (appendedOf(run, row) <= watermark) count++;
    }
    return count;
  }

  /**
   * Removes the rows [start, end) that were added at or before the watermark, and moves the others up to `end`. True
   * when rows are left.
   */
  #keepLater(run: Run, end: number, watermark: number): boolean {
    this.#tally(run, run.start, end, -1);
    let to = end;
    if (watermark !== Number.POSITIVE_INFINITY) {
      for (let row = end - 1; row >= run.start; row--) {
        if (appendedOf(run, row) <= watermark) continue;
        to--;
        if (to !== row) run.move(to, row, row + 1);
      }
    }
    this.#tally(run, to, end, 1);
    run.start = to;
    run.releaseNames();
    return run.start < run.end;
  }

  /** Visits up to `limit` rows behind a bound, in order. Returns the bound to continue from, or null at the end. */
  visit(
    after: EdgeBound | null,
    limit: number,
    row: (words: Uint32Array, wordAt: number, numbers: Float64Array, numberAt: number, name?: string) => void,
  ): EdgeBound | null {
    const place = this.#placeAfter(after);
    for (let left = limit; !this.#isEnd(place); this.#step(place)) {
      const run = this.#runs[place.run];
      const w = place.row * edgeRow.words;
      row(run.words, w, run.numbers, place.row * edgeRow.numbers, run.names?.[place.row]);
      if (--left > 0) continue;
      return boundAt(run, place.row);
    }
    return null;
  }
}

export function boundAt({ words, names }: EdgePage | Run, row: number): EdgeBound & { readonly target: EdgeTarget } {
  const w = row * edgeRow.words;
  const target = names?.[row] ?? words.slice(w + edgeRow.targetAt, w + edgeRow.targetAt + 4);
  return { high: words[w], low: words[w + 1], target };
}

export function storedValues({ count, words, numbers }: EdgePage): StoredEdge[] {
  return Array.from({ length: count }, (_, i) => ({
    address: numbers[i * edgeRow.numbers + edgeRow.addressAt],
    length: words[i * edgeRow.words + edgeRow.lengthAt],
    checksum: words[i * edgeRow.words + edgeRow.checksumAt],
  }));
}

function appendedOf(run: Run, row: number): number {
  return run.numbers[row * edgeRow.numbers + edgeRow.appendedAt];
}

function compareTarget(run: Run, row: number, target: EdgeTarget): number {
  const w = row * edgeRow.words + edgeRow.targetAt;
  const name = run.names?.[row];
  if (name !== undefined || typeof target === 'string') {
    return compareTexts(name ?? targetText(run.words, w), targetText(target));
  }
  for (let i = 0; i < 4; i++) if (run.words[w + i] !== target[i]) return run.words[w + i] < target[i] ? -1 : 1;
  return 0;
}

function isAfter(run: Run, row: number, high: number, low: number, target: EdgeTarget | null): boolean {
  const w = row * edgeRow.words;
  if (run.words[w] !== high) return run.words[w] > high;
  if (run.words[w + 1] !== low) return run.words[w + 1] > low;
  return target !== null && compareTarget(run, row, target) > 0;
}

/** First row of the run behind the bound, or its end. */
function firstAfter(run: Run, high: number, low: number, target: EdgeTarget | null): number {
  let from = run.start;
  let to = run.end;
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (isAfter(run, middle, high, low, target)) to = middle;
    else from = middle + 1;
  }
  return from;
}

/** The decimal digits of a seq, given by its halves as stored in a row. */
export function seqText(high: number, low: number): string {
  return String((BigInt(high ^ 0x8000_0000) << 32n) | BigInt(low));
}
