/** Matches the items of an ack with stored messages, block by block. Items are kept in a hash table, so a message costs one look-up. */
import { assert } from '../assert.ts';
import { type TargetItems, unresolved } from './ack-target-items.ts';
import type { BlockView } from './decision.ts';
import { hasId } from './record-lookup.ts';

export class SpanScan {
  readonly #target: TargetItems;
  /** By hash: 1 + the position of the first item in the bucket; 0 = empty. `#next` links to the others in the same way. */
  #buckets = new Int32Array(64);
  #next = new Int32Array(64);
  #mask = 0;
  /** By index in the current block: 1 = an item names this message by its generated ID. */
  #isNamed = new Uint8Array(64);
  /** Items without an offset. */
  #open = 0;

  constructor(target: TargetItems) {
    this.#target = target;
  }

  /** Searches the offsets [from, to] for the items that have none. False when a block must be loaded; the next run resumes there. */
  run(from: number, to: number): boolean {
    const { context, span } = this.#target;
    const resumedAt = this.#resume(from, to);
    this.#addOpenItems();
    let offset = resumedAt ?? from;
    while (offset <= to && this.#open > 0) {
      const view = context.blocks.open(span.slot, span.pid, offset, to);
      if (view === undefined) {
        this.#save(from, offset);
        return false;
      }
      const start = offset - view.firstOffset;
      assert(start >= 0 && start < view.count, 'a block holds the offset for which it was opened');
      const end = Math.min(view.count, to - view.firstOffset + 1);
      if (this.#matchOwnIds(view, start, end)) this.#matchGeneratedIds(view, start, end);
      offset = view.firstOffset + view.count;
    }
    // The ack may be decided again, when the first blocks have left memory.
    if (resumedAt !== null) this.#save(from, Math.min(offset, to + 1));
    return true;
  }

  /**
   * Resolves an ack that names each delivered message once and in order, as most do. False: it is not one, and nothing is resolved.
   *
   * Only fingerprints are compared, so no block is expanded. That is exact here: when all of them match, an ID could be mistaken
   * only for one in the same lease with the same fingerprint, and only if the client had also exchanged the two.
   */
  matchesInOrder(): boolean {
    const target = this.#target;
    const { context, span, offsets, count } = target;
    const { hashes } = target.items;
    if (span.delivered !== 'each' || count !== span.to - span.from + 1 || context.blocks.searches.size > 0)
      return false;
    const { due } = context.state;
    for (let i = 0; i < count;) {
      const view = context.blocks.open(span.slot, span.pid, span.from + i, span.to);
      if (view === undefined) return false;
      for (let index = span.from + i - view.firstOffset; index < view.count && i < count; index++, i++) {
        const item = target.itemAt(i);
        const high = view.hashHigh(index);
        const low = view.hashLow(index);
        if (high !== 0 || low !== 0) {
          if (hashes[item * 2] !== high || hashes[item * 2 + 1] !== low) return false;
          continue;
        }
        const id = target.generatedIdOf(item);
        if (id?.stampUs !== view.stampUs || id.index !== index) return false;
        if (due.size > 0 && due.withdrawalAt(span.pid, span.from + i) === 'merged') return false;
      }
    }
    for (let i = 0; i < count; i++) offsets[i] = span.from + i;
    return true;
  }

  /** Items that name an ID more often than it was delivered mean the last message that has it. */
  resolveRepeats(): void {
    const target = this.#target;
    const { offsets } = target;
    this.#clear();
    for (let i = 0; i < target.count; i++) {
      if (offsets[i] !== unresolved) {
        this.#add(i);
        continue;
      }
      let other = this.#buckets[this.#bucketOf(i)] - 1;
      while (other >= 0 && !target.haveSameId(target.itemAt(i), target.itemAt(other))) other = this.#next[other] - 1;
      if (other >= 0) offsets[i] = offsets[other];
    }
  }

  // The progress of a search that had to wait for the disk

  /** The same each time the ack is decided. The end of the span is left out, because it may have moved. */
  #searchKey(from: number): string {
    const { span, numbers } = this.#target;
    return `${span.pid}:${from}:${numbers.call}:${numbers.begin}`;
  }

  /** Takes over the offsets of an earlier run, and returns where it stopped; null = there was none. */
  #resume(from: number, to: number): number | null {
    const { context, offsets } = this.#target;
    const { searches } = context.blocks;
    const search = searches.size === 0 ? undefined : searches.get(this.#searchKey(from));
    if (search === undefined || search.next > to + 1) return null;
    offsets.set(search.offsets);
    return search.next;
  }

  #save(from: number, next: number): void {
    const { context, offsets, count } = this.#target;
    context.blocks.searches.set(this.#searchKey(from), { next, offsets: offsets.slice(0, count) });
  }

  // The hash table

  #clear(): void {
    let size = 4;
    while (size < this.#target.count * 2) size *= 2;
    if (this.#buckets.length < size) {
      this.#buckets = new Int32Array(size);
      this.#next = new Int32Array(size);
    }
    this.#buckets.fill(0, 0, size);
    this.#mask = size - 1;
  }

  #bucketOf(position: number): number {
    return this.#target.items.hashes[this.#target.itemAt(position) * 2 + 1] & this.#mask;
  }

  #add(position: number): void {
    const bucket = this.#bucketOf(position);
    this.#next[position] = this.#buckets[bucket];
    this.#buckets[bucket] = position + 1;
  }

  /** Adds them from the last, so that each bucket lists its items in the order of the request. */
  #addOpenItems(): void {
    const { offsets, count } = this.#target;
    this.#clear();
    this.#open = 0;
    for (let i = count - 1; i >= 0; i--) {
      if (offsets[i] !== unresolved) continue;
      this.#add(i);
      this.#open++;
    }
  }

  // One block, at the indexes [start, end)

  /** Matches the messages that were pushed with a `transactionId`. True when there are others. */
  #matchOwnIds(view: BlockView, start: number, end: number): boolean {
    let hasGenerated = false;
    for (let index = start; index < end; index++) {
      const high = view.hashHigh(index);
      const low = view.hashLow(index);
      if (high === 0 && low === 0) hasGenerated = true;
      else this.#matchOwnId(view, index, high, low);
    }
    return hasGenerated;
  }

  #matchOwnId(view: BlockView, index: number, high: number, low: number): void {
    const target = this.#target;
    const { bytes, ends, hashes } = target.items;
    const bucket = low & this.#mask;
    let previous = -1;
    for (let i = this.#buckets[bucket] - 1; i >= 0; i = this.#next[i] - 1) {
      const item = target.itemAt(i);
      // An item stays in the table when it is resolved as a generated ID.
      const isCandidate = target.offsets[i] === unresolved && hashes[item * 2 + 1] === low && hashes[item * 2] === high;
      if (!isCandidate || !hasId(view, index, bytes, ends[item], ends[item + 1])) {
        previous = i;
        continue;
      }
      this.#resolve(i, view.firstOffset + index);
      if (previous < 0) this.#buckets[bucket] = this.#next[i];
      else this.#next[previous] = this.#next[i];
      if (target.span.delivered === 'each') return;
    }
  }

  /** A generated ID has no stored hash, but names its block and its index. */
  #matchGeneratedIds(view: BlockView, start: number, end: number): void {
    const target = this.#target;
    if (this.#isNamed.length < end) this.#isNamed = new Uint8Array(2 * end);
    const isNamed = this.#isNamed.fill(0, 0, end);
    for (let i = 0; i < target.count; i++) {
      const id = target.offsets[i] === unresolved ? target.generatedIdOf(target.itemAt(i)) : null;
      if (id === null || id.stampUs !== view.stampUs || id.index < start || id.index >= end) continue;
      if (view.hashHigh(id.index) !== 0 || view.hashLow(id.index) !== 0) continue;
      // The ID has passed to a later call of a debounced job.
      if (target.context.state.due.withdrawalAt(view.pid, view.firstOffset + id.index) === 'merged') continue;
      // A later message may have this ID as its own.
      if (target.span.delivered === 'each' && isNamed[id.index] === 1) continue;
      isNamed[id.index] = 1;
      this.#resolve(i, view.firstOffset + id.index);
    }
  }

  #resolve(position: number, offset: number): void {
    const { offsets, span } = this.#target;
    assert(offsets[position] === unresolved, 'an item names one message');
    assert(offset >= span.from && offset <= span.to, 'a scan stays inside its span');
    offsets[position] = offset;
    this.#open--;
  }
}
