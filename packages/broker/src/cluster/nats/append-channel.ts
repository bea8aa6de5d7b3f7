/**
 * Appends to a stream over one connection. The client's own requests would do, but each of them makes a timer and two errors with their stacks, which costs
 * the owner of a shard more than all the rest of an append.
 */
import { headers, type Msg, type NatsConnection, type Subscription } from '@nats-io/transport-node';
import type { NatsLink } from './nats-link.ts';

/** Time that an append has, in milliseconds. */
export const appendMs = 1000;

/** Error codes of NATS for an append that lost a race, which is normal in an election. */
const wrongSequence: readonly number[] = [10_071, 10_164];

interface SentFrame {
  readonly after: number;
  readonly deadlineMs: number;
  readonly resolve: () => void;
  readonly reject: (error: Error) => void;
}

export class AppendChannel {
  readonly connection: NatsConnection;
  /** Frames that NATS has confirmed. */
  stored = 0;
  readonly #stream: string;
  readonly #link: NatsLink;
  readonly #inbox: string;
  readonly #subscription: Subscription;
  /** Frames without an answer by number, in the order of their deadlines. */
  readonly #sent = new Map<number, SentFrame>();
  #number = 0;
  #timer: NodeJS.Timeout | null = null;
  /** Appends that wait for the end of `whilePaused`; null = they are sent at once. */
  #paused: (() => void)[] | null = null;
  #newest: Promise<void> = Promise.resolve();

  constructor(link: NatsLink, stream: string) {
    const { connection } = link;
    this.connection = connection;
    this.#stream = stream;
    this.#link = link;
    this.#inbox = `${link.newInbox()}.`;
    this.#subscription = connection.subscribe(`${this.#inbox}*`, {
      callback: (error, message) => {
        if (error === null) this.#takeAnswer(message);
      },
    });
    void this.#subscription.closed.then(() => this.#rejectAll(new Error('the connection to NATS was lost')));
  }

  append(after: number, frame: Uint8Array): Promise<void> {
    const paused = this.#paused;
    if (paused === null) {
      this.#newest = this.#send(after, frame);
      return this.#newest;
    }
    const copy = new Uint8Array(frame);
    return new Promise((resolve) => {
      paused.push(() => resolve(this.append(after, copy)));
    });
  }

  /** Runs `work` when no append is in flight. Appends made meanwhile are sent afterwards, in order. */
  async whilePaused(work: () => Promise<void>): Promise<void> {
    if (this.#paused !== null) throw new Error('appends are already paused');
    const paused: (() => void)[] = [];
    this.#paused = paused;
    try {
      await this.#newest.catch(() => undefined);
      await work();
    } finally {
      this.#paused = null;
      for (const send of paused) send();
    }
  }

  #send(after: number, frame: Uint8Array): Promise<void> {
    return new Promise((resolve, reject) => {
      const expectation = headers();
      expectation.set('Nats-Expected-Last-Sequence', String(after));
      const number = this.#number++;
      this.connection.publish(this.#stream, frame, { reply: this.#inbox + number, headers: expectation });
      this.#sent.set(number, { after, deadlineMs: performance.now() + appendMs, resolve, reject });
      this.#timer ??= this.#checkAfter(appendMs);
    });
  }

  #takeAnswer(message: Msg): void {
    const number = Number(message.subject.slice(this.#inbox.length));
    const sent = this.#sent.get(number);
    if (sent === undefined) return;
    this.#sent.delete(number);
    const refusal = refusalIn(message, sent.after, this.#link);
    // A refusal shows nothing: also a leader that is cut off from the others refuses.
    if (refusal !== null) {
      sent.reject(new Error(refusal));
      return;
    }
    this.stored++;
    this.#link.noteMajority(true);
    sent.resolve();
  }

  /** After a pause of this process, timers fire before the socket is read: responses that have arrived go first. */
  #checkAfter(ms: number): NodeJS.Timeout {
    return setTimeout(() => setImmediate((nowMs) => this.#rejectLate(nowMs), performance.now()), ms);
  }

  #rejectLate(nowMs: number): void {
    this.#timer = null;
    for (const [number, { deadlineMs, reject }] of this.#sent) {
      if (deadlineMs > nowMs) {
        this.#timer = this.#checkAfter(deadlineMs - nowMs);
        return;
      }
      this.#sent.delete(number);
      this.#link.noteMajority(false);
      reject(new Error(`NATS did not respond within ${appendMs} ms`));
    }
  }

  #rejectAll(error: Error): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    for (const { reject } of this.#sent.values()) reject(error);
    this.#sent.clear();
  }
}

/** Why NATS did not store a frame behind `after`; null = it did. */
function refusalIn(message: Msg, after: number, link: NatsLink): string | null {
  if (message.data.length === 0) return 'no stream of NATS takes the frames of this cluster at the moment';
  const { error, seq } = message.json<{ error?: { description: string; err_code: number }; seq?: number }>();
  if (error !== undefined && !wrongSequence.includes(error.err_code))
    link.report(`NATS rejects writes: ${error.description}`);
  if (error !== undefined) return `NATS refused a frame after position ${after}: ${error.description}`;
  return seq === after + 1 ? null : `NATS stored a frame at position ${seq} instead of ${after + 1}`;
}
