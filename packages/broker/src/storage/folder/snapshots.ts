/** Snapshots of the state: loads the newest usable one, and builds the next one from it and the log. */
import { createHasher, type Hasher } from '../../codec/mod.ts';
import { BrokerState, formatOf, isKnownFormat, StateLoader, saveState } from '../../core/mod.ts';
import type { BuiltSnapshot, Disk, LogAddress } from '../../platform/ports/mod.ts';
import { LogDamage } from '../segments/log-damage.ts';
import { readLog } from '../segments/log-reader.ts';
import {
  checkSnapshot,
  findSnapshots,
  listSnapshots,
  SnapshotDamage,
  SnapshotUnread,
  type StoredSnapshot,
  writeSnapshot,
} from '../snapshot-file.ts';
import { Replay } from './replay.ts';

/** Writes a log line for the operator. */
export type Say = (level: 'info' | 'warn' | 'error', text: string) => void;

/**
 * Initial room of a state, in partitions and cursors. It takes address space, not memory, until they exist, and avoids
 * the copies, and the holes in memory, that growing would cause.
 */
export const roomForRows = 1 << 20;

/**
 * Rejects with SnapshotDamage when the bytes are intact but make no state, and with SnapshotUnread.
 *
 * @param sections to load; default: all
 */
export async function loadSnapshot(
  { path, meta, chunks }: StoredSnapshot,
  rowsAtFirst: number,
  sections?: readonly string[],
): Promise<BrokerState> {
  if (!isKnownFormat(meta.format)) {
    throw new SnapshotUnread(path, `it has format ${meta.format}, which belongs to another release`);
  }
  const loader = new StateLoader(rowsAtFirst);
  try {
    for await (const chunk of chunks()) if (sections?.includes(chunk.name) ?? true) loader.add(chunk);
    return loader.finish();
  } catch (error) {
    if (error instanceof SnapshotDamage || error instanceof SnapshotUnread) throw error;
    throw new SnapshotDamage(path, (error as Error).message, { cause: error });
  }
}

export interface Start {
  readonly state: BrokerState;
  /** Sequence and address behind the last entry the state holds. */
  readonly sequence: number;
  readonly address: LogAddress;
  /** A newer snapshot that could not be read; the only fault when the log is incomplete without it. */
  readonly unread: SnapshotUnread | null;
}

/** The state of the newest usable snapshot up to a sequence, or an empty one: the whole log is needed then. */
export async function newestState(
  disk: Disk,
  hasher: Hasher,
  log: Say,
  rowsAtFirst: number,
  throughSequence?: number,
  sections?: readonly string[],
): Promise<Start> {
  let unread: SnapshotUnread | null = null;
  for await (const found of findSnapshots(disk, hasher, throughSequence, 'headers')) {
    try {
      if (found instanceof Error) throw found;
      const { sequence, address } = found.meta;
      return { state: await loadSnapshot(found, rowsAtFirst, sections), sequence, address, unread };
    } catch (error) {
      if (error instanceof SnapshotUnread) unread ??= error;
      else if (!(error instanceof SnapshotDamage)) throw error;
      log('warn', `${error.message}; using the snapshot before it, or the whole log`);
    }
  }
  return { state: new BrokerState(rowsAtFirst), sequence: 0, address: 0, unread };
}

/** Loads the newest snapshot, applies the log up to `throughSequence`, writes the next one. */
export async function buildSnapshot(
  disk: Disk,
  throughSequence: number,
  log: Say,
  rowsAtFirst: number = roomForRows,
): Promise<BuiltSnapshot> {
  const hasher = await createHasher(0, 0);
  const start = await newestState(disk, hasher, log, rowsAtFirst, throughSequence);
  const { state } = start;
  const replay = new Replay(state);
  let address = start.address;
  if (start.sequence < throughSequence) {
    const range = {
      from: start.address,
      afterSequence: start.sequence === 0 ? -1 : start.sequence,
      throughSequence,
    };
    address = await readLog(disk, hasher, range, (header, bytes, view, from, to) => {
      replay.apply(header, bytes, view, from, to);
    }).catch((error: unknown) => {
      throw error instanceof LogDamage && start.unread !== null ? start.unread : error;
    });
  }
  // Keeps two whole snapshots: the new one, and either a newer one that exists already or the one that it was built
  // from.
  const [newest] = await listSnapshots(disk);
  const isNewerWhole = newest > throughSequence && (await checkSnapshot(disk, hasher, newest)) === undefined;
  const oldest = isNewerWhole ? throughSequence : start.sequence;
  const { bytes } = await saveSnapshot(disk, hasher, { state, sequence: throughSequence, address }, oldest);
  const builtFrom = { sequence: start.sequence, address: start.address };
  return { sequence: throughSequence, address, digest: state.digest, bytes, builtFrom };
}

/** Writes a state as a snapshot; see `writeSnapshot`. */
export function saveSnapshot(
  disk: Disk,
  hasher: Hasher,
  { state, sequence, address }: Omit<Start, 'unread'>,
  oldest: number,
): Promise<{ bytes: number }> {
  const format = formatOf(state);
  const meta = { sequence, address, stampUs: state.lastStampUs, digest: state.digest >>> 0, format };
  return writeSnapshot(disk, hasher, meta, saveState(state), oldest);
}

/** 64-bit hash of a whole state, as 16 hexadecimal digits: equal for equal states. */
export async function hashState(state: BrokerState): Promise<string> {
  const hasher = await createHasher(0, 0);
  const folded = new Uint8Array(16);
  const view = new DataView(folded.buffer);
  for (const piece of saveState(state)) {
    hasher.checksum(piece.bytes, 0, piece.bytes.length);
    view.setUint32(8, hasher.high, true);
    view.setUint32(12, hasher.low, true);
    hasher.checksum(folded, 0, 16);
    view.setUint32(0, hasher.high, true);
    view.setUint32(4, hasher.low, true);
  }
  return view.getUint32(0, true).toString(16).padStart(8, '0') + view.getUint32(4, true).toString(16).padStart(8, '0');
}
