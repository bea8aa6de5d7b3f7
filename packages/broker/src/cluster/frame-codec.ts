/** What the brokers of a cluster know of the log that they share, and how they write into it. */

import type { Hasher } from '../codec/mod.ts';
import type { Clock, Random, Scheduler, SharedLog } from '../platform/ports/mod.ts';
import type { Owner } from '../storage/folder/membership.ts';
import {
  BadFrame,
  decodeFrame,
  encodeFacts,
  encodeFrame,
  type Frame,
  type FrameKind,
  frameBodyBytesMax,
  frameKind,
  type Release,
} from './frame.ts';

const compression = {
  /** For a shorter body, it costs the brokers about as much as it saves NATS. */
  bytesMin: 16 * 1024,
  /** A body that keeps more than this share of its length is sent as it is, and so are the next few. */
  shareMax: 0.75,
  skippedFrames: 15,
  headerBytes: 4,
} as const;

export interface Zstd {
  compress(bytes: Uint8Array): Uint8Array;
  /** Undefined unless `bytes` decompress to exactly `length` bytes. */
  decompress(bytes: Uint8Array, length: number): Uint8Array | undefined;
}

export interface ClusterHost {
  readonly shared: SharedLog;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** Hashes without a seed. */
  readonly plain: Hasher;
  readonly zstd: Zstd;
  /** True when nothing listens at a broker's URL. It may be running all the same, for example behind a firewall. */
  refusesConnections(url: string): Promise<boolean>;
  /** True while no member needs stored heartbeats from an idle leader. Missing = this shard has no keepalives. */
  readonly mayQuiesce?: () => boolean;
  log(level: 'info' | 'warn' | 'error', text: string): void;
}

/** Facts about this broker for the others, without the stamp, which is new in each frame. */
export type Self = Omit<Owner, 'stampUs'>;

/** Frames of one history, written and read by one broker. */
export class FrameCodec {
  readonly history: number;
  readonly self: Self;
  readonly #host: ClusterHost;
  #framesToSkip = 0;

  constructor(host: ClusterHost, history: number, self: Self) {
    this.#host = host;
    this.history = history;
    this.self = self;
  }

  encode(kind: FrameKind, epoch: number, number: number, body: Uint8Array): Uint8Array {
    // Heartbeats are never compressed, because erasure pads the stream with them.
    const compressed = kind === frameKind.entries || kind === frameKind.part ? this.#compress(body) : null;
    const frame = { kind, history: this.history, epoch, number, body: compressed ?? body };
    return encodeFrame({ ...frame, isCompressed: compressed !== null }, this.#host.plain);
  }

  #compress(body: Uint8Array): Uint8Array | null {
    if (body.length < compression.bytesMin) return null;
    if (this.#framesToSkip > 0) {
      this.#framesToSkip--;
      return null;
    }
    const data = this.#host.zstd.compress(body);
    if (data.length > body.length * compression.shareMax) {
      this.#framesToSkip = compression.skippedFrames;
      return null;
    }
    const compressed = new Uint8Array(compression.headerBytes + data.length);
    new DataView(compressed.buffer).setUint32(0, body.length, true);
    compressed.set(data, compression.headerBytes);
    return compressed;
  }

  /** The body of a claim, and of an `alive`. */
  presentSelf(stampUs = this.#host.clock.nowUs()): Uint8Array {
    return encodeFacts({ ...this.self, stampUs });
  }

  /** The body of an `alive` with a text that readers drop: of two members with one name, JSON keeps the last. */
  paddedSelf(text: string): Uint8Array {
    const facts = JSON.stringify({ ...this.self, stampUs: this.#host.clock.nowUs() });
    return new TextEncoder().encode(`{"node":"${text}",${facts.slice(1)}`);
  }

  release(to: string): Uint8Array {
    return encodeFacts({ to } satisfies Release);
  }

  /** Throws BadFrame. */
  decode(bytes: Uint8Array): Frame {
    const frame = decodeFrame(bytes, this.#host.plain);
    return frame.isCompressed ? { ...frame, body: this.#decompress(frame.body), isCompressed: false } : frame;
  }

  #decompress(compressed: Uint8Array): Uint8Array {
    const data = compressed.subarray(compression.headerBytes);
    const length = data.length > 0 ? new DataView(compressed.buffer, compressed.byteOffset).getUint32(0, true) : 0;
    const body = length > 0 && length <= frameBodyBytesMax ? this.#host.zstd.decompress(data, length) : undefined;
    if (body === undefined) throw new BadFrame('its body cannot be decompressed');
    return body;
  }
}
