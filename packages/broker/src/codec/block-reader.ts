/**
 * Reads block records in place, without copying or allocating. One reader serves many blocks: `open` selects a block,
 * `select` one of its records.
 *
 * Callers see only plain blocks. A compressed one is expanded when its bytes are first needed, so the header and the table cost nothing.
 */
import { type DeliveredPiece, linkFingerprint } from '../core/mod.ts';
import { CompressedParts, endOf, isCompressed } from './compressed-block.ts';
import { expandedBlock } from './expanded-blocks.ts';
import { block, blockFlag, originBytes, readU64, recordFlag } from './format.ts';

const noBytes = new Uint8Array(0);
const noView = new DataView(noBytes.buffer);

export class BlockReader {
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

  #storedBytes: Uint8Array = noBytes;
  #storedView: DataView = noView;
  #storedAt = 0;
  /** The plain block. `#bytes` is null while a compressed one is not expanded. */
  #bytes: Uint8Array | null = noBytes;
  #view: DataView = noView;
  #at = 0;
  #dataAt = 0;
  /** Bytes that a message id takes, with its fingerprint if it has one. */
  #messageIdBytes = 16;

  open(bytes: Uint8Array, view: DataView, at: number): this {
    this.#storedBytes = bytes;
    this.#storedView = view;
    this.#storedAt = at;
    this.pid = readU64(view, at + block.pidAt);
    this.firstOffset = readU64(view, at + block.firstOffsetAt);
    this.stampUs = readU64(view, at + block.stampAt);
    this.count = view.getUint32(at + block.countAt, true);
    this.originPid = 0;
    if (isCompressed(view, at)) {
      this.#bytes = null;
      this.#messageIdBytes = 16;
      this.hasLinks = false;
      return this;
    }
    this.#messageIdBytes = (view.getUint16(at + 6, true) & blockFlag.hasMessageKeys) === 0 ? 16 : 24;
    this.hasLinks = hasLinks(view, at);
    this.#use(bytes, view, at);
    return this;
  }

  #use(bytes: Uint8Array, view: DataView, at: number): Uint8Array {
    this.#bytes = bytes;
    this.#view = view;
    this.#at = at;
    this.#dataAt = at + block.tableAt + this.count * block.rowBytes;
    return bytes;
  }

  #expand(): Uint8Array {
    const { bytes, view } = expandedBlock(this.#storedBytes, this.#storedView, this.#storedAt);
    return this.#use(bytes, view, 0);
  }

  get bytes(): Uint8Array {
    return this.#bytes ?? this.#expand();
  }

  get view(): DataView {
    if (this.#bytes === null) this.#expand();
    return this.#view;
  }

  /** Index of the block record in `bytes`. */
  get at(): number {
    if (this.#bytes === null) this.#expand();
    return this.#at;
  }

  get length(): number {
    return this.view.getUint32(this.#at, true);
  }

  piece(fromIndex: number, toIndex: number): DeliveredPiece {
    return { bytes: this.#storedBytes, view: this.#storedView, at: this.#storedAt, fromIndex, toIndex };
  }

  hashHigh(index: number): number {
    return this.#storedView.getUint32(this.#storedAt + block.tableAt + index * block.rowBytes + 4, true);
  }

  hashLow(index: number): number {
    return this.#storedView.getUint32(this.#storedAt + block.tableAt + index * block.rowBytes + 8, true);
  }

  /** Size of a record with its ids and flags, as counted by limits on bytes. */
  sizeOf(index: number): number {
    return endOf(this.#storedView, this.#storedAt, index) - endOf(this.#storedView, this.#storedAt, index - 1);
  }

  /** In a stored block with links: true for a link with the stamp of its origin. That is a link's last field, so nothing is parsed. */
  isRoutedLink(index: number): boolean {
    const end = this.#dataAt + this.view.getUint32(this.at + block.tableAt + index * block.rowBytes, true);
    return readU64(this.view, end - 8) === this.stampUs;
  }

  /** Selects record `index` (0 … count − 1). */
  select(index: number): this {
    const bytes = this.#bytes ?? this.#expand();
    const view = this.#view;
    const row = this.#at + block.tableAt + index * block.rowBytes;
    let p = this.#dataAt + (index === 0 ? 0 : view.getUint32(row - block.rowBytes, true));
    this.payloadEnd = this.#dataAt + view.getUint32(row, true);
    const flags = bytes[p++];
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
const keyParts = new CompressedParts();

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
  if (isCompressed(view, at)) {
    const { keysAt, subjectAt } = keyParts.of(view, at);
    for (let p = keysAt, index = 0; p >= 0 && p < subjectAt; p += 8, index++) {
      const high = view.getUint32(p, true);
      const low = view.getUint32(p + 4, true);
      if (high !== 0 || low !== 0) visit(index, high, low);
    }
    return;
  }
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
export function recordBytes({ view, at, fromIndex, toIndex }: Omit<DeliveredPiece, 'bytes'>): number {
  return endOf(view, at, toIndex - 1) - endOf(view, at, fromIndex - 1);
}
