/**
 * The ready partitions of one group on a queue with accounts, with the limits and the lag of each account. An account
 * that is paused, full or throttled leaves the heap of FairShares and its cursors stay as they are, so blocked
 * partitions cost a pop nothing. Every method that takes an account needs `reach` first.
 */
import type { Block } from '@lanemq/protocol';
import { Deadlines } from '../readiness/deadlines.ts';
import { adoptedRate, allowanceOf, allowedFromUs, refundUs } from '../readiness/group-limits.ts';
import { grownFloat64, grownInt32 } from '../state/columns.ts';
import { type Subscription, usPerSecond } from '../state/queue.ts';
import { AccountSweep } from './account-sweep.ts';
import type { AccountTable } from './account-table.ts';
import { FairShares } from './fair-shares.ts';
import { type ReadyLinks, ReadyLists } from './ready-lists.ts';

export type AccountBlock = Extract<Block, `account_${string}`>;

/** Lease time that a message costs when it is committed on delivery. */
const committedUs = 1000;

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
  readonly deadlines: Deadlines = new Deadlines(this);
  deadlineAt = new Int32Array(0);
  /** Ready partitions that the limits and pauses of their accounts let pops claim. */
  claimable = 0;
  #claimable = new Int32Array(0);
  /** As in Subscription: `placedPending` with `revisits`, `placedRecords` and `rateFreeAtUs`. */
  #pending = new Float64Array(0);
  #placedRecords = new Float64Array(0);
  #rateFreeAtUs = new Float64Array(0);
  /** Rows that were taken and given back, usually with their blocks now in memory. */
  readonly returned: number[] = [];
  readonly #listener: LineListener;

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
    this.deadlineAt = grownInt32(this.deadlineAt, capacity);
    this.#claimable = grownInt32(this.#claimable, capacity);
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

  /** Second in which the partition that the next pop gets became ready; −1 = there is none. */
  oldestSecond(): number {
    const [account] = this.shares.servable;
    return account === undefined ? -1 : this.ready.oldestSecond(account);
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
    return allowanceOf(this.table.rulesOf(account).maxPerSecond, this.#rateFreeAtUs[account], nowUs);
  }

  /** Stamp at which the rate allows the next message. */
  allowedFromUs(account: number): number {
    return allowedFromUs(this.table.rulesOf(account).maxPerSecond, this.#rateFreeAtUs[account]);
  }

  blocksOf(account: number, nowUs: number): AccountBlock[] {
    const { isPaused, maxLeasedPartitions } = this.table.rulesOf(account);
    const blocks: AccountBlock[] = isPaused ? ['account_paused'] : [];
    if (maxLeasedPartitions > 0 && this.shares.leases[account] >= maxLeasedPartitions) {
      blocks.push('account_leased_partitions');
    }
    if (this.allowance(account, nowUs) < 1) blocks.push('account_rate');
    return blocks;
  }

  /**
   * Files an account after a change, with the changes in the number of its leased and loading cursors. Returns the change
   * in the number of its claimable partitions.
   */
  update(account: number, leases: number, loads: number, nowUs: number): number {
    const rules = this.table.rulesOf(account);
    const leased = this.shares.leases[account] + leases;
    let claimable = rules.isPaused ? 0 : this.ready.counts[account];
    if (rules.maxLeasedPartitions > 0) claimable = Math.max(0, Math.min(claimable, rules.maxLeasedPartitions - leased));
    if (claimable > 0 && rules.maxPerSecond > 0 && this.allowance(account, nowUs) < 1) {
      claimable = 0;
      this.#setDeadline(account, Math.max(nowUs + 1, this.allowedFromUs(account)));
    }
    this.shares.update(account, rules, claimable > 0, leased, loads, nowUs);
    const change = claimable - this.#claimable[account];
    this.#claimable[account] = claimable;
    this.claimable += change;
    return change;
  }

  /** Files an account whose limits may allow more than before, and wakes pops for it. */
  release(account: number, nowUs: number): void {
    const more = this.update(account, 0, 0, nowUs);
    if (more > 0) this.#listener.accountReady(this, account, Math.min(more, this.allowance(account, nowUs)));
  }

  rulesChanged(account: number, nowUs: number): void {
    const { maxPerSecond } = this.table.rulesOf(account);
    this.#rateFreeAtUs[account] =
      maxPerSecond === 0 ? 0 : adoptedRate(maxPerSecond, this.#rateFreeAtUs[account], nowUs);
    this.release(account, nowUs);
  }

  delivered(account: number, count: number, isCommitted: boolean, nowUs: number): void {
    const { maxPerSecond } = this.table.rulesOf(account);
    if (maxPerSecond === 0 && !isCommitted) return;
    if (isCommitted) {
      this.shares.adjust(account, count * committedUs, nowUs);
      this.sweep.leaseEnded(account, 0);
    }
    if (maxPerSecond > 0) {
      this.#rateFreeAtUs[account] = Math.max(nowUs, this.#rateFreeAtUs[account]) + (count * usPerSecond) / maxPerSecond;
    }
    this.update(account, 0, 0, nowUs);
    // The bucket refills without an event, so each pop passes on what it leaves.
    if (maxPerSecond > 0 && this.#claimable[account] > 0) this.#listener.accountReady(this, account, 1);
  }

  /** Takes back messages of a lease that no handler saw. */
  returnRate(account: number, count: number, leaseStamp: number, nowUs: number): void {
    const { maxPerSecond } = this.table.rulesOf(account);
    if (maxPerSecond === 0) return;
    this.#rateFreeAtUs[account] -= refundUs(maxPerSecond, count, leaseStamp, nowUs);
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
