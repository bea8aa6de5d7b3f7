/** A failed run repeats its failed calls. If a step or gather has followed one, the run must fail with that call's error, or be stuck. */
import { EventTimeout } from '../tasks/errors.ts';
import type { Call, Endings, Failure } from './endings.ts';
import type { JobLog } from './job-log.ts';
import { storedError } from './stored-error.ts';

const causesMax = 10;
/** A job that fails this often in one place is stuck, even if the text of its error varies. */
const failuresMax = 3;

function withCauses(error: unknown, depth: number): unknown[] {
  const { cause, errors } = Object(error);
  const causes = depth === 0 ? [] : [cause, ...(Array.isArray(errors) ? errors : [])].filter(Boolean);
  return [error, ...causes.flatMap((each) => withCauses(each, depth - 1))];
}

export class CaughtErrors {
  readonly #log: JobLog;
  readonly #endings: Endings;
  /** Those that the handler has got, by ascending `seq`. */
  readonly #errors: { readonly seq: number; readonly call: Call; readonly error: unknown }[] = [];
  readonly #unstored: Failure[] = [];
  #storing: Promise<unknown> | undefined;
  #actedSeq = 0;

  constructor(log: JobLog, endings: Endings) {
    this.#log = log;
    this.#endings = endings;
  }

  add(call: Call, error: unknown): void {
    const ending = this.#endings.number(call);
    if (call.isStored && call.failure === undefined) return;
    this.#errors.push({ seq: ending.seq, call, error });
    if (!call.isStored) this.#unstored.push({ name: call.name, ...ending, error: storedError(error) });
  }

  /** To be awaited before a new call or a suspension. A step or gather `acts` on the errors so far. */
  store(acts = false): Promise<unknown> | undefined {
    for (const failure of this.#unstored.splice(0)) {
      this.#storing = Promise.all([this.#storing, this.#log.store(`failed:${failure.seq}`, failure)]);
    }
    const seq = this.#errors.at(-1)?.seq ?? 0;
    if (acts && seq > this.#actedSeq) {
      this.#actedSeq = seq;
      this.#storing = Promise.resolve(this.#storing).then(() => this.#log.store(`acted:${seq}`, seq));
    }
    return this.#storing;
  }

  /** For a run that has failed with `thrown`. If the next run repeats none of the failed calls, returns why. */
  async allowRetry(thrown: unknown, lastSeq: number): Promise<string | undefined> {
    if (this.#errors.length === 0) return;
    const causes = new Set(withCauses(thrown, causesMax));
    const acts = this.#log.checkpoints().filter(([key]) => key.startsWith('acted:'));
    const actedSeq = acts.reduce((last, [, { value }]) => Math.max(last, Number(value)), 0);
    let repeated = this.#errors.filter(({ seq, error }) => seq > actedSeq || causes.has(error));
    const kept = this.#errors.filter(({ call }) => !call.signal?.aborted && !this.#log.get(`step:${call.name}`));
    const isOwnError = repeated.length === 0 && kept.length > 0 && !(thrown instanceof EventTimeout);
    if (isOwnError && (await this.#isStuck(thrown, lastSeq))) repeated = kept;
    const seqs = repeated.map(({ seq }) => seq).filter((seq) => this.#log.get(`failed:${seq}`));
    if (seqs.length > 0) await this.#log.store(`retried:${seqs[0]}`, seqs);
    if (!isOwnError || repeated.length > 0) return;
    return `The job keeps the caught error of ${kept.at(-1)?.call.name}, because a step or gather has followed it. If the job keeps failing here, that call is repeated.`;
  }

  /** Counts a failure after the ending `lastSeq`. A task that collects errors and then throws its own needs its calls repeated. */
  async #isStuck(thrown: unknown, lastSeq: number): Promise<boolean> {
    const text = String(Object(thrown).message).slice(0, 100);
    let count = 1;
    while (this.#log.get(`stuck:${lastSeq}:${count}`)) count += 1;
    await this.#log.store(`stuck:${lastSeq}:${count}`, text);
    return count >= failuresMax || this.#log.get(`stuck:${lastSeq}:${count - 1}`)?.value === text;
  }
}
