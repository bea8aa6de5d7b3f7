/**
 * Limits the progress reports of a job in a child process. Once the IPC channel is full, Node buffers every further
 * message until the event loop runs, so a CPU-bound job would use memory without limit and report nothing more.
 */
const windowMs = 250;
/** More than one, because the timer for a held report cannot fire while the job blocks the event loop. */
const reportsPerWindow = 5;

export class ProgressThrottle {
  readonly #send: (value: unknown) => void;
  #held: { readonly value: unknown } | null = null;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #windowEndMs = 0;
  #reports = 0;
  #isClosed = false;

  constructor(send: (value: unknown) => void) {
    this.#send = send;
  }

  report(value: unknown): void {
    if (this.#isClosed) return;
    this.#held = { value };
    const nowMs = performance.now();
    if (nowMs >= this.#windowEndMs) {
      this.#windowEndMs = nowMs + windowMs;
      this.#reports = 0;
    }
    if (++this.#reports <= reportsPerWindow) this.#flush();
    else this.#timer ??= setTimeout(() => this.#flush(), windowMs);
  }

  /** Sends the last report. Later ones are dropped, since the worker would take them for those of the next job. */
  close(): void {
    this.#isClosed = true;
    this.#flush();
  }

  #flush(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    if (this.#held !== null) this.#send(this.#held.value);
    this.#held = null;
  }
}
