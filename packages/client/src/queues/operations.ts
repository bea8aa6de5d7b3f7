/** Promises with callbacks declared on the same expression: the work begins a microtask later, when they are known. */
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import type { ConsumeCallbacks } from '../consumer/consumer.ts';

/** A call in progress: a promise, with callbacks for its result and its error. */
export class CallbackOperation<Result> extends Promise<Result> {
  #onSuccess: ((result: Result) => unknown) | undefined;
  #onError: ((error: unknown) => unknown) | undefined;

  /** @internal */
  constructor(run: () => Promise<Result>) {
    let resolve!: (result: Promise<Result>) => void;
    super((resolver) => {
      resolve = resolver;
    });
    queueMicrotask(() => resolve(this.#told(run)));
  }

  /** `then` returns a plain promise. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /**
   * Called with the result.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .create()
   *   .onSuccess((made) => console.log(made));
   */
  onSuccess(callback: (result: Result) => unknown): this {
    this.#onSuccess = callback;
    return this;
  }

  /**
   * Called with the error; the promise then resolves with null instead of rejecting.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .create()
   *   .onError((error) => pageSomebody(String(error)));
   */
  onError(callback: (error: unknown) => unknown): CallbackOperation<Result | null> {
    this.#onError = callback;
    return this as CallbackOperation<Result | null>;
  }

  async #told(run: () => Promise<Result>): Promise<Result> {
    let result: Result;
    try {
      result = await run();
    } catch (error) {
      if (this.#onError === undefined) throw error;
      await this.#onError(error);
      return null as Result;
    }
    await this.#onSuccess?.(result);
    return result;
  }
}
checkMethods(CallbackOperation, signatures.CallbackOperation);

/**
 * A running consumer: a promise of its end. Its callbacks may ack messages by themselves; the consumer then does not
 * ack those. (`Queen`: with a callback declared, only the program acks.)
 */
export class ConsumeOperation<Handled> extends Promise<void> {
  readonly #callbacks: ConsumeCallbacks<never>;

  /** @internal */
  constructor(run: (callbacks: ConsumeCallbacks<never>) => Promise<void>) {
    let resolve!: (result: Promise<void>) => void;
    super((resolver) => {
      resolve = resolver;
    });
    const callbacks: ConsumeCallbacks<never> = {};
    this.#callbacks = callbacks;
    queueMicrotask(() => resolve(run(callbacks)));
  }

  /** `then` returns a plain promise. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /**
   * Called when the handler has returned, before its messages are acked, with the messages and the handler's result.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .group('billing')
   *   .consume((messages) => charge(messages), { signal })
   *   .onSuccess((messages) => console.log(messages));
   */
  onSuccess(callback: (handled: Handled, result: unknown) => unknown): this {
    this.#callbacks.onSuccess = callback as (handled: unknown, result: unknown) => unknown;
    return this;
  }

  /**
   * Called when the handler threw, before its messages are failed, with the messages and the error. To file a message
   * as a dead letter at once, ack it here.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .group('billing')
   *   .each()
   *   .consume((message) => charge(message), { signal })
   *   .onError(async (message, error) => {
   *     // No retry can help an invalid order. Other errors are retried.
   *     if (error instanceof RangeError) await client.ack(message, 'dlq', { error });
   *   });
   */
  onError(callback: (handled: Handled, error: unknown) => unknown): this {
    this.#callbacks.onError = callback as (handled: unknown, error: unknown) => unknown;
    return this;
  }
}
checkMethods(ConsumeOperation, signatures.ConsumeOperation);
