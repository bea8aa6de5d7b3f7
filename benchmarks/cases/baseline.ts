/** Broker CPU per message of two builds, or with two tokens, in many short alternating rounds. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { type BrokerChild, brokerEntry, startBrokerChild } from '../../scripts/lib/broker-child.ts';
import type { BenchOptions } from '../options.ts';
import { createToken } from '../support/bench-broker.ts';
import type { Contender } from '../support/contender.ts';
import { laneRounds, roundsQueue } from '../support/lane-rounds.ts';
import { OrderWatch } from '../support/load.ts';
import { processUsage } from '../support/process-usage.ts';
import { authorize } from '../support/raw-connection.ts';
import type { BenchCase } from './case.ts';

const loads = [
  { name: 'batched', partitions: 1000, itemsPerPush: 100, isScattered: false, connections: 8, messages: 20_000 },
  { name: 'scattered', partitions: 100_000, itemsPerPush: 1000, isScattered: true, connections: 8, messages: 8000 },
  { name: 'single', partitions: 1000, itemsPerPush: 1, isScattered: false, connections: 64, messages: 3000 },
] as const;

export const baseline: BenchCase = {
  id: 'baseline',
  async run(options) {
    const table: Record<string, string | number>[] = [];
    const entry = options.baseline === null ? brokerEntry : resolve(options.baseline, 'packages/broker/bin/lanemq.js');
    for (const shards of [1, 3]) {
      for (const load of loads) {
        const [own, other] = await compare(options, load, shards, [{ entry: brokerEntry }, { entry }]);
        table.push({ load: load.name, shards, 'CPU µs/msg': own, baseline: other, ratio: (own / other).toFixed(3) });
      }
    }
    const shape = { baseline: options.baseline ?? 'this build, which shows the noise' };
    return { name: 'baseline', question: 'push, pop and ack in two builds', shape, phases: [], facts: {}, table };
  },
};

/** The last grants match, so that all prefixes are compared. */
function grantFlags(count: number): string[] {
  const others = Array.from({ length: count - 2 }, (_, i) => `${i % 2 ? 'push' : 'consume'}:service-${i}.*`);
  return [...others, 'push:bench-*', 'consume:bench-*'].map((grant) => `--grant=${grant}`);
}

export const scopedTokens: BenchCase = {
  id: 'grants',
  async run(options) {
    const table: Record<string, string | number>[] = [];
    for (const grants of [2, 100]) {
      for (const load of loads) {
        const sides = [grantFlags(grants), ['--role=read-write']].map((rights) => ({ entry: brokerEntry, rights }));
        const [own, role] = await compare(options, load, 1, sides);
        table.push({ load: load.name, grants, 'CPU µs/msg': own, role, ratio: (own / role).toFixed(3) });
      }
    }
    const question = 'push, pop and ack with a scoped token and with a role';
    return { name: 'grants', question, shape: {}, phases: [], facts: {}, table };
  },
};

interface Side {
  readonly entry: string;
  /** Flags of `token create`. Missing: authentication is off. */
  readonly rights?: readonly string[];
}

async function compare(
  options: BenchOptions,
  load: (typeof loads)[number],
  shards: number,
  compared: readonly Side[],
): Promise<number[]> {
  const folder = mkdtempSync(join(options.folder, 'baseline-'));
  const sides: { broker: BrokerChild; token: string | null; round: Contender['round'] }[] = [];
  for (const { entry, rights } of compared) {
    const dataFolder = join(folder, String(sides.length));
    const args = ['--shards', String(shards), ...(rights ? ['--auth', 'tokens'] : []), ...options.brokerArgs];
    const broker = await startBrokerChild({ entry, dataFolder, port: 0, args });
    const token = rights ? createToken(dataFolder, rights) : null;
    const headers = token === null ? {} : { authorization: `Bearer ${token}` };
    const body = JSON.stringify({ queue: roundsQueue, options: shards > 1 ? { spread: true } : {} });
    const response = await fetch(`${broker.url}/api/v1/configure`, { method: 'POST', headers, body });
    if (!response.ok) throw new Error(await response.text());
    const shape = { ...load, popPartitions: 64, payloadBytes: options.payloadBytes, isBinary: !options.withJson };
    authorize(token);
    sides.push({ broker, token, round: await laneRounds(broker.port, shape, new OrderWatch(load.partitions)) });
  }
  const measure = async (seconds: number): Promise<number[]> => {
    const before = sides.map(({ broker }) => processUsage(broker.pid).cpuUs);
    const messages = [0, 0];
    for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs;) {
      for (const i of [0, 1, 1, 0]) {
        authorize(sides[i].token);
        messages[i] += (await sides[i].round()).messages;
      }
    }
    return sides.map(({ broker }, i) => (processUsage(broker.pid).cpuUs - before[i]) / messages[i]);
  };
  // Warm-up.
  await measure(options.seconds);
  const results = await measure(options.seconds);
  authorize(null);
  for (const { broker } of sides) await broker.stop();
  rmSync(folder, { recursive: true });
  return results;
}
