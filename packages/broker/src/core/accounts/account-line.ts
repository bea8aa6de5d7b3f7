/**
 * The ready partitions of one group on a queue with accounts, with the limits and the lag of each account. An account
 * that is paused, full or throttled leaves the heap of FairShares and its cursors stay as they are, so blocked
 * partitions cost a pop nothing. Every method that takes an account needs `reach` first.
 */
import { assert } from '../assert.ts';
import { Heap } from '../readiness/heap.ts';
import { accountHoldList } from '../readiness/holds.ts';
import { allowance, allowedFromUs, changeRate, refund, spend } from '../readiness/rate-limiter.ts';
import { grownFloat64, grownInt32, grownUint32 } from '../state/columns.ts';
import { type Subscription, usPerSecond } from '../state/queue.ts';
import type { AccountRules } from './account-settings.ts';
import { AccountSweep } from './account-sweep.ts';
import type { AccountTable } from './account-table.ts';
import { type AwaitedRate, FairShares } from './fair-shares.ts';
import { type ReadyLinks, ReadyLists } from './ready-lists.ts';

/** Lease time that a message costs when it is committed on delivery. */
const committedUs = 1000;
const stillHeld = 0xffff_ffff;

export interface LineListener {
  /** The partition of a cursor row. */
  pidOf(row: number): number;
  /** Up to `rows` partitions that a limit or a pause held back can be claimed. */
  accountReady(line: AccountLine, account: number, rows: number): void;
  /** The line has a new deadline. */
  deadlineSet(line: AccountLine, atUs: number): void;
}

export class AccountLine {
  readonly subscription: Subscription;
  readonly table: AccountTable;
  readonly ready: ReadyLists;
  readonly shares = new FairShares();
  readonly sweep: AccountSweep;
  /** Accounts by the time at which their rate allows a message, or has no debt. */
  readonly deadlines: Heap = new Heap(this);
  heapPlace = new Int32Array(0);
  /** Ready partitions that the limits and pauses of their accounts let pops claim. */
  claimable = 0;
  #claimable = new Int32Array(0);
  /** Second in which a hold last stopped applying to the account's ready partitions; `stillHeld` while one does. */
  #releasedSecond = new Uint32Array(0);
  /** As in Subscription: `placedPending` with `revisits`, `placedRecords` and `rateFreeAtUs`. */
  #pending = new Float64Array(0);
  #placedRecords = new Float64Array(0);
  #rateFreeAtUs = new Float64Array(0);
  /** Rows that were taken and given back, usually with their blocks now in memory. */
  readonly returned: number[] = [];
  readonly #listener: LineListener;
  /** Most accounts share one object of rules. If no hold limits it, the holds are not asked again. */
  #rulesWithoutHolds: AccountRules | null = null;

  constructor(subscription: Subscription, table: AccountTable, links: ReadyLinks, listener: LineListener) {
    this.subscription = subscription;
    this.table = table;
    this.ready = new ReadyLists(links);
    this.sweep = new AccountSweep(this.ready, this.shares, (row) => listener.pidOf(row));
    this.#listener = listener;
  }

  /** Accounts from this row on have not been seen. */
  get capacity(): number {
    return this.#pending.length;
  }

  reach(account: number): void {
    if (account < this.#pending.length) return;
    const capacity = Math.max(8, account * 2);
    this.heapPlace = grownInt32(this.heapPlace, capacity);
    this.#claimable = grownInt32(this.#claimable, capacity);
    this.#releasedSecond = grownUint32(this.#releasedSecond, capacity);
    this.#pending = grownFloat64(this.#pending, capacity);
    this.#placedRecords = grownFloat64(this.#placedRecords, capacity);
    this.#rateFreeAtUs = grownFloat64(this.#rateFreeAtUs, capacity);
    this.ready.grow(capacity);
    this.shares.grow(capacity);
    this.sweep.grow(capacity);
  }

  countLag(account: number, pending: number, placedRecords: number): void {
    this.#pending[account] += pending;
    this.#placedRecords[account] += placedRecords;
  }

  /** Like `Subscription.pending`. */
  lagOf(account: number): number {
    const { registered, mode } = this.subscription;
    const elsewhere = registered && mode === 'all' ? this.table.messages[account] - this.#placedRecords[account] : 0;
    return this.#pending[account] + elsewhere;
  }

  /** Second since which a servable account has waited for a worker. The time under a limit or a pause does not count. */
  waitingSinceSecond(account: number): number {
    return Math.max(this.ready.oldestSecond(account), this.#releasedSecond[account]);
  }

  /** Rows that pops get soon, at most `max`. Their order depends on leases to come, so it is an estimate. */
  first(max: number): number[] {
    const lists = [...this.shares.servable.subarray(0, max)].map((account) => this.ready.first(account, max));
    const rows: number[] = [];
    for (let place = 0; place < max && rows.length < max; place++)
      rows.push(...lists.flatMap((list) => list[place] ?? []));
    return rows.slice(0, max);
  }

  /** Messages that the rate allows now. */
  allowance(account: number, nowUs: number): number {
    return allowance(this.table.rulesOf(account).maxPerSecond, this.#rateFreeAtUs[account], nowUs);
  }

  /** Stamp at which the rate allows the next message. */
  allowedFromUs(account: number): number {
    return allowedFromUs(this.table.rulesOf(account).maxPerSecond, this.#rateFreeAtUs[account]);
  }

  /** Partitions that the holds of the account let pops claim now. */
  roomOf(account: number, nowUs: number): number {
    return Math.min(...accountHoldList.map((hold) => hold.room(this, account, this.shares.leases[account], nowUs)));
  }

  /**
   * Files an account after a change, with the changes in the number of its leased and loading cursors. Returns the change
   * in the number of its claimable partitions.
   */
  update(account: number, leases: number, loads: number, nowUs: number): number {
    const leased = this.shares.leases[account] + leases;
    assert(leased >= 0, 'only a lease that has begun ends');
    const claimable = this.#countClaimable(account, leased, nowUs);
    if (this.subscription.queue.hasPriorities) this.shares.setJobPriority(account, this.ready.highestPriority(account));
    this.shares.update(account, this.table.rulesOf(account), claimable > 0, leased, loads, nowUs);
    const change = claimable - this.#claimable[account];
    if (claimable === 0 && this.ready.counts[account] > 0) this.#releasedSecond[account] = stillHeld;
    else if (this.#releasedSecond[account] === stillHeld) this.#releasedSecond[account] = nowUs / usPerSecond;
    this.#claimable[account] = claimable;
    this.claimable += change;
    return change;
  }

  /** Sets a deadline if a hold that time ends applies. */
  #countClaimable(account: number, leased: number, nowUs: number): number {
    const rules = this.table.rulesOf(account);
    let claimable = this.ready.counts[account];
    if (rules === this.#rulesWithoutHolds) return claimable;
    let hasHolds = false;
    for (const hold of accountHoldList) {
      if (claimable <= 0) return 0;
      const room = hold.room(this, account, leased, nowUs);
      hasHolds ||= Number.isFinite(room);
      // Room that grows with time would soon be out of date, so it counts only when there is none.
      if (hold.untilUs === undefined || room < 1) claimable = Math.min(claimable, room);
      if (hold.untilUs !== undefined && room < 1)
        this.#setDeadline(account, Math.max(nowUs + 1, hold.untilUs(this, account)));
    }
    if (!hasHolds) this.#rulesWithoutHolds = rules;
    return Math.max(0, claimable);
  }

  /** Files an account whose limits may allow more than before, and wakes pops for it. */
  release(account: number, nowUs: number): void {
    const more = this.update(account, 0, 0, nowUs);
    if (more > 0) this.#listener.accountReady(this, account, Math.min(more, this.allowance(account, nowUs)));
  }

  rulesChanged(account: number, nowUs: number): void {
    const { maxPerSecond } = this.table.rulesOf(account);
    this.#rateFreeAtUs[account] = changeRate(maxPerSecond, this.#rateFreeAtUs[account], nowUs);
    this.release(account, nowUs);
  }

  /** `awaited`: the rate of the group, if that is what holds pops back. */
  delivered(account: number, count: number, isCommitted: boolean, awaited: AwaitedRate | null, nowUs: number): void {
    const { maxPerSecond } = this.table.rulesOf(account);
    if (awaited !== null) this.shares.started(account, count, awaited, nowUs);
    if (maxPerSecond === 0 && !isCommitted && awaited === null) return;
    if (isCommitted) {
      this.shares.adjust(account, count * committedUs, nowUs);
      this.sweep.leaseEnded(account, 0);
    }
    this.#rateFreeAtUs[account] = spend(maxPerSecond, this.#rateFreeAtUs[account], count, nowUs);
    this.update(account, 0, 0, nowUs);
    // The bucket refills without an event, so each pop passes on what it leaves.
    if (maxPerSecond > 0 && this.#claimable[account] > 0) this.#listener.accountReady(this, account, 1);
  }

  /** Takes back messages of a lease that no handler saw. */
  refund(account: number, count: number, leaseStamp: number, nowUs: number): void {
    const { maxPerSecond } = this.table.rulesOf(account);
    if (maxPerSecond === 0) return;
    this.#rateFreeAtUs[account] = refund(maxPerSecond, this.#rateFreeAtUs[account], count, leaseStamp, nowUs);
    this.release(account, nowUs);
  }

  /** True while past deliveries count against the account's rate. A deadline then marks the end of that. */
  awaitsRate(account: number, nowUs: number): boolean {
    if (account >= this.capacity || this.#rateFreeAtUs[account] <= nowUs) return false;
    this.#setDeadline(account, Math.ceil(this.#rateFreeAtUs[account]));
    return true;
  }

  /** Prepares the row of an account without partitions for another one. */
  clear(account: number): void {
    if (account >= this.capacity) return;
    assert(this.ready.counts[account] === 0, 'an account without partitions has none that is ready');
    this.deadlines.clear(account);
    this.#rateFreeAtUs[account] = 0;
    this.sweep.clear(account);
    this.shares.clear(account);
  }

  #setDeadline(account: number, atUs: number): void {
    this.deadlines.set(account, atUs);
    this.#listener.deadlineSet(this, atUs);
  }
}
