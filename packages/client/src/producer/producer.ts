/** Sends pushes. Concurrent pushes share requests, and each partition stores them in the order in which they get here. */

import type { Ticket } from '@lanemq/protocol';
import { binaryForms, isTooLarge, type MessageHeaders, type PushResult, sendInParts } from '@lanemq/protocol';
import { afterLostAnswer, isLaneError, LaneError } from '../errors.ts';
import type { Tracing } from '../tracing.ts';
import { arrayIn } from '../transport/answers.ts';
import { sendInBestForm } from '../transport/binary-fallback.ts';
import {
  type BatchFacts,
  lacksCapacity,
  type MergedCall,
  Merger,
  notSentBecauseOf,
  type RequestOptions,
} from '../transport/merger.ts';
import type { Answer, Transport } from '../transport/transport.ts';
import { binaryPush, readPushed } from './binary-push.ts';
import { compressedPush } from './compressed-push.ts';
import { fullAccountOf } from './full-accounts.ts';
import type { Lanes } from './lanes.ts';
import { isConditional, itemText, type OutgoingItem } from './push.ts';
import { type PushRequestOptions, pushItemsMax, SharedPushes } from './shared-pushes.ts';

/** Smaller pushes gain nothing from the binary form. */
const binaryItemsMin = 8;
/** Field names and fixed-length options of an item in JSON. */
const itemOverhead = 100;
/** The quotes, colon and comma of a header. */
const headerOverhead = 6;

/** A request of `sendAll` that has run out of retries, and how many such calls had been made when it was first sent. */
interface Outage {
  readonly queue: string;
  readonly error: LaneError;
  readonly callsBefore: number;
}

export class Producer {
  readonly #transport: Transport;
  readonly #tracing: Tracing | null;
  #usesBinary: boolean;
  readonly #shared = new SharedPushes((items, options) => this.#request(items, options));
  readonly #merger = new Merger<OutgoingItem, PushResult>({
    itemsMax: pushItemsMax,
    requestsMax: 8,
    isPipelined: true,
    send: (items, options, facts) => this.#shared.send(items, options, facts),
    mayHaveCaused,
    // The items of a partition have one verdict.
    mayFollow: ({ items }, previous) => !isConditional(items[0]) && !isConditional(previous.items[0]),
    isRefusal,
    knownResult: (item) => this.#storedResult(item),
  });
  /** Items that were stored although their request was refused. They are never sent again. */
  #stored: WeakMap<OutgoingItem, PushResult> | null = null;
  /** Items of a request that may have been stored. */
  readonly #unconfirmed = new WeakSet<OutgoingItem>();
  #sendAllCalls = 0;
  #outage: Outage | null = null;

  constructor(transport: Transport, tracing: Tracing | null, usesBinary: boolean) {
    this.#transport = transport;
    this.#tracing = tracing;
    this.#usesBinary = usesBinary;
  }

  /** Sends items of one queue, and resolves with a result for each, refusals included. */
  send(items: readonly OutgoingItem[], ticket: Ticket, signal: AbortSignal | undefined): Promise<PushResult[]> {
    return this.#traced(items, (sent) => {
      const results = this.#merger.send(sent[0].item.queue, mergedCall(sent, ticket, this.#commonShard(sent), signal));
      return sent.length === 1 ? results : results.catch((error) => Promise.reject(this.#withResults(error, sent)));
    });
  }

  /**
   * Sends any number of items of one queue, a request at a time. Each part has its own ticket, so a later push waits only for
   * the parts that have its partitions. It stops at the first failure, so `stored` gets the result of each item that is known to be stored.
   */
  async sendAll(lanes: Lanes, items: readonly OutgoingItem[], stored: (PushResult | undefined)[]): Promise<void> {
    const call = this.#sendAllCalls++;
    const parts: OutgoingItem[][] = [];
    for (let start = 0; start < items.length; start += pushItemsMax)
      parts.push(items.slice(start, start + pushItemsMax));
    const tickets = parts.map((part) => lanes.take('merger', part));
    try {
      for (const [index, ticket] of tickets.entries()) {
        const turn = lanes.turn(ticket);
        if (turn !== undefined) await turn;
        // As in the merger, a call that has waited through all the retries of another gets none of its own.
        if (index === 0 && this.#outage?.queue === items[0].item.queue && call < this.#outage.callsBefore)
          throw notSentBecauseOf(this.#outage.error);
        const sent = this.#sendSplitting(parts[index], ticket);
        lanes.handOver(ticket);
        stored.push(...(await sent));
      }
    } catch (error) {
      for (const ticket of tickets) lanes.end(ticket);
      throw this.#afterParts(error, items, stored);
    }
  }

  /** Like `send`. If the broker refuses the items for their size, they go in halves, and no later call comes between those. */
  async #sendSplitting(items: readonly OutgoingItem[], ticket: Ticket): Promise<PushResult[]> {
    const { queue } = items[0].item;
    const callsBefore = this.#sendAllCalls;
    try {
      return await this.#traced(items, (sent) =>
        this.#merger.send(queue, {
          ...mergedCall(sent, ticket, this.#commonShard(sent), undefined),
          sendAlone: (options, facts) => this.#sendInHalves(sent, options, facts),
        }),
      );
    } catch (error) {
      if (error instanceof LaneError && error.retriable && !lacksCapacity(error))
        this.#outage = { queue, error, callsBefore };
      throw error;
    }
  }

  async #sendInHalves(
    items: readonly OutgoingItem[],
    options: RequestOptions,
    facts: BatchFacts,
  ): Promise<PushResult[]> {
    const all: PushResult[] = [];
    const send = async (part: readonly OutgoingItem[]): Promise<void> => {
      const results = await this.#shared.send(part, options, facts);
      if (part.length < items.length) this.#noteStored(part, results);
      if (results.some(isRefusal)) {
        const message = "a message exceeds the broker's --max-entry-bytes";
        throw new LaneError({ code: 'items_refused', status: 201, message, results });
      }
      all.push(...results);
    };
    await sendInParts(items, send, {
      splitsAfter: (error) => isTooLarge(error) || Object(error).code === 'items_refused',
    });
    return all;
  }

  /** The error of a push that failed after its first parts, whose results are in `stored`. Adds those of the failed part there. */
  #afterParts(error: unknown, items: readonly OutgoingItem[], stored: (PushResult | undefined)[]): unknown {
    this.#noteStored(items.slice(0, stored.length), stored as PushResult[]);
    for (const [index, item] of items.entries()) stored[index] = this.#storedResult(item);
    return this.#withResults(error, items);
  }

  /** Adds the result of each item to the error of a push that was stored in part, if they are all known. */
  #withResults(error: unknown, items: readonly OutgoingItem[]): unknown {
    if (!(error instanceof LaneError) || error.aborted) return error;
    const missing = items.filter((item) => this.#storedResult(item) === undefined);
    if (missing.length === items.length || missing.some((item) => this.#unconfirmed.has(item.original ?? item)))
      return error;
    const results = items.map((outgoing, index): PushResult => {
      const { queue: queueName, transactionId: transaction_id } = outgoing.item;
      return {
        ...(this.#storedResult(outgoing) ?? { message_id: '', transaction_id, queueName, status: 'error' }),
        index,
      };
    });
    const { code, status, retryAfterSeconds, body } = error;
    const reason = error.message.replace(/[,:;] (nothing was stored|an earlier attempt may have been applied)$/, '');
    const message = `${reason}; ${missing.length} of ${items.length} items were not stored: see results`;
    return new LaneError({
      code,
      message,
      status,
      retryAfterSeconds,
      results,
      body,
      outcomeUnknown: true,
      cause: error,
    });
  }

  /** Like `send`, for a buffer, which batches, orders and retries by itself. */
  sendBatch(items: readonly OutgoingItem[], signal: AbortSignal | undefined): Promise<PushResult[]> {
    return this.#traced(items, (sent) => this.#request(sent, { signal, callerRepeats: true, identity: items }));
  }

  /** For a buffer, whose requests belong to no caller: gives each item the trace context of the current one. */
  withTraceContext(items: readonly OutgoingItem[]): readonly OutgoingItem[] {
    const headers = this.#tracing?.activeHeaders() ?? {};
    return Object.keys(headers).length === 0 ? items : items.map((item) => withHeaders(item, headers));
  }

  #traced(
    items: readonly OutgoingItem[],
    send: (items: readonly OutgoingItem[]) => Promise<PushResult[]>,
  ): Promise<PushResult[]> {
    if (items.length === 0) return Promise.resolve([]);
    if (this.#tracing === null) return send(items);
    return this.#tracing.push(
      items,
      (headers) => send(items.map((item) => withHeaders(item, headers))),
      (results) => ({
        isRefused: results.some((each) => isRefusal(each) || each.status === 'conflict'),
        id: results[0].message_id,
      }),
    );
  }

  #shardOf({ item }: OutgoingItem): number {
    return this.#transport.shards.ofPartition(item.queue, item.partition);
  }

  /** Undefined for items of several shards. */
  #commonShard(items: readonly OutgoingItem[]): number | undefined {
    const shard = this.#shardOf(items[0]);
    const { partition } = items[0].item;
    return items.every((each) => each.item.partition === partition || this.#shardOf(each) === shard)
      ? shard
      : undefined;
  }

  #storedResult(item: OutgoingItem): PushResult | undefined {
    return this.#stored?.get(item.original ?? item);
  }

  #noteStored(items: readonly OutgoingItem[], results: readonly PushResult[]): void {
    this.#stored ??= new WeakMap();
    for (const [index, item] of items.entries()) {
      if (!isRefusal(results[index])) this.#stored.set(item.original ?? item, outcomeOf(item, results[index]));
    }
  }

  async #request(items: readonly OutgoingItem[], options: PushRequestOptions): Promise<PushResult[]> {
    const unsent = this.#stored === null ? items : items.filter((item) => this.#storedResult(item) === undefined);
    try {
      const verdicts = unsent.length === 0 ? [] : await this.#verdicts(unsent, options);
      const results = outcomesOf(unsent, verdicts);
      if (results.some(isRefusal)) this.#noteStored(unsent, results);
      if (unsent.length === items.length) return results;
      let next = 0;
      return items.map((item, index) => {
        const result = item === unsent[next] ? results[next++] : (this.#storedResult(item) as PushResult);
        return { ...result, index };
      });
    } catch (error) {
      if (!(error instanceof LaneError)) throw error;
      const hasResults = error.results.length === unsent.length;
      // The broker's `outcome_unknown` has results only if they are certain.
      if (error.outcomeUnknown && !(hasResults && error.code === 'outcome_unknown'))
        for (const item of unsent) this.#unconfirmed.add(item.original ?? item);
      if (!hasResults) throw error;
      this.#noteStored(unsent, error.results);
      if (options.handlesError?.(error, error.outcomeUnknown)) throw error;
      return await this.#request(items, options).catch((next: unknown) => {
        const mayBeStored = error.outcomeUnknown || options.callerRepeats === true;
        throw mayBeStored && next instanceof LaneError ? afterLostAnswer(next) : next;
      });
    }
  }

  async #verdicts(items: readonly OutgoingItem[], options: PushRequestOptions): Promise<readonly PushResult[]> {
    try {
      const answer = await this.#post(items, options);
      this.#transport.shards.learn(items[0].item.queue, answer);
      return arrayIn<PushResult>(answer, answer.body, items.length);
    } catch (error) {
      // A conflict concerns one partition, and the other calls of the request have their results.
      const results = isLaneError(error, 'offset_conflict') ? error.body['results'] : null;
      if (Array.isArray(results) && results.length === items.length) return results;
      throw error;
    }
  }

  #post(
    items: readonly OutgoingItem[],
    { signal, retriesRefusal, handlesError, callerRepeats, identity }: PushRequestOptions,
  ): Promise<Answer> {
    const affinityKey = `${items[0].item.queue}:${commonPartition(items) ?? '*'}:__QUEUE_MODE__`;
    const path = '/api/v1/push';
    // The broker that gets items of several shards passes the others on.
    const shard = this.#shardOf(items[0]);
    const more = items[0].ignoresMaxSize ? ',"ignoreMaxSize":true' : '';
    // Calls share the request, and the conflict of one must not stop the others.
    const list = items.some(isConditional) ? '"required":false,"appends"' : '"items"';
    const json = () => `{${list}:[${items.map((item) => itemText(item, null)).join(',')}]${more}}`;
    const plain = this.#usesBinary && more === '' && items.length >= binaryItemsMin ? binaryPush(items) : null;
    const bodyBytes = (plain && this.#transport.shards.areHinted && compressedPush(plain, items.length)) || plain;
    const call = {
      method: 'POST',
      path,
      affinityKey,
      shard,
      signal,
      retriesRefusal,
      handlesError,
      callerRepeats,
      identity,
    } as const;
    const accepts = { type: binaryForms.pushed, read: (bytes: Uint8Array) => readPushed(bytes, items) };
    const binary = bodyBytes && { bodyBytes, accepts, headers: { 'content-type': binaryForms.push } };
    return sendInBestForm(this.#transport, call, binary, json, () => {
      this.#usesBinary = false;
    });
  }
}

/** Only an earlier attempt can have stored a generated ID. The broker knows that only if it honours the idempotency key. */
function outcomeOf({ hasGeneratedId }: OutgoingItem, result: PushResult): PushResult {
  return hasGeneratedId && result.status === 'duplicate' ? { ...result, status: 'queued' } : result;
}

/** A conditional append that is a duplicate is so as a whole, also in the items whose IDs were generated. */
function outcomesOf(items: readonly OutgoingItem[], results: readonly PushResult[]): PushResult[] {
  const repeated: OutgoingItem['item'][] = [];
  return results.map((result, index) => {
    const { item } = items[index];
    if (repeated.some(({ queue, partition }) => queue === item.queue && partition === item.partition)) return result;
    const outcome = outcomeOf(items[index], result);
    if (outcome.status === 'duplicate' && isConditional(items[index])) repeated.push(item);
    return outcome;
  });
}

/** Merged calls may exceed the broker's largest log entry although each of them fits. */
function isRefusal({ status }: PushResult): boolean {
  return status === 'error';
}

function mayHaveCaused(error: unknown, { items }: MergedCall<OutgoingItem>): boolean {
  const account = fullAccountOf(error, items[0].item.queue);
  return account === null || items.some(({ item }) => item.partition.startsWith(account));
}

function mergedCall(
  items: readonly OutgoingItem[],
  ticket: Ticket,
  shard: number | undefined,
  signal: AbortSignal | undefined,
): MergedCall<OutgoingItem, PushResult> {
  const ids: string[] = [];
  let size = 0;
  for (const { item, payloadText, hasGeneratedId } of items) {
    const { queue, partition, transactionId, headers } = item;
    // The broker deduplicates within a request even when the queue has no dedup window.
    if (!hasGeneratedId && transactionId) ids.push(`${partition} ${transactionId}`);
    size += itemOverhead + `${queue}`.length + `${partition}`.length + `${transactionId}`.length + payloadText.length;
    for (const name in headers) size += headerOverhead + name.length + `${headers[name]}`.length;
  }
  return { items, size, ticket, ids, shard, signal };
}

function withHeaders(outgoing: OutgoingItem, headers: MessageHeaders): OutgoingItem {
  return {
    ...outgoing,
    original: outgoing,
    item: { ...outgoing.item, headers: { ...headers, ...outgoing.item.headers } },
  };
}

function commonPartition(items: readonly OutgoingItem[]): string | null {
  const { partition } = items[0].item;
  return items.every(({ item }) => item.partition === partition) ? partition : null;
}
