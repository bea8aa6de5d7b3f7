/**
 * CPU per message of one spread queue, by thread, on one broker and on three, with 1 to 12 shards. The busiest thread sets
 * the ceiling of a machine that has a core for each. CPU per message does not depend on having those cores.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import * as sdk from '@lanemq/client';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { BenchCluster, spreadQueue } from '../support/bench-cluster.ts';
import { processUsage, threadName, threadUsage } from '../support/process-usage.ts';
import { busiestThreads, slowDown } from '../support/slow-cores.ts';
import { SteadyLoad, steadyQueue, steadyShape } from '../support/steady-load.ts';
import type { BenchCase } from './case.ts';

interface Setup {
  readonly brokers: 1 | 3;
  readonly shards: number;
  /**
   * - `one address`: the clients know one broker only, which forwards what the others lead
   * - `separate`: each shard is a broker of its own, with its own clients. Nothing is routed, so this shows what sharing a few cores costs
   * - `confined`: each shard's thread gets `coreShare`, and the clients and NATS the rest of the machine
   * - `skewed`: all messages are in one of the shards
   * - `loaded`: each shard has as many clients as a single shard, and so writes entries as large as it would on large machines
   * - `paced`: the producers send `pacedRate` instead of all that the cluster takes, so that the rows have the same rate
   */
  readonly variant?: 'one address' | 'separate' | 'confined' | 'skewed' | 'loaded' | 'paced';
}

const shardCounts = [1, 3, 6, 12];
const setups: readonly Setup[] = [
  ...shardCounts.map((shards): Setup => ({ brokers: 1, shards })),
  { brokers: 1, shards: 12, variant: 'skewed' },
  ...[3, 12].map((shards): Setup => ({ brokers: 1, shards, variant: 'separate' })),
  ...shardCounts.map((shards): Setup => ({ brokers: 3, shards })),
  ...(['one address', 'skewed', 'loaded'] as const).map((variant): Setup => ({ brokers: 3, shards: 12, variant })),
  ...[1, 12].map((shards): Setup => ({ brokers: 3, shards, variant: 'paced' })),
  ...[1, 3, 6].map((shards): Setup => ({ brokers: 1, shards, variant: 'confined' })),
  ...[1, 3].map((shards): Setup => ({ brokers: 3, shards, variant: 'confined' })),
];
const pacedRate = 15_000;
const coreShare = 0.08;
const corePeriodUs = 25_000;
/** Each of twelve shards fills a segment with these, and so builds its index. The warm-up has half as many. */
const measuredMessages = 2_200_000;

function nameOf({ brokers, shards, variant }: Setup): string {
  return `${brokers}x${shards}${variant === undefined ? '' : ` ${variant}`}`;
}

export const scaling: BenchCase = {
  id: 'scaling',
  async run(options) {
    const table: Record<string, string | number>[] = [];
    const isChosen = (setup: Setup) => options.only.some((word) => nameOf(setup).endsWith(word));
    for (const setup of options.only.length === 0 ? setups : setups.filter(isChosen)) {
      table.push({ 'brokers x shards': nameOf(setup), ...(await measure(options, setup)) });
    }
    const question = 'µs of CPU per message that is pushed and consumed';
    return { name: 'scaling', question, shape: steadyShape, phases: [], facts: factsOf(table), table };
  },
};

/** Leaves out what needs a row that was not measured. */
function factsOf(table: readonly Record<string, string | number>[]): Record<string, number> {
  const value: Value = (name, column) => Number(table.find((row) => row['brokers x shards'] === name)?.[column]);
  const ratio = (column: string, a: string, b: string) =>
    [`${column}, ${a} to ${b}`, value(a, column) / value(b, column)] as const;
  const ratios = setups
    .filter(({ shards, variant }) => shards > 1 && variant !== 'confined')
    .flatMap((setup) =>
      ['busiest thread', 'total'].map((column) =>
        ratio(column, nameOf(setup), `${setup.brokers}x1${setup.variant === 'paced' ? ' paced' : ''}`),
      ),
    );
  const facts = [...ratios, ratio('total', '3x1', '1x1'), ...Object.entries(projectionOf(value))];
  return Object.fromEntries(facts.filter(([, fact]) => !Number.isNaN(fact)));
}

type Value = (row: string, column: string) => number;

/**
 * Three machines with 16 cores and twelve shards. A rate is limited by the busiest thread and by all cores. The low end takes the
 * costs of twelve shards as they are here. At the high end, each shard works as efficiently as a single one does here.
 */
function projectionOf(value: Value): Record<string, number> {
  const [cores, shards] = [3 * 16, 12];
  const rate = (busiestUs: number, totalUs: number) => Math.round(Math.min(1e6 / busiestUs, (cores * 1e6) / totalUs));
  const rateOf = (row: string) => rate(value(row, 'busiest thread'), value(row, 'total'));
  const perMessage = value('3x1', 'total') - value('3x1', 'idle, all');
  const perShard = (row: string) => ((value(row, 'total') - perMessage) * value(row, 'msg/s')) / shards / 1000;
  return {
    'µs per message': perMessage,
    'ms per second and shard, idle': (value('3x12', 'idle, all') * value('3x12', 'msg/s')) / shards / 1000,
    'ms per second and shard, 3x12': perShard('3x12'),
    'ms per second and shard, 3x12 loaded': perShard('3x12 loaded'),
    'projected msg/s, low': rateOf('3x12'),
    'projected msg/s, loaded': rateOf('3x12 loaded'),
    'projected msg/s, high': rate(value('3x1', 'busiest thread') / shards, perMessage),
  };
}

interface Servers {
  readonly brokers: readonly { readonly url: string; readonly pid: number }[];
  readonly natsPids: readonly number[];
  end(): Promise<unknown>;
}

/** Gives each shard its own thread, whatever the number of cores. */
function withThreadPerShard(options: BenchOptions, shards: number): BenchOptions {
  const source = `import { setEnvironmentData } from 'node:worker_threads'; setEnvironmentData('lanemq.cores', ${shards});`;
  return { ...options, nodeArgs: [...options.nodeArgs, `--import=data:text/javascript,${encodeURIComponent(source)}`] };
}

async function startServers(options: BenchOptions, { brokers, shards, variant }: Setup): Promise<Servers> {
  const build = options.baseline === null ? options : { ...options, entry: resolve(options.baseline, 'bin/lanemq.js') };
  if (brokers === 1) {
    const count = variant === 'separate' ? shards : 1;
    const brokerArgs = [...build.brokerArgs, '--shards', String(shards / count)];
    const started = await Promise.all(Array.from({ length: count }, () => BenchBroker.start({ ...build, brokerArgs })));
    return { brokers: started, natsPids: [], end: () => Promise.all(started.map((broker) => broker.end())) };
  }
  const folder = mkdtempSync(join(options.folder, 'scaling-'));
  const cluster = await BenchCluster.start(build, folder, shards);
  const end = () => cluster.end().then(() => rmSync(folder, { recursive: true }));
  return { brokers: [cluster.owner, ...cluster.followers], natsPids: cluster.nats.pids, end };
}

/** One load for the queue, or with `separate` an equal part of it for each broker. */
async function startLoads(
  options: BenchOptions,
  { shards, variant }: Setup,
  { brokers }: Servers,
): Promise<SteadyLoad[]> {
  const urls = brokers.map(({ url }) => url);
  const queues =
    variant === 'separate' ? urls.map((url) => [url]) : [variant === 'one address' ? urls.slice(0, 1) : urls];
  for (const [url] of queues) await spreadQueue(url, steadyQueue, shards / queues.length);
  const producers = ((options.connections ?? 24) * (variant === 'loaded' ? shards : 1)) / queues.length;
  const shape = {
    sdk: options.baseline === null ? sdk : await import(resolve(options.baseline, 'packages/broker/client/index.js')),
    partitions: Math.ceil((options.partitions ?? 10_000) / queues.length),
    producers: Math.ceil(producers),
    consumers: Math.ceil(producers / 2),
    messagesPerSecond: variant === 'paced' ? pacedRate : undefined,
    onlyShardOf: variant === 'skewed' ? shards : 1,
  };
  return queues.map((addresses) => new SteadyLoad({ ...shape, urls: addresses }));
}

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

async function measure(options: BenchOptions, setup: Setup): Promise<Record<string, number>> {
  const servers = await startServers(
    setup.variant === 'confined' ? withThreadPerShard(options, setup.shards) : options,
    setup,
  );
  const loads = await startLoads(options, setup, servers);
  const run = (mayContinue: (messages: number) => boolean) =>
    Promise.all(loads.map((load) => load.run((messages) => mayContinue(messages * loads.length)))).then(sum);
  const length = options.messages ?? measuredMessages;
  const isConfined = setup.variant === 'confined';
  const warmUp = run((messages) => messages < (isConfined ? length / 4 : length / 2));
  const threads = await Promise.all(servers.brokers.map(({ pid }) => busiestThreads(pid, setup.shards, () => warmUp)));
  const release = isConfined ? slowDown(threads.flat(), coreShare, corePeriodUs) : undefined;
  const endMs = performance.now() + 2 * options.seconds * 1000;
  const results = await usageOf(servers, () =>
    run((messages) => (isConfined ? performance.now() < endMs : messages < length)),
  );
  release?.();
  const idle = (await idleUsage(servers)).map((us) => us / results['msg/s']);
  await Promise.all(loads.map((load) => load.close()));
  await servers.end();
  const violations = sum(loads.map(({ orderViolations }) => orderViolations));
  return { ...results, 'idle, busiest': Math.max(...idle), 'idle, all': sum(idle), 'order violations': violations };
}

const threadsOf = ({ brokers }: Servers) => new Map(brokers.flatMap(({ pid }) => [...threadUsage(pid)]));

/** µs per second of each thread without messages, such as for heartbeats: the least of five seconds, as background work may still run. */
async function idleUsage(servers: Servers): Promise<number[]> {
  const least = new Map<number, number>();
  for (let second = 0; second < 5; second++) {
    const before = threadsOf(servers);
    await delay(1000);
    for (const [id, us] of threadsOf(servers)) least.set(id, Math.min(least.get(id) ?? us, us - (before.get(id) ?? 0)));
  }
  return [...least.values()];
}

/** @param work resolves with its number of messages */
async function usageOf(servers: Servers, work: () => Promise<number>): Promise<Record<string, number>> {
  const total = (pids: readonly number[]) => sum(pids.map((pid) => processUsage(pid).cpuUs));
  const groups = [servers.brokers.map(({ pid }) => pid), servers.natsPids, [process.pid]];
  const [threadsBefore, before, startedMs] = [threadsOf(servers), groups.map(total), performance.now()];
  const messages = await work();
  const seconds = (performance.now() - startedMs) / 1000;
  const [all, nats, clients] = groups.map((pids, i) => (total(pids) - before[i]) / messages);
  const used = [...threadsOf(servers)].map(([id, us]) => ({ id, us: (us - (threadsBefore.get(id) ?? 0)) / messages }));
  const named = (pattern: RegExp) => sum(used.filter(({ id }) => pattern.test(threadName(id))).map(({ us }) => us));
  const busiest = Math.max(...used.map(({ us }) => us));
  return {
    'msg/s': Math.round(messages / seconds),
    'busiest thread': busiest,
    'ceiling, msg/s': Math.round(1e6 / busiest),
    'all threads': all,
    'of these: shards': named(/MainThread|^shard/),
    'compiler and GC': named(/V8Worker/),
    'file I/O': named(/^libuv/),
    NATS: nats,
    total: all + nats,
    clients,
  };
}
