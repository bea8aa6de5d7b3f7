/**
 * Sends the acks of one batch. One request travels at a time; acks made meanwhile go with the next one, so quick
 * handlers do not pay a round trip per message, and slow ones are acked at once. While the broker is unreachable, an
 * ack is repeated as long as the lease may live: a restart of the broker must not make handled messages come again.
 */
import { type AckItem, type AckResult, isTooLarge, sendInParts, type WireMessage } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { discard } from '../discard.ts';
import { isLaneError, LaneError } from '../errors.ts';
import { afterTurn } from '../host.ts';
import { pause } from '../transport/transport.ts';
import { ackItem, sendAcks } from './ack.ts';
import { cutError } from './ack-errors.ts';
import type { Lease } from './lease.ts';
import type { PopTarget } from './pop.ts';
import { logDropped, type OutgoingAck } from './results.ts';

export interface SettlerEvents {
  /** Called with messages that failed, and the broker's answers. */
  readonly onFailed: (failed: readonly FailedMessage[]) => void;
  /** Called with messages whose ack has not reached the broker yet. */
  readonly onTrouble: (error: LaneError, messages: readonly WireMessage[]) => void;
  /** False: an ack is given up after the tries of the transport. */
  readonly isPatient: () => boolean;
  /** Every message gets an item of its own, since the broker records the end only of those that an ack names. */
  readonly namesEach: boolean;
}

/** A message whose handler threw. */
export interface FailedMessage {
  readonly message: WireMessage;
  readonly error: string;
  /** The broker's answer to the ack; `lost`: another worker may have the message; `untold`: the broker did not answer. */
  readonly result: AckResult | 'lost' | 'untold';
}

interface Entry {
  readonly message: WireMessage;
  readonly item: OutgoingAck;
  /** The messages that the item completes, if they are more than `message`. */
  readonly run?: readonly WireMessage[] | undefined;
}

/** The acks of one request, by partition. */
interface Round {
  readonly entries: Map<string, Entry[]>;
  readonly answered: Promise<void>;
}

const againMillis = 500;
/** Fits the smallest body limit that a broker can have. */
const shortErrorLength = 100;
const tooLarge = 'it is over the body limit of the broker or of a proxy';
/** Stands for the result, which would otherwise look like null. The Python SDK stores the same key. */
const tooLargeResult = `{"lanemq-result-error":"${tooLarge}"}`;

export class Settler {
  readonly #context: ClientContext;
  readonly #queue: string;
  readonly #group: string | null;
  readonly #lease: Lease;
  readonly #events: SettlerEvents;
  #waiting: Round | null = null;
  #sending: Round | null = null;
  #fatal: unknown = null;
  /** Partitions in which an ack with a result was given up. A later `completed` would settle that message without it. */
  readonly #withUnsentResult: string[] = [];
  /** When the broker last confirmed the lease, by the pop or by an ack. */
  confirmedAtMs = performance.now();

  constructor(context: ClientContext, { queue, group }: PopTarget, lease: Lease, events: SettlerEvents) {
    this.#context = context;
    this.#queue = queue;
    this.#group = group;
    this.#lease = lease;
    this.#events = events;
    // V8 allocates a function that is assigned straight to a property in the old generation. From there, it would keep
    // all messages of the lease alive until a full collection.
    const ownAcks: Lease['ownAcks'] = (partitionId) =>
      [this.#waiting, this.#sending].find((round) => round?.entries.has(partitionId))?.answered;
    lease.ownAcks = ownAcks;
  }

  complete(message: WireMessage, item: OutgoingAck): void {
    this.#add(message, item);
  }

  /** Completes a batch without results, with one entry for each partition. */
  completeAll(messages: readonly WireMessage[]): void {
    for (let start = 0, end = 1; start < messages.length; start = end++) {
      while (end < messages.length && follows(messages[end - 1], messages[end])) end++;
      const run = messages.slice(start, end);
      const last = messages[end - 1];
      this.#add(last, ackItem(last, 'completed'), run);
    }
  }

  fail(message: WireMessage, error: string): void {
    this.#add(message, ackItem(message, 'failed', cutError(error)));
  }

  defer(message: WireMessage, delayMs: number, reason: string): void {
    this.#add(message, { ...ackItem(message, 'retry', cutError(reason)), delayMs });
  }

  /** Returns messages with which no handler has begun: their delivery does not count. */
  giveBackUnhandled(messages: readonly WireMessage[]): void {
    for (const message of messages) this.#add(message, { ...ackItem(message, 'retry'), unhandled: true });
  }

  /** Returns messages with which a handler began and did not end. */
  giveBack(messages: readonly WireMessage[]): void {
    for (const message of messages) this.#add(message, ackItem(message, 'retry'));
  }

  /** Resolves when the acks made so far are answered; rejects when the broker refused a request for good. */
  async flushed(): Promise<void> {
    await (this.#waiting ?? this.#sending)?.answered;
    if (this.#fatal !== null) throw this.#fatal;
  }

  #add(message: WireMessage, item: AckItem, run?: readonly WireMessage[]): void {
    this.#waiting ??= { entries: new Map(), answered: this.#sendNext() };
    const { entries } = this.#waiting;
    const earlier = entries.get(message.partitionId);
    if (earlier === undefined) entries.set(message.partitionId, [{ message, item, run }]);
    else earlier.push({ message, item, run });
  }

  async #sendNext(): Promise<void> {
    await (this.#sending?.answered ?? new Promise<void>(afterTurn));
    const round = this.#waiting as Round;
    this.#sending = round;
    this.#waiting = null;
    const partitions = [...round.entries.values()];
    try {
      // A nack ends its partition's lease, so a partition's acks are separated only as a last resort.
      await sendInParts(partitions, (some) =>
        some.length > 1 ? this.#send(some.flat()) : sendInParts(some[0], (part) => this.#send(part)),
      );
    } catch (error) {
      this.#fatal ??= error;
    }
    for (const entries of partitions) entries.forEach(discardEntry);
    this.#sending = null;
  }

  async #send(given: readonly Entry[]): Promise<void> {
    const batch = given.filter(
      ({ item }) => item.status !== 'completed' || !this.#withUnsentResult.includes(item.partitionId),
    );
    if (batch.length === 0) return;
    const sent = this.#events.namesEach ? batch : sentFor(batch);
    const entries = [...new Set(sent)];
    for (let isFirst = true; ; isFirst = false) {
      try {
        const { results } = await sendAcks(this.#context, this.#group, itemsOf(entries), {
          callerRepeats: true,
          queue: this.#queue,
          messages: entries.map(({ message }) => message),
        });
        const resultOf = new Map(entries.map((entry, index) => [entry, results[index]]));
        this.#answered(
          batch,
          sent.map((entry) => resultOf.get(entry) as AckResult),
        );
        return;
      } catch (error) {
        if (isTooLarge(error) && batch.length > 1) throw error;
        const item = isTooLarge(error) ? this.#shortened(batch[0]) : null;
        if (item !== null) return await this.#send([{ message: batch[0].message, item }]);
        const isTransient = error instanceof LaneError && error.retriable;
        if (isTransient && isFirst) this.#events.onTrouble(error, messagesOf(batch));
        const isOurs = batch.some(({ message }) => this.#lease.mayLive(message.partitionId));
        if (isTransient && isOurs && this.#events.isPatient()) {
          await pause(againMillis, new AbortController().signal);
          continue;
        }
        // The outcome of these acks is unknown: the messages may come again when the lease ends, here or at other
        // workers.
        this.#tellFailed(batch, null);
        this.#withUnsentResult.push(...partitionsOf(batch.filter(({ item }) => item.resultText !== undefined)));
        this.#lease.lose(partitionsOf(batch), 'an ack did not reach the broker');
        if (!isTransient && !isLaneError(error, 'closed')) this.#fatal ??= error;
        return;
      }
    }
  }

  /** What to send instead of a single ack that is over a body limit; null if it has no text to drop. */
  #shortened({ message, item }: Entry): Entry['item'] | null {
    if (item.resultText === tooLargeResult) return ackItem(message, 'completed');
    if (item.resultText !== undefined) {
      logDropped(this.#context.log, item, tooLarge);
      return { ...item, resultText: tooLargeResult };
    }
    const error = item.error ?? '';
    return error.length <= shortErrorLength ? null : { ...item, error: cutError(error, shortErrorLength) };
  }

  #answered(batch: readonly Entry[], results: readonly AckResult[]): void {
    const refused = batch.filter((_, index) => !results[index].success);
    if (refused.length === 0) this.confirmedAtMs = performance.now();
    // A refused return does no harm: the message is not leased by this consumer any more.
    else if (refused.some(({ item }) => item.status !== 'retry')) {
      const why = results.find((result) => !result.success)?.error;
      this.#lease.lose(partitionsOf(refused), `an ack was refused, ${why}`);
    }
    this.#tellFailed(batch, results);
  }

  #tellFailed(batch: readonly Entry[], results: readonly AckResult[] | null): void {
    const failed: FailedMessage[] = [];
    for (const [index, { message, item }] of batch.entries()) {
      if (item.status !== 'failed') continue;
      const result = results?.[index] ?? 'untold';
      const isLost = result === 'untold' ? this.#lease.isLost(message.partitionId) : !result.success;
      failed.push({ message, error: item.error ?? '', result: isLost ? 'lost' : result });
    }
    if (failed.length > 0) this.#events.onFailed(failed);
  }
}

/** Drops the large parts of an ack that has been sent, for the reason that `discard` gives. */
function discardEntry({ item, run }: Entry): void {
  if (run !== undefined) discard(run);
  if (item.resultText !== undefined) item.resultText = '';
}

/**
 * For each ack the one that is sent for it. `completed` settles a message and all before it in its partition, so one item speaks for neighbours
 * that are all completed: that of the last one.
 */
function sentFor(batch: readonly Entry[]): readonly Entry[] {
  const sent = [...batch];
  for (let end = batch.length; end > 0;) {
    const last = sent[end - 1];
    let start = end - 1;
    while (start > 0 && areNeighbours(batch[start - 1], batch[start])) start--;
    sent.fill(last, start, end);
    end = start;
  }
  return sent;
}

function areNeighbours(before: Entry, behind: Entry): boolean {
  return (
    before.item.status === 'completed' &&
    before.item.resultText === undefined &&
    behind.item.status === 'completed' &&
    follows(before.message, behind.message)
  );
}

function follows(before: WireMessage, behind: WireMessage): boolean {
  return before.partitionId === behind.partitionId && before.offset < behind.offset;
}

function messagesOf(batch: readonly Entry[]): WireMessage[] {
  return batch.flatMap(({ message, run }) => run ?? message);
}

function partitionsOf(batch: readonly Entry[]): string[] {
  return batch.map(({ message }) => message.partitionId);
}

/** The broker gives a nack without an error that of the partition's first, so a failed batch sends its error once. */
function itemsOf(entries: readonly Entry[]): OutgoingAck[] {
  let first: OutgoingAck | undefined;
  return entries.map(({ item }) => {
    if (item.status !== 'failed') return item;
    if (first?.partitionId !== item.partitionId) first = item;
    if (item === first || item.error !== first.error) return item;
    const { error, ...rest } = item;
    return rest;
  });
}
