/** `AbortSignal.any`, safe for signals that a caller passes in. */

const sourcesOf = new WeakMap<AbortSignal, readonly AbortSignal[]>();

/** Node 20 holds the sources weakly, so garbage collection would drop an `AbortSignal.timeout` before it fires. */
export function anySignal(sources: AbortSignal[]): AbortSignal {
  const signal = AbortSignal.any(sources);
  sourcesOf.set(signal, sources);
  return signal;
}
