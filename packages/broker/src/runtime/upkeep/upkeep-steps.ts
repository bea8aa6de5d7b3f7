import type { Scheduler } from '../../platform/ports/mod.ts';

/** Ends work that cannot go on, because the broker stops or opens its log again. */
export class Interrupted extends Error {
  override readonly name = 'Interrupted';
}

/** Pauses between the steps of work that nobody waits for. They reject with Interrupted once the work is to end. */
export class UpkeepSteps {
  isStopped = false;
  readonly #scheduler: Scheduler;
  /** Ends the current wait. */
  #wake: (() => void) | null = null;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** Lets requests that have arrived run first. */
  async pause(): Promise<void> {
    await new Promise<void>((resolve) => this.#scheduler.soon(resolve));
    this.goOn();
  }

  async wait(ms: number): Promise<void> {
    await new Promise<void>((resolve) => {
      this.#wake = resolve;
      this.#scheduler.after(ms, resolve);
    });
    this.#wake = null;
    this.goOn();
  }

  /** Throws Interrupted when the work is to end. */
  goOn(): void {
    if (this.isStopped) throw new Interrupted();
  }

  stop(): void {
    this.isStopped = true;
    this.#wake?.();
  }
}
