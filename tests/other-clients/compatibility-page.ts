import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { repositoryRoot } from '../support/broker-process.ts';

/** What the example on the compatibility page prints. */
export const exampleOutput = 'customer-42 9137\n';

/** Source of the example on the compatibility page. It takes the broker's URL from `LANEMQ_URL`. */
export function compatibilityExample(): string {
  const page = readFileSync(join(repositoryRoot, 'docs/reference/compatibility.md'), 'utf8');
  const block = page.split('```').find((text) => text.startsWith('python\n'));
  assert.ok(block !== undefined, 'the page has a Python example');
  return block.slice('python\n'.length);
}
