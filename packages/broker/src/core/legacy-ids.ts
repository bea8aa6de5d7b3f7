/**
 * Ids of what a migrated data directory held before its migration. Ids are computed, not stored, so they keep their layout:
 *
 *   48 bit milliseconds | 7 | 12 bit microseconds within the millisecond | 10 | 40 bit number | 22 bit index
 *
 * The milliseconds have the same place in both layouts, and tell which one an id has.
 */

/** The last 16 indexes mark ids of partitions, queues and the like: their upper bits are all ones in either layout. */
function upperIndexBits(b: Uint8Array, at: number): number {
  return (b[at + 13] & 15) === 15 && b[at + 14] === 255 && b[at + 15] >= 0xf0 ? 0x30 : 0;
}

/** Rewrites the 16 bytes of an id of shard 0 from the current layout to the legacy one. */
export function toLegacyLayout(b: Uint8Array, at: number): void {
  b[at + 7] = (b[at + 6] << 6) | (b[at + 7] >>> 2);
  b[at + 6] = 0x70 | ((b[at + 6] & 15) >>> 2);
  for (let i = at + 8; i < at + 13; i++) b[i] = (b[i] << 2) | (b[i + 1] >>> 6);
  b[at + 8] |= 0x80;
  b[at + 13] = ((b[at + 13] & 0x30) << 2) | upperIndexBits(b, at) | (b[at + 13] & 15);
}

const converted = new Uint8Array(16);

/** The legacy id at `at` in the current layout, in a reused array; null when no id was ever written that way. */
export function fromLegacyLayout(b: Uint8Array, at: number): Uint8Array | null {
  if ((b[at + 6] & 12) !== 0 || (b[at + 13] & 0x30) !== upperIndexBits(b, at)) return null;
  for (let i = 0; i < 16; i++) converted[i] = b[at + i];
  converted[6] = 0x70 | ((b[at + 6] & 3) << 2) | (b[at + 7] >>> 6);
  converted[7] = b[at + 7] << 2;
  converted[8] = 0x80 | ((b[at + 8] & 63) >>> 2);
  for (let i = 9; i < 14; i++) converted[i] = (b[at + i - 1] << 6) | (b[at + i] >>> 2);
  converted[13] = (converted[13] & 0xf0) | (b[at + 13] & 15);
  return converted;
}
