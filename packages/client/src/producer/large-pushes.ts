/** Pushes any number of messages, one request at a time. No later push to one of their partitions comes between the requests. */
import type { PushResult } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { LaneError } from '../errors.ts';
import { lacksCapacity, notSentBecauseOf } from '../transport/merger.ts';
import type { OpenPush } from './partition-order.ts';
import type { OutgoingItem } from './push.ts';
import { pushItemsMax } from './shared-pushes.ts';

/** A request that has run out of retries, and how many calls had been made when it was first sent. */
interface Outage {
  readonly queue: string;
  readonly error: LaneError;
  readonly callsBefore: number;
}

export class LargePushes {
  readonly #context: ClientContext;
  #calls = 0;
  #outage: Outage | null = null;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** It stops at the first failure, so `stored` gets the result of each item that is known to be stored. */
  async send(queue: string, items: readonly OutgoingItem[], stored: (PushResult | undefined)[]): Promise<void> {
    const { order, producer } = this.#context;
    const call = this.#calls++;
    const parts: OpenPush[] = [];
    for (let start = 0; start < items.length; start += pushItemsMax) {
      const part = items.slice(start, start + pushItemsMax);
      parts.push(items.length > pushItemsMax ? order.beginPart(queue, part) : order.beginPush(queue, part));
    }
    try {
      for (const part of parts) {
        if (part.ready !== undefined) await part.ready;
        // As in the merger, a call that has waited through all the retries of another gets none of its own.
        if (part === parts[0] && this.#outage?.queue === queue && call < this.#outage.callsBefore)
          throw notSentBecauseOf(this.#outage.error);
        stored.push(...(await this.#sendPart(part)));
        order.endPush(part);
      }
    } catch (error) {
      for (const part of parts) order.endPush(part);
      throw producer.afterParts(error, items, stored);
    }
  }

  async #sendPart({ queue, items }: OpenPush): Promise<PushResult[]> {
    const callsBefore = this.#calls;
    try {
      return await this.#context.producer.sendSplitting(items);
    } catch (error) {
      if (error instanceof LaneError && error.retriable && !lacksCapacity(error))
        this.#outage = { queue, error, callsBefore };
      throw error;
    }
  }
}
