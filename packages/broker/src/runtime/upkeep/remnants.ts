/**
 * Finds erased data in blocks that stay: truncated records before a kept one, and links that still have the ID and headers of
 * an erased origin. No index lists them, so the blocks that may have some are read, once after each deletion. The next rewrite
 * blanks them.
 */
import { BlockReader, isBlank, isWholeBlock } from '../../codec/mod.ts';
import { type BrokerState, isLive, type Queue } from '../../core/mod.ts';
import type { Store, StoredSegment } from '../store/store.ts';
import { StoreDamage } from '../store/store-access.ts';

/** Consecutive records of a partition. */
interface Run {
  readonly pid: number;
  readonly from: number;
  to: number;
}

/** Waits for a read. */
type Until = <Result>(read: Promise<Result>) => Promise<Result>;

const blocksPerStep = 256;

/** A number that changes whenever records are truncated, or a partition, queue or tenant is deleted: numbers given out, less those in use. */
export function deletionsOf(state: BrokerState): number {
  const { nextPid, nextQueueNumber, queueByNumber, tenants, truncatedRecords } = state;
  let deletions =
    truncatedRecords + nextPid + nextQueueNumber - queueByNumber.size + tenants.nextNumber - tenants.count;
  for (const { slotCount } of queueByNumber.values()) deletions -= slotCount;
  return deletions;
}

/** The partitions of a filtered group are deleted and truncated with their origins. */
function mayHoldDeadLinks({ links }: BrokerState, { number, group, route, origins }: Queue): boolean {
  return group === null && (route !== null || origins.length > 0 || links.formerHolders.has(number));
}

function erasedBefore(state: BrokerState, pid: number): number {
  return state.slotOf(pid) < 0 ? Number.POSITIVE_INFINITY : (state.truncatedBefore.get(pid) ?? 0);
}

export class Remnants {
  /** The partitions whose remnants were found, as in `PackJob`. */
  readonly erasedBefore = new Map<number, number>();
  readonly #store: Store;
  readonly #pause: () => Promise<void>;
  /** Files without remnants, by base. */
  readonly #clean = new Map<number, { readonly end: number; readonly deletions: number }>();

  constructor(store: Store, pause: () => Promise<void>) {
    this.#store = store;
    this.#pause = pause;
  }

  /** Searches a file, or the object of a head. Null while its index is incomplete. Rejects with StoreDamage or ObjectStoreError. */
  async areIn(
    { base, end, blockBytes, object }: StoredSegment,
    until: Until = (read) => read,
  ): Promise<boolean | null> {
    const { state } = this.#store;
    if (blockBytes === 0 && object === null) return false;
    const hasHolders = [...state.queueByNumber.values()].some((queue) => mayHoldDeadLinks(state, queue));
    if (!hasHolders && state.truncatedBefore.size === 0) return false;
    const deletions = deletionsOf(state);
    const known = this.#clean.get(base);
    if (known?.end === end && known.deletions === deletions) return false;
    const runs = await this.#suspectRuns(base);
    if (runs === null) return null;
    const isFound = await until(this.#search(runs));
    if (!isFound) this.#clean.set(base, { end, deletions });
    return isFound;
  }

  /** Null while the index of the segment is incomplete. */
  async #suspectRuns(base: number): Promise<Run[] | null> {
    const { state, segments } = this.#store;
    const runs: Run[] = [];
    const isVisited = await segments.visitBlocks(
      base,
      ({ pid, firstOffset, count }) => {
        if (!isLive(state, pid, firstOffset, count)) return;
        const cut = state.truncatedBefore.get(pid) ?? 0;
        const [from, end, last] = [Math.max(firstOffset, cut), firstOffset + count, runs.at(-1)];
        if (!mayHoldDeadLinks(state, state.queueOfSlot(state.slotOf(pid)))) {
          if (firstOffset < cut) runs.push({ pid, from, to: from + 1 });
        } else if (last?.pid === pid && last.to === from) last.to = end;
        else runs.push({ pid, from, to: end });
      },
      this.#pause,
    );
    return isVisited ? runs : null;
  }

  async #search(runs: readonly Run[]): Promise<boolean> {
    const { state, index, log, hasher } = this.#store;
    const reader = new BlockReader();
    let isFound = false;
    let blocks = 0;
    for (const { pid, from, to } of runs) {
      for (let offset = from; offset < to;) {
        if (++blocks % blocksPerStep === 0) await this.#pause();
        const slot = state.slotOf(pid);
        const place = slot < 0 ? undefined : await index.load(slot, pid, offset);
        if (place === undefined) break;
        const { address, length, firstOffset, stampUs, count } = place;
        await log.load(address, length);
        const found = log.resident(address, length);
        if (!found || !isWholeBlock(found.bytes, found.view, found.at, length, pid, firstOffset, stampUs, hasher)) {
          throw new StoreDamage(`the block of pid ${pid} at offset ${firstOffset} is damaged`);
        }
        reader.open(found.bytes, found.view, found.at);
        const truncated = erasedBefore(state, pid) - firstOffset;
        for (let i = 0; i < count && (reader.hasLinks || i < truncated); i++) {
          const { originPid, originOffset } = reader.select(i);
          const isDeadLink = originPid !== 0 && originOffset < erasedBefore(state, originPid);
          if ((i >= truncated && !isDeadLink) || isBlank(reader, i)) continue;
          const erased = isDeadLink ? originPid : pid;
          this.erasedBefore.set(erased, erasedBefore(state, erased));
          isFound = true;
        }
        offset = firstOffset + count;
      }
    }
    return isFound;
  }
}
