/** Start-up time and disk use of `startBroker()`, each round in a new process. Targets: 300 ms after the import, and 5 MB. */
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import type { BenchCase } from './case.ts';

const rounds = 9;
const program = fileURLToPath(new URL('../support/embedded-probe.js', import.meta.url));

export const embeddedStart: BenchCase = {
  id: 'embedded-start',
  async run() {
    const samples = Array.from(
      { length: rounds },
      (): Record<string, number> => JSON.parse(execFileSync(process.execPath, [program], { encoding: 'utf8' })),
    );
    const median = (name: string) => samples.map((sample) => sample[name]).sort((a, b) => a - b)[rounds >> 1];
    return {
      name: 'embedded-start',
      question: 'start-up time and disk use of an embedded broker (medians)',
      shape: { rounds },
      phases: [],
      facts: Object.fromEntries(Object.keys(samples[0]).map((name) => [name, median(name)])),
    };
  },
};
