/**
 * Cursor rows with records to deliver, oldest first. Derived from the state, never stored; built again after a restart.
 *
 * Each cursor row is in one of these conditions:
 *
 *   idle ──append──▶ ready ──claim──▶ leased ──ack, expiry──▶ ready or idle
 *                     ▲ │                 │
 *                     │ └─block not in memory─▶ loading ──loaded──▶ ready
 *                     ├──hold ends── held ◀──failed or lost with retry delay, delayedProcessing, windowBuffer, next record not due, rate limit
 *                     ├──resumed──── paused ◀──its partition was paused
 *                     ├──hold ends── unread ◀──loading: its next block is in a bucket that cannot be read
 *                     └──moved────── damaged ◀──loading: the block with its next record is damaged on disk
 *
 * The pause of a whole queue or group changes no condition: its rows are still filed, and `take` returns none of them.
 *
 * Ready rows of a subscription stand in a line (ready-rows.ts), so a pop costs what it claims. On a queue with
 * accounts they stand in one list per account instead (../accounts/accounts.ts).
 *
 * A group in mode `all` (or from a past time) that registers on a queue with a million partitions must not cost a
 * million steps: its backlog is walked lazily, partition by partition in creation order, as pops ask for work
 * (`backfillAt`). Partitions that the walk has passed have a row if they need one; the others get theirs from the walk.
 */

import type { AccountLine } from '../accounts/account-line.ts';
import { Accounts } from '../accounts/accounts.ts';
import { waitsUntilUs } from '../decisions/retry-policy.ts';
import type { CursorRecord } from '../record-kinds.ts';
import type { BrokerState, StateObserver } from '../state/broker-state.ts';
import { type CursorTable, cursorBit } from '../state/cursor-table.ts';
import type { PartitionTable } from '../state/partition-table.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { ClaimNotes } from './claim-notes.ts';
import { readiness } from './conditions.ts';
import { Deadlines } from './deadlines.ts';
import { Expiry } from './expiry.ts';
import { adoptRate, hasLimits, hasRoom, leasedCount, RateWaits } from './group-limits.ts';
import { LabelPolls } from './labels.ts';
import { throttledUntilUs } from './partition-rate.ts';
import { ReadyRows, staleRowsMax, taken } from './ready-rows.ts';
import { ReplayWindow, type WindowEnd } from './replay-window.ts';
import { Suspects } from './suspects.ts';
import { Sweep } from './sweep.ts';

export { readiness };

const usPerSecond = 1_000_000;

/** Partitions that one `take` looks at in the backlog, to bound the work of a turn. */
const backfillStepsMax = 20_000;

/** Questions of the schedule about blocks, answered only from memory. */
export interface BlockPlaces {
  /** Stamp of the block that holds `offset`; 0 when only the disk knows it. */
  stampOf(slot: number, pid: number, offset: number): number;
  blockAppended(queue: Queue, slot: number, bytes: Uint8Array, view: DataView, at: number): void;
  partitionRemoved(slot: number): void;
}

/** Records that cannot be read, because their block is damaged on disk. */
export interface DamagedRecords {
  /** First and last offset. */
  readonly from: number;
  readonly to: number;
}

/** Told about each row that becomes ready and each partition that gets an append, to wake waiting pops. */
export interface ReadyListener {
  rowReady(subscription: Subscription, row: number): void;
  /** A partition got an append: pinned pops of groups without a cursor there may be waiting. */
  slotAppended(queue: Queue, slot: number): void;
  /** Groups of which pops wait for any partition of a queue. */
  waitingGroups(queue: Queue): readonly Subscription[];
  /** The subscription may have a backlog to walk. */
  subscriptionReady(subscription: Subscription): void;
  queueRemoved(queue: Queue): void;
  /** The queue is new, or has other labels. */
  labelsChanged(queue: Queue): void;
  /** Up to about `rows` partitions have become ready at once, without a `rowReady` for each. `includes` narrows them by name. */
  manyReady(subscription: Subscription, rows: number, includes?: (partition: string) => boolean): void;
  /** The subscription was deleted. */
  subscriptionRemoved(subscription: Subscription): void;
  /** The group is below the limits of its queue again: a pop that waits for that can be woken. */
  roomAgain(subscription: Subscription): void;
}

/** Watches what happens in the lanes, while somebody wants to see it. */
export interface LaneWatcher {
  appended(queue: Queue, slot: number, count: number): void;
  cursorChanged(row: number, consumed: number): void;
}

export class Schedule implements StateObserver {
  readonly #state: BrokerState;
  readonly #cursors: CursorTable;
  readonly #partitions: PartitionTable;
  readonly #places: BlockPlaces;
  readonly #listener: ReadyListener;
  readonly deadlines: Deadlines;
  /** Partitions by the moment at which records of them, or the partition, may have to be removed. */
  readonly expiry: Expiry;
  readonly #lines = new Map<number, ReadyRows>();
  /** Of the groups that have read from a bucket, by subscription. */
  readonly #windows = new Map<number, ReplayWindow>();
  /** Broker time of the command that is being applied. */
  nowUs = 0;
  leasedCount = 0;
  #builtAtUs = 0;
  readonly rateWaits = new RateWaits();
  readonly labelPolls = new LabelPolls();
  /** Turns that pops by labels have given to queues. */
  turns = 0;
  readonly notes: ClaimNotes;
  readonly suspects: Suspects;
  readonly accounts: Accounts;
  /** Rows whose next record is damaged on disk, and since when that is known. In memory only: a restart reads them again. */
  readonly damage = new Map<number, DamagedRecords & { readonly sinceUs: number }>();
  watcher: LaneWatcher | null = null;
  /** Told when a message of a partition may have reached a final state. */
  statusWaiters: { slotChanged(slot: number, isRemoved: boolean): void } | null = null;

  /** @param cleanupUs microseconds that an empty partition is kept; 0 = for ever. */
  constructor(state: BrokerState, places: BlockPlaces, listener: ReadyListener, cleanupUs = 0) {
    this.#state = state;
    this.#cursors = state.cursors;
    this.#partitions = state.partitions;
    this.#places = places;
    this.#listener = listener;
    this.deadlines = new Deadlines(state.cursors);
    this.expiry = new Expiry(state, cleanupUs);
    this.notes = new ClaimNotes(state.cursors);
    this.suspects = new Suspects(state.cursors);
    this.accounts = new Accounts(state, (subscription, rows, includes) =>
      listener.manyReady(subscription, rows, includes),
    );
  }

  /** Builds everything from the state, as after a restart. */
  rebuild(nowUs: number): void {
    this.nowUs = nowUs;
    this.#builtAtUs = nowUs;
    for (const queue of this.#state.queueByNumber.values()) if (queue.accountSeparator !== '') this.accounts.add(queue);
    for (let row = 0; row < this.#cursors.rowLimit; row++) {
      this.evaluate(row);
    }
    this.expiry.rebuild();
  }

  #line(subscription: number): ReadyRows {
    let line = this.#lines.get(subscription);
    if (line === undefined) {
      line = new ReadyRows((row, ticket) => this.#isFiled(row, ticket));
      this.#lines.set(subscription, line);
    }
    return line;
  }

  #isFiled(row: number, ticket: number): boolean {
    return this.#cursors.ticket[row] === ticket && this.#cursors.readiness[row] === readiness.ready;
  }

  /**
   * Upper bound of the partitions that pops of the group get before the one of a ready row; `slot` is its partition, and
   * `row` −1 when the group has no cursor there.
   */
  lanesBefore(subscription: Subscription, slot: number, row: number): number {
    const line = this.#line(subscription.number);
    const isFiled = row >= 0 && this.isReady(row);
    const shared = this.accounts.lineOf(subscription);
    if (shared !== undefined) {
      const account = this.accounts.accountIn(shared, slot);
      return isFiled ? shared.ready.placeOf(account, row) : shared.table.partitions[account] - 1;
    }
    const filedBefore = isFiled ? line.placeOf(row, this.#cursors.ticket[row]) : -1;
    if (filedBefore >= 0) return filedBefore + this.#backlog(subscription);
    const place = this.#state.slotIndexAfter(subscription.queue, this.#partitions.pid[slot] - 1);
    return Math.max(0, place - line.backfillAt);
  }

  /** Slots of the partitions that pops of the group get first, at most `max`. Of a long backlog only the begin is seen. */
  firstInLine(subscription: Subscription, max: number): number[] {
    const line = this.#line(subscription.number);
    const { slots, slotCount } = subscription.queue;
    const found: number[] = [];
    const end = subscription.registered ? Math.min(slotCount, line.backfillAt + backfillStepsMax) : 0;
    for (let i = line.backfillAt; i < end && found.length < max; i++) {
      const row = this.#cursors.find(this.#partitions.firstCursor[slots[i]], subscription.number);
      const isBehind = row < 0 || (!this.#isPlaced(row) && this.#cursors.readiness[row] === readiness.idle);
      if (isBehind && this.#mayHaveBacklog(subscription, slots[i])) found.push(slots[i]);
    }
    const shared = this.accounts.lineOf(subscription);
    for (const row of (shared ?? line).first(max - found.length)) found.push(this.#cursors.slot[row]);
    return found;
  }

  /** Upper bound of the rows that can be taken: some may be stale. */
  readyCount(subscription: Subscription): number {
    const filed = this.accounts.lineOf(subscription)?.claimable ?? this.#line(subscription.number).count;
    return filed + this.#backlog(subscription) + (this.#windows.get(subscription.number)?.deferredCount ?? 0);
  }

  /**
   * Time since which the partition that the group's next pop gets has been ready, exact to a second; 0 = none is, or the group is
   * paused. Of a backlog that was never walked it is the time of the last `take`. Times before a restart are not known.
   */
  waitingSinceUs(subscription: Subscription): number {
    if (subscription.isPaused) return 0;
    const second = (this.accounts.lineOf(subscription) ?? this.#line(subscription.number)).oldestSecond();
    if (second >= 0) return second * usPerSecond;
    if (this.#backlog(subscription) === 0 || subscription.pending() === 0) return 0;
    return Math.max(this.#builtAtUs, this.#line(subscription.number).takenUs, subscription.createdAtUs);
  }

  #backlog(subscription: Subscription): number {
    if (!subscription.registered) return 0;
    return subscription.queue.slotCount - this.#line(subscription.number).backfillAt;
  }

  /**
   * Takes the next row that the group can claim out of the line. Returns `taken.none`, or `taken.unfinished` when the
   * walk over the backlog must go on in another turn. The caller claims the row or gives it back.
   */
  take(subscription: Subscription): number {
    const window = this.#windows.size === 0 ? undefined : this.#windows.get(subscription.number);
    if (window === undefined || subscription.isPaused) return this.#take(subscription);
    if (window.isExhausted(this.#line(subscription.number).count, this.nowUs)) this.#advance(window);
    const row = this.#take(subscription);
    if (row !== taken.none || window.deferredCount === 0) return row;
    this.#advance(window);
    const next = this.#take(subscription);
    return next === taken.none ? taken.unfinished : next;
  }

  #advance(window: ReplayWindow): void {
    for (const { row } of window.advance().reverse()) this.#endDeferral(row);
  }

  #endDeferral(row: number): void {
    if (this.#cursors.readiness[row] === readiness.loading) this.giveBack(row);
  }

  /** The window of a loading row's group; undefined = its rows are read in any order. */
  replayWindowOf(row: number, endOf: WindowEnd): ReplayWindow | undefined {
    const subscription = this.#state.subscriptionOf(row);
    if (subscription === undefined || this.#cursors.readiness[row] !== readiness.loading) return undefined;
    // The oldest objects may hold one account's flood.
    if (subscription.queue.accountSeparator !== '') return undefined;
    const window = this.#windows.get(subscription.number) ?? new ReplayWindow(endOf);
    this.#windows.set(subscription.number, window);
    return window;
  }

  /** A deferred row counts as ready: a waiting pop moves the window, or asks for its partition. */
  rowDeferred(row: number): void {
    const subscription = this.#state.subscriptionOf(row);
    if (subscription?.isPaused === false) this.#listener.rowReady(subscription, row);
  }

  /** Files a deferred row at once, for a pop that names its partition. */
  withdrawDeferred(row: number): void {
    if (this.#windows.get(this.#cursors.subscription[row])?.withdraw(row)) this.#endDeferral(row);
  }

  #take(subscription: Subscription): number {
    const line = this.#line(subscription.number);
    line.takenUs = this.nowUs;
    if (subscription.isPaused) return taken.none;
    const shared = this.accounts.lineOf(subscription);
    if (shared !== undefined) return this.fileBacklog(subscription) ? this.#takeFairly(shared) : taken.unfinished;
    // Blocks read from disk for this group come before the rest of its backlog. Otherwise the walk would go on to other
    // partitions that must be read, and deliver nothing before its end.
    if (line.hasReturned) {
      const row = this.#takeFiled(subscription, line);
      if (row !== taken.none) return row;
    }
    if (this.#backlog(subscription) > 0) {
      const row = this.#backfill(subscription, line, 'taken');
      if (row !== taken.none) return row;
    }
    if (line.sweep !== null) {
      const row = line.sweep.next(
        (each) =>
          this.isReady(each) && (this.#isPlaced(each) || this.#hasBegun(subscription, this.#cursors.slot[each])),
      );
      if (row >= 0) this.takeOut(row);
      if (row !== taken.none) return row;
      line.sweep = null;
    }
    return this.#takeFiled(subscription, line);
  }

  /**
   * Continues the walk over the backlog of a group with accounts; true once it has ended. It files rows instead of
   * claiming them, because its order would put a flood before all other accounts.
   */
  fileBacklog(subscription: Subscription): boolean {
    if (this.#backlog(subscription) === 0) return true;
    return this.#backfill(subscription, this.#line(subscription.number), 'tail') === taken.none;
  }

  #takeFairly(line: AccountLine): number {
    for (let steps = 0; steps < staleRowsMax; steps++) {
      const row = this.accounts.choose(line, this.nowUs);
      if (row < 0) return taken.none;
      this.takeOut(row);
      if (this.#isPlaced(row) || this.#hasBegun(line.subscription, this.#cursors.slot[row])) return row;
    }
    return taken.unfinished;
  }

  /** Notes that the next block of a row is in a sorted pack. If many rows of its group are ready, they are swept. */
  sweep(row: number): void {
    const subscription = this.#state.subscriptionOf(row);
    if (subscription === undefined) return;
    const shared = this.accounts.lineOf(subscription);
    if (shared !== undefined) {
      shared.sweep.begin(this.accounts.accountIn(shared, this.#cursors.slot[row]));
      return;
    }
    const line = this.#line(subscription.number);
    line.sweep ??= Sweep.begin(this.#state, subscription, line.count);
  }

  #takeFiled(subscription: Subscription, line: ReadyRows): number {
    for (let steps = 0; steps < staleRowsMax; steps++) {
      const row = line.shift();
      if (row < 0) return row;
      this.takeOut(row);
      // The start of the group may have moved since the row was filed.
      if (this.#isPlaced(row) || this.#hasBegun(subscription, this.#cursors.slot[row])) return row;
    }
    return taken.unfinished;
  }

  #isPlaced(row: number): boolean {
    return (this.#cursors.flags[row] & cursorBit.placed) !== 0;
  }

  /** Takes a ready row out of its line for a caller that claims it or gives it back. */
  takeOut(row: number): void {
    this.#set(row, readiness.idle);
  }

  /** Gives a row a condition other than `ready`. */
  #set(row: number, condition: number): void {
    const before = this.#cursors.readiness[row];
    this.#cursors.readiness[row] = condition;
    if (this.accounts.lines.size === 0 || before === condition) return;
    const line = this.accounts.lines.get(this.#cursors.subscription[row]);
    if (line !== undefined) this.accounts.moved(line, row, before, condition, 'tail', this.nowUs);
  }

  #backfill(subscription: Subscription, line: ReadyRows, where: 'tail' | 'taken'): number {
    const { slots, slotCount } = subscription.queue;
    for (let steps = 0; line.backfillAt < slotCount; steps++) {
      if (steps === backfillStepsMax) return taken.unfinished;
      const slot = slots[line.backfillAt++];
      let row = this.#cursors.find(this.#partitions.firstCursor[slot], subscription.number);
      if (row >= 0 && (this.#isPlaced(row) || this.#cursors.readiness[row] !== readiness.idle)) continue;
      if (!this.#mayHaveBacklog(subscription, slot)) continue;
      if (row < 0) row = this.#state.addCursor(slot, subscription);
      this.evaluate(row, where);
      if (where === 'taken' && this.#cursors.readiness[row] === readiness.ready) {
        this.takeOut(row);
        return row;
      }
    }
    return taken.none;
  }

  #mayHaveBacklog(subscription: Subscription, slot: number): boolean {
    const partitions = this.#partitions;
    return partitions.nextOffset[slot] > partitions.logStart[slot] && this.#hasBegun(subscription, slot);
  }

  /**
   * True when the slot holds an append at or behind the start of the registered group. The start of a group that is not
   * registered is given by each of its pops.
   */
  #hasBegun(subscription: Subscription, slot: number): boolean {
    if (!subscription.registered || subscription.mode === 'all') return true;
    return this.#partitions.lastStampUs[slot] >= subscription.sinceUs;
  }

  /** True when the row could be claimed now. */
  isReady(row: number): boolean {
    return this.#cursors.readiness[row] === readiness.ready;
  }

  /** Marks a row whose blocks are being read from disk; no other pop gets it meanwhile. */
  setLoading(row: number): void {
    this.#set(row, readiness.loading);
  }

  /** Files a row that was taken or loading by its state. A ready row goes to the head, as the oldest. */
  giveBack(row: number): void {
    if (this.#state.subscriptionOf(row) === undefined) return;
    // While the row was loading, another pop may have leased it.
    if (this.#cursors.readiness[row] !== readiness.leased) this.#set(row, readiness.idle);
    this.evaluate(row, 'head');
  }

  /** Files a loading row whose next records are damaged. It stands still until the group needs other ones. */
  standStill(row: number, { from, to }: DamagedRecords): void {
    if (this.#state.subscriptionOf(row) === undefined) return;
    this.damage.set(row, { from, to, sinceUs: this.nowUs });
    this.giveBack(row);
  }

  /** Files a loading row whose next block cannot be read before `untilUs`. */
  holdLoading(row: number, untilUs: number): void {
    if (this.#cursors.readiness[row] === readiness.loading) this.hold(row, untilUs, readiness.unread);
    else this.giveBack(row);
  }

  /** True while a row is held by `holdLoading`. */
  isUnread(row: number): boolean {
    return this.#cursors.readiness[row] === readiness.unread;
  }

  /** True when the next record of a row is damaged. `isNext`: it is the one at `wanted`, and not a later one. */
  #isDamaged(row: number, wanted: number, isNext: boolean): boolean {
    const damage = this.damage.get(row);
    if (damage === undefined) return false;
    if (wanted <= damage.to && (wanted >= damage.from || !isNext)) return true;
    this.damage.delete(row);
    return false;
  }

  /**
   * Holds back a row that was taken until `untilUs`. The caller knows the time from the row's block, which may not be
   * in memory here.
   */
  hold(row: number, untilUs: number, condition: number = readiness.held): void {
    this.#set(row, condition);
    this.deadlines.set(row, untilUs);
  }

  /**
   * Works out the condition of a row from the state and the time, and files the row. A ready row goes to the tail of
   * its line, to the head, or nowhere because the caller takes it. Rows of deleted groups stay as they are until they
   * are given back.
   */
  evaluate(row: number, where: 'tail' | 'head' | 'taken' = 'tail'): void {
    const cursors = this.#cursors;
    const partitions = this.#partitions;
    const subscription = this.#state.subscriptionOf(row);
    if (subscription === undefined) return;
    const before = cursors.readiness[row];
    const claim = cursors.claim[row];
    const slot = cursors.slot[row];
    const queue = subscription.queue;
    let condition: number = readiness.ready;
    let untilUs = 0;
    const placed = (cursors.flags[row] & cursorBit.placed) !== 0;
    // Delay, quiet time and due time do not apply to revisits: they had passed at the first delivery.
    const again = subscription.revisits > 0 ? this.#state.nextRevisit(row) : -1;
    const isAgain = again >= 0;
    let wanted = placed ? Math.max(cursors.committed[row] + 1, partitions.logStart[slot]) : partitions.logStart[slot];
    // A wait holds the whole partition, also against a revisit that came after it began.
    const current = isAgain && !cursors.isClaimedAtPosition(row) ? this.#state.revisits.fromOf(again) : wanted;
    if (isAgain) wanted = this.#state.revisits.fromOf(again);
    if (claim >= 0 && cursors.leaseStamp[claim] !== 0 && cursors.expiresAtUs[claim] >= this.nowUs) {
      condition = readiness.leased;
      untilUs = cursors.expiresAtUs[claim] + 1;
    } else if (
      !isAgain &&
      (wanted >= partitions.nextOffset[slot] || (!placed && !this.#hasBegun(subscription, slot)))
    ) {
      condition = readiness.idle;
    } else if (claim >= 0 && waitsUntilUs(queue, cursors, claim, current) > this.nowUs) {
      condition = readiness.held;
      untilUs = waitsUntilUs(queue, cursors, claim, current);
    } else if (queue.holds && !isAgain) {
      untilUs = this.#holdUntil(queue, slot, wanted);
      if (untilUs > this.nowUs) condition = readiness.held;
      else untilUs = 0;
    }
    if (condition === readiness.ready && !isAgain && this.#state.due.size > 0) {
      untilUs = this.#dueAt(subscription, slot, wanted, placed);
      if (untilUs > 0) condition = readiness.held;
    }
    if (condition === readiness.ready) {
      const freeAtUs = throttledUntilUs(this.#state, subscription, row);
      if (freeAtUs > this.nowUs) {
        condition = readiness.held;
        untilUs = freeAtUs;
      }
    }
    const { pausedPartitions } = this.#state;
    if (condition === readiness.ready && pausedPartitions.size > 0 && pausedPartitions.has(partitions.pid[slot])) {
      condition = readiness.paused;
    }
    if (condition === readiness.ready && this.damage.size > 0) {
      const isNext = isAgain || (placed && !subscription.conflation);
      if (this.#isDamaged(row, wanted, isNext)) condition = readiness.damaged;
    }
    // A loading row belongs to a pop, and is filed when the pop gives it back.
    if (before === readiness.loading && condition === readiness.ready) return;
    if (before === readiness.leased) this.#countLeased(subscription, -1);
    if (condition === readiness.leased) this.#countLeased(subscription, 1);
    if (untilUs > 0) this.deadlines.set(row, untilUs);
    else if (cursors.deadlineAt[row] !== 0) this.deadlines.clear(row);
    cursors.readiness[row] = condition;
    if (before === readiness.leased && condition !== readiness.leased) {
      if (queue.leasedMax > 0 && queue.spread > 1) this.#state.tenants.limits.leaseEnded(subscription);
      if (queue.leasedMax > 0) this.#listener.roomAgain(subscription);
      // A group that only looked does not keep records from expiring any more.
      if (!subscription.isConsumer) this.expiry.cursorMoved(slot);
    }
    const shared = this.accounts.lineOf(subscription);
    if (shared !== undefined) {
      if (before === condition) return;
      const isOffered = this.accounts.moved(
        shared,
        row,
        before,
        condition,
        where === 'head' ? where : 'tail',
        this.nowUs,
      );
      if (isOffered && !subscription.isPaused) this.#listener.rowReady(subscription, row);
      return;
    }
    if (condition !== readiness.ready || where === 'taken') return;
    // A row that was ready before keeps its place.
    if (before === readiness.ready && where === 'tail') return;
    const ticket = ++cursors.ticket[row];
    const line = this.#line(subscription.number);
    const second = Math.floor(this.nowUs / usPerSecond);
    if (where === 'head') line.unshift(row, ticket, second);
    else line.push(row, ticket, second);
    if (!subscription.isPaused) this.#listener.rowReady(subscription, row);
  }

  #countLeased(subscription: Subscription, change: 1 | -1): void {
    this.leasedCount += change;
    subscription.leasedPartitions += change;
  }

  /** Stamp from which delayedProcessing and windowBuffer let the record at `offset` be delivered. */
  #holdUntil(queue: Queue, slot: number, offset: number): number {
    const newest = this.#partitions.lastStampUs[slot];
    let untilUs = queue.windowUs > 0 ? newest + queue.windowUs : 0;
    // Queen MQ counts the window from the oldest pending record.
    if (untilUs > this.nowUs && this.#state.isQueenMode) {
      untilUs = this.#places.stampOf(slot, this.#partitions.pid[slot], offset) + queue.windowUs;
    }
    if (queue.delayUs > 0 && newest + queue.delayUs > this.nowUs) {
      const stampUs = this.#places.stampOf(slot, this.#partitions.pid[slot], offset);
      // The delay of a block that is not in memory is checked when the row is claimed.
      if (stampUs > 0) untilUs = Math.max(untilUs, stampUs + queue.delayUs);
    }
    return untilUs;
  }

  /** Due time of the record at `offset`, the group's next one; 0 = it does not wait, or its time is not known here. */
  #dueAt(subscription: Subscription, slot: number, offset: number, placed: boolean): number {
    // The first claim of such a group finds its start and gives it a position.
    if (!placed && !(subscription.registered && subscription.mode === 'all')) return 0;
    const { due } = this.#state;
    const row = due.find(this.#partitions.pid[slot], offset);
    if (row < 0 || !due.isWaiting(row, this.nowUs)) return 0;
    const { lifetimeUs } = subscription.queue;
    const diesUs =
      lifetimeUs > 0 ? this.#state.timeline.expiresAt(due.stampOf(row), lifetimeUs) : Number.POSITIVE_INFINITY;
    const untilUs = Math.min(due.dueUsOf(row), diesUs);
    return untilUs > this.nowUs ? untilUs : 0;
  }

  /** Handles up to `max` deadlines that have passed at `nowUs`. True when more are due. */
  advance(nowUs: number, max: number): boolean {
    this.nowUs = nowUs;
    if (this.rateWaits.nextUs <= nowUs) this.rateWaits.advance(nowUs, (each) => this.#listener.roomAgain(each));
    if (this.accounts.nextUs <= nowUs) this.accounts.advance(nowUs, max);
    for (let i = 0; i < max; i++) {
      const row = this.deadlines.take(nowUs);
      if (row < 0) return this.accounts.nextUs <= nowUs;
      this.evaluate(row);
    }
    return this.deadlines.nextUs <= nowUs;
  }

  /** Earliest stamp at which time alone changes a condition; Infinity = never. */
  get nextUs(): number {
    return Math.min(this.deadlines.nextUs, this.rateWaits.nextUs, this.accounts.nextUs);
  }

  /** False when the group has reached a limit of its queue. The listener is told when there is room again. */
  hasRoom(subscription: Subscription, leases: boolean, nowUs: number): boolean {
    if (!hasLimits(subscription) || hasRoom(this.#state.tenants.limits, subscription, leases, nowUs)) return true;
    this.rateWaits.note(subscription, nowUs);
    return false;
  }

  /** No handler saw a record of the lease in `record`. */
  rateReturned(subscription: Subscription, record: CursorRecord, leaseStamp: number): void {
    const line = this.accounts.lineOf(subscription);
    if (line !== undefined) {
      const account = this.accounts.accountIn(line, this.#state.slotOf(record.pid));
      line.returnRate(account, leasedCount(this.#state, record), leaseStamp, this.nowUs);
    }
    if (subscription.queue.perSecondMax > 0) this.#listener.roomAgain(subscription);
  }

  // Events from the state.

  labelsChanged(queue: Queue): void {
    this.#listener.labelsChanged(queue);
  }

  lagChanged(subscription: Subscription, slot: number, pending: number, records: number): void {
    this.accounts.countLag(subscription, slot, pending, records);
  }

  accountChanged(queue: Queue, account: string): void {
    this.accounts.accountChanged(queue, account, this.nowUs);
  }

  accountOptionsChanged(queue: Queue): void {
    const table = this.accounts.tables.get(queue.number);
    if (table?.separator === queue.accountSeparator) {
      this.accounts.limitsChanged(table, this.nowUs);
      return;
    }
    this.accounts.remove(queue);
    if (queue.accountSeparator !== '') this.accounts.add(queue);
    for (const subscription of queue.subscriptions) this.#refile(subscription);
  }

  /** Moves the rows of a group to a new line, in the order of their partitions. */
  #refile(subscription: Subscription): void {
    const { queue, number } = subscription;
    const { backfillAt } = this.#line(number);
    this.#lines.delete(number);
    this.#line(number).backfillAt = backfillAt;
    const shared = this.accounts.lineOf(subscription);
    for (let i = 0; i < queue.slotCount; i++) {
      const row = this.#cursors.find(this.#partitions.firstCursor[queue.slots[i]], number);
      if (row < 0) continue;
      const condition = this.#cursors.readiness[row];
      if (condition === readiness.ready) {
        this.#cursors.readiness[row] = readiness.idle;
        this.evaluate(row);
      } else if (shared !== undefined) this.accounts.moved(shared, row, readiness.idle, condition, 'tail', this.nowUs);
    }
  }

  partitionAdded(queue: Queue, slot: number): void {
    const table = this.accounts.tableOf(queue);
    if (table !== undefined) this.accounts.partitionAdded(table, slot);
    // A group that has walked its whole backlog need not look at a new partition, which is still empty.
    for (const subscription of queue.subscriptions) {
      const line = this.#line(subscription.number);
      if (line.backfillAt === queue.slotCount - 1) line.backfillAt = queue.slotCount;
    }
  }

  blockAppended(queue: Queue, slot: number, bytes: Uint8Array, view: DataView, at: number, count: number): void {
    this.#places.blockAppended(queue, slot, bytes, view, at);
    this.watcher?.appended(queue, slot, count);
    this.expiry.appended(queue, slot);
    this.accounts.countMessages(queue, slot, count);
    const cursors = this.#cursors;
    const first = this.#partitions.firstCursor[slot];
    for (let row = first; row >= 0; row = cursors.nextOfSlot[row]) {
      // A longer backlog changes nothing, unless the quiet time starts again.
      const condition = cursors.readiness[row];
      // With conflation the group needs another record than before.
      const isMended =
        condition === readiness.damaged &&
        this.#state.subscriptionOf(row)?.conflation === true &&
        this.damage.delete(row);
      if (condition === readiness.idle || queue.windowUs > 0 || isMended) this.evaluate(row);
    }
    const wasEmpty = this.#partitions.nextOffset[slot] - count === this.#partitions.logStart[slot];
    if (wasEmpty) this.#fileWhereWalked(queue, slot);
    for (const subscription of this.#listener.waitingGroups(queue)) {
      const { registered, isPaused, number } = subscription;
      const isAhead = registered && !isPaused && !this.#isWalked(subscription, slot);
      if (isAhead && cursors.find(first, number) < 0) this.#listener.subscriptionReady(subscription);
    }
    this.#listener.slotAppended(queue, slot);
  }

  /** Files a partition that was empty for the groups without a cursor in it whose walk over the backlog has passed it. */
  #fileWhereWalked(queue: Queue, slot: number): void {
    const cursors = this.#cursors;
    const known = new Set<number>();
    for (let row = this.#partitions.firstCursor[slot]; row >= 0; row = cursors.nextOfSlot[row])
      known.add(cursors.subscription[row]);
    for (const subscription of queue.subscriptions) {
      const isMissing =
        subscription.registered &&
        !known.has(subscription.number) &&
        this.#isWalked(subscription, slot) &&
        this.#mayHaveBacklog(subscription, slot);
      if (isMissing) this.evaluate(this.#state.addCursor(slot, subscription));
    }
  }

  /** True when the walk over the backlog has passed the slot. */
  #isWalked(subscription: Subscription, slot: number): boolean {
    const { slots, slotCount } = subscription.queue;
    const at = this.#line(subscription.number).backfillAt;
    return at >= slotCount || this.#partitions.pid[slot] < this.#partitions.pid[slots[at]];
  }

  subscriptionAdded(subscription: Subscription): void {
    this.accounts.addLine(subscription);
    if (!subscription.registered) return;
    // A group that begins now has no backlog. A group whose pop came before its queue was made again begins with that
    // pop.
    const beginsNow = subscription.mode === 'new' && subscription.sinceUs >= this.nowUs;
    this.#line(subscription.number).backfillAt = beginsNow ? subscription.queue.slotCount : 0;
    if (!beginsNow) this.subscriptionResumed(subscription);
  }

  subscriptionRemoved(subscription: Subscription): void {
    this.accounts.removeLine(subscription, this.nowUs);
    this.#lines.delete(subscription.number);
    this.#windows.delete(subscription.number);
    this.rateWaits.forget(subscription);
    const { queue, group } = subscription;
    if (queue.subscription(group) === undefined) this.labelPolls.groupDeleted(queue.tenant, group);
    // Records that only this group had not consumed may expire now.
    this.expiry.queueChanged(subscription.queue);
    this.#listener.subscriptionRemoved(subscription);
  }

  subscriptionResumed(subscription: Subscription): void {
    if (!subscription.isPaused) this.#listener.manyReady(subscription, this.readyCount(subscription));
  }

  pauseChanged(slot: number): void {
    for (let row = this.#partitions.firstCursor[slot]; row >= 0; row = this.#cursors.nextOfSlot[row]) {
      this.evaluate(row);
    }
  }

  dueChanged(slot: number): void {
    this.statusWaiters?.slotChanged(slot, false);
    this.pauseChanged(slot);
  }

  clockCorrected(): void {
    // The times at which records expire are worked out anew in slices; the groups that wait for a date at once.
    this.expiry.rebuild();
    const { due } = this.#state;
    let pid = 0;
    for (const row of due.all()) {
      if (due.pidOf(row) === pid) continue;
      pid = due.pidOf(row);
      const slot = this.#state.slotOf(pid);
      if (slot >= 0) this.dueChanged(slot);
    }
  }

  cursorAdded(_row: number): void {
    // The code that adds a row evaluates it once its position is known.
  }

  cursorChanged(row: number, consumed: number): void {
    this.watcher?.cursorChanged(row, consumed);
    this.statusWaiters?.slotChanged(this.#cursors.slot[row], false);
    this.expiry.cursorMoved(this.#cursors.slot[row]);
    this.evaluate(row);
  }

  cursorRemoved(row: number): void {
    if (this.#cursors.readiness[row] === readiness.leased) {
      this.leasedCount--;
      const subscription = this.#state.subscriptionOf(row);
      if (subscription !== undefined) {
        subscription.leasedPartitions--;
        const { leasedMax, spread } = subscription.queue;
        if (leasedMax > 0 && spread > 1) this.#state.tenants.limits.leaseEnded(subscription);
        this.#listener.roomAgain(subscription);
      }
    }
    this.deadlines.clear(row);
    this.damage.delete(row);
    this.#set(row, readiness.idle);
    this.expiry.cursorMoved(this.#cursors.slot[row]);
  }

  holdsChanged(queue: Queue): void {
    // Holds may be shorter or longer now, so every row of the queue is evaluated.
    for (const subscription of queue.subscriptions) {
      for (let i = 0; i < queue.slotCount; i++) {
        const row = this.#cursors.find(this.#partitions.firstCursor[queue.slots[i]], subscription.number);
        if (row >= 0) this.evaluate(row);
      }
    }
  }

  logStartMoved(queue: Queue, slot: number, records: number): void {
    this.accounts.countMessages(queue, slot, -records);
    this.expiry.file(queue, slot, this.nowUs);
    this.statusWaiters?.slotChanged(slot, false);
    // A group whose next records were removed goes on with the records that are kept, or has nothing left to get.
    for (let row = this.#partitions.firstCursor[slot]; row >= 0; row = this.#cursors.nextOfSlot[row]) {
      const condition = this.#cursors.readiness[row];
      const isWaiting =
        condition === readiness.ready || condition === readiness.held || condition === readiness.damaged;
      if (isWaiting || condition === readiness.unread) this.evaluate(row);
    }
  }

  expiryChanged(queue: Queue): void {
    this.expiry.queueChanged(queue);
  }

  slotsRemoved(queue: Queue, positions: readonly number[]): void {
    this.expiry.slotsRemoved(queue, positions);
    for (const subscription of queue.subscriptions) {
      const line = this.#line(subscription.number);
      const { backfillAt } = line;
      line.backfillAt = backfillAt - positions.filter((position) => position < backfillAt).length;
    }
  }

  limitsChanged(queue: Queue): void {
    for (const subscription of queue.subscriptions) {
      adoptRate(subscription, this.nowUs);
      this.#listener.roomAgain(subscription);
    }
  }

  partitionRemoved(slot: number): void {
    this.accounts.partitionRemoved(slot, this.nowUs);
    this.statusWaiters?.slotChanged(slot, true);
    this.expiry.slotRemoved(slot);
    this.#places.partitionRemoved(slot);
  }

  queueRemoved(queue: Queue): void {
    this.expiry.queueRemoved(queue);
    this.accounts.remove(queue);
    for (const subscription of queue.subscriptions) {
      this.#lines.delete(subscription.number);
      this.#windows.delete(subscription.number);
      this.rateWaits.forget(subscription);
    }
    this.#listener.queueRemoved(queue);
  }
}
