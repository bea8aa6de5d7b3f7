/**
 * Reads block records in place, without copying or allocating. One reader serves many blocks: `open` selects a block,
 * `select` one of its records.
 */
import { linkFingerprint } from '../core/mod.ts';
import { block, blockFlag, originBytes, readU64, recordFlag } from './format.ts';

const noBytes = new Uint8Array(0);
const noView = new DataView(noBytes.buffer);

export class BlockReader {
  bytes: Uint8Array = noBytes;
  view: DataView = noView;
  /** Index of the block record in `bytes`. */
  at = 0;
  length = 0;
  pid = 0;
  firstOffset = 0;
  stampUs = 0;
  count = 0;
  hasLinks = false;

  /** The fields from here on describe the selected record; starts and ends are indexes into `bytes`. */
  flags = 0;
  /** −1 when the record has no transactionId of its own. */
  idStart = -1;
  idEnd = -1;
  traceStart = -1;
  subjectStart = -1;
  subjectEnd = -1;
  messageIdStart = -1;
  /** Stamp before which the record is not delivered, as pushed; 0 = no delay. */
  dueUs = 0;
  /** Start of the headers, a JSON object; −1 when the record has none. */
  headersStart = -1;
  headersEnd = -1;
  payloadStart = 0;
  payloadEnd = 0;
  /** 0 unless the record is a link. */
  originPid = 0;
  originOffset = 0;
  originUs = 0;

  #dataAt = 0;
  /** Bytes that a message id takes, with its fingerprint if it has one. */
  #messageIdBytes = 16;

  open(bytes: Uint8Array, view: DataView, at: number): this {
    this.bytes = bytes;
    this.view = view;
    this.at = at;
    this.length = view.getUint32(at, true);
    this.pid = readU64(view, at + block.pidAt);
    this.firstOffset = readU64(view, at + block.firstOffsetAt);
    this.stampUs = readU64(view, at + block.stampAt);
    this.count = view.getUint32(at + block.countAt, true);
    this.#dataAt = at + block.tableAt + this.count * block.rowBytes;
    this.#messageIdBytes = (view.getUint16(at + 6, true) & blockFlag.hasMessageKeys) === 0 ? 16 : 24;
    this.hasLinks = hasLinks(view, at);
    this.originPid = 0;
    return this;
  }

  hashHigh(index: number): number {
    return this.view.getUint32(this.at + block.tableAt + index * block.rowBytes + 4, true);
  }

  hashLow(index: number): number {
    return this.view.getUint32(this.at + block.tableAt + index * block.rowBytes + 8, true);
  }

  /** Size of a record with its ids and flags, as counted by limits on bytes. */
  sizeOf(index: number): number {
    const row = this.at + block.tableAt + index * block.rowBytes;
    return this.view.getUint32(row, true) - (index === 0 ? 0 : this.view.getUint32(row - block.rowBytes, true));
  }

  /** In a stored block with links: true for a link with the stamp of its origin. That is a link's last field, so nothing is parsed. */
  isRoutedLink(index: number): boolean {
    const end = this.#dataAt + this.view.getUint32(this.at + block.tableAt + index * block.rowBytes, true);
    return readU64(this.view, end - 8) === this.stampUs;
  }

  /** Selects record `index` (0 … count − 1). */
  select(index: number): this {
    const view = this.view;
    const row = this.at + block.tableAt + index * block.rowBytes;
    let p = this.#dataAt + (index === 0 ? 0 : view.getUint32(row - block.rowBytes, true));
    this.payloadEnd = this.#dataAt + view.getUint32(row, true);
    const flags = this.bytes[p++];
    this.flags = flags;
    if ((flags & recordFlag.transactionId) !== 0) {
      const length = view.getUint16(p, true);
      this.idStart = p + 2;
      this.idEnd = this.idStart + length;
      p = this.idEnd;
    } else {
      this.idStart = -1;
      this.idEnd = -1;
    }
    if ((flags & recordFlag.traceId) !== 0) {
      this.traceStart = p;
      p += 16;
    } else this.traceStart = -1;
    if ((flags & recordFlag.producerSub) !== 0) {
      const length = view.getUint16(p, true);
      this.subjectStart = p + 2;
      this.subjectEnd = this.subjectStart + length;
      p = this.subjectEnd;
    } else {
      this.subjectStart = -1;
      this.subjectEnd = -1;
    }
    if ((flags & recordFlag.messageId) !== 0) {
      this.messageIdStart = p;
      p += this.#messageIdBytes;
    } else this.messageIdStart = -1;
    if ((flags & recordFlag.dueAt) !== 0) {
      this.dueUs = readU64(view, p);
      p += 8;
    } else this.dueUs = 0;
    if ((flags & recordFlag.headers) !== 0) {
      this.headersStart = p + 2;
      this.headersEnd = p + 2 + view.getUint16(p, true);
      p = this.headersEnd;
    } else {
      this.headersStart = -1;
      this.headersEnd = -1;
    }
    if (this.hasLinks) {
      this.originPid = readU64(view, p);
      this.originOffset = readU64(view, p + 8);
      this.originUs = readU64(view, p + 16);
      p += originBytes;
    }
    this.payloadStart = p;
    return this;
  }
}

export function hasLinks(view: DataView, at: number): boolean {
  return (view.getUint16(at + 6, true) & blockFlag.hasLinks) !== 0;
}

const keyReader = new BlockReader();

/**
 * Passes on the second fingerprints of the block at `at`: those of the message ids that it stores beside another
 * transactionId, and those of the links that were made after their origin's push.
 */
export function visitMessageKeys(
  bytes: Uint8Array,
  view: DataView,
  at: number,
  visit: (index: number, hashHigh: number, hashLow: number) => void,
): void {
  if (hasLinks(view, at)) visitLateLinks(keyReader.open(bytes, view, at), visit);
  if ((view.getUint16(at + 6, true) & blockFlag.hasMessageKeys) === 0) return;
  const reader = keyReader.open(bytes, view, at);
  for (let index = 0; index < reader.count; index++) {
    const { messageIdStart } = reader.select(index);
    if (messageIdStart < 0) continue;
    const high = view.getUint32(messageIdStart + 16, true);
    const low = view.getUint32(messageIdStart + 20, true);
    if (high !== 0 || low !== 0) visit(index, high, low);
  }
}

function visitLateLinks(reader: BlockReader, visit: (index: number, hashHigh: number, hashLow: number) => void): void {
  for (let index = 0; index < reader.count; index++) {
    if (reader.isRoutedLink(index)) continue;
    const { bytes, messageIdStart: at } = reader.select(index);
    const high = reader.hashHigh(index);
    const low = reader.hashLow(index);
    // An erased or lost link has no fingerprint at all.
    if (at < 0 || (high === 0 && low === 0)) continue;
    visit(index, linkFingerprint(high, bytes, at), linkFingerprint(low, bytes, at));
  }
}

/** Size of the records fromIndex (inclusive) to toIndex (exclusive) of the block at `at`, with their ids and flags. */
export function recordBytes(piece: {
  readonly view: DataView;
  readonly at: number;
  readonly fromIndex: number;
  readonly toIndex: number;
}): number {
  const endOf = (index: number): number =>
    index < 0 ? 0 : piece.view.getUint32(piece.at + block.tableAt + index * block.rowBytes, true);
  return endOf(piece.toIndex - 1) - endOf(piece.fromIndex - 1);
}
