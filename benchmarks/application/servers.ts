/** The servers that the clients of `systems.ts` call. Each gets an empty directory. */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { join, resolve } from 'node:path';
import { Postgres } from '../../scripts/lib/postgres.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { DelayProxies } from '../support/delay-proxy.ts';
import { hasRedis, RedisServer } from '../support/redis-server.ts';

export interface Server {
  readonly port: number;
  /** The processes whose CPU and memory count. */
  readonly pids: readonly number[];
  end(): Promise<void>;
}

export type StartServer = (options: BenchOptions) => Promise<Server>;

function single(server: BenchBroker | RedisServer): Server {
  return { port: server.port, pids: [server.pid], end: () => server.end() };
}

export const broker: StartServer = async (options) => single(await BenchBroker.start(options));

export const baselineBroker: StartServer = async (options) =>
  single(await BenchBroker.start({ ...options, entry: resolve(options.baseline ?? '', 'bin/lanemq.js') }));

export const redis: StartServer = async ({ folder }) => {
  if (!hasRedis) throw new Error('this case needs redis-server in PATH');
  return single(await RedisServer.start(folder));
};

export const redisEverySecond: StartServer = async ({ folder }) => single(await RedisServer.start(folder, 'everysec'));

/** Its processes come and go with the connections, so its CPU is not counted. */
export const postgres: StartServer = async () => {
  const server = await Postgres.start();
  return { port: Number(new URL(server.url()).port), pids: [], end: () => server.dispose() };
};

/** @param roundTripMs added between brokers and NATS servers, and among those; null = they connect directly */
export function clusterWith(roundTripMs: number | null, isBaseline = false): StartServer {
  return async (options) => {
    const proxies = roundTripMs === null ? undefined : new DelayProxies(roundTripMs);
    const build = isBaseline ? { entry: resolve(options.baseline ?? '', 'bin/lanemq.js') } : {};
    const started = await BenchCluster.start({ ...options, ...build }, options.folder, 1, proxies);
    const { owner, followers, nats } = started;
    return {
      port: owner.port,
      pids: [owner.pid, ...followers.map(({ pid }) => pid), ...nats.pids],
      end: () => started.end().then(() => proxies?.end()),
    };
  };
}

/** Writes through the thread pool, or with `writeSync`. */
export function floor(mode: 'pool' | 'sync'): StartServer {
  return async ({ folder }) => {
    const child = fork(new URL('./floor-server.js', import.meta.url), [join(folder, 'log'), mode]);
    const [port] = await once(child, 'message');
    return { port, pids: [child.pid ?? 0], end: async () => child.disconnect() };
  };
}
