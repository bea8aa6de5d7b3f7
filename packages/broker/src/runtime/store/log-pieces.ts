/**
 * Pieces of the log that were read from disk as a whole, for groups that work off a backlog of many partitions.
 *
 * Partitions that got their messages together lie together in the log, and stand together in the line of a group. Looking up and
 * reading each of their blocks by itself would cost several times as much as delivering it. So once some blocks
 * that were asked for lie near each other, the log is read from the first of them on, up to a megabyte, and all blocks in it are found by
 * one look-up in a table. While they are being used, the next piece is read ahead.
 *
 *   ring   | piece | piece | … |     the oldest piece is overwritten first
 *   table  (pid, first offset) → place in the ring
 *
 * A piece begins at a block that the index has named, or where the piece before it ended, and is taken apart from there record by
 * record: bytes of clients are never mistaken for a block. It ends early at a record that is not there, as in packed segments. A block that is not
 * found here, or is damaged, is read by itself: this is a short cut, and decides nothing.
 */

import {
  block,
  entryHeader,
  type Hasher,
  isWholeBlock,
  readU64,
  recordHeaderBytes,
  recordType,
} from '../../codec/mod.ts';
import { Room } from '../../platform/base/room.ts';
import type { Log, ResidentBytes } from '../../platform/ports/mod.ts';

const pieceBytesMax = 1024 * 1024;
/** Pieces in memory. */
const piecesMax = 16;
/** So many blocks must have been asked for within `nearBytes` before they are read as one piece. */
const neighboursMin = 4;
const nearBytes = 64 * 1024;
/** Places of blocks that were asked for last, and were in no piece. */
const missesKept = 64;

/** After a piece of which less than a part (1 / usefulShare) could be taken apart, so many blocks are read by themselves. */
const usefulShare = 8;
/** Also after overwriting one of whose blocks less than this part was used, as when accounts are served out of log order. */
const usedShare = 64;
const missesAlone = 256;

/** The table has buckets of `ways` entries. An entry is a place in the ring, times 4, and these bits; −1 = none. */
const tableBits = 17;
const ways = 4;
/** The checksum of the block was right. */
const isWhole = 1;
/** When the block is used, the next piece is read. */
const readsAhead = 2;
/** Of the blocks in the second half of a piece, each one of so many has the bit `readsAhead`. */
const aheadEvery = 16;

interface Piece {
  readonly start: number;
  /** Address behind the last whole record; until the piece is read, behind all of it. */
  end: number;
  /** Null: the piece was read. */
  reading: Promise<void> | null;
  /** True when the log goes on behind the piece, and that was not read yet. */
  goesOn: boolean;
}

export class LogPieces {
  readonly #log: Log;
  readonly #hasher: Hasher;
  readonly #room = new Room(piecesMax / 4);
  /** By place in the ring. */
  readonly #pieces: (Piece | null)[] = Array.from({ length: piecesMax }, () => null);
  #next = 0;
  /** Made for the first piece. */
  #table: Int32Array | null = null;
  #bytes = new Uint8Array(0);
  #view = new DataView(this.#bytes.buffer);
  readonly #found: ResidentBytes = { bytes: this.#bytes, view: this.#view, at: 0 };
  readonly #misses = new Float64Array(missesKept).fill(Number.NEGATIVE_INFINITY);
  #missCount = 0;
  /** Value of `missCount` from which on pieces are read. */
  #readsFrom = 0;

  constructor(log: Log, hasher: Hasher) {
    this.#log = log;
    this.#hasher = hasher;
  }

  /**
   * The block of a partition that begins with `firstOffset`, checked; undefined when it is in no piece. Valid until the next wait. The result
   * object is reused.
   */
  find(pid: number, firstOffset: number): ResidentBytes | undefined {
    const table = this.#table;
    if (table === null) return undefined;
    const view = this.#view;
    const bucket = bucketOf(pid, firstOffset);
    for (let i = bucket; i < bucket + ways; i++) {
      const entry = table[i];
      if (entry < 0) continue;
      const at = entry >>> 2;
      if (readU64(view, at + block.pidAt) !== pid || readU64(view, at + block.firstOffsetAt) !== firstOffset) continue;
      if ((entry & isWhole) === 0) {
        const length = view.getUint32(at, true);
        const stampUs = readU64(view, at + block.stampAt);
        if (!isWholeBlock(this.#bytes, view, at, length, pid, firstOffset, stampUs, this.#hasher)) {
          table[i] = -1;
          return undefined;
        }
        table[i] |= isWhole;
      }
      if ((entry & readsAhead) !== 0) {
        table[i] &= ~readsAhead;
        this.#readOn(Math.floor(at / pieceBytesMax));
      }
      this.#found.at = at;
      return this.#found;
    }
    return undefined;
  }

  /**
   * Notes that a block at this address is needed from disk, and reads it together with its neighbours when others near it were
   * needed too. Errors of the disk are left to those who then read the block by itself.
   */
  async reach(address: number): Promise<void> {
    for (const piece of this.#pieces) {
      if (piece !== null && address >= piece.start && address < piece.end) {
        await piece.reading;
        return;
      }
    }
    let first = address;
    let neighbours = 1;
    for (const other of this.#misses) {
      if (Math.abs(other - address) > nearBytes) continue;
      neighbours++;
      if (other < first) first = other;
    }
    this.#misses[this.#missCount++ % missesKept] = address;
    if (neighbours < neighboursMin || this.#missCount < this.#readsFrom) return;
    this.#misses.fill(Number.NEGATIVE_INFINITY);
    await this.#read(first);
  }

  /** Reads the log from a record or an entry on. */
  async #read(start: number): Promise<void> {
    const segmentEnd = this.#log.segmentEnd(start);
    if (segmentEnd === undefined) return;
    const end = Math.min(start + pieceBytesMax, segmentEnd);
    const number = this.#next;
    this.#next = (number + 1) % piecesMax;
    const before = this.#pieces[number];
    // A piece that is still being read is not overwritten.
    if (before !== null && before.reading !== null) return;
    const piece: Piece = { start, end, reading: null, goesOn: false };
    this.#pieces[number] = piece;
    piece.reading = this.#fill(piece, number).then(
      () => {
        piece.reading = null;
      },
      () => {
        this.#pieces[number] = null;
      },
    );
    await piece.reading;
  }

  async #fill(piece: Piece, number: number): Promise<void> {
    // Also ends the decision that is being made: it may use blocks of the piece that is overwritten.
    await this.#room.take(1);
    try {
      if (this.#table === null) this.#begin();
      const at = number * pieceBytesMax;
      if (!this.#forget(at)) this.#readsFrom = this.#missCount + missesAlone;
      const length = piece.end - piece.start;
      await this.#log.readInto(piece.start, this.#bytes.subarray(at, at + length));
      const useful = this.#takeApart(at, at + length);
      piece.end = piece.start + useful;
      piece.goesOn = useful * usefulShare >= length;
      if (!piece.goesOn) this.#readsFrom = this.#missCount + missesAlone;
    } finally {
      this.#room.give(1);
    }
  }

  #begin(): void {
    this.#table = new Int32Array(1 << tableBits).fill(-1);
    this.#bytes = new Uint8Array(piecesMax * pieceBytesMax);
    this.#view = new DataView(this.#bytes.buffer);
    this.#found.bytes = this.#bytes;
    this.#found.view = this.#view;
  }

  /** Removes the blocks of the piece at `from` in the ring from the table. False if few of them were used. */
  #forget(from: number): boolean {
    const table = this.#table as Int32Array;
    let [blocks, used] = [0, 0];
    for (let i = 0; i < table.length; i++) {
      // One unsigned comparison is predictable, where a lower and an upper bound are not.
      if ((table[i] - from * 4) >>> 0 >= pieceBytesMax * 4) continue;
      blocks++;
      used += table[i] & isWhole;
      table[i] = -1;
    }
    return used * usedShare >= blocks;
  }

  /** Puts the blocks in the ring from `from` to `to` into the table. Returns the length of all records that are there as a whole. */
  #takeApart(from: number, to: number): number {
    const view = this.#view;
    let at = from;
    let blocks = 0;
    while (at + recordHeaderBytes <= to) {
      const length = view.getUint32(at, true);
      // No record is as long as this number.
      if (length === entryHeader.magic) {
        if (at + entryHeader.bytes > to) break;
        at += entryHeader.bytes;
        continue;
      }
      if (length < recordHeaderBytes || at + length > to) break;
      if (view.getUint8(at + 4) === recordType.block) {
        const isAhead = at - from > pieceBytesMax / 2 && blocks++ % aheadEvery === 0;
        this.#put(at, isAhead ? readsAhead : 0);
      }
      at += length;
    }
    return at - from;
  }

  #put(at: number, bits: number): void {
    const table = this.#table as Int32Array;
    const bucket = bucketOf(readU64(this.#view, at + block.pidAt), readU64(this.#view, at + block.firstOffsetAt));
    let place = bucket;
    // A full bucket drops its oldest block: newer ones are yet to be delivered, and each would cost a read of its own.
    for (let i = bucket + 1; i < bucket + ways && table[place] >= 0; i++) {
      if (table[i] < 0 || ageOf(table[i], at) > ageOf(table[place], at)) place = i;
    }
    table[place] = at * 4 + bits;
  }

  /** Reads the piece behind that with this number. */
  #readOn(number: number): void {
    const piece = this.#pieces[number];
    if (piece === null || !piece.goesOn) return;
    piece.goesOn = false;
    const isThere = this.#log.recent(piece.end, 1) !== undefined;
    const isRead = this.#pieces.some((each) => each !== null && piece.end >= each.start && piece.end < each.end);
    if (isThere || isRead) return;
    void this.#read(piece.end);
  }
}

/** How far the block of a table entry lies behind `at` in the ring. */
function ageOf(entry: number, at: number): number {
  return (at - (entry >>> 2)) & (piecesMax * pieceBytesMax - 1);
}

function bucketOf(pid: number, firstOffset: number): number {
  const hash = Math.imul(pid | 0, 0x9e3779b1) ^ Math.imul(firstOffset | 0, 0x85ebca6b);
  return (((hash ^ (hash >>> 15)) >>> 0) % (1 << (tableBits - 2))) * ways;
}
