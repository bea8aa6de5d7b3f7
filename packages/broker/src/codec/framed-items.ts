/**
 * The items inside a zstd frame, as a client sends them (push-binary.ts), a compressed block stores them, and a pop delivers them:
 *
 *   item:    u32 bytes that follow | u8 flags | 16 bytes message id | [16 bytes traceId, flag 1] | u16 n, transactionId
 *            | [headers, flag 8] | payload: one JSON text
 *   headers: u16 bytes that follow | u16 count | per header: u8 n, name | u16 n, value
 *
 * The client makes the message id. Queen MQ's clients use its text as the transactionId of an item that was given none.
 */
import { BadBinary, type BinaryReader } from './binary-reader.ts';
import { textOf } from './utf8.ts';

export const itemFlag = { traceId: 1, headers: 8 } as const;

/** Positions in an item without a traceId. */
export const framedItem = { flagsAt: 4, messageIdAt: 5, idAt: 23 } as const;

/** True if the 16 bytes at `at` are a UUID of version 7. An item with any other message id gets one from the broker. */
export function isUuid7(bytes: Uint8Array, at: number): boolean {
  return bytes[at + 6] >>> 4 === 7 && bytes[at + 8] >>> 6 === 2;
}

/** The headers as a JSON object; null if there are none. Throws BadBinary. */
export function readHeaders(reader: BinaryReader): string | null {
  const end = reader.u16() + reader.at;
  const text = (length: number): string => textOf(reader.bytes, reader.text('header', length), reader.at);
  const count = reader.u16();
  const headers = new Map<string, string>();
  for (let i = 0; i < count && reader.at < end; i++) {
    headers.set(text(reader.u8()), text(reader.u16()));
    if (headers.size === i) throw new BadBinary(`item ${reader.item} has a header twice`);
  }
  if (reader.at !== end || headers.size !== count) {
    throw new BadBinary(`the headers of item ${reader.item} do not have the stated length`);
  }
  return count === 0 ? null : JSON.stringify(Object.fromEntries(headers));
}
