/** Buffers for whole answers, and for the pieces of large ones. Some are kept, because allocating costs more, and causes full collections. */

import { freeMemory } from './free-memory.ts';

/** A piece is full when it has this many bytes. */
export const pieceBytes = 256 * 1024;
/** Additional room for the row that fills the piece; a larger row makes the writer grow. */
const rowBytesUsual = 8 * 1024;
/** Size of the largest buffer. Each smaller size is half of the next. */
export const pieceCapacity = pieceBytes + rowBytesUsual;
const sizes = 5;
/** A smaller answer would use less than half of any buffer. */
export const pooledBytesMin = pieceCapacity >>> sizes;
/** Enough for two large answers. */
const keptBytesMax = 16 * 1024 * 1024;

/** The number of the smallest size that holds so many bytes; 0 = the largest. */
function sizeFor(bytes: number): number {
  return Math.min(sizes - 1, 31 - Math.clz32(pieceCapacity / bytes));
}

export class AnswerPieces {
  readonly #kept: Uint8Array[][] = Array.from({ length: sizes }, () => []);
  /** The buffers that are in use. An answer may also lie in memory that others share. */
  readonly #lent = new WeakSet<ArrayBufferLike>();
  #keptBytes = 0;

  /** A buffer of at least `bytes`, which must not exceed `pieceCapacity`. */
  take(bytes = pieceCapacity): Uint8Array {
    const size = sizeFor(bytes);
    const kept = this.#kept[size].pop();
    this.#keptBytes -= kept?.length ?? 0;
    const piece = kept ?? new Uint8Array(pieceCapacity >>> size);
    this.#lent.add(piece.buffer);
    return piece;
  }

  /** Takes back the memory of an answer that is not used any more: keeps buffers from `take`, and frees other large ones. */
  keep(pieces: readonly Uint8Array[]): void {
    for (const piece of pieces) {
      if (piece.length === 0) continue;
      const { buffer } = piece;
      const bytes = buffer.byteLength;
      const isOurs = bytes > pooledBytesMin && this.#lent.delete(buffer);
      if (isOurs && this.#keptBytes < keptBytesMax) {
        this.#kept[sizeFor(bytes)].push(new Uint8Array(buffer));
        this.#keptBytes += bytes;
      } else if (isOurs || bytes > pieceCapacity) freeMemory(piece);
    }
  }
}
