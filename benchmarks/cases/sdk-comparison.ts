/** The README's calls beside other clients and servers, in alternating rounds. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Round } from '../application/app.ts';
import {
  baselineBroker,
  broker,
  clusterWith,
  floor,
  postgres,
  redis,
  redisEverySecond,
  type StartServer,
} from '../application/servers.ts';
import type { SystemName } from '../application/systems.ts';
import { applicationShape } from '../application/ten-queues.ts';
import { applicationWorkloads, workloads } from '../application/workloads.ts';
import { type BenchOptions, chosen } from '../options.ts';
import type { CaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

type Results = Record<string, number | null>;

interface Pairing {
  readonly client: SystemName;
  readonly server: StartServer;
  /** Default: all but `deepPush`. */
  readonly workloads?: readonly string[];
}

interface Contender {
  readonly system: string;
  readonly pairing: Pairing;
  round(workload: string, messages: number): Promise<Results>;
  end(): Promise<void>;
}

/** Each round is sized by the rate of the one before, so that fast and slow systems run equally long. */
const warmUpSeconds = [1, 2];
const roundSeconds = [5, 5, 5];

const lonePush = ['push, one at a time'];
/** Only for a distant cluster, whose round trip bounds the rate of 100 callers. */
const deepPush = 'push, 1,000 in flight';
const laneMq: Pairing = { client: 'LaneMQ', server: broker };

async function start(system: string, pairing: Pairing, options: BenchOptions): Promise<Contender> {
  const folder = mkdtempSync(join(options.folder, 'sdk-'));
  const server = await pairing.server({ ...options, folder });
  // A worker logs each job, and a terminal would be the bottleneck.
  const log = openSync(`${folder}.log`, 'w');
  rmSync(`${folder}.log`);
  const app = fork(new URL('../application/app.js', import.meta.url), [options.baseline ?? ''], {
    stdio: ['inherit', log, 'inherit', 'ipc'],
  });
  closeSync(log);
  app.once('exit', (code) => {
    if (code !== 0) throw new Error(`the ${system} application exited with code ${code}`);
  });
  const target = { system: pairing.client, port: server.port, serverPids: server.pids };
  return {
    system,
    pairing,
    async round(workload, messages) {
      app.send({ ...target, workload, messages, payloadBytes: options.payloadBytes } satisfies Round);
      return (await once(app, 'message'))[0];
    },
    async end() {
      app.disconnect();
      await server.end();
      rmSync(folder, { recursive: true });
    },
  };
}

function medians(all: readonly Results[]): Record<string, number | string> {
  const median = (key: string) => all.map((each) => each[key]).sort((a, b) => (a ?? 0) - (b ?? 0))[all.length >> 1];
  return Object.fromEntries(Object.keys(all[0]).map((key) => [key, median(key) ?? '']));
}

async function compare(
  name: string,
  pairings: Record<string, Pairing>,
  options: BenchOptions,
  offered = workloads,
): Promise<CaseFigures> {
  const names = chosen(Object.keys(pairings), options.only);
  const all = await Promise.all(names.map((system) => start(system, pairings[system], options)));
  const table: Record<string, number | string>[] = [];
  const facts: Record<string, number> = {};
  for (const workload of chosen(Object.keys(offered), options.only)) {
    const contenders = all.filter(({ pairing }) => pairing.workloads?.includes(workload) ?? workload !== deepPush);
    const results = contenders.map((): Results[] => []);
    for (const seconds of [...warmUpSeconds, ...roundSeconds]) {
      for (const [i, contender] of contenders.entries()) {
        const messages = options.messages ?? Math.ceil((results[i].at(-1)?.['msg/s'] ?? 3000) * seconds);
        results[i].push(await contender.round(workload, messages));
      }
    }
    const measured = results.map((each) => medians(each.slice(warmUpSeconds.length)));
    table.push(...contenders.map(({ system }, i) => ({ workload, system, ...measured[i] })));
    const rival = contenders.findIndex(({ system }) => system === 'BullMQ');
    if (rival < 1) continue;
    const ratios = results[0].map((round, i) => Number(round['msg/s']) / Number(results[rival][i]['msg/s']));
    for (const [i, ratio] of ratios.slice(warmUpSeconds.length).entries())
      facts[`${workload}, ${contenders[0].system} / BullMQ, round ${i + 1}`] = ratio;
  }
  for (const contender of all) await contender.end();
  const { messages, payloadBytes } = options;
  return {
    name,
    question: 'public clients with default settings, median of the rounds',
    shape: { messages: messages ?? `for ${roundSeconds[0]} s`, payloadBytes, rounds: roundSeconds.length },
    phases: [],
    table,
    facts,
  };
}

export const application: BenchCase = {
  id: 'application',
  async run(options) {
    const pairings: Record<string, Pairing> = {
      LaneMQ: { client: 'laneApplication', server: broker },
      unlogged: { client: 'unloggedApplication', server: broker },
      ...(options.baseline !== null && { baseline: { client: 'baselineApplication', server: baselineBroker } }),
      BullMQ: { client: 'bullApplication', server: redis },
      everysec: { client: 'bullApplication', server: redisEverySecond },
      graphile: { client: 'graphileApplication', server: postgres },
    };
    const results = await compare('application', pairings, { ...options, payloadBytes: 200 }, applicationWorkloads);
    return { ...results, shape: { ...results.shape, ...applicationShape } };
  },
};

export const sdkComparison: BenchCase = {
  id: 'sdk',
  run: (options) =>
    compare(
      'sdk',
      {
        LaneMQ: laneMq,
        ...(options.baseline !== null && { baseline: { client: 'baseline', server: baselineBroker } }),
        BullMQ: { client: 'BullMQ', server: redis },
        GroupMQ: { client: 'GroupMQ', server: redis },
        'socket, broker': { client: 'socket', server: broker, workloads: lonePush },
        'socket, floor': { client: 'socket', server: floor('pool'), workloads: lonePush },
        'socket, floor with writeSync': { client: 'socket', server: floor('sync'), workloads: lonePush },
      },
      options,
    ),
};

export const tasks: BenchCase = {
  id: 'tasks',
  run(options) {
    const some = ['push, 100 in flight', 'consume, empty handler'];
    const pairings: Record<string, Pairing> = {
      tasks: { client: 'tasks', server: broker, workloads: some },
      'each()': { ...laneMq, workloads: some },
      BullMQ: { client: 'BullMQ', server: redis, workloads: some },
    };
    return compare('tasks', pairings, options);
  },
};

export const sdkOnCluster: BenchCase = {
  id: 'sdk-cluster',
  run(options) {
    const some = ['push, 100 in flight', ...lonePush, 'consume, empty handler'];
    const pairings = {
      LaneMQ: { ...laneMq, workloads: some },
      cluster: { ...laneMq, server: clusterWith(null), workloads: some },
      ...(options.baseline !== null && { baseline: { ...laneMq, server: clusterWith(null, true), workloads: some } }),
    };
    return compare('sdk-cluster', pairings, options);
  },
};

/** Both clusters connect through a proxy, so that only the delay differs. */
export const distance: BenchCase = {
  id: 'distance',
  run(options) {
    const pushes = { ...laneMq, workloads: ['push, 100 in flight', deepPush, ...lonePush] };
    const pairings = {
      near: { ...pushes, server: clusterWith(0) },
      '2 ms apart': { ...pushes, server: clusterWith(2) },
    };
    return compare('distance', pairings, options);
  },
};
