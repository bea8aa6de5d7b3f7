/** Shows that the model can fail: it must notice each planted bug. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { plantedBugs } from '../support/model/planted-bugs.ts';
import { scenarios, typescript } from '../support/model/suite.ts';
import { play } from '../support/model/world.ts';

describe('the job model', { concurrency: 2 }, () => {
  for (const [words, rule, ...plantedBug] of plantedBugs) {
    const history = scenarios.find(({ name }) => name.includes(words));
    it(`notices unless ${history.name}`, async () => {
      // Some faults show only if a worker has fetched a job at the right moment, which a loaded machine makes rarer.
      const search = async () => {
        for (let run = 0; run < 25; run++)
          await play(history, { command: typescript(), timeoutMs: 10_000, plantedBug });
      };
      await assert.rejects(search, new RegExp(rule));
    });
  }
});
