/**
 * A push request that is built once and patched in place. Partition names, transactionIds, times and numbers have a fixed
 * width, so another 1,000 messages cost a few thousand byte writes and no allocation.
 */
import { binaryForms } from '@lanemq/protocol';
import { orderText } from './order-events.ts';
import { requestHead } from './raw-connection.ts';

export interface PushShape {
  readonly queue: string;
  /** Messages per request. */
  readonly items: number;
  /** Bytes of each payload's JSON text; at least `payloadBytesMin`. */
  readonly payloadBytes: number;
  /** False: messages are sent without transactionId, and the broker assigns one. */
  readonly withIds: boolean;
  /** The form in which the client sends large pushes: so many items at a time are of one partition. Absent: JSON. */
  readonly binaryGroup?: number;
  /** For the binary form: payloads are order events, and IDs begin with the time of their push, like those of the SDK. */
  readonly hasOrders?: boolean;
  /** Name of the tenant whose queue it is; missing = the default one. */
  readonly tenant?: string;
}

/** Payload without padding: `{"t":"…16…","n":"…10…","x":""}`. */
export const payloadBytesMin = 48;
export const partitionDigits = 8;
const timeDigits = 16;
const numberDigits = 10;
const idTextLength = 36;

/** Ids of one run differ in the last 48 bits; ids of different runs differ in the rest. */
const runStart = Date.now().toString(16).padStart(12, '0');
const runSalt = Math.floor(Math.random() * 0xfff)
  .toString(16)
  .padStart(3, '0');
const idPrefix = `${runStart.slice(0, 8)}-${runStart.slice(8)}-7${runSalt}-8${runSalt}-`;
const timeOriginMs = performance.timeOrigin;
let nextId = 0;

export class PushRequest {
  /** The whole request. Must not be patched while it is being sent. */
  readonly bytes: Buffer;
  readonly items: number;
  readonly #partitionAt: Int32Array;
  readonly #idAt: Int32Array;
  readonly #timeAt: Int32Array;
  readonly #numberAt: Int32Array;
  readonly #hasOrders: boolean;

  constructor(shape: PushShape) {
    if (shape.payloadBytes < payloadBytesMin) throw new RangeError(`a payload has at least ${payloadBytesMin} bytes`);
    const { items } = shape;
    this.items = items;
    this.#hasOrders = shape.hasOrders === true;
    this.#partitionAt = new Int32Array(items);
    this.#idAt = new Int32Array(items);
    this.#timeAt = new Int32Array(items);
    this.#numberAt = new Int32Array(items);
    const padding = 'x'.repeat(shape.payloadBytes - payloadBytesMin);
    if (shape.binaryGroup !== undefined) {
      this.bytes = this.#binary(shape, padding, shape.binaryGroup);
      return;
    }
    let body = '{"items":[';
    for (let i = 0; i < items; i++) {
      body += `${i === 0 ? '' : ','}{"queue":"${shape.queue}","partition":"p`;
      this.#partitionAt[i] = body.length;
      body += `${'0'.repeat(partitionDigits)}",`;
      if (shape.withIds) {
        body += '"transactionId":"';
        this.#idAt[i] = body.length;
        body += `${idPrefix}${'0'.repeat(idTextLength - idPrefix.length)}",`;
      }
      body += '"payload":{"t":"';
      this.#timeAt[i] = body.length;
      body += `${'0'.repeat(timeDigits)}","n":"`;
      this.#numberAt[i] = body.length;
      body += `${'0'.repeat(numberDigits)}","x":"${padding}"}}`;
    }
    body += ']}';
    this.bytes = this.#whole(requestHead('POST', '/api/v1/push', body.length, { tenant: shape.tenant }), body);
  }

  #binary({ queue, items, payloadBytes, withIds, tenant }: PushShape, padding: string, group: number): Buffer {
    let body = `QPB1${bytesOf(withIds ? 4 : 0, 1)}${bytesOf(Math.ceil(items / group), 4)}`;
    for (let i = 0; i < items; i++) {
      if (i % group === 0) {
        body += `${bytesOf(queue.length, 2)}${queue}${bytesOf(partitionDigits + 1, 2)}p`;
        this.#partitionAt.fill(body.length, i, i + group);
        body += '0'.repeat(partitionDigits) + bytesOf(Math.min(group, items - i), 4);
      }
      if (withIds) {
        body += bytesOf(idTextLength, 2);
        this.#idAt[i] = body.length;
        body += idPrefix + '0'.repeat(idTextLength - idPrefix.length);
      }
      body += `${bytesOf(payloadBytes, 4)}{"t":"`;
      this.#timeAt[i] = body.length;
      body += `${'0'.repeat(timeDigits)}","n":"`;
      this.#numberAt[i] = body.length;
      const rest = `{"x":"${padding}"}`;
      body += `${'0'.repeat(numberDigits)}",${(this.#hasOrders ? orderText(rest.length) : rest).slice(1)}`;
    }
    const { push: type, pushed: accept } = binaryForms;
    return this.#whole(requestHead('POST', '/api/v1/push', body.length, { type, accept, tenant }), body);
  }

  #whole(head: string, body: string): Buffer {
    for (const column of [this.#partitionAt, this.#timeAt, this.#numberAt, this.#idAt])
      for (let i = 0; i < column.length; i++) if (column[i] > 0) column[i] += head.length;
    return Buffer.from(head + body, 'latin1');
  }

  /**
   * Sets item `i` to a message of a partition, with its time in microseconds, a number chosen by the caller, and the number
   * of its transactionId, by default a new one.
   */
  set(i: number, partition: number, number: number, timeUs: number, id = nextId++): void {
    writeDecimal(this.bytes, this.#partitionAt[i] + partitionDigits, partition, partitionDigits);
    writeDecimal(this.bytes, this.#timeAt[i] + timeDigits, timeUs, timeDigits);
    writeDecimal(this.bytes, this.#numberAt[i] + numberDigits, number, numberDigits);
    const idAt = this.#idAt[i];
    if (idAt > 0) writeHex(this.bytes, idAt + idTextLength, id, idTextLength - idPrefix.length);
    if (idAt === 0 || !this.#hasOrders) return;
    const nowMs = Math.floor(timeOriginMs + timeUs / 1000);
    writeHex(this.bytes, idAt + 8, Math.floor(nowMs / 0x10000), 8);
    writeHex(this.bytes, idAt + 13, nowMs, 4);
  }
}

/** A clock in microseconds for times in payloads. Only differences between its values are meaningful. */
export function clockUs(): number {
  return Math.round(performance.now() * 1000);
}

/** A number as `count` bytes, the lowest first, each as a character. */
function bytesOf(value: number, count: number): string {
  return Array.from({ length: count }, (_, i) => String.fromCharCode((value >>> (i * 8)) & 255)).join('');
}

function writeDecimal(bytes: Buffer, end: number, value: number, digits: number): void {
  let rest = value;
  let at = end;
  // All digits are written: the higher ones may still hold those of an earlier message.
  for (let i = 0; i < digits; i++) {
    const higher = Math.floor(rest / 10);
    bytes[--at] = 48 + (rest - higher * 10);
    rest = higher;
  }
}

function writeHex(bytes: Buffer, end: number, value: number, digits: number): void {
  let rest = value;
  let at = end;
  for (let i = 0; i < digits; i++) {
    const higher = Math.floor(rest / 16);
    const digit = rest - higher * 16;
    bytes[--at] = digit < 10 ? 48 + digit : 87 + digit;
    rest = higher;
  }
}
