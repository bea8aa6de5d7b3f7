/** `LaneClient`, the entry point of new programs. */
import { checkMethods } from './arguments/check-methods.ts';
import { readArgument } from './arguments/read-argument.ts';
import * as signatures from './arguments/signatures.ts';
import { BrokerClient } from './broker-client.ts';
import { type LaneClientConfig, type LaneClientOptions, optionsOf } from './client-options.ts';
import { laneConventions } from './conventions.ts';
import { JobCalls } from './job-calls.ts';
import { type FeedOptions, type FeedPage, feedPages } from './queues/feed.ts';
import { QueueBuilder } from './queues/queue-builder.ts';
import type { StandardSchema } from './queues/schema.ts';
import { Timers } from './queues/timers.ts';
import { Transaction } from './transactions/transaction.ts';

/**
 * A client of one broker, at one address or several.
 *
 * @example
 * const client = new LaneClient('http://127.0.0.1:6632');
 * await client.queue('orders').partition('customer-42').push({ orderId: 9137 });
 * await client.close();
 */
export class LaneClient extends BrokerClient {
  /** Messages that the broker pushes later. */
  readonly timers: Timers;
  /** The calls under the steps of `lanemq/tasks`. */
  readonly jobs: JobCalls;

  /**
   * @param config the broker's address, several, or all options.
   * @param options further options, such as `bearerToken`.
   * @throws LaneError `bad_argument` when an option is out of its bounds.
   */
  constructor(config: LaneClientConfig, options?: Omit<LaneClientOptions, 'url' | 'urls'>) {
    const further = readArgument('the client', 'options', options, signatures.LaneClientOptionsShape);
    super({ ...optionsOf(config), ...further }, laneConventions);
    this.timers = new Timers(this.context.transport);
    this.jobs = new JobCalls(this.context);
  }

  /**
   * A queue by name; nothing is sent. `T` is the type of its payloads. With a `schema` (Standard Schema: Zod, Valibot,
   * ArkType, …) pushed payloads are checked before they are sent, and handlers get the values that the schema returns.
   * Without a name, `namespace` and `task` select the queues to consume.
   *
   * @example
   * const orders = client.queue('orders', { schema: orderSchema });
   */
  queue<T = unknown>(name?: string): QueueBuilder<T>;
  queue<In, Out>(name: string, options: { readonly schema: StandardSchema<In, Out> }): QueueBuilder<In, Out>;
  queue(name = '', options: { readonly schema?: StandardSchema } = {}): QueueBuilder {
    return new QueueBuilder(this.context, name, options.schema ?? null);
  }

  /**
   * Yields every message of many queues once, in the order of their commits. It needs no group, and stores nothing: keep the
   * `cursor` of each page with its effects, and pass it as `from` to go on.
   *
   * @throws LaneError `messages_missed` if retention has removed unread messages, unless `onMissed` is given; `feed_gone` if a
   * restore has replaced the log of the cursor; as other calls, when the broker does not answer for half a minute.
   *
   * @example
   * for await (const { entries, cursor } of client.feed({ queues: ['orders'], follow: false })) {
   *   console.log(entries.length, cursor);
   * }
   */
  feed<T = unknown>(options: FeedOptions = {}): AsyncGenerator<FeedPage<T>, void, undefined> {
    return feedPages(this.context, options);
  }

  /**
   * Acks, pushes, keys and timers that take effect together or not at all; nothing is sent before `commit()`.
   *
   * @example
   * const invoices = client.queue<{ total: number }>('invoices').partition('customer-42');
   * await client.transaction().ack(message).push(invoices, { total: 5 }, { transactionId: 'invoice-of-9137' }).commit();
   */
  transaction(): Transaction {
    return new Transaction(this.context);
  }
}
checkMethods(LaneClient, signatures.LaneClient);
