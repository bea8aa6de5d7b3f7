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
  exit(code: number): unknown;
}

interface Host {
  readonly process?: Partial<HostProcess>;
  readonly Deno?: { readonly permissions?: { querySync?(permission: object): { readonly state: string } } };
  readonly setImmediate?: (work: () => void) => void;
}

/** The edge runtime of Next.js has stand-ins for Node's APIs that throw. */
const host: Host = 'EdgeRuntime' in globalThis ? {} : (globalThis as Host);
const hostProcess = host.process;

/** Deno prompts or throws when a program uses a permission that it lacks. */
const isGranted = (permission: object): boolean =>
  (host.Deno?.permissions?.querySync?.(permission).state ?? 'granted') === 'granted';

/** An environment variable; undefined where there is no environment. */
export function environmentVariable(name: string): string | undefined {
  return isGranted({ name: 'env', variable: name }) ? hostProcess?.env?.[name] : undefined;
}

/** False in a browser. */
export const isProcess = hostProcess?.pid !== undefined;

interface BuiltinModules {
  readonly getBuiltinModule?: (name: string) => unknown;
}

/** Missing in browsers. */
export const builtinModule = (hostProcess as BuiltinModules | undefined)?.getBuiltinModule;

/** The used part of Node's `Buffer`. */
export interface NodeBuffer extends Uint8Array {
  toString(encoding?: 'latin1', from?: number, to?: number): string;
  write(text: string, at: number, encoding: 'latin1' | 'utf8'): number;
}

interface NodeBuffers {
  allocUnsafe(bytes: number): NodeBuffer;
  from(bytes: Uint8Array): NodeBuffer;
  byteLength(text: string): number;
}

/** Only for code that runs where `builtinModule` exists. */
export const buffers = (builtinModule?.('node:buffer') as { Buffer: NodeBuffers } | undefined)?.Buffer as NodeBuffers;

/** Name of this program for people, `host:process`, as far as the host tells. */
export function programName(): string {
  const os = isGranted({ name: 'sys', kind: 'hostname' }) ? builtinModule?.('node:os') : undefined;
  const name = (os as { hostname(): string } | undefined)?.hostname() ?? environmentVariable('HOSTNAME') ?? 'unknown';
  // The broker accepts 128 bytes for a consumer's name.
  const { read } = new TextEncoder().encodeInto(name, new Uint8Array(100));
  return `${name.slice(0, read)}:${hostProcess?.pid ?? 0}`;
}

/** Runs `work` after the I/O callbacks of this event-loop turn; in a browser, in a microtask. */
export const afterTurn: (work: () => void) => void = (
  (builtinModule?.('node:timers') as Host | undefined)?.setImmediate ??
  host.setImmediate ??
  queueMicrotask
).bind(globalThis);

/** `setTimeout` fires at once when its delay overflows 32 bits. This fires after 24.8 days instead. */
export function startTimer(work: () => void, millis: number): ReturnType<typeof setTimeout> {
  return setTimeout(work, Math.min(millis, 2 ** 31 - 1));
}

/** A timer that does not keep a program running. */
export function idleTimer(work: () => void, millis: number): ReturnType<typeof setTimeout> {
  const timer = startTimer(work, millis);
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
 * Stops the consumers of a client. Resolves with null when the process may end at once. Otherwise the program has awaited work that has ended, and
 * may go on; the function reports a program that needs longer than it may.
 */
export type Closer = () => Promise<((signal: string, seconds: number) => void) | null>;

/** Listeners of a signal, except those of signal-exit 3 and 4, which act only when there are no others. */
function handlerCount(signal: string): number {
  const emitters: readonly ({ readonly count?: number } | undefined)[] = [
    Reflect.get(hostProcess ?? {}, '__signal_exit_emitter__'),
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
  ];
  return emitters.reduce((left, emitter) => left - (emitter?.count ?? 0), hostProcess?.listenerCount?.(signal) ?? 0);
}

function raise(signal: string): void {
  // The kernel ignores a signal without a handler for PID 1, as in a container.
  if (hostProcess?.pid === 1) hostProcess.exit?.(signal === 'SIGINT' ? 130 : 143);
  // Keeps the event loop alive until signal-exit has received the signal.
  startTimer(() => {}, 1000);
  if (isGranted({ name: 'run' })) hostProcess?.kill?.(hostProcess.pid ?? 0, signal);
  else hostProcess?.exit?.(signal === 'SIGINT' ? 130 : 143);
}

/** Stops consumers on a signal. Clients close when the process ends, and the signal then takes its usual effect. */
class SignalHandlers {
  readonly #closers = new Map<Closer, () => Promise<unknown>>();
  readonly #listeners = new Map<string, () => void>();
  #isEnding = false;
  /** Whether the program had a handler of its own for the latest signal. */
  #isHandled = false;

  /** `finish` runs last, and must not reject. */
  add(close: Closer, finish: () => Promise<unknown> = async () => {}): void {
    this.#closers.set(close, finish);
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
    // npm passes on a signal that its child has got already. NestJS removes its handler and raises the signal again.
    this.#isHandled = handlerCount(signal) > 1;
    if (this.#isEnding) return;
    this.#isEnding = true;
    const stopped = await Promise.all([...this.#closers.keys()].map((close) => close()));
    const reports = stopped.filter((report) => report !== null);
    const finishers = [...this.#closers.values()];
    const finish = () => Promise.all(finishers.map((each) => each()));
    // A signal that has been raised but not yet received is lost if its listener is removed.
    for (let count = -1; count !== handlerCount(signal);) {
      count = handlerCount(signal);
      await new Promise<void>((resolve) => afterTurn(() => afterTurn(resolve)));
    }
    this.#closers.clear();
    this.#detach();
    this.#isEnding = false;
    // A program with its own signal handler ends when it wants to; without one, the signal would have ended the
    // process.
    if (this.#isHandled || hostProcess === undefined || handlerCount(signal) > 0) {
      hostProcess?.once?.('beforeExit', () => void finish());
      return;
    }
    const end = () => void finish().then(() => raise(signal));
    if (reports.length === 0) {
      end();
      return;
    }
    hostProcess.once?.('beforeExit', () => {
      if (hostProcess.exitCode === undefined) end();
      else void finish();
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

// Copies of the SDK in one process share the handlers. Otherwise each would leave the exit to the other.
const sharedKey = Symbol.for('lanemq.signalHandlers.1');
export const signalHandlers: Pick<SignalHandlers, 'add' | 'remove'> =
  Reflect.get(globalThis, sharedKey) ?? new SignalHandlers();
Reflect.set(globalThis, sharedKey, signalHandlers);
