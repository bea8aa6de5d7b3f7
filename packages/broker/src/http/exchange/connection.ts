/**
 * One connection of a client. Its requests run one at a time, in order, even when the client sends several ahead. So a
 * client that floods the broker gets one turn after the other like every other client, and a client that does not read
 * its answers gets no further ones. As soon as a client sends ahead, its requests wait as bytes: node's parser gets them in
 * small pieces, and none while enough parsed requests wait. While too many bytes wait, the connection is not read.
 *
 * While each request comes after the answer to the last one, this class knows where each ends. Those that come in one piece are then
 * served directly (whole-request.ts). Once a client does something else, all that it sends goes to node's parser.
 *
 * Input that is not HTTP is answered too, after all earlier answers, and the connection ends.
 */

import type { ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { peerAddress } from '../addresses.ts';
import { announcedBytes, type BrokerRequest } from './broker-request.ts';
import { type ClientRequest, headerOf } from './client-request.ts';
import type { ClientResponse } from './client-response.ts';
import { DirectResponse } from './direct-response.ts';
import { type RequestHead, readHead, WholeRequest } from './whole-request.ts';

/** Serves requests that arrived in one piece. */
export interface DirectServer {
  /** Time after which an idle connection is closed. */
  readonly keepAliveMs: number;
  /** True when a request with this method and target can be served so. */
  takes(method: string, target: string): boolean;
  run(request: ClientRequest, response: ClientResponse): void;
  /** A request that was run is answered, or its client has gone. */
  ended(): void;
}

type Run = (request: BrokerRequest, response: ServerResponse<BrokerRequest>) => void;

interface Ahead {
  readonly request: BrokerRequest;
  readonly response: ServerResponse<BrokerRequest>;
  readonly run: Run;
}

/** While this many requests of a connection wait, no more of its bytes are parsed. */
const readAheadMax = 4;

/**
 * Bytes parsed at once where requests may begin. Node reads 64 KiB at a time, which may hold thousands of requests, and
 * allocates objects for each request that it parses. Most requests are smaller than a piece.
 */
const pieceBytes = 1024;

/** The end of a request's head: an empty line after another line. */
const emptyLine = '\n\r\n';

/** While this many bytes of a connection wait to be parsed, it is not read. Below that a disconnect is noticed. */
const unparsedBytesMax = 16 * 1024;

/** State that all connections of a server share. */
export interface SharedByConnections {
  readonly admission: { readonly proxies: { clientOf(request: ClientRequest, peer: string): string } };
  readonly options: { readonly waitLimits: { readonly bodyBytesMax: number } };
  /** Requests that wait for earlier ones of their connection. */
  requestsAhead: number;
  /** Bytes that were read and wait to be parsed. */
  unparsedBytes: number;
  /** All open connections. */
  readonly connections: Set<Connection>;
  /** Number of loop turns in which a request began. */
  turn: number;
  /** True once `turn` is due to be raised at the end of the current loop turn. */
  isTurnEnding: boolean;
}

/** When either counter exceeds its limit, a connection that sends far ahead is cut. A low memory limit lowers that of the bytes. */
const requestsAheadMax = 20_000;
const allUnparsedBytesMax = 64 * 1024 * 1024;

export class Connection {
  readonly #socket: Socket;
  readonly #shared: SharedByConnections;
  readonly #server: DirectServer;
  /** The server's parser. */
  readonly #parse: (bytes: Buffer) => void;
  #current: ClientRequest | null = null;
  #ahead: Ahead[] = [];
  /** Index in `#ahead` of the next request. */
  #next = 0;
  /** Bytes that were read and not parsed, in order. */
  #unparsed: Buffer[] = [];
  #unparsedBytes = 0;
  /** Bytes parsed after the piece in which the newest request began. */
  #parsedBehind = 0;
  /**
   * True while this class has paused the connection, because of `#unparsedBytes`. Node's server also pauses
   * connections, while answers or bodies are not taken; only the server may end such a pause.
   */
  #isFull = false;
  /** Turn of the loop in which a request of this connection ran last; −1 = none did. */
  #lastTurn = -1;
  /** False once node's parser got a piece of which only that parser knows whether a request ends there. */
  #isOrderly = true;
  /**
   * The request that ends the connection, because it offers another protocol, and it is not certain where it ends: node's parser drops
   * the bytes that follow such a request in its piece, and would take what comes then, such as the body of a lost request, for a request.
   */
  #last: BrokerRequest | null = null;
  /** Bytes of the request under way that are to come. */
  #bytesToCome = 0;
  /** True once node's parser has read a whole request: it then puts up with getting no further one. */
  #isKnownToServer = false;
  /** The head that was read last, as it was sent. */
  #lastHead: { readonly head: RequestHead; readonly bytes: Buffer } | null = null;
  /** The response to a request that is served directly; null = none is. */
  #direct: DirectResponse | null = null;
  /** True when further bytes from the client are dropped. */
  #isOver = false;
  /** Text sent after all answers, before the connection ends. */
  #closingText: string | null = null;

  /** @param socket a connection that node's HTTP server has just accepted */
  constructor(socket: Socket, shared: SharedByConnections, server: DirectServer) {
    this.#socket = socket;
    this.#shared = shared;
    this.#server = server;
    shared.connections.add(this);
    const [parse] = socket.listeners('data');
    this.#parse = parse as (bytes: Buffer) => void;
    socket.removeListener('data', this.#parse);
    socket.on('data', (bytes: Buffer) => this.#arrived(bytes));
    socket.on('resume', () => this.#parseMore());
    socket.once('close', () => this.#forget());
  }

  /** Ends HTTP on this connection, and gives its socket away. For the answer to the only request that the client has sent. */
  release(): Socket {
    this.#socket.removeAllListeners('data');
    this.#socket.removeAllListeners('resume');
    return this.#socket;
  }

  /** Address of the client that sent the request, seen through trusted proxies. */
  clientOf(request: ClientRequest): string | undefined {
    const peer = peerAddress(this.#socket);
    return peer && this.#shared.admission.proxies.clientOf(request, peer);
  }

  get #waiting(): number {
    return this.#ahead.length - this.#next;
  }

  /** Runs the request after all earlier requests are answered. */
  take(request: BrokerRequest, response: ServerResponse<BrokerRequest>, run: Run): void {
    request.clientConnection = this;
    this.#parsedBehind = 0;
    if (!this.#isOrderly && headerOf(request, 'upgrade') !== undefined) {
      response.shouldKeepAlive = false;
      this.#last = request;
    }
    if (this.#current === null && this.#waiting === 0 && this.#lastTurn !== this.#shared.turn) {
      this.#run(request, response, run);
      return;
    }
    request.isAhead = true;
    this.#ahead.push({ request, response, run });
    this.#shared.requestsAhead++;
    if (this.#shared.requestsAhead > requestsAheadMax && this.#waiting > readAheadMax) this.#socket.destroy();
    else if (this.#current === null && this.#waiting === 1) setImmediate(() => this.#runNext());
  }

  /** The client, or the kernel for it, has taken the whole answer to the request. */
  answered(request: ClientRequest): void {
    if (this.#current !== request) return;
    this.#current = null;
    this.#endDirect();
    // Other connections get their turn in between.
    if (this.#waiting > 0) setImmediate(() => this.#runNext());
    else if (this.#closingText !== null) this.#end(this.#closingText);
  }

  /** The request whose turn it is; null = none. */
  get current(): ClientRequest | null {
    return this.#current;
  }

  /** True once a request of this connection has run. */
  get isUsed(): boolean {
    return this.#lastTurn >= 0;
  }

  /** The request that the client is sending or has sent last; null when it is answered. */
  get newest(): ClientRequest | null {
    return this.#waiting > 0 ? this.#ahead[this.#ahead.length - 1].request : this.#current;
  }

  /** Closes the connection if the client has sent nothing yet. */
  closeUnused(): void {
    if (this.#socket.bytesRead === 0) this.#socket.destroy();
  }

  /** Drops all bytes that are not parsed, and those that still arrive. */
  stopParsing(): void {
    this.#isOver = true;
    this.#unparsed = [];
    this.#addUnparsed(-this.#unparsedBytes);
  }

  /**
   * Sends `text` after all pending answers and ends the connection. Answers that take longer than `graceMs` are lost.
   */
  endWith(text: string, graceMs: number): void {
    if (this.#closingText !== null) return;
    this.#closingText = text;
    const timer = setTimeout(() => this.#socket.destroy(), graceMs);
    this.#socket.once('close', () => clearTimeout(timer));
    if (this.#current === null && this.#waiting === 0) this.#end(text);
  }

  #run(request: BrokerRequest, response: ServerResponse<BrokerRequest>, run: Run): void {
    this.#begin(request);
    run(request, response);
  }

  #begin(request: ClientRequest): void {
    this.#lastTurn = this.#shared.turn;
    if (!this.#shared.isTurnEnding) {
      this.#shared.isTurnEnding = true;
      setImmediate(() => {
        this.#shared.isTurnEnding = false;
        this.#shared.turn++;
      });
    }
    this.#current = request;
  }

  #runNext(): void {
    if (this.#socket.destroyed || this.#current !== null || this.#waiting === 0) return;
    const { request, response, run } = this.#ahead[this.#next++];
    this.#shared.requestsAhead--;
    if (this.#waiting === 0) {
      this.#ahead = [];
      this.#next = 0;
    }
    request.isAhead = false;
    this.#run(request, response, run);
    if (this.#waiting > 0) return;
    if (this.#isFull) this.#socket.resume();
    else this.#parseMore();
  }

  #arrived(bytes: Buffer): void {
    if (this.#isOver) return;
    const rest = this.#isOrderly ? this.#passOn(bytes) : bytes;
    if (rest === null) return;
    this.#isOrderly = false;
    if (rest.length <= pieceBytes && this.#unparsedBytes === 0 && this.#mayParse) {
      this.#parsePiece(rest);
      return;
    }
    this.#unparsed.push(rest);
    this.#addUnparsed(rest.length);
    this.#parseMore();
    const { unparsedBytes, options } = this.#shared;
    if (unparsedBytes > Math.min(allUnparsedBytesMax, options.waitLimits.bodyBytesMax) && this.#waiting >= readAheadMax)
      this.#socket.destroy();
  }

  /** Passes on a request, or a piece of one, whose end is certain. Returns the bytes behind it, or all if its end is not certain; null = none. */
  #passOn(bytes: Buffer): Buffer | null {
    let toCome = this.#bytesToCome;
    if (toCome === 0) {
      const head = this.#current === null && this.#waiting === 0 ? this.#headOf(bytes) : null;
      if (head === null) return bytes;
      toCome = head.headBytes + head.bodyBytes;
      if (toCome === bytes.length && this.#isKnownToServer && this.#lastTurn !== this.#shared.turn) {
        if (this.#server.takes(head.method, head.target)) {
          this.#runDirect(head, bytes);
          return null;
        }
      }
    }
    const isMore = bytes.length > toCome;
    const piece = isMore ? bytes.subarray(0, toCome) : bytes;
    this.#bytesToCome = toCome - piece.length;
    this.#parsePiece(piece);
    if (this.#bytesToCome === 0) this.#isKnownToServer = true;
    return isMore ? bytes.subarray(toCome) : null;
  }

  /** Most clients send the same head again and again, as far as their bodies have the same length. */
  #headOf(bytes: Buffer): RequestHead | null {
    const known = this.#lastHead;
    if (known !== null && bytes.length >= known.bytes.length && known.bytes.compare(bytes, 0, known.bytes.length) === 0)
      return known.head;
    const head = readHead(bytes, known?.head);
    if (head === null) return null;
    // Not from the pool, of which a few bytes would keep 8 KiB.
    const copy = known?.bytes.length === head.headBytes ? known.bytes : Buffer.allocUnsafeSlow(head.headBytes);
    bytes.copy(copy);
    this.#lastHead = { head, bytes: copy };
    return head;
  }

  #runDirect(head: RequestHead, bytes: Buffer): void {
    const request = new WholeRequest(this.#socket, this, head, bytes.subarray(head.headBytes));
    this.#direct = new DirectResponse(this.#socket, this.#server.keepAliveMs);
    this.#begin(request);
    this.#server.run(request, this.#direct);
  }

  #endDirect(): void {
    if (this.#direct === null) return;
    this.#direct = null;
    this.#server.ended();
  }

  /** True while a request is served without node's server, which thinks that the connection is idle. */
  get runsDirectly(): boolean {
    return this.#direct !== null;
  }

  /** False while enough requests wait, or the connection is paused or over. */
  get #mayParse(): boolean {
    const socket = this.#socket;
    return !this.#isOver && this.#waiting < readAheadMax && !socket.isPaused() && !socket.destroyed;
  }

  /** Parses waiting bytes, until enough requests wait or the connection is paused. */
  #parseMore(): void {
    const socket = this.#socket;
    if (!socket.isPaused()) this.#isFull = false;
    while (this.#unparsedBytes > 0 && this.#mayParse) {
      const [bytes] = this.#unparsed;
      const length = this.#pieceLength(bytes);
      if (length === bytes.length) this.#unparsed.shift();
      else this.#unparsed[0] = bytes.subarray(length);
      this.#addUnparsed(-length);
      this.#parsePiece(length === bytes.length ? bytes : bytes.subarray(0, length));
    }
    if (this.#unparsedBytes < unparsedBytesMax || socket.isPaused()) return;
    this.#isFull = true;
    socket.pause();
  }

  #parsePiece(piece: Buffer): void {
    if (this.#last?.complete === true) {
      this.stopParsing();
      return;
    }
    this.#parsedBehind += piece.length;
    this.#parse(piece);
  }

  /**
   * Length of the next piece to parse. Large bodies are parsed as they arrived. Other pieces end behind the head of a
   * request if possible, so that heads are not split.
   */
  #pieceLength(bytes: Buffer): number {
    const { newest } = this;
    const bodyBytes = newest === null || newest.complete ? 0 : announcedBytes(newest) - this.#parsedBehind;
    if (bodyBytes > pieceBytes && bodyBytes !== Number.POSITIVE_INFINITY) return Math.min(bodyBytes, bytes.length);
    if (bytes.length <= pieceBytes) return bytes.length;
    const emptyLineAt = bytes.lastIndexOf(emptyLine, pieceBytes - emptyLine.length);
    return emptyLineAt === -1 ? pieceBytes : emptyLineAt + emptyLine.length;
  }

  #addUnparsed(bytes: number): void {
    this.#unparsedBytes += bytes;
    this.#shared.unparsedBytes += bytes;
  }

  #end(text: string): void {
    if (this.#socket.writable) this.#socket.end(text);
  }

  #forget(): void {
    this.#shared.connections.delete(this);
    this.#shared.requestsAhead -= this.#waiting;
    this.#ahead = [];
    this.#next = 0;
    this.#current = null;
    this.stopParsing();
    const direct = this.#direct;
    this.#endDirect();
    direct?.closed();
  }
}
