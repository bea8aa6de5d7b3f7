/**
 * The consumer of queue/v1: a loop per partition, each of which polls, handles and commits.
 *
 * - Each poll reads its partition from the beginning: committed messages are gone, so the remaining ones come first,
 *   including those enqueued late.
 * - A commit names the last handled message and the watermark of its page. It removes the messages of that page up to
 *   this one, and none that arrived since.
 * - Polls begin behind a message instead of behind a seq, so a page may end anywhere, however many messages share a
 *   seq.
 */

import type * as Json from '@lanemq/protocol';
import { counted } from '@lanemq/protocol';
import { atLeast } from '../client-options.ts';
import { isRetryLater } from '../consumer/retry-later.ts';
import type { ClientContext } from '../context.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { errorText, reasonText } from '../log.ts';
import { outsideTrace } from '../tracing.ts';
import { badArgument } from '../transport/answers.ts';
import { freshContexts } from '../transport/async-context.ts';
import { pause } from '../transport/transport.ts';
import type { PageV1, QueueV1 } from './queue-v1.ts';

/** A message of a partition. */
export type MessageV1<T> = Json.MessageV1<T, bigint>;

/** Handles one message; the next one of its partition waits for the promise it returns. */
export type MessageV1Handler<T> = (message: MessageV1<T>) => unknown;

/** Options of `consume`. */
export interface ConsumeV1Options {
  /** Ends the consumer: running handlers end, and handled messages are committed. Default: `close` ends it. */
  readonly signal?: AbortSignal;
  /**
   * Number of this worker, from 1 to `of`, and the number of workers: worker n takes every `of`-th partition. No two
   * workers may have the same number. Default: all partitions.
   */
  readonly share?: { readonly worker: number; readonly of: number };
  /** Deliver messages with `seq` up to this only; `now` is the broker's time in milliseconds. Default: all. */
  readonly until?: bigint | number | 'now';
  /** Messages of one poll and commit, 1 to 1,000. Default 100. */
  readonly batch?: number;
  /** How long a poll waits at the broker, in milliseconds, at most 30,000. Default 30,000. */
  readonly waitMillis?: number;
  /** Pause in milliseconds after a handler threw, and while the broker is unreachable. Default 1,000. */
  readonly retryDelayMillis?: number;
  /**
   * Called for errors that do not end the consumer: a handler that threw, with its message, or an unreachable broker,
   * with null. Default: the logger.
   */
  readonly onTrouble?: (error: unknown, message: MessageV1<unknown> | null) => void;
}

/** Position before every message. */
const beginning = { seq: -(2n ** 63n), id: '0'.repeat(26) };
/** The broker did not wait when an empty page came faster than this; the loop then waits here. */
const emptyPollMillisMin = 100;

/** Resolves when the consumer was stopped; rejects when the broker refuses for good. */
export async function runConsumerV1<T>(
  context: ClientContext,
  queue: QueueV1<T>,
  handler: MessageV1Handler<T>,
  options: ConsumeV1Options,
): Promise<void> {
  const { signal, share } = options;
  if (share !== undefined && !(isNatural(share.worker) && isNatural(share.of) && share.worker <= share.of)) {
    throw badArgument(`share must name a worker in 1..of, got ${share.worker} of ${share.of}`);
  }
  const retryDelayMillis = atLeast('retryDelayMillis', options.retryDelayMillis ?? 1000, 0);
  const consumer = outsideTrace(
    context,
    () => new ConsumerV1(context, queue, handler, { ...options, retryDelayMillis }),
  );
  const stop = () => consumer.stop();
  const untrack = context.track(stop, { leave: () => consumer.leave() });
  signal?.addEventListener('abort', stop, { once: true });
  if (signal?.aborted) stop();
  try {
    await outsideTrace(context, () => consumer.run());
  } finally {
    signal?.removeEventListener('abort', stop);
    untrack();
  }
}

function isNatural(value: number): boolean {
  return Number.isInteger(value) && value > 0;
}

class ConsumerV1<T> {
  readonly #context: ClientContext;
  readonly #queue: QueueV1<T>;
  readonly #handler: MessageV1Handler<T>;
  readonly #freshContext = freshContexts();
  readonly #options: ConsumeV1Options & { readonly retryDelayMillis: number };
  /** Waits under way, each with its own controller: one signal for all would collect a listener per loop. */
  readonly #waits = new Set<AbortController>();
  /** Messages that handlers have at the moment. */
  readonly #open = new Set<MessageV1<T>>();
  #isStopped = false;

  constructor(
    context: ClientContext,
    queue: QueueV1<T>,
    handler: MessageV1Handler<T>,
    options: ConsumeV1Options & { readonly retryDelayMillis: number },
  ) {
    this.#context = context;
    this.#queue = queue;
    this.#handler = handler;
    this.#options = options;
  }

  stop(): void {
    this.#isStopped = true;
    for (const wait of this.#waits) wait.abort();
  }

  /** Reports the handlers that the closing client waits for no longer. */
  leave(): void {
    const queue = this.#queue.name;
    for (const { partition, seq } of this.#open) {
      const text =
        `the handler of ${queue}/${partition} is cut off at seq ${seq}: the client timed out while closing ` +
        '(closeTimeoutMillis). The message is redelivered with the next poll';
      this.#context.log.warn('handler.cut', text, { queue, partition, seq: String(seq) });
    }
  }

  async run(): Promise<void> {
    const partitions = await this.#untilAnswered((signal) => this.#queue.partitions({ signal }));
    if (partitions === null) return;
    const { worker, of } = this.#options.share ?? { worker: 1, of: 1 };
    if (worker > partitions)
      throw badArgument(`there is nothing for worker ${worker}: ${counted(partitions, 'partition')}`);
    const loops: Promise<void>[] = [];
    for (let partition = worker - 1; partition < partitions; partition += of) loops.push(this.#loop(partition));
    const failed = (await Promise.allSettled(loops)).find((result) => result.status === 'rejected');
    if (failed !== undefined) throw failed.reason;
  }

  /** The loop of one partition. A loop that fails for good stops the others too. */
  async #loop(partition: number): Promise<void> {
    const { until, batch, waitMillis = 30_000 } = this.#options;
    try {
      while (!this.#isStopped) {
        const startedAtMs = performance.now();
        const page = await this.#untilAnswered((signal) =>
          this.#queue.poll(partition, {
            after: beginning,
            waitMillis,
            signal,
            ...(until === undefined ? {} : { until }),
            ...(batch === undefined ? {} : { limit: batch }),
          }),
        );
        if (page === null) return;
        if (page.messages.length > 0) await this.#handle(partition, page);
        else if (performance.now() - startedAtMs < emptyPollMillisMin) await this.#pause(emptyPollMillisMin);
      }
    } catch (error) {
      this.stop();
      throw error;
    }
  }

  async #handle(partition: number, { messages, watermark }: PageV1<T>): Promise<void> {
    let handled: MessageV1<T> | null = null;
    let pauseMillis: number | null = null;
    for (const message of messages) {
      if (this.#isStopped) break;
      this.#open.add(message);
      try {
        await this.#freshContext.runInAsyncScope(() => this.#handler(message));
        handled = message;
      } catch (error) {
        if (!isRetryLater(error)) this.#trouble(error, message);
        pauseMillis = (isRetryLater(error) && error.delayMs) || this.#options.retryDelayMillis;
        break;
      } finally {
        this.#open.delete(message);
      }
    }
    if (handled !== null) {
      const { seq: offset, id } = handled;
      // Repeated until committed: otherwise the next poll would return the handled messages once more.
      await this.#untilAnswered(() => this.#queue.commit(partition, { offset, id, watermark }));
    }
    if (pauseMillis !== null) await this.#pause(pauseMillis);
  }

  /** Repeats a request while the broker is unreachable; null once the consumer was stopped. */
  async #untilAnswered<Result>(ask: (signal: AbortSignal) => Promise<Result>): Promise<Result | null> {
    for (;;) {
      try {
        return await this.#stoppable(ask);
      } catch (error) {
        if (isLaneError(error, 'aborted')) return null;
        if (!(error instanceof LaneError) || !error.retriable) throw error;
        this.#trouble(error, null);
        if (this.#isStopped) return null;
        await this.#pause(this.#options.retryDelayMillis);
      }
    }
  }

  async #pause(millis: number): Promise<void> {
    await this.#stoppable((signal) => pause(millis, signal)).catch((error: unknown) => {
      if (!isLaneError(error, 'aborted')) throw error;
    });
  }

  async #stoppable<Result>(run: (signal: AbortSignal) => Promise<Result>): Promise<Result> {
    const wait = new AbortController();
    this.#waits.add(wait);
    if (this.#isStopped) wait.abort();
    try {
      return await run(wait.signal);
    } finally {
      this.#waits.delete(wait);
    }
  }

  #trouble(error: unknown, message: MessageV1<T> | null): void {
    if (this.#options.onTrouble !== undefined) {
      this.#options.onTrouble(error, message);
      return;
    }
    const queue = this.#queue.name;
    const facts = { queue, partition: message?.partition ?? null, error: errorText(error) };
    if (message === null) {
      const got = error instanceof LaneError && error.status !== 0 ? `status ${error.status}` : 'no response';
      const text =
        `the consumer of ${queue} gets ${got} from the broker and is retrying: ` +
        `${error instanceof LaneError ? reasonText(error) : facts.error}`;
      this.#context.log.warn('consumer.unanswered', text, facts);
      return;
    }
    const { partition, seq } = message;
    const text =
      `the handler of ${queue}/${partition} threw on seq ${seq}: ${facts.error}. The message will be retried, and ` +
      'its partition waits for it';
    this.#context.log.warn('handler.threw', text, { ...facts, seq: String(seq) });
  }
}
