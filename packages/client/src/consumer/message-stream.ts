/**
 * Messages as an async iterable: the program's loop takes the place of a handler. Asking for the next message settles
 * the one before. A loop that is left before then fails the current message, unless it was told to stop.
 */

import type { ClientContext } from '../context.ts';
import { type ConsumerJob, type MessageHandler, runConsumer } from './consumer.ts';
import { LoopEnd } from './delivery.ts';
import type { HandlerContext } from './handling.ts';
import { Message } from './message.ts';

/** A message of `messages()`, leased until the loop asks for the next one. */
export class HeldMessage<T = unknown> extends Message<T> {
  readonly #handling: HandlerContext;

  /** @internal */
  constructor(context: ClientContext, message: Message<T>, handling: HandlerContext) {
    super(context, message, message.data);
    this.#handling = handling;
  }

  /**
   * Fires when the client learns that the lease was lost while the loop has the message; see {@link HandlerContext}.
   *
   * @example
   * for await (const { data, signal } of client.queue('orders').group('billing').limit(1).messages()) {
   *   await charge(data, signal);
   * }
   */
  get signal(): AbortSignal {
    return this.#handling.signal;
  }
}

interface Handover<T> {
  readonly message: HeldMessage<T>;
  readonly done: () => void;
  readonly leave: (how: LoopEnd['how']) => void;
}

export function messageStream<T>(
  job: (handler: MessageHandler<T>, signal: AbortSignal) => ConsumerJob<T>,
  signal: AbortSignal | undefined,
): AsyncIterableIterator<HeldMessage<T>> {
  return new MessageStream<T>(job, signal);
}

class MessageStream<T> implements AsyncIterableIterator<HeldMessage<T>> {
  readonly #job: (handler: MessageHandler<T>, signal: AbortSignal) => ConsumerJob<T>;
  readonly #stop = new AbortController();
  readonly #signal: AbortSignal;
  #running: Promise<void> | null = null;
  #isOver = false;
  #fault: { readonly error: unknown } | null = null;
  /** The message that the loop is handling. */
  #current: Handover<T> | null = null;
  /** A message that waits for the loop, or the function that wakes a loop waiting for a message. */
  #waiting: Handover<T> | null = null;
  #wake: (() => void) | null = null;

  constructor(
    job: (handler: MessageHandler<T>, signal: AbortSignal) => ConsumerJob<T>,
    signal: AbortSignal | undefined,
  ) {
    this.#job = job;
    this.#signal = signal === undefined ? this.#stop.signal : AbortSignal.any([signal, this.#stop.signal]);
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  async next(): Promise<IteratorResult<HeldMessage<T>, undefined>> {
    this.#running ??= this.#run();
    this.#current?.done();
    this.#current = null;
    while (this.#waiting === null && !this.#isOver) {
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
      });
    }
    if (this.#fault !== null) throw this.#fault.error;
    if (this.#waiting === null) return { done: true, value: undefined };
    this.#current = this.#waiting;
    this.#waiting = null;
    return { done: false, value: this.#current.message };
  }

  /** Called when the loop is left by `break`, `return` or an error. */
  async return(): Promise<IteratorResult<HeldMessage<T>, undefined>> {
    const how = this.#signal.aborted ? 'stopped' : 'left';
    this.#stop.abort();
    this.#current?.leave(how);
    this.#waiting?.leave('unseen');
    this.#current = null;
    this.#waiting = null;
    await this.#running;
    return { done: true, value: undefined };
  }

  async #run(): Promise<void> {
    try {
      const job = this.#job(
        (message, handling) => this.#handOver(new HeldMessage(job.context, message, handling)),
        this.#signal,
      );
      await runConsumer(job);
    } catch (error) {
      this.#fault = { error };
    }
    this.#isOver = true;
    this.#wake?.();
  }

  #handOver(message: HeldMessage<T>): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#waiting = { message, done: resolve, leave: (how) => reject(new LoopEnd(how)) };
      this.#wake?.();
    });
  }
}
