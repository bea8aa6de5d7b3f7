/** Pauses that end by themselves, by their end. Derived from the state; may hold those of deleted queues and groups. */
import { Heap } from '../readiness/heap.ts';
import type { AccountRecord } from '../record-kinds.ts';
import { grownInt32, RowAllocator } from './columns.ts';
import type { Queue, Subscription } from './queue.ts';

/** A queue, a group, an account, or the partition with this pid. */
export type Paused = Queue | Subscription | AccountRecord | number;

export class TimedPauses {
  /** For the heap: the place of each row. */
  heapPlace: Int32Array = new Int32Array(16);
  readonly #heap = new Heap(this);
  readonly #rows = new RowAllocator();
  readonly #rowOf = new Map<Paused, number>();
  readonly #paused: Paused[] = [];

  /** The earliest end, in microseconds since 1970; Infinity if there is none. */
  get nextTimeUs(): number {
    return this.#heap.minKey;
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
    if (row === this.heapPlace.length) this.heapPlace = grownInt32(this.heapPlace, row * 2);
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
