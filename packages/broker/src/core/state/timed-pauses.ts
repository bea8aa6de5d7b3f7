/** Pauses that end by themselves, by their end. Derived from the state; may hold those of deleted queues and groups. */
import { Deadlines } from '../readiness/deadlines.ts';
import type { AccountRecord } from '../record-kinds.ts';
import { grownInt32, RowAllocator } from './columns.ts';
import type { Queue, Subscription } from './queue.ts';

/** A queue, a group, an account, or the partition with this pid. */
export type Paused = Queue | Subscription | AccountRecord | number;

export class TimedPauses {
  /** For the heap: the place of each row. */
  deadlineAt: Int32Array = new Int32Array(16);
  readonly #heap = new Deadlines(this);
  readonly #rows = new RowAllocator();
  readonly #rowOf = new Map<Paused, number>();
  readonly #paused: Paused[] = [];

  /** The earliest end, in microseconds since 1970; Infinity if there is none. */
  get nextTimeUs(): number {
    return this.#heap.nextUs;
  }

  /** `untilTimeUs` 0: there is no pause, or it has no end. */
  set(paused: Paused, untilTimeUs: number): void {
    const known = this.#rowOf.get(paused);
    if (known !== undefined) {
      this.#heap.clear(known);
      this.#rowOf.delete(paused);
      this.#paused[known] = 0;
      this.#rows.give(known);
    }
    if (untilTimeUs === 0) return;
    const row = this.#rows.take();
    if (row === this.deadlineAt.length) this.deadlineAt = grownInt32(this.deadlineAt, row * 2);
    this.#rowOf.set(paused, row);
    this.#paused[row] = paused;
    this.#heap.set(row, untilTimeUs);
  }

  /** Removes and returns a pause that has ended by this time. */
  take(timeUs: number): Paused | undefined {
    const row = this.#heap.take(timeUs);
    if (row < 0) return undefined;
    const paused = this.#paused[row];
    this.set(paused, 0);
    return paused;
  }
}
