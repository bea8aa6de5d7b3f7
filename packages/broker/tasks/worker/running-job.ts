/** The `Job` that a handler gets, in the worker or in a child process. */
import type { MessageHeaders } from '@lanemq/client';
import { accountOf, addressOf, encodeId } from '../job-format.ts';
import type { Job } from '../task.ts';

/** What a job needs from the holder of its lease. In a child process, it sends messages to the worker. */
export interface JobHost {
  /** Aborts when the job is cancelled or its lease is lost. */
  readonly signal: AbortSignal;
  readonly progress: (value: unknown) => unknown;
}

/** Signals are created only on demand, since one costs more than the rest of an empty job. */
export class RunningJob implements Job {
  readonly task: string;
  readonly message: Job['message'];
  readonly startedAtMs = performance.now();
  /** Why and when the job was told to stop. */
  interruption: { readonly reason: unknown; readonly atMs: number } | null = null;
  onInterrupt: (() => void) | null = null;
  readonly #host: JobHost;
  #controller: AbortController | null = null;
  #isWatching = false;

  constructor(task: string, message: Job['message'], host: JobHost) {
    this.task = task;
    this.message = message;
    this.#host = host;
  }

  get id(): string {
    return encodeId(addressOf(this.message));
  }

  get account(): string | null {
    return accountOf(this.message.partition);
  }

  get attempt(): number {
    return this.message.deliveryAttempt;
  }

  get headers(): MessageHeaders {
    return this.message.headers ?? {};
  }

  get progress(): (value: unknown) => void {
    return (value) => void this.#host.progress(value);
  }

  get signal(): AbortSignal {
    if (this.#controller === null) {
      this.watchLease();
      this.#controller = new AbortController();
      if (this.interruption !== null) this.#controller.abort(this.interruption.reason);
    }
    return this.#controller.signal;
  }

  /** True if the handler may have returned early because of an interruption. */
  get mayHaveStopped(): boolean {
    return this.interruption !== null && this.#controller !== null;
  }

  /** From now on, a cancellation or a lost lease interrupts the job. */
  watchLease(): void {
    if (this.#isWatching) return;
    this.#isWatching = true;
    const { signal } = this.#host;
    if (signal.aborted) this.interrupt(signal.reason);
    else signal.addEventListener('abort', () => this.interrupt(signal.reason));
  }

  interrupt(reason: unknown): void {
    if (this.interruption !== null) return;
    this.interruption = { reason, atMs: performance.now() };
    this.#controller?.abort(reason);
    this.onInterrupt?.();
  }
}
