/**
 * Queen MQ's published workload on three replicas: 289-byte JSON, 100 messages per push to one partition at a fixed rate,
 * and pops of up to 10 partitions and 1,000 messages. Only the second half of each run counts.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { BenchOptions } from '../options.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { atFixedRate } from '../support/fixed-rate.ts';
import { stride } from '../support/lane-rounds.ts';
import { Latency } from '../support/latency.ts';
import { type ConsumeLoad, consumeLoop, OrderWatch, pushLoop, registerGroup } from '../support/load.ts';
import { pushedCount } from '../support/pop-answer.ts';
import { processUsage } from '../support/process-usage.ts';
import { PushRequest, payloadBytesMin } from '../support/push-request.ts';
import { RawConnection } from '../support/raw-connection.ts';
import type { BenchCase } from './case.ts';

const workload = { queue: 'headline', payloadBytes: 289, items: 100, runSeconds: 60, consumers: 4 } as const;
const pops = { queue: workload.queue, group: 'workers', batch: 1000, partitions: 10, leaseSeconds: 600 } as const;
const fewPartitions = 200;
const setUpItems = 1000;

export const headline: BenchCase = {
  id: 'headline',
  async run(options) {
    const [perSecond, many] = [options.rate ?? 20_000, options.partitions ?? 5_000_000];
    const variants = [
      { name: 'few, no IDs', partitions: fewPartitions, withIds: false },
      { name: 'few, deduplicated', partitions: fewPartitions, withIds: true },
      { name: 'many, no IDs', partitions: many, withIds: false },
      { name: 'many, deduplicated', partitions: many, withIds: true },
    ].filter(({ name }) => options.only.length === 0 || options.only.some((word) => name.includes(word)));
    const table: Record<string, string | number>[] = [];
    for (const { name, partitions, withIds } of variants) {
      table.push({ run: name, partitions, ...(await measure(options, perSecond, partitions, withIds)) });
    }
    const total = (name: string): number => Number(table.find(({ run }) => run === name)?.['total µs']);
    const ratios = ['no IDs', 'deduplicated'].map((ids) => [
      `CPU, many to few, ${ids}`,
      total(`many, ${ids}`) / total(`few, ${ids}`),
    ]);
    return {
      name: 'headline',
      question: 'CPU per pushed and consumed message on three replicas',
      shape: { ...workload, perSecond },
      phases: [],
      table,
      facts: Object.fromEntries(ratios.filter(([, ratio]) => !Number.isNaN(ratio))),
    };
  },
};

/** Gives every partition one consumed message, so that the run finds partitions and cursors in place. */
export async function createPartitions(consuming: Omit<ConsumeLoad, 'mayContinue'>, partitions: number): Promise<void> {
  const { port, queue } = consuming;
  const items = Math.min(setUpItems, partitions);
  let [next, consumed] = [0, 0];
  const pushing = pushLoop({
    port,
    shape: { queue, items, payloadBytes: payloadBytesMin, withIds: false },
    connections: 1,
    chooserOf: () => (request, i, timeUs) => request.set(i, next++ % partitions, 0, timeUs),
    async mayContinue(pushed) {
      // A longer backlog would be read from disk, which takes several times as long.
      while (next - consumed > 20 * setUpItems) await sleep(5);
      return pushed < partitions;
    },
  });
  const total = Math.ceil(partitions / items) * items;
  const mayContinue = (acked: number): boolean => {
    consumed = acked;
    return acked < total;
  };
  await Promise.all([pushing, consumeLoop({ ...consuming, connections: 48, partitions: 64, mayContinue })]);
}

async function measure(
  options: BenchOptions,
  perSecond: number,
  partitions: number,
  withIds: boolean,
): Promise<Record<string, number>> {
  const folder = mkdtempSync(join(options.folder, 'headline-'));
  const cluster = await BenchCluster.start(options, folder);
  const { port } = cluster.owner;
  const watch = new OrderWatch(partitions);
  const latency = new Latency();
  let [isMeasured, consumed] = [false, 0];
  const consuming: Omit<ConsumeLoad, 'mayContinue'> = {
    ...pops,
    port,
    connections: workload.consumers,
    waitMs: 1000,
    onMessages(answer, nowUs) {
      watch.see(answer, false);
      if (!isMeasured) return;
      consumed += answer.count;
      for (let i = 0; i < answer.count; i += workload.items) latency.record(nowUs - answer.timesUs[i]);
    },
  };
  await registerGroup(port, pops.queue, pops.group);
  await createPartitions(consuming, partitions);

  const idle: [RawConnection, PushRequest][] = [];
  const push = async (index: number, dueMs: number): Promise<void> => {
    const [connection, request] = idle.pop() ?? [
      await RawConnection.open(port),
      new PushRequest({ ...workload, withIds }),
    ];
    for (let i = 0; i < workload.items; i++) request.set(i, (index * stride) % partitions, 0, Math.round(dueMs * 1000));
    if (pushedCount(await connection.request(request.bytes), 'queued') !== workload.items)
      throw new Error('a push failed');
    idle.push([connection, request]);
  };
  const processes = {
    leader: [cluster.owner.pid],
    followers: cluster.followers.map(({ pid }) => pid),
    NATS: cluster.nats.pids,
  };
  const cpuUs = (): number[] =>
    Object.values(processes).map((pids) => pids.reduce((sum, pid) => sum + processUsage(pid).cpuUs, 0));
  let isOver = false;
  const consumers = consumeLoop({ ...consuming, mayContinue: () => !isOver });
  const producers = atFixedRate(perSecond / workload.items, workload.runSeconds, push);
  await Promise.race([sleep(workload.runSeconds * 500), producers, consumers]);
  const [before, startMs] = [cpuUs(), performance.now()];
  isMeasured = true;
  await Promise.race([producers, consumers]);
  const perMessage = cpuUs().map((us, i) => (us - before[i]) / consumed);
  const results = {
    'msg/s': Math.round((consumed / (performance.now() - startMs)) * 1000),
    ...Object.fromEntries(Object.keys(processes).map((name, i) => [`${name} µs`, perMessage[i]])),
    'total µs': perMessage.reduce((sum, us) => sum + us),
    'p50 ms': latency.figures()?.p50Ms ?? Number.NaN,
    'p99 ms': latency.figures()?.p99Ms ?? Number.NaN,
    'order violations': watch.violations,
  };
  isOver = true;
  await consumers;
  for (const [connection] of idle) connection.close();
  await cluster.end();
  rmSync(folder, { recursive: true });
  return results;
}
