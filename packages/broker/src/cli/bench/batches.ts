/** Writes pushes and reads pops in the protocol's `binaryForms`, without an object or a string per message. */
import { randomBytes } from 'node:crypto';
import type { WireMessage } from '@lanemq/protocol';
import { hex, idLength, positionAt, type Run } from './audit.ts';

export const sharedQueue = 'lanemq-bench';
/** Room for what precedes the items, whose length depends on the partition's name. */
const headBytesMax = 64;

/** A short ASCII string after its length. */
const name = (text: string): string => String.fromCharCode(text.length, 0) + text;

/** The body of one producer's pushes. Only its partition and IDs change. */
export class Batch {
  /** Equal payloads would compress to nothing. */
  readonly payloads: readonly string[];
  readonly #bytes: Buffer<ArrayBuffer>;
  readonly #view: DataView;
  readonly #itemBytes: number;

  constructor(count: number, payloadBytes: number) {
    this.payloads = Array.from({ length: count }, () => randomBytes(payloadBytes).toString('hex').slice(payloadBytes));
    this.#itemBytes = 2 + idLength + 4 + payloadBytes + 2;
    const bytes = Buffer.alloc(headBytesMax + count * this.#itemBytes);
    let at = bytes.writeUInt32LE(count, headBytesMax - 4);
    for (const [position, payload] of this.payloads.entries()) {
      at = bytes.writeUInt16LE(idLength, at);
      at += bytes.write(hex(position, idLength), at);
      at = bytes.writeUInt32LE(payloadBytes + 2, at);
      at += bytes.write(`"${payload}"`, at);
    }
    this.#bytes = bytes;
    this.#view = new DataView(bytes.buffer);
  }

  /** Valid until the next call. */
  body(partition: string, idPrefix: string): Uint8Array<ArrayBuffer> {
    const [bytes, view] = [this.#bytes, this.#view];
    const head = `QPB1\x04\x01\0\0\0${name(sharedQueue)}${name(partition)}`;
    const start = headBytesMax - 4 - head.length;
    const firstId = headBytesMax + 2;
    bytes.write(head, start, 'latin1');
    bytes.write(idPrefix, firstId, 'latin1');
    for (let id = firstId + this.#itemBytes; id < bytes.length; id += this.#itemBytes) {
      bytes[id] = bytes[firstId];
      for (let i = 1; i < positionAt; i += 4) view.setInt32(id + i, view.getInt32(firstId + i, true), true);
    }
    return bytes.subarray(start);
  }
}

/** Of the results of a push, only the first. */
export function readPushed(bytes: Uint8Array): { offset: number }[] {
  return [{ offset: Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).readUIntLE(13, 6) }];
}

export interface Popped {
  readonly runs: readonly Run[];
  /** Their acks complete the whole pop. */
  readonly last: readonly Pick<WireMessage, 'partition' | 'partitionId' | 'transactionId' | 'offset' | 'leaseId'>[];
}

export function ackBody(group: string, last: Popped['last']): Uint8Array<ArrayBuffer> {
  const head = `LAB1${name(group)}${name(last[0].leaseId)}`;
  const bytes = Buffer.allocUnsafe(head.length + last.length * 16).fill(0);
  let at = bytes.write(head, 'latin1');
  for (const { partitionId, offset } of last) {
    bytes.writeUIntLE(Number(partitionId), at, 6);
    bytes.writeUIntLE(offset, at + 8, 6);
    at += 16;
  }
  return bytes;
}

/** The last three bytes of an ID, by its position in the largest batch. */
const endings = Int32Array.from({ length: 1000 }, (_, position) =>
  [...hex(position, 3)].reduce((number, digit) => (number << 8) | digit.charCodeAt(0), 0),
);

export function readPopped(body: Uint8Array): Popped {
  const bytes = Buffer.from(body.buffer, body.byteOffset, body.length);
  const view = new DataView(body.buffer, body.byteOffset, body.length);
  const text = (from: number): string => bytes.toString('utf8', from + 2, from + 2 + bytes.readUInt16LE(from));
  const idOf = (record: number): string => ((bytes[record] & 1) === 0 ? '' : text(record + 1));
  let at = 8 + bytes.readUInt32LE(4);
  const { leaseId } = JSON.parse(bytes.toString('utf8', 8, at));
  const runs: Run[] = [];
  const last: Popped['last'][number][] = [];
  for (at += 4; at < bytes.length;) {
    const [partitionId, partition] = [String(bytes.readUIntLE(at, 6)), text(at + 8)];
    at += 10 + bytes.readUInt16LE(at + 8);
    let blocks = bytes.readUInt32LE(at + 5);
    let record = 0;
    let offset = 0;
    for (at += 9; blocks > 0; blocks--) {
      offset = bytes.readUIntLE(at, 6);
      const ends = at + 36;
      const data = ends + bytes.readUInt32LE(at + 32) * 4;
      let position = -1;
      at = data;
      for (let end = ends; end < data; end += 4, offset++) {
        record = at;
        at = data + view.getUint32(end, true);
        const idEnd = record + 3 + idLength;
        if (position >= 0 && idEnd <= at && (view.getInt32(idEnd - 4) & 0xffffff) === endings[++position]) {
          runs[runs.length - 1].count++;
          continue;
        }
        const transactionId = idOf(record);
        position = Number.parseInt(transactionId.slice(positionAt), 16);
        runs.push({ partitionId, transactionId, offset, count: 1 });
      }
    }
    last.push({ partition, partitionId, transactionId: idOf(record), offset: offset - 1, leaseId });
  }
  return { runs, last };
}
