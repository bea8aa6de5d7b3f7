/**
 * History in a slow bucket, through the SDK.
 *
 *   drain  a new group's drain, live latency meanwhile and fetches of one partition, beside a broker without a bucket
 *   replay what a new group downloads of about 1,000 objects, for three sizes of payload
 *   join   a new member of a cluster with some history, and with ten times as much
 */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { LiveTraffic, livePerSecond } from '../support/live-traffic.ts';
import { concurrency, drain } from '../support/order-drain.ts';
import { type OrderEvent, orderEvent } from '../support/order-events.ts';
import { processUsage } from '../support/process-usage.ts';
import { SlowBucket } from '../support/slow-bucket.ts';
import type { BenchCase } from './case.ts';

type Results = Record<string, number>;

const latencyMs = 30;
const miB = 1024 * 1024;
const budgetMiB = 64;
const segmentArgs = ['--segment-bytes', '4MiB'];
/** A budget of 8 MiB makes objects of 1 MiB before compression. */
const replay = {
  args: ['--tier-local-bytes', '8MiB', '--segment-bytes', '1MiB'],
  historyMiB: 1000,
  partitions: 2000,
} as const;
const itemsPerPush = 1000;
const samples = 5;
/** Background work is over when no file has come or gone for this long. */
const quietMs = 4000;
const waitMsMax = 600_000;
/** Messages of `join` are large, because their deduplication keys stay on disk. */
const large = { bytes: 64 * 1024, perPush: 16, partitions: 100, perOrderEvent: 1 / 1000 } as const;

export const tieredHistory: BenchCase = {
  id: 'tier',
  async run(options) {
    const messages = options.messages ?? 500_000;
    const partitions = Math.min(options.partitions ?? 20_000, messages);
    const isChosen = (name: string): boolean => options.only.length === 0 || options.only.includes(name);
    const bucket = new SlowBucket(latencyMs);
    const { url, environment } = await bucket.facts();
    Object.assign(process.env, environment);
    const local = { ...options, brokerArgs: [...segmentArgs, ...options.brokerArgs] };
    const tierArgs = ['--tier-url', url, '--tier-local-bytes', `${budgetMiB}MiB`];
    const tiered = { ...options, brokerArgs: [...tierArgs, ...local.brokerArgs] };
    const table: Record<string, string | number>[] = [];
    const compare = (first: Results, second: Results, measured: string): void => {
      for (const [name, value] of Object.entries(first)) {
        const ratio = value === 0 ? '' : second[name] / value;
        table.push({ result: `${measured}: ${name}`, first: value, second: second[name], ratio });
      }
    };
    const facts: Results = {};
    if (isChosen('drain')) {
      const onDisk = await drainResults(local, bucket, messages, partitions);
      const inBucket = await drainResults(tiered, bucket, messages, partitions);
      compare(onDisk, inBucket, 'local, tiered');
      facts['live p99, tiered drain to idle'] = inBucket['live p99 ms, drain'] / inBucket['live p99 ms, idle'];
    }
    for (const bytes of [200, 5000, 50_000].filter((each) => isChosen('replay') || isChosen(`replay-${each}`))) {
      const small = {
        ...options,
        brokerArgs: ['--tier-url', url, ...(options.brokerArgs.length > 0 ? options.brokerArgs : replay.args)],
      };
      const results = await replayResults(small, bucket, bytes);
      for (const [name, value] of Object.entries(results)) facts[`replay of ${bytes} bytes: ${name}`] = value;
    }
    if (isChosen('join')) {
      const [short, long] = await joinResults(tiered, Math.ceil(messages * large.perOrderEvent));
      compare(short, long, 'history × 1, × 10');
    }
    bucket.end();
    return {
      name: 'tier',
      question: 'history in a bucket, beside local history',
      shape: { messages, partitions, concurrency, livePerSecond, latencyMs, budgetMiB },
      phases: [],
      table,
      facts,
    };
  },
};

function median(values: number[]): number {
  return values.sort((a, b) => a - b)[values.length >> 1];
}

async function timed(work: () => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  await work();
  return performance.now() - startMs;
}

function diskMiB(folder: string): number {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' });
  return (
    files.reduce((sum, name) => sum + (statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0), 0) / miB
  );
}

async function settled(folder: string): Promise<void> {
  const files = (): string => readdirSync(join(folder, 'segments')).join();
  const endMs = performance.now() + waitMsMax;
  for (let before = ''; before !== files() || before.includes('pack.tmp'); await sleep(quietMs)) {
    if (performance.now() > endMs) throw new Error('packing and uploads do not catch up');
    before = files();
  }
}

/** Runs `write`, and waits until packing and uploads have caught up. Resolves with the disk use of a data directory. */
async function fill(folder: string, write: () => Promise<void>): Promise<Results> {
  let peak = 0;
  const sampling = setInterval(() => {
    peak = Math.max(peak, diskMiB(folder));
  }, 200);
  const writeMs = await timed(write);
  await settled(folder);
  clearInterval(sampling);
  return { 'write s': writeMs / 1000, 'peak disk MiB': peak, 'disk MiB': diskMiB(folder) };
}

async function remoteResults({ admin }: LaneClient): Promise<Results> {
  const { tierRemoteBytes = 0, tierObjects = 0 } = await admin.metrics();
  return { 'bucket MiB': Number(tierRemoteBytes) / miB, objects: Number(tierObjects) };
}

async function drainResults(
  options: BenchOptions,
  bucket: SlowBucket,
  messages: number,
  partitions: number,
): Promise<Results> {
  const broker = await BenchBroker.start(options);
  const writer = new LaneClient(broker.url);
  const disk = await fill(broker.dataFolder, async () => {
    for (let from = 0; from < messages; from += itemsPerPush) {
      const items = Array.from({ length: Math.min(itemsPerPush, messages - from) }, (_, i) => ({
        partition: `customer-${(from + i) % partitions}`,
        value: orderEvent(from + i),
      }));
      await writer.queue('orders').pushMany(items);
    }
  });
  await writer.close();
  // Empties the caches.
  await broker.restart('stop');
  await settled(broker.dataFolder);
  const client = new LaneClient({ url: broker.url, logger: null });
  const remote = await remoteResults(client);
  const queue = client.queue<OrderEvent>('orders');
  const live = new LiveTraffic(broker.url);
  const idle = await live.latencyDuring(() => sleep(options.seconds * 500));

  const [coldMs, cachedMs]: number[][] = [[], []];
  for (let sample = 0; sample < samples; sample++) {
    const number = Math.floor((sample * partitions) / samples);
    const name = `customer-${number}`;
    const fetchAll = async (): Promise<void> => {
      const read = (await queue.fetch(name)).get(name)?.records.length;
      if (read !== Math.ceil((messages - number) / partitions)) throw new Error(`${name} has ${read} messages`);
    };
    coldMs.push(await timed(fetchAll));
    cachedMs.push(await timed(fetchAll));
  }

  const [before, cpuUs] = [await bucket.facts(), processUsage(broker.pid).cpuUs];
  let drainMs = 0;
  const busy = await live.latencyDuring(async () => {
    drainMs = await timed(() => drain(queue.group('new'), messages, partitions));
  });
  const after = await bucket.facts();
  const results = {
    ...disk,
    ...remote,
    'drain msg/s': Math.round((messages / drainMs) * 1000),
    'drain CPU µs/msg': (processUsage(broker.pid).cpuUs - cpuUs) / messages,
    'GETs per 1,000 messages': ((after.gets - before.gets) / messages) * 1000,
    'MiB downloaded': (after.bytesServed - before.bytesServed) / miB,
    'live p99 ms, idle': idle?.p99Ms ?? Number.NaN,
    'live p99 ms, drain': busy?.p99Ms ?? Number.NaN,
    'fetch ms, first': coldMs[0],
    'fetch ms, cold': median(coldMs),
    'fetch ms, cached': median(cachedMs),
  };
  await live.end();
  await client.close();
  await broker.end();
  return results;
}

async function replayResults(options: BenchOptions, bucket: SlowBucket, payloadBytes: number): Promise<Results> {
  // A small message takes about 100 bytes more in the log.
  const messages = options.messages ?? Math.ceil((replay.historyMiB * miB) / (payloadBytes + 100));
  const partitions = options.partitions ?? replay.partitions;
  const broker = await BenchBroker.start(options);
  const client = new LaneClient({ url: broker.url, logger: null });
  const queue = client.queue<OrderEvent>('orders');
  const perPush = Math.ceil(250_000 / payloadBytes);
  await fill(broker.dataFolder, async () => {
    for (let from = 0; from < messages; from += perPush) {
      const items = Array.from({ length: Math.min(perPush, messages - from) }, (_, i) => ({
        partition: `customer-${(from + i) % partitions}`,
        value: { ...orderEvent(from + i), note: randomBytes(0.75 * (payloadBytes - 200)).toString('base64') },
      }));
      await queue.pushMany(items);
    }
  });
  const [remote, before] = [await remoteResults(client), await bucket.facts()];
  const drainMs = await timed(() => drain(queue.group('new'), messages, partitions));
  const after = await bucket.facts();
  await client.close();
  await broker.end();
  return {
    ...remote,
    'msg/s': Math.round((messages / drainMs) * 1000),
    'downloaded to stored': (after.bytesServed - before.bytesServed) / miB / remote['bucket MiB'],
    'GETs per MiB': (after.gets - before.gets) / remote['bucket MiB'],
  };
}

/** Milliseconds from the start of a new member until it serves and has applied all that the leader had. */
async function joinMs(cluster: BenchCluster, leader: LaneClient): Promise<number> {
  const applied = (await leader.admin.health()).raft?.applied ?? Number.NaN;
  const startMs = performance.now();
  const member = await cluster.addMember();
  for (; ; await sleep(20)) {
    const response = await fetch(`${member.url}/health`);
    const { raft } = (await response.json()) as { raft?: { applied: number } };
    if (response.ok && raft !== undefined && raft.applied >= applied) break;
    if (performance.now() - startMs > waitMsMax) throw new Error('the new member does not catch up');
  }
  const tookMs = performance.now() - startMs;
  await member.stop();
  return tookMs;
}

async function sharedLogMiB({ admin }: LaneClient): Promise<number> {
  const { http } = await admin.metrics();
  return (http as { clusterStreamBytes: number }).clusterStreamBytes / miB;
}

async function joinResults(options: BenchOptions, messages: number): Promise<Results[]> {
  const folder = mkdtempSync(join(options.folder, 'cluster-'));
  const cluster = await BenchCluster.start({ ...options, brokerArgs: [...options.brokerArgs] }, folder);
  const client = new LaneClient(cluster.owner.url);
  const { self } = await client.admin.getClusterMembers();
  const results: Results[] = [];
  let pushed = 0;
  for (const total of [messages, 10 * messages]) {
    const disk = await fill(join(folder, self), async () => {
      while (pushed < total) {
        const items = Array.from({ length: Math.min(large.perPush, total - pushed) }, () => ({
          partition: `p${pushed++ % large.partitions}`,
          value: randomBytes((large.bytes * 3) / 4).toString('base64'),
        }));
        await client.queue('files').pushMany(items);
      }
    });
    const historyMiB = (total * large.bytes) / miB;
    const shared = { 'shared log MiB': await sharedLogMiB(client) };
    const times: number[] = [];
    while (times.length < samples) times.push(await joinMs(cluster, client));
    const remote = await remoteResults(client);
    results.push({ 'history MiB': historyMiB, ...disk, ...remote, ...shared, 'join ms': median(times) });
  }
  await client.close();
  await cluster.end();
  rmSync(folder, { recursive: true });
  return results;
}
