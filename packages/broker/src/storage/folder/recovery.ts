/** Recovery of a data folder: applies the log behind the snapshot to the state, and indexes all blocks. */
import { entryHeader, type Hasher, readRecords } from '../../codec/mod.ts';
import type { BrokerState, RecordHandlers } from '../../core/mod.ts';
import type { Disk, EntryHeader, LogAddress } from '../../platform/ports/mod.ts';
import type { SegmentedIndex } from '../index/index-segmented.ts';
import type { SoloLog } from '../log/solo-log.ts';
import { readSegment } from '../segments/log-reader.ts';
import { buildSidecar } from '../sidecars/sidecar-build.ts';
import { Replay } from './replay.ts';
import type { Start } from './snapshots.ts';

/** Handlers that keep the index up with records, which they get before these are applied. */
export function indexChanges(
  state: BrokerState,
  index: SegmentedIndex,
  addressOf: (at: number) => LogAddress,
): Partial<RecordHandlers> {
  return { ...indexing(state, index, addressOf), ...forgetting(state, index) };
}

/** Handlers that pass the blocks of known partitions to the index. */
function indexing(
  { partitions }: BrokerState,
  index: SegmentedIndex,
  addressOf: (at: number) => LogAddress,
): Partial<RecordHandlers> {
  return {
    block: (pid, _firstOffset, _stampUs, _count, _length, bytes, view, at) => {
      const slot = partitions.findPid(pid);
      if (slot >= 0) index.addBlock(slot, bytes, view, at, addressOf(at));
    },
  };
}

/** Handlers that make the index forget partitions before they are deleted: their slots are used again. */
function forgetting(state: BrokerState, index: SegmentedIndex): Partial<RecordHandlers> {
  const forgetAll: RecordHandlers['partitionsDeleted'] = ({ pids }) => {
    for (const pid of pids) index.forgetSlot(state.partitions.findPid(pid));
  };
  return {
    queueDeleted: ({ number }) => {
      const queue = state.queueByNumber.get(number);
      if (queue !== undefined) for (let i = 0; i < queue.slotCount; i++) index.forgetSlot(queue.slots[i]);
    },
    partitionDeleted: ({ pid }) => index.forgetSlot(state.partitions.findPid(pid)),
    partitionsDeleted: forgetAll,
    partitionsErased: forgetAll,
  };
}

export interface Replayed {
  readonly entries: number;
  /** Segments with a usable sidecar, without packed ones. */
  readonly adopted: number;
  /** Sealed segments without a usable sidecar: they are indexed in memory. */
  readonly unindexed: ReadonlySet<LogAddress>;
}

/** Applies the log from the snapshot to its end, and indexes all blocks except those in packed segments. */
export async function replayLog(
  disk: Disk,
  plain: Hasher,
  soloLog: SoloLog,
  index: SegmentedIndex,
  start: Start,
): Promise<Replayed> {
  const { state } = start;
  const replay = new Replay(state);
  const segments = soloLog.segments();
  let adopted = 0;
  let replayFrom = soloLog.tail;
  const unindexed = new Set<LogAddress>();
  for (const segment of segments) {
    if (!segment.sealed) {
      replayFrom = Math.min(replayFrom, segment.base);
      continue;
    }
    if (segment.pack !== null) continue;
    const { base, end } = segment;
    const isOld = end <= start.address;
    let adoption = await index.adopt(base, 'all', end);
    if (!adoption.ok && isOld) {
      await buildSidecar(disk, plain, (from, visit) => readSegment(disk, plain, from, visit), base, end);
      adoption = await index.adopt(base, 'all', end);
    }
    if (adoption.ok) adopted++;
    else unindexed.add(segment.base);
    if (!isOld) replayFrom = Math.min(replayFrom, segment.base);
  }

  let next = 0;
  let inMemory = false;
  let current: EntryHeader | null = null;
  let recordsAt = 0;
  const addressOf = (at: number): LogAddress => (current as EntryHeader).address + entryHeader.bytes + at - recordsAt;
  const blocks = indexing(state, index, addressOf);
  const changes = indexChanges(state, index, addressOf);
  const enter = (address: LogAddress): void => {
    while (next < segments.length && segments[next].base <= address) {
      const segment = segments[next++];
      if (segment.base < replayFrom) continue;
      inMemory = !segment.sealed || unindexed.has(segment.base);
      // Blocks of deleted partitions are not passed to the index.
      if (inMemory) index.beginSegment(segment.base, false);
    }
  };
  await soloLog.replay(replayFrom, (header, bytes, view, from, to) => {
    enter(header.address);
    current = header;
    recordsAt = from;
    if (header.sequence <= start.sequence) {
      // The state includes these entries already; it does not know partitions that were deleted since.
      if (inMemory) readRecords(bytes, view, from, to, blocks);
    } else replay.apply(header, bytes, view, from, to, inMemory ? changes : null);
  });
  enter(soloLog.tail);
  return { entries: replay.entries, adopted, unindexed };
}
