/** The promise of a call, which knows whether anything still waits for it. */

type Callback<Value, Result> = ((value: Value) => Result | PromiseLike<Result>) | null | undefined;

/** Such as the functions that resolve another promise. */
const isBuiltIn = (callback: unknown): callback is object =>
  typeof callback === 'function' && callback.name === '' && /\[native code\]\s*}$/.test(String(callback));

/** `Promise.race`, `any` and `all` give one function to all their members. Once it is called, the others have lost. */
const called = new WeakSet<object>();
/** The callbacks of `finally`, which pass the error on. */
const rethrowing = new WeakSet<object>();

/** Outcomes that a combinator has asked for after they were there. */
const due: { readonly order: number; deliver(): void }[] = [];
let settledCount = 0;
let isDueSorted = true;

function deliverEarliest(): void {
  if (!isDueSorted) due.sort((a, b) => b.order - a.order);
  isDueSorted = true;
  due.pop()?.deliver();
}

export type WatchedWait = Promise<unknown> & { readonly isTouched: boolean; readonly mayBeAwaited: boolean };

/** Bun's async stack traces end at any `then`, so there a wait stays the plain promise, which knows only whether it was used. */
export function watchWait(wait: Promise<unknown>, source: Promise<unknown>, onUse: () => void): WatchedWait {
  if (!('bun' in process.versions)) return new WatchedPromise(wait, onUse, () => true);
  const watched = Object.assign(wait, { isTouched: false, mayBeAwaited: false });
  source.catch(() => wait.catch(() => {}));
  return Object.defineProperty(watched, 'constructor', {
    get() {
      void Object.assign(watched, { isTouched: true, mayBeAwaited: true });
      onUse();
      return Promise;
    },
  });
}

export class WatchedPromise<T> extends Promise<T> {
  readonly #onUse: () => void;
  readonly #isHandled: () => boolean;
  readonly #followers: {
    readonly callbacks: readonly unknown[];
    readonly catches: boolean;
    readonly next: WatchedPromise<unknown>;
  }[] = [];
  #awaits = 0;
  /** Once it has settled: which of a follower's two callbacks is called. */
  #outcome: 0 | 1 | undefined;
  #result: unknown;
  /** Its place among the promises that have settled. */
  #order = 0;

  static {
    // `await` and `Promise.race` read this. Unless it is `Promise`, they hide behind a promise of their own.
    void Object.defineProperty(WatchedPromise.prototype, 'constructor', {
      get(this: object) {
        if (#awaits in this) {
          this.#awaits += 1;
          this.#onUse();
        }
        return Promise;
      },
    });
  }

  /** If `isHandled`, a rejection that nothing awaits does not end the process. */
  constructor(source: Promise<T>, onUse: () => void, isHandled: () => boolean) {
    const onValue = (value: T): T => {
      [this.#result, this.#order] = [value, ++settledCount];
      this.#settle(0);
      return value;
    };
    const onError = (error: unknown): never => {
      [this.#result, this.#order] = [error, ++settledCount];
      this.#settle(1);
      // Not earlier, since `AwaitProbe` cannot see past a promise that has two callbacks.
      if (isHandled()) void this.#plainThen(undefined, () => {});
      throw error;
    };
    super((resolve, reject) => void source.then(onValue, onError).then(resolve, reject));
    this.#onUse = onUse;
    this.#isHandled = isHandled;
  }

  get isTouched(): boolean {
    return this.#awaits > 0 || this.#followers.length > 0;
  }

  /** Its error reaches an `await` or a callback. */
  get isCaught(): boolean {
    return this.#awaits > 0 || this.#followers.some(({ catches, next }) => catches || next.isCaught);
  }

  /** A callback may or may not resolve something that the handler awaits. */
  get mayBeAwaited(): boolean {
    if (this.#awaits > 0) return true;
    return this.#followers.some(({ callbacks, next }) => {
      if (callbacks.some((callback) => called.has(callback as object))) return false;
      const isFollowed = next.#followers.some((follower) => follower.callbacks[0]);
      return next.mayBeAwaited || (callbacks[0] && !isFollowed);
    });
  }

  // biome-ignore lint/suspicious/noThenProperty: It is a promise.
  override then<A = T, B = never>(onValue?: Callback<T, A>, onError?: Callback<unknown, B>): Promise<A | B> {
    // A combinator's read of the constructor is no `await`.
    if (this.#awaits > 0 && isBuiltIn(onValue)) this.#awaits -= 1;
    const catches = typeof onError === 'function' && !rethrowing.has(onError);
    // The runner reports the error of a call, but not one that a callback throws.
    const isHandled = (): boolean => !catches && this.#outcome === 1 && this.#isHandled();
    const callback = this.#outcome === undefined ? undefined : [onValue, onError][this.#outcome];
    const source = isBuiltIn(callback) ? this.#inOrder<A | B>(callback) : this.#plainThen(onValue, onError);
    const next = new WatchedPromise(source, this.#onUse, isHandled);
    this.#followers.push({ callbacks: [onValue, onError], catches, next });
    if (this.#outcome !== undefined) this.#settle(this.#outcome);
    return next;
  }

  /** The inherited method passes built-in functions to `then`, as a combinator does. */
  override finally(onEnd?: (() => unknown) | null): Promise<T> {
    const end = async (): Promise<unknown> => onEnd?.();
    const onError = (error: unknown): Promise<never> => end().then(() => Promise.reject(error));
    rethrowing.add(onError);
    return this.then((value) => end().then(() => value), onError);
  }

  /**
   * Of the members that have settled, `Promise.race` takes the first in its list. In a replay, a slow step settles at once
   * and would win. So those members swap their turns, and the one that settled first gets the first.
   */
  #inOrder<Result>(callback: object): Promise<Result> {
    return new Promise((resolve, reject) => {
      const deliver = (): void => {
        try {
          resolve((callback as (result: unknown) => Result)(this.#result));
        } catch (error) {
          reject(error);
        }
      };
      due.push({ order: this.#order, deliver });
      isDueSorted = false;
      void this.#plainThen(deliverEarliest, deliverEarliest);
    });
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
