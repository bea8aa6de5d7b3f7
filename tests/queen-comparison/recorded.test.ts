/** With `--compat queen`, LaneMQ responds as Queen MQ did when `npm run test:queen -- PROGRAM --record` ran. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';
import { repositoryRoot } from '../support/broker-process.ts';
import { accepted } from './accepted.ts';
import { findingsOf, play, recordingFile, scenariosOf, startLaneMq } from './compare.ts';
import type { Exchange } from './session.ts';

const recording: [string, Exchange][] = readFileSync(recordingFile, 'utf8')
  .trim()
  .split('\n')
  .map((line) => JSON.parse(line));

test("the responses have Queen MQ's statuses and shapes", async (t) => {
  await using lane = await startLaneMq();
  const unused = new Set(accepted);
  for (const [name, scenario] of scenariosOf()) {
    await t.test(name, async () => {
      const recorded = recording.filter(([owner]) => owner === name).map(([, exchange]) => exchange);
      const { exchanges } = await play(lane, name, scenario);
      assert.notEqual(exchanges.at(-1)?.status, 0, exchanges.at(-1)?.request);
      const unlisted = findingsOf(name, recorded, exchanges).filter(({ text }) => {
        const entry = accepted.find(({ finding }) => finding.test(text));
        if (entry) unused.delete(entry);
        return entry === undefined;
      });
      assert.deepEqual([...unlisted], []);
    });
  }
  assert.deepEqual([...unused], [], 'these differences are gone: delete them here and in the manual');
});

test('the manual lists each difference that stays', () => {
  const page = readFileSync(`${repositoryRoot}docs/reference/compatibility.md`, 'utf8');
  assert.deepEqual(
    accepted.filter(({ row }) => !page.includes(row)),
    [],
  );
});
