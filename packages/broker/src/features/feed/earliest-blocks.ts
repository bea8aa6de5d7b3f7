/** Chooses the blocks of a window from the rows of an index. */
import type { BrokerState } from '../../core/mod.ts';
import type { BlockLocation, BlockScan } from '../../platform/ports/mod.ts';
import type { WaveBlock } from '../../runtime/store/block-waves.ts';
import type { Selection } from './selection.ts';

/** The cells of a row. As objects, the rows of a large window would cost more in garbage collection than their reading does. */
export const cell = { pid: 0, firstOffset: 1, count: 2, stampUs: 3, address: 4, length: 5 } as const;
const cells = 6;
/** Memory of a block beside its bytes, while its window is being read. */
const rowBytes = 64;

const radix = 2048;
const digitOf = (value: number, unit: number): number => (value / unit) & (radix - 1);

/** The number of sorted values below `value`. */
export function countBefore(sorted: Float64Array, value: number): number {
  let low = 0;
  for (let high = sorted.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (sorted[middle] < value) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Keeps the earliest blocks that fit into a budget, in whatever order they come. It keeps all blocks of a stamp, or none. */
export class EarliestBlocks implements BlockScan {
  readonly fromUs: number;
  endUs: number;
  readonly migratedUs: number;
  readonly queues: readonly number[];
  count = 0;
  /** Of the blocks and their rows. */
  bytes = 0;
  readonly #state: BrokerState;
  readonly #selection: Selection;
  readonly #budgetBytes: number;
  #rows = new Float64Array(16 * cells);
  readonly #blocks: { -readonly [Field in keyof WaveBlock]: WaveBlock[Field] }[] = [];
  #trimsAtBytes: number;
  /** The last partition, and its first offset that is wanted. */
  #pid = 0;
  #start = 0;
  /** No repair has placed a block with this stamp or a later one. */
  readonly #forkedUs: number;
  /** The stamp after the newest block before `#forkedUs` that is certainly no placeholder. */
  #originalsEndUs: number | undefined;

  constructor(state: BrokerState, selection: Selection, fromUs: number, endUs: number, budgetBytes: number) {
    this.fromUs = fromUs;
    this.endUs = endUs;
    this.migratedUs = state.identity.legacyIdsBeforeUs ?? 0;
    this.queues = selection.queues.map(({ number }) => number);
    this.#forkedUs = state.resets.forkedUs ?? Number.POSITIVE_INFINITY;
    this.#state = state;
    this.#selection = selection;
    this.#budgetBytes = budgetBytes;
    this.#trimsAtBytes = 2 * budgetBytes;
  }

  wants(pid: number, { firstOffset, count, stampUs }: BlockLocation): boolean {
    if (stampUs < this.fromUs) return false;
    if (stampUs < this.#forkedUs && stampUs >= (this.#originalsEndUs ?? 0)) {
      const [state, last] = [this.#state, firstOffset + count - 1];
      if (state.isKept(state.slotOf(pid), pid, last) && !state.due.isCancelledAt(pid, last))
        this.#originalsEndUs = stampUs + 1;
    }
    if (pid !== this.#pid) {
      const slot = this.#state.slotOf(pid);
      const isSelected = slot >= 0 && this.#selection.has(slot);
      this.#pid = pid;
      this.#start = isSelected ? this.#state.partitions.logStart[slot] : Number.POSITIVE_INFINITY;
    }
    return firstOffset + count > this.#start;
  }

  take(pid: number, block: BlockLocation): boolean {
    if (!this.wants(pid, block)) return true;
    if (block.stampUs >= this.endUs) return false;
    const at = this.count++ * cells;
    if (at === this.#rows.length) this.#rows = new Float64Array(this.#rows.buffer.transfer(2 * this.#rows.byteLength));
    const rows = this.#rows;
    rows[at + cell.pid] = pid;
    rows[at + cell.firstOffset] = block.firstOffset;
    rows[at + cell.count] = block.count;
    rows[at + cell.stampUs] = block.stampUs;
    rows[at + cell.address] = block.address;
    rows[at + cell.length] = block.length;
    this.bytes += block.length + rowBytes;
    if (this.bytes >= this.#trimsAtBytes) this.trim();
    return true;
  }

  /** A repair stamps a placeholder just before the next message of its partition, which may lie many files later. */
  endOfSource(maxStampUs: number): number | undefined {
    return maxStampUs < this.#forkedUs ? this.#originalsEndUs : maxStampUs + 1;
  }

  /** Lowers `endUs` until the blocks fit, or all have one stamp. */
  trim(): void {
    while (this.bytes > this.#budgetBytes) {
      const stamps = this.sortedBy(cell.stampUs).values;
      if (stamps[0] === stamps.at(-1)) break;
      const fitting = Math.floor((stamps.length * this.#budgetBytes) / this.bytes);
      this.endBefore(stamps[Math.max(fitting, countBefore(stamps, stamps[0] + 1))]);
    }
    this.#trimsAtBytes = 2 * Math.max(this.#budgetBytes, this.bytes);
  }

  endBefore(endUs: number): void {
    if (endUs >= this.endUs) return;
    const [rows, end] = [this.#rows, this.count * cells];
    [this.endUs, this.count, this.bytes] = [endUs, 0, 0];
    for (let at = 0; at < end; at += cells) {
      if (rows[at + cell.stampUs] >= endUs) continue;
      this.bytes += rows[at + cell.length] + rowBytes;
      rows.copyWithin(this.count++ * cells, at, at + cells);
    }
  }

  /** The rows in the order of a column, and their values in it. This radix sort takes a tenth of the time of the built-in one. */
  sortedBy(column: number): { readonly order: Int32Array; readonly values: Float64Array } {
    const { count } = this;
    let [order, values] = [new Int32Array(count), new Float64Array(count)];
    let [least, most, isSorted] = [Number.POSITIVE_INFINITY, 0, true];
    for (let row = 0; row < count; row++) {
      const value = this.#rows[row * cells + column];
      order[row] = row;
      values[row] = value;
      isSorted &&= value >= most;
      least = Math.min(least, value);
      most = Math.max(most, value);
    }
    if (isSorted) return { order, values };
    let [nextOrder, nextValues] = [new Int32Array(count), new Float64Array(count)];
    for (let unit = 1; unit <= most - least; unit *= radix) {
      const starts = new Int32Array(radix + 1);
      for (let i = 0; i < count; i++) starts[digitOf(values[i] - least, unit) + 1]++;
      for (let digit = 1; digit < radix; digit++) starts[digit] += starts[digit - 1];
      for (let i = 0; i < count; i++) {
        const place = starts[digitOf(values[i] - least, unit)]++;
        nextOrder[place] = order[i];
        nextValues[place] = values[i];
      }
      [order, values, nextOrder, nextValues] = [nextOrder, nextValues, order, values];
    }
    return { order, values };
  }

  /** The blocks of these rows, valid until the next call. New objects for each wave would survive into the old generation. */
  blocksAt(wanted: Int32Array): readonly WaveBlock[] {
    const [rows, blocks] = [this.#rows, this.#blocks];
    while (blocks.length < wanted.length)
      blocks.push({ firstOffset: 0, count: 0, stampUs: 0, address: 0, length: 0, pid: 0, at: 0, state: 'planned' });
    blocks.length = wanted.length;
    for (let i = 0; i < wanted.length; i++) {
      const block = blocks[i];
      const at = wanted[i] * cells;
      block.firstOffset = rows[at + cell.firstOffset];
      block.count = rows[at + cell.count];
      block.stampUs = rows[at + cell.stampUs];
      block.address = rows[at + cell.address];
      block.length = rows[at + cell.length];
      block.pid = rows[at + cell.pid];
      block.state = 'planned';
    }
    return blocks;
  }
}
