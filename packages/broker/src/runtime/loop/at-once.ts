import type { Scheduler } from '../../platform/ports/mod.ts';

/** Elements after which the loop serves other work when none had to wait: half a millisecond to a millisecond. */
const elementsPerPause = 256;

/**
 * Does `work` for all elements, in order, for up to `atOnce` of them at the same time. `work` returns undefined when it
 * did not have to wait. After a failure no further element begins, and the promise rejects with that failure once the
 * running ones have ended.
 */
export async function forEachAtOnce<Element>(
  scheduler: Scheduler,
  elements: readonly Element[],
  atOnce: number,
  work: (element: Element) => Promise<void> | undefined,
): Promise<void> {
  let next = 0;
  const workSome = async (): Promise<void> => {
    try {
      while (next < elements.length) {
        const element = elements[next++];
        if (next % elementsPerPause === 0) await new Promise<void>((resolve) => scheduler.soon(resolve));
        const running = work(element);
        if (running !== undefined) await running;
      }
    } catch (error) {
      next = elements.length;
      throw error;
    }
  };
  const workers = Array.from({ length: Math.min(atOnce, elements.length) }, workSome);
  const failed = (await Promise.allSettled(workers)).find((each) => each.status === 'rejected');
  if (failed !== undefined) throw failed.reason;
}
