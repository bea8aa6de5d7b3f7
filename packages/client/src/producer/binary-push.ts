/** The binary form of a push, and of its answer: see `binaryForms` in the protocol. */
import type { PushResult } from '@lanemq/protocol';
import { idsFrom } from './id-series.ts';
import type { OutgoingItem } from './push.ts';

/** "QPB1", and the flag that says that items have transactionIds. */
const head = [0x51, 0x50, 0x42, 0x31, 4];
const pushedMagic = 0x3152504c;
const idBytes = 16;
const textBytesMax = 0xffff;
const encoder = new TextEncoder();

/** The body; null when the form has no place for some of the items. */
export function binaryPush(items: readonly OutgoingItem[]): Uint8Array<ArrayBuffer> | null {
  const body = new PushBody(items);
  let group: OutgoingItem['item'] | null = null;
  for (const { item, payloadText } of items) {
    const { queue = '', partition, transactionId, traceId, headers, delayMs, dueAt } = item;
    if ((traceId ?? headers ?? delayMs ?? dueAt) !== undefined) return null;
    if (group === null || partition !== group.partition || item.queue !== group.queue) {
      if (!body.beginGroup(queue, partition)) return null;
      group = item;
    }
    if (!body.add(transactionId, payloadText)) return null;
  }
  return body.end();
}

/** A body while it is written. */
class PushBody {
  groups = 0;
  #bytes: Uint8Array<ArrayBuffer>;
  #view: DataView;
  #length = head.length + 4;
  #countAt = 0;
  #count = 0;

  constructor(items: readonly OutgoingItem[]) {
    // Room for texts in ASCII; others need more.
    let bytes = 1024;
    for (const { item, payloadText } of items) {
      bytes += item.queue.length + item.partition.length + item.transactionId.length + payloadText.length + 14;
    }
    this.#bytes = new Uint8Array(bytes);
    this.#view = new DataView(this.#bytes.buffer);
    this.#bytes.set(head);
  }

  /** False: a name does not fit. */
  beginGroup(queue: string, partition: string): boolean {
    this.#closeGroup();
    if (!this.#text(queue, 2) || !this.#text(partition, 2)) return false;
    this.#ensure(4);
    this.#countAt = this.#length;
    this.#length += 4;
    this.#count = 0;
    this.groups++;
    return true;
  }

  /** False: the transactionId does not fit. */
  add(transactionId: string, payloadText: string): boolean {
    this.#count++;
    return this.#text(transactionId, 2) && this.#text(payloadText, 4);
  }

  end(): Uint8Array<ArrayBuffer> {
    this.#closeGroup();
    this.#view.setUint32(head.length, this.groups, true);
    return this.#bytes.subarray(0, this.#length);
  }

  #closeGroup(): void {
    if (this.groups > 0) this.#view.setUint32(this.#countAt, this.#count, true);
  }

  /** Writes a text behind its length, which takes `lengthBytes`: 2 for a name, 4 for a payload. False: it does not fit. */
  #text(text: string, lengthBytes: 2 | 4): boolean {
    this.#ensure(lengthBytes + text.length);
    const at = this.#length + lengthBytes;
    let read: number;
    let written: number;
    if (lengthBytes === 2) read = written = this.#ascii(text, at);
    else ({ read, written } = encoder.encodeInto(text, this.#bytes.subarray(at)));
    if (read < text.length) {
      this.#ensure(lengthBytes + text.length * 3);
      ({ written } = encoder.encodeInto(text, this.#bytes.subarray(at)));
    }
    // A name with half of a surrogate pair has no UTF-8. The broker refuses it, which its JSON form shows.
    if (lengthBytes === 2 && written > text.length && /\p{Surrogate}/u.test(text)) return false;
    if (lengthBytes === 4) this.#view.setUint32(this.#length, written, true);
    else if (written <= textBytesMax) this.#view.setUint16(this.#length, written, true);
    else return false;
    this.#length = at + written;
    return true;
  }

  /** Copies up to the first character beyond ASCII, and returns how many. For a name this beats a call of the encoder. */
  #ascii(text: string, at: number): number {
    const bytes = this.#bytes;
    let count = 0;
    for (; count < text.length && text.charCodeAt(count) < 0x80; count++) bytes[at + count] = text.charCodeAt(count);
    return count;
  }

  #ensure(count: number): void {
    if (this.#length + count <= this.#bytes.length) return;
    const larger = new Uint8Array(Math.max(this.#length + count, this.#bytes.length * 2));
    larger.set(this.#bytes);
    this.#bytes = larger;
    this.#view = new DataView(larger.buffer);
  }
}

/** Reads the binary answer to a push of these items. @throws RangeError when it is cut off. */
export function readPushed(bytes: Uint8Array, items: readonly OutgoingItem[]): PushResult[] {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  if (view.getUint32(0, true) !== pushedMagic) throw new RangeError('invalid push response');
  const results: PushResult[] = [];
  let at = 8;
  for (let runs = view.getUint32(4, true); runs > 0; runs--) {
    const count = view.getUint32(at, true);
    const status = view.getUint8(at + 4) === 0 ? 'queued' : 'duplicate';
    const firstOffset = Number(view.getBigUint64(at + 5, true));
    const idOf = idsFrom(bytes, at + 13);
    at += 13 + idBytes;
    for (let i = 0; i < count; i++) {
      const index = results.length;
      const { transactionId, queue = '' } = items[index].item;
      results.push({
        index,
        message_id: idOf(i),
        // An empty one is none: the broker has made another.
        transaction_id: transactionId || idOf(i),
        queueName: queue,
        status,
        offset: firstOffset + i,
      });
    }
  }
  return results;
}
