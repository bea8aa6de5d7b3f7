/** Redriven jobs that have ended. Retention has often passed them, so a row keeps each for `forgetAfterSeconds` from its end. */

import { grownFloat64, grownUint8 } from '../state/columns.ts';
import type { OutcomeRecord, RedriveEndedRecord } from './job-records.ts';
import { MessageRows, rowsAtFirst } from './message-rows.ts';
import { outcomes } from './outcome-table.ts';

export class RedrivenJobs extends MessageRows {
  #untilUs = new Float64Array(rowsAtFirst);
  #outcome = new Uint8Array(rowsAtFirst);
  /** No row ends before this stamp. */
  nextUs = Number.POSITIVE_INFINITY;

  protected grow(capacity: number): void {
    this.#untilUs = grownFloat64(this.#untilUs, capacity);
    this.#outcome = grownUint8(this.#outcome, capacity);
  }

  put(record: RedriveEndedRecord): void {
    const found = this.find(record);
    const row = found < 0 ? this.add(record, record.offset) : found;
    this.#untilUs[row] = record.untilUs;
    this.#outcome[row] = outcomes.indexOf(record.outcome);
    this.nextUs = Math.min(this.nextUs, record.untilUs);
  }

  setOutcome({ pid, subscription, from, to, outcome }: OutcomeRecord): void {
    // In a range, `succeeded` only says that the group gets the messages again. Retention may remove them first.
    const index = outcomes.indexOf(outcome === 'succeeded' ? 'unknown' : outcome);
    for (const row of this.within(pid, from, to + 1)) {
      if (this.subscription[row] === subscription) this.#outcome[row] = index;
    }
  }

  /** True when a row keeps a message of the partition in [from, to). */
  refersTo(pid: number, from: number, to: number): boolean {
    return this.size > 0 && !this.within(pid, from, to).next().done;
  }

  recordOf(row: number): RedriveEndedRecord {
    return { ...this.messageOf(row), outcome: outcomes[this.#outcome[row]], untilUs: this.#untilUs[row] };
  }

  /** Removes the rows that have ended by a stamp. */
  forget(stampUs: number, forgotten: (pid: number, offset: number) => void): void {
    this.nextUs = Number.POSITIVE_INFINITY;
    for (let row = 1; row < this.rowLimit; row++) {
      if (this.subscription[row] === 0) continue;
      if (this.#untilUs[row] > stampUs) this.nextUs = Math.min(this.nextUs, this.#untilUs[row]);
      else {
        forgotten(this.pid[row], this.offset[row]);
        this.remove(row);
      }
    }
  }
}
