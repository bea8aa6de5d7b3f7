/** A broker and a NATS server on each host, set up as in docs/operations/high-availability.md. */
import { type ChildProcess, execFile } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, openSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { ClusterMembers, ClusterStatus, Health, Placement } from '@lanemq/protocol';
import { connect } from '@nats-io/transport-node';
import { brokerMain } from '../../support/broker-process.ts';
import { passed, until } from '../../support/clock.ts';
import { addressOf, type HostName, hostNames, type Network, observerAddressOf, ports } from './network.ts';

export const brokerUrlOf = (host: HostName): string => `http://${addressOf(host)}:${ports.broker}`;
const natsUrls = hostNames.map((host) => `nats://${addressOf(host)}:${ports.nats}`);

/** Null = no response. */
async function observe<Body>(host: HostName, port: number, path: string, init?: RequestInit) {
  try {
    const url = `http://${observerAddressOf(host)}:${port}${path}`;
    const response = await fetch(url, { ...init, signal: AbortSignal.timeout(2000) });
    return { status: response.status, body: (await response.json()) as Body };
  } catch {
    return null;
  }
}

export class Site {
  readonly #network: Network;
  readonly #folder: string;
  readonly #brokerArgs: readonly string[];
  readonly #shards: number;
  readonly #brokers = new Map<HostName, ChildProcess>();

  constructor(network: Network, folder: string, brokerArgs: readonly string[], shards: number) {
    this.#shards = shards;
    this.#network = network;
    this.#folder = folder;
    this.#brokerArgs = brokerArgs;
  }

  /** Every broker connects to the NATS server on `a`, which also leads the streams. */
  async start(leader: HostName): Promise<void> {
    await Promise.all(hostNames.map((host) => this.#startNats(host)));
    for (const host of hostNames) {
      await until(async () => (await observe(host, ports.natsMonitor, '/healthz'))?.status === 200, 'NATS is healthy');
    }
    await this.#command(
      'create',
      '--assume-sync',
      '--cluster',
      natsUrls.join(),
      '--stream-bytes',
      '64MiB',
      '--shards',
      String(this.#shards),
    );
    for (let shard = 0; shard < this.#shards; shard++) await this.#moveStreamLeader(shard);
    for (const host of hostNames) this.startBroker(host);
    const leaders = [leader, ...hostNames.filter((host) => host !== leader)].slice(0, this.#shards);
    await until(async () => {
      await passed(250);
      const members = (await observe<ClusterMembers>(leader, ports.broker, '/api/v1/raft/members'))?.body;
      const status = (await observe<ClusterStatus>(leader, ports.broker, '/api/v1/raft/status'))?.body;
      if (members?.members.length !== hostNames.length || status === undefined) return false;
      const shard = leaders.findIndex((host, i) => (status.shards?.[i] ?? status).leaderId !== host);
      const body = JSON.stringify({ shard, to: leaders[shard] });
      const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
      if (shard >= 0) await observe(leader, ports.broker, '/api/v1/raft/hand-over', init);
      return shard < 0;
    }, `the leaders are ${leaders}`);
    await this.healthy();
  }

  #spawn(host: HostName, name: string, command: readonly string[]): ChildProcess {
    const log = openSync(join(this.#folder, `${name}-${host}.log`), 'a');
    const env = { ...process.env, LANEMQ_CLUSTER_TOKEN: '5'.repeat(32) };
    return this.#network.spawn(host, command, { env, stdio: ['ignore', log, log] });
  }

  async #startNats(host: HostName): Promise<void> {
    const routes = hostNames.map((other) => `"nats://${addressOf(other)}:${ports.natsRoutes}"`);
    const config = join(this.#folder, `nats-${host}.conf`);
    await writeFile(
      config,
      `server_name: nats-${host}
      http: ${ports.natsMonitor}
      jetstream { store_dir: "${join(this.#folder, `nats-${host}`)}", sync_interval: always }
      cluster { name: lanemq, listen: "${addressOf(host)}:${ports.natsRoutes}", routes: [${routes}] }`,
    );
    this.#spawn(host, 'nats', ['nats-server', '-c', config]);
  }

  async #moveStreamLeader(shard: number): Promise<void> {
    const connection = await connect({ servers: natsUrls[0] });
    const request = (action: string, body = '') =>
      connection.request(`$JS.API.STREAM.${action}.lanemq-${shard}`, body).catch(() => null);
    await until(async () => {
      const leader = (await request('INFO'))?.json<{ cluster?: { leader?: string } }>().cluster?.leader;
      if (leader === 'nats-a') return true;
      if (leader) await request('LEADER.STEPDOWN', '{"placement":{"preferred":"nats-a"}}');
      await passed(250);
      return false;
    }, 'nats-a leads the stream');
    await connection.close();
  }

  startBroker(host: HostName): void {
    const command = [
      ...[process.execPath, brokerMain, 'serve', '--host', '0.0.0.0', '--open-access', 'allowed'],
      ...['--data', join(this.#folder, host), '--node', host, '--advertise', brokerUrlOf(host)],
      ...['--cluster', natsUrls.join(), '--shards', String(this.#shards), ...this.#brokerArgs],
    ];
    this.#brokers.set(host, this.#spawn(host, 'broker', command));
  }

  async signalBroker(host: HostName, signal: NodeJS.Signals): Promise<void> {
    const broker = this.#brokers.get(host) as ChildProcess;
    broker.kill(signal);
    if (signal === 'SIGKILL') await once(broker, 'exit');
  }

  health(host: HostName): Promise<{ readonly status: number; readonly body: Health } | null> {
    return observe<Health>(host, ports.broker, '/health');
  }

  async healthy(): Promise<void> {
    const isHealthy = async (host: HostName): Promise<boolean> => {
      const health = await this.health(host);
      return health?.status === 200 && health.body.detail === '';
    };
    for (const host of this.#brokers.keys()) await until(() => isHealthy(host), `${host} is healthy`);
  }

  brokerLogs(): Promise<string[]> {
    return Promise.all(this.#brokers.keys().map((host) => readFile(join(this.#folder, `broker-${host}.log`), 'utf8')));
  }

  /** When any broker has logged such a line, by `performance.now()`. */
  async loggedAtMs(pattern: RegExp): Promise<number[]> {
    const lines = (await this.brokerLogs()).flatMap((log) => log.split('\n')).filter((line) => pattern.test(line));
    return lines.map((line) => Date.parse(line.split(' ')[0]) - performance.timeOrigin);
  }

  async spreadsEphemeralQueues(): Promise<boolean> {
    await passed(200);
    const held = (host: HostName) => observe<{ ephemeralQueues: number }>(host, ports.broker, '/metrics');
    const all = await Promise.all(this.#brokers.keys().map(held));
    return all.filter((metrics) => Number(metrics?.body.ephemeralQueues) > 0).length >= hostNames.length;
  }

  /** Starts moves through any member that can. Resolves with null if none does. */
  async rebalance(without?: HostName): Promise<Placement | null> {
    const init = { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ without }) };
    for (const host of this.#brokers.keys()) {
      const response = await observe<Placement>(host, ports.broker, '/api/v1/raft/rebalance', init);
      if (response?.status === 200) return response.body;
    }
    return null;
  }

  /** The number of members that have each further shard on their disks. */
  copies(): number[] {
    const has = (host: HostName, shard: number) => existsSync(join(this.#folder, host, `shards/${shard}/segments`));
    const hosts = [...this.#brokers.keys()];
    return Array.from({ length: this.#shards - 1 }, (_, i) => hosts.filter((host) => has(host, i + 1)).length);
  }

  /** The output of `lanemq cluster status`, if it fails. */
  statusFailure(host: HostName): Promise<string | null> {
    return this.#command('status', '--url', `http://${observerAddressOf(host)}:${ports.broker}`).then(
      () => null,
      ({ stdout, stderr }) => stdout + stderr,
    );
  }

  #command(...args: readonly string[]): Promise<unknown> {
    return promisify(execFile)(process.execPath, [brokerMain, 'cluster', ...args]);
  }
}
