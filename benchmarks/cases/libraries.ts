/** LaneMQ's own HTTP client beside the library that could replace it. Each sample is a new process; they take turns. */
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { BenchBroker } from '../support/bench-broker.ts';
import type { BenchCase } from './case.ts';

type Results = Record<string, number>;

const rounds = 7;

/** The medians of a probe with our client and with the library, and the library's as a multiple of ours. */
async function compare(probe: URL, library: string, url: string): Promise<Results> {
  const samples: Results[][] = [[], []];
  for (let round = 0; round < rounds; round++) {
    for (const [index, client] of ['ours', 'library'].entries()) {
      const { stdout } = await promisify(execFile)(process.execPath, [fileURLToPath(probe), client, url], { env: {} });
      samples[index].push(JSON.parse(stdout));
    }
  }
  const facts: Results = {};
  for (const name of Object.keys(samples[0][0])) {
    const [ours, theirs] = samples.map((each) => each.map((sample) => sample[name]).sort((a, b) => a - b)[rounds >> 1]);
    Object.assign(facts, { [name]: ours, [`${name}, ${library}`]: theirs, [`${name}, ratio`]: theirs / ours });
  }
  return facts;
}

export const libraries: BenchCase = {
  id: 'libraries',
  async run(options) {
    const broker = await BenchBroker.start(options);
    try {
      const http = await compare(new URL('../support/http-client-probe.js', import.meta.url), 'undici', broker.url);
      return {
        name: 'libraries',
        question: 'what undici would cost in place of our own client (medians)',
        shape: { rounds },
        phases: [],
        facts: http,
      };
    } finally {
      await broker.end();
    }
  },
};
