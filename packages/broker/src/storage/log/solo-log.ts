/**
 * The log of a broker that runs alone: segments on its own disk.
 *
 * Entries are encoded once, into tail memory, and written from there: one write (per slab) and one sync for all entries
 * that were sealed while the previous sync ran. An entry gets its address when it begins, so its records know their
 * places before it is sealed.
 *
 *      | durable | sealed, not durable | draft |
 *                ^ #durable            ^ #sealed
 *
 * Brokers that share a log hold this one: an entry is written only when `confirm` says that the shared log has it, so the folder
 * is always a beginning of the shared log.
 *
 * Guarantees: `onDurable(n)` is called only after everything up to entry n survives a power cut, in the folder that has
 * the data folder's name. After a failed write or sync, or when the folder has lost its name or its lock, nothing more
 * is written, and `onFailure` is called once. After any crash, `open` finds the longest prefix of whole entries, which
 * includes everything that was reported durable, or refuses with LogDamage.
 *
 * The data folder must be locked by the caller (`Disk.lock`): two logs on one folder destroy each other.
 */

import { folderWatchMs } from '../../platform/ports/folder-lost.ts';
import {
  type Disk,
  type EntryDraft,
  type Log,
  type LogAddress,
  type ResidentBytes,
  type Scheduler,
  sortedAddressMin,
} from '../../platform/ports/mod.ts';
import { ColdReads, type RangeSource, type ReadableSegment } from '../segments/cold-reads.ts';
import type { EntryVisitor } from '../segments/entry-scanner.ts';
import type { Checksum } from '../segments/log-checksum.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { type EntryFacts, emptyEntryFacts, entryHeaderBytes, writeEntryHeader } from '../segments/log-entry.ts';
import { writeLogManifest } from '../segments/log-manifest.ts';
import type { LogMark } from '../segments/log-mark.ts';
import { type LogOptions, logOptions } from '../segments/log-options.ts';
import { readLog } from '../segments/log-reader.ts';
import { type LogRecovery, type RecoveredLog, recoverLog } from '../segments/log-recovery.ts';
import {
  type GivenPackFacts,
  type PackDirectory,
  type PackFacts,
  packPath,
  readPackDirectory,
} from '../segments/pack-format.ts';
import {
  newSegmentHeader,
  positionInSegment,
  type SegmentRange,
  segmentFolder,
  segmentPath,
} from '../segments/segment-format.ts';
import { SegmentWriter } from '../segments/segment-writer.ts';
import { TailMemory } from '../segments/tail-memory.ts';

export interface SoloLogParts {
  readonly disk: Disk;
  /** Used by this log alone while a call runs; may be shared with other synchronous users. */
  readonly checksum: Checksum;
  readonly scheduler: Scheduler;
  readonly options?: Partial<LogOptions>;
}

/** Statistics for people and metrics since the log was opened; those called `held` are current values. */
export interface SoloLogStats {
  readonly syncs: number;
  readonly writes: number;
  readonly bytesWritten: number;
  readonly coldReads: number;
  readonly coldBytesRead: number;
  readonly tailBytesHeld: number;
  readonly coldBytesHeld: number;
}

type Segment = { -readonly [K in keyof SegmentRange]: SegmentRange[K] } & {
  readonly path: string;
  readonly epoch: number;
  /** Stamp of the last entry; 0 when unknown. */
  stampUs: number;
  /** Directory of a packed segment; null for others. */
  readonly directory: PackDirectory | null;
};

/** An entry that the shared log has, see `SoloLog.confirm`. */
export interface ConfirmedEntry {
  readonly sequence: number;
  /** Address behind it. */
  readonly end: LogAddress;
  readonly stampUs: number;
}

/** A write gathers the entries of at most this many rounds of the loop, or this many bytes. */
const gatherRoundsMax = 6;
const gatherBytesMax = 512 * 1024;
/** Bytes that wait at most while `gatherMs` passes. */
const gatherLongBytesMax = 8 * 1024 * 1024;

/** Bytes that are promised to stay in memory stay for this many turns. */
const turnsKept = 2;

export class SoloLog implements Log {
  readonly draft: EntryDraft;
  /** Result of the recovery at the opening. */
  readonly recovery: LogRecovery;
  /** Number of this opening; greater than the epoch of every earlier entry. */
  readonly epoch: number;
  onDurable: (throughSequence: number) => void = () => undefined;
  /** Throws until it is replaced, so that no failure is overlooked. */
  onFailure: (error: Error) => void = (error) => {
    throw error;
  };
  /**
   * Called in order, when a segment takes no more entries and is durable, together with the first entries of the next
   * segment: from then on the files alone tell where it ends.
   */
  onSegmentSealed: (base: LogAddress, end: LogAddress) => void = () => undefined;

  /** Called when a segment begins, before the first entry in it is filled. */
  onSegmentBegun: (base: LogAddress) => void = () => undefined;

  readonly #disk: Disk;
  readonly #checksum: Checksum;
  readonly #scheduler: Scheduler;
  readonly #options: LogOptions;
  readonly #memory: TailMemory;
  readonly #cold: ColdReads;
  readonly #writer: SegmentWriter;
  /** In order of address. The last segment takes the draft; its `end` is its durable end. */
  readonly #segments: Segment[];
  /** The address ranges of sorted packs, in order. */
  #mounted: ReadableSegment[] = [];
  #nextMounted: LogAddress = sortedAddressMin;
  /** Segments that begin below this address are sealed without being full. */
  #sealBelow: LogAddress = 0;
  /** See `cutAt`. */
  #nextCut: () => number | undefined = () => undefined;
  /** Index in #segments of the segment that is written to. */
  #writing: number;
  readonly #entry: EntryFacts = emptyEntryFacts();
  #sequence: number;
  #durableSequence: number;
  #sealed: LogAddress;
  #durable: LogAddress;
  /** The newest entry that may be written; null = every sealed one. */
  #confirmed: ConfirmedEntry | null = null;
  #mark: LogMark;
  /** End of the log in its manifest; −1 when the log does not end there. */
  readonly #closedEnd: LogAddress;
  /** The part of the recovery that changes files; null once it is done. */
  #finishRecovery: RecoveredLog['finish'] | null;
  #busy = false;
  /** False while entries come one at a time, so that waiting for more would only delay them. */
  #hasConcurrentEntries = true;
  /** The latest entry whose write may block, if it is written alone. */
  #blockingSequence = -1;
  /** A sealed segment of which `onSegmentSealed` was not told yet. */
  #unreported: Segment | null = null;
  #failure: Error | null = null;
  #closed = false;
  #closing: Promise<void> | null = null;
  #cancelWatch: () => void = () => undefined;
  /** Ends the wait for more entries. */
  #hurry: (() => void) | null = null;
  /** Wakes `close` when the writing loop ends. */
  #whenIdle: (() => void) | null = null;
  #turn = 0;
  #turnsWanted = 0;
  #syncs = 0;
  #writes = 0;
  #bytesWritten = 0;

  /**
   * Opens the log, or begins a new one. Everything readable afterwards is durable. Rejects with LogDamage when durable
   * entries are missing or changed, and with errors of the disk.
   */
  static async open(parts: SoloLogParts): Promise<SoloLog> {
    const log = await SoloLog.openUnchanged(parts);
    try {
      await log.finishRecovery();
    } catch (error) {
      await log.close().catch(() => undefined);
      throw error;
    }
    return log;
  }

  /** As `open`, but an existing log stays as it is, and can only be read, until `finishRecovery`. */
  static async openUnchanged(parts: SoloLogParts): Promise<SoloLog> {
    const options = logOptions(parts.options);
    const recovered = await recoverLog(parts.disk, parts.checksum, options);
    const directories = new Map<string, PackDirectory>();
    for (const { path, pack } of recovered.segments) {
      if (pack !== null) directories.set(path, await readDirectory(parts, pack));
    }
    const log = new SoloLog(parts, options, recovered, directories);
    try {
      await log.#start();
    } catch (error) {
      log.#failure = error as Error;
      await log.close();
      throw error;
    }
    return log;
  }

  private constructor(
    parts: SoloLogParts,
    options: LogOptions,
    recovered: RecoveredLog,
    directories: ReadonlyMap<string, PackDirectory>,
  ) {
    const { facts, segments } = recovered;
    this.recovery = facts;
    this.#finishRecovery = recovered.finish;
    this.epoch = facts.lastEpoch + 1;
    this.#disk = parts.disk;
    this.#checksum = parts.checksum;
    this.#scheduler = parts.scheduler;
    this.#options = options;
    this.#memory = new TailMemory(options, facts.tail);
    this.draft = this.#memory;
    this.#cold = new ColdReads(parts.disk, parts.checksum, options);
    this.#writer = new SegmentWriter(parts.disk, options);
    this.#segments = segments.map(({ base, path, firstSequence, epoch, pack }, i) => ({
      base,
      path,
      end: i + 1 < segments.length ? segments[i + 1].base : facts.tail,
      sealed: i + 1 < segments.length,
      firstSequence,
      epoch,
      pack,
      directory: directories.get(path) ?? null,
      stampUs: i + 1 < segments.length ? 0 : facts.lastStampUs,
    }));
    this.#writing = Math.max(0, segments.length - 1);
    this.#sequence = facts.lastSequence;
    this.#durableSequence = facts.lastSequence;
    this.#sealed = facts.tail;
    this.#durable = facts.tail;
    this.#mark = {
      base: segments.at(-1)?.base ?? 0,
      sequence: facts.lastSequence,
      end: facts.tail,
      stampUs: facts.lastStampUs,
    };
    this.#closedEnd = facts.cleanlyClosed ? facts.tail : -1;
  }

  /** Cuts a torn write. Resolves with the path of its copy; null when nothing was cut, or the disk had no space for one. */
  async finishRecovery(): Promise<string | null> {
    const saved = (await this.#finishRecovery?.()) ?? null;
    this.#finishRecovery = null;
    return saved;
  }

  get nextSequence(): number {
    return this.#sequence + 1;
  }

  /** Identifies this log: see storage/segments/log-mark.ts. */
  get mark(): LogMark {
    return this.#mark;
  }

  /** False after a failure, and after `close`. */
  get isOpen(): boolean {
    return this.#failure === null && this.#closing === null;
  }

  get durableSequence(): number {
    return this.#durableSequence;
  }

  get storedSequence(): number {
    return this.#durableSequence;
  }

  /** Nobody else writes into this log. */
  mayAnswer(): true {
    return true;
  }

  get tail(): LogAddress {
    return this.#sealed;
  }

  /** From now on an entry is written only when it is confirmed; those that were sealed so far are. */
  hold(): void {
    const { stampUs } = this.#segments[this.#segments.length - 1];
    this.#confirmed = { sequence: this.#sequence, end: this.#sealed, stampUs };
  }

  /** Lets all entries up to this one be written. Only for a log that is held. */
  confirm(entry: ConfirmedEntry): void {
    this.#confirmed = entry;
    this.#write();
  }

  /** The sealed bytes from `address` on, as far as they lie in one piece of memory: whole entries. `address` must not be durable. */
  sealedRun(address: LogAddress): Uint8Array {
    return this.#memory.sealedRun(address, this.#sealed);
  }

  get draftHasRecords(): boolean {
    return this.#memory.position - this.#memory.entryAt > entryHeaderBytes;
  }

  /**
   * Bytes sealed and not yet durable. They may take memory beyond `tailBytes`: callers hold back commands by this
   * number.
   */
  get unsyncedBytes(): number {
    return this.#sealed - this.#durable;
  }

  seal(facts: { stampUs: number; digest: number; recordCount: number; mayBlock?: boolean }): number {
    if (this.#closed) throw new Error('the log is closed');
    const memory = this.#memory;
    const at = memory.entryAt;
    const entry = this.#entry;
    entry.address = memory.entryAddress;
    entry.length = memory.position - at;
    entry.sequence = this.#sequence + 1;
    entry.stampUs = facts.stampUs;
    entry.digest = facts.digest;
    entry.epoch = this.epoch;
    entry.recordCount = facts.recordCount;
    entry.syncedThrough = this.#durable;
    writeEntryHeader(memory.bytes, memory.view, at, entry, this.#checksum);
    this.#sequence = entry.sequence;
    this.#sealed = entry.address + entry.length;
    this.#segments[this.#segments.length - 1].stampUs = facts.stampUs;
    memory.sealBytes();
    this.#beginEntry();
    if (facts.mayBlock) this.#blockingSequence = entry.sequence;
    this.#write();
    return entry.sequence;
  }

  recent(address: LogAddress, length: number): ResidentBytes | undefined {
    return this.#memory.resident(address, length);
  }

  resident(address: LogAddress, length: number): ResidentBytes | undefined {
    const found = this.#memory.resident(address, length);
    if (found !== undefined) return found;
    const segment = this.#segmentAt(address);
    return segment === undefined ? undefined : this.#cold.resident(segment, address, length);
  }

  /** Rejects with LogDamage when the log does not hold these bytes, and with errors of the disk. */
  async load(address: LogAddress, length: number): Promise<void> {
    if (this.#memory.pin(address, length, this.#turn + turnsKept)) {
      this.#countTurns();
      return;
    }
    this.#memory.missed(address);
    await this.#read(address, length, (segment) => this.#cold.load(segment, address, length));
    this.#countTurns();
  }

  expectRereads(): void {
    this.#memory.useWholeBudget();
  }

  segmentEnd(address: LogAddress): LogAddress | undefined {
    const segment = this.#segmentAt(address);
    return segment === undefined || address >= segment.end ? undefined : segment.end;
  }

  readInto(address: LogAddress, target: Uint8Array): Promise<void> {
    return this.#read(address, target.length, (segment) => this.#cold.readInto(segment, address, target));
  }

  /** Reads from the segment that holds the bytes; reads again when the segment was packed meanwhile. */
  async #read(address: LogAddress, length: number, read: (segment: ReadableSegment) => Promise<void>): Promise<void> {
    for (;;) {
      const segment = this.#segmentAt(address);
      if (segment === undefined || address + length > segment.end) {
        throw new LogDamage(segmentFolder, address, `the log does not hold ${length} bytes there`);
      }
      try {
        await read(segment);
        return;
      } catch (error) {
        if (this.#segmentAt(address) === segment) throw error;
      }
    }
  }

  /**
   * Visits the durable entries from an address on (an entry's, or a segment's base; `tail` visits none), in order.
   * Every entry is checked. Rejects with LogDamage when an entry cannot be read, and with errors of `visit`.
   */
  async replay(from: LogAddress, visit: EntryVisitor): Promise<void> {
    if (from === this.#durable) return;
    const range = { from, afterSequence: -1, throughSequence: this.#durableSequence };
    await readLog(this.#disk, this.#checksum, range, visit, this.#options);
  }

  /** All segments, in order of address. */
  segments(): SegmentRange[] {
    return this.#segments.map(({ base, end, sealed, firstSequence, pack }) => ({
      base,
      end,
      sealed,
      firstSequence,
      pack,
    }));
  }

  /**
   * Header facts for a pack of the sealed addresses from `base` to `end`, judged after an entry. A range that is packed again
   * when nothing was written since counts as judged later, because its file must not be overwritten.
   */
  packedFacts(base: LogAddress, end: LogAddress, judgedAfter: number): Omit<GivenPackFacts, 'idsStampUs'> {
    const replaced = this.#segments.filter((segment) => segment.base < end && segment.end > base);
    const [{ firstSequence, pack }] = replaced;
    const isSameRange = pack?.base === base && pack.end === end;
    return {
      base,
      end,
      judgedAfter: isSameRange ? Math.max(judgedAfter, pack.judgedAfter + 1) : judgedAfter,
      firstSequence,
      epoch: replaced[replaced.length - 1].epoch,
    };
  }

  /** Has the segment with the bytes before `address` sealed, full or not. That takes three more entries. */
  sealSoon(address: LogAddress): void {
    this.#sealBelow = address;
  }

  /** Makes the entry whose sequence `nextCut` returns begin a segment. The draft must be empty. */
  cutAt(nextCut: () => number | undefined): void {
    this.#nextCut = nextCut;
    if (this.#isAtCut) this.onSegmentBegun(this.#newSegment(this.#sealed).base);
  }

  get #isAtCut(): boolean {
    return this.#nextCut() === this.#sequence + 1 && this.#segments[this.#segments.length - 1].base < this.#sealed;
  }

  /** Gives the sorted blocks of a pack an address range of `length` bytes, until the pack is replaced. Returns its start. */
  mount(path: string, length: number, source: RangeSource): LogAddress {
    const base = this.#nextMounted;
    this.#nextMounted += length;
    this.#mounted.push({ base, end: base + length, path, pack: null, directory: null, source });
    return base;
  }

  /** Reads from the file of the pack that was mounted at `address`. Rejects when the pack was replaced. */
  async readMounted(address: LogAddress, target: Uint8Array, position: number): Promise<number> {
    const range = this.#segmentAt(address);
    if (range?.base !== address) throw new Error('the pack was replaced');
    return this.#cold.readFile(range.path, target, position);
  }

  /**
   * Reads what is needed to use consecutive packs, whose files must be on disk. The result puts them in the place of the
   * segments in their range, at once, and then removes the files of those. Their blocks cannot be read from then on.
   */
  async openPacked(...packs: PackFacts[]): Promise<() => Promise<void>> {
    const packed: Segment[] = [];
    for (const pack of packs) {
      const directory = await readDirectory({ disk: this.#disk, checksum: this.#checksum }, pack);
      const { base, end, firstSequence, epoch } = pack;
      packed.push({ base, end, sealed: true, firstSequence, epoch, pack, path: packPath(pack), directory, stampUs: 0 });
    }
    return () => {
      const replaced = this.#segmentsIn(packs[0].base, packs[packs.length - 1].end);
      this.#segments.splice(this.#segments.indexOf(replaced[0]), replaced.length, ...packed);
      this.#writing -= replaced.length - packed.length;
      return this.#removeReplaced(replaced, packs.length > 1);
    };
  }

  /** @param keepsOrder a crash must not leave a file without those after it: see storage/folder/packing.ts */
  async #removeReplaced(replaced: readonly Segment[], keepsOrder: boolean): Promise<void> {
    const paths = new Set(replaced.map(({ path }) => path));
    const unmounted = this.#mounted.filter(({ path }) => paths.has(path));
    this.#mounted = this.#mounted.filter(({ path }) => !paths.has(path));
    for (const range of unmounted) await this.#cold.forget(range);
    for (const segment of replaced) {
      await this.#cold.forget(segment);
      await this.#disk.remove(segment.path);
      if (keepsOrder) await this.#disk.syncFolder(segmentFolder);
    }
    await this.#disk.syncFolder(segmentFolder);
  }

  #segmentsIn(base: LogAddress, end: LogAddress): Segment[] {
    const found = this.#segments
      .slice(0, this.#writing)
      .filter((segment) => segment.base >= base && segment.end <= end);
    if (found[0]?.base !== base || found[found.length - 1].end !== end) {
      throw new Error(`there are no sealed segments from ${base} to ${end}`);
    }
    return found;
  }

  stats(): SoloLogStats {
    return {
      syncs: this.#syncs,
      writes: this.#writes,
      bytesWritten: this.#bytesWritten,
      coldReads: this.#cold.reads,
      coldBytesRead: this.#cold.bytesRead,
      tailBytesHeld: this.#memory.heldBytes,
      coldBytesHeld: this.#cold.heldBytes,
    };
  }

  /**
   * Makes everything durable, and notes the end of the log in its manifest. The draft must hold no records unless the
   * log has failed. After a failure only the files are closed. Rejects when the last bytes or the manifest could not be
   * made durable.
   */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const failedBefore = this.#failure !== null;
    if (!failedBefore && this.draftHasRecords) throw new Error('the draft holds records that were not sealed');
    this.#cancelWatch();
    await this.#idle();
    this.#closed = true;
    try {
      if (this.#failure === null && this.#finishRecovery === null && this.#durable !== this.#closedEnd) {
        this.#disk.assertHeld();
        const facts = { sequence: this.#durableSequence, end: this.#durable };
        await writeLogManifest(this.#disk, this.#checksum, facts);
      }
    } finally {
      await this.#closeFiles();
    }
    if (!failedBefore && this.#failure !== null) throw this.#failure;
  }

  async #start(): Promise<void> {
    const last = this.#segments[this.#segments.length - 1];
    if (last === undefined) await this.#beginLog();
    else await this.#writer.resume(last.base);
    this.#beginEntry();
  }

  /**
   * Checks regularly that the folder is still in place: writes to the files of a moved folder succeed, and are lost.
   */
  watch(): void {
    // In a cluster both the follower and the shard ask for it.
    this.#cancelWatch();
    const check = (): void => {
      try {
        this.#disk.assertHeld();
        this.#writer.assertNamed();
        this.watch();
      } catch (error) {
        if (this.#failure !== null) return;
        this.#failure = error as Error;
        // A write under way ends with this failure.
        if (!this.#busy) this.onFailure(this.#failure);
      }
    };
    this.#cancelWatch = this.#scheduler.after(folderWatchMs, check, 'coarse');
  }

  /** Makes the first segment, before any entry begins. */
  async #beginLog(): Promise<void> {
    await this.finishRecovery();
    const segment = this.#newSegment(0);
    await this.#beginFile(segment);
    await this.#writer.publish();
  }

  #newSegment(base: LogAddress): Segment {
    const segment: Segment = {
      base,
      end: base,
      sealed: false,
      firstSequence: this.#sequence + 1,
      pack: null,
      path: segmentPath(base),
      epoch: this.epoch,
      stampUs: 0,
      directory: null,
    };
    this.#segments.push(segment);
    return segment;
  }

  #beginFile({ base, firstSequence }: Segment): Promise<void> {
    const header = newSegmentHeader({ base, firstSequence, epoch: this.epoch }, this.#checksum);
    return this.#writer.begin(base, header, firstSequence === this.#nextCut());
  }

  /** Begins the next entry, in the next segment when this one is full. */
  #beginEntry(): void {
    const memory = this.#memory;
    const segment = this.#segments[this.#segments.length - 1];
    const endsEarly = this.#isAtCut || (segment.base < this.#sealBelow && this.#writer.isPrepared);
    if (endsEarly || positionInSegment(segment.base, this.#sealed) >= this.#options.segmentBytes) {
      const base = this.#sealed;
      this.#newSegment(base);
      this.onSegmentBegun(base);
    }
    memory.beginEntry();
  }

  #write(): void {
    if (this.#writable - this.#durable >= gatherLongBytesMax) this.#hurry?.();
    if (this.#busy || this.#failure !== null) return;
    this.#busy = true;
    void this.#writeAll();
  }

  /** Address behind the last entry that may be written. */
  get #writable(): LogAddress {
    return this.#confirmed === null ? this.#sealed : this.#confirmed.end;
  }

  async #writeAll(): Promise<void> {
    try {
      // A group ends with its segment. The entries after it have waited already.
      let gathered: LogAddress = this.#durable;
      while (this.#durable < this.#writable) {
        const before = this.#durableSequence;
        if (this.#options.gatherMs > 0) {
          if (this.#durable >= gathered) {
            await this.#gatherLong();
            gathered = this.#writable;
          }
        } else if (this.#hasConcurrentEntries) await this.#gather();
        // The turn that sealed the entry ends first.
        else await null;
        await this.#writeGroup();
        this.#hasConcurrentEntries = this.#sequence > before + 1;
      }
    } catch (error) {
      this.#failure = error as Error;
    }
    this.#busy = false;
    this.#whenIdle?.();
    this.#whenIdle = null;
    // A caller of `close` gets the failure from there.
    if (this.#failure !== null && this.#closing === null) this.onFailure(this.#failure);
  }

  /**
   * Waits while turns follow each other without a pause, but only for a few of them. A write costs the processor as
   * much as about ten records, and a busy loop serves other requests meanwhile; an idle loop writes at once.
   */
  async #gather(): Promise<void> {
    let sealed = -1;
    for (let rounds = 0; rounds < gatherRoundsMax && sealed !== this.#sealed; rounds++) {
      if (this.#sealed - this.#durable >= gatherBytesMax) return;
      sealed = this.#sealed;
      // Requests that arrive in one round of the loop are decided and sealed in the next.
      await this.#nextRound();
      await this.#nextRound();
    }
  }

  async #gatherLong(): Promise<void> {
    if (this.#closing !== null || this.#writable - this.#durable >= gatherLongBytesMax) return;
    await new Promise<void>((resolve) => {
      const cancel = this.#scheduler.after(this.#options.gatherMs, resolve);
      this.#hurry = () => {
        cancel();
        resolve();
      };
    });
    this.#hurry = null;
  }

  #nextRound(): Promise<void> {
    return new Promise((resolve) => this.#scheduler.soon(resolve));
  }

  /** Makes the sealed entries of the current segment durable. */
  async #writeGroup(): Promise<void> {
    if (this.#failure !== null) throw this.#failure;
    const segment = this.#segments[this.#writing];
    const next = this.#segments[this.#writing + 1];
    const confirmed = this.#confirmed;
    const isFull = next !== undefined && next.base <= this.#writable;
    const limit = isFull ? next.base : this.#writable;
    const through = isFull ? next.firstSequence - 1 : (confirmed?.sequence ?? this.#sequence);
    const stampUs = isFull || confirmed === null ? segment.stampUs : confirmed.stampUs;
    if (this.#writer.base !== segment.base) await this.#beginFile(segment);
    let at = this.#durable;
    while (at < limit) {
      const run = this.#memory.sealedRun(at, limit);
      await this.#writer.write(run, at, through === this.#blockingSequence);
      at += run.length;
      this.#writes++;
    }
    await this.#writer.publish();
    this.#disk.assertHeld();
    if (this.#failure !== null) throw this.#failure;
    this.#syncs++;
    this.#bytesWritten += limit - this.#durable;
    segment.end = limit;
    this.#durable = limit;
    this.#durableSequence = through;
    this.#mark = { base: segment.base, sequence: through, end: limit, stampUs };
    this.#memory.durableThrough(limit);
    const before = this.#unreported;
    this.#unreported = null;
    if (isFull) {
      segment.sealed = true;
      this.#unreported = segment;
      this.#writing++;
    } else if (limit - segment.base >= this.#options.segmentBytes / 2 || segment.base < this.#sealBelow) {
      this.#writer.prepare();
    }
    this.onDurable(through);
    if (before !== null) this.onSegmentSealed(before.base, before.end);
  }

  #idle(): Promise<void> {
    this.#hurry?.();
    if (!this.#busy) return Promise.resolve();
    return new Promise((resolve) => {
      this.#whenIdle = resolve;
    });
  }

  async #closeFiles(): Promise<void> {
    try {
      await this.#writer.close();
    } catch (error) {
      // After a failure, a second one is not reported.
      if (this.#failure === null) throw error;
    } finally {
      await this.#cold.close();
    }
  }

  /** The segment that holds the address, by binary search. */
  #segmentAt(address: LogAddress): ReadableSegment | undefined {
    const segments = address < sortedAddressMin ? this.#segments : this.#mounted;
    let low = 0;
    let high = segments.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (segments[middle].base <= address) low = middle + 1;
      else high = middle;
    }
    return low === 0 ? undefined : segments[low - 1];
  }

  /** Counts turns until no bytes are promised to stay in memory any more. */
  #countTurns(): void {
    const counting = this.#turnsWanted > 0;
    this.#turnsWanted = turnsKept;
    if (!counting) this.#scheduler.soon(() => this.#beginTurn());
  }

  #beginTurn(): void {
    this.#turn++;
    this.#turnsWanted--;
    this.#memory.turnBegan(this.#turn);
    this.#cold.turnBegan(this.#turn);
    if (this.#turnsWanted === 0 && this.#cold.isOverBudget) this.#turnsWanted = 1;
    if (this.#turnsWanted > 0) this.#scheduler.soon(() => this.#beginTurn());
  }
}

async function readDirectory(
  { disk, checksum }: Pick<SoloLogParts, 'disk' | 'checksum'>,
  pack: PackFacts,
): Promise<PackDirectory> {
  // Without values there is nothing to read, so a start does not open most packs twice.
  if ((pack.sorted ?? pack.runIndex) !== undefined && pack.liveBytes === pack.blockBytes) {
    return { addresses: new Float64Array(0), positions: new Float64Array(1) };
  }
  const file = await disk.open(packPath(pack), 'read');
  try {
    return await readPackDirectory(file, pack, checksum);
  } finally {
    await file.close();
  }
}
