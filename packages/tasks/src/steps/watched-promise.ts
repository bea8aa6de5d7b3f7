/** The promise of a call, which knows whether anything still waits for it. */

/** `unclear`: it has only a callback, which may or may not resolve something that the handler awaits. */
export const Interest = { none: 0, unclear: 1, awaited: 2 } as const;

type Callback<Value, Result> = ((value: Value) => Result | PromiseLike<Result>) | null | undefined;

/** Such as the functions that resolve another promise. */
const isBuiltIn = (callback: unknown): callback is object =>
  typeof callback === 'function' && callback.name === '' && /\[native code\]\s*}$/.test(String(callback));

/** `Promise.race`, `any` and `all` give one function to all their members. Once it is called, the others have lost. */
const called = new WeakSet<object>();

function noting<Value, Result>(callback: Callback<Value, Result>): Callback<Value, Result> {
  if (!isBuiltIn(callback)) return callback;
  return (value) => {
    called.add(callback);
    return callback(value);
  };
}

export class WatchedPromise<T> extends Promise<T> {
  readonly #onUse: () => void;
  readonly #followers: { readonly callbacks: readonly unknown[]; readonly next: WatchedPromise<unknown> }[] = [];
  #awaits = 0;

  static {
    // `await` and `Promise.race` read this. Unless it is `Promise`, they hide behind a promise of their own.
    Object.defineProperty(WatchedPromise.prototype, 'constructor', {
      get(this: object) {
        if (#awaits in this) {
          this.#awaits += 1;
          this.#onUse();
        }
        return Promise;
      },
    });
  }

  constructor(source: Promise<T>, onUse: () => void) {
    super((resolve, reject) => void source.then(resolve, reject));
    this.#onUse = onUse;
  }

  get interest(): number {
    if (this.#awaits > 0) return Interest.awaited;
    return this.#followers.reduce((most: number, { callbacks, next }) => {
      if (callbacks.some((callback) => called.has(callback as object))) return most;
      if (isBuiltIn(callbacks[0])) return Interest.awaited;
      const isFollowed = next.#followers.some((follower) => follower.callbacks[0]);
      return Math.max(most, next.interest, callbacks[0] && !isFollowed ? Interest.unclear : Interest.none);
    }, Interest.none);
  }

  // biome-ignore lint/suspicious/noThenProperty: It is a promise.
  override then<A = T, B = never>(onValue?: Callback<T, A>, onError?: Callback<unknown, B>): Promise<A | B> {
    // Neither a combinator's read of the constructor, nor that of `then` itself, is an `await`.
    const awaits = Math.max(0, this.#awaits - Number(isBuiltIn(onValue)));
    const next = new WatchedPromise(super.then(noting(onValue), noting(onError)), this.#onUse);
    this.#awaits = awaits;
    this.#followers.push({ callbacks: [onValue, onError], next });
    return next;
  }
}
