/** Finds where a truncation cuts a partition, and its namesakes in the hidden queues of filtered groups. Reads indexes from disk. */
import { BlockReader } from '../../codec/mod.ts';
import { type BrokerState, type Cut, namesakeIn } from '../../core/mod.ts';
import type { Session } from '../../runtime/loop/session.ts';
import { ReadPace } from '../../runtime/reads/read-pace.ts';
import { StoreDamage } from '../../runtime/store/store-access.ts';

export function slotsToCut(state: BrokerState, slot: number): number[] {
  const hidden = state.queueOfSlot(slot).filtered.map((queue) => namesakeIn(state, queue, slot));
  return [slot, ...hidden.filter((each) => each >= 0)];
}

/** The cuts of `slotsToCut`, in that order. They hold only if no record has been removed from those meanwhile. */
export async function findCuts(session: Session, slot: number, before: number): Promise<Cut[]> {
  const { partitions } = session.state;
  const [own, ...hidden] = slotsToCut(session.state, slot).map((each) => ({ slot: each, pid: partitions.pid[each] }));
  const cuts = [await cutAt(session, own, before)];
  for (const links of hidden) {
    // Retention removes links before their sources. Those that dead letters keep alive are found only by their pins.
    const first = [...session.state.links.pinsInto(own.pid)]
      .filter((pin) => pin.pid === links.pid && pin.originOffset >= before)
      .reduce((lowest, { offset }) => Math.min(lowest, offset), await firstKeptLink(session, own, before, links));
    cuts.push(await cutAt(session, links, first));
  }
  return cuts;
}

interface Partition {
  readonly slot: number;
  readonly pid: number;
}

async function cutAt({ state, store, host }: Session, { slot, pid }: Partition, before: number): Promise<Cut> {
  const { logStart, nextOffset, retainedBytes } = state.partitions;
  if (before >= nextOffset[slot]) return { pid, before, bytes: retainedBytes[slot], keptSinceUs: 0 };
  const pace = new ReadPace(host.scheduler);
  for (let offset = logStart[slot], bytes = 0; before > logStart[slot];) {
    const place = store.index.find(slot, pid, offset) ?? (await store.index.load(slot, pid, offset));
    if (place === undefined) throw new StoreDamage(`no block of pid ${pid} holds offset ${offset}`);
    offset = place.firstOffset + place.count;
    if (offset > before) return { pid, before, bytes, keptSinceUs: place.stampUs };
    bytes += place.length;
    await pace.read(0);
  }
  return { pid, before, bytes: 0, keptSinceUs: state.partitions.oldestStampUs(slot) };
}

/** Links keep the order and the stamps of their sources, so only those to the block at the cut are compared. */
async function firstKeptLink(session: Session, source: Partition, before: number, links: Partition): Promise<number> {
  const { state, access } = session;
  const { partitions } = state;
  const end = partitions.nextOffset[links.slot];
  if (before >= partitions.nextOffset[source.slot]) return end;
  if (before < partitions.logStart[source.slot]) return partitions.logStart[links.slot];
  const block = await access.readStoredBlock(source.slot, source.pid, before, new BlockReader());
  const first = (await access.firstOffsetFrom(links.slot, links.pid, block.stampUs)) ?? end;
  const start = Math.max(first, partitions.logStart[links.slot]);
  if (before === block.firstOffset || start >= end) return first;
  const origins = new Set<string>();
  for (let offset = block.firstOffset; offset < before; offset++) {
    const { originPid, originOffset } = block.select(offset - block.firstOffset);
    origins.add(originPid === 0 ? `${source.pid}:${offset}` : `${originPid}:${originOffset}`);
  }
  const matches = await access.readStoredBlock(links.slot, links.pid, start, new BlockReader());
  let index = start - matches.firstOffset;
  while (matches.stampUs === block.stampUs && index < matches.count) {
    const { originPid, originOffset } = matches.select(index);
    if (!origins.has(`${originPid}:${originOffset}`)) break;
    index++;
  }
  return matches.firstOffset + index;
}
