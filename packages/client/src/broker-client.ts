/** Base class of the clients: all calls that do not belong to one queue. Subclasses add `queue()`. */
/// <reference lib="esnext.disposable" preserve="true" />

import {
  type AckStatus,
  counted,
  type GroupDeletion,
  type GroupStart,
  type IssuedToken,
  parseBoolean,
  type TokenBody,
} from '@lanemq/protocol';
import { Admin } from './admin/admin.ts';
import { checkMethods } from './arguments/check-methods.ts';
import * as signatures from './arguments/signatures.ts';
import { type LaneClientConfig, readClientConfig } from './client-options.ts';
import {
  type Ackable,
  type AckContext,
  type AckOutcome,
  ackMessages,
  type RenewOutcome,
  type SingleAckOutcome,
} from './consumer/ack.ts';
import { AckSender } from './consumer/ack-sender.ts';
import { LeaseBook } from './consumer/lease.ts';
import { PopIds } from './consumer/pop-ids.ts';
import type { ClientContext, LateWork } from './context.ts';
import type { Conventions } from './conventions.ts';
import { LaneError } from './errors.ts';
import { afterTurn, type Closer, environmentVariable, exitListeners, signalHandlers, startTimer } from './host.ts';
import { KeyValue } from './keys/kv.ts';
import { KvSender } from './keys/kv-sender.ts';
import { Lock, type LockOptions } from './keys/lock.ts';
import { Locks } from './keys/locks.ts';
import { logOf } from './log.ts';
import { BufferManager, type BufferStats } from './producer/buffer.ts';
import { Lanes } from './producer/lanes.ts';
import { Producer } from './producer/producer.ts';
import { NamespaceV1 } from './queue-v1/queue-v1.ts';
import { Enqueuer } from './queue-v1/queue-v1-enqueue.ts';
import { Ephemeral } from './queues/ephemeral.ts';
import { FetchSender } from './queues/fetch-sender.ts';
import { Tracing } from './tracing.ts';
import { TransactionSender } from './transactions/transaction-sender.ts';
import { badArgument, objectIn } from './transport/answers.ts';
import { Transport } from './transport/transport.ts';

const bufferMillis = 30_000;
/** Part of the time of the handlers after which their signals fire. */
const calmShare = 0.8;

/** Work that `close` waits for. */
interface Work {
  readonly stop: (closesAtMs: number) => void;
  readonly late?: LateWork | undefined;
  /** True: it may begin after a signal, as part of a request that is still being served. */
  readonly outlivesSignal?: boolean;
}

/** Common part of `LaneClient` and `Queen`. */
export abstract class BrokerClient {
  /** The routes for operators. */
  readonly admin: Admin;
  /** Keys with values. */
  readonly kv: KeyValue;
  /** Queues in the memory of the broker: for what matters now or never. */
  readonly ephemeral: Ephemeral;
  /** Locks and semaphores without a handle. */
  readonly locks: Locks;
  /** @internal */
  protected readonly context: ClientContext;
  readonly #running = new Map<Promise<void>, Work>();
  readonly #closeTimeoutMillis: number;
  #closesAtMs = 0;
  readonly #closeOnSignal: Closer = async () => {
    const hadWork = this.#running.size > 0;
    this.#signalled ??= this.#stopConsumers();
    await Promise.allSettled([this.#signalled, this.#closing]);
    // Work that was cut off never ends, and nothing that waits for it comes about.
    if (!hadWork || this.#hasCutOff) return null;
    return (signal, seconds) => {
      const text =
        `${signal} ends the process: the application was still running ${seconds} s after its consumers stopped. ` +
        `Install your own ${signal} handler to allow more time`;
      this.context.log.warn('program.cut', text, { signal });
    };
  };
  readonly #sayWhatIsLost = () => {
    this.context.buffers.sayWhatIsLost();
    this.ephemeral.sayWhatIsLost();
  };
  readonly #watchBuffers = () => {
    this.#watchSignals();
    exitListeners.add(this.#sayWhatIsLost);
  };
  #handlesSignals: boolean;
  #closing: Promise<void> | null = null;
  #signalled: Promise<void> | null = null;
  #hasCutOff = false;

  /** @internal */
  constructor(config: LaneClientConfig, conventions: Conventions) {
    const settings = readClientConfig(config, conventions.isOutspoken ? undefined : JSON.parse);
    const log = logOf(settings, conventions.isOutspoken);
    const transport = new Transport(settings, log, conventions);
    const tracing = settings.tracing === null ? null : new Tracing(settings.tracing, settings.urls);
    const producer = new Producer(transport, tracing, conventions.usesBinaryForms);
    const track: ClientContext['track'] = (stop, late) => this.#track({ stop, late });
    const buffers = new BufferManager(
      { transport, path: '/api/v1/push', send: (items, signal) => producer.sendBatch(items, signal) },
      log,
      this.#watchBuffers,
    );
    const context: ClientContext = {
      transport,
      log,
      conventions,
      tracing,
      producer,
      lanes: new Lanes(buffers),
      fetches: new FetchSender(transport),
      acks: new AckSender(transport, conventions.usesBinaryForms),
      keys: new KvSender(transport),
      transactions: new TransactionSender(transport),
      enqueuer: new Enqueuer(transport, track),
      buffers,
      leases: new LeaseBook(),
      popIds: conventions.identifiesPops ? new PopIds(transport) : null,
      autopilotDefault: parseBoolean(environmentVariable('QUEEN_SDK_POP_AUTOPILOT') ?? '') ?? true,
      configured: new Set(),
      track,
    };
    this.context = context;
    this.admin = new Admin(context);
    this.kv = new KeyValue(transport, context.keys, track);
    this.ephemeral = new Ephemeral(context, this.#watchBuffers);
    this.locks = new Locks({ transport, log, track: (stop) => this.#track({ stop, outlivesSignal: true }) }, () =>
      this.#watchSignals(),
    );
    this.#handlesSignals = settings.handleSignals;
    this.#closeTimeoutMillis = settings.closeTimeoutMillis;
  }

  /**
   * Issues a short-lived token for a browser or device, with a part of this client's rights. Rejects with `scope_denied`
   * for a grant that the client lacks.
   *
   * @example
   * const { token, expiresAt } = await client.issueToken({ grants: ['read:orders'], partition: 'acme:*', ttlSeconds: 300 });
   */
  async issueToken(options: TokenBody): Promise<IssuedToken> {
    if ('partition' in options && options.partition === undefined) {
      throw badArgument('issueToken(): partition is undefined; omit it for a token that covers all partitions');
    }
    return objectIn(await this.context.transport.send({ method: 'POST', path: '/api/v1/tokens', body: options }));
  }

  /**
   * A namespace of queue/v1, the second contract: its queues have a fixed number of partitions, sorted by a number that
   * the producer gives, and commits in place of leases. Sends nothing.
   *
   * @example
   * const reminders = client.v1('shop').queue<Order>('reminders');
   */
  v1(namespace: string): NamespaceV1 {
    return new NamespaceV1(this.context, namespace);
  }

  /**
   * A lock: one holder at a time. A holder that is frozen for longer than `ttl` loses it while its code may still run: see
   * `Lock`. Sends nothing before `acquire()` or `run()`.
   *
   * @throws LaneError `bad_argument` when the name or an option is not accepted.
   *
   * @example
   * const lock = client.lock('account-42', { ttl: '30s' });
   * const { acquired } = await lock.run(({ token }) => charge('account-42', token), { wait: '10s' });
   * if (!acquired) console.log('the account is busy, and was not charged');
   */
  lock(name: string, options: LockOptions): Lock {
    return new Lock(this.locks, name, 1, options);
  }

  /**
   * A semaphore: at most `limit` holders at a time, 1 to 1,024. All who use the name give the same limit.
   *
   * @example
   * const exports = client.semaphore('exports', 3, { ttl: '30s' });
   * const { acquired } = await exports.run(() => console.log('exporting'), { wait: '10s' });
   * if (!acquired) console.log('three exports are running already');
   */
  semaphore(name: string, limit: number, options: LockOptions): Lock {
    return new Lock(this.locks, name, limit, options);
  }

  /**
   * Settles messages. `completed` (or true) settles a message and everything before it in its partition; `failed` (or
   * false) returns it and charges a retry; `retry` returns it free of charge; `dlq` files it as a dead letter, and also
   * completes the unacked messages before it in its partition. With
   * `delayMs`, a returned message and its partition wait that long. A refusal of single messages is in the outcome, not thrown. Safe to repeat, and repeated like a push.
   *
   * @throws LaneError `bad_argument` when a message has no partitionId or transactionId, or the messages are of two
   * groups. `conflict` for a nack of a message that is already completed, as by the ack of a later one.
   *
   * @example
   * const { success, error } = await client.ack(message, 'failed', { error: 'card declined' });
   * if (!success) console.log(`the ack was refused: ${error}`);
   */
  ack(message: Ackable, status?: AckStatus | boolean, context?: AckContext): Promise<SingleAckOutcome>;
  ack(messages: readonly Ackable[], status?: AckStatus | boolean, context?: AckContext): Promise<AckOutcome>;
  async ack(
    messages: Ackable | readonly Ackable[],
    status: AckStatus | boolean = 'completed',
    context: AckContext = {},
  ): Promise<SingleAckOutcome | AckOutcome> {
    const isList = Array.isArray(messages);
    const list = isList ? [...(messages as readonly Ackable[])] : [messages as Ackable];
    const outcome = await ackMessages(this.context, list, status, context);
    if (isList) return outcome;
    const { error, ...fields } = outcome.results[0];
    return error === null ? fields : { ...fields, error };
  }

  /**
   * Extends leases to end at least `seconds` from now, in all partitions that they cover; never shortens one. One
   * request per lease. Throws only for an invalid argument: a failure is in the outcome.
   *
   * @example
   * const { success, newExpiresAt } = await client.renew(message, 120);
   */
  renew(lease: Ackable | string, seconds?: number): Promise<RenewOutcome>;
  renew(leases: readonly (Ackable | string)[], seconds?: number): Promise<RenewOutcome[]>;
  async renew(
    leases: Ackable | string | readonly (Ackable | string)[],
    seconds = 60,
  ): Promise<RenewOutcome | RenewOutcome[]> {
    const list = (Array.isArray(leases) ? leases : [leases]) as readonly (Ackable | string)[];
    const ids = new Set(list.map((lease) => (typeof lease === 'string' ? lease : (lease.leaseId ?? ''))));
    const outcomes = await Promise.all([...ids].map((id) => this.context.acks.renew(id, seconds)));
    return Array.isArray(leases) ? outcomes : outcomes[0];
  }

  /**
   * Sends all buffered messages, and resolves when each is stored or refused. A refusal goes to the push's `onError` or to
   * the log, and does not reject this call. While no broker responds, even at a wrong URL, it waits without a time limit.
   *
   * @example
   * await client.flushAllBuffers();
   */
  flushAllBuffers(): Promise<void> {
    return this.context.buffers.flushAll();
  }

  /**
   * Number and age of the buffered messages.
   *
   * @example
   * const { totalBufferedMessages } = client.getBufferStats();
   */
  getBufferStats(): BufferStats {
    return this.context.buffers.stats();
  }

  /**
   * Deletes a group from all queues, so that its next pop starts a new group. With `deleteMetadata` false, only its positions
   * are deleted, and the group starts again where it first started.
   *
   * @example
   * await client.deleteConsumerGroup('reports');
   */
  deleteConsumerGroup(group: string, deleteMetadata = true): Promise<GroupDeletion> {
    return this.admin.deleteConsumerGroup(group, deleteMetadata);
  }

  /**
   * Makes a registered group start from an ISO time wherever it has no position yet.
   *
   * @example
   * await client.updateConsumerGroupTimestamp('billing', '2026-01-31T12:00:00Z');
   */
  updateConsumerGroupTimestamp(group: string, timestamp: string): Promise<GroupStart> {
    return this.admin.updateConsumerGroupTimestamp(group, timestamp);
  }

  /**
   * Makes SIGINT and SIGTERM stop this client's consumers, and close it before the process ends. On by default.
   *
   * @example
   * client.enableGracefulShutdown();
   * client.disableGracefulShutdown();
   */
  enableGracefulShutdown(): void {
    this.#handlesSignals = true;
    this.#watchSignals();
  }

  /**
   * Makes SIGINT and SIGTERM end the process without closing this client.
   *
   * @example
   * client.disableGracefulShutdown();
   */
  disableGracefulShutdown(): void {
    this.#handlesSignals = false;
    signalHandlers.remove(this.#closeOnSignal);
  }

  /**
   * Ends the client in order: running handlers end and their messages are settled, unhandled messages are returned, functions that
   * run with a lock end, earlier pushes and other writes end, buffers are sent, and locks are released. Waits at most 25 s
   * (`closeTimeoutMillis`) for handlers, functions and writes,
   * and 30 s for buffers. Handlers that are still running after 20 s are told by their `signal`; the log names those that are cut off.
   * Their messages come again when their lease has ended. Later calls are refused with `closed`.
   *
   * @throws LaneError `closed` when messages were left in buffers that could not be sent in time.
   *
   * @example
   * const client = new LaneClient('http://127.0.0.1:6632');
   * await client.close();
   */
  close(): Promise<void> {
    if (this.context.staysOpen?.()) return this.#earlierCalls().then(async () => void (await this.flushAllBuffers()));
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /** As {@link close}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #close(): Promise<void> {
    if (this.#signalled !== null) await this.#signalled;
    await this.#endWork(this.#running);
    const buffers = [this.context.buffers, this.ephemeral];
    const sent = Promise.all(buffers.map((each) => each.close(bufferMillis)));
    await settledWithin(this.#earlierCalls(), this.#closesAtMs - performance.now());
    const unsent = await sent;
    const left = unsent.reduce((sum, count) => sum + count, 0);
    await this.locks.releaseAll();
    this.context.transport.close();
    signalHandlers.remove(this.#closeOnSignal);
    exitListeners.delete(this.#sayWhatIsLost);
    if (left === 0) return;
    throw new LaneError({ code: 'closed', message: `${counted(left, 'buffered message')} could not be sent in time` });
  }

  async #earlierCalls(): Promise<void> {
    // A call begins some microtasks after it was made.
    await new Promise<void>(afterTurn);
    await Promise.all([this.context.lanes.ended(), this.context.transport.calls.ended()]);
  }

  /** Producers go on, without buffering. */
  async #stopConsumers(): Promise<void> {
    if (this.#closing !== null) return;
    const sent = [this.context.buffers, this.ephemeral].map((each) => each.stopBuffering(bufferMillis));
    await this.#endWork(new Map(this.#running));
    this.context.transport.stopConsuming();
    await Promise.all(sent);
  }

  async #endWork(works: ReadonlyMap<Promise<void>, Work>): Promise<void> {
    const calmMillis = this.#closeTimeoutMillis * calmShare;
    const running = () => [...works].filter(([ended]) => this.#running.has(ended));
    this.#closesAtMs = performance.now() + this.#closeTimeoutMillis;
    for (const { stop } of works.values()) stop(this.#closesAtMs);
    await this.#workEnded(works, calmMillis);
    for (const [, { late }] of running()) late?.hurry?.();
    await this.#workEnded(works, this.#closeTimeoutMillis - calmMillis);
    for (const [ended, { late }] of running()) {
      late?.leave();
      this.#running.delete(ended);
      this.#hasCutOff = true;
    }
  }

  /** Resolves when the works have ended, or the time is over. */
  async #workEnded(works: ReadonlyMap<Promise<void>, Work>, millis: number): Promise<void> {
    if (works.size > 0) await settledWithin(Promise.all(works.keys()), millis);
  }

  /** Called at the first consumer or buffered push: before that, a signal loses nothing. */
  #watchSignals(): void {
    if (!this.#handlesSignals || this.#closing !== null || this.#signalled !== null) return;
    signalHandlers.add(this.#closeOnSignal, () => this.close().catch(() => {}));
  }

  #track(work: Work): () => void {
    this.#watchSignals();
    if (this.#closing !== null || (this.#signalled !== null && !work.outlivesSignal)) work.stop(this.#closesAtMs);
    let end!: () => void;
    const ended = new Promise<void>((resolve) => {
      end = resolve;
    });
    this.#running.set(ended, work);
    return () => {
      this.#running.delete(ended);
      end();
    };
  }
}
checkMethods(BrokerClient, signatures.BrokerClient);

async function settledWithin(work: Promise<unknown>, millis: number): Promise<void> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const deadline = new Promise<void>((resolve) => {
    timer = startTimer(resolve, Math.max(0, millis));
  });
  await Promise.race([work, deadline]);
  clearTimeout(timer);
}
