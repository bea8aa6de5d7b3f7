/** Transactions: their acks, pushes and operations on keys and timers take effect together or not at all. */

import type {
  AckItem,
  AckStatus,
  FeedPosition,
  KvOperationBody,
  LinkOperation,
  LinkSource,
  TimerOperationBody,
  TransactionDone,
  TransactionPosition,
  TransactionRolledBack,
} from '@lanemq/protocol';
import { checkMethods } from '../arguments/check-methods.ts';
import * as signatures from '../arguments/signatures.ts';
import { type Ackable, type AckContext, ackItems, commonGroup, ownAcks } from '../consumer/ack.ts';
import { withFittingErrors } from '../consumer/ack-errors.ts';
import { ackText, checkResults } from '../consumer/results.ts';
import type { ClientContext } from '../context.ts';
import { LaneError } from '../errors.ts';
import { secondsUntil } from '../keys/kv.ts';
import { isRepeatable } from '../keys/kv-sender.ts';
import type { Lock } from '../keys/lock.ts';
import {
  type AppendOptions,
  isConditional,
  itemText,
  type MessageOptions,
  type OutgoingItem,
  validateOutgoing,
} from '../producer/push.ts';
import type { QueueBuilder } from '../queues/queue-builder.ts';
import type { CallOptions, Mode } from '../queues/queue-calls.ts';
import type { StandardSchema } from '../queues/schema.ts';
import { type NewTimer, TransactionTimers } from '../queues/timers.ts';
import { arrayIn, badArgument, objectIn } from '../transport/answers.ts';
import { endOrAbort } from '../transport/end-or-abort.ts';
import type { OpenCalls } from '../transport/open-calls.ts';
import { jsonOf, snapshot } from '../transport/snapshot.ts';
import { TransactionKeys } from './transaction-keys.ts';

/** Options of `commit`. */
export interface CommitOptions extends CallOptions {
  /**
   * What to do when all messages that the transaction pushes are stored already, as in a replay, unless by an earlier
   * `commit` of this same transaction. `ack`: settle the messages that it acks, and do nothing else of the transaction. `throw` (the default): do nothing, and throw a
   * {@link TransactionError} with the reason `duplicate`.
   */
  readonly onDuplicate?: 'ack' | 'throw';
}

/** Result of a transaction that was not refused. It has a position if it has stored or found messages. */
export interface TransactionOutcome extends Partial<FeedPosition> {
  /** `duplicate`: the transaction had been done before, and was not done again; its messages are settled. */
  readonly status: 'committed' | 'duplicate';
  /** One result for each ack, push and link in their order, then for each operation on keys, each on timers and each position; none for a duplicate. */
  readonly results: TransactionDone['results'];
}

/**
 * The broker refused a transaction and did nothing of it. The code is `rolled_back`.
 *
 * @example
 * try {
 *   await client.transaction().ack(message).push(client.queue('invoices'), { total: 5 }).commit();
 * } catch (error) {
 *   // The lease has ended, so the message is delivered again.
 *   if (!(error instanceof TransactionError && error.reason === 'rejected_ack')) throw error;
 * }
 */
export class TransactionError extends LaneError {
  /** Reason of the refusal: `rejected_ack`, `duplicate`, `kv_precondition`, `too_large`, `bad_request`, … */
  readonly reason: string;
  /** The broker's answer. */
  readonly result: TransactionRolledBack;

  /** @internal */
  constructor(result: TransactionRolledBack, outcomeUnknown = false, hint = '', text = result.error) {
    const more = outcomeUnknown ? '. An earlier attempt may have committed: its response was lost' : hint;
    const { reason, nextOffset } = result;
    const kind = reason === 'offset_conflict' ? { code: reason, body: { nextOffset } } : { code: 'rolled_back' };
    super({ ...kind, message: text + more, status: 200, outcomeUnknown });
    this.reason = result.reason;
    this.result = result;
  }
}

/** The broker responds with 400 or 413. Applications see a rollback, as for any other invalid operation. */
function isInvalidKeyOperation(error: unknown): error is LaneError {
  return error instanceof LaneError && error.body['success'] === false && /^kv_/.test(String(error.body['reason']));
}

type Collected =
  | LinkOperation
  | { readonly type: 'ack'; readonly group: string | null; readonly item: AckItem }
  | { readonly type: 'push'; readonly outgoing: OutgoingItem; readonly schema: StandardSchema | null };

/** Collects the operations of a transaction and sends them. */
export class TransactionOperations {
  readonly #context: ClientContext;
  readonly #collected: Collected[] = [];
  readonly #guards: Lock[] = [];
  readonly #keys: (() => KvOperationBody)[] = [];
  readonly #timers: TimerOperationBody[] = [];
  readonly #scheduled: NewTimer[] = [];
  readonly #positions: TransactionPosition[] = [];
  readonly #positionChecks: (() => Promise<void>)[] = [];
  readonly #requiredLeases = new Set<string>();
  #mayBeDone = false;
  #hasCommitted = false;

  constructor(context: ClientContext) {
    this.#context = context;
  }

  /** True: the answer to a try was lost, and the transaction may have been done then. A later refusal does not change that. */
  get mayBeDone(): boolean {
    return this.#mayBeDone;
  }

  /** True if the broker's `alreadyDone` can be trusted. It sees only IDs, which another transaction may have used. */
  get isRepeat(): boolean {
    const hasOnlyAcks = this.#acks().length === this.#collected.length && this.#others === this.#guards.length;
    return this.#mayBeDone || this.#hasCommitted || hasOnlyAcks;
  }

  get #others(): number {
    return this.#guards.length + this.#keys.length + this.#timers.length + this.#positions.length;
  }

  /** The acks alone, under the same conditions. */
  onlyAcks(): TransactionOperations {
    const settling = new TransactionOperations(this.#context);
    settling.#collected.push(...this.#collected.filter(({ type }) => type === 'ack'));
    settling.#guards.push(...this.#guards);
    for (const leaseId of this.#requiredLeases) settling.#requiredLeases.add(leaseId);
    return settling;
  }

  ack(messages: readonly Ackable[], status: AckStatus | boolean, context: AckContext): void {
    if (messages.length === 0) return;
    const group = context.group === undefined ? commonGroup(messages) : context.group;
    for (const item of ackItems(this.#context.log, messages, status, context)) {
      this.#collected.push({ type: 'ack', group, item });
    }
  }

  push(outgoing: OutgoingItem, schema: StandardSchema | null): void {
    this.#collected.push({ type: 'push', outgoing, schema });
  }

  link(operation: LinkOperation): void {
    this.#collected.push(operation);
  }

  /** Methods that add operations on keys and return `owner`. `isRequired`: default of their option `required`. */
  keysOf<Owner>(owner: Owner, isRequired: boolean): TransactionKeys<Owner> {
    const add = (operation: KvOperationBody, expiry?: object): Owner => {
      const until = snapshot((expiry as { until?: Date | number | string } | undefined)?.until);
      const made = snapshot(operation);
      // Only the seconds until an absolute expiry are counted when the transaction is sent.
      this.#keys.push(until === undefined ? () => made : () => ({ ...made, ttlSeconds: secondsUntil(until) }));
      return owner;
    };
    return new TransactionKeys(add, isRequired, this.#context.log);
  }

  /** Methods that add operations on timers and return `owner`. */
  timersOf<Owner>(owner: Owner): TransactionTimers<Owner> {
    return new TransactionTimers((timer) => {
      if ('op' in timer) this.timer(timer);
      else {
        this.timer(timer.body);
        this.#scheduled.push(timer);
      }
      return owner;
    });
  }

  timer(operation: TimerOperationBody): void {
    this.#timers.push(operation);
  }

  guard(lock: Lock): void {
    this.#guards.push(lock);
  }

  seek(position: TransactionPosition, check: (() => Promise<void>) | null): void {
    if (check !== null) this.#positionChecks.push(check);
    this.#positions.push(position);
  }

  require(leaseId: string | undefined): void {
    if (leaseId === undefined || leaseId === '')
      throw badArgument('a required lease needs its id: the message has none');
    this.#requiredLeases.add(leaseId);
  }

  /** Requires the leases of all acked messages. */
  requireAcked(): void {
    for (const { leaseId } of this.#acks())
      if (leaseId !== undefined && leaseId !== '') this.#requiredLeases.add(leaseId);
  }

  /** Sends the transaction and resolves with the broker's answer, a refusal too. It is done once, even when it is sent again. */
  commit(signal: AbortSignal | undefined): Promise<TransactionDone | TransactionRolledBack> {
    const pushed = this.#collected.filter((operation) => operation.type === 'push');
    const outgoing = pushed.map((operation) => operation.outgoing);
    if (outgoing.length === 0) return this.calls.add(this.#commit(undefined, signal));
    const { lanes } = this.#context;
    const ticket = lanes.take('transaction', outgoing);
    const answered = this.#commit(lanes.turn(ticket), signal);
    const end = (): void => lanes.end(ticket);
    answered.then(end, end);
    return this.calls.add(answered);
  }

  get calls(): OpenCalls {
    return this.#context.transport.calls;
  }

  async #commit(
    turn: Promise<unknown> | undefined,
    signal: AbortSignal | undefined,
  ): Promise<TransactionDone | TransactionRolledBack> {
    if (this.#collected.length + this.#others === 0) throw badArgument('Transaction has no operations to commit');
    const pushed = this.#collected.filter((operation) => operation.type === 'push');
    const { transport, keys } = this.#context;
    const outgoing = pushed.map((operation) => operation.outgoing);
    const earlierKeys = this.#keys.length === 0 ? undefined : keys.order.earlier(this.#keys.map((make) => make()));
    const earlier = Promise.resolve(turn && endOrAbort(turn, signal)).then(() => earlierKeys);
    // It may reject during the checks below, before anything awaits it.
    earlier.catch(() => {});
    for (const { outgoing, schema } of [...pushed, ...this.#scheduled]) {
      if (schema !== null) await validateOutgoing(transport, schema, outgoing);
    }
    for (const check of this.#positionChecks) await check();
    const acks = this.#acks();
    const leases = acks.map(({ leaseId }) => this.#context.leases.find(leaseId));
    for (const lease of new Set(leases)) {
      const passed = lease?.batchAcks?.passedBy(acks);
      if (passed === undefined) continue;
      const advice = 'ack it first or in the same transaction, or use each()';
      throw badArgument(
        `the transaction would also complete ${passed.partition} #${passed.offset} of its batch: ${advice}`,
      );
    }
    const send = () => this.#sendGuarded(outgoing, signal);
    const sendInTurn = () => earlier.then(send);
    const answered = ownAcks(this.#context, acks)?.then(sendInTurn) ?? sendInTurn();
    const settled = answered.then(
      (answer) => answer.success || answer.alreadyDone === true,
      () => false,
    );
    for (const [index, item] of acks.entries()) {
      leases[index]?.ackSent(item.partitionId);
      leases[index]?.ackedByProgram(item, settled);
    }
    let released: readonly boolean[] = [];
    try {
      const answer = await answered;
      if (answer.success) {
        this.#hasCommitted = true;
        const results = answer.results.filter((result) => result.type === 'ack');
        checkResults(this.#context.log, acks, results);
        released = results.map(({ leaseReleased }) => leaseReleased === true);
      }
      return answer;
    } finally {
      for (const { queue, partition } of this.#positions)
        transport.revocations.note(partition ? { queue, partition } : null);
      for (const [index, { partitionId }] of acks.entries()) {
        leases[index]?.ackAnswered(partitionId, released[index] === true);
      }
    }
  }

  #acks(): AckItem[] {
    return this.#collected.filter((operation) => operation.type === 'ack').map(({ item }) => item);
  }

  /** Sends again when a lock was renewed meanwhile: its guard had the old token, and nothing was done. */
  async #sendGuarded(
    pushed: readonly OutgoingItem[],
    signal: AbortSignal | undefined,
  ): Promise<TransactionDone | TransactionRolledBack> {
    for (;;) {
      for (const lock of this.#guards) await lock.settled();
      const guards = this.#guards.map((lock) => lock.guard());
      const answer = await this.#sendTraced(pushed, guards, signal);
      if (answer.success || answer.reason !== 'kv_precondition') return answer;
      const failed = (answer.failedIndex ?? -1) - this.#collected.length;
      const lock = this.#guards[failed];
      if (lock === undefined) return answer;
      await lock.settled();
      if (lock.token === guards[failed].expect) lock.lose('guard');
      if (!lock.held) return answer;
    }
  }

  async #sendTraced(
    pushed: readonly OutgoingItem[],
    guards: readonly KvOperationBody[],
    signal: AbortSignal | undefined,
  ): Promise<TransactionDone | TransactionRolledBack> {
    const { tracing } = this.#context;
    if (tracing === null || pushed.length === 0) return await this.#send(null, guards, signal);
    return await tracing.push(
      pushed,
      (headers) => this.#send(headers, guards, signal),
      (result) => ({ isRefused: !result.success && result.alreadyDone !== true }),
    );
  }

  async #send(
    traceHeaders: Readonly<Record<string, string>> | null,
    guards: readonly KvOperationBody[],
    signal: AbortSignal | undefined,
  ): Promise<TransactionDone | TransactionRolledBack> {
    const items = withFittingErrors(this.#acks());
    const acks = items.values();
    const operations = this.#collected.map((operation) => {
      if (operation.type === 'link') return JSON.stringify(operation);
      return operation.type === 'ack'
        ? ackText({ type: 'ack', consumerGroup: operation.group, ...(acks.next().value as AckItem) })
        : `{"type":"${isConditional(operation.outgoing) ? 'append' : 'push'}","items":[${itemText(operation.outgoing, traceHeaders)}]}`;
    });
    const kv = [...guards, ...this.#keys.map((make) => make())];
    const rest = {
      requiredLeases: [...this.#requiredLeases],
      ...(kv.length === 0 ? {} : { kv }),
      ...(this.#timers.length === 0 ? {} : { timers: this.#timers }),
      ...(this.#positions.length === 0 ? {} : { positions: this.#positions }),
    };
    const bodyText = `{"operations":[${operations.join(',')}],${jsonOf(rest)?.slice(1)}`;
    // The broker knows a pushed message by its id and then refuses the whole second try. It may accept an ack twice.
    const repeatable =
      this.#collected.some(({ type }) => type === 'push') ||
      (kv.every(isRepeatable) && this.#timers.every(({ op }) => op !== 'cancel'));
    const keyCount = kv.reduce((sum, { keys }) => sum + (keys?.length ?? 1), 0);
    const acked = items.map(({ partitionId }) => partitionId);
    const sent = this.#context.transactions.send(bodyText, keyCount, acked, { signal, repeatable });
    const answer = await sent.catch((error: unknown) => {
      if (error instanceof LaneError && error.outcomeUnknown) this.#mayBeDone = true;
      if (isInvalidKeyOperation(error)) return error;
      throw error;
    });
    if (answer instanceof LaneError) {
      return { transactionId: '', success: false, reason: 'bad_request', error: answer.message, results: [] };
    }
    if (answer.isAfterLostAnswer) this.#mayBeDone = true;
    const body = objectIn<TransactionDone | TransactionRolledBack>(answer);
    if (!body.success) return body;
    arrayIn(answer, body.results, operations.length + kv.length + this.#timers.length + this.#positions.length);
    return body;
  }
}

/**
 * Made by `client.transaction()`. Its methods add to it, and `commit` sends all of it at once: everything takes effect, or
 * nothing does.
 *
 * @example
 * const invoices = client.queue<{ total: number }>('invoices').partition('customer-42');
 * await client.transaction().ack(message).push(invoices, { total: 5 }, { transactionId: 'invoice-9137' }).commit();
 */
export class Transaction {
  /** Operations on keys: `transaction.kv.put(…)` adds one, and goes on with the transaction. */
  readonly kv: TransactionKeys<this>;
  /** Operations on timers: `transaction.timers.schedule(…)` adds one, and goes on with the transaction. */
  readonly timers: TransactionTimers<this>;
  readonly #operations: TransactionOperations;

  /** @internal */
  constructor(context: ClientContext) {
    this.#operations = new TransactionOperations(context);
    this.kv = this.#operations.keysOf(this, true);
    this.timers = this.#operations.timersOf(this);
  }

  /**
   * Settles messages, of any queues and groups. As `client.ack`, but under their leases only: when one is over, nothing of the
   * transaction is done. A consumer does not ack them again.
   *
   * @throws LaneError `bad_argument` when a message cannot be named.
   *
   * @example
   * await client.transaction().ack(message, 'dlq', { error: 'no such customer' }).commit();
   */
  ack(
    messages: Ackable | readonly Ackable[],
    status: AckStatus | boolean = 'completed',
    context: AckContext = {},
  ): this {
    this.#operations.ack(Array.isArray(messages) ? messages : [messages as Ackable], status, context);
    return this;
  }

  /**
   * Stores a value as one message, as `queue.push(value, options)` does. Buffers are passed by. An `expectedOffset` counts
   * the earlier pushes of this transaction to the partition, so it is enough on the first.
   *
   * @throws LaneError `bad_argument` when it is not JSON, or an option does not exist.
   *
   * @example
   * const orders = client.queue<Order>('orders');
   * await client
   *   .transaction()
   *   .push(orders.partition('customer-42'), { orderId: 9137 })
   *   .push(orders.partition('customer-7'), { orderId: 9138 })
   *   .commit();
   */
  push<In, Out, Modes extends Mode>(
    queue: QueueBuilder<In, Out, Modes>,
    value: In,
    options: MessageOptions & AppendOptions = {},
  ): this {
    const { outgoing, schema } = queue.entry(value, options);
    this.#operations.push(outgoing, schema);
    return this;
  }

  /**
   * Forwards a stored message to a queue, with its IDs and without copying its payload. It keeps its partition name
   * unless `queue` or `options` names another. `headers` are merged over its own. If the target already has its
   * transactionId, the result says `duplicate` and the transaction still commits.
   *
   * @throws LaneError `bad_argument` unless `message` was delivered, or has queue, partition, offset and transactionId.
   *
   * @example
   * await client.transaction().ack(message).link(client.queue<Order>('review'), message).commit();
   */
  link<In, Out, Modes extends Mode, Data extends In | Out>(
    queue: QueueBuilder<In, Out, Modes>,
    message: LinkSource & { readonly data?: Data },
    options: Pick<MessageOptions, 'partition' | 'headers'> = {},
  ): this {
    const {
      offset,
      transactionId,
      partitionId,
      queue: source = null,
      partition = null,
      consumerGroup = null,
    } = message ?? {};
    if (!Number.isInteger(offset) || typeof transactionId !== 'string' || !(partitionId || source)) {
      throw badArgument(
        'link(queue, message) needs a delivered message, or { queue, partition, offset, transactionId }',
      );
    }
    const place = partitionId ? { partitionId } : { queue: source, partition };
    this.#operations.link({
      type: 'link',
      queue: queue.name,
      partition: options.partition || (queue.source().target.partition ?? partition),
      headers: options.headers ? { ...options.headers } : null,
      from: { ...place, offset, transactionId, consumerGroup },
    });
    return this;
  }

  /**
   * Moves a group that reads by offset: its next message in this partition is the one at `offset`. The results of the messages
   * before `offset` can be pushed in the same transaction.
   *
   * @throws LaneError `bad_argument` unless the queue names a partition and a group.
   *
   * @example
   * const rates = client.queue('orders').partition('customer-42').group('reports');
   * await client.transaction().seek(rates, 3).push(client.queue('reports'), { orders: 3 }).commit();
   */
  seek<In, Out, Modes extends Mode>(queue: QueueBuilder<In, Out, Modes>, offset: number): this {
    this.#operations.seek({ ...queue.groupPlace(), offset }, queue.positionCheck());
    return this;
  }

  /**
   * Makes the transaction depend on the lease of a message: a worker that has lost the lease changes nothing. The leases of
   * acked messages are required without this call.
   *
   * @throws LaneError `bad_argument` when the message has no lease.
   *
   * @example
   * await client.transaction().whileLeased(message).push(client.queue('progress'), { percent: 50 }).commit();
   */
  whileLeased(message: Ackable | string): this {
    this.#operations.require(typeof message === 'string' ? message : message.leaseId);
    return this;
  }

  /**
   * Makes the transaction depend on a lock, or a slot of a semaphore: a holder that has lost it changes nothing.
   *
   * @example
   * await client
   *   .lock('report', { ttl: '30s' })
   *   .run((lock) => client.transaction().guard(lock).push(client.queue('reports'), { total: 5 }).commit());
   */
  guard(lock: Lock): this {
    this.#operations.guard(lock);
    return this;
  }

  /**
   * Sends the transaction. Resolves once all of it is durable. After a broken connection or a 5xx it is sent again, and done
   * once. After an error, `commit` may be called again if the transaction acks or pushes: a broker that then finds everything
   * done answers `duplicate`. One that has only keys or timers would be done a second time, and so would one without acks
   * whose pushes are outside the queue's dedup window.
   *
   * @throws TransactionError when nothing was done: `rejected_ack` when a lease is over, so that the message comes again;
   * `duplicate` when a message with the same transactionId was stored before (see `onDuplicate`); `kv_precondition` when a required
   * operation on a key did not apply, with `value` and `version` of the key in `result`; `offset_conflict`, which is
   * also its `code`, when a partition is not at its `expectedOffset`. LaneError `outcome_unknown` when the
   * transaction was refused after the answer to an earlier try was lost: it may have been done then. LaneError `bad_payload`,
   * `bad_argument` when the transaction is empty, `queue_full`, `storage_full`, …
   *
   * @example
   * const invoices = client.queue<{ total: number }>('invoices');
   * const once = { transactionId: 'invoice-9137' };
   * const { status } = await client
   *   .transaction()
   *   .ack(message)
   *   .push(invoices, { total: 5 }, once)
   *   .commit({ onDuplicate: 'ack' });
   */
  commit(options: CommitOptions = {}): Promise<TransactionOutcome> {
    return this.#operations.calls.run(() => this.#commit(options));
  }

  async #commit({ signal, onDuplicate }: CommitOptions): Promise<TransactionOutcome> {
    const answer = await this.#operations.commit(signal);
    if (answer.success) {
      const { results, position, shard } = answer;
      return { status: 'committed', results, ...(position && { position }), ...(shard && { shard }) };
    }
    if (answer.alreadyDone === true && (this.#operations.isRepeat || onDuplicate === 'ack'))
      return { status: 'duplicate', results: [] };
    if (answer.alreadyPushed !== true) throw refusalOf(answer, this.#operations);
    if (onDuplicate !== 'ack') throw refusalOf(answer, this.#operations, duplicateHint);
    const settling = this.#operations.onlyAcks();
    const settled = await settling.commit(signal);
    if (settled.success || settled.alreadyDone === true) return { status: 'duplicate', results: [] };
    throw refusalOf(settled, settling);
  }
}
checkMethods(Transaction, signatures.Transaction);

const duplicateHint =
  ". All that it pushes was stored before, as in a replay: commit({ onDuplicate: 'ack' }) then acks its " +
  'messages and continues. Another message needs another transactionId';

function refusalOf(answer: TransactionRolledBack, { mayBeDone }: TransactionOperations, hint = ''): LaneError {
  const refusal = new TransactionError(answer, mayBeDone, hint, answer.error?.replace(/^QTXN /, ''));
  if (!mayBeDone) return refusal;
  const message =
    'the transaction may have committed: the response to an earlier attempt was lost, and the last attempt was ' +
    `refused (${answer.reason})`;
  return new LaneError({ code: 'outcome_unknown', message, status: 200, outcomeUnknown: true, cause: refusal });
}
