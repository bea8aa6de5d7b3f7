/**
 * Limits the large pushes that are parsed and not yet answered. Producers can send any number of requests at once, but a consumer
 * sends its next pop only after the last response. If every push went on at once, each pop would wait in the turn and in the log
 * behind the whole backlog, and consumers would nearly stop. So the rest of the pushes wait here, as they arrived.
 */
import { FairQueue } from '../../platform/base/fair-queue.ts';

/** A few milliseconds of work. */
const bytesPerTurn = 512 * 1024;
/** Enough to keep a disk or a cluster busy while earlier entries become durable. */
const bytesInFlightMax = 2 * 1024 * 1024;
/**
 * Pushes may also wait for something of their own, such as a shard without a leader. After this time, they hold up no others.
 * It must outlast the commits of an overloaded cluster, or each timeout adds more to the log than leaves it.
 */
const timeoutMs = 1000;
/** A smaller push never waits: most of its cost has been paid when its request is read. */
const waitingBytesMin = 4096;

export interface IntakeScheduler {
  /** Runs a task after the input and output of this turn. */
  soon(task: () => void): void;
  /** Returns a function that cancels the task. */
  after(delayMs: number, task: () => void): () => void;
}

/** Starts a push, and must not throw. It calls `done` once the push is answered; further calls do nothing. */
type Start = (done: () => void) => void;

interface Waiting {
  readonly bytes: number;
  readonly start: Start;
}

const nothing = (): void => undefined;

export class Intake {
  readonly #waiting = new FairQueue<Waiting>(bytesPerTurn / 4);
  readonly #scheduler: IntakeScheduler;
  #turnBytes = 0;
  #isTurnDue = false;
  /** Replaced when the pushes in flight cease to count. */
  #inFlight = { bytes: 0 };
  #cancelTimeout: (() => void) | null = null;

  constructor(scheduler: IntakeScheduler) {
    this.#scheduler = scheduler;
  }

  /** Calls `start` now or in a later turn. */
  take(tenant: number, bytes: number, start: Start): void {
    if (bytes < waitingBytesMin) start(nothing);
    else if (this.#hasCapacity && this.#waiting.size === 0) this.#run({ bytes, start });
    else {
      this.#waiting.push(tenant, { bytes, start });
      this.#requestTurn();
    }
  }

  get #hasCapacity(): boolean {
    return this.#turnBytes < bytesPerTurn && this.#inFlight.bytes < bytesInFlightMax;
  }

  #run({ bytes, start }: Waiting): void {
    const inFlight = this.#inFlight;
    let counted = bytes;
    inFlight.bytes += bytes;
    this.#turnBytes += bytes;
    this.#requestTurn();
    start(() => {
      inFlight.bytes -= counted;
      counted = 0;
      if (this.#waiting.size > 0) this.#requestTurn();
    });
  }

  #requestTurn(): void {
    if (this.#isTurnDue) return;
    this.#isTurnDue = true;
    this.#scheduler.soon(() => this.#beginTurn());
  }

  #beginTurn(): void {
    this.#isTurnDue = false;
    this.#turnBytes = 0;
    while (this.#hasCapacity && this.#waiting.size > 0) {
      const next = this.#waiting.shift() as Waiting;
      this.#waiting.spend(next.bytes);
      this.#cancelTimeout?.();
      this.#cancelTimeout = null;
      this.#run(next);
    }
    if (this.#waiting.size === 0 || this.#isTurnDue) return;
    this.#cancelTimeout ??= this.#scheduler.after(timeoutMs, () => {
      this.#cancelTimeout = null;
      this.#inFlight = { bytes: 0 };
      this.#requestTurn();
    });
  }
}
