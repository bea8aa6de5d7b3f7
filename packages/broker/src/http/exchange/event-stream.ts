/**
 * An answer without an end: server-sent events, as browsers read them with `EventSource`.
 *
 * Nothing is queued for a client. The next events are made when it has taken the last ones; a client that does not read is cut
 * off like everybody who leaves an answer unread (supervisor.ts).
 */
import type { ServerResponse } from 'node:http';
import { errorTable, limits } from '@lanemq/protocol';
import type { Refusal } from '../../core/mod.ts';
import { Exchange, retryAfter } from './exchange.ts';

const eventType = 'text/event-stream';
const typeWithCharset = `${eventType}; charset=utf-8`;

const headers = [
  'Content-Type',
  typeWithCharset,
  'Cache-Control',
  'no-store',
  // Otherwise nginx would collect the events.
  'X-Accel-Buffering',
  'no',
];

/** After a broken connection clients come again within this time, each at another moment. */
const reconnectMs = { min: 500, spread: 2000 } as const;

export abstract class EventStream extends Exchange {
  #isOpen = false;
  #isOver = false;
  #isWriting = false;
  #heartbeat: NodeJS.Timeout | undefined;

  /** The client has taken all that was sent: sends what there is to send, if anything. */
  protected abstract sendMore(): void;

  /** A sign of life for a client that has nothing to read: lines that are no event. */
  protected abstract signOfLife(): string;

  /** The client has gone, or the stream was ended. Called once. */
  protected abstract ended(): void;

  /** Streams come by HTTP alone: what other brokers pass on in frames ends with its answer. */
  get #response(): ServerResponse {
    return this.response as ServerResponse;
  }

  /** Null if there is no memory for another stream. The request is then refused. */
  admitted(): this | null {
    return this.admitWait(true) ? this : null;
  }

  get isOpen(): boolean {
    return this.#isOpen && !this.#isOver;
  }

  /** True while the client has not taken what was sent last. */
  protected get isWriting(): boolean {
    return this.#isWriting;
  }

  /** Begins the answer. False when there is nobody to answer. */
  protected beginWith(status: number, fields: string[]): boolean {
    const response = this.#response;
    if (this.answered || response.destroyed) return false;
    this.answered = true;
    this.services.supervisor.done(this);
    this.count(status);
    // The end of the connection is the end of the stream: chunks would only cost time.
    response.shouldKeepAlive = false;
    response.useChunkedEncodingByDefault = false;
    response.writeHead(status, fields);
    this.#isOpen = true;
    response.once('close', () => this.endWait());
    return true;
  }

  /** Begins the stream, with signs of life from then on. */
  protected open(): void {
    if (!this.beginWith(200, headers)) return;
    this.#heartbeat = setInterval(() => this.#beat(), limits.followerHeartbeatMs);
    this.#heartbeat.unref();
    const retryMs = reconnectMs.min + Math.floor(Math.random() * reconnectMs.spread);
    this.sendEvents(Buffer.from(`retry: ${retryMs}\n${this.signOfLife()}`));
  }

  /**
   * A browser's `EventSource` never comes again after an error status. A refusal that will pass is therefore an empty stream to it,
   * with the time after which to come again.
   */
  override refuse(refusal: Refusal): void {
    const { code, retryAfterSeconds } = refusal;
    const isEventSource = this.request.headers.accept?.includes(eventType) === true;
    if (!isEventSource || !errorTable[code].retriable) super.refuse(refusal);
    else this.answerText(200, typeWithCharset, `retry: ${1000 * retryAfter(code, retryAfterSeconds) || 1000}\n\n`);
  }

  #beat(): void {
    if (!this.#isWriting) this.sendEvents(Buffer.from(this.signOfLife()));
  }

  /** Sends bytes, which must not change any more. Only while the stream is open and `isWriting` is false. */
  protected sendEvents(bytes: Uint8Array): void {
    const response = this.#response;
    this.#isWriting = true;
    response.write(bytes, this.#taken);
    if ((response.socket?.writableLength ?? 0) > 0) this.services.supervisor.unsent(this, bytes.length);
  }

  readonly #taken = (): void => {
    this.services.supervisor.done(this);
    this.#isWriting = false;
    if (!this.#isOver) this.sendMore();
  };

  override get isWaiting(): boolean {
    return this.isOpen || super.isWaiting;
  }

  override endWait(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    clearInterval(this.#heartbeat);
    this.ended();
    super.endWait();
    if (!this.#isOpen) return;
    this.services.supervisor.done(this);
    this.response.end();
  }
}
