/**
 * Cursor rows with records to deliver, oldest first. Derived from the state, never stored; built again after a restart.
 *
 * Each cursor row has one condition (conditions.ts), which `evaluate` derives from the holds of its partition
 * (holds.ts). Holds of a whole group or account change no condition: its rows stay filed, and pops get none of them.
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
import { assert } from '../assert.ts';
import type { BrokerState, StateObserver } from '../state/broker-state.ts';
import { grownFloat64 } from '../state/columns.ts';
import type { CursorTable } from '../state/cursor-table.ts';
import type { PartitionTable } from '../state/partition-table.ts';
import type { Queue, Subscription } from '../state/queue.ts';
import { openError } from '../state/sealing.ts';
import { CancelledLag } from './cancelled-lag.ts';
import { ClaimNotes } from './claim-notes.ts';
import { readiness } from './conditions.ts';
import { Expiry } from './expiry.ts';
import { GroupWakeups } from './group-wakeups.ts';
import { type DamagedRecords, Head, hasBegun } from './head.ts';
import { Heap } from './heap.ts';
import { type GroupHold, groupHoldList, partitionHoldList, partitionHolds, popHolds } from './holds.ts';
import { LabelPolls } from './labels.ts';
import { PriorityRows } from './priority-rows.ts';
import { changeRate } from './rate-limiter.ts';
import { staleRowsMax, taken } from './ready-rows.ts';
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
  /** Returns the length of the block in its plain form. */
  blockAppended(queue: Queue, slot: number, bytes: Uint8Array, view: DataView, at: number): number;
  partitionRemoved(slot: number): void;
}

/** Told about each row that becomes ready and each partition that gets an append, to wake waiting pops. */
export interface ReadyListener {
  rowReady(subscription: Subscription, row: number): void;
  /** A partition got an append: pinned pops of groups without a cursor there may be waiting. */
  slotAppended(queue: Queue, slot: number, bytes: number): void;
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
  readonly deadlines: Heap;
  /** Orders equal deadlines. By cursor row: the stamp of its delayed message, or of its lane in a queue of jobs; else 0. */
  #pushedUs = new Float64Array(0);
  /** Partitions by the moment at which records of them, or the partition, may have to be removed. */
  readonly expiry: Expiry;
  readonly #lines = new Map<number, PriorityRows>();
  /** Of the groups that have read from a bucket, by subscription. */
  readonly #windows = new Map<number, ReplayWindow>();
  /** Broker time of the command that is being applied. */
  nowUs = 0;
  leasedCount = 0;
  builtAtUs = 0;
  readonly #wakeups = new GroupWakeups();
  readonly #head: Head;
  readonly labelPolls = new LabelPolls();
  /** Turns that pops by labels have given to queues. */
  turns = 0;
  readonly notes: ClaimNotes;
  readonly suspects: Suspects;
  readonly accounts: Accounts;
  readonly cancelledLag: CancelledLag;
  /** Rows whose next record is damaged on disk, and since when that is known. In memory only: a restart reads them again. */
  readonly damage = new Map<number, DamagedRecords & { readonly sinceUs: number }>();
  watcher: LaneWatcher | null = null;
  /** Told when a message of a partition may have reached a final state. */
  statusWaiters: {
    slotChanged(slot: number, isRemoved: boolean): void;
    appended(queue: Queue, slot: number): void;
  } | null = null;

  /** @param cleanupUs microseconds that an empty partition is kept; 0 = for ever. */
  constructor(state: BrokerState, places: BlockPlaces, listener: ReadyListener, cleanupUs = 0) {
    this.#state = state;
    this.#cursors = state.cursors;
    this.#partitions = state.partitions;
    this.#places = places;
    this.#listener = listener;
    this.deadlines = new Heap(state.cursors, (a, b) => this.#wasPushedBefore(a, b));
    this.#head = new Head(state, this.damage, (slot, offset) =>
      places.stampOf(slot, state.partitions.pid[slot], offset),
    );
    this.expiry = new Expiry(state, cleanupUs);
    this.notes = new ClaimNotes(
      state.cursors,
      (stored) => openError(state, stored),
      (slot) => state.partitions.pid[slot],
    );
    this.suspects = new Suspects(state.cursors);
    this.cancelledLag = new CancelledLag(state, (slot) => this.accounts.accountOf(slot));
    this.accounts = new Accounts(state, (subscription, rows, includes) =>
      listener.manyReady(subscription, rows, includes),
    );
  }

  /** Builds everything from the state, as after a restart. */
  rebuild(nowUs: number): void {
    this.nowUs = nowUs;
    this.builtAtUs = nowUs;
    for (const queue of this.#state.queueByNumber.values()) if (queue.accountSeparator !== '') this.accounts.add(queue);
    for (let row = 0; row < this.#cursors.rowLimit; row++) {
      this.evaluate(row);
    }
    this.expiry.rebuild(this.nowUs);
  }

  lineOf({ number }: Subscription): PriorityRows {
    let line = this.#lines.get(number);
    if (line === undefined) {
      line = new PriorityRows((row, ticket) => this.#isFiled(row, ticket));
      this.#lines.set(number, line);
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
    const line = this.lineOf(subscription);
    const isFiled = row >= 0 && this.isReady(row);
    const shared = this.accounts.lineOf(subscription);
    if (shared !== undefined) {
      const account = this.accounts.accountIn(shared, slot);
      return isFiled ? shared.ready.placeOf(account, row) : shared.table.partitions[account] - 1;
    }
    const priority = isFiled ? this.#filedPriority(subscription, row) : 0;
    const filedBefore = isFiled ? line.at(priority).placeOf(row, this.#cursors.ticket[row]) : -1;
    if (filedBefore >= 0) return filedBefore + line.countAbove(priority) + this.#backlog(subscription);
    const place = this.#state.slotIndexAfter(subscription.queue, this.#partitions.pid[slot] - 1);
    return Math.max(0, place - line.backfillAt);
  }

  #filedPriority({ queue }: Subscription, row: number): number {
    return queue.hasPriorities ? this.accounts.links.priorityOf(row) : 0;
  }

  /** The priority of the job that the group gets next; −Infinity = none is ready. */
  nextPriority(subscription: Subscription): number {
    const shared = this.accounts.lineOf(subscription);
    if (shared === undefined) return this.lineOf(subscription).highestPriority();
    const [account] = shared.shares.servable;
    return account === undefined ? Number.NEGATIVE_INFINITY : shared.ready.highestPriority(account);
  }

  /** Slots of the first `max` partitions in the line. With accounts, their order is an estimate. */
  firstFiled(subscription: Subscription, max: number): number[] {
    return (this.accounts.lineOf(subscription) ?? this.lineOf(subscription)).first(max).map((row) => this.slotOf(row));
  }

  slotOf(row: number): number {
    return this.#cursors.slot[row];
  }

  /** The group's cursor in a partition, or −1. */
  rowOf(subscription: Subscription, slot: number): number {
    return this.#cursors.find(this.#partitions.firstCursor[slot], subscription.number);
  }

  /** True when the partition has a message for the group that is not removed, and no hold of the partition applies. */
  isDeliverable(subscription: Subscription, slot: number, nowUs: number): boolean {
    const head = this.#head.moveTo(subscription, slot, this.rowOf(subscription, slot), nowUs).skipRemoved();
    return head.hasWork && partitionHoldList.every((hold) => hold.untilUs(head) <= nowUs);
  }

  /** Upper bound of the rows that can be taken: some may be stale. */
  readyCount(subscription: Subscription): number {
    const filed = this.accounts.lineOf(subscription)?.claimable ?? this.lineOf(subscription).count;
    return filed + this.#backlog(subscription) + (this.#windows.get(subscription.number)?.deferredCount ?? 0);
  }

  #backlog(subscription: Subscription): number {
    if (!subscription.registered) return 0;
    return subscription.queue.slotCount - this.lineOf(subscription).backfillAt;
  }

  /** The slots that the walk over the backlog has not reached. Valid until the next change. */
  backlogOf(subscription: Subscription): Int32Array {
    const { slots, slotCount } = subscription.queue;
    return slots.subarray(slotCount - this.#backlog(subscription), slotCount);
  }

  /**
   * Takes the next row that the group can claim out of the line. Returns `taken.none`, or `taken.unfinished` when the
   * walk over the backlog must go on in another turn. The caller has asked `holdOn`, and claims the row or gives it back.
   */
  take(subscription: Subscription): number {
    const window = this.#windows.size === 0 ? undefined : this.#windows.get(subscription.number);
    if (window === undefined) return this.#take(subscription);
    if (window.isExhausted(this.lineOf(subscription).count, this.nowUs)) this.#advance(window);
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
    if (subscription.queue.accountSeparator !== '' || subscription.queue.hasPriorities) return undefined;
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
    const line = this.lineOf(subscription);
    line.takenUs = this.nowUs;
    const shared = this.accounts.lineOf(subscription);
    if (shared !== undefined) return this.skipHeldBacklog(subscription) ? this.#takeFairly(shared) : taken.unfinished;
    if (subscription.queue.hasPriorities) {
      if (!this.skipHeldBacklog(subscription)) return taken.unfinished;
      if (line.highestPriority() !== 0) return this.#takeFiled(subscription, line);
    }
    // Blocks read from disk for this group come before the rest of its backlog. Otherwise the walk would go on to other
    // partitions that must be read, and deliver nothing before its end.
    if (line.normal.hasReturned) {
      const row = this.#takeFiled(subscription, line);
      if (row !== taken.none) return row;
    }
    if (this.#backlog(subscription) > 0) {
      const row = this.#takeUnwalked(subscription, line);
      if (row !== taken.none) return row;
    }
    if (line.sweep !== null) {
      const row = line.sweep.next(
        (each) =>
          this.isReady(each) && this.#filedPriority(subscription, each) === 0 && this.#hasStarted(subscription, each),
      );
      if (row >= 0) this.takeOut(row);
      if (row !== taken.none) return row;
      line.sweep = null;
    }
    return this.#takeFiled(subscription, line);
  }

  /**
   * Continues the walk over the backlog up to the first partition with a deliverable message; true once it is there or
   * has ended. With accounts it files those too, because its order would put a flood before all other accounts.
   * The same goes for priorities.
   */
  skipHeldBacklog(subscription: Subscription, stepsMax = backfillStepsMax): boolean {
    const line = this.lineOf(subscription);
    const hasAccounts = this.accounts.lineOf(subscription) !== undefined;
    for (let steps = 0; this.#backlog(subscription) > 0; steps++) {
      if (steps === stepsMax) return false;
      const slot = subscription.queue.slots[line.backfillAt];
      const filesAll = hasAccounts || subscription.queue.hasPriorities;
      if (!filesAll && this.awaitsWalk(subscription, slot) && this.isDeliverable(subscription, slot, this.nowUs)) break;
      const row = this.#walk(subscription, line, 'tail');
      if (!hasAccounts || row < 0 || !this.isReady(row)) continue;
      this.accounts.backdate(
        row,
        Math.max(this.builtAtUs, subscription.createdAtUs, this.#partitions.oldestStampUs(slot)),
      );
    }
    return true;
  }

  #takeFairly(line: AccountLine): number {
    for (let steps = 0; steps < staleRowsMax; steps++) {
      const row = this.accounts.choose(line, this.nowUs);
      if (row < 0) return taken.none;
      this.takeOut(row);
      if (this.#hasStarted(line.subscription, row)) return row;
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
    const line = this.lineOf(subscription);
    line.sweep ??= Sweep.begin(this.#state, subscription, line.count);
  }

  #takeFiled(subscription: Subscription, line: PriorityRows): number {
    for (let steps = 0; steps < staleRowsMax; steps++) {
      const row = line.shift();
      if (row < 0) return row;
      this.takeOut(row);
      if (this.#hasStarted(subscription, row)) return row;
    }
    return taken.unfinished;
  }

  /** False when the start of the group has moved past the partition since its row was filed. */
  #hasStarted(subscription: Subscription, row: number): boolean {
    return this.#cursors.isPlaced(row) || hasBegun(this.#state, subscription, this.#cursors.slot[row]);
  }

  /** Takes a ready row out of its line for a caller that claims it or gives it back. */
  takeOut(row: number): void {
    this.#set(row, readiness.idle);
  }

  /** Gives a row a condition other than `ready`. */
  #set(row: number, condition: number): void {
    const before = this.#cursors.readiness[row];
    this.#cursors.readiness[row] = condition;
    if (before === readiness.skipped || condition === readiness.skipped) this.#countSkipped(row, before, condition);
    if (this.accounts.lines.size === 0 || before === condition) return;
    const line = this.accounts.lines.get(this.#cursors.subscription[row]);
    if (line !== undefined) this.accounts.moved(line, row, before, condition, 'tail', this.nowUs);
  }

  #countSkipped(row: number, from: number, to: number): void {
    const subscription = this.#state.subscriptionOf(row);
    if (subscription === undefined) return;
    subscription.skippedPartitions += Number(to === readiness.skipped) - Number(from === readiness.skipped);
  }

  #takeUnwalked(subscription: Subscription, line: PriorityRows): number {
    for (let steps = 0; line.backfillAt < subscription.queue.slotCount; steps++) {
      if (steps === backfillStepsMax) return taken.unfinished;
      const row = this.#walk(subscription, line, 'taken');
      if (row < 0 || !this.isReady(row)) continue;
      this.takeOut(row);
      return row;
    }
    return taken.none;
  }

  /** One step of the walk over the backlog. Returns the row that it has evaluated, or −1. */
  #walk(subscription: Subscription, line: PriorityRows, where: 'tail' | 'taken'): number {
    const slot = subscription.queue.slots[line.backfillAt++];
    if (!this.awaitsWalk(subscription, slot)) return -1;
    let row = this.rowOf(subscription, slot);
    if (row < 0) row = this.#state.addCursor(slot, subscription);
    this.evaluate(row, where);
    return row;
  }

  /** True when the partition may have messages for the group, and nothing but the walk over the backlog will file it. */
  awaitsWalk(subscription: Subscription, slot: number): boolean {
    const row = this.rowOf(subscription, slot);
    const isKnown = row >= 0 && (this.#cursors.isPlaced(row) || this.#cursors.readiness[row] !== readiness.idle);
    return !isKnown && this.#mayHaveBacklog(subscription, slot);
  }

  #mayHaveBacklog(subscription: Subscription, slot: number): boolean {
    return !this.#partitions.isEmpty(slot) && hasBegun(this.#state, subscription, slot);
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
    if (this.#cursors.readiness[row] === readiness.loading)
      this.hold(row, untilUs, popHolds.bucket_unreadable.condition);
    else this.giveBack(row);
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
    const subscription = this.#state.subscriptionOf(row);
    if (subscription === undefined) return;
    const head = this.#head.moveTo(subscription, this.#cursors.slot[row], row, this.nowUs);
    if (this.damage.size > 0 && partitionHolds.damaged.untilUs(head) === 0) this.damage.delete(row);
    const untilUs = head.hasWork ? heldUntilUs(head) : 0;
    let before = this.#cursors.readiness[row];
    let condition: number = head.hasWork ? readiness.ready : readiness.idle;
    if (untilUs > 0) condition = head.isLeased ? readiness.leased : readiness.held;
    // A loading row belongs to a pop, and is filed when the pop gives it back.
    if (before === readiness.loading && condition === readiness.ready) return;
    if (condition === readiness.ready) before = this.#setPriority(row, head.priority);
    if (untilUs > 0 && Number.isFinite(untilUs)) this.#setDeadline(head, untilUs);
    else this.deadlines.clear(row);
    this.#cursors.readiness[row] = condition;
    if (before === readiness.skipped) this.#countSkipped(row, before, condition);
    if (before !== readiness.leased && condition === readiness.leased) this.#leaseBegan(subscription);
    if (before === readiness.leased && condition !== readiness.leased) this.#leaseEnded(subscription, row);
    if (this.#file(subscription, row, before, where) && !subscription.isPaused)
      this.#listener.rowReady(subscription, row);
  }

  #setDeadline({ row, slot, offset, isLeased, subscription }: Head, untilUs: number): void {
    const { due } = this.#state;
    const delayed = isLeased || due.waiting === 0 ? -1 : due.find(this.#partitions.pid[slot], offset);
    const { hasJobRetention } = subscription.queue;
    const isDelayed = delayed >= 0 && due.dueUsOf(delayed) === untilUs;
    const pushedUs = isDelayed ? due.stampOf(delayed) : hasJobRetention ? this.#partitions.createdAtUs[slot] : 0;
    if (pushedUs > 0 && row >= this.#pushedUs.length) this.#pushedUs = grownFloat64(this.#pushedUs, 2 * (row + 1));
    if (row < this.#pushedUs.length) this.#pushedUs[row] = pushedUs;
    this.deadlines.set(row, untilUs);
  }

  /** Within one push, the older partition is first. */
  #wasPushedBefore(a: number, b: number): boolean {
    const { pid } = this.#partitions;
    const aUs = this.#pushedUs[a] ?? 0;
    const bUs = this.#pushedUs[b] ?? 0;
    return aUs < bUs || (aUs === bUs && aUs > 0 && pid[this.slotOf(a)] < pid[this.slotOf(b)]);
  }

  /** Takes a ready row out of its line if its priority changes. Returns the row's condition. */
  #setPriority(row: number, priority: number): number {
    const { links } = this.accounts;
    if (links.priorityOf(row) !== priority) {
      if (this.isReady(row)) this.takeOut(row);
      links.setPriority(row, priority);
    }
    return this.#cursors.readiness[row];
  }

  /** Puts a row into its line after its condition was `before`. True when pops have one more row to claim. */
  #file(subscription: Subscription, row: number, before: number, where: 'tail' | 'head' | 'taken'): boolean {
    const condition = this.#cursors.readiness[row];
    const shared = this.accounts.lineOf(subscription);
    if (shared !== undefined) {
      const end = where === 'head' ? where : 'tail';
      return before !== condition && this.accounts.moved(shared, row, before, condition, end, this.nowUs);
    }
    if (condition !== readiness.ready || where === 'taken') return false;
    // A row that was ready before keeps its place.
    if (before === readiness.ready && where === 'tail') return false;
    const ticket = ++this.#cursors.ticket[row];
    const second = Math.floor(this.nowUs / usPerSecond);
    const rows = this.lineOf(subscription).at(this.#filedPriority(subscription, row));
    if (where === 'head') rows.unshift(row, ticket, second);
    else rows.push(row, ticket, second);
    return true;
  }

  #leaseBegan(subscription: Subscription): void {
    this.leasedCount++;
    subscription.leasedPartitions++;
  }

  #leaseEnded(subscription: Subscription, row: number): void {
    const { leasedMax, spread } = subscription.queue;
    assert(subscription.leasedPartitions > 0, 'only a lease that has begun ends');
    if (subscription.leasedPartitions === leasedMax) subscription.heldAtUs = this.nowUs;
    this.leasedCount--;
    subscription.leasedPartitions--;
    if (leasedMax > 0 && spread > 1) this.#state.tenants.limits.leaseEnded(subscription);
    if (leasedMax > 0) this.#listener.roomAgain(subscription);
    // A group that only looked does not keep records from expiring any more.
    if (!subscription.isConsumer) this.expiry.cursorMoved(this.#cursors.slot[row]);
  }

  /** Handles up to `max` deadlines that have passed at `nowUs`. True when more are due. */
  advance(nowUs: number, max: number): boolean {
    this.nowUs = nowUs;
    if (this.#wakeups.nextUs <= nowUs)
      for (const subscription of this.#wakeups.take(nowUs)) this.roomAgain(subscription);
    if (this.accounts.nextUs <= nowUs) this.accounts.advance(nowUs, max);
    for (let i = 0; i < max; i++) {
      const row = this.deadlines.take(nowUs);
      if (row < 0) return this.accounts.nextUs <= nowUs;
      this.evaluate(row);
    }
    return this.deadlines.minKey <= nowUs;
  }

  /** Earliest stamp at which time alone changes a condition; Infinity = never. */
  get nextUs(): number {
    return Math.min(this.deadlines.minKey, this.#wakeups.nextUs, this.accounts.nextUs);
  }

  /**
   * The hold that keeps a pop from claiming any partition of the group, or null. The listener is told when it ends.
   * `leases`: the claim would be a lease; others do not wait for acks.
   */
  holdOn(subscription: Subscription, leases: boolean, nowUs: number): GroupHold | null {
    for (const hold of groupHoldList) {
      if (!leases && hold.endedBy === 'ack') continue;
      if (hold.room(subscription, nowUs, this.#state.tenants.limits) >= 1) continue;
      subscription.heldAtUs = nowUs;
      if (hold.untilUs !== undefined) this.#wakeups.set(subscription, hold.untilUs(subscription));
      return hold;
    }
    return null;
  }

  /** Wakes a pop that waits for a limit of its group. */
  roomAgain(subscription: Subscription): void {
    this.#listener.roomAgain(subscription);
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
    this.cancelledLag.queueChanged(queue);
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
    const { backfillAt } = this.lineOf(subscription);
    this.#lines.delete(number);
    this.lineOf(subscription).backfillAt = backfillAt;
    const shared = this.accounts.lineOf(subscription);
    for (let i = 0; i < queue.slotCount; i++) {
      const row = this.rowOf(subscription, queue.slots[i]);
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
      const line = this.lineOf(subscription);
      if (line.backfillAt === queue.slotCount - 1) line.backfillAt = queue.slotCount;
    }
  }

  blockAppended(queue: Queue, slot: number, bytes: Uint8Array, view: DataView, at: number, count: number): void {
    const length = this.#places.blockAppended(queue, slot, bytes, view, at);
    this.watcher?.appended(queue, slot, count);
    this.statusWaiters?.appended(queue, slot);
    this.expiry.appended(queue, slot);
    this.accounts.countMessages(queue, slot, count);
    const cursors = this.#cursors;
    const first = this.#partitions.firstCursor[slot];
    for (let row = first; row >= 0; row = cursors.nextOfSlot[row]) {
      // A longer backlog changes nothing, unless the quiet time starts again or the priority rises.
      const condition = cursors.readiness[row];
      // With conflation the group needs another record than before.
      const isMended =
        this.damage.size > 0 && this.#state.subscriptionOf(row)?.conflation === true && this.damage.delete(row);
      const mayRise = queue.hasPriorities && condition === readiness.ready;
      if (condition === readiness.idle || queue.windowUs > 0 || isMended || mayRise) this.evaluate(row);
    }
    const wasEmpty = this.#partitions.nextOffset[slot] - count === this.#partitions.logStart[slot];
    if (wasEmpty) this.#fileWhereWalked(queue, slot);
    for (const subscription of this.#listener.waitingGroups(queue)) {
      const { registered, isPaused, number } = subscription;
      const isAhead = registered && !isPaused && !this.#isWalked(subscription, slot);
      if (isAhead && cursors.find(first, number) < 0) this.#listener.subscriptionReady(subscription);
    }
    this.#listener.slotAppended(queue, slot, length);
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
    const at = this.lineOf(subscription).backfillAt;
    return at >= slotCount || this.#partitions.pid[slot] < this.#partitions.pid[slots[at]];
  }

  subscriptionAdded(subscription: Subscription): void {
    this.cancelledLag.queueChanged(subscription.queue);
    this.accounts.addLine(subscription);
    if (!subscription.registered) return;
    // A group that begins now has no backlog. A group whose pop came before its queue was made again begins with that
    // pop.
    const beginsNow = subscription.mode === 'new' && subscription.sinceUs >= this.nowUs;
    this.lineOf(subscription).backfillAt = beginsNow ? subscription.queue.slotCount : 0;
    if (!beginsNow) this.subscriptionResumed(subscription);
  }

  subscriptionRemoved(subscription: Subscription): void {
    this.cancelledLag.queueChanged(subscription.queue);
    this.accounts.removeLine(subscription, this.nowUs);
    this.#lines.delete(subscription.number);
    this.#windows.delete(subscription.number);
    this.#wakeups.delete(subscription);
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
    this.cancelledLag.slotChanged(slot);
    this.statusWaiters?.slotChanged(slot, false);
    this.pauseChanged(slot);
    this.expiry.dueChanged(slot, this.nowUs);
  }

  clockCorrected(): void {
    // The times at which records expire are worked out anew in slices; the groups that wait for a date at once.
    this.expiry.rebuild(this.nowUs);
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
    this.cancelledLag.slotChanged(this.#cursors.slot[row]);
    this.watcher?.cursorChanged(row, consumed);
    this.statusWaiters?.slotChanged(this.#cursors.slot[row], false);
    this.expiry.cursorChanged(this.#cursors.slot[row], this.nowUs);
    this.evaluate(row);
  }

  cursorRemoved(row: number): void {
    if (this.#cursors.readiness[row] === readiness.leased) {
      const subscription = this.#state.subscriptionOf(row);
      if (subscription === undefined) this.leasedCount--;
      else this.#leaseEnded(subscription, row);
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
        const row = this.rowOf(subscription, queue.slots[i]);
        if (row >= 0) this.evaluate(row);
      }
    }
  }

  logStartMoved(queue: Queue, slot: number, records: number): void {
    this.cancelledLag.slotChanged(slot);
    this.accounts.countMessages(queue, slot, -records);
    this.expiry.file(queue, slot, this.nowUs);
    this.statusWaiters?.slotChanged(slot, false);
    // A group whose next records were removed goes on with the records that are kept, or has nothing left to get.
    for (let row = this.#partitions.firstCursor[slot]; row >= 0; row = this.#cursors.nextOfSlot[row]) {
      const condition = this.#cursors.readiness[row];
      const isWaiting =
        condition !== readiness.idle && condition !== readiness.leased && condition !== readiness.loading;
      if (isWaiting) this.evaluate(row);
    }
  }

  expiryChanged(queue: Queue): void {
    this.expiry.queueChanged(queue);
  }

  slotsRemoved(queue: Queue, positions: readonly number[]): void {
    this.expiry.slotsRemoved(queue, positions);
    for (const subscription of queue.subscriptions) {
      const line = this.lineOf(subscription);
      const { backfillAt } = line;
      line.backfillAt = backfillAt - positions.filter((position) => position < backfillAt).length;
    }
  }

  limitsChanged(queue: Queue): void {
    for (const subscription of queue.subscriptions) {
      subscription.rateFreeAtUs = changeRate(queue.perSecondMax, subscription.rateFreeAtUs, this.nowUs);
      this.#listener.roomAgain(subscription);
    }
  }

  partitionRemoved(slot: number): void {
    this.cancelledLag.slotRemoved(slot);
    this.accounts.partitionRemoved(slot, this.nowUs);
    this.statusWaiters?.slotChanged(slot, true);
    this.expiry.slotRemoved(slot);
    this.#places.partitionRemoved(slot);
  }

  queueRemoved(queue: Queue): void {
    this.cancelledLag.queueChanged(queue);
    this.expiry.queueRemoved(queue);
    this.accounts.remove(queue);
    for (const subscription of queue.subscriptions) {
      this.#lines.delete(subscription.number);
      this.#windows.delete(subscription.number);
      this.#wakeups.delete(subscription);
    }
    this.#listener.queueRemoved(queue);
  }
}

/** The end of the first hold of its partition that applies to a head; 0 = none does. */
function heldUntilUs(head: Head): number {
  if (head.isLeased) return partitionHolds.leased.untilUs(head);
  for (const hold of partitionHoldList) {
    const untilUs = hold.untilUs(head);
    if (untilUs > head.nowUs) return untilUs;
  }
  return 0;
}
