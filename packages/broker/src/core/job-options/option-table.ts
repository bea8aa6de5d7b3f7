/** The options of jobs. A row stays until its job is forgotten, and says nothing about whether the job has ended. */
import { jobPriorityMax } from '@lanemq/protocol';
import { MessageRows, probe, rowsAtFirst } from '../jobs/message-rows.ts';
import type { JobPlace } from '../jobs/phases.ts';
import { Heap } from '../readiness/heap.ts';
import { grownFloat64, grownInt32, grownUint8 } from '../state/columns.ts';
import { OrderedRows } from '../state/ordered-rows.ts';
import type { JobOptionsRecord } from './option-records.ts';

export const optionRowBytes = 112;
export const aliasBytes = 8;

/** Options belong to the message, so all rows have the same group. */
const subscription = 1;

export class OptionTable extends MessageRows {
  /** A record of options has been applied, so every member of the cluster can read them. */
  isUsed = false;
  priority = new Int32Array(rowsAtFirst);
  expiresUs = new Float64Array(rowsAtFirst);
  /** The time that the job was rescheduled to; 0 = none. Its due row is gone once that time has come. */
  movedUs = new Float64Array(rowsAtFirst);
  /** See `UniqueJob`. The key is 0 for other jobs. */
  key = new Float64Array(rowsAtFirst);
  firstOffset = new Float64Array(rowsAtFirst);
  firstUs = new Float64Array(rowsAtFirst);
  firstIndex = new Int32Array(rowsAtFirst);
  stampUs = new Float64Array(rowsAtFirst);
  /** A cache: if this job is cancelled, so are the earlier jobs of its key whose first call is at or after this offset. */
  cancelledFrom = new Float64Array(rowsAtFirst);
  heapPlace = new Int32Array(rowsAtFirst);
  /** Rows by the time at which the leader checks whether they have expired. */
  readonly deadlines: Heap = new Heap(this);
  /** By row. A failed job outlives the messages of its other calls, and these hashes then lead to it. */
  readonly aliases = new Map<number, number[]>();
  aliasCount = 0;
  /** 1 = the row is in `#byPriority`. */
  #lendsPriority = new Uint8Array(rowsAtFirst);
  readonly #byPriority = new OrderedRows(
    (a, b) => this.pid[a] - this.pid[b] || this.priority[b] - this.priority[a] || this.offset[a] - this.offset[b],
  );
  readonly #byKey = new OrderedRows(
    (a, b) => this.pid[a] - this.pid[b] || this.key[a] - this.key[b] || this.firstOffset[b] - this.firstOffset[a],
  );

  protected grow(capacity: number): void {
    this.priority = grownInt32(this.priority, capacity);
    this.expiresUs = grownFloat64(this.expiresUs, capacity);
    this.movedUs = grownFloat64(this.movedUs, capacity);
    this.key = grownFloat64(this.key, capacity);
    this.firstOffset = grownFloat64(this.firstOffset, capacity);
    this.firstUs = grownFloat64(this.firstUs, capacity);
    this.firstIndex = grownInt32(this.firstIndex, capacity);
    this.stampUs = grownFloat64(this.stampUs, capacity);
    this.cancelledFrom = grownFloat64(this.cancelledFrom, capacity);
    this.heapPlace = grownInt32(this.heapPlace, capacity);
    this.#lendsPriority = grownUint8(this.#lendsPriority, capacity);
  }

  /** −1 = the message has no options. */
  rowOf(pid: number, offset: number): number {
    return this.find({ pid, subscription, offset });
  }

  /** The partition's first row at or after an offset, or −1. */
  rowFrom(pid: number, offset: number): number {
    return this.next({ pid, subscription }, offset);
  }

  put({ pid, offset, priority, expiresUs, unique, replaces = offset, aliases, movedUs }: JobOptionsRecord): void {
    this.isUsed = true;
    const previous = this.rowOf(pid, replaces);
    movedUs ??= this.movedUsAt(pid, offset);
    const allAliases = this.aliases.get(previous) ?? [];
    if (previous >= 0) this.remove(previous);
    const row = this.add({ pid, subscription }, offset);
    this.priority[row] = priority;
    this.expiresUs[row] = expiresUs;
    this.movedUs[row] = movedUs;
    this.key[row] = unique?.key ?? 0;
    // Most jobs have a partition of their own, and so no job ahead of them to lend a priority to.
    this.#lendsPriority[row] = Number(offset > 0);
    if (offset > 0) this.#byPriority.add(row);
    if (expiresUs > 0) this.deadlines.set(row, expiresUs);
    if (unique === undefined) return;
    this.firstOffset[row] = unique.firstOffset;
    this.cancelledFrom[row] = unique.firstOffset;
    this.firstUs[row] = unique.firstUs;
    this.firstIndex[row] = unique.firstIndex;
    this.stampUs[row] = unique.stampUs;
    this.#byKey.add(row);
    for (const alias of aliases ?? []) allAliases.push(alias);
    if (allAliases.length > 0) this.aliases.set(row, allAliases);
    this.aliasCount += allAliases.length;
  }

  noteMove(pid: number, offset: number, dueUs: number): void {
    if (this.rowOf(pid, offset) < 0) this.put({ pid, offset, priority: 0, expiresUs: 0 });
    this.movedUs[this.rowOf(pid, offset)] = dueUs;
  }

  movedUsAt(pid: number, offset: number): number {
    const row = this.rowOf(pid, offset);
    return row < 0 ? 0 : this.movedUs[row];
  }

  /** By offset, the times of the rescheduled jobs at [from, to); undefined if there are none. */
  movesWithin(pid: number, from: number, to: number): Map<number, number> | undefined {
    let moves: Map<number, number> | undefined;
    for (
      let row = this.rowFrom(pid, from);
      row >= 0 && this.offset[row] < to;
      row = this.rowFrom(pid, this.offset[row] + 1)
    )
      if (this.movedUs[row] > 0) moves = (moves ?? new Map()).set(this.offset[row], this.movedUs[row]);
    return moves;
  }

  /** For a job that was cancelled or has expired. `row` may be −1. */
  stopLending(row: number): void {
    if (row < 0 || this.#lendsPriority[row] === 0) return;
    this.#lendsPriority[row] = 0;
    this.#byPriority.remove(row);
  }

  override remove(row: number): void {
    this.stopLending(row);
    this.deadlines.clear(row);
    if (this.key[row] !== 0) this.#byKey.remove(row);
    this.aliasCount -= this.aliases.get(row)?.length ?? 0;
    this.aliases.delete(row);
    super.remove(row);
  }

  /** The newest job of a key whose first call is at or before an offset; −1 = none. */
  newestWithKey(pid: number, key: number, offset = Number.MAX_SAFE_INTEGER): number {
    this.pid[probe] = pid;
    this.key[probe] = key;
    this.firstOffset[probe] = offset;
    const row = this.#byKey.atOrAfter(probe);
    return row >= 0 && this.pid[row] === pid && this.key[row] === key ? row : -1;
  }

  /** The earliest first call among the unique jobs whose messages come after an offset; Infinity = there are none. */
  firstCallOfJobsAfter(pid: number, offset: number): number {
    let first = Number.POSITIVE_INFINITY;
    this.pid[probe] = pid;
    this.key[probe] = 0;
    this.#byKey.forEachFrom(probe, (row) => {
      if (this.pid[row] !== pid) return false;
      if (this.offset[row] > offset) first = Math.min(first, this.firstOffset[row]);
      return true;
    });
    return first;
  }

  /** The newest job with an alias, among those whose first call is before an offset; −1 = none. It scans the partition's rows. */
  newestWithAlias(pid: number, alias: number, offset: number): number {
    let newest = -1;
    if (offset === 0 || this.aliasCount === 0) return newest;
    for (const row of this.within(pid, 0, Number.POSITIVE_INFINITY))
      if (this.firstOffset[row] < offset && this.aliases.get(row)?.includes(alias)) newest = row;
    return newest;
  }

  /** Undefined unless the job is unique. */
  firstCallOf(pid: number, offset: number): JobPlace | undefined {
    const row = this.rowOf(pid, offset);
    return row < 0 || this.key[row] === 0
      ? undefined
      : { pid, offset: this.firstOffset[row], stampUs: this.firstUs[row] };
  }

  /** Where the unique job with this first call is now. It scans the partition's later rows. */
  placeByFirstCall({ pid, offset }: JobPlace): JobPlace | undefined {
    for (const row of this.within(pid, offset, Number.POSITIVE_INFINITY)) {
      if (this.key[row] !== 0 && this.firstOffset[row] === offset)
        return { pid, offset: this.offset[row], stampUs: this.stampUs[row] };
    }
    return undefined;
  }

  /** A message without options can have a row too, if it was rescheduled, or its lane has a negative priority. */
  hasOptions(pid: number, offset: number): boolean {
    const row = this.rowOf(pid, offset);
    return row >= 0 && (this.priority[row] !== 0 || this.expiresUs[row] > 0 || this.key[row] !== 0);
  }

  priorityAt(pid: number, offset: number): number {
    const row = this.rowOf(pid, offset);
    return row < 0 ? 0 : this.priority[row];
  }

  /** The highest priority up to `max` among the rows from an offset above 0; −Infinity = there is none. */
  highestPriority(pid: number, offset: number, max = jobPriorityMax): number {
    this.pid[probe] = pid;
    this.offset[probe] = offset;
    this.priority[probe] = max;
    for (;;) {
      const row = this.#byPriority.atOrAfter(probe);
      if (row < 0 || this.pid[row] !== pid) return Number.NEGATIVE_INFINITY;
      if (this.offset[row] >= offset) return this.priority[row];
      this.priority[probe] = this.priority[row];
    }
  }

  hasNegativePriority(pid: number): boolean {
    return this.priorityAt(pid, 0) < 0 || Number.isFinite(this.highestPriority(pid, 1, -1));
  }

  recordOf(row: number): JobOptionsRecord {
    const unique = {
      key: this.key[row],
      firstOffset: this.firstOffset[row],
      firstUs: this.firstUs[row],
      firstIndex: this.firstIndex[row],
      stampUs: this.stampUs[row],
    };
    return {
      pid: this.pid[row],
      offset: this.offset[row],
      priority: this.priority[row],
      expiresUs: this.expiresUs[row],
      unique: unique.key === 0 ? undefined : unique,
      movedUs: this.movedUs[row] || undefined,
    };
  }
}
