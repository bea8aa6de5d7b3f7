/**
 * Brings blocks into the order of their stamps.
 *
 * Segments and packs each cover one range of the log, so their stamps follow each other. But a pack is sorted by partition, and the
 * blocks of one page lie in as many chunks as it has partitions. Reading page by page would unpack a chunk for every message.
 * So pages are cut from a **window**: a copy of all selected blocks of one segment or pack between two stamps. A reader's first
 * window is as small as its page, and each further one is larger, so that a long read unpacks each chunk only a few times.
 *
 * The index says which blocks are selected, so the payloads of other queues are never read. A window may outlive the deletion of
 * its messages: whoever reads it must ask the state.
 */
import { Room } from '../../platform/base/room.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { waveLimits } from '../../runtime/store/block-waves.ts';
import { StoreDamage } from '../../runtime/store/store-access.ts';
import { offsetReads } from '../fetch/offset-reads.ts';
import { perSession } from '../operation.ts';
import { cell, EarliestBlocks } from './earliest-blocks.ts';
import type { Selection } from './selection.ts';

const mebibyte = 1024 * 1024;
const windowLimits = {
  bytesMin: 64 * 1024,
  /** Enough for the pack of one segment. */
  bytesMax: 96 * mebibyte,
  /** Of the shard's memory for its state. */
  memoryShare: 1 / 16,
  growth: 16,
  /** Larger windows are read one after the other. */
  smallBytes: mebibyte,
  blocksPerWave: 4096,
  /** The windows that wait for their reader's next request: in the largest ones, in number, and for how long. */
  keptLargest: 4,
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
  /** The stamp of each block, ascending, and its index in `bytes`; −1 = it is gone. */
  readonly stamps: Float64Array;
  readonly starts: Int32Array;
}

class Windows {
  readonly #session: Session;
  /** Least recently used first, each with the function that cancels its expiry. */
  readonly #kept = new Map<Window, () => void>();
  readonly #bytesMax: number;
  readonly #reading: Room;

  constructor(session: Session) {
    const { bytesMax, memoryShare, smallBytes } = windowLimits;
    const shareBytes = (session.options.stateShareBytes ?? Number.POSITIVE_INFINITY) * memoryShare;
    this.#session = session;
    this.#bytesMax = Math.max(smallBytes, Math.min(bytesMax, shareBytes));
    this.#reading = new Room(this.#bytesMax);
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
    const { bytesMin, growth, smallBytes } = windowLimits;
    const budgetBytes = Math.min(this.#bytesMax, Math.max(bytesMin, pageBytes, (before?.budgetBytes ?? 0) * growth));
    const share = budgetBytes > smallBytes ? budgetBytes : 0;
    if (share > 0) await this.#reading.take(share);
    const read = this.#session.access.tracked(this.#read(selection, fromUs, endUs, budgetBytes));
    const window = await read.finally(() => this.#reading.give(share));
    // A reader that keeps up starts with a small window each time.
    const isLast = window.endUs === endUs && window.bytes.length <= pageBytes;
    return isLast ? window : this.#keep(window);
  }

  async #read(selection: Selection, fromUs: number, endUs: number, budgetBytes: number): Promise<Window> {
    const { store, state } = this.#session;
    const reads = offsetReads(this.#session);
    const scan = new EarliestBlocks(state, selection, fromUs, endUs, budgetBytes);
    const scannedEndUs = await store.index.scan(scan, () => reads.pause());
    if (scannedEndUs === undefined) return this.#read(selection, fromUs, endUs, budgetBytes);
    scan.endBefore(scannedEndUs);
    scan.trim();
    let readEndUs = scan.endUs;
    const bytes = new Uint8Array(Math.ceil(scan.bytes / waveLimits.denseShare));
    /** By row; −1 = the block was removed during the read. */
    const startOf = new Int32Array(scan.count).fill(-1);
    const byAddress = scan.orderBy(cell.address);
    for (let done = 0, used = 0; done < scan.count; done += windowLimits.blocksPerWave) {
      if (done > 0) await reads.pause();
      const rows = byAddress.subarray(done, done + windowLimits.blocksPerWave);
      const blocks = Array.from(rows, (row) => scan.blockAt(row));
      const start = used;
      used += await reads.waves().readInto(bytes.subarray(start), blocks);
      for (const [i, { state: found, at, pid, firstOffset, count, stampUs }] of blocks.entries()) {
        if (found === 'whole') startOf[rows[i]] = start + at;
        else if (!state.isKept(state.slotOf(pid), pid, firstOffset + count - 1)) continue;
        else if (stampUs > fromUs) readEndUs = Math.min(readEndUs, stampUs);
        else throw new StoreDamage(`the log is damaged in pid ${pid} at offset ${firstOffset}`);
      }
    }
    const stamps = scan.sorted(cell.stampUs);
    const starts = scan.orderBy(cell.stampUs, stamps).map((row) => startOf[row]);
    const view = new DataView(bytes.buffer);
    return { key: selection.key, fromUs, endUs: readEndUs, budgetBytes, bytes, view, stamps, starts };
  }

  #keep(window: Window): Window {
    const { keptLargest, keptCount, keptMs } = windowLimits;
    this.#drop(window);
    const expire = (): void => this.#drop(window);
    this.#kept.set(window, this.#session.host.scheduler.after(keptMs, expire));
    let bytes = this.#kept.keys().reduce((sum, kept) => sum + kept.bytes.length, 0);
    for (const oldest of this.#kept.keys()) {
      if (bytes <= keptLargest * this.#bytesMax && this.#kept.size <= keptCount) break;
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
