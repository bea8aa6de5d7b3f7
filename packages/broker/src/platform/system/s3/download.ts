/** Reads a range of an object into a buffer. The SDK does not check that a response holds the range that was asked for. */
import type { Readable } from 'node:stream';
import type { GetObjectCommandOutput } from '@aws-sdk/client-s3';
import { type Failure, foreignResponse } from './failures.ts';
import type { Attempt } from './s3-client.ts';

/** The part of the object that a response holds. */
interface Extent {
  readonly start: number;
  /** Exclusive; infinite if the response does not say. */
  readonly end: number;
  /** NaN if the response does not say. */
  readonly objectSize: number;
}

function extentOf(output: GetObjectCommandOutput): Extent | null {
  const { ContentEncoding = '', ContentLength, ContentRange, ETag, $metadata } = output;
  const status = $metadata.httpStatusCode;
  if (/gzip|deflate|br|zstd/i.test(ContentEncoding)) return null;
  if (status === 200 && ETag !== undefined && ContentRange === undefined) {
    return { start: 0, end: ContentLength ?? Number.POSITIVE_INFINITY, objectSize: ContentLength ?? Number.NaN };
  }
  // Some servers send a range with status 200.
  const range = /^bytes (\d+)-(\d+)\/(\d+|\*)$/.exec(ContentRange ?? '');
  if (range === null || (status !== 200 && status !== 206)) return null;
  const [start, last, objectSize] = range.slice(1).map(Number);
  const length = last + 1 - start;
  return (ContentLength ?? length) !== length || last >= objectSize ? null : { start, end: last + 1, objectSize };
}

export class Download {
  readonly #target: Uint8Array;
  readonly #start: number;
  readonly #end: number;
  readonly #onRangeIgnored: () => void;

  constructor(target: Uint8Array, position: number, onRangeIgnored: () => void) {
    this.#target = target;
    this.#start = position;
    this.#end = position + target.length;
    this.#onRangeIgnored = onRangeIgnored;
  }

  get range(): string {
    return `bytes=${this.#start}-${this.#end - 1}`;
  }

  /** Null if the buffer is full. */
  async read(output: GetObjectCommandOutput, { abortSignal, noteProgress }: Attempt): Promise<Failure | null> {
    const extent = extentOf(output);
    if (extent === null || extent.start > this.#start || extent.end < this.#end) return this.#misfit(output, extent);
    const hasSurplus = extent.end > this.#end;
    if (hasSurplus || extent.start < this.#start) this.#onRangeIgnored();
    let next = extent.start;
    noteProgress();
    for await (const chunk of output.Body as Readable as AsyncIterable<Buffer>) {
      abortSignal.throwIfAborted();
      noteProgress();
      const from = Math.max(next, this.#start);
      const to = Math.min(next + chunk.length, this.#end);
      if (from < to) this.#target.set(chunk.subarray(from - next, to - next), from - this.#start);
      next += chunk.length;
      if (next > extent.end) return { fault: 'unavailable', text: 'the response is longer than its Content-Range' };
      if (hasSurplus && next >= this.#end) break;
    }
    return next >= this.#end ? null : { fault: 'unavailable', text: 'the response ended early' };
  }

  #misfit({ ContentRange, $metadata: { httpStatusCode } }: GetObjectCommandOutput, extent: Extent | null): Failure {
    if (extent !== null && extent.end === extent.objectSize && extent.start <= this.#start) {
      return { fault: 'missing', text: `the object has ${extent.objectSize} bytes, but ${this.#end} are needed` };
    }
    if (httpStatusCode !== 206) return foreignResponse(httpStatusCode);
    const range = ContentRange?.slice(0, 80) ?? 'none';
    return { fault: 'unavailable', text: `the response does not hold ${this.range} (Content-Range: ${range})` };
  }
}
