/**
 * Brings blocks into the order of their stamps.
 *
 * Segments and packs each cover one range of the log, so their stamps do not overlap. But a pack is sorted by partition, and the
 * blocks of one page lie in as many chunks as it has partitions. Reading page by page would unpack a chunk for every message.
 * So pages are cut from a **window**: a copy of all selected blocks of one segment or pack between two stamps. A reader's first
 * window is as small as its page, and each further one is larger, so that a long read unpacks each chunk only a few times.
 *
 * The index says which blocks are selected, so the payloads of other queues are never read. A window may outlive the deletion of
 * its messages: whoever reads it must ask the state.
 */
import type { BlockLocation, BlockScan } from '../../platform/ports/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import type { WaveBlock } from '../../runtime/store/block-waves.ts';
import { StoreDamage } from '../../runtime/store/store-access.ts';
import { offsetReads } from '../fetch/offset-reads.ts';
import { perSession } from '../operation.ts';
import type { Selection } from './selection.ts';

const mebibyte = 1024 * 1024;
const windowLimits = {
  bytesMin: 64 * 1024,
  bytesMax: 32 * mebibyte,
  growth: 8,
  /** A small block counts as this many bytes, which bounds the blocks in a window. */
  blockBytesMin: 192,
  /** Of all windows that wait for their reader's next request. */
  keptBytes: 96 * mebibyte,
  keptCount: 64,
  keptMs: 10_000,
} as const;

export interface Window {
  readonly key: string;
  /** It has every selected block with a stamp from `fromUs` to before `endUs`. */
  readonly fromUs: number;
  readonly endUs: number;
  readonly budgetBytes: number;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** The stamp of each block, ascending, and its index in `bytes`. */
  readonly stamps: Float64Array;
  readonly starts: Uint32Array;
}

/** The number of stamps below `stampUs`. */
export function countBefore(stamps: Float64Array, stampUs: number): number {
  let low = 0;
  for (let high = stamps.length; low < high;) {
    const middle = (low + high) >>> 1;
    if (stamps[middle] < stampUs) low = middle + 1;
    else high = middle;
  }
  return low;
}

function sortedStamps(blocks: readonly WaveBlock[]): Float64Array {
  const stamps = new Float64Array(blocks.length);
  for (let i = 0; i < blocks.length; i++) stamps[i] = blocks[i].stampUs;
  return stamps.sort();
}

const weightOf = ({ length }: BlockLocation): number => Math.max(length, windowLimits.blockBytesMin);

/** Keeps the earliest blocks that fit into a budget, in whatever order they come. It keeps all blocks of a stamp, or none. */
class EarliestBlocks implements BlockScan {
  readonly fromUs: number;
  endUs: number;
  readonly queues: readonly number[];
  blocks: WaveBlock[] = [];
  readonly #session: Session;
  readonly #selection: Selection;
  readonly #budgetBytes: number;
  #bytes = 0;
  #trimsAtBytes: number;
  /** The last partition, and its first offset that is wanted. */
  #pid = 0;
  #start = 0;

  constructor(session: Session, selection: Selection, fromUs: number, endUs: number, budgetBytes: number) {
    this.fromUs = fromUs;
    this.endUs = endUs;
    this.queues = selection.queues.map(({ number }) => number);
    this.#session = session;
    this.#selection = selection;
    this.#budgetBytes = budgetBytes;
    this.#trimsAtBytes = 2 * budgetBytes;
  }

  wants(pid: number, { firstOffset, count, stampUs }: BlockLocation): boolean {
    if (stampUs < this.fromUs) return false;
    if (pid !== this.#pid) {
      const { state } = this.#session;
      const slot = state.slotOf(pid);
      this.#pid = pid;
      this.#start = slot >= 0 && this.#selection.has(slot) ? state.partitions.logStart[slot] : Number.POSITIVE_INFINITY;
    }
    return firstOffset + count > this.#start;
  }

  take(pid: number, block: BlockLocation): boolean {
    if (!this.wants(pid, block)) return true;
    const { firstOffset, count, stampUs, address, length } = block;
    if (stampUs >= this.endUs) return false;
    this.blocks.push({ firstOffset, count, stampUs, address, length, pid, at: 0, state: 'planned' });
    this.#bytes += weightOf(block);
    if (this.#bytes >= this.#trimsAtBytes) this.trim();
    return true;
  }

  /** Lowers `endUs` until the blocks fit, or all have one stamp. */
  trim(): void {
    while (this.#bytes > this.#budgetBytes) {
      const stamps = sortedStamps(this.blocks);
      if (stamps[0] === stamps.at(-1)) break;
      const fitting = Math.floor((stamps.length * this.#budgetBytes) / this.#bytes);
      this.endBefore(stamps[Math.max(fitting, countBefore(stamps, stamps[0] + 1))]);
    }
    this.#trimsAtBytes = 2 * Math.max(this.#budgetBytes, this.#bytes);
  }

  endBefore(endUs: number): void {
    if (endUs >= this.endUs) return;
    this.endUs = endUs;
    this.blocks = this.blocks.filter(({ stampUs }) => stampUs < endUs);
    this.#bytes = this.blocks.reduce((sum, block) => sum + weightOf(block), 0);
  }
}

class Windows {
  readonly #session: Session;
  /** Least recently used first, each with the function that cancels its expiry. */
  readonly #kept = new Map<Window, () => void>();

  constructor(session: Session) {
    this.#session = session;
  }

  /**
   * A window that has the stamp `fromUs`. Rejects with StoreDamage if a block of that stamp is corrupt.
   *
   * @param endUs every entry with an earlier stamp is durable
   */
  async from(selection: Selection, fromUs: number, endUs: number, pageBytes: number): Promise<Window> {
    const own = [...this.#kept.keys()].filter(({ key }) => key === selection.key);
    const known = own.find((window) => window.fromUs <= fromUs && fromUs < window.endUs);
    if (known !== undefined) return this.#keep(known);
    const before = own.find((window) => window.endUs === fromUs);
    if (before !== undefined) this.#drop(before);
    const { bytesMin, bytesMax, growth } = windowLimits;
    const budgetBytes = Math.min(bytesMax, Math.max(bytesMin, pageBytes, (before?.budgetBytes ?? 0) * growth));
    const window = await this.#session.access.tracked(this.#read(selection, fromUs, endUs, budgetBytes));
    const isUsedUp = window.endUs === endUs && window.bytes.length <= bytesMin;
    return isUsedUp ? window : this.#keep(window);
  }

  async #read(selection: Selection, fromUs: number, endUs: number, budgetBytes: number): Promise<Window> {
    const { store, state } = this.#session;
    const reads = offsetReads(this.#session);
    const scan = new EarliestBlocks(this.#session, selection, fromUs, endUs, budgetBytes);
    const scannedEndUs = await store.index.scan(scan, () => reads.pause());
    if (scannedEndUs === undefined) return this.#read(selection, fromUs, endUs, budgetBytes);
    scan.endBefore(scannedEndUs);
    scan.trim();
    const bytes = await reads.waves().readAll(scan.blocks);
    for (const { state: found, pid, firstOffset, count, stampUs } of scan.blocks) {
      if (found === 'whole' || !state.isKept(state.slotOf(pid), pid, firstOffset + count - 1)) continue;
      if (stampUs === fromUs) throw new StoreDamage(`the log is damaged in pid ${pid} at offset ${firstOffset}`);
      scan.endBefore(stampUs);
    }
    const blocks = scan.blocks.filter((block) => block.state === 'whole');
    const stamps = sortedStamps(blocks);
    const starts = new Uint32Array(blocks.length);
    const taken = new Uint32Array(blocks.length);
    for (const { stampUs, at } of blocks) {
      const first = countBefore(stamps, stampUs);
      starts[first + taken[first]++] = at;
    }
    const view = new DataView(bytes.buffer);
    return { key: selection.key, fromUs, endUs: scan.endUs, budgetBytes, bytes, view, stamps, starts };
  }

  #keep(window: Window): Window {
    const { keptBytes, keptCount, keptMs } = windowLimits;
    this.#drop(window);
    const expire = (): void => this.#drop(window);
    this.#kept.set(window, this.#session.host.scheduler.after(keptMs, expire));
    let bytes = this.#kept.keys().reduce((sum, kept) => sum + kept.bytes.length, 0);
    for (const oldest of this.#kept.keys()) {
      if (bytes <= keptBytes && this.#kept.size <= keptCount) break;
      bytes -= oldest.bytes.length;
      this.#drop(oldest);
    }
    return window;
  }

  #drop(window: Window): void {
    this.#kept.get(window)?.();
    this.#kept.delete(window);
  }
}

export const windowsOf = perSession((session) => new Windows(session));
