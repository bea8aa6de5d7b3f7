/**
 * The memory gate for requests that wait. Such a request holds its connection, and its parsed body. Waits end before connections
 * do, so that pops, acks and deletions can still connect.
 */
import type { Refusal } from '../../core/mod.ts';

export interface WaitLimits {
  /** While more connections are open, no request begins to wait. */
  readonly connectionsMax: number;
  /** For the parsed bodies of this thread's requests. */
  readonly bodyBytesMax: number;
}

/** A body that lists messages or partitions takes up to this many times its size, while each of them is watched. */
const parsedBodyFactor = 48;
/** The memory of a connection covers a body of this size. */
const freeBodyBytes = 512;
/** The same for a body that is not parsed yet. */
const arrivingBytesFree = 4096;

const remedy = 'try again later, or raise --memory-limit-bytes';

export const tooManyWaits: Refusal = {
  ok: false,
  code: 'memory_pressure',
  message: `too many connections are open for another request to wait: use fewer consumers, ${remedy}`,
};

export const tooManyWatched: Refusal = {
  ok: false,
  code: 'memory_pressure',
  message: `the entries of other requests fill the memory for them: send fewer entries, ${remedy}`,
};

export class WaitMemory {
  bodyBytes = 0;
  readonly #limits: WaitLimits;
  readonly #openConnections: Int32Array;

  constructor(limits: WaitLimits, openConnections: Int32Array) {
    this.#limits = limits;
    this.#openConnections = openConnections;
  }

  get hasTooManyConnections(): boolean {
    return Atomics.load(this.#openConnections, 0) > this.#limits.connectionsMax;
  }

  /** True if each open connection could hold an unfinished body of this size, without a charge. */
  coversBody(bytes: number): boolean {
    return (
      bytes <= arrivingBytesFree || bytes * Atomics.load(this.#openConnections, 0) <= this.#limits.bodyBytesMax / 2
    );
  }

  /** Charges a body, and returns the bytes to `release`; null = they do not fit. One body always does. */
  charge(sentBytes: number): number | null {
    const bytes = sentBytes <= freeBodyBytes ? 0 : sentBytes * parsedBodyFactor;
    if (bytes > 0 && this.bodyBytes > 0 && this.bodyBytes + bytes > this.#limits.bodyBytesMax) return null;
    this.bodyBytes += bytes;
    return bytes;
  }

  release(bytes: number): void {
    this.bodyBytes -= bytes;
  }
}
