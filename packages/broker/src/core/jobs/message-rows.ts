/** The base of the tables whose rows are sorted by partition, subscription and offset. */

import { grownFloat64, grownUint32, RowAllocator } from '../state/columns.ts';
import { OrderedRows } from '../state/ordered-rows.ts';
import type { CursorName, GroupMessage, GroupRange } from './job-records.ts';

export const rowsAtFirst = 16;
/** Holds the key of a search. */
export const probe = 0;

/** Tells the garbage collection of a table what the state still has. */
export interface Liveness {
  /** Once false, it stays false. */
  isLive(row: number): boolean;
  /** Rows from this offset on have not lost their messages; Infinity = the partition is gone. */
  logStartOf(pid: number): number;
}

export abstract class MessageRows {
  pid = new Float64Array(rowsAtFirst);
  /** 0 = the row is free. */
  subscription = new Uint32Array(rowsAtFirst);
  offset = new Float64Array(rowsAtFirst);
  readonly #rows = new RowAllocator();
  readonly #order = new OrderedRows(
    (a, b) =>
      this.pid[a] - this.pid[b] || this.subscription[a] - this.subscription[b] || this.offset[a] - this.offset[b],
  );
  /** By pid: the offset from which rows may be garbage. */
  readonly #suspects = new Map<number, number>();
  /** The next row of a sweep over all rows; 0 = none is running. */
  #sweepAt = 0;

  constructor() {
    this.#rows.take();
  }

  get size(): number {
    return this.#order.size;
  }

  protected get rowLimit(): number {
    return this.#rows.used;
  }

  protected abstract grow(capacity: number): void;

  #seek(pid: number, subscription: number, offset: number): void {
    this.pid[probe] = pid;
    this.subscription[probe] = subscription;
    this.offset[probe] = offset;
  }

  /** The cursor's first row at or after an offset; −1 = none. */
  next({ pid, subscription }: CursorName, offset: number): number {
    if (this.size === 0) return -1;
    this.#seek(pid, subscription, offset);
    const row = this.#order.atOrAfter(probe);
    return row >= 0 && this.pid[row] === pid && this.subscription[row] === subscription ? row : -1;
  }

  hasRowsIn(range: GroupRange): boolean {
    const row = this.next(range, range.from);
    return row >= 0 && this.offset[row] <= range.to;
  }

  /** The cursor's last row. It must have one. */
  last({ pid, subscription }: CursorName): number {
    let last = -1;
    this.#seek(pid, subscription, Number.MAX_SAFE_INTEGER);
    this.#order.forEachBackFrom(probe, (row) => {
      last = row;
      return false;
    });
    return last;
  }

  /** −1 = the message has no row. */
  find(message: GroupMessage): number {
    const row = this.next(message, message.offset);
    return row >= 0 && this.offset[row] === message.offset ? row : -1;
  }

  /** The rows of all groups with offsets in [from, to). Rows may be removed meanwhile. */
  *within(pid: number, from: number, to: number): Generator<number> {
    for (let subscription = 0, offset = from; this.size > 0;) {
      this.#seek(pid, subscription, offset);
      const row = this.#order.atOrAfter(probe);
      if (row < 0 || this.pid[row] !== pid) return;
      const found = this.offset[row];
      subscription = this.subscription[row] + (found >= to ? 1 : 0);
      offset = found >= from && found < to ? found + 1 : from;
      if (offset > from) yield row;
    }
  }

  /** In order. The table must not change meanwhile. */
  all(): Generator<number> {
    return this.#order.all();
  }

  messageOf(row: number): GroupMessage {
    return { pid: this.pid[row], subscription: this.subscription[row], offset: this.offset[row] };
  }

  protected add({ pid, subscription }: CursorName, offset: number): number {
    const row = this.#rows.take();
    if (row === this.pid.length) {
      this.pid = grownFloat64(this.pid, row * 2);
      this.subscription = grownUint32(this.subscription, row * 2);
      this.offset = grownFloat64(this.offset, row * 2);
      this.grow(row * 2);
    }
    this.pid[row] = pid;
    this.subscription[row] = subscription;
    this.offset[row] = offset;
    this.#order.add(row);
    return row;
  }

  /** Gives a row to another message of its partition. */
  move(row: number, offset: number): void {
    this.#order.remove(row);
    this.offset[row] = offset;
    this.#order.add(row);
  }

  remove(row: number): void {
    this.#order.remove(row);
    this.subscription[row] = 0;
    this.#rows.give(row);
  }

  /** Rows of the partition from `offset` on may have lost their messages. */
  suspect(pid: number, offset: number): void {
    if (this.size > 0) this.#suspects.set(pid, Math.min(offset, this.#suspects.get(pid) ?? offset));
  }

  suspectAll(): void {
    if (this.size > 0) this.#sweepAt = probe + 1;
  }

  get hasGarbage(): boolean {
    return this.#sweepAt > 0 || this.#suspects.size > 0;
  }

  /** Looks at about `max` rows. */
  collectGarbage(max: number, { isLive, logStartOf }: Liveness): void {
    let left = max;
    for (const [pid, from] of this.#suspects) {
      // Live rows are not counted, or the next call would never get past them.
      for (const row of this.within(pid, from, logStartOf(pid))) {
        if (isLive(row)) continue;
        this.remove(row);
        if (--left <= 0) return;
      }
      this.#suspects.delete(pid);
      if (--left <= 0) return;
    }
    while (this.#sweepAt > 0 && left-- > 0) {
      const row = this.#sweepAt;
      if (this.subscription[row] > 0 && !isLive(row)) this.remove(row);
      this.#sweepAt = (row + 1) % this.rowLimit;
    }
  }
}
