/**
 * Combines the batches that several queues send to one shard in the same turn. Order, request slots and retry budgets stay with
 * each queue's merger, so sharing is only a first attempt: after a refusal, each batch goes again at once in a request of its own.
 */
import type { PushResult } from '@lanemq/protocol';
import { afterLostAnswer, LaneError } from '../errors.ts';
import { sharedContext } from '../transport/async-context.ts';
import { type BatchFacts, isAboutContent, mergedSizeMax, pipelinedCallsMin } from '../transport/merger.ts';
import { remember } from '../transport/shard-map.ts';
import type { Call } from '../transport/transport.ts';
import type { OutgoingItem } from './push.ts';

export type PushRequestOptions = Pick<
  Call,
  'signal' | 'retriesRefusal' | 'handlesError' | 'callerRepeats' | 'identity'
>;
type Send = (items: readonly OutgoingItem[], options: PushRequestOptions) => Promise<PushResult[]>;

export const pushItemsMax = 1000;
/** How long a queue keeps to its own requests after a refusal, so that the others do not pay a round trip for each one. */
const apartMs = 5000;
/** Refusals that may concern one queue, because it is being spread or has moved to another shard. */
const placementCodes: readonly string[] = ['retry', 'no_leader', 'owner_moved'];

interface KnownQueue {
  /** When a response last named its shards. */
  describedAtMs: number;
  apartUntilMs: number;
}

interface Batch {
  readonly queue: KnownQueue;
  readonly items: readonly OutgoingItem[];
  readonly options: PushRequestOptions;
  readonly facts: BatchFacts;
  /** Takes its results, the refusal of the shared request, or null if there is nothing to share with. */
  readonly resolve: (outcome: PushResult[] | LaneError | null) => void;
  readonly reject: (error: unknown) => void;
}

interface SharedRequest {
  readonly shard: number | undefined;
  /** At most one per queue: a merger has a reason when it keeps calls apart. */
  readonly batches: Map<KnownQueue, Batch>;
  calls: number;
  items: number;
  size: number;
}

export class SharedPushes {
  readonly #send: Send;
  /** The queues that have accepted a push. Any other may be forbidden, and its shard is unknown. */
  readonly #queues = new Map<string, KnownQueue>();
  #waiting: Batch[] = [];
  #callsInFlight = 0;

  constructor(send: Send) {
    this.#send = send;
  }

  /** Sends items of one queue. */
  async send(items: readonly OutgoingItem[], options: PushRequestOptions, facts: BatchFacts): Promise<PushResult[]> {
    const name = items[0].item.queue;
    const queue = this.#queues.get(name);
    // A signal would abort the other queues' items too.
    const mayShare = this.#queues.size > 1 && facts.shard !== undefined && options.signal === undefined;
    let refusal: LaneError | null = null;
    if (mayShare && queue !== undefined && queue.apartUntilMs <= performance.now()) {
      const outcome = await new Promise<PushResult[] | LaneError | null>((resolve, reject) => {
        if (this.#waiting.length === 0) void Promise.resolve().then(() => this.#flush());
        this.#waiting.push({ queue, items, options, facts, resolve, reject });
      });
      if (Array.isArray(outcome)) return outcome;
      refusal = outcome;
    }
    const handlesError = (error: LaneError): boolean => {
      if (queue !== undefined && mayConcernOneQueue(error)) keepApart(queue);
      return false;
    };
    try {
      const results = await this.#send(items, { handlesError, ...options });
      if (queue === undefined) remember(this.#queues, name, { describedAtMs: performance.now(), apartUntilMs: 0 });
      return results;
    } catch (error) {
      throw refusal?.outcomeUnknown && error instanceof LaneError ? afterLostAnswer(error) : error;
    }
  }

  #flush(): void {
    const waiting = this.#waiting;
    this.#waiting = [];
    // As in the merger, a burst goes as two requests.
    const half = waiting.reduce((sum, { facts }) => sum + facts.calls, this.#callsInFlight) / 2;
    const callsMax = half >= pipelinedCallsMin ? half : pushItemsMax;
    const requests: SharedRequest[] = [];
    for (const batch of waiting) {
      const { shard, size, calls } = batch.facts;
      let request = requests.find(
        (each) =>
          each.shard === shard &&
          each.calls < callsMax &&
          each.items + batch.items.length <= pushItemsMax &&
          each.size + size <= mergedSizeMax &&
          !each.batches.has(batch.queue),
      );
      if (request === undefined) {
        request = { shard, batches: new Map(), calls: 0, items: 0, size: 0 };
        requests.push(request);
      }
      request.batches.set(batch.queue, batch);
      request.calls += calls;
      request.items += batch.items.length;
      request.size += size;
    }
    for (const request of requests) {
      const batches = [...request.batches.values()];
      if (batches.length === 1) batches[0].resolve(null);
      else void sharedContext.runInAsyncScope(() => this.#sendShared(batches, request.calls));
    }
  }

  async #sendShared(batches: Batch[], calls: number): Promise<void> {
    // A response names the shards of the first queue only, so the queues take turns at being first.
    batches.sort((a, b) => a.queue.describedAtMs - b.queue.describedAtMs);
    batches[0].queue.describedAtMs = performance.now();
    const items: OutgoingItem[] = [];
    for (const batch of batches) for (const item of batch.items) items.push(item);
    let isDivided = false;
    const handlesError = (error: LaneError, hasLostAnswer: boolean): boolean => {
      // After a lost response, only the same request is recognized as a retry.
      if (hasLostAnswer && placementCodes.includes(error.code) && error.results.length === 0) return false;
      isDivided =
        mayConcernOneQueue(error) ||
        (error.status === 429 && batches.some(({ options }) => options.retriesRefusal?.(error) === false));
      return isDivided;
    };
    this.#callsInFlight += calls;
    try {
      const results = await this.#send(items, { handlesError });
      for (const batch of batches) {
        const own = results.splice(0, batch.items.length);
        for (let index = 0; index < own.length; index++) (own[index] as { index: number }).index = index;
        batch.resolve(own);
      }
    } catch (error) {
      for (const batch of batches) {
        // Under a low body limit, each batch may fit and every shared request fail.
        if (error instanceof LaneError && error.status === 413) keepApart(batch.queue);
        if (isDivided && error instanceof LaneError) batch.resolve(error);
        else batch.reject(error);
      }
    }
    this.#callsInFlight -= calls;
  }
}

function keepApart(queue: KnownQueue): void {
  queue.apartUntilMs = performance.now() + apartMs;
}

function mayConcernOneQueue(error: LaneError): boolean {
  return isAboutContent(error) || error.results.length > 0 || placementCodes.includes(error.code);
}
