/** A wait for the calls with a number below `before`, of which `left` are still open. */
interface Wait {
  readonly before: number;
  left: number;
  readonly resolve: () => void;
}

/**
 * The calls of an app that are in progress. A call may validate first or need several requests, so the client cannot know it.
 * They are counted, because a long-lived Set keeps its deleted entries alive until a full collection.
 */
export class OpenCalls {
  #made = 0;
  #open = 0;
  /** Oldest first, which is also the order in which they end. */
  readonly #waits: Wait[] = [];

  /** The result is a promise of its own, so the failure of a call without `await` is still an unhandled rejection. */
  async track<T>(call: () => Promise<T>): Promise<T> {
    const number = this.#made++;
    this.#open += 1;
    try {
      return await call();
    } finally {
      this.#open -= 1;
      for (const wait of this.#waits) if (number < wait.before) wait.left -= 1;
      while (this.#waits[0]?.left === 0) this.#waits.shift()?.resolve();
    }
  }

  /** Resolves when the calls made so far have ended. Null if there are none. */
  ended(): Promise<void> | null {
    if (this.#open === 0) return null;
    return new Promise((resolve) => this.#waits.push({ before: this.#made, left: this.#open, resolve }));
  }
}
