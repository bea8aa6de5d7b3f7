/** The files of an open data directory beside its log: indexes, packs, snapshots and tiered objects. */
import type { Hasher } from '../../codec/mod.ts';
import type { BuiltSnapshot, LogAddress } from '../../platform/ports/mod.ts';
import { type Store, StoreDamage, type StoredSegment } from '../../runtime/mod.ts';
import { SegmentedIndex } from '../index/index-segmented.ts';
import type { SoloLog } from '../log/solo-log.ts';
import { logOptions } from '../segments/log-options.ts';
import type { SegmentRange } from '../segments/segment-format.ts';
import { copySidecar, restoreSidecar } from '../sidecars/sidecar-copy.ts';
import { listSnapshotMetas } from '../snapshot-file.ts';
import { readErasureNote, writeErasureNote } from './erasure-note.ts';
import { FolderTier } from './folder-tier.ts';
import type { DataFolderParts, OpenedFolder } from './open-folder.ts';
import { SegmentPacker } from './packing.ts';
import { IndexQueue, longestWindowUs, segmentWith } from './segment-indexes.ts';
import type { Start } from './snapshots.ts';

export class FolderFiles {
  readonly index: SegmentedIndex;
  readonly packer: SegmentPacker;
  readonly #parts: DataFolderParts;
  readonly #checksum: Hasher;
  readonly #log: SoloLog;
  readonly #start: Start;
  readonly #indexQueue: IndexQueue;
  readonly #tier: FolderTier | undefined;
  /** The newest snapshots, newest first. */
  #snapshots: readonly { readonly sequence: number; readonly address: LogAddress }[] = [];
  #snapshotAddress: LogAddress;
  #snapshotBytes = 0;

  constructor(parts: DataFolderParts, checksum: Hasher, log: SoloLog, start: Start) {
    const { disk, scheduler, background, clock, random, log: say } = parts;
    this.#parts = parts;
    this.#checksum = checksum;
    this.#log = log;
    this.#start = start;
    this.#snapshotAddress = start.address;
    this.index = new SegmentedIndex(
      {
        disk,
        checksum,
        scheduler,
        repair: (damage) => this.#indexQueue.repair(damage),
        asError: ({ message }) => new StoreDamage(message),
      },
      parts.indexOptions,
    );
    const segmentAt = (base: LogAddress): SegmentRange | undefined => segmentWith(log.segments(), base);
    this.#indexQueue = new IndexQueue(this.index, background, say, () => this.idsNeededSinceUs(), segmentAt, {
      make: (base) => copySidecar(disk, checksum, base),
      restore: (base) => restoreSidecar(disk, checksum, base),
    });
    const shared = { disk, checksum, log, state: start.state, index: this.index };
    const forTier = {
      clock,
      scheduler,
      random,
      say,
      packer: () => this.packer,
      reserveBytes: () => this.#reserveBytes(),
    };
    this.#tier = parts.tier && new FolderTier(parts.tier, { ...shared, ...forTier });
    const cache = this.#tier?.cache ?? null;
    this.packer = new SegmentPacker({ ...shared, indexQueue: this.#indexQueue, background, cache });
  }

  idsNeededSinceUs(): number {
    return this.#parts.clock.nowUs() - longestWindowUs(this.#start.state);
  }

  /** After the replay: indexes the segments without a sidecar, and from now on each that is sealed. */
  async follow(unindexed: Iterable<LogAddress>): Promise<void> {
    const { state, sequence } = this.#start;
    this.#log.onSegmentBegun = (base) => this.index.beginSegment(base, true);
    this.#log.onSegmentSealed = (base) => this.#indexQueue.add(base);
    this.#log.cutAt(() => state.tier.cuts.at(-1));
    for (const base of unindexed) this.#indexQueue.add(base);
    const found = await listSnapshotMetas(this.#parts.disk, this.#checksum, sequence);
    this.#snapshots = found;
    this.#snapshotBytes = found[0]?.bytes ?? 0;
  }

  /** The part of a store that is about its files. */
  store(): Omit<OpenedFolder, 'state' | 'hasher' | 'random' | 'background' | 'recovered'> {
    const { index } = this;
    const log = this.#log;
    return {
      log,
      index,
      segments: this.#segments(),
      ...(this.#tier && { tier: this.#tier }),
      epoch: log.epoch,
      mark: () => log.mark,
      reserveBytes: () => this.#reserveBytes(),
      bytesSinceSnapshot: () => log.tail - this.#snapshotAddress,
      segmentCount: () => log.segments().length,
      stats: () => ({ ...log.stats(), ...index.stats(), logTail: log.tail, logEpoch: log.epoch }),
      snapshotTaken: (built) => this.#snapshotTaken(built),
      close: () => this.#close(() => log.close()),
      abandon: () => this.#close(() => log.close().catch(() => undefined)),
    };
  }

  #segments(): Store['segments'] {
    const { index, packer } = this;
    const { disk } = this.#parts;
    const log = this.#log;
    return {
      sealed: () => this.#sealed(),
      unsealedBlockBytes: () =>
        log.segments().reduce((sum, { base, sealed }) => (sealed ? sum : sum + index.blockBytes(base)), 0),
      visitBlocks: (base, visit, pause) => index.visitBlocks(base, visit, pause),
      usesIds: (base) => index.usesIds(base),
      pack: (plan, watcher) => packer.pack(plan, watcher),
      freeBytes: async () => (await disk.space()).freeBytes,
      sealSoon: (address) => log.sealSoon(address),
      removeRemains: () => packer.removeRemains(),
      readErasureNote: () => readErasureNote(disk),
      writeErasureNote: (note) => writeErasureNote(disk, note),
      expireIds: () => index.expireIds(this.idsNeededSinceUs()),
      snapshots: () => ({
        newestBytes: this.#snapshotBytes,
        coveredSequence: this.#snapshots[1]?.sequence ?? 0,
        coveredAddress: this.#snapshots[1]?.address ?? 0,
      }),
    };
  }

  #sealed(): StoredSegment[] {
    const recentFrom = this.#log.tail - logOptions(this.#parts.logOptions).tailBytes;
    return this.#log.segments().flatMap(({ base, end, firstSequence, pack, sealed }, i, all) => {
      if (!sealed) return [];
      return {
        base,
        end,
        firstSequence,
        storedBytes: pack?.liveBytes ?? end - base,
        blockBytes: pack?.blockBytes ?? this.index.blockBytes(base),
        sortedBlocks: pack?.sorted?.blocks ?? 0,
        newestUs: this.index.newestStampUs(base),
        isPacked: pack !== null,
        isRecent: base >= recentFrom,
        object: this.packer.heads.get(base) ?? null,
        endSequence: all[i + 1].firstSequence,
      };
    });
  }

  /** At least a quarter of the first segment has its space from the start, so the reserve is needed only later. */
  #reserveBytes(): number {
    const { segmentBytes } = logOptions(this.#parts.logOptions);
    return this.#log.isOpen && this.#log.tail > segmentBytes / 8 ? segmentBytes + this.#snapshotBytes : 0;
  }

  #snapshotTaken({ sequence, address, bytes, builtFrom }: BuiltSnapshot): void {
    if (sequence < (this.#snapshots[0]?.sequence ?? 0)) {
      this.#snapshots = [this.#snapshots[0], { sequence, address }];
      return;
    }
    this.#snapshotAddress = address;
    this.#snapshotBytes = bytes;
    this.#snapshots = [{ sequence, address }, builtFrom];
  }

  async #close(closeLog: () => Promise<void>): Promise<void> {
    this.#indexQueue.stop();
    await closeLog();
    // The next opening builds missing sidecars, and two builders must not write the same file.
    await this.#parts.background.cancel();
    await this.closeReaders();
  }

  async closeReaders(): Promise<void> {
    if (this.#tier !== undefined) await this.#tier.close();
    await this.index.close();
  }
}
