/**
 * A sidecar in use: the positions of its sections and its fences are in memory, its rows are read page by page.
 *
 * A fence is the first row of a page. With the fences in memory a look-up reads only one page. Fences take 0.14 bytes
 * per block and 0.1 bytes per id.
 */
import { readU64 } from '../../codec/format.ts';
import type { BlockLocation, FoundId, FoundRecord, LogAddress } from '../../platform/ports/mod.ts';
import {
  blockRow,
  idRow,
  page,
  readDistance,
  readSidecarHeader,
  type SectionName,
  SidecarDamage,
  type SidecarFacts,
  type SidecarPlan,
  sidecarPlan,
} from './sidecar-format.ts';
import type { SidecarFile, SidecarPage, SidecarPages } from './sidecar-pages.ts';

/**
 * Position of an offset relative to a segment. `absent`: the segment has no block of the partition, or the file was
 * retired.
 */
export type OffsetPlace = 'here' | 'before' | 'behind' | 'absent';

/** Receives a found block, and the blocks that follow it in the same partition and page. */
export interface BlockSink {
  take(pid: number, firstOffset: number, count: number, stampUs: number, address: LogAddress, length: number): void;
}

/** A block as listed in a sidecar. */
export interface ListedBlock extends BlockLocation {
  pid: number;
}

/** Pages of blocks visited between two pauses: about 0.5 ms. */
const pagesPerVisit = 32;

/** Most following blocks passed on with a found one, because a consumer requests them next. */
export const followersMax = 30;

export class Sidecar {
  readonly facts: SidecarFacts;
  readonly maxStampUs: number;
  private readonly pages: SidecarPages;
  private readonly file: SidecarFile;
  private readonly plan: SidecarPlan;
  private readonly blockFencePids: Float64Array;
  private readonly blockFenceOffsets: Float64Array;
  private readonly idFencePids: Float64Array;
  private readonly idFenceHighs: Uint32Array;
  private readonly idFenceLows: Uint32Array;
  private blocksAreGone = false;

  private constructor(pages: SidecarPages, file: SidecarFile, facts: SidecarFacts, plan: SidecarPlan) {
    this.pages = pages;
    this.file = file;
    this.facts = facts;
    this.plan = plan;
    this.maxStampUs = facts.maxStampUs;
    this.blockFencePids = new Float64Array(plan.blockFences.rows);
    this.blockFenceOffsets = new Float64Array(plan.blockFences.rows);
    this.idFencePids = new Float64Array(plan.idFences.rows);
    this.idFenceHighs = new Uint32Array(plan.idFences.rows);
    this.idFenceLows = new Uint32Array(plan.idFences.rows);
  }

  /**
   * Opens the sidecar of the segment at `base` and reads the parts that stay in memory. Rejects with SidecarDamage,
   * with code ENOENT when the file does not exist, or with another error of the disk.
   */
  static async open(pages: SidecarPages, base: LogAddress): Promise<Sidecar> {
    const file = pages.file(base);
    try {
      let facts: SidecarFacts | undefined;
      await pages.scan(file, 0, 1, (view) => {
        facts = readSidecarHeader(view, base);
      });
      const plan = sidecarPlan(facts!.counts);
      const size = await pages.size(file);
      if (size !== plan.pages * page.bytes) {
        throw new SidecarDamage(base, `it has ${size} bytes, its header announces ${plan.pages * page.bytes}`);
      }
      if (plan.blockFences.rows !== plan.blocks.pages || plan.idFences.rows !== plan.ids.pages) {
        throw new SidecarDamage(base, 'the numbers of rows in its header contradict each other');
      }
      const sidecar = new Sidecar(pages, file, facts!, plan);
      await sidecar.readFences();
      return sidecar;
    } catch (error) {
      await pages.retire(file);
      throw error;
    }
  }

  get base(): LogAddress {
    return this.facts.base;
  }

  /** Memory of the fences. */
  get bytes(): number {
    return (
      this.blockFencePids.byteLength +
      this.blockFenceOffsets.byteLength +
      this.idFencePids.byteLength +
      this.idFenceHighs.byteLength +
      this.idFenceLows.byteLength
    );
  }

  /**
   * The distinct keys of the sidecar's partitions, ascending. Rejects as `SidecarPages.read` does, like all methods
   * below.
   */
  readPidKeys(): Promise<Uint32Array<ArrayBuffer>> {
    return this.readKeys('pidKeys');
  }

  readIdKeys(): Promise<Uint32Array<ArrayBuffer>> {
    return this.readKeys('idKeys');
  }

  /** Finds the block of the partition that holds `offset`, and passes it to `sink`. */
  async findBlock(pid: number, offset: number, sink: BlockSink): Promise<OffsetPlace> {
    const fence = lastFence(this.blockFencePids, (i) => this.blockFenceOffsets[i] <= offset, pid);
    if (fence < 0) return this.blockFencePids[0] === pid ? 'before' : 'absent';
    const found = await this.readPage('blocks', fence);
    if (found === undefined || this.blocksAreGone) return 'absent';
    const rows = this.rowsOn('blocks', fence);
    // The last row at or before (pid, offset). The page's first row is such a row.
    let low = 0;
    let high = rows;
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      const at = middle * this.plan.blocks.rowBytes;
      const rowPid = readU64(found.view, at + blockRow.pidAt);
      if (rowPid < pid || (rowPid === pid && readU64(found.view, at + blockRow.firstOffsetAt) <= offset)) low = middle;
      else high = middle;
    }
    const at = low * this.plan.blocks.rowBytes;
    if (readU64(found.view, at + blockRow.pidAt) !== pid) {
      const next =
        low + 1 < rows
          ? readU64(found.view, at + this.plan.blocks.rowBytes + blockRow.pidAt)
          : this.blockFencePids[fence + 1];
      return next === pid ? 'before' : 'absent';
    }
    const firstOffset = readU64(found.view, at + blockRow.firstOffsetAt);
    if (offset >= firstOffset + found.view.getUint32(at + blockRow.countAt, true)) return 'behind';
    this.handOut(found, pid, low, Math.min(rows, low + 1 + followersMax), sink);
    return 'here';
  }

  /** Finds the partition's first block with a stamp ≥ stampUs, and fills `into`. False when the sidecar has none. */
  async findByTime(pid: number, stampUs: number, into: BlockLocation): Promise<boolean> {
    const held = new Map<number, SidecarPage>();
    for (;;) {
      const place = this.peekByTime(pid, stampUs, into, held);
      if (typeof place === 'string') return place === 'here';
      const found = await this.readPage('blocks', place);
      if (found === undefined) return false;
      held.set(place, found);
    }
  }

  /** As `findByTime`, but from the pages that are `held` or cached. A number is that of the page of blocks that has to be read first. */
  peekByTime(
    pid: number,
    stampUs: number,
    into: BlockLocation,
    held?: ReadonlyMap<number, SidecarPage>,
  ): 'here' | 'absent' | number {
    // The block is on a page between the last page that begins below the pid and the last page that begins with the
    // pid.
    let low = Math.max(0, lastFence(this.blockFencePids, fenceIsBehind, pid));
    const end = lastFence(this.blockFencePids, fenceIsBefore, pid) + 1;
    let high = end;
    // Narrow the range to the first page whose last row is not before (pid, stampUs).
    while (low < high) {
      const middle = (low + high) >>> 1;
      const found = this.heldPage(middle, held);
      if (found === undefined) return middle;
      const last = this.rowsOn('blocks', middle) - 1;
      if (this.isBeforeTime(found, last, pid, stampUs)) low = middle + 1;
      else high = middle;
    }
    if (low === end || this.blocksAreGone) return 'absent';
    const found = this.heldPage(low, held);
    if (found === undefined) return low;
    const rows = this.rowsOn('blocks', low);
    let row = 0;
    let rowEnd = rows;
    while (row < rowEnd) {
      const middle = (row + rowEnd) >>> 1;
      if (this.isBeforeTime(found, middle, pid, stampUs)) row = middle + 1;
      else rowEnd = middle;
    }
    const at = row * this.plan.blocks.rowBytes;
    if (row === rows || readU64(found.view, at + blockRow.pidAt) !== pid) return 'absent';
    this.readBlock(found.view, at, into);
    return 'here';
  }

  /** The newest record of the partition with this id in this segment; undefined when there is none. */
  async findId(pid: number, hashHigh: number, hashLow: number): Promise<FoundId | undefined> {
    const fence = this.idFence(pid, hashHigh, hashLow);
    if (fence < 0) return undefined;
    const ids = await this.readPage('ids', fence);
    const row = ids === undefined ? -1 : this.idRow(ids, fence, pid, hashHigh, hashLow);
    if (ids === undefined || row < 0) return undefined;
    const block = ids.view.getUint32(row + idRow.blockAt, true);
    const index = ids.view.getUint32(row + idRow.indexAt, true);
    const blocks = await this.readPage('blocks', Math.floor(block / this.plan.blocks.rowsPerPage));
    if (blocks === undefined) return undefined;
    const at = (block % this.plan.blocks.rowsPerPage) * this.plan.blocks.rowBytes;
    return {
      offset: readU64(blocks.view, at + blockRow.firstOffsetAt) + index,
      stampUs: readU64(blocks.view, at + blockRow.stampAt),
      index,
    };
  }

  /**
   * Like `findId`, but from pages in memory only, and with the place of the block. Fills `found` and returns true;
   * false when there is no such record; undefined when a page has to be read or the segment's blocks are gone.
   */
  peekId(pid: number, hashHigh: number, hashLow: number, found: FoundRecord): boolean | undefined {
    const fence = this.idFence(pid, hashHigh, hashLow);
    if (fence < 0) return false;
    const ids = this.pages.cached(this.file, this.plan.ids.firstPage + fence);
    if (ids === undefined) return undefined;
    const row = this.idRow(ids, fence, pid, hashHigh, hashLow);
    if (row < 0) return false;
    const block = ids.view.getUint32(row + idRow.blockAt, true);
    const { firstPage, rowsPerPage, rowBytes } = this.plan.blocks;
    const blocks = this.pages.cached(this.file, firstPage + Math.floor(block / rowsPerPage));
    if (blocks === undefined || this.blocksAreGone) return undefined;
    const at = (block % rowsPerPage) * rowBytes;
    found.index = ids.view.getUint32(row + idRow.indexAt, true);
    found.offset = readU64(blocks.view, at + blockRow.firstOffsetAt) + found.index;
    found.stampUs = readU64(blocks.view, at + blockRow.stampAt);
    found.address = this.base + readDistance(blocks.view, at);
    found.length = blocks.view.getUint32(at + blockRow.lengthAt, true);
    found.count = blocks.view.getUint32(at + blockRow.countAt, true);
    return true;
  }

  /** The page of ids that may hold an id; −1 = none. */
  private idFence(pid: number, hashHigh: number, hashLow: number): number {
    return lastFence(
      this.idFencePids,
      (i) => this.idFenceHighs[i] < hashHigh || (this.idFenceHighs[i] === hashHigh && this.idFenceLows[i] <= hashLow),
      pid,
    );
  }

  /** Position of the row of an id on page `fence`; −1 = the page does not have it. */
  private idRow({ view }: SidecarPage, fence: number, pid: number, hashHigh: number, hashLow: number): number {
    const { rowBytes } = this.plan.ids;
    let low = 0;
    let high = this.rowsOn('ids', fence);
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (compareId(view, middle * rowBytes, pid, hashHigh, hashLow) <= 0) low = middle;
      else high = middle;
    }
    return compareId(view, low * rowBytes, pid, hashHigh, hashLow) === 0 ? low * rowBytes : -1;
  }

  /** Visits all blocks in the order of the file, awaiting `pause` between some pages. */
  async visitBlocks(visit: (listed: ListedBlock) => void, pause: () => Promise<void>): Promise<void> {
    const { firstPage, pages, rows, rowsPerPage, rowBytes } = this.plan.blocks;
    const listed = {
      pid: 0,
      address: 0,
      length: 0,
      firstOffset: 0,
      stampUs: 0,
      count: 0,
    };
    for (let from = 0; from < pages; from += pagesPerVisit) {
      if (from > 0) await pause();
      await this.pages.scan(
        this.file,
        firstPage + from,
        Math.min(pagesPerVisit, pages - from),
        (view, start, number) => {
          const row = (number - firstPage) * rowsPerPage;
          const to = Math.min(rows, row + rowsPerPage);
          for (let i = row, at = start; i < to; i++, at += rowBytes) {
            listed.pid = readU64(view, at + blockRow.pidAt);
            this.readBlock(view, at, listed);
            visit(listed);
          }
        },
      );
    }
  }

  /** No block is found from now on, also not by running look-ups. Ids are still found. */
  hideBlocks(): void {
    this.blocksAreGone = true;
  }

  /** Ends the use of the file. Running look-ups find nothing. */
  retire(): Promise<void> {
    return this.pages.retire(this.file);
  }

  private async readFences(): Promise<void> {
    await this.scanRows('blockFences', (view, at, i) => {
      this.blockFencePids[i] = readU64(view, at);
      this.blockFenceOffsets[i] = readU64(view, at + 8);
    });
    await this.scanRows('idFences', (view, at, i) => {
      this.idFencePids[i] = readU64(view, at);
      this.idFenceHighs[i] = view.getUint32(at + 8, true);
      this.idFenceLows[i] = view.getUint32(at + 12, true);
    });
  }

  private async readKeys(name: 'pidKeys' | 'idKeys'): Promise<Uint32Array<ArrayBuffer>> {
    const keys = new Uint32Array(this.plan[name].rows);
    await this.scanRows(name, (view, at, i) => {
      keys[i] = view.getUint32(at, true);
    });
    return keys;
  }

  private scanRows(name: SectionName, visit: (view: DataView, at: number, row: number) => void): Promise<void> {
    const { firstPage, pages, rows, rowsPerPage, rowBytes } = this.plan[name];
    return this.pages.scan(this.file, firstPage, pages, (view, start, number) => {
      const from = (number - firstPage) * rowsPerPage;
      const to = Math.min(rows, from + rowsPerPage);
      for (let i = from, at = start; i < to; i++, at += rowBytes) visit(view, at, i);
    });
  }

  private readPage(name: 'blocks' | 'ids', index: number): SidecarPage | Promise<SidecarPage | undefined> {
    const number = this.plan[name].firstPage + index;
    return this.pages.cached(this.file, number) ?? this.pages.read(this.file, number);
  }

  private heldPage(index: number, held: ReadonlyMap<number, SidecarPage> | undefined): SidecarPage | undefined {
    return held?.get(index) ?? this.pages.cached(this.file, this.plan.blocks.firstPage + index);
  }

  /** Fills `into` from the row of a block. */
  private readBlock(view: DataView, at: number, into: BlockLocation): void {
    into.address = this.base + readDistance(view, at);
    into.length = view.getUint32(at + blockRow.lengthAt, true);
    into.firstOffset = readU64(view, at + blockRow.firstOffsetAt);
    into.stampUs = readU64(view, at + blockRow.stampAt);
    into.count = view.getUint32(at + blockRow.countAt, true);
  }

  /** Number of rows on page `index` of a section. */
  private rowsOn(name: 'blocks' | 'ids', index: number): number {
    const { rows, rowsPerPage } = this.plan[name];
    return Math.min(rowsPerPage, rows - index * rowsPerPage);
  }

  /** True when the row has a lower pid, or the same pid and a stamp below stampUs. */
  private isBeforeTime(found: SidecarPage, row: number, pid: number, stampUs: number): boolean {
    const at = row * this.plan.blocks.rowBytes;
    const rowPid = readU64(found.view, at + blockRow.pidAt);
    return rowPid < pid || (rowPid === pid && readU64(found.view, at + blockRow.stampAt) < stampUs);
  }

  private handOut(found: SidecarPage, pid: number, from: number, to: number, sink: BlockSink): void {
    const { view } = found;
    for (let row = from; row < to; row++) {
      const at = row * this.plan.blocks.rowBytes;
      if (readU64(view, at + blockRow.pidAt) !== pid) return;
      sink.take(
        pid,
        readU64(view, at + blockRow.firstOffsetAt),
        view.getUint32(at + blockRow.countAt, true),
        readU64(view, at + blockRow.stampAt),
        this.base + readDistance(view, at),
        view.getUint32(at + blockRow.lengthAt, true),
      );
    }
  }
}

/**
 * The last fence at or before (pid, rest); −1 when there is none. `restAtMost(i)`: true when fence i, which has this
 * pid, is at or before the rest of the key.
 */
function lastFence(fencePids: Float64Array, restAtMost: (i: number) => boolean, pid: number): number {
  let low = 0;
  let high = fencePids.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    const fencePid = fencePids[middle];
    if (fencePid < pid || (fencePid === pid && restAtMost(middle))) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

const fenceIsBefore = (): boolean => true;
const fenceIsBehind = (): boolean => false;

function compareId(view: DataView, at: number, pid: number, hashHigh: number, hashLow: number): number {
  const rowPid = readU64(view, at + idRow.pidAt);
  if (rowPid !== pid) return rowPid < pid ? -1 : 1;
  const high = view.getUint32(at + idRow.hashHighAt, true);
  if (high !== hashHigh) return high < hashHigh ? -1 : 1;
  const low = view.getUint32(at + idRow.hashLowAt, true);
  return low === hashLow ? 0 : low < hashLow ? -1 : 1;
}
