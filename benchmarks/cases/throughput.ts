/**
 * CPU per message of one busy shard, alone and in a cluster, and of the SDK. This build and the one in `--baseline` take turns
 * in short rounds, so that both see the same changes of the machine's speed.
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { killAtExit } from '../../scripts/lib/kill-at-exit.ts';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { processUsage, threadUsage } from '../support/process-usage.ts';
import { steadyShape } from '../support/steady-load.ts';
import type { BenchCase } from './case.ts';

const rounds = 10;

interface Servers {
  readonly url: string;
  /** CPU time so far in µs, by the name of a row. */
  usage(): Record<string, number>;
  end(): Promise<void>;
}

type Start = (options: BenchOptions & { readonly entry: string }) => Promise<Servers>;

const cpuUs = (pids: readonly number[]): number => pids.reduce((sum, pid) => sum + processUsage(pid).cpuUs, 0);

const setups: Record<string, Start> = {
  async single(options) {
    const broker = await BenchBroker.start(options);
    const { url, pid } = broker;
    const usage = () => ({ 'main thread': threadUsage(pid).get(pid) as number, 'all threads': cpuUs([pid]) });
    return { url, usage, end: () => broker.end() };
  },
  async cluster(options) {
    const folder = mkdtempSync(join(options.folder, 'throughput-'));
    const cluster = await BenchCluster.start(options, folder);
    const groups = [[cluster.owner.pid], cluster.followers.map(({ pid }) => pid), cluster.nats.pids];
    const usage = () => {
      const [leader, followers, NATS] = groups.map(cpuUs);
      return { 'brokers and NATS': leader + followers + NATS, leader, followers, NATS };
    };
    return { url: cluster.owner.url, usage, end: () => cluster.end().then(() => rmSync(folder, { recursive: true })) };
  },
};

export const throughput: BenchCase = {
  id: 'throughput',
  async run(options) {
    const table: Record<string, string | number>[] = [];
    for (const name of chosen(Object.keys(setups), options.only)) {
      const [own, baseline] = await measure(options, setups[name]);
      for (const [row, value] of Object.entries(own)) {
        const paired = baseline && { baseline: baseline[row], ratio: value / baseline[row] };
        table.push({ of: `${name}: ${row}`, 'this build': value, ...paired });
      }
    }
    const question = 'µs of CPU per message that is pushed, popped and acked';
    return { name: 'throughput', question, shape: steadyShape, phases: [], facts: {}, table };
  },
};

async function startBuild(options: BenchOptions, start: Start, checkout: string) {
  const servers = await start({ ...options, entry: resolve(checkout, 'packages/broker/dist/bundle/main.js') });
  const producers = options.connections ?? 24;
  const load = {
    urls: [servers.url],
    partitions: options.partitions ?? 1000,
    producers,
    consumers: Math.ceil(producers / 2),
  };
  const sdk = resolve(checkout, 'packages/broker/client/index.js');
  const child = fork(new URL('../support/steady-child.js', import.meta.url), [sdk, JSON.stringify(load)]);
  killAtExit(child);
  const exit = once(child, 'exit').then(() => [null]);
  return {
    usage: (): Record<string, number> => ({ ...servers.usage(), SDK: cpuUs([child.pid as number]) }),
    async run(count: number): Promise<number> {
      child.send(count);
      const [messages] = await Promise.race([once(child, 'message'), exit]);
      if (messages === null) throw new Error('the load has failed');
      return messages;
    },
    end(): Promise<void> {
      child.kill('SIGKILL');
      return servers.end();
    },
  };
}

async function measure(options: BenchOptions, start: Start): Promise<Record<string, number>[]> {
  const checkouts = options.baseline === null ? ['.'] : ['.', options.baseline];
  const builds = await Promise.all(checkouts.map((checkout) => startBuild(options, start, checkout)));
  const length = options.messages ?? 2_000_000;
  // Code that runs once per batch needs a long warm-up before V8 has compiled it.
  await Promise.all(builds.map((build) => build.run(length)));
  // CPU counts during the other build's turns too, since brokers index and compact in the background.
  const tallies = builds.map((build) => ({ build, before: build.usage(), messages: 0, ms: 0 }));
  for (let round = 0; round < rounds; round++) {
    for (const tally of tallies) {
      const startMs = performance.now();
      tally.messages += await tally.build.run(length / rounds);
      tally.ms += performance.now() - startMs;
    }
  }
  const results = tallies.map(({ build, before, messages, ms }) => ({
    ...Object.fromEntries(Object.entries(build.usage()).map(([row, us]) => [row, (us - before[row]) / messages])),
    'msg/s': Math.round((messages / ms) * 1000),
  }));
  await Promise.all(builds.map((build) => build.end()));
  return results;
}
