/**
 * Enqueues of queue/v1. One request per queue is under way at a time; calls made meanwhile travel together in the next
 * one. So messages are stored in the order of the calls, however many there are.
 */
import type { EnqueueResult } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import { arrayIn, badArgument, objectIn } from '../transport/answers.ts';
import { Merger } from '../transport/merger.ts';
import { jsonOf } from '../transport/snapshot.ts';
import type { Transport } from '../transport/transport.ts';
import { longText } from './longs.ts';

/** A message to enqueue. */
export interface EnqueueItem<T> {
  /** Decides the partition and is not stored: messages of one key are in one partition. */
  readonly key: string;
  /** The message's place in its partition, a signed integer of 64 bits; a number must be a safe integer. */
  readonly seq: bigint | number;
  /** Sent as JSON. Default null. */
  readonly value?: T;
  /**
   * 1 to 128 characters. A message whose dedupId the queue remembers is not stored again, and the call may be repeated
   * after a lost answer. A queue remembers for its `dedupWindowMillis`, at most 1,000,000 at a time. Default: none.
   */
  readonly dedupId?: string;
}

interface Enqueued {
  /** Path of the queue. */
  readonly path: string;
  readonly text: string;
}

const messagesMax = 1000;

export class Enqueuer {
  readonly #transport: Transport;
  readonly #track: ClientContext['track'];
  readonly #merger = new Merger<Enqueued, EnqueueResult>({
    itemsMax: messagesMax,
    requestsMax: 1,
    mayFollow: (call, previous) => call.repeatable === previous.repeatable,
    send: async (messages, options) => {
      const [{ path }] = messages;
      const bodyText = `{"messages":[${messages.map(({ text }) => text).join(',')}]}`;
      const call = { method: 'POST', path: `${path}/messages`, bodyText, affinityKey: path, ...options } as const;
      const answer = await this.#transport.send(call);
      return arrayIn<EnqueueResult>(answer, objectIn<{ results?: unknown }>(answer).results, messages.length);
    },
  });

  constructor(transport: Transport, track: ClientContext['track']) {
    this.#transport = transport;
    this.#track = track;
  }

  /** Resolves once the messages are durable, with one result for each, in their order. */
  async add(path: string, items: readonly EnqueueItem<unknown>[]): Promise<EnqueueResult[]> {
    if (items.length > messagesMax) throw badArgument(`a call takes at most ${messagesMax} messages`);
    if (items.length === 0) return [];
    const messages = items.map((item) => ({ path, text: messageText(item) }));
    const repeatable = items.every(({ dedupId }) => dedupId !== undefined);
    const size = messages.reduce((sum, { text }) => sum + text.length + 1, 0);
    const untrack = this.#track(() => {});
    try {
      return await this.#merger.send(path, { items: messages, size, keys: [path], repeatable });
    } finally {
      untrack();
    }
  }
}

function messageText({ key, seq, value, dedupId }: EnqueueItem<unknown>): string {
  const digits = longText('seq', seq);
  return `{"seq":${digits},${jsonOf({ key, value, dedupId }, 'the value of a message')?.slice(1)}`;
}
