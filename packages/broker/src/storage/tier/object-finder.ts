/** Tells from the heads alone which object holds a message. */
import type { SortedPack } from '../packs/sorted-pack.ts';

export interface RunIndex {
  readonly runs: SortedPack;
  /** Size of the object. */
  readonly bytes: number;
}

export class ObjectFinder {
  /** In order of address. Replaced on each change, because searches wait. */
  #objects: readonly RunIndex[] = [];

  add(object: RunIndex): void {
    this.#objects = [...this.#objects, object].sort((a, b) => a.runs.base - b.runs.base);
  }

  remove(base: number, end: number): void {
    this.#objects = this.#objects.filter(({ runs }) => runs.base < base || runs.base >= end);
  }

  /** The base of the first object that does not fit into `bytes` with those from `base` on; Infinity = all do. */
  endOfWindow(base: number, bytes: number): number {
    let sum = 0;
    for (const object of this.#objects) {
      if (object.runs.base < base) continue;
      if (sum > 0 && sum + object.bytes > bytes) return object.runs.base;
      sum += object.bytes;
    }
    return Number.POSITIVE_INFINITY;
  }

  /** The base of the object that holds a record, and the end of the record's run in it. */
  async find(pid: number, offset: number): Promise<{ base: number; endOffset: number } | null> {
    const objects = this.#objects;
    let endOffset = 0;
    const sink = {
      take: (_: number, firstOffset: number, count: number): void => {
        endOffset ||= firstOffset + count;
      },
    };
    for (let low = 0, high = objects.length; low < high;) {
      const middle = (low + high) >>> 1;
      let at = middle;
      while (at < high && !objects[at].runs.mayHold(pid)) at++;
      const place = at === high ? 'before' : await objects[at].runs.findBlock(pid, offset, sink);
      if (place === 'here') return { base: objects[at].runs.base, endOffset };
      if (place === 'before') high = middle;
      else if (place === 'behind') low = at + 1;
      // The partition was deleted. Otherwise the list of partitions has just been read.
      else if (objects[at].runs.mayHold(pid)) return null;
    }
    return null;
  }
}
