/**
 * A seek of a large queue takes many turns, and the partitions that it has moved deliver meanwhile. A child job that comes
 * back reads its parent's log, to learn whether the parent starts afresh. The seek may not have reached that log yet, so such
 * a read waits for its end. In a spread queue, that is its end in all shards.
 */
import type { Cancel, Reply } from '../../engine/mod.ts';
import type { Scheduler } from '../../platform/ports/mod.ts';

/** The coordinator of a spread queue's seek may fail before it reports the end. */
const spreadSeekMsMax = 30_000;

export interface SpreadSeek {
  readonly queue: string;
  /** Tells it from other seeks that run at the same time. */
  readonly id: string;
  readonly hasEnded: boolean;
}

interface RunningSeek {
  readonly tenant: number;
  readonly queue: string;
  readonly waiters: (() => void)[];
}

export class RunningSeeks {
  readonly #seeks = new Set<RunningSeek>();
  /** What ends each seek of a spread queue, by tenant and ID. */
  readonly #spreadEnds = new Map<string, () => void>();

  /** Returns a function that ends the seek. */
  #begin(tenant: number, queue: string): () => void {
    const seek: RunningSeek = { tenant, queue, waiters: [] };
    this.#seeks.add(seek);
    return () => {
      this.#seeks.delete(seek);
      for (const waiter of seek.waiters) waiter();
    };
  }

  /** Notes that a seek of a spread queue begins or has ended. It is safe to repeat. */
  noteSpread(scheduler: Scheduler, tenant: number, { queue, id, hasEnded }: SpreadSeek): void {
    const key = `${tenant} ${id}`;
    if (hasEnded) this.#spreadEnds.get(key)?.();
    if (hasEnded || this.#spreadEnds.has(key)) return;
    const end = this.#begin(tenant, queue);
    const cancel = scheduler.after(spreadSeekMsMax, () => this.#spreadEnds.get(key)?.());
    this.#spreadEnds.set(key, () => {
      this.#spreadEnds.delete(key);
      cancel();
      end();
    });
  }

  /** The seek counts as running until the returned reply is sent. */
  track<Outcome>(queue: string, reply: Reply<Outcome>): Reply<Outcome> {
    const end = this.#begin(reply.caller.tenant, queue);
    return {
      caller: reply.caller,
      encode: (outcome) => reply.encode(outcome),
      send: (failure) => {
        reply.send(failure);
        end();
      },
    };
  }

  /** Starts a read once the queue's running seeks have ended. It does not wait for later ones. */
  after(tenant: number, queue: string, start: () => Cancel): Cancel {
    const seeks = [...this.#seeks].filter((seek) => seek.tenant === tenant && seek.queue === queue);
    if (seeks.length === 0) return start();
    let [left, isCancelled] = [seeks.length, false];
    let cancel: Cancel = () => {
      isCancelled = true;
    };
    const waiter = (): void => {
      if (--left > 0) return;
      // A cancelled read starts too, because only it can send its reply.
      cancel = start();
      if (isCancelled) cancel();
    };
    for (const { waiters } of seeks) waiters.push(waiter);
    return () => cancel();
  }
}
