/** The routes that jobs with steps are built on: message logs, many statuses, and pushes beyond `maxSize`. */
import {
  type AckStatus,
  type Appended,
  type AppendRefused,
  type DeliveryStatus,
  type LogEntryKind,
  type LogPage,
  limits,
  type NewLogEntry,
  type PushResult,
  type Statuses,
  type StatusesBody,
  sendInParts,
} from '@lanemq/protocol';
import { checkMethods } from './arguments/check-methods.ts';
import * as signatures from './arguments/signatures.ts';
import { type Ackable, type AckContext, ackMessages } from './consumer/ack.ts';
import { consumerName } from './consumer/consumer-name.ts';
import { beginDelay, type Delay, type Delayed, type DelayNack } from './consumer/retry-later.ts';
import type { ClientContext } from './context.ts';
import { discard } from './discard.ts';
import { LaneError } from './errors.ts';
import { type MessageOptions, type OutgoingItem, outgoingItem, refusalOf, type SentItem } from './producer/push.ts';
import { longPollOptions, PartitionCalls } from './queues/partition-calls.ts';
import { objectIn, pathSegment, queryOf } from './transport/answers.ts';
import { Merger } from './transport/merger.ts';
import { OutageWatch } from './transport/outage-watch.ts';
import { jsonOf } from './transport/snapshot.ts';
import type { Call } from './transport/transport.ts';

type Entry = MessageOptions & { readonly value: unknown };

const itemOf = (queue: string, entry: Entry): OutgoingItem =>
  outgoingItem(queue, entry.partition ?? 'Default', entry.value, entry);

/** A message in one group. */
export type MessageName = Omit<StatusesBody['entries'][number], 'waitIfUnknown'>;

/** Options of `jobs.readLog`. */
export interface ReadLogOptions {
  /** The `next` of the previous page. Default 0. */
  readonly from?: number;
  /** The `logId` of the previous page. */
  readonly logId?: string | null;
  /** Default: all kinds. */
  readonly kind?: LogEntryKind;
  /** Waits up to this long, at most a minute, for an entry or for the end of the message. */
  readonly waitMs?: number;
  /** Also waits for a message that has not been pushed yet. */
  readonly waitIfUnknown?: boolean;
  /** Ends the call. */
  readonly signal?: AbortSignal | undefined;
}

const entriesPerRequestMax = 1000;

const logPath = ({ queue, partition, id }: MessageName): string =>
  `/api/v1/resources/queues/${pathSegment(queue)}/partitions/${pathSegment(partition)}/messages/${pathSegment(id)}/log`;

/**
 * The calls under the steps of `lanemq/tasks`.
 *
 * @example
 * const { entries } = await client.jobs.readLog({ queue: 'orders', partition: 'customer-42', id: 'order-9137' });
 */
export class JobCalls {
  readonly #context: ClientContext;
  /** Items are JSON. */
  readonly #appends = new Merger<string, Appended | AppendRefused>({
    itemsMax: entriesPerRequestMax,
    requestsMax: 8,
    isPipelined: true,
    send: async (appends, options) => {
      const bodyText = `{"appends":[${appends.join()}]}`;
      const call = { method: 'POST', path: '/api/v1/log', bodyText, hasKey: false, ...options } as const;
      return (await this.request<{ results: Appended[] }>(call)).results;
    },
  });
  readonly #events = new Merger<{ readonly path: string; readonly text: string }, { readonly isStored: boolean }>({
    itemsMax: entriesPerRequestMax,
    requestsMax: 4,
    isPipelined: true,
    send: async (events, options) => {
      const bodyText = `{"entries":[${events.map(({ text }) => text).join()}]}`;
      const call = { method: 'POST', path: events[0].path, bodyText, ...options } as const;
      const { stored } = await this.request<Appended>(call);
      return stored.map((isStored) => ({ isStored }));
    },
  });

  /** @internal */
  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** @internal As `client.ack`, but it logs nothing, because a worker reports the result in the words of tasks. */
  async nack(message: Ackable, status: AckStatus, context: AckContext): Promise<{ success: boolean; dlq?: boolean }> {
    return (await ackMessages(this.#context, [message], status, context, false)).results[0];
  }

  /**
   * @internal The two clients then keep one order of calls, and each can ack the other's messages. In an outage, the other one
   * waits for this one only as long as for the broker. Call it before any other call.
   */
  join(other: JobCalls): void {
    const { leases, lanes, transport } = other.#context;
    Object.assign(this.#context, { leases });
    this.#context.lanes.join(lanes);
    lanes.outageWatch = new OutageWatch(transport);
  }

  /** @internal For a wait behind calls that may be those of a joined client. */
  unlessDown(wait: Promise<unknown>): Promise<unknown> {
    return this.#context.lanes.outageWatch?.during(wait) ?? wait;
  }

  /** @internal While `applies` returns true, `close` only waits for earlier calls and sends the buffers. */
  keepOpenWhile(applies: () => boolean): void {
    Object.assign(this.#context, { staysOpen: applies });
  }

  /** @internal While `applies` returns true, calls give up within five seconds of refused connections. */
  failFastWhile(applies: () => boolean): void {
    this.#context.transport.failsFast = applies;
  }

  /**
   * Appends one entry to the log of a leased message. Concurrent calls share requests.
   *
   * @throws LaneError `conflict` if the lease has ended, `log_full` or `body_too_large`.
   * @example
   * await client.jobs.append(message, { name: 'charged', value: 5 });
   */
  async append(
    message: { readonly leaseId: string; readonly partitionId: string; readonly offset: number },
    entry: NewLogEntry,
  ): Promise<Appended> {
    const { leaseId, partitionId, offset } = message;
    const text = jsonOf({ leaseId, partitionId, offset, entries: [entry] }) as string;
    const shard = this.#context.transport.shards.ofLease(leaseId);
    const [result] = await this.beforeClose(this.#appends.send('', { items: [text], size: text.length, shard }));
    if (result.success) return result;
    throw new LaneError({ code: result.code, message: result.error });
  }

  /**
   * Appends an event to a message's log, without its lease. False if the log already has an event of this name.
   *
   * @throws LaneError `not_found`, or `conflict` if the message has ended.
   * @example
   * await client.queue('orders').partition('customer-7').push({}, { transactionId: 'order-1' });
   * await client.jobs.sendEvent({ queue: 'orders', partition: 'customer-7', id: 'order-1' }, 'approved', true);
   */
  async sendEvent(message: MessageName, name: string, value: unknown): Promise<boolean> {
    const path = logPath(message) + queryOf({ group: message.group });
    const text = jsonOf({ name, value }) as string;
    const sent = this.#events.send(path, { items: [{ path, text }], size: text.length });
    const [{ isStored }] = await this.beforeClose(sent);
    return isStored;
  }

  /**
   * Returns about 1 MiB of a message's log.
   *
   * @example
   * const { entries, next } = await client.jobs.readLog({ queue: 'orders', partition: 'customer-42', id: 'order-9137' });
   */
  readLog(message: MessageName, options: ReadLogOptions = {}): Promise<LogPage> {
    const { from, logId, kind, waitMs = 0, waitIfUnknown, signal } = options;
    const query = { group: message.group, from, logId, kind, waitMs, waitIfUnknown: waitIfUnknown || null };
    const path = logPath(message) + queryOf(query);
    return this.request({ method: 'GET', path, signal, ...longPollOptions(path, waitMs) });
  }

  /**
   * Returns the statuses of any number of messages, in order.
   *
   * @example
   * const [{ outcome }] = await client.jobs.statuses([{ queue: 'orders', partition: 'customer-42', id: 'order-9137' }]);
   */
  async statuses(messages: readonly MessageName[]): Promise<DeliveryStatus[]> {
    const all: DeliveryStatus[] = [];
    const read = async (part: readonly MessageName[], start: number): Promise<void> => {
      // A response with large results ends early.
      while (all.length < start + part.length) {
        const entries = part.slice(all.length - start);
        const call = { method: 'POST', path: '/api/v1/messages/status', body: { entries }, hasKey: false } as const;
        all.push(...(await this.request<Statuses>(call)).statuses);
      }
    };
    await sendInParts(messages, read, { itemsMax: limits.readEntriesMax });
    return all;
  }

  /** @internal Like a builder's `push`, for a job that is checked and encoded already. Only spans read `item.payload`. */
  async push(item: SentItem, payloadText: string, hasGeneratedId: boolean): Promise<PushResult> {
    const { lanes, producer } = this.#context;
    const items = [{ item, payloadText, hasGeneratedId }];
    const ticket = lanes.take('merger', items);
    try {
      const turn = lanes.turn(ticket);
      if (turn !== undefined) await turn;
      const sent = producer.send(items, ticket, undefined);
      lanes.handOver(ticket);
      const results = await sent;
      const refusal = refusalOf([item], results);
      if (refusal !== null) throw refusal;
      return results[0];
    } finally {
      lanes.end(ticket);
      discard(items);
    }
  }

  /** @internal Pushes any number of jobs. It can fail halfway, so `stored` gets the result of each job that is stored. */
  pushAll(queue: string, entries: readonly Entry[], stored: (PushResult | undefined)[]): Promise<void> {
    const items = entries.map((entry) => itemOf(queue, entry));
    return this.#context.producer.sendAll(this.#context.lanes, items, stored);
  }

  /** @internal For a `RetryLater`: begins its pause, and resolves with the fields of the nack. */
  async beginDelay(message: Delayed, delay: Delay): Promise<DelayNack & { readonly deferred: true }> {
    return { ...(await beginDelay(this.#context, message, delay)), deferred: true };
  }

  /** @internal Changes a job after the earlier pushes to its partition. The call's path continues that of the message. */
  change({ queue, partition, id }: MessageName, call: Call): Promise<{ readonly changed: boolean }> {
    return new PartitionCalls(this.#context, queue, partition).changeMessage(id, call);
  }

  /** @internal Makes the client's `close` wait for `work`, and ends as that does. */
  async beforeClose<Result>(work: Promise<Result>): Promise<Result> {
    return await this.#context.transport.calls.add(work);
  }

  /** @internal The `consumer` of this process's pops, which a worker's heartbeat has to repeat. */
  get consumerName(): string {
    return consumerName();
  }

  /** @internal For the routes that only `lanemq/tasks` and the dashboard use. */
  async request<Result>(call: Call): Promise<Result> {
    return objectIn(await this.#context.transport.send(call));
  }

  /**
   * Pushes messages that a worker will wait for, in one request. They are accepted beyond `maxSize`, which the waiting
   * messages may have filled. After a failure, push them again with the same IDs.
   *
   * @example
   * await client.jobs.pushAwaited('pages', [{ partition: 'page-1', transactionId: 'page-1', value: {} }]);
   */
  async pushAwaited(
    queue: string,
    entries: readonly (MessageOptions & { readonly value: unknown })[],
  ): Promise<PushResult[]> {
    const items = entries.map((entry) => ({ ignoresMaxSize: true, ...itemOf(queue, entry) }));
    const results = await this.beforeClose(this.#context.producer.sendBatch(items, undefined));
    if (results.every(({ status }) => status !== 'error')) return results;
    const message = "some of the messages exceed the broker's --max-entry-bytes, and were not stored: see results";
    throw new LaneError({ code: 'items_refused', status: 201, message, results });
  }
}
checkMethods(JobCalls, signatures.JobCalls);
