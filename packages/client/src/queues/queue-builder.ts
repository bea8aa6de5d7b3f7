/** Queues of `LaneClient`: `push` takes a plain value, and the options of its message beside it. */

import { type PushResult, parseJson } from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import { errorText } from '../log.ts';
import type { BufferOptions } from '../producer/buffer.ts';
import {
  type AppendOptions,
  checkMessageOptions,
  isUuid,
  type MessageOptions,
  type OutgoingItem,
  offsetConflict,
  outgoingItem,
  PushOperation,
  withCondition,
} from '../producer/push.ts';
import { transactionIdSeries } from '../producer/transaction-id.ts';
import { badArgument } from '../transport/answers.ts';
import { checkGroupFilter, refuseWidening } from './builder-scope.ts';
import { Entities, type EntitiesOptions } from './entities.ts';
import { PartitionCalls } from './partition-calls.ts';
import { type BufferedPush, type CallOptions, type Mode, QueueCalls } from './queue-calls.ts';
import { fetchPartitions } from './reads.ts';
import type { StandardSchema } from './schema.ts';

/** A value for `pushMany`, with the options of its message. */
export interface PushEntry<T> extends MessageOptions {
  /** The value that handlers get as `data`. */
  readonly value: T;
}

/** Options of `push`. */
export interface PushOptions extends MessageOptions, AppendOptions, CallOptions {}

/** Options of `pushMany`. With `expectedOffset`, all values must go to one partition. */
export interface PushManyOptions extends AppendOptions, CallOptions {}

/**
 * Made by `client.queue(name)`. `In` is the type of pushed values, `Out` the type that handlers get; a schema may make
 * them differ. A builder never changes: each method returns a new one, so a builder may be kept and used again.
 *
 * @example
 * const orders = client.queue<Order>('orders');
 * await orders.partition('customer-42').push({ orderId: 9137 });
 * await orders
 *   .group('billing')
 *   .subscriptionMode('all')
 *   .each()
 *   .consume((order) => charge(order.data), { signal });
 */
export class QueueBuilder<In = unknown, Out = In, Modes extends Mode = never> extends QueueCalls<In, Out, Modes> {
  /**
   * Stores a value as one message. The value arrives as it was pushed, whatever keys it has; its JSON is taken at the
   * call. Resolves once the message is durable; with `buffer()` once the message is in the buffer.
   *
   * Repeated after a broken connection or a 5xx, with the same transactionId, so nothing is stored twice. A
   * transactionId that the partition has stored within the queue's dedup window, an hour by default, stores nothing, and
   * the result says `duplicate`.
   *
   * @throws LaneError `bad_payload` when the schema does not take the value, `bad_argument` (also for an option that
   * does not exist), `offset_conflict`, `queue_full`, `storage_full`, `name_too_long`, …; with `onError` declared nothing is thrown.
   *
   * @example
   * const orders = client.queue<Order>('orders').partition('customer-42');
   * const { status, offset } = await orders.push({ orderId: 9137 }, { transactionId: 'order-9137' });
   */
  push(
    value: In,
    { signal, ...options }: PushOptions = {},
  ): PushOperation<'buffered' extends Modes ? BufferedPush : PushResult> {
    return this.pushed(
      () => this.#conditional([this.#outgoing(value, options)], options),
      signal,
      ([result]) => result,
    );
  }

  /**
   * Stores many values with one request, in one partition or in many. The values of one partition are stored in one
   * step and in their order; partitions are independent of each other. Resolves with the broker's result for each; else
   * as {@link push}.
   *
   * @throws LaneError `items_refused` when the broker stored only some.
   *
   * @example
   * await client.queue<Order>('orders').pushMany([
   *   { partition: 'customer-42', value: { orderId: 9137 }, transactionId: 'order-9137' },
   *   { partition: 'customer-7', value: { orderId: 9138 }, transactionId: 'order-9138' },
   * ]);
   */
  pushMany(
    entries: readonly PushEntry<In>[],
    { signal, ...options }: PushManyOptions = {},
  ): PushOperation<'buffered' extends Modes ? BufferedPush : PushResult[]> {
    const newId = transactionIdSeries();
    const make = () =>
      entries.map((entry: PushEntry<In>) => {
        if (!('value' in Object(entry))) {
          throw badArgument('an entry of pushMany has what is pushed as its value: pushMany([{ value: event }])');
        }
        const { value, ...options } = entry;
        return this.#outgoing(value, options, newId);
      });
    return this.#pushedMany(make, options, signal);
  }

  /**
   * As {@link pushMany}, for payloads that are JSON text already. They are stored byte for byte.
   *
   * @throws LaneError `bad_argument` when a value is not one JSON value.
   *
   * @example
   * await client.queue('ledger').pushTexts([{ partition: 'account-7', value: '{"id":9007199254740993}' }]);
   */
  pushTexts(
    entries: readonly PushEntry<string>[],
    { signal, ...options }: PushManyOptions = {},
  ): PushOperation<'buffered' extends Modes ? BufferedPush : PushResult[]> {
    const newId = transactionIdSeries();
    const make = () =>
      entries.map(({ value, ...options }) => {
        const payload = parsePayloadText(value);
        const outgoing = this.#outgoing(null as In, options, newId);
        return { ...outgoing, item: { ...outgoing.item, payload }, payloadText: value };
      });
    return this.#pushedMany(make, options, signal);
  }

  /**
   * Treats each partition as an event-sourced entity, whose state is made of all its records. Give the queue the
   * `kind` `history`, so that none of them can expire or be cancelled.
   *
   * @throws LaneError `bad_argument` after `partition()`, `where()` or `buffer()`.
   *
   * @example
   * const counters = client.queue<number>('counters').entities({ initial: 0, evolve: (sum, n) => sum + n });
   * await counters.execute('visits', () => [1]);
   */
  entities<State>(options: EntitiesOptions<State, In>): Entities<State, In> {
    this.checkScope({ call: 'entities()', ignores: ['partition', 'where'], effect: 'each call reads a whole entity' });
    if (this.settings.buffer !== null) throw badArgument('a buffered push cannot report a conflict: omit buffer()');
    const { context, name, schema } = this;
    const push = (items: readonly OutgoingItem[], signal: AbortSignal | undefined): Promise<PushResult[]> =>
      this.pushed(
        () => items,
        signal,
        (results) => results,
      );
    const has = async (id: string, transactionId: string, signal: AbortSignal | undefined): Promise<boolean> => {
      const status = await new PartitionCalls(context, name, id).status(transactionId, null, signal ? { signal } : {});
      return status.state !== 'unknown';
    };
    return new Entities(context, { name, schema, push, has }, options);
  }

  /**
   * Collects pushes in the client and sends many with one request; see {@link BufferOptions}. A push then resolves before
   * its message is durable, and a crash loses what is in the buffer. Default off.
   *
   * @example
   * const orders = client.queue<Order>('orders').buffer({ messageCount: 100, timeMillis: 50 });
   * await orders.partition('customer-42').push({ orderId: 9137 });
   * await orders.flushBuffer();
   */
  buffer(options: BufferOptions = {}): QueueBuilder<In, Out, Modes | 'buffered'> {
    return this.changed({ buffer: { ...options } });
  }

  /**
   * Gives the handler of a consumer one message at a time, instead of the array of one pop.
   *
   * @example
   * await client
   *   .queue<Order>('orders')
   *   .group('billing')
   *   .each()
   *   .consume((order) => charge(order.data.orderId), { signal });
   */
  each(): QueueBuilder<In, Out, Modes | 'each'> {
    return this.changed({ each: true });
  }

  /**
   * Settles messages at delivery instead of leasing them, with `pop`: at most once, because a lost answer loses its
   * messages.
   *
   * @example
   * const messages = await client.queue('orders').group('metrics').subscriptionMode('new').commitOnDelivery().wait(false).pop();
   */
  commitOnDelivery(on = true): QueueBuilder<In, Out, Modes | 'commitOnDelivery'> {
    return this.changed({ commitOnDelivery: on });
  }

  /** @internal What `push` would send, for a transaction. */
  entry(
    value: In,
    options: MessageOptions & AppendOptions,
  ): { readonly outgoing: OutgoingItem; readonly schema: StandardSchema | null } {
    return { outgoing: withCondition([this.#outgoing(value, options)], options)[0], schema: this.schema };
  }

  /** @internal The one place where a group stands, for a transaction. */
  groupPlace(): { readonly queue: string; readonly partition: string; readonly consumerGroup: string } {
    const { partition, group } = this.settings;
    if (partition !== null && group !== null) return { queue: this.name, partition, consumerGroup: group };
    throw badArgument('a position needs a partition and a group: client.queue(…).partition(…).group(…)');
  }

  /** @internal Rejects unless `where()` is the filter of an existing group. Null without `where()`. */
  positionCheck(): (() => Promise<void>) | null {
    if (this.settings.where === null) return null;
    const rule = { call: 'transaction().seek()', effect: 'it moves the whole group', isDestructive: true };
    return async () => {
      if ((await checkGroupFilter(this.context, this.name, this.settings, rule)) === 'missing')
        refuseWidening(`${rule.call} cannot create a group with its filter: pop first`);
    };
  }

  #pushedMany<Result>(
    make: () => OutgoingItem[],
    options: AppendOptions,
    signal: AbortSignal | undefined,
  ): PushOperation<Result> {
    const { expectedOffset } = options;
    return this.pushed(
      () => this.#conditional(make(), options),
      signal,
      (results) => results,
      expectedOffset === undefined ? undefined : () => this.#checkEnd(expectedOffset, signal),
    );
  }

  /** A push without values has no item to carry its condition. @throws LaneError `offset_conflict` */
  async #checkEnd(expectedOffset: number, signal: AbortSignal | undefined): Promise<void> {
    const partition = this.settings.partition ?? 'Default';
    const read = await fetchPartitions(this.context, this.name, partition, { last: 0, ...(signal && { signal }) });
    const nextOffset = read.get(partition)?.highWatermark ?? 0;
    if (nextOffset !== expectedOffset)
      throw offsetConflict({ queue: this.name, partition, expectedOffset }, nextOffset);
  }

  #conditional(items: OutgoingItem[], options: AppendOptions): OutgoingItem[] {
    if (this.settings.buffer !== null && 'expectedOffset' in options)
      throw badArgument('a buffered push cannot report a conflict: use expectedOffset on a queue without buffer()');
    return withCondition(items, options);
  }

  #outgoing(value: In, options: MessageOptions, newId?: () => string): OutgoingItem {
    checkMessageOptions(options);
    const { traceId, partition } = options;
    if (traceId !== undefined && !isUuid(traceId)) throw badArgument(`traceId must be a UUID, got "${traceId}"`);
    return outgoingItem(this.name, partition || (this.settings.partition ?? 'Default'), value, options, newId);
  }
}
checkMethods(QueueBuilder, signatures.QueueBuilder, { PushOperation });

function parsePayloadText(text: unknown): unknown {
  if (typeof text !== 'string') throw badArgument(`a value of pushTexts must be a string of JSON, got ${typeof text}`);
  try {
    return parseJson(text);
  } catch (error) {
    throw badArgument(`a value of pushTexts is not valid JSON: ${errorText(error)}`);
  }
}
