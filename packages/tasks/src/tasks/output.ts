/** The output of a job, as its log stores it and as a reader gets it. */
import { restored, type Stored } from '../values/hints.ts';

/** The value of an entry of the kind `output`. */
export interface OutputEntry {
  /** Null outside steps. */
  readonly step: string | null;
  /** Only this many of the earlier chunks of `step` are still valid. */
  readonly keep?: number;
  readonly chunks: readonly unknown[];
  /** The hints of the chunks that have any, by index. */
  readonly js?: Readonly<Record<number, Stored['js']>>;
}

/** A change of a job's output. */
export interface OutputUpdate<Chunk = unknown> {
  /** A retry has replaced earlier output. Discard all of it: `chunks` has everything that is still valid. */
  readonly reset: boolean;
  readonly chunks: readonly Chunk[];
}

/** The chunks that are valid after a series of entries. */
export class Output {
  parts: { readonly step: string | null; readonly chunk: unknown }[] = [];
  #taken = 0;
  #isReset = false;

  add({ step, keep, chunks, js }: OutputEntry): void {
    if (keep !== undefined) {
      let seen = 0;
      this.#keepIf((part) => part.step !== step || seen++ < keep);
    }
    for (const [index, value] of [...chunks].entries())
      this.parts.push({ step, chunk: restored({ value, js: js?.[index] }) });
  }

  clear(): void {
    this.#keepIf(() => false);
  }

  /** The change since the previous call, or null. */
  takeUpdate(): OutputUpdate | null {
    const reset = this.#isReset;
    const chunks = this.parts.slice(reset ? 0 : this.#taken).map(({ chunk }) => chunk);
    this.#taken = this.parts.length;
    this.#isReset = false;
    return reset || chunks.length > 0 ? { reset, chunks } : null;
  }

  #keepIf(isValid: (part: Output['parts'][number]) => boolean): void {
    this.parts = this.parts.filter((part, index) => {
      if (isValid(part)) return true;
      this.#isReset ||= index < this.#taken;
      return false;
    });
  }
}
