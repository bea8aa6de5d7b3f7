/**
 * Decides when the loop itself may write an entry, and so be blocked until it is durable. Handing a write to the thread pool and
 * back takes about as long as a quick disk needs for it, and gains nothing while no other request waits.
 *
 * Every commit counts toward a moving average, whichever thread wrote it. So a slow disk never blocks the loop, and after a stall
 * the thread pool takes over until many commits have been quick again.
 */
const quickUs = 1000;
const averagedCommits = 32;
const entryBytesMax = 16 * 1024;

/** A commit that has blocked the loop for longer counts as a freeze: renewals may have waited in their sockets. */
export const stallUs = quickUs * averagedCommits;

export class BlockingWrites {
  #averageUs = 2 * quickUs;

  allows(entryBytes: number): boolean {
    return entryBytes <= entryBytesMax && this.#averageUs < quickUs;
  }

  noteCommit(tookUs: number): void {
    this.#averageUs += (tookUs - this.#averageUs) / averagedCommits;
  }
}
