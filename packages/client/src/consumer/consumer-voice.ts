/**
 * Reports events that do not end a consumer: to the program's `onTrouble` when given, else to the logger.
 * Dead letters are always logged, for whoever looks after the queue.
 */
import type { WireMessage } from '@lanemq/protocol';
import type { ClientContext } from '../context.ts';
import type { LaneError } from '../errors.ts';
import { errorText, reasonText } from '../log.ts';
import type { PopTarget } from './pop.ts';
import type { FailedMessage } from './settler.ts';

type OnTrouble = (error: unknown, messages: readonly WireMessage[]) => void;

/** What becomes of a failed message that this consumer could not settle. */
const fates = {
  lost: 'Its lease had expired: another worker may have the message, or have finished it',
  untold: 'The nack could not be sent: the message is redelivered when its lease expires',
} as const;

const unansweredEveryMillis = 30_000;

/** A delivery empties its lists when it ends, so the program gets one that it can keep. */
const plainCopies = (messages: readonly WireMessage[]): WireMessage[] => messages.map((message) => ({ ...message }));

export class ConsumerVoice {
  readonly #context: ClientContext;
  readonly #target: PopTarget;
  readonly #onTrouble: OnTrouble | undefined;
  /** Start of the time without an answered poll, and time of the last log line about it. */
  #unansweredSinceMs: number | null = null;
  #saidAtMs = Number.NEGATIVE_INFINITY;

  constructor(context: ClientContext, target: PopTarget, onTrouble: OnTrouble | undefined) {
    this.#context = context;
    this.#target = target;
    this.#onTrouble = onTrouble && ((error, messages) => onTrouble(error, plainCopies(messages)));
  }

  /** A handler threw. `onTrouble` is called at once; the log line follows with the broker's answer to the ack. */
  threw(error: unknown, messages: readonly WireMessage[]): void {
    this.#onTrouble?.(error, messages);
  }

  /** The broker has answered the acks of failed messages, or could not be reached. */
  failed(failed: readonly FailedMessage[]): void {
    const isDead = ({ result }: FailedMessage) => typeof result === 'object' && result.dlq === true;
    const again = failed.filter((each) => !isDead(each));
    for (const { message, error } of failed.filter(isDead)) {
      const text =
        `${this.#threwOn(message)}: ${error}. The message has no retries left and is a dead letter now; its lane ` +
        `continues. ${this.#howToSeeIt(message)}`;
      this.#context.log.error('message.dead', text, this.#facts(message, error));
    }
    if (again.length === 0 || this.#onTrouble !== undefined) return;
    const [{ message, error, result }] = again;
    const next = typeof result === 'string' ? fates[result] : 'The message will be retried, and its lane waits for it';
    this.#warnOfHandler(message, again.length, error, next);
  }

  /** A handler threw, and the program acks by itself but has no `onError`. */
  leftUnacked(error: unknown, [message, ...others]: readonly WireMessage[]): void {
    if (this.#onTrouble !== undefined) return;
    const next = 'Acks are manual: without one, the message is redelivered when its lease expires';
    this.#warnOfHandler(message, others.length + 1, errorText(error), next);
  }

  /** `onSuccess` or `onError` threw. The messages are acked all the same. */
  callbackThrew(name: string, error: unknown, messages: readonly WireMessage[]): void {
    if (this.#onTrouble !== undefined) {
      this.#onTrouble(error, messages);
      return;
    }
    const [message] = messages;
    const text = `${name} of ${this.#who()} threw on ${this.#place(message)}: ${errorText(error)}. The message is acked anyway`;
    this.#context.log.warn('callback.threw', text, this.#facts(message, errorText(error)));
  }

  /** A handler has run for a minute or longer. */
  runsLong([message, ...others]: readonly WireMessage[], seconds: number): void {
    const more = others.length === 0 ? '' : ` and ${others.length} more`;
    const text = `the handler of ${this.#who()} has worked on ${this.#place(message)}${more} for ${seconds} s, and the next messages wait. Does the handler await a promise that never settles?`;
    this.#context.log.warn('handler.long', text, {
      ...this.#subject(),
      partition: message.partition,
      offset: message.offset,
      seconds,
    });
  }

  /** The client has closed without waiting longer for a handler. The lease of its messages ends in so many seconds. */
  cutOff([message, ...others]: readonly WireMessage[], seconds: number): void {
    const more = others.length === 0 ? '' : ` and ${others.length} more`;
    const again = Number.isFinite(seconds) ? `in ${seconds} s, when its lease expires` : 'when its lease expires';
    const text =
      `the handler of ${this.#who()} is cut off at ${this.#place(message)}${more}: the client timed out while ` +
      `closing (closeTimeoutMillis). The message is redelivered ${again}`;
    this.#context.log.warn('handler.cut', text, {
      ...this.#subject(),
      partition: message.partition,
      offset: message.offset,
      seconds,
    });
  }

  leaseLost(reason: LaneError, messages: readonly WireMessage[]): void {
    if (this.#onTrouble !== undefined) {
      this.#onTrouble(reason, messages);
      return;
    }
    const [message, ...others] = messages;
    const more = others.length === 0 ? '' : ` and ${others.length} more`;
    const text = `${this.#who()}, ${this.#place(message)}${more}: ${reason.message}. Unacked messages are redelivered, unless they were deleted`;
    this.#context.log.warn('lease.lost', text, this.#facts(message, reason.message));
  }

  ackDelayed(error: LaneError, messages: readonly WireMessage[]): void {
    if (this.#onTrouble !== undefined) {
      this.#onTrouble(error, messages);
      return;
    }
    const text = `${this.#who()} could not ack ${this.#place(messages[0])} yet: ${reasonText(error)}`;
    this.#context.log.warn('ack.delayed', text, this.#facts(messages[0], error.message));
  }

  /** A poll failed and will be repeated. */
  unanswered(error: LaneError): void {
    if (this.#onTrouble !== undefined) {
      this.#onTrouble(error, []);
      return;
    }
    const nowMs = performance.now();
    this.#unansweredSinceMs ??= nowMs;
    if (nowMs - this.#saidAtMs < unansweredEveryMillis) return;
    this.#saidAtMs = nowMs;
    const seconds = Math.round((nowMs - this.#unansweredSinceMs) / 1000);
    const since = seconds === 0 ? '' : ` for ${seconds} s`;
    const got = error.status === 0 ? 'no response' : `status ${error.status}`;
    const text = `${this.#who()} gets ${got} from the broker${since} and keeps retrying: ${reasonText(error)}`;
    this.#context.log.warn('consumer.unanswered', text, { ...this.#subject(), error: error.message });
  }

  answered(): void {
    if (this.#unansweredSinceMs === null) return;
    this.#unansweredSinceMs = null;
    this.#saidAtMs = Number.NEGATIVE_INFINITY;
    this.#context.log.warn('consumer.answered', `${this.#who()} has reconnected`, this.#subject());
  }

  #warnOfHandler(message: WireMessage, count: number, error: string, next: string): void {
    const others = count === 1 ? '' : ` and ${count - 1} more`;
    const text = `${this.#threwOn(message)}${others}: ${error}. ${next}`;
    this.#context.log.warn('handler.threw', text, this.#facts(message, error));
  }

  #threwOn(message: WireMessage): string {
    return `the handler of ${this.#who()} threw on ${this.#place(message)}, attempt ${message.deliveryAttempt}`;
  }

  #who(): string {
    const { queue, group, namespace, task } = this.#target;
    const source = queue === '' ? `the queues labelled ${namespace ?? '*'}.${task ?? '*'}` : queue;
    return group === null ? `the consumer of ${source}` : `group ${group} of ${source}`;
  }

  #place({ queue, partition, offset }: WireMessage): string {
    return `${partition} #${offset}${queue === undefined ? '' : ` of ${queue}`}`;
  }

  #howToSeeIt({ queue = this.#target.queue }: WireMessage): string {
    const { group } = this.#target;
    return `See client.queue('${queue}').dlq(${group === null ? '' : `'${group}'`}).get()`;
  }

  #subject() {
    const { queue, group } = this.#target;
    return { queue, group };
  }

  #facts(
    { queue = this.#target.queue, partition, offset, transactionId, deliveryAttempt }: WireMessage,
    error: string,
  ) {
    return { ...this.#subject(), queue, partition, offset, transactionId, attempt: deliveryAttempt, error };
  }
}
