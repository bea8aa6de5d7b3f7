/** The blocks and ids of one segment as columns, collected for its sidecar. */
import { visitMessageKeys } from '../../codec/block-reader.ts';
import { block, entryHeader, readU64, recordHeaderBytes, recordType } from '../../codec/format.ts';
import type { EntryHeader, LogAddress, SegmentRows } from '../../platform/ports/mod.ts';
import { idKeyHigh, idKeyLow, pidKey } from '../index/filter-keys.ts';
import { assertStorage } from '../index/index-assert.ts';
import { BlockRows } from '../index/index-blocks.ts';
import { visitIds } from '../index/index-ids.ts';

const firstCapacity = 1024;
/** Largest distance from a segment's base, exclusive: distances have 48 bits. */
const segmentSpanMax = 2 ** 48;

export class SegmentColumns {
  readonly base: LogAddress;
  /** Address behind the last entry of the segment. */
  end: LogAddress;

  blockCount = 0;
  pids = new Float64Array(firstCapacity);
  firstOffsets = new Float64Array(firstCapacity);
  stamps = new Float64Array(firstCapacity);
  /** Address of the block minus `base`. */
  distances = new Float64Array(firstCapacity);
  lengths = new Uint32Array(firstCapacity);
  counts = new Uint32Array(firstCapacity);

  idCount = 0;
  hashHighs = new Uint32Array(firstCapacity);
  hashLows = new Uint32Array(firstCapacity);
  /** Row of the block that holds the id, in the columns above. */
  idBlocks = new Uint32Array(firstCapacity);
  idIndexes = new Uint32Array(firstCapacity);

  constructor(base: LogAddress, end: LogAddress) {
    this.base = base;
    this.end = end;
  }

  /** Columns with all index rows of a segment. */
  static of(rows: SegmentRows): SegmentColumns {
    const columns = new SegmentColumns(rows.base, rows.end);
    columns.addRows(rows);
    return columns;
  }

  /** Adds the block records in bytes[from, to), which are the records of one entry. Other records are skipped. */
  addEntry(header: EntryHeader, bytes: Uint8Array, view: DataView, from: number, to: number): void {
    const shift = header.address + entryHeader.bytes - from;
    let at = from;
    while (at < to) {
      const length = to - at < recordHeaderBytes ? 0 : view.getUint32(at, true);
      assertStorage(
        length >= recordHeaderBytes && length <= to - at,
        `a record at address ${shift + at} has an impossible length`,
      );
      const type = bytes[at + 4];
      if (type === recordType.block) this.addBlock(bytes, view, at, length, shift + at);
      at += length;
    }
  }

  private addRows(rows: SegmentRows): void {
    const { base, firstBlock, blockCount, idCount } = rows;
    const blocks = BlockRows.over(rows.blockPages, firstBlock + blockCount, rows.endOrdinal);
    while (this.pids.length < blockCount) this.growBlocks();
    for (let row = 0; row < blockCount; row++) {
      const index = firstBlock + row;
      this.pids[row] = blocks.pidAt(index);
      this.firstOffsets[row] = blocks.firstOffsetAt(index);
      this.stamps[row] = blocks.stampAt(index);
      this.distances[row] = blocks.addressAt(index) - base;
      this.lengths[row] = blocks.lengthAt(index);
      this.counts[row] = blocks.countAt(index);
    }
    this.blockCount = blockCount;

    while (this.hashHighs.length < idCount) this.growIds();
    const firstOrdinal = blockCount === 0 ? 0 : blocks.ordinalAt(firstBlock);
    for (const part of rows.idParts) {
      visitIds(new Uint32Array(part), (keyHigh, keyLow, ordinal) => {
        const index = blocks.findByOrdinal(firstBlock, firstBlock + blockCount, ordinal);
        const keyOfPid = pidKey(blocks.pidAt(index));
        const id = this.idCount++;
        // A key is the fingerprint XOR a number computed from the pid. The same XOR again gives the fingerprint.
        this.hashHighs[id] = idKeyHigh(keyOfPid, keyHigh);
        this.hashLows[id] = idKeyLow(keyOfPid, keyLow);
        this.idBlocks[id] = index - firstBlock;
        this.idIndexes[id] = ordinal - ((blocks.ordinalAt(index) - firstOrdinal) >>> 0);
      });
    }
    assertStorage(this.idCount === idCount, 'the ids in memory are as many as were added');
  }

  private addBlock(bytes: Uint8Array, view: DataView, at: number, length: number, address: LogAddress): void {
    const distance = address - this.base;
    assertStorage(distance >= 0 && distance < segmentSpanMax, `the block at ${address} is out of its segment's range`);
    const count = length < block.headerBytes ? 0 : view.getUint32(at + block.countAt, true);
    assertStorage(
      count >= 1 && block.tableAt + count * block.rowBytes <= length,
      `the block at ${address} announces ${count} records in ${length} bytes`,
    );
    const row = this.blockCount;
    if (row === this.pids.length) this.growBlocks();
    this.pids[row] = readU64(view, at + block.pidAt);
    this.firstOffsets[row] = readU64(view, at + block.firstOffsetAt);
    this.stamps[row] = readU64(view, at + block.stampAt);
    this.distances[row] = distance;
    this.lengths[row] = length;
    this.counts[row] = count;
    this.blockCount++;
    for (let index = 0; index < count; index++) {
      const entry = at + block.tableAt + index * block.rowBytes;
      const high = view.getUint32(entry + 4, true);
      const low = view.getUint32(entry + 8, true);
      if (high !== 0 || low !== 0) this.addId(row, index, high, low);
    }
    visitMessageKeys(bytes, view, at, (index, high, low) => this.addId(row, index, high, low));
  }

  private addId(block: number, index: number, hashHigh: number, hashLow: number): void {
    const id = this.idCount;
    if (id === this.hashHighs.length) this.growIds();
    this.hashHighs[id] = hashHigh;
    this.hashLows[id] = hashLow;
    this.idBlocks[id] = block;
    this.idIndexes[id] = index;
    this.idCount++;
  }

  private growBlocks(): void {
    this.pids = longerFloats(this.pids);
    this.firstOffsets = longerFloats(this.firstOffsets);
    this.stamps = longerFloats(this.stamps);
    this.distances = longerFloats(this.distances);
    this.lengths = longerWords(this.lengths);
    this.counts = longerWords(this.counts);
  }

  private growIds(): void {
    this.hashHighs = longerWords(this.hashHighs);
    this.hashLows = longerWords(this.hashLows);
    this.idBlocks = longerWords(this.idBlocks);
    this.idIndexes = longerWords(this.idIndexes);
  }
}

function longerFloats(column: Float64Array): Float64Array<ArrayBuffer> {
  const longer = new Float64Array(column.length * 2);
  longer.set(column);
  return longer;
}

function longerWords(column: Uint32Array): Uint32Array<ArrayBuffer> {
  const longer = new Uint32Array(column.length * 2);
  longer.set(column);
  return longer;
}
