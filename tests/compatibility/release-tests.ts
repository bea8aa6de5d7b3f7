/** The tests and examples of a release, with the packages of this build in place of its own. */
import assert from 'node:assert/strict';
import { copyFile, mkdtemp, readdir, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { extname, join } from 'node:path';
import type { TestContext } from 'node:test';
import { checkout, run } from '../install/sandbox.ts';
import { type Difference, differences, type Entries } from './differences.ts';

export interface Result {
  readonly name: string;
  readonly skip: boolean;
  readonly error: string | undefined;
}

export const releases = Object.keys(differences);

/** Narrows a run to the files that match, each written as RELEASE:PATH. */
const chosen = new RegExp(process.env['LANEMQ_RELEASE_TESTS'] ?? '');

/** Those of a release's test files that are to run, each with its entries in `differences`. */
export function chosenFiles(release: string, files: readonly string[]): [file: string, entries: Entries][] {
  const unknown = Object.keys(differences[release]).filter(
    (file) => extname(file) === extname(files[0]) && !files.includes(file),
  );
  assert.deepEqual(unknown, [], 'differences.ts lists files that are not run');
  return files
    .filter((file) => chosen.test(`${release}:${file}`))
    .map((file) => [file, differences[release][file] ?? {}]);
}

export const leftOutOf = (entries: Entries): string[] =>
  Object.keys(entries).filter((name) => 'privateDetail' in entries[name]);

/** Resolves with a temporary directory, which the caller deletes. It is a clone, because some tests read the history. */
export async function checkOutTests(release: string): Promise<string> {
  const root = await mkdtemp(join(tmpdir(), 'lanemq-release-tests-'));
  await run(root, ['git', 'clone', '--quiet', '--shared', '--no-checkout', checkout, '.']);
  await run(root, ['git', 'checkout', '--quiet', release]);
  // The Python package contains its tests.
  const packages = (await readdir(join(checkout, 'packages'))).map((name) => (name === 'python' ? 'python/src' : name));
  for (const path of ['bin', 'node_modules', ...packages.map((name) => `packages/${name}`)]) {
    await rm(join(root, path), { recursive: true, force: true });
    await symlink(join(checkout, path), join(root, path));
  }
  // Its exports resolve the imports of `lanemq`.
  await copyFile(join(checkout, 'package.json'), join(root, 'package.json'));
  return root;
}

/** A test must pass, unless it has a `difference`. It must then fail with the error that is listed. */
export function checkResult({ error }: Result, difference?: Difference): void {
  if (difference === undefined) assert.ok(error === undefined, error);
  else if (error === undefined) assert.fail('it does not fail, so remove it from differences.ts');
  else assert.ok(difference.error.test(error), `it must fail with ${difference.error}, but fails with ${error}`);
}

/** Reports each result of a file as a subtest. */
export async function checkResults(t: TestContext, entries: Entries, results: readonly Result[]): Promise<void> {
  for (const result of results) {
    const { name, skip } = result;
    const entry = entries[name];
    if (entry === undefined) await t.test(name, { skip }, () => checkResult(result));
    else if ('error' in entry) await t.test(`differs: ${name}`, () => checkResult(result, entry));
    else assert.ok(skip, `"${name}" is listed as left out, but has run`);
  }
  assert.notEqual(results.length, 0, 'no test ran');
  const unknown = Object.keys(entries).filter((name) => !results.some((result) => result.name === name));
  assert.deepEqual(unknown, [], 'differences.ts lists tests that the file does not have');
}
