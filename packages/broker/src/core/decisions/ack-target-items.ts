/** The items of one target of an ack, and the offsets that have been found for them. */
import { type IdParts, parseId, resemblesId } from '../ids.ts';
import type { ItemNumbers } from './ack-targets.ts';
import type { AckItems } from './commands.ts';
import type { DecisionContext } from './decision.ts';

/** Offset of an item that names no known message. */
export const unresolved = -1;

/** The messages that an ack may settle. */
export interface Span {
  readonly slot: number;
  readonly pid: number;
  /** Offsets, both inclusive. */
  readonly from: number;
  readonly to: number;
  /**
   * `each`: every message was delivered, so items with the same ID name one message after the other. `newest`: only the last
   * was. `unknown`: items with the same ID name the same message.
   */
  readonly delivered: 'each' | 'newest' | 'unknown';
}

export class TargetItems {
  context!: DecisionContext;
  items!: AckItems;
  numbers!: ItemNumbers;
  span!: Span;
  count = 0;
  /** By position in the target. */
  offsets = new Float64Array(64);
  readonly #id: IdParts = { stampUs: 0, number: 0, index: 0 };

  begin(context: DecisionContext, items: AckItems, numbers: ItemNumbers, span: Span): void {
    this.context = context;
    this.items = items;
    this.numbers = numbers;
    this.span = span;
    this.count = numbers.count;
    if (this.count > this.offsets.length) this.offsets = new Float64Array(this.count * 2);
    this.offsets.fill(unresolved, 0, this.count);
  }

  get isResolved(): boolean {
    for (let i = 0; i < this.count; i++) if (this.offsets[i] === unresolved) return false;
    return true;
  }

  /** The number in the whole ack of the item at this position. */
  itemAt(position: number): number {
    return this.numbers.order[this.numbers.begin + position];
  }

  /** Null unless the broker generated the item's ID for this partition. The result is reused by the next call. */
  generatedIdOf(item: number): Readonly<IdParts> | null {
    const { identity } = this.context.state;
    const { bytes, ends } = this.items;
    const { pid } = this.span;
    if (!resemblesId(identity, pid, bytes, ends[item], ends[item + 1])) return null;
    return parseId(identity, bytes, ends[item], ends[item + 1], this.#id) && this.#id.number === pid ? this.#id : null;
  }

  haveSameId(a: number, b: number): boolean {
    const { bytes, ends, hashes } = this.items;
    if (hashes[a * 2] !== hashes[b * 2] || hashes[a * 2 + 1] !== hashes[b * 2 + 1]) return false;
    if (ends[a + 1] - ends[a] !== ends[b + 1] - ends[b]) return false;
    for (let p = ends[a], q = ends[b]; p < ends[a + 1]; p++, q++) if (bytes[p] !== bytes[q]) return false;
    return true;
  }
}
