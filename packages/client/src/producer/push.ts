/** Pushes: values into items, and results into callbacks. */

import type { ConditionalMessage, MessageHeaders, PushResult, Ticket } from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import type { ClientContext } from '../context.ts';
import { discard } from '../discard.ts';
import { LaneError } from '../errors.ts';
import { type StandardSchema, validated } from '../queues/schema.ts';
import { badArgument, checkName, shown } from '../transport/answers.ts';
import { jsonOf, snapshot } from '../transport/snapshot.ts';
import type { Transport } from '../transport/transport.ts';
import { newTransactionId } from './transaction-id.ts';

/** Options of a message beside its value. */
export interface MessageOptions {
  /** Name of the partition. Default: the one that `partition()` named, else `Default`. */
  readonly partition?: string;
  /**
   * Names the message in its partition: a second push with this transactionId stores nothing within the queue's dedup
   * window, an hour by default. Default: a new UUID of version 7.
   */
  readonly transactionId?: string;
  /** A UUID that is delivered with the message if it is pushed in a transaction. A plain push refuses it: use `headers`. */
  readonly traceId?: string;
  /** Texts that travel with the message beside its value. Default: none. */
  readonly headers?: MessageHeaders;
  /**
   * Delay of the delivery in whole milliseconds; later messages of the partition wait behind it. Not together with
   * `dueAt`.
   */
  readonly delayMs?: number;
  /** Time of the delivery, instead of `delayMs`: ISO-8601, or milliseconds since 1970. At most 366 days ahead. */
  readonly dueAt?: string | number;
}

/** The condition of a push. */
export interface AppendOptions {
  /**
   * Stores only if the partition's next offset is this number: 0 for a new partition, otherwise the `nextOffset` of a
   * `fetch`. If it is not, nothing is stored, and the call throws `offset_conflict` with the real `nextOffset`.
   * A repeat is a `duplicate` instead: the same values with the same `transactionId`s, or a first `transactionId` that the
   * partition has before this offset.
   */
  readonly expectedOffset?: number;
}

/** Puts the condition of a call on its first item. @throws LaneError `bad_argument` */
export function withCondition(items: OutgoingItem[], options: AppendOptions): OutgoingItem[] {
  // A version that is undefined by mistake must not turn the check off.
  if (!('expectedOffset' in options)) return items;
  const { expectedOffset = Number.NaN } = options;
  if (!Number.isSafeInteger(expectedOffset) || expectedOffset < 0)
    throw badArgument(`expectedOffset must be a non-negative integer, got ${shown(options.expectedOffset)}`);
  if (items.some(({ item }) => item.partition !== items[0].item.partition))
    throw badArgument('with expectedOffset, all values must go to one partition: use a transaction for several');
  if (items.length > 0) (items[0].item as Writable<SentItem>).expectedOffset = expectedOffset;
  return items;
}

export const isConditional = ({ item }: OutgoingItem): boolean => item.expectedOffset !== undefined;

/** @throws LaneError `bad_argument` for a name that is no string. */
export function checkMessageOptions(options: MessageOptions): void {
  if ('partition' in options) checkName('the partition of a push', options.partition);
  if (options.transactionId !== undefined) checkName('the transactionId of a push', options.transactionId);
}

/** An item as it was sent. */
export interface SentItem extends ConditionalMessage {
  /** Name of the partition. */
  readonly partition: string;
  /** Names the message in its partition. */
  readonly transactionId: string;
}

/** An item with the broker's result; without `result` when the request failed as a whole. */
export type PushedItem = SentItem & { readonly result?: PushResult };

/** Callbacks of a push. */
export interface PushCallbacks {
  onSuccess?: (items: readonly PushedItem[]) => unknown;
  onDuplicate?: (items: readonly PushedItem[], error: LaneError) => unknown;
  onError?: (items: readonly PushedItem[], error: LaneError) => unknown;
}

const settled = Promise.resolve();

/**
 * A push in progress: a promise, with callbacks declared on the same expression.
 *
 * @example
 * await client
 *   .queue('orders')
 *   .push({ order: 1 }, { transactionId: 'order-1' })
 *   .onDuplicate((items) => console.log(`known: ${items[0].transactionId}`));
 */
export class PushOperation<Result> extends Promise<Result> {
  readonly #callbacks: PushCallbacks;

  /** @internal `run` is called a microtask later, when the callbacks are known. */
  constructor(run: (callbacks: PushCallbacks) => Promise<Result>) {
    let resolve!: (result: Result) => void;
    let reject!: (error: unknown) => void;
    super((resolver, rejecter) => {
      resolve = resolver;
      reject = rejecter;
    });
    const callbacks: PushCallbacks = {};
    this.#callbacks = callbacks;
    // Cheaper than `queueMicrotask`, which makes an async resource.
    void settled.then(() => run(callbacks).then(resolve, reject));
  }

  /** `then` returns a plain promise. */
  static override get [Symbol.species](): PromiseConstructor {
    return Promise;
  }

  /**
   * Called with the items that were stored, or taken into the buffer.
   *
   * @example
   * await client
   *   .queue<Order>('orders')
   *   .push({ orderId: 9137 })
   *   .onSuccess((items) => console.log(items));
   */
  onSuccess(callback: (items: readonly PushedItem[]) => unknown): this {
    this.#callbacks.onSuccess = callback;
    return this;
  }

  /**
   * Called with the items whose transactionId the partition knew already; `result` has id and offset of the first
   * message.
   *
   * @example
   * await client
   *   .queue<Order>('orders')
   *   .push({ orderId: 9137 }, { transactionId: 'order-9137' })
   *   .onDuplicate((items) => console.log(items));
   */
  onDuplicate(callback: (items: readonly PushedItem[], error: LaneError) => unknown): this {
    this.#callbacks.onDuplicate = callback;
    return this;
  }

  /**
   * Called with the items that failed; the push then does not reject. One that failed as a whole resolves with null. If the
   * error has `outcomeUnknown`, the items may have been stored: push them again only with the same `transactionId`.
   *
   * @example
   * await client
   *   .queue<Order>('orders')
   *   .push({ orderId: 9137 })
   *   .onError((_items, error) => pageSomebody(error.message));
   */
  onError(callback: (items: readonly PushedItem[], error: LaneError) => unknown): PushOperation<Result | null> {
    this.#callbacks.onError = callback;
    return this as PushOperation<Result | null>;
  }
}
checkMethods(PushOperation, signatures.PushOperation);

/** An item with its payload as JSON text, taken at the call of the push. */
export interface OutgoingItem {
  readonly item: SentItem;
  readonly payloadText: string;
  /** True when the client generated the transactionId, so that no other item has it. */
  readonly hasGeneratedId?: boolean;
  /** The same for all items of a request. */
  readonly ignoresMaxSize?: boolean;
  /** The item that this one is a copy of, with trace headers added. */
  readonly original?: OutgoingItem;
}

type Writable<T> = { -readonly [Name in keyof T]: T[Name] };

/** @throws LaneError `bad_argument` when the payload has no JSON form. */
export function outgoingItem(
  queue: string,
  partition: string,
  payload: unknown,
  { transactionId, traceId, headers, delayMs, dueAt }: MessageOptions,
  newId: () => string = newTransactionId,
  stringify?: (value: unknown) => string | undefined,
): OutgoingItem {
  // V8 would allocate literals with fields in the old generation, where they keep payloads alive until a full collection.
  const item = {} as Writable<SentItem>;
  item.queue = queue;
  item.partition = partition;
  item.transactionId = transactionId === undefined ? newId() : transactionId;
  item.payload = payload;
  if (traceId !== undefined) item.traceId = traceId;
  if (headers !== undefined) item.headers = snapshot(headers);
  if (delayMs !== undefined) item.delayMs = delayMs;
  if (dueAt !== undefined) item.dueAt = snapshot(dueAt);
  const payloadText = jsonOf(payload, 'the pushed value', stringify);
  if (payloadText === undefined) throw badArgument(`the pushed value is not JSON-serializable: ${typeof payload}`);
  const outgoing = {} as Writable<OutgoingItem>;
  outgoing.item = item;
  outgoing.payloadText = payloadText;
  outgoing.hasGeneratedId = transactionId === undefined;
  return outgoing;
}

/** Validates the payload as consumers will read it. @throws LaneError `bad_payload` */
export function validateOutgoing(
  { parse }: Transport,
  schema: StandardSchema,
  { payloadText }: OutgoingItem,
): Promise<unknown> {
  return validated(schema, parse(payloadText));
}

/** An item as it travels. */
export function itemText({ item, payloadText }: OutgoingItem, traceHeaders: MessageHeaders | null): string {
  const { queue, partition, transactionId, traceId, delayMs, dueAt } = item;
  const { expectedOffset, expectedLogStartOffset, expectedTs } = item;
  const headers = traceHeaders === null ? item.headers : { ...traceHeaders, ...item.headers };
  const text = JSON.stringify({
    queue,
    partition,
    transactionId,
    traceId,
    headers,
    delayMs,
    dueAt,
    expectedOffset,
    expectedLogStartOffset,
    expectedTs,
  });
  return `${text.slice(0, -1)},"payload":${payloadText}}`;
}

/** Sends a push in its turn and tells its callbacks, which may make calls that wait for the ticket to end. */
export async function runPush(
  context: ClientContext,
  ticket: Ticket,
  outgoing: readonly OutgoingItem[],
  callbacks: PushCallbacks,
  signal: AbortSignal | undefined,
  checkEmpty?: () => Promise<void>,
): Promise<PushResult[] | null> {
  const items = outgoing.map(({ item }) => item);
  let results: PushResult[];
  try {
    if (items.length === 0) await checkEmpty?.();
    const sent = context.producer.send(outgoing, ticket, signal);
    context.lanes.handOver(ticket);
    results = await sent;
    context.lanes.end(ticket);
    discard(outgoing);
  } catch (error) {
    context.lanes.end(ticket);
    if (callbacks.onError === undefined || !(error instanceof LaneError)) throw error;
    if (items.length > 0 && error.results.length === items.length) {
      await report(items, error.results, callbacks, error);
      return [...error.results];
    }
    await callbacks.onError(items, error);
    return null;
  }
  const refusal = await report(items, results, callbacks);
  if (refusal !== null && callbacks.onError === undefined) throw refusal;
  return results;
}

/** Calls each callback with its items. Returns an error when items were refused, else null. */
export async function report(
  items: readonly SentItem[],
  results: readonly PushResult[],
  callbacks: PushCallbacks,
  refusal = refusalOf(items, results),
): Promise<LaneError | null> {
  const isPlain = callbacks.onSuccess === undefined && callbacks.onDuplicate === undefined;
  if (isPlain && (refusal === null || callbacks.onError === undefined)) return refusal;
  const pushed = items.map((item, index): PushedItem => ({ ...item, result: results[index] }));
  const duplicates = pushed.filter(({ result }) => result?.status === 'duplicate');
  const stored = pushed.filter(({ result }) => isStored(result));
  const refused = pushed.filter(({ result }) => !isStored(result) && result?.status !== 'duplicate');
  if (duplicates.length > 0 && callbacks.onDuplicate !== undefined) {
    const message = `${duplicates.length} of ${results.length} pushed items were duplicates`;
    await callbacks.onDuplicate(duplicates, new LaneError({ code: 'items_refused', message, results }));
  }
  if (refusal !== null) await callbacks.onError?.(refused, refusal);
  if (stored.length > 0) await callbacks.onSuccess?.(stored);
  return refusal;
}

export function refusalOf(items: readonly SentItem[], results: readonly PushResult[]): LaneError | null {
  const refused = results.filter((result) => !isStored(result) && result.status !== 'duplicate').length;
  if (refused === 0) return null;
  const nextOffset = results.find(({ status }) => status === 'conflict')?.nextOffset;
  if (nextOffset !== undefined) return offsetConflict(items[0], nextOffset, results);
  const cause = results.find(({ error }) => error)?.error ?? "they exceed the broker's --max-entry-bytes";
  const message = `${refused} of ${results.length} pushed items were not stored: ${cause}`;
  return new LaneError({ code: 'items_refused', status: 201, message, results });
}

export function offsetConflict(
  { queue, partition, expectedOffset }: Pick<SentItem, 'queue' | 'partition' | 'expectedOffset'>,
  nextOffset: number,
  results: readonly PushResult[] = [],
): LaneError {
  const message = `the next offset of ${queue}/${partition} is ${nextOffset}, not ${expectedOffset}: nothing was stored`;
  return new LaneError({ code: 'offset_conflict', status: 409, message, results, body: { nextOffset } });
}

function isStored(result: PushResult | undefined): boolean {
  return result?.status === 'queued';
}

export function isUuid(text: string): boolean {
  return /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i.test(text);
}
