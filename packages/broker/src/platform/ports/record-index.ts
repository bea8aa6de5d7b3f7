import type { LogAddress } from './log.ts';

/** Place of a block, the stored form of one append. */
export interface BlockLocation {
  address: LogAddress;
  /** Length of the whole block record in bytes. */
  length: number;
  firstOffset: number;
  stampUs: number;
  /** Records in the block. */
  count: number;
}

/** Looks for the blocks that follow a stamp. It may also be given earlier ones, and those of other queues. */
export interface BlockScan {
  readonly fromUs: number;
  /** Before this stamp, the blocks of one stamp may lie in several packs, because the migration from 0.1 cuts packs by size. */
  readonly migratedUs: number;
  /** Queue numbers, ascending. */
  readonly queues: readonly number[];
  /** False if `take` would ignore the block, and the earlier ones of its partition. */
  wants(pid: number, block: BlockLocation): boolean;
  /** `block` is reused. False: this block is too new, and so is every one that was written after it. */
  take(pid: number, block: BlockLocation): boolean;
  /** Once a segment or pack is scanned: the stamp before which the later ones have no block. Undefined: scan the next too. */
  endOfSource(maxStampUs: number): number | undefined;
}

export interface FoundId {
  offset: number;
  stampUs: number;
  /** Index of the record in its block. */
  index: number;
}

/** A record with the place of its block. */
export interface FoundRecord extends FoundId {
  address: LogAddress;
  length: number;
  count: number;
}

/**
 * Finds blocks by (slot, offset) and records by the fingerprint of their transactionId.
 *
 * Blocks and ids of segments that are still written, or sealed a moment ago, are indexed in memory; those of older
 * segments in a sidecar file per segment, with small filters in memory. `slot` is the small integer by which the core
 * keeps a partition (reused after the partition is deleted), `pid` the partition's permanent number.
 */
export interface RecordIndex {
  /** Called for each block record, live and at recovery. `bytes` is not kept. */
  addBlock(slot: number, bytes: Uint8Array, view: DataView, at: number, address: LogAddress): void;
  /** Removes a deleted partition; its slot may be reused. */
  forgetSlot(slot: number): void;

  /** The block that holds `offset`, if memory tells its place. The result is reused by the next call. */
  find(slot: number, pid: number, offset: number): BlockLocation | undefined;
  /**
   * Like `find`, but reads sidecars too. Afterwards `find` knows the block until the next `soon` turn. Undefined = no
   * such block.
   */
  load(slot: number, pid: number, offset: number): Promise<BlockLocation | undefined>;
  /**
   * First block of the partition with a stamp ≥ stampUs (binary search, sidecars included); undefined when there is
   * none.
   */
  loadByTime(slot: number, pid: number, stampUs: number): Promise<BlockLocation | undefined>;
  /** The result of `loadByTime`, if sidecar pages in memory tell it; else `unread`. The result is reused by the next call. */
  peekByTime(slot: number, pid: number, stampUs: number): BlockLocation | undefined | 'unread';
  /**
   * Scans the oldest segment or pack that has a stamp from `scan.fromUs` on, in any order, and resolves with the stamp before
   * which no block is missing. Undefined: it was replaced meanwhile, and the scan is incomplete.
   */
  scan(scan: BlockScan, pause: () => Promise<void>): Promise<number | undefined>;

  /**
   * Newest record with this id and a stamp ≥ sinceUs, if memory alone tells it. The result is reused by the next call.
   */
  findId(pid: number, hashHigh: number, hashLow: number, sinceUs: number): FoundId | undefined;
  /**
   * True when a sidecar with records since sinceUs may hold the id: then call `loadId`. Synchronous, a few filter
   * probes.
   */
  mayHoldId(pid: number, hashHigh: number, hashLow: number, sinceUs: number): boolean;
  loadId(pid: number, hashHigh: number, hashLow: number, sinceUs: number): Promise<FoundId | undefined>;
  /**
   * The result of `loadId` with the place of the block, if sidecar pages in memory tell it; else `unread`. The result
   * is reused by the next call.
   */
  peekId(pid: number, hashHigh: number, hashLow: number, sinceUs: number): FoundRecord | undefined | 'unread';
  /**
   * Rises whenever the index of a segment moves from memory to its sidecar, or blocks move to a pack. Earlier negative
   * answers of `mayHoldId`, and addresses that no running read holds, are then void.
   */
  readonly generation: number;
}
