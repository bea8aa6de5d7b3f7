/** The programs of `examples` whose output a guide shows. */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/** An example's block, a short paragraph, and a block with its output. */
const withOutput =
  /^<!-- examples\/(\S+)\.ts -->\n```ts\n(?:(?!```).*\n)*```\n\n(?:.+\n)+\n```text\n((?:(?!```).*\n)*)/gm;

/** Examples whose lines come from several partitions or groups, in any order. */
const unordered = ['fan-out', 'streams'];

/** By the name of the example. */
export function shownOutputs(root: string): Record<string, string> {
  const guides = readdirSync(join(root, 'docs/guides')).map((name) => `docs/guides/${name}`);
  const pages = ['README.md', 'docs/reference/queue-v1.md', ...guides];
  const text = pages.map((page) => readFileSync(join(root, page), 'utf8')).join('');
  return Object.fromEntries([...text.matchAll(withOutput)].map(([, name, output]) => [name, output]));
}

export function assertPrints(name: string, printed: string, shown: string): void {
  // The log line of a job differs in each run.
  const [actual, expected] = [printed, shown].map((text) =>
    text
      .replace(/^lanemq: job finished: .*\n/gm, '')
      .trim()
      .split('\n'),
  );
  if (unordered.includes(name)) assert.deepEqual(actual.sort(), expected.sort());
  else assert.deepEqual(actual, expected);
}
