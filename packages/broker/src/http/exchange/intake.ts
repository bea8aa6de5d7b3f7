/**
 * Limits the pushes that are parsed in one turn of the event loop. Producers can send any number of requests at once, but a consumer
 * sends its next pop only after the last response. A turn that parsed every push that has arrived would grow with the overload,
 * serve each consumer once, and hold the decompressed form of the whole backlog in memory. So the rest waits here, as it arrived.
 */
import { FairQueue } from '../../platform/base/fair-queue.ts';

/** About as much as a shard decides in one of its turns. */
const bytesPerTurn = 256 * 1024;
/** A smaller push never waits: most of its cost has been paid when its request is read. */
const waitingBytesMin = 4096;

interface Waiting {
  readonly bytes: number;
  parse(): void;
}

export class Intake {
  readonly #waiting = new FairQueue<Waiting>(bytesPerTurn / 4);
  readonly #soon: (task: () => void) => void;
  #bytes = 0;

  /** @param soon runs a task after the input and output of this turn */
  constructor(soon: (task: () => void) => void) {
    this.#soon = soon;
  }

  /** Calls `parse` now or in a later turn. It must not throw. */
  take(tenant: number, bytes: number, parse: () => void): void {
    if (bytes < waitingBytesMin) parse();
    else if (this.#bytes >= bytesPerTurn || this.#waiting.size > 0) this.#waiting.push(tenant, { bytes, parse });
    else this.#run(bytes, parse);
  }

  #run(bytes: number, parse: () => void): void {
    if (this.#bytes === 0) this.#soon(() => this.#beginTurn());
    this.#bytes += bytes;
    parse();
  }

  #beginTurn(): void {
    this.#bytes = 0;
    while (this.#bytes < bytesPerTurn) {
      const next = this.#waiting.shift();
      if (next === null) return;
      this.#waiting.spend(next.bytes);
      this.#run(next.bytes, next.parse);
    }
  }
}
