/** The response to a request that was passed on with its whole body, such as by another broker in a frame. */
import { EventEmitter } from 'node:events';
import type { Socket } from 'node:net';
import { type ClientResponse, setField } from '../exchange/client-response.ts';

/** From this many bytes on that the other broker has not taken, answers count as unread. */
const backlogBytesMin = 1024 * 1024;

/** Answers that were sent and not taken. */
export interface Untaken {
  readonly writableLength: number;
  /** Calls `taken` when there are none. */
  whenTaken(taken: () => void): void;
}

/** For answers that are taken at once. */
export const allTaken: Untaken = { writableLength: 0, whenTaken: (taken) => taken() };

/** Bytes of all answers that another broker has not taken. */
export class Backlog implements Untaken {
  readonly #socket: Socket;
  #waiting: (() => void)[] = [];

  constructor(socket: Socket) {
    this.#socket = socket;
    const taken = (): void => {
      const waiting = this.#waiting;
      this.#waiting = [];
      for (const each of waiting) each();
    };
    socket.on('drain', taken);
    socket.once('close', taken);
  }

  /** 0 while they are few. */
  get writableLength(): number {
    const { writableLength } = this.#socket;
    return writableLength < backlogBytesMin ? 0 : writableLength;
  }

  /** Calls `taken` when the other broker has taken them all: at once, while they are few. */
  whenTaken(taken: () => void): void {
    if (this.writableLength === 0) taken();
    else this.#waiting.push(taken);
  }
}

/** `resume` comes with each piece of an event stream, and asks for the next one. */
type Send = (status: number, headers: string[], body: readonly Uint8Array[], resume?: () => void) => void;

export class LinkedResponse extends EventEmitter implements ClientResponse {
  destroyed = false;
  headersSent = false;
  shouldKeepAlive = true;
  readonly socket: Untaken;
  readonly #send: Send;
  readonly #headers: string[] = [];
  #status = 0;
  #isSent = false;
  readonly #body: Uint8Array[] = [];

  /** @param send copies the answer; status 0 = there is none */
  constructor(backlog: Untaken, send: Send) {
    super();
    this.socket = backlog;
    this.#send = send;
  }

  setHeader(name: string, value: string): void {
    setField(this.#headers, name, value);
  }

  writeHead(status: number, headers: readonly string[]): void {
    this.#status = status;
    this.#headers.push(...headers);
    this.headersSent = true;
  }

  write(bytes: Uint8Array, resume?: () => void): void {
    if (resume === undefined) this.#body.push(bytes);
    else this.#send(this.#status, this.#headers.splice(0), [bytes], resume);
  }

  end(body: Uint8Array | string | null = null): void {
    const bytes = typeof body === 'string' ? Buffer.from(body, 'latin1') : body;
    if (this.destroyed) return;
    if (bytes !== null) this.#body.push(bytes);
    this.#isSent = true;
    this.#send(this.#status, this.#headers, this.#body);
    this.socket.whenTaken(() => this.emit('finish'));
  }

  /** The sender withdraws the request. Without a listener that responds, its outcome stays unknown. */
  cancel(): void {
    if (this.#isSent || !this.emit('cancel')) this.destroy();
  }

  /** The client has gone, or a fault left it without an answer. */
  destroy(): void {
    if (this.destroyed) return;
    this.destroyed = true;
    if (!this.#isSent) this.#send(0, [], []);
    this.emit('close');
  }

  // There is nothing to hold back.
  cork(): void {}

  uncork(): void {}

  flushHeaders(): void {}

  writeContinue(): void {}
}
