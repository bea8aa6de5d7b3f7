/**
 * The order in which a job's calls end. Each ending gets a number, `seq`, which is stored with it. Every run hands the endings
 * to the handler in that order, and lets it react to each before the next, so every race has the same winner in every run.
 */

import timers from 'node:timers';
import { splitEntryName } from '@lanemq/protocol';
import { sleep } from '../values/time.ts';
import { GraceClock, graceMs } from './grace-clock.ts';
import type { JobLog } from './job-log.ts';
import type { StoredError } from './stored-error.ts';

export interface Ending {
  readonly seq: number;
  /** The call overlapped with another, so it may have decided a race. */
  readonly raced?: true;
}

/** The value of the checkpoint `failed:SEQ`. */
export interface Failure extends Ending {
  readonly name: string;
  readonly error: StoredError;
}

export interface Call {
  readonly name: string;
  readonly isInStep: boolean;
  hasRaced: boolean;
  ending?: Ending;
  /** The log has its ending. */
  isStored?: boolean;
  /** The step's function has returned, even if its value could not be stored. */
  hasReturned?: boolean;
  /** How it has failed in an earlier run. */
  failure?: Failure;
  /** Withdraws a wait. */
  signal?: AbortSignal | undefined;
  wake?: () => void;
}

const pollMs = 5;
/** A copy, because fake timers replace the global, and may patch the module too. */
export const { setImmediate } = timers;
const { clearImmediate } = timers;
const { nextTick } = process;

/** Resolves once the promises that are settled have run their callbacks. The timer is for tests that fake `nextTick`. */
export async function afterMicrotasks(): Promise<void> {
  await null;
  let timer: ReturnType<typeof setImmediate> | undefined;
  await new Promise((resolve) => {
    nextTick(resolve);
    timer = setImmediate(resolve);
  });
  clearImmediate(timer);
}

/** The stored failures whose calls no retry has repeated, by ascending `seq`. */
export function keptFailures(log: JobLog): Failure[] {
  const failures = new Map<number, Failure>();
  for (const [key, { value }] of log.checkpoints()) {
    const [prefix] = splitEntryName(key);
    if (prefix === 'failed') failures.set((value as Failure).seq, value as Failure);
    if (prefix === 'retried') for (const seq of value as number[]) failures.delete(seq);
  }
  return [...failures.values()].sort((a, b) => a.seq - b.seq);
}

/** Calls by ascending rank. */
class Line {
  readonly #places: { readonly call: Call; readonly rank: number }[] = [];

  get first(): { readonly call: Call; readonly rank: number } | undefined {
    return this.#places[0];
  }

  add(call: Call, rank: number): void {
    this.#places.splice(this.#places.findLastIndex((place) => place.rank <= rank) + 1, 0, { call, rank });
  }

  remove(call: Call): void {
    const index = this.#places.findIndex((place) => place.call === call);
    if (index >= 0) this.#places.splice(index, 1);
  }
}

export class Endings {
  /** That of the ending which the handler got last. */
  lastSeq = 0;
  /** How many this run has begun. */
  callsOutsideSteps = 0;
  readonly #log: JobLog;
  readonly #clock = new GraceClock();
  readonly #stored = new Map<string, Ending>();
  readonly #failures = new Map<string, Failure[]>();
  /** Stored endings of races whose calls this run has yet to make, the last first. */
  #expected: { readonly name: string; readonly seq: number }[] = [];
  #expectedUntilMs: number | undefined;
  readonly #called = new Set<string>();
  readonly #pending = new Set<Call>();
  #pendingOutsideSteps = 0;
  /** Waits that are finding out whether they are over. */
  readonly #checking = new Set<Call>();
  /** Waits that are over and have no number yet, by the time of their end. */
  readonly #over = new Line();
  readonly #numbered = new Line();
  /** The next wait gets its number once the handler has had the endings up to this one. */
  #barrier = 0;
  #seq = 0;
  #isLoaded = false;

  constructor(log: JobLog) {
    this.#log = log;
  }

  begin(name: string, isInStep: boolean): Call {
    const call = { name, isInStep, hasRaced: !isInStep && this.#pendingOutsideSteps > 0 };
    if (call.hasRaced && this.#pendingOutsideSteps === 1)
      for (const other of this.#pending) other.hasRaced = !other.isInStep;
    if (!isInStep) {
      this.#pendingOutsideSteps += 1;
      this.callsOutsideSteps += 1;
    }
    this.#pending.add(call);
    this.#called.add(name);
    if (this.#isLoaded) this.#restore(call);
    return call;
  }

  /** Once the log is loaded: gives each call the ending that an earlier run stored for it. */
  index(): void {
    this.#isLoaded = true;
    const failures = keptFailures(this.#log);
    for (const [key, { value }] of this.#log.checkpoints()) {
      const [prefix, name] = splitEntryName(key);
      if (prefix !== 'step' && prefix !== 'ended' && prefix !== 'failed') continue;
      // Release 0.7 stored no numbers.
      const { seq = this.#seq + 1, raced } = Object(value);
      this.#seq = Math.max(this.#seq, seq);
      if (prefix !== 'failed') this.#stored.set(name, { seq, raced });
    }
    for (const failure of failures) {
      this.#failures.set(failure.name, [...(this.#failures.get(failure.name) ?? []), failure]);
    }
    const all = [...failures, ...Array.from(this.#stored, ([name, ending]) => ({ name, ...ending }))];
    this.#expected = all.filter(({ raced }) => raced).sort((a, b) => b.seq - a.seq);
    this.#barrier = this.#seq;
    for (const call of this.#pending) this.#restore(call);
  }

  /** Gives the call the next number, unless it has one. */
  number(call: Call): Ending {
    if (call.ending !== undefined) return call.ending;
    this.#seq += 1;
    call.ending = { seq: this.#seq, ...(call.hasRaced && { raced: true }) };
    this.#numbered.add(call, call.ending.seq);
    return call.ending;
  }

  /** Takes the stored ending from a call that has to run after all, as when a deploy gives its name to another kind of call. */
  reopen(call: Call): void {
    if (call.ending === undefined) return;
    Object.assign(call, { ending: undefined, isStored: false });
    this.#numbered.remove(call);
    this.#wake();
  }

  /** No wait gets a number meanwhile, since this one may have ended before it. */
  setChecking(call: Call, isChecking: boolean): void {
    if (isChecking) this.#checking.add(call);
    else if (this.#checking.delete(call)) this.#wake();
  }

  /** Numbers waits by the time of their end, however late the worker is. One at a time, since each may lead to an earlier one. */
  async numberWait(call: Call, endMs: number): Promise<Ending> {
    this.#over.add(call, endMs);
    const isFree = (): boolean => this.#checking.size === 0 && (this.#numbered.first?.rank ?? Infinity) > this.#barrier;
    await this.#until(call, () => this.#over.first?.call === call && isFree());
    this.#over.remove(call);
    this.#barrier = this.number(call).seq;
    return this.number(call);
  }

  /** Resolves when the handler may have the call's ending. */
  async turn(call: Call): Promise<void> {
    const { seq } = this.number(call);
    await this.#until(call, () => this.#numbered.first?.call === call);
    this.lastSeq = seq;
    this.#expectedUntilMs = undefined;
  }

  leave(call: Call): void {
    if (!call.isInStep) this.#pendingOutsideSteps -= 1;
    this.#pending.delete(call);
    this.#checking.delete(call);
    this.#numbered.remove(call);
    this.#wake();
  }

  /** True if a branch may still be on its way to a call that ended before `seq`. A deploy may have removed that call. */
  expectsCall(seq = Infinity): boolean {
    while (this.#called.has(this.#expected.at(-1)?.name ?? '')) this.#expected.pop();
    if ((this.#expected.at(-1)?.seq ?? Infinity) >= seq) return false;
    this.#expectedUntilMs ??= this.#clock.now() + graceMs;
    if (this.#clock.now() >= this.#expectedUntilMs) this.stopExpecting();
    return this.#expected.length > 0;
  }

  stopExpecting(): void {
    this.#expected = [];
  }

  #restore(call: Call): void {
    const failure = this.#failures.get(call.name)?.shift();
    const ending = failure ?? this.#stored.get(call.name);
    if (ending === undefined) return;
    Object.assign(call, { failure, ending, isStored: true });
    this.#numbered.add(call, ending.seq);
  }

  async #until(call: Call, isNext: () => boolean): Promise<void> {
    let settledSeq = -1;
    for (;;) {
      if (!isNext()) await new Promise<void>((resolve) => (call.wake = resolve));
      else if (settledSeq !== this.lastSeq) {
        settledSeq = this.lastSeq;
        await (this.#pending.size === 1 ? afterMicrotasks() : new Promise((resolve) => setImmediate(resolve)));
      } else if (this.expectsCall(call.ending?.seq)) await sleep(pollMs);
      else return;
    }
  }

  #wake(): void {
    this.#numbered.first?.call.wake?.();
    this.#over.first?.call.wake?.();
  }
}
