/**
 * The workload of `headline` at its full size and as fast as it goes: order events in one queue of ten million partitions, on three
 * replicas, while retention deletes what is consumed.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { BenchCluster } from '../support/bench-cluster.ts';
import { stride } from '../support/lane-rounds.ts';
import { Latency } from '../support/latency.ts';
import { type ConsumeLoad, consumeLoop, OrderWatch, pushLoop, registerGroup } from '../support/load.ts';
import { processUsage } from '../support/process-usage.ts';
import type { BenchCase } from './case.ts';
import { createPartitions } from './headline.ts';

const queue = 'sustained';
const shape = { queue, items: 100, binaryGroup: 100, payloadBytes: 290, withIds: true, hasOrders: true } as const;
const pops = { queue, group: 'workers', batch: 1000, partitions: 10, leaseSeconds: 600, waitMs: 1000 } as const;
const retention = { retentionEnabled: true, completedRetentionSeconds: 60 } as const;
/** Producers wait at this backlog, so that the load is a stream. */
const lagMax = 20_000;
/** What has not arrived this long after the last push counts as lost. */
const drainMs = 60_000;

export const sustained: BenchCase = {
  id: 'sustained',
  async run(options) {
    const partitions = options.partitions ?? 10_000_000;
    const folder = mkdtempSync(join(options.folder, 'sustained-'));
    const cluster = await BenchCluster.start(options, folder);
    const { port, url } = cluster.owner;
    const client = new LaneClient({ url });
    await client.queue(queue).config(retention).create();
    await client.close();
    await registerGroup(port, queue, pops.group);
    const watch = new OrderWatch(partitions);
    const consuming = { ...pops, port, connections: 12, isBinary: true };
    const setUpMs = performance.now();
    await createPartitions({ ...consuming, onMessages: (answer) => watch.see(answer, false) }, partitions);
    process.stderr.write(`created the partitions in ${Math.round((performance.now() - setUpMs) / 1000)} s\n`);

    const groups = Object.entries({
      leader: [cluster.owner.pid],
      followers: cluster.followers.map(({ pid }) => pid),
      NATS: cluster.nats.pids,
    });
    const cpuUs = (pids: readonly number[]): number => pids.reduce((sum, pid) => sum + processUsage(pid).cpuUs, 0);
    const before = groups.map(([, pids]) => cpuUs(pids));
    const seconds = options.minutes * 60;
    const { consumed, facts } = await stream(consuming, watch, partitions, options.connections ?? 24, seconds);
    const table = groups.map(([who, pids], i) => ({
      who,
      'CPU µs/msg': (cpuUs(pids) - before[i]) / consumed,
      'peak MB of a process': Math.round(Math.max(...pids.map((pid) => processUsage(pid).rssPeakBytes)) / 1e6),
    }));
    // Stopping would write a snapshot of every broker.
    await Promise.all([cluster.owner, ...cluster.followers].map((broker) => broker.kill()));
    await cluster.nats.end();
    rmSync(folder, { recursive: true });
    return {
      name: 'sustained',
      question: 'rate, latency and memory on three replicas, with retention running',
      shape: { partitions, minutes: options.minutes, ...retention },
      phases: [],
      table,
      facts: {
        'msg/s': Math.round(consumed / seconds),
        'msg/s per core, which also runs the load': Math.round(consumed / seconds / availableParallelism()),
        'msg per second of server CPU': Math.round(1e6 / table.reduce((sum, row) => sum + row['CPU µs/msg'], 0)),
        ...facts,
      },
    };
  },
};

async function stream(
  consuming: Omit<ConsumeLoad, 'mayContinue' | 'onMessages'>,
  watch: OrderWatch,
  partitions: number,
  connections: number,
  seconds: number,
): Promise<{ consumed: number; facts: Record<string, number> }> {
  const latency = new Latency();
  const endMs = performance.now() + seconds * 1000;
  let [pushes, consumed] = [0, 0];
  const lag = (): number => pushes * shape.items - consumed;
  const pushing = pushLoop({
    port: consuming.port,
    shape,
    connections,
    chooserOf: () => (request, i, timeUs) => {
      if (i === 0) pushes++;
      request.set(i, (pushes * stride) % partitions, 0, timeUs);
    },
    async mayContinue() {
      while (lag() > lagMax && performance.now() < endMs) await delay(5);
      return performance.now() < endMs;
    },
  });
  const popping = consumeLoop({
    ...consuming,
    onMessages(answer, nowUs) {
      watch.see(answer, false);
      consumed += answer.count;
      for (let i = 0; i < answer.count; i += shape.items) latency.record(nowUs - answer.timesUs[i]);
    },
    mayContinue: () => performance.now() < endMs + (lag() > 0 ? drainMs : 0),
  });
  await Promise.all([pushing, popping]);
  const facts = {
    'push to delivery, p50 ms': latency.figures()?.p50Ms ?? Number.NaN,
    'push to delivery, p99 ms': latency.figures()?.p99Ms ?? Number.NaN,
    'order violations': watch.violations,
    lost: lag(),
  };
  return { consumed, facts };
}
