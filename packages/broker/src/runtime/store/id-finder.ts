/**
 * Finds the records that have the transactionIds of an operation.
 *
 * The index knows ids only by their fingerprints; the stored id decides. The finder takes some thousand ids at a time.
 * First it looks up the places of the records with their fingerprints, then it reads the ids of these records in the
 * order of the log, and nothing else of their blocks. So each page of the log is read once however many ids it holds,
 * large payloads and blocks cost nothing, and only the answer for each id stays in memory.
 */

import { type BlockReader, block, type Hasher, recordFlag } from '../../codec/mod.ts';
import { type BlockView, hasId, isMessageKey, messageIdBytes } from '../../core/mod.ts';
import { Room } from '../../platform/base/room.ts';
import type { BlockLocation, FoundId, Log, RecordIndex, ResidentBytes, Scheduler } from '../../platform/ports/mod.ts';
import { forEachAtOnce } from '../loop/at-once.ts';
import { type IdLookups, lookupCell, lookupState, type Place } from './id-lookups.ts';

export const finderLimits = {
  /** Ids taken at a time (a group), and groups that all operations together may have under way. */
  ids: 4096,
  groupsAtOnce: 4,
  /** Searches in the index, and reads of records, that one group runs at the same time. */
  searchesAtOnce: 8,
  readsAtOnce: 4,
  /** Memory for the lookups of operations with many ids; an operation that needs more gets all of it. */
  lookupBytes: 64 * 1024 * 1024,
  /** Milliseconds that an operation waits for its share of the memory before it is refused. */
  waitMs: 5000,
} as const;

/** The parts of the store that the finder uses. */
export interface FinderStore {
  readonly log: Log;
  readonly index: RecordIndex;
  readonly hasher: Hasher;
  readonly scheduler: Scheduler;
  /** Reads bytes of the log into memory, where they stay until the next turn of the loop. */
  load(address: number, length: number): Promise<void>;
  /** Reads a whole block and checks it. Rejects with StoreDamage when it is damaged. */
  readWhole(pid: number, place: BlockLocation): Promise<BlockReader>;
  /** False when the record was removed: its bytes may be gone, and only the fingerprint of its id is known. */
  isKept(slot: number, pid: number, offset: number): boolean;
  /** The error for a kept record that no block holds. */
  lost(pid: number, offset: number): Error;
}

/** There is no memory for so many lookups now. Nothing was done, and the operation can be repeated. */
export class NoRoomForLookups extends Error {
  override readonly name = 'NoRoomForLookups';
}

/**
 * Result of comparing a record's id in memory: `unread` = some bytes are not in memory, `odd` = the bytes are damaged.
 */
type Reading = 'it' | 'other' | 'unread' | 'odd';

/** Bytes of a record before its transactionId: flags, and the id's length. */
const idAt = 3;

/** Ids that may be out of order, in excess of those in order, before guessing by order ends. */
const missesMax = 16;

/**
 * Reads of one record after which its whole block is read and kept, because earlier bytes may leave memory meanwhile.
 */
const readsPerRecord = 3;

/** A copy of the message id that the selected record stores; null = it stores none. */
export function storedIdOf({ bytes, messageIdStart: start }: BlockView): Uint8Array | null {
  return start < 0 ? null : new Uint8Array(bytes.subarray(start, start + messageIdBytes));
}

export class IdFinder {
  readonly #store: FinderStore;
  readonly #room = new Room(finderLimits.lookupBytes);
  readonly #groups = new Room(finderLimits.groupsAtOnce);
  /** The bytes that the last comparison did not find in memory. */
  #missedAt = 0;
  #missedLength = 0;

  constructor(store: FinderStore) {
    this.#store = store;
  }

  /** Looks up all open ids. Rejects with NoRoomForLookups, StoreDamage or an error of the disk. */
  async answer(ids: IdLookups): Promise<void> {
    if (ids.postponedBytes > 0) await this.#takeShare(ids);
    const { generation } = this.#store.index;
    const open = ids.takeOpen();
    // Blocks may have moved to a pack since the decision.
    if (ids.placedIn < generation) for (const row of open) ids.cells[row * lookupCell.stride + lookupCell.address] = 0;
    ids.placedIn = Number.POSITIVE_INFINITY;
    for (let from = 0; from < open.length; from += finderLimits.ids) {
      // Operations alternate by groups: an operation with few ids does not wait for all groups of one with a million.
      await this.#groups.take(1);
      try {
        await this.#answerSome(ids, open.slice(from, from + finderLimits.ids));
      } finally {
        this.#groups.give(1);
      }
    }
    ids.generation = generation;
  }

  async #answerSome(ids: IdLookups, rows: readonly number[]): Promise<void> {
    const { scheduler } = this.#store;
    const sequence = new Sequence(ids, rows);
    await forEachAtOnce(scheduler, rows, finderLimits.searchesAtOnce, (row) => this.#search(ids, row, sequence));
    const { cells } = ids;
    const addressOf = (row: number): number => cells[row * lookupCell.stride + lookupCell.address];
    const found = rows.filter((row) => addressOf(row) > 0).sort((a, b) => addressOf(a) - addressOf(b));
    await forEachAtOnce(scheduler, found, finderLimits.readsAtOnce, (row) => this.#compare(ids, row));
  }

  /** Called when the operation does not need its lookups any more. */
  release(ids: IdLookups): void {
    if (ids.share > 0) this.#room.give(ids.share);
    ids.share = 0;
  }

  async #takeShare(ids: IdLookups): Promise<void> {
    const share = ids.bytes + ids.postponedBytes;
    if (!(await this.#room.takeWithin(share, finderLimits.waitMs, this.#store.scheduler))) {
      throw new NoRoomForLookups(
        'no memory to look up so many transactionIds now, because others are being looked up: try again later',
      );
    }
    ids.share = share;
    ids.postponedBytes = 0;
  }

  /** Looks up the record with the fingerprint of the row's id. */
  #search(ids: IdLookups, row: number, sequence: Sequence): Promise<void> | undefined {
    const { cells, sinceUs } = ids;
    const at = row * lookupCell.stride;
    if (cells[at + lookupCell.address] > 0) return undefined;
    const pid = cells[at + lookupCell.pid];
    const high = cells[at + lookupCell.hashHigh];
    const low = cells[at + lookupCell.hashLow];
    const found = this.#store.index.peekId(pid, high, low, sinceUs);
    if (found === 'unread') return this.#searchFiles(ids, row, sequence);
    if (found === undefined) cells[at + lookupCell.state] = lookupState.absent;
    else this.#place(ids, row, found, found);
    return undefined;
  }

  /** Notes the place of a row's record, or that the record was removed. */
  #place(ids: IdLookups, row: number, found: FoundId, place: Place | undefined): void {
    const at = row * lookupCell.stride;
    const { cells } = ids;
    const isKept = this.#store.isKept(cells[at + lookupCell.slot], cells[at + lookupCell.pid], found.offset);
    ids.place(row, found, isKept ? place : undefined);
    if (!isKept) cells[at + lookupCell.state] = lookupState.removed;
  }

  async #searchFiles(ids: IdLookups, row: number, sequence: Sequence): Promise<void> {
    const { index } = this.#store;
    const { cells } = ids;
    const at = row * lookupCell.stride;
    const pid = cells[at + lookupCell.pid];
    const slot = cells[at + lookupCell.slot];
    const expected = sequence.offsetOf(row);
    if (expected >= 0) {
      const isThere = await this.#isAt(ids, row, expected);
      sequence.tried(isThere);
      if (isThere) return;
    }
    const high = cells[at + lookupCell.hashHigh];
    const low = cells[at + lookupCell.hashLow];
    const found = await index.loadId(pid, high, low, ids.sinceUs);
    if (found === undefined) {
      cells[at + lookupCell.state] = lookupState.absent;
      return;
    }
    // The index pages just read mostly contain the place of the block, too.
    const peeked = index.peekId(pid, high, low, ids.sinceUs);
    const place =
      typeof peeked === 'object' && peeked.offset === found.offset
        ? peeked
        : (index.find(slot, pid, found.offset) ?? (await index.load(slot, pid, found.offset)));
    this.#place(ids, row, found, place);
    if (cells[at + lookupCell.state] === lookupState.removed) return;
    if (place === undefined) throw this.#store.lost(pid, found.offset);
    sequence.found(row, found.offset);
  }

  /** True when the record at an offset has the fingerprint of the row's id; the row then refers to that record. */
  async #isAt(ids: IdLookups, row: number, offset: number): Promise<boolean> {
    const { index, load, log } = this.#store;
    const { cells } = ids;
    const at = row * lookupCell.stride;
    const pid = cells[at + lookupCell.pid];
    const slot = cells[at + lookupCell.slot];
    const known = index.find(slot, pid, offset);
    const place = known === undefined ? await index.load(slot, pid, offset) : { ...known };
    if (place === undefined || place.stampUs < ids.sinceUs) return false;
    const number = offset - place.firstOffset;
    const hashAt = place.address + block.tableAt + number * block.rowBytes + 4;
    await load(hashAt, 8);
    const hash = log.resident(hashAt, 8);
    if (hash === undefined || hash.view.getUint32(hash.at, true) !== cells[at + lookupCell.hashHigh]) return false;
    if (hash.view.getUint32(hash.at + 4, true) !== cells[at + lookupCell.hashLow]) return false;
    ids.place(row, { offset, stampUs: place.stampUs, index: number }, place);
    return true;
  }

  /** Compares the id of the record that was found with the row's id. */
  #compare(ids: IdLookups, row: number): Promise<void> | undefined {
    const reading = this.#read(ids, row);
    if (reading === 'unread' || reading === 'odd') return this.#compareLoaded(ids, row, reading);
    ids.cells[row * lookupCell.stride + lookupCell.state] = reading === 'it' ? lookupState.found : lookupState.other;
    return undefined;
  }

  async #compareLoaded(ids: IdLookups, row: number, first: Reading): Promise<void> {
    let reading = first;
    for (let reads = 0; reading === 'unread' && reads < readsPerRecord; reads++) {
      await this.#store.load(this.#missedAt, this.#missedLength);
      reading = this.#read(ids, row);
    }
    if (reading === 'unread' || reading === 'odd') {
      const { cells, texts } = ids;
      const at = row * lookupCell.stride;
      const index = cells[at + lookupCell.index];
      const pid = cells[at + lookupCell.pid];
      if (!this.#store.isKept(cells[at + lookupCell.slot], pid, cells[at + lookupCell.offset])) {
        cells[at + lookupCell.state] = lookupState.removed;
        return;
      }
      const whole = await this.#store.readWhole(pid, {
        address: cells[at + lookupCell.address],
        length: cells[at + lookupCell.length],
        firstOffset: cells[at + lookupCell.offset] - index,
        stampUs: cells[at + lookupCell.stampUs],
        count: cells[at + lookupCell.count],
      });
      reading = hasId(whole, index, texts, ids.textStart(row), ids.textStart(row + 1)) ? 'it' : 'other';
      const stored = reading === 'it' ? storedIdOf(whole) : null;
      if (stored !== null) ids.messageIds.set(row, stored);
    }
    ids.cells[row * lookupCell.stride + lookupCell.state] = reading === 'it' ? lookupState.found : lookupState.other;
  }

  /** Compares the id in memory. An id that differs is believed only when it matches its stored fingerprint. */
  #read(ids: IdLookups, row: number): Reading {
    const { cells, texts } = ids;
    const at = row * lookupCell.stride;
    const address = cells[at + lookupCell.address];
    const index = cells[at + lookupCell.index];
    // The row before it in the block's table tells where the record begins.
    const before = index === 0 ? 0 : block.rowBytes;
    const table = this.#resident(address + block.tableAt + index * block.rowBytes - before, before + block.rowBytes);
    if (table === undefined) return 'unread';
    const from = index === 0 ? 0 : table.view.getUint32(table.at, true);
    const to = table.view.getUint32(table.at + before, true);
    const high = table.view.getUint32(table.at + before + 4, true);
    const low = table.view.getUint32(table.at + before + 8, true);
    const dataAt = block.tableAt + cells[at + lookupCell.count] * block.rowBytes;
    // A compressed block is read whole too: its ends have the highest bit set.
    if (from + idAt > to || dataAt + to > cells[at + lookupCell.length]) return 'odd';
    const recordAt = address + dataAt + from;
    const textStart = ids.textStart(row);
    const textEnd = ids.textStart(row + 1);
    if (isMessageKey(texts, textStart, textEnd)) {
      const reading = this.#readMessageId(ids, row, recordAt, address + dataAt + to);
      const stored = ids.messageIds.get(row);
      if (reading !== 'it' || stored === undefined) return reading;
      // An id that differs has no fingerprint here to prove it: the block's checksum does.
      return isSame(stored, 0, texts, textStart + 1, textEnd) ? 'it' : 'odd';
    }
    const wanted = textEnd - textStart;
    let record = this.#resident(recordAt, Math.min(to - from, idAt + wanted));
    if (record === undefined) return 'unread';
    const length = record.view.getUint16(record.at + 1, true);
    if ((record.bytes[record.at] & recordFlag.transactionId) === 0 || from + idAt + length > to) return 'odd';
    if (length === wanted && isSame(record.bytes, record.at + idAt, texts, textStart, textEnd)) {
      const isStored = (record.bytes[record.at] & recordFlag.messageId) !== 0;
      return isStored ? this.#readMessageId(ids, row, recordAt, address + dataAt + to) : 'it';
    }
    if (length > wanted) record = this.#resident(recordAt, idAt + length);
    if (record === undefined) return 'unread';
    const { hasher } = this.#store;
    hasher.hash(record.bytes, record.at + idAt, record.at + idAt + length);
    return hasher.high === high && hasher.low === low ? 'other' : 'odd';
  }

  /** Notes the message id that the record [from, to) stores. */
  #readMessageId(ids: IdLookups, row: number, from: number, to: number): Reading {
    const start = this.#resident(from, idAt);
    if (start === undefined) return 'unread';
    const flags = start.bytes[start.at];
    if ((flags & recordFlag.messageId) === 0) return 'odd';
    const hasOwnId = (flags & recordFlag.transactionId) !== 0;
    let at = from + (hasOwnId ? idAt + start.view.getUint16(start.at + 1, true) : 1);
    if ((flags & recordFlag.traceId) !== 0) at += 16;
    if ((flags & recordFlag.producerSub) !== 0) {
      const subject = this.#resident(at, 2);
      if (subject === undefined) return 'unread';
      at += 2 + subject.view.getUint16(subject.at, true);
    }
    if (at + messageIdBytes > to) return 'odd';
    const id = this.#resident(at, messageIdBytes);
    if (id === undefined) return 'unread';
    ids.messageIds.set(row, new Uint8Array(id.bytes.subarray(id.at, id.at + messageIdBytes)));
    return 'it';
  }

  #resident(address: number, length: number): ResidentBytes | undefined {
    const found = this.#store.log.resident(address, length);
    if (found === undefined) {
      this.#missedAt = address;
      this.#missedLength = length;
    }
    return found;
  }
}

/**
 * Guesses offsets from the order of ids. Ids that are sent again mostly come in their first order. So, before pages of
 * the index are read from disk, the finder tries whether an id directly follows one of its partition that was found
 * before: index rows are ordered by fingerprint, and each id would cost its own page.
 */
class Sequence {
  readonly #ids: IdLookups;
  readonly #rows: readonly number[];
  /** Number of each row among those of its partition. */
  readonly #numbers = new Map<number, number>();
  /** By partition: offset of the last row found, less its number. */
  readonly #starts = new Map<number, number>();
  #hits = 0;
  #misses = 0;

  constructor(ids: IdLookups, rows: readonly number[]) {
    this.#ids = ids;
    this.#rows = rows;
  }

  /** The offset of an id if it keeps the order; −1 = unknown. */
  offsetOf(row: number): number {
    // In a search over all time, several records may have the id: only the index knows the newest.
    if (this.#starts.size === 0 || this.#ids.sinceUs <= 0 || this.#misses > this.#hits + missesMax) return -1;
    const start = this.#starts.get(this.#pidOf(row));
    return start === undefined ? -1 : start + this.#numberOf(row);
  }

  tried(isThere: boolean): void {
    if (isThere) this.#hits++;
    else this.#misses++;
  }

  found(row: number, offset: number): void {
    this.#starts.set(this.#pidOf(row), offset - this.#numberOf(row));
  }

  #pidOf(row: number): number {
    return this.#ids.cells[row * lookupCell.stride + lookupCell.pid];
  }

  #numberOf(row: number): number {
    if (this.#numbers.size === 0) {
      const counts = new Map<number, number>();
      for (const each of this.#rows) {
        const pid = this.#pidOf(each);
        const number = counts.get(pid) ?? 0;
        this.#numbers.set(each, number);
        counts.set(pid, number + 1);
      }
    }
    return this.#numbers.get(row) ?? 0;
  }
}

function isSame(a: Uint8Array, aStart: number, b: Uint8Array, bStart: number, bEnd: number): boolean {
  for (let p = aStart, q = bStart; q < bEnd; p++, q++) if (a[p] !== b[q]) return false;
  return true;
}
