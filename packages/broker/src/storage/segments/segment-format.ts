/**
 * Segment files: their names, their 64-byte header, and the places of addresses in them.
 *
 * A segment file holds one consecutive range of log addresses: a header, which has no address, and then entries. The
 * base of the next segment is the address behind the last entry. Files are filled with zeros in advance, and may be
 * longer than their entries.
 */

import { readU64, writeU64 } from '../../codec/format.ts';
import { segmentFolder } from '../../platform/ports/folder-lost.ts';
import type { LogAddress } from '../../platform/ports/mod.ts';
import type { Checksum } from './log-checksum.ts';
import type { PackFacts } from './pack-format.ts';

export { segmentFolder };

/**
 * Temporary path of the next segment, which is being filled with zeros and has no base yet. Worthless after a crash.
 */
export const spareSegmentPath = `${segmentFolder}/spare.tmp`;

export const segmentHeader = {
  bytes: 64,
  magic: 0x53514d4c, // "LMQS"
  version: 1,
  /** u32 */ magicAt: 0,
  /** u32 */ versionAt: 4,
  /** u64 as two u32: xxh64, seed 0, of bytes 16..64 */ checksumAt: 8,
  /** u64: address of the first byte behind the header */ baseAt: 16,
  /** u64: sequence of its first entry */ firstSequenceAt: 24,
  /** u32: epoch of the broker that began it */ epochAt: 32,
  /** zeros up to 64 */ reservedAt: 36,
} as const;

/**
 * A segment as its readers know it. `end` is the address behind its last entry; in the last segment, the last one so
 * far.
 */
export interface SegmentRange {
  readonly base: LogAddress;
  readonly end: LogAddress;
  /** False for the segment that is being written. */
  readonly sealed: boolean;
  readonly firstSequence: number;
  /** Facts of a packed segment; null = the segment holds all its entries. */
  readonly pack: PackFacts | null;
}

const nameDigits = 16;
const namePattern = /^[0-9a-f]{16}\.seg$/;

/** `segments/00000000000000ff.seg` */
export function segmentPath(base: LogAddress): string {
  return `${segmentFolder}/${base.toString(16).padStart(nameDigits, '0')}.seg`;
}

/**
 * No segment can have this base. A migrated directory has a file of that name, whose header makes the legacy broker refuse
 * to start: it would take current entries for a torn write, and erase them.
 */
export const downgradeGuardBase = 1;

/** The base in a file's name; undefined when the file is no segment. */
export function segmentBaseOf(name: string): LogAddress | undefined {
  if (!namePattern.test(name)) return undefined;
  const base = Number.parseInt(name.slice(0, nameDigits), 16);
  return Number.isSafeInteger(base) && base !== downgradeGuardBase ? base : undefined;
}

/** Position of an address in the file of its segment. */
export function positionInSegment(base: LogAddress, address: LogAddress): number {
  return segmentHeader.bytes + address - base;
}

/** Address of a position in the file of a segment. */
export function addressInSegment(base: LogAddress, position: number): LogAddress {
  return base + position - segmentHeader.bytes;
}

/** The header of a new segment. */
export function newSegmentHeader(
  facts: { base: LogAddress; firstSequence: number; epoch: number },
  checksum: Checksum,
): Uint8Array {
  const h = segmentHeader;
  const bytes = new Uint8Array(h.bytes);
  const view = new DataView(bytes.buffer);
  view.setUint32(h.magicAt, h.magic, true);
  view.setUint32(h.versionAt, h.version, true);
  writeU64(view, h.baseAt, facts.base);
  writeU64(view, h.firstSequenceAt, facts.firstSequence);
  view.setUint32(h.epochAt, facts.epoch, true);
  checksum.checksum(bytes, 16, h.bytes);
  view.setUint32(h.checksumAt, checksum.low, true);
  view.setUint32(h.checksumAt + 4, checksum.high, true);
  return bytes;
}

export type SegmentHeaderFacts =
  | { readonly ok: true; readonly firstSequence: number; readonly epoch: number }
  | { readonly ok: false; readonly reason: string };

/** Reads and checks the first 64 bytes of the segment that should begin at `base`. */
export function readSegmentHeader(bytes: Uint8Array, base: LogAddress, checksum: Checksum): SegmentHeaderFacts {
  const h = segmentHeader;
  if (bytes.length < h.bytes) return { ok: false, reason: 'the file is shorter than a segment header' };
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (view.getUint32(h.magicAt, true) !== h.magic)
    return { ok: false, reason: 'the file is not a segment (bad magic)' };
  const version = view.getUint32(h.versionAt, true);
  if (version !== h.version) {
    return { ok: false, reason: `segment format version ${version} is not known to this broker` };
  }
  checksum.checksum(bytes, 16, h.bytes);
  if (view.getUint32(h.checksumAt, true) !== checksum.low || view.getUint32(h.checksumAt + 4, true) !== checksum.high) {
    return { ok: false, reason: 'the segment header fails its checksum' };
  }
  const written = readU64(view, h.baseAt);
  if (written !== base) {
    return { ok: false, reason: `the base is ${base} in the file's name, and ${written} in its header` };
  }
  return { ok: true, firstSequence: readU64(view, h.firstSequenceAt), epoch: view.getUint32(h.epochAt, true) };
}
