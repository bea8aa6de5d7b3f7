/**
 * A block that holds its messages as the client compressed them. The leader checks the content once. Replication, indexing, packing
 * and a pop of the whole block copy the frame, and read only the table. Any other reader gets a plain block from `BlockReader`.
 *
 * The header is that of a plain block (format.ts), with the version 2:
 *
 *   40 count × { u32 end, u32 hashHigh, u32 hashLow }   end: as in the plain block, plus `block.compressedBit`
 *      u32 count | u8 flags | u16 length of the producer | u32 length of the frame | u32 length of its content
 *      [count × { u32 high, u32 low }: fingerprints of the message ids, as in a plain block] | producer | frame | zeros
 *
 * The checksum does not cover the header. So each row says that the block is compressed, and the count is repeated.
 */
import { assert, hasMessageId, messageIdBytes, type PushItems, pushFrame, pushHash, pushSlice } from '../core/mod.ts';
import { BinaryReader, noTools } from './binary-reader.ts';
import { block, recordFlag } from './format.ts';
import { framedItem, isUuid7, itemFlag, readHeaders } from './framed-items.ts';
import { ByteWriter } from './json-writer.ts';
import { fingerprintMessageId } from './message-fingerprint.ts';
import { type RecordOutput, recordVersion, writeBlockHeader } from './record-layout.ts';
import { discard, packZstd, unpackWholeZstd } from './zstd.ts';

export const compressedBlockVersion = 2;

const facts = { countAt: 0, flagsAt: 4, subjectBytesAt: 5, frameBytesAt: 7, contentBytesAt: 11, bytes: 15 } as const;
const flag = {
  hasMessageKeys: 1,
  /** Every message has both its IDs, and neither headers nor a producer. Any client of Queen MQ then gets all it needs from the frame. */
  isComplete: 2,
} as const;
const keyBytes = 8;
/** After the frame, so that it still fits when messages are blanked in it. */
const spareBytes = 32;

/** Repair puts a placeholder of this size, with its row, in the place of each lost message. */
const messageBytesMin = block.rowBytes + 2;

/** The parts of a compressed block, as indexes into its bytes. One object serves many blocks. */
export class CompressedParts {
  isComplete = false;
  contentBytes = 0;
  /** −1 = there are none. */
  keysAt = -1;
  subjectAt = 0;
  frameAt = 0;
  frameEnd = 0;
  #factsAt = 0;

  of(view: DataView, at: number): this {
    const count = view.getUint32(at + block.countAt, true);
    const factsAt = at + block.tableAt + count * block.rowBytes;
    const flags = view.getUint8(factsAt + facts.flagsAt);
    const hasKeys = (flags & flag.hasMessageKeys) !== 0;
    this.#factsAt = factsAt;
    this.contentBytes = view.getUint32(factsAt + facts.contentBytesAt, true);
    this.isComplete = (flags & flag.isComplete) !== 0;
    this.keysAt = hasKeys ? factsAt + facts.bytes : -1;
    this.subjectAt = factsAt + facts.bytes + (hasKeys ? count * keyBytes : 0);
    this.frameAt = this.subjectAt + view.getUint16(factsAt + facts.subjectBytesAt, true);
    this.frameEnd = this.frameAt + view.getUint32(factsAt + facts.frameBytesAt, true);
    return this;
  }

  /** The items of the frame, in memory of their own. */
  content(bytes: Uint8Array): Uint8Array {
    const content = unpackWholeZstd(bytes.subarray(this.frameAt, this.frameEnd), this.contentBytes);
    assert(content !== undefined, 'a stored frame was decompressed before it was stored');
    return content;
  }

  /** A copy of the block at `at` with another content. It has the same length, unless the frame needs more at the highest level. */
  withContent(bytes: Uint8Array, view: DataView, at: number, content: Uint8Array): Uint8Array {
    let frame = content;
    for (const level of [3, 9, 19]) {
      frame = packZstd(content, level);
      if (this.frameAt - at + frame.length <= view.getUint32(at, true)) break;
    }
    const copy = new Uint8Array(Math.max(view.getUint32(at, true), this.frameAt - at + frame.length));
    copy.set(bytes.subarray(at, this.frameAt));
    copy.set(frame, this.frameAt - at);
    const copyView = new DataView(copy.buffer);
    copyView.setUint32(0, copy.length, true);
    copyView.setUint32(this.#factsAt - at + facts.frameBytesAt, frame.length, true);
    copyView.setUint32(this.#factsAt - at + facts.contentBytesAt, content.length, true);
    return copy;
  }
}

const parts = new CompressedParts();

export function isCompressed(view: DataView, at: number): boolean {
  return view.getUint32(at + block.tableAt, true) >= block.compressedBit;
}

/** Where a record ends in the data of its block, in the plain form; 0 for the index −1. */
export function endOf(view: DataView, at: number, index: number): number {
  return index < 0 ? 0 : view.getInt32(at + block.tableAt + index * block.rowBytes, true) & 0x7fff_ffff;
}

/** True if the count in the header is the one that the checksum covers. `dataAt`: where the table ends by that count. */
export function hasItsCount(view: DataView, at: number, dataAt: number, length: number): boolean {
  const count = view.getUint32(at + block.countAt, true);
  return dataAt + facts.bytes <= length && view.getUint32(at + dataAt + facts.countAt, true) === count;
}

/**
 * The row in `items.frames` of the frame that holds exactly the items `numbers[from, from + count)`, as they are to be stored; else −1.
 * A decision may have left out a duplicate, or replaced a message id.
 */
export function frameOf(items: PushItems, numbers: Int32Array, from: number, count: number): number {
  const { frames, bytes, slices, messageIds } = items;
  if (frames === undefined || items.due || items.traceIds || items.links || items.encrypted) return -1;
  if (items.subject?.length === 0) return -1;
  const row = frameBefore(frames, slices[numbers[from] * pushSlice.stride + pushSlice.payloadStart]);
  if (frames[row + pushFrame.count] !== count) return -1;
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const ids = messageIds && new DataView(messageIds.buffer, messageIds.byteOffset, messageIds.length);
  let at = frames[row + pushFrame.contentStart];
  for (let i = from; i < from + count; i++) {
    const item = numbers[i];
    const sentAt = at + framedItem.messageIdAt;
    at += 4 + view.getUint32(at, true);
    if (slices[item * pushSlice.stride + pushSlice.payloadEnd] !== at) return -1;
    const hasId = messageIds != null && hasMessageId(messageIds, item);
    if (hasId !== isUuid7(bytes, sentAt)) return -1;
    for (let p = 0; ids && hasId && p < messageIdBytes; p += 4)
      if (ids.getInt32(item * messageIdBytes + p, true) !== view.getInt32(sentAt + p, true)) return -1;
  }
  return row;
}

/** The row of the last frame whose content begins before `position`, or of the first. */
function frameBefore(frames: Int32Array, position: number): number {
  let low = 0;
  for (let high = frames.length / pushFrame.stride - 1; low < high;) {
    const middle = (low + high + 1) >>> 1;
    if (frames[middle * pushFrame.stride + pushFrame.contentStart] < position) low = middle;
    else high = middle - 1;
  }
  return low * pushFrame.stride;
}

/** Appends the items `numbers[from, from + count)` as one block. `frameRow`: the result of `frameOf`. */
export function writeCompressedBlock(
  { space, hasher }: RecordOutput,
  pid: number,
  firstOffset: number,
  stampUs: number,
  items: PushItems,
  numbers: Int32Array,
  from: number,
  frameRow: number,
): void {
  const { bytes: source, slices, hashes, messageIds, subject } = items;
  const frames = items.frames as Int32Array;
  const count = frames[frameRow + pushFrame.count];
  const contentStart = frames[frameRow + pushFrame.contentStart];
  const frame = source.subarray(frames[frameRow + pushFrame.start], frames[frameRow + pushFrame.end]);
  const subjectBytes = subject?.length ?? 0;
  space.require(
    block.headerBytes + count * (block.rowBytes + keyBytes) + facts.bytes + subjectBytes + frame.length + spareBytes,
  );
  const { bytes: target, view, position: start } = space;
  const factsAt = start + block.tableAt + count * block.rowBytes;
  const keysAt = factsAt + facts.bytes;
  let flags: number = subject ? 0 : flag.isComplete;
  let plainEnd = 0;
  let itemAt = contentStart;
  for (let i = 0, row = start + block.tableAt; i < count; i++, row += block.rowBytes) {
    const item = numbers[from + i];
    const s = item * pushSlice.stride;
    const hasId = messageIds != null && hasMessageId(messageIds, item);
    const idBytes = slices[s + pushSlice.idEnd] - slices[s + pushSlice.idStart];
    const headersBytes = slices[s + pushSlice.headersEnd] - slices[s + pushSlice.headersStart];
    plainEnd +=
      1 + textBytes(idBytes) + textBytes(subjectBytes) + (hasId ? messageIdBytes : 0) + textBytes(headersBytes);
    plainEnd += slices[s + pushSlice.payloadEnd] - slices[s + pushSlice.payloadStart];
    const hasHeaders = source[itemAt + framedItem.flagsAt] !== 0;
    itemAt = slices[s + pushSlice.payloadEnd];
    view.setUint32(row, plainEnd + block.compressedBit, true);
    view.setUint32(row + 4, hashes[item * pushHash.stride + pushHash.idHigh], true);
    view.setUint32(row + 8, hashes[item * pushHash.stride + pushHash.idLow], true);
    if (!hasId || idBytes === 0 || hasHeaders) flags &= ~flag.isComplete;
    const hasKey = hasId && fingerprintMessageId(hasher, items, messageIds, item);
    if (hasKey) flags |= flag.hasMessageKeys;
    view.setUint32(keysAt + i * keyBytes, hasKey ? hasher.high : 0, true);
    view.setUint32(keysAt + i * keyBytes + 4, hasKey ? hasher.low : 0, true);
  }
  view.setUint32(factsAt + facts.countAt, count, true);
  view.setUint8(factsAt + facts.flagsAt, flags);
  view.setUint16(factsAt + facts.subjectBytesAt, subjectBytes, true);
  view.setUint32(factsAt + facts.frameBytesAt, frame.length, true);
  view.setUint32(factsAt + facts.contentBytesAt, itemAt - contentStart, true);
  const subjectAt = keysAt + ((flags & flag.hasMessageKeys) === 0 ? 0 : count * keyBytes);
  if (subject) target.set(subject, subjectAt);
  target.set(frame, subjectAt + subjectBytes);
  const frameEnd = subjectAt + subjectBytes + frame.length;
  const end = Math.max(frameEnd + spareBytes, start + block.headerBytes + count * messageBytesMin);
  target.fill(0, frameEnd, end);
  writeBlockHeader(view, start, end, 0, { pid, firstOffset, stampUs }, count);
  view.setUint8(start + 5, compressedBlockVersion);
  hasher.checksum(target, start + block.tableAt, end);
  view.setUint32(start + block.checksumAt, hasher.low, true);
  space.position = end;
}

/** What an optional text of this length takes in a plain block. */
function textBytes(length: number): number {
  return length === 0 ? 0 : 2 + length;
}

const plain = new ByteWriter();

/** The plain block with the same messages. It is for readers only: it has neither a checksum nor fingerprints of message ids. */
export function expand(bytes: Uint8Array, view: DataView, at: number): Uint8Array {
  const { subjectAt, frameAt } = parts.of(view, at);
  const content = parts.content(bytes);
  const reader = new BinaryReader(content, noTools);
  const count = view.getUint32(at + block.countAt, true);
  const dataAt = block.tableAt + count * block.rowBytes;
  plain.reset();
  plain.copy(bytes, at, at + dataAt);
  for (let index = 0; index < count; index++) {
    const end = reader.u32() + reader.at;
    const hasHeaders = (reader.u8() & itemFlag.headers) !== 0;
    const messageIdAt = reader.skip(messageIdBytes);
    const idBytes = reader.u16();
    const idAt = reader.skip(idBytes);
    const headers = hasHeaders ? readHeaders(reader) : null;
    const hasId = isUuid7(content, messageIdAt);
    plain.byte(
      (idBytes > 0 ? recordFlag.transactionId : 0) |
        (frameAt > subjectAt ? recordFlag.producerSub : 0) |
        (hasId ? recordFlag.messageId : 0) |
        (headers === null ? 0 : recordFlag.headers),
    );
    if (idBytes > 0) plain.copy(content, idAt - 2, idAt + idBytes);
    if (frameAt > subjectAt) writeText(bytes.subarray(subjectAt, frameAt));
    if (hasId) plain.copy(content, messageIdAt, messageIdAt + messageIdBytes);
    if (headers !== null) writeText(encoder.encode(headers));
    plain.copy(content, reader.skip(end - reader.at), end);
    assert(plain.length - dataAt === endOf(view, at, index), 'the table of a compressed block has the plain sizes');
  }
  discard(content);
  const expanded = plain.take();
  const expandedView = new DataView(expanded.buffer, expanded.byteOffset, expanded.length);
  expandedView.setUint32(0, expanded.length, true);
  expandedView.setUint8(5, recordVersion);
  for (let index = 0; index < count; index++)
    expandedView.setUint32(block.tableAt + index * block.rowBytes, endOf(view, at, index), true);
  return expanded;
}

const encoder = new TextEncoder();

function writeText(text: Uint8Array): void {
  plain.number(text.length, 2);
  plain.raw(text);
}

/**
 * A copy of the block whose first `count` messages keep only their message ids and their lengths. The caller sets its checksum.
 * Counts of bytes depend on the length of a block, and the rare copy that is longer makes them too low by that difference.
 */
export function withBlankItems(bytes: Uint8Array, view: DataView, at: number, count: number): Uint8Array {
  const content = parts.of(view, at).content(bytes);
  const contentView = new DataView(content.buffer, content.byteOffset, content.length);
  let start = 0;
  plain.reset();
  for (let index = 0; index < count; index++, start += 4 + contentView.getUint32(start, true)) {
    const messageIdAt = start + framedItem.messageIdAt;
    const keptBytes =
      1 + textBytes(parts.frameAt - parts.subjectAt) + (isUuid7(content, messageIdAt) ? messageIdBytes : 0);
    const spaces = endOf(view, at, index) - endOf(view, at, index - 1) - keptBytes;
    plain.number(framedItem.idAt - 4 + spaces, 4);
    plain.byte(0);
    plain.copy(content, messageIdAt, messageIdAt + messageIdBytes);
    plain.number(0, 2);
    plain.raw(new Uint8Array(spaces).fill(0x20));
  }
  plain.copy(content, start, content.length);
  const copy = parts.withContent(bytes, view, at, plain.take());
  for (let index = 0, row = block.tableAt; index < count; index++, row += block.rowBytes)
    copy.fill(0, row + 4, row + block.rowBytes);
  return copy;
}
