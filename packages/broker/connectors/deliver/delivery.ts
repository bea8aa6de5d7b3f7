/** The consumer of `lanemq deliver`, from its start to a stop that releases no partition whose request may still run. */
import { setTimeout as delay } from 'node:timers/promises';
import { type HandlerContext, type LaneClient, LaneError, type Message } from '@lanemq/client';
import type { Endpoint } from './endpoint.ts';
import { type DeliveryCounts, deliveryHandler } from './handler.ts';

type Handler = (message: Message, context: HandlerContext) => Promise<unknown>;

export interface DeliveryOptions {
  readonly client: LaneClient;
  readonly consumer: { consume(handler: Handler, options: { readonly signal: AbortSignal }): PromiseLike<unknown> };
  readonly endpoint: Endpoint;
  /** True if a token that the broker refuses may yet be replaced. */
  readonly hasRotatingToken: boolean;
  readonly keepsResults: boolean;
  readonly warn: (text: string) => void;
}

const refusedTokenPauseMs = 1000;

export class Delivery {
  readonly counts: DeliveryCounts = { acked: 0, deferred: 0, dead_lettered: 0, nacked: 0 };
  /** Resolves after `stop`, and rejects if the broker refuses the consumer. */
  readonly ended: Promise<void>;
  readonly #options: DeliveryOptions;
  readonly #stop = new AbortController();
  /** The messages whose requests are in flight, and when each times out. */
  readonly #deadlines = new Map<Message, number>();

  constructor(options: DeliveryOptions) {
    this.#options = options;
    this.ended = this.#run();
  }

  /** Starts no further request, and waits for the running ones for at most `graceMs`. */
  async stop(graceMs: number): Promise<void> {
    const { client, endpoint } = this.#options;
    this.#stop.abort();
    // At once, because the process may be killed during the wait.
    const extensions = [...this.#deadlines].map(([message, deadlineMs]) =>
      client.renew(message, Math.max(1, Math.ceil((deadlineMs - performance.now()) / 1000))),
    );
    const graceOver = Promise.allSettled([...extensions, delay(graceMs, undefined, { ref: false })]);
    await Promise.race([this.ended.catch(() => {}), graceOver]);
    // A closed client sends no nack for the requests that are cut off next.
    await client.close().finally(() => endpoint.close());
  }

  async #run(): Promise<void> {
    const { client, consumer, endpoint, hasRotatingToken, keepsResults, warn } = this.#options;
    const { signal } = this.#stop;
    const deliver = deliveryHandler(client, endpoint, this.counts, ({ transactionId }, cause) => {
      if (keepsResults) warn(`lanemq deliver: the result of message ${transactionId} was not stored: ${cause}`);
    });
    const handler: Handler = (message, context) => {
      this.#deadlines.set(message, performance.now() + endpoint.timeoutMs);
      return deliver(message, context).finally(() => this.#deadlines.delete(message));
    };
    for (let warnedAtMs = Number.NEGATIVE_INFINITY; !signal.aborted;) {
      try {
        await consumer.consume(handler, { signal });
        return;
      } catch (error) {
        if (!hasRotatingToken || !(error instanceof LaneError) || error.status !== 401) throw error;
        if (performance.now() - warnedAtMs > 60_000) {
          warnedAtMs = performance.now();
          warn(`lanemq deliver: ${error.message}; waiting for a new token`);
        }
      }
      await delay(refusedTokenPauseMs, undefined, { signal }).catch(() => {});
    }
  }
}
