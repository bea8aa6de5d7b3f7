/**
 * Layout of entries and records, shared by writers, readers and docs/internals/formats.md. The numbers of the record kinds are in
 * `recordType`, core/record-kinds.ts.
 *
 * All integers are little-endian. Every u64 is below 2^53 and so exact as a JavaScript number.
 *
 * Entry:   frame (32 bytes) | shared part: header (32 bytes), then records, one behind the other.
 * Record:  u32 length (all of it) | u8 type | u8 version | u16 flags | fields of the type.
 */
export { recordType } from '../core/record-kinds.ts';

export const entryHeader = {
  /** Frame and header of the shared part. */
  bytes: 64,
  magic: 0x45514d4c, // "LMQE"
  version: 1,
  // The frame: facts of one folder.
  /** u32 */ magicAt: 0,
  /** u32: low half of xxh64, seed 0, of bytes 8..40: the rest of the frame, and the checksum of the shared part */ frameChecksumAt: 4,
  /** u32: whole entry, frame included */ lengthAt: 8,
  /** u32: raised at each start of a broker on the folder */ epochAt: 12,
  /** u64: address of the entry's first byte */ addressAt: 16,
  /** u64: all bytes below this address were synced when this entry was sealed */ syncedThroughAt: 24,
  // The shared part: the same bytes in every folder that holds the entry.
  sharedAt: 32,
  /** u64 as two u32: xxh64, seed 0, of bytes 40..length */ checksumAt: 32,
  /** u56: 1, 2, 3 … */ sequenceAt: 40,
  /** u8 */ versionAt: 47,
  /** u64: broker time in microseconds */ stampAt: 48,
  /** u32: digest of the state before this entry */ digestAt: 56,
  /** u32 */ recordCountAt: 60,
} as const;

export const recordHeaderBytes = 8;

/**
 * Block record: one append of one partition.
 *
 *   0 u32 length | 4 u8 type | 5 u8 version | 6 u16 flags
 *   8 u64 pid | 16 u64 firstOffset | 24 u64 stampUs | 32 u32 count | 36 u32 checksum: low half of xxh64, seed 0, of bytes 40..length
 * 40 count × { u32 end, u32 hashHigh, u32 hashLow } end: relative to the start of the data, exclusive
 *     data: per record  u8 flags | [u16 n, n bytes transactionId] | [16 bytes traceId] | [u16 n, n bytes producerSub]
 *           | [16 bytes message id | u32 hashHigh, u32 hashLow, with the block flag hasMessageKeys] | [u64 dueUs] | [u16 n, n bytes headers] | payload up to `end`
 *
 * hashHigh/hashLow: keyed fingerprint of the transactionId; both 0 when the record was pushed without one (then its
 * transactionId is its message id in text form).
 */
export const block = {
  headerBytes: 40,
  pidAt: 8,
  firstOffsetAt: 16,
  stampAt: 24,
  countAt: 32,
  checksumAt: 36,
  tableAt: 40,
  rowBytes: 12,
  /** Added to each `end` of a compressed block: see compressed-block.ts. */
  compressedBit: 2 ** 31,
} as const;

/** Bits of a record's flags byte inside a block. */
export const recordFlag = {
  transactionId: 1,
  traceId: 2,
  producerSub: 4,
  encrypted: 8,
  messageId: 16,
  dueAt: 32,
  headers: 64,
  /** The due time is a date, not the end of a delay. */
  dueIsDate: 128,
} as const;

/** Bits of a block record's flags. */
export const blockFlag = {
  /** Some records of the block have a due time. */
  hasDue: 1,
  /**
   * Behind each message id is the keyed fingerprint of its key (core/message-key.ts), by which the index finds it; both halves are 0
   * when the record has the id as transactionId, too.
   */
  hasMessageKeys: 2,
  /** Before each payload are u64 pid, offset and stamp of its origin. Unless they are 0, the payload is stored only there. */
  hasLinks: 4,
} as const;

export const originBytes = 24;

const two32 = 0x1_0000_0000;

/** Reads a u64 that is below 2^53. */
export function readU64(view: DataView, at: number): number {
  return view.getUint32(at + 4, true) * two32 + view.getUint32(at, true);
}

/** Writes a non-negative integer below 2^53. */
export function writeU64(view: DataView, at: number, value: number): void {
  const high = Math.floor(value / two32);
  view.setUint32(at, value - high * two32, true);
  view.setUint32(at + 4, high, true);
}
