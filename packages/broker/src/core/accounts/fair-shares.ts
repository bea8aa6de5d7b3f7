/**
 * Chooses the account that one group serves next: start-time fair queuing over lease time. Accounts are rows of an
 * AccountTable. Those that can be served are in a heap, by their priority, then that of their next job, then lowest score,
 * then longest unserved.
 *
 *   used  += leases × elapsed / weight      at most the clock + `memoryUs`
 *   score  = used + (leases + loads) × `leaseGuessUs` / weight
 *
 * The second term spreads a wide pop over accounts, and keeps unfinished jobs from taking every worker.
 *
 * Each priority has a virtual clock. Serving an account raises it to the account's `used`, and an account that enters
 * the heap starts no lower than the clock, so idle time earns no credit. A stream of new accounts would stop the clock
 * and starve the rest, so it also advances by itself, at half the rate at which the active accounts gain `used`.
 *
 * While workers wait for the queue's rate, their time is plentiful and starts are scarce. Lease time is then free, and
 * a start costs what all workers' time would until the next start. The most leases seen at once stand for the workers'
 * slots. Lease time counts again as soon as the rate goes unused, so long jobs that fill the slots pay for the lost starts.
 *
 * The accounts that a job's priority passes over earn no credit. An account that is alone with a positive job priority
 * does not raise the clock, so it pays those turns back later.
 *
 * Swept accounts (account-sweep.ts) may get up to `sweepLeadUs` ahead of each other. Their scores are that much higher,
 * so that a newcomer does not wait for them to catch up.
 */
import { jobPriorityMax } from '@lanemq/protocol';
import { assert } from '../assert.ts';
import { Heap } from '../readiness/heap.ts';
import { grownFloat64, grownInt32 } from '../state/columns.ts';
import type { AccountRules } from './account-settings.ts';

const jobPriorities = 2 * jobPriorityMax + 1;
const leaseGuessUs = 1_000_000;
/** Far below `memoryUs`, which would otherwise level the weights at a low rate. */
const startUsMax = 10_000_000;
const memoryUs = 60_000_000;
const sweepLeadUs = 30_000_000;
/** Age from which the `used` of an account with leases is updated before it is served. */
const staleUs = 100_000;

/** The active accounts of one priority: those in the heap, or with leases. */
interface Level {
  readonly priority: number;
  clockUs: number;
  updatedUs: number;
  leases: number;
  weight: number;
  /** The sum of the job priorities of the accounts in the heap, and their number. */
  jobPrioritySum: number;
  servable: number;
  /** The clock when a job's priority last won a turn. */
  floorUs: number;
}

export interface AwaitedRate {
  /** The time between two starts. */
  readonly intervalUs: number;
  /** From when the rate goes unused, unless there is another delivery. */
  readonly freeAtUs: number;
}

export class FairShares {
  leases = new Int32Array(0);
  #loads = new Int32Array(0);
  #usedUs = new Float64Array(0);
  /** Lease time up to `#updatedUs`, without weights and refunds. */
  #workedUs = new Float64Array(0);
  #updatedUs = new Float64Array(0);
  #score = new Float64Array(0);
  #turn = new Float64Array(0);
  /** As last given to `update`; the weight is 0 before that. */
  #weight = new Int32Array(0);
  #priority = new Int32Array(0);
  #jobPriority = new Int32Array(0);
  heapPlace = new Int32Array(0);
  readonly #heap: Heap = new Heap(this, (a, b) => this.#isBefore(a, b));
  #isSwept = new Int32Array(0);
  #sweptCount = 0;
  #turns = 0;
  #scarceUntilUs = 0;
  #leasesMax = 1;
  readonly #levels = new Map<number, Level>();

  grow(capacity: number): void {
    this.leases = grownInt32(this.leases, capacity);
    this.#loads = grownInt32(this.#loads, capacity);
    this.#usedUs = grownFloat64(this.#usedUs, capacity);
    this.#workedUs = grownFloat64(this.#workedUs, capacity);
    this.#updatedUs = grownFloat64(this.#updatedUs, capacity);
    this.#score = grownFloat64(this.#score, capacity);
    this.#turn = grownFloat64(this.#turn, capacity);
    this.#weight = grownInt32(this.#weight, capacity);
    this.#priority = grownInt32(this.#priority, capacity);
    this.#jobPriority = grownInt32(this.#jobPriority, capacity);
    this.heapPlace = grownInt32(this.heapPlace, capacity);
    this.#isSwept = grownInt32(this.#isSwept, capacity);
  }

  /** Prepares the row of an inactive account for another one. */
  clear(account: number): void {
    assert(!this.isServable(account) && this.leases[account] === 0, 'an account that is cleared is inactive');
    this.#usedUs[account] = 0;
    this.#workedUs[account] = 0;
    this.#turn[account] = 0;
    this.#weight[account] = 0;
  }

  isServable(account: number): boolean {
    return this.heapPlace[account] !== 0;
  }

  /** The priorities of the account and of its next job, as one number. Accounts of equal rank share the workers. */
  rankOf(account: number): number {
    return this.#priority[account] * jobPriorities + this.#jobPriority[account];
  }

  /** Takes effect with the next `update`. */
  setJobPriority(account: number, priority: number): void {
    const change = priority - this.#jobPriority[account];
    this.#jobPriority[account] = priority;
    if (change !== 0 && this.isServable(account)) this.#level(this.#priority[account], 0).jobPrioritySum += change;
  }

  isSwept(account: number): boolean {
    return this.#isSwept[account] === 1;
  }

  setSwept(account: number, isSwept: boolean): void {
    this.#sweptCount += Number(isSwept) - this.#isSwept[account];
    this.#isSwept[account] = Number(isSwept);
    if (this.isServable(account)) this.#rescore(account);
  }

  /** True when a swept account may take the turn of the swept account `owed`. */
  mayPrecede(account: number, owed: number): boolean {
    if (!this.isServable(account) || this.rankOf(account) !== this.rankOf(owed)) return false;
    return this.#usedUs[account] < this.#usedUs[owed] + sweepLeadUs;
  }

  workedUs(account: number, nowUs: number): number {
    return this.#workedUs[account] + this.leases[account] * Math.max(0, nowUs - this.#updatedUs[account]);
  }

  /** The accounts that can be served, the next one first and the others in no useful order. */
  get servable(): Int32Array {
    return this.#heap.rows;
  }

  /** The highest priority of the other accounts that can be served; −Infinity = there is none. */
  highestPriorityWithout(account: number): number {
    const others = this.servable.subarray(0, 5).filter((other) => other !== account);
    return Math.max(...Array.from(others, (other) => this.#priority[other]));
  }

  /** The account to serve, or −1. */
  next(nowUs: number): number {
    while (this.#heap.count > 0) {
      const account = this.#heap.rowAt(0);
      if (this.leases[account] === 0 || nowUs - this.#updatedUs[account] <= staleUs) return account;
      this.#charge(account, this.#level(this.#priority[account], nowUs), nowUs);
      this.#rescore(account);
    }
    return -1;
  }

  /** Notes that an account got the turn that `next` gave to `owed`. Takes effect with the next `update`. */
  served(account: number, owed: number, nowUs: number): void {
    const level = this.#level(this.#priority[owed], nowUs);
    // The clock must not pass the swept accounts.
    const leadUs = this.#sweptCount > 0 && !this.isSwept(owed) ? sweepLeadUs : 0;
    const outranksOthers = this.#jobPriority[owed] * level.servable > level.jobPrioritySum;
    const isUrgentAlone = outranksOthers && this.#jobPriority[owed] > 0 && !this.#sharesRank(owed);
    if (!isUrgentAlone) level.clockUs = Math.max(level.clockUs, this.#usedUs[owed] - leadUs);
    if (outranksOthers) level.floorUs = level.clockUs;
    this.#usedUs[account] = Math.max(this.#usedUs[account], level.floorUs);
    this.#turn[account] = ++this.#turns;
  }

  /** True if another account has the rank of the first in the heap. One of its four children then does. */
  #sharesRank(first: number): boolean {
    return this.servable.subarray(0, 5).some((other) => other !== first && this.rankOf(other) === this.rankOf(first));
  }

  areStartsScarce(nowUs: number): boolean {
    return nowUs < this.#scarceUntilUs;
  }

  /** Notes a delivery while starts are scarce. Takes effect with the next `update`. */
  started(account: number, count: number, { intervalUs, freeAtUs }: AwaitedRate, nowUs: number): void {
    this.adjust(account, count * Math.min(startUsMax, this.#leasesMax * intervalUs), nowUs);
    this.#scarceUntilUs = freeAtUs;
  }

  /** Adds lease time, or refunds it down to the clock. Takes effect with the next `update`. */
  adjust(account: number, timeUs: number, nowUs: number): void {
    const level = this.#level(this.#priority[account], nowUs);
    this.#charge(account, level, nowUs);
    const usedUs = this.#usedUs[account];
    this.#usedUs[account] = Math.max(Math.min(usedUs, level.clockUs), usedUs + timeUs / this.#weight[account]);
  }

  /** Takes over the condition of an account. `loads`: the change in the number of its cursors that wait for the disk. */
  update(account: number, rules: AccountRules, isServable: boolean, leases: number, loads: number, nowUs: number) {
    let level = this.#level(this.#priority[account], nowUs);
    const isNew = this.#weight[account] === 0;
    if (!isNew) this.#charge(account, level, nowUs);
    this.#count(account, level, -1);
    if (isNew || rules.priority !== level.priority) {
      level = this.#level(rules.priority, nowUs);
      this.#priority[account] = rules.priority;
      this.#usedUs[account] = level.clockUs;
      this.#updatedUs[account] = nowUs;
    }
    this.#weight[account] = rules.weight;
    this.leases[account] = leases;
    this.#loads[account] += loads;
    assert(this.#loads[account] >= 0, 'only a load that has begun ends');
    if (isServable && !this.isServable(account)) this.#usedUs[account] = Math.max(this.#usedUs[account], level.clockUs);
    if (isServable) this.#rescore(account);
    else this.#heap.clear(account);
    this.#count(account, level, 1);
    this.#leasesMax = Math.max(this.#leasesMax, level.leases);
  }

  #level(priority: number, nowUs: number): Level {
    let level = this.#levels.get(priority);
    if (level === undefined) {
      level = {
        priority,
        clockUs: 0,
        updatedUs: nowUs,
        leases: 0,
        weight: 0,
        jobPrioritySum: 0,
        servable: 0,
        floorUs: 0,
      };
      this.#levels.set(priority, level);
    }
    if (nowUs > level.updatedUs) {
      if (level.leases > 0) level.clockUs += (level.leases * this.#paidUs(level.updatedUs, nowUs)) / level.weight / 2;
      level.updatedUs = nowUs;
    }
    return level;
  }

  #count(account: number, level: Level, sign: 1 | -1): void {
    level.leases += sign * this.leases[account];
    if (this.heapPlace[account] !== 0 || this.leases[account] > 0) level.weight += sign * this.#weight[account];
    if (!this.isServable(account)) return;
    level.servable += sign;
    level.jobPrioritySum += sign * this.#jobPriority[account];
  }

  /** The part of a period in which lease time counts. */
  #paidUs(fromUs: number, toUs: number): number {
    return Math.max(0, toUs - Math.max(fromUs, this.#scarceUntilUs));
  }

  #charge(account: number, level: Level, nowUs: number): void {
    this.#workedUs[account] = this.workedUs(account, nowUs);
    const chargedUs = (this.leases[account] * this.#paidUs(this.#updatedUs[account], nowUs)) / this.#weight[account];
    this.#usedUs[account] = Math.min(level.clockUs + memoryUs, this.#usedUs[account] + chargedUs);
    this.#updatedUs[account] = Math.max(nowUs, this.#updatedUs[account]);
  }

  #rescore(account: number): void {
    const isFree = this.areStartsScarce(this.#updatedUs[account]);
    const guessUs = isFree ? 0 : (this.leases[account] + this.#loads[account]) * leaseGuessUs;
    this.#score[account] =
      this.#usedUs[account] + guessUs / this.#weight[account] + this.#isSwept[account] * sweepLeadUs;
    this.#heap.set(account, -this.rankOf(account));
  }

  /** The order within a priority. */
  #isBefore(a: number, b: number): boolean {
    if (this.#score[a] !== this.#score[b]) return this.#score[a] < this.#score[b];
    // Accounts that were never served come in the order of their rows, which is near to that of packs.
    return this.#turn[a] === this.#turn[b] ? a < b : this.#turn[a] < this.#turn[b];
  }
}
