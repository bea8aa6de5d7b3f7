import { startTimer } from './values.ts';

/** Resolves true if the work settles in time. */
export async function within(limitMs: number, work: Promise<unknown>): Promise<boolean> {
  let timer: ReturnType<typeof setTimeout> | undefined;
  const late = new Promise<boolean>((resolve) => {
    timer = startTimer(() => resolve(false), limitMs);
  });
  const isInTime = await Promise.race([Promise.allSettled([work]).then(() => true), late]);
  clearTimeout(timer);
  return isInTime;
}
