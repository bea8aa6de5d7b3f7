/**
 * The client for programs that were written for `queen-mq`: they run unchanged with another import. This file holds
 * everything that `Queen` does differently from `LaneClient`.
 */

import type {
  AckStatus,
  MessageHeaders,
  PushResult,
  TimerOperationBody,
  TransactionDone,
  TransactionRolledBack,
} from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import { refuseCondition } from '../arguments/mistakes.ts';
import { readArgument } from '../arguments/read-argument.ts';
import * as signatures from '../arguments/signatures.ts';
import { BrokerClient } from '../broker-client.ts';
import type { LaneClientConfig } from '../client-options.ts';
import type { Ackable, AckContext } from '../consumer/ack.ts';
import type { ConsumeOptions, ConsumerJob } from '../consumer/consumer.ts';
import type { Message } from '../consumer/message.ts';
import type { ClientContext } from '../context.ts';
import type { Conventions } from '../conventions.ts';
import { QUEUE_DEFAULTS } from '../defaults.ts';
import { LaneError } from '../errors.ts';
import type { KvExpiry } from '../keys/kv.ts';
import type { Lock } from '../keys/lock.ts';
import type { Log } from '../log.ts';
import type { BufferOptions } from '../producer/buffer.ts';
import { isUuid, type OutgoingItem, outgoingItem, PushOperation } from '../producer/push.ts';
import { ConsumeOperation } from '../queues/operations.ts';
import {
  type BufferedPush,
  type CallOptions,
  type HandledOf,
  type HandlerOf,
  type Mode,
  QueueCalls,
} from '../queues/queue-calls.ts';
import type { StandardSchema } from '../queues/schema.ts';
import { TransactionError, TransactionOperations } from '../transactions/transaction.ts';
import type { KvRequirement, TransactionKeys } from '../transactions/transaction-keys.ts';
import { badArgument } from '../transport/answers.ts';
import { changeInPlace } from './in-place.ts';
import { TimerBuilder, TransactionTimerBuilder } from './queen-timer.ts';
import { checkSupervisionGroup, supervise } from './supervision.ts';

const conventions: Conventions = {
  createdWith: QUEUE_DEFAULTS,
  retryPolicy: null,
  replaysToItsGroup: false,
  namesItself: false,
  identifiesPops: false,
  usesBinaryForms: false,
  isPatient: false,
  callbacksAck: true,
  opensEnvelopes: true,
  renewsLeases: false,
  isOutspoken: false,
};

/**
 * `LaneClient` with the calls and defaults of `queen-mq`: a pushed object with a `payload` or `data` key is taken for
 * an envelope, a lease ends while a slow handler runs unless `renewLease()` is called, a failed message comes again at
 * once and is given up after 3 retries, a consumer with `onSuccess` or `onError` acks nothing by itself, and failures
 * are logged only when a logger is given. New programs take `LaneClient`.
 *
 * @example
 * const client = new Queen('http://127.0.0.1:6632');
 * await client.queue('orders').partition('customer-42').push([{ data: { orderId: 9137 }, transactionId: 'order-9137' }]);
 * await client.close();
 */
export class Queen extends BrokerClient {
  /**
   * @param config the broker's address, several, or all options.
   * @throws LaneError `bad_argument` when an option is out of its bounds.
   */
  constructor(config: LaneClientConfig) {
    super(config, conventions);
  }

  /**
   * A queue by name; nothing is sent. As `queue` of `LaneClient`.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * const messages = await client.queue('orders').group('billing').wait(false).pop();
   */
  queue<T = unknown>(name?: string): QueenQueue<T>;
  queue<In, Out>(name: string, options: { readonly schema: StandardSchema<In, Out> }): QueenQueue<In, Out>;
  queue(name = '', options: { readonly schema?: StandardSchema } = {}): QueenQueue {
    return new QueenQueue(this.context, name, options.schema ?? null);
  }

  /**
   * A timer of a queue: a message that the broker pushes later. Nothing is sent before the last call.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.timer('reminders').key('order-9137').delayMs(60_000).payload({ orderId: 9137 }).schedule();
   */
  timer(queue: string): TimerBuilder {
    return new TimerBuilder(this.context.transport, { queue });
  }

  /**
   * Acks and pushes that take effect together or not at all; nothing is sent before `commit()`.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.transaction().ack(message).queue('invoices').partition('customer-42').push({ total: 5 }).commit();
   */
  transaction(): QueenTransaction {
    return new QueenTransaction(this.context);
  }
}
checkMethods(Queen, signatures.Queen);

/** An envelope: a payload with the options of its message. */
export interface PushItem<T> {
  /** The value to store. `data` is another name of it, and wins when both are there. */
  readonly payload?: T;
  /** The payload. */
  readonly data?: T;
  /** The partition of this item. Default: the one that `partition()` named, else `Default`. */
  readonly partition?: string | number | null;
  /** Names the message in its partition within the dedup window. Default: a new UUID of version 7. */
  readonly transactionId?: string;
  /** A UUID that is delivered with the message; any other text is not sent. */
  readonly traceId?: string;
  /** Texts that travel with the message beside its payload. */
  readonly headers?: MessageHeaders;
  /**
   * Delay of the delivery in whole milliseconds; later messages of the partition wait behind it. Not together with
   * `dueAt`.
   */
  readonly delayMs?: number;
  /** Time of the delivery, instead of `delayMs`: ISO-8601, or milliseconds since 1970. At most 366 days ahead. */
  readonly dueAt?: string | number;
}

/** Made by `queue(name)` of a `Queen`. Each option changes the builder, and returns it. */
export class QueenQueue<In = unknown, Out = In, Modes extends Mode = never> extends QueueCalls<In, Out, Modes> {
  /**
   * Stores messages, those of one partition in one step. An object with a `payload` or `data` key is an envelope,
   * an array is many items, and every other value is itself the payload.
   *
   * @throws LaneError `items_refused` when the broker stored only some, `bad_payload` when the schema does not take a
   * payload, `bad_argument`, `queue_full`, `storage_full`, `name_too_long`, …; with `onError` declared nothing is
   * thrown.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * const [{ status }] = await client.queue('orders').push({ payload: { orderId: 9137 }, transactionId: 'order-9137' });
   */
  push(
    items: In | PushItem<In> | readonly (In | PushItem<In>)[],
    options: CallOptions = {},
  ): PushOperation<'buffered' extends Modes ? BufferedPush : PushResult[]> {
    const list: readonly unknown[] = Array.isArray(items) ? items : [items];
    return this.pushed(
      () => {
        refuseCondition(options);
        return list.map((item) => queenItem(this.name, this.settings.partition, item));
      },
      options.signal,
      (results) => results,
    );
  }

  /**
   * As {@link QueueCalls.pop}, but every error other than those below is logged, and the result is an empty array.
   *
   * @throws LaneError with status 400, `bad_argument`, `bad_payload`, `conflation_unsupported`, `closed`.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * const messages = await client.queue('orders').group('billing').wait(false).pop();
   */
  override async pop(options: CallOptions = {}): Promise<Message<Out>[]> {
    try {
      return await super.pop(options);
    } catch (error) {
      if (!(error instanceof LaneError) || error.status === 400) throw error;
      if (['bad_argument', 'bad_payload', 'conflation_unsupported', 'closed'].includes(error.code)) throw error;
      const facts = { queue: this.name, code: error.code, error: error.message };
      this.context.log.warn('pop.failed', `a pop of ${this.name} failed: ${error.message}`, facts);
      return [];
    }
  }

  /**
   * As `buffer` of `LaneClient`.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.queue('orders').buffer({ messageCount: 100, timeMillis: 50 }).push({ orderId: 9137 });
   * await client.close();
   */
  buffer(options: BufferOptions = {}): QueenQueue<In, Out, Modes | 'buffered'> {
    return this.changed({ buffer: { ...options } });
  }

  /**
   * As `each` of `LaneClient`.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.queue('orders').idleMillis(100).each().consume((order) => charge(order.data));
   */
  each(): QueenQueue<In, Out, Modes | 'each'> {
    return this.changed({ each: true });
  }

  /**
   * As `commitOnDelivery` of `LaneClient`.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * const messages = await client.queue('orders').group('metrics').commitOnDelivery().wait(false).pop();
   */
  commitOnDelivery(on = true): QueenQueue<In, Out, Modes | 'commitOnDelivery'> {
    return this.changed({ commitOnDelivery: on });
  }

  /**
   * As `limit` of `LaneClient`; null means no limit.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.queue('orders').limit(null).idleMillis(100).each().consume((order) => charge(order.data));
   */
  override limit(count: number | null): this {
    return count == null ? this.changed({ limit: null }) : super.limit(count);
  }

  /**
   * As `idleMillis` of `LaneClient`; null means no limit.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * const orders = client.queue('orders').idleMillis(null);
   */
  override idleMillis(millis: number | null): this {
    return millis == null ? this.changed({ idleMillis: null }) : super.idleMillis(millis);
  }

  /**
   * Makes `consume` write its status every ten seconds to the keys of the namespace `queen-supervisor`, where Queen MQ's console
   * reads it. `group` names the application. Default: off.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.queue('orders').supervision({ group: 'shop' }).idleMillis(100).each().consume((order) => charge(order.data));
   */
  supervision(config: { readonly group: string } | false = false): this {
    if (config !== false) checkSupervisionGroup(config.group);
    return this.changed({ supervisedAs: config === false ? null : config.group });
  }

  /**
   * As `consume` of `LaneClient`. The option `supervision` overrides `supervision()` for this consumer.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.queue('orders').idleMillis(100).each().consume((order) => charge(order.data), { supervision: false });
   */
  override consume(
    handler: HandlerOf<Out, Modes>,
    options: ConsumeOptions & { readonly supervision?: { readonly group: string } | false } = {},
  ): ConsumeOperation<HandledOf<Out, Modes>> {
    const { supervision, ...rest } = options;
    // `this` is a copy of the builder: see `changeInPlace`.
    if (supervision !== undefined) this.supervision(supervision);
    return super.consume(handler, rest);
  }

  /** @internal */
  protected override runJob(job: ConsumerJob<Out>): Promise<void> {
    const { supervisedAs } = this.settings;
    return supervisedAs ? supervise(supervisedAs, job, (watched) => super.runJob(watched)) : super.runJob(job);
  }

  /** @internal */
  copy(): this {
    return this.changed({});
  }
}
checkMethods(QueenQueue, signatures.QueenQueue, { ConsumeOperation, PushOperation });
changeInPlace(QueenQueue, Object.keys({ ...signatures.QueueCalls, ...signatures.QueenQueue }), (queue) => queue.copy());

/** As {@link AckContext}; `consumerGroup` is another name of `group`. */
export interface QueenAckContext extends AckContext {
  /** The group. */
  readonly consumerGroup?: string | null;
}

/** Made by `transaction()` of a `Queen`: its methods add to it, and `commit` sends all of it at once. */
export class QueenTransaction {
  /** Operations on keys: `transaction.kv.put(…)` adds one, and goes on with the transaction. */
  readonly kv: TransactionKeys<this>;
  /** @internal For `checkMethods`. */
  readonly log: Log;
  readonly #operations: TransactionOperations;

  /** @internal */
  constructor(context: ClientContext) {
    this.log = context.log;
    this.#operations = new TransactionOperations(context);
    this.kv = this.#operations.keysOf(this, false);
  }

  /**
   * Does the transaction only for the first who claims the key.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * const gate = client.transaction().once('mails', `of-${message.transactionId}`, { ttl: '30d' });
   * const { success } = await gate.queue('mails').push({ to: 'customer-42' }).commit();
   * if (!success) console.log('the mail was pushed before');
   */
  once(
    ns: string,
    key: string,
    { value = true, ...options }: KvExpiry & KvRequirement & { readonly value?: unknown },
  ): this {
    return this.kv.putIfAbsent(ns, key, value, { required: true, ...options });
  }

  /**
   * Settles messages, as `ack` of the client does.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.transaction().ack(message, 'failed', { error: 'card declined' }).commit();
   */
  ack(
    messages: Ackable | readonly Ackable[],
    status: AckStatus | boolean = 'completed',
    { consumerGroup, ...context }: QueenAckContext = {},
  ): this {
    const named = consumerGroup === undefined ? context : { group: consumerGroup, ...context };
    this.#operations.ack(Array.isArray(messages) ? messages : [messages as Ackable], status, named);
    return this;
  }

  /**
   * Does the transaction only while the lock is held.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.lock('invoices', { ttl: '30s' }).run(async (lock) => {
   *   const { success } = await client.transaction().guard(lock).queue('invoices').push({ total: 5 }).commit();
   *   if (!success) console.log('the lock was lost, and nothing was pushed');
   * });
   */
  guard(lock: Lock): this {
    this.#operations.guard(lock);
    return this;
  }

  /**
   * A queue to push to.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.transaction().queue('invoices').push([{ data: { total: 5 }, transactionId: 'invoice-9137' }]).commit();
   */
  queue(name: string): QueenTransactionQueue {
    return new QueenTransactionQueue(this, this.#operations, name);
  }

  /**
   * A timer to schedule or cancel with the transaction.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.transaction().ack(message).timer('reminders').key('order-2').cancel().commit();
   */
  timer(queue: string): TransactionTimerBuilder<this> {
    const add = (operation: TimerOperationBody): this => {
      this.#operations.timer(operation);
      return this;
    };
    return new TransactionTimerBuilder(add, { queue });
  }

  /**
   * Sends the transaction. When a required operation on a key did not apply, nothing is done, and the answer says so:
   * `success` is false, and `reason` is `kv_precondition`.
   *
   * @throws TransactionError when nothing was done for another reason, also when it had been done before. Its `outcomeUnknown`
   * is true when an earlier try may have been done, whose answer was lost.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * const { results } = await client.transaction().ack(message).commit();
   */
  async commit({ signal }: CallOptions = {}): Promise<TransactionDone | TransactionRolledBack> {
    this.#operations.requireAcked();
    const answer = await this.#operations.commit(signal);
    if (answer.success || answer.reason === 'kv_precondition') return answer;
    throw new TransactionError(answer, this.#operations.mayBeDone);
  }
}
checkMethods(QueenTransaction, signatures.QueenTransaction);

/** A queue inside of a transaction of a `Queen`. */
export class QueenTransactionQueue {
  readonly #transaction: QueenTransaction;
  readonly #operations: TransactionOperations;
  readonly #name: string;
  #partition: string | null = null;

  /** @internal */
  constructor(transaction: QueenTransaction, operations: TransactionOperations, name: string) {
    this.#transaction = transaction;
    this.#operations = operations;
    this.#name = name;
  }

  /**
   * One partition. Default: `Default`.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.transaction().queue('invoices').partition('customer-42').push({ total: 5 }).commit();
   */
  partition(name: string): QueenTransactionQueue {
    this.#partition = name || null;
    return this;
  }

  /**
   * Adds what `push` of a queue would store, and goes on with the transaction.
   *
   * @example
   * const client = new Queen('http://127.0.0.1:6632');
   * await client.transaction().queue('invoices').push([{ total: 5 }, { total: 7 }]).commit();
   */
  push(items: unknown): QueenTransaction {
    const list: readonly unknown[] = Array.isArray(items) ? items : [items];
    for (const item of list) this.#operations.push(queenItem(this.#name, this.#partition, item), null);
    return this.#transaction;
  }
}
checkMethods(QueenTransactionQueue, signatures.QueenTransactionQueue);

/** What is sent for an item: an envelope, or a payload as it is. */
function queenItem(queue: string, partition: string | null, item: unknown): OutgoingItem {
  const envelope = envelopeOf(item);
  if (envelope !== null) refuseCondition(envelope);
  const payload = envelope === null ? item : 'data' in envelope ? envelope.data : envelope.payload;
  const {
    partition: own,
    traceId,
    ...options
  }: PushItem<unknown> = readArgument('push()', 'item', envelope ?? {}, signatures.PushItemShape);
  if (own === '') throw badArgument("push(): an item's partition must not be empty");
  const trace = traceId !== undefined && isUuid(traceId) ? { traceId } : {};
  // Its consumers may read a large number as an integer, and would refuse an exponent.
  return outgoingItem(
    queue,
    String(own ?? partition ?? 'Default'),
    payload,
    { ...options, ...trace },
    undefined,
    JSON.stringify,
  );
}

/** An object with a `payload` or `data` key describes a message; every other value is the payload itself. */
function envelopeOf(item: unknown): PushItem<unknown> | null {
  if (typeof item !== 'object' || item === null || Array.isArray(item)) return null;
  return 'payload' in item || 'data' in item ? (item as PushItem<unknown>) : null;
}
