/**
 * Divides a burst of jobs among idle task workers. Otherwise the first long poll would take a job for each of its slots.
 *
 * Besides the parked polls, it counts those that are about to come: polls that were woken, and those of workers that have just
 * got fewer jobs than they asked for. A wrong count only changes the size of a response, since a share is at least one partition.
 */
import type { Subscription, Worker } from '../../core/mod.ts';

const expectedForUs = 500_000;
const expectedMax = 64;

interface ExpectedPoll {
  readonly consumer: string | null | undefined;
  /** The partitions that its worker has got since it last had to wait. */
  readonly taken: number;
  readonly untilUs: number;
}

export class BurstShares {
  /** Oldest first. */
  readonly #expected = new WeakMap<Subscription, ExpectedPoll[]>();

  expect(subscription: Subscription, worker: Worker | null, taken: number, nowUs: number): void {
    const polls = this.#expected.get(subscription) ?? [];
    if (polls.push({ consumer: worker?.consumer, taken, untilUs: nowUs + expectedForUs }) > expectedMax) polls.shift();
    this.#expected.set(subscription, polls);
  }

  /** Call it when a long poll is decided. Returns what its worker has taken, and how many partitions it may add. */
  arrive(
    subscription: Subscription,
    worker: Worker | null,
    { ready, parked, nowUs }: Readonly<Record<'ready' | 'parked' | 'nowUs', number>>,
  ): { readonly taken: number; readonly share: number } {
    const polls = this.#expected.get(subscription) ?? [];
    while (polls.length > 0 && polls[0].untilUs <= nowUs) polls.shift();
    const burst = polls.reduce((sum, { taken }) => sum + taken, ready);
    const own = polls.findIndex(({ consumer }) => consumer === worker?.consumer);
    const taken = own < 0 ? 0 : polls.splice(own, 1)[0].taken;
    const workers = 1 + parked + polls.length;
    if (workers === 1) return { taken, share: Number.POSITIVE_INFINITY };
    // If an expected worker does not come, the others must not need a round trip for each of its jobs.
    return { taken, share: Math.ceil(Math.max(1, burst / workers - taken, ready / workers / 2)) };
  }
}
