/** A test of an earlier release may fail only in the way that is listed and documented. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { it } from 'node:test';
import { latestRelease } from '../install/release-build.ts';
import { checkout } from '../install/sandbox.ts';
import { differences } from './differences.ts';
import { checkResult, releases } from './release-tests.ts';

const listed = Object.values(differences)
  .flatMap((files) => Object.values(files).flatMap((entries) => Object.entries(entries)))
  .flatMap(([name, entry]) => ('error' in entry ? [{ name, ...entry }] : []));
const resultWith = (error?: string) => ({ name: 'any', skip: false, error });

it('runs the tests of the latest release', () => assert.ok(releases.includes(latestRelease)));

it('accepts a failure only with the listed error', () => {
  const difference = { documented: '', error: /1 !== 2/ };
  checkResult(resultWith());
  checkResult(resultWith('expected 1 !== 2'), difference);
  assert.throws(() => checkResult(resultWith('expected 1 !== 2')), /expected 1 !== 2/);
  assert.throws(() => checkResult(resultWith('')));
  assert.throws(() => checkResult(resultWith('expected 1 !== 3'), difference), /must fail with/);
  assert.throws(() => checkResult(resultWith(), difference), /does not fail/);
});

it('lists no error that an unrelated failure would match', () => {
  const unrelated = ['', 'AssertionError [ERR_ASSERTION]', 'E   AssertionError: timed out', 'TypeError: fetch failed'];
  assert.deepEqual(
    listed.filter(({ error }) => unrelated.some((text) => error.test(text))),
    [],
  );
});

it('quotes the upgrade guide for each difference', () => {
  const guide = ['upgrade', 'older-upgrades']
    .map((page) => readFileSync(join(checkout, `docs/operations/${page}.md`), 'utf8'))
    .join();
  assert.deepEqual(
    listed.filter(({ documented }) => !guide.includes(documented)),
    [],
  );
});
