/**
 * Fills in the payloads of links, so that readers of blocks need not know about them. A stored block can refer to gigabytes,
 * so it is resolved in windows of a few messages.
 */
import { BlockReader, blankIdentity, lostPayload, ResolvedBlock } from '../../codec/mod.ts';
import { type BrokerState, isErased, isGone } from '../../core/mod.ts';
import type { BlockLocation } from '../../platform/ports/mod.ts';

const windowMessages = 64;
const windowBytes = 256 * 1024;
const scratchBytes = 1024 * 1024;
const cacheBytes = 16 * 1024 * 1024;
/** Memory of a cached block beyond its bytes. */
const entryBytes = 512;

export interface LinkStore {
  readonly state: BrokerState;
  /** Opens `reader` on the block that holds an offset, if it was written recently. */
  recent(slot: number, pid: number, offset: number, reader: BlockReader): BlockReader | undefined;
  find(slot: number, pid: number, offset: number): BlockLocation | undefined;
  locate(slot: number, pid: number, offset: number): Promise<BlockLocation>;
  /** A verified copy. */
  read(pid: number, place: BlockLocation): Promise<BlockReader>;
  /** The error for the link at `offset` if `error` reports corrupt data; else null. */
  asDamage(error: unknown, offset: number): Error | null;
}

function holdsOrigin({ pid, firstOffset, count }: BlockReader, { originPid, originOffset }: BlockReader): boolean {
  return pid === originPid && originOffset >= firstOffset && originOffset < firstOffset + count;
}

function hasRoom({ count, length }: ResolvedBlock): boolean {
  return count < windowMessages && length < windowBytes;
}

export class LinkResolver {
  readonly #store: LinkStore;
  readonly #origin = new BlockReader();
  #scratch = new Uint8Array(0);
  #scratchView = new DataView(this.#scratch.buffer);
  #used = 0;
  /** Blocks by address, least recently used first. Consecutive windows need the same ones. */
  readonly #cache = new Map<number, BlockReader>();
  #cachedBytes = 0;
  /** Readers of one queue tend to ask for the same origins at the same time. */
  readonly #reading = new Map<number, Promise<BlockReader>>();

  constructor(store: LinkStore) {
    this.#store = store;
  }

  /** Invalidates the results of `resolveRecent`. */
  reset(): void {
    this.#used = 0;
  }

  /** Reopens `stored` on a window from `offset`; undefined if the first payload is not in memory. */
  resolveRecent(stored: BlockReader, offset: number): BlockReader | undefined {
    const { state, recent } = this.#store;
    const window = new ResolvedBlock(stored, offset - stored.firstOffset);
    let origin: BlockReader | undefined;
    for (let index = offset - stored.firstOffset; index < stored.count && hasRoom(window); index++) {
      const { originPid, originOffset } = stored.select(index);
      if (originPid === 0) window.add(stored);
      else if (isGone(state, stored)) window.add(lostPayload);
      else {
        if (origin === undefined || !holdsOrigin(origin, stored)) {
          origin = recent(state.slotOf(originPid), originPid, originOffset, this.#origin);
        }
        if (origin === undefined) break;
        window.add(origin.select(originOffset - origin.firstOffset));
      }
    }
    if (window.count === 0) return undefined;
    if (window.length > scratchBytes) return openCopy(window, stored);
    if (this.#used + window.length > this.#scratch.length) {
      this.#scratch = new Uint8Array(scratchBytes);
      this.#scratchView = new DataView(this.#scratch.buffer);
      this.#used = 0;
    }
    const at = this.#used;
    this.#used += window.length;
    window.write(this.#scratch, this.#scratchView, at);
    return stored.open(this.#scratch, this.#scratchView, at);
  }

  /** A window from `offset`, which refers to `stored`. It ends before a corrupt payload, or rejects if that is the first. */
  async resolve(stored: BlockReader, offset: number): Promise<ResolvedBlock> {
    const { state, find, locate, asDamage } = this.#store;
    const window = new ResolvedBlock(stored, offset - stored.firstOffset);
    let origin: BlockReader | undefined;
    let readBytes = 0;
    for (let index = offset - stored.firstOffset; index < stored.count && hasRoom(window); index++) {
      const { originPid, originOffset } = stored.select(index);
      if (originPid !== 0 && !isGone(state, stored) && (origin === undefined || !holdsOrigin(origin, stored))) {
        if (readBytes > cacheBytes / 4) break;
        try {
          const slot = state.slotOf(originPid);
          origin =
            this.#cached(find(slot, originPid, originOffset)?.address ?? -1) ??
            (await this.stored(originPid, await locate(slot, originPid, originOffset)));
          readBytes += origin.length;
        } catch (error) {
          const damage = asDamage(error, offset);
          if (damage === null) throw error;
          if (window.count > 0) break;
          if (!isGone(state, stored)) throw damage;
        }
      }
      if (originPid === 0) window.add(stored);
      else if (origin === undefined || isGone(state, stored)) window.add(lostPayload);
      else window.add(origin.select(originOffset - origin.firstOffset));
    }
    return window;
  }

  /**
   * A copy of a window, with the messages before `offset` if they fit, for callers that walk backwards. Whatever shows a stored
   * message reads it here, so a link to an erased message looks at once as it will after the next erasure pass. Decisions use the
   * other windows, since a consumer may still ack such a link by its ID.
   */
  async resolveAround(stored: BlockReader, offset: number): Promise<BlockReader> {
    const before = (offset - stored.firstOffset) % windowMessages;
    const window = before === 0 ? null : await this.resolve(stored, offset - before).catch(() => null);
    const hasOffset = window !== null && window.count > before;
    const copy = openCopy(hasOffset ? window : await this.resolve(stored, offset), new BlockReader());
    for (let index = 0; index < copy.count; index++) {
      const { originPid, originOffset } = copy.select(index);
      if (originPid !== 0 && isErased(this.#store.state, originPid, originOffset)) blankIdentity(copy, index);
    }
    return copy;
  }

  #read(pid: number, place: BlockLocation): Promise<BlockReader> {
    const { address } = place;
    const reading =
      this.#reading.get(address) ?? this.#store.read(pid, place).finally(() => this.#reading.delete(address));
    this.#reading.set(address, reading);
    return reading;
  }

  has(address: number): boolean {
    return this.#cache.has(address);
  }

  #cached(address: number): BlockReader | undefined {
    const found = this.#cache.get(address);
    if (found === undefined) return undefined;
    this.#cache.delete(address);
    this.#cache.set(address, found);
    return new BlockReader().open(found.bytes, found.view, found.at);
  }

  /** A block as it is stored, through the cache. */
  async stored(pid: number, place: BlockLocation): Promise<BlockReader> {
    const { address } = place;
    const found = this.#cache.get(address) ?? (await this.#read(pid, place));
    if (!this.#cache.delete(address)) this.#cachedBytes += found.length + entryBytes;
    this.#cache.set(address, found);
    if (this.#cachedBytes > cacheBytes) this.#evict();
    return new BlockReader().open(found.bytes, found.view, found.at);
  }

  /** Frees many blocks at once, since finding the oldest entry of a Map walks over the deleted ones. */
  #evict(): void {
    for (const [oldest, { length }] of this.#cache) {
      // A block and its origin stay, however large they are.
      if (this.#cachedBytes <= cacheBytes * 0.75 || this.#cache.size <= 2) break;
      this.#cache.delete(oldest);
      this.#cachedBytes -= length + entryBytes;
    }
  }
}

function openCopy(window: ResolvedBlock, reader: BlockReader): BlockReader {
  const bytes = new Uint8Array(window.length);
  const view = new DataView(bytes.buffer);
  window.write(bytes, view, 0);
  return reader.open(bytes, view, 0);
}
