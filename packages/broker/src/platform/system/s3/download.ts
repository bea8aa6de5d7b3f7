/** One attempt to read a range of an object into a buffer. */
import type { BodySink, ResponseHeaders, S3Response } from './exchange.ts';
import { type Failure, foreignResponse, isWebPage } from './failures.ts';

/** The part of the object that a response holds. */
interface Extent {
  readonly start: number;
  /** Exclusive; infinite if the response does not say. */
  readonly end: number;
  /** NaN if the response does not say. */
  readonly objectSize: number;
}

function extentOf(status: number, headers: ResponseHeaders): Extent | null {
  if (isWebPage(headers) || /gzip|deflate|br|zstd/i.test(headers['content-encoding'] ?? '')) return null;
  if (status === 200 && headers['etag'] !== undefined && headers['content-range'] === undefined) {
    const objectSize = Number(headers['content-length']);
    return { start: 0, end: Number.isNaN(objectSize) ? Number.POSITIVE_INFINITY : objectSize, objectSize };
  }
  // Some servers send a range with status 200.
  const range = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(headers['content-range'] ?? '');
  if (range === null || (status !== 200 && status !== 206)) return null;
  const [start, last, objectSize] = range.slice(1).map(Number);
  const length = Number(headers['content-length'] ?? last + 1 - start);
  return length !== last + 1 - start || last >= objectSize ? null : { start, end: last + 1, objectSize };
}

export class Download {
  readonly #target: Uint8Array;
  readonly #start: number;
  readonly #end: number;
  readonly #onRangeIgnored: () => void;
  /** Position in the object of the next byte of the body. */
  #next = 0;

  constructor(target: Uint8Array, position: number, onRangeIgnored: () => void) {
    this.#target = target;
    this.#start = position;
    this.#end = position + target.length;
    this.#onRangeIgnored = onRangeIgnored;
  }

  get range(): string {
    return `bytes=${this.#start}-${this.#end - 1}`;
  }

  sinkFor(status: number, headers: ResponseHeaders): BodySink | null {
    this.#next = 0;
    const extent = extentOf(status, headers);
    if (extent === null || extent.start > this.#start || extent.end < this.#end) return null;
    const hasSurplus = extent.end > this.#end;
    if (hasSurplus || extent.start < this.#start) this.#onRangeIgnored();
    this.#next = extent.start;
    return (chunk) => {
      const from = Math.max(this.#next, this.#start);
      const to = Math.min(this.#next + chunk.length, this.#end);
      if (from < to) this.#target.set(chunk.subarray(from - this.#next, to - this.#next), from - this.#start);
      this.#next += chunk.length;
      return !hasSurplus || this.#next < this.#end;
    };
  }

  /** For a 2xx response. Null if the buffer is full. */
  check(response: S3Response): Failure | null {
    const { status, headers } = response;
    const extent = extentOf(status, headers);
    if (extent !== null && this.#next > extent.end)
      return { fault: 'unavailable', text: 'the response is longer than its Content-Range' };
    if (this.#next >= this.#end) return null;
    if (extent !== null && extent.end === extent.objectSize && extent.start <= this.#start && extent.end < this.#end) {
      return { fault: 'missing', text: `the object has ${extent.objectSize} bytes, but ${this.#end} are needed` };
    }
    if (this.#next > 0) return { fault: 'unavailable', text: 'the response ended early' };
    if (status !== 206) return foreignResponse(response);
    const range = headers['content-range']?.slice(0, 80) ?? 'none';
    return { fault: 'unavailable', text: `the response does not hold ${this.range} (Content-Range: ${range})` };
  }
}
