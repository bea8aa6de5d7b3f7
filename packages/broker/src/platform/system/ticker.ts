/** One timer for all periodic checks of a thread. Waking an idle thread costs more than most checks do. */
import { tickMs } from '../ports/mod.ts';

interface Waiter {
  readonly periodTicks: number;
  ticksLeft: number;
  readonly task: () => void;
}

const waiters = new Set<Waiter>();
let timer: NodeJS.Timeout | null = null;

function tick(): void {
  for (const waiter of [...waiters]) {
    waiter.ticksLeft--;
    if (waiter.ticksLeft > 0 || !waiters.has(waiter)) continue;
    waiter.ticksLeft = waiter.periodTicks;
    waiter.task();
  }
}

/**
 * Like `setInterval`, for a multiple of `tickMs`. The first call comes up to one tick early. Returns a function that cancels
 * it. Never keeps the process alive.
 */
export function onTicks(periodMs: number, task: () => void): () => void {
  const periodTicks = Math.floor(periodMs / tickMs);
  const waiter = { periodTicks, ticksLeft: periodTicks, task };
  waiters.add(waiter);
  timer ??= setInterval(tick, tickMs).unref();
  return () => {
    waiters.delete(waiter);
    if (waiters.size > 0 || timer === null) return;
    clearInterval(timer);
    timer = null;
  };
}

/** Like `onTicks`, for a single call. */
export function afterTicks(delayMs: number, task: () => void): () => void {
  const cancel = onTicks(delayMs, () => {
    cancel();
    task();
  });
  return cancel;
}
