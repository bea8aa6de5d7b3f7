/**
 * A log that simulated brokers share, with all that a real one does to them: appends and answers take their time, get lost, or arrive
 * minutes late; connections are cut in either direction; a majority of its servers is away.
 */
import type { Scheduler, SharedLog, SharedLogEnds } from '../../../src/platform/ports/mod.ts';
import type { SimulatedRandom } from './simulated-random.ts';
import type { SimulatedScheduler } from './simulated-scheduler.ts';

export interface SharedLogFaults {
  /** Longest way of a request or an answer, in milliseconds. */
  delayMsMax: number;
  /** Share of requests, and of answers, that get lost. */
  lossShare: number;
  /** Share of appends that arrive late: most by milliseconds, some by a minute. */
  lateShare: number;
}

const answerMs = 1000;
/** An append is late by up to 2^17 ms. */
const lateDoublings = 17;

export class SimulatedSharedLog {
  readonly scheduler: SimulatedScheduler;
  readonly random: SimulatedRandom;
  readonly faults: SharedLogFaults;
  /** True while no majority of the log's servers is there: nothing is stored and nothing answered. */
  isAway = false;
  /** The frames that are kept; the first has the place `first`. */
  readonly frames: Uint8Array[] = [];
  first = 1;
  /** Bytes of these frames. */
  bytes = 0;
  readonly keepaliveReaders = new Set<(place: number, frame: Uint8Array) => void>();
  readonly #readers = new Set<() => void>();

  constructor(
    scheduler: SimulatedScheduler,
    random: SimulatedRandom,
    faults: SharedLogFaults = { delayMsMax: 0, lossShare: 0, lateShare: 0 },
  ) {
    this.scheduler = scheduler;
    this.random = random;
    this.faults = faults;
  }

  get last(): number {
    return this.first + this.frames.length - 1;
  }

  /** Stores a frame if it is the next one. */
  store(after: number, frame: Uint8Array): boolean {
    if (this.isAway || after !== this.last) return false;
    this.frames.push(frame);
    this.bytes += frame.length;
    for (const wake of [...this.#readers]) wake();
    return true;
  }

  /** Calls `wake` for each new frame, until the returned function is called. */
  listen(wake: () => void): () => void {
    this.#readers.add(wake);
    return () => this.#readers.delete(wake);
  }
}

/** The way of one broker to the log. */
export class SimulatedConnection implements SharedLog {
  readonly #log: SimulatedSharedLog;
  /** Runs the tasks of the broker: none when it is dead or frozen. */
  readonly #scheduler: Scheduler;
  /** Nothing of the broker arrives at the log; nothing of the log arrives at the broker. */
  isCutOut = false;
  isCutIn = false;
  /** When the newest request arrives at the log: a connection keeps the order. */
  #arrivesMs = 0;
  /** What the broker sent and the network holds back, in order; null = it holds nothing back. */
  #held: (() => void)[] | null = null;

  constructor(log: SimulatedSharedLog, scheduler: Scheduler) {
    this.#log = log;
    this.#scheduler = scheduler;
  }

  /**
   * The network holds back what the broker sends, and lets it go at the worst moment: directly behind the next frame of another broker.
   * Without one it lets go after `msMax`. The connection may break meanwhile: then only the first requests arrive.
   */
  stall(msMax: number): void {
    if (this.#held !== null) return;
    const held: (() => void)[] = [];
    this.#held = held;
    const { scheduler, random } = this.#log;
    const letGo = (): void => {
      if (this.#held !== held) return;
      stopListening();
      this.#held = null;
      const arriving = random.chance(0.5) ? held.length : random.integer(held.length + 1);
      for (const arrive of held.slice(0, arriving)) arrive();
    };
    const stopListening = this.#log.listen(() => scheduler.soon(letGo));
    scheduler.after(msMax, letGo);
  }

  append(after: number, frame: Uint8Array): Promise<void> {
    const { random, faults } = this.#log;
    const bytes = frame.slice();
    const isLate = random.chance(faults.lateShare);
    const lateMs = isLate ? random.integer(2 ** random.integer(lateDoublings + 1)) : 0;
    return this.#ask(() => {
      if (!this.#log.store(after, bytes)) throw new Error(`the place behind ${after} is taken`);
    }, lateMs);
  }

  /** Also arrives while the log has no majority. */
  sendKeepalive(place: number, frame: Uint8Array): boolean {
    const { random, faults, scheduler, keepaliveReaders } = this.#log;
    if (this.isCutOut || random.chance(faults.lossShare)) return true;
    const lateMs = random.chance(faults.lateShare) ? random.integer(2 ** random.integer(lateDoublings + 1)) : 0;
    scheduler.after(this.#delayMs() + lateMs, () => {
      for (const take of keepaliveReaders) take(place, frame);
    });
    return true;
  }

  ends(): Promise<SharedLogEnds> {
    return this.#ask(() => ({ first: this.#log.first, last: this.#log.last, bytes: this.#log.bytes }));
  }

  trim(before: number): Promise<void> {
    return this.#ask(() => {
      const log = this.#log;
      const first = Math.min(Math.max(log.first, before), log.last + 1);
      for (const { length } of log.frames.splice(0, first - log.first)) log.bytes -= length;
      log.first = first;
    });
  }

  read(
    after: number,
    take: (place: number, frame: Uint8Array) => Promise<void> | undefined,
    failed: (error: Error) => void,
    takeKeepalive?: (frame: Uint8Array) => void,
  ): () => void {
    const log = this.#log;
    let next = after + 1;
    let isBusy = false;
    let hasEnded = false;
    const go = (): void => {
      if (isBusy || hasEnded || next > log.last) return;
      isBusy = true;
      this.#scheduler.after(this.#delayMs(), () => {
        isBusy = false;
        if (hasEnded) return;
        if (this.isCutIn || log.isAway) {
          isBusy = true;
          this.#scheduler.after(100, () => {
            isBusy = false;
            go();
          });
          return;
        }
        if (next < log.first) {
          hasEnded = true;
          failed(new Error(`the frame at place ${next} is not kept any more`));
          return;
        }
        const place = next++;
        isBusy = true;
        void Promise.resolve(take(place, log.frames[place - log.first].slice())).then(() => {
          isBusy = false;
          go();
        });
      });
    };
    const hearKeepalive = (place: number, frame: Uint8Array): void => {
      this.#scheduler.after(this.#delayMs(), () => {
        if (!hasEnded && !this.isCutIn && place === next - 1) takeKeepalive?.(frame);
      });
    };
    if (takeKeepalive !== undefined) log.keepaliveReaders.add(hearKeepalive);
    const stopListening = log.listen(go);
    this.#scheduler.soon(go);
    return () => {
      hasEnded = true;
      log.keepaliveReaders.delete(hearKeepalive);
      stopListening();
    };
  }

  async close(): Promise<void> {}

  #delayMs(): number {
    const { random, faults } = this.#log;
    return faults.delayMsMax === 0 ? 0 : random.integer(faults.delayMsMax * 1000) / 1000;
  }

  /** Does `work` at the log, and brings back its result; rejects when none comes in time. */
  #ask<Result>(work: () => Result, lateMs = 0): Promise<Result> {
    const { random, faults, scheduler } = this.#log;
    return new Promise((resolve, reject) => {
      this.#scheduler.after(answerMs, () => reject(new Error('the shared log did not answer in time')));
      if (this.isCutOut || random.chance(faults.lossShare)) return;
      // What is on its way arrives, also when the broker has died.
      const arrivesMs = Math.max(this.#arrivesMs, scheduler.nowMs + this.#delayMs());
      if (lateMs === 0) this.#arrivesMs = arrivesMs;
      const arrive = (): void => {
        if (this.#log.isAway) return;
        let answer: () => void;
        try {
          const result = work();
          answer = () => resolve(result);
        } catch (error) {
          answer = () => reject(error as Error);
        }
        if (this.isCutIn || random.chance(faults.lossShare)) return;
        this.#scheduler.after(this.#delayMs(), answer);
      };
      scheduler.after(arrivesMs - scheduler.nowMs + lateMs, () => {
        if (this.#held === null) arrive();
        else this.#held.push(arrive);
      });
    });
  }
}
