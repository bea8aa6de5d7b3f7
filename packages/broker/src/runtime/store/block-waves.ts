/**
 * Reads many blocks of many partitions together, for reads that follow the log from an old offset.
 *
 * Blocks are read in waves. First a wave is planned: the index gives the places of the next blocks, in the order of the
 * targets, up to a few megabytes. Then the blocks that are not in tail memory are sorted by address, and neighbours are
 * read with one call, together with the bytes between them: a read of a megabyte costs little more than a read of one
 * block. Each block is checked against its checksum.
 *
 * Waves bypass the log's cache, because a replay reads each block once.
 */

import { type Hasher, isWholeBlock } from '../../codec/mod.ts';
import { Room } from '../../platform/base/room.ts';
import type { Log, RecordIndex } from '../../platform/ports/mod.ts';
import { unlessDamaged } from './store-access.ts';

export const waveLimits = {
  /** Stored bytes of the blocks in one wave; a larger block is a wave of its own. */
  bytes: 8 * 1024 * 1024,
  blocks: 32_768,
  records: 65_536,
  /** Blocks with at most this distance are read with one call, up to `rangeBytes`. */
  gapBytes: 64 * 1024,
  rangeBytes: 1024 * 1024,
  /** A range with at least this share of blocks is read straight into the wave, with the bytes between its blocks. */
  denseShare: 0.8,
  /** Reads under way for one wave. */
  readsAtOnce: 4,
  /** Targets whose places are looked up at the same time. */
  targetsAtOnce: 64,
  /** Memory for the waves of all fetches, in stored bytes; a larger wave is read alone. */
  bytesInMemory: 64 * 1024 * 1024,
} as const;

/** Size of a full wave, with the bytes between its blocks. */
const waveBytesUsual = Math.ceil((waveLimits.bytes + waveLimits.rangeBytes) / waveLimits.denseShare);
/** Waves smaller than this get a buffer of their exact size. */
const smallWaveBytes = 1024 * 1024;
/** Buffers kept for the next waves. Without them a replay would spend most of its time on garbage collection. */
const keptMax = { waves: 2, ranges: 8 } as const;

/** A block of a wave. */
export interface WaveBlock {
  readonly firstOffset: number;
  readonly count: number;
  readonly stampUs: number;
  readonly address: number;
  readonly length: number;
  readonly pid: number;
  /** Index in the bytes of the wave. */
  at: number;
  /** `gone`: the log does not hold the block any more. */
  state: 'planned' | 'whole' | 'damaged' | 'gone';
}

/** Blocks of one segment that are read with one call, in order of address. */
interface Range {
  readonly blocks: WaveBlock[];
  readonly start: number;
  end: number;
  /** Bytes of the blocks alone. */
  bytes: number;
  /**
   * Index in the wave to which the whole range is read; −1 = the range is read elsewhere, and its blocks are copied.
   */
  at: number;
}

/** A run of records of one partition to read. */
export interface WaveTarget {
  readonly slot: number;
  readonly pid: number;
  /** Offset of the next record to read. */
  next: number;
  /** Offset behind the last record. */
  readonly end: number;
  /** Average stored bytes of a record in the partition. */
  readonly recordBytes: number;
  /** Bytes and records left to read. */
  bytesLeft: number;
  recordsLeft: number;
  /** Consecutive planned blocks from `next` on; empty between waves. */
  readonly blocks: WaveBlock[];
  /** True when the index knows no block at the end of `blocks`, although more records follow. */
  isLost: boolean;
}

/** Memory shared by all waves, and buffers for reuse. */
export class WaveMemory {
  readonly room = new Room(waveLimits.bytesInMemory);
  readonly #waves: Uint8Array[] = [];
  readonly #ranges: Uint8Array[] = [];

  /** A buffer of at least `bytes` bytes, with any content. */
  waveBuffer(bytes: number): Uint8Array {
    if (bytes < smallWaveBytes || bytes > waveBytesUsual) return new Uint8Array(bytes);
    return this.#waves.pop() ?? new Uint8Array(waveBytesUsual);
  }

  /** Takes back a buffer that is not used any more. */
  keepWaveBuffer(buffer: Uint8Array): void {
    if (buffer.length === waveBytesUsual && this.#waves.length < keptMax.waves) this.#waves.push(buffer);
  }

  rangeBuffer(): Uint8Array {
    return this.#ranges.pop() ?? new Uint8Array(waveLimits.rangeBytes);
  }

  keepRangeBuffer(buffer: Uint8Array): void {
    if (this.#ranges.length < keptMax.ranges) this.#ranges.push(buffer);
  }
}

const noBytes = new Uint8Array(0);

export class BlockWaves {
  /** Holds the blocks of the current wave. */
  bytes: Uint8Array = noBytes;
  view: DataView = new DataView(noBytes.buffer);
  readonly #log: Log;
  readonly #index: RecordIndex;
  readonly #hasher: Hasher;
  readonly #memory: WaveMemory;
  readonly #takesShare: boolean;
  #taken = 0;
  #planned: WaveTarget[] = [];

  /**
   * @param takesShare false for a small wave beside another one: it takes no share of the memory and does not wait for
   * one.
   */
  constructor(log: Log, index: RecordIndex, hasher: Hasher, memory: WaveMemory, takesShare: boolean) {
    this.#log = log;
    this.#index = index;
    this.#hasher = hasher;
    this.#memory = memory;
    this.#takesShare = takesShare;
  }

  /**
   * Reads the next blocks of targets[from …], at least one of the first target. Rejects with errors of the disk.
   *
   * @param bytesWanted payload bytes wanted from all targets together
   * @param payloadShare estimated share of payloads in stored bytes, from which the number of blocks follows
   */
  async read(targets: readonly WaveTarget[], from: number, bytesWanted: number, payloadShare: number): Promise<void> {
    this.release();
    const blocks = await this.#plan(targets, from, bytesWanted / payloadShare, payloadShare);
    let bytes = 0;
    for (const block of blocks) bytes += block.length;
    // Dense ranges also need room for the bytes between their blocks.
    bytes = Math.ceil(bytes / waveLimits.denseShare);
    if (this.#takesShare) {
      await this.#memory.room.take(bytes);
      this.#taken = bytes;
    }
    if (bytes > this.bytes.length) {
      this.#memory.keepWaveBuffer(this.bytes);
      this.bytes = this.#memory.waveBuffer(bytes);
      this.view = new DataView(this.bytes.buffer);
    }
    await this.#load(blocks);
  }

  /** Reads blocks whose places are known into the caller's memory, and resolves with the bytes that they take. */
  async readInto(target: Uint8Array, blocks: readonly WaveBlock[]): Promise<number> {
    this.bytes = target;
    this.view = new DataView(target.buffer, target.byteOffset);
    await this.#load(blocks);
    return blocks.reduce((end, { at, length, state }) => (state === 'gone' ? end : Math.max(end, at + length)), 0);
  }

  /** True while the wave holds unused blocks of targets behind `index`. */
  holdsBehind(targets: readonly WaveTarget[], index: number): boolean {
    return index + 1 < targets.length && targets[index + 1].blocks.length > 0;
  }

  /** Releases the blocks of the wave. */
  release(): void {
    if (this.#taken > 0) this.#memory.room.give(this.#taken);
    this.#taken = 0;
    for (const target of this.#planned) target.blocks.length = 0;
    this.#planned = [];
  }

  /** Ends the use of this object, and returns its buffer. */
  close(): void {
    this.release();
    this.#memory.keepWaveBuffer(this.bytes);
    this.bytes = noBytes;
  }

  async #plan(
    targets: readonly WaveTarget[],
    from: number,
    bytesWanted: number,
    payloadShare: number,
  ): Promise<WaveBlock[]> {
    const planned: WaveBlock[] = [];
    const bytesMax = Math.min(waveLimits.bytes, bytesWanted);
    let bytes = 0;
    let records = 0;
    let prefetched = from;
    for (let i = from; i < targets.length; i++) {
      const target = targets[i];
      this.#planned.push(target);
      if (i === prefetched) prefetched = await this.#askAhead(targets, i, bytesMax - bytes);
      let offset = target.next;
      let bytesLeft = target.bytesLeft;
      const end = Math.min(target.end, target.next + target.recordsLeft);
      while (offset < end && bytesLeft > 0 && !target.isLost) {
        const full = bytes >= bytesMax || planned.length >= waveLimits.blocks || records >= waveLimits.records;
        if (full && planned.length > 0) return planned;
        const { slot, pid } = target;
        const place = this.#index.find(slot, pid, offset) ?? (await unlessDamaged(this.#index.load(slot, pid, offset)));
        if (place === undefined) {
          target.isLost = true;
          break;
        }
        if (planned.length > 0 && bytes + place.length > bytesMax + waveLimits.rangeBytes) return planned;
        const { firstOffset, count, stampUs, address, length } = place;
        const block: WaveBlock = { firstOffset, count, stampUs, address, length, pid, at: 0, state: 'planned' };
        target.blocks.push(block);
        planned.push(block);
        bytes += length;
        bytesLeft -= length * payloadShare;
        records += count;
        offset = firstOffset + count;
      }
    }
    return planned;
  }

  /** Looks up the places of the next targets together. Returns the index of the target behind them. */
  async #askAhead(targets: readonly WaveTarget[], from: number, bytesMax: number): Promise<number> {
    const asked: Promise<unknown>[] = [];
    let bytes = 0;
    let i = from;
    for (; i < targets.length && i - from < waveLimits.targetsAtOnce && (bytes < bytesMax || i === from); i++) {
      const { slot, pid, next, end, bytesLeft, recordBytes } = targets[i];
      if (next >= end) continue;
      bytes += Math.min(bytesLeft, (end - next) * recordBytes);
      if (this.#index.find(slot, pid, next) === undefined) asked.push(unlessDamaged(this.#index.load(slot, pid, next)));
    }
    // A single place is looked up when it is needed.
    if (asked.length > 0) await Promise.all(asked);
    return i;
  }

  async #load(blocks: readonly WaveBlock[]): Promise<void> {
    let at = 0;
    const cold: WaveBlock[] = [];
    for (const block of blocks) {
      const recent = this.#log.recent(block.address, block.length);
      if (recent === undefined) {
        cold.push(block);
        continue;
      }
      block.at = at;
      at += block.length;
      this.#copy(block, recent.bytes, recent.at);
    }
    if (cold.length === 0) return;
    cold.sort((a, b) => a.address - b.address);
    const ranges = this.#ranges(cold);
    for (const range of ranges) {
      const span = range.end - range.start;
      const isDense = range.bytes >= span * waveLimits.denseShare;
      if (isDense) range.at = at;
      let next = at;
      for (const block of range.blocks) {
        block.at = isDense ? at + block.address - range.start : next;
        next += block.length;
      }
      at = isDense ? at + span : next;
    }
    let nextRange = 0;
    const readSome = async (): Promise<void> => {
      while (nextRange < ranges.length) await this.#readRange(ranges[nextRange++]);
    };
    const readers: Promise<void>[] = [];
    for (let i = 0; i < Math.min(waveLimits.readsAtOnce, ranges.length); i++) readers.push(readSome());
    // All reads must end before the bytes that they fill are used again.
    const failed = (await Promise.allSettled(readers)).find((each) => each.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  }

  /** Groups cold blocks, which are in order of address, into ranges of neighbours in one segment. */
  #ranges(cold: readonly WaveBlock[]): Range[] {
    const ranges: Range[] = [];
    let range: Range | null = null;
    let segmentEnd = 0;
    for (const block of cold) {
      const { address, length } = block;
      const blockEnd = address + length;
      if (
        range === null ||
        address - range.end > waveLimits.gapBytes ||
        blockEnd - range.start > waveLimits.rangeBytes ||
        blockEnd > segmentEnd
      ) {
        const found = this.#log.segmentEnd(address);
        if (found === undefined || blockEnd > found) {
          block.state = 'gone';
          continue;
        }
        segmentEnd = found;
        range = { blocks: [], start: address, end: address, bytes: 0, at: -1 };
        ranges.push(range);
      }
      range.blocks.push(block);
      range.end = blockEnd;
      range.bytes += length;
    }
    return ranges;
  }

  async #readRange({ blocks, start, end, at }: Range): Promise<void> {
    if (at >= 0) {
      await this.#log.readInto(start, this.bytes.subarray(at, at + end - start));
      for (const block of blocks) this.#check(block);
      return;
    }
    const buffer = this.#memory.rangeBuffer();
    try {
      await this.#log.readInto(start, buffer.subarray(0, end - start));
      for (const block of blocks) this.#copy(block, buffer, block.address - start);
    } finally {
      this.#memory.keepRangeBuffer(buffer);
    }
  }

  #copy(block: WaveBlock, source: Uint8Array, at: number): void {
    this.bytes.set(new Uint8Array(source.buffer, source.byteOffset + at, block.length), block.at);
    this.#check(block);
  }

  #check(block: WaveBlock): void {
    const { at, length, pid, firstOffset, stampUs } = block;
    const whole = isWholeBlock(this.bytes, this.view, at, length, pid, firstOffset, stampUs, this.#hasher);
    block.state = whole ? 'whole' : 'damaged';
  }
}
