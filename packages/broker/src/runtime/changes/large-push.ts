/**
 * A push of very many items, or for many queues, decided in parts of a few thousand items, one part per turn, so that other
 * requests are served in between.
 *
 * All items of one partition are in the same part: as with any push, the records of a partition are one append, all or
 * nothing. Partitions are independent of each other, as the contract allows. Reasons to refuse the whole push are
 * checked before the first part; only a queue that becomes full, or a failure, can end the push later. The
 * refusal then has the outcome of each item.
 *
 * In an ordered push, each run of items for one partition is a part. It so gets a stamp of its own, which is the only order that a
 * pack keeps between partitions.
 */
import { limits } from '@lanemq/protocol';
import { type Hasher, hashPushItems, sameBytes } from '../../codec/mod.ts';
import {
  addPart,
  itemStatus,
  type NeedsLoad,
  nameRefusal,
  newOutcome,
  type PushItems,
  type PushOutcome,
  pushHash,
  pushSlice,
  type Refusal,
  somePushed,
  type WholeOutcome,
} from '../../core/mod.ts';
import { type Caller, largePushItems, type Reply } from '../../engine/mod.ts';
import { isNeedsLoad, isRefusal } from '../loop/operations.ts';
import { SlicedOperation, type Unfinished, unfinished } from '../loop/sliced-operation.ts';
import type { TurnBudget } from '../loop/turn-budget.ts';

/** Items hashed, or whose names are checked, in one turn. */
const itemsPerSlice = 16_384;

/** Making a queue takes as long as storing so many items. Each item for another queue than the one before may need it. */
const queueItems = 16;

const { stride } = pushSlice;

/** True for a push that is too long for one turn. */
export function isLargePush(items: PushItems): boolean {
  if (items.count > largePushItems || items.isOrdered) return true;
  if (items.count * queueItems <= largePushItems) return false;
  let queues = 0;
  for (let item = 0; item < items.count; item++) if (!hasQueueOfLast(items, item)) queues++;
  return queues * queueItems > largePushItems;
}

/** True when the item before has the same queue. */
function hasQueueOfLast({ bytes, slices }: PushItems, item: number): boolean {
  if (item === 0) return false;
  const row = item * stride;
  const start = slices[row + pushSlice.queueStart];
  const end = slices[row + pushSlice.queueEnd];
  const last = row - stride;
  return sameBytes(bytes, start, end, bytes, slices[last + pushSlice.queueStart], slices[last + pushSlice.queueEnd]);
}

export interface LargePushHost {
  readonly turnBudget: TurnBudget;
  readonly hasher: Hasher;
  /** A reason to refuse the push whatever its partitions are; null = none. */
  refuseWhole(items: PushItems, caller: Caller): Refusal | null;
  /** Decides a part, whose items are hashed already. */
  decidePart(items: PushItems, caller: Caller): PushOutcome | Refusal | NeedsLoad;
}

export class LargePush extends SlicedOperation<PushOutcome> {
  readonly #host: LargePushHost;
  readonly #items: PushItems;
  readonly #outcome: WholeOutcome;
  #hashed = 0;
  /** A hash of the queue and partition of each item. */
  readonly #places: Uint32Array;
  /** Items for another queue than the one before. */
  #queues = 0;
  #queueHash = 0;
  /** Indexes of the items, part by part, in input order within each; part p begins at starts[p]. */
  #numbers = new Int32Array(0);
  #starts = new Int32Array(0);
  #part = 0;

  constructor(host: LargePushHost, items: PushItems, reply: Reply<PushOutcome>) {
    super(host.turnBudget, reply);
    this.#host = host;
    this.#items = items;
    const { count } = items;
    this.#places = new Uint32Array(count);
    this.#outcome = { ...newOutcome(count), count };
    this.#outcome.statuses.fill(itemStatus.error);
  }

  protected slice(): PushOutcome | Refusal | NeedsLoad | Unfinished {
    if (this.#hashed < this.#items.count) return this.#hash() ?? unfinished;
    if (this.#starts.length === 0) {
      const refusal = this.#host.refuseWhole(this.#items, this.caller);
      if (refusal !== null) return refusal;
      if (this.#items.isAtomic && this.#places.some((place) => place !== this.#places[0])) return notAtomic;
      const { isOrdered, expectedOffsets, count } = this.#items;
      if (isOrdered && (expectedOffsets?.subarray(0, count).some(Number.isNaN) ?? true)) return notRepeatable;
      if (isOrdered) this.#divideInOrder();
      else this.#divide();
      if (this.#hasFullPartition()) return tooManyItems;
    }
    const numbers = this.#numbers.subarray(this.#starts[this.#part], this.#starts[this.#part + 1]);
    if (numbers.length > 0) {
      const outcome = this.#host.decidePart(somePushed(this.#items, numbers, false), this.caller);
      if (isNeedsLoad(outcome)) return outcome;
      if (isRefusal(outcome)) return this.refused(outcome);
      this.changed = true;
      addPart(this.#outcome, outcome, numbers);
    }
    this.#part++;
    return this.#part === this.#starts.length - 1 ? this.#outcome : unfinished;
  }

  protected override refused(refusal: Refusal): Refusal {
    if (!this.changed) return refusal;
    const message = `${refusal.message.replace(/[,:;] nothing was stored$/, '')}; ${inPart}`;
    // The times of delayed messages would need converting between shards.
    return { ...refusal, message, partial: { ...this.#outcome, dues: null } };
  }

  #hash(): Refusal | null {
    const { slices, count } = this.#items;
    const from = this.#hashed;
    this.#hashed = Math.min(count, from + itemsPerSlice);
    for (let row = from * stride; row < this.#hashed * stride; row += stride) {
      const refusal = nameRefusal(
        slices[row + pushSlice.queueEnd] - slices[row + pushSlice.queueStart],
        slices[row + pushSlice.partitionEnd] - slices[row + pushSlice.partitionStart],
        'partition',
      );
      if (refusal !== null) return refusal;
    }
    hashPushItems(this.#items, this.#host.hasher, from, this.#hashed);
    for (let item = from; item < this.#hashed; item++) this.#hashPlace(item);
    return null;
  }

  #hashPlace(item: number): void {
    const { bytes, slices, hashes } = this.#items;
    if (!hasQueueOfLast(this.#items, item)) {
      const { hasher } = this.#host;
      hasher.hash(bytes, slices[item * stride + pushSlice.queueStart], slices[item * stride + pushSlice.queueEnd]);
      this.#queueHash = Math.imul(hasher.low, 31);
      this.#queues++;
    }
    this.#places[item] = hashes[item * pushHash.stride + pushHash.partitionLow] + this.#queueHash;
  }

  /** Divides the items into parts by their places. */
  #divide(): void {
    const { count } = this.#items;
    const parts = Math.ceil((count + this.#queues * queueItems) / largePushItems);
    const partOf = (item: number): number => this.#places[item] % parts;
    const next = new Int32Array(parts + 1);
    for (let item = 0; item < count; item++) next[partOf(item) + 1]++;
    for (let part = 0; part < parts; part++) next[part + 1] += next[part];
    this.#starts = next.slice();
    this.#numbers = new Int32Array(count);
    for (let item = 0; item < count; item++) this.#numbers[next[partOf(item)]++] = item;
  }

  #divideInOrder(): void {
    const places = this.#places;
    this.#numbers = Int32Array.from(places.keys());
    const starts = this.#numbers.filter((item) => places[item] !== places[item - 1]);
    this.#starts = Int32Array.from([...starts, places.length]);
  }

  /** True when one partition has more items than a push may have for it. */
  #hasFullPartition(): boolean {
    for (let part = 0; part < this.#starts.length - 1; part++) {
      const numbers = this.#numbers.subarray(this.#starts[part], this.#starts[part + 1]);
      if (numbers.length <= limits.pushPartitionItemsMax) continue;
      // Such a part is mostly one partition: the map is used only where the partition changes.
      const counts = new Map<number, number>();
      let last = -1;
      let run = 0;
      for (const item of numbers) {
        const place = this.#places[item];
        if (place !== last) {
          counts.set(last, run);
          run = counts.get(place) ?? 0;
          last = place;
        }
        run++;
        if (run > limits.pushPartitionItemsMax) return true;
      }
    }
    return false;
  }
}

const tooManyItems: Refusal = {
  ok: false,
  code: 'bad_body',
  message: `bad push body: more than ${limits.pushPartitionItemsMax} items are for one partition: send them in several pushes`,
};

const notAtomic: Refusal = {
  ok: false,
  code: 'bad_body',
  message:
    'bad push body: it has a condition, and is too large to be stored in several partitions at once: send a transaction, ' +
    'or set required to false if each condition concerns only its own partition',
};

const notRepeatable: Refusal = {
  ok: false,
  code: 'bad_body',
  message: 'bad push body: each item of an ordered push needs an expectedOffset',
};

const inPart =
  'items for other partitions of the same push are stored; when the push is repeated, those with a transactionId ' +
  'return duplicate';
