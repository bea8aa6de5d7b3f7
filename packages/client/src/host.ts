/** The host beyond `fetch` and timers: environment, signals, exit. All of it may be missing, as in a browser. */

/** The used part of node's `process`. */
interface HostProcess {
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly pid: number;
  readonly exitCode?: number | string | null | undefined;
  on(event: string, listener: () => void): unknown;
  once(event: string, listener: () => void): unknown;
  prependListener(event: string, listener: () => void): unknown;
  off(event: string, listener: () => void): unknown;
  listenerCount(event: string): number;
  kill(pid: number, signal: string): unknown;
}

const hostProcess = (globalThis as { readonly process?: Partial<HostProcess> }).process;

/** An environment variable; undefined where there is no environment. */
export function environmentVariable(name: string): string | undefined {
  return hostProcess?.env?.[name];
}

/** False in a browser. */
export const isProcess = hostProcess?.pid !== undefined;

interface BuiltinModules {
  readonly getBuiltinModule?: (name: string) => unknown;
}

/** Name of this program for people, `host:process`, as far as the host tells. */
export function programName(): string {
  const os = (hostProcess as BuiltinModules | undefined)?.getBuiltinModule?.('node:os');
  const host = (os as { hostname(): string } | undefined)?.hostname() ?? environmentVariable('HOSTNAME') ?? 'unknown';
  return `${host.slice(0, 100)}:${hostProcess?.pid ?? 0}`;
}

/** Runs `work` after the I/O callbacks of this event-loop turn; in a browser, in a microtask. */
export const afterTurn: (work: () => void) => void = (
  (globalThis as { readonly setImmediate?: (work: () => void) => void }).setImmediate ?? queueMicrotask
).bind(globalThis);

/** A timer that does not keep a program running. */
export function idleTimer(work: () => void, millis: number): ReturnType<typeof setTimeout> {
  const timer = setTimeout(work, millis);
  // Browsers have numbers for timers.
  (timer as { unref?: () => void }).unref?.();
  return timer;
}

/** Listeners called when the process exits, too late for requests. */
class ExitListeners {
  readonly #listeners = new Set<() => void>();
  readonly #callAll = () => {
    for (const listener of this.#listeners) listener();
  };

  add(listener: () => void): void {
    if (this.#listeners.size === 0) hostProcess?.on?.('exit', this.#callAll);
    this.#listeners.add(listener);
  }

  delete(listener: () => void): void {
    this.#listeners.delete(listener);
    if (this.#listeners.size === 0) hostProcess?.off?.('exit', this.#callAll);
  }
}

export const exitListeners = new ExitListeners();

const signals = ['SIGINT', 'SIGTERM'] as const;

/** Time that a program has after its consumers have ended, to close what else it has. */
const programMillis = 5000;

/**
 * Closes a client. Resolves with null when the process may end at once. Otherwise the program has awaited work that has ended, and
 * may go on; the function reports a program that needs longer than it may.
 */
export type Closer = () => Promise<((signal: string, seconds: number) => void) | null>;

/** Runs the registered closers on a signal, then lets the signal take its usual effect. */
class SignalHandlers {
  readonly #closers = new Set<Closer>();
  readonly #listeners = new Map<string, () => void>();
  #isEnding = false;

  add(close: Closer): void {
    this.#closers.add(close);
    if (this.#listeners.size > 0 || hostProcess?.prependListener === undefined) return;
    for (const signal of signals) {
      const listener = () => void this.#end(signal);
      this.#listeners.set(signal, listener);
      // Called before the program's own handlers: those made with `once` are gone when they have been called.
      hostProcess.prependListener(signal, listener);
    }
  }

  remove(close: Closer): void {
    this.#closers.delete(close);
    if (this.#closers.size === 0 && !this.#isEnding) this.#detach();
  }

  async #end(signal: string): Promise<void> {
    // npm passes on a signal that its child has got already.
    if (this.#isEnding) return;
    this.#isEnding = true;
    const isHandled = (hostProcess?.listenerCount?.(signal) ?? 0) > 1;
    const reports = (await Promise.all([...this.#closers].map((close) => close()))).filter((report) => report !== null);
    this.#closers.clear();
    this.#detach();
    this.#isEnding = false;
    // A program with its own signal handler ends when it wants to; without one, the signal would have ended the
    // process.
    if (isHandled || hostProcess?.listenerCount?.(signal) !== 0) return;
    const end = () => hostProcess.kill?.(hostProcess.pid ?? 0, signal);
    if (reports.length === 0) {
      end();
      return;
    }
    hostProcess.once?.('beforeExit', () => {
      if (hostProcess.exitCode === undefined) end();
    });
    idleTimer(() => {
      reports[0](signal, programMillis / 1000);
      end();
    }, programMillis);
  }

  #detach(): void {
    for (const [signal, listener] of this.#listeners) hostProcess?.off?.(signal, listener);
    this.#listeners.clear();
  }
}

export const signalHandlers = new SignalHandlers();
