/**
 * Brings blocks into the order of their stamps.
 *
 * Segments and packs each cover one range of the log, so their stamps follow each other. But a pack is sorted by partition, and the
 * blocks of one page lie in as many chunks as it has partitions. Reading page by page would unpack a chunk for every message.
 * So pages are cut from a **window**: a copy of all selected blocks of one segment or pack between two stamps. A reader's first
 * window is as small as its page, and each further one is larger, so that a long read unpacks each chunk only a few times.
 * Once they have their full size, the next one is read while the reader handles the pages of this one.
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
  growth: 32,
  /** Larger windows are read one after the other. */
  smallBytes: mebibyte,
  /** Pages are served between the waves of the next window, so a wave must be shorter than a page. */
  blocksPerWave: 768,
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
  /** Empty once another reader has passed the window, and a later one has taken over its memory. */
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly view: DataView;
  /** The stamp of each block, ascending, and its index in `bytes`; −1 = it is gone. */
  readonly stamps: Float64Array;
  readonly starts: Int32Array;
}

class Windows {
  readonly #session: Session;
  /** Least recently used first, each with the function that cancels its expiry. */
  readonly #kept = new Map<Window, () => void>();
  /** The windows that are being read, by their key and first stamp. */
  readonly #pending = new Map<string, Promise<Window>>();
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
    const { bytesMin, growth, keptLargest } = windowLimits;
    const own = [...this.#kept.keys()].filter(({ key }) => key === selection.key);
    const before = own.find((window) => window.endUs === fromUs);
    if (before !== undefined) this.#drop(before);
    const budgetBytes = Math.min(this.#bytesMax, Math.max(bytesMin, pageBytes, (before?.budgetBytes ?? 0) * growth));
    const window =
      own.find((kept) => kept.fromUs <= fromUs && fromUs < kept.endUs) ??
      (await this.#load(selection, fromUs, endUs, budgetBytes, before));
    // A reader that keeps up starts with a small window each time.
    if (window.endUs === endUs && window.bytes.length <= pageBytes) return window;
    const next = own.find((kept) => kept.fromUs === window.endUs && this.#kept.has(kept));
    if (next !== undefined) this.#keep(next);
    this.#keep(window);
    const isLongRead = before !== undefined && budgetBytes === this.#bytesMax;
    const hasCapacity = this.#keptBytes() <= (keptLargest / 2) * this.#bytesMax;
    if (isLongRead && hasCapacity && next === undefined && window.endUs < endUs) {
      // After a failure, the reader reads that window itself.
      this.#load(selection, window.endUs, endUs, budgetBytes, before).then(
        (read) => this.#keep(read),
        () => undefined,
      );
    }
    return window;
  }

  /** @param spent a window whose memory may be taken over */
  #load(selection: Selection, fromUs: number, endUs: number, budgetBytes: number, spent?: Window): Promise<Window> {
    const name = `${selection.key} ${fromUs}`;
    const share = budgetBytes > windowLimits.smallBytes ? budgetBytes : 0;
    const load = async (): Promise<Window> => {
      if (share > 0) await this.#reading.take(share);
      const read = this.#session.access.tracked(this.#read(selection, fromUs, endUs, budgetBytes, spent));
      return await read.finally(() => this.#reading.give(share));
    };
    return this.#pending.getOrInsertComputed(name, () => load().finally(() => this.#pending.delete(name)));
  }

  async #read(
    selection: Selection,
    fromUs: number,
    endUs: number,
    budgetBytes: number,
    spent?: Window,
  ): Promise<Window> {
    const { store, state } = this.#session;
    const reads = offsetReads(this.#session);
    const scan = new EarliestBlocks(state, selection, fromUs, endUs, budgetBytes);
    const scannedEndUs = await store.index.scan(scan, () => reads.pause());
    if (scannedEndUs === undefined) return this.#read(selection, fromUs, endUs, budgetBytes, spent);
    scan.endBefore(scannedEndUs);
    scan.trim();
    let readEndUs = scan.endUs;
    const bytes = memoryFor(Math.ceil(scan.bytes / waveLimits.denseShare), spent?.bytes);
    /** By row; −1 = the block was removed during the read. */
    const startOf = new Int32Array(scan.count).fill(-1);
    const byAddress = scan.sortedBy(cell.address).order;
    for (let done = 0, used = 0; done < scan.count; done += windowLimits.blocksPerWave) {
      if (done > 0) await reads.pause();
      const rows = byAddress.subarray(done, done + windowLimits.blocksPerWave);
      const blocks = scan.blocksAt(rows);
      const start = used;
      used += await reads.waves().readInto(bytes.subarray(start), blocks);
      for (let i = 0; i < rows.length; i++) {
        const { state: found, at, pid, firstOffset, count, stampUs } = blocks[i];
        if (found === 'whole') startOf[rows[i]] = start + at;
        else if (!state.isKept(state.slotOf(pid), pid, firstOffset + count - 1)) continue;
        else if (stampUs > fromUs) readEndUs = Math.min(readEndUs, stampUs);
        else throw new StoreDamage(`the log is damaged in pid ${pid} at offset ${firstOffset}`);
      }
    }
    const { order, values: stamps } = scan.sortedBy(cell.stampUs);
    const starts = order.map((row) => startOf[row]);
    const view = new DataView(bytes.buffer);
    return { key: selection.key, fromUs, endUs: readEndUs, budgetBytes, bytes, view, stamps, starts };
  }

  #keep(window: Window): void {
    const { keptLargest, keptCount, keptMs } = windowLimits;
    this.#drop(window);
    const expire = (): void => this.#drop(window);
    this.#kept.set(window, this.#session.host.scheduler.after(keptMs, expire));
    let bytes = this.#keptBytes();
    for (const oldest of this.#kept.keys()) {
      if (bytes <= keptLargest * this.#bytesMax && this.#kept.size <= keptCount) break;
      bytes -= oldest.bytes.length;
      this.#drop(oldest);
    }
  }

  #keptBytes(): number {
    return this.#kept.keys().reduce((sum, kept) => sum + kept.bytes.length, 0);
  }

  #drop(window: Window): void {
    this.#kept.get(window)?.();
    this.#kept.delete(window);
  }
}

/** New memory costs a page fault for every few blocks. It has some to spare, so that the window of the next pack fits as well. */
function memoryFor(bytes: number, spent?: Uint8Array<ArrayBuffer>): Uint8Array<ArrayBuffer> {
  const fits = spent !== undefined && spent.length >= bytes && spent.length < 2 * bytes;
  return fits ? new Uint8Array(spent.buffer.transfer()) : new Uint8Array(bytes + (bytes >>> 5));
}

export const windowsOf = perSession((session) => new Windows(session));
