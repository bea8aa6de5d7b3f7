/**
 * All partitions, as columns. Three values identify a partition:
 *
 *   slot   row in these columns; reused after the partition is deleted
 *   pid    permanent number, rising with creation, never reused; clients see it
 *   name   bytes, unique within a queue; kept in one arena
 *
 * Two open-addressing tables (linear probing, removal by shifting back) find the slot by name and by pid. A bucket holds slot + 1 in as many
 * bits as number its table's buckets, and above them the same bits of the hash; 0 = it is free. So a search reads the columns of other
 * partitions hardly ever: with millions of them each look into a column waits for memory. About 95 bytes a partition with a name of 12 bytes.
 *
 * Invariants per live slot: 0 ≤ logStart ≤ nextOffset; lastStampUs rises with every append.
 */
import { assert } from '../assert.ts';
import {
  ColumnGrowth,
  grownFloat64,
  grownInt32,
  grownUint32,
  RowAllocator,
  roomToGrow,
  rowsAtFirst,
} from './columns.ts';
import { NameArena } from './name-arena.ts';

/** A power of two, larger than the number of partitions that a push or a pop usually touches. */
const recentSlots = 4096;
/** A hash table is doubled when more than this share of its buckets is taken. */
const loadMax = 0.6;
/** Work on the doubled hash tables per added partition. They are complete before the load reaches 0.66. */
const touchedBucketsPerAdd = 128;
const copiedSlotsPerAdd = 16;
/** Buckets of a part of a hash table that fits into the processor's caches. */
const bucketsPerPart = 1 << 17;
const onceText = 'a partition name is added once';

/** Partitions made one after the other are mostly used one after the other, so as many of them are neighbours in the table. */
const neighbourBits = 3;

function mixPid(pid: number): number {
  const group = Math.floor(pid / (1 << neighbourBits));
  // The multiplication spreads the low bits of a rising number; the high half joins by xor.
  const mixed = Math.imul(group | 0, 0x9e3779b1) ^ Math.floor(group / 0x1_0000_0000);
  return (mixed << neighbourBits) | (pid & ((1 << neighbourBits) - 1));
}

const textDecoder = new TextDecoder('utf-8', { ignoreBOM: true });

/** Doubled hash tables that are being filled. Lookups use the old ones until these are complete. */
interface NextTables {
  readonly byName: Int32Array<ArrayBuffer>;
  readonly byPid: Int32Array<ArrayBuffer>;
  /** Buckets before this one are resident. */
  touched: number;
  /** The tables hold the live slots before this one. */
  copied: number;
}

export class PartitionTable {
  pid: Float64Array;
  /** Number of the queue; −1 = the slot is free. */
  queueNumber: Int32Array;
  nextOffset: Float64Array;
  logStart: Float64Array;
  /** Stamp of the newest append; 0 = the partition never had one. */
  lastStampUs: Float64Array;
  createdAtUs: Float64Array;
  /** Stamp of the first append that is kept, once an earlier one was removed; 0 = none was removed yet. */
  keptSinceUs: Float64Array;
  /** Bytes of the partition's blocks. */
  retainedBytes: Float64Array;
  /** First cursor row of the partition; −1 = none. */
  firstCursor: Int32Array;

  #nameHash: Uint32Array;
  readonly #arena: NameArena;
  #byName = new Int32Array(4 * rowsAtFirst);
  #byPid = new Int32Array(4 * rowsAtFirst);
  #next: NextTables | null = null;
  /**
   * Slots found most recently, by the lowest bits of their pids. A partition found by name or in a plan is looked up by
   * pid a moment later, and the tables above are too large for the processor's caches.
   */
  readonly #recent = new Int32Array(recentSlots);
  readonly #rows = new RowAllocator();
  readonly #growth: ColumnGrowth;
  /** True while the hash tables are not kept. */
  #isFilling = false;

  /** @param rows initial capacity. */
  constructor(rows: number = rowsAtFirst) {
    this.pid = new Float64Array(rows);
    this.queueNumber = new Int32Array(rows);
    this.nextOffset = new Float64Array(rows);
    this.logStart = new Float64Array(rows);
    this.lastStampUs = new Float64Array(rows);
    this.createdAtUs = new Float64Array(rows);
    this.keptSinceUs = new Float64Array(rows);
    this.retainedBytes = new Float64Array(rows);
    this.firstCursor = new Int32Array(rows);
    this.#nameHash = new Uint32Array(rows);
    this.#arena = new NameArena(rows);
    this.#growth = this.#growthFrom(rows);
  }

  get liveNameBytes(): number {
    return this.#arena.liveBytes;
  }

  get count(): number {
    return this.#rows.live;
  }

  /** Hash of a name within a queue: the keyed hash of the name's bytes, mixed with the queue number. */
  static #bucketHash(queueNumber: number, nameHash: number): number {
    return Math.imul(queueNumber + 1, 0x85ebca6b) ^ nameHash;
  }

  /** The slot of a partition, or −1. */
  find(queueNumber: number, nameHash: number, bytes: Uint8Array, start: number, end: number): number {
    const table = this.#byName;
    const mask = table.length - 1;
    const hash = PartitionTable.#bucketHash(queueNumber, nameHash);
    let bucket = hash & mask;
    for (;;) {
      const entry = table[bucket];
      if (entry === 0) return -1;
      const slot = (entry & mask) - 1;
      if (
        ((entry ^ hash) & ~mask) === 0 &&
        this.#nameHash[slot] === nameHash &&
        this.queueNumber[slot] === queueNumber &&
        this.#nameEquals(slot, bytes, start, end)
      ) {
        this.#recent[this.pid[slot] & (recentSlots - 1)] = slot;
        return slot;
      }
      bucket = (bucket + 1) & mask;
    }
  }

  /** The slot of a partition, or −1. */
  findPid(pid: number): number {
    const recent = this.#recent[pid & (recentSlots - 1)];
    // Free slots have pid 0.
    if (this.pid[recent] === pid && pid !== 0) return recent;
    const table = this.#byPid;
    const mask = table.length - 1;
    const hash = mixPid(pid);
    let bucket = hash & mask;
    for (;;) {
      const entry = table[bucket];
      if (entry === 0) return -1;
      const slot = (entry & mask) - 1;
      if (((entry ^ hash) & ~mask) === 0 && this.pid[slot] === pid) {
        this.#recent[pid & (recentSlots - 1)] = slot;
        return slot;
      }
      bucket = (bucket + 1) & mask;
    }
  }

  #nameEquals(slot: number, bytes: Uint8Array, start: number, end: number): boolean {
    const length = this.#arena.length(slot);
    if (length !== end - start) return false;
    const arena = this.#arena.bytes;
    const at = this.#arena.start(slot);
    for (let i = 0; i < length; i++) if (arena[at + i] !== bytes[start + i]) return false;
    return true;
  }

  /** Bytes of the name: a view into the arena, valid until the next `add` or `remove`. */
  nameBytes(slot: number): Uint8Array {
    return this.names.subarray(this.nameStart(slot), this.nameEnd(slot));
  }

  nameText(slot: number): string {
    return textDecoder.decode(this.nameBytes(slot));
  }

  /** The arena of all names; the name of a slot is [nameStart, nameEnd). Valid until the next `add` or `remove`. */
  get names(): Uint8Array {
    return this.#arena.bytes;
  }

  nameStart(slot: number): number {
    return this.#arena.start(slot);
  }

  nameEnd(slot: number): number {
    return this.#arena.start(slot) + this.#arena.length(slot);
  }

  isEmpty(slot: number): boolean {
    return this.nextOffset[slot] === this.logStart[slot];
  }

  /** Stamp of the oldest append that is kept; 0 when there is none. A partition is created by its first append. */
  oldestStampUs(slot: number): number {
    if (this.isEmpty(slot)) return 0;
    return this.logStart[slot] === 0 ? this.createdAtUs[slot] : this.keptSinceUs[slot];
  }

  nameHash(slot: number): number {
    return this.#nameHash[slot];
  }

  /** Adds a partition and returns its slot. Name and pid must be new. */
  add(
    pid: number,
    queueNumber: number,
    createdAtUs: number,
    nameHash: number,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): number {
    assert(this.#isFilling || this.find(queueNumber, nameHash, bytes, start, end) < 0, onceText);
    const usedBefore = this.#rows.used;
    const slot = this.#rows.take();
    this.#growth.reach(slot);
    this.#arena.add(slot, bytes, start, end);
    this.#nameHash[slot] = nameHash;
    this.pid[slot] = pid;
    this.queueNumber[slot] = queueNumber;
    this.createdAtUs[slot] = createdAtUs;
    this.firstCursor[slot] = -1;
    if (slot < usedBefore) {
      this.nextOffset[slot] = 0;
      this.logStart[slot] = 0;
      this.lastStampUs[slot] = 0;
      this.keptSinceUs[slot] = 0;
      this.retainedBytes[slot] = 0;
    }
    if (this.#isFilling) return slot;
    this.#arena.step();
    this.#insert(this.#byName, PartitionTable.#bucketHash(queueNumber, nameHash), slot);
    this.#insert(this.#byPid, mixPid(pid), slot);
    if (this.#next !== null || this.#rows.live > this.#byName.length * loadMax) this.#rehashStep(slot);
    return slot;
  }

  remove(slot: number): void {
    this.#erase(this.#byName, PartitionTable.#bucketHash(this.queueNumber[slot], this.#nameHash[slot]), slot, true);
    this.#erase(this.#byPid, mixPid(this.pid[slot]), slot, false);
    if (this.#next !== null && slot < this.#next.copied) {
      this.#erase(this.#next.byName, this.#homeOf(slot, true), slot, true);
      this.#erase(this.#next.byPid, this.#homeOf(slot, false), slot, false);
    }
    this.#arena.remove(slot);
    this.queueNumber[slot] = -1;
    this.pid[slot] = 0;
    this.firstCursor[slot] = -1;
    this.#rows.give(slot);
    this.#arena.step();
  }

  #insert(table: Int32Array, hash: number, slot: number): void {
    const mask = table.length - 1;
    let bucket = hash & mask;
    while (table[bucket] !== 0) bucket = (bucket + 1) & mask;
    table[bucket] = (hash & ~mask) | (slot + 1);
  }

  #homeOf(slot: number, byName: boolean): number {
    return byName ? PartitionTable.#bucketHash(this.queueNumber[slot], this.#nameHash[slot]) : mixPid(this.pid[slot]);
  }

  #erase(table: Int32Array, hash: number, slot: number, byName: boolean): void {
    const mask = table.length - 1;
    let hole = hash & mask;
    while ((table[hole] & mask) !== slot + 1) {
      assert(table[hole] !== 0, 'a live slot is in both tables');
      hole = (hole + 1) & mask;
    }
    // Shift back entries that a search would no longer find behind the hole.
    for (let bucket = (hole + 1) & mask; table[bucket] !== 0; bucket = (bucket + 1) & mask) {
      const home = this.#homeOf((table[bucket] & mask) - 1, byName) & mask;
      if (((bucket - home) & mask) >= ((bucket - hole) & mask)) {
        table[hole] = table[bucket];
        hole = bucket;
      }
    }
    table[hole] = 0;
  }

  #rehashStep(added: number): void {
    const buckets = this.#byName.length * 2;
    this.#next ??= { byName: new Int32Array(buckets), byPid: new Int32Array(buckets), touched: 0, copied: 0 };
    const next = this.#next;
    if (next.touched < buckets) {
      // Otherwise the first random inserts would take the page faults of both tables within a few requests.
      next.byName[next.touched] = 0;
      next.byPid[next.touched] = 0;
      next.touched += touchedBucketsPerAdd;
      return;
    }
    if (added < next.copied) this.#copy(added, next);
    const end = Math.min(next.copied + copiedSlotsPerAdd, this.#rows.used);
    for (; next.copied < end; next.copied++) if (this.pid[next.copied] !== 0) this.#copy(next.copied, next);
    if (end < this.#rows.used) return;
    this.#byName = next.byName;
    this.#byPid = next.byPid;
    this.#next = null;
  }

  #copy(slot: number, { byName, byPid }: NextTables): void {
    this.#insert(byName, this.#homeOf(slot, true), slot);
    this.#insert(byPid, this.#homeOf(slot, false), slot);
  }

  /**
   * Begins to fill a table that was never used: until `endFilling`, partitions can only be added. @param partitions expected number; 0 = unknown.
   */
  beginFilling(partitions: number): void {
    assert(this.#rows.used === 0, 'a table is filled once');
    this.#isFilling = true;
    if (partitions > this.pid.length) this.#growth.reserve(Math.ceil(partitions * roomToGrow));
  }

  /**
   * Builds the hash tables. Names are put in part by part of their table, because each look at a random place of
   * all of it waits for memory.
   */
  endFilling(): void {
    if (!this.#isFilling) return;
    this.#isFilling = false;
    const count = this.#rows.used;
    let buckets = this.#byName.length;
    while (count > buckets * loadMax) buckets *= 2;
    this.#byName = new Int32Array(buckets);
    this.#byPid = new Int32Array(buckets);
    for (let slot = 0; slot < count; slot++) this.#insert(this.#byPid, mixPid(this.pid[slot]), slot);
    const ends = new Int32Array(Math.ceil(buckets / bucketsPerPart) + 1);
    for (let slot = 0; slot < count; slot++) ends[this.#partOf(this.#homeOf(slot, true)) + 1]++;
    for (let part = 1; part < ends.length; part++) ends[part] += ends[part - 1];
    const slots = new Int32Array(count);
    const hashes = new Int32Array(count);
    for (let slot = 0; slot < count; slot++) {
      const hash = this.#homeOf(slot, true);
      const at = ends[this.#partOf(hash)]++;
      slots[at] = slot;
      hashes[at] = hash;
    }
    for (let i = 0; i < count; i++) this.#insertNew(slots[i], hashes[i]);
  }

  /** Puts a name into its table, and asserts that it was not there. */
  #insertNew(slot: number, hash: number): void {
    const table = this.#byName;
    const mask = table.length - 1;
    let bucket = hash & mask;
    for (let entry = table[bucket]; entry !== 0; entry = table[bucket]) {
      if (((entry ^ hash) & ~mask) === 0) assert(!this.#haveSameName(slot, (entry & mask) - 1), onceText);
      bucket = (bucket + 1) & mask;
    }
    table[bucket] = (hash & ~mask) | (slot + 1);
  }

  #haveSameName(slot: number, other: number): boolean {
    const isSameHash = this.#nameHash[slot] === this.#nameHash[other];
    if (!isSameHash || this.queueNumber[slot] !== this.queueNumber[other]) return false;
    return this.#nameEquals(other, this.names, this.nameStart(slot), this.nameEnd(slot));
  }

  #partOf(hash: number): number {
    return Math.floor((hash & (this.#byName.length - 1)) / bucketsPerPart);
  }

  #growthFrom(rows: number): ColumnGrowth {
    return new ColumnGrowth(rows, [
      (capacity) => {
        this.queueNumber = grownInt32(this.queueNumber, capacity);
      },
      (capacity) => {
        this.nextOffset = grownFloat64(this.nextOffset, capacity);
      },
      (capacity) => {
        this.logStart = grownFloat64(this.logStart, capacity);
      },
      (capacity) => {
        this.lastStampUs = grownFloat64(this.lastStampUs, capacity);
      },
      (capacity) => {
        this.createdAtUs = grownFloat64(this.createdAtUs, capacity);
      },
      (capacity) => {
        this.keptSinceUs = grownFloat64(this.keptSinceUs, capacity);
      },
      (capacity) => {
        this.retainedBytes = grownFloat64(this.retainedBytes, capacity);
      },
      (capacity) => {
        this.firstCursor = grownInt32(this.firstCursor, capacity);
      },
      (capacity) => this.#arena.growRows(capacity),
      (capacity) => {
        this.#nameHash = grownUint32(this.#nameHash, capacity);
      },
      (capacity) => {
        this.pid = grownFloat64(this.pid, capacity);
      },
    ]);
  }
}
