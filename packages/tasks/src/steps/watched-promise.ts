/** The promise of a call, which knows whether anything still waits for it. */

/** `unclear`: it has only a callback, which may or may not resolve something that the handler awaits. */
export const Interest = { none: 0, unclear: 1, awaited: 2 } as const;

type Callback<Value, Result> = ((value: Value) => Result | PromiseLike<Result>) | null | undefined;

/** Such as the functions that resolve another promise. */
const isBuiltIn = (callback: unknown): callback is object =>
  typeof callback === 'function' && callback.name === '' && /\[native code\]\s*}$/.test(String(callback));

/** `Promise.race`, `any` and `all` give one function to all their members. Once it is called, the others have lost. */
const called = new WeakSet<object>();

export class WatchedPromise<T> extends Promise<T> {
  readonly #onUse: () => void;
  readonly #followers: {
    readonly callbacks: readonly unknown[];
    readonly isCombinator: boolean;
    readonly next: WatchedPromise<unknown>;
  }[] = [];
  #awaits = 0;
  /** Once it has settled: which of a follower's two callbacks is called. */
  #outcome: 0 | 1 | undefined;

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

  /** With `isHandled`, a rejection that nothing awaits does not end the process. */
  constructor(source: Promise<T>, onUse: () => void, isHandled = false) {
    const onValue = (value: T): T => {
      this.#settle(0);
      return value;
    };
    const onError = (error: unknown): never => {
      this.#settle(1);
      // Not earlier, since `AwaitProbe` cannot see past a promise that has two callbacks.
      if (isHandled) void this.#plainThen(undefined, () => {});
      throw error;
    };
    super((resolve, reject) => void source.then(onValue, onError).then(resolve, reject));
    this.#onUse = onUse;
  }

  get isTouched(): boolean {
    return this.#awaits > 0 || this.#followers.length > 0;
  }

  get interest(): number {
    if (this.#awaits > 0) return Interest.awaited;
    return this.#followers.reduce((most: number, { callbacks, isCombinator, next }) => {
      if (callbacks.some((callback) => called.has(callback as object))) return most;
      // A promise of another kind may have won that race unseen.
      if (isCombinator) return Math.max(most, Interest.unclear);
      if (isBuiltIn(callbacks[0])) return Interest.awaited;
      const isFollowed = next.#followers.some((follower) => follower.callbacks[0]);
      return Math.max(most, next.interest, callbacks[0] && !isFollowed ? Interest.unclear : Interest.none);
    }, Interest.none);
  }

  // biome-ignore lint/suspicious/noThenProperty: It is a promise.
  override then<A = T, B = never>(onValue?: Callback<T, A>, onError?: Callback<unknown, B>): Promise<A | B> {
    // A combinator's read of the constructor is no `await`.
    const isCombinator = this.#awaits > 0 && isBuiltIn(onValue);
    if (isCombinator) this.#awaits -= 1;
    const next = new WatchedPromise(this.#plainThen(onValue, onError), this.#onUse);
    this.#followers.push({ callbacks: [onValue, onError], isCombinator, next });
    if (this.#outcome !== undefined) this.#settle(this.#outcome);
    return next;
  }

  /** The inherited method passes built-in functions to `then`, as a combinator does. */
  override finally(onEnd?: (() => unknown) | null): Promise<T> {
    const end = async (): Promise<unknown> => onEnd?.();
    return this.then(
      (value) => end().then(() => value),
      (error) => end().then(() => Promise.reject(error)),
    );
  }

  /** `then` itself reads the constructor too. */
  #plainThen<A, B>(onValue: Callback<T, A>, onError: Callback<unknown, B>): Promise<A | B> {
    const awaits = this.#awaits;
    const next = super.then(onValue, onError);
    this.#awaits = awaits;
    return next;
  }

  #settle(outcome: 0 | 1): void {
    this.#outcome = outcome;
    for (const { callbacks } of this.#followers) if (isBuiltIn(callbacks[outcome])) called.add(callbacks[outcome]);
  }
}
