/** Durations and timers. */
import { parseDuration } from '@lanemq/protocol';

/** Milliseconds, or a string such as `250ms`, `15m` or `1h30m`. */
export type Duration = number | string;

export function millis(name: string, duration: Duration): number {
  warnOfTimestamp(name, duration, warnOnce);
  const value = typeof duration === 'string' ? parseDuration(duration) : duration;
  if (value !== undefined && Number.isFinite(value) && value >= 0) return value;
  throw new TypeError(`${name} must be milliseconds or a duration such as '1h30m', got ${String(duration)}`);
}

/** For a time that is often computed, as in `due - Date.now()`: one that has passed counts as 0. */
export const millisLeft = (name: string, duration: Duration): number =>
  millis(name, typeof duration === 'number' ? Math.max(0, duration) : duration);

const yearMs = 366 * 86_400_000;
const warned = new Set<string>();

interface Host {
  readonly process?: { emitWarning?(text: string): void; getBuiltinModule?(id: 'node:timers'): Host };
  readonly setImmediate?: (work: () => void) => unknown;
}

/** The edge runtime of Next.js has stand-ins for Node's APIs that throw. */
const host: Host = 'EdgeRuntime' in globalThis ? {} : (globalThis as Host);

/** Some durations are read where no app, and so no logger, is known. */
function warnOnce(text: string): void {
  if (!warned.has(text)) host.process?.emitWarning?.(`lanemq: ${text}`);
  warned.add(text);
}

/** A timestamp is not refused, since a program may work well with a limit that it never reaches. */
function warnOfTimestamp(name: string, duration: unknown, warn: (text: string) => void): void {
  if (typeof duration === 'number' && duration > yearMs && Math.abs(duration - Date.now()) < 10 * yearMs)
    warn(`${name} looks like a timestamp, but is read as a duration of decades: subtract Date.now()`);
}

/** `setTimeout` fires at once when its delay overflows 32 bits. */
export const startTimer = (work: () => void, delayMs: number): ReturnType<typeof setTimeout> =>
  setTimeout(work, Math.min(delayMs, 2 ** 31 - 1));

export const sleep = (delayMs: number): Promise<void> => new Promise((resolve) => startTimer(resolve, delayMs));

// The fake timers of a test replace the globals, and must not stall a call.
const { setImmediate: defer = setTimeout } = host.process?.getBuiltinModule?.('node:timers') ?? host;

/** Resolves after all pending promise callbacks, and those that they add. */
export const nextTurn = (): Promise<undefined> => new Promise((resolve) => defer(() => resolve(undefined)));

/** Resolves true if the work settles in time. */
export async function within(limitMs: number, work: Promise<unknown>): Promise<boolean> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<boolean>((resolve) => {
    timer = startTimer(() => resolve(false), limitMs);
  });
  const isInTime = await Promise.race([Promise.allSettled([work]).then(() => true), late]);
  clearTimeout(timer);
  return isInTime;
}
