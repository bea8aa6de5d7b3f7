/** The package `lanemq` can be packed from the repository root or from packages/broker. Both must give the same. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { it } from 'node:test';

const read = (path: string) => readFileSync(new URL(`../../../${path}`, import.meta.url), 'utf8');

it('package.json of the root and of the broker declare the same package', () => {
  const root = JSON.parse(read('package.json').replaceAll('./packages/broker/', './'));
  const broker = JSON.parse(read('packages/broker/package.json'));
  for (const key of [
    'name',
    'version',
    'engines',
    'bin',
    'exports',
    'typesVersions',
    'dependencies',
    'bundleDependencies',
  ]) {
    assert.deepEqual({ [key]: root[key] }, { [key]: broker[key] });
  }
});
