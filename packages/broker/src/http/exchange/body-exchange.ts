/**
 * An exchange whose request has a body. Reads the body within the limits and passes it on whole:
 *
 *   announced length over the limit        413 at once, before any of it is read
 *   no length (chunked)                    413 as soon as the body exceeds the limit
 *   compressed                             unpacked while it arrives, or with zstd once it is whole; both sizes are limited
 *   unknown coding                         415
 *   not UTF-8                              400
 *   cut off by the client                  nothing happens
 *
 * The rest of a refused body is read and dropped within the same limit, so that the connection can continue.
 *
 * Memory for bodies has a budget (body-budget.ts). A body is charged for the bytes that have arrived, whatever its
 * headers announce. While there is no room for more, the body is not read.
 */

import { isUtf8 } from 'node:buffer';
import type { Transform } from 'node:stream';
import { createBrotliDecompress, createGunzip, createInflate } from 'node:zlib';
import type { ErrorCode } from '@lanemq/protocol';
import { unpackZstd, zstdSize } from '../../codec/mod.ts';
import { authorizeBody } from '../access/authorize.ts';
import { notedBody } from '../access/noted-request.ts';
import type { Call } from '../call.ts';
import type { BodyBudget, BudgetedBody, BudgetPlace } from './body-budget.ts';
import { type BrokerRequest, dropBody } from './broker-request.ts';
import { headerOf, overrunName } from './client-request.ts';
import { Exchange } from './exchange.ts';
import { freeMemory } from './free-memory.ts';
import { requestIdOf } from './idempotency-key.ts';
import { largeBodyBytes } from './large-bodies.ts';
import { failUnexpectedly } from './unexpected-error.ts';

/** Largest piece that node reads from a connection at once. A larger body has a buffer of its own. */
export const smallBytes = 64 * 1024;

const emptyBody: Uint8Array = new Uint8Array(0);
const noMemory: readonly ArrayBufferView[] = [];

/** Decoders by the name of the coding. */
const decoders: ReadonlyMap<string, () => Transform> = new Map<string, () => Transform>([
  ['gzip', createGunzip],
  ['x-gzip', createGunzip],
  ['deflate', createInflate],
  ['br', createBrotliDecompress],
]);

/** The coding that is unpacked when the whole body is there: only then its size is known, and it may belong to a thread. */
const zstdCoding = 'zstd';

// All requests share one function per event, so a request allocates no closures.
function onData(this: BrokerRequest, chunk: Buffer): void {
  (this.exchange as BodyExchange).arrived(chunk);
}

function onPacked(this: BrokerRequest, chunk: Buffer): void {
  (this.exchange as BodyExchange).packedArrived(chunk);
}

function onEnd(this: BrokerRequest): void {
  (this.exchange as BodyExchange).ended();
}

function onClose(this: BrokerRequest): void {
  (this.exchange as BodyExchange).closed();
}

export abstract class BodyExchange extends Exchange implements BudgetedBody {
  /** Length announced by the headers; −1 = not announced. */
  #announced = -1;
  #coding = '';
  #decoder: Transform | null = null;
  /** Bytes of the unpacked body that have arrived. */
  #received = 0;
  /** Bytes of the packed body that have arrived. */
  #packed = 0;
  /** The only piece so far, or the buffer that is being filled. */
  #body: Uint8Array = emptyBody;
  /** Buffers that this exchange allocated for the body. */
  #memory = noMemory;
  /** A piece that waits for room in the budget. */
  #waiting: Uint8Array | null = null;
  /** `#waiting` is the last piece: a stream emits its end even while it is paused. */
  #hasEnded = false;
  /** How the whole body goes on once there is room for what it unpacks or parses to. */
  #whenAdmitted: (() => void) | null = null;
  /** What `reserve` has charged. */
  #reservedBytes = 0;
  /** Bytes beyond the body that its unpacked form takes. */
  #unpackedBytes = 0;
  #isChunked = false;
  #isReading = false;
  #budget: BodyBudget | null = null;
  place: BudgetPlace | null = null;
  /** The body was passed on, or never will be. */
  #closed = false;
  /** What `received` got, if the request may have to be rerouted. */
  #whole: Uint8Array | null = null;

  constructor(call: Call) {
    super(call);
    const headers = call.request.rawHeaders;
    for (let i = 0; i < headers.length; i += 2) {
      const name = headers[i];
      if (name.length === 14 && name.toLowerCase() === 'content-length') this.#announced = Number(headers[i + 1]);
      else if (name.length === 16 && name.toLowerCase() === 'content-encoding') this.#addCoding(headers[i + 1]);
      else if (name.length === 17 && name.toLowerCase() === 'transfer-encoding') this.#isChunked = true;
    }
  }

  /** Result of `unpackedBytes` for the body that `received` gets. */
  protected partsBytes = 0;

  /** Start of the message that refuses a body, such as "bad push body". */
  protected abstract readonly bodyName: string;
  protected abstract readonly badBodyCode: ErrorCode;

  /** Receives the whole body, which belongs to the receiver. */
  protected abstract received(body: Uint8Array): void;

  /** True for a body that is not text; the receiver checks its content. */
  protected isBinary(_body: Uint8Array): boolean {
    return false;
  }

  /** The budget to which the body is charged; null = none. */
  protected abstract get budget(): BodyBudget | null;

  /** True when the headers announce an uncompressed body no larger than every connection may send without a budget. */
  protected get isSmall(): boolean {
    const bytes = this.#announced + this.#unpackedBytes;
    return this.#announced >= 0 && bytes <= smallBytes && !decoders.has(this.#coding) && this.#coding !== zstdCoding;
  }

  /** The general budget. A small body needs none, as long as few connections could send one at the same time. */
  protected get budgetUnlessSmall(): BodyBudget | null {
    const { bodyBudget, waitMemory } = this.services;
    return this.isSmall && waitMemory.coversBody(this.#announced) ? null : bodyBudget;
  }

  /** True when the request needs its body after `received` has returned; it then calls `releaseBody` at the end. */
  protected get keepsBody(): boolean {
    return true;
  }

  /** True: the body is passed on as it arrived, packed or not. */
  protected get takesPacked(): boolean {
    return false;
  }

  /** Checks a text body before it is passed on. Returns the fault, or null. */
  protected faultOf(_body: Uint8Array): string | null {
    return null;
  }

  override get readBody(): Exchange['readBody'] {
    const body = this.#whole;
    // A large body is empty once it has been freed or moved to another thread.
    return body === null || (body.length === 0 && this.#received > 0) ? null : { body, isRaw: this.takesPacked };
  }

  override get receivedBytes(): number {
    return this.#received;
  }

  /** Bytes to which packed parts of the whole body unpack; the receiver unpacks them. */
  protected unpackedBytes(_body: Uint8Array): number {
    return 0;
  }

  /** Most bytes of a body, unpacked. */
  protected bodyBytesMax(): number {
    return this.services.options.maxBodyBytes;
  }

  /** Reads the body and calls `received`, or answers with a refusal. */
  start(): void {
    if (this.takesPacked) this.#coding = '';
    const announced = this.#announced;
    if (announced > this.bodyBytesMax()) {
      this.#tooLarge();
      return;
    }
    if (!['', 'identity', zstdCoding].includes(this.#coding) && !decoders.has(this.#coding)) {
      this.#dropRest();
      const message = `Content-Encoding ${this.#coding} is not supported; gzip, deflate, br and zstd are`;
      this.fail('unsupported_encoding', message);
      return;
    }
    if (announced <= 0 && !this.#isChunked) {
      this.#closed = true;
      this.#whole = emptyBody;
      this.received(emptyBody);
      return;
    }
    this.request.incoming?.on('close', onClose);
    this.#budget = this.budget;
    if (this.#budget === null || this.#budget.ask(this, 0)) this.#read();
  }

  admitted(): void {
    const next = this.#whenAdmitted;
    if (next !== null) {
      this.#whenAdmitted = null;
      this.guarded(next);
      return;
    }
    const piece = this.#waiting;
    if (piece === null) {
      this.#read();
      return;
    }
    this.#waiting = null;
    this.#add(piece);
    if (this.#hasEnded) this.ended();
    else (this.#decoder ?? this.request.incoming)?.resume();
  }

  /** Runs a step that nothing above would catch the errors of. */
  protected guarded(step: () => void): void {
    try {
      step();
    } catch (error) {
      this.#failHandler(error);
    }
  }

  refused(): void {
    this.#drop();
    // The rest of a body that has begun could take any time.
    if (this.#isReading && !this.request.complete) this.hangsUp = true;
    this.#dropRest();
    const code = this.#budget === this.services.bodyBudget ? 'retry' : 'overloaded';
    this.fail(code, 'too many request bytes in flight, or the body came too slowly: nothing was done');
  }

  /**
   * Charges `bytes` beside the whole body, in place of an earlier reservation, and calls `next` once there is room. If there is none in
   * time, the request is refused.
   */
  protected reserve(bytes: number, next: () => void): void {
    const more = bytes - this.#reservedBytes;
    this.#reservedBytes = bytes;
    if (more < 0) this.#budget?.giveBack(this, -more);
    if (more > 0 && this.#budget?.ask(this, more) === false) this.#whenAdmitted = next;
    else next();
  }

  protected get isWaitingForRoom(): boolean {
    return this.#whenAdmitted !== null;
  }

  /** Frees the memory of the body and its room in the budget. Called when nothing refers to the body any more. */
  protected releaseBody(): void {
    this.#free();
    this.#budget?.leave(this);
  }

  /** Sets the buffers that `releaseBody` frees, instead of the body's own. */
  protected keepMemory(...arrays: readonly ArrayBufferView[]): void {
    this.#memory = arrays;
  }

  #free(): void {
    if (this.#memory.length === 0) return;
    freeMemory(...this.#memory);
    this.#memory = noMemory;
  }

  /** Continues with the result from the thread for large bodies. */
  protected afterScan<Scanned>(scan: Promise<Scanned>, then: (scanned: Scanned) => void): void {
    scan.then(then, (error: Error) => this.#failScan(error)).catch((error: unknown) => this.#failHandler(error));
  }

  /**
   * A body arrives after the router has returned, so nothing above catches what its handler throws. The body's memory is left to the garbage
   * collector, because the engine may already refer to it.
   */
  #failHandler(error: unknown): void {
    this.#budget?.leave(this);
    failUnexpectedly(this.services, this.request, this.response, error);
  }

  /** Answers a request whose body was lost, because the thread for large bodies has failed. */
  #failScan(error: Error): void {
    this.services.options.log({ level: 'error', text: `a large body could not be read: ${error.message}` });
    this.releaseBody();
    this.fail('retry', 'the body could not be read; nothing was done');
  }

  /** Takes a piece of the unpacked body. */
  arrived(piece: Uint8Array): void {
    if (this.#closed) return;
    const received = this.#received + piece.length;
    if (received > this.bodyBytesMax()) {
      this.#tooLarge();
      return;
    }
    const more = this.#bytesFor(received) - this.#body.length;
    if (more > 0 && this.#budget?.ask(this, more) === false) {
      const { incoming } = this.request;
      this.#waiting = piece;
      (this.#decoder ?? incoming)?.pause();
      if (incoming?.hasReader === true) this.#readStream(incoming);
    } else this.#add(piece);
  }

  /** Buffer size for a body of which `received` bytes have arrived: 64 KiB at first, doubled when it is full. */
  #bytesFor(received: number): number {
    if (received <= this.#body.length) return this.#body.length;
    // The first piece is not copied: mostly it is the whole body.
    if (this.#received === 0) return received;
    const bytes = Math.max(smallBytes, received, this.#body.length * 2);
    const isPacked = this.#decoder !== null;
    return this.#announced < 0 || isPacked ? Math.min(bytes, this.bodyBytesMax()) : Math.min(bytes, this.#announced);
  }

  #add(piece: Uint8Array): void {
    const at = this.#received;
    this.#received += piece.length;
    if (at === 0) {
      this.#body = piece;
      return;
    }
    const bytes = this.#bytesFor(this.#received);
    if (bytes > this.#body.length) {
      const larger = Buffer.allocUnsafeSlow(bytes);
      larger.set(this.#body.subarray(0, at));
      this.#free();
      this.#body = larger;
      this.#memory = [larger];
    }
    this.#body.set(piece, at);
  }

  /** Counts a piece of the packed body, which may be large and unpack to nothing. */
  packedArrived(chunk: Uint8Array): void {
    this.#packed += chunk.length;
    if (!this.#closed && this.#packed > this.bodyBytesMax()) this.#tooLarge();
  }

  ended(): void {
    if (this.#closed) return;
    if (this.#waiting !== null) {
      this.#hasEnded = true;
      return;
    }
    this.#closed = true;
    // Some codings end before the body does.
    if (!this.request.complete) this.#dropRest();
    const body = this.#received === this.#body.length ? this.#body : this.#body.subarray(0, this.#received);
    this.#body = emptyBody;
    try {
      if (this.#coding === zstdCoding) this.#measureZstd(body);
      else this.#makeRoomForParts(body);
    } catch (error) {
      this.#failHandler(error);
    }
  }

  #makeRoomForParts(body: Uint8Array): void {
    this.partsBytes = this.unpackedBytes(body);
    this.#makeRoom(body, this.partsBytes);
  }

  #measureZstd(body: Uint8Array): void {
    const size = zstdSize(body);
    if (size === undefined) this.badBody(`not valid ${zstdCoding}`);
    else if (size.least > this.bodyBytesMax()) this.#tooLarge();
    else this.#makeRoom(body, Math.min(size.most, this.bodyBytesMax()));
  }

  /** Unpacks the whole body as soon as there is room for `unpackedBytes` more. */
  #makeRoom(body: Uint8Array, unpackedBytes: number): void {
    if (unpackedBytes === 0) {
      this.#unpack(body);
      return;
    }
    if (unpackedBytes > this.bodyBytesMax()) {
      this.#tooLarge();
      return;
    }
    this.#unpackedBytes += unpackedBytes;
    const { budget } = this;
    let more = unpackedBytes;
    // A small body that becomes a large one leaves the room for small ones.
    if (budget !== this.#budget) {
      this.#budget?.leave(this);
      this.#budget = budget;
      more += body.length;
    }
    if (budget?.ask(this, more) === false) this.#whenAdmitted = () => this.#unpack(body);
    else this.#unpack(body);
  }

  #unpack(body: Uint8Array): void {
    this.#budget?.arrived(this);
    if (this.#coding !== zstdCoding) {
      this.#pass(body);
      return;
    }
    const bytes = this.#unpackedBytes;
    if (bytes < largeBodyBytes) {
      this.#unpacked(unpackZstd(body, bytes));
      return;
    }
    const { engine, largeBodies } = this.services;
    this.afterScan(largeBodies.scan('zstd', body, engine.identity, bytes), (scanned) =>
      this.#unpacked(scanned.ok ? scanned.items : undefined),
    );
  }

  #unpacked(body: Uint8Array | undefined): void {
    if (body === undefined) {
      this.badBody(`not valid ${zstdCoding}, or more than ${this.#unpackedBytes} bytes`);
      return;
    }
    this.#memory = [body];
    this.#coding = '';
    // It may be a binary body with packed parts of its own.
    this.#makeRoomForParts(body);
  }

  /** Passes the whole, unpacked body on. */
  #pass(body: Uint8Array): void {
    if (this.call.routed !== undefined) this.#whole = body;
    const note = this.caller.request;
    if (note?.id.sequence === 0) note.id = requestIdOf(this.call, body) ?? note.id;
    if (this.isBinary(body)) this.received(body);
    else if (isUtf8(body)) this.#receivedText(body);
    else this.badBody('not UTF-8');
    if (!this.keepsBody) this.releaseBody();
  }

  #receivedText(body: Uint8Array): void {
    // A byte order mark becomes whitespace, which keeps the byte offsets in errors correct.
    if (body[0] === 0xef && body[1] === 0xbb && body[2] === 0xbf) body.fill(0x20, 0, 3);
    const { audit } = this.caller;
    if (audit !== undefined && body.length > 0) audit.request = notedBody(body);
    const fault = this.faultOf(body);
    if (fault === null) this.received(body);
    else this.failBody(`${this.bodyName}: ${fault}`);
  }

  /** The request has ended, or its client has gone. Node then drops the unread rest, also of a complete body. */
  closed(): void {
    if (this.request.incoming?.readableEnded) return;
    this.#decoder?.destroy();
    if (this.#closed) return;
    this.#drop();
    this.answered = true;
  }

  override refuseMalformed(status: number, message: string): void {
    this.#drop();
    super.refuseMalformed(status, message);
  }

  /** Checks the names in the parsed body against the token's grants. False: the request has been refused. */
  protected authorize(parsed: unknown): boolean {
    if (authorizeBody(this, parsed)) return true;
    this.releaseBody();
    return false;
  }

  protected badBody(reason: string): void {
    this.failBody(`${this.bodyName}: ${reason}`);
  }

  /** Refuses the request because of the content of its body. */
  protected failBody(message: string): void {
    this.releaseBody();
    const isOverrun = this.request.isOverrun || headerOf(this.request, overrunName) !== undefined;
    const overrun = isOverrun ? `; the body is longer than its Content-Length of ${this.#announced}` : '';
    this.fail(this.badBodyCode, message + overrun);
  }

  #addCoding(text: string): void {
    const coding = text.trim().toLowerCase();
    this.#coding = this.#coding === '' ? coding : `${this.#coding}, ${coding}`;
  }

  #read(): void {
    this.#isReading = true;
    if (this.request.awaitsContinue) this.response.writeContinue();
    const decoder = decoders.get(this.#coding);
    const { incoming, wholeBody } = this.request;
    if (decoder === undefined) {
      if (incoming === null) {
        this.arrived(wholeBody ?? emptyBody);
        this.ended();
      } else if (!incoming.readBy(this)) this.#readStream(incoming);
      return;
    }
    this.#decoder = decoder();
    this.#decoder.on('data', (chunk: Buffer) => this.arrived(chunk));
    this.#decoder.on('end', () => this.ended());
    this.#decoder.on('error', () => {
      if (this.#closed) return;
      this.#drop();
      this.#dropRest();
      this.badBody(`not valid ${this.#coding}`);
    });
    if (incoming === null) {
      this.#decoder.end(wholeBody ?? emptyBody);
      return;
    }
    incoming.on('data', onPacked);
    incoming.pipe(this.#decoder);
  }

  #readStream(incoming: BrokerRequest): void {
    incoming.readAsStream().on('data', onData);
    incoming.on('end', onEnd);
  }

  #tooLarge(): void {
    this.#drop();
    this.#dropRest();
    this.refuseTooLarge(this.bodyBytesMax());
  }

  /** Stops reading and drops the bytes read so far. */
  #drop(): void {
    this.#closed = true;
    this.#body = emptyBody;
    this.#waiting = null;
    this.#whenAdmitted = null;
    this.releaseBody();
  }

  /** Reads and drops the rest of the body. */
  #dropRest(): void {
    const { incoming } = this.request;
    incoming?.unpipe();
    this.#decoder?.destroy();
    if (incoming !== null) dropBody(incoming, this.bodyBytesMax());
  }
}
