/** A short run of the fuzzers with fixed seeds. `npm run fuzz` runs them for longer. */
import assert from 'node:assert/strict';
import { it } from 'node:test';
import { sized } from '../e2e/broker-process.ts';
import { routes } from './broker-modules.ts';
import { fuzzParsers } from './parser-fuzzer.ts';
import { fuzzRoutes } from './route-fuzzer.ts';
import { scenario } from './scenario.ts';

it('every route has a step in scenario.ts', () => {
  const missing = routes
    .map(({ method, path }) => `${method} ${path}`)
    .filter((route) => {
      const pattern = new RegExp(`^${route.replace('**', '.+').replaceAll('*', '[^/?]+')}(\\?|$)`);
      return !scenario.some(({ line }) => pattern.test(line));
    });
  assert.deepEqual(missing, []);
});

it('parsers refuse mutated input without throwing', () => fuzzParsers(1, 5000));

for (const shards of [1, 3]) {
  it(`no mutated request ends the broker or causes a server error (--shards ${shards})`, () =>
    fuzzRoutes({ seed: shards, shards, rounds: 1, mutationsPerStep: sized(1, 3) }));
}
