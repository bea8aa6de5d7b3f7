/**
 * Finds and reads the blocks of a sorted pack. Nothing is read until a lookup needs it; after that only the pids stay in
 * memory. A block's address is `address` plus its position in the sorted data.
 */
import { block, readU64 } from '../../codec/format.ts';
import { type BlockLocation, type BlockScan, type LogAddress, packRow } from '../../platform/ports/mod.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { type PackFacts, packPath, type SortedFacts } from '../segments/pack-format.ts';
import { type BlockSink, followersMax, type ListedBlock, type OffsetPlace } from '../sidecars/sidecar-reader.ts';
import {
  chunkBytes,
  contentOf,
  type FrameCodec,
  type FrameKind,
  frameAt,
  frameHead,
  frameKind,
  viewOf,
  visitContents,
} from './frames.ts';
import type { TableCache, Tables } from './table-cache.ts';
import { decodeTables, extentRow, fenceRow, pidSet, positionFor, pushRow, rowsBefore, rowsPerPage } from './tables.ts';

export interface SortedPackHost extends FrameCodec {
  readonly cache: TableCache;
  /** Reads from the pack's file, like `DiskFile.read`. */
  read(target: Uint8Array, position: number): Promise<number>;
  /** The queue number of a partition; −1 when it was deleted. */
  queueOf(pid: number): number;
}

/** What the index needs of a pack. */
export type IndexedPack = Pick<
  SortedPack,
  'base' | 'maxStampUs' | 'retire' | 'mayHold' | 'findBlock' | 'findByTime' | 'peekByTime' | 'visitBlocks' | 'scan'
>;

/** Stands for the bytes of a damaged chunk. Zeros would pass for a message without an ID. */
const damagedByte = 0xff;
/** Pages of blocks visited between two pauses. */
const pagesPerVisit = 8;

export class SortedPack {
  readonly base: LogAddress;
  readonly maxStampUs: number;
  readonly pages: number;
  readonly #facts: PackFacts;
  readonly #sorted: SortedFacts;
  readonly #address: LogAddress;
  readonly #host: SortedPackHost;
  /** Cache key of the directory; the pages follow. */
  readonly #key: number;
  #hasPid: ((pid: number) => boolean) | null = null;
  #readingPids: Promise<void> | null = null;
  #isRetired = false;

  constructor(facts: PackFacts, sorted: SortedFacts, address: LogAddress, host: SortedPackHost) {
    this.base = facts.base;
    this.maxStampUs = sorted.newestUs;
    this.pages = Math.ceil(sorted.blocks / rowsPerPage);
    this.#facts = facts;
    this.#sorted = sorted;
    this.#address = address;
    this.#host = host;
    this.#key = host.cache.reserveKeys(1 + this.pages);
  }

  /** From now on no block is found, also not by running lookups. Blocks that were found can still be read. */
  retire(): void {
    this.#isRetired = true;
  }

  mayHold(pid: number): boolean {
    return !this.#isRetired && (this.#hasPid === null || this.#hasPid(pid));
  }

  /** As `Sidecar.findBlock`. Rejects with LogDamage or an error of the disk, like all methods that read. */
  async findBlock(pid: number, offset: number, sink: BlockSink): Promise<OffsetPlace> {
    if (this.#hasPid === null) await this.#readPids();
    if (!this.mayHold(pid)) return 'absent';
    const queue = this.#host.queueOf(pid);
    const { cache } = this.#host;
    const directory = cache.get(this.#key) ?? (await this.#readDirectory());
    const page = rowsBefore(directory[1], fenceRow.columns, queue, pid, packRow.firstOffset, offset + 1) - 1;
    if (this.#isRetired || queue < 0) return 'absent';
    if (page < 0) return 'before';
    const [cells] = cache.get(this.#key + 1 + page) ?? (await this.#readPage(directory, page));
    if (this.#isRetired) return 'absent';
    const first =
      (rowsBefore(cells, packRow.columns, queue, pid, packRow.firstOffset, offset + 1) - 1) * packRow.columns;
    if (cells[first + packRow.pid] !== pid) return 'before';
    if (offset >= cells[first + packRow.firstOffset] + cells[first + packRow.count]) return 'behind';
    const end = Math.min(cells.length, first + (1 + followersMax) * packRow.columns);
    for (let at = first; at < end && cells[at + packRow.pid] === pid; at += packRow.columns) {
      sink.take(
        pid,
        cells[at + packRow.firstOffset],
        cells[at + packRow.count],
        cells[at + packRow.stampUs],
        this.#address + cells[at + packRow.position],
        cells[at + packRow.length],
      );
    }
    return 'here';
  }

  /** As `Sidecar.findByTime`. */
  async findByTime(pid: number, stampUs: number, into: BlockLocation): Promise<boolean> {
    if (this.#hasPid === null) await this.#readPids();
    if (!this.mayHold(pid)) return false;
    const directory = await this.#directory();
    if (this.#isRetired) return false;
    const page = this.#pageByTime(directory, pid, stampUs);
    const [cells] = this.#host.cache.get(this.#key + 1 + page) ?? (await this.#readPage(directory, page));
    return !this.#isRetired && this.#fillByTime(directory, page, cells, pid, stampUs, into);
  }

  /** As `findByTime`, but from memory only. */
  peekByTime(pid: number, stampUs: number, into: BlockLocation): 'here' | 'absent' | 'unread' {
    const { cache } = this.#host;
    const directory = cache.get(this.#key);
    if (directory === undefined) return 'unread';
    const page = this.#pageByTime(directory, pid, stampUs);
    const cells = cache.get(this.#key + 1 + page)?.[0];
    if (cells === undefined) return 'unread';
    return this.#fillByTime(directory, page, cells, pid, stampUs, into) ? 'here' : 'absent';
  }

  /**
   * Visits all blocks in the order of the file. The visited object is reused.
   *
   * @param queues ascending numbers; with them, only the pages that may have these queues are read
   */
  async visitBlocks(
    visit: (listed: ListedBlock) => void,
    pause: () => Promise<void>,
    queues?: readonly number[],
  ): Promise<void> {
    const listed = { pid: 0, address: 0, length: 0, firstOffset: 0, stampUs: 0, count: 0 };
    const [, fences] = await this.#directory();
    const firstQueueOn = (page: number): number =>
      fences[page * fenceRow.columns + packRow.queue] ?? Number.POSITIVE_INFINITY;
    for (let page = 0, read = 0, next = 0; page < this.pages; page++) {
      while (queues !== undefined && queues[next] < firstQueueOn(page)) next++;
      if (queues !== undefined && !(queues[next] <= firstQueueOn(page + 1))) continue;
      if (++read % pagesPerVisit === 0) await pause();
      const cells = await this.rowsOn(page);
      for (let at = 0; at < cells.length; at += packRow.columns) {
        listed.pid = cells[at + packRow.pid];
        this.#fill(cells, at, listed);
        visit(listed);
      }
    }
  }

  scan(scan: BlockScan, pause: () => Promise<void>): Promise<void> {
    return this.visitBlocks((listed) => scan.take(listed.pid, listed), pause, scan.queues);
  }

  /** The rows of an index page, for scans: they bypass the cache. */
  async rowsOn(page: number): Promise<Float64Array> {
    return this.#decodePage(await this.#directory(), page);
  }

  /**
   * Fills `target` with the sorted data from `position` on. A damaged chunk does not reject: whoever reads a block compares
   * it with its own checksum.
   */
  async read(target: Uint8Array, position: number): Promise<void> {
    const [chunks] = await this.#directory();
    const first = Math.floor(position / chunkBytes);
    const last = Math.floor((position + target.length - 1) / chunkBytes);
    const from = chunks[first * extentRow.columns];
    const stored = new Uint8Array(chunks[last * extentRow.columns] + chunks[last * extentRow.columns + 1] - from);
    const count = await this.#host.read(stored, from);
    const frames = Array.from({ length: last - first + 1 }, (_, index) =>
      this.#frame(stored.subarray(chunks[(first + index) * extentRow.columns] - from, count), frameKind.chunk),
    );
    visitContents(frames, (content, index) => {
      const at = (first + index) * chunkBytes - position;
      const part = target.subarray(Math.max(0, at), at + chunkBytes);
      const skipped = Math.max(0, -at);
      if (content === null) part.fill(damagedByte);
      else part.fill(0, Math.max(0, content.length - skipped)).set(content.subarray(skipped, skipped + part.length));
    });
  }

  #pageByTime([, fences]: Tables, pid: number, stampUs: number): number {
    const before = rowsBefore(fences, fenceRow.columns, this.#host.queueOf(pid), pid, packRow.stampUs, stampUs);
    return Math.max(0, before - 1);
  }

  #fillByTime(
    [, fences]: Tables,
    page: number,
    cells: Float64Array,
    pid: number,
    stampUs: number,
    into: BlockLocation,
  ): boolean {
    const row = rowsBefore(cells, packRow.columns, this.#host.queueOf(pid), pid, packRow.stampUs, stampUs);
    // The row after the last one is the next page's fence.
    const isOnPage = row * packRow.columns < cells.length;
    const rows = isOnPage ? cells : fences;
    const at = isOnPage ? row * packRow.columns : (page + 1) * fenceRow.columns;
    if (rows[at + packRow.pid] !== pid || rows[at + packRow.stampUs] < stampUs) return false;
    this.#fill(rows, at, into);
    return true;
  }

  #fill(cells: Float64Array, at: number, into: BlockLocation): void {
    into.address = this.#address + cells[at + packRow.position];
    into.length = cells[at + packRow.length];
    into.firstOffset = cells[at + packRow.firstOffset];
    into.stampUs = cells[at + packRow.stampUs];
    into.count = cells[at + packRow.count];
  }

  #readPids(): Promise<void> {
    const { directoryAt, directoryBytes, pidsBytes } = this.#sorted;
    this.#readingPids ??= this.#readFrame(directoryAt + directoryBytes, pidsBytes, frameKind.pids)
      .then((content) => {
        if (content === null) throw this.#damage('the list of partitions');
        this.#hasPid = pidSet(decodeTables(content, 1)[0]);
      })
      .finally(() => {
        this.#readingPids = null;
      });
    return this.#readingPids;
  }

  #directory(): Tables | Promise<Tables> {
    return this.#host.cache.get(this.#key) ?? this.#readDirectory();
  }

  /** Resolves with the extents of the chunks, and the fences. */
  #readDirectory(): Promise<Tables> {
    return this.#host.cache.load(this.#key, async () => {
      const { directoryAt, directoryBytes } = this.#sorted;
      const content = await this.#readFrame(directoryAt, directoryBytes, frameKind.directory);
      if (content === null) throw this.#damage('the directory of the blocks');
      return decodeTables(content, extentRow.columns, fenceRow.columns);
    });
  }

  #readPage(directory: Tables, page: number): Promise<Tables> {
    return this.#host.cache.load(this.#key + 1 + page, async () => [await this.#decodePage(directory, page)]);
  }

  async #decodePage([, fences]: Tables, page: number): Promise<Float64Array> {
    const fence = fences.subarray(page * fenceRow.columns);
    const content = await this.#readFrame(fence[fenceRow.extent], fence[fenceRow.extent + 1], frameKind.page);
    if (content === null && this.#sorted.chunks === 0) throw this.#damage(`page ${page} of the run index`);
    return content === null ? this.#rebuildPage(fence, page) : decodeTables(content, packRow.columns)[0];
  }

  /** Takes the rows of a damaged page from the headers of its blocks. */
  async #rebuildPage(fence: Float64Array, page: number): Promise<Float64Array> {
    const cells: number[] = [];
    const chunk = new Uint8Array(chunkBytes);
    const view = viewOf(chunk);
    const rows = Math.min(rowsPerPage, this.#sorted.blocks - page * rowsPerPage);
    let queue = fence[packRow.queue];
    let pid = fence[packRow.pid];
    let chunkAt = Number.NEGATIVE_INFINITY;
    for (let position = fence[packRow.position]; cells.length < rows * packRow.columns;) {
      if (position >= chunkAt + chunkBytes) {
        chunkAt = position - (position % chunkBytes);
        await this.read(chunk, chunkAt);
      }
      const at = position - chunkAt;
      const length = at + block.headerBytes > chunkBytes ? 0 : view.getUint32(at, true);
      if (length === 0xffffffff || (length === 0 && at === 0))
        throw this.#damage(`index page ${page}, with its blocks,`);
      if (length === 0) position = positionFor(chunkBytes, position);
      else {
        const before = pid;
        pid = readU64(view, at + block.pidAt);
        const known = this.#host.queueOf(pid);
        // The queue of a deleted partition is unknown. It gets the lowest that keeps the order.
        if (pid !== before) queue = known >= 0 ? known : queue + (pid > before ? 0 : 1 / rowsPerPage);
        pushRow(cells, queue, view, at, position);
        position += length;
      }
    }
    return Float64Array.from(cells);
  }

  async #readFrame(position: number, length: number, kind: FrameKind): Promise<Uint8Array | null> {
    const stored = new Uint8Array(length);
    const frame = this.#frame(stored.subarray(0, await this.#host.read(stored, position)), kind);
    return frame && contentOf(frame);
  }

  #frame(stored: Uint8Array, kind: FrameKind): Uint8Array | null {
    const frame = frameAt(stored, this.#host.checksum);
    return frame?.[frameHead.kindAt] === kind ? frame : null;
  }

  #damage(part: string): LogDamage {
    return new LogDamage(packPath(this.#facts), this.base, `${part} is damaged`);
  }
}
