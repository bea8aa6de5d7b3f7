/** Reads a converted data directory with the broker's own readers, and checks that it holds all that its state refers to. */
import { type Hasher, isWholeBlock, readRecords } from '../../codec/mod.ts';
import type { BrokerState, RecordHandlers } from '../../core/mod.ts';
import { rowsAtFirst } from '../../core/state/columns.ts';
import type { Disk } from '../../platform/ports/mod.ts';
import { SystemScheduler } from '../../platform/system/system-scheduler.ts';
import { hashState, newestState } from '../folder/snapshots.ts';
import { SoloLog } from '../log/solo-log.ts';
import { readSegment } from '../segments/log-reader.ts';
import { listSidecars } from '../sidecars/sidecar-build.ts';
import { checkSidecar } from '../sidecars/sidecar-check.ts';
import { valuesOf } from './convert.ts';

const readBytes = 256 * 1024;

/** Resolves with the state that a broker will load. */
export async function verifyConverted(disk: Disk, hasher: Hasher, stateHash: string): Promise<BrokerState> {
  const refuse = (_level: string, text: string): never => {
    throw new Error(text);
  };
  const { state } = await newestState(disk, hasher, refuse, rowsAtFirst);
  if ((await hashState(state)) !== stateHash) throw new Error('the new snapshot differs from the recovered state');
  await verifyMessages(disk, hasher, state);
  const log = await SoloLog.open({ disk, checksum: hasher, scheduler: new SystemScheduler() });
  await verifyValues(log, hasher, state).finally(() => log.close());
  return state;
}

async function verifyMessages(disk: Disk, hasher: Hasher, state: BrokerState): Promise<void> {
  const { partitions } = state;
  const expected = partitions.logStart.slice();
  // Dead letters outlive retention: their offsets by slot.
  const letters = new Map<number, Set<number>>();
  for (const { pid, offset } of state.deadLetters.all()) {
    const slot = state.slotOf(pid);
    if (slot >= 0 && offset < expected[slot]) letters.set(slot, (letters.get(slot) ?? new Set<number>()).add(offset));
  }
  const block: RecordHandlers['block'] = (pid, firstOffset, stampUs, count, length, bytes, view, at) => {
    const slot = state.slotOf(pid);
    if (!isWholeBlock(bytes, view, at, length, pid, firstOffset, stampUs, hasher)) throw lost(state, slot, firstOffset);
    if (firstOffset <= expected[slot]) expected[slot] = Math.max(expected[slot], firstOffset + count);
    for (let i = 0; i < count && letters.has(slot); i++) letters.get(slot)?.delete(firstOffset + i);
  };
  for (const base of await listSidecars(disk)) {
    const damage = await checkSidecar(disk, hasher, base);
    if (damage !== undefined) throw damage;
    await readSegment(disk, hasher, base, (_, bytes, view, from, to) => readRecords(bytes, view, from, to, { block }));
  }
  for (const { slots, slotCount } of state.queueByNumber.values()) {
    const slot = slots.subarray(0, slotCount).find((each) => expected[each] !== partitions.nextOffset[each]);
    if (slot !== undefined) throw lost(state, slot, expected[slot]);
  }
  for (const [slot, [offset]] of letters) if (offset !== undefined) throw lost(state, slot, offset);
}

function lost(state: BrokerState, slot: number, offset: number): Error {
  const partition = new TextDecoder().decode(state.partitions.nameBytes(slot));
  const queue = state.queueOfSlot(slot).name;
  return new Error(`offset ${offset} of partition ${partition} in queue ${queue} is damaged or missing`);
}

async function verifyValues(log: SoloLog, hasher: Hasher, state: BrokerState): Promise<void> {
  let bytes = new Uint8Array(0);
  let from = 0;
  for (const { address, length, checksum } of valuesOf(state)) {
    if (address + length > from + bytes.length) {
      from = address;
      bytes = new Uint8Array(Math.max(length, Math.min(readBytes, (log.segmentEnd(from) ?? from) - from)));
      await log.readInto(from, bytes);
    }
    hasher.checksum(bytes, address - from, address - from + length);
    if (hasher.low !== checksum) throw new Error(`the queue/v1 message or edge at log address ${address} is damaged`);
  }
}
