import type { Scheduler } from '../platform/ports/mod.ts';

/** The router's clock and timers. */
export interface ShardTime extends Pick<Scheduler, 'after'> {
  /** Monotonic. */
  nowMs(): number;
}

export function pause(time: ShardTime, ms: number): Promise<void> {
  return new Promise((resolve) => void time.after(ms, resolve));
}
