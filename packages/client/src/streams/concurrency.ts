/** How much of a stream runs at once under `concurrency(n)`. */
import { isShared, type Plan } from './plan.ts';

/** The larger of the two for a join. */
export function concurrencyOf({ branches }: Plan): number {
  return Math.max(1, ...branches.map(({ source }) => Math.floor(source.concurrency)));
}

/**
 * True when each partition has cycles of its own, which overlap. Otherwise one cycle at a time covers all partitions
 * that have arrived: a window after `keyBy` folds their messages in the order in which they were stored.
 */
export function cyclesOverlap(plan: Plan): boolean {
  const mergesInOrder = isShared(plan) && plan.operator !== null && plan.branches.length === 1;
  return concurrencyOf(plan) > 1 && !mergesInOrder;
}

/** Calls `work`, which must not throw, for each item, with at most `limit` calls at once. */
export async function forEachConcurrently<Item>(
  items: Iterable<Item>,
  limit: number,
  work: (item: Item) => Promise<void>,
): Promise<void> {
  const all = [...items];
  let next = 0;
  const slot = async (): Promise<void> => {
    while (next < all.length) await work(all[next++]);
  };
  await Promise.all(Array.from({ length: Math.min(limit, all.length) }, slot));
}

/** Keeps overlapping cycles off each other's keys. The broker would refuse one, but after its functions have run. */
export class KeyLocks {
  readonly #released = new Map<string, Promise<void>>();

  isLocked(name: string): boolean {
    return this.#released.has(name);
  }

  /** Runs `work` with all of the keys. They are taken together, so there is no deadlock. */
  async holding<Result>(names: ReadonlySet<string>, work: () => Promise<Result>): Promise<Result> {
    for (let busy = this.#firstBusy(names); busy !== undefined; busy = this.#firstBusy(names)) await busy;
    let release!: () => void;
    const released = new Promise<void>((resolve) => {
      release = resolve;
    });
    for (const name of names) this.#released.set(name, released);
    try {
      return await work();
    } finally {
      for (const name of names) this.#released.delete(name);
      release();
    }
  }

  #firstBusy(names: ReadonlySet<string>): Promise<void> | undefined {
    if (this.#released.size === 0) return undefined;
    for (const name of names) if (this.#released.has(name)) return this.#released.get(name);
    return undefined;
  }
}
