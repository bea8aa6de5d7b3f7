/**
 * What two brokers write into the connection between them. All requests and answers of one turn of the event loop go in one write.
 *
 *   u32 length of the rest | u8 kind | u32 number of the request | …
 *
 * kind      rest
 * request   u32 length of the head | head | body        head: method, target, address of the client, then names and values of headers
 * cancel    nothing; the request is answered with status 0, unless its answer is under way
 * piece     a part of the body of an answer that is longer than a frame
 * answer    u16 status | u32 length of the head | head | the last part of the body        head: names and values of headers
 *
 * The texts of a head are separated by line feeds, which no header can have. Numbers are little-endian.
 */
import type { Duplex } from 'node:stream';

export const frameKind = { request: 1, cancel: 2, piece: 3, answer: 4 } as const;

const lengthBytes = 4;
/** Length, kind and number. */
const headerBytes = lengthBytes + 5;
/** Most bytes of a body in one frame. */
export const frameBodyBytesMax = 256 * 1024;
/** Longer frames are no frames. Heads are as long as `--max-header-bytes` allows, at most. */
const frameBytesMax = 4 * 1024 * 1024;
/** Frames are collected in buffers of at least this size. */
const bufferBytes = 64 * 1024;

export interface FrameHead {
  readonly kind: number;
  readonly number: number;
  /** Of an answer; 0 = it is none. */
  readonly status: number;
  readonly texts: readonly string[];
}

/** Collects frames, and writes them when the turn of the event loop ends. */
export class FrameWriter {
  readonly #socket: Duplex;
  #buffer = Buffer.allocUnsafeSlow(bufferBytes);
  /** The part of the buffer that is not written yet. */
  #from = 0;
  #to = 0;
  #isFlushing = false;

  constructor(socket: Duplex) {
    this.#socket = socket;
  }

  /** Writes a frame. `body` is copied. */
  write({ kind, number, status, texts }: FrameHead, body: readonly Uint8Array[]): void {
    const head = texts.join('\n');
    const statusBytes = kind === frameKind.answer ? 2 : 0;
    const headLengthBytes = hasHead(kind) ? 4 : 0;
    const bodyBytes = body.reduce((sum, piece) => sum + piece.length, 0);
    const bytes = headerBytes + statusBytes + headLengthBytes + head.length + bodyBytes;
    const buffer = this.#room(bytes);
    let at = buffer.writeUInt32LE(bytes - lengthBytes, this.#to);
    at = buffer.writeUInt8(kind, at);
    at = buffer.writeUInt32LE(number, at);
    if (statusBytes > 0) at = buffer.writeUInt16LE(status, at);
    if (headLengthBytes > 0) {
      at = buffer.writeUInt32LE(head.length, at);
      at += buffer.write(head, at, 'latin1');
    }
    for (const piece of body) {
      buffer.set(piece, at);
      at += piece.length;
    }
    this.#to = at;
  }

  #room(bytes: number): Buffer {
    if (!this.#isFlushing) {
      this.#isFlushing = true;
      setImmediate(() => {
        this.#isFlushing = false;
        this.#flush();
      });
    }
    if (this.#to + bytes > this.#buffer.length) {
      this.#flush();
      // The socket may still need what was written.
      this.#buffer = Buffer.allocUnsafeSlow(Math.max(bytes, bufferBytes));
      this.#from = 0;
      this.#to = 0;
    }
    return this.#buffer;
  }

  #flush(): void {
    if (this.#from === this.#to || this.#socket.destroyed) return;
    this.#socket.write(this.#buffer.subarray(this.#from, this.#to));
    this.#from = this.#to;
  }
}

/** Takes frames apart as their bytes arrive. */
export class FrameReader {
  readonly #take: (head: FrameHead, body: Uint8Array) => void;
  /** The beginning of a frame whose rest has not arrived. */
  #rest: Buffer[] = [];
  #restBytes = 0;

  constructor(take: (head: FrameHead, body: Uint8Array) => void) {
    this.#take = take;
  }

  /** Throws when the bytes are no frames. */
  arrived(bytes: Buffer): void {
    this.#rest.push(bytes);
    this.#restBytes += bytes.length;
    const [first] = this.#rest;
    // A long frame arrives in many pieces: they are joined once.
    if (first.length >= lengthBytes && this.#restBytes < endOf(first, 0)) return;
    const joined = this.#rest.length === 1 ? first : Buffer.concat(this.#rest);
    let at = 0;
    while (joined.length - at >= lengthBytes) {
      const end = endOf(joined, at);
      if (end > joined.length) break;
      this.#read(joined, at + lengthBytes, end);
      at = end;
    }
    this.#restBytes = joined.length - at;
    this.#rest = this.#restBytes === 0 ? [] : [joined.subarray(at)];
  }

  #read(bytes: Buffer, start: number, end: number): void {
    const kind = bytes[start];
    const number = bytes.readUInt32LE(start + 1);
    let at = start + 5;
    let status = 0;
    if (kind === frameKind.answer) {
      status = bytes.readUInt16LE(at);
      at += 2;
    }
    let texts: readonly string[] = [];
    if (hasHead(kind)) {
      const length = bytes.readUInt32LE(at);
      at += 4;
      if (length > 0) texts = bytes.toString('latin1', at, at + length).split('\n');
      at += length;
    }
    this.#take({ kind, number, status, texts }, bytes.subarray(at, end));
  }
}

function hasHead(kind: number): boolean {
  return kind === frameKind.answer || kind === frameKind.request;
}

/** Index behind the frame that begins at `at`. */
function endOf(bytes: Buffer, at: number): number {
  const length = lengthBytes + bytes.readUInt32LE(at);
  if (length >= headerBytes && length <= frameBytesMax) return at + length;
  throw new Error('another broker sent an invalid frame');
}
