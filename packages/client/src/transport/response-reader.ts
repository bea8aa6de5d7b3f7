/** Reads the HTTP/1.1 responses of one connection, framed as in RFC 9112, section 6.3. */
import { buffers, type NodeBuffer } from '../host.ts';
import { headerOf, type ResponseHandler } from './dispatcher.ts';

interface Head {
  readonly text: string;
  readonly status: number;
  readonly fields: readonly string[];
  /** Infinity: the body ends with the connection. */
  readonly length: number | 'chunked';
  /** How long the connection may stay idle afterwards; 0 or less: it must be closed. */
  readonly idleMillis: number;
}

type Step = 'head' | 'body' | 'chunk size' | 'chunk end' | 'trailers' | 'done';

const lineBytesMax = 64 * 1024;
/** Undici's defaults. The margin keeps a request from crossing the server's own timeout. */
const idleMillis = { usual: 4000, margin: 2000, max: 600_000 } as const;
/** A longer body takes memory only as it arrives. */
const wholeBytesMax = 16 * 1024 * 1024;
const lineFeed = 10;

function malformed(what: string): Error {
  return new Error(`the response is not valid HTTP/1.1: ${what}`);
}

function parseHead(text: string): Head {
  const [first, ...lines] = text.split('\r\n');
  const [, minor, code] = /^HTTP\/1\.([01]) (\d{3})(?: |$)/.exec(first) ?? [];
  if (code === undefined) throw malformed('it has no status line');
  const fields: string[] = [];
  for (const line of lines) {
    const colon = line.indexOf(':');
    if (colon < 1) throw malformed('a header has no name');
    fields.push(line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim());
  }
  const status = Number(code);
  const length = status < 200 || status === 204 || status === 304 ? 0 : lengthOf(fields);
  const closes = minor === '0' || /\bclose\b/i.test(headerOf(fields, 'connection') ?? '');
  const seconds = /\btimeout=(\d+)/i.exec(headerOf(fields, 'keep-alive') ?? '')?.[1];
  const allowed = seconds === undefined ? idleMillis.usual : Number(seconds) * 1000 - idleMillis.margin;
  return { text, status, fields, length, idleMillis: closes ? 0 : Math.min(allowed, idleMillis.max) };
}

function lengthOf(fields: readonly string[]): Head['length'] {
  const [coding, length] = [headerOf(fields, 'transfer-encoding'), headerOf(fields, 'content-length')];
  if (length === null) return /\bchunked$/i.test(coding ?? '') ? 'chunked' : Number.POSITIVE_INFINITY;
  if (coding !== null || !/^\d{1,15}$/.test(length)) throw malformed('its length is ambiguous');
  return Number(length);
}

export class ResponseReader {
  #step: Step = 'done';
  /** Most responses repeat the previous head, which is then not parsed again. */
  #head: Head | null = null;
  /** Bytes of the body or chunk that are still to come. */
  #left = 0;
  /** Collects a body of a known length, so that it is copied only once. */
  #whole: Uint8Array | null = null;
  /** The start of an incomplete head or line. */
  #text = '';

  begin(): void {
    this.#step = 'head';
  }

  /** Of the last response. */
  get fields(): readonly string[] {
    return this.#head?.fields ?? [];
  }

  get isComplete(): boolean {
    return this.#step === 'done';
  }

  /** True when the end of the connection completes the response. */
  get endsWithConnection(): boolean {
    return this.#left === Number.POSITIVE_INFINITY;
  }

  /**
   * Passes on what `bytes` holds up to `length`, and keeps no reference to it. Returns null while the response is
   * incomplete, else how long the connection may stay idle.
   *
   * @throws Error for a malformed response.
   */
  read(bytes: NodeBuffer, length: number, handler: ResponseHandler): number | null {
    let at = 0;
    while (at < length && this.#step !== 'done') {
      if (this.#left === 0) {
        at = this.#readText(bytes, at, length, handler);
        continue;
      }
      const end = Math.min(length, at + this.#left);
      this.#readData(bytes.subarray(at, end), handler);
      this.#left -= end - at;
      at = end;
      if (this.#left === 0 && this.#step === 'body') this.#step = 'done';
    }
    if (this.#step !== 'done') return null;
    return at < length ? 0 : (this.#head?.idleMillis ?? 0);
  }

  #readData(piece: Uint8Array, handler: ResponseHandler): void {
    const left = this.#left;
    if (left === this.#head?.length && left <= wholeBytesMax) this.#whole = buffers.allocUnsafe(left);
    const whole = this.#whole;
    whole?.set(piece, whole.length - left);
    if (whole !== null && piece.length < left) return;
    this.#whole = null;
    handler.onData(whole ?? buffers.from(piece));
  }

  /** Reads a head or a line, or its start. Returns the position after it. */
  #readText(bytes: NodeBuffer, from: number, length: number, handler: ResponseHandler): number {
    const isHead = this.#step === 'head';
    const mark = isHead ? '\r\n\r\n' : '\r\n';
    let to = from;
    while (to < length) {
      // A head goes on after a line, unless that is empty, or began in earlier bytes and may be.
      if (bytes[to++] === lineFeed && (!isHead || to - from < 3 || bytes[to - 3] === lineFeed)) break;
    }
    const text = this.#text + bytes.toString('latin1', from, to);
    const isWhole = text.endsWith(mark);
    this.#text = isWhole ? '' : text;
    if (text.length > lineBytesMax) throw malformed(`a head or line exceeds ${lineBytesMax} bytes`);
    if (isWhole && isHead) this.#takeHead(text.slice(0, -mark.length), handler);
    else if (isWhole) this.#takeLine(text.slice(0, -mark.length));
    else if (isHead && !'HTTP/'.startsWith(text.slice(0, 5))) throw malformed('it has no status line');
    return to;
  }

  #takeHead(text: string, handler: ResponseHandler): void {
    if (this.#head?.text !== text) this.#head = parseHead(text);
    const { status, fields, length } = this.#head;
    if (status < 200) return;
    this.#left = length === 'chunked' ? 0 : length;
    this.#step = length === 'chunked' ? 'chunk size' : length > 0 ? 'body' : 'done';
    handler.onHeaders(status, fields);
  }

  #takeLine(line: string): void {
    if (this.#step === 'chunk size') {
      if (!/^[\da-f]{1,12}[\t ]*(;|$)/i.test(line)) throw malformed('a chunk has no size');
      this.#left = Number.parseInt(line, 16);
      this.#step = this.#left > 0 ? 'chunk end' : 'trailers';
    } else if (this.#step === 'chunk end') {
      if (line !== '') throw malformed('a chunk is longer than its size');
      this.#step = 'chunk size';
    } else if (line === '') this.#step = 'done';
  }
}
