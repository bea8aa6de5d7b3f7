/**
 * The ids of one of the newest segments: an open-addressing hash table of 12 bytes per bucket.
 *
 *   u32 keyHigh | u32 keyLow | u32 ordinal of the record within the segment, plus 1; 0 = the bucket is free
 *
 * The block rows convert the ordinal of a record into its partition, offset and stamp. Of several records with the same
 * id only the newest is kept, because look-ups only return that one.
 *
 * The table has 64 parts. Each part grows by half when four fifths of it are used. The initial sizes are spread over
 * the range of one growth, so the parts grow at different times. No addition waits for the whole table to grow, and the
 * mean use stays at about two thirds: 18 bytes per id.
 */

const partBits = 6;
const partCount = 1 << partBits;
const fields = 3;
const growth = 1.5;
const usedShareMax = 0.8;
/** Buckets of the smallest part at the start; the whole table starts with 60 KiB. */
const firstBuckets = 64;

/** Finds the partition of a record. Called only for records with equal keys. */
export interface RecordPids {
  pidOfOrdinal(ordinal: number): number;
}

export class IdTable {
  /** Number of ids in the table. */
  count = 0;
  /** Keeps the compiler from removing the reads of `prefetch`. */
  prefetched = 0;
  private readonly records: RecordPids;
  /**
   * Shared memory, so that a worker can build a sidecar from it. V8 does not count such memory and might not collect it
   * for minutes, so it is reused.
   */
  private readonly parts: Uint32Array<SharedArrayBuffer>[] = [];
  private readonly buckets = new Int32Array(partCount);
  private readonly room = new Int32Array(partCount);

  /**
   * @param before table of the previous segment, whose sizes this table starts with. Growing from the smallest size takes
   * more time than everything else: 140 ns per id instead of 55.
   * @param unused table that no thread uses any more; parts of the right size are taken from it.
   */
  constructor(records: RecordPids, before?: IdTable, unused?: IdTable) {
    this.records = records;
    for (let part = 0; part < partCount; part++) {
      const buckets = before?.bucketsNeeded(part) ?? Math.round(firstBuckets * growth ** (part / partCount));
      this.parts.push(unused?.buckets[part] === buckets ? unused.parts[part].fill(0) : emptyPart(buckets));
      this.buckets[part] = buckets;
      this.room[part] = Math.floor(buckets * usedShareMax);
    }
  }

  get bytes(): number {
    let bytes = 0;
    for (const part of this.parts) bytes += part.byteLength;
    return bytes;
  }

  /** Reads the bucket of an id. No branch depends on the result, so the cache misses of a whole block overlap. */
  prefetch(keyHigh: number, keyLow: number): void {
    const part = keyHigh >>> (32 - partBits);
    this.prefetched ^= this.parts[part][homeBucket(keyLow >>> 0, this.buckets[part]) * fields + 2];
  }

  /** Adds the id of a record, or replaces an older record of the partition with the same id. */
  add(pid: number, keyHigh: number, keyLow: number, ordinal: number): void {
    const part = keyHigh >>> (32 - partBits);
    if (this.room[part] === 0) this.grow(part);
    const table = this.parts[part];
    const high = keyHigh >>> 0;
    const low = keyLow >>> 0;
    let at = homeBucket(low, this.buckets[part]) * fields;
    while (table[at + 2] !== 0) {
      if (table[at + 1] === low && table[at] === high && this.records.pidOfOrdinal(table[at + 2] - 1) === pid) {
        table[at + 2] = ordinal + 1;
        return;
      }
      at += fields;
      if (at === table.length) at = 0;
    }
    table[at] = high;
    table[at + 1] = low;
    table[at + 2] = ordinal + 1;
    this.room[part]--;
    this.count++;
  }

  /** Ordinal of the newest record of the partition with this id; −1 when there is none. */
  find(pid: number, keyHigh: number, keyLow: number): number {
    const part = keyHigh >>> (32 - partBits);
    const table = this.parts[part];
    const high = keyHigh >>> 0;
    const low = keyLow >>> 0;
    let at = homeBucket(low, this.buckets[part]) * fields;
    while (table[at + 2] !== 0) {
      if (table[at + 1] === low && table[at] === high) {
        const ordinal = table[at + 2] - 1;
        if (this.records.pidOfOrdinal(ordinal) === pid) return ordinal;
      }
      at += fields;
      if (at === table.length) at = 0;
    }
    return -1;
  }

  /** Memory of the 64 parts, to be read by `visitIds`. */
  sharedParts(): SharedArrayBuffer[] {
    return this.parts.map((part) => part.buffer);
  }

  /** Initial buckets of this part in the next table: as many as here, or half when less than half were used. */
  private bucketsNeeded(part: number): number {
    const buckets = this.buckets[part];
    const used = Math.floor(buckets * usedShareMax) - this.room[part];
    return used * 2 >= buckets
      ? buckets
      : Math.max(Math.round(firstBuckets * growth ** (part / partCount)), buckets >>> 1);
  }

  private grow(part: number): void {
    const old = this.parts[part];
    const oldBuckets = this.buckets[part];
    const buckets = Math.ceil(oldBuckets * growth);
    const table = emptyPart(buckets);
    let used = 0;
    for (let from = 0; from < old.length; from += fields) {
      if (old[from + 2] === 0) continue;
      let at = homeBucket(old[from + 1], buckets) * fields;
      while (table[at + 2] !== 0) {
        at += fields;
        if (at === table.length) at = 0;
      }
      table[at] = old[from];
      table[at + 1] = old[from + 1];
      table[at + 2] = old[from + 2];
      used++;
    }
    this.parts[part] = table;
    this.buckets[part] = buckets;
    this.room[part] = Math.floor(buckets * usedShareMax) - used;
  }
}

function emptyPart(buckets: number): Uint32Array<SharedArrayBuffer> {
  return new Uint32Array(new SharedArrayBuffer(buckets * fields * 4));
}

/** Visits the ids of one part, in no order. */
export function visitIds(part: Uint32Array, visit: (keyHigh: number, keyLow: number, ordinal: number) => void): void {
  for (let at = 0; at < part.length; at += fields) {
    if (part[at + 2] !== 0) visit(part[at], part[at + 1], part[at + 2] - 1);
  }
}

const inverse32 = 1 / 0x1_0000_0000;

/** Maps 32 evenly spread bits to [0, buckets) by multiplication, which works for any number of buckets. */
function homeBucket(key: number, buckets: number): number {
  return (key * buckets * inverse32) | 0;
}
