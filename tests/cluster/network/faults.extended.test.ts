/**
 * An SDK load on three or five hosts under real network faults. The soak prints and bounds the pauses. It runs every scenario, but of those that
 * combine two faults with a spread queue only the ones whose survivors cannot reach each other while NATS is healthy, and with moving
 * replicas only those of an isolated leader.
 *
 *   LANEMQ_TEST_NETWORK_SCENARIOS     a regular expression that selects scenarios by name
 *   LANEMQ_TEST_NETWORK_CONCURRENCY   clusters that run at the same time (default 2)
 *   LANEMQ_TEST_NETWORK_KEEP          keeps the logs of scenarios that pass, too
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { slow } from '../../support/broker-process.ts';
import { withoutNats } from '../../support/cluster/nats-servers.ts';
import { without } from '../../support/programs.ts';
import { chooseCount } from '../../support/seeded-random.ts';
import { isolated, withoutNamespaces } from './network.ts';
import type { Pause } from './pauses.ts';
import { type Histories, notLinearizable } from './porcupine.ts';
import type { Result } from './run-scenario.ts';
import { keepsDisruptingNats, scenarios } from './scenarios.ts';

const inCi = '^(leader isolated|bridge through leader|spread, client cut from follower|moving, leader isolated)$';
const inSoak = '^(?!(spread|moving), .* \\+ )|^spread.*cut from peers|^moving, leader isolated';
const selected = new RegExp(process.env['LANEMQ_TEST_NETWORK_SCENARIOS'] ?? (slow ? inSoak : inCi));
const concurrency = chooseCount('LANEMQ_TEST_NETWORK_CONCURRENCY', 2);
const skip = process.env['CI'] === undefined && (withoutNamespaces() || withoutNats || without('go'));
const runner = fileURLToPath(new URL('./run-scenario.js', import.meta.url));
const pauseMsMax = 15_000;

async function run(name: string, folder: string): Promise<Result> {
  const [command, ...args] = [...isolated, process.execPath, runner, name, folder];
  const running = promisify(execFile)(command, args, { timeout: 600_000, killSignal: 'SIGKILL' });
  await writeFile(join(folder, 'steps.log'), (await running.catch((error) => error)).stdout);
  await running;
  return JSON.parse(await readFile(join(folder, 'result.json'), 'utf8'));
}

/** The last read of a key returns the first value that was written to it, and an append that lost its offset wins it too. */
function doctored({ x, entity }: Histories): Histories {
  const first = x.find(({ input, output }) => input.op === 'put' && output?.applied);
  const value = first?.output?.value;
  const read = x.findLast(({ input }) => input.op === 'get');
  const lost = entity.find(({ output }) => output?.applied === false) ?? assert.fail('no append had a conflict');
  const won = { ...lost, output: { applied: true } };
  return {
    'doctored entity': entity.map((call) => (call === lost ? won : call)),
    'doctored key': x.map((call) => (call === read ? { ...call, output: { applied: true, value } } : call)),
  };
}

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;
const pauseText = ({ ms, loop, withLeaderMs }: Pause): string =>
  `${seconds(ms)} (${loop}; ${seconds(withLeaderMs)} with a leader)`;

/** The table of docs/operations/consistency.md. */
function tableOf(results: ReadonlyMap<string, Result>): string {
  const rows = scenarios
    .filter(({ name }) => !name.includes(' + ') && results.has(name))
    .map(({ name }) => {
      const { durable, ephemeral } = results.get(name) as Result;
      const combined = [...results].filter(([other]) => other.startsWith(`${name} + `));
      const pauses = combined.flatMap(([, result]) => [result.durable.ms, result.ephemeral.ms]);
      const cells = [durable.ms, ephemeral.ms, ...(pauses.length > 0 ? [Math.max(...pauses)] : [])].map(seconds);
      return `| ${name[0].toUpperCase()}${name.slice(1)} | ${cells[0]} | ${cells[1]} | ${cells[2] ?? ''} |\n`;
    });
  return `| Fault | Pause | Ephemeral queues | With the leader also killed or frozen |\n|---|---|---|---|\n${rows.join('')}`;
}

describe('network faults', { skip, concurrency }, () => {
  const results = new Map<string, Result>();
  if (slow) after(() => process.stdout.write(tableOf(results)));

  for (const scenario of scenarios.filter(({ name }) => selected.test(name))) {
    const { name } = scenario;
    it(name, async (t) => {
      const folder = await mkdtemp(join(tmpdir(), 'lanemq-network-'));
      let isKept = true;
      try {
        const result = await run(name, folder);
        results.set(name, result);
        const { histories, durable, ephemeral, unreadyMs, errors } = result;
        const unready = unreadyMs === null ? '' : `, 503 from /health after ${seconds(unreadyMs)}`;
        t.diagnostic(
          `${name}: pause ${pauseText(durable)}, ephemeral ${pauseText(ephemeral)}${unready}, errors ${JSON.stringify(errors)}`,
        );
        assert.deepEqual(await notLinearizable({ ...histories, ...doctored(histories) }), [
          'doctored entity',
          'doctored key',
        ]);
        const bounded = keepsDisruptingNats(scenario) ? 'withLeaderMs' : 'ms';
        if (slow) assert.ok(Math.max(durable[bounded], ephemeral[bounded]) <= pauseMsMax, 'a pause is too long');
        isKept = process.env['LANEMQ_TEST_NETWORK_KEEP'] !== undefined;
      } finally {
        if (isKept) t.diagnostic(`the logs and the history are in ${folder}`);
        else await rm(folder, { recursive: true });
      }
    });
  }
});
