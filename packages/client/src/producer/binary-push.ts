/** The binary form of a push, and of its answer: see `binaryForms` in the protocol. */
import type { PushResult } from '@lanemq/protocol';
import { buffers } from '../host.ts';
import { idsFrom } from './id-series.ts';
import type { OutgoingItem } from './push.ts';

/** "QPB1", and the flag that says that items have transactionIds. */
const head = 'QPB1\x04';
const pushedMagic = 0x3152504c;
const idBytes = 16;
const textBytesMax = 0xffff;
const encoder = new TextEncoder();

/** Placeholders for numbers. */
const u16 = '\0\0';
const u32 = '\0\0\0\0';

function beginsGroup(items: readonly OutgoingItem[], index: number): boolean {
  const { queue, partition } = items[index].item;
  return index === 0 || partition !== items[index - 1].item.partition || queue !== items[index - 1].item.queue;
}

/**
 * The body; null when the form has no place for some of the items. A call of the encoder costs more than a small payload, so the
 * whole body is encoded as one string, and its numbers are filled in afterwards.
 */
export function binaryPush(items: readonly OutgoingItem[]): Uint8Array<ArrayBuffer> | null {
  let text = head + u32;
  for (let index = 0; index < items.length; index++) {
    const { item, payloadText } = items[index];
    const { queue, partition, transactionId, traceId, headers, delayMs, dueAt, expectedOffset } = item;
    if ((traceId ?? headers ?? delayMs ?? dueAt ?? expectedOffset) !== undefined) return null;
    if (beginsGroup(items, index)) text += u16 + queue + u16 + partition + u32;
    text += u16 + transactionId + u32 + payloadText;
  }
  const bytes = asciiBytes(text) ?? encoder.encode(text);
  return fillNumbers(bytes, items, bytes.length === text.length) ? bytes : null;
}

/** Node writes into a buffer three times as fast as it encodes into a new one. Null elsewhere, and beyond ASCII. */
function asciiBytes(text: string): Uint8Array<ArrayBuffer> | null {
  // With room for one more character, a longer encoding always shows.
  const bytes = buffers?.allocUnsafe(text.length + 4);
  if (bytes?.write(text, 0, 'utf8') !== text.length) return null;
  return new Uint8Array(bytes.buffer as ArrayBuffer, bytes.byteOffset, text.length);
}

/** False: a name does not fit. */
function fillNumbers(bytes: Uint8Array, items: readonly OutgoingItem[], isAscii: boolean): boolean {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  const increment = (place: number): void => view.setUint32(place, view.getUint32(place, true) + 1, true);
  let at = head.length + 4;
  let countAt = 0;
  const passName = (name: string): boolean => {
    const length = isAscii ? name.length : byteLength(name);
    view.setUint16(at, length, true);
    at += 2 + length;
    // A name with half of a surrogate pair has no UTF-8. The broker refuses it, which its JSON form shows.
    return length <= textBytesMax && (length === name.length || !/\p{Surrogate}/u.test(name));
  };
  for (let index = 0; index < items.length; index++) {
    const { item, payloadText } = items[index];
    if (beginsGroup(items, index)) {
      if (!passName(item.queue) || !passName(item.partition)) return false;
      increment(head.length);
      countAt = at;
      at += 4;
    }
    increment(countAt);
    if (!passName(item.transactionId)) return false;
    let end = at + 4 + payloadText.length;
    // JSON has no zero byte, so a payload ends at the next placeholder.
    while (end < bytes.length && bytes[end] !== 0) end++;
    view.setUint32(at, end - at - 4, true);
    at = end;
  }
  return true;
}

function byteLength(name: string): number {
  return /^[ -~]*$/.test(name) ? name.length : encoder.encode(name).length;
}

/** Reads the binary answer to a push of these items. @throws RangeError when it is cut off. */
export function readPushed(bytes: Uint8Array, items: readonly OutgoingItem[]): PushResult[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (view.getUint32(0, true) !== pushedMagic) throw new RangeError('invalid push response');
  const results: PushResult[] = [];
  let at = 8;
  const runs = view.getUint32(4, true);
  const positionsAt = at + runs * (13 + idBytes);
  for (let run = 0; run < runs; run++) {
    // A broker of 0.10 sends no positions.
    const position = positionsAt < bytes.length ? Number(view.getBigUint64(positionsAt + run * 9, true)) : 0;
    const shard = position && view.getUint8(positionsAt + run * 9 + 8);
    const count = view.getUint32(at, true);
    const status = view.getUint8(at + 4) === 0 ? 'queued' : 'duplicate';
    const firstOffset = Number(view.getBigUint64(at + 5, true));
    const idOf = idsFrom(bytes, at + 13);
    at += 13 + idBytes;
    for (let i = 0; i < count; i++) {
      const index = results.length;
      const { transactionId, queue = '' } = items[index].item;
      const result: { -readonly [Field in keyof PushResult]: PushResult[Field] } = {
        index,
        message_id: idOf(i),
        // An empty one is none: the broker has made another.
        transaction_id: transactionId || idOf(i),
        queueName: queue,
        status,
        offset: firstOffset + i,
      };
      if (position > 0) result.position = position;
      if (shard > 0) result.shard = shard;
      results.push(result);
    }
  }
  return results;
}
