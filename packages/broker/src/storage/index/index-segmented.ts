/**
 * The record index of a log of segments: finds blocks by (partition, offset) and records by the fingerprint of their
 * transactionId.
 *
 * The current segment and the newest sealed segments are indexed in memory: 48 bytes per block and 18 per id. When the
 * sidecar file of a sealed segment is ready, `adopt` reads the keys of its partitions and ids into two directories (3
 * bytes per key), and the segment's rows may be removed from memory. After that, a look-up that the directories do not
 * rule out reads a page or two. Rows stay while there is room for them (`keptRowBytes`), so consumers that keep up, and
 * acks of messages delivered a moment ago, never wait for a page.
 *
 * The blocks of a sorted pack are found by the pack's own index; its sidecar, if it still has one, only finds ids.
 *
 * Order of calls: `beginSegment` before the first block of a segment; `addBlock` in log order; `adopt` for sealed
 * segments, if possible in log order, because rows are removed in log order. Look-ups may run at any time. The index
 * writes nothing to disk, it only removes sidecar files; all of it can be built again from the segments.
 *
 * A damaged sidecar is reported as SidecarDamage. `adopt` returns it as a result. A look-up that reads a damaged page
 * has the sidecar repaired (built and adopted again) and continues, or rejects when there is no `repair`.
 */
import { visitMessageKeys } from '../../codec/block-reader.ts';
import { block, readU64 } from '../../codec/format.ts';
import type {
  BlockLocation,
  BlockScan,
  Disk,
  FoundId,
  FoundRecord,
  LogAddress,
  RecordIndex,
  Scheduler,
  SegmentRows,
} from '../../platform/ports/mod.ts';
import type { IndexedPack } from '../packs/sorted-pack.ts';
import { TableCache } from '../packs/table-cache.ts';
import type { Checksum } from '../segments/log-checksum.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { removeSidecar } from '../sidecars/sidecar-copy.ts';
import { SidecarDamage } from '../sidecars/sidecar-format.ts';
import { SidecarPages } from '../sidecars/sidecar-pages.ts';
import { type BlockSink, type ListedBlock, Sidecar } from '../sidecars/sidecar-reader.ts';
import { FilterDirectory } from './filter-directory.ts';
import { idKeyHigh, idKeyLow, pidKey } from './filter-keys.ts';
import { assertStorage } from './index-assert.ts';
import { BlockRows, rowBytes } from './index-blocks.ts';
import { IdTable, type RecordPids } from './index-ids.ts';
import { Remembered } from './index-remembered.ts';

/** Services that the index needs. */
export interface IndexHost {
  readonly disk: Disk;
  readonly checksum: Checksum;
  readonly scheduler: Scheduler;
  /**
   * Builds the sidecar again and adopts it. When it rejects, the look-up that found the damage rejects with the same
   * error.
   */
  readonly repair?: (damage: SidecarDamage) => Promise<void>;
  /** The error with which a look-up rejects when the index of a pack is damaged. */
  readonly asError?: (damage: LogDamage) => Error;
}

/** Finds the blocks of a range of the log. */
type BlockSource = Sidecar | IndexedPack;

/** Most repairs during one look-up. A sidecar that is damaged again right away is on a disk that cannot store it. */
const repairsPerQuestion = 3;

/** Limits of the index. Each has a default. */
export interface IndexOptions {
  /** Memory for rows of sealed segments whose sidecars are in use, in bytes. Default 16 MiB. */
  readonly keptRowBytes?: number;
  /** Memory for pages of sidecars, and as much for those of packs, in bytes. Default 16 MiB, at least 4 KiB. */
  readonly indexCacheBytes?: number;
  /** Places of blocks remembered after a load. Default 131,072, at least 128; 40 bytes each, and some per partition. */
  readonly rememberedBlocksMax?: number;
  /** Sidecar files held open. Default 128, at least 1; exceeded only while more files are being read at once. */
  readonly openSidecarsMax?: number;
}

const optionTable = {
  keptRowBytes: { default: 16 * 1024 * 1024, min: 0 },
  indexCacheBytes: { default: 16 * 1024 * 1024, min: 4096 },
  rememberedBlocksMax: { default: 16_384, min: 128 },
  openSidecarsMax: { default: 128, min: 1 },
} as const;

/** Most sealed segments whose rows are kept, because some look-ups check each of them. */
const keptSegmentsMax = 8;

const rowsPerMark = 64;

/** Most entries of `hints`; when there are more, all are dropped. */
const hintsMax = 4096;

function indexOptions(given: IndexOptions): Required<IndexOptions> {
  const result: Record<string, number> = {};
  for (const [name, bounds] of Object.entries(optionTable)) {
    const value = given[name as keyof IndexOptions] ?? bounds.default;
    if (!Number.isSafeInteger(value) || value < bounds.min) {
      throw new RangeError(`${name} is ${value}; it must be an integer of at least ${bounds.min}`);
    }
    result[name] = value;
  }
  return result as unknown as Required<IndexOptions>;
}

/** The part of a sidecar that is used: only the ids when no block of the segment is alive. */
export type SidecarPart = 'all' | 'ids';

export type Adoption =
  | { readonly ok: true; readonly blocks: number; readonly ids: number }
  | { readonly ok: false; readonly reason: 'missing' }
  | { readonly ok: false; readonly reason: 'damaged'; readonly damage: SidecarDamage };

export interface IndexStats {
  /** Segments, blocks and ids indexed in memory. */
  readonly segmentsInMemory: number;
  readonly blocksInMemory: number;
  readonly idsInMemory: number;
  /** Memory of block rows and of id tables, spare memory included, and of the newest row per slot. */
  readonly blockBytes: number;
  readonly idBytes: number;
  readonly slotBytes: number;
  /** Number of sidecars in use, and memory of their directories and fences. */
  readonly sidecars: number;
  readonly sidecarBytes: number;
  readonly cachedBytes: number;
  readonly openFiles: number;
  readonly rememberedBlocks: number;
}

/** A segment indexed in memory. */
class MemorySegment implements RecordPids {
  readonly base: LogAddress;
  readonly ids: IdTable;
  readonly firstRow: number;
  readonly firstOrdinal: number;
  /** Number of the row behind the segment's last block. */
  endRow: number;
  maxStampUs = Number.NEGATIVE_INFINITY;
  /** `maxStampUs` before each `rowsPerMark` rows. The rows' own stamps cannot be searched, because those of a backfill are old. */
  readonly marks: number[] = [];
  /** Bytes of the segment's blocks. */
  blockBytes = 0;
  /** True when all blocks of the segment have rows, even those of partitions that were deleted since. */
  readonly isWhole: boolean;
  /** The sidecar of the segment is in use, so its rows may be removed. */
  adopted: boolean;
  private readonly rows: BlockRows;

  constructor(
    base: LogAddress,
    rows: BlockRows,
    isWhole: boolean,
    adopted: boolean,
    before: MemorySegment | undefined,
    unusedIds: IdTable | undefined,
  ) {
    this.base = base;
    this.rows = rows;
    this.isWhole = isWhole;
    this.adopted = adopted;
    this.firstRow = rows.nextRow;
    this.endRow = rows.nextRow;
    this.firstOrdinal = rows.ordinal;
    this.ids = new IdTable(this, before?.ids, unusedIds);
  }

  /** Memory that is freed when the rows of the segment are removed. */
  get bytes(): number {
    return (this.endRow - this.firstRow) * rowBytes + this.ids.bytes;
  }

  pidOfOrdinal(ordinal: number): number {
    return this.rows.pidAt(this.rowOfOrdinal(ordinal));
  }

  /** Index of the block that holds the segment's record number `ordinal`. */
  rowOfOrdinal(ordinal: number): number {
    return this.rows.findByOrdinal(this.firstRow, this.endRow, ordinal);
  }
}

/** A sidecar in use. `blocks` and `ids` tell which of its keys are in the directories. */
interface AdoptedSidecar {
  sidecar: Sidecar;
  blocks: boolean;
  ids: boolean;
}

export class SegmentedIndex implements RecordIndex {
  generation = 0;
  readonly packTables: TableCache;
  /** In order of address. */
  private packs: IndexedPack[] = [];
  private readonly asError: (damage: LogDamage) => Error;
  private readonly disk: Disk;
  private readonly scheduler: Scheduler;
  private readonly repair: IndexHost['repair'];
  private readonly keptRowBytes: number;
  private readonly pages: SidecarPages;
  private readonly rows = new BlockRows();
  /** Oldest first; the last one is the current segment. */
  private readonly memory: MemorySegment[] = [];
  /** Id table of the segment removed last, for reuse. */
  private unusedIds: IdTable | undefined;
  private readonly sidecars = new Map<LogAddress, AdoptedSidecar>();
  /** Highest base of all sidecars that were ever used without rows in memory. */
  private newestWithoutRows: LogAddress = -1;
  private readonly pidDirectory: FilterDirectory<Sidecar>;
  private readonly idDirectory: FilterDirectory<Sidecar>;
  private readonly remembered: Remembered;
  /** Where a block of the partition was found last. A retired source finds nothing. */
  private readonly hints = new Map<number, BlockSource>();
  private readonly found = emptyPlace();
  private readonly foundId: FoundId = { offset: 0, stampUs: 0, index: 0 };
  private readonly foundRecord: FoundRecord = { offset: 0, stampUs: 0, index: 0, address: 0, length: 0, count: 0 };
  /** Runs changes to the set of sidecars one after the other. */
  private lastChange: Promise<unknown> = Promise.resolve();
  private closing: Promise<void> | undefined;

  /** Throws a RangeError that names the option when a limit is too low. */
  constructor(host: IndexHost, options: IndexOptions = {}) {
    const limits = indexOptions(options);
    this.disk = host.disk;
    this.scheduler = host.scheduler;
    this.repair = host.repair;
    this.asError = host.asError ?? ((damage) => damage);
    this.packTables = new TableCache(limits.indexCacheBytes);
    this.keptRowBytes = limits.keptRowBytes;
    this.pages = new SidecarPages(host.disk, host.checksum, {
      cacheBytes: limits.indexCacheBytes,
      openFilesMax: limits.openSidecarsMax,
    });
    this.remembered = new Remembered(limits.rememberedBlocksMax);
    const pause = () => new Promise<void>((resolve) => this.scheduler.soon(resolve));
    this.pidDirectory = new FilterDirectory(pause);
    this.idDirectory = new FilterDirectory(pause);
  }

  /**
   * Begins a segment at `base`: later blocks belong to it. Bases must rise.
   * @param isWhole all blocks of the segment will be added, even those of deleted partitions.
   */
  beginSegment(base: LogAddress, isWhole: boolean): void {
    const current = this.memory[this.memory.length - 1];
    assertStorage(current === undefined || base > current.base, 'segments begin in the order of their bases');
    const segment = new MemorySegment(base, this.rows, isWhole, this.sidecars.has(base), current, this.unusedIds);
    this.unusedIds = undefined;
    this.memory.push(segment);
    this.releaseRows();
  }

  addBlock(slot: number, bytes: Uint8Array, view: DataView, at: number, address: LogAddress): void {
    const segment = this.memory[this.memory.length - 1];
    assertStorage(segment !== undefined && address >= segment.base, 'a block lies in the segment that is written');
    const pid = readU64(view, at + block.pidAt);
    const stampUs = readU64(view, at + block.stampAt);
    const count = view.getUint32(at + block.countAt, true);
    const length = view.getUint32(at, true);
    const ordinal = (this.rows.ordinal - segment.firstOrdinal) >>> 0;
    this.rows.add(slot, pid, readU64(view, at + block.firstOffsetAt), stampUs, address, length, count);
    if ((segment.endRow++ - segment.firstRow) % rowsPerMark === 0) segment.marks.push(segment.maxStampUs);
    segment.blockBytes += length;
    if (stampUs > segment.maxStampUs) segment.maxStampUs = stampUs;

    const keyOfPid = pidKey(pid);
    const ids = segment.ids;
    let row = at + block.tableAt;
    for (let p = row; p < row + count * block.rowBytes; p += block.rowBytes) {
      ids.prefetch(idKeyHigh(keyOfPid, view.getInt32(p + 4, true)), idKeyLow(keyOfPid, view.getInt32(p + 8, true)));
    }
    for (let index = 0; index < count; index++) {
      const high = view.getUint32(row + 4, true);
      const low = view.getUint32(row + 8, true);
      row += block.rowBytes;
      if (high === 0 && low === 0) continue;
      ids.add(pid, idKeyHigh(keyOfPid, high), idKeyLow(keyOfPid, low), ordinal + index);
    }
    visitMessageKeys(bytes, view, at, (index, high, low) => {
      ids.add(pid, idKeyHigh(keyOfPid, high), idKeyLow(keyOfPid, low), ordinal + index);
    });
  }

  /**
   * The index rows of the sealed segment [base, end), for building its sidecar; null when some are not in memory, and
   * the segment has to be read.
   */
  rowsOf(base: LogAddress, end: LogAddress): SegmentRows | null {
    const i = this.memory.findIndex((candidate) => candidate.base === base);
    const segment = this.memory[i];
    if (segment === undefined || !segment.isWhole) return null;
    const { pages, before } = this.rows.sharedPages(segment.firstRow, segment.endRow);
    return {
      base,
      end,
      blockPages: pages,
      firstBlock: before,
      blockCount: segment.endRow - segment.firstRow,
      endOrdinal: this.memory[i + 1]?.firstOrdinal ?? this.rows.ordinal,
      idParts: segment.ids.sharedParts(),
      idCount: segment.ids.count,
    };
  }

  forgetSlot(slot: number): void {
    this.rows.forgetSlot(slot);
  }

  find(slot: number, pid: number, offset: number): BlockLocation | undefined {
    const { rows, found } = this;
    const index = rows.findByOffset(slot, pid, offset);
    if (index >= 0 && offset < rows.firstOffsetAt(index) + rows.countAt(index)) return this.fillFound(index);
    return this.remembered.find(pid, offset, found) ? found : undefined;
  }

  /** Bytes of all blocks in the segment at `base`; 0 when the segment is not indexed. */
  blockBytes(base: LogAddress): number {
    const inMemory = this.memory.find((segment) => segment.base === base);
    return inMemory?.blockBytes ?? this.sidecars.get(base)?.sidecar.facts.blockBytes ?? 0;
  }

  /** Rejects with SidecarDamage, or with the disk's error. */
  async load(slot: number, pid: number, offset: number): Promise<BlockLocation | undefined> {
    for (;;) {
      const known = this.find(slot, pid, offset);
      if (known !== undefined) return placeOf(known);
      const { generation } = this;
      const location = await this.repaired(() => this.searchSources(pid, offset));
      // A source that was replaced during the search answers like an empty one: search again.
      if (generation === this.generation) return location;
    }
  }

  /** Rejects with SidecarDamage, or with the disk's error. */
  async loadByTime(slot: number, pid: number, stampUs: number): Promise<BlockLocation | undefined> {
    for (;;) {
      const index = this.rows.findByTime(slot, pid, stampUs);
      const inMemory = index < 0 ? undefined : placeOf(this.fillFound(index));
      const { generation } = this;
      const inSidecars = await this.repaired(() => this.searchSourcesByTime(pid, stampUs));
      if (generation !== this.generation) continue;
      return firstOf(inSidecars, inMemory);
    }
  }

  async scan(scan: BlockScan, pause: () => Promise<void>): Promise<number | undefined> {
    const isRecent = ({ maxStampUs }: BlockSource | MemorySegment): boolean => maxStampUs >= scan.fromUs;
    const sources = [...this.memory, ...this.sourcesOnDisk()].filter(isRecent).sort((a, b) => a.base - b.base);
    const current = this.memory.at(-1);
    let endUs: number | undefined;
    for (const [place, source] of sources.entries()) {
      // A segment can be both in memory and on disk.
      if (source.base === sources[place - 1]?.base) continue;
      if (!(await this.scanSource(source, scan, pause))) return undefined;
      if (endUs !== undefined && source.maxStampUs >= endUs) break;
      endUs ??= source === current ? Number.POSITIVE_INFINITY : scan.endOfSource(source.maxStampUs);
      if (endUs !== undefined && endUs > scan.migratedUs) break;
    }
    return endUs ?? Number.POSITIVE_INFINITY;
  }

  private sourcesOnDisk(): BlockSource[] {
    return [...this.packs, ...[...this.sidecars.values()].filter(({ blocks }) => blocks).map(({ sidecar }) => sidecar)];
  }

  /** False: the source was replaced meanwhile. */
  private async scanSource(
    source: BlockSource | MemorySegment,
    scan: BlockScan,
    pause: () => Promise<void>,
  ): Promise<boolean> {
    if (source instanceof MemorySegment) {
      if (!this.memory.includes(source)) return false;
      const mark = source.marks.findLastIndex((stampUs) => stampUs < scan.fromUs);
      const end = this.rows.indexOf(source.endRow);
      let row = this.rows.indexOf(source.firstRow) + mark * rowsPerMark;
      while (row < end && scan.take(this.rows.pidAt(row), this.fillFound(row))) row++;
      return true;
    }
    if (!this.sourcesOnDisk().includes(source)) return false;
    const take = (listed: ListedBlock): boolean => scan.take(listed.pid, listed);
    let tries = 0;
    // A second try would pass blocks twice, so that is left to the caller.
    await this.repaired(async () => {
      if (++tries === 1) await (source instanceof Sidecar ? source.visitBlocks(take, pause) : source.scan(scan, pause));
    });
    return tries === 1 && this.sourcesOnDisk().includes(source);
  }

  peekByTime(slot: number, pid: number, stampUs: number): BlockLocation | undefined | 'unread' {
    const { rows, found } = this;
    const index = rows.findByTime(slot, pid, stampUs);
    for (const source of this.sourcesFrom(pid, stampUs)) {
      const place = source.peekByTime(pid, stampUs, found);
      if (place === 'absent') continue;
      if (place !== 'here') return 'unread';
      return index >= 0 && rows.firstOffsetAt(index) < found.firstOffset ? this.fillFound(index) : found;
    }
    return index < 0 ? undefined : this.fillFound(index);
  }

  findId(pid: number, hashHigh: number, hashLow: number, sinceUs: number): FoundId | undefined {
    const segment = this.findIdInMemory(pid, hashHigh, hashLow, sinceUs);
    if (segment === undefined || this.mayHoldNewerId(segment, pid, hashHigh, sinceUs)) return undefined;
    return this.foundId;
  }

  /** Fills `foundId` with the newest record in memory, and returns its segment. */
  private findIdInMemory(pid: number, hashHigh: number, hashLow: number, sinceUs: number): MemorySegment | undefined {
    const { rows, memory, foundId } = this;
    const keyOfPid = pidKey(pid);
    const keyHigh = idKeyHigh(keyOfPid, hashHigh);
    const keyLow = idKeyLow(keyOfPid, hashLow);
    let mayBeInSidecars: boolean | undefined;
    for (let i = memory.length - 1; i >= 0; i--) {
      const segment = memory[i];
      if (segment.maxStampUs < sinceUs) continue;
      // One look-up in the directory costs less than one in each table.
      if (segment.adopted) {
        mayBeInSidecars ??= this.idDirectory.mayHold(keyHigh >>> 0, sinceUs);
        if (!mayBeInSidecars) continue;
      }
      const ordinal = segment.ids.find(pid, keyHigh, keyLow);
      if (ordinal < 0) continue;
      const index = segment.rowOfOrdinal(ordinal);
      const stampUs = rows.stampAt(index);
      // Records in older segments are older.
      if (stampUs < sinceUs) return undefined;
      const firstOrdinal = (rows.ordinalAt(index) - segment.firstOrdinal) >>> 0;
      foundId.offset = rows.firstOffsetAt(index) + ordinal - firstOrdinal;
      foundId.stampUs = stampUs;
      foundId.index = ordinal - firstOrdinal;
      return segment;
    }
    return undefined;
  }

  /**
   * True when a sidecar may hold a newer record with the same id. After a start with a damaged or missing sidecar, that
   * segment is in memory while later segments are not.
   */
  private mayHoldNewerId({ base }: MemorySegment, pid: number, hashHigh: number, sinceUs: number): boolean {
    if (base >= this.newestWithoutRows) return false;
    const candidates = this.idDirectory.candidates(idKeyHigh(pidKey(pid), hashHigh) >>> 0, sinceUs);
    return candidates.some((sidecar) => sidecar.base > base && !this.isInMemory(sidecar.base));
  }

  mayHoldId(pid: number, hashHigh: number, _hashLow: number, sinceUs: number): boolean {
    return this.idDirectory.mayHold(idKeyHigh(pidKey(pid), hashHigh) >>> 0, sinceUs);
  }

  /** Rejects with SidecarDamage, or with the disk's error. */
  async loadId(pid: number, hashHigh: number, hashLow: number, sinceUs: number): Promise<FoundId | undefined> {
    for (;;) {
      const known = this.findId(pid, hashHigh, hashLow, sinceUs);
      if (known !== undefined) return { ...known };
      const { generation } = this;
      const found = await this.repaired(() => this.searchIds(pid, hashHigh >>> 0, hashLow >>> 0, sinceUs));
      if (generation !== this.generation) continue;
      const isInMemory = this.findIdInMemory(pid, hashHigh, hashLow, sinceUs) !== undefined;
      if (isInMemory && (found === undefined || found.stampUs < this.foundId.stampUs)) return { ...this.foundId };
      return found === undefined || found.stampUs < sinceUs ? undefined : found;
    }
  }

  peekId(pid: number, hashHigh: number, hashLow: number, sinceUs: number): FoundRecord | undefined | 'unread' {
    const { foundRecord } = this;
    // `findId` returns this record, or a sidecar must be compared with memory.
    if (this.findIdInMemory(pid, hashHigh, hashLow, sinceUs) !== undefined) return 'unread';
    const candidates = this.idDirectory.candidates(idKeyHigh(pidKey(pid), hashHigh) >>> 0, sinceUs);
    if (candidates.length > 1) candidates.sort((a, b) => b.base - a.base);
    for (const sidecar of candidates) {
      const found = sidecar.peekId(pid, hashHigh >>> 0, hashLow >>> 0, foundRecord);
      if (found === undefined) return 'unread';
      if (found) return foundRecord.stampUs < sinceUs ? undefined : foundRecord;
    }
    return undefined;
  }

  /**
   * Starts to use the sidecar of the sealed segment at `base`, in place of the segment's rows in memory or of its
   * previous sidecar. With `ids` only the ids are used, because the segment's blocks are gone, as after `drop`. A
   * missing or damaged sidecar is returned as a result and changes nothing; other errors of the disk reject. A sidecar of
   * a segment that ends elsewhere than at `end` counts as damaged.
   */
  adopt(base: LogAddress, part: SidecarPart = 'all', end?: LogAddress): Promise<Adoption> {
    const current = this.memory[this.memory.length - 1];
    assertStorage(current === undefined || current.base !== base, 'the segment that is written has no sidecar');
    return this.change(async () => {
      let sidecar: Sidecar | undefined;
      let pidKeys = new Uint32Array(0);
      let idKeys: Uint32Array;
      const hasBlocks = part === 'all' && this.sidecars.get(base)?.blocks !== false && this.packAt(base) === undefined;
      try {
        sidecar = await Sidecar.open(this.pages, base);
        if (end !== undefined && sidecar.facts.end !== end) {
          throw new SidecarDamage(base, `it was made for a segment that ends at ${sidecar.facts.end}`);
        }
        if (hasBlocks) pidKeys = await sidecar.readPidKeys();
        idKeys = await sidecar.readIdKeys();
      } catch (error) {
        await sidecar?.retire();
        if (error instanceof SidecarDamage) return { ok: false, reason: 'damaged', damage: error };
        if (error instanceof Error && (error as { code?: unknown }).code === 'ENOENT') {
          return { ok: false, reason: 'missing' };
        }
        throw error;
      }
      await this.pidDirectory.add(sidecar, pidKeys);
      await this.idDirectory.add(sidecar, idKeys);
      const replaced = this.sidecars.get(base);
      if (!hasBlocks) sidecar.hideBlocks();
      this.sidecars.set(base, { sidecar, blocks: hasBlocks, ids: true });
      this.markAdopted(base);
      if (!this.isInMemory(base)) this.newestWithoutRows = Math.max(this.newestWithoutRows, base);
      this.generation++;
      if (replaced !== undefined) await this.putAway(replaced);
      await this.pidDirectory.merge();
      await this.idDirectory.merge();
      return { ok: true, blocks: sidecar.facts.counts.blocks, ids: sidecar.facts.counts.ids };
    });
  }

  /** Adds a pack of a log that is being opened. Packs come in order of address. */
  addPack(pack: IndexedPack): void {
    this.packs.push(pack);
  }

  /**
   * Finds the blocks from `base` to `end` in new packs from now on; null = a pack without blocks. Ids are still found until
   * `expireIds`, which removes their sidecar. Only for segments whose blocks `visitBlocks` can visit. If removing a sidecar
   * fails, the call rejects, but the pack is in use.
   */
  usePack(base: LogAddress, end: LogAddress, ...packs: (IndexedPack | null)[]): Promise<void> {
    const isInside = (source: { readonly base: LogAddress }): boolean => source.base >= base && source.base < end;
    while (this.memory.some(isInside)) {
      assertStorage(this.memory[0].adopted, 'the rows of a segment that is packed may leave memory');
      this.releaseOldest();
    }
    return this.change(async () => {
      // Without a pause in between: no look-up may find a block twice, or not at all.
      const replaced = [...this.sidecars.values()].filter(({ sidecar, blocks }) => blocks && isInside(sidecar));
      for (const adopted of replaced) {
        adopted.blocks = false;
        adopted.sidecar.hideBlocks();
      }
      for (const old of this.packs.filter(isInside)) old.retire();
      this.packs = [...this.packs.filter((old) => !isInside(old)), ...packs.filter((pack) => pack !== null)];
      this.packs.sort((a, b) => a.base - b.base);
      this.remembered.clear();
      this.hints.clear();
      this.generation++;
      for (const { sidecar } of replaced) await this.pidDirectory.remove(sidecar);
      for (const adopted of replaced) await this.removeUnused(adopted.sidecar.base, adopted);
    });
  }

  /**
   * Visits all blocks of a segment or pack, page by page; the visited object is reused. Returns false, without a
   * visit, when the segment is unknown or dropped, or its rows in memory are still needed.
   */
  visitBlocks(base: LogAddress, visit: (listed: ListedBlock) => void, pause: () => Promise<void>): Promise<boolean> {
    return this.repaired(async () => {
      const adopted = this.sidecars.get(base);
      const source = adopted?.blocks && this.isKnownBySidecar(base) ? adopted.sidecar : this.packAt(base);
      await source?.visitBlocks(visit, pause);
      return source !== undefined;
    }, false);
  }

  /** Stamp of the newest block in the sidecar of a segment; 0 without one. */
  newestStampUs(base: LogAddress): number {
    return this.sidecars.get(base)?.sidecar.maxStampUs ?? 0;
  }

  /** Stamp of the newest append whose id is in use, in the segments that begin from `base` to before `end`; else 0. */
  idsStampUs(base: LogAddress, end: LogAddress = base + 1): number {
    let newestUs = 0;
    for (const { sidecar, ids } of this.sidecars.values()) {
      if (ids && sidecar.base >= base && sidecar.base < end) newestUs = Math.max(newestUs, sidecar.maxStampUs);
    }
    return newestUs;
  }

  /** True while the index looks for ids in the segment's sidecar. */
  usesIds(base: LogAddress): boolean {
    return this.sidecars.get(base)?.ids === true;
  }

  /** True while rows of the segment are in memory. */
  isInMemory(base: LogAddress): boolean {
    return this.memory.some((segment) => segment.base === base);
  }

  /** Forgets all that the index knows of a packed segment whose sidecar cannot be read, and removes the file. */
  discard(base: LogAddress): Promise<void> {
    return this.change(async () => {
      const adopted = this.sidecars.get(base);
      if (adopted !== undefined) {
        adopted.blocks = false;
        adopted.ids = false;
        adopted.sidecar.hideBlocks();
        await this.pidDirectory.remove(adopted.sidecar);
        await this.idDirectory.remove(adopted.sidecar);
        await this.removeUnused(base, adopted);
      } else await removeSidecar(this.disk, base);
      this.generation++;
    });
  }

  /** Drops ids older than `beforeUs`, which no look-up needs: segments without younger ids free their memory. */
  expireIds(beforeUs: number): Promise<void> {
    return this.change(async () => {
      for (const [base, adopted] of [...this.sidecars]) {
        if (!adopted.ids || adopted.sidecar.maxStampUs >= beforeUs) continue;
        adopted.ids = false;
        await this.idDirectory.remove(adopted.sidecar);
        await this.removeUnused(base, adopted);
      }
    });
  }

  stats(): IndexStats {
    let idsInMemory = 0;
    let idBytes = this.unusedIds?.bytes ?? 0;
    for (const segment of this.memory) {
      idsInMemory += segment.ids.count;
      idBytes += segment.ids.bytes;
    }
    let sidecarBytes = this.pidDirectory.bytes + this.idDirectory.bytes;
    for (const { sidecar } of this.sidecars.values()) sidecarBytes += sidecar.bytes;
    return {
      segmentsInMemory: this.memory.length,
      blocksInMemory: this.rows.liveRows,
      idsInMemory,
      blockBytes: this.rows.bytes,
      idBytes,
      slotBytes: this.rows.slotBytes,
      sidecars: this.sidecars.size,
      sidecarBytes,
      cachedBytes: this.pages.cachedBytes + this.packTables.bytes,
      openFiles: this.pages.openFiles,
      rememberedBlocks: this.remembered.count,
    };
  }

  /**
   * Waits for running changes and closes the files; a file that is being read is closed after the read. Later changes
   * and look-ups that need a file are refused, because the folder may then belong to another process.
   */
  close(): Promise<void> {
    this.closing ??= this.change(() => this.pages.close());
    return this.closing;
  }

  private fillFound(index: number): BlockLocation {
    const { rows, found } = this;
    found.address = rows.addressAt(index);
    found.length = rows.lengthAt(index);
    found.firstOffset = rows.firstOffsetAt(index);
    found.stampUs = rows.stampAt(index);
    found.count = rows.countAt(index);
    return found;
  }

  private packAt(base: LogAddress): IndexedPack | undefined {
    return this.packs.find((pack) => pack.base === base);
  }

  /**
   * Binary search over the sources that may hold the partition. Each tells whether the offset is in it, before it or
   * behind it. A damaged pack matters only if no other source has the block.
   */
  private async searchSources(pid: number, offset: number): Promise<BlockLocation | undefined> {
    const first = new FirstBlock(this.remembered);
    let damage: LogDamage | undefined;
    const skipDamage = (error: unknown): 'absent' => {
      if (!(error instanceof LogDamage)) throw error;
      damage = error;
      return 'absent';
    };
    // A consumer that reads upwards stays in one source for a while, and then goes on in the next.
    const hint = this.hints.get(pid);
    const hinted = await hint?.findBlock(pid, offset, first).catch(skipDamage);
    if (hinted === 'here') return first.location;
    const candidates = this.sourcesFrom(pid, Number.NEGATIVE_INFINITY);
    let low = hinted === 'behind' ? candidates.indexOf(hint as BlockSource) + 1 : 0;
    let high = candidates.length;
    for (let isNext = low > 0; low < high; isNext = false) {
      const middle = isNext ? low : (low + high) >>> 1;
      const place = await candidates[middle].findBlock(pid, offset, first).catch(skipDamage);
      if (place === 'here') {
        if (this.hints.size === hintsMax) this.hints.clear();
        this.hints.set(pid, candidates[middle]);
        return first.location;
      }
      if (place === 'behind') low = middle + 1;
      else if (place === 'before') high = middle;
      else {
        // The filter was wrong about this source, or the source was just retired.
        candidates.splice(middle, 1);
        high--;
      }
    }
    if (damage !== undefined) throw damage;
    return undefined;
  }

  /** The newest record with an id in the sidecars. */
  private async searchIds(
    pid: number,
    hashHigh: number,
    hashLow: number,
    sinceUs: number,
  ): Promise<FoundId | undefined> {
    const candidates = this.idDirectory.candidates(idKeyHigh(pidKey(pid), hashHigh) >>> 0, sinceUs);
    candidates.sort((a, b) => b.base - a.base);
    for (const sidecar of candidates) {
      const found = await sidecar.findId(pid, hashHigh, hashLow);
      if (found !== undefined) return found;
    }
    return undefined;
  }

  /**
   * Runs a look-up, and runs it again after damage that it found was repaired.
   * @param followsPacks also when it failed while a file that it may have read was replaced
   */
  private async repaired<Answer>(ask: () => Promise<Answer>, followsPacks = true): Promise<Answer> {
    for (let repairs = 0; ;) {
      const { packs } = this;
      try {
        return await ask();
      } catch (error) {
        if (followsPacks && packs !== this.packs) continue;
        if (error instanceof LogDamage) throw this.asError(error);
        if (!(error instanceof SidecarDamage) || this.repair === undefined || repairs++ === repairsPerQuestion)
          throw error;
        await this.repair(error);
      }
    }
  }

  private async searchSourcesByTime(pid: number, stampUs: number): Promise<BlockLocation | undefined> {
    const place = emptyPlace();
    for (const source of this.sourcesFrom(pid, stampUs)) {
      if (await source.findByTime(pid, stampUs, place)) return place;
    }
    return undefined;
  }

  /** Sources that may hold blocks of the partition with a stamp ≥ stampUs, oldest first. */
  private sourcesFrom(pid: number, stampUs: number): BlockSource[] {
    const candidates: BlockSource[] = this.packs.filter((pack) => pack.maxStampUs >= stampUs && pack.mayHold(pid));
    const sidecars = this.pidDirectory.candidates(pidKey(pid) >>> 0, stampUs);
    return sidecars.length === 0 ? candidates : candidates.concat(sidecars).sort((a, b) => a.base - b.base);
  }

  private markAdopted(base: LogAddress): void {
    const segment = this.memory.find((candidate) => candidate.base === base);
    if (segment === undefined) return;
    segment.adopted = true;
    this.releaseRows();
  }

  /** True when no rows of the segment are needed: none are in memory, or all rows up to its last one may be removed. */
  isKnownBySidecar(base: LogAddress): boolean {
    if (!this.isInMemory(base)) return true;
    const isCurrent = this.memory[this.memory.length - 1].base === base;
    return !isCurrent && this.memory.every((segment) => segment.base > base || segment.adopted);
  }

  /**
   * Removes rows until the others fit into the limits. Rows are removed in log order, so those of an adopted segment
   * wait for earlier segments that are not adopted. The last segment stays.
   */
  private releaseRows(): void {
    let bytes = 0;
    for (const segment of this.memory) if (segment.adopted) bytes += segment.bytes;
    while (this.memory.length > 1 && this.memory[0].adopted) {
      if (bytes <= this.keptRowBytes && this.memory.length - 1 <= keptSegmentsMax) return;
      bytes -= this.memory[0].bytes;
      this.releaseOldest();
    }
  }

  private releaseOldest(): void {
    const { base, ids } = this.memory[0];
    this.newestWithoutRows = Math.max(this.newestWithoutRows, base);
    this.memory.shift();
    // The sidecar of the segment is in use, so no worker reads the id table any more.
    this.unusedIds = ids;
    this.rows.releaseBefore(this.memory[0].firstRow);
  }

  private async putAway(replaced: AdoptedSidecar): Promise<void> {
    await this.pidDirectory.remove(replaced.sidecar);
    await this.idDirectory.remove(replaced.sidecar);
    await replaced.sidecar.retire();
  }

  private async removeUnused(base: LogAddress, adopted: AdoptedSidecar): Promise<void> {
    if (adopted.blocks || adopted.ids) return;
    this.sidecars.delete(base);
    await adopted.sidecar.retire();
    await removeSidecar(this.disk, base);
  }

  private change<Result>(work: () => Promise<Result>): Promise<Result> {
    if (this.closing !== undefined) return Promise.reject(new Error('the index is closed'));
    const result = this.lastChange.then(work);
    // The caller gets the error; the next change runs in any case.
    this.lastChange = result.catch(() => undefined);
    return result;
  }
}

function emptyPlace(): BlockLocation {
  return { address: 0, length: 0, firstOffset: 0, stampUs: 0, count: 0 };
}

/** A copy, because the original result is reused. */
function placeOf({ address, length, firstOffset, stampUs, count }: BlockLocation): BlockLocation {
  return { address, length, firstOffset, stampUs, count };
}

/** The location with the lower offset. */
function firstOf(a: BlockLocation | undefined, b: BlockLocation | undefined): BlockLocation | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return a.firstOffset <= b.firstOffset ? a : b;
}

/** Passes blocks on to `next`, and keeps the place of the first one. */
class FirstBlock implements BlockSink {
  location: BlockLocation | undefined;
  private readonly next: Remembered;

  constructor(next: Remembered) {
    this.next = next;
  }

  take(pid: number, firstOffset: number, count: number, stampUs: number, address: LogAddress, length: number): void {
    this.location ??= { address, length, firstOffset, stampUs, count };
    this.next.take(pid, firstOffset, count, stampUs, address, length);
  }
}
