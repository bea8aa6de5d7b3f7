/** Waits out an outage of the broker, after the client's own retries have ended. */
import type { LaneError } from '@lanemq/client';
import { isLaneError } from '../values/classes.ts';
import { sleep } from '../values/time.ts';

const pauseMs = 500;

/** Repeats a request for as long as `waits` accepts its error. */
export async function throughOutage<T>(
  request: () => PromiseLike<T>,
  waits: (error: LaneError) => boolean,
): Promise<T> {
  for (;;) {
    try {
      return await request();
    } catch (error) {
      if (!(isLaneError(error) && waits(error))) throw error;
      await sleep(pauseMs);
    }
  }
}
