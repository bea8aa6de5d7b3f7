/**
 * Tells a router when a group may have messages in this shard, so that its pops need not ask meanwhile. A watch takes nothing,
 * and is no consumer: it counts for no quota or metric. It is only a hint, so its response does not wait for the disk.
 */
import { findQueue, type Refusal, type Subscription } from '../../core/mod.ts';
import type { Cancel, ReadyWatchOutcome, ReadyWatchRequest, Reply } from '../../engine/mod.ts';
import { FetchedFacts } from '../store/store-access.ts';
import type { Session } from './session.ts';

type End = (result: ReadyWatchOutcome | Refusal) => void;

const changed: ReadyWatchOutcome = { stayedEmpty: false };
const waitsEnded: ReadyWatchOutcome = { stayedEmpty: false, endsWaits: true };

export class ReadyWatches {
  readonly #session: Session;
  readonly #watches = new Map<Subscription, Set<End>>();
  #isClosed = false;

  constructor(session: Session) {
    this.#session = session;
  }

  watch({ queue: name, group, waitMs }: ReadyWatchRequest, reply: Reply<ReadyWatchOutcome>): Cancel {
    const { context, host, schedule } = this.#session;
    let isOpen = true;
    let remove = (): void => undefined;
    const cancel = (): void => {
      isOpen = false;
      remove();
    };
    const end: End = (result) => {
      if (!isOpen) return;
      cancel();
      // Respond later, because this may be called while a record is being applied.
      host.scheduler.soon(() => {
        if (!('code' in result)) reply.encode(result);
        reply.send('code' in result ? result : null);
      });
    };
    const decide = (): 'parked' => {
      const queue = findQueue(context, name)?.forGroup(group);
      const subscription = queue?.backfill ? undefined : queue?.subscription(group);
      if (!subscription?.registered || schedule.readyCount(subscription) > 0 || this.#isClosed) end(changed);
      else if (isOpen) remove = this.#add(subscription, end, waitMs);
      return 'parked';
    };
    const release = (failure: Refusal | null): void => end(failure ?? changed);
    this.#session.submit({ caller: reply.caller, facts: new FetchedFacts(), decide, release });
    return cancel;
  }

  #add(subscription: Subscription, end: End, waitMs: number): Cancel {
    const ends = this.#watches.get(subscription) ?? new Set();
    this.#watches.set(subscription, ends.add(end));
    const cancelTimer = this.#session.host.scheduler.after(waitMs, () => end({ stayedEmpty: true }));
    return () => {
      cancelTimer();
      if (ends.delete(end) && ends.size === 0) this.#watches.delete(subscription);
    };
  }

  /** Called for everything that would wake a waiting pop of the group. */
  notify(subscription: Subscription, result: ReadyWatchOutcome | Refusal = changed): void {
    if (this.#watches.size === 0) return;
    for (const end of this.#watches.get(subscription) ?? []) end(result);
  }

  /** Called for everything that would end a waiting pop of the group. */
  end(subscription: Subscription): void {
    this.notify(subscription, waitsEnded);
  }

  endAll(): void {
    this.#isClosed = true;
    for (const subscription of this.#watches.keys()) this.end(subscription);
  }

  /** Ends the watches of a tenant, or of one of its queues. */
  endOf(tenant: number, queueName?: string): void {
    for (const subscription of this.#watches.keys()) {
      const { queue } = subscription;
      if (queue.tenant === tenant && (queueName === undefined || queue.name === queueName)) this.end(subscription);
    }
  }

  refuseAll(refusal: Refusal): void {
    for (const subscription of this.#watches.keys()) this.notify(subscription, refusal);
  }
}
