/**
 * Copies of blocks that were read from disk, for the decisions that need them. They are kept by slot until newer ones take
 * their room; an operation keeps those that were read for it until it is decided.
 *
 * The memory of copies is used again: a broker whose consumers are far behind copies hundreds of MB per second, and V8
 * marks its whole heap anew after every 30 MB of new buffers.
 */

import { blockCount, type ResolvedBlock } from '../../codec/mod.ts';
import { LinkedList, ListNode } from '../../platform/base/linked-list.ts';

export const stagingLimits = {
  /** Memory of all staged blocks, bookkeeping included. */
  bytes: 32 * 1024 * 1024,
  /** Memory for the bookkeeping of a staged partition, and of a staged block. */
  slotBytes: 400,
  blockBytes: 150,
  /** Blocks are copied into buffers of this size; a larger block gets its own buffer. */
  bufferBytes: 64 * 1024,
  /** Unused buffers that are kept for the next copies. */
  sparesMax: 64,
} as const;

/** A buffer for copies of blocks. Its bytes stay until each use of it has ended. */
class StagingBuffer {
  readonly bytes: Uint8Array;
  readonly view: DataView;
  readonly #spares: StagingBuffer[];
  #uses = 1;

  /** @param spares gets the buffer when its last use has ended */
  constructor(length: number, spares: StagingBuffer[]) {
    this.bytes = new Uint8Array(length);
    this.view = new DataView(this.bytes.buffer);
    this.#spares = spares;
  }

  use(): void {
    this.#uses++;
  }

  /** Ends one use. A use that never ends only costs this buffer: V8 frees it. */
  release(): void {
    this.#uses--;
    const isStandard = this.bytes.length === stagingLimits.bufferBytes;
    if (this.#uses === 0 && isStandard && this.#spares.length < stagingLimits.sparesMax) this.#spares.push(this);
  }
}

export interface StagedBlock {
  readonly firstOffset: number;
  readonly count: number;
  readonly buffer: StagingBuffer;
  /** Index of the block in the buffer, which may hold other blocks too. */
  readonly at: number;
}

class StagedSlot extends ListNode<StagedSlot> {
  readonly slot: number;
  readonly pid: number;
  readonly blocks: readonly StagedBlock[];
  /** Memory that counts against the limit. */
  readonly weight: number;

  constructor(slot: number, pid: number, blocks: readonly StagedBlock[], bytes: number) {
    super();
    this.slot = slot;
    this.pid = pid;
    this.blocks = blocks;
    this.weight = stagingLimits.slotBytes + bytes + blocks.length * stagingLimits.blockBytes;
  }
}

export class StagedBlocks {
  readonly #slots = new Map<number, StagedSlot>();
  readonly #order = new LinkedList<StagedSlot>();
  #weight = 0;
  readonly #spares: StagingBuffer[] = [];
  /** The buffer that is being filled, which is a use of it, and its filled bytes. */
  #buffer = new StagingBuffer(0, this.#spares);
  #filled = 0;

  get isEmpty(): boolean {
    return this.#slots.size === 0;
  }

  /** Copies a block, which begins with this offset. The caller has to release the copy. */
  copy(source: Uint8Array, firstOffset: number): StagedBlock {
    const at = this.#take(source.length);
    const buffer = this.#buffer;
    buffer.bytes.set(source, at);
    return { firstOffset, count: blockCount(buffer.view, at), buffer, at };
  }

  /** Like `copy`, for messages whose payloads lie in other blocks. */
  write(window: ResolvedBlock, firstOffset: number): StagedBlock {
    const at = this.#take(window.length);
    const buffer = this.#buffer;
    window.write(buffer.bytes, buffer.view, at);
    return { firstOffset, count: window.count, buffer, at };
  }

  /** Begins a use of the current buffer, and returns the place of so many bytes in it. */
  #take(length: number): number {
    if (this.#filled + length > this.#buffer.bytes.length) {
      this.#buffer.release();
      const spare = length <= stagingLimits.bufferBytes ? this.#spares.pop() : undefined;
      spare?.use();
      this.#buffer = spare ?? new StagingBuffer(Math.max(length, stagingLimits.bufferBytes), this.#spares);
      this.#filled = 0;
    }
    this.#buffer.use();
    this.#filled += length;
    return this.#filled - length;
  }

  /** Keeps consecutive blocks of a partition, of `bytes` bytes, in place of those that it had. Older ones of others may have to go. */
  add(slot: number, pid: number, blocks: readonly StagedBlock[], bytes: number): void {
    this.remove(slot);
    useAll(blocks);
    const staged = new StagedSlot(slot, pid, blocks, bytes);
    this.#slots.set(slot, staged);
    this.#order.add(staged);
    this.#weight += staged.weight;
    while (this.#weight > stagingLimits.bytes) {
      const { oldest } = this.#order;
      if (oldest === null || oldest === staged) break;
      this.remove(oldest.slot);
    }
  }

  remove(slot: number): void {
    const staged = this.#slots.get(slot);
    if (staged === undefined) return;
    this.#weight -= staged.weight;
    this.#order.remove(staged);
    this.#slots.delete(slot);
    releaseAll(staged.blocks);
  }

  /** The block that holds an offset. Finding it is no use of its buffer: it is valid until the next wait. */
  find(slot: number, pid: number, offset: number): StagedBlock | undefined {
    const staged = this.#slots.get(slot);
    return staged === undefined || staged.pid !== pid ? undefined : findBlock(staged.blocks, offset);
  }
}

/** The blocks that were read for an operation, by pid, in order of offset. */
export class OwnBlocks {
  readonly #blocks = new Map<number, readonly StagedBlock[]>();

  /** Adds consecutive blocks of a partition. */
  add(pid: number, read: readonly StagedBlock[]): void {
    const first = read[0].firstOffset;
    const last = read[read.length - 1].firstOffset;
    const kept = this.#blocks.get(pid) ?? [];
    const before = kept.filter(({ firstOffset }) => firstOffset < first);
    const after = kept.filter(({ firstOffset }) => firstOffset > last);
    const all = [...before, ...read, ...after];
    useAll(all);
    releaseAll(kept);
    this.#blocks.set(pid, all);
  }

  /** The block that holds an offset, valid until the next wait. */
  find(pid: number, offset: number): StagedBlock | undefined {
    const blocks = this.#blocks.get(pid);
    return blocks === undefined ? undefined : findBlock(blocks, offset);
  }

  /** Releases the blocks of all partitions, or of all except these. */
  release(kept?: ReadonlySet<number>): void {
    for (const [pid, blocks] of this.#blocks) {
      if (kept?.has(pid) === true) continue;
      this.#blocks.delete(pid);
      releaseAll(blocks);
    }
  }
}

function useAll(blocks: readonly StagedBlock[]): void {
  for (const { buffer } of blocks) buffer.use();
}

export function releaseAll(blocks: readonly StagedBlock[]): void {
  for (const { buffer } of blocks) buffer.release();
}

/** The block that holds an offset, by binary search. */
function findBlock(blocks: readonly StagedBlock[], offset: number): StagedBlock | undefined {
  let low = 0;
  let high = blocks.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (blocks[middle].firstOffset <= offset) low = middle + 1;
    else high = middle;
  }
  if (low === 0) return undefined;
  const block = blocks[low - 1];
  return offset < block.firstOffset + block.count ? block : undefined;
}
