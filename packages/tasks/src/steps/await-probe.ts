/**
 * An `async` function that has lost a race still awaits its wait. An async stack trace tells it from the handler: the trace
 * lists the functions that wait for a promise, and ends at a race that is decided. It can also end early, so it only confirms.
 */
import { runInNewContext } from 'node:vm';

const frameName = 'awaitLaneMqHandler';
const framesMax = 200;

/** Puts a known frame above the handler. A minifier would rename a function, but not a key. */
export const awaitHandler = {
  async awaitLaneMqHandler(running: unknown): Promise<unknown> {
    return await running;
  },
}[frameName];

let newTrace: (() => Error) | undefined;

function hasHandlerInStack(): boolean {
  // The application's traces end after ten frames, and may have any format. Another context has settings of its own.
  newTrace ??= runInNewContext(`
    Error.stackTraceLimit = ${framesMax};
    Error.prepareStackTrace = (_, frames) => frames.map((frame) => frame.getFunctionName()).join();
    () => new Error()`) as () => Error;
  return String(newTrace().stack).includes(frameName);
}

type Reply = (isAwaited: boolean) => void;

export class AwaitProbe {
  /** Settles as the source does. */
  readonly result: Promise<unknown>;
  #ask: ((reply: Reply | null) => void) | null = null;

  constructor(source: Promise<unknown>) {
    this.result = this.#relay(source);
  }

  /** True if the handler is sure to wait for `result`. */
  reachesHandler(): Promise<boolean> {
    return new Promise((reply) => this.#wake(reply));
  }

  #wake(reply: Reply | null): void {
    if (this.#ask === null) reply?.(false);
    else this.#ask(reply);
    this.#ask = null;
  }

  async #relay(source: Promise<unknown>): Promise<unknown> {
    let hasEnded = false;
    const end = (): void => {
      hasEnded = true;
      this.#wake(null);
    };
    source.then(end, end);
    while (!hasEnded) {
      const reply = await new Promise<Reply | null>((resolve) => (this.#ask = resolve));
      reply?.(hasHandlerInStack());
    }
    return await source;
  }
}
