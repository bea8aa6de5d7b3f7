/**
 * What one thread remembers about a group's pops of a spread queue: whose turn it is, and which shards are empty.
 *
 * A shard that is repeatedly empty while others deliver gets a watch, which responds as soon as the group may have messages
 * there. Until then, pops leave that shard out. Of the pops that have waited for a while, one still waits in all shards, so that a
 * message which arrives in a watched one is delivered without a further round trip.
 */

import type { ReadyWatchOutcome } from '../../engine/mod.ts';

/** Null = the shard cannot be watched now. */
export type Watch = (shard: number) => Promise<ReadyWatchOutcome> | null;

/** Makes a waiting pop wait in a shard too, unless it does already. `hasEnded`: it goes on as if that wait had just ended. */
export type Join = (shard: number, hasEnded?: boolean) => void;

/** Pops in a row that must find a shard empty. Under an even load, a watch would end before it has saved what it costs. */
const missesMin = 4;

export class ShardTurns {
  /** The shard that gave messages last. */
  last = 0;
  /** By shard. */
  readonly #misses: number[] = [];
  readonly #watched = new Set<number>();
  readonly #waiting = new Set<Join>();
  /** Oldest first. */
  readonly #volunteers = new Set<Join>();
  /** The volunteer that waits in the watched shards. */
  #everywhere: Join | null = null;

  isWatched(shard: number): boolean {
    return this.#watched.has(shard);
  }

  /** A pop got messages from `shard`, and none from those in `empty`. */
  delivered(shard: number, empty: Iterable<number>, watch: Watch): void {
    this.#misses[shard] = 0;
    for (const other of empty) {
      if (other === shard || this.#watched.has(other)) continue;
      this.#misses[other] = (this.#misses[other] ?? 0) + 1;
      if (this.#misses[other] >= missesMin) this.#watch(other, watch(other));
    }
  }

  #watch(shard: number, ended: Promise<ReadyWatchOutcome> | null): void {
    if (ended === null) return;
    this.#watched.add(shard);
    void ended.then(({ stayedEmpty, endsWaits }) => {
      this.#watched.delete(shard);
      if (!stayedEmpty) this.#misses[shard] = 0;
      for (const join of this.#waiting) join(shard, endsWaits);
    });
  }

  /** Registers a pop that waits in the shards without a watch, until `leave`. */
  wait(join: Join): void {
    this.#waiting.add(join);
  }

  /** The pop has waited so long that it may as well wait in the watched shards. */
  volunteer(join: Join): void {
    this.#volunteers.add(join);
    if (this.#everywhere === null) this.#waitEverywhere(join);
  }

  leave(join: Join): void {
    this.#waiting.delete(join);
    this.#volunteers.delete(join);
    // The newest is served last.
    if (this.#everywhere === join) this.#waitEverywhere([...this.#volunteers].at(-1) ?? null);
  }

  #waitEverywhere(join: Join | null): void {
    this.#everywhere = join;
    for (const shard of this.#watched) join?.(shard);
  }
}
