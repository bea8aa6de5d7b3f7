/**
 * The blocks of a legacy log in the order in which they were pushed, which the current index relies on. Legacy compaction
 * broke that order: it copied live blocks to the tail, and left only the sidecar of a segment, for its dedup ids.
 */
import { block, readU64, recordType } from '../../codec/format.ts';
import { isLive } from '../../core/mod.ts';
import type { LogAddress } from '../../platform/ports/mod.ts';
import { longestWindowUs } from '../folder/segment-indexes.ts';
import type { Say } from '../folder/snapshots.ts';
import { listSidecarCopies, listSidecars } from '../sidecars/sidecar-build.ts';
import { type LegacyEntry, type LegacyLog, type LegacyRecord, viewOf } from './legacy-log.ts';
import { relocatedBlock } from './legacy-records.ts';
import { blocksOfSidecar } from './legacy-sidecar.ts';
import type { LegacyState } from './legacy-state.ts';

export interface NeededBlock {
  readonly bytes: Uint8Array;
  /** False: retention has removed its messages, and only its dedup ids are needed. */
  readonly isLive: boolean;
}

/** A block that was copied may come more than once. */
export async function* neededBlocks(source: LegacyLog, recovered: LegacyState, log: Say): AsyncGenerator<NeededBlock> {
  const { state, tail } = recovered;
  const idsNeededSinceUs = state.lastStampUs - longestWindowUs(state);
  const copies = await liveCopies(source, recovered);
  const indexed = [...(await listSidecars(source.disk)), ...(await listSidecarCopies(source.disk))];
  let next = 0;
  const nextCopy = async (): Promise<NeededBlock> => {
    const { address, length } = copies[next++];
    return { bytes: await source.read(address, length), isLive: true };
  };
  for (const base of [...new Set([...source.bases, ...indexed])].sort((a, b) => a - b)) {
    const hasSegment = source.bases.includes(base);
    const blocks = hasSegment
      ? recordsOf(await source.entries(base), tail, recordType.block)
      : await blocksOfSidecar(source, base, log);
    for (const { bytes } of blocks) {
      const header = headerOf(bytes);
      while (next < copies.length && copies[next].stampUs < header.stampUs) yield await nextCopy();
      const live = isLive(state, header.pid, header.firstOffset, header.count);
      const isNeeded = live ? hasSegment : header.stampUs >= idsNeededSinceUs && state.slotOf(header.pid) >= 0;
      if (isNeeded) yield { bytes, isLive: live };
    }
  }
  while (next < copies.length) yield await nextCopy();
}

export function headerOf(bytes: Uint8Array) {
  const view = viewOf(bytes);
  return {
    pid: readU64(view, block.pidAt),
    firstOffset: readU64(view, block.firstOffsetAt),
    stampUs: readU64(view, block.stampAt),
    count: view.getUint32(block.countAt, true),
  };
}

/** Places of the live blocks that compaction copied, oldest push first. */
async function liveCopies(source: LegacyLog, { state, tail }: LegacyState) {
  const { type, blockAt } = relocatedBlock;
  const copies: { address: LogAddress; length: number; stampUs: number }[] = [];
  for (const base of source.bases) {
    for (const { address, bytes } of recordsOf(await source.entries(base), tail, type)) {
      const { pid, firstOffset, count, stampUs } = headerOf(bytes.subarray(blockAt));
      if (!isLive(state, pid, firstOffset, count)) continue;
      copies.push({ address: address + blockAt, length: bytes.length - blockAt, stampUs });
    }
  }
  return copies.sort((a, b) => a.stampUs - b.stampUs);
}

function* recordsOf(entries: Iterable<LegacyEntry>, tail: LogAddress, type: number): Generator<LegacyRecord> {
  for (const { end, records } of entries) {
    for (const record of records) if (record.type === type && end <= tail) yield record;
  }
}
