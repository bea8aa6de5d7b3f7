/**
 * Calls on a queue: a name, then options one behind the other, then a call that sends a request. Subclasses add pushes:
 * `QueueBuilder`, and `QueenQueue` for programs written for `queen-mq`.
 */

import type {
  AccountList,
  AccountsQuery,
  ConfigureBody,
  DeliveryStatus,
  DueChange,
  DuePage,
  FetchedRecord,
  Filter,
  FoundOffset,
  GroupFilterSet,
  MessageCancellation,
  PartitionDeletion,
  PartitionRate,
  PartitionTruncation,
  PartitionTruncationBody,
  PauseResult,
  PushResult,
  QueueConfiguration,
  QueueDeletion,
  QueueOptionChanges,
  ReadingOptions,
  SeekResult,
} from '@lanemq/protocol';
import { DeadLetterQueue } from '../admin/dead-letters.ts';
import { changeDue, type DueFilter, type DueTime, listDue } from '../admin/due.ts';
import { deleteGroup, type PauseTerms, type SeekTarget, seekGroup, setFilter, setPaused } from '../admin/groups.ts';
import { checkMethods } from '../arguments/check-methods.ts';
import { refuseMistake } from '../arguments/mistakes.ts';
import * as signatures from '../arguments/signatures.ts';
import { atLeast } from '../client-options.ts';
import {
  type BatchHandler,
  type ConsumeCallbacks,
  type ConsumeOptions,
  type ConsumerJob,
  type ConsumeSettings,
  type MessageHandler,
  runConsumer,
} from '../consumer/consumer.ts';
import type { Message } from '../consumer/message.ts';
import { type HeldMessage, messageStream } from '../consumer/message-stream.ts';
import {
  type AutopilotChoice,
  type PopSettings,
  type PopTarget,
  popMessages,
  readValid,
  type SourceQueue,
} from '../consumer/pop.ts';
import { popUntil } from '../consumer/pop-stop.ts';
import { type ResultOptions, resultSettings } from '../consumer/results.ts';
import { startMistake } from '../consumer/start-check.ts';
import type { ClientContext } from '../context.ts';
import type { RetryPolicy } from '../conventions.ts';
import { CONSUME_DEFAULTS } from '../defaults.ts';
import { LaneError } from '../errors.ts';
import { errorText } from '../log.ts';
import type { BufferOptions } from '../producer/buffer.ts';
import { type OutgoingItem, PushOperation, runPush, validateOutgoing } from '../producer/push.ts';
import { badArgument, checkName, objectIn, pathSegment, shown } from '../transport/answers.ts';
import { endOrAbort } from '../transport/end-or-abort.ts';
import { snapshot } from '../transport/snapshot.ts';
import { AccountCalls, listAccounts } from './account-calls.ts';
import {
  checkGroupFilter,
  checkScope,
  deletingOptions,
  namedGroup,
  refuseWidening,
  type ScopeRule,
} from './builder-scope.ts';
import type { FieldValue, FilterField, FilterTest, QueueOf, ReadFromOptions, SourcePayload } from './filter-types.ts';
import { seekNewFilteredGroup } from './filtered-seek.ts';
import { withConditions } from './filters.ts';
import { CallbackOperation, ConsumeOperation } from './operations.ts';
import { PartitionCalls, type PartitionDeleteOptions, type StatusOptions } from './partition-calls.ts';
import {
  type ChangedPartitions,
  changedSince,
  type FetchedPartition,
  type FetchOptions,
  type FollowOptions,
  fetchOffsets,
  fetchPartitions,
  followPartition,
} from './reads.ts';
import type { StandardSchema } from './schema.ts';

/** How `configure` treats options that the call does not name. */
export interface ConfigureSettings {
  /** `merge` keeps the options that are not named, `replace` resets them. Default `merge`. */
  readonly mode?: 'merge' | 'replace';
}

/** Further names that the broker reads among a queue's options. */
interface OptionAliases {
  /** As `maxSize`. The options in a response have both. */
  readonly maxQueueSize?: number | null;
  readonly namespace?: string | null;
  readonly task?: string | null;
}

/** Options of a single call. */
export interface CallOptions {
  /** Ends the call. */
  readonly signal?: AbortSignal;
}

/** Messages of a pop, and the values that the broker chose. */
export interface PopResult<T> {
  /** The leased messages. */
  readonly messages: Message<T>[];
  /** null: the broker does not say. */
  readonly autopilot: AutopilotChoice | null;
}

/** Result of a buffered push. */
export interface BufferedPush {
  /** The messages wait in the buffer. */
  readonly buffered: true;
  /** Number of messages. */
  readonly count: number;
}

/** Options that change the parameters or the result of the final call. */
export type Mode = 'each' | 'buffered' | 'commitOnDelivery';

/** The handler of `consume`: of single messages with `each()`; none at all with `commitOnDelivery()`. */
export type HandlerOf<T, Modes extends Mode> = 'commitOnDelivery' extends Modes
  ? never
  : 'each' extends Modes
    ? MessageHandler<T>
    : BatchHandler<T>;

/** First argument of the callbacks of `consume`. */
export type HandledOf<T, Modes extends Mode> = 'each' extends Modes ? Message<T> : readonly Message<T>[];

export interface QueueSettings extends PopSettings, ConsumeSettings {
  readonly partition: string | null;
  /** True: `partition` is `Default` only because the given name was empty. */
  readonly isPartitionEmpty: boolean;
  readonly group: string | null;
  /** `group()` got null or undefined. */
  readonly isGroupMissing: boolean;
  readonly namespace: string | null;
  readonly task: string | null;
  readonly options: QueueOptionChanges & ReadingOptions;
  readonly buffer: BufferOptions | null;
  /** The group of `supervision()`, which only `Queen` has. */
  readonly supervisedAs?: string | null;
}

const noOptions = {};
const wholeGroup = 'it applies to every partition of the group';
const everyMessage = 'it applies to messages whether they match or not';
const everyGroup = 'it changes the message for every group';

function initialSettings({ autopilotDefault: autopilot, conventions }: ClientContext): QueueSettings {
  return {
    ...CONSUME_DEFAULTS,
    renewLease: conventions.renewsLeases,
    retryPolicy: conventions.retryPolicy,
    partition: null,
    isPartitionEmpty: false,
    group: null,
    isGroupMissing: false,
    namespace: null,
    task: null,
    options: noOptions,
    where: null,
    buffer: null,
    batch: 0,
    partitions: null,
    autopilot,
    leaseSeconds: null,
    commitOnDelivery: false,
    each: false,
    renewIntervalMillis: null,
  };
}

/**
 * Made by `client.queue(name)`. `In` is the type of pushed values, `Out` the type that handlers get; a schema may make
 * them differ. A builder of `LaneClient` never changes: each method returns a new one, so a builder may be kept and used again.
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
export abstract class QueueCalls<In = unknown, Out = In, Modes extends Mode = never> {
  /** The queue's name. Empty: pops select queues by `namespace` and `task`. */
  readonly name: string;
  /** @internal */
  protected readonly context: ClientContext;
  /** @internal */
  protected readonly schema: StandardSchema | null;
  /** @internal */
  protected readonly settings: QueueSettings;

  /** @internal */
  constructor(context: ClientContext, name: string, schema: StandardSchema | null, settings?: QueueSettings) {
    this.context = context;
    this.name = name;
    this.schema = schema;
    this.settings = settings ?? initialSettings(context);
  }

  /**
   * A label of the queue, set by `create`. A pop without a queue name selects queues by it.
   *
   * @example
   * const [message] = await client.queue().namespace('shop').wait(false).pop();
   */
  namespace(label: string): this {
    return this.changed({ namespace: label });
  }

  /**
   * The second label of the queue; see {@link namespace}.
   *
   * @example
   * const [message] = await client.queue().task('billing').wait(false).pop();
   */
  task(label: string): this {
    return this.changed({ task: label });
  }

  /**
   * Options for `create`; several calls add up. Times are seconds unless the name says otherwise.
   *
   * @example
   * await client.queue('orders').config({ leaseTime: 30 }).create();
   */
  config(options: QueueOptionChanges & ReadingOptions & OptionAliases): this {
    return this.changed({ options: { ...this.settings.options, ...snapshot(options) } });
  }

  /**
   * Names one partition. Default: pushes go to `Default`, pops and consumers look at every partition.
   *
   * @throws LaneError `bad_argument` when the name is no string or number. (`Queen`: a missing name means `Default`.)
   *
   * @example
   * await client.queue<Order>('orders').partition('customer-42').push({ orderId: 9137 });
   */
  partition(name: string | number): this {
    if (typeof name === 'number') return this.partition(String(name));
    if (this.context.conventions.isOutspoken) checkName('the name of a partition', name);
    return this.changed({ partition: name || 'Default', isPartitionEmpty: !name });
  }

  /**
   * Names a consumer group. Each group gets every message that is pushed after its first pop. If the queue has earlier
   * ones, that pop needs {@link subscriptionMode}. Default: queue mode, one group that is shared by all who name none and starts with all messages.
   *
   * @throws LaneError `bad_argument` when the name is no string. (`Queen`: a missing name means queue mode.)
   *
   * @example
   * const messages = await client.queue('orders').group('billing').pop();
   */
  group(name: string): this {
    if (this.context.conventions.isOutspoken) checkName('the name of a group', name);
    return this.changed({ group: name ?? null, isGroupMissing: name == null });
  }

  /**
   * Adds conditions to the filter, as text or as an array. They are not checked against the payload type.
   *
   * @throws LaneError `bad_where`, with the position of the error.
   *
   * @example
   * await client.queue('orders').group('eu').subscriptionMode('new').where("headers.country in ('DE', 'FR')").wait(false).pop();
   */
  where(filter: Filter): this;
  /**
   * Adds a condition to the filter of the group, or of a source of {@link readFrom}. All conditions must match. The
   * group's first pop stores its filter. Field and value are checked against the type of pushed payloads.
   *
   * @example
   * await client.queue<Order>('orders').group('recent').subscriptionMode('new').where('data.orderId', '>', 9000).wait(false).pop();
   */
  where<T, Field extends string>(
    // Using `In` here would make a typed queue unassignable to an untyped one.
    this: QueueOf<T>,
    field: FilterField<T, Field>,
    ...test: FilterTest<FieldValue<T, Field>>
  ): this;
  where(...parts: unknown[]): this {
    const filter = parts.length > 1 ? [parts.map((part) => (part instanceof Set ? [...part] : part))] : parts[0];
    return this.changed({ where: snapshot(withConditions(this.settings.where, filter)) });
  }

  /**
   * Replaces the stored filter of the group with that of {@link where}, for later pushes. Consumers that still send the
   * old filter end with `where_mismatch`.
   *
   * @throws LaneError `not_found` unless the group has a filter, `conflict` during its backfill.
   *
   * @example
   * const group = client.queue<Order>('orders').group('newest').subscriptionMode('new');
   * await group.where('data.orderId', '>', 9000).wait(false).pop();
   * await group.where('data.orderId', '>', 9500).replaceFilter();
   */
  async replaceFilter(): Promise<GroupFilterSet> {
    const { group, where } = this.settings;
    if (group === null || where === null) throw badArgument('call group(…) and where(…) before replaceFilter()');
    this.checkScope({ call: 'replaceFilter()', ignores: ['partition'], effect: wholeGroup, isDestructive: true });
    return await setFilter(this.context.transport, group, { queue: this.name, where });
  }

  /**
   * Makes this a reading queue, which receives the messages of other queues without copying their payloads. `where()`
   * and `partition()` on a source select its messages. Another call replaces sources, filters and `partitionBy` for
   * later pushes; `configure({ from: null })` detaches the queue.
   *
   * @throws LaneError `source_not_found`, `bad_source`, `route_loop`.
   *
   * @example
   * const recent = client.queue<Order>('orders').where('data.orderId', '>', 9000);
   * await client.queue<Order>('orders-by-id').readFrom(recent, { partitionBy: 'data.orderId' });
   */
  readFrom<T, Sources extends QueueOf<T> | readonly QueueOf<T>[], Field extends string>(
    this: QueueOf<T>,
    sources: Sources,
    options?: ReadFromOptions<SourcePayload<Sources>, Field>,
  ): Promise<QueueConfiguration>;
  async readFrom(sources: unknown, options: ReadingOptions = {}): Promise<QueueConfiguration> {
    const from = [sources].flat().map((source) => {
      if (!(source instanceof QueueCalls)) throw badArgument(`a source must be client.queue(…), got ${shown(source)}`);
      source.checkScope({ call: 'readFrom()', ignores: ['group', 'limit'], effect: 'it reads the whole source' });
      const { partition } = source.settings;
      const where = [...(source.settings.where ?? []), ...(this.settings.where ?? [])];
      if (partition !== null) where.push({ field: 'partition', op: '=', value: partition });
      return { queue: source.name, where: where.length === 0 ? null : where };
    });
    const { partitionBy = 'same', start = 'now' } = options;
    return await this.configure({ from, where: this.settings.options.where ?? null, partitionBy, start });
  }

  /**
   * Where a group starts that is new on the queue: `all` with the messages that are there, `new` with later ones.
   * Without it or `subscriptionFrom`, such a group is refused if the queue has messages, unless the broker was given
   * `--default-subscription-mode`. (`Queen`: it skips them.) It does not move a group that has started.
   *
   * @example
   * const messages = await client.queue('orders').group('audit').subscriptionMode('all').pop();
   */
  subscriptionMode(mode: 'all' | 'new' | (string & {})): this {
    refuseMistake(this.context.log, startMistake({ subscriptionMode: mode }));
    return this.changed({ subscriptionMode: mode });
  }

  /**
   * Time from which a group that is new on the queue starts: `now` or ISO.
   *
   * @example
   * const messages = await client.queue('orders').group('live').subscriptionFrom('now').wait(false).pop();
   */
  subscriptionFrom(time: 'now' | (string & {})): this {
    refuseMistake(this.context.log, startMistake({ subscriptionFrom: time }));
    return this.changed({ subscriptionFrom: time });
  }

  /**
   * Gives popped and consumed messages a `payloadText`: their JSON as it was pushed.
   *
   * @example
   * const [message] = await client.queue('orders').keepPayloadText().wait(false).pop();
   * console.log(message?.payloadText);
   */
  keepPayloadText(): this {
    return this.changed({ keepsPayloadText: true });
  }

  /**
   * Delivers only the newest message of each partition: a property of the group, fixed by its first pop. Default off.
   *
   * @example
   * const latest = await client.queue('orders').group('screen').subscriptionMode('all').conflation().wait(false).pop();
   */
  conflation(on = true): this {
    return this.changed({ conflation: on });
  }

  /**
   * Most messages of a pop, over all partitions. Default 0: the broker chooses, or, for a consumer with `each()`, as
   * many as its handler manages in about a second; 1 when autopilot is off.
   *
   * @example
   * const messages = await client.queue('orders').group('billing').batch(100).pop();
   */
  batch(count: number): this {
    return this.changed({ batch: count });
  }

  /**
   * Most partitions of a pop, 1 to 64. Default: the broker chooses; 1 when autopilot is off, and for a batch handler with a `concurrency` above 1.
   *
   * @example
   * const messages = await client.queue('orders').group('billing').partitions(10).batch(100).pop();
   */
  partitions(count: number): this {
    return this.changed({ partitions: atLeast('partitions', count, 1) });
  }

  /**
   * Lets the broker choose `batch` and `partitions` where they are not set. Default on.
   *
   * @example
   * await client.queue('orders').group('billing').autopilot().consume((messages) => charge(messages), { signal });
   */
  autopilot(on = true): this {
    return this.changed({ autopilot: on });
  }

  /**
   * Whether a pop waits at the broker while there are no messages. Default true.
   *
   * @example
   * const messages = await client.queue('orders').group('billing').wait(false).pop();
   */
  wait(on: boolean): this {
    return this.changed({ wait: on });
  }

  /**
   * How long a pop waits for messages, in milliseconds, at most 60,000. Default 30,000.
   *
   * @example
   * const messages = await client.queue('orders').group('billing').timeoutMillis(200).pop();
   */
  timeoutMillis(millis: number): this {
    return this.changed({ timeoutMillis: atLeast('timeoutMillis', millis, 0) });
  }

  /**
   * Length of the lease in seconds. Default: the queue's `leaseTime` when it was set, else 60.
   *
   * @example
   * const messages = await client.queue('orders').group('billing').leaseSeconds(120).pop();
   */
  leaseSeconds(seconds: number): this {
    return this.changed({ leaseSeconds: atLeast('leaseSeconds', seconds, 1) });
  }

  /**
   * What happens to messages that fail: see {@link RetryPolicy}. Default `backoff`. (`Queen`: `immediate`.)
   *
   * @example
   * await client
   *   .queue('orders')
   *   .group('billing')
   *   .retryPolicy('immediate')
   *   .consume((messages) => charge(messages), { signal });
   */
  retryPolicy(policy: RetryPolicy): this {
    return this.changed({ retryPolicy: policy });
  }

  /**
   * Number of handlers that a consumer runs side by side; one partition is with one of them at a time. Default 1.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .group('billing')
   *   .concurrency(10)
   *   .consume((messages) => charge(messages), { signal });
   */
  concurrency(count: number): this {
    return this.changed({ concurrency: atLeast('concurrency', count, 1) });
  }

  /**
   * Ends a consumer after so many messages. Default: no limit.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .group('billing')
   *   .limit(1)
   *   .consume((messages) => charge(messages), { signal });
   */
  limit(count: number): this {
    return this.changed({ limit: atLeast('limit', count, 0) });
  }

  /**
   * Ends a consumer after so many milliseconds without a message. Default: no limit.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .group('billing')
   *   .idleMillis(200)
   *   .consume((messages) => charge(messages), { signal });
   */
  idleMillis(millis: number): this {
    return this.changed({ idleMillis: atLeast('idleMillis', millis, 0) });
  }

  /**
   * Whether a consumer acks messages when its handler returned, and fails them when it threw. Default true.
   *
   * @example
   * await client
   *   .queue<Order>('orders')
   *   .group('billing')
   *   .autoAck(false)
   *   .each()
   *   .consume(async (order) => {
   *     await charge(order.data.orderId);
   *     await client.ack(order);
   *   }, { signal });
   */
  autoAck(on: boolean): this {
    return this.changed({ autoAck: on });
  }

  /**
   * Stores what the handler of `consume` returns with its ack, for `status()`. The handler of a batch returns an array with a
   * result for each message. A result that is not JSON, or is too large, is logged and dropped; the message is
   * still acked.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .each()
   *   .keepResults({ ttl: '1h' })
   *   .consume(async (order, { progress }) => {
   *     await progress({ percent: 50 });
   *     return { invoice: order.transactionId };
   *   }, { signal });
   */
  keepResults(options: ResultOptions = {}): this {
    return this.changed({ results: resultSettings(options) });
  }

  /**
   * Aborts a handler's `signal` when its message is cancelled, with a LaneError `cancelled`. The consumer learns of it with the
   * next progress report, or within 5 s if it renews its leases. A handler that then throws has not failed. The signal of a batch
   * aborts once all its messages are cancelled. Default off.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .each()
   *   .abortOnCancel()
   *   .consume((order, context) => charge(order.data, context.signal), { signal });
   */
  abortOnCancel(on = true): this {
    return this.changed({ abortsOnCancel: on });
  }

  /**
   * Whether a consumer keeps its lease while its handler runs, however long that takes: it renews the lease by its full
   * length every `intervalMillis`, by default a third of that length, and checks at least every 5 s that the lease
   * still exists. Default true. (`Queen`: false.) Without renewals the lease expires while a slow handler runs, and
   * another worker may get the same messages.
   *
   * @example
   * await client
   *   .queue('orders')
   *   .group('billing')
   *   .leaseSeconds(30)
   *   .renewLease(true, 5000)
   *   .consume((messages) => charge(messages), { signal });
   */
  renewLease(on = true, intervalMillis?: number): this {
    const interval = intervalMillis === undefined ? null : atLeast('intervalMillis', intervalMillis, 1);
    return this.changed({ renewLease: on, renewIntervalMillis: interval });
  }

  /**
   * Creates the queue, or changes the options that `config` names. (`Queen` also sends the defaults of all others.)
   *
   * @throws LaneError `bad_request` when an option is out of its bounds.
   *
   * @example
   * await client.queue('orders').config({ leaseTime: 30, dedupWindowSeconds: 86_400 }).create();
   */
  create(): CallbackOperation<QueueConfiguration> {
    const { options, namespace, task } = this.settings;
    // A reading queue refuses storage options, even at their defaults.
    const defaults = options.from == null ? this.context.conventions.createdWith : {};
    return new CallbackOperation(() => this.#configure({ ...defaults, ...options }, { namespace, task }));
  }

  /**
   * Changes options of the queue; creates the queue when it does not exist. Options apply to the whole queue, so after
   * `partition()` or `where()` this throws, as does {@link create}.
   *
   * @throws LaneError `bad_request` when an option is out of its bounds, `bad_argument` after one of those two, and for
   * an option that deletes messages after `group()`. (`Queen` only warns.)
   *
   * @example
   * await client.queue('orders').configure({ leaseTime: 60 });
   */
  configure(
    options: QueueOptionChanges & ReadingOptions & OptionAliases = {},
    settings: ConfigureSettings = {},
  ): Promise<QueueConfiguration> {
    const { options: configured, namespace, task } = this.settings;
    return this.#configure({ ...configured, ...options }, { namespace, task, ...settings });
  }

  /**
   * Deletes the queue with its partitions, groups and dead letters. After `group()`, deletes only that group from the
   * queue. After `partition()`, deletes only that partition, with its dead letters, timers, scoped keys and stream state,
   * and counts them. Deleting what does not exist is no error. (`Queen`: refuses after `partition()`; after `group()`, deletes the
   * queue and warns.)
   *
   * @throws LaneError `has_readers` if other queues read it or link to its messages. With `force`, they lose them.
   * `bad_argument` after both `partition()` and `group()`, or after a `where()` that is not the group's filter.
   *
   * @example
   * await client.queue('scratch').create();
   * await client.queue('scratch').group('reports').delete();
   * await client.queue('scratch').partition('customer-42').delete();
   * await client.queue('scratch').delete();
   */
  delete(options?: { readonly force?: boolean }): CallbackOperation<QueueDeletion & Partial<PartitionDeletion>>;
  /**
   * Deletes the partition that `partition()` named or, with `dryRun`, counts what that would remove.
   *
   * @example
   * const { messages, timers } = await client.queue('orders').partition('customer-42').delete({ dryRun: true });
   */
  delete(options: PartitionDeleteOptions): CallbackOperation<QueueDeletion & PartitionDeletion>;
  delete(options?: PartitionDeleteOptions): Promise<QueueDeletion> {
    const { context, name: queue, settings } = this;
    const group = context.conventions.isOutspoken ? settings.group : null;
    const given = { ...options };
    if (context.conventions.isOutspoken && settings.partition !== null) {
      return begunAtOnce(async () => {
        const deletion = await this.#partitionCalls('delete()', 'it deletes the whole partition').delete(given);
        return { ...deletion, deleted: deletion.existed && !deletion.dryRun };
      });
    }
    return new CallbackOperation(async () => {
      if (settings.partition !== null) {
        const advice = 'use LaneClient to delete a partition, or queue(name).delete() for the queue';
        throw badArgument(`delete() of Queen cannot honour partition(): ${advice}. Nothing was changed`);
      }
      if (given.dryRun) refuseWidening('delete() has the option dryRun only after partition()');
      const effect = group === null ? 'it deletes the whole queue' : 'it deletes the whole group';
      const rule = { call: 'delete()', effect, isDestructive: true };
      if (group === null) {
        this.checkScope({ ...rule, ignores: ['partition', 'group', 'where'] });
        const path = `/api/v1/resources/queues/${pathSegment(queue)}${given.force === true ? '?force=true' : ''}`;
        return objectIn(await context.transport.send({ method: 'DELETE', path }));
      }
      const deletion = await context.transport.calls.run(async () => {
        await checkGroupFilter(context, queue, settings, rule);
        return await deleteGroup(context.transport, group, queue, true);
      });
      const existed = deletion.queues.length > 0;
      return { deleted: existed, existed, queue };
    });
  }

  /**
   * Sends the buffered messages of this queue, of all partitions, and resolves when each is stored or refused. A refusal
   * goes to the push's `onError` or to the log, and does not reject this call. While no broker responds, even at a wrong
   * URL, it waits without a time limit.
   *
   * @example
   * await client.queue('orders').flushBuffer();
   */
  flushBuffer(): Promise<void> {
    return this.context.buffers.flush(this.name);
  }

  /**
   * Leases messages: no other worker of the group gets them until they are acked or the lease ends. Waits for messages
   * unless `wait(false)` was called. An empty array means that there were none.
   *
   * @throws LaneError when the broker does not answer or refuses; `bad_payload` when the schema leaves no message
   * to return. Otherwise an invalid message is logged and left out, with the rest of its partition; they come again
   * when their lease ends. (`Queen`: most failures give an empty array.)
   *
   * @example
   * const messages = await client.queue('orders').group('billing').batch(10).pop();
   * for (const { data, transactionId } of messages) await charge(data, { idempotencyKey: transactionId });
   * const { success, error } = await client.ack(messages);
   * if (!success) console.log(`some will be delivered again: ${error}`);
   */
  async pop(options: CallOptions = {}): Promise<Message<Out>[]> {
    return (await this.popResult(options)).messages;
  }

  /**
   * As {@link pop}, with the values that the broker chose.
   *
   * @throws LaneError when the broker does not answer or refuses; `bad_payload` as with `pop`.
   *
   * @example
   * const { messages } = await client.queue('orders').group('billing').popResult({ signal });
   */
  async popResult(options: CallOptions = {}): Promise<PopResult<Out>> {
    const { signal } = options;
    const { limit, batch, commitOnDelivery } = this.settings;
    if (limit !== null && (batch <= 0 || batch > limit)) {
      const rule = { call: 'pop()', effect: 'use batch()', isDestructive: commitOnDelivery, isQueenIdiom: true };
      this.checkScope({ ...rule, ignores: ['limit'] });
    }
    this.#refuseUnsentConfig();
    const pop = () =>
      popUntil(signal, this.settings.wait, (stop) => popMessages(this.context, this.#target(), this.settings, stop));
    const { messages: wire, autopilot } = await (this.context.tracing?.receive(this.#target(), pop) ?? pop());
    const { messages, refused } = await readValid<Out>(this.context, this.schema, wire, this.name);
    if (messages.length === 0 && refused.length > 0) throw refused[0].error;
    for (const { wire, error } of refused) {
      const text = `pop() left out ${wire.partition} #${wire.offset} of ${this.name}: ${errorText(error)}`;
      this.context.log.warn('pop.schema', text, { queue: this.name, partition: wire.partition });
    }
    return { messages, autopilot };
  }

  /**
   * Pops and handles messages until its signal fires, its limit is reached, `idleMillis` passed without a message, or
   * the client is closed. A handler that returns acks its messages; one that throws fails them with the error's text.
   * Delivery is at least once: after a crash or a lost lease, a handler gets a message again, so make it idempotent.
   * At a stop, fetched but unhandled messages are returned. `onSuccess` and `onError` of the result are called after
   * each handler. Messages acked by the program are not acked again. In a batch, an ack that would also complete an
   * earlier message is held until that is acked, or the handler has ended. (`Queen`: with `onSuccess` or `onError`, only the
   * program acks.)
   *
   * @throws LaneError when the broker refuses for good, `bad_argument` without a handler. An unreachable broker is
   * waited for.
   *
   * @example
   * const stop = new AbortController();
   * await client
   *   .queue<Order>('orders')
   *   .group('billing')
   *   .concurrency(10)
   *   .each()
   *   .consume((order) => charge(order.data, { idempotencyKey: order.transactionId }), { signal: stop.signal });
   */
  consume(handler: HandlerOf<Out, Modes>, options: ConsumeOptions = {}): ConsumeOperation<HandledOf<Out, Modes>> {
    const given = { ...options };
    return new ConsumeOperation(async (callbacks) => {
      if (this.settings.commitOnDelivery) {
        throw badArgument('commitOnDelivery() is a pop() option; consume() always leases its messages');
      }
      if (!this.settings.autoAck) {
        this.checkScope({
          call: 'consume() with autoAck(false)',
          ignores: ['keepResults', 'abortOnCancel'],
          effect: 'pass { result } to ack()',
        });
      }
      await this.runJob(this.#job(handler, given, callbacks as ConsumeCallbacks<Out>));
    });
  }

  /**
   * Messages as an async iterable: asking for the next message acks the one before. A throw fails the current message, so
   * it is retried with backoff. An iterator cannot tell `break` or `return` from a throw: ack the message before those, or end the
   * loop by its signal, `limit` or `idleMillis`, which ack the last one. The `signal` of a message fires when its lease was lost.
   *
   * @throws LaneError as `consume`.
   *
   * @example
   * for await (const order of client.queue<Order>('orders').group('billing').limit(100).messages()) {
   *   await charge(order.partition, order.data, order.signal);
   * }
   */
  messages(options: ConsumeOptions = {}): AsyncIterableIterator<HeldMessage<Out>> {
    const effect = 'it leases one message at a time';
    this.checkScope({ call: 'messages()', ignores: ['concurrency', 'commitOnDelivery'], effect });
    this.checkScope({ call: 'messages()', ignores: ['keepResults'], effect: 'pass { result } to ack()' });
    const one = this.changed({ each: true, concurrency: 1, commitOnDelivery: false });
    const given = { ...options };
    return messageStream<Out>((handler, signal) => one.#job(handler, { ...given, signal }, {}), given.signal);
  }

  /**
   * Reads partitions by offset, up to where each ended when it was first read. Needs no group, leases nothing and moves
   * no position. A partition that was never written has no records. Without an offset, one whose start was removed is read from its
   * oldest record.
   *
   * @throws LaneError `messages_missed` for an offset that was removed or lies beyond the end, unless `onMissed` is given;
   * `bad_argument`, `bad_answer`.
   *
   * @example
   * const read = await client.queue<Order>('orders').fetch('customer-42');
   * for (const { offset, payload } of read.get('customer-42')?.records ?? []) console.log(offset, payload);
   */
  async fetch(
    partitions: string | number | readonly (string | number)[],
    options: FetchOptions = {},
  ): Promise<Map<string, FetchedPartition<In>>> {
    this.#refuseFilter('fetch');
    const { offsets = {}, after = {} } = options;
    const names = [partitions].flat().map((name) => (typeof name === 'number' ? String(name) : name));
    // `queen-mq` reads on after a gap.
    const tolerant = this.context.conventions.isOutspoken ? {} : { onMissed: () => {} };
    const given = { ...tolerant, ...options, ...snapshot({ offsets, after }) };
    return await fetchPartitions<In>(this.context, this.name, names, given);
  }

  /**
   * Yields the messages of a partition as they are stored: for a page or a program that only looks on. Needs no group, leases
   * nothing and moves no position. After a broken connection it goes on where it was.
   *
   * @throws LaneError `not_found` when there is no such queue; `messages_missed` at a gap, unless `onMissed` is given.
   *
   * @example
   * await client.queue<Order>('orders').partition('customer-42').push({ orderId: 9137 });
   * for await (const { offset, payload } of client.queue<Order>('orders').follow('customer-42', { from: 'all' })) {
   *   console.log(offset, payload.orderId);
   *   break;
   * }
   */
  follow(partition: string, options: FollowOptions = {}): AsyncGenerator<FetchedRecord<In>, void, undefined> {
    this.#refuseFilter('follow');
    return followPartition<In>(this.context, this.name, partition, options);
  }

  /**
   * The first record of each partition at or after a time: epoch milliseconds or ISO. An entry's partition defaults to
   * the one that `partition()` named.
   *
   * @example
   * const places = await client.queue('orders').fetchOffsets([{ partition: 'customer-42', timestamp: Date.now() - 60_000 }]);
   */
  async fetchOffsets(
    entries: readonly { readonly partition?: string; readonly timestamp: number | string }[],
  ): Promise<FoundOffset[]> {
    this.checkScope({ call: 'fetchOffsets()', ignores: ['where'], effect: everyMessage });
    const placed = entries.map(({ partition = this.settings.partition ?? undefined, timestamp }) =>
      partition === undefined ? { timestamp } : { partition, timestamp },
    );
    return fetchOffsets(this.context.transport, this.name, placed);
  }

  /**
   * Partitions written since a time; without a time all partitions. Give `safeTime` as the next `since`: no write is
   * missed between the two. A queue that does not exist has none.
   *
   * @throws LaneError `bad_request` when the broker cannot read the time.
   *
   * @example
   * const { partitions } = await client.queue('orders').changedSince(Date.now() - 60_000);
   */
  async changedSince(since?: Date | number | string | null): Promise<ChangedPartitions> {
    this.checkScope({ call: 'changedSince()', ignores: ['partition', 'where'], effect: 'it lists the whole queue' });
    return changedSince(this.context.transport, this.name, since ?? undefined);
  }

  /**
   * Dead letters of one group, or of the whole queue. Default: the group that `group()` named.
   *
   * @example
   * const { total } = await client.queue('orders').dlq('billing').get();
   */
  dlq(group?: string): DeadLetterQueue<Out> {
    const settings = { ...this.settings, group: group ?? namedGroup(this.settings) ?? (group === null ? '' : null) };
    return new DeadLetterQueue<Out>(this.context, this.name, settings, this.schema);
  }

  /**
   * Moves the group's position, in the named partition or in all. With `until` the group gets a part of the past once
   * more, and then goes on where it was. Safe to repeat.
   *
   * @throws LaneError `bad_argument` when no group was named, `not_found`; `bad_request` for a time in the future.
   *
   * @example
   * await client.queue('orders').group('billing').seek({ toEnd: true });
   */
  async seek(target: SeekTarget): Promise<SeekResult> {
    const { group, partition } = this.settings;
    if (group === null) throw badArgument('a seek needs a group: call group(name) first');
    const sent = snapshot(target);
    return await this.context.transport.calls.run(async () => {
      if ((await this.#checkGroupFilter('seek()')) === 'missing') {
        return await seekNewFilteredGroup(this.context, { ...this.#target(), group }, this.settings, sent);
      }
      return await seekGroup(this.context, group, this.name, partition, sent);
    });
  }

  /**
   * Stops deliveries: to the named group, of the named partition, or, without either, of the whole queue. Pushes go on,
   * leases stay, and the pause survives restarts. Operators see who paused, and why, where they ask why a lane stands still.
   *
   * @throws LaneError `not_found`, `too_many_paused`.
   *
   * @example
   * const orders = client.queue('orders').partition('customer-42');
   * await orders.pause({ by: 'anna', reason: 'the bank is closed', until: new Date(Date.now() + 3_600_000) });
   * await orders.resume();
   */
  async pause(terms: PauseTerms = {}): Promise<PauseResult> {
    return await this.#setPaused('pause()', snapshot(terms));
  }

  /**
   * Ends the pause of the same queue, partition or group.
   *
   * @example
   * await client.queue('orders').partition('customer-42').resume();
   */
  async resume(): Promise<PauseResult> {
    return await this.#setPaused('resume()', null);
  }

  /**
   * Messages that wait for their due time, in the named partition or in the whole queue; the earliest first.
   *
   * @example
   * const { messages } = await client.queue('orders').due();
   */
  async due(filter: DueFilter = {}): Promise<DuePage> {
    this.checkScope({
      call: 'due()',
      ignores: ['where', 'limit'],
      effect: 'it selects by partition and by its argument',
    });
    return listDue(this.context.transport, this.name, this.settings.partition, filter);
  }

  /**
   * Gives a waiting message another due time. `id` is its message id or, when a partition was named, its transactionId.
   *
   * @throws LaneError `not_waiting` when the message is due already or was cancelled, `not_found`.
   *
   * @example
   * const orders = client.queue<Order>('orders').partition('customer-43');
   * const { message_id: id } = await orders.push({ orderId: 9137 }, { delayMs: 60_000 });
   * await orders.moveDue(id, { delayMs: 1000 });
   */
  async moveDue(id: string, time: DueTime): Promise<DueChange> {
    this.checkScope({ call: 'moveDue()', ignores: ['group', 'where'], effect: everyGroup });
    return await changeDue(this.context.transport, this.name, this.settings.partition, id, time);
  }

  /**
   * Cancels a waiting message: it is never delivered. Ids and errors as with `moveDue`; safe to repeat.
   *
   * @example
   * const orders = client.queue<Order>('orders').partition('customer-43');
   * const { message_id: id } = await orders.push({ orderId: 9137 }, { delayMs: 60_000 });
   * await orders.cancelDue(id);
   */
  async cancelDue(id: string): Promise<DueChange> {
    this.checkScope({ call: 'cancelDue()', ignores: ['group', 'where'], effect: everyGroup, isDestructive: true });
    return await changeDue(this.context.transport, this.name, this.settings.partition, id, null);
  }

  /**
   * Cancels a message of the named partition, by its transactionId or message ID: no group receives it afterwards, even
   * after a seek. The result names the groups that had already processed it or held it, also when the call is repeated.
   * A running handler learns of it through {@link abortOnCancel}.
   *
   * @throws LaneError `not_found`; `reading_queue` (cancel it in the source); `bad_argument` without `partition()`, or
   * after `group()` or `where()`.
   *
   * @example
   * const customer = client.queue<Order>('orders').partition('customer-44');
   * await customer.push({ orderId: 9137 }, { transactionId: 'order-9137' });
   * const { processedBy, leasedBy } = await customer.cancel('order-9137');
   */
  cancel(id: string): CallbackOperation<MessageCancellation> {
    return begunAtOnce(() => this.#partitionCalls('cancel()', everyGroup).cancel(id));
  }

  /**
   * Erases the records of the named partition before an offset, with their dead letters, results and logs. Offsets go on.
   *
   * @throws LaneError `conflict` while a group has not passed those records, and `has_readers` if other queues read this one:
   * with `force`, they lose them. `conflict` also for an offset beyond the partition's next one.
   *
   * @example
   * const order = client.queue('orders').partition('order-9137');
   * const { offset } = await order.push({ type: 'erased' });
   * if (offset !== undefined) await order.truncate({ before: offset, force: true });
   */
  truncate(options: PartitionTruncationBody): CallbackOperation<PartitionTruncation> {
    return begunAtOnce(() => this.#partitionCalls('truncate()', everyGroup).truncate(options));
  }

  /**
   * Limits deliveries from the named partition, which need not exist yet, to so many messages per second for each group.
   * Fractions are allowed. 0 means no limit, and null the queue's `maxPerSecondPerPartition`.
   *
   * @throws LaneError `not_found` without the queue; `bad_argument` without `partition()`, or after `group()` or `where()`.
   *
   * @example
   * await client.queue('orders').partition('customer-44').rateLimit(0.5);
   */
  rateLimit(perSecond: number | null): CallbackOperation<PartitionRate> {
    return begunAtOnce(() =>
      this.#partitionCalls('rateLimit()', 'it limits the partition for every group').rateLimit(perSecond),
    );
  }

  /**
   * What has happened to a message of the named partition in the named group, or else in queue mode. `id` is its
   * transactionId or message ID. With `wait`, resolves once the state is `completed`, `dead`, `cancelled` or `unknown`; if
   * the wait times out, `final` is false. `progress` and `result` are what the worker has stored: see {@link keepResults}.
   *
   * @throws LaneError `bad_argument` without `partition()`.
   *
   * @example
   * const billing = client.queue('orders').partition('customer-42').group('billing');
   * const { state, attempts, lastError } = await billing.status('order-9137', { wait: 100 });
   */
  status(id: string, options: StatusOptions = {}): CallbackOperation<DeliveryStatus> {
    const given = { ...options };
    return begunAtOnce(() => {
      const { group } = this.settings;
      if (group === null) this.checkScope({ call: 'status()', ignores: ['where'], effect: 'name the filtered group' });
      return this.#partitionCalls('status()', null).status(id, group, given);
    });
  }

  /**
   * The account of this name: on a queue with `accountSeparator`, the partitions whose names are equal up to it.
   *
   * @throws LaneError `bad_argument` for an empty name, or after `partition()` or `where()`.
   *
   * @example
   * const jobs = client.queue('exports');
   * await jobs.configure({ accountSeparator: ':', maxLeasedPartitionsPerAccount: 10 });
   * await jobs.account('acme').configure({ weight: 3, maxLeasedPartitions: 50 });
   */
  account(name: string): AccountCalls {
    checkName('an account', name);
    this.#checkAccountScope('account()');
    return new AccountCalls(this.context, this.name, name, namedGroup(this.settings));
  }

  /**
   * The accounts of the queue, by default the 20 with the largest lag in the named group or in any group.
   *
   * @throws LaneError `conflict` if the queue has no `accountSeparator`; `bad_argument` after `partition()` or `where()`.
   *
   * @example
   * await client.queue('exports').configure({ accountSeparator: ':' });
   * const { total, accounts } = await client.queue('exports').accounts({ sort: 'wait', limit: 5 });
   */
  async accounts(query: AccountsQuery = {}): Promise<AccountList> {
    this.#checkAccountScope('accounts()');
    return await listAccounts(this.context, this.name, this.settings.group, query);
  }

  #checkAccountScope(call: string): void {
    const { partition, isPartitionEmpty, where } = this.settings;
    if (partition === null && !isPartitionEmpty && where === null) return;
    throw badArgument(
      `${call} cannot honour ${where === null ? 'partition()' : 'where()'}: it is about whole accounts`,
    );
  }

  /** `effect`: why the call cannot honour a group or filter; null if it can. Unlike older calls, these refuse in `Queen` too. */
  #partitionCalls(call: string, effect: string | null): PartitionCalls {
    const { partition, isPartitionEmpty, where } = this.settings;
    const group = namedGroup(this.settings);
    if (partition === null || isPartitionEmpty)
      throw badArgument(`${call} needs partition() with a name that is not empty`);
    const ignored = Object.entries({ group, where }).flatMap(([name, value]) => (value === null ? [] : `${name}()`));
    if (effect !== null && ignored.length > 0) {
      throw badArgument(`${call} cannot honour ${ignored.join(' and ')}: ${effect}. Nothing was changed`);
    }
    return new PartitionCalls(this.context, this.name, partition);
  }

  /**
   * @internal `make` runs at once and takes the JSON of the pushed values: the program may change its objects
   * afterwards. `checkEmpty` checks the condition of a push without values.
   */
  protected pushed<Result>(
    make: () => readonly OutgoingItem[],
    signal: AbortSignal | undefined,
    resultOf: (results: PushResult[]) => unknown,
    checkEmpty?: () => Promise<void>,
  ): PushOperation<Result> {
    const { context, schema, settings } = this;
    const { buffer } = settings;
    const { lanes } = context;
    let outgoing: readonly OutgoingItem[] = [];
    const checkMade = attempt(() => {
      outgoing = make();
    });
    const ticket =
      outgoing.length === 0 && checkEmpty !== undefined
        ? lanes.take('alone', [{ item: { queue: this.name, partition: settings.partition ?? 'Default' } }])
        : lanes.take(buffer === null ? 'merger' : 'buffer', outgoing);
    const came = buffer === null ? () => {} : context.buffers.expect();
    return new PushOperation<Result>(async (callbacks) => {
      let added: Promise<void>;
      try {
        checkMade();
        this.#refuseUnsentConfig();
        if (outgoing.some(({ item }) => item.traceId !== undefined))
          refuseMistake(context.log, 'a push stores its traceId only in a transaction: use headers');
        if (schema !== null) await validateAll(context, schema, outgoing);
        const turn = lanes.turn(ticket);
        if (turn !== undefined) await endOrAbort(turn, signal);
        if (buffer === null) {
          const results = await runPush(context, ticket, outgoing, callbacks, signal, checkEmpty);
          return (results === null ? null : resultOf(results)) as Result;
        }
        added = context.buffers.add(this.name, context.producer.withTraceContext(outgoing), buffer, callbacks, signal);
        lanes.handOver(ticket);
      } catch (error) {
        lanes.end(ticket);
        throw error;
      } finally {
        came();
      }
      const sent = outgoing.map(({ item }) => item);
      try {
        await added;
        lanes.end(ticket);
      } catch (error) {
        lanes.end(ticket);
        if (callbacks.onError === undefined || !(error instanceof LaneError)) throw error;
        await callbacks.onError(sent, error);
        return null as Result;
      }
      await callbacks.onSuccess?.(sent);
      return { buffered: true, count: sent.length } as Result;
    });
  }

  /** @internal Reports the settings that a call on this builder cannot honour. */
  checkScope(rule: ScopeRule): void {
    checkScope(this.context, this.settings, rule);
  }

  #setPaused(call: string, terms: PauseTerms | null): Promise<PauseResult> {
    const { transport } = this.context;
    return transport.calls.run(async () => {
      await this.#checkGroupFilter(call);
      return await setPaused(transport, { ...this.#target(), group: namedGroup(this.settings) }, terms);
    });
  }

  #checkGroupFilter(call: string): Promise<'missing' | null> {
    const rule = { call, effect: everyMessage, isDestructive: true };
    return checkGroupFilter(this.context, this.name, this.settings, rule);
  }

  #refuseUnsentConfig(): void {
    if (this.settings.options === noOptions || this.context.configured.has(this.name)) return;
    refuseMistake(this.context.log, `config() of ${this.name} has no effect without create(): call that first`);
  }

  #refuseFilter(call: string): void {
    if (this.settings.where !== null) throw badArgument(`${call}() cannot filter: use a group or a reading queue`);
  }

  async #configure(
    options: QueueOptionChanges & ReadingOptions,
    settings: ConfigureSettings & { readonly namespace: string | null; readonly task: string | null },
  ): Promise<QueueConfiguration> {
    const { where } = this.settings;
    const deleting = deletingOptions(options);
    const group = deleting.length > 0 ? (['group'] as const) : [];
    this.checkScope({
      call: 'configuring a queue',
      // A group has no options of its own, so a consumer's builder may configure its queue.
      ignores: ['partition', ...group, ...(options.from == null ? (['where'] as const) : [])],
      effect: `${deleting.length > 0 ? `${deleting.join(' and ')} can delete messages, and ` : ''}options apply to all of ${this.name}`,
      isDestructive: deleting.length > 0,
      isQueenIdiom: true,
    });
    this.context.configured.add(this.name);
    const filter = options.from != null && where !== null ? { where } : {};
    const body: ConfigureBody = snapshot({
      queue: this.name,
      options: { ...filter, ...options },
      ...settings,
    });
    const headers = this.context.conventions.isOutspoken ? { prefer: 'handling=strict' } : {};
    const answer = await this.context.transport.send({ method: 'POST', path: '/api/v1/configure', body, headers });
    const made: QueueConfiguration = objectIn(answer);
    // During a rolling upgrade, a leader of the previous release ignores the option.
    if (options.kind === 'history' && made.options.kind !== 'history')
      throw new LaneError({ code: 'retry', status: 503, message: 'a history needs all brokers to be upgraded' });
    for (const warning of made.warnings ?? []) {
      const text = `the options of ${this.name} were applied, but: ${warning}`;
      this.context.log.warn('queue.options', text, { queue: this.name, warning });
    }
    return made;
  }

  #job(
    handler: BatchHandler<Out> | MessageHandler<Out>,
    options: ConsumeOptions,
    callbacks: ConsumeCallbacks<Out>,
  ): ConsumerJob<Out> {
    const { context, schema, settings } = this;
    this.#refuseUnsentConfig();
    return { context, target: this.#target(), pop: settings, settings, schema, handler, callbacks, options };
  }

  /** @internal */
  protected runJob(job: ConsumerJob<Out>): Promise<void> {
    return runConsumer(job);
  }

  /** @internal What a stream needs to read the queue. */
  source(): SourceQueue<Out> {
    const schema = this.schema as StandardSchema<unknown, Out> | null;
    const { concurrency } = this.settings;
    return { context: this.context, target: this.#target(), pop: this.settings, concurrency, schema };
  }

  #target(): PopTarget {
    const { partition, group, namespace, task } = this.settings;
    return { queue: this.name, partition, group, namespace, task };
  }

  /** @internal A copy with other settings. The caller knows the type that the settings give it. */
  protected changed<Changed = this>(changes: Partial<QueueSettings>): Changed {
    const Same = this.constructor as new (...parts: ConstructorParameters<typeof QueueCalls>) => Changed;
    // Untyped code may leave out an argument.
    const given = Object.values(changes).includes(undefined as never) ? {} : changes;
    return new Same(this.context, this.name, this.schema, { ...this.settings, ...given });
  }
}
checkMethods(QueueCalls, signatures.QueueCalls, { CallbackOperation, ConsumeOperation });

/** Runs `make` now. The returned function returns or throws what `make` did. */
function attempt<Value>(make: () => Value): () => Value {
  try {
    const value = make();
    return () => value;
  } catch (error) {
    return () => {
      throw error;
    };
  }
}

/** For a call on a partition, whose place among the other calls is fixed when it is made. */
function begunAtOnce<Result>(run: () => Promise<Result>): CallbackOperation<Result> {
  return new CallbackOperation(attempt(run));
}

async function validateAll(
  context: ClientContext,
  schema: StandardSchema,
  outgoing: readonly OutgoingItem[],
): Promise<void> {
  for (const item of outgoing) await validateOutgoing(context.transport, schema, item);
}
