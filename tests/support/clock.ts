/** Real time, for tests of leases, holds, windows and waits. */

/**
 * Resolves after `ms` of real time, never earlier. A single timer may fire early: it counts from the event loop's last
 * reading of the clock, which is long ago when the process had no processor since.
 */
export async function passed(ms: number): Promise<void> {
  const endMs = performance.now() + ms;
  for (let leftMs = ms; leftMs > 0; leftMs = endMs - performance.now()) {
    await new Promise((resolve) => {
      setTimeout(resolve, Math.ceil(leftMs));
    });
  }
}

/** The result of `work` and how many milliseconds it took. */
export async function timed<Result>(work: Promise<Result>): Promise<{ result: Result; tookMs: number }> {
  const startedAt = performance.now();
  const result = await work;
  return { result, tookMs: performance.now() - startedAt };
}

/** Whether `work` is still unanswered after `ms`. */
export async function isOpenAfter(work: Promise<unknown>, ms: number): Promise<boolean> {
  const open = Symbol('open');
  const first = await Promise.race([work.catch(() => undefined), passed(ms).then(() => open)]);
  return first === open;
}

/**
 * Calls `look` until it gives true, and fails with `what` after `timeoutMs`. For facts without an event to wait for, such
 * as counters in the broker's metrics.
 */
export async function eventually(look: () => Promise<boolean>, timeoutMs: number, what: string): Promise<void> {
  const startMs = performance.now();
  while (!(await look())) {
    const waitedMs = performance.now() - startMs;
    if (waitedMs > timeoutMs) throw new Error(`not within ${timeoutMs} ms: ${what}`);
    // Fifty looks a second cost more CPU time than the idle cluster that they watch.
    await passed(Math.min(Math.max(waitedMs / 20, 20), 100));
  }
}

/** Calls `look` until it gives true. The timeout only guards against a hang. */
export function until(look: () => Promise<boolean>, what: string): Promise<void> {
  return eventually(look, 120_000, what);
}

/** Node arguments for a broker whose periodic real-time checks never run if their interval is at least `minMs`. */
export function withoutIntervals(minMs: number): string[] {
  const source = `const real = setInterval; globalThis.setInterval = (task, ms) => real(task, ms < ${minMs} ? ms : 1e9);`;
  return ['--import', `data:text/javascript,${encodeURIComponent(source)}`];
}

/** Node arguments for a broker whose real-time timeouts of exactly `ms` never end. */
export function withoutTimeouts(ms: number): string[] {
  const source = `const real = setTimeout; globalThis.setTimeout = (task, ms, ...rest) => real(task, ms === ${ms} ? 1e9 : ms, ...rest);`;
  return ['--import', `data:text/javascript,${encodeURIComponent(source)}`];
}
