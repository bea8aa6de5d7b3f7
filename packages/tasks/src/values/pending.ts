/** For values that are usually at hand, and sometimes promises. */

export const isPending = (value: unknown): value is PromiseLike<unknown> => typeof Object(value).then === 'function';

/** Like `then`, but without a delay for a value that is no promise. */
export function andThen<T, U>(value: T | PromiseLike<T>, next: (value: T) => U | PromiseLike<U>): U | PromiseLike<U> {
  return isPending(value) ? (value as PromiseLike<T>).then(next) : next(value as T);
}
