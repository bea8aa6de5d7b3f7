/** The messages of one pop under their lease: calls the handler, and turns its outcome into acks. */
import type { WireMessage } from '@lanemq/protocol';
import { discard } from '../discard.ts';
import { isLaneError } from '../errors.ts';
import { errorText } from '../log.ts';
import type { AsyncContext } from '../transport/async-context.ts';
import { ackItem } from './ack.ts';
import { BatchAcks } from './batch-acks.ts';
import type { BatchHandler, ConsumeCallbacks, ConsumerJob, MessageHandler } from './consumer.ts';
import type { ConsumerVoice } from './consumer-voice.ts';
import type { Fetched } from './fetcher.ts';
import type { HandlerWatch } from './handler-watch.ts';
import type { HandlerContext } from './handling.ts';
import { Lease } from './lease.ts';
import { Message } from './message.ts';
import { readMessage, readValid } from './pop.ts';
import { type OutgoingAck, withResult } from './results.ts';
import { beginDelay, type DelayNack, isRetryLater } from './retry-later.ts';
import { Settler } from './settler.ts';

/**
 * Thrown for the message that a `messages()` loop leaves behind. `unseen`: the loop has not received it. `stopped`: its signal
 * has ended the loop. `left`: a throw, `break` or `return` has, which an iterator cannot tell apart.
 */
export class LoopEnd extends Error {
  readonly how: 'unseen' | 'stopped' | 'left';

  constructor(how: LoopEnd['how']) {
    super('the messages() loop was left before it had finished this message');
    this.how = how;
  }
}

/** State that a consumer shares with its deliveries. */
export interface ConsumerState {
  isStopped: boolean;
  /** True when running handlers were told that the client closes. */
  isHurried: boolean;
  /** Until when the closing client waits for handlers. */
  closesAtMs: number;
  /** Messages that `limit` still allows to begin. */
  left: number;
  /** For each call of the application's code. */
  readonly freshContext: AsyncContext;
}

/** After so many milliseconds without a confirmed ack, handling waits for the acks under way. */
const unconfirmedMillisMax = 500;
/** Time from the last moment at which a closing client waits for a handler to the earliest end of its lease. */
const leaseRestMillis = 10_000;

export class Delivery<T> {
  readonly lease: Lease;
  readonly settler: Settler;
  readonly #job: ConsumerJob<T>;
  readonly #state: ConsumerState;
  readonly #voice: ConsumerVoice;
  readonly #fetched: Fetched;
  #heldAcks: ReadonlyMap<WireMessage, OutgoingAck> | null = null;

  constructor(job: ConsumerJob<T>, state: ConsumerState, voice: ConsumerVoice, fetched: Fetched) {
    const { context, target, settings } = job;
    const { messages: wire, partitions, askedAtMs, leaseMillis } = fetched;
    this.#job = job;
    this.#state = state;
    this.#voice = voice;
    this.#fetched = fetched;
    this.lease = new Lease(context, {
      leaseId: wire[0].leaseId,
      partitionIds: partitions.map(([{ partitionId }]) => partitionId),
      askedAtMs,
      lengthMillis: leaseMillis,
      renews: settings.renewLease,
      intervalMillis: settings.renewIntervalMillis,
      progressTtlSeconds: settings.results?.ttlSeconds,
      abortsOnCancel: settings.abortsOnCancel,
      confirmsStarts: job.options.confirmsStarts,
      keeper: job.options.keeper,
      isNeeded: () => !state.isStopped,
      neededMillis: () => state.closesAtMs + leaseRestMillis - performance.now(),
      onLost: (reason, lost) => {
        const messages = wire.filter(({ partitionId }) => lost.includes(partitionId));
        // After `close`, there are none.
        if (messages.length > 0) this.#voice.leaseLost(reason, messages);
      },
    });
    this.settler = new Settler(context, target, this.lease, {
      namesEach: Boolean(job.settings.results),
      onFailed: (failed) => this.#voice.failed(failed),
      onTrouble: (error, messages) => this.#voice.ackDelayed(error, messages),
      isPatient: () => !state.isStopped,
    });
  }

  /** Called when the handlers have ended, and their acks are answered. */
  close(): void {
    this.lease.close();
    discard(this.#fetched.messages);
    this.#fetched.partitions.forEach(discard);
  }

  /** True when the next message has to wait for the acks under way. */
  get isUnconfirmed(): boolean {
    return performance.now() - this.settler.confirmedAtMs > unconfirmedMillisMax;
  }

  /** Returns messages that no handler has seen, unless their partition is lost or released. */
  giveBack(messages: readonly WireMessage[]): void {
    const { lease, settler } = this;
    settler.giveBackUnhandled(
      messages.filter(({ partitionId }) => lease.needsReturn(partitionId) && !lease.isReleased(partitionId)),
    );
  }

  /** Passes the messages to one call of the handler. */
  async handleBatch(wire: readonly WireMessage[], watch: HandlerWatch): Promise<void> {
    const { lease, settler } = this;
    const { context, schema, target, handler, callbacks } = this.#job;
    if (lease.isDoubtful) await lease.confirm();
    const mayBeRevoked = this.#fetched.partitions.some(([first]) => lease.mayBeRevoked(first, target.queue));
    const barred = mayBeRevoked ? await this.#barredIn(wire) : null;
    const isHeld = ({ partitionId }: WireMessage): boolean => !lease.isLost(partitionId) && !barred?.has(partitionId);
    const held = lease.hasLost || barred !== null ? wire.filter(isHeld) : wire;
    if (held !== wire) this.giveBack(wire.filter((message) => !isHeld(message)));
    const taken = this.#state.isStopped ? [] : held.slice(0, this.#state.left);
    this.#state.left -= taken.length;
    const { valid, messages, refused } = await readValid<T>(context, schema, taken, target.queue);
    try {
      if (messages.length > 0) {
        if (this.#acksItself() && context.conventions.isOutspoken) {
          lease.batchAcks = new BatchAcks(valid, (message) => lease.sentAck(message) !== undefined);
          this.#heldAcks = lease.batchAcks.held;
        }
        const result = await this.#call(watch, valid, (handling) => (handler as BatchHandler<T>)(messages, handling));
        if (this.#acksItself()) {
          await this.#tell('onSuccess', messages, result, valid);
          const results = this.#resultsOf(valid, result);
          const left = await leftToConsumer(valid, lease);
          if (!this.#job.settings.results && !this.#heldAcks?.size) settler.completeAll(left);
          else this.#settle(left, (message) => this.#complete(message, results?.get(message)));
        } else await this.#fresh(() => callbacks.onSuccess?.(messages, result));
      }
    } catch (error) {
      await this.#failed(error, valid, messages);
    }
    // After the handled messages: acks of one lease are sent in the order of the partition.
    for (const { wire, error } of refused) await this.#failed(error, [wire], []);
    await settler.flushed();
    this.giveBack(held.slice(taken.length));
    discard(taken);
  }

  /**
   * Handles the messages of one partition in order, and resolves with the number begun. Those not begun by `untilMs` are
   * returned, unless the application acks: a return would also redeliver what it has handled and not yet acked.
   */
  async handleEach(messages: readonly WireMessage[], watch: HandlerWatch, untilMs: number): Promise<number> {
    const { lease, settler } = this;
    const { context, schema, target, handler, callbacks } = this.#job;
    const state = this.#state;
    const acksItself = this.#acksItself();
    let begun = 0;
    for (const wire of messages) {
      if (this.isUnconfirmed) await settler.flushed();
      if (lease.isDoubtful) await lease.confirm();
      if (lease.mayBeRevoked(wire, target.queue) && !(await this.#mayStart(wire))) break;
      if (state.isStopped || state.left <= 0 || lease.isLost(wire.partitionId)) break;
      if (begun > 0 && acksItself && performance.now() > untilMs) break;
      begun += 1;
      if (acksItself && lease.isCancelled(wire)) {
        this.#complete(wire, undefined);
        continue;
      }
      state.left -= 1;
      const read: Message<T>[] = [];
      try {
        const message =
          schema === null
            ? new Message<T>(context, wire, wire.data as T, target.queue)
            : await readMessage<T>(context, schema, wire, target.queue);
        read.push(message);
        const result = await this.#call(watch, [wire], (handling) => (handler as MessageHandler<T>)(message, handling));
        if (callbacks.onSuccess !== undefined) {
          if (acksItself) await this.#tell('onSuccess', message, result, [wire]);
          else await this.#fresh(() => callbacks.onSuccess?.(message, result));
        }
        const programAck = lease.hasProgramAcks ? await lease.programAck(wire) : null;
        if (programAck === null && acksItself) this.#complete(wire, result);
        if (programAck !== null && programAck !== 'completed') break;
      } catch (error) {
        await this.#failed(error, [wire], read);
        const isLeftToProgram = this.#hasCallbacks() && !acksItself && !isRetryLater(error);
        if (isLeftToProgram || (await lease.programAck(wire)) !== null) break;
        // The ack of the failure returns the rest.
        return begun;
      }
    }
    if (begun < messages.length) this.giveBack(messages.slice(begun));
    return begun;
  }

  async #mayStart(message: WireMessage): Promise<boolean> {
    for (;;) {
      const answer = this.lease.mayStart(message);
      if (typeof answer === 'boolean') return answer;
      await answer;
    }
  }

  /** The partitions with a message that must not begin. */
  async #barredIn(messages: readonly WireMessage[]): Promise<Set<string>> {
    const barred = new Set<string>();
    for (const message of messages) if (!(await this.#mayStart(message))) barred.add(message.partitionId);
    return barred;
  }

  /** Acks the messages in order, by `otherwise` unless the handler has made an ack that was held. */
  #settle(messages: readonly WireMessage[], otherwise: (message: WireMessage) => void): void {
    for (const message of messages) {
      const held = this.#heldAcks?.get(message);
      if (held === undefined) otherwise(message);
      else this.settler.complete(message, held);
    }
  }

  #complete(message: WireMessage, result: unknown): void {
    const { context, settings, options } = this.#job;
    const item = ackItem(message, 'completed');
    // The task worker has encoded and measured its result itself.
    const isChecked = options.confirmsStarts;
    this.settler.complete(
      message,
      settings.results ? withResult(context.log, item, result, settings.results, isChecked) : item,
    );
  }

  /** The handler of a batch returns an array with the result of each message. */
  #resultsOf(messages: readonly WireMessage[], returned: unknown): Map<WireMessage, unknown> | undefined {
    const { context, settings } = this.#job;
    if (!settings.results || returned === undefined || returned === null) return undefined;
    if (Array.isArray(returned) && returned.length === messages.length) {
      return new Map(messages.map((message, index) => [message, returned[index]]));
    }
    const text = 'results were not stored: return an array with one for each message of the batch, or use each()';
    context.log.error('result.dropped', text, { messages: messages.length });
    return undefined;
  }

  async #failed(error: unknown, wire: readonly WireMessage[], messages: readonly Message<T>[]): Promise<void> {
    const { lease, settler } = this;
    if (isRetryLater(error)) {
      const { context, target } = this.#job;
      const delays = new Map<string, Promise<DelayNack>>();
      for (const each of wire)
        if (!delays.has(each.partitionId))
          delays.set(each.partitionId, beginDelay(context, { queue: target.queue as string, ...each }, error));
      const nacks = await Promise.all(delays.values());
      const delayMs = Math.max(...nacks.map((nack) => nack.delayMs));
      const reason = nacks.find((nack) => nack.error !== error.message)?.error ?? error.message;
      const held = wire.filter(({ partitionId }) => !lease.isLost(partitionId));
      this.#settle(await leftToConsumer(held, lease), (message) => settler.defer(message, delayMs, reason));
      return;
    }
    const isClosing = this.#state.isHurried || (this.#state.isStopped && isLaneError(error, 'closed'));
    const how = error instanceof LoopEnd ? error.how : null;
    if (
      how === 'left' &&
      this.#state.closesAtMs === Number.POSITIVE_INFINITY &&
      !(await this.#followsUnacked(wire[0]))
    ) {
      for (const message of await leftToConsumer(wire, lease)) settler.fail(message, (error as LoopEnd).message);
      return;
    }
    if (how !== null || isClosing || wire.every((message) => lease.isCancelled(message))) {
      if (how !== 'unseen') settler.giveBack(wire);
      else settler.giveBackUnhandled(wire);
      return;
    }
    const { callbacks, settings } = this.#job;
    this.#voice.threw(error, wire);
    const handled = settings.each ? messages[0] : messages;
    // The program never saw a payload that the schema refuses, and so cannot ack it.
    const isRefused = messages.length === 0;
    // It fails in a later delivery, once the earlier ones are acked. A return now would end the lease that their acks need.
    if (isRefused && (await this.#followsUnacked(wire[0]))) this.#voice.leftUnacked(error, wire);
    else if (this.#acksItself() || isRefused) {
      if (!isRefused) await this.#tell('onError', handled, error, wire);
      // A handler may have thrown because its lease was lost: its message has not failed.
      const lost = wire.filter(({ partitionId }) => lease.isLost(partitionId));
      this.#voice.failed(lost.map((message) => ({ message, error: errorText(error), result: 'lost' })));
      settler.giveBack(lost.filter(({ partitionId }) => lease.needsReturn(partitionId)));
      const held = wire.filter((message) => !lost.includes(message));
      this.#settle(await leftToConsumer(held, lease), (message) => settler.fail(message, errorText(error)));
    } else if (callbacks.onError !== undefined) await this.#fresh(() => callbacks.onError?.(handled, error));
    else this.#voice.leftUnacked(error, wire);
  }

  /** True if the program has yet to ack an earlier message of the partition. A last failure would make the broker skip that one. */
  async #followsUnacked(message: WireMessage): Promise<boolean> {
    const { messages } = this.#fetched;
    const earlier = messages.slice(0, messages.indexOf(message));
    const previous = earlier.filter(({ partitionId }) => partitionId === message.partitionId).at(-1);
    return !this.#acksItself() && previous !== undefined && (await this.lease.programAck(previous)) !== 'completed';
  }

  /** Calls `onSuccess` or `onError` of a consumer that acks by itself: an error in them changes no ack. */
  async #tell(
    name: keyof ConsumeCallbacks<T>,
    handled: Message<T> | readonly Message<T>[],
    outcome: unknown,
    wire: readonly WireMessage[],
  ): Promise<void> {
    try {
      await this.#fresh(() => this.#job.callbacks[name]?.(handled, outcome));
    } catch (error) {
      this.#voice.callbackThrew(name, error, wire);
    }
  }

  /** False: the program acks the handled messages. */
  #acksItself(): boolean {
    const { context, settings } = this.#job;
    return settings.autoAck && !(context.conventions.callbacksAck && this.#hasCallbacks());
  }

  #hasCallbacks(): boolean {
    const { callbacks } = this.#job;
    return callbacks.onSuccess !== undefined || callbacks.onError !== undefined;
  }

  async #call(
    watch: HandlerWatch,
    wire: readonly WireMessage[],
    run: (handling: HandlerContext) => unknown,
  ): Promise<unknown> {
    const handling = this.lease.begin(wire);
    watch.begin(wire);
    try {
      return await this.#fresh(() => this.#traced(wire, () => run(handling)));
    } finally {
      this.lease.batchAcks = null;
      watch.end();
      const reported = this.lease.finish(handling);
      if (reported !== undefined) await reported;
    }
  }

  #fresh(run: () => unknown): unknown {
    return this.#state.freshContext.runInAsyncScope(run);
  }

  #traced(wire: readonly WireMessage[], run: () => unknown): unknown {
    const { context, target } = this.#job;
    return context.tracing === null ? run() : context.tracing.process(target, wire, run);
  }
}

/** Messages that the consumer has to ack: the program has neither acked them nor released their partition. */
async function leftToConsumer(messages: readonly WireMessage[], lease: Lease): Promise<readonly WireMessage[]> {
  if (!lease.hasProgramAcks) return messages;
  const programAcks = await Promise.all(messages.map((message) => lease.programAck(message)));
  if (programAcks.every((status) => status === null)) return messages;
  return messages.filter(({ partitionId }, index) => programAcks[index] === null && !lease.isReleased(partitionId));
}
