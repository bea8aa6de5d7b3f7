/**
 * Scenarios as text. Each scenario in a file begins with `# title`. Each step is a command, a line `----`, and the core's
 * decisions and records, up to an empty line. core-bench.ts describes the commands.
 *
 * `LANEMQ_TEST_REWRITE_TRANSCRIPTS=1` writes the actual results into the files instead of comparing them: check the difference.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { CoreBench } from './core-bench.ts';

// The compiled test is in dist/tests/transcripts, the texts are beside the source.
const folder = fileURLToPath(new URL('../../../tests/transcripts/', import.meta.url));
const rewrites = process.env['LANEMQ_TEST_REWRITE_TRANSCRIPTS'] !== undefined;

/** The scenario with the results that its steps give now. */
function played(scenario: string): string {
  const bench = new CoreBench();
  const [title, ...steps] = scenario.trimEnd().split('\n\n');
  const lines = steps.map((step) => {
    const [command] = step.split('\n----');
    if (command.startsWith('//')) return command;
    return `${command}\n----\n${bench.run(command.trim())}`;
  });
  return [title, ...lines].join('\n\n');
}

for (const file of readdirSync(folder).filter((name) => name.endsWith('.txt'))) {
  const scenarios = readFileSync(folder + file, 'utf8').split(/^(?=# )/m);
  describe(file, () => {
    for (const scenario of scenarios) {
      const title = scenario.slice(2, scenario.indexOf('\n'));
      if (rewrites) continue;
      it(title, () => assert.equal(played(scenario), scenario.trimEnd()));
    }
  });
  if (rewrites) writeFileSync(folder + file, `${scenarios.map(played).join('\n\n')}\n`);
}
