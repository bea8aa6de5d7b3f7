/**
 * Returns a function that gives the current value, and reloads it at most once per `intervalMs`. While `reload` throws,
 * it gives the last valid value, and calls `warn` whenever the error changes.
 */
export function reloading<Value>(
  initial: Value,
  reload: (current: Value) => Value,
  intervalMs: number,
  warn: (message: string) => void,
): () => Value {
  let current = initial;
  let loadedMs = performance.now();
  let problem = '';
  return () => {
    if (performance.now() - loadedMs < intervalMs) return current;
    loadedMs = performance.now();
    try {
      current = reload(current);
      problem = '';
    } catch (error) {
      const { message } = error as Error;
      if (message !== problem) warn(message);
      problem = message;
    }
    return current;
  };
}
