/**
 * Takes frames from one consumer of a stream. The session asks for a window of frames, and for the next window when all of them were taken, so that a
 * slow reader never has more than a window in memory. It ends when anything is wrong; whoever opened it then begins again with another consumer.
 */
import { type Msg, type NatsConnection, nanos, type Subscription } from '@nats-io/transport-node';

export const sessionLimits = {
  /** Frames and bytes of a window. */
  windowFrames: 256,
  windowBytes: 2 * 1024 * 1024,
  /** Time after which NATS ends a window that is not used up. */
  windowMs: 30_000,
  /** Interval of signs of life while there is nothing to send, and the silence after which the consumer counts as lost. */
  heartbeatMs: 500,
  silentMs: 1750,
} as const;

/** Status of NATS. */
const heartbeat = 100;

export interface PullTarget {
  /** Subject on which the consumer takes requests for frames. */
  readonly subject: string;
  readonly inbox: string;
  /** The server's `max_request_batch`, if it has one. */
  readonly batchMax: number | undefined;
}

export class ConsumerSession {
  /** Resolves when the consumer must not be used any more. */
  readonly ended: Promise<void>;
  readonly #connection: NatsConnection;
  readonly #request: string;
  readonly #subject: string;
  /** Takes a frame; false = the place is wrong, and the session must end. */
  readonly #take: (place: number, frame: Uint8Array) => Promise<void> | boolean;
  readonly #inbox: string;
  readonly #subscription: Subscription;
  readonly #watch: NodeJS.Timeout;
  #resolve: () => void = () => undefined;
  #arrived: Msg[] = [];
  /** True while frames are handed over or the reader is busy with one. */
  #isTaking = false;
  #hasEnded = false;
  #isUsedUp = false;
  /** What is left of the window. */
  #bytes = 0;
  #heardMs = 0;

  constructor(
    connection: NatsConnection,
    { subject, inbox, batchMax }: PullTarget,
    take: (place: number, frame: Uint8Array) => Promise<void> | boolean,
  ) {
    this.#connection = connection;
    this.#subject = subject;
    this.#inbox = inbox;
    this.#request = JSON.stringify({
      batch: Math.min(sessionLimits.windowFrames, batchMax || sessionLimits.windowFrames),
      max_bytes: sessionLimits.windowBytes,
      expires: nanos(sessionLimits.windowMs),
      idle_heartbeat: nanos(sessionLimits.heartbeatMs),
    });
    this.#take = take;
    this.ended = new Promise((resolve) => {
      this.#resolve = resolve;
    });
    this.#subscription = connection.subscribe(this.#inbox, {
      callback: (error, message) => {
        if (error === null) this.#arrive(message);
        else this.end();
      },
    });
    void this.#subscription.closed.then(() => this.end());
    this.#watch = setInterval(() => {
      if (!this.#isTaking && performance.now() - this.#heardMs > sessionLimits.silentMs) this.end();
    }, sessionLimits.heartbeatMs);
    this.#ask();
  }

  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    clearInterval(this.#watch);
    this.#subscription.unsubscribe();
    this.#arrived = [];
    this.#resolve();
  }

  #ask(): void {
    if (this.#connection.isClosed()) return;
    this.#isUsedUp = false;
    this.#bytes = sessionLimits.windowBytes;
    this.#heardMs = performance.now();
    this.#connection.publish(this.#subject, this.#request, { reply: this.#inbox });
  }

  #arrive(message: Msg): void {
    this.#heardMs = performance.now();
    this.#arrived.push(message);
    if (!this.#isTaking) this.#takeArrived();
  }

  /** Hands over what has arrived, then asks for more when the window is used up. */
  #takeArrived(): void {
    this.#isTaking = true;
    for (let at = 0; at < this.#arrived.length && !this.#hasEnded; at++) {
      const taken = this.#takeMessage(this.#arrived[at] as Msg);
      if (taken === true) continue;
      if (taken === false) {
        this.end();
        return;
      }
      this.#arrived.splice(0, at + 1);
      void taken.then(() => this.#takeArrived());
      return;
    }
    this.#arrived = [];
    this.#isTaking = false;
    if (this.#isUsedUp && !this.#hasEnded) this.#ask();
  }

  #takeMessage(message: Msg): Promise<void> | boolean {
    // Only frames have an address for acknowledgements.
    if (message.reply === '') return this.#takeStatus(message);
    this.#bytes -= (message as Msg & { size(): number }).size();
    // NATS tells the end of a window, unless not one byte of it is left.
    if (this.#bytes === 0) this.#isUsedUp = true;
    return this.#take(placeIn(message.reply as string), message.data);
  }

  #takeStatus({ headers }: Msg): boolean {
    if (headers?.code === heartbeat) return true;
    // What ends a window tells what is left of it. All else is trouble with the consumer.
    this.#isUsedUp = headers?.has('Nats-Pending-Messages') === true;
    return this.#isUsedUp;
  }
}

/**
 * The sequence in the address for acknowledgements of a message, which has one of two forms:
 *
 *   $JS.ACK.                     stream.consumer.deliveries.SEQUENCE.delivered.time.pending
 *   $JS.ACK.domain.account-hash. stream.consumer.deliveries.SEQUENCE.delivered.time.pending.random
 */
function placeIn(reply: string): number {
  const parts = reply.split('.');
  return Number(parts[parts.length === 9 ? 5 : 7]);
}
