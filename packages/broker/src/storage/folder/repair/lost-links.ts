/** Finds the links to lost messages. They give up their deduplication keys, so that a message that is pushed again reaches them. */
import { BlockReader, block, type Hasher } from '../../../codec/mod.ts';
import { type BrokerState, isLive } from '../../../core/mod.ts';
import { type LostMessages, partitionName } from './losses.ts';
import { blocksOf, type Piece, viewOf } from './pieces.ts';

export class LostLinks {
  readonly #state: BrokerState;
  readonly #hasher: Hasher;
  /** Lost offsets by pid, as [first, count]. */
  readonly #origins: ReadonlyMap<number, readonly [number, number][]>;
  readonly #reader = new BlockReader();
  readonly lost: LostMessages[] = [];

  constructor(state: BrokerState, hasher: Hasher, origins: ReadonlyMap<number, readonly [number, number][]>) {
    this.#state = state;
    this.#hasher = hasher;
    this.#origins = origins;
  }

  /** The indexes of such links in the blocks of a file, by the address of the block. */
  find(pieces: readonly Piece[], end: number): Map<number, number[]> {
    const found = new Map<number, number[]>();
    for (const piece of pieces) {
      for (const { address } of blocksOf(piece, this.#hasher)) {
        const reader = this.#reader.open(piece.bytes, viewOf(piece.bytes), address - piece.address);
        for (let index = 0; address < end && reader.hasLinks && index < reader.count; index++) {
          const { originPid, originOffset: offset } = reader.select(index);
          if (!this.#origins.get(originPid)?.some(([first, count]) => offset >= first && offset < first + count))
            continue;
          if (!found.get(address)?.push(index)) found.set(address, [index]);
          this.#report(reader.pid, reader.firstOffset + index);
        }
      }
    }
    return found;
  }

  #report(pid: number, offset: number): void {
    if (!isLive(this.#state, pid, offset, 1)) return;
    const name = partitionName(this.#state, this.#state.slotOf(pid));
    const last = this.lost.at(-1);
    const continues = last?.partitionId === String(pid) && last.lastOffset === offset - 1;
    if (continues) this.lost.pop();
    this.lost.push({
      ...name,
      partitionId: String(pid),
      firstOffset: continues ? last.firstOffset : offset,
      lastOffset: offset,
    });
  }
}

/** A copy of a block in which the records at `indexes` cannot be found by their transactionId. */
export function withoutKeys(stored: Uint8Array, indexes: readonly number[], hasher: Hasher): Uint8Array {
  const bytes = new Uint8Array(stored);
  for (const index of indexes) {
    const row = block.tableAt + index * block.rowBytes;
    bytes.fill(0, row + 4, row + block.rowBytes);
  }
  hasher.checksum(bytes, block.tableAt, bytes.length);
  viewOf(bytes).setUint32(block.checksumAt, hasher.low, true);
  return bytes;
}
