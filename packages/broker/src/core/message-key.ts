/**
 * Message ids that are stored with their messages: those that clients made, and those that timers were promised. All others follow
 * from the place of the message (ids.ts), and nothing has to remember them.
 *
 * A stored id is looked up like a transactionId, as a key of its own form: 0xff and the 16 bytes of the id. No text in UTF-8 has the
 * byte 0xff, so no transactionId is ever taken for a message id, nor the other way round.
 */
import { type BrokerIdentity, type IdParts, readIdBytes, readUuid, shardOf } from './ids.ts';

export const messageIdBytes = 16;
/** Shortest time for which ids are kept, also when no queue has such a window: late acks name them. */
export const idsKeptUsMin = 900 * 1_000_000;
const mark = 0xff;
const keyBytes = 1 + messageIdBytes;

/** The key of the message id whose text is `bytes[start, end)`; null when that is no id. */
export function messageKeyOf(bytes: Uint8Array, start: number, end: number): Uint8Array | null {
  const key = new Uint8Array(keyBytes);
  key[0] = mark;
  return readUuid(bytes, start, end, key, 1) ? key : null;
}

/** Writes the key of the 16 bytes of an id at `at` into `key`. */
export function fillMessageKey(key: Uint8Array, ids: Uint8Array, at: number): void {
  key[0] = mark;
  for (let i = 0; i < messageIdBytes; i++) key[i + 1] = ids[at + i];
}

/** A key to fill. */
export function newMessageKey(): Uint8Array {
  return new Uint8Array(keyBytes);
}

export function isMessageKey(bytes: Uint8Array, start: number, end: number): boolean {
  return end - start === keyBytes && bytes[start] === mark;
}

/** True when an item was given an id: the byte with its version, 7, is never zero. */
export function hasMessageId(messageIds: Uint8Array, item: number): boolean {
  return messageIds[item * messageIdBytes + 6] !== 0;
}

/** Partitions that may be made before an id of theirs could be guessed. */
const nextPidsMax = 1_000_000;

const parts: IdParts = { stampUs: 0, number: 0, index: 0 };

/**
 * True when the 16 bytes at `at` could be an id that this broker makes, now or soon: from a client they are a claim to be another
 * message. Of ids that are made by chance, one in ten million looks like that.
 */
export function looksOwn(identity: BrokerIdentity, nextPid: number, ids: Uint8Array, at: number): boolean {
  if (!readIdBytes(identity, ids, at, parts)) return false;
  return shardOf(parts.number) === identity.shard && parts.number < nextPid + nextPidsMax;
}
