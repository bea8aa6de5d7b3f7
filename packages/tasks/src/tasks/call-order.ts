/** Keeps enqueues in the order of their calls, although their checks, such as schemas and lookups of keys, finish in any order. */
import { within } from '../values/time.ts';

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

  /** Settles after the checks of earlier calls. Consecutive callers share one place, because each batch may call it for every queue. */
  follow(): unknown {
    return this.#last?.schema === null ? this.#last.ordered : this.keep(null);
  }
}
