import type { Slices } from '../../../src/http/exchange/slices.ts';
import type { Scheduler } from '../../../src/platform/ports/mod.ts';

/** Runs slices in simulated turns. They otherwise wait for the real event loop, which a simulation may never reach. */
export function simulateSlices(slices: Slices, scheduler: Pick<Scheduler, 'soon'>): void {
  slices.run = (slice) =>
    scheduler.soon(() => {
      if (!slice()) slices.run(slice);
    });
}
