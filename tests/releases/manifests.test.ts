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

it('every package, and every dependency between them, has the version of the root', () => {
  const { version, workspaces } = JSON.parse(read('package.json'));
  for (const folder of workspaces) {
    const manifest = JSON.parse(read(`${folder}/package.json`));
    const own = Object.entries(manifest.dependencies ?? {}).filter(([name]) => name.startsWith('@lanemq/'));
    for (const [name, found] of [[folder, manifest.version], ...own])
      assert.equal(found, version, `${folder}: ${name}`);
  }
});
