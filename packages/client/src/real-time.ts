/**
 * Replaces these globals throughout the SDK's bundle. Leases and long polls run on the broker's clock, so the SDK keeps
 * real time while a test framework fakes it.
 */
type Timers = Pick<typeof globalThis, 'setTimeout' | 'clearTimeout'>;

const { process: hostProcess } = ('EdgeRuntime' in globalThis ? {} : globalThis) as {
  readonly process?: { getBuiltinModule?(name: string): unknown };
};
/** A copy, because fake timers may patch the module too. */
const real = { ...(hostProcess?.getBuiltinModule?.('node:timers') as Timers) };

/** The fake timers of Jest, Vitest and Sinon have a `clock`. Those of `node:test` have no mark, so a test broker sets one. */
const isFaked = (): boolean =>
  ('clock' in globalThis.setTimeout || 'lanemqRealTime' in globalThis) && 'setImmediate' in real;

export const setTimeout = (work: () => void, millis: number): unknown =>
  (isFaked() ? real : globalThis).setTimeout(work, millis);

export const clearTimeout = (timer: number | undefined): void => (isFaked() ? real : globalThis).clearTimeout(timer);

export const queueMicrotask = (work: () => void): void => void Promise.resolve().then(work);

export const { performance } =
  ((isFaked() && hostProcess?.getBuiltinModule?.('node:perf_hooks')) as typeof globalThis | false) || globalThis;
