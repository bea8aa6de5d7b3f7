/**
 * Keeps a group's replay of tiered history within a window of objects that fits the cache, so that each is downloaded once.
 * A row whose next block lies beyond the window is deferred. The window moves on as soon as no other row needs it, so a
 * slow partition delays nobody.
 */

export interface DeferredRow {
  readonly row: number;
  readonly pid: number;
}

/** The end of a window that begins at an object. */
export type WindowEnd = (base: number) => number;

/** Other work must not starve the deferred rows: the window also moves on when so many takes have not needed it. */
const idleTakesMax = 4096;
/** Two rounds of a short line are enough, if they take this long. */
const idleUsMin = 1_000_000;
/** It moves back after so many reads in a row lay before it, as after a seek. */
const earlierReadsMax = 64;

export class ReplayWindow {
  readonly #endOf: WindowEnd;
  /** By the base of their object. Entries that are not in `#deferred` are stale. */
  readonly #byObject = new Map<number, DeferredRow[]>();
  readonly #deferred = new Set<number>();
  #base = Number.POSITIVE_INFINITY;
  #end = Number.POSITIVE_INFINITY;
  /** Takes since the window was last needed, and the time of the first. */
  #takes = 0;
  #idleSinceUs = 0;
  #earlierReads = earlierReadsMax;

  constructor(endOf: WindowEnd) {
    this.#endOf = endOf;
  }

  get deferredCount(): number {
    return this.#deferred.size;
  }

  /** For a row whose next block is in the object at `base`: the base at which its read must stop; null = it was deferred. */
  admit(entry: DeferredRow, base: number): number | null {
    if (base >= this.#end) {
      const rows = this.#byObject.get(base) ?? [];
      rows.push(entry);
      this.#byObject.set(base, rows);
      this.#deferred.add(entry.row);
      return null;
    }
    if (base < this.#base) {
      if (this.#earlierReads++ < earlierReadsMax) return this.#endOf(base);
      this.#moveTo(base);
    }
    this.#takes = 0;
    this.#earlierReads = 0;
    return this.#end;
  }

  /** True if the row was deferred. */
  withdraw(row: number): boolean {
    return this.#deferred.delete(row);
  }

  /** Counts a take from a line of `readyRows`. True when the window must move on. */
  isExhausted(readyRows: number, nowUs: number): boolean {
    if (this.#deferred.size === 0) return false;
    if (this.#takes++ === 0) this.#idleSinceUs = nowUs;
    return this.#takes > idleTakesMax || (this.#takes > 2 * readyRows && nowUs - this.#idleSinceUs > idleUsMin);
  }

  /** Moves to the oldest object that rows wait for. Returns the rows of the new window, sorted like the blocks of an object. */
  advance(): DeferredRow[] {
    const released: DeferredRow[] = [];
    for (const [base, rows] of [...this.#byObject].sort(([a], [b]) => a - b)) {
      if (released.length === 0) this.#moveTo(base);
      else if (base >= this.#end) break;
      this.#byObject.delete(base);
      for (const entry of rows) if (this.withdraw(entry.row)) released.push(entry);
    }
    return released.sort((a, b) => a.pid - b.pid);
  }

  #moveTo(base: number): void {
    this.#base = base;
    this.#end = this.#endOf(base);
    this.#takes = 0;
    this.#earlierReads = 0;
  }
}
