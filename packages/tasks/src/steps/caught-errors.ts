/** Stores the errors that a task has caught, and decides which of those calls a retry repeats. */

import type { RetryLater } from '@lanemq/client';
import { entryName, splitEntryName } from '@lanemq/protocol';
import { DeadLetter } from '../tasks/errors.ts';
import { withNumbers } from '../values/json.ts';
import { type Call, type Endings, type Failure, keptFailures } from './endings.ts';
import type { JobLog } from './job-log.ts';
import type { JobRun } from './job-run.ts';
import { withCauses } from './original-errors.ts';
import { restoredError } from './restored-error.ts';
import { type StoredError, storedError } from './stored-error.ts';

const namedMax = 10;
const dayMs = 86_400_000;
const optOut = "To repeat every failed step, declare caughtErrors: 'repeat', or set LANEMQ_CAUGHT_ERRORS=repeat.";

interface Caught {
  readonly seq: number;
  readonly call: Call;
  readonly error: unknown;
}

/** A step or gather of this run, outside other steps. */
interface Work {
  readonly isStep: boolean;
  /** The step's function has thrown, so the task assumes that it had no effect. */
  hasFailed?: boolean;
  /** If the step has ended with an error: how many had begun by then. */
  begunAtError?: number;
}

export const isRetryLater = (error: unknown): error is RetryLater => Symbol.for('lanemq.RetryLater') in Object(error);

/** A job that polls cannot be told from one that waits in vain for a kept error to pass, so both get about a day. */
const pollsMax = (delayMs: number): number => Math.min(1000, Math.max(10, dayMs / delayMs));

export class CaughtErrors {
  readonly #log: JobLog;
  readonly #endings: Endings;
  readonly #job: JobRun;
  /** Those that the handler has got, by ascending `seq`. */
  readonly #errors: Caught[] = [];
  readonly #unstored: [name: string, value: unknown][] = [];
  /** In the order of their beginnings. */
  readonly #work = new Map<Call, Work>();
  /** Those of calls that cannot be repeated, such as the timeout of a wait. */
  readonly #finalErrors: unknown[] = [];
  #storing: Promise<unknown> | undefined;
  #actedSeq = 0;

  constructor(log: JobLog, endings: Endings, job: JobRun) {
    this.#log = log;
    this.#endings = endings;
    this.#job = job;
  }

  /** A task that now repeats every failed step may have kept errors before. */
  async load(): Promise<void> {
    if (this.#job.caughtErrors === 'repeat') await this.#repeat(keptFailures(this.#log));
  }

  /** The copy of an earlier run's error. */
  restore({ error }: Failure): unknown {
    return restoredError(withNumbers(error) as StoredError);
  }

  get #lastSeq(): number {
    return this.#errors.at(-1)?.seq ?? 0;
  }

  /** For each step and gather, also if it is stored. */
  addWork(call: Call, isStep: boolean): void {
    if (!call.isInStep) this.#work.set(call, { isStep });
  }

  /** Returns what the task gets in place of `thrown`, which is what later runs will get. */
  add(call: Call, thrown: unknown): unknown {
    if (this.#job.caughtErrors === 'repeat') return thrown;
    const ending = this.#endings.number(call);
    if (call.isStored && call.failure === undefined) {
      this.#finalErrors.push(thrown);
      return thrown;
    }
    const work = this.#work.get(call);
    if (work?.isStep) {
      work.begunAtError = this.#work.size;
      work.hasFailed = !call.hasReturned && !isRetryLater(thrown);
    }
    let error = thrown;
    if (!call.isStored) {
      const stored: StoredError = JSON.parse(JSON.stringify(storedError(thrown)));
      this.#unstored.push([entryName('failed', ending.seq), { name: call.name, ...ending, error: stored }]);
      // Every run makes the error of a gather anew, and a withdrawn wait throws the reason of the task's own signal.
      if (!stored.children && !call.signal?.aborted) error = restoredError(stored, thrown);
    }
    this.#errors.push({ seq: ending.seq, call, error });
    return error;
  }

  /** To be awaited before a new call or a suspension. A step or gather `acts` on the errors so far. */
  store(acts = false): Promise<unknown> | undefined {
    for (const [name, value] of this.#unstored.splice(0)) {
      this.#storing = Promise.all([this.#storing, this.#log.store(name, value)]);
    }
    const seq = this.#lastSeq;
    if (acts && seq > this.#actedSeq) {
      this.#actedSeq = seq;
      this.#storing = Promise.resolve(this.#storing).then(() => this.#log.store(entryName('acted', seq), seq));
    }
    return this.#storing;
  }

  /**
   * For a run that has failed with `thrown`, after `place` calls. If a kept error may be the reason, returns a note
   * for `thrown`, or the error that ends a job which has polled for too long.
   */
  async allowRetry(thrown: unknown, place: number, attempt: number): Promise<string | DeadLetter | undefined> {
    if (this.#errors.length === 0) return;
    const causes = new Set(withCauses(thrown));
    const repeated = this.#chooseRepeated(causes);
    await this.#repeat(repeated);
    if (this.#finalErrors.some((error) => causes.has(error))) return;
    const isRepeated = new Set(repeated);
    const kept = this.#errors.filter(
      (each) =>
        !isRepeated.has(each) && !each.call.signal?.aborted && !this.#log.get(entryName('step', each.call.name)),
    );
    if (kept.length === 0) return;
    const names = [...new Set(kept.map(({ call }) => call.name))];
    const more = names.length > namedMax ? ` and ${names.length - namedMax} more` : '';
    const note = `The job keeps the caught error of ${names.slice(0, namedMax).join(', ')}${more}, because a step or gather has followed it.`;
    if (!isRetryLater(thrown)) {
      return `${note} To repeat failed calls, throw with { cause: error }, or throw new AggregateError(errors). ${optOut}`;
    }
    if (repeated.some(({ error }) => causes.has(error))) return;
    const advice = `${note} To repeat that call, throw new RetryLater(ms, reason, { cause: error }). To poll without a limit, throw RetryLater inside a step. ${optOut}`;
    if (await this.#mayPoll(place, attempt, thrown.delayMs)) return advice;
    return new DeadLetter(`RetryLater has made no progress. ${advice} Then redrive the job.`, { cause: thrown });
  }

  /** The table of caught errors in docs/reference/steps.md, for a run that has failed with these errors. */
  #chooseRepeated(causes: ReadonlySet<unknown>): Caught[] {
    let [actedSeq, failedSeq, storedSeq] = [0, 0, 0];
    for (const [key, { value }] of this.#log.checkpoints()) {
      const [prefix, name] = splitEntryName(key);
      if (prefix === 'acted') actedSeq = Math.max(actedSeq, Number(value));
      if (prefix === 'failed') failedSeq = Math.max(failedSeq, Number(name));
      if (prefix === 'step' || prefix === 'rejected' || prefix === 'gather') storedSeq = failedSeq;
    }
    const all = [...this.#work.values()];
    const lastEffect = all.findLastIndex(({ hasFailed }) => !hasFailed);
    return this.#errors.filter(({ seq, call, error }) => {
      if (seq > actedSeq || causes.has(error)) return true;
      const work = this.#work.get(call);
      if (work?.begunAtError === undefined) return false;
      const haveFallbacksFailed = seq > storedSeq && lastEffect < work.begunAtError && work.begunAtError < all.length;
      return haveFallbacksFailed && this.#job.caughtErrors !== 'strict';
    });
  }

  async #repeat(errors: readonly { readonly seq: number }[]): Promise<void> {
    const seqs = errors.map(({ seq }) => seq).filter((seq) => this.#log.get(entryName('failed', seq)));
    if (seqs.length > 0) await this.#log.store(entryName('retried', seqs[0]), seqs);
  }

  /** Stores the attempt of the first poll in this place, and null after the last, so that a redrive counts anew. */
  async #mayPoll(place: number, attempt: number, delayMs: number): Promise<boolean> {
    const marks = this.#log.checkpoints().filter(([key]) => key.startsWith(entryName('polling', place, '')));
    const first = marks.at(-1)?.[1].value;
    const isFirst = typeof first !== 'number' || attempt < first;
    if (!isFirst && attempt - first < pollsMax(delayMs)) return true;
    await this.#log.store(entryName('polling', place, marks.length + 1), isFirst ? attempt : null);
    return isFirst;
  }
}
