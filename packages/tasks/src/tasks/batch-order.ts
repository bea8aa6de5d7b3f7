/** Gives a batch its place in the order of each queue in which it has a job with a lane. */
import { nextTurn } from '../values/time.ts';
import type { CallOrder } from './call-order.ts';

export class BatchOrder {
  /** The calls of `prepare` that the application has made since its last `await`. */
  #recent: { readonly orders: Set<CallOrder>; checks: unknown[] } | null = null;

  /** @param order null for a job without a lane */
  notePrepare(order: CallOrder | null, check: unknown): void {
    if (this.#recent === null) {
      this.#recent = { orders: new Set(), checks: [] };
      void Promise.resolve().then(() => {
        this.#recent = null;
      });
    }
    if (order !== null) this.#recent.orders.add(order);
    this.#recent.checks.push(check);
  }

  /**
   * Returns the batch's turn in each order. `prepare` notes the order on its job and on its promise.
   * @param given the jobs and promises of the call
   * @param prepared settles when those promises have
   * @param check settles when the batch may be pushed
   * @param queues all queues of the app
   */
  takeTurns(
    given: readonly unknown[],
    prepared: unknown,
    check: unknown,
    queues: Iterable<{ readonly callOrder: CallOrder }>,
  ): Map<unknown, unknown> {
    const known = new Set<CallOrder | null | undefined>(given.map((job) => Object(job).order));
    if (!known.delete(undefined)) return new Map([...known].map((order) => [order, order?.keep(check, prepared)]));

    // Any other promise, as in `items.map(async (item) => task.prepare(item))`, may hold a job of a recent `prepare`.
    // But it may also be waiting for a later call. So the batch gives up its places if its jobs are still missing
    // once the known calls of `prepare` have ended.
    const recent = this.#recent ?? { orders: [], checks: [] };
    const ended = Promise.allSettled([...recent.checks, ...given.filter((job) => 'order' in Object(job))]);
    recent.checks = [ended];
    const isInTime = Promise.race([Promise.allSettled([prepared]), ended.then(nextTurn)]).then(Boolean);
    const orders = new Set([...known, ...recent.orders]);
    const held = (): Promise<unknown> => isInTime.then((inTime) => inTime && check);
    const turns = new Map([...orders].map((order) => [order, order?.keep(held(), isInTime)]));

    // The promise may also hold a job of any other queue. There the batch follows earlier calls, but delays no later one.
    for (const { callOrder } of queues) if (!turns.has(callOrder)) turns.set(callOrder, callOrder.follow());
    return turns;
  }
}
