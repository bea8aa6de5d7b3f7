/** Encoding and decoding of the frames and headers of entries. */
import { entryHeader, readU64, recordHeaderBytes, writeU64 } from '../../codec/format.ts';
import type { EntryHeader, LogAddress } from '../../platform/ports/mod.ts';
import type { Checksum } from './log-checksum.ts';

/** No entry of any version is longer. */
export const entryBytesLimit = 1 << 30;

/** For folders that may not import the codec. */
export const entryHeaderBytes = entryHeader.bytes;

/** The facts in the header of an entry. The object is reused for every entry: copy the values you keep. */
export interface StoredEntry extends EntryHeader {
  /** All bytes below this address were on disk when the entry was sealed. */
  readonly syncedThrough: LogAddress;
}

/** The writable side of `StoredEntry`. */
export type EntryFacts = { -readonly [K in keyof StoredEntry]: StoredEntry[K] };

export function emptyEntryFacts(): EntryFacts {
  return {
    address: 0,
    length: 0,
    sequence: 0,
    stampUs: 0,
    digest: 0,
    epoch: 0,
    recordCount: 0,
    syncedThrough: 0,
  };
}

/** Writes frame and header of the entry bytes[at, at + facts.length), whose records must be complete. */
export function writeEntryHeader(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  facts: StoredEntry,
  checksum: Checksum,
): void {
  const h = entryHeader;
  view.setUint32(at + h.magicAt, h.magic, true);
  view.setUint32(at + h.lengthAt, facts.length, true);
  writeU64(view, at + h.addressAt, facts.address);
  writeU64(view, at + h.sequenceAt, facts.sequence);
  writeU64(view, at + h.stampAt, facts.stampUs);
  writeU64(view, at + h.syncedThroughAt, facts.syncedThrough);
  view.setUint32(at + h.epochAt, facts.epoch, true);
  view.setUint32(at + h.digestAt, facts.digest, true);
  view.setUint32(at + h.recordCountAt, facts.recordCount, true);
  // Behind the sequence, in whose eighth byte the version stands.
  view.setUint8(at + h.versionAt, h.version);
  checksum.checksum(bytes, at + h.sequenceAt, at + facts.length);
  view.setUint32(at + h.checksumAt, checksum.low, true);
  view.setUint32(at + h.checksumAt + 4, checksum.high, true);
  checksum.checksum(bytes, at + h.lengthAt, at + h.sequenceAt);
  view.setUint32(at + h.frameChecksumAt, checksum.low, true);
}

/**
 * Reads the 64-byte header at `at` into `into`. `length` is unchecked, and valid only once `entryChecksumHolds` is
 * true. Returns the problem, or null.
 */
export function readEntryHeader(view: DataView, at: number, address: LogAddress, into: EntryFacts): string | null {
  const h = entryHeader;
  const magic = view.getUint32(at + h.magicAt, true);
  if (magic !== h.magic) return magic === 0 ? 'zeros where an entry should begin' : 'no entry begins here (bad magic)';
  const length = view.getUint32(at + h.lengthAt, true);
  if (length < h.bytes || length > entryBytesLimit) return `the entry's length ${length} is impossible`;
  const written = readU64(view, at + h.addressAt);
  if (written !== address) return `the entry was written for address ${written}`;
  into.address = address;
  into.length = length;
  // The version stands in the eighth byte.
  const sequenceHigh = view.getUint32(at + h.sequenceAt + 4, true) & 0xffffff;
  into.sequence = sequenceHigh * 2 ** 32 + view.getUint32(at + h.sequenceAt, true);
  into.stampUs = readU64(view, at + h.stampAt);
  into.syncedThrough = readU64(view, at + h.syncedThroughAt);
  into.epoch = view.getUint32(at + h.epochAt, true);
  into.digest = view.getUint32(at + h.digestAt, true);
  into.recordCount = view.getUint32(at + h.recordCountAt, true);
  return null;
}

export function entryChecksumHolds(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  length: number,
  checksum: Checksum,
): boolean {
  const h = entryHeader;
  checksum.checksum(bytes, at + h.lengthAt, at + h.sequenceAt);
  if (view.getUint32(at + h.frameChecksumAt, true) !== checksum.low) return false;
  checksum.checksum(bytes, at + h.sequenceAt, at + length);
  return (
    view.getUint32(at + h.checksumAt, true) === checksum.low &&
    view.getUint32(at + h.checksumAt + 4, true) === checksum.high
  );
}

/**
 * Returns the problem with an entry's version, or null. Call it only when the checksum holds: then another version of
 * the broker wrote the entry, and it is no leftover of a crash. Frame, checksum and version have the same place in
 * every version.
 */
export function unknownEntryVersion(view: DataView, at: number): string | null {
  const version = view.getUint8(at + entryHeader.versionAt);
  return version === entryHeader.version ? null : `entry format version ${version} is not known to this broker`;
}

/**
 * Visits the records in bytes[start, end): `visit` gets the type and the bounds of each. Returns the problem with their
 * lengths or their number, or null.
 */
export function walkRecords(
  bytes: Uint8Array,
  view: DataView,
  start: number,
  end: number,
  recordCount: number,
  visit: (type: number, at: number, length: number) => void,
): string | null {
  let at = start;
  let count = 0;
  while (at < end) {
    if (end - at < recordHeaderBytes) return `${end - at} stray bytes after the last record`;
    const length = view.getUint32(at, true);
    if (length < recordHeaderBytes || length > end - at) return `a record's length ${length} is impossible`;
    visit(bytes[at + 4], at, length);
    at += length;
    count++;
  }
  return count === recordCount ? null : `the entry holds ${count} records and announces ${recordCount}`;
}
