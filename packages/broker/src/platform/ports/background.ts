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

/** Heavy work beside the serving thread: in a worker thread on a real host, as a plain call in the simulation. */
export interface Background {
  /**
   * Builds the sidecar index of the sealed segment [base, end), from `rows` when given, else by reading the segment.
   */
  buildSegmentIndex(base: LogAddress, end: LogAddress, rows: SegmentRows | null): Promise<void>;
  /** Loads the newest snapshot, applies the log up to `sequence`, writes the next snapshot. */
  buildSnapshot(throughSequence: number): Promise<BuiltSnapshot>;
  /** Cancels running work: its promises reject. Resolves when nothing is running any more. New work may follow. */
  cancel(): Promise<void>;
  /** Cancels running work and refuses new work. */
  close(): Promise<void>;
}
