/**
 * Opens a data folder: loads the newest snapshot, replays the log behind it, and indexes the segments without a
 * sidecar. The result is a Store, ready for a shard.
 */
import { createHasher, type Hasher } from '../../codec/mod.ts';
import type { BrokerIdentity, BrokerState } from '../../core/mod.ts';
import type {
  Background,
  Clock,
  ClockFacts,
  Compression,
  Disk,
  LogAddress,
  Random,
  Scheduler,
} from '../../platform/ports/mod.ts';
import { DraftJournal, type Store, StoreDamage, type StoredSegment } from '../../runtime/mod.ts';
import { type IndexOptions, SegmentedIndex } from '../index/index-segmented.ts';
import { SoloLog } from '../log/solo-log.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { manifestPath } from '../segments/log-manifest.ts';
import type { LogMark } from '../segments/log-mark.ts';
import { type LogOptions, logOptions } from '../segments/log-options.ts';
import { packPath } from '../segments/pack-format.ts';
import { type SegmentRange, segmentFolder } from '../segments/segment-format.ts';
import { removeUnfinishedSidecars } from '../sidecars/sidecar-build.ts';
import { copySidecar, restoreSidecar } from '../sidecars/sidecar-copy.ts';
import type { SidecarDamage } from '../sidecars/sidecar-format.ts';
import { listSnapshotMetas } from '../snapshot-file.ts';
import { readErasureNote, writeErasureNote } from './erasure-note.ts';
import { FolderTier, type TierParts } from './folder-tier.ts';
import { SegmentPacker } from './packing.ts';
import { type Replayed, replayLog } from './recovery.ts';
import { adoptPacked, IndexQueue, longestWindowUs, segmentWith } from './segment-indexes.ts';
import { newestState, roomForRows, type Say } from './snapshots.ts';

/** What the first entry of a log says. Brokers that share a log write the same one, byte for byte. */
export interface Genesis {
  readonly identity: BrokerIdentity;
  readonly createdAtUs: number;
  readonly clock: ClockFacts;
}

export interface DataFolderParts {
  readonly disk: Disk;
  readonly scheduler: Scheduler;
  readonly clock: Clock;
  readonly random: Random;
  readonly background: Background;
  readonly compression: Compression;
  readonly logOptions: Partial<LogOptions>;
  readonly indexOptions?: IndexOptions;
  /** Initial room of the state, in partitions and cursors. */
  readonly rowsAtFirst?: number;
  /**
   * Shard of the folder's log, and the numbers that all logs of one broker share; a folder of another shard or broker
   * is refused. Default: the identity found in the folder; a new folder becomes shard 0 of a new broker.
   */
  readonly identity?: BrokerIdentity;
  /** First entry of a new folder. Default: this broker's own. */
  readonly genesis?: Genesis;
  /** Missing = all data stays on the local disk. */
  readonly tier?: TierParts | undefined;
  readonly log: Say;
}

export interface OpenedFolder extends Store {
  readonly log: SoloLog;
  readonly index: SegmentedIndex;
  /** Text about the recovery, for the operator. */
  readonly recovered: string;
  /** Identifies the log by its last durable entry. */
  mark(): LogMark;
  /**
   * Bytes to hold in reserve, so that a full disk can still be reclaimed: one segment, with room for the index of
   * another one, and one snapshot. 0 while there is little log, and when the folder is not open.
   */
  reserveBytes(): number;
}

export async function openDataFolder(parts: DataFolderParts): Promise<OpenedFolder> {
  const { disk, scheduler, log } = parts;
  const plain = await createHasher(0, 0);
  const soloLog = await SoloLog.openUnchanged({ disk, checksum: plain, scheduler, options: parts.logOptions });
  try {
    return await recover(parts, plain, soloLog);
  } catch (error) {
    log('error', `the data directory cannot be used: ${(error as Error).message}`);
    await soloLog.close().catch(() => undefined);
    throw error;
  }
}

async function recover(parts: DataFolderParts, plain: Hasher, soloLog: SoloLog): Promise<OpenedFolder> {
  const { disk, scheduler, background, clock, compression, log } = parts;
  if (soloLog.recovery.manifestIsDamaged) {
    log(
      'warn',
      `${manifestPath} is damaged: where the log was closed last is not known, and its end is taken as it is`,
    );
  }
  const start = await newestState(disk, plain, log, parts.rowsAtFirst ?? roomForRows);
  const { state } = start;
  if (start.sequence > soloLog.recovery.lastSequence) {
    throw new LogDamage(
      segmentFolder,
      soloLog.recovery.tail,
      `the log ends with entry ${soloLog.recovery.lastSequence}, and the snapshot holds entries up to ${start.sequence}`,
    );
  }
  const packed = soloLog.segments().findLast(({ pack }) => pack !== null);
  if (packed?.pack != null && packed.end > start.address) {
    if (start.unread !== null) throw start.unread;
    throw new LogDamage(
      packPath(packed.pack),
      packed.base,
      `the log is compacted up to ${packed.end}, but without a newer snapshot it is needed from ${start.address} on`,
    );
  }
  const repair = (damage: SidecarDamage): Promise<void> => indexQueue.repair(damage);
  const asError = ({ message }: LogDamage): Error => new StoreDamage(message);
  const index: SegmentedIndex = new SegmentedIndex(
    { disk, checksum: plain, scheduler, repair, asError },
    parts.indexOptions,
  );
  const idsNeededSinceUs = (): number => clock.nowUs() - longestWindowUs(state);
  const segmentAt = (base: LogAddress): SegmentRange | undefined => segmentWith(soloLog.segments(), base);
  const indexQueue = new IndexQueue(index, background, log, idsNeededSinceUs, segmentAt, {
    make: (base) => copySidecar(disk, plain, base),
    restore: (base) => restoreSidecar(disk, plain, base),
  });
  const shared = { disk, checksum: plain, compression, log: soloLog, state, index };
  // The first segment has its room from the start, so the reserve is needed only later.
  const reserveBytes = (): number =>
    soloLog.isOpen && soloLog.tail > segmentBytes / 8 ? segmentBytes + snapshotBytes : 0;
  const tierHost = { ...shared, clock, scheduler, random: parts.random, say: log, packer: () => packer, reserveBytes };
  const tier = parts.tier && new FolderTier(parts.tier, tierHost);
  const packer: SegmentPacker = new SegmentPacker({ ...shared, indexQueue, background, cache: tier?.cache ?? null });
  const closeReaders = async (): Promise<void> => {
    if (tier !== undefined) await tier.close();
    await index.close();
  };
  let replayed: Replayed;
  try {
    await packer.openPacks();
    replayed = await replayLog(disk, plain, soloLog, index, start);
    await removeUnfinishedSidecars(disk);
    await finishRecovery(soloLog, log);
    // Legacy ids have no room for a shard, so a new shard starts behind them even when the clock was set back.
    const earliestUs = parts.identity?.legacyIdsBeforeUs ?? 0;
    clock.startAt(Math.max(state.lastStampUs, soloLog.recovery.lastStampUs, earliestUs), state.clockFacts);
    await adoptPacked(disk, plain, compression, soloLog, index, idsNeededSinceUs(), log);
    state.collectGarbage(Number.POSITIVE_INFINITY);
    if (!state.exists) await beginState(parts.genesis ?? newGenesis(parts), plain, soloLog, state);
    else if (parts.identity !== undefined) checkIdentity(state.identity, parts.identity);
  } catch (error) {
    await closeReaders();
    throw error;
  }
  const hasher = await createHasher(state.identity.seedHigh, state.identity.seedLow);
  soloLog.onSegmentBegun = (base) => index.beginSegment(base, true);
  soloLog.onSegmentSealed = (base) => indexQueue.add(base);
  soloLog.cutAt(() => state.tier.cuts.at(-1));
  for (const base of replayed.unindexed) indexQueue.add(base);
  let snapshotAddress = start.address;
  const found = await listSnapshotMetas(disk, plain, start.sequence);
  let snapshots: { sequence: number; address: LogAddress }[] = found;
  let snapshotBytes = found[0]?.bytes ?? 0;
  const { segmentBytes, tailBytes } = logOptions(parts.logOptions);
  return {
    log: soloLog,
    index,
    state,
    hasher,
    random: parts.random,
    background,
    segments: {
      sealed: () =>
        soloLog.segments().flatMap((segment, i, all) => {
          if (!segment.sealed) return [];
          const object = packer.heads.get(segment.base) ?? null;
          return storedSegment(segment, index, soloLog.tail - tailBytes, object, all[i + 1].firstSequence);
        }),
      unsealedBlockBytes: () =>
        soloLog.segments().reduce((sum, { base, sealed }) => (sealed ? sum : sum + index.blockBytes(base)), 0),
      visitBlocks: (base, visit, pause) => index.visitBlocks(base, visit, pause),
      usesIds: (base) => index.usesIds(base),
      pack: (plan, watcher) => packer.pack(plan, watcher),
      freeBytes: async () => (await disk.space()).freeBytes,
      sealSoon: (address) => soloLog.sealSoon(address),
      removeRemains: () => packer.removeRemains(),
      readErasureNote: () => readErasureNote(disk),
      writeErasureNote: (note) => writeErasureNote(disk, note),
      expireIds: () => index.expireIds(idsNeededSinceUs()),
      snapshots: () => ({
        newestBytes: snapshotBytes,
        coveredSequence: snapshots[1]?.sequence ?? 0,
        coveredAddress: snapshots[1]?.address ?? 0,
      }),
    },
    ...(tier === undefined ? {} : { tier }),
    epoch: soloLog.epoch,
    mark: () => soloLog.mark,
    reserveBytes,
    recovered:
      `log entries replayed: ${replayed.entries}, ` +
      `partitions: ${state.partitions.count}, segments indexed: ${replayed.adopted}`,
    bytesSinceSnapshot: () => soloLog.tail - snapshotAddress,
    segmentCount: () => soloLog.segments().length,
    stats: () => ({ ...soloLog.stats(), ...index.stats(), logTail: soloLog.tail, logEpoch: soloLog.epoch }),
    snapshotTaken: ({ sequence, address, bytes, builtFrom }) => {
      if (sequence < (snapshots[0]?.sequence ?? 0)) {
        snapshots = [snapshots[0], { sequence, address }];
        return;
      }
      snapshotAddress = address;
      snapshotBytes = bytes;
      snapshots = [{ sequence, address }, builtFrom];
    },
    close: async () => {
      indexQueue.stop();
      await soloLog.close();
      await background.cancel();
      await closeReaders();
    },
    abandon: async () => {
      indexQueue.stop();
      await soloLog.close().catch(() => undefined);
      // The next opening builds missing sidecars: two builders must not write the same file.
      await background.cancel();
      await closeReaders();
    },
  };
}

/** Runs after the replay, so that a log which this broker does not understand is refused unchanged. */
async function finishRecovery(soloLog: SoloLog, log: Say): Promise<void> {
  const saved = await soloLog.finishRecovery();
  const { cut } = soloLog.recovery;
  if (cut === null) return;
  const dropped = `${cut.bytes} bytes of an unfinished write at log address ${cut.address} were dropped: ${cut.reason}`;
  log('warn', `${dropped}; ${saved === null ? 'the disk has no space for a copy' : `a copy is in ${saved}`}`);
}

function storedSegment(
  { base, end, firstSequence, pack }: SegmentRange,
  index: SegmentedIndex,
  recentFrom: LogAddress,
  object: StoredSegment['object'],
  endSequence: number,
): StoredSegment {
  return {
    base,
    end,
    firstSequence,
    storedBytes: pack?.liveBytes ?? end - base,
    blockBytes: pack?.blockBytes ?? index.blockBytes(base),
    sortedBlocks: pack?.sorted?.blocks ?? 0,
    newestUs: index.newestStampUs(base),
    isPacked: pack !== null,
    isRecent: base >= recentFrom,
    object,
    endSequence,
  };
}

/** Throws when the log belongs to another shard, or to another broker. */
function checkIdentity(found: BrokerIdentity, expected: BrokerIdentity): void {
  if (found.shard !== expected.shard) {
    throw new Error(`the data directory holds shard ${found.shard}, not shard ${expected.shard}`);
  }
  const { saltHigh, saltLow, seedHigh, seedLow } = expected;
  const isSame =
    found.saltHigh === saltHigh &&
    found.saltLow === saltLow &&
    found.seedHigh === seedHigh &&
    found.seedLow === seedLow;
  if (!isSame) throw new Error('the data directory belongs to another broker: their ID and hash seeds differ');
}

function drawIdentity(random: Random): BrokerIdentity {
  const drawn = new Uint8Array(16);
  random.fill(drawn);
  const view = new DataView(drawn.buffer);
  return {
    shard: 0,
    saltHigh: view.getUint16(0, true) & 0xfff,
    saltLow: view.getUint32(4, true),
    seedHigh: view.getUint32(8, true),
    seedLow: view.getUint32(12, true),
  };
}

/** A new history, which begins now on this machine. */
export function newGenesis({
  clock,
  identity,
  random,
}: Pick<DataFolderParts, 'clock' | 'identity' | 'random'>): Genesis {
  const createdAtUs = Math.max(clock.nowUs(), identity?.legacyIdsBeforeUs ?? 0);
  return { identity: identity ?? drawIdentity(random), createdAtUs, clock: clock.facts };
}

/** Writes the first entry of a new log. */
async function beginState(
  { identity, createdAtUs, clock }: Genesis,
  plain: Hasher,
  soloLog: SoloLog,
  state: BrokerState,
): Promise<void> {
  const journal = new DraftJournal(soloLog.draft, state, plain);
  journal.write.genesis({ ...identity, createdAtUs });
  journal.write.clock({ stampUs: createdAtUs, ...clock });
  const durable = new Promise<void>((resolve, reject) => {
    soloLog.onDurable = () => resolve();
    soloLog.onFailure = reject;
  });
  soloLog.seal({ stampUs: state.lastStampUs, digest: journal.digestBefore, recordCount: journal.recordCount });
  await durable;
}
