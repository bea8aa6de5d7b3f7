/**
 * The names of partitions, back to back in one array. When that is nearly full or mostly garbage, each change moves a few
 * names to a new one, because moving millions at once would stall the shard.
 */
import { grownUint8, grownUint16, grownUint32 } from './columns.ts';

/** Bytes per row that a new arena reserves. */
const nameBytesExpected = 32;
const fullShare = 7 / 8;
const garbageBytesMin = 1 << 20;
const movedSlotsPerChange = 64;
/** Up to this length a loop is faster than `set` with a view. */
const shortBytes = 48;

class Names {
  bytes: Uint8Array;
  at: Uint32Array;
  used = 0;

  constructor(bytes: number, rows: number) {
    this.bytes = new Uint8Array(bytes);
    this.at = new Uint32Array(rows);
  }

  put(slot: number, source: Uint8Array, start: number, end: number): void {
    this.at[slot] = this.used;
    this.append(source, start, end);
  }

  append(source: Uint8Array, start: number, end: number): void {
    const at = this.used;
    this.used += end - start;
    if (this.used > this.bytes.length) this.bytes = grownUint8(this.bytes, Math.max(this.bytes.length * 2, this.used));
    const { bytes } = this;
    if (end - start > shortBytes) bytes.set(new Uint8Array(source.buffer, source.byteOffset + start, end - start), at);
    else for (let from = start, to = at; from < end; from++) bytes[to++] = source[from];
  }
}

export class NameArena {
  liveBytes = 0;
  #names: Names;
  /** Holds the names of the slots before `#moved`. Readers use the old array until it is complete. */
  #next: Names | null = null;
  #moved = 0;
  /** 0 for a free slot. */
  #lengths: Uint16Array;
  /** One more than the highest slot ever used. */
  #slots = 0;

  constructor(rows: number) {
    this.#names = new Names(rows * nameBytesExpected, rows);
    this.#lengths = new Uint16Array(rows);
  }

  /** Replaced by `step`, and when it is full. The bytes of a name are never overwritten. */
  get bytes(): Uint8Array {
    return this.#names.bytes;
  }

  start(slot: number): number {
    return this.#names.at[slot];
  }

  length(slot: number): number {
    return this.#lengths[slot];
  }

  growRows(capacity: number): void {
    this.#lengths = grownUint16(this.#lengths, capacity);
    this.#names.at = grownUint32(this.#names.at, capacity);
    if (this.#next !== null) this.#next.at = grownUint32(this.#next.at, capacity);
  }

  add(slot: number, source: Uint8Array, start: number, end: number): void {
    this.#names.put(slot, source, start, end);
    if (slot < this.#moved) this.#next?.put(slot, source, start, end);
    if (slot >= this.#slots) this.#slots = slot + 1;
    this.#lengths[slot] = end - start;
    this.liveBytes += end - start;
  }

  remove(slot: number): void {
    this.liveBytes -= this.#lengths[slot];
    this.#lengths[slot] = 0;
  }

  /** Moves some names if a move is due. Call it after each change. */
  step(): void {
    const { bytes, at, used } = this.#names;
    if (this.#next === null) {
      const isWasteful = used - this.liveBytes > Math.max(garbageBytesMin, this.liveBytes);
      if (!isWasteful && used <= bytes.length * fullShare) return;
      // A move visits free slots too, so their number must not make moves frequent.
      this.#next = new Names(Math.max(1024, this.liveBytes * 2, this.#slots), at.length);
    }
    const next = this.#next;
    const end = Math.min(this.#moved + movedSlotsPerChange, this.#slots);
    // Names that were added one after the other are adjacent, and are copied together.
    let runStart = 0;
    let runEnd = 0;
    for (let slot = this.#moved; slot < end; slot++) {
      if (this.#lengths[slot] === 0) continue;
      if (at[slot] !== runEnd) {
        next.append(bytes, runStart, runEnd);
        runStart = at[slot];
      }
      next.at[slot] = next.used + at[slot] - runStart;
      runEnd = at[slot] + this.#lengths[slot];
    }
    next.append(bytes, runStart, runEnd);
    this.#moved = end;
    if (end < this.#slots) return;
    this.#names = next;
    this.#next = null;
    this.#moved = 0;
  }
}
