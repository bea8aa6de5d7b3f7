/** Keeps enqueues in the order of their calls, although their checks, such as schemas and lookups of keys, finish in any order. */
import { nextTurn, within } from '../values/time.ts';

/** A schema that never ends must not block the queue's other jobs for good. */
const waitMsMax = 10_000;

export const isPending = (value: unknown): value is PromiseLike<unknown> => typeof Object(value).then === 'function';

/** Like `then`, but without a delay for a value that is no promise. */
export function andThen<T, U>(value: T | PromiseLike<T>, next: (value: T) => U | PromiseLike<U>): U | PromiseLike<U> {
  return isPending(value) ? (value as PromiseLike<T>).then(next) : next(value as T);
}

interface Call {
  /** Settles when the earlier calls no longer hold this one back. */
  readonly turn: Promise<unknown> | null;
  readonly schema: unknown;
  readonly ordered: Promise<unknown>;
}

/** Requests to the broker end by themselves, even in an outage, so only the wait for a schema has a limit. */
function endOf({ turn, schema, ordered }: Call): Promise<unknown> {
  if (!isPending(schema)) return ordered;
  return within(waitMsMax, Promise.resolve(schema)).then((hasEnded) => (hasEnded ? ordered : turn));
}

export class CallOrder {
  #last: Call | null = null;

  /**
   * Settles like `check`, but after the checks of earlier calls. Without asynchronous checks it adds no delay.
   * @param schema the part of the check that runs the application's code
   */
  keep<T>(check: T | PromiseLike<T>, schema: unknown = check): T | PromiseLike<T> {
    if (this.#last === null && !isPending(check)) return check;
    const turn = this.#last && endOf(this.#last);
    const ordered = Promise.allSettled([turn, check]).then(() => check);
    const forget = (): void => {
      if (this.#last?.ordered === ordered) this.#last = null;
    };
    this.#last = { turn, schema, ordered };
    ordered.then(forget, forget);
    return ordered;
  }
}

interface Batch {
  /** The jobs and promises of the call. */
  readonly given: readonly unknown[];
  /** The jobs, once the promises have resolved. */
  readonly jobs: Jobs | PromiseLike<Jobs>;
  /** Settles when the batch may be pushed. */
  readonly check: unknown;
}
type Jobs = readonly { readonly order: CallOrder | null }[];

/**
 * Gives a batch its place in the order of each queue in which it has a job with a lane. `prepare` notes that order on
 * its job and on its promise.
 * @param preparing the app's unfinished calls of `prepare`
 */
export function takeTurns(
  { given, jobs, check }: Batch,
  queues: Iterable<{ readonly callOrder: CallOrder }>,
  preparing: CallOrder,
): Map<unknown, unknown> {
  const orders = new Set<CallOrder | null | undefined>(given.map((job) => Object(job).order));
  if (!orders.has(undefined)) return new Map([...orders].map((order) => [order, order?.keep(check, jobs)]));
  // Any other promise, such as that of an async function, does not name its queue, so the batch takes a place in all.
  // The promise might be waiting for a later call. So the batch leaves those places if its jobs are still missing
  // after the earlier calls of `prepare` have ended.
  const inTime = Promise.race([jobs, Promise.resolve(preparing.keep(null)).then(nextTurn)]);
  return new Map(
    Array.from(queues, ({ callOrder }) => {
      const held = inTime.then((prepared) => prepared?.some(({ order }) => order === callOrder) && check);
      return [callOrder, callOrder.keep(held, inTime)];
    }),
  );
}
