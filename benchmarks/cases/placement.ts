/** What each broker of a cluster of three and of six spends on the same load in one spread queue with twelve shards. */
import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import * as sdk from '@lanemq/client';
import type { BrokerChild } from '../../scripts/lib/broker-child.ts';
import type { BenchOptions } from '../options.ts';
import { BenchCluster, spreadQueue } from '../support/bench-cluster.ts';
import { processUsage } from '../support/process-usage.ts';
import { SteadyLoad, steadyQueue, steadyShape } from '../support/steady-load.ts';
import type { BenchCase } from './case.ts';

const shards = 12;
const producers = 24;
/** Each producer pushes once per round, which both clusters can follow on two cores. */
const roundMs = 200;
const partitionsPerPush = 5000;
/** Time for the brokers to write what they have gathered, and to collect garbage. */
const settleMs = 3000;
const history = { lanes: 2400, payloadBytes: 200_000 } as const;
const leadersMs = 60_000;

type Row = Record<string, number>;

export const placement: BenchCase = {
  id: 'placement',
  async run(options) {
    const [three, six] = [await measure(options, 3), await measure(options, 6)];
    const ratios = Object.keys(three)
      .filter((column) => column.includes(', '))
      .map((column) => [`${column}, six to three`, six[column] / three[column]]);
    const question = 'What one broker spends: the mean, and the most of any';
    const facts = Object.fromEntries(ratios);
    return { name: 'placement', question, shape: steadyShape, phases: [], facts, table: [three, six] };
  },
};

async function measure(options: BenchOptions, count: number): Promise<Row> {
  const folder = mkdtempSync(join(options.folder, 'placement-'));
  const cluster = await BenchCluster.start(options, folder, shards);
  const added: BrokerChild[] = [];
  while (3 + added.length < count) added.push(await cluster.addMember());
  const brokers = [cluster.owner, ...cluster.followers, ...added];
  const urls = brokers.map(({ url }) => url);
  const client = new sdk.LaneClient({ urls });
  await awaitBalance(client, count);
  await spreadQueue(urls[0], steadyQueue, count > 3 ? shards - 1 : shards);

  const usage = (name: 'cpuUs' | 'rssBytes') => brokers.map(({ pid }) => processUsage(pid)[name]);
  const natsUs = () => cluster.nats.pids.reduce((sum, pid) => sum + processUsage(pid).cpuUs, 0);
  const load = new SteadyLoad({ sdk, urls, partitions: 10_000, producers, consumers: producers / 2 });
  await runRounds(load, options.seconds);
  const [cpuBefore, natsBefore, startedMs] = [usage('cpuUs'), natsUs(), performance.now()];
  const messages = await runRounds(load, options.seconds);
  const rate = Math.round((messages * 1000) / (performance.now() - startedMs));
  const cpu = usage('cpuUs').map((us, i) => (us - cpuBefore[i]) / messages);
  const nats = (natsUs() - natsBefore) / messages;
  await load.close();

  await delay(settleMs);
  const rssBefore = usage('rssBytes');
  await addPartitions(client, options.partitions ?? 1_000_000);
  await delay(settleMs);
  const memory = usage('rssBytes').map((bytes, i) => (bytes - rssBefore[i]) / 2 ** 20);
  await addHistory(client);
  await client.close();
  await Promise.all(added.map((broker) => broker.stop()));
  await cluster.end();
  const disk = brokers.map((_, i) => diskMiB(join(folder, `b${i + 1}`)));
  rmSync(folder, { recursive: true });
  return {
    brokers: count,
    'msg/s': rate,
    ...columns('µs per message', cpu),
    'µs of NATS': nats,
    ...columns('MiB for partitions', memory),
    ...columns('MiB on disk', disk),
    'order violations': load.orderViolations,
  };
}

function columns(name: string, values: readonly number[]): Row {
  const mean = values.reduce((sum, value) => sum + value, 0) / values.length;
  return { [`${name}, mean`]: mean, [`${name}, most`]: Math.max(...values) };
}

/** Waits until the replicas are spread, and until the leaders are too or have had time for it. */
async function awaitBalance({ admin }: sdk.LaneClient, count: number): Promise<void> {
  for (const endMs = performance.now() + leadersMs; ; await delay(500)) {
    const { members, shards: rows = [] } = await admin.getClusterMembers();
    if (members.length < count || (await admin.rebalanceCluster()).moves.length > 0) continue;
    const led = members.map(({ nodeId }) => rows.filter(({ leaderId }) => leaderId === nodeId).length);
    if (led.every((each) => each === shards / count) || performance.now() > endMs) return;
  }
}

/** Resolves with the number of messages. */
async function runRounds(load: SteadyLoad, seconds: number): Promise<number> {
  let messages = 0;
  for (let round = 0; round < (seconds * 1000) / roundMs; round++) {
    const perRound = producers * steadyShape.itemsPerPush;
    const [pushed] = await Promise.all([load.run((sent) => sent < perRound), delay(roundMs)]);
    messages += pushed;
  }
  return messages;
}

/** Each gets one tiny message. */
async function addPartitions(client: sdk.LaneClient, partitions: number): Promise<void> {
  for (let from = 0; from < partitions; from += partitionsPerPush) {
    const items = Array.from({ length: partitionsPerPush }, (_, i) => ({ partition: `device-${from + i}`, value: 0 }));
    await client.queue(steadyQueue).pushMany(items);
  }
}

/** Random payloads, so that the data outweighs the space that each shard allocates in advance. */
async function addHistory(client: sdk.LaneClient): Promise<void> {
  const push = (lane: number) => {
    const value = randomBytes(history.payloadBytes * 0.75).toString('base64');
    return client.queue(steadyQueue).partition(`history-${lane}`).push(value);
  };
  for (let from = 0; from < history.lanes; from += producers)
    await Promise.all(Array.from({ length: producers }, (_, i) => push(from + i)));
}

/** Without each replica's reserve, which is filled in the background. */
function diskMiB(folder: string): number {
  return Number.parseInt(execFileSync('du', ['-sk', '--exclude=reserve', folder], { encoding: 'utf8' }), 10) / 1024;
}
