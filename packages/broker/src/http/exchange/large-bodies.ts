/**
 * Parses large bodies in a worker thread: a body of 64 MiB may hold millions of values, and would block all other
 * requests for seconds. The body and the result are transferred, not copied.
 *
 * The thread starts with the first such body and ends when there was none for a while, because it takes some 40 MB.
 */

import type { Worker } from 'node:worker_threads';
import { startThread } from '../../cluster/transport/thread/start-thread.ts';
import type { ScannedAck, ScannedCycle, ScannedPush, ScannedTimers, ScannedTransaction } from '../../codec/mod.ts';
import type { BrokerIdentity } from '../../core/mod.ts';
import { threadLimits } from '../../platform/config/mod.ts';

/** Bodies from this size on are large; smaller ones are parsed in a few milliseconds at most. */
export const largeBodyBytes = 512 * 1024;

/** What the parsed bodies are, by kind. */
interface ScannedBodies {
  readonly push: ScannedPush;
  readonly ack: ScannedAck;
  readonly transaction: ScannedTransaction;
  readonly timers: ScannedTimers;
  readonly cycle: ScannedCycle;
  /** The unpacked body; not ok: it is damaged, or larger than it may be. */
  readonly zstd: { readonly ok: true; readonly items: Uint8Array } | { readonly ok: false };
}

export type ScannedBody = ScannedBodies[keyof ScannedBodies];

export interface ScanJob {
  readonly number: number;
  readonly kind: keyof ScannedBodies;
  readonly body: Uint8Array;
  /** Identity of the broker that granted the leases. */
  readonly identity: BrokerIdentity;
  /** Most bytes to which the kind `zstd` unpacks. */
  readonly unpackedBytes: number;
}

export interface Scanned {
  readonly number: number;
  readonly scanned: ScannedBody;
}

interface Waiting {
  resolve(scanned: ScannedBody): void;
  reject(error: Error): void;
}

const idleMs = 10_000;

export class LargeBodies {
  #worker: Worker | null = null;
  #nextNumber = 1;
  readonly #waiting = new Map<number, Waiting>();
  #idleTimer: NodeJS.Timeout | null = null;

  /**
   * Result of the parser for this kind of body. A large `body` is transferred and empty afterwards. Rejects when the thread
   * fails.
   */
  scan<Kind extends keyof ScannedBodies>(
    kind: Kind,
    body: Uint8Array,
    identity: BrokerIdentity,
    unpackedBytes = 0,
  ): Promise<ScannedBodies[Kind]> {
    const worker = this.#worker ?? this.#start();
    if (this.#idleTimer !== null) clearTimeout(this.#idleTimer);
    const number = this.#nextNumber++;
    return new Promise((resolve, reject) => {
      this.#waiting.set(number, { resolve: (scanned) => resolve(scanned as ScannedBodies[Kind]), reject });
      // Small bodies share memory with others. They come here when they unpack to large ones.
      const own = body.length < largeBodyBytes ? new Uint8Array(body) : body;
      const job: ScanJob = { number, kind, body: own, identity, unpackedBytes };
      worker.postMessage(job, [own.buffer as ArrayBuffer]);
    });
  }

  close(): void {
    this.#end(new Error('the broker is stopping'));
  }

  #start(): Worker {
    const worker = startThread(new URL('./body-worker.js', import.meta.url), { resourceLimits: threadLimits() });
    worker.unref();
    worker.on('message', ({ number, scanned }: Scanned) => {
      this.#waiting.get(number)?.resolve(scanned);
      this.#waiting.delete(number);
      if (this.#waiting.size > 0) return;
      this.#idleTimer = setTimeout(() => this.#end(new Error('idle')), idleMs).unref();
    });
    const failed = (error: Error): void => {
      if (this.#worker === worker) this.#end(error);
    };
    worker.on('error', failed);
    worker.on('exit', (code) => failed(new Error(`the thread for large bodies ended with code ${code}`)));
    this.#worker = worker;
    return worker;
  }

  #end(error: Error): void {
    if (this.#idleTimer !== null) clearTimeout(this.#idleTimer);
    const worker = this.#worker;
    this.#worker = null;
    const waiting = [...this.#waiting.values()];
    this.#waiting.clear();
    for (const { reject } of waiting) reject(error);
    void worker?.terminate();
  }
}
