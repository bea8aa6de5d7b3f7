/**
 * What the main thread and the thread of a shard tell each other. All that one side tells in a turn of its event loop goes in one message: an
 * array in which everything told begins with its kind and the number of the request, and has as many parts as its kind says.
 *
 *   to the shard
 *   request   epoch, tenant, method, target, address of the client, sender, headers, body
 *   call      context, name, argument
 *   cancel    nobody wants the answer any more
 *   taken     the client has taken the last piece of a stream
 *
 *   from the shard
 *   answer    status, headers, body
 *   piece     the same, for a piece of a stream
 *   result    the result of a call
 *   failed    `not executed` or `unknown`, and the cause
 *   line      a line for the log, which is there before the answer to its request
 *
 * Headers are one text, their names and values separated by line feeds. Short bodies are texts with one character for each byte: a message
 * with many texts costs a third of one with buffers (docs/internals/sharding.md). Long ones are buffers that change hands.
 */
import type { MessagePort } from 'node:worker_threads';

export const told = {
  request: 1,
  cancel: 2,
  taken: 3,
  call: 4,
  answer: 5,
  piece: 6,
  result: 7,
  failed: 8,
  line: 9,
} as const;

/** Bodies up to this length are sent as texts. */
const textBytesMax = 16 * 1024;

/** Counts response bytes in transit: the sending thread adds them, and the receiving one subtracts them. */
export interface ResponseMemory {
  add(bytes: number): void;
}

export type SentBody = string | Uint8Array;

/** Collects what one side tells, and sends it when the turn of the event loop ends. */
export class Outbox {
  readonly #port: MessagePort;
  #parts: unknown[] = [];
  #moved: ArrayBuffer[] = [];

  constructor(port: MessagePort) {
    this.#port = port;
  }

  tell(...parts: readonly unknown[]): void {
    if (this.#parts.length === 0) setImmediate(() => this.flush());
    this.#parts.push(...parts);
  }

  /** The body as it can be told. `isOwn`: it has a buffer of its own, which is empty afterwards. */
  bodyOf(pieces: readonly Uint8Array[], isOwn = false): SentBody {
    const length = pieces.reduce((sum, piece) => sum + piece.length, 0);
    const [first] = pieces;
    if (length <= textBytesMax) return pieces.length === 1 ? textOf(first) : pieces.map(textOf).join('');
    const body = isOwn ? first : joined(pieces, length);
    this.#moved.push(body.buffer as ArrayBuffer);
    return body;
  }

  /** Sends what was told so far. */
  flush(): void {
    if (this.#parts.length === 0) return;
    const [parts, moved] = [this.#parts, this.#moved];
    this.#parts = [];
    this.#moved = [];
    this.#port.postMessage(parts, moved);
  }
}

function textOf({ buffer, byteOffset, length }: Uint8Array): string {
  return Buffer.from(buffer, byteOffset, length).toString('latin1');
}

function joined(pieces: readonly Uint8Array[], length: number): Uint8Array {
  const bytes = Buffer.allocUnsafeSlow(length);
  let at = 0;
  for (const piece of pieces) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}

export function bytesOf(body: SentBody): Uint8Array {
  return typeof body === 'string' ? Buffer.from(body, 'latin1') : body;
}

export function linesOf(text: string): string[] {
  return text === '' ? [] : text.split('\n');
}
