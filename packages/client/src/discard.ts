/**
 * Empties a list of messages that nothing reads any more. Under load, V8 allocates some objects of each request in the old generation.
 * Even as garbage, they keep what they refer to alive until a full collection, so every message would be copied twice.
 */
export function discard(list: readonly unknown[]): void {
  (list as unknown[]).fill(undefined).length = 0;
}
