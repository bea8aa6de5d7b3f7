import type { Hasher } from '../../codec/mod.ts';
import type { BrokerState } from '../../core/mod.ts';
import type { Background, BlockLocation, BuiltSnapshot, Log, Random, RecordIndex } from '../../platform/ports/mod.ts';

/** A sealed segment of the log. */
export interface StoredSegment {
  readonly base: number;
  /** Address behind the last byte. */
  readonly end: number;
  /** Stored bytes: of a packed segment only its live data. */
  readonly storedBytes: number;
  /** Stored bytes of blocks. */
  readonly blockBytes: number;
  readonly isPacked: boolean;
  /** False while the index of a packed segment lists blocks that were removed from it. */
  readonly isSettled: boolean;
}

/** A block that a partition or a dead letter needs, or a value that a row of an edge table refers to. */
export type LiveData =
  | {
      readonly kind: 'block';
      readonly address: number;
      readonly length: number;
      readonly pid: number;
      readonly firstOffset: number;
      readonly stampUs: number;
    }
  | { readonly kind: 'value'; readonly address: number; readonly length: number; readonly checksum: number };

/** A block listed in the index of its segment. The object is reused for the next block. */
export interface StoredBlock extends BlockLocation {
  readonly pid: number;
}

/** The sealed segments of a store, for the reclaimer. */
export interface Segments {
  /** In order of address. */
  sealed(): readonly StoredSegment[];
  /** Bytes of all blocks in segments that are not sealed yet. */
  unsealedBlockBytes(): number;
  /**
   * Visits all blocks of a segment; `pause` is awaited now and then. Returns false, without a visit, while the index of
   * the segment is incomplete. Rejects with StoreDamage when the index can neither be read nor built again.
   */
  visitBlocks(base: number, visit: (block: StoredBlock) => void, pause: () => Promise<void>): Promise<boolean>;
  /** True while ids of removed records in the segment may still be asked for. */
  usesIds(base: number): boolean;
  /**
   * Replaces neighbouring segments by packed ones that hold only `live`. `live` must come in order of address, and be
   * complete for every state after the entry `judgedAfter`, which must be durable. Both snapshots must lie behind the
   * segments. Segments whose ids are in use are packed one by one. `pause` is awaited after each copy, with its bytes.
   * Rejects with StoreDamage when live data is damaged: the segments then stay as they are.
   */
  pack(
    segments: readonly StoredSegment[],
    live: Iterable<readonly LiveData[]>,
    judgedAfter: number,
    pause: (bytes: number) => Promise<void>,
  ): Promise<void>;
  /** Forgets ids that are no longer asked for. */
  expireIds(): Promise<void>;
  /**
   * The kept snapshots: size of the newest one, and the entry and address that both of the two newest cover (0: there
   * are fewer than two).
   */
  snapshots(): {
    readonly newestBytes: number;
    readonly coveredSequence: number;
    readonly coveredAddress: number;
  };
}

/** An opened and recovered data folder, on which a shard runs. Replaced as a whole after a failure. */
export interface Store {
  readonly log: Log;
  readonly index: RecordIndex;
  readonly state: BrokerState;
  readonly hasher: Hasher;
  readonly random: Random;
  readonly background: Background;
  readonly segments: Segments;
  readonly epoch: number;
  /** Log bytes since the newest snapshot. */
  bytesSinceSnapshot(): number;
  segmentCount(): number;
  /** Gauges of log and index, by name. */
  stats(): Readonly<Record<string, number>>;
  /** Called when a snapshot is complete. */
  snapshotTaken(built: BuiltSnapshot): void;
  /** Makes everything durable, marks the log as cleanly closed, and releases the folder. */
  close(): Promise<void>;
  /** Releases everything without writing, after a failure. */
  abandon(): Promise<void>;
}
