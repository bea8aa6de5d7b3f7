/** Only the soak plants the job model's bugs, so a change of the source would otherwise disable one unnoticed. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { it } from 'node:test';
import { brokerMain } from '../support/broker-process.ts';
import { plantedBugs } from '../support/model/planted-bugs.ts';
import { scenarios } from '../support/model/suite.ts';

it('each planted bug of the job model has its scenario, and its text in the bundle', () => {
  const folder = dirname(brokerMain);
  const files = readdirSync(folder).filter((name) => name.endsWith('.js'));
  const bundle = files.map((name) => readFileSync(join(folder, name), 'utf8')).join('\n');
  const stale = plantedBugs.filter(
    ([words, , text]) => !bundle.includes(text) || !scenarios.some(({ name }) => name.includes(words)),
  );
  assert.deepEqual(stale, []);
});
