/** Known facts about the clock of the machine, which can be wrong and can be set. */
export interface ClockFacts {
  /** Stamp since which time was measured without a break. A correction of the clock applies from here on. */
  readonly sinceUs: number;
  /** Microseconds by which stamps are ahead of the time; negative = behind it. */
  readonly aheadUs: number;
  /** Identifies the run of the machine, from its start to its end; '' = not known. */
  readonly boot: string;
  /** Stamp that corresponds to the start of the machine. */
  readonly bootUs: number;
}

/** Source of stamps. Stamps follow elapsed time, not steps of the machine's clock. */
export interface Clock {
  /** A new stamp: microseconds, an integer. Stamps never run backwards, not even over restarts. */
  nowUs(): number;
  /** Replaced by another object whenever the facts change. */
  readonly facts: ClockFacts;
  /**
   * Continues stamps behind `lastStampUs`, the newest one in the log. `known`: the facts stored in the log; null =
   * none. Called whenever the log was opened.
   */
  startAt(lastStampUs: number, known: ClockFacts | null): void;
  /**
   * Continues the stamps of another machine: the next one is `stampUs`, also when stamps given until now were later. None of those may have
   * been written into the log. `known`: the facts stored in the log.
   */
  takeOver(stampUs: number, known: ClockFacts): void;
  /**
   * Like `takeOver`, when it is not known for how long nobody gave stamps: `stampUs` is the earliest that the next one can be. Time that this run of
   * the machine has measured is added. Else stamps go on from `stampUs`, so that no lease ends early because the clocks of two machines differ, unless
   * that is more than five minutes ago by this machine's clock. Dates go by that clock at once.
   */
  resume(stampUs: number, known: ClockFacts): void;
  /** Microseconds since some moment. Never jumps, whatever happens to stamps; for lengths of time that nobody else sees. */
  elapsedUs(): number;
  /** The host's time of day at which `elapsedUs` was 0. Unlike stamps, it can be compared between brokers. */
  originUs?(): number;
}

/** Source of random numbers. */
export interface Random {
  /** Fills the array with unpredictable bytes (seeded ones in the simulation). */
  fill(target: Uint8Array): void;
  /** An integer in [0, below). */
  integer(below: number): number;
}

/** Interval of the timer that the periodic checks of a thread share. */
export const tickMs = 500;

/** Runs tasks later. */
export interface Scheduler {
  /** Runs `task` in the next turn of the event loop, after requests that have already arrived are taken in. */
  soon(task: () => void): void;
  /**
   * Runs `task` after `delayMs` milliseconds. Returns a function that cancels it. Never keeps the process alive.
   *
   * @param precision `coarse` is for periodic checks, with a multiple of `tickMs`: the task may run up to one tick early
   */
  after(delayMs: number, task: () => void, precision?: 'exact' | 'coarse'): () => void;
}

/** Dates of cron expressions. */
export interface Calendar {
  /**
   * The first date behind `afterMs` that a cron expression names in a time zone, in milliseconds since 1970; null = there is none.
   * Throws an Error that says what is wrong with the expression or the zone.
   */
  next(cron: string, timeZone: string, afterMs: number): number | null;
}
