/**
 * The sweep (../readiness/sweep.ts) of a group with accounts. Packs are sorted by pid, so taking turns among a hundred
 * accounts would read a hundred places of every pack at once, more than the caches hold.
 *
 * When an account needs a pack, its ready rows are sorted by pid, once. Until those are served it is swept: the swept
 * accounts pool their turns, and each turn goes to the one with the lowest next pid. FairShares bounds how far that puts
 * one ahead of another. Accounts with long jobs are not swept: the disk keeps up with them, and one run would take every worker.
 */
import { Heap } from '../readiness/heap.ts';
import { readyRowsMin } from '../readiness/sweep.ts';
import { grownInt32 } from '../state/columns.ts';
import type { FairShares } from './fair-shares.ts';
import type { ReadyLists } from './ready-lists.ts';

const shortLeaseUs = 2_000_000;
/** Rows of one account that are sorted in one step. */
const sortedRowsMax = 250_000;

export class AccountSweep {
  /** For the heap: the place of each account. */
  heapPlace = new Int32Array(0);
  /** Swept accounts by the pid of their next row. Entries are checked when they come first. */
  readonly #byPid: Heap = new Heap(this);
  /** Sorted rows that are still to be served. */
  #left = new Int32Array(0);
  /** 1 = the account's last lease was short. */
  #isQuick = new Int32Array(0);
  readonly #ready: ReadyLists;
  readonly #shares: FairShares;
  readonly #pidOf: (row: number) => number;

  constructor(ready: ReadyLists, shares: FairShares, pidOf: (row: number) => number) {
    this.#ready = ready;
    this.#shares = shares;
    this.#pidOf = pidOf;
  }

  grow(capacity: number): void {
    this.heapPlace = grownInt32(this.heapPlace, capacity);
    this.#left = grownInt32(this.#left, capacity);
    this.#isQuick = grownInt32(this.#isQuick, capacity);
  }

  /** Notes that the next block of one of the account's rows is in a sorted pack. */
  begin(account: number): void {
    if (this.#left[account] > 0 || this.#ready.total < readyRowsMin) return;
    this.#left[account] = this.#ready.sort(account, sortedRowsMax, this.#pidOf);
    this.#refresh(account);
  }

  leaseEnded(account: number, lengthUs: number): void {
    this.#isQuick[account] = lengthUs < shortLeaseUs ? 1 : 0;
    if (this.#left[account] > 0) this.#refresh(account);
  }

  /** The account that gets the turn of `owed`. The caller takes its first row. */
  next(owed: number): number {
    const account = this.#shares.isSwept(owed) ? this.#lowest(owed) : owed;
    if (this.#left[account] > 0) {
      this.#left[account] = Math.min(this.#left[account], this.#ready.counts[account]) - 1;
      this.#refresh(account);
    }
    return account;
  }

  clear(account: number): void {
    this.#left[account] = 0;
    this.#isQuick[account] = 0;
    this.#refresh(account);
  }

  #lowest(owed: number): number {
    this.#enter(owed);
    for (;;) {
      const account = this.#byPid.rowAt(0);
      // An account that leaves returns when it is owed a turn.
      if (!this.#shares.mayPrecede(account, owed)) this.#byPid.clear(account);
      else if (this.#byPid.minKey === this.#pidOf(this.#ready.heads[account])) return account;
      else this.#enter(account);
    }
  }

  #enter(account: number): void {
    this.#byPid.set(account, this.#pidOf(this.#ready.heads[account]));
  }

  #refresh(account: number): void {
    const isSwept = this.#left[account] > 0 && this.#isQuick[account] === 1;
    if (isSwept === this.#shares.isSwept(account)) return;
    this.#shares.setSwept(account, isSwept);
    if (!isSwept) this.#byPid.clear(account);
    else if (this.#shares.isServable(account)) this.#enter(account);
  }
}
