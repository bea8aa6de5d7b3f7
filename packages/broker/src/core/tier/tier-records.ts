/** Records of tiered storage: see docs/internals/tiering.md. */

/** Every member starts a segment with the entry `sequence`, and does not merge across it. */
export interface CutRecord {
  readonly sequence: number;
  /** Earlier cuts that no longer apply, because little is live around them. */
  readonly removed: readonly number[];
}

/** Reserves a key before its upload. Unless a `tiered` record follows, the object counts as retired. */
export interface TierUploadRecord {
  readonly key: string;
  readonly stampUs: number;
  /** The object holds nothing that was removed before this stamp. Release 0.4 omits and ignores it. */
  readonly erasedUs?: number;
}

export interface TierObject {
  readonly key: string;
  readonly bytes: number;
  /** Position of the part that members copy into their heads. It reaches to the end. */
  readonly indexAt: number;
  /** Before compression. */
  readonly blockBytes: number;
  /** A repair has rewritten the range on local disk, so the object must not be used. */
  readonly isLost?: true;
}

export interface TierRange {
  readonly base: number;
  readonly end: number;
  /** Of the entry at `base`. */
  readonly firstSequence: number;
  /** Null = no block of the range is live. */
  readonly object: TierObject | null;
}

/** These consecutive ranges replace the whole ranges that they cover, whose objects are retired. */
export interface TieredRecord {
  readonly ranges: readonly TierRange[];
  /** Of the entry after the last range. */
  readonly endSequence: number;
  readonly stampUs: number;
  /** As in `TierUploadRecord`, for the objects that are retired, or for the first ones of the catalogue. */
  readonly erasedUs?: number;
}

/** Retired objects are gone from the bucket. */
export interface TierDeletedRecord {
  readonly keys: readonly string[];
}

/** Names the history under which objects are uploaded. With a new one, all existing objects count as inherited. */
export interface TierClaimedRecord {
  readonly history: string;
  /** What this history may have written to its owner mark. */
  readonly tokens: readonly string[];
  /** Inherited objects may be deleted from now on. */
  readonly takesOver: boolean;
  readonly stampUs: number;
}

/** No live object holds data that was removed before this stamp. */
export interface TierErasedRecord {
  readonly stampUs: number;
}
