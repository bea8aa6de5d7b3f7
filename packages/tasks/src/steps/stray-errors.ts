/**
 * With `items.forEach(async (item) => await job.step(…))`, a step's error rejects a promise that nothing awaits, and Node
 * would end the worker. So for the turn in which a call fails, the worker listens for that error, unless the application listens.
 */
import { setImmediate } from './endings.ts';

const watches = new Set<{ readonly error: unknown; readonly onStray: () => void }>();

function onUnhandled(reason: unknown): void {
  const found = [...watches].filter(({ error }) => error === reason || error === Object(reason).cause);
  if (found.length === 0) throw reason;
  for (const { onStray } of found) onStray();
}

export async function watchForStray(error: unknown, onStray: () => void): Promise<void> {
  const watch = { error, onStray };
  if (process.listenerCount('unhandledRejection') === 0) process.on('unhandledRejection', onUnhandled);
  watches.add(watch);
  await new Promise((resolve) => setImmediate(resolve));
  watches.delete(watch);
  if (watches.size === 0) process.off('unhandledRejection', onUnhandled);
}
