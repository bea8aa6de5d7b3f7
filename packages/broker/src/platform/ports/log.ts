/**
 * A byte position in the log. Addresses only grow and are never reused; a segment is a range of addresses. An integer
 * below 2^53.
 */
export type LogAddress = number;

/**
 * Blocks in sorted packs have addresses from here on. Each open pack has a range of its own, which is never stored or
 * reused. After a pack is replaced, its addresses can be read until the reads that were running then have ended.
 */
export const sortedAddressMin = 2 ** 52;

/**
 * The entry being filled. The writer puts bytes at `position`, then moves `position`.
 * `require(n)` guarantees n free bytes at `position`; it may move the draft to other memory, so `bytes`, `view`
 * and `position` must be read again after it. Addresses do not change: byte `bytes[i]` has address `base + i`.
 */
export interface EntryDraft {
  bytes: Uint8Array;
  view: DataView;
  position: number;
  /** Address of `bytes[0]`. */
  base: number;
  require(length: number): void;
}

export interface EntryHeader {
  readonly address: LogAddress;
  readonly length: number;
  readonly sequence: number;
  /** Stamp given when the entry was sealed. */
  readonly stampUs: number;
  /** Digest of the state before this entry, 32 bits. */
  readonly digest: number;
  readonly epoch: number;
  readonly recordCount: number;
}

/** Bytes in memory. The object and its bytes are valid only until the next call. */
export interface ResidentBytes {
  bytes: Uint8Array;
  view: DataView;
  /** Index in `bytes` of the first requested byte. */
  at: number;
}

/** Another broker decides from now on. What was sealed and is not durable has no effect, and never will have. */
export class OwnerMoved extends Error {
  override readonly name = 'OwnerMoved';
}

/** The first attempt to reach the shared log is still under way. */
export class StillConnecting extends Error {
  override readonly name = 'StillConnecting';
}

/**
 * An append-only, durable sequence of entries that is also the message store.
 *
 * Entries become durable in order. Unless `seal` is told that it may block, writes are pipelined (one write and one sync per group of
 * sealed entries), and the next draft can be filled while earlier entries are on their way.
 */
export interface Log {
  readonly draft: EntryDraft;
  /** Sequence that the draft gets when it is sealed. */
  readonly nextSequence: number;
  /** Sequence of the last entry that survives: on this disk, or in the log that brokers share. */
  readonly durableSequence: number;
  /** Sequence of the last entry in this folder: for work on its files. */
  readonly storedSequence: number;
  /** Address behind the last sealed entry. */
  readonly tail: LogAddress;
  /** True when the draft holds at least one record. */
  readonly draftHasRecords: boolean;
  /**
   * False while another broker may have decided something that this one does not know: answers wait until `onDurable` is called. Asks the
   * shared log, if nobody has asked yet.
   *
   * @param decidedUs when the response was decided, by `Clock.elapsedUs`
   * @param isRoutine it has written nothing and goes to no client, so an idle shard need not ask
   */
  mayAnswer(decidedUs: number, isRoutine?: boolean): boolean;
  /** Closes the draft as one entry and queues it for the disk. Returns its sequence. */
  seal(facts: { stampUs: number; digest: number; recordCount: number; mayBlock?: boolean }): number;
  /** Called after `durableSequence` or `storedSequence` has risen, and when answers may leave again. */
  onDurable: (throughSequence: number) => void;
  /** Called once when the log fails. Entries sealed later are not written; the log must be closed and opened again. */
  onFailure: (error: Error) => void;
  /**
   * Bytes [address, address + length) if they are in memory because this process wrote them: in the tail memory or in
   * the draft. Bytes read from disk are not included.
   */
  recent(address: LogAddress, length: number): ResidentBytes | undefined;
  /** Like `recent`, but includes bytes loaded from disk. Those are not checked and may be damaged. */
  resident(address: LogAddress, length: number): ResidentBytes | undefined;
  /** Loads bytes into memory, unchecked. They stay at least until the next `soon` turn after the promise resolves. */
  load(address: LogAddress, length: number): Promise<void>;
  /** What is being written will be read again and again, so the tail memory grows to its limit without waiting for a miss. */
  expectRereads(): void;
  /** Address behind the last durable byte of the segment that holds `address`; undefined = no segment holds it. */
  segmentEnd(address: LogAddress): LogAddress | undefined;
  /**
   * Fills `target` with the durable bytes at `address`, which must all be in one segment, directly from its file. For
   * large reads that will not be repeated soon: the bytes are neither cached nor checked. Rejects with the error of the
   * disk, or when the file is too short.
   */
  readInto(address: LogAddress, target: Uint8Array): Promise<void>;
  /** Starts checking, also while idle, that the log's files are in place. If not, `onFailure` is called. */
  watch(): void;
}
