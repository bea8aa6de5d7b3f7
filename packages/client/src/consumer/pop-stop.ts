/**
 * Stops a pop without losing what it takes. The broker may have leased messages and sent them just when the caller
 * stops: a request that ended at that moment would leave their partitions leased to nobody until the lease ends. So a
 * stop allows no further try, but a request under way goes on for a short time, and the caller gets its answer.
 * A pop with an ID needs only `signal`: it ends at once, and is cancelled (pop-ids.ts).
 */

/**
 * The time is counted in turns of so many milliseconds: a process that was too busy to look at its connections does so
 * between two turns.
 */
const turnMillis = 25;
/** Turns for a pop that waits at the broker: an answer already on its way arrives. */
const waitingTurns = 10;
/** Turns for a pop that a working broker answers at once. */
const promptTurns = 80;

export class PopStop {
  readonly #stopped = new AbortController();
  readonly #cut = new AbortController();
  readonly #turns: number;
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** `waits`: the pop waits at the broker for messages, even after the stop. */
  constructor(waits: boolean) {
    this.#turns = waits ? waitingTurns : promptTurns;
  }

  /** Fires at the stop: nothing more is sent. */
  get signal(): AbortSignal {
    return this.#stopped.signal;
  }

  /** Fires when the request under way is ended. */
  get cut(): AbortSignal {
    return this.#cut.signal;
  }

  stop(): void {
    this.#stopped.abort();
  }

  /** Ends the request under way when the time for its answer has passed. */
  cutSoon(): void {
    this.hold();
    this.#wait(this.#turns);
  }

  /** Takes back `cutSoon`. Also called when the pop has ended. */
  hold(): void {
    clearTimeout(this.#timer);
  }

  #wait(turns: number): void {
    this.#timer = setTimeout(() => (turns > 1 ? this.#wait(turns - 1) : this.#cut.abort()), turnMillis);
  }
}

/** Runs a pop that the signal of a caller stops. */
export async function popUntil<Result>(
  signal: AbortSignal | undefined,
  waits: boolean,
  pop: (stop: PopStop) => Promise<Result>,
): Promise<Result> {
  const stop = new PopStop(waits);
  const onAbort = () => {
    stop.stop();
    stop.cutSoon();
  };
  if (signal?.aborted) onAbort();
  else signal?.addEventListener('abort', onAbort, { once: true });
  try {
    return await pop(stop);
  } finally {
    signal?.removeEventListener('abort', onAbort);
    stop.hold();
  }
}
