/** A request that Node's parser has read. */

import { IncomingMessage } from 'node:http';
import type { ClientRequest, Responder } from './client-request.ts';
import type { Connection } from './connection.ts';

/** Takes the body of a request from node's parser. */
export interface BodyReader {
  /** A piece of the body, which belongs to the reader. */
  arrived(piece: Uint8Array): void;
  /** The body is complete. */
  ended(): void;
}

function endOf(reader: BodyReader): void {
  reader.ended();
}

/** node's request, with the exchange that shared event listeners need. */
export class BrokerRequest extends IncomingMessage implements ClientRequest {
  /** Gets the pieces of the body that still arrive; null = they go into the stream. See `readBy`. */
  #reader: BodyReader | null = null;
  exchange: Responder | null = null;
  clientConnection: Connection | null = null;
  /** True while the request waits for earlier ones of its connection. */
  isAhead = false;
  isOverrun = false;
  awaitsContinue = false;
  /** Bytes of the body that may still be read and dropped. */
  droppable = 0;
  forwardedFor: string | null = null;
  idempotencyKey: string | null = null;
  readonly wholeBody = null;

  get incoming(): this {
    return this;
  }

  get clientAddress(): string | null {
    return this.forwardedFor ?? this.clientConnection?.clientOf(this) ?? null;
  }

  /**
   * Hands the body to `reader` while node parses it. The events of a stream would take 6 % more processor time for a push of one message.
   * False: a part of the body has arrived already, and must be read from the stream.
   */
  readBy(reader: BodyReader): boolean {
    if (this.complete || this.readableLength > 0) return false;
    this.#reader = reader;
    // Tells node that the body is wanted.
    this._read(0);
    return true;
  }

  /** True while pieces of the body go to a reader. */
  get hasReader(): boolean {
    return this.#reader !== null;
  }

  /** The rest of the body goes into the stream, which can be paused. */
  readAsStream(): this {
    this.#reader = null;
    return this;
  }

  /** Called by node's parser with each piece of the body, and with null behind the last one. */
  override push(piece: Uint8Array | null, encoding?: BufferEncoding): boolean {
    const reader = this.#reader;
    if (reader === null) return super.push(piece, encoding);
    // Not before the parser has met what follows the body.
    if (piece === null) process.nextTick(endOf, reader);
    else reader.arrived(piece);
    return true;
  }

  /** Node reads on from the connection whenever a request is read. Only an incomplete request needs that. */
  override _read(size: number): void {
    if (!this.complete) super._read(size);
  }

  /**
   * Ignored for a request that has not had its turn: nothing listens for its end, and node would report an error for
   * each.
   */
  override destroy(error?: Error): this {
    return this.isAhead ? this : super.destroy(error);
  }
}

// Node forgets an answered request whose body has been read. TypeScript takes no accessor here in the class itself.
Object.defineProperty(BrokerRequest.prototype, 'readableEnded', {
  get(this: BrokerRequest): boolean {
    return this.hasReader ? this.complete : Reflect.get(IncomingMessage.prototype, 'readableEnded', this);
  },
});

/** Most bytes of an unwanted body that are read and dropped. */
export const unwantedBytesMax = 64 * 1024;

// All requests share one function.
function onDropped(this: BrokerRequest, chunk: Uint8Array): void {
  this.droppable -= chunk.length;
  // Otherwise node would read and drop for as long as a request may take.
  if (this.droppable < 0) this.destroy();
}

/** Reads and drops the rest of a body; the connection is cut after more than `bytesMax`. */
export function dropBody(request: BrokerRequest, bytesMax: number): void {
  request.droppable = bytesMax;
  request.readAsStream().on('data', onDropped);
  // Node itself would drop the rest of a body that was never read, without any event.
  request.read(0);
  request.resume();
}

/** Length of the body by the headers: 0 = no body, Infinity = not announced. */
export function announcedBytes({ rawHeaders }: ClientRequest): number {
  for (let i = 0; i < rawHeaders.length; i += 2) {
    const name = rawHeaders[i];
    if (name.length === 14 && name.toLowerCase() === 'content-length') return Number(rawHeaders[i + 1]);
    if (name.length === 17 && name.toLowerCase() === 'transfer-encoding') return Number.POSITIVE_INFINITY;
  }
  return 0;
}
