/**
 * Dead letters: rows that refer to a record by (pid, offset). The payload stays in the log, so code that gives log
 * space back first asks here which records are still referred to.
 *
 * The rows stand in four orders, each of which finds one by a binary search: as they were filed, by queue, by group of a queue, and
 * by record. The rows of a deleted queue disappear at once; `collectGarbage` gives back their memory in slices.
 */
import type { DeadLetterRecord } from '../record-kinds.ts';
import { DeadLetterRows, probe } from './dead-letter-rows.ts';
import { OrderedRows } from './ordered-rows.ts';

/** Rows that a page looks at before it yields to other operations. */
const pageStep = 500;
/** A filter may read the whole error. This many characters cost as much as a row. */
const comparedErrorLength = 256;

/** Selects rows by queue and group; null = all queues, or all groups. A group without a queue looks at every row. */
export interface LetterSelection {
  readonly queueNumber: number | null;
  readonly group: string | null;
  /** Without a queue: whether rows of the queue with this number are meant. Missing = those of all queues. */
  readonly isWanted?: (queueNumber: number) => boolean;
  /** A further condition of a page; missing = none. All rows are then looked at, to count those that match. */
  readonly matches?: (row: DeadLetterRecord) => boolean;
}

/** Place in a walk: the last row that was visited; the start is {stampUs: -1, index: 0}. */
export interface LetterPlace {
  stampUs: number;
  index: number;
}

/** What a row that was removed referred to. */
export interface RemovedLetter {
  readonly queueNumber: number;
  readonly pid: number;
  readonly offset: number;
}

/** Numbers of rows. */
interface QueueCounts {
  live: number;
  /** By number of the group's name. */
  readonly groups: Map<number, number>;
}

/** Instead of a group's number: rows of all groups are sought. */
const everyGroup = -1;

export class DeadLetters {
  readonly #rows = new DeadLetterRows();
  readonly #filed = new OrderedRows((a, b) => this.#compareFiled(a, b));
  readonly #byQueue = new OrderedRows((a, b) => this.#compareQueues(a, b) || this.#compareFiled(a, b));
  readonly #byGroup = new OrderedRows(
    (a, b) => this.#compareQueues(a, b) || this.#rows.group[a] - this.#rows.group[b] || this.#compareFiled(a, b),
  );
  readonly #byRecord = new OrderedRows(
    (a, b) =>
      this.#rows.pid[a] - this.#rows.pid[b] || this.#rows.offset[a] - this.#rows.offset[b] || this.#compareFiled(a, b),
  );
  readonly #queues = new Map<number, QueueCounts>();
  /** Numbers of deleted queues that still have rows here. */
  readonly #removedQueues = new Set<number>();
  #count = 0;

  get textBytes(): number {
    return this.#rows.textBytes;
  }

  get count(): number {
    return this.#count;
  }

  #compareFiled(a: number, b: number): number {
    const { stampUs, index } = this.#rows;
    return stampUs[a] - stampUs[b] || index[a] - index[b];
  }

  #compareQueues(a: number, b: number): number {
    return this.#rows.queueNumber[a] - this.#rows.queueNumber[b];
  }

  #isLive(row: number): boolean {
    return this.#removedQueues.size === 0 || !this.#removedQueues.has(this.#rows.queueNumber[row]);
  }

  add(record: DeadLetterRecord): void {
    const row = this.#rows.add(record);
    this.#filed.add(row);
    this.#byQueue.add(row);
    this.#byGroup.add(row);
    this.#byRecord.add(row);
    const group = this.#rows.group[row];
    let queue = this.#queues.get(record.queueNumber);
    if (queue === undefined) {
      queue = { live: 0, groups: new Map() };
      this.#queues.set(record.queueNumber, queue);
    }
    queue.live++;
    queue.groups.set(group, (queue.groups.get(group) ?? 0) + 1);
    this.#count++;
  }

  #drop(row: number): void {
    this.#filed.remove(row);
    this.#byQueue.remove(row);
    this.#byGroup.remove(row);
    this.#byRecord.remove(row);
    this.#rows.remove(row);
  }

  /** The row with this id, or −1. */
  #find(stampUs: number, index: number): number {
    this.#seekFiled(stampUs, index);
    const row = this.#filed.atOrAfter(probe);
    return row >= 0 && this.#compareFiled(row, probe) === 0 && this.#isLive(row) ? row : -1;
  }

  #seekFiled(stampUs: number, index: number): void {
    this.#rows.stampUs[probe] = stampUs;
    this.#rows.index[probe] = index;
  }

  #seekRecord(pid: number, offset: number): void {
    this.#rows.pid[probe] = pid;
    this.#rows.offset[probe] = offset;
    this.#seekFiled(0, 0);
  }

  /** The row with this id, or undefined. */
  get(stampUs: number, pid: number, index: number): DeadLetterRecord | undefined {
    const row = this.#find(stampUs, index);
    return row >= 0 && this.#rows.pid[row] === pid ? this.#rows.record(row) : undefined;
  }

  /** Removes a row; undefined when there is none. */
  remove(stampUs: number, index: number): RemovedLetter | undefined {
    const row = this.#find(stampUs, index);
    if (row < 0) return undefined;
    const { queueNumber, group, pid, offset } = this.#rows;
    const removed = { queueNumber: queueNumber[row], pid: pid[row], offset: offset[row] };
    const queue = this.#queues.get(removed.queueNumber) as QueueCounts;
    const left = (queue.groups.get(group[row]) as number) - 1;
    if (left === 0) queue.groups.delete(group[row]);
    else queue.groups.set(group[row], left);
    if (--queue.live === 0) this.#queues.delete(removed.queueNumber);
    this.#count--;
    this.#drop(row);
    return removed;
  }

  removeQueue(queueNumber: number): void {
    const queue = this.#queues.get(queueNumber);
    if (queue === undefined) return;
    this.#queues.delete(queueNumber);
    this.#removedQueues.add(queueNumber);
    this.#count -= queue.live;
  }

  get hasGarbage(): boolean {
    return this.#removedQueues.size > 0;
  }

  /** Gives back the memory of up to `max` rows of deleted queues. */
  collectGarbage(max: number): void {
    let left = max;
    for (const queueNumber of this.#removedQueues) {
      for (; left > 0; left--) {
        this.#rows.queueNumber[probe] = queueNumber;
        this.#seekFiled(0, 0);
        const row = this.#byQueue.atOrAfter(probe);
        if (row < 0 || this.#rows.queueNumber[row] !== queueNumber) {
          this.#removedQueues.delete(queueNumber);
          break;
        }
        this.#drop(row);
      }
      if (left === 0) return;
    }
  }

  /** All rows as they were filed. Rows may be added and removed meanwhile. */
  *all(): Generator<DeadLetterRecord> {
    const place: LetterPlace = { stampUs: -1, index: 0 };
    for (;;) {
      this.#seekFiled(place.stampUs, place.index + 1);
      const row = this.#filed.atOrAfter(probe);
      if (row < 0) return;
      this.#moveTo(place, row);
      if (this.#isLive(row)) yield this.#rows.record(row);
    }
  }

  #moveTo(place: LetterPlace, row: number): void {
    place.stampUs = this.#rows.stampUs[row];
    place.index = this.#rows.index[row];
  }

  /** The order in which the selected rows stand side by side, with the probe among them; null = there are none. */
  #orderOf({ queueNumber, group }: LetterSelection): OrderedRows | null {
    const number = group === null ? everyGroup : this.#rows.groups.find(group);
    if (group !== null && number < 0) return null;
    this.#rows.group[probe] = number;
    if (queueNumber === null) return this.#filed;
    if (!this.#queues.has(queueNumber)) return null;
    this.#rows.queueNumber[probe] = queueNumber;
    return group === null ? this.#byQueue : this.#byGroup;
  }

  #isOfProbedGroup(row: number): boolean {
    const { group } = this.#rows;
    return group[probe] === everyGroup || group[row] === group[probe];
  }

  /** False for a row behind the selected ones, in the order of the selection. */
  #isInside({ queueNumber }: LetterSelection, row: number): boolean {
    return queueNumber === null || (this.#rows.queueNumber[row] === queueNumber && this.#isOfProbedGroup(row));
  }

  /** Of all rows as they were filed, those of a group and of the wanted queues are selected. */
  #isSelected({ queueNumber, isWanted }: LetterSelection, row: number): boolean {
    if (!this.#isLive(row)) return false;
    return queueNumber !== null || (this.#isOfProbedGroup(row) && isWanted?.(this.#rows.queueNumber[row]) !== false);
  }

  /** Number of selected rows. Without a queue they are summed over all queues. */
  countOf({ queueNumber, group, isWanted }: LetterSelection): number {
    const number = group === null ? -1 : this.#rows.groups.find(group);
    if (group !== null && number < 0) return 0;
    const of = (queue: QueueCounts | undefined): number =>
      (group === null ? queue?.live : queue?.groups.get(number)) ?? 0;
    if (queueNumber !== null) return of(this.#queues.get(queueNumber));
    let count = 0;
    for (const [each, queue] of this.#queues) if (isWanted?.(each) !== false) count += of(queue);
    return count;
  }

  /**
   * A page of the selected rows, newest first, with the total number of selected rows. Yields the number of rows
   * looked at since the last yield; rows may be added and removed between two steps.
   */
  *page(
    selection: LetterSelection,
    offset: number,
    limit: number,
  ): Generator<number, { rows: DeadLetterRecord[]; total: number }, undefined> {
    const rows: DeadLetterRecord[] = [];
    const total = this.countOf(selection);
    const { matches } = selection;
    const place: LetterPlace = { stampUs: Number.POSITIVE_INFINITY, index: 0 };
    let passed = 0;
    let isOver = total === 0;
    while (!isOver && (matches !== undefined || rows.length < limit) && passed < total) {
      const order = this.#orderOf(selection);
      if (order === null) break;
      this.#seekFiled(place.stampUs, place.index);
      let looked = 0;
      isOver = true;
      order.forEachBackFrom(probe, (row) => {
        if (!this.#isInside(selection, row)) return false;
        if (this.#compareFiled(row, probe) === 0) return true;
        if (looked >= pageStep || (matches === undefined && rows.length === limit)) {
          isOver = false;
          return false;
        }
        looked++;
        this.#moveTo(place, row);
        if (!this.#isSelected(selection, row)) return true;
        if (matches !== undefined) {
          const record = this.#rows.record(row);
          looked += Math.floor(record.error.length / comparedErrorLength);
          if (!matches(record)) return true;
        }
        if (passed++ >= offset && rows.length < limit) rows.push(this.#rows.record(row));
        return true;
      });
      if (!isOver) yield looked;
    }
    return { rows, total: matches === undefined ? total : passed };
  }

  /**
   * Visits rows as they were filed, starting after `place`, which is moved along. Ends after `max` steps, or when `visit`
   * returns false; it may remove rows. Returns true when the end was reached.
   */
  walk(
    selection: LetterSelection,
    place: LetterPlace,
    max: number,
    visit: (record: DeadLetterRecord) => boolean,
  ): boolean {
    for (let left = max; ; left--) {
      const order = this.#orderOf(selection);
      if (order === null) return true;
      this.#seekFiled(place.stampUs, place.index + 1);
      const row = order.atOrAfter(probe);
      if (row < 0 || !this.#isInside(selection, row)) return true;
      if (left <= 0) return false;
      this.#moveTo(place, row);
      if (this.#isSelected(selection, row) && !visit(this.#rows.record(row))) left = 1;
    }
  }

  /** Visits the rows of a partition by offset, from `offset` on, until `visit` returns false. */
  #forEachOf(pid: number, offset: number, visit: (row: number) => boolean): void {
    this.#seekRecord(pid, offset);
    this.#byRecord.forEachFrom(probe, (row) => this.#rows.pid[row] === pid && (!this.#isLive(row) || visit(row)));
  }

  /** True when a dead letter refers to a record of the partition in [from, to). */
  refersTo(pid: number, from: number, to: number): boolean {
    let isThere = false;
    this.#forEachOf(pid, from, (row) => {
      isThere = this.#rows.offset[row] < to;
      return false;
    });
    return isThere;
  }

  /** Number of dead letters of a partition; of one group, if it is named. */
  countOfPid(pid: number, group: string | null = null): number {
    const number = group === null ? -1 : this.#rows.groups.find(group);
    if (group !== null && number < 0) return 0;
    let count = 0;
    this.#forEachOf(pid, 0, (row) => {
      if (number < 0 || this.#rows.group[row] === number) count++;
      return true;
    });
    return count;
  }

  /** Up to `max` dead letters of a partition. */
  someOfPid(pid: number, max: number): DeadLetterRecord[] {
    const rows: DeadLetterRecord[] = [];
    this.#forEachOf(pid, 0, (row) => rows.push(this.#rows.record(row)) < max);
    return rows;
  }

  /** Dead letters of one group among the records of a partition in [from, to). */
  rowsIn(pid: number, group: string, from: number, to: number): DeadLetterRecord[] {
    const rows: DeadLetterRecord[] = [];
    const number = this.#rows.groups.find(group);
    this.#forEachOf(pid, from, (row) => {
      if (this.#rows.offset[row] >= to) return false;
      if (this.#rows.group[row] === number) rows.push(this.#rows.record(row));
      return true;
    });
    return rows;
  }

  /** Dead letters of one record, one per group, in the order in which they were filed. */
  rowsAt(pid: number, offset: number): DeadLetterRecord[] {
    const rows: DeadLetterRecord[] = [];
    this.#forEachOf(pid, offset, (row) => {
      if (this.#rows.offset[row] !== offset) return false;
      rows.push(this.#rows.record(row));
      return true;
    });
    return rows;
  }

  /** Dead letters of a partition whose transactionId has this hash, or that know no hash. */
  rowsWithId(pid: number, idHigh: number, idLow: number): DeadLetterRecord[] {
    const rows: DeadLetterRecord[] = [];
    this.#forEachOf(pid, 0, (row) => {
      if (this.#rows.mayHaveId(row, idHigh, idLow)) rows.push(this.#rows.record(row));
      return true;
    });
    return rows;
  }
}
