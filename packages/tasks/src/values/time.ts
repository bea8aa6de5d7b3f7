/** Durations and timers. */
import { durationMsOf, epochMsOf, type PointInTime, type TemporalDuration, unixSecondsMistake } from '@lanemq/protocol';

/** Milliseconds, a `Temporal.Duration`, or a string such as `250ms`, `15m` or `1h30m`. */
export type Duration = number | string | TemporalDuration;

/** A duration from now, or a point in time: a `Date`, an instant of `Temporal`, or an ISO string with its zone. */
export type When = Duration | PointInTime;

const yearMs = 366 * 86_400_000;

export function millis(name: string, duration: Duration, forms = ''): number {
  if (typeof duration === 'number' && duration > yearMs && Math.abs(duration - Date.now()) < 10 * yearMs)
    throw new TypeError(`${name} is a duration, but looks like a timestamp: subtract Date.now()`);
  const value = durationMsOf(duration);
  if (value !== undefined && Number.isFinite(value) && value >= 0) return value;
  throw new TypeError(`${name} must be milliseconds or a duration such as '1h30m'${forms}, got ${String(duration)}`);
}

/** For a time that is often computed, as in `due - Date.now()`: one that has passed counts as 0. */
export const millisLeft = (name: string, duration: Duration, forms = ''): number =>
  Number(durationMsOf(duration)) < 0 ? 0 : millis(name, duration, forms);

export function timeOf(name: string, when: When): { readonly ms: number } | { readonly until: number } {
  const until = epochMsOf(when);
  if (until === undefined)
    return { ms: millisLeft(name, when as Duration, ', a valid Date, or an ISO time with its zone') };
  const mistake = unixSecondsMistake(name, until);
  if (mistake !== undefined) throw new TypeError(mistake);
  return { until };
}

interface Host {
  readonly process?: { getBuiltinModule?(id: 'node:timers'): Host };
  readonly setImmediate?: (work: () => void) => unknown;
}

/** The edge runtime of Next.js has stand-ins for Node's APIs that throw. */
const host: Host = 'EdgeRuntime' in globalThis ? {} : (globalThis as Host);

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
