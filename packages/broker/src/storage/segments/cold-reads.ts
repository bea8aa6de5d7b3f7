/**
 * Reads parts of the log that are no longer in tail memory from their segments, and keeps them for a while.
 *
 * Each read makes an extent: the requested bytes, widened to whole pages (counted from the segment's base) and cut at
 * the end of the segment. Each page remembers the extent that reaches furthest from it. An extent covers all of its
 * pages from their first byte, so this extent answers every request that starts in the page and can be answered from
 * memory. The least recently used extents are dropped first, but none that was used in this turn or the one before.
 * Memory of dropped extents is reused for new ones of the same length: a consumer that is far behind reads hundreds of
 * MB per second, and V8 marks its whole heap anew after every 30 MB of new buffers.
 */
import type { Disk, DiskFile, LogAddress, ResidentBytes } from '../../platform/ports/mod.ts';
import type { Checksum } from './log-checksum.ts';
import { LogDamage } from './log-damage.ts';
import type { LogOptions } from './log-options.ts';
import { type PackDirectory, type PackName, PackReader } from './pack-format.ts';
import { positionInSegment } from './segment-format.ts';

/** Facts needed to read a segment. */
export interface ReadableSegment {
  readonly base: LogAddress;
  readonly end: LogAddress;
  readonly path: string;
  readonly pack: PackName | null;
  /** Directory of a packed segment; null for others. */
  readonly directory: PackDirectory | null;
  /** Present for the address range of a sorted pack. */
  readonly source?: RangeSource;
}

/** Decodes the bytes of an address range, which is read in whole pages of its own size. */
export interface RangeSource {
  readonly pageBytes: number;
  read(target: Uint8Array, position: number): Promise<void>;
}

interface Extent {
  readonly start: LogAddress;
  readonly end: LogAddress;
  readonly bytes: Uint8Array;
  readonly view: DataView;
  /** Address of the first page, and of the page behind the last one. */
  readonly firstPage: LogAddress;
  readonly pagesEnd: LogAddress;
  readonly pageBytes: number;
  usedInTurn: number;
}

/** At most this part (1 / spareShare) of the memory for reads is kept empty for reuse. */
const spareShare = 8;

/** Memory of a dropped extent. */
interface Spare {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

interface Pending {
  readonly end: LogAddress;
  readonly done: Promise<void>;
}

export class ColdReads {
  readonly #files: OpenSegments;
  readonly #pageBytes: number;
  /** Budget for extents. */
  readonly #budgetBytes: number;
  /** By address of a page: the extent that reaches furthest from that page. */
  readonly #pages = new Map<LogAddress, Extent>();
  /** Least recently used first. */
  readonly #extents = new Set<Extent>();
  /** Oldest first. */
  readonly #spares: Spare[] = [];
  #spareBytes = 0;
  readonly #spareBytesMax: number;
  /** Reads under way, by address of their first page. */
  readonly #pending = new Map<LogAddress, Pending>();
  readonly #found: ResidentBytes;
  /** Bytes of all extents. */
  #heldBytes = 0;
  #turn = 0;
  /** Counters since the log was opened. */
  reads = 0;
  bytesRead = 0;

  constructor(
    disk: Disk,
    checksum: Checksum,
    options: Pick<LogOptions, 'coldBytes' | 'coldPageBytes' | 'openSegmentsMax'>,
  ) {
    this.#files = new OpenSegments(disk, checksum, options.openSegmentsMax);
    this.#pageBytes = options.coldPageBytes;
    this.#spareBytesMax = Math.floor(options.coldBytes / spareShare);
    this.#budgetBytes = options.coldBytes - this.#spareBytesMax;
    const none = new Uint8Array(0);
    this.#found = { bytes: none, view: new DataView(none.buffer), at: 0 };
  }

  get heldBytes(): number {
    return this.#heldBytes + this.#spareBytes;
  }

  /** True while extents exceed the budget: `turnBegan` must be called again. */
  get isOverBudget(): boolean {
    return this.#heldBytes > this.#budgetBytes;
  }

  /** Bytes [address, address + length) of the segment when they are in memory. The result object is reused. */
  resident(segment: ReadableSegment, address: LogAddress, length: number): ResidentBytes | undefined {
    const extent = this.#pages.get(this.#pageOf(segment, address));
    if (extent === undefined || address + length > extent.end) return undefined;
    this.#use(extent);
    const found = this.#found;
    found.bytes = extent.bytes;
    found.view = extent.view;
    found.at = address - extent.start;
    return found;
  }

  /**
   * Reads [address, address + length), which must lie in the segment. A request that a running read will answer waits
   * for that read. Rejects with LogDamage when the file is too short.
   */
  async load(segment: ReadableSegment, address: LogAddress, length: number): Promise<void> {
    const page = this.#pageOf(segment, address);
    while (this.resident(segment, address, length) === undefined) {
      const pending = this.#pending.get(page);
      if (pending !== undefined) {
        await pending.done;
        if (address + length <= pending.end && this.resident(segment, address, length) !== undefined) return;
        continue;
      }
      const pageBytes = this.#pageBytesOf(segment);
      const pagesEnd = page + Math.ceil((address + length - page) / pageBytes) * pageBytes;
      const end = Math.min(pagesEnd, segment.end);
      const done = this.#read(segment, page, pagesEnd, end);
      this.#pending.set(page, { end, done });
      try {
        await done;
      } finally {
        this.#pending.delete(page);
      }
    }
  }

  /** Drops extents over the budget that were not used in this turn or the one before. */
  turnBegan(turn: number): void {
    this.#turn = turn;
    for (const extent of this.#extents) {
      if (!this.isOverBudget || extent.usedInTurn > turn - 2) return;
      this.#drop(extent);
      // Bytes found in the extent were promised for one turn only, so its memory may be reused.
      this.#keepMemory(extent);
    }
  }

  /** Keeps memory for reuse, in place of what has waited longest. */
  #keepMemory({ bytes, view }: Spare): void {
    if (bytes.length > this.#spareBytesMax) return;
    this.#spares.push({ bytes, view });
    this.#spareBytes += bytes.length;
    while (this.#spareBytes > this.#spareBytesMax) this.#spareBytes -= this.#spares.shift()?.bytes.length ?? 0;
  }

  /** Closes the file of a segment that will be removed, and drops its extents. */
  async forget(segment: ReadableSegment): Promise<void> {
    for (const extent of this.#extents) {
      if (extent.start >= segment.base && extent.start < segment.end) this.#drop(extent);
    }
    await this.#files.forget(segment.path);
  }

  close(): Promise<void> {
    return this.#files.close();
  }

  #pageOf(segment: ReadableSegment, address: LogAddress): LogAddress {
    return address - ((address - segment.base) % this.#pageBytesOf(segment));
  }

  #pageBytesOf({ source }: ReadableSegment): number {
    return source?.pageBytes ?? this.#pageBytes;
  }

  #use(extent: Extent): void {
    if (extent.usedInTurn === this.#turn) return;
    extent.usedInTurn = this.#turn;
    this.#extents.delete(extent);
    this.#extents.add(extent);
  }

  /** Fills `target` with the bytes at `address`, which must lie in the segment; keeps nothing in memory. */
  async readInto(segment: ReadableSegment, address: LogAddress, target: Uint8Array): Promise<void> {
    if (segment.source !== undefined) return segment.source.read(target, address - segment.base);
    const count = this.#counted(await this.#files.read(segment, target, address));
    if (count < target.length) {
      throw new LogDamage(
        segment.path,
        address + count,
        `the file ends here, ${target.length - count} bytes before what is needed`,
      );
    }
  }

  /** Reads stored bytes by their position in a file. */
  async readFile(path: string, target: Uint8Array, position: number): Promise<number> {
    return this.#counted(await this.#files.use(path, (file) => file.read(target, position)));
  }

  #counted(bytes: number): number {
    this.reads++;
    this.bytesRead += bytes;
    return bytes;
  }

  async #read(segment: ReadableSegment, firstPage: LogAddress, pagesEnd: LogAddress, end: LogAddress): Promise<void> {
    const { bytes, view } = this.#memoryFor(end - firstPage);
    await this.readInto(segment, firstPage, bytes);
    const pageBytes = this.#pageBytesOf(segment);
    this.#add({ start: firstPage, end, bytes, view, firstPage, pagesEnd, pageBytes, usedInTurn: this.#turn });
  }

  #memoryFor(length: number): Spare {
    const index = this.#spares.findLastIndex(({ bytes }) => bytes.length === length);
    if (index >= 0) {
      this.#spareBytes -= length;
      return this.#spares.splice(index, 1)[0];
    }
    const bytes = new Uint8Array(length);
    return { bytes, view: new DataView(bytes.buffer) };
  }

  #add(extent: Extent): void {
    this.#extents.add(extent);
    this.#heldBytes += extent.bytes.length;
    for (let page = extent.firstPage; page < extent.pagesEnd; page += extent.pageBytes) {
      const other = this.#pages.get(page);
      if (other === undefined || other.end < extent.end) this.#pages.set(page, extent);
    }
  }

  #drop(extent: Extent): void {
    this.#extents.delete(extent);
    this.#heldBytes -= extent.bytes.length;
    for (let page = extent.firstPage; page < extent.pagesEnd; page += extent.pageBytes) {
      if (this.#pages.get(page) === extent) this.#pages.delete(page);
    }
  }
}

interface OpenSegment {
  readonly file: Promise<DiskFile>;
  /** Reader of a packed segment, from its first read on. */
  reader: PackReader | null;
  readers: number;
}

/** A bounded number of segments held open for reading. */
class OpenSegments {
  readonly #disk: Disk;
  readonly #checksum: Checksum;
  readonly #max: number;
  /** By path, least recently used first. */
  readonly #open = new Map<string, OpenSegment>();

  constructor(disk: Disk, checksum: Checksum, max: number) {
    this.#disk = disk;
    this.#checksum = checksum;
    this.#max = max;
  }

  /** Reads from `address` on. Resolves with the number of bytes read, which is lower only at the end of the file. */
  read({ base, path, pack, directory }: ReadableSegment, target: Uint8Array, address: LogAddress): Promise<number> {
    return this.use(path, async (file, held) => {
      if (pack === null || directory === null) return file.read(target, positionInSegment(base, address));
      held.reader ??= new PackReader(file, pack, directory, this.#checksum);
      await held.reader.read(target, address);
      return target.length;
    });
  }

  async use(path: string, read: (file: DiskFile, held: OpenSegment) => Promise<number>): Promise<number> {
    const held = this.#open.get(path) ?? { file: this.#disk.open(path, 'read'), reader: null, readers: 0 };
    this.#open.delete(path);
    this.#open.set(path, held);
    held.readers++;
    try {
      return await read(await held.file, held);
    } catch (error) {
      // The next read opens the file again.
      if (this.#open.get(path) === held) this.#open.delete(path);
      throw error;
    } finally {
      held.readers--;
      if (held.readers === 0 && this.#open.get(path) !== held) await closeQuietly(held);
      await this.#closeSurplus();
    }
  }

  /** Closes the file of a segment, or leaves that to its last reader. */
  async forget(path: string): Promise<void> {
    const held = this.#open.get(path);
    if (held === undefined) return;
    this.#open.delete(path);
    if (held.readers === 0) await closeQuietly(held);
  }

  async close(): Promise<void> {
    const all = [...this.#open.values()];
    this.#open.clear();
    // Files with readers are closed by the last of them.
    for (const held of all) if (held.readers === 0) await closeQuietly(held);
  }

  async #closeSurplus(): Promise<void> {
    for (const [path, held] of this.#open) {
      if (this.#open.size <= this.#max) return;
      if (held.readers > 0) continue;
      this.#open.delete(path);
      await closeQuietly(held);
    }
  }
}

/** Closes a file that was only read: a failure loses nothing, and a failed opening was reported to its reader. */
async function closeQuietly(held: OpenSegment): Promise<void> {
  const file = await held.file.catch(() => null);
  if (file !== null) await file.close().catch(() => undefined);
}
