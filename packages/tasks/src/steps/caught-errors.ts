/** Decides which errors of calls later runs get again, and which calls they repeat instead. */
import type { Call, Endings, Failure } from './endings.ts';
import type { JobLog } from './job-log.ts';
import { storedError } from './stored-error.ts';

const causesMax = 10;
/** A shorter message could be in another by chance. */
const quoteLengthMin = 8;

export class CaughtErrors {
  readonly #log: JobLog;
  readonly #endings: Endings;
  /** Of each error that the handler has got. */
  readonly #seqs = new Map<unknown, number>();
  readonly #calls = new Map<number, Call>();
  readonly #unstored: Failure[] = [];
  #storing: Promise<unknown> | undefined;

  constructor(log: JobLog, endings: Endings) {
    this.#log = log;
    this.#endings = endings;
  }

  add(call: Call, error: unknown): void {
    const ending = this.#endings.number(call);
    if (call.isStored && call.failure === undefined) return;
    this.#seqs.set(error, ending.seq);
    this.#calls.set(ending.seq, call);
    if (!call.isStored) this.#unstored.push({ name: call.name, ...ending, error: storedError(error) });
  }

  /** To be awaited before the job acts on the errors: by a new call, or by its suspension. */
  store(): Promise<unknown> | undefined {
    for (const failure of this.#unstored.splice(0)) {
      this.#storing = Promise.all([this.#storing, this.#log.store(`failed:${failure.seq}`, failure)]);
    }
    return this.#storing;
  }

  /** For a run that `error` has failed after the ending `lastSeq`: lets the next run repeat the calls that are to blame. */
  async allowRetry(error: unknown, lastSeq: number): Promise<void> {
    // The task may have used a part of an error that its copy lacks.
    const isCopyUnfit = error instanceof TypeError && this.#calls.get(lastSeq)?.failure !== undefined;
    const blamed = Math.min(this.#blamed(error, causesMax), this.#quoted(error), isCopyUnfit ? lastSeq : Infinity);
    const from = blamed === Infinity ? Math.min(this.#firstRecent(), this.#lastOfRetryLoop()) : blamed;
    const seqs = [...this.#calls.keys()].filter((seq) => seq >= from && this.#log.get(`failed:${seq}`));
    if (seqs.length === 0) return;
    // An error of the task's own may be unrelated. Twice in one place, it follows from the caught ones.
    if (blamed === Infinity && (await this.#log.append({ name: `stuck:${lastSeq}` }))) return;
    await this.#log.store(`retried:${seqs[0]}`, seqs);
  }

  /** The first failure that has not been followed by both a step and a wait. */
  #firstRecent(): number {
    let [first, hasActed, hasWaited] = [Infinity, false, false];
    for (const [key, { value }] of this.#log.checkpoints().reverse()) {
      hasActed ||= /^(step|gather):/.test(key);
      hasWaited ||= /^(sleep|wait|gather|ended):/.test(key);
      if (hasActed && hasWaited) break;
      if (key.startsWith('failed:')) first = Math.min(first, (value as Failure).seq);
    }
    return first;
  }

  /** The last failure, if the same calls have followed it as the one before, apart from the indexes in their names. */
  #lastOfRetryLoop(): number {
    const rounds: { seq: number; names: string }[] = [];
    for (const [key, { value }] of this.#log.checkpoints()) {
      const round = rounds.at(-1);
      if (key.startsWith('failed:')) rounds.push({ seq: (value as Failure).seq, names: (value as Failure).name });
      else if (round && /^(step|ended):/.test(key)) round.names += key;
    }
    const [before, last] = rounds.slice(-2);
    return last && last.names.replace(/\d/g, '') === before.names.replace(/\d/g, '') ? last.seq : Infinity;
  }

  /** The last failure whose message an error of the task's own wraps in a longer one. */
  #quoted(error: unknown): number {
    if (this.#blamed(error, causesMax) < Infinity) return Infinity;
    const text = String(Object(error).message ?? '');
    const isQuoted = ({ message }: Error): boolean =>
      message?.length >= quoteLengthMin && message !== text && text.includes(message);
    return [...this.#seqs].findLast(([caught]) => isQuoted(Object(caught)))?.[1] ?? Infinity;
  }

  #blamed(error: unknown, depth: number): number {
    const seq = this.#seqs.get(error);
    if (seq !== undefined || depth === 0) return seq ?? Infinity;
    const { cause, errors } = Object(error);
    const causes = [cause, ...(Array.isArray(errors) ? errors : [])].filter(Boolean);
    return causes.reduce((first, each) => Math.min(first, this.#blamed(each, depth - 1)), Infinity);
  }
}
