import { sized } from '../sized.ts';

/** The seeds of every check. Fresh ones are drawn by `npm run sim`. */
export const fixedSeeds: readonly number[] = Array.from({ length: 60 }, (_, i) => i + 1);

/** Seeds from 1 on: `quick` of them, or `soak` with LANEMQ_TEST_SLOW=1. */
export function firstSeeds(quick: number, soak: number): number[] {
  return Array.from({ length: sized(quick, soak) }, (_, i) => i + 1);
}
