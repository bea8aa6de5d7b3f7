/** `npm run test:queen -- PROGRAM [--from SEED] [--seeds N] [--record]`: compares LaneMQ with a running Queen MQ. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { accepted } from './accepted.ts';
import { findingsOf, play, recordingFile, scenariosOf, startLaneMq } from './compare.ts';
import { startQueen } from './queen-process.ts';

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { from: { type: 'string' }, seeds: { type: 'string' }, record: { type: 'boolean' } },
});
assert.equal(positionals.length, 1, "name Queen MQ's program: npm run test:queen -- PROGRAM");
const [from, seeds] = [values.from, values.seeds].map((text) => (text === undefined ? undefined : Number(text)));
assert.ok(!values.record || (from ?? seeds) === undefined, '--record takes the default seeds');

const print = (line: string): boolean => process.stdout.write(`${line}\n`);

await using queen = await startQueen(resolve(positionals[0]));
await using lane = await startLaneMq();
const recording: string[] = [];
let differing = 0;
for (const [name, scenario] of scenariosOf(from, seeds)) {
  const [theirs, ours] = await Promise.all([queen, lane].map((broker) => play(broker, name, scenario)));
  recording.push(...theirs.exchanges.map((exchange) => `${JSON.stringify([name, exchange])}\n`));
  const findings = findingsOf(name, theirs.exchanges, ours.exchanges).filter(
    ({ text }) => !accepted.some(({ finding }) => finding.test(text)),
  );
  for (const [step, found] of Map.groupBy(findings, ({ step }) => step)) {
    differing++;
    print([`step ${step} sent ${JSON.stringify(ours.sent[step])}`, ...found.map(({ text }) => text)].join('\n  '));
  }
}
if (values.record) writeFileSync(recordingFile, recording.join(''));
print(`${differing} of ${recording.length} responses differ in a way that the manual does not list`);
process.exitCode = differing === 0 ? 0 : 1;
