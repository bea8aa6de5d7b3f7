/** Ends one request. An `AbortSignal` is costly to create, so one is made only for `fetch`. */
export class RequestStop {
  isAborted = false;
  /** Set by whatever sends the request without `signal`. */
  onAbort: (() => void) | null = null;
  #controller: AbortController | null = null;

  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    if (this.isAborted) this.#controller.abort();
    return this.#controller.signal;
  }

  abort(): void {
    this.isAborted = true;
    this.#controller?.abort();
    this.onAbort?.();
  }
}
