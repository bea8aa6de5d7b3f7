/**
 * The binary body of a push, as the client queen-mq sends it when its option `binary_push` is on. Layout as observed in
 * its release 2.6.0 for Python; texts and numbers as in binary-reader.ts:
 *
 *   "QPB1" | u8 flags | [u32 length of the unpacked rest, with flag 1] | u32 groups
 *   per group: queue | partition | u32 items
 *   per item:  [transactionId, with flag 4; empty: none] | u32 n, payload: one JSON text
 *
 * Flags: 1 = what follows the length is one zstd frame; 2 = the answer has counts only; 4 = items have transactionIds;
 * 8 = the items of each group are one zstd frame (`readFramedGroups`). Texts and payloads stay in the body, or in what it
 * unpacks to.
 */
import { limits } from '@lanemq/protocol';
import { messageIdBytes, type PushItems, type PushNames, pushHash, pushSlice } from '../core/mod.ts';
import { BadBinary, BinaryReader, type BinaryTools, noTools } from './binary-reader.ts';
import { isUuid7, itemFlag, readHeaders } from './framed-items.ts';
import { asciiBytes, ByteWriter } from './json-writer.ts';
import type { ScannedPush } from './push-items.ts';
import { discard } from './zstd.ts';
import { isPortableFrame, statedZstdSize } from './zstd-size.ts';

const magic = asciiBytes('QPB1');
const flagsAt = magic.length;
const groupsAt = flagsAt + 1;
const headerBytes = groupsAt + 4;
const flag = { packed: 1, counts: 2, transactionIds: 4, framed: 8 } as const;
const defaultPartition = asciiBytes('Default');

/** True for a body of this form. No JSON text begins with these bytes. */
export function isBinaryPush(body: Uint8Array): boolean {
  return body.length >= headerBytes && magic.every((byte, i) => body[i] === byte);
}

/** True when the client asks for counts instead of a result for each item. */
export function wantsPushCounts(body: Uint8Array): boolean {
  return (body[flagsAt] & flag.counts) !== 0;
}

/** Bytes to which the packed parts of a body unpack, as it states; 0 for a body without any, or a damaged one. */
export function unpackedPushBytes(body: Uint8Array): number {
  const flags = body[flagsAt];
  if ((flags & flag.packed) !== 0) return new DataView(body.buffer, body.byteOffset).getUint32(groupsAt, true);
  return (flags & flag.framed) === 0 ? 0 : unpackedGroupBytes(body, groupsAt);
}

/** The queue and partition of a body with one group, whose items are not looked at. Null for other bodies. */
export function soleGroupOf(body: Uint8Array): PushNames | null {
  const reader = new BinaryReader(body, noTools, groupsAt);
  if ((body[flagsAt] & flag.packed) !== 0 || reader.u32() !== 1) return null;
  try {
    const slices = Int32Array.of(reader.text('queue'), reader.at, reader.text('partition'), reader.at);
    const isDefault = slices[pushSlice.partitionStart] === slices[pushSlice.partitionEnd];
    return isDefault ? null : { bytes: body, slices, count: 1 };
  } catch (error) {
    if (error instanceof BadBinary) return null;
    throw error;
  }
}

/** Parses a body. The caller has checked `unpackedPushBytes`. */
export function scanBinaryPush(body: Uint8Array, tools: BinaryTools): ScannedPush {
  try {
    return { ok: true, items: readPush(body, tools) };
  } catch (error) {
    if (!(error instanceof BadBinary)) throw error;
    return { ok: false, message: `bad push body: ${error.message}` };
  }
}

function readPush(body: Uint8Array, tools: BinaryTools): PushItems {
  const flags = body[flagsAt];
  const isPacked = (flags & flag.packed) !== 0;
  const isFramed = (flags & flag.framed) !== 0;
  if (flags > 15 || (isPacked && isFramed)) throw new BadBinary(`it has the unknown flags ${flags}: send JSON`);
  if (isFramed) return { ...readFramedGroups(body, groupsAt, tools), traceIds: null };
  const bytes = isPacked ? unpackedRest(body, tools) : body;
  return readGroups(new BinaryReader(bytes, tools, isPacked ? 0 : groupsAt), (flags & flag.transactionIds) !== 0);
}

function unpackedRest(body: Uint8Array, { unpack }: BinaryTools): Uint8Array {
  const packed = body.subarray(headerBytes);
  const rest = unpack(packed, unpackedPushBytes(body));
  if (rest === undefined) throw new BadBinary('what follows its length is not one zstd frame of that length');
  return rest;
}

function readGroups(reader: BinaryReader, hasIds: boolean): PushItems {
  const items = new FoundItems();
  const groups = reader.u32();
  if (groups > limits.pushItemsMax) throw tooMany('groups');
  for (let i = 0; i < groups; i++) {
    items.begin(reader);
    const count = reader.u32();
    for (let j = 0; j < count; j++) {
      const idStart = hasIds ? reader.text('transactionId') : reader.at;
      const idEnd = reader.at;
      const payloadStart = reader.payload(reader.u32());
      items.add(reader, idStart, idEnd, payloadStart);
    }
  }
  if (!reader.isAtEnd) throw new BadBinary('there are bytes after the last group');
  return items.of(reader.bytes);
}

/**
 * Reads groups whose items are packed, from `at` to the end of the body:
 *
 *   u32 groups | per group: queue | partition | u32 items | u32 n, one zstd frame, which states its size
 *
 * framed-items.ts has the layout of the items in a frame. Throws BadBinary.
 */
export function readFramedGroups(body: Uint8Array, at: number, tools: BinaryTools): PushItems {
  const bytes = new Uint8Array(body.length + statedGroupBytes(body, at));
  bytes.set(body);
  const reader = new BinaryReader(bytes, tools, at, body.length);
  const items = new FoundItems();
  const frames: number[] = [];
  let end = body.length;
  const groups = reader.u32();
  for (let i = 0; i < groups; i++) {
    items.begin(reader);
    const count = reader.u32();
    const frame = reader.skip(reader.u32());
    const packed = bytes.subarray(frame, reader.at);
    const size = statedZstdSize(packed);
    const unpacked = size === undefined ? undefined : tools.unpack(packed, size);
    if (size === undefined || unpacked === undefined)
      throw new BadBinary(`the items of group ${i} are not one zstd frame that states its size`);
    bytes.set(unpacked, end);
    discard(unpacked);
    const framed = new BinaryReader(bytes, tools, end, end + size);
    const tracesBefore = items.traces;
    for (let j = 0; j < count; j++) readFramedItem(framed, items);
    if (items.traces === tracesBefore && isWorthKeeping(packed, size)) frames.push(end, count, frame, reader.at);
    end += size;
    if (!framed.isAtEnd) throw new BadBinary(`group ${i} has bytes after its last item`);
  }
  if (!reader.isAtEnd) throw new BadBinary('there are bytes after the last group');
  return frames.length === 0 ? items.of(bytes) : { ...items.of(bytes), frames: Int32Array.from(frames) };
}

/**
 * Each reader that needs single messages decompresses the whole frame. That has a fixed cost, which a small frame does not repay,
 * and would make a large one slow to consume one message at a time.
 */
const keptFrame = { contentBytesMin: 4096, contentBytesMax: 1024 * 1024 } as const;

function isWorthKeeping(frame: Uint8Array, contentBytes: number): boolean {
  const isInRange = contentBytes >= keptFrame.contentBytesMin && contentBytes <= keptFrame.contentBytesMax;
  return isInRange && frame.length < contentBytes && isPortableFrame(frame);
}

function readFramedItem(reader: BinaryReader, items: FoundItems): void {
  reader.item = items.count;
  const length = reader.u32();
  const start = reader.at;
  const flags = reader.u8();
  if ((flags & ~(itemFlag.traceId | itemFlag.headers)) !== 0)
    throw new BadBinary(`item ${items.count} has unknown flags`);
  const messageIdAt = reader.skip(messageIdBytes);
  if ((flags & itemFlag.traceId) !== 0) items.addTraceId(reader.bytes.slice(reader.skip(16), reader.at));
  const idStart = reader.text('transactionId');
  const idEnd = reader.at;
  const headers = (flags & itemFlag.headers) === 0 ? null : readHeaders(reader);
  const payloadBytes = start + length - reader.at;
  if (payloadBytes < 0) throw new BadBinary(`item ${items.count} is longer than it says`);
  items.addMessageId(reader.bytes, messageIdAt);
  items.add(reader, idStart, idEnd, reader.payload(payloadBytes));
  if (headers !== null) items.addHeaders(reader, headers);
}

/** Bytes to which the frames of all groups unpack, as they state; 0 when the groups are damaged. */
export function unpackedGroupBytes(body: Uint8Array, at: number): number {
  try {
    return statedGroupBytes(body, at);
  } catch (error) {
    if (error instanceof BadBinary) return 0;
    throw error;
  }
}

/** Like `unpackedGroupBytes`. Throws BadBinary when the groups are damaged. */
function statedGroupBytes(body: Uint8Array, at: number): number {
  const reader = new BinaryReader(body, noTools, at);
  let bytes = 0;
  const groups = reader.u32();
  if (groups > limits.pushItemsMax) throw tooMany('groups');
  for (let i = 0; i < groups; i++) {
    reader.skip(reader.u16());
    reader.skip(reader.u16());
    reader.skip(4);
    const start = reader.skip(reader.u32());
    bytes += statedZstdSize(body.subarray(start, reader.at)) ?? 0;
  }
  return bytes;
}

/** Bodies are read one at a time, and each takes a copy of its rows. */
const sharedRows = new Int32Array(1024 * pushSlice.stride);

/** The items found in a body, as slices of its bytes. */
class FoundItems {
  count = 0;
  /** Items with a traceId. */
  traces = 0;
  #rows = sharedRows;
  /** Empty = the items have no message ids. */
  #messageIds = new Uint8Array(0);
  #queueStart = 0;
  #queueEnd = 0;
  #partitionStart = 0;
  #partitionEnd = 0;
  #usesDefault = false;
  #traceIds: Uint8Array[] | null = null;
  /** Headers as JSON. They follow the body and the name of the default partition. */
  #headers: ByteWriter | null = null;

  /** Reads the names of the next group. */
  begin(reader: BinaryReader): void {
    reader.item = this.count;
    this.#queueStart = reader.text('queue');
    this.#queueEnd = reader.at;
    if (this.#queueStart === this.#queueEnd) throw new BadBinary(`item ${this.count} has an empty "queue"`);
    this.#partitionStart = reader.text('partition');
    this.#partitionEnd = reader.at;
  }

  /** Notes the message id at `at` for the item that is added next. One that is no UUIDv7 is left out: the broker makes one. */
  addMessageId(bytes: Uint8Array, at: number): void {
    if (!isUuid7(bytes, at)) return;
    const start = this.count * messageIdBytes;
    if (start >= this.#messageIds.length) {
      const larger = new Uint8Array(Math.max(128 * messageIdBytes, start * 2));
      larger.set(this.#messageIds);
      this.#messageIds = larger;
    }
    const ids = this.#messageIds;
    for (let i = 0; i < messageIdBytes; i++) ids[start + i] = bytes[at + i];
  }

  /** Adds an item of the group whose payload ends where the reader is. */
  add(reader: BinaryReader, idStart: number, idEnd: number, payloadStart: number): void {
    if (this.count === limits.pushItemsMax) throw tooMany('items');
    const row = this.count * pushSlice.stride;
    if (row === this.#rows.length) {
      const larger = new Int32Array(this.#rows.length * 2);
      larger.set(this.#rows);
      this.#rows = larger;
    }
    const rows = this.#rows;
    const isDefault = this.#partitionStart === this.#partitionEnd;
    this.#usesDefault ||= isDefault;
    rows[row + pushSlice.queueStart] = this.#queueStart;
    rows[row + pushSlice.queueEnd] = this.#queueEnd;
    rows[row + pushSlice.partitionStart] = isDefault ? reader.bytes.length : this.#partitionStart;
    rows[row + pushSlice.partitionEnd] = isDefault ? reader.bytes.length + defaultPartition.length : this.#partitionEnd;
    rows[row + pushSlice.idStart] = idStart === idEnd ? -1 : idStart;
    rows[row + pushSlice.idEnd] = idStart === idEnd ? -1 : idEnd;
    rows[row + pushSlice.payloadStart] = payloadStart;
    rows[row + pushSlice.payloadEnd] = reader.at;
    rows[row + pushSlice.headersStart] = 0;
    rows[row + pushSlice.headersEnd] = 0;
    this.count++;
    reader.item = this.count;
  }

  /** For the item that is added next. */
  addTraceId(traceId: Uint8Array): void {
    this.traces++;
    this.#traceIds ??= [];
    this.#traceIds[this.count] = traceId;
  }

  /** For the item that was added last. */
  addHeaders(reader: BinaryReader, json: string): void {
    const item = this.count - 1;
    this.#headers ??= new ByteWriter(1024);
    const start = this.#headers.length;
    this.#headers.text(json);
    const end = this.#headers.length;
    if (end - start > limits.headersBytesMax) {
      throw new BadBinary(`item ${item} has "headers" of more than ${limits.headersBytesMax} bytes`);
    }
    if (end > limits.bodyBytesMax) throw new BadBinary(`its headers exceed ${limits.bodyBytesMax} bytes as JSON`);
    const base = reader.bytes.length + defaultPartition.length;
    this.#rows[item * pushSlice.stride + pushSlice.headersStart] = base + start;
    this.#rows[item * pushSlice.stride + pushSlice.headersEnd] = base + end;
  }

  /** The items as a push. Only the name of the default partition and headers are added to the bytes, in a copy. */
  of(found: Uint8Array): PushItems {
    const { count } = this;
    let bytes = found;
    if (this.#usesDefault || this.#headers !== null) {
      const headers = this.#headers?.take() ?? [];
      bytes = new Uint8Array(found.length + defaultPartition.length + headers.length);
      bytes.set(found);
      bytes.set(defaultPartition, found.length);
      bytes.set(headers, found.length + defaultPartition.length);
    }
    const slices = this.#rows.slice(0, count * pushSlice.stride);
    const messageIds = this.#messageIds.length === 0 ? null : new Uint8Array(count * messageIdBytes);
    messageIds?.set(this.#messageIds.subarray(0, messageIds.length));
    const hashes = new Uint32Array(count * pushHash.stride);
    return {
      bytes,
      count,
      slices,
      isOwnPush: true,
      hashes,
      due: null,
      subject: null,
      messageIds,
      hasClientIds: messageIds !== null,
      traceIds: this.#traceIds,
    };
  }
}

function tooMany(what: string): BadBinary {
  return new BadBinary(`it has more than ${limits.pushItemsMax} ${what}`);
}
