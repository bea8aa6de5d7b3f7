/** What the shards of a thread know together about its heap. */
export interface SharedHeap {
  /** The result of the last collection plus what was admitted since, and never more than is in use. */
  liveBytes: number;
  /** The result of the last collection. */
  verifiedBytes: number;
  /** Shards whose state is in the heap, whether they lead or follow. Each counts an equal part as its own. */
  shards(): number;
}

/** The memory of the process, as one shard sees it. */
export interface Memory {
  /** Live data in this thread's JavaScript heap at which the process aborts. */
  readonly heapLimitBytes: number;
  /** Memory for the state of all shards that `report` adds up. */
  readonly stateLimitBytes: number;
  /** Missing = the shard has its thread to itself. */
  readonly heap?: SharedHeap;
  /** Heap in use, garbage included. */
  heapBytes(): number;
  collectGarbage(): void;
  /** Publishes what this shard needs, and returns the sum over all shards. */
  report(bytes: number): number;
  /** Calls `check` about once a second until it returns false, without keeping the process alive. */
  poll(check: () => boolean): void;
}
