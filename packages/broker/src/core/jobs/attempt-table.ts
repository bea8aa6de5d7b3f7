/** The latest attempt of each job, with its result. Both are one value on disk, and memory has only its address. */

import { grownFloat64, grownUint8, grownUint32 } from '../state/columns.ts';
import type { Queue } from '../state/queue.ts';
import type { GroupMessage, StoredAttempt } from './job-records.ts';
import { MessageRows, rowsAtFirst } from './message-rows.ts';

export const attemptRowBytes = 56;

export class AttemptTable extends MessageRows {
  /** An attempt has been recorded, so every member of the cluster can read them. */
  isUsed = false;
  /** See `StoredValues.droppedBytes`. */
  droppedBytes = 0;
  #address = new Float64Array(rowsAtFirst);
  #length = new Uint32Array(rowsAtFirst);
  #checksum = new Uint32Array(rowsAtFirst);
  #summaryLength = new Uint32Array(rowsAtFirst);
  #summaryChecksum = new Uint32Array(rowsAtFirst);
  #hasResult = new Uint8Array(rowsAtFirst);
  #queue = new Uint32Array(rowsAtFirst);
  readonly #queues: ReadonlyMap<number, Queue>;

  constructor(queues: ReadonlyMap<number, Queue>) {
    super();
    this.#queues = queues;
  }

  protected grow(capacity: number): void {
    this.#address = grownFloat64(this.#address, capacity);
    this.#length = grownUint32(this.#length, capacity);
    this.#checksum = grownUint32(this.#checksum, capacity);
    this.#summaryLength = grownUint32(this.#summaryLength, capacity);
    this.#summaryChecksum = grownUint32(this.#summaryChecksum, capacity);
    this.#hasResult = grownUint8(this.#hasResult, capacity);
    this.#queue = grownUint32(this.#queue, capacity);
  }

  /** Replaces the job's earlier attempt. `base` is added to the address. */
  put(attempt: StoredAttempt, queue: Queue, base: number): void {
    this.isUsed = true;
    const found = this.find(attempt);
    const row = found < 0 ? this.add(attempt, attempt.offset) : found;
    this.#queue[row] = queue.number;
    this.#address[row] = attempt.address + base;
    this.#checksum[row] = attempt.checksum;
    this.#summaryLength[row] = attempt.summaryLength;
    this.#summaryChecksum[row] = attempt.summaryChecksum;
    this.#hasResult[row] = Number(attempt.hasResult);
    this.#setLength(row, attempt.length);
  }

  override remove(row: number): void {
    this.#setLength(row, 0);
    super.remove(row);
  }

  #setLength(row: number, length: number): void {
    const before = this.#length[row];
    this.#length[row] = length;
    this.droppedBytes += before;
    // The deletion of a queue has taken its bytes off the tenant at once.
    const queue = this.#queues.get(this.#queue[row]);
    if (queue === undefined) return;
    queue.logBytes += length - before;
    queue.owner.bytes += length - before;
  }

  hasResult(message: GroupMessage): boolean {
    const row = this.find(message);
    return row >= 0 && this.#hasResult[row] === 1;
  }

  recordOf(row: number): StoredAttempt {
    return {
      pid: this.pid[row],
      subscription: this.subscription[row],
      offset: this.offset[row],
      hasResult: this.#hasResult[row] === 1,
      address: this.#address[row],
      length: this.#length[row],
      checksum: this.#checksum[row],
      summaryLength: this.#summaryLength[row],
      summaryChecksum: this.#summaryChecksum[row],
    };
  }

  /** For compaction: see `StoredValues.walk`. */
  *walkValues(
    stepRows: number,
    isWanted: (address: number, length: number) => boolean,
    take: (attempt: StoredAttempt) => void,
  ): Generator<void> {
    for (let row = 1; row < this.rowLimit; row++) {
      if (this.#length[row] > 0 && isWanted(this.#address[row], this.#length[row])) take(this.recordOf(row));
      if (row % stepRows === 0) yield;
    }
  }
}
