/** `client.ephemeral`: queues that live in the memory of the broker alone. */

import type {
  EphemeralAcked,
  EphemeralAckStatus,
  EphemeralConfigured,
  EphemeralDeletion,
  EphemeralDepth,
  EphemeralEvent,
  EphemeralMessage,
  EphemeralOptions,
  EphemeralPopped,
  EphemeralPushed,
  EphemeralQueueList,
  EphemeralReset,
  MissedEvent,
  PushResult,
} from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import { mistakeIn, refuseCondition, refuseMistake } from '../arguments/mistakes.ts';
import * as signatures from '../arguments/signatures.ts';
import { withFittingErrors } from '../consumer/ack-errors.ts';
import { popUntil } from '../consumer/pop-stop.ts';
import type { ClientContext } from '../context.ts';
import { EPHEMERAL_QUEUE_NOT_FOUND, EPHEMERAL_UNSUPPORTED, LaneError } from '../errors.ts';
import type { Log } from '../log.ts';
import { BufferManager, type BufferOptions } from '../producer/buffer.ts';
import { type OutgoingItem, outgoingItem } from '../producer/push.ts';
import { arrayIn, badArgument, checkName, objectIn, pathSegment, queryOf, shown } from '../transport/answers.ts';
import { endOrAbort } from '../transport/end-or-abort.ts';
import { hasNoMessages, waitInQuery } from '../transport/long-poll.ts';
import { serverEvents } from '../transport/server-events.ts';
import type { Answer, Call } from '../transport/transport.ts';
import { reportMissed } from './reads.ts';

const root = '/api/v1/ephemeral';
const waitMillisDefault = 30_000;
const answerMillis = 5000;

/** Options of a push to an ephemeral queue. */
export interface EphemeralPushOptions {
  /** Name of the partition. Default: the broker's, `Default`. */
  readonly partition?: string;
  /** True, or the options of a buffer: the messages are collected, and sent together a moment later. Default false. */
  readonly buffered?: boolean | BufferOptions;
  /** Ends the call. */
  readonly signal?: AbortSignal;
}

/** Options of a pop of an ephemeral queue. */
export interface EphemeralPopOptions {
  /** Only messages of this partition. Default: of any. */
  readonly partition?: string;
  /** Each group gets every message, and its consumers share them. Default: none, which is a group too. */
  readonly group?: string;
  /** Most messages, up to 10,000. Default 1. */
  readonly batch?: number;
  /** True: wait until there is a message. Default false. */
  readonly wait?: boolean;
  /** How long to wait, in milliseconds; at most 300,000. Default 30,000. */
  readonly timeoutMillis?: number;
  /** The same as `timeoutMillis`. */
  readonly timeout?: number;
  /** True: the messages are settled when they are delivered, and need no ack. Default false. */
  readonly commitOnDelivery?: boolean;
  /** The old name of `commitOnDelivery`. */
  readonly autoAck?: boolean;
  /** Ends the call. */
  readonly signal?: AbortSignal;
}

/** A message to ack: as it was popped, or its id. */
export type EphemeralAckable =
  string | { readonly id: string; readonly status?: EphemeralAckStatus | boolean; readonly error?: string };

/** Options of an ack. */
export interface EphemeralAckOptions {
  /** The group that popped the messages. Default: none. */
  readonly group?: string;
  /** What became of the messages that say nothing else; false = `failed`. Default `completed`. */
  readonly status?: EphemeralAckStatus | boolean;
  /** Why they failed, for the log of the broker's gateway; the broker keeps no error. */
  readonly error?: string;
}

/** Options of {@link Ephemeral.follow}. */
export interface EphemeralFollowOptions {
  /** Only messages of this partition. Default: of all. */
  readonly partition?: string;
  /** `all`: begin with the oldest message in memory. Default `new`. */
  readonly from?: 'all' | 'new';
  /** Called when messages are missing before the next one: the loop, or the connection, was slower than memory reaches. Without it, the loop throws. */
  readonly onMissed?: (reason: MissedEvent['reason']) => unknown;
  /** Ends the loop. */
  readonly signal?: AbortSignal;
}

/** A message of a followed queue. */
export type FollowedMessage<T = unknown> = EphemeralEvent<T> & { readonly id: string };

/**
 * Ephemeral queues: presence, cursors, progress, invalidated caches. Made by `client.ephemeral`. A message is never on disk, and gone
 * when the broker stops.
 */
export class Ephemeral {
  readonly #context: ClientContext;
  readonly #buffers: BufferManager;

  /** @internal */
  constructor(context: ClientContext, onBuffered: () => void) {
    this.#context = context;
    this.#buffers = new BufferManager(
      {
        transport: context.transport,
        path: '/api/v1/ephemeral/push',
        send: (items, signal) => this.#sendBuffered(items, signal),
      },
      context.log,
      onBuffered,
    );
  }

  /** @internal For `checkMethods`. */
  get log(): Log {
    return this.#context.log;
  }

  /** @internal Sends the buffered messages; resolves with the number left unsent. */
  close(deadlineMillis: number): Promise<number> {
    return this.#buffers.close(deadlineMillis);
  }

  /** @internal */
  stopBuffering(deadlineMillis: number): Promise<void> {
    return this.#buffers.stopBuffering(deadlineMillis);
  }

  /** @internal */
  sayWhatIsLost(): void {
    this.#buffers.sayWhatIsLost();
  }

  /**
   * Declares a queue with exactly these options. They survive a restart of the broker, the messages do not. A queue works without:
   * the first push, pop or follower makes it.
   *
   * @throws LaneError `bad_argument` for an unknown option.
   *
   * @example
   * await client.ephemeral.configure('cursors', { policy: 'dropOldest', ttlSeconds: 60 });
   */
  async configure(queue: string, options: EphemeralOptions = {}): Promise<EphemeralConfigured> {
    checkQueue(queue);
    // queen-mq refuses an unknown option here too.
    refuseMistake(undefined, mistakeIn('configure()', 'options', options, signatures.EphemeralOptionsShape));
    return objectIn(await this.#send({ method: 'POST', path: `${root}/configure`, body: { queue, options } }));
  }

  /**
   * Drops all messages, leases and groups of a queue; its options stay.
   *
   * @example
   * const { dropped } = await client.ephemeral.reset('cursors');
   */
  async reset(queue: string): Promise<EphemeralReset> {
    checkQueue(queue);
    return objectIn(await this.#send({ method: 'POST', path: `${root}/reset`, body: { queue } }));
  }

  /**
   * Deletes a queue with its options.
   *
   * @example
   * const { deleted } = await client.ephemeral.delete('cursors');
   */
  async delete(queue: string): Promise<EphemeralDeletion> {
    checkQueue(queue);
    return objectIn(await this.#send({ method: 'DELETE', path: `${root}/queue/${pathSegment(queue)}` }));
  }

  /**
   * Pushes one message, or each element of an array; all or none. After a broken connection they are sent again. They are
   * stored twice only if the queue has moved to another member of a cluster meanwhile.
   *
   * @throws LaneError `queue_full` when the queue has no room and the policy `reject`; `payload_too_large` when the push would not
   * fit into the empty queue; `bad_argument` for `headers` and the other options of a durable message.
   *
   * @example
   * await client.ephemeral.push('cursors', { x: 10, y: 4 }, { partition: 'board-3' });
   */
  async push(queue: string, messages: unknown, options: EphemeralPushOptions = {}): Promise<EphemeralPushed> {
    checkQueue(queue);
    refuseCondition(options);
    const { partition, buffered = false, signal } = options;
    if (partition !== undefined) checkName('the partition of an ephemeral push', partition);
    const list = Array.isArray(messages) ? messages : [messages];
    const items = list.map((message) => outgoingItem(queue, partition ?? '', this.#payload(message), noId));
    if (items.length === 0) return { pushed: 0 };
    if (buffered === false) {
      const name = bufferName(queue, partition);
      const send = () => this.#sendItems(items, signal, false);
      if (!this.#buffers.holds(name)) return await send();
      return await this.#context.transport.calls.add(endOrAbort(this.#buffers.flush(name), signal).then(send));
    }
    const bufferOptions = buffered === true ? {} : buffered;
    await this.#buffers.add(bufferName(queue, partition), items, bufferOptions, {}, signal);
    return { pushed: items.length };
  }

  #payload(message: unknown): unknown {
    if (!this.#context.conventions.opensEnvelopes) return message;
    if (message === null || message === undefined)
      throw badArgument('a message must not be null: push { payload: null }');
    if (typeof message !== 'object' || Array.isArray(message)) return message;
    const key = ['payload', 'data'].find((name) => name in message);
    if (key === undefined) return message;
    refuseCondition(message);
    for (const [name, value] of Object.entries(message)) {
      if (name === key || value === undefined) continue;
      refuseMistake(this.log, `ephemeral.push sends only ${key}, not ${name}`);
    }
    return Reflect.get(message, key);
  }

  async #sendItems(
    items: readonly OutgoingItem[],
    signal: AbortSignal | undefined,
    callerRepeats: boolean,
  ): Promise<EphemeralPushed> {
    const { queue, partition } = items[0].item;
    const place = partition === '' ? { queue } : { queue, partition };
    const messages = items.map(({ payloadText }) => `{"payload":${payloadText}}`).join(',');
    return objectIn(
      await this.#send({
        method: 'POST',
        path: `${root}/push`,
        bodyText: `${JSON.stringify(place).slice(0, -1)},"messages":[${messages}]}`,
        signal,
        callerRepeats,
        identity: items,
        affinityKey: `${queue}:${partition || '*'}:__QUEUE_MODE__`,
      }),
    );
  }

  async #sendBuffered(items: readonly OutgoingItem[], signal: AbortSignal): Promise<PushResult[]> {
    await this.#sendItems(items, signal, true);
    return items.map(({ item }, index) => {
      return { index, message_id: '', transaction_id: '', queueName: item.queue, status: 'queued' };
    });
  }

  /**
   * Sends the buffered messages of a queue and one of its partitions, or of all queues.
   *
   * @example
   * await client.ephemeral.push('cursors', { x: 11, y: 4 }, { buffered: { timeMillis: 20 } });
   * await client.ephemeral.flush();
   */
  flush(queue?: string, options: { readonly partition?: string } = {}): Promise<void> {
    return queue === undefined ? this.#buffers.flushAll() : this.#buffers.flush(bufferName(queue, options.partition));
  }

  /**
   * Takes messages; an empty list when there are none. What is not acked within the queue's `leaseSeconds` comes again, until its
   * `retryLimit` is reached.
   *
   * @example
   * const { messages } = await client.ephemeral.pop('invalidations', { group: 'web-1', batch: 100 });
   * await client.ephemeral.ack('invalidations', messages, { group: 'web-1' });
   */
  async pop<T = unknown>(queue: string, options: EphemeralPopOptions = {}): Promise<EphemeralPopped<T>> {
    checkQueue(queue);
    const { partition, group, batch, wait = false, timeout, timeoutMillis, signal } = options;
    if (timeout !== undefined && timeoutMillis !== undefined) {
      throw badArgument('a pop takes timeout or timeoutMillis, not both: they are the same');
    }
    if (options.wait === undefined && (timeout ?? timeoutMillis) !== undefined)
      refuseMistake(this.log, 'ephemeral.pop() uses its timeout only while it waits: add wait: true');
    const waitMillis = timeout ?? timeoutMillis ?? waitMillisDefault;
    const commits = options.commitOnDelivery === true || options.autoAck === true;
    const parameters = {
      queue,
      partition,
      group,
      batch,
      ...(wait ? { wait, timeout: waitMillis } : {}),
      ...(commits ? { autoAck: true } : {}),
    };
    const path = `${root}/pop${queryOf(parameters)}`;
    const longPoll = { waitMillis, shortened: waitInQuery(path, 'timeout'), isEmpty: hasNoMessages };
    const answer = await popUntil(signal, wait, (stop) =>
      this.#send({
        method: 'GET',
        path,
        waiting: wait,
        consumes: true,
        signal: stop.signal,
        cut: stop.cut,
        affinityKey: `${queue}:${partition ?? '*'}:${group ?? '__QUEUE_MODE__'}`,
        ...(wait ? { timeoutMillis: waitMillis + answerMillis, longPoll } : {}),
      }),
    );
    if (answer.body === null) return { queue, messages: [] };
    const { messages } = objectIn<{ readonly messages?: unknown }>(answer);
    return { queue, messages: arrayIn<EphemeralMessage<T>>(answer, messages) };
  }

  /**
   * Settles messages of a pop, with an outcome for each. None of the outcomes is an error.
   *
   * @example
   * const { messages } = await client.ephemeral.pop('invalidations');
   * const { results } = await client.ephemeral.ack('invalidations', messages, { status: 'retry' });
   */
  async ack(
    queue: string,
    messages: EphemeralAckable | readonly EphemeralAckable[],
    options: EphemeralAckOptions = {},
  ): Promise<EphemeralAcked> {
    checkQueue(queue);
    const list = (Array.isArray(messages) ? messages : [messages]) as readonly EphemeralAckable[];
    const acks = withFittingErrors(list.map((message) => ackOf(message, options)));
    if (acks.length === 0) return { results: [] };
    const { group } = options;
    const body = { queue, ...(group === undefined ? {} : { group }), acks };
    const [partition = '?', ...others] = new Set(
      list.map((message) => (message as Partial<EphemeralMessage>).partition),
    );
    const affinityKey = `${queue}:${others.length === 0 ? partition : '*'}:${group ?? '__QUEUE_MODE__'}`;
    return objectIn(await this.#send({ method: 'POST', path: `${root}/ack`, body, affinityKey }));
  }

  /**
   * All ephemeral queues, with what they hold and what they have dropped.
   *
   * @example
   * const { queues } = await client.ephemeral.queues();
   */
  async queues(): Promise<EphemeralQueueList> {
    return objectIn(await this.#send({ method: 'GET', path: `${root}/queues` }));
  }

  /**
   * What one queue holds, by partition and by group.
   *
   * @throws LaneError `ephemeral_queue_not_found`.
   *
   * @example
   * await client.ephemeral.configure('cursors');
   * const { pending, groups } = await client.ephemeral.depth('cursors');
   */
  async depth(queue: string, options: { readonly group?: string } = {}): Promise<EphemeralDepth> {
    checkQueue(queue);
    const path = `${root}/queues/${pathSegment(queue)}/depth${queryOf({ group: options.group })}`;
    return objectIn(await this.#send({ method: 'GET', path }));
  }

  /**
   * Yields what is pushed to a queue, without taking it away from anybody: every follower gets every message. After a broken
   * connection it goes on where it was, as far as the broker's memory reaches.
   *
   * @throws LaneError `messages_missed` when it does not reach far enough, unless `onMissed` is given; as other calls, when the broker does not answer for half a minute.
   *
   * @example
   * for await (const { partition, payload } of client.ephemeral.follow('cursors', { signal: AbortSignal.timeout(100) })) {
   *   console.log(partition, payload);
   * }
   */
  async *follow<T = unknown>(
    queue: string,
    options: EphemeralFollowOptions = {},
  ): AsyncGenerator<FollowedMessage<T>, void, undefined> {
    checkQueue(queue);
    const { partition, from, onMissed, signal } = options;
    const path = `${root}/queues/${pathSegment(queue)}/events${queryOf({ partition, from })}`;
    for await (const { id, event, data } of serverEvents(this.#context, path, signal)) {
      // In a cluster, the event's ID has the message's ID before the first tilde.
      if (event === 'message')
        yield { id: id.split('~', 1)[0], ...(this.#context.transport.parse(data) as EphemeralEvent<T>) };
      else if (event === 'missed') await reportMissed(data, queue, onMissed);
    }
  }

  async #send(call: Call): Promise<Answer> {
    try {
      return await this.#context.transport.send(call);
    } catch (error) {
      if (!(error instanceof LaneError) || error.status !== 404 || error.code === EPHEMERAL_QUEUE_NOT_FOUND)
        throw error;
      const message = `the broker, or a proxy in front of it, does not support ephemeral queues: ${error.message}`;
      throw new LaneError({ code: EPHEMERAL_UNSUPPORTED, status: 404, message, cause: error });
    }
  }
}
checkMethods(Ephemeral, signatures.Ephemeral);

/** Ephemeral messages have no transactionId. */
const noId = { transactionId: '' } as const;

function checkQueue(queue: unknown): void {
  if (typeof queue !== 'string' || queue === '') throw badArgument(`queue must be a name, got ${shown(queue)}`);
}

/** Names a buffer for its messages in the log, too. */
function bufferName(queue: string, partition: string | undefined): string {
  return partition === undefined
    ? `the ephemeral queue ${queue}`
    : `the partition ${partition} of the ephemeral queue ${queue}`;
}

function ackOf(message: EphemeralAckable, options: EphemeralAckOptions) {
  const {
    id,
    status = options.status,
    error = options.error,
  } = typeof message === 'string' ? { id: message } : message;
  if (typeof id !== 'string' || id === '') throw badArgument('an ack needs the id of each message');
  const word = typeof status === 'boolean' ? (status ? 'completed' : 'failed') : status;
  return { id, ...(word === undefined ? {} : { status: word }), ...(error === undefined ? {} : { error }) };
}
