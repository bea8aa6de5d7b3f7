/**
 * The newest part of the log in memory: the draft that is being filled, sealed entries that are being written, and
 * durable entries for readers that keep up. All bytes lie in slabs, which are reused.
 *
 *   slab:  | sealed entry | sealed entry | draft ...... |        bytes[i] has address base + i
 *                                        ^ #entryAt     ^ position
 *
 * Slabs form a queue, oldest first; the draft lies in the last one. A slab is reused when all its bytes are durable and
 * no promise by `pin` holds it. While too many bytes wait for the disk, further slabs are made, and released later. A
 * slab is reused only when an entry begins, never while one is filled. So the result of `resident` stays valid until
 * the draft is sealed: a decision may use it while it writes its records.
 */
import { entryHeader } from '../../codec/format.ts';
import type { EntryDraft, LogAddress, ResidentBytes } from '../../platform/ports/mod.ts';
import { type LogOptions, logOptionTable } from './log-options.ts';

interface Slab {
  bytes: Uint8Array;
  view: DataView;
  /** Address of bytes[0]. */
  base: LogAddress;
  /** Sealed bytes are bytes[0, end). */
  end: number;
  /** First turn in which the slab may be reused. */
  pinnedBefore: number;
}

export class TailMemory implements EntryDraft {
  bytes: Uint8Array;
  view: DataView;
  position = 0;
  base: LogAddress;
  readonly #slabBytes: number;
  readonly #tailBytesMax: number;
  /** The budget: see `missed`. */
  #tailBytes: number;
  readonly #entryBytesMax: number;
  readonly #slabs: Slab[] = [];
  #current: Slab;
  /** A free slab for the next move of the draft. */
  #spare: Slab | null = null;
  /** Index in `bytes` of the draft's header. */
  #entryAt = 0;
  /** Bytes of all slabs. */
  #heldBytes = 0;
  #durable: LogAddress;
  #turn = 0;
  readonly #found: ResidentBytes;

  /** `start`: address of the first byte to be written. */
  constructor(options: Pick<LogOptions, 'slabBytes' | 'tailBytes' | 'entryBytesMax'>, start: LogAddress) {
    this.#slabBytes = options.slabBytes;
    this.#tailBytesMax = options.tailBytes;
    this.#tailBytes = Math.min(options.tailBytes, logOptionTable.tailBytes.default);
    this.#entryBytesMax = options.entryBytesMax;
    this.#durable = start;
    this.#current = this.#newSlab(this.#slabBytes, start);
    this.#slabs.push(this.#current);
    this.bytes = this.#current.bytes;
    this.view = this.#current.view;
    this.base = start;
    this.#found = { bytes: this.bytes, view: this.view, at: 0 };
  }

  /** Index in `bytes` of the current entry's header; its records follow 64 bytes later. */
  get entryAt(): number {
    return this.#entryAt;
  }

  /** Address of the current entry. */
  get entryAddress(): LogAddress {
    return this.base + this.#entryAt;
  }

  /** Memory of all slabs, in bytes. */
  get heldBytes(): number {
    return this.#heldBytes;
  }

  require(length: number): void {
    if (this.position + length > this.bytes.length) this.#moveDraft(length);
  }

  /** Leaves room for a header at `position`, behind which records go. Bytes before it count as sealed. */
  beginEntry(): void {
    this.sealBytes();
    if (this.position * 2 > this.bytes.length) this.#setAside();
    // A slab made for one large entry takes no other entries, so that it can be released as soon as that entry may be.
    if (this.bytes.length > this.#slabBytes) this.#moveDraft(entryHeader.bytes);
    else this.require(entryHeader.bytes);
    this.position += entryHeader.bytes;
  }

  /** All bytes up to `position` are final and may be written. */
  sealBytes(): void {
    this.#entryAt = this.position;
    this.#current.end = this.position;
  }

  /** Notes that everything below the address is on disk, and releases memory above the budget. */
  durableThrough(address: LogAddress): void {
    this.#durable = address;
    while (this.#heldBytes > this.#tailBytes && this.#oldestIsFree()) {
      this.#heldBytes -= this.#slabs[0].bytes.length;
      this.#slabs.shift();
    }
  }

  /** Number of the current turn of the loop, for promises made by `pin`. */
  turnBegan(turn: number): void {
    this.#turn = turn;
  }

  /**
   * The sealed bytes from `address` (inclusive) to `limit`, as far as they lie in one slab. `address` must be sealed
   * and not yet durable.
   */
  sealedRun(address: LogAddress, limit: LogAddress): Uint8Array {
    const slab = this.#slabOf(address, 1);
    if (slab === undefined || slab.base + slab.end <= address) {
      throw new Error(`address ${address} is not among the sealed bytes in memory`);
    }
    return slab.bytes.subarray(address - slab.base, Math.min(slab.end, limit - slab.base));
  }

  /** Bytes [address, address + length) when they are in tail memory, draft included. The result object is reused. */
  resident(address: LogAddress, length: number): ResidentBytes | undefined {
    const slab = this.#slabOf(address, length);
    if (slab === undefined) return undefined;
    const found = this.#found;
    found.bytes = slab.bytes;
    found.view = slab.view;
    found.at = address - slab.base;
    return found;
  }

  /** Keeps the bytes until `turnBegan(untilTurn)`. False when they are not in tail memory. */
  pin(address: LogAddress, length: number, untilTurn: number): boolean {
    const slab = this.#slabOf(address, length);
    if (slab === undefined) return false;
    slab.pinnedBefore = untilTurn;
    return true;
  }

  /**
   * A reader had to go to the disk for this address. The budget grows if that could have helped. It does not start at its
   * limit, because new memory costs a page fault for every 4 KiB, and gives nothing to a follower or to consumers that keep up.
   */
  missed(address: LogAddress): void {
    const distance = this.entryAddress - address;
    if (distance > this.#tailBytesMax) return;
    this.#tailBytes = Math.max(this.#tailBytes, Math.min(2 * distance, this.#tailBytesMax));
  }

  useWholeBudget(): void {
    this.#tailBytes = this.#tailBytesMax;
  }

  #slabOf(address: LogAddress, length: number): Slab | undefined {
    const slabs = this.#slabs;
    for (let i = slabs.length - 1; i >= 0; i--) {
      const slab = slabs[i];
      if (address < slab.base) continue;
      const end = slab === this.#current ? this.position : slab.end;
      return address + length <= slab.base + end ? slab : undefined;
    }
    return undefined;
  }

  /** Moves the unfinished entry to the front of another slab with room for `length` more bytes. */
  #moveDraft(length: number): void {
    const used = this.position - this.#entryAt;
    const needed = used + length;
    if (needed > this.#entryBytesMax) {
      throw new RangeError(`an entry of ${needed} bytes is longer than entryBytesMax (${this.#entryBytesMax})`);
    }
    const old = this.#current;
    const slab = this.#slabFor(used, needed, this.base + this.#entryAt);
    slab.bytes.set(old.bytes.subarray(this.#entryAt, this.position));
    this.#slabs.push(slab);
    this.#current = slab;
    this.#entryAt = 0;
    this.position = used;
    this.bytes = slab.bytes;
    this.view = slab.view;
    this.base = slab.base;
    if (old.end === 0) this.#removeEmpty(old);
  }

  /** Removes a slab that held nothing but the draft. */
  #removeEmpty(slab: Slab): void {
    this.#slabs.splice(this.#slabs.indexOf(slab), 1);
    this.#heldBytes -= slab.bytes.length;
  }

  #slabFor(used: number, needed: number, base: LogAddress): Slab {
    if (needed > this.#slabBytes) {
      const doubled = Math.ceil(Math.max(needed, 2 * used) / this.#slabBytes) * this.#slabBytes;
      return this.#newSlab(Math.min(doubled, this.#entryBytesMax), base);
    }
    const spare = this.#spare;
    if (spare === null) return this.#newSlab(this.#slabBytes, base);
    this.#spare = null;
    spare.base = base;
    spare.end = 0;
    return spare;
  }

  /** Sets the oldest slab aside for the next move, when a new one would exceed the budget. */
  #setAside(): void {
    while (this.#spare === null && this.#heldBytes + this.#slabBytes > this.#tailBytes && this.#oldestIsFree()) {
      const slab = this.#slabs.shift() as Slab;
      if (slab.bytes.length === this.#slabBytes) this.#spare = slab;
      else this.#heldBytes -= slab.bytes.length;
    }
  }

  #newSlab(length: number, base: LogAddress): Slab {
    const bytes = new Uint8Array(length);
    this.#heldBytes += length;
    return { bytes, view: new DataView(bytes.buffer), base, end: 0, pinnedBefore: 0 };
  }

  /** True when the oldest slab may be reused. The newest slab is never free, because the draft lies in it. */
  #oldestIsFree(): boolean {
    const oldest = this.#slabs[0];
    return oldest !== this.#current && oldest.base + oldest.end <= this.#durable && oldest.pinnedBefore <= this.#turn;
  }
}
