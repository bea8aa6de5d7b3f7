/**
 * Opens a data folder: loads the newest snapshot, replays the log behind it, and indexes the segments without a
 * sidecar. The result is a Store, ready for a shard.
 */
import { createHasher, type Hasher } from '../../codec/mod.ts';
import type { BrokerIdentity, BrokerState } from '../../core/mod.ts';
import type { Background, Clock, ClockFacts, Disk, Random, Scheduler } from '../../platform/ports/mod.ts';
import { DraftJournal, type Store } from '../../runtime/mod.ts';
import type { IndexOptions, SegmentedIndex } from '../index/index-segmented.ts';
import { SoloLog } from '../log/solo-log.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { manifestPath } from '../segments/log-manifest.ts';
import type { LogMark } from '../segments/log-mark.ts';
import type { LogOptions } from '../segments/log-options.ts';
import { packPath } from '../segments/pack-format.ts';
import { segmentFolder } from '../segments/segment-format.ts';
import { removeUnfinishedSidecars } from '../sidecars/sidecar-build.ts';
import { FolderFiles } from './folder-files.ts';
import type { TierParts } from './folder-tier.ts';
import { type Replayed, replayLog } from './recovery.ts';
import { adoptPacked } from './segment-indexes.ts';
import { newestState, roomForRows, type Say, type Start } from './snapshots.ts';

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
  if (soloLog.recovery.manifestIsDamaged) {
    parts.log(
      'warn',
      `${manifestPath} is damaged: where the log was closed last is not known, and its end is taken as it is`,
    );
  }
  const start = await newestState(parts.disk, plain, parts.log, parts.rowsAtFirst ?? roomForRows);
  checkLogContinues(soloLog, start);
  const files = new FolderFiles(parts, plain, soloLog, start);
  let replayed: Replayed;
  try {
    replayed = await catchUp(parts, plain, soloLog, files, start);
  } catch (error) {
    await files.closeReaders();
    throw error;
  }
  const { identity } = start.state;
  const hasher = await createHasher(identity.seedHigh, identity.seedLow);
  await files.follow(replayed.unindexed);
  const recovered =
    `log entries replayed: ${replayed.entries}, ` +
    `partitions: ${start.state.partitions.count}, segments indexed: ${replayed.adopted}`;
  return {
    ...files.store(),
    state: start.state,
    hasher,
    random: parts.random,
    background: parts.background,
    recovered,
  };
}

/** Throws unless the log has every entry after the snapshot. */
function checkLogContinues(soloLog: SoloLog, start: Start): void {
  const { lastSequence, tail } = soloLog.recovery;
  if (start.sequence > lastSequence) {
    throw new LogDamage(
      segmentFolder,
      tail,
      `the log ends with entry ${lastSequence}, and the snapshot holds entries up to ${start.sequence}`,
    );
  }
  const packed = soloLog.segments().findLast(({ pack }) => pack !== null);
  if (packed?.pack == null || packed.end <= start.address) return;
  throw (
    start.unread ??
    new LogDamage(
      packPath(packed.pack),
      packed.base,
      `the log is compacted up to ${packed.end}, but without a newer snapshot it is needed from ${start.address} on`,
    )
  );
}

/** Brings the state, the index and the clock from the snapshot to the end of the log. A new log gets its first entry. */
async function catchUp(
  parts: DataFolderParts,
  plain: Hasher,
  soloLog: SoloLog,
  files: FolderFiles,
  start: Start,
): Promise<Replayed> {
  const { disk, clock, identity, log } = parts;
  const { state } = start;
  await files.packer.openPacks();
  const replayed = await replayLog(disk, plain, soloLog, files.index, start);
  await removeUnfinishedSidecars(disk);
  await finishRecovery(soloLog, log);
  // Legacy ids have no room for a shard, so a new shard starts behind them even when the clock was set back.
  const earliestUs = identity?.legacyIdsBeforeUs ?? 0;
  clock.startAt(Math.max(state.lastStampUs, soloLog.recovery.lastStampUs, earliestUs), state.clockFacts);
  await adoptPacked(disk, plain, soloLog, files.index, files.idsNeededSinceUs(), log);
  state.collectGarbage(Number.POSITIVE_INFINITY);
  if (!state.exists) await beginState(parts.genesis ?? newGenesis(parts), plain, soloLog, state);
  else if (identity !== undefined) checkIdentity(state.identity, identity);
  return replayed;
}

/** Runs after the replay, so that a log which this broker does not understand is refused unchanged. */
async function finishRecovery(soloLog: SoloLog, log: Say): Promise<void> {
  const saved = await soloLog.finishRecovery();
  const { cut } = soloLog.recovery;
  if (cut === null) return;
  const dropped = `${cut.bytes} bytes of an unfinished write at log address ${cut.address} were dropped: ${cut.reason}`;
  log('warn', `${dropped}; ${saved === null ? 'the disk has no space for a copy' : `a copy is in ${saved}`}`);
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
