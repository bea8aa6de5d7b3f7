/**
 * Supervises exchanges that take long, with one timer for all: requests that the engine has not answered in time, and
 * answers that clients do not read.
 *
 * Most exchanges end before the first check, and cost two links of a list.
 */

import { AnswerMemory } from './answer-memory.ts';

/** An exchange as the supervisor sees it. The fields belong to the list that holds the exchange. */
export interface Supervised {
  list: SupervisedList | null;
  previous: Supervised | null;
  next: Supervised | null;
  /** Time at which the exchange was added to its list, in milliseconds of the monotonic clock. */
  sinceMs: number;
  /** Answer bytes that the client has not taken yet. */
  unsentBytes: number;
  /** Called when the engine has not answered by the deadline. */
  overdue(): void;
  /** Cuts the connection. The client loses the answer. */
  cut(): void;
}

/** A doubly linked list that allocates nothing. An exchange is in at most one list. */
export class SupervisedList {
  first: Supervised | null = null;
  last: Supervised | null = null;
  count = 0;

  add(exchange: Supervised): void {
    exchange.list = this;
    exchange.previous = this.last;
    exchange.next = null;
    if (this.last === null) this.first = exchange;
    else this.last.next = exchange;
    this.last = exchange;
    this.count++;
  }

  remove(exchange: Supervised): void {
    if (exchange.previous === null) this.first = exchange.next;
    else exchange.previous.next = exchange.next;
    if (exchange.next === null) this.last = exchange.previous;
    else exchange.next.previous = exchange.previous;
    exchange.list = null;
    exchange.previous = null;
    exchange.next = null;
    this.count--;
  }
}

/** A client that reads its answer at least this fast is never cut, however large the answer is. */
export const answerBytesPerSecondMin = 256 * 1024;

/** When memory for answers runs out, only clients that have had at least this long to read theirs are cut. */
const readingMsMin = 2000;

const lookEveryMsMax = 1000;

export interface SupervisorOptions {
  readonly requestTimeoutMs: number;
  readonly slowReaderSeconds: number;
  readonly answerBytes: number;
  readonly answerMemory: Float64Array;
  readonly ownShard: number;
}

export class Supervisor {
  /** Exchanges that the engine has not answered, oldest first. */
  readonly #working = new SupervisedList();
  /** Answered exchanges whose client has not taken the whole answer, oldest first. */
  readonly #writing = new SupervisedList();
  readonly #options: SupervisorOptions;
  /** Null while there is nothing to supervise. */
  #timer: NodeJS.Timeout | null = null;
  /** Memory for answers, in all threads of the broker. What is held here has not been handed over to the client. */
  readonly memory: AnswerMemory;
  /** Bytes of answers that clients have not read yet. */
  unsentBytes = 0;
  readersCut = 0;

  constructor(options: SupervisorOptions) {
    this.#options = options;
    this.memory = new AnswerMemory(options.answerMemory, options.ownShard);
  }

  #startTimer(): NodeJS.Timeout {
    const lookEveryMs = Math.min(lookEveryMsMax, Math.max(20, this.#options.requestTimeoutMs / 4));
    return setInterval(() => this.#look(performance.now()), lookEveryMs).unref();
  }

  /** Number of requests that the engine works on. */
  get working(): number {
    return this.#working.count;
  }

  get writing(): number {
    return this.#writing.count;
  }

  /** The exchange was passed to the engine. Ends with `done` or `unsent`. */
  handedOver(exchange: Supervised): void {
    exchange.sinceMs = performance.now();
    this.#working.add(exchange);
    this.#timer ??= this.#startTimer();
  }

  /** The client has not taken the whole answer of `bytes` bytes at once. Ends with `done`. */
  unsent(exchange: Supervised, bytes: number): void {
    if (exchange.list !== null) exchange.list.remove(exchange);
    exchange.sinceMs = performance.now();
    exchange.unsentBytes = bytes;
    this.#addUnsent(bytes);
    this.#writing.add(exchange);
    this.#timer ??= this.#startTimer();
  }

  /** Ends the supervision of an exchange. Does nothing when it is in no list. */
  done(exchange: Supervised): void {
    if (exchange.list === null) return;
    exchange.list.remove(exchange);
    if (exchange.unsentBytes === 0) return;
    this.#addUnsent(-exchange.unsentBytes);
    exchange.unsentBytes = 0;
  }

  #addUnsent(bytes: number): void {
    this.unsentBytes += bytes;
    this.memory.add(bytes);
  }

  /**
   * True when there is memory for another large answer. If not, the clients that have left their answers unread for the
   * longest time are cut first: one client that does not read must not block the others.
   */
  hasRoomForAnswer(): boolean {
    if (!this.#isFull) return true;
    const nowMs = performance.now();
    let each = this.#writing.first;
    while (each !== null && this.#isFull) {
      const next = each.next;
      if (nowMs - each.sinceMs >= readingMsMin) this.#cut(each);
      each = next;
    }
    return !this.#isFull;
  }

  get #isFull(): boolean {
    return this.memory.bytes > this.#options.answerBytes;
  }

  close(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  #look(nowMs: number): void {
    let late = this.#working.first;
    while (late !== null && nowMs - late.sinceMs >= this.#options.requestTimeoutMs) {
      this.#working.remove(late);
      late.overdue();
      late = this.#working.first;
    }
    // Requests to other threads may need the memory that the clients of this one hold.
    if (this.memory.isShared) this.hasRoomForAnswer();
    let each = this.#writing.first;
    while (each !== null) {
      const next = each.next;
      if (nowMs - each.sinceMs >= this.#allowedMs(each.unsentBytes)) this.#cut(each);
      each = next;
    }
    if (this.working + this.writing === 0) this.close();
  }

  #allowedMs(bytes: number): number {
    return (this.#options.slowReaderSeconds + bytes / answerBytesPerSecondMin) * 1000;
  }

  #cut(exchange: Supervised): void {
    this.done(exchange);
    this.readersCut++;
    exchange.cut();
  }
}
