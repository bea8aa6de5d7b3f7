/**
 * Judges bytes behind the last good entry of the last segment: leftovers of a crash, or damage.
 *
 * A crash may leave any mixture of old and new bytes behind the last sync, but cannot change synced bytes. Each entry
 * contains the address up to which the log was synced when the entry was sealed. A good entry further on whose address
 * lies behind the bad place therefore proves that this place had been synced, and that answered writes are missing.
 * Nothing may be cut then. Neither can a crash explain an intact entry at the bad place itself, or one in a format that
 * this broker does not write.
 *
 * Intact entries that follow a torn one and prove nothing belong to the same unfinished write, whose sectors reached
 * the disk out of order.
 */
import { entryHeader } from '../../codec/format.ts';
import type { LogAddress, ReadableFile } from '../../platform/ports/mod.ts';
import { isLegacyEntry, legacyEntryLength } from './legacy-layout.ts';
import type { Checksum } from './log-checksum.ts';
import {
  emptyEntryFacts,
  entryChecksumHolds,
  readEntryHeader,
  type StoredEntry,
  unknownEntryVersion,
} from './log-entry.ts';
import type { LogOptions } from './log-options.ts';
import { addressInSegment, positionInSegment } from './segment-format.ts';

export interface TailJudgement {
  /** Why the bytes cannot be a torn write; null when they can. */
  readonly proof: string | null;
  /** True when an entry with a valid checksum is among them. */
  readonly holdsEntry: boolean;
  /** Bytes from `from` up to the last byte that is not zero. */
  readonly strayBytes: number;
}

export interface TailRange {
  readonly base: LogAddress;
  /** Address of the first byte that is not a good entry. */
  readonly from: LogAddress;
  readonly fileBytes: number;
}

/**
 * `last`: sequence and epoch of the last good entry. Entries that do not continue them are leftovers of an earlier log.
 */
export async function judgeTail(
  file: ReadableFile,
  range: TailRange,
  last: { readonly sequence: number; readonly epoch: number },
  checksum: Checksum,
  options: Pick<LogOptions, 'scanBytes'>,
): Promise<TailJudgement> {
  const from = positionInSegment(range.base, range.from);
  let proof = (await isIntact(file, from, range, checksum)) ? 'the entry there has a valid checksum' : null;
  let holdsEntry = proof !== null;
  let strayEnd = from;
  await eachChunk(file, from, range.fileBytes, options.scanBytes, async (bytes, position) => {
    const strayAt = lastNonZero(bytes);
    if (strayAt >= 0) strayEnd = position + strayAt + 1;
    if (proof !== null || strayAt < 0) return;
    for await (const { entry, unknown } of intactEntries(file, bytes, position, range, checksum)) {
      holdsEntry = true;
      proof = entry === null ? unknown : syncProof(entry, range.from, last);
      if (proof !== null) return;
    }
  });
  return { proof, holdsEntry, strayBytes: strayEnd - from };
}

function syncProof(entry: StoredEntry, from: LogAddress, last: Pick<StoredEntry, 'sequence' | 'epoch'>): string | null {
  const { sequence, epoch, address, syncedThrough } = entry;
  if (syncedThrough <= from || sequence <= last.sequence || epoch < last.epoch) return null;
  return `entry ${sequence} at address ${address} says that everything below ${syncedThrough} was on disk`;
}

/** The first good entry behind `from`, at any position; null = none. For reports on damaged logs. */
export async function findNextEntry(
  file: ReadableFile,
  range: TailRange,
  checksum: Checksum,
  options: Pick<LogOptions, 'scanBytes'>,
): Promise<StoredEntry | null> {
  const from = positionInSegment(range.base, range.from) + 1;
  let next: StoredEntry | null = null;
  await eachChunk(file, from, range.fileBytes, options.scanBytes, async (bytes, position) => {
    if (next !== null) return;
    for await (const { entry } of intactEntries(file, bytes, position, range, checksum)) {
      next = entry;
      if (next !== null) return;
    }
  });
  return next;
}

/**
 * Reads [from, end) in chunks that overlap by one byte less than a header, so that a header across a border is complete
 * in exactly one chunk.
 */
async function eachChunk(
  file: ReadableFile,
  from: number,
  end: number,
  chunkBytes: number,
  visit: (bytes: Uint8Array, position: number) => Promise<void>,
): Promise<void> {
  const overlap = entryHeader.bytes - 1;
  const buffer = new Uint8Array(Math.min(chunkBytes + overlap, Math.max(0, end - from)));
  for (let position = from; position < end; position += chunkBytes) {
    const wanted = Math.min(buffer.length, end - position);
    const count = await file.read(buffer.subarray(0, wanted), position);
    if (count === 0) return;
    await visit(buffer.subarray(0, count), position);
  }
}

const magicFirstByte = entryHeader.magic & 0xff;

/** An entry with a valid checksum, or why this broker cannot read it. */
type IntactEntry = { entry: StoredEntry; unknown: null } | { entry: null; unknown: string };

/** The entries whose headers lie in `bytes`, which were read at `position`. */
async function* intactEntries(
  file: ReadableFile,
  bytes: Uint8Array,
  position: number,
  range: TailRange,
  checksum: Checksum,
): AsyncGenerator<IntactEntry> {
  const { base } = range;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const entry = emptyEntryFacts();
  let at = bytes.indexOf(magicFirstByte);
  while (at >= 0 && at + entryHeader.bytes <= bytes.length) {
    const start = position + at;
    // The header must contain its own address, so payloads that look like entries are skipped cheaply.
    const isPlausible = readEntryHeader(view, at, addressInSegment(base, start), entry) === null;
    if (isPlausible && (await isIntact(file, start, range, checksum))) {
      const unknown = unknownEntryVersion(view, at);
      yield unknown === null ? { entry, unknown } : { entry: null, unknown };
    } else if (legacyEntryLength(view, at, base + start) > 0 && (await isLegacyEntry(file, base, start, checksum))) {
      yield { entry: null, unknown: 'the segment holds entries in the layout of an earlier release' };
    }
    at = bytes.indexOf(magicFirstByte, at + 1);
  }
}

/** True when an entry with a valid checksum begins at `position`, whatever its address, sequence and version. */
async function isIntact(file: ReadableFile, position: number, range: TailRange, checksum: Checksum): Promise<boolean> {
  const header = new DataView(new ArrayBuffer(entryHeader.bytes));
  await file.read(new Uint8Array(header.buffer), position);
  // No checksum covers the magic: zeros in it are bytes that were never written.
  if (new Uint8Array(header.buffer, entryHeader.magicAt, 4).includes(0)) return false;
  const length = header.getUint32(entryHeader.lengthAt, true);
  if (length < entryHeader.bytes || position + length > range.fileBytes) return false;
  const bytes = new Uint8Array(length);
  const count = await file.read(bytes, position);
  return count === length && entryChecksumHolds(bytes, new DataView(bytes.buffer), 0, length, checksum);
}

/** Index of the last byte that is not zero, or −1. Searches by words first: a fresh segment is 64 MiB of zeros. */
function lastNonZero(bytes: Uint8Array): number {
  const words = new Uint32Array(bytes.buffer, bytes.byteOffset, bytes.length >>> 2);
  for (let at = bytes.length - 1; at >= words.length * 4; at--) {
    if (bytes[at] !== 0) return at;
  }
  let word = words.length - 1;
  while (word >= 0 && words[word] === 0) word--;
  let at = word * 4 + 3;
  while (at >= 0 && bytes[at] === 0) at--;
  return word < 0 ? -1 : at;
}
