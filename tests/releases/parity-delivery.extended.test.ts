/**
 * Differential simulation: a release and this build get the same generated requests in virtual time, and must deliver,
 * retry and dead-letter the same messages.
 */
import assert from 'node:assert/strict';
import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { it } from 'node:test';
import { pathToFileURL } from 'node:url';
import { staleAckText } from '@lanemq/protocol';
import { build, type Plugin } from 'esbuild';
import { DeliveryRun, type Machine, type Random } from '../support/parity/delivery-run.ts';
import { buildRelease, latestRelease } from '../support/release-build.ts';
import { checkout } from '../support/sandbox.ts';

const seeds = process.env['LANEMQ_TEST_SLOW'] === '1' ? 200 : 8;
const steps = 300;

type MachineClass = new (shards: number) => Machine;

function replacing(filter: RegExp, text: string, replacement: string): Plugin {
  return {
    name: 'replacing',
    setup: ({ onLoad }) =>
      onLoad({ filter }, async ({ path }) => {
        const source = await readFile(path, 'utf8');
        assert.ok(source.includes(text), `${path} has ${text}`);
        return { contents: source.replace(text, replacement), loader: 'ts' };
      }),
  };
}

const steadyHost = [
  // The channel between shards delays random messages. Builds send different numbers of them, so their clocks would drift apart.
  replacing(/simulated-channel\.ts$/, 'random.chance(busyShare)', 'false'),
  // The order of ready partitions depends on which blocks are in memory, and on where the last snapshot is. Builds write logs of different sizes.
  replacing(/sharded-broker\.ts$/, 'tailBytes: 65_536', 'tailBytes: 2 ** 22'),
  // After a restart, a read also brings in the blocks that happen to lie near it.
  replacing(/loop\/loader\.js$/, 'await access.gather(placed, facts)', 'new Map()'),
  replacing(/http-machine\.ts$/, '16_384, snapshotLogBytes: 32_768', '2 ** 21, snapshotLogBytes: 2 ** 22'),
];

/** Compiles the simulated host of a checkout against its built sources. A release is built without its tests. */
async function machineOf(root: string): Promise<MachineClass> {
  const folder = await mkdtemp(join(tmpdir(), 'lanemq-release-host-'));
  const builtSources: Plugin = {
    name: 'built-sources',
    setup: ({ onResolve }) =>
      onResolve({ filter: /\.\.\/src\// }, ({ path, resolveDir }) => ({
        path: resolve(resolveDir, path).replace('/broker/src/', '/broker/dist/src/').replace(/\.ts$/, '.js'),
      })),
  };
  try {
    const entryPoints = [join(root, 'packages/broker/tests/simulation/links/http-machine.ts')];
    const outfile = join(folder, 'host.mjs');
    await build({
      entryPoints,
      outfile,
      bundle: true,
      format: 'esm',
      platform: 'node',
      plugins: [builtSources, ...steadyHost],
    });
    return (await import(pathToFileURL(outfile).href)).HttpMachine;
  } finally {
    await rm(folder, { recursive: true });
  }
}

/** The release takes a further ack of a lease for a repeat even if its message was skipped. This build refuses that item. */
function withLateAcksRefused(released: string, current = ''): string {
  if (!released.includes('{"again":')) return released;
  const repeat = '"success":true,"error":null,"leaseReleased":true';
  const refusal = `"success":false,"error":"${staleAckText}","leaseReleased":false`;
  const items = current.split('},{');
  return released
    .split('},{')
    .map((item, i) => (item.replace(repeat, refusal) === items[i] ? items[i] : item))
    .join('},{');
}

it(`delivers as ${latestRelease} does`, async (t) => {
  const simulation = pathToFileURL(join(checkout, 'packages/broker/dist/tests/simulation')).href;
  const { SimulatedRandom } = (await import(`${simulation}/host/simulated-random.js`)) as {
    SimulatedRandom: new (seed: number) => Random;
  };
  const builds = [await machineOf(await buildRelease(latestRelease)), await machineOf(checkout)];
  const lines: string[] = [];
  for (let seed = 1; seed <= seeds; seed++) {
    const transcripts: string[][] = [];
    for (const Build of builds) {
      const { transcript } = await new DeliveryRun(new Build(seed % 4 === 0 ? 3 : 1), new SimulatedRandom(seed)).run(
        steps,
      );
      transcripts.push(transcript);
    }
    const [released, actual] = transcripts;
    const expected = released.map((line, index) => withLateAcksRefused(line, actual[index]));
    const end = expected.findIndex((line, index) => line !== actual[index]) + 1 || undefined;
    assert.deepEqual({ seed, end: actual.slice(0, end).slice(-8) }, { seed, end: expected.slice(0, end).slice(-8) });
    lines.push(...actual);
  }
  const counts = [
    /#1"/,
    /#3"/,
    /"dlq":true/,
    /"noop":true/,
    /"success":false/,
    /replay 200/,
    /seek 200/,
    /^DELETE resources.* 200/,
  ].map((pattern) => lines.filter((line) => pattern.test(line)).length);
  t.diagnostic(`${lines.length} requests: ${counts}`);
  assert.ok(!counts.includes(0), `the sequences reach every kind of outcome: ${counts}`);
});
