/**
 * Lets the loop serve other work between the blocks of a long read. Blocks in memory are read without waiting, so a
 * read of thousands of them would otherwise block the loop.
 */
import type { Scheduler } from '../../platform/ports/mod.ts';

/** Bytes read without a pause: about a millisecond, most of it for checksums. */
const piecesBytesMax = 512 * 1024;
/** Fixed cost of a block, in bytes. */
const blockBytes = 4096;

export class ReadPace {
  readonly #scheduler: Scheduler;
  #bytes = 0;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** To be called after each block. */
  async read(bytes: number): Promise<void> {
    this.#bytes += blockBytes + bytes;
    if (this.#bytes < piecesBytesMax) return;
    this.#bytes = 0;
    await new Promise<void>((resolve) => this.#scheduler.soon(resolve));
  }
}
