import type { LogAddress } from './log.ts';

export interface BuiltSnapshot {
  readonly sequence: number;
  /** Log address behind the last entry in the snapshot. */
  readonly address: number;
  /** Digest of the state in the snapshot. */
  readonly digest: number;
  /** Size of the file. */
  readonly bytes: number;
  /** The snapshot from which this one was built, after a complete read; zeros when it was built from the whole log. */
  readonly builtFrom: { readonly sequence: number; readonly address: number };
}

/**
 * The index rows of one sealed segment, for building its sidecar. They are shared, not copied, and do not change until
 * the sidecar is in use. Their layout is defined by `storage/index`.
 */
export interface SegmentRows {
  readonly base: LogAddress;
  /** Address behind the last entry of the segment. */
  readonly end: LogAddress;
  readonly blockPages: readonly SharedArrayBuffer[];
  /** Rows of the first page that belong to earlier segments. */
  readonly firstBlock: number;
  readonly blockCount: number;
  /** Ordinal of the segment's last record plus 1, modulo 2^32. */
  readonly endOrdinal: number;
  readonly idParts: readonly SharedArrayBuffer[];
  readonly idCount: number;
}

/** Columns of a block's row, in a pack job and in the index of a sorted pack. */
export const packRow = {
  queue: 0,
  pid: 1,
  firstOffset: 2,
  count: 3,
  stampUs: 4,
  position: 5,
  length: 6,
  columns: 7,
} as const;

interface PackRange {
  readonly base: LogAddress;
  readonly end: LogAddress;
  readonly judgedAfter: number;
}

/** A segment or pack, and which of its blocks are live. */
export interface PackInput {
  readonly base: LogAddress;
  /** Null for a segment. */
  readonly pack: PackRange | null;
  /**
   * Of a sorted pack: the queue number of each block, or −1 if it is dead. Else the rows of the live blocks in the order of
   * (pid, offset), with log addresses as positions.
   */
  readonly blocks: Int32Array | Float64Array;
}

export interface PackJob {
  /** For the header of the new pack. */
  readonly facts: PackRange & { readonly firstSequence: number; readonly epoch: number; readonly idsStampUs: number };
  /** Neighbours, in order of address. */
  readonly inputs: readonly PackInput[];
  /** Address, length and checksum of each live value, in order of address. */
  readonly values: Float64Array;
  /** False: the pack is deflated, so that release 0.10 can read it. */
  readonly usesZstd: boolean;
  /** By pid: the offset before which its records, and the links to them, are blanked. */
  readonly erasedBefore?: ReadonlyMap<number, number>;
  /** Makes the pack an object for the bucket. It must have blocks and no values. */
  readonly objectKey?: string;
  /** Makes the pack the head of an object. It must have no blocks. */
  readonly runIndex?: Uint8Array;
}

/** Heavy work beside the serving thread: in a worker thread on a real host, as a plain call in the simulation. */
export interface Background {
  /**
   * Builds the sidecar index of the sealed segment [base, end), from `rows` when given, else by reading the segment.
   */
  buildSegmentIndex(base: LogAddress, end: LogAddress, rows: SegmentRows | null): Promise<void>;
  /** Loads the newest snapshot, applies the log up to `sequence`, writes the next snapshot. */
  buildSnapshot(throughSequence: number): Promise<BuiltSnapshot>;
  /**
   * Writes the temporary pack, syncs it and reads it back. Other work goes on meanwhile. Rejects with code `ELOGDAMAGE` when
   * live data is damaged, and soon after `isStopped` turns true.
   */
  writePack(job: PackJob, isStopped: () => boolean): Promise<void>;
  /** Cancels running work: its promises reject. Resolves when nothing is running any more. New work may follow. */
  cancel(): Promise<void>;
  /** Cancels running work and refuses new work. */
  close(): Promise<void>;
}
