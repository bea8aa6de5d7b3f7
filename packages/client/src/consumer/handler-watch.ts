/** Warns of handlers that run for very long: their partitions wait, and nothing else would report it. */
import type { WireMessage } from '@lanemq/protocol';

/** The first warning comes after a minute, each next one after twice the time, and at most an hour later. */
const firstWordMillis = 60_000;
const wordsEveryMillisMax = 3_600_000;

/** Watches the handlers of one slot, which run one after the other. */
export class HandlerWatch {
  readonly #say: (messages: readonly WireMessage[], seconds: number) => void;
  #messages: readonly WireMessage[] = [];
  #beganAtMs = 0;
  #nextWordMillis = firstWordMillis;
  #timer: ReturnType<typeof setTimeout>;

  constructor(say: (messages: readonly WireMessage[], seconds: number) => void) {
    this.#say = say;
    this.#timer = setTimeout(() => this.#look(), firstWordMillis);
  }

  /** The messages that a handler has at the moment. */
  get messages(): readonly WireMessage[] {
    return this.#messages;
  }

  begin(messages: readonly WireMessage[]): void {
    this.#messages = messages;
    this.#beganAtMs = performance.now();
    this.#nextWordMillis = firstWordMillis;
  }

  end(): void {
    this.#messages = [];
  }

  close(): void {
    clearTimeout(this.#timer);
  }

  #look(): void {
    let waitMillis = firstWordMillis;
    if (this.#messages.length > 0) {
      const ranMillis = performance.now() - this.#beganAtMs;
      if (ranMillis >= this.#nextWordMillis) {
        this.#say(this.#messages, Math.round(ranMillis / 1000));
        this.#nextWordMillis += Math.min(wordsEveryMillisMax, this.#nextWordMillis);
      }
      waitMillis = Math.max(1, this.#nextWordMillis - ranMillis);
    }
    this.#timer = setTimeout(() => this.#look(), waitMillis);
  }
}
