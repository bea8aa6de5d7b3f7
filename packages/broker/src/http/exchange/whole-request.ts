/**
 * Requests that arrive in one piece, as most of those of producers and consumers do. Reading them here and answering them with a DirectResponse
 * takes half of the processor time that node's server takes for a request (measured: 20 instead of 45 µs).
 *
 * `readHead` takes only what leaves no doubt about where the request ends. Everything else is for node's parser.
 */

import type { Socket } from 'node:net';
import { peerAddress } from '../addresses.ts';
import type { ClientRequest, Responder } from './client-request.ts';
import type { Connection } from './connection.ts';

export interface RequestHead {
  readonly method: string;
  readonly target: string;
  /** Names and values in turn. */
  readonly fields: readonly string[];
  /** The last field line of more than `shortLineMax` characters, with its line end; empty = there is none. */
  readonly longLine: string;
  readonly headBytes: number;
  readonly bodyBytes: number;
}

/** Longer heads are left to node, which knows their limit. */
const headBytesMax = 4096;
/** Longer lines are faster to compare than to validate. */
const shortLineMax = 256;
const headEnd = Buffer.from('\r\n\r\n');

/** A request line and header fields as RFC 9112 has them, in ASCII. The lines must end with both CR and LF. */
const requestLine = /^(GET|POST|PUT|DELETE) (\/[!-~]*) HTTP\/1\.1\r\n/;
const fieldLine = /[\w!#$%&'*+.^`|~-]+:[\t -~]*\r\n/y;

/** Names in lower case of fields that change how a request is read, or how its connection goes on. */
const unusual: ReadonlySet<string> = new Set(['transfer-encoding', 'expect', 'trailer', 'proxy-connection']);
/** Options of `Connection` that leave it as it is. Java's client offers HTTP/2 with each request, which is not taken. */
const staysOpen = /^(?:(?:keep-alive|upgrade|http2-settings)(?:, ?|$))+$/i;
const lengthPattern = /^\d{1,12}$/;

/**
 * Reads the head at the start of `bytes`; null when it is incomplete or unusual.
 *
 * @param previous its long line, usually a token with many grants, is not validated again
 */
export function readHead(bytes: Buffer, previous?: RequestHead): RequestHead | null {
  const headBytes = bytes.subarray(0, headBytesMax).indexOf(headEnd) + headEnd.length;
  if (headBytes < headEnd.length) return null;
  const lines = bytes.toString('latin1', 0, headBytes - 2);
  const found = requestLine.exec(lines);
  if (found === null) return null;
  const [first, method, target] = found;
  const fields: string[] = [];
  let bodyBytes = -1;
  let hosts = 0;
  let longLine = '';
  for (let at = first.length; at < lines.length;) {
    const end = lines.indexOf('\r', at);
    const isLong = end - at > shortLineMax;
    if (isLong) longLine = lines.slice(at, end + 2);
    fieldLine.lastIndex = at;
    if (!(isLong && longLine === previous?.longLine) && !fieldLine.test(lines)) return null;
    const colon = lines.indexOf(':', at);
    const name = lines.slice(at, colon);
    const value = lines.slice(colon + 1, end).trim();
    fields.push(name, value);
    at = end + 2;
    // Few fields have names of these lengths, so that most are told apart without another text.
    if (name.length === 4) {
      if (name.toLowerCase() === 'host') hosts++;
    } else if (name.length === 14) {
      if (name.toLowerCase() !== 'content-length') continue;
      if (bodyBytes >= 0 || !lengthPattern.test(value)) return null;
      bodyBytes = Number(value);
    } else if (name.length === 10) {
      if (name.toLowerCase() === 'connection' && !staysOpen.test(value)) return null;
    } else if ([6, 7, 16, 17].includes(name.length) && unusual.has(name.toLowerCase())) return null;
  }
  if (hosts !== 1) return null;
  return { method, target, fields, longLine, headBytes, bodyBytes: Math.max(0, bodyBytes) };
}

/** Fields that the broker reads, and of which node's server knows only the first value. */
const single: ReadonlySet<string> = new Set(['authorization', 'content-type']);

/** A request with its whole body, made without node's parser. */
export class WholeRequest implements ClientRequest {
  readonly method: string;
  readonly url: string;
  readonly rawHeaders: readonly string[];
  readonly wholeBody: Uint8Array;
  readonly complete = true;
  isOverrun = false;
  readonly awaitsContinue = false;
  readonly incoming = null;
  readonly clientConnection: Connection | null;
  exchange: Responder | null = null;
  forwardedFor: string | null = null;
  idempotencyKey: string | null = null;
  readonly #socket: Pick<Socket, 'remoteAddress'>;
  #headers: Record<string, string> | null = null;

  /** @param connection on which the request takes its turn; null = it came in a frame */
  constructor(
    socket: Pick<Socket, 'remoteAddress'>,
    connection: Connection | null,
    head: Pick<RequestHead, 'method' | 'target' | 'fields'>,
    body: Uint8Array,
  ) {
    this.#socket = socket;
    this.clientConnection = connection;
    this.method = head.method;
    this.url = head.target;
    this.rawHeaders = head.fields;
    this.wholeBody = body;
  }

  get clientAddress(): string | null {
    return this.forwardedFor ?? this.clientConnection?.clientOf(this) ?? peerAddress(this.#socket) ?? null;
  }

  /** As node's server has them: of a field that was sent twice, the first value counts, or both are joined. */
  get headers(): Record<string, string> {
    if (this.#headers !== null) return this.#headers;
    const found: Record<string, string> = Object.create(null);
    for (let i = 0; i < this.rawHeaders.length; i += 2) {
      const name = this.rawHeaders[i].toLowerCase();
      const value = this.rawHeaders[i + 1];
      if (!(name in found)) found[name] = value;
      else if (!single.has(name)) found[name] += `, ${value}`;
    }
    this.#headers = found;
    return found;
  }
}
