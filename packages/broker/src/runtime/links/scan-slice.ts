/**
 * The next blocks of a backfill, read ahead from sorted packs. A backfill takes blocks in the order of their stamps, which
 * would inflate a chunk for each. A slice holds all blocks before a stamp, and is read partition by partition.
 */
import { BlockReader, block as blockLayout, readU64 } from '../../codec/mod.ts';
import type { Session } from '../loop/session.ts';
import { StoreDamage } from '../store/store-access.ts';

/** A partition with unread messages. */
export interface ScanPosition {
  readonly pid: number;
  readonly offset: number;
  /** Stamp of the message at `offset`. */
  readonly stampUs: number;
}

/** Memory for the slices of all backfills of a shard, and the least that one gets. */
const sliceBytes = { all: 32 * 1024 * 1024, min: 4 * 1024 * 1024 } as const;

export class ScanSlice {
  /** The slice was planned for blocks before this stamp. It may lack some: it is only a cache. */
  untilUs = Number.POSITIVE_INFINITY;
  #bytes = new Uint8Array(0);
  #view = new DataView(this.#bytes.buffer);
  /** By pid: the unread blocks, as a range of `bytes`. */
  readonly #ranges = new Map<number, { at: number; end: number }>();
  readonly #reader = new BlockReader();

  /** @param positions in the order of their pids */
  static async read(session: Session, positions: readonly ScanPosition[], isWanted: () => boolean): Promise<ScanSlice> {
    const slice = new ScanSlice();
    const budget = Math.max(sliceBytes.min, sliceBytes.all / Math.max(1, session.state.links.backfilling.size));
    try {
      slice.#bytes = new Uint8Array(await slice.#plan(session, positions, budget, isWanted));
      slice.#view = new DataView(slice.#bytes.buffer);
      await slice.#fill(session, positions, isWanted);
    } catch (error) {
      // The backfill stalls when it gets there.
      if (!(error instanceof StoreDamage)) throw error;
    }
    return slice;
  }

  /** The block that holds an offset, valid until the next call. Earlier blocks of the partition are dropped. */
  find(pid: number, offset: number): BlockReader | undefined {
    const range = this.#ranges.get(pid);
    for (; range !== undefined && range.at < range.end; range.at += this.#view.getUint32(range.at, true)) {
      if (offset < readU64(this.#view, range.at + blockLayout.firstOffsetAt)) return undefined;
      const found = this.#reader.open(this.#bytes, this.#view, range.at);
      if (offset < found.firstOffset + found.count) return found;
    }
    return undefined;
  }

  /** Lowers `untilUs` until the blocks before it fit the budget. Reads only the index. Resolves with their bytes. */
  async #plan(
    { store: { index }, state, host }: Session,
    positions: readonly ScanPosition[],
    budget: number,
    isWanted: () => boolean,
  ): Promise<number> {
    let blocks: { readonly stampUs: number; readonly length: number }[] = [];
    let bytes = 0;
    const cut = (): void => {
      blocks.sort((a, b) => a.stampUs - b.stampUs);
      bytes = 0;
      let kept = 0;
      while (kept < blocks.length && bytes + blocks[kept].length <= budget) bytes += blocks[kept++].length;
      this.untilUs = blocks[kept]?.stampUs ?? this.untilUs;
      blocks = blocks.slice(0, kept);
    };
    let steps = 0;
    for (const { pid, offset, stampUs } of positions) {
      for (let next = offset; stampUs < this.untilUs && isWanted();) {
        if (++steps % 4096 === 0) await new Promise<void>((resolve) => host.scheduler.soon(resolve));
        const slot = state.slotOf(pid);
        if (slot < 0 || next >= state.partitions.nextOffset[slot]) break;
        const place = index.find(slot, pid, next) ?? (await index.load(slot, pid, next));
        if (place === undefined || place.stampUs >= this.untilUs) break;
        blocks.push({ stampUs: place.stampUs, length: place.length });
        bytes += place.length;
        next = place.firstOffset + place.count;
        if (bytes > budget * 1.5) cut();
      }
    }
    cut();
    return bytes;
  }

  async #fill({ access, state }: Session, positions: readonly ScanPosition[], isWanted: () => boolean): Promise<void> {
    const reader = new BlockReader();
    let filled = 0;
    for (const { pid, offset, stampUs } of positions) {
      if (stampUs >= this.untilUs) continue;
      const range = { at: filled, end: filled };
      this.#ranges.set(pid, range);
      for (let next = offset; isWanted(); next = reader.firstOffset + reader.count) {
        const slot = state.slotOf(pid);
        if (slot < 0 || next >= state.partitions.nextOffset[slot]) break;
        if ((await access.loadStamp(slot, pid, next)) >= this.untilUs) break;
        const read = await access.readBlockIfKept(state, slot, pid, next, reader);
        // The payloads of links are looked up when their turn comes.
        if (read !== reader || reader.hasLinks) break;
        const { bytes, view, at } = reader.piece(0, reader.count);
        const length = view.getUint32(at, true);
        if (filled + length > this.#bytes.length) break;
        this.#bytes.set(bytes.subarray(at, at + length), filled);
        filled += length;
        range.end = filled;
      }
    }
  }
}
