/** Node reads a thread's modules concurrently, so each start of the background worker takes up to a descriptor for each. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { test } from 'node:test';

const bundle = new URL('../../bundle/', import.meta.url);
const filesMax = 32;

/** The file, and those of the bundle that it imports statically. */
function filesOf(name: string, found = new Set<string>()): Set<string> {
  if (found.has(name)) return found;
  found.add(name);
  const code = readFileSync(new URL(name, bundle), 'utf8');
  for (const [, imported] of code.matchAll(/(?:^import|\bfrom) "\.\/([\w-]+\.js)";$/gm)) filesOf(imported, found);
  return found;
}

test(`a start of the background worker reads at most ${filesMax} files of the bundle`, () => {
  const { size } = filesOf('background-worker.js');
  assert.ok(size > 1 && size <= filesMax, `${size} files`);
});
