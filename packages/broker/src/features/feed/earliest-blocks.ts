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
      const stamps = this.sorted(cell.stampUs);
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

  sorted(column: number): Float64Array {
    const values = new Float64Array(this.count);
    let isSorted = true;
    for (let row = 0; row < this.count; row++) {
      values[row] = this.#rows[row * cells + column];
      isSorted &&= row === 0 || values[row - 1] <= values[row];
    }
    return isSorted ? values : values.sort();
  }

  /** The rows in the order of a column. A comparator would take several times as long. */
  orderBy(column: number, sorted = this.sorted(column)): Int32Array {
    const order = new Int32Array(this.count);
    const taken = new Uint32Array(this.count);
    for (let row = 0; row < this.count; row++) {
      const value = this.#rows[row * cells + column];
      const isInPlace = sorted[row] === value && sorted[row - 1] !== value;
      const first = isInPlace ? row : countBefore(sorted, value);
      order[first + taken[first]++] = row;
    }
    return order;
  }

  blockAt(row: number): WaveBlock {
    const [rows, at] = [this.#rows, row * cells];
    return {
      firstOffset: rows[at + cell.firstOffset],
      count: rows[at + cell.count],
      stampUs: rows[at + cell.stampUs],
      address: rows[at + cell.address],
      length: rows[at + cell.length],
      pid: rows[at + cell.pid],
      at: 0,
      state: 'planned',
    };
  }
}
