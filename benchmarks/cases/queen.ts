/** LaneMQ beside Queen MQ, under Queen MQ's own load generator, `qload`. Each run has new servers. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { promisify } from 'node:util';
import { brokerEntry, startBrokerChild } from '../../scripts/lib/broker-child.ts';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { diskBytes, processUsage } from '../support/process-usage.ts';
import { type Servers, startQueen } from '../support/queen-servers.ts';
import type { BenchCase } from './case.ts';

interface Workload {
  readonly flags: string;
  /** Messages offered per second to one broker, and to three replicas. */
  readonly rates: readonly [number, number];
}

const common = '-partitions 1000 -dedup-window 3600 -consumers 8';
const compressed = '-push-wire bin -push-zstd -ack-counts -pop-frames';
const published = `${common} -batch 100 -payload 256 ${compressed}`;

const workloads: Readonly<Record<string, Workload>> = {
  published: { flags: published, rates: [150_000, 75_000] },
  moderate: { flags: published, rates: [60_000, 25_000] },
  // More than either broker carries. The cap keeps the load generator's own backlog from taking the cores.
  overload: { flags: `${published} -max-inflight 256`, rates: [600_000, 300_000] },
  json: { flags: `${common} -batch 100 -payload 256`, rates: [60_000, 20_000] },
  scattered: { flags: `${common} -batch 100 -payload 256 -push-spread 100 -pop-width 100`, rates: [30_000, 8000] },
  single: { flags: `${common} -batch 1 -payload 256`, rates: [4000, 1000] },
  kilobyte: { flags: `${common} -batch 100 -payload 1024 ${compressed}`, rates: [50_000, 20_000] },
  transactions: {
    flags: `${published} -txn -txn-size 100 -txn-wire bin -pop-width 1`,
    rates: [20_000, 8000],
  },
  skewed: {
    flags: `-partitions 20000 -dedup-window 3600 -consumers 6 -groups 2 -group-sub all -dist zipf -batch 5 -batch-max 300 -payload 600 ${compressed}`,
    rates: [40_000, 15_000],
  },
};

/** The rate rises for the first half of this time. */
const warmUpSeconds = 10;
/** Time in which qload creates its queue. */
const setUpMs = 1500;

/** One second of a run, as qload reports it. */
interface Window {
  readonly k: number;
  readonly achieved_per_s: number;
  readonly acked_per_s: number;
  readonly e2e_p99_ms: number;
}

interface Report {
  readonly windows: readonly Window[];
  readonly pushed: number;
  readonly errors: object;
}

interface Result {
  readonly cpuUs: number;
  readonly pushed: number;
  readonly acked: number;
  readonly p99Ms: number;
  readonly diskBytes: number;
}

async function startLaneMq(options: BenchOptions, folder: string, replicas: number, entry: string): Promise<Servers> {
  if (replicas > 1) {
    const cluster = await BenchCluster.start({ ...options, entry }, folder);
    const pids = [cluster.owner, ...cluster.followers].map(({ pid }) => pid);
    return { url: cluster.owner.url, pids: [...pids, ...cluster.nats.pids], end: () => cluster.end() };
  }
  const { brokerArgs: args, nodeArgs } = options;
  const broker = await startBrokerChild({ entry, dataFolder: folder, port: 0, args, nodeArgs });
  return { url: broker.url, pids: [broker.pid], end: async () => void (await broker.stop()) };
}

async function measure(
  qload: string,
  servers: Servers,
  flags: string,
  seconds: number,
  folder: string,
): Promise<Result> {
  const out = `${folder}.json`;
  const startMs = Date.now() + setUpMs;
  const timing = `-start-at ${startMs} -ramp ${warmUpSeconds / 2} -duration ${warmUpSeconds + seconds} -report 1`;
  const args = ['-urls', servers.url, '-out', out, ...`${flags} ${timing}`.split(' ')];
  const cpuUsAt = async (second: number): Promise<number> => {
    await delay(startMs + second * 1000 - Date.now());
    return servers.pids.reduce((sum, pid) => sum + processUsage(pid).cpuUs, 0);
  };
  const [before, after] = await Promise.all([
    cpuUsAt(warmUpSeconds),
    cpuUsAt(warmUpSeconds + seconds),
    promisify(execFile)(qload, args, { maxBuffer: 1 << 26 }),
  ]);
  const report = JSON.parse(readFileSync(out, 'utf8')) as Report;
  rmSync(out);
  if (Object.keys(report.errors ?? {}).length > 0) process.stderr.write(`qload: ${JSON.stringify(report.errors)}\n`);
  const windows = report.windows.filter(({ k }) => k > warmUpSeconds && k <= warmUpSeconds + seconds);
  const mean = (value: (window: Window) => number): number =>
    windows.reduce((sum, window) => sum + value(window), 0) / windows.length;
  const [pushed, acked] = [mean((window) => window.achieved_per_s), mean((window) => window.acked_per_s)];
  // Each group acks every message.
  const consumed = acked / Number(/-groups (\d+)/.exec(flags)?.[1] ?? 1);
  return {
    cpuUs: (after - before) / seconds / ((pushed + consumed) / 2),
    pushed,
    acked: consumed,
    p99Ms: windows.map((window) => window.e2e_p99_ms).sort((a, b) => a - b)[windows.length >> 1],
    diskBytes: diskBytes(folder) / report.pushed,
  };
}

export const queen: BenchCase = {
  id: 'queen',
  async run(options) {
    const { queen: program, qload, baseline, only, seconds } = options;
    if (qload === null) throw new Error('the case queen needs --qload, and --queen for a comparison');
    const starters: Record<string, (folder: string, replicas: number) => Promise<Servers>> = {
      ...(program !== null && { 'Queen MQ': (folder, replicas) => startQueen(program, folder, replicas) }),
      ...(baseline !== null && {
        baseline: (folder, replicas) => startLaneMq(options, folder, replicas, join(baseline, 'bin/lanemq.js')),
      }),
      LaneMQ: (folder, replicas) => startLaneMq(options, folder, replicas, brokerEntry),
    };
    const table: Record<string, string | number>[] = [];
    for (const workload of chosen(Object.keys(workloads), only)) {
      for (const size of chosen(['R1', 'R3'], only)) {
        const { flags, rates } = workloads[workload];
        const replicas = Number(size.slice(1));
        const offered = options.rate ?? rates[replicas === 1 ? 0 : 1] * options.scale;
        let first: Result | undefined;
        for (const [system, start] of Object.entries(starters)) {
          const folder = mkdtempSync(join(options.folder, 'queen-'));
          const servers = await start(folder, replicas);
          const result = await measure(qload, servers, `${flags} -rate ${offered}`, Math.ceil(seconds), folder);
          await servers.end();
          rmSync(folder, { recursive: true });
          first ??= result;
          table.push({
            workload: `${workload} ${size}`,
            system,
            'offered/s': offered,
            'pushed/s': result.pushed,
            'acked/s': result.acked,
            'CPU µs/msg': result.cpuUs,
            '× first': result.cpuUs / first.cpuUs,
            'p99 ms': result.p99Ms,
            'disk bytes/msg': result.diskBytes / replicas,
          });
        }
      }
    }
    const question = "What does a message cost under Queen MQ's load generator?";
    return { name: 'queen', question, shape: { seconds }, phases: [], facts: {}, table };
  },
};
