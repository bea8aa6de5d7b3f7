/** Broker CPU per message of this build beside that of another checkout, in many short alternating rounds. */
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { brokerEntry, startBrokerChild } from '../../scripts/lib/broker-child.ts';
import type { BenchOptions } from '../options.ts';
import { laneRounds, roundsQueue } from '../support/lane-rounds.ts';
import { OrderWatch } from '../support/load.ts';
import { processUsage } from '../support/process-usage.ts';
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
    for (const shards of [1, 3]) {
      for (const load of loads) {
        const [own, other] = await compare(options, load, shards);
        table.push({ load: load.name, shards, 'CPU µs/msg': own, baseline: other, ratio: (own / other).toFixed(3) });
      }
    }
    const shape = { baseline: options.baseline ?? 'this build, which shows the noise' };
    return { name: 'baseline', question: 'push, pop and ack in two builds', shape, phases: [], facts: {}, table };
  },
};

async function compare(options: BenchOptions, load: (typeof loads)[number], shards: number): Promise<number[]> {
  const folder = mkdtempSync(join(options.folder, 'baseline-'));
  const other = options.baseline === null ? brokerEntry : resolve(options.baseline, 'packages/broker/bin/lanemq.js');
  const args = ['--shards', String(shards), ...options.brokerArgs];
  const sides = await Promise.all(
    [brokerEntry, other].map(async (entry, i) => {
      const broker = await startBrokerChild({ entry, dataFolder: join(folder, String(i)), port: 0, args });
      const body = JSON.stringify({ queue: roundsQueue, options: shards > 1 ? { spread: true } : {} });
      const response = await fetch(`${broker.url}/api/v1/configure`, { method: 'POST', body });
      if (!response.ok) throw new Error(await response.text());
      const shape = { ...load, popPartitions: 64, payloadBytes: options.payloadBytes, isBinary: !options.withJson };
      return { broker, round: await laneRounds(broker.port, shape, new OrderWatch(load.partitions)) };
    }),
  );
  const measure = async (seconds: number): Promise<number[]> => {
    const before = sides.map(({ broker }) => processUsage(broker.pid).cpuUs);
    const messages = [0, 0];
    for (const endMs = performance.now() + seconds * 1000; performance.now() < endMs; ) {
      for (const i of [0, 1, 1, 0]) messages[i] += (await sides[i].round()).messages;
    }
    return sides.map(({ broker }, i) => (processUsage(broker.pid).cpuUs - before[i]) / messages[i]);
  };
  // Warm-up.
  await measure(options.seconds);
  const results = await measure(options.seconds);
  for (const { broker } of sides) await broker.stop();
  rmSync(folder, { recursive: true });
  return results;
}
