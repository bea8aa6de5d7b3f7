/**
 * Blocks with links. Each message stores both of its IDs, so any run of them is a valid block by itself. A link stores the
 * place of its origin instead of a payload.
 */
import {
  hasMessageId,
  type ItemLinks,
  messageIdBytes,
  type PushItems,
  pushHash,
  pushSlice,
  writeIdBytes,
} from '../core/mod.ts';
import type { BlockReader } from './block-reader.ts';
import { block, blockFlag, originBytes, recordFlag, writeU64 } from './format.ts';
import { asciiBytes } from './json-writer.ts';
import { type BlockPlace, type RecordOutput, writeBlockHeader } from './record-layout.ts';

const idTextBytes = 36;
const hex = asciiBytes('0123456789abcdef');
const dash = 45;
const messageId = new Uint8Array(messageIdBytes);

function copy(target: Uint8Array, at: number, source: Uint8Array, start: number, end: number): number {
  if (end - start > 48) target.set(new Uint8Array(source.buffer, source.byteOffset + start, end - start), at);
  else for (let p = at, q = start; q < end; p++, q++) target[p] = source[q];
  return at + end - start;
}

function copySized(target: Uint8Array, at: number, source: Uint8Array, start: number, end: number): number {
  target[at] = end - start;
  target[at + 1] = (end - start) >>> 8;
  return copy(target, at + 2, source, start, end);
}

function writeIdText(target: Uint8Array, at: number): number {
  let p = at;
  target[p++] = idTextBytes;
  target[p++] = 0;
  for (let i = 0; i < messageIdBytes; i++) {
    if (i === 4 || i === 6 || i === 8 || i === 10) target[p++] = dash;
    target[p++] = hex[messageId[i] >>> 4];
    target[p++] = hex[messageId[i] & 15];
  }
  return p;
}

/** An upper bound for the bytes of an item in a block with links, without its payload. */
export function linkBytesMax({ slices, subject, links }: PushItems, item: number): number {
  const s = item * pushSlice.stride;
  const idStart = slices[s + pushSlice.idStart];
  const idBytes = idStart < 0 ? idTextBytes : slices[s + pushSlice.idEnd] - idStart;
  const headersBytes = slices[s + pushSlice.headersEnd] - slices[s + pushSlice.headersStart];
  const subjectBytes = (links?.origins[item]?.subject ?? subject)?.length ?? 0;
  // Flags, three lengths, trace ID and due stamp.
  return block.rowBytes + 31 + messageIdBytes + originBytes + idBytes + headersBytes + subjectBytes;
}

export function someAreLinks({ links }: PushItems, numbers: Int32Array): boolean {
  return numbers.some((item) => links?.origins[item] !== undefined);
}

/** For each item of a block, the ciphertext that is written in place of its payload, if there is one. */
export type SealedPayloads = readonly (Uint8Array | undefined)[] | null;

export function writeLinkBlock(
  { space, hasher }: RecordOutput,
  place: BlockPlace,
  items: PushItems,
  numbers: Int32Array,
  sealed: SealedPayloads,
): void {
  const { bytes: source, slices, hashes, messageIds } = items;
  const { identity, origins } = items.links as ItemLinks;
  let bytesMax = block.headerBytes;
  for (const item of numbers) {
    const s = item * pushSlice.stride;
    bytesMax += linkBytesMax(items, item);
    if (origins[item] === undefined) bytesMax += slices[s + pushSlice.payloadEnd] - slices[s + pushSlice.payloadStart];
  }
  for (const ciphertext of sealed ?? []) bytesMax += ciphertext?.length ?? 0;
  space.require(bytesMax);
  const { bytes, view, position: start } = space;
  const dataAt = start + block.tableAt + numbers.length * block.rowBytes;
  let blockFlags: number = blockFlag.hasLinks;
  let p = dataAt;
  for (let index = 0; index < numbers.length; index++) {
    const item = numbers[index];
    const s = item * pushSlice.stride;
    const origin = origins[item];
    if (messageIds && hasMessageId(messageIds, item)) {
      copy(messageId, 0, messageIds, item * messageIdBytes, (item + 1) * messageIdBytes);
    } else if (origin === undefined) writeIdBytes(messageId, 0, identity, place.stampUs, place.pid, index);
    else writeIdBytes(messageId, 0, identity, origin.originUs, origin.originPid, origin.index);
    const flagsAt = p++;
    let flags = recordFlag.transactionId | recordFlag.messageId;
    const ciphertext = sealed?.[index];
    if (origin?.isEncrypted ?? (ciphertext !== undefined || items.encrypted?.[item] === 1))
      flags |= recordFlag.encrypted;
    const idStart = slices[s + pushSlice.idStart];
    p = idStart < 0 ? writeIdText(bytes, p) : copySized(bytes, p, source, idStart, slices[s + pushSlice.idEnd]);
    if (idStart < 0) hasher.hash(bytes, p - idTextBytes, p);
    const row = start + block.tableAt + index * block.rowBytes;
    view.setUint32(row + 4, idStart < 0 ? hasher.high : hashes[item * pushHash.stride + pushHash.idHigh], true);
    view.setUint32(row + 8, idStart < 0 ? hasher.low : hashes[item * pushHash.stride + pushHash.idLow], true);
    const traceId = items.traceIds?.[item];
    if (traceId !== undefined) {
      flags |= recordFlag.traceId;
      p = copy(bytes, p, traceId, 0, traceId.length);
    }
    const { subject } = origin ?? items;
    if (subject) {
      flags |= recordFlag.producerSub;
      p = copySized(bytes, p, subject, 0, subject.length);
    }
    p = copy(bytes, p, messageId, 0, messageIdBytes);
    const due = items.due?.[item];
    if (due) {
      flags |= recordFlag.dueAt | (due > 0 ? recordFlag.dueIsDate : 0);
      blockFlags |= blockFlag.hasDue;
      writeU64(view, p, Math.abs(due));
      p += 8;
    }
    if (slices[s + pushSlice.headersEnd] > slices[s + pushSlice.headersStart]) {
      flags |= recordFlag.headers;
      p = copySized(bytes, p, source, slices[s + pushSlice.headersStart], slices[s + pushSlice.headersEnd]);
    }
    writeU64(view, p, origin?.originPid ?? 0);
    writeU64(view, p + 8, origin?.originOffset ?? 0);
    writeU64(view, p + 16, origin?.originUs ?? 0);
    p += originBytes;
    if (ciphertext !== undefined) p = copy(bytes, p, ciphertext, 0, ciphertext.length);
    else if (origin === undefined)
      p = copy(bytes, p, source, slices[s + pushSlice.payloadStart], slices[s + pushSlice.payloadEnd]);
    bytes[flagsAt] = flags;
    view.setUint32(row, p - dataAt, true);
  }
  writeBlockHeader(view, start, p, blockFlags, place, numbers.length);
  hasher.checksum(bytes, start + block.tableAt, p);
  view.setUint32(start + block.checksumAt, hasher.low, true);
  space.position = p;
}

export interface Payload {
  readonly bytes: Uint8Array;
  readonly payloadStart: number;
  readonly payloadEnd: number;
}

/** Stands in for the payload of a link whose origin is gone. */
export const lostPayload: Payload = { bytes: asciiBytes('null'), payloadStart: 0, payloadEnd: 4 };

/** Builds, in memory, a block of consecutive messages of a stored block, with their payloads filled in. */
export class ResolvedBlock {
  length: number = block.headerBytes;
  readonly #stored: BlockReader;
  readonly #from: number;
  readonly #parts: (Payload & { readonly start: number; readonly end: number })[] = [];

  constructor(stored: BlockReader, from: number) {
    this.#stored = stored;
    this.#from = from;
  }

  get count(): number {
    return this.#parts.length;
  }

  /** Adds the next message, which must be selected in the stored block. */
  add({ bytes, payloadStart, payloadEnd }: Payload): void {
    const stored = this.#stored;
    const start = stored.payloadEnd - stored.sizeOf(this.#from + this.count);
    this.#parts.push({ bytes, payloadStart, payloadEnd, start, end: stored.payloadStart });
    this.length += block.rowBytes + stored.payloadStart - start + payloadEnd - payloadStart;
  }

  write(bytes: Uint8Array, view: DataView, at: number): void {
    const stored = this.#stored;
    const place = { pid: stored.pid, firstOffset: stored.firstOffset + this.#from, stampUs: stored.stampUs };
    writeBlockHeader(view, at, at + this.length, blockFlag.hasLinks, place, this.count);
    const dataAt = at + block.tableAt + this.count * block.rowBytes;
    let p = dataAt;
    this.#parts.forEach((part, i) => {
      const flagsAt = p;
      p = copy(bytes, p, stored.bytes, part.start, part.end);
      p = copy(bytes, p, part.bytes, part.payloadStart, part.payloadEnd);
      if (part.bytes === lostPayload.bytes) bytes[flagsAt] &= ~recordFlag.encrypted;
      const row = at + block.tableAt + i * block.rowBytes;
      view.setUint32(row, p - dataAt, true);
      view.setUint32(row + 4, stored.hashHigh(this.#from + i), true);
      view.setUint32(row + 8, stored.hashLow(this.#from + i), true);
    });
  }
}
