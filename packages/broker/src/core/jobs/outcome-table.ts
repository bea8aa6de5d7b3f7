/** Ranges of messages that a group has passed without completing them. A row's offset is the last of its range. */

import { grownFloat64, grownUint8 } from '../state/columns.ts';
import type { CursorName, GroupMessage, OutcomeRecord, RecordedOutcome } from './job-records.ts';
import { MessageRows, rowsAtFirst } from './message-rows.ts';

/** Tables store the index of an outcome. */
export const outcomes: readonly RecordedOutcome[] = [
  'succeeded',
  'expired',
  'conflated',
  'skipped',
  'dropped',
  'purged',
  'replayed',
  'unknown',
];

export const outcomeRowBytes = 40;

export class OutcomeTable extends MessageRows {
  from = new Float64Array(rowsAtFirst);
  #outcome = new Uint8Array(rowsAtFirst);
  readonly #countBySubscription = new Map<number, number>();

  protected grow(capacity: number): void {
    this.from = grownFloat64(this.from, capacity);
    this.#outcome = grownUint8(this.#outcome, capacity);
  }

  countOf(subscription: number): number {
    return this.#countBySubscription.get(subscription) ?? 0;
  }

  at(message: GroupMessage): RecordedOutcome | undefined {
    const row = this.next(message, message.offset);
    return row >= 0 && this.from[row] <= message.offset ? outcomes[this.#outcome[row]] : undefined;
  }

  recordOf(row: number): OutcomeRecord {
    const { pid, subscription, offset: to } = this.messageOf(row);
    return { pid, subscription, from: this.from[row], to, outcome: outcomes[this.#outcome[row]] };
  }

  /**
   * Replaces what the range overlaps, and joins it with neighbours of the same outcome. A range that ends before
   * `logStart` may be garbage, which must not affect the result, so it is not joined.
   */
  set(record: OutcomeRecord, logStart: number): void {
    let { from, to } = record;
    const rests: OutcomeRecord[] = [];
    for (let row = this.next(record, from - 1); row >= 0 && this.from[row] <= to + 1;) {
      const old = this.recordOf(row);
      this.remove(row);
      if (old.outcome === record.outcome && Math.min(old.to, record.to) >= logStart) {
        [from, to] = [Math.min(from, old.from), Math.max(to, old.to)];
      } else {
        if (old.from < record.from) rests.push({ ...old, to: Math.min(old.to, record.from - 1) });
        if (old.to > record.to) rests.push({ ...old, from: Math.max(old.from, record.to + 1) });
      }
      row = old.to > record.to ? -1 : this.next(record, old.to + 1);
    }
    for (const each of [...rests, { ...record, from, to }]) this.insert(each);
  }

  /** The range must overlap no other. */
  insert(record: OutcomeRecord): void {
    const row = this.add(record, record.to);
    this.from[row] = record.from;
    this.#outcome[row] = outcomes.indexOf(record.outcome);
    this.#countBySubscription.set(record.subscription, this.countOf(record.subscription) + 1);
  }

  clear(cursor: CursorName): void {
    for (let row = this.next(cursor, 0); row >= 0; row = this.next(cursor, 0)) this.remove(row);
  }

  override remove(row: number): void {
    const subscription = this.subscription[row];
    const count = this.countOf(subscription) - 1;
    if (count === 0) this.#countBySubscription.delete(subscription);
    else this.#countBySubscription.set(subscription, count);
    super.remove(row);
  }
}
