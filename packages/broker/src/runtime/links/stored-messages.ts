/** Turns stored messages back into push items that link to their payloads. */
import { ByteWriter, hashPushItems, recordFlag } from '../../codec/mod.ts';
import {
  type BlockView,
  type BrokerIdentity,
  messageIdBytes,
  type Origin,
  type PushItems,
  pushHash,
  pushSlice,
  writeIdBytes,
} from '../../core/mod.ts';
import type { Session } from '../loop/session.ts';
import { utf8 } from '../loop/text.ts';
import { messageIdOf } from '../reads/record-view.ts';

export interface StoredMessage extends Origin {
  readonly messageId: Uint8Array;
  readonly transactionId: Uint8Array;
  readonly traceId: Uint8Array | undefined;
  readonly headers: Uint8Array;
  /** For filters; it is not stored again. */
  readonly payload: Uint8Array;
  /** The payload is stored after all, as that of an ordinary message. */
  readonly isCopy?: true;
}

const noBytes = new Uint8Array(0);

/** Copies a message out of a block. A link keeps its origin, so links never form chains. */
export function copyMessage(identity: BrokerIdentity, block: BlockView, offset: number): StoredMessage {
  const index = offset - block.firstOffset;
  block.select(index);
  const start = block.payloadEnd - block.sizeOf(index);
  const bytes = new Uint8Array(block.bytes.subarray(start, block.payloadEnd));
  const part = (from: number, to: number) => (from < 0 ? undefined : bytes.subarray(from - start, to - start));
  const { messageIdStart, traceStart } = block;
  const messageId = part(messageIdStart, messageIdStart + messageIdBytes) ?? new Uint8Array(messageIdBytes);
  if (messageIdStart < 0) writeIdBytes(messageId, 0, identity, block.stampUs, block.pid, index);
  const isLink = block.originPid !== 0;
  return {
    originPid: isLink ? block.originPid : block.pid,
    originOffset: isLink ? block.originOffset : offset,
    originUs: isLink ? block.originUs : block.stampUs,
    index,
    isEncrypted: (block.flags & recordFlag.encrypted) !== 0,
    subject: part(block.subjectStart, block.subjectEnd) ?? null,
    messageId,
    transactionId: part(block.idStart, block.idEnd) ?? utf8(messageIdOf(identity, block, index)),
    traceId: part(traceStart, traceStart + 16),
    headers: part(block.headersStart, block.headersEnd) ?? noBytes,
    payload: bytes.subarray(block.payloadStart - start),
  };
}

/** Items that link to `messages`. With `sent`, those are its items, and the ones without a message stay as they are. */
export function linkItems(
  { state, hasher }: Session,
  messages: readonly (StoredMessage | undefined)[],
  sent?: PushItems,
): PushItems {
  const count = sent?.count ?? messages.length;
  const slices = sent?.slices.slice() ?? new Int32Array(count * pushSlice.stride);
  const messageIds = new Uint8Array(count * messageIdBytes);
  const traceIds = [...(sent?.traceIds ?? [])];
  const writer = new ByteWriter(512);
  writer.raw(sent?.bytes ?? noBytes);
  const put = (item: number, field: number, bytes: Uint8Array): void => {
    slices[item * pushSlice.stride + field] = writer.length;
    writer.raw(bytes);
    slices[item * pushSlice.stride + field + 1] = writer.length;
  };
  for (const [item, message] of messages.entries()) {
    if (message === undefined) continue;
    put(item, pushSlice.idStart, message.transactionId);
    put(item, pushSlice.headersStart, message.headers);
    put(item, pushSlice.payloadStart, message.payload);
    messageIds.set(message.messageId, item * messageIdBytes);
    traceIds[item] = message.traceId;
  }
  const hashes = new Uint32Array(count * pushHash.stride);
  const links = {
    identity: state.identity,
    origins: messages.map((message) => (message?.isCopy ? undefined : message)),
    copied: messages.map((message) => (message?.isCopy ? message : undefined)),
  };
  const encrypted = Uint8Array.from({ length: count }, (_, item) => Number(messages[item]?.isEncrypted ?? false));
  const items = { ...sent, bytes: writer.bytes, count, slices, hashes, messageIds, traceIds, links, encrypted };
  hashPushItems(items, hasher);
  return items;
}
