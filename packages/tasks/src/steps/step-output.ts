/**
 * Decides whose output a chunk is. An event listener runs in the context of its emitter, not in that of the step that added
 * it, and no later run repeats what it writes. So a running step adopts the chunks that no turn of the handler explains.
 */
import { createHash } from 'node:crypto';
import { afterMicrotasks } from './endings.ts';
import type { JobLog } from './job-log.ts';
import type { OutputSink } from './output-writer.ts';

const hashesMax = 100;
const hashOf = (text: string): string => createHash('sha256').update(text).digest('base64').slice(0, 8);

export class StepOutput {
  readonly #writer: () => OutputSink;
  /** Each running step, with the hashes of the chunks that it has adopted from the handler's context. */
  readonly #running = new Map<string, string[]>();
  /** Those of stored steps. A branch that wrote one after slow work of its own writes it again. */
  #adopted: string[] | undefined;
  /** What is written while the log is being read. */
  #held: (() => void)[] | undefined;
  #turns = 0;

  constructor(writer: () => OutputSink) {
    this.#writer = writer;
  }

  /** The handler's own code is running, until the microtasks are done. */
  noteTurn(): void {
    this.#turns += 1;
    void afterMicrotasks().then(() => (this.#turns -= 1));
  }

  async load(log: JobLog): Promise<void> {
    this.#held = [];
    await log.load();
    this.#adopted = log.checkpoints().flatMap(([, { value }]) => Object(value).adopted ?? []);
    const held = this.#held;
    this.#held = undefined;
    for (const write of held) write();
  }

  /** Returns the list that will have the step's hashes. */
  start(step: string): readonly string[] {
    const hashes: string[] = [];
    this.#running.set(step, hashes);
    return hashes;
  }

  stop(step: string): void {
    this.#running.delete(step);
  }

  /** @param origin the step of the context; null in the handler's, and undefined in any other */
  write(origin: string | null | undefined, text: string): void {
    const isExplained = origin === null ? this.#turns > 0 : this.#running.has(origin ?? '');
    const write = (): void => (isExplained ? this.#writer().write(origin ?? null, text) : this.#adopt(origin, text));
    if (this.#held === undefined || (isExplained && this.#held.length === 0)) write();
    else this.#held.push(write);
  }

  #adopt(origin: string | null | undefined, text: string): void {
    const [step = origin ?? null, hashes] = [...this.#running].at(-1) ?? [];
    if (origin === null && hashes === undefined && this.#adopted?.[0] && this.#adopted[0] === hashOf(text)) {
      this.#adopted.shift();
      return;
    }
    if (origin === null && hashes !== undefined && hashes.length < hashesMax) hashes.push(hashOf(text));
    this.#writer().write(step, text);
  }
}
