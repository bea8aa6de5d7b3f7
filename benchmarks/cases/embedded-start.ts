/** Start-up time, disk use and package size of `startBroker()`. Each round is a new process; builds take turns. */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { BenchCase } from './case.ts';

type Results = Record<string, number>;

const rounds = 31;
const checkout = fileURLToPath(new URL('../../../', import.meta.url));

/** The probe is given as a string, so that its imports resolve in the checkout that is measured. */
function probe(cwd: string): Results {
  const input = readFileSync(new URL('../support/embedded-probe.js', import.meta.url));
  return JSON.parse(execFileSync(process.execPath, ['--input-type=module'], { cwd, input, encoding: 'utf8' }));
}

function packageSize(cwd: string): Results {
  const listing = execFileSync('npm', ['pack', '--dry-run', '--json'], { cwd, encoding: 'utf8', stdio: 'pipe' });
  const [{ unpackedSize, entryCount }] = JSON.parse(listing);
  return { 'package unpacked, MB': unpackedSize / 1e6, 'files in the package': entryCount };
}

function medians(samples: readonly Results[]): Results {
  const median = (name: string) => samples.map((sample) => sample[name]).sort((a, b) => a - b)[rounds >> 1];
  return Object.fromEntries(Object.keys(samples[0]).map((name) => [name, median(name)]));
}

export const embeddedStart: BenchCase = {
  id: 'embedded-start',
  async run({ baseline }) {
    const builds = baseline === null ? [checkout] : [checkout, resolve(baseline)];
    const samples = Array.from({ length: rounds }, () => builds.map(probe));
    const [facts, other = {}] = builds.map((cwd, i) => ({
      ...medians(samples.map((round) => round[i])),
      ...packageSize(cwd),
    }));
    for (const [name, value] of Object.entries(other)) {
      facts[`${name}, baseline`] = value;
      facts[`${name}, % of baseline`] = (100 * facts[name]) / value;
    }
    return {
      name: 'embedded-start',
      question: 'start-up time, disk use and package size of an embedded broker (medians)',
      shape: { rounds, baseline: baseline ?? 'none' },
      phases: [],
      facts,
    };
  },
};
