/**
 * Facts about claims that are kept in memory only, for the question why a lane does not move: which worker took the lease,
 * and since when the same record is tried. They are lost at a restart, and are then "not known"; for the time since
 * which a record is tried, its own stamp stands in.
 *
 * The notes lie in arrays with the index of the claim row, so a cursor without a claim costs nothing. A claim row is used
 * again for other cursors; a note counts only for the cursor and the record that it was made for.
 */
import type { CursorTable } from '../state/cursor-table.ts';

/** Who asked for messages; null: not told, or not known. */
export interface Worker {
  /** Name that the worker gave itself. */
  readonly consumer: string | null;
  readonly address: string | null;
}

export class ClaimNotes {
  readonly #cursors: CursorTable;
  readonly #toClear: (stored: string) => string;
  /** Cursor and record that the note belongs to. */
  readonly #rows: number[] = [];
  readonly #heads: number[] = [];
  readonly #workers: (Worker | null)[] = [];
  /** Stamp of the first delivery of the record that was noted. */
  readonly #triedSinceUs: number[] = [];
  /** True: the record had been delivered before the first delivery that was noted. */
  readonly #isOlder: boolean[] = [];
  /** By cursor row, from the end of a claim by an operator until the next lease: the record, and since when it is tried. */
  readonly #carried = new Map<number, { readonly record: string; readonly sinceUs: number }>();
  readonly #pidOf: (slot: number) => number;

  constructor(cursors: CursorTable, toClear: (stored: string) => string, pidOf: (slot: number) => number) {
    this.#pidOf = pidOf;
    this.#toClear = toClear;
    this.#cursors = cursors;
  }

  /** Notes for each cursor under a new lease who has it. */
  leased(leaseStamp: number, worker: Worker | null): void {
    const cursors = this.#cursors;
    for (let row = cursors.firstOfLease(leaseStamp); row >= 0;) {
      const claim = cursors.claim[row];
      const isAgain = this.#isAgain(claim);
      if (!isAgain || !this.#isNoted(row, claim))
        this.#begin(row, claim, this.#carriedUs(row) || (isAgain && this.#nackedLease(row)) || leaseStamp, isAgain);
      if (this.#carried.size > 0) this.#carried.delete(row);
      this.#workers[claim] = worker;
      row = cursors.nextOfLease[claim];
    }
  }

  /** Keeps the time since which the record at the head is tried, although its claim is about to end. */
  carry(row: number, sinceUs: number): void {
    if (sinceUs > 0) this.#carried.set(row, { record: this.#recordOf(row), sinceUs });
  }

  /** 0 = nothing was carried for the record at the head. */
  #carriedUs(row: number): number {
    const carried = this.#carried.size === 0 ? undefined : this.#carried.get(row);
    return carried !== undefined && carried.record === this.#recordOf(row) ? carried.sinceUs : 0;
  }

  /** Rows are used again, and a seek moves the head. */
  #recordOf(row: number): string {
    const { slot, subscription, committed } = this.#cursors;
    return `${this.#pidOf(slot[row])} ${subscription[row]} ${committed[row]}`;
  }

  /** True when the record at the head was delivered before the lease of the claim. */
  #isAgain(claim: number): boolean {
    const { attemptCount, leaseStamp, retryCount } = this.#cursors;
    return attemptCount[claim] > (leaseStamp[claim] === 0 ? 0 : 1) || retryCount[claim] > 0;
  }

  /** Stamp of the last lease in which the record at the head was nacked; 0 = none. Unlike the notes, it is stored. */
  #nackedLease(row: number): number {
    const { memoStamp, memoFrom, memoCount } = this.#cursors;
    const index = this.#cursors.headOf(row) - memoFrom[row];
    return index >= 0 && index < memoCount[row] ? memoStamp[row] : 0;
  }

  #begin(row: number, claim: number, triedSinceUs: number, isOlder: boolean): void {
    this.#rows[claim] = row;
    this.#heads[claim] = this.#cursors.headOf(row);
    this.#triedSinceUs[claim] = triedSinceUs;
    this.#isOlder[claim] = isOlder;
  }

  /** Notes that the record at the head failed. `leaseStamp`: the lease that the failure has ended. */
  failed(row: number, leaseStamp: number): void {
    const claim = this.#cursors.claim[row];
    if (claim < 0 || this.#rows[claim] !== row) return;
    // The record may have stood behind others that were settled together with it.
    if (!this.#isNoted(row, claim)) this.#begin(row, claim, leaseStamp, false);
  }

  #isNoted(row: number, claim: number): boolean {
    return this.#rows[claim] === row && this.#heads[claim] === this.#cursors.headOf(row);
  }

  /** The worker that has the lease of the cursor, or had the last one. */
  workerOf(row: number): Worker | null {
    const claim = this.#cursors.claim[row];
    return claim >= 0 && this.#rows[claim] === row ? (this.#workers[claim] ?? null) : null;
  }

  /**
   * Stamp of the first delivery of the record at the head. Where that was before the last start, the stamp of the record counts: the
   * lane has stood still since then at most. If only the disk has that stamp, the last delivery before the start counts.
   * 0 = the record was not delivered.
   *
   * @param stampOf stamp of the record at an offset; 0 = not known
   */
  triedSinceUs(row: number, stampOf: (offset: number) => number): number {
    const { claim: claims, leaseStamp } = this.#cursors;
    const claim = claims[row];
    if (claim < 0) return this.#carriedUs(row);
    if (this.#cursors.isSuspension(claim)) return 0;
    const isNoted = this.#isNoted(row, claim);
    const isOlder = isNoted ? this.#isOlder[claim] : this.#isAgain(claim);
    const knownUs = isNoted ? this.#triedSinceUs[claim] : (isOlder && this.#nackedLease(row)) || leaseStamp[claim];
    return isOlder ? stampOf(this.#cursors.headOf(row)) || knownUs : knownUs;
  }

  /** Error text of the last failure of the record at the head; null: none, or not known. */
  errorOf(row: number): string | null {
    const claim = this.#cursors.claim[row];
    if (claim < 0) return null;
    const stored = this.#cursors.lastErrors.get(claim)?.error;
    return stored === undefined ? null : this.#toClear(stored);
  }
}
