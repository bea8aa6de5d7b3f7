/** What it costs a cluster to replicate pushes whose payloads compress well, a little, or not at all. */
import { randomBytes, randomInt, randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { chosen } from '../options.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { orderEvent } from '../support/order-events.ts';
import { processUsage, writtenBytes } from '../support/process-usage.ts';
import type { BenchCase } from './case.ts';

const vocabulary = Array.from({ length: 5000 }, () =>
  String.fromCharCode(...Array.from({ length: randomInt(3, 10) }, () => 97 + randomInt(26))),
);

/** A string that has 290 bytes as JSON. */
function randomWords(): string {
  let text = '';
  while (text.length < 288) text += `${vocabulary[randomInt(vocabulary.length)]} `;
  return text.slice(0, 288);
}

const payloads: Readonly<Record<string, (number: number) => unknown>> = {
  orders: orderEvent,
  words: randomWords,
  'random-text': () => randomBytes(150).toString('base64'),
  encrypted: orderEvent,
};
const itemsPerPush = 100;
const connections = 8;
const rounds = 4;
/** New formats are used once all members have reported. */
const reportMs = 4000;
/** Members write their own directories once a second. */
const flushMs = 1200;

type Costs = Record<string, number>;

export const replicatedBytes: BenchCase = {
  id: 'replication',
  async run(options) {
    const messages = options.messages ?? 25_000;
    const folder = mkdtempSync(join(options.folder, 'replication-'));
    const keyFile = join(folder, 'key');
    writeFileSync(keyFile, randomBytes(32).toString('hex'), { mode: 0o600 });
    const brokerArgs = [...options.brokerArgs, '--encryption-key-file', keyFile];
    const builds: Record<string, string> = { this: brokerEntry };
    if (options.baseline !== null) builds['baseline'] = resolve(options.baseline, 'packages/broker/bin/lanemq.js');
    const clusters = new Map<string, BenchCluster>();
    for (const [build, entry] of Object.entries(builds)) {
      clusters.set(
        build,
        await BenchCluster.start({ ...options, brokerArgs, entry }, mkdtempSync(join(folder, build))),
      );
    }
    await delay(reportMs);
    const table: Record<string, string | number>[] = [];
    for (const queue of chosen(Object.keys(payloads), options.only)) {
      const configuration = JSON.stringify({ queue, options: { encryptionEnabled: queue === 'encrypted' } });
      for (const { owner } of clusters.values()) await post(`${owner.url}/api/v1/configure`, configuration);
      const costs = await compare([...clusters.values()], queue, Math.ceil(messages / itemsPerPush));
      for (const [i, build] of [...clusters.keys()].entries()) table.push({ payloads: queue, build, ...costs[i] });
    }
    for (const cluster of clusters.values()) await cluster.end();
    rmSync(folder, { recursive: true });
    const shape = { messages, itemsPerPush, connections };
    return { name: 'replication', question: 'pushes to a cluster, by payload', shape, phases: [], facts: {}, table };
  },
};

function pushBody(queue: string, number: number): string {
  const items = Array.from({ length: itemsPerPush }, (_, i) => ({
    queue,
    partition: `p${number % 1000}`,
    transactionId: randomUUID(),
    payload: payloads[queue](number * itemsPerPush + i),
  }));
  return JSON.stringify({ items });
}

async function post(url: string, body: string): Promise<void> {
  const response = await fetch(url, { method: 'POST', body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${url} responded with ${response.status}: ${text}`);
}

/** Costs per message, over the same period for all clusters, so that their background work counts in full. */
async function compare(clusters: readonly BenchCluster[], queue: string, pushes: number): Promise<Costs[]> {
  const newRound = (): string[] => Array.from({ length: pushes }, (_, i) => pushBody(queue, i));
  const [warmUp, ...counted] = Array.from({ length: 1 + rounds }, newRound);
  for (const cluster of clusters) await pushAll(cluster, warmUp);
  await delay(flushMs);
  const before = clusters.map(totalsOf);
  for (const [round, bodies] of counted.entries()) {
    for (const cluster of round % 2 === 0 ? clusters : clusters.toReversed()) await pushAll(cluster, bodies);
  }
  await delay(flushMs);
  const messages = rounds * pushes * itemsPerPush;
  return clusters.map((cluster, i) => {
    const totals = Object.entries(totalsOf(cluster));
    return Object.fromEntries(totals.map(([name, total]) => [name, (total - before[i][name]) / messages]));
  });
}

async function pushAll({ owner }: BenchCluster, bodies: readonly string[]): Promise<void> {
  const left = [...bodies];
  const send = async (): Promise<void> => {
    for (let body = left.pop(); body !== undefined; body = left.pop()) await post(`${owner.url}/api/v1/push`, body);
  };
  await Promise.all(Array.from({ length: connections }, send));
}

function totalsOf({ owner, followers, nats }: BenchCluster): Costs {
  const cpuUs = (pids: readonly number[]): number => sum(pids.map((pid) => processUsage(pid).cpuUs));
  const cpu = { leader: cpuUs([owner.pid]), followers: cpuUs(followers.map(({ pid }) => pid)), NATS: cpuUs(nats.pids) };
  const perMachine = (pids: readonly number[]): number => sum(pids.map(writtenBytes)) / pids.length;
  const inNats = perMachine(nats.pids);
  return {
    'CPU µs/msg': sum(Object.values(cpu)),
    ...cpu,
    'disk bytes/msg per machine': perMachine([owner, ...followers].map(({ pid }) => pid)) + inNats,
    'of those, NATS': inNats,
  };
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
