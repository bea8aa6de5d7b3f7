/** The part of the job model that `npm test` runs. */
import { describe } from 'node:test';
import { testSeeds, typescript } from './suite.ts';

describe('the task queue', { concurrency: 2 }, () => testSeeds(typescript, 0, 2));
