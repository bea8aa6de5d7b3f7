/**
 * Figures over time as they lie in the file `series`: one row for the whole broker and 200 for queues, with a slot per minute
 * of the last 6 hours and per quarter of an hour of the last 3 days. A slot is used again when its time is over, so the file
 * never grows.
 *
 *   header   u32 magic, format, checksum | for each queue row: u32 queue number + 1, minute since which the row is its own,
 *            last minute with messages
 *   slots    u32 number of the minute or quarter, checksum | 201 rows of 8 figures, each a u32
 *
 * Numbers count minutes or quarters since 1970. A slot whose checksum is wrong counts as empty: it was half written when the
 * process ended, or is damaged.
 */
import { type SeriesFigure, seriesFigures } from '@lanemq/protocol';

/** Figures of one interval, which begins at a minute, counted since 1970. */
export type SeriesInterval = { readonly [Name in SeriesFigure | 'minute']: number };

const magic = 0x7365_7249;
const format = 1;
const headerWords = 1024;
const queueRows = 200;
const rowWords = seriesFigures.length;
const slotWords = 2 + (queueRows + 1) * rowWords;
const minutesPerQuarter = 15;
const figureMax = 0xffff_ffff;

/** Slots of each kind, and the place of the first. */
const minutes = { slots: 360, length: 1, at: headerWords } as const;
const quarters = { slots: 288, length: minutesPerQuarter, at: headerWords + 360 * slotWords } as const;
type Span = typeof minutes | typeof quarters;

export const seriesFileBytes = 4 * (headerWords + (minutes.slots + quarters.slots) * slotWords);

/** Row of the whole broker; queues have the rows behind it. */
export const brokerRow = 0;

export type Figures = Record<SeriesFigure, number>;

/** How the figure of a quarter follows from those of its minutes. */
const joined: Readonly<Record<SeriesFigure, (quarter: number, minute: number) => number>> = {
  pushed: sum,
  delivered: sum,
  completed: sum,
  failed: sum,
  dead: sum,
  pending: last,
  waitingPops: last,
  lagMs: Math.max,
};

function sum(a: number, b: number): number {
  return a + b;
}

function last(_before: number, now: number): number {
  return now;
}

type Hash = (bytes: Uint8Array, start: number, end: number) => number;

export class SeriesTable {
  readonly #words = new Uint32Array(seriesFileBytes / 4);
  readonly #bytes = new Uint8Array(this.#words.buffer);
  readonly #hash: Hash;

  constructor(hash: Hash) {
    this.#hash = hash;
    this.#words[0] = magic;
    this.#words[1] = format;
  }

  /** The whole file. */
  get bytes(): Uint8Array {
    return this.#bytes;
  }

  /** Takes over what is whole in a file. False when none of it is: the table stays empty. */
  load(file: Uint8Array): boolean {
    if (file.length !== seriesFileBytes) return false;
    const words = new Uint32Array(file.slice().buffer);
    const isWhole = (at: number, length: number, checksumAt: number): boolean =>
      words[checksumAt] === this.#checksum(new Uint8Array(words.buffer), at, length);
    if (words[0] !== magic || words[1] !== format || !isWhole(3, headerWords - 3, 2)) return false;
    this.#words.set(words.subarray(0, headerWords));
    for (const span of [minutes, quarters]) {
      for (let slot = 0; slot < span.slots; slot++) {
        const at = span.at + slot * slotWords;
        if (isWhole(at + 2, slotWords - 2, at + 1)) this.#words.set(words.subarray(at, at + slotWords), at);
      }
    }
    return true;
  }

  #checksum(bytes: Uint8Array, at: number, length: number): number {
    return this.#hash(bytes, at * 4, (at + length) * 4);
  }

  /** Numbers of the queues that have a row. */
  queueNumbers(): number[] {
    const numbers: number[] = [];
    for (let row = 1; row <= queueRows; row++) {
      const number = this.#words[rowAt(row)] - 1;
      if (number >= 0) numbers.push(number);
    }
    return numbers;
  }

  /** The row of a queue; −1 = it has none. */
  rowOf(queueNumber: number): number {
    for (let row = 1; row <= queueRows; row++) if (this.#words[rowAt(row)] === queueNumber + 1) return row;
    return -1;
  }

  /**
   * Gives a queue with messages a row, and keeps the row from being given to another. −1 = all rows belong to queues that
   * had messages within the last 3 days.
   */
  rowFor(queueNumber: number, minute: number): number {
    let row = this.rowOf(queueNumber);
    if (row < 0) {
      const staleBefore = minute - quarters.slots * minutesPerQuarter;
      for (let each = 1; each <= queueRows && row < 0; each++) {
        const at = rowAt(each);
        if (this.#words[at] === 0 || this.#words[at + 2] < staleBefore) row = each;
      }
      if (row < 0) return -1;
      this.#words[rowAt(row)] = queueNumber + 1;
      this.#words[rowAt(row) + 1] = minute;
      // The running quarter has figures of the queue before.
      const at = this.#slot(quarters, minute) + 2 + row * rowWords;
      this.#words.fill(0, at, at + rowWords);
    }
    this.#words[rowAt(row) + 2] = minute;
    return row;
  }

  /** Frees the rows of queues that do not exist any more. */
  forget(exists: (queueNumber: number) => boolean): void {
    for (let row = 1; row <= queueRows; row++) {
      const at = rowAt(row);
      if (this.#words[at] !== 0 && !exists(this.#words[at] - 1)) this.#words[at] = 0;
    }
  }

  /** Place of the slot for a minute, emptied if it was that of an earlier time. */
  #slot(span: Span, minute: number): number {
    const number = Math.floor(minute / span.length);
    const at = span.at + (number % span.slots) * slotWords;
    if (this.#words[at] !== number) {
      this.#words.fill(0, at, at + slotWords);
      this.#words[at] = number;
    }
    return at;
  }

  /** Stores the figures of a minute that has ended. */
  set(row: number, minute: number, figures: Figures): void {
    const minuteAt = this.#slot(minutes, minute) + 2 + row * rowWords;
    const quarterAt = this.#slot(quarters, minute) + 2 + row * rowWords;
    for (const [place, name] of seriesFigures.entries()) {
      const figure = Math.min(figureMax, Math.max(0, Math.round(figures[name])));
      this.#words[minuteAt + place] = figure;
      this.#words[quarterAt + place] = Math.min(figureMax, joined[name](this.#words[quarterAt + place], figure));
    }
  }

  /** The parts of the file that the figures of a minute have changed. */
  *changed(minute: number): Generator<{ readonly bytes: Uint8Array; readonly position: number }> {
    this.#words[2] = this.#checksum(this.#bytes, 3, headerWords - 3);
    yield this.#piece(0, headerWords);
    for (const span of [minutes, quarters]) {
      const at = this.#slot(span, minute);
      this.#words[at + 1] = this.#checksum(this.#bytes, at + 2, slotWords - 2);
      yield this.#piece(at, slotWords);
    }
  }

  #piece(at: number, length: number): { readonly bytes: Uint8Array; readonly position: number } {
    return { bytes: this.#bytes.slice(at * 4, (at + length) * 4), position: at * 4 };
  }

  /** Intervals of a row that begin in [fromMinute, toMinute), oldest first; times without figures are left out. */
  read(row: number, stepSeconds: 60 | 900, fromMinute: number, toMinute: number): SeriesInterval[] {
    const span = stepSeconds === 60 ? minutes : quarters;
    const sinceMinute = row === brokerRow ? 0 : this.#words[rowAt(row) + 1];
    const end = Math.ceil(toMinute / span.length);
    const found: SeriesInterval[] = [];
    for (let number = Math.max(Math.ceil(fromMinute / span.length), end - span.slots); number < end; number++) {
      const at = span.at + (number % span.slots) * slotWords;
      if (this.#words[at] !== number || (number + 1) * span.length <= sinceMinute) continue;
      const figures = { minute: number * span.length } as { -readonly [Name in keyof SeriesInterval]: number };
      for (const [place, name] of seriesFigures.entries()) figures[name] = this.#words[at + 2 + row * rowWords + place];
      found.push(figures);
    }
    return found;
  }
}

function rowAt(row: number): number {
  return 3 + (row - 1) * 3;
}
