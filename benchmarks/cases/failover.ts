/** How long writes stop when part of a cluster fails. Each fault hits a new cluster with default settings, while one producer per broker pushes. */
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import type { BrokerChild } from '../../scripts/lib/broker-child.ts';
import type { BenchOptions } from '../options.ts';
import { BenchCluster, spreadQueue } from '../support/bench-cluster.ts';
import { healthy } from '../support/nats-servers.ts';
import type { BenchCase } from './case.ts';
import { heldAfterElectionMs } from './held-clients.ts';

const stream = 'lanemq-0';
const pushPauseMs = 5;
/** Writes that must succeed before and after a fault. */
const writesAround = 300;
const giveUpMs = 120_000;

interface Fault {
  readonly name: string;
  /** Longest pause that the design aims at. */
  readonly targetMs: number;
  /** With several, each push covers all shards of a spread queue. */
  readonly shards?: number;
  /** Adds the processes that it starts to `brokers`. */
  inject(cluster: BenchCluster, brokers: BrokerChild[]): unknown;
}

const faults: readonly Fault[] = [
  {
    name: 'hand-over',
    targetMs: 1000,
    async inject({ owner }) {
      const response = await fetch(`${owner.url}/api/v1/raft/hand-over`, { method: 'POST' });
      if (!response.ok) throw new Error(`hand-over failed: ${await response.text()}`);
    },
  },
  {
    name: 'rolling restart',
    targetMs: 1000,
    async inject({ owner, followers, relaunch }, brokers) {
      for (const broker of [owner, ...followers]) {
        await broker.stop();
        brokers.push(await relaunch(broker));
        await healthy(`${broker.url}/health`);
      }
      // Within ten seconds the new leader moves the leader of the stream to its own NATS server.
      await delay(11_000);
    },
  },
  { name: 'leader killed', targetMs: 1000, inject: ({ owner }) => owner.kill() },
  { name: 'three shards: leader of shard 0 killed', targetMs: 1000, shards: 3, inject: ({ owner }) => owner.kill() },
  {
    name: 'three shards: another leader killed',
    targetMs: 1000,
    shards: 3,
    inject: ({ followers }) => followers[0].kill(),
  },
  { name: 'leader frozen', targetMs: 5000, inject: ({ owner }) => process.kill(owner.pid, 'SIGSTOP') },
  { name: 'NATS stream leader killed', targetMs: 10_000, inject: ({ nats }) => nats.killLeaderOf(stream) },
  {
    name: 'both leaders killed',
    targetMs: 10_000,
    inject: ({ nats, owner }) => nats.killLeaderOf(stream).then(() => owner.kill()),
  },
];

export const failover: BenchCase = {
  id: 'failover',
  async run(options) {
    const table: Record<string, string | number>[] = [];
    const isChosen = (name: string) => options.only.length === 0 || options.only.some((word) => name.includes(word));
    const add = (fault: string, pauseMs: number, targetMs: number) =>
      table.push({
        fault,
        'pause ms': Math.round(pauseMs),
        'target ms': targetMs,
        'pause / target': pauseMs / targetMs,
      });
    for (const fault of faults)
      if (isChosen(fault.name)) add(fault.name, await longestPauseMs(options, fault), fault.targetMs);
    const held = 'leader frozen, after the election';
    if (isChosen(held)) for (const [name, ms] of await heldAfterElectionMs(options)) add(`${held}: ${name}`, ms, 1000);
    const question =
      'longest time without an acknowledged write, and time for which requests are held after an election';
    return { name: 'failover', question, shape: { brokers: 3, 'NATS servers': 3 }, phases: [], facts: {}, table };
  },
};

/** Enough partitions to cover three shards. */
const everyShard = Array.from({ length: 12 }, (_, i) => `customer-${String(i).padStart(2, '0')}`);

async function push(url: string, { shards = 1 }: Fault): Promise<boolean> {
  const partitions = shards === 1 ? [url] : everyShard;
  const body = JSON.stringify({
    items: partitions.map((partition) => ({ queue: 'q', partition, transactionId: randomUUID(), payload: 1 })),
  });
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${url}/api/v1/push`, { method: 'POST', headers, body });
  await response.arrayBuffer();
  return response.status === 201;
}

async function longestPauseMs(options: BenchOptions, fault: Fault): Promise<number> {
  const folder = mkdtempSync(join(options.folder, 'failover-'));
  const cluster = await BenchCluster.start(options, folder, fault.shards);
  if (fault.shards !== undefined) await spreadQueue(cluster.owner.url, 'q', fault.shards);
  const brokers = [cluster.owner, ...cluster.followers];
  const writtenAt: number[] = [];
  let isOver = false;
  const producers = brokers.map(async ({ url }) => {
    for (; !isOver; await delay(pushPauseMs))
      if (await push(url, fault).catch(() => false)) writtenAt.push(performance.now());
  });
  const writesGoOn = async (): Promise<void> => {
    const endMs = performance.now() + giveUpMs;
    for (const target = writtenAt.length + writesAround; writtenAt.length < target; await delay(50))
      if (performance.now() > endMs) throw new Error(`${fault.name}: writes did not resume`);
  };
  try {
    await writesGoOn();
    writtenAt.splice(0, writtenAt.length - 1);
    await fault.inject(cluster, brokers);
    await writesGoOn();
    return writtenAt.slice(1).reduce((longest, atMs, i) => Math.max(longest, atMs - writtenAt[i]), 0);
  } finally {
    isOver = true;
    await Promise.all([...brokers.map((broker) => broker.kill()), ...producers]);
    await cluster.nats.end();
    rmSync(folder, { recursive: true });
  }
}
