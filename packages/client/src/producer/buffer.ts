/**
 * Pushes collected by the client in one buffer per queue. A request holds messages of all partitions of its queue, and
 * of no other queue: the broker refuses a whole request when a queue in it is full or lacks its key.
 *
 * Guarantees:
 * - one request of a buffer travels at a time, so messages are stored in the order in which they were added;
 * - a batch that failed stays in front and is sent again after a pause, with the same transactionIds;
 * - when the broker refuses a request for its content, smaller requests follow until the message to blame is alone:
 *   only that message is given up, and its push is told;
 * - a proxy's response counts as an outage, unless the proxy refuses a request both before and after it passes an empty one;
 * - at `maxSize` messages an add waits for room, so memory is bounded while the broker is unreachable.
 */

import type { PushResult } from '@lanemq/protocol';
import { counted, type Ticket, Tickets } from '@lanemq/protocol';
import { BUFFER_DEFAULTS } from '../defaults.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { startTimer } from '../host.ts';
import { errorText, type Log } from '../log.ts';
import { type AsyncContext, currentContext, sharedContext } from '../transport/async-context.ts';
import { isAboutContent } from '../transport/merger.ts';
import { contentStatuses, isFromProxy } from '../transport/proxy-responses.ts';
import { abortedError, closedError, isOutage, pause, type Transport } from '../transport/transport.ts';
import { FullAccounts, fullAccountOf } from './full-accounts.ts';
import { type OutgoingItem, type PushCallbacks, report } from './push.ts';

/** Options of a buffer. Numbers of 0 or less count as not given. */
export interface BufferOptions {
  /** Messages that make a request full; a full request is sent at once. Default 100; may be `Infinity`. */
  readonly messageCount?: number;
  /** Milliseconds after which a request is sent although it is not full. Default 1,000; may be `Infinity`. */
  readonly timeMillis?: number;
  /** Most messages in the buffer, or `Infinity`; further adds wait for room. Default 4 × `messageCount`, at least `messageCount`. */
  readonly maxSize?: number;
  /** Pause in milliseconds after a request that failed. Default 250. */
  readonly retryDelayMillis?: number;
}

/** State of the buffers of a client. */
export interface BufferStats {
  /** Buffers that hold messages. */
  readonly activeBuffers: number;
  /** Messages in all buffers. */
  readonly totalBufferedMessages: number;
  /** Age of the oldest buffered message in milliseconds; 0 when all buffers are empty. */
  readonly oldestBufferAge: number;
  /** Requests that were answered. */
  readonly flushesPerformed: number;
}

interface PushRoute {
  readonly transport: Transport;
  readonly path: string;
  /** Sends items and resolves with a result for each. */
  readonly send: (items: readonly OutgoingItem[], signal: AbortSignal) => Promise<PushResult[]>;
}

interface Entry {
  readonly outgoing: OutgoingItem;
  readonly callbacks: PushCallbacks;
  /** Of the push, for its callbacks. */
  readonly context: AsyncContext;
  readonly addedAtMs: number;
  /** The number of entries that were added before it. */
  readonly sequence: number;
}

type Limits = Required<BufferOptions>;

const waitingSaidEveryMillis = 30_000;

export class BufferManager {
  readonly #buffers = new Map<string, MessageBuffer>();
  readonly #route: PushRoute;
  readonly #log: Log;
  readonly #onAdd: () => void;
  /** Pushes that were called and are not in their buffer yet. */
  readonly #coming = new Set<Promise<void>>();
  #isClosed = false;
  /** Set by `stopBuffering`. */
  #sendWithinMillis: number | null = null;

  /** `onAdd` is called before messages are buffered. */
  constructor(route: PushRoute, log: Log, onAdd: () => void) {
    this.#route = route;
    this.#log = log;
    this.#onAdd = onAdd;
  }

  /**
   * Makes flushes and `close` wait for a push, which calls the returned function when it has added its messages or
   * failed.
   */
  expect(): () => void {
    let came!: () => void;
    const coming = new Promise<void>((resolve) => {
      came = resolve;
    });
    this.#coming.add(coming);
    return () => {
      this.#coming.delete(coming);
      came();
    };
  }

  /** Resolves when all items have room in their buffer. The first add to a buffer fixes its options. */
  async add(
    queue: string,
    items: readonly OutgoingItem[],
    options: BufferOptions,
    callbacks: PushCallbacks,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    if (this.#isClosed) throw closedError();
    if (items.length === 0) return;
    this.#onAdd();
    let buffer = this.#buffers.get(queue);
    if (buffer === undefined) {
      buffer = new MessageBuffer(queue, this.#route, this.#log, limitsOf(options));
      this.#buffers.set(queue, buffer);
    }
    const added = buffer.add(items, callbacks, signal);
    if (this.#sendWithinMillis === null) return await added;
    const [, isSent] = await Promise.all([added, buffer.sendNow(this.#sendWithinMillis)]);
    if (!isSent) throw closedError(true);
  }

  /**
   * For a process that may exit at any moment: sends what is buffered, and makes each later add wait until its messages
   * are sent. A buffer that needs longer than `deadlineMillis` is closed, so that its retries let the process end.
   */
  async stopBuffering(deadlineMillis: number): Promise<void> {
    this.#sendWithinMillis = deadlineMillis;
    await Promise.all([...this.#buffers.values()].map((buffer) => buffer.sendNow(deadlineMillis)));
  }

  /** Resolves when every message now in the buffer is stored or reported as refused. */
  async flush(queue: string): Promise<void> {
    await Promise.all(this.#coming);
    await this.#buffers.get(queue)?.flush();
  }

  /** Resolves when the messages of these partitions that are now in the buffer are stored or refused. */
  async flushPartitions(queue: string, includes: (partition: string) => boolean): Promise<void> {
    await this.#buffers.get(queue)?.flushPartitions(includes);
  }

  /** Lets the queue's buffer go on beside its running callback, which may be about to wait for pushes that need room. */
  leaveCallback(queue: string): void {
    this.#buffers.get(queue)?.leaveCallback();
  }

  /** False if the queue's buffer is sure to have no message of these partitions. */
  holds(queue: string, includes: (partition: string) => boolean = () => true): boolean {
    return this.#buffers.get(queue)?.holds(includes) === true;
  }

  async flushAll(): Promise<void> {
    await Promise.all(this.#coming);
    await Promise.all([...this.#buffers.values()].map((buffer) => buffer.flush()));
  }

  /**
   * Refuses further adds, and sends the buffered messages within `deadlineMillis`. Resolves with the number left
   * unsent.
   */
  async close(deadlineMillis: number): Promise<number> {
    let timer: ReturnType<typeof setTimeout> | undefined;
    const deadline = new Promise<void>((resolve) => {
      timer = startTimer(resolve, deadlineMillis);
    });
    await Promise.race([Promise.all(this.#coming), deadline]);
    clearTimeout(timer);
    this.#isClosed = true;
    const left = await Promise.all([...this.#buffers.values()].map((buffer) => buffer.close(deadlineMillis)));
    return left.reduce((sum, count) => sum + count, 0);
  }

  /** Logs the buffered messages as lost: for a process that exits without `close`. */
  sayWhatIsLost(): void {
    for (const buffer of this.#buffers.values()) buffer.sayWhatIsLost();
  }

  stats(): BufferStats {
    const buffers = [...this.#buffers.values()];
    const nowMs = performance.now();
    const oldestAtMs = Math.min(nowMs, ...buffers.map((buffer) => buffer.oldestAtMs ?? nowMs));
    return {
      activeBuffers: buffers.filter((buffer) => buffer.size > 0).length,
      totalBufferedMessages: buffers.reduce((sum, buffer) => sum + buffer.size, 0),
      oldestBufferAge: nowMs - oldestAtMs,
      flushesPerformed: buffers.reduce((sum, buffer) => sum + buffer.flushes, 0),
    };
  }
}

class MessageBuffer {
  readonly #queue: string;
  readonly #route: PushRoute;
  readonly #log: Log;
  readonly #limits: Limits;
  #entries: Entry[] = [];
  readonly #fullAccounts = new FullAccounts();
  readonly #end = new AbortController();
  /** Messages added and sent so far; up to `#flushTo`, messages are sent without waiting for a full request. */
  #added = 0;
  #flushTo = 0;
  /** Adds that find no room wait in one lane, since all partitions share that room. */
  readonly #entrance = new Tickets();
  #partitionFlushes = 0;
  #roomWaiter: (() => void) | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  /** A batch that may be stored. It is sent again as it was, so that it keeps its idempotency key. */
  #unconfirmed: { readonly batch: readonly Entry[]; readonly items: readonly OutgoingItem[] } | null = null;
  /** A proxy refused the latest batch, and then passed an empty push. */
  #suspectsContent = false;
  #draining: Promise<void> | null = null;
  #sending: Promise<void> | null = null;
  /** Set while a callback runs: lets the buffer go on without waiting for it. */
  #leaveCallback: (() => void) | null = null;
  /** Most messages of the next request; fewer than `messageCount` while a refused message is searched for. */
  #batchMax: number;
  #saidWaitingAtMs = Number.NEGATIVE_INFINITY;
  flushes = 0;

  constructor(queue: string, route: PushRoute, log: Log, limits: Limits) {
    this.#queue = queue;
    this.#batchMax = limits.messageCount;
    this.#route = route;
    this.#log = log;
    this.#limits = limits;
  }

  /** All entries with a lower sequence number have left the buffer. */
  get #sent(): number {
    return this.#entries[0]?.sequence ?? this.#added;
  }

  get size(): number {
    return this.#entries.length;
  }

  get oldestAtMs(): number | undefined {
    return this.#entries[0]?.addedAtMs;
  }

  async add(items: readonly OutgoingItem[], callbacks: PushCallbacks, signal: AbortSignal | undefined): Promise<void> {
    const entrance = this.#entrance;
    const context = currentContext();
    const mustWait = this.#lastAdd !== undefined || this.#entries.length + items.length > this.#limits.maxSize;
    const ticket = mustWait ? entrance.place(entrance.open('alone'), this.#queue, '') : null;
    try {
      if (ticket !== null) await entrance.turn(ticket);
      for (const outgoing of items) {
        if (this.#entries.length >= this.#limits.maxSize) await this.#room(signal);
        if (this.#end.signal.aborted) throw closedError();
        if (signal?.aborted) throw abortedError();
        this.#entries.push({ outgoing, callbacks, context, addedAtMs: performance.now(), sequence: this.#added });
        this.#added += 1;
        this.#wake();
      }
    } finally {
      if (ticket !== null) entrance.end(ticket);
    }
  }

  /** The ticket of the latest add that waits for room. */
  get #lastAdd(): Ticket | undefined {
    return this.#entrance.last(this.#queue, '');
  }

  #earlierAdds(): Promise<void> | undefined {
    return this.#lastAdd && this.#entrance.endOf(this.#lastAdd);
  }

  leaveCallback(): void {
    this.#leaveCallback?.();
  }

  holds(includes: (partition: string) => boolean): boolean {
    return this.#lastAdd !== undefined || this.#entries.some(({ outgoing }) => includes(outgoing.item.partition));
  }

  async flush(): Promise<void> {
    // Earlier adds that the program did not await take their room first.
    await this.#earlierAdds();
    this.#flushTo = this.#added;
    this.#wake();
    while (this.#draining !== null && this.#sent < this.#flushTo) await this.#draining;
  }

  async flushPartitions(includes: (partition: string) => boolean): Promise<void> {
    const isIncluded = ({ outgoing }: Entry): boolean => includes(outgoing.item.partition);
    const target = (this.#entries.findLast(isIncluded)?.sequence ?? -1) + 1;
    const isLeft = (): boolean => (this.#entries.find(isIncluded)?.sequence ?? target) < target;
    this.#flushTo = Math.max(this.#flushTo, target);
    this.#wake();
    // The caller may be that callback.
    if (isLeft()) this.#leaveCallback?.();
    this.#partitionFlushes += 1;
    try {
      while (isLeft() && !this.#end.signal.aborted) await this.#sending;
    } finally {
      this.#partitionFlushes -= 1;
    }
  }

  /** Resolves when the messages added so far are sent. False: that took too long, and the buffer is closed. */
  async sendNow(deadlineMillis: number): Promise<boolean> {
    // The next batch waits for the running callback, which may be the caller.
    const mayWait = this.#leaveCallback === null;
    let closed: Promise<number> | undefined;
    const timer = startTimer(() => {
      closed = this.close(0);
    }, deadlineMillis);
    await this.#earlierAdds();
    const target = this.#added;
    this.#flushTo = target;
    this.#wake();
    while (mayWait && this.#sent < target && !this.#end.signal.aborted) await this.#sending;
    clearTimeout(timer);
    await closed;
    return !mayWait || this.#sent >= target;
  }

  async close(deadlineMillis: number): Promise<number> {
    const timer = startTimer(() => {
      this.#end.abort();
      this.#roomWaiter?.();
    }, deadlineMillis);
    await this.flush();
    clearTimeout(timer);
    clearTimeout(this.#timer);
    this.#end.abort();
    this.#roomWaiter?.();
    this.sayWhatIsLost();
    const left = this.#entries.splice(0);
    await this.#giveUp(left, closedError());
    return left.length;
  }

  sayWhatIsLost(): void {
    const messages = this.#entries.length;
    if (messages === 0) return;
    const text =
      `${counted(messages, 'buffered message')} of ${this.#queue} may be lost: the broker did not respond before ` +
      'shutdown';
    this.#log.error('buffer.lost', text, { queue: this.#queue, messages });
  }

  async #room(signal: AbortSignal | undefined): Promise<void> {
    await new Promise<void>((resolve) => {
      const wake = () => {
        signal?.removeEventListener('abort', wake);
        this.#roomWaiter = null;
        resolve();
      };
      this.#roomWaiter = wake;
      signal?.addEventListener('abort', wake, { once: true });
    });
  }

  /** Sends when a request is full or a flush was asked for; otherwise starts the timer of the next request. */
  #wake(): void {
    if (this.#draining !== null) return;
    if (this.#isDue()) {
      clearTimeout(this.#timer);
      this.#timer = undefined;
      this.#draining = sharedContext.runInAsyncScope(() => this.#drain());
    } else if (this.#entries.length > 0) {
      this.#timer ??= startTimer(() => {
        this.#timer = undefined;
        this.#flushTo = this.#added;
        this.#wake();
      }, this.#limits.timeMillis);
    }
  }

  #isDue(): boolean {
    return (
      this.#entries.length >= this.#limits.messageCount || (this.#entries.length > 0 && this.#sent < this.#flushTo)
    );
  }

  async #drain(): Promise<void> {
    while (this.#isDue() && !this.#end.signal.aborted) {
      this.#sending = this.#sendBatch();
      await this.#sending;
    }
    this.#draining = null;
    if (!this.#end.signal.aborted) this.#wake();
  }

  async #sendBatch(): Promise<void> {
    const { messageCount, retryDelayMillis } = this.#limits;
    const batch = this.#unconfirmed?.batch ?? batchOf(this.#entries, this.#batchMax, this.#fullAccounts.admission());
    const items = this.#unconfirmed?.items ?? batch.map((entry) => entry.outgoing);
    const partitions = items.map(({ item }) => item.partition);
    const suspectsContent = this.#suspectsContent;
    this.#unconfirmed = null;
    this.#suspectsContent = false;
    if (batch.length === 0) return await pause(retryDelayMillis, this.#end.signal).catch(() => {});
    try {
      const results = await this.#route.send(items, this.#end.signal);
      this.flushes += 1;
      this.#batchMax = Math.min(messageCount, this.#batchMax * 2);
      this.#fullAccounts.accepted(partitions, messageCount);
      // The messages of a partition may exceed the broker's largest log entry although each of them fits.
      const isRefused = (index: number): boolean => results[index].status === 'error';
      const isSplit = batch.filter((_, index) => isRefused(index)).length > 1;
      if (isSplit) this.#batchMax = Math.ceil(batch.length / 2);
      const isDone = (_: unknown, index: number): boolean => !(isSplit && isRefused(index));
      const done = batch.filter(isDone);
      if (done.length > 0) this.#remove(done);
      await this.#report(done, results.filter(isDone));
    } catch (error) {
      if (this.#end.signal.aborted) return;
      const account = fullAccountOf(error, this.#queue);
      if (account !== null && partitions.some((each) => each.startsWith(account))) {
        if (!this.#fullAccounts.refused(account, partitions, retryDelayMillis))
          this.#batchMax = Math.ceil(batch.length / 2);
        this.#sayItWaits(error as LaneError);
      } else if (error instanceof LaneError && error.retriable) {
        // The batch may be larger than the backlog limit, and would then never fit.
        if (error.code === 'queue_full') this.#batchMax = Math.ceil(batch.length / 2);
        if (error.outcomeUnknown && isOutage(error)) this.#unconfirmed = { batch, items };
        this.#sayItWaits(error);
        await pause(retryDelayMillis, this.#end.signal).catch(() => {});
      } else if (isFromProxy(error) && !(suspectsContent && mayBeFirewall(error))) {
        this.#sayItWaits(error as LaneError);
        await pause(retryDelayMillis, this.#end.signal).catch(() => {});
        this.#suspectsContent = mayBeFirewall(error) && (await passesEmptyPush(this.#route, this.#end.signal));
      } else if (batch.length > 1 && (isAboutContent(error) || isFromProxy(error))) {
        // The broker stored nothing of the batch.
        this.#batchMax = Math.ceil(batch.length / 2);
      } else {
        this.#remove(batch);
        await this.#giveUp(batch, error);
      }
    }
  }

  #sayItWaits({ message: error }: LaneError): void {
    const nowMs = performance.now();
    if (nowMs - this.#saidWaitingAtMs < waitingSaidEveryMillis) return;
    this.#saidWaitingAtMs = nowMs;
    const messages = this.#entries.length;
    const text = `waiting for the broker to accept ${counted(messages, 'buffered message')} of ${this.#queue}: ${error}`;
    this.#log.warn('buffer.waits', text, { queue: this.#queue, messages, error });
  }

  #remove(batch: readonly Entry[]): void {
    if (batch.at(-1) === this.#entries[batch.length - 1]) this.#entries.splice(0, batch.length);
    else {
      const sent = new Set(batch);
      this.#entries = this.#entries.filter((entry) => !sent.has(entry));
    }
    this.#roomWaiter?.();
  }

  async #report(batch: readonly Entry[], results: readonly PushResult[]): Promise<void> {
    for (const [callbacks, indexes] of byCallbacks(batch)) {
      const items = indexes.map((index) => batch[index].outgoing.item);
      const own = indexes.map((index) => results[index]);
      await this.#told(batch[indexes[0]].context, async () => {
        // `onSuccess` was called when the messages were buffered.
        const refusal = await report(items, own, { ...callbacks, onSuccess: () => {} });
        if (refusal !== null && callbacks.onError === undefined) throw refusal;
      });
    }
  }

  async #giveUp(batch: readonly Entry[], error: unknown): Promise<void> {
    if (batch.length === 0) return;
    const fault = error instanceof LaneError ? error : new LaneError({ code: 'network', message: String(error) });
    for (const [callbacks, indexes] of byCallbacks(batch)) {
      await this.#told(batch[indexes[0]].context, async () => {
        if (callbacks.onError === undefined) throw fault;
        await callbacks.onError(
          indexes.map((index) => batch[index].outgoing.item),
          fault,
        );
      });
    }
  }

  /**
   * Runs the callbacks of a buffered push. Nobody awaits that push any more, so errors without a callback are logged.
   */
  async #told(context: AsyncContext, tell: () => Promise<void>): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#leaveCallback = resolve;
      void this.#runCallback(context, tell).then(resolve);
      // The callback may make a call that waits for the one which is flushing.
      if (this.#partitionFlushes > 0) resolve();
    });
    this.#leaveCallback = null;
  }

  async #runCallback(context: AsyncContext, tell: () => Promise<void>): Promise<void> {
    try {
      await context.runInAsyncScope(tell);
    } catch (error) {
      const queue = this.#queue;
      // Messages left at the end were logged as lost already.
      if (isLaneError(error, 'closed')) return;
      const text = `buffered messages of ${queue} were refused and are not stored: ${errorText(error)}`;
      this.#log.error('buffer.refused', text, { queue, error: errorText(error) });
    }
  }
}

/** True if a broker responds to a push without messages, even with a refusal. */
function passesEmptyPush({ transport, path }: PushRoute, signal: AbortSignal): Promise<boolean> {
  return transport.send({ method: 'POST', path, body: { items: [] }, attempts: 1, hasKey: false, signal }).then(
    () => true,
    (error: LaneError) => !error.retriable && !isFromProxy(error),
  );
}

function mayBeFirewall(error: unknown): boolean {
  return error instanceof LaneError && (error.status === 200 || contentStatuses.includes(error.status));
}

/** The first entries that can share a request. The broker deduplicates within one, even without a dedup window. */
function batchOf(entries: readonly Entry[], countMax: number, admits: (partition: string) => boolean): Entry[] {
  const ids = new Set<string>();
  const batch: Entry[] = [];
  for (const entry of entries) {
    const { item, hasGeneratedId } = entry.outgoing;
    const id = hasGeneratedId || !item.transactionId ? null : `${item.partition} ${item.transactionId}`;
    if (batch.length === countMax || (id !== null && ids.has(id))) break;
    if (!admits(item.partition)) continue;
    if (id !== null) ids.add(id);
    batch.push(entry);
  }
  return batch;
}

function byCallbacks(batch: readonly Entry[]): Map<PushCallbacks, number[]> {
  const groups = new Map<PushCallbacks, number[]>();
  for (let i = 0; i < batch.length; i++) {
    const group = groups.get(batch[i].callbacks);
    if (group === undefined) groups.set(batch[i].callbacks, [i]);
    else group.push(i);
  }
  return groups;
}

function limitsOf(options: BufferOptions): Limits {
  const given = (value: number | undefined, otherwise: number) =>
    value !== undefined && value > 0 ? value : otherwise;
  const messageCount = given(options.messageCount, BUFFER_DEFAULTS.messageCount);
  return {
    messageCount,
    timeMillis: given(options.timeMillis, BUFFER_DEFAULTS.timeMillis),
    maxSize: Math.max(messageCount, given(options.maxSize, 4 * messageCount)),
    retryDelayMillis: given(options.retryDelayMillis, BUFFER_DEFAULTS.retryDelayMillis),
  };
}
