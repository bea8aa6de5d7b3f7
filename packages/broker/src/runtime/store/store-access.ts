/**
 * Access of decisions to the message store. Data in memory is read at once. Missing data is noted as a need; the loader
 * fetches it, and the operation is decided again. Fetched blocks are checked, and then kept by slot until newer ones
 * take their room.
 */

import {
  BlockReader,
  block,
  blockCount,
  block as blockLayout,
  type Hasher,
  hasLinks,
  isWholeBlock,
  recordBytes,
} from '../../codec/mod.ts';
import {
  type BlockPlaces,
  type Blocks,
  type BlockView,
  type BrokerState,
  type DamagedRecords,
  hasId,
  type Ids,
  idLookup,
  type Queue,
  type RecordFacts,
  type Refusal,
  type SpanSearch,
} from '../../core/mod.ts';
import { Room } from '../../platform/base/room.ts';
import {
  type BlockLocation,
  type FoundId,
  type Log,
  ObjectStoreError,
  type RecordIndex,
  type ResidentBytes,
  type Scheduler,
  sortedAddressMin,
} from '../../platform/ports/mod.ts';
import type { RemotePush } from '../changes/replay.ts';
import { forEachAtOnce } from '../loop/at-once.ts';
import type { ReadingPlace } from '../loop/loader.ts';
import type { AskedLimits } from '../tenants/shared-limits.ts';
import { IdFinder, storedIdOf } from './id-finder.ts';
import { IdLookups, lookupCell, lookupState } from './id-lookups.ts';
import { LinkResolver } from './link-resolver.ts';
import { LogPieces } from './log-pieces.ts';
import { OwnBlocks, releaseAll, type StagedBlock, StagedBlocks } from './staged-blocks.ts';
import type { Store } from './store.ts';

/**
 * Data that a decision needs and that is not in memory. Ids to look up are noted in the facts of the operation instead.
 */
export interface Need {
  readonly kind: 'block' | 'record' | 'stamp' | 'time';
  readonly slot: number;
  readonly pid: number;
  /** An offset; a stamp in microseconds when the kind is `time`. */
  readonly at: number;
  /** For blocks: number of records from there on. Default 1. */
  readonly count?: number;
}

/** Data fetched for one operation. Most operations fetch nothing, so each map is made on first use. */
export class FetchedFacts {
  /** Ids looked up for the operation; null = none. */
  ids: IdLookups | null = null;
  /** The operation's answer when nothing more can be fetched for it; null = there is no such refusal. */
  refusal: Refusal | null = null;
  /** Set by a decision that needs another shard's response. Its outcome is dropped, and it is repeated afterwards. */
  awaited: Promise<void> | null = null;
  askedLimits: AskedLimits | null = null;
  remotePush: RemotePush | null = null;
  /** For the loader: the operation's place in its list of reads; null = no read is made for it. */
  place: ReadingPlace | null = null;
  /** Most bytes of blocks that the next read for the operation brings. */
  readAheadBytes: number = storeLimits.firstReadBytes;
  /**
   * True when blocks were read for the operation in pieces of the log, which others may push out before it is decided. Its next reads bring
   * blocks that stay.
   */
  hasReadPieces = false;
  /** Loads for a pop that found the bucket unreadable. */
  unreadLoads = 0;
  #records: Map<string, RecordFacts> | null = null;
  #searches: Map<string, SpanSearch> | null = null;
  #times: Map<string, number> | null = null;
  #stamps: Map<string, number> | null = null;
  /**
   * Blocks read for this operation. They stay until the operation is decided, whatever others read meanwhile: so each read
   * brings the decision nearer.
   */
  #blocks: OwnBlocks | null = null;

  get records(): Map<string, RecordFacts> {
    this.#records ??= new Map();
    return this.#records;
  }

  /** Progress of searches through spans of records. */
  get searches(): Map<string, SpanSearch> {
    this.#searches ??= new Map();
    return this.#searches;
  }

  get times(): Map<string, number> {
    this.#times ??= new Map();
    return this.#times;
  }

  get stamps(): Map<string, number> {
    this.#stamps ??= new Map();
    return this.#stamps;
  }

  /** The maps are replaced and not cleared: V8 would keep their old tables, and what these hold, until the next full collection. */
  forgetTimes(): void {
    this.#times = null;
    this.#stamps = null;
  }

  get hasBlocks(): boolean {
    return this.#blocks !== null;
  }

  forgetBlocks(): void {
    this.#blocks?.release();
    this.#blocks = null;
  }

  /** Releases the blocks of all partitions except these. */
  forgetBlocksBut(pids: ReadonlySet<number>): void {
    this.#blocks?.release(pids);
  }

  /** Adds blocks of a partition; `read` are consecutive ones. */
  keep(pid: number, read: readonly StagedBlock[]): void {
    this.#blocks ??= new OwnBlocks();
    this.#blocks.add(pid, read);
  }

  blockAt(pid: number, offset: number): StagedBlock | undefined {
    return this.#blocks?.find(pid, offset);
  }
}

/** Consecutive records of a partition. */
export interface RecordSpan {
  readonly slot: number;
  readonly pid: number;
  readonly offset: number;
  readonly count: number;
}

/** Limits of the reads for one decision before it is asked again. */
interface ReadingRound {
  bytesLeft: number;
  /** False until the first block, which is read whatever its size. */
  hasBegun: boolean;
}

export const storeLimits = {
  /**
   * Bytes read for one decision before it is asked again, once a block has to come from disk: few at first, four times as many at each
   * further read. Messages of a lease are mostly acked in order, so the first block is enough, and what is read stays staged for the
   * next acks. Larger first reads push each other out when many leases are worked off: then each ack reads its whole lease again.
   */
  firstReadBytes: 64 * 1024,
  readAheadBytes: 4 * 1024 * 1024,
  readAheadBlocks: 1024,
  /** Needs of one decision that are fetched at the same time. */
  needsAtOnce: 8,
  /** Of spans that are read together: so many may have blocks without neighbours before those behind them are read by themselves too. */
  aloneMax: 8,
  /** Blocks of a span that is read together with others; of a longer one the partition's own blocks are read ahead. */
  gatheredBlocksMax: 16,
  /** A block of links up to this size is resolved at once. */
  smallLinksBytes: 4096,
  /** Bytes read from disk at the same time; a larger block is read alone. */
  readingBytes: 16 * 1024 * 1024,
  /** Least bytes that a read counts for: many small reads would delay the writes of the log. */
  readBytesMin: 1024 * 1024,
} as const;

/** A value in the log, and its place in the target. */
export interface PlacedValue {
  readonly address: number;
  readonly length: number;
  readonly checksum: number;
  readonly at: number;
}

type ValueRun = Omit<PlacedValue, 'checksum'>;

/** Most bytes of one run of values. */
const runBytesMax = 256 * 1024;

/** Joins values that are adjacent both in the log and in the target, so that each run is copied at once. */
export function valueRuns(values: readonly PlacedValue[]): ValueRun[] {
  const runs: ValueRun[] = [];
  let run = { address: 0, length: 0, at: 0 };
  for (const { address, length, at } of values) {
    if (length === 0) continue;
    const isNext = address === run.address + run.length && at === run.at + run.length;
    if (isNext && run.length + length <= runBytesMax) run.length += length;
    else {
      run = { address, length, at };
      runs.push(run);
    }
  }
  return runs;
}

/** Stored data is damaged. It cannot be served; all other data can. */
export class StoreDamage extends Error {
  override readonly name = 'StoreDamage';
  /** The records that cannot be read; null = not known, or no records. */
  readonly records: DamagedRecords | null;

  constructor(message: string, records: DamagedRecords | null = null) {
    super(message);
    this.records = records;
  }
}

const sharedBytes = { min: 16 * 1024, max: 16 * 1024 * 1024 } as const;

export class StoreAccess implements Blocks, Ids, BlockPlaces {
  readonly #log: Log;
  readonly #index: RecordIndex;
  readonly #hasher: Hasher;
  readonly #partitions: BrokerState['partitions'];
  readonly #scheduler: Scheduler;
  readonly #finder: IdFinder;
  readonly #reader = new BlockReader();
  readonly #pieces: LogPieces;
  readonly #links: LinkResolver;
  readonly #staged = new StagedBlocks();
  readonly #readingRoom = new Room(storeLimits.readingBytes);
  #facts = new FetchedFacts();
  found: FoundId = { offset: 0, stampUs: 0, index: 0 };
  foundMessageId: Uint8Array | null = null;
  /**
   * Running reads, each of which looks up a place and reads there: files that a pack replaces stay until earlier ones
   * have ended.
   */
  readonly #reads = new Set<Promise<unknown>>();
  /** The large block that was read last. Otherwise each status of its messages would copy and verify all of it again. */
  #shared: Readonly<{ address: number; head: Uint8Array; bytes: Uint8Array; view: DataView }> | null = null;
  /** Needs of the current decision. */
  needs: Need[] = [];

  constructor({ log, index, hasher, state }: Store, scheduler: Scheduler) {
    this.#log = log;
    this.#index = index;
    this.#hasher = hasher;
    this.#partitions = state.partitions;
    this.#scheduler = scheduler;
    this.#pieces = new LogPieces(log, hasher);
    this.#links = new LinkResolver({
      state,
      recent: (slot, pid, offset, reader) => this.#recent(slot, pid, offset, reader),
      find: (slot, pid, offset) => index.find(slot, pid, offset),
      locate: (slot, pid, offset) => this.#locate(slot, pid, offset),
      read: (pid, place) => this.#wholeBlock(pid, place),
      asDamage: (error, from) =>
        error instanceof StoreDamage ? new StoreDamage(error.message, { from, to: from }) : null,
    });
    this.#finder = new IdFinder({
      log,
      index,
      hasher,
      scheduler,
      load: (address, length) => this.#load(address, length),
      readWhole: (pid, place) => this.#wholeBlock(pid, place),
      isKept: (slot, pid, offset) => state.isKept(slot, pid, offset),
      lost: noBlock,
    });
  }

  /** Begins a decision, which may use the `facts` fetched for it before. */
  begin(facts: FetchedFacts): void {
    this.#facts = facts;
    this.#links.reset();
    facts.awaited = null;
    if (this.needs.length > 0) this.needs = [];
  }

  /** Of the operation that is being decided. */
  get facts(): FetchedFacts {
    return this.#facts;
  }

  /**
   * Releases the data read for an operation that is over, or for a part of it. Default: the operation that is being
   * decided.
   */
  end(facts = this.#facts): void {
    facts.forgetBlocks();
    if (facts.ids === null) return;
    this.#finder.release(facts.ids);
    facts.ids = null;
  }

  get searches(): Map<string, SpanSearch> {
    return this.#facts.searches;
  }

  open(slot: number, pid: number, offset: number, through?: number): BlockView | undefined {
    const known =
      this.#gathered(slot, pid, offset, through) ??
      (through === undefined ? this.openRecent(slot, pid, offset) : this.#recent(slot, pid, offset));
    if (known !== undefined) return known;
    if (!this.#staged.isEmpty || this.#facts.hasBlocks) {
      const block = this.#facts.blockAt(pid, offset) ?? this.#staged.find(slot, pid, offset);
      if (block !== undefined) return openStaged(this.#reader, block);
    }
    const count = (through ?? offset) - offset + 1;
    const last = this.needs.at(-1);
    const isNoted = last?.kind === 'block' && last.pid === pid && last.at === offset && last.count === count;
    if (!isNoted) this.needs.push({ kind: 'block', slot, pid, at: offset, count });
    return undefined;
  }

  /** A block that was written recently, with the payloads of its links. Valid until the next decision or wait. */
  openRecent(slot: number, pid: number, offset: number): BlockView | undefined {
    const stored = this.#recent(slot, pid, offset);
    return stored?.hasLinks ? this.#links.resolveRecent(stored, offset) : stored;
  }

  /**
   * The block, when it was read together with others. For a delivery, which says no end, only if all that follows in the partition is there too:
   * otherwise it would be cut short.
   */
  #gathered(slot: number, pid: number, offset: number, through: number | undefined): BlockReader | undefined {
    const found = this.#pieces.find(pid, offset);
    if (found === undefined || hasLinks(found.view, found.at)) return undefined;
    const { at } = found;
    const next = offset + blockCount(found.view, at);
    const end = through === undefined ? this.#partitions.nextOffset[slot] : next;
    if (next < end && this.#gatheredBytes(pid, next, end) < 0) return undefined;
    return this.#reader.open(found.bytes, found.view, at);
  }

  /** Bytes of the blocks that hold the records from `offset`, where a block begins, to `end`, exclusive; −1 = not all were read together with others. */
  #gatheredBytes(pid: number, offset: number, end: number): number {
    let bytes = 0;
    let next = offset;
    for (let blocks = 0; next < end; blocks++) {
      const found = blocks < storeLimits.gatheredBlocksMax ? this.#pieces.find(pid, next) : undefined;
      if (found === undefined || hasLinks(found.view, found.at)) return -1;
      bytes += found.view.getUint32(found.at, true);
      next += blockCount(found.view, found.at);
    }
    return bytes;
  }

  /**
   * Reads spans whose blocks lie together in the log by few large reads. Returns the spans that are in memory now, each with the bytes of its
   * blocks; the others must be read one by one. Rejects with errors of the disk.
   */
  gather<Span extends RecordSpan>(spans: readonly Span[], facts: FetchedFacts): Promise<ReadonlyMap<Span, number>> {
    return this.tracked(this.#gather(spans, facts));
  }

  async #gather<Span extends RecordSpan>(
    spans: readonly Span[],
    facts: FetchedFacts,
  ): Promise<ReadonlyMap<Span, number>> {
    const gathered = new Map<Span, number>();
    if (facts.hasReadPieces) return gathered;
    let alone = 0;
    for (const span of spans) {
      if (alone === storeLimits.aloneMax) break;
      if (!(await this.#reach(span))) alone++;
    }
    // Asked again, because a piece may have brought blocks of earlier spans, or pushed them out.
    for (const span of spans) {
      const bytes = this.#gatheredBytes(span.pid, span.offset, this.#endOf(span));
      if (bytes >= 0) gathered.set(span, bytes);
    }
    facts.hasReadPieces = gathered.size > 0;
    return gathered;
  }

  #endOf({ slot, offset, count }: RecordSpan): number {
    return Math.min(offset + count, this.#partitions.nextOffset[slot]);
  }

  /** Tries to have the blocks of a span read together with others. False when one of them was not. */
  async #reach(span: RecordSpan): Promise<boolean> {
    const { slot, pid } = span;
    const end = this.#endOf(span);
    let next = span.offset;
    for (let blocks = 0; next < end; blocks++) {
      if (blocks === storeLimits.gatheredBlocksMax) return false;
      if (this.#pieces.find(pid, next) === undefined) {
        const place = await this.placeOf(slot, pid, next);
        if (place === undefined || place.address >= sortedAddressMin) return false;
        await this.#pieces.reach(place.address);
      }
      const found = this.#pieces.find(pid, next);
      if (found === undefined || hasLinks(found.view, found.at)) return false;
      next += blockCount(found.view, found.at);
    }
    return true;
  }

  /** A hint for planning reads. Undefined when the index has no such block, or cannot be read: reading the block reports that. */
  async placeOf(slot: number, pid: number, offset: number): Promise<BlockLocation | undefined> {
    const known = this.#index.find(slot, pid, offset);
    if (known !== undefined) return { ...known };
    return unlessUnreadable(this.#index.load(slot, pid, offset));
  }

  /** The block, when this process wrote it recently. Blocks read from disk are checked and staged instead. */
  #recent(slot: number, pid: number, offset: number, reader = this.#reader): BlockReader | undefined {
    const place = this.#index.find(slot, pid, offset);
    const found = place === undefined ? undefined : this.#log.recent(place.address, place.length);
    return found === undefined ? undefined : reader.open(found.bytes, found.view, found.at);
  }

  find(
    slot: number,
    pid: number,
    hashHigh: number,
    hashLow: number,
    sinceUs: number,
    keptFrom: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): number {
    const { ids } = this.#facts;
    this.foundMessageId = null;
    if (ids !== null && ids.postponedBytes > 0) {
      ids.postpone(end - start);
      return idLookup.missing;
    }
    const row = ids === null ? -1 : ids.rowOf(pid, hashHigh, hashLow, bytes, start, end);
    const at = row * lookupCell.stride;
    const state = ids === null || row < 0 ? lookupState.open : ids.cells[at + lookupCell.state];
    if (ids !== null && state === lookupState.found && sinceUs > 0 && ids.cells[at + lookupCell.stampUs] >= sinceUs) {
      // While a queue remembers an id, no newer record can have it.
      return this.#answerOf(ids, row, sinceUs, keptFrom);
    }
    const known = this.#index.findId(pid, hashHigh, hashLow, sinceUs);
    if (known === undefined && !this.#index.mayHoldId(pid, hashHigh, hashLow, sinceUs)) return idLookup.absent;
    let place: BlockLocation | undefined;
    if (known !== undefined) {
      this.found = known;
      if (known.offset < keptFrom) return known.offset;
      place = this.#index.find(slot, pid, known.offset);
      const recent = place === undefined ? undefined : this.#log.recent(place.address, place.length);
      if (recent !== undefined) {
        const view = this.#reader.open(recent.bytes, recent.view, recent.at);
        if (!hasId(view, known.index, bytes, start, end)) return idLookup.absent;
        this.foundMessageId = storedIdOf(view);
        return known.offset;
      }
    }
    if (ids !== null && state !== lookupState.open) {
      // The result still holds when no newer record came, no ids moved to a sidecar that was not asked, and the queue has not begun
      // to remember older ones.
      const isStillTrue =
        known === undefined
          ? ids.generation === this.#index.generation && sinceUs >= ids.sinceUs
          : state !== lookupState.absent && known.offset === ids.cells[at + lookupCell.offset];
      if (isStillTrue) return this.#answerOf(ids, row, sinceUs, keptFrom);
    }
    this.#facts.ids ??= new IdLookups();
    const lookups = this.#facts.ids;
    if (sinceUs < lookups.sinceUs) lookups.sinceUs = sinceUs;
    lookups.placedIn = Math.min(lookups.placedIn, this.#index.generation);
    const open = row < 0 ? lookups.add(slot, pid, hashHigh, hashLow, bytes, start, end) : row;
    if (open >= 0) lookups.open(open, known, place);
    return idLookup.missing;
  }

  /** The result of a lookup, in the form that `find` returns. */
  #answerOf(ids: IdLookups, row: number, sinceUs: number, keptFrom: number): number {
    const { cells } = ids;
    const at = row * lookupCell.stride;
    const state = cells[at + lookupCell.state];
    const offset = cells[at + lookupCell.offset];
    const stampUs = cells[at + lookupCell.stampUs];
    if (state === lookupState.absent || stampUs < sinceUs) return idLookup.absent;
    if (state === lookupState.other && offset >= keptFrom) return idLookup.absent;
    this.found = { offset, stampUs, index: cells[at + lookupCell.index] };
    this.foundMessageId = ids.messageIds.get(row) ?? null;
    return offset;
  }

  findKey(slot: number, pid: number, keptFrom: number, key: Uint8Array): number {
    const hasher = this.#hasher;
    hasher.hash(key, 0, key.length);
    return this.find(slot, pid, hasher.high, hasher.low, 0, keptFrom, key, 0, key.length);
  }

  record(slot: number, pid: number, offset: number): RecordFacts | undefined {
    const view = this.#recent(slot, pid, offset);
    if (view !== undefined) {
      const index = offset - view.firstOffset;
      return factsOf(view, index);
    }
    const fetched = this.#facts.records.get(`${pid}:${offset}`);
    if (fetched === undefined) this.needs.push({ kind: 'record', slot, pid, at: offset });
    return fetched;
  }

  firstFrom(slot: number, pid: number, stampUs: number): number {
    const place = this.#index.peekByTime(slot, pid, stampUs);
    if (place !== 'unread') return firstOffsetOf(place);
    const fetched = this.#facts.times.get(`${pid}:${stampUs}`);
    if (fetched !== undefined) return fetched;
    this.needs.push({ kind: 'time', slot, pid, at: stampUs });
    return idLookup.missing;
  }

  /** Stamp of a kept record; undefined = it must be looked up. */
  stampAt(slot: number, pid: number, offset: number): number | undefined {
    const known = this.stampOf(slot, pid, offset);
    if (known > 0) return known;
    const fetched = this.#facts.stamps.get(`${pid}:${offset}`);
    if (fetched === undefined) this.needs.push({ kind: 'stamp', slot, pid, at: offset });
    return fetched;
  }

  stampOf(slot: number, pid: number, offset: number): number {
    return this.#index.find(slot, pid, offset)?.stampUs ?? 0;
  }

  blockAppended(queue: Queue, slot: number, bytes: Uint8Array, view: DataView, at: number): number {
    if (queue.isHistory) this.#log.expectRereads();
    this.#index.addBlock(slot, bytes, view, at, this.#log.draft.base + at);
    const count = blockCount(view, at);
    return block.headerBytes + count * block.rowBytes + recordBytes({ view, at, fromIndex: 0, toIndex: count });
  }

  partitionRemoved(slot: number): void {
    this.#index.forgetSlot(slot);
    this.#staged.remove(slot);
  }

  /**
   * Fetches the data that a decision needs; of many blocks only some at first, and the rest when it needs them again.
   * Rejects with StoreDamage, NoRoomForLookups or an error of the disk.
   */
  async fetch(needs: readonly Need[], facts: FetchedFacts): Promise<void> {
    if (facts.ids?.hasOpen === true) await this.tracked(this.#finder.answer(facts.ids));
    let blocks = needs.filter(({ kind }) => kind === 'block');
    const others = blocks.length === 0 ? needs : needs.filter(({ kind }) => kind !== 'block');
    if (blocks.length > 0) {
      const spans = blocks.map(({ slot, pid, at, count = 1 }) => ({ slot, pid, offset: at, count }));
      const gathered = await this.gather(spans, facts);
      blocks = blocks.filter((_, i) => !gathered.has(spans[i]));
    }
    if (blocks.length > 0) {
      // The decision has used the blocks of the last read.
      facts.forgetBlocks();
      const bytesLeft = facts.readAheadBytes;
      facts.readAheadBytes = Math.min(bytesLeft * 4, storeLimits.readAheadBytes);
      const bytesEach = Math.ceil(bytesLeft / blocks.length);
      const round: ReadingRound = { bytesLeft, hasBegun: false };
      await forEachAtOnce(this.#scheduler, blocks, storeLimits.needsAtOnce, ({ slot, pid, at, count = 1 }) =>
        this.tracked(this.#stage(slot, pid, at, count, bytesEach, facts, round)),
      );
    }
    if (others.length === 0) return;
    await forEachAtOnce(this.#scheduler, others, storeLimits.needsAtOnce, (need) =>
      need.kind === 'time' ? this.#fetchTime(need, facts) : this.tracked(this.#fetchOne(need, facts)),
    );
  }

  /** Undefined when nothing had to be read: neighbours are on the page that was read for the first of them. */
  #fetchTime({ slot, pid, at }: Need, { times }: FetchedFacts): Promise<void> | undefined {
    const key = `${pid}:${at}`;
    const place = this.#index.peekByTime(slot, pid, at);
    if (place === 'unread') {
      return this.#index.loadByTime(slot, pid, at).then((loaded) => void times.set(key, firstOffsetOf(loaded)));
    }
    times.set(key, firstOffsetOf(place));
    return undefined;
  }

  async #fetchOne({ kind, slot, pid, at }: Need, facts: FetchedFacts): Promise<void> {
    if (kind === 'stamp') {
      facts.stamps.set(`${pid}:${at}`, (await unlessUnreadable(this.loadStamp(slot, pid, at))) ?? 0);
      return;
    }
    const place = this.#index.find(slot, pid, at) ?? (await this.#index.load(slot, pid, at));
    if (place === undefined) throw noBlock(pid, at);
    const found = { ...place };
    facts.records.set(`${pid}:${at}`, await this.#readFacts(pid, found, at - found.firstOffset));
  }

  /**
   * A record that was pushed with a transactionId, or is a link, has a hash in its row of the block's table.
   */
  async #readFacts(pid: number, place: BlockLocation, index: number): Promise<RecordFacts> {
    const hashAt = place.address + block.tableAt + index * block.rowBytes + 4;
    await this.#load(hashAt, 8);
    const { view, at } = this.#loaded(hashAt, 8);
    if (view.getUint32(at, true) === 0 && view.getUint32(at + 4, true) === 0)
      return { stampUs: place.stampUs, hasOwnId: false };
    // Only a checked block is proof, because damage may look like a hash.
    return factsOf(await this.#storedBlock(pid, place), index);
  }

  /**
   * Reads the blocks of a slot from `offset` on, up to a number of records and of bytes. The operation with these
   * `facts` keeps them until its decision; others may use them as long as there is room. Must not be called
   * during a decision, because new copies may overwrite blocks that the decision has released and still uses.
   */
  stage(
    slot: number,
    pid: number,
    offset: number,
    recordsMax: number,
    bytesMax: number,
    facts: FetchedFacts,
  ): Promise<void> {
    const round: ReadingRound = { bytesLeft: Number.POSITIVE_INFINITY, hasBegun: false };
    return this.tracked(this.#stage(slot, pid, offset, recordsMax, bytesMax, facts, round));
  }

  async #stage(
    slot: number,
    pid: number,
    offset: number,
    recordsMax: number,
    bytesMax: number,
    facts: FetchedFacts,
    round: ReadingRound,
  ): Promise<void> {
    const blocks: StagedBlock[] = [];
    try {
      const bytes = await this.#copyBlocks(slot, pid, offset, recordsMax, bytesMax, round, blocks);
      if (blocks.length === 0) return;
      facts.keep(pid, blocks);
      this.#staged.add(slot, pid, blocks, bytes);
    } finally {
      releaseAll(blocks);
    }
  }

  /** Reads blocks and adds copies of them to `blocks`, which the caller has to release. Resolves with their bytes. */
  async #copyBlocks(
    slot: number,
    pid: number,
    offset: number,
    recordsMax: number,
    bytesMax: number,
    round: ReadingRound,
    blocks: StagedBlock[],
  ): Promise<number> {
    let bytes = 0;
    let next = offset;
    while (blocks.length < storeLimits.readAheadBlocks && bytes < bytesMax && next < offset + recordsMax) {
      // A damaged index is reported once the blocks before it have been served.
      const place =
        this.#index.find(slot, pid, next) ??
        (await (blocks.length === 0 ? this.#index.load(slot, pid, next) : this.placeOf(slot, pid, next)));
      if (place === undefined) {
        if (blocks.length === 0) throw noBlock(pid, next);
        break;
      }
      // The index reuses the object: its fields are read before anything else can ask the index.
      const { address, length, firstOffset, stampUs, count } = place;
      if (round.hasBegun && length > round.bytesLeft) break;
      round.hasBegun = true;
      round.bytesLeft -= length;
      // One page read from disk holds many blocks, so most of them are in memory and need no wait.
      if (this.#log.resident(address, length) === undefined) await this.#load(address, length);
      const resident = this.#loaded(address, length);
      if (hasLinks(resident.view, resident.at)) {
        const window = await this.#stageLinks(pid, { address, length, firstOffset, stampUs, count }, next).catch(
          (error: unknown) => (error instanceof StoreDamage && blocks.length > 0 ? null : Promise.reject(error)),
        );
        if (window === null) break;
        blocks.push(window);
        const windowBytes = window.buffer.view.getUint32(window.at, true);
        round.bytesLeft -= windowBytes - length;
        bytes += windowBytes;
        next += window.count;
        continue;
      }
      const block = this.#copy(pid, address, length, firstOffset, stampUs);
      if (block === null) {
        // Blocks before the damage are served; the next read begins with the damaged one.
        if (blocks.length > 0) break;
        throw damaged(pid, { address, firstOffset, count });
      }
      blocks.push(block);
      bytes += length;
      next = firstOffset + block.count;
    }
    return bytes;
  }

  /** Stages messages of a resident block with links, from `offset` on. A small block is used once, so it is not cached. */
  async #stageLinks(pid: number, place: BlockLocation, offset: number): Promise<StagedBlock> {
    const { address, length, firstOffset, stampUs } = place;
    const copy = length > storeLimits.smallLinksBytes ? null : this.#copy(pid, address, length, firstOffset, stampUs);
    try {
      const stored = copy === null ? await this.#links.stored(pid, place) : openStaged(new BlockReader(), copy);
      return this.#staged.write(await this.#links.resolve(stored, offset), offset);
    } finally {
      copy?.buffer.release();
    }
  }

  /** Reads bytes into memory unless they are there. Large reads wait for each other. */
  async #load(address: number, length: number): Promise<void> {
    if (this.#log.resident(address, length) !== undefined) return;
    const share = Math.max(length, storeLimits.readBytesMin);
    await this.#readingRoom.take(share);
    try {
      await this.#log.load(address, length);
    } finally {
      this.#readingRoom.give(share);
    }
  }

  /** Loaded bytes, for immediate use. */
  #loaded(address: number, length: number): ResidentBytes {
    const found = this.#log.resident(address, length);
    if (found === undefined) throw new StoreDamage(`the log lost ${length} bytes at ${address}`);
    return found;
  }

  #loadedBytes(address: number, length: number): Uint8Array {
    const { bytes, at } = this.#loaded(address, length);
    return new Uint8Array(bytes.buffer, bytes.byteOffset + at, length);
  }

  /** Copies a resident block out of the log's memory. The caller has to release the copy. Null when the block is damaged. */
  #copy(pid: number, address: number, length: number, firstOffset: number, stampUs: number): StagedBlock | null {
    const copy = this.#staged.copy(this.#loadedBytes(address, length), firstOffset);
    const { bytes, view } = copy.buffer;
    if (isWholeBlock(bytes, view, copy.at, length, pid, firstOffset, stampUs, this.#hasher)) return copy;
    copy.buffer.release();
    return null;
  }

  /** Stamp of the append that holds an offset; 0 when there is none. Reads no payload. */
  async loadStamp(slot: number, pid: number, offset: number): Promise<number> {
    return (this.#index.find(slot, pid, offset) ?? (await this.#index.load(slot, pid, offset)))?.stampUs ?? 0;
  }

  /** First offset of the first append with a stamp ≥ `stampUs`; undefined when there is none. */
  async firstOffsetFrom(slot: number, pid: number, stampUs: number): Promise<number | undefined> {
    return (await this.#index.loadByTime(slot, pid, stampUs))?.firstOffset;
  }

  /** Offset of the newest record with this fingerprint, as far as ids are remembered; undefined when there is none. */
  async findId(pid: number, hashHigh: number, hashLow: number): Promise<number | undefined> {
    return (await this.#index.loadId(pid, hashHigh, hashLow, 0))?.offset;
  }

  /** As `readBlock`, but null when the partition or the record was removed during the read. `reader` is opened on the block. */
  async readBlockIfKept(
    state: BrokerState,
    slot: number,
    pid: number,
    offset: number,
    reader = new BlockReader(),
  ): Promise<BlockReader | null> {
    try {
      return await this.tracked(this.#readBlock(slot, pid, offset, reader));
    } catch (error) {
      if (error instanceof StoreDamage && !state.isKept(slot, pid, offset)) return null;
      throw error;
    }
  }

  /** Reads a checked copy of the block that holds an offset, from memory or disk. */
  readBlock(slot: number, pid: number, offset: number): Promise<BlockReader> {
    return this.tracked(this.#readBlock(slot, pid, offset, new BlockReader()));
  }

  /** Like `readBlock`, but links come without their payloads. */
  readStoredBlock(slot: number, pid: number, offset: number, reader: BlockReader): Promise<BlockReader> {
    return this.tracked(this.#locate(slot, pid, offset).then((place) => this.#storedBlock(pid, place, reader)));
  }

  /** Resolves when all reads that run now have ended: after that, no read uses a place that was looked up before. */
  async readsEnded(): Promise<void> {
    await Promise.allSettled([...this.#reads]);
  }

  /** Notes a read that looks up places and uses them. */
  tracked<Result>(read: Promise<Result>): Promise<Result> {
    this.#reads.add(read);
    const forget = (): void => void this.#reads.delete(read);
    read.then(forget, forget);
    return read;
  }

  /**
   * Copies stored values into `target`, each to its place there, from memory or disk. Rejects with StoreDamage when a
   * value is damaged.
   */
  readValues(values: readonly PlacedValue[], target: Uint8Array): Promise<void> {
    return this.tracked(this.#readValues(values, target));
  }

  async #readValues(values: readonly PlacedValue[], target: Uint8Array): Promise<void> {
    // In the order of the log, because one read brings neighbouring values into memory.
    const ordered = [...values].sort((a, b) => a.address - b.address);
    for (const { address, length, at } of valueRuns(ordered)) {
      // A migration may end a pack between two adjacent values.
      for (let from = address, end = address + length; from < end;) {
        const to = Math.min(end, this.#log.segmentEnd(from) ?? end);
        await this.#load(from, to - from);
        target.set(this.#loadedBytes(from, to - from), at + from - address);
        from = to;
      }
    }
    for (const { address, length, checksum, at } of ordered) {
      if (length === 0) continue;
      this.#hasher.checksum(target, at, at + length);
      if (this.#hasher.low !== checksum) throw new StoreDamage(`the value at log address ${address} is damaged`);
    }
  }

  async #readBlock(slot: number, pid: number, offset: number, reader: BlockReader): Promise<BlockReader> {
    const stored = await this.#storedBlock(pid, await this.#locate(slot, pid, offset), reader);
    return stored.hasLinks ? this.#links.resolveAround(stored, offset) : stored;
  }

  async #locate(slot: number, pid: number, offset: number): Promise<BlockLocation> {
    const place = this.#index.find(slot, pid, offset) ?? (await this.#index.load(slot, pid, offset));
    if (place === undefined) throw noBlock(pid, offset);
    return { ...place };
  }

  /** Blocks with links are read window by window, so they are cached. */
  async #storedBlock(pid: number, place: BlockLocation, reader?: BlockReader): Promise<BlockReader> {
    const stored = this.#links.has(place.address) ? null : await this.#wholeBlock(pid, place, reader);
    return stored === null || stored.hasLinks ? this.#links.stored(pid, place) : stored;
  }

  async #wholeBlock(pid: number, place: BlockLocation, reader = new BlockReader()): Promise<BlockReader> {
    const { address, length, firstOffset, stampUs, count } = place;
    await this.#load(address, length);
    const stored = this.#loadedBytes(address, length);
    const shared = this.#shared;
    // The head has the block's place and checksum, so a block that was rewritten does not match.
    if (shared?.address === address && shared.head.every((byte, at) => byte === stored[at]))
      return reader.open(shared.bytes, shared.view, 0);
    // A copy outlives the log's memory. Nobody writes to it.
    const bytes = new Uint8Array(stored);
    const view = new DataView(bytes.buffer);
    if (!isWholeBlock(bytes, view, 0, length, pid, firstOffset, stampUs, this.#hasher)) {
      throw damaged(pid, { address, firstOffset, count });
    }
    if (length >= sharedBytes.min && length <= sharedBytes.max)
      this.#shared = { address, head: bytes.subarray(0, blockLayout.headerBytes), bytes, view };
    return reader.open(bytes, view, 0);
  }
}

function factsOf(view: BlockReader, index: number): RecordFacts {
  const { stampUs, originPid, originOffset } = view.hasLinks ? view.select(index) : view;
  const hasOwnId = view.hashHigh(index) !== 0 || view.hashLow(index) !== 0;
  if (originPid !== 0) return { stampUs, hasOwnId, origin: { originPid, originOffset } };
  return { stampUs, hasOwnId };
}

function openStaged(reader: BlockReader, { buffer, at }: StagedBlock): BlockReader {
  return reader.open(buffer.bytes, buffer.view, at);
}

function damaged(
  pid: number,
  { address, firstOffset, count }: Pick<BlockLocation, 'address' | 'firstOffset' | 'count'>,
): StoreDamage {
  const text = `the block of pid ${pid} at offset ${firstOffset} (log address ${address}) is damaged`;
  return new StoreDamage(text, { from: firstOffset, to: firstOffset + count - 1 });
}

function firstOffsetOf(place: BlockLocation | undefined): number {
  return place === undefined ? idLookup.absent : place.firstOffset;
}

function noBlock(pid: number, offset: number): StoreDamage {
  return new StoreDamage(`no block of pid ${pid} holds offset ${offset}`);
}

/** Undefined if the lookup meets damaged data. */
export function unlessDamaged<Found>(lookup: Promise<Found>): Promise<Found | undefined> {
  return lookup.catch((error: unknown) => (error instanceof StoreDamage ? undefined : Promise.reject(error)));
}

/** Undefined also if the lookup needs a bucket that cannot be read now. */
export function unlessUnreadable<Found>(lookup: Promise<Found>): Promise<Found | undefined> {
  return unlessDamaged(lookup).catch((error: unknown) =>
    error instanceof ObjectStoreError ? undefined : Promise.reject(error),
  );
}
