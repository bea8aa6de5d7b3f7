/** The memory of the process, as one shard sees it. */
export interface Memory {
  /** Live data in this thread's JavaScript heap at which the process aborts. */
  readonly heapLimitBytes: number;
  /** Memory for the state of all shards that `report` adds up. */
  readonly stateLimitBytes: number;
  /** Heap in use, garbage included. */
  heapBytes(): number;
  collectGarbage(): void;
  /** Publishes what this shard needs, and returns the sum over all shards. */
  report(bytes: number): number;
  /** Calls `check` about once a second until it returns false, without keeping the process alive. */
  poll(check: () => boolean): void;
}
