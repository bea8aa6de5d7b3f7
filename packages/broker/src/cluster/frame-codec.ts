/** What the brokers of a cluster know of the log that they share, and how they write into it. */

import type { Hasher } from '../codec/mod.ts';
import type { Clock, Random, Scheduler, SharedLog } from '../platform/ports/mod.ts';
import type { Owner } from '../storage/folder/membership.ts';
import { decodeFrame, encodeFacts, encodeFrame, type Frame, type FrameKind, type Release } from './frame.ts';

export interface ClusterHost {
  readonly shared: SharedLog;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  readonly random: Random;
  /** Hashes without a seed. */
  readonly plain: Hasher;
  /** True when nothing listens at a broker's URL. It may be running all the same, for example behind a firewall. */
  refusesConnections(url: string): Promise<boolean>;
  log(level: 'info' | 'warn' | 'error', text: string): void;
}

/** Facts about this broker for the others, without the stamp, which is new in each frame. */
export type Self = Omit<Owner, 'stampUs'>;

/** Frames of one history, written and read by one broker. */
export class FrameCodec {
  readonly history: number;
  readonly self: Self;
  readonly #host: ClusterHost;

  constructor(host: ClusterHost, history: number, self: Self) {
    this.#host = host;
    this.history = history;
    this.self = self;
  }

  encode(kind: FrameKind, epoch: number, number: number, body: Uint8Array): Uint8Array {
    return encodeFrame({ kind, history: this.history, epoch, number, body }, this.#host.plain);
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
    return decodeFrame(bytes, this.#host.plain);
  }
}
