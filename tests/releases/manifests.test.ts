/** The package `lanemq` can be packed from the repository root or from packages/broker. Both must give the same. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { it } from 'node:test';
import { fileURLToPath } from 'node:url';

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

it('setting the version changes the versions of the packages, and nothing else', (t) => {
  const copy = mkdtempSync(join(tmpdir(), 'lanemq-version-'));
  t.after(() => rmSync(copy, { recursive: true }));
  const { version, workspaces, scripts } = JSON.parse(read('package.json'));
  assert.match(scripts.version, /^node scripts\/set-version/);
  const folders: string[] = ['.', ...workspaces];
  for (const folder of folders) {
    mkdirSync(join(copy, folder), { recursive: true });
    const text = read(`${folder}/package.json`);
    writeFileSync(join(copy, folder, 'package.json'), folder === '.' ? text.replace(version, '9.8.7') : text);
  }
  const python = 'packages/python/pyproject.toml';
  mkdirSync(join(copy, 'packages/python'));
  writeFileSync(join(copy, python), read(python));
  execFileSync(process.execPath, [fileURLToPath(new URL('../../../scripts/set-version.mjs', import.meta.url))], {
    cwd: copy,
  });
  assert.equal(readFileSync(join(copy, python), 'utf8'), read(python).replace(`"${version}"`, '"9.8.7"'));
  for (const folder of folders) {
    const own = new RegExp(`(?<=(^  "version"|"@lanemq/\\w+"): ")${version}`, 'gm');
    assert.equal(
      readFileSync(join(copy, folder, 'package.json'), 'utf8'),
      read(`${folder}/package.json`).replace(own, '9.8.7'),
    );
  }
});
