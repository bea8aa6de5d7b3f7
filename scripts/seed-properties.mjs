/** Gives every property test the seed of the run, which scripts/test.mjs chooses. */
import * as fc from 'fast-check';

fc.configureGlobal({ seed: Number(process.env.LANEMQ_TEST_SEED) });
