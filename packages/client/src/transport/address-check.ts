/**
 * Checks that all addresses of a client lead to one broker. Different brokers each hold a part of the messages, and a
 * consumer that asks one of them never sees the messages of the others.
 *
 * Every broker process draws an instance number, shown by `/health`. A restart changes the number, so addresses that
 * differ are asked a second time: only numbers that stay different mean several brokers.
 */

import type { Log } from '../log.ts';
import type { Endpoint } from './endpoints.ts';

const lookEveryMillis = 5000;

export class AddressCheck {
  readonly #endpoints: readonly Endpoint[];
  /** Resolves with the instance number at an address; empty: the broker has none; null: no healthy broker there. */
  readonly #instanceAt: (url: string) => Promise<string | null>;
  readonly #log: Log;
  #looking: Promise<void> | null = null;
  #isOver = false;
  #lookedAtMs = Number.NEGATIVE_INFINITY;

  constructor(endpoints: readonly Endpoint[], instanceAt: (url: string) => Promise<string | null>, log: Log) {
    this.#endpoints = endpoints;
    this.#instanceAt = instanceAt;
    this.#log = log;
  }

  /**
   * Called when an address has answered. Checks all addresses in the background, unless this one was checked before.
   */
  answered(endpoint: Endpoint): void {
    if (endpoint.isKnown || this.#isOver || this.#looking !== null) return;
    const nowMs = performance.now();
    if (nowMs - this.#lookedAtMs < lookEveryMillis) return;
    this.#lookedAtMs = nowMs;
    this.#looking = this.#look().finally(() => {
      this.#looking = null;
    });
  }

  async #look(): Promise<void> {
    const first = await this.#instances();
    for (const [index, endpoint] of this.#endpoints.entries()) endpoint.isKnown ||= first[index] !== null;
    if (!differ(first)) return;
    const second = await this.#instances();
    const stable = first.map((instance, index) => (instance === second[index] ? instance : null));
    if (!differ(stable)) return;
    this.#isOver = true;
    const urls = this.#endpoints.map(({ url }) => url);
    const text = `${urls.join(', ')} are different brokers, not addresses of one: each holds a part of the messages. Use a client for each`;
    this.#log.error('address.differs', text, { urls });
  }

  #instances(): Promise<(string | null)[]> {
    return Promise.all(this.#endpoints.map(({ url }) => this.#instanceAt(url)));
  }
}

function differ(instances: readonly (string | null)[]): boolean {
  return new Set(instances.filter((instance) => instance !== null && instance !== '')).size > 1;
}
