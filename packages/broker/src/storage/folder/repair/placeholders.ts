/**
 * Replaces lost messages with cancelled placeholders, which consumers skip. Offsets stay free of gaps, so the serving path
 * needs to know nothing of repairs. Placeholders have no transactionId: pushing a lost message again stores it.
 */
import { block, type Hasher, recordType, writeU64 } from '../../../codec/mod.ts';
import { recordVersion } from '../../../codec/record-layout.ts';
import { type BrokerState, isLive } from '../../../core/mod.ts';
import type { Gap } from './block-coverage.ts';
import { type Losses, partitionName } from './losses.ts';
import { type Extent, endOf, type FoundBlock, viewOf } from './pieces.ts';
import { RepairError } from './repair-error.ts';

/** No flags, and the payload `0`. No message is shorter, so placeholders fit where the lost messages were. */
const record = [0, 0x30];
const bytesPerRecord = block.rowBytes + record.length;
const recordsPerBlockMax = 65_536;

export function placeholderBytes({ length, pid, firstOffset, stampUs, count }: FoundBlock, hasher: Hasher): Uint8Array {
  const bytes = new Uint8Array(length);
  const view = viewOf(bytes);
  view.setUint32(0, length, true);
  bytes.set([recordType.block, recordVersion], 4);
  writeU64(view, block.pidAt, pid);
  writeU64(view, block.firstOffsetAt, firstOffset);
  writeU64(view, block.stampAt, stampUs);
  view.setUint32(block.countAt, count, true);
  for (let index = 0; index < count; index++) {
    view.setUint32(block.tableAt + index * block.rowBytes, (index + 1) * record.length, true);
    bytes.set(record, length - (index + 1) * record.length);
  }
  hasher.checksum(bytes, block.tableAt, length);
  view.setUint32(block.checksumAt, hasher.low, true);
  return bytes;
}

/** The offsets that the state needs, as [first, count]. Below the log start, those are single dead letters and redeliveries. */
export function* neededRuns(state: BrokerState, pid: number, from: number, to: number): Generator<[number, number]> {
  if (from === to || !isLive(state, pid, from, to - from)) return;
  const logStart = state.partitions.logStart[state.slotOf(pid)];
  if (from >= logStart || to - from === 1) {
    yield [from, to - from];
    return;
  }
  const middle = to > logStart ? logStart : Math.floor((from + to) / 2);
  yield* neededRuns(state, pid, from, middle);
  yield* neededRuns(state, pid, middle, to);
}

/** Takes addresses for up to `wanted` records from `free`: the first range that fits them all, else the first that fits some. */
function allocate(free: Extent[], from: number, to: number, wanted: number): Extent & { count: number } {
  const capacity = (range: Extent): number =>
    range.address < from || endOf(range) > to ? 0 : Math.floor((range.length - block.headerBytes) / bytesPerRecord);
  let index = free.findIndex((range) => capacity(range) >= wanted);
  if (index < 0) index = free.findIndex((range) => capacity(range) > 0);
  if (index < 0) throw new RepairError('messages are missing where the log shows no damage: restore a backup');
  const range = free[index];
  const count = Math.min(wanted, capacity(range));
  const length = block.headerBytes + count * bytesPerRecord;
  free[index] = { address: range.address + length, length: range.length - length };
  return { address: range.address, length, count };
}

function cancel(state: BrokerState, { pid, firstOffset, count, stampUs }: FoundBlock): void {
  const { due } = state;
  const { tenant } = state.queueOfSlot(state.slotOf(pid));
  for (let offset = firstOffset; offset < firstOffset + count; offset++) {
    if (due.find(pid, offset) < 0) due.add(pid, offset, 0, stampUs, false, 0, tenant);
    if (!due.isCancelled(due.find(pid, offset))) due.cancel(due.find(pid, offset));
  }
}

function reportAndRemoveDeadLetters(state: BrokerState, { pid, from, to }: Gap, losses: Losses): void {
  const name = partitionName(state, state.slotOf(pid));
  for (const [firstOffset, count] of [...neededRuns(state, pid, from.firstOffset, to.firstOffset)]) {
    losses.messages.push({ ...name, partitionId: String(pid), firstOffset, lastOffset: firstOffset + count - 1 });
    for (let offset = firstOffset; offset < firstOffset + count; offset++) {
      const places = [{ pid, offset }, ...state.links.pinsOf(pid, offset)];
      for (const letter of places.flatMap((place) => state.deadLetters.rowsAt(place.pid, place.offset))) {
        const filed = partitionName(state, state.slotOf(letter.pid));
        state.deadLetterRemoved(letter);
        const [group, queue, partition] = [letter.group, filed.queue, filed.partition].map((text) =>
          JSON.stringify(text),
        );
        losses.other.push(
          `dead letter of group ${group} in queue ${queue}, partition ${partition}, offset ${letter.offset} (tenant ${name.tenant})`,
        );
      }
      // Its links neither wait for it, nor get the placeholder in a redrive.
      for (const link of state.links.delayedWith(pid, offset)) state.due.cancel(state.due.find(link.pid, link.offset));
      for (const pin of state.links.pinsOf(pid, offset)) state.links.pin({ ...pin, isRemoved: true });
    }
  }
}

/** Changes the state, and returns the blocks to write. `free` lists the unused addresses of the files that are rewritten. */
export function fillGaps(state: BrokerState, gaps: readonly Gap[], free: Extent[], losses: Losses): FoundBlock[] {
  // Gaps that must be placed early choose first.
  return gaps
    .toSorted((a, b) => a.to.address - b.to.address)
    .flatMap((gap) => {
      const { pid, from, to } = gap;
      reportAndRemoveDeadLetters(state, gap, losses);
      const placed: Omit<FoundBlock, 'stampUs'>[] = [];
      let { address } = from;
      for (const [first, count] of neededRuns(state, pid, from.firstOffset, to.firstOffset)) {
        for (let done = 0; done < count;) {
          const place = allocate(free, address, to.address, Math.min(count - done, recordsPerBlockMax));
          placed.push({ ...place, pid, firstOffset: first + done });
          done += place.count;
          address = endOf(place);
        }
      }
      const blocks = placed.map((place, index) => ({
        ...place,
        stampUs: Math.max(from.stampUs, to.stampUs - placed.length + index),
      }));
      for (const each of blocks) cancel(state, each);
      return blocks;
    });
}
