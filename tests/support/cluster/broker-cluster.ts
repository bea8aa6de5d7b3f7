/**
 * Several real brokers over real NATS servers. Unless a test asks for it, no leader changes by itself: the lease is a minute, and shards are
 * balanced only in `ready`. A killed leader is still replaced at once, because its port refuses connections.
 */
import { execFile } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { freePorts } from '../../../scripts/lib/free-ports.ts';
import { BackgroundWork } from '../background-work.ts';
import { BrokerProcess, brokerMain } from '../broker-process.ts';
import { eventually, passed } from '../clock.ts';
import { release09 } from '../release-build.ts';
import { operatorVariables, testedShards } from '../tested-shards.ts';
import { FaultyNetwork } from './faulty-network.ts';
import { NatsServers, unsynced } from './nats-servers.ts';

const run = promisify(execFile);
const startMs = 90_000;
/** Brokers hand over one shard in ten seconds. */
const spreadMs = 180_000;

/** A part of the answer of `GET /api/v1/raft/status`. */
interface RaftStatus {
  readonly leaderId?: string;
  readonly shards?: readonly { readonly leaderId?: string }[];
}

export interface ClusterSettings {
  readonly nats?: 1 | 3;
  readonly brokers?: number;
  /** The `lanemq` executable; default: this build's. */
  readonly main?: string;
  /** Default: what `tested-shards.ts` says, else one. */
  readonly shards?: number;
  /** Further arguments of every broker. */
  readonly args?: readonly string[];
  /** Further environment variables of every broker. */
  readonly env?: Readonly<Record<string, string>>;
  /**
   * Each broker reaches each NATS server through a proxy, and the other brokers reach it through one more: see `networksOf`. A proxy accepts
   * connections for a dead broker too.
   */
  readonly hasProxies?: boolean;
  /** The lease is the default one, for tests in which a frozen or unreachable leader is replaced. */
  readonly hasShortLease?: boolean;
  /** Folder of a broker that ran alone, with which the first broker begins. */
  readonly dataFolder?: string;
}

/** The networks of one broker. */
export interface BrokerNetworks {
  /** To each NATS server. */
  readonly toLog: readonly FaultyNetwork[];
  /** Through which the other brokers reach it. */
  readonly fromBrokers: FaultyNetwork;
}

export class BrokerCluster {
  readonly nats: NatsServers;
  readonly brokers: BrokerProcess[] = [];
  readonly background = new BackgroundWork('balancing');
  readonly #networks = new Map<BrokerProcess, BrokerNetworks>();
  readonly #folder: string;
  readonly #args: readonly string[];
  #shards: number;
  #main = brokerMain;
  #hasProxies = false;
  /** Variables of every broker at its next start. */
  readonly #env: Record<string, string> = {};

  private constructor(nats: NatsServers, folder: string, args: readonly string[], shards: number) {
    this.nats = nats;
    this.#folder = folder;
    this.#args = args;
    this.#shards = shards;
    this.#env['LANEMQ_SHARDS'] = String(shards);
  }

  get isTiered(): boolean {
    return this.#args.includes('--tier-url');
  }

  /** Begins a cluster, and waits until one of its brokers decides. */
  static async start(settings: ClusterSettings = {}): Promise<BrokerCluster> {
    const { nats = 1, brokers = 3, shards = testedShards, args = [], dataFolder } = settings;
    const servers = await (nats === 1 ? NatsServers.start(1, [], unsynced) : NatsServers.start(nats));
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-cluster-'));
    await writeFile(join(folder, 'token'), '5'.repeat(32));
    const cluster = new BrokerCluster(servers, folder, args, shards);
    cluster.#main = settings.main ?? brokerMain;
    cluster.#hasProxies = settings.hasProxies ?? false;
    if (!settings.hasShortLease) cluster.#env['LANEMQ_CLUSTER_LEASE_MS'] = '60000';
    Object.assign(cluster.#env, settings.env);
    try {
      const data = dataFolder === undefined ? [] : ['--data', dataFolder];
      const size = ['--replicas', String(nats), '--shards', String(shards)];
      await cluster.command('create', ...size, '--cluster', servers.addresses.join(), ...data);
      for (let i = 0; i < brokers; i++) await cluster.addBroker(i === 0 ? dataFolder : undefined);
      await cluster.ready(cluster.#main !== brokerMain);
    } catch (error) {
      await cluster.dispose();
      throw error;
    }
    return cluster;
  }

  /** Runs `lanemq cluster <args>`; resolves with its output. */
  async command(...args: readonly string[]): Promise<string> {
    const env = { ...process.env, ...operatorVariables };
    // No test cuts the power, so the servers need not sync. Release 0.9 lacks the flag.
    const vouching = args[0] === 'create' && !this.#main.includes(release09) ? ['--assume-sync'] : [];
    const { stdout, stderr } = await run(process.execPath, [this.#main, 'cluster', ...args, ...vouching], { env });
    return stdout + stderr;
  }

  /** Starts one more broker; by default on an empty folder, and with as many shards as the others. */
  async addBroker(dataFolder?: string, shards?: number, main = this.#main): Promise<BrokerProcess> {
    const [port] = (await freePorts(1)) as [number];
    const networks = this.#hasProxies && {
      toLog: await Promise.all(this.nats.all.map(({ port: server }) => FaultyNetwork.start(server))),
      fromBrokers: await FaultyNetwork.start(port),
    };
    const servers = networks
      ? networks.toLog.map(({ address }) => `nats://${address}`)
      : this.nats.all.map(({ address }) => address);
    const broker = await BrokerProcess.prepare({
      port,
      background: this.background,
      env: shards === undefined ? this.#env : { ...this.#env, LANEMQ_SHARDS: String(shards) },
      ...(dataFolder === undefined ? {} : { dataFolder }),
      args: [
        ...['--cluster', servers.join(), '--node', `b${this.brokers.length + 1}`],
        ...['--advertise', `http://${networks ? networks.fromBrokers.address : `127.0.0.1:${port}`}`],
        ...['--cluster-token-file', join(this.#folder, 'token'), ...this.#args],
      ],
    });
    broker.main = main;
    this.brokers.push(broker);
    if (networks) this.#networks.set(broker, networks);
    await broker.launch();
    return broker;
  }

  /** Adds shards, and starts one broker after the other again. Calls `between` after each. */
  async addShards(shards: number, between: () => Promise<void>): Promise<void> {
    const { addresses, all } = this.nats;
    const size = ['--replicas', String(all.length), '--shards', String(shards)];
    await this.command('create', ...size, '--cluster', addresses.join());
    this.#env['LANEMQ_SHARDS'] = String(shards);
    for (const broker of this.brokers) {
      await broker.restart();
      await between();
    }
    this.#shards = shards;
    await this.#spread();
  }

  /**
   * Waits until each shard has a leader, and no broker has two more than another one.
   * @param isHastened requests the hand-overs, for a release whose balancing tests cannot trigger
   */
  async #spread(isHastened = false): Promise<void> {
    const isSpread = async (): Promise<boolean> => {
      const loads = this.brokers.map((broker, index) => ({ broker, node: `b${index + 1}`, shards: [] as number[] }));
      for (let shard = 0; shard < this.#shards; shard++) {
        loads[this.brokers.indexOf(await this.owner(this.brokers, shard))].shards.push(shard);
      }
      loads.sort((a, b) => a.shards.length - b.shards.length);
      const [least, most] = [loads[0], loads[loads.length - 1]];
      if (most.shards.length - least.shards.length < 2) return true;
      const json = { shard: most.shards.at(-1), to: least.node };
      if (isHastened) await most.broker.operator.request('POST', '/api/v1/raft/hand-over', { json });
      await passed(250);
      return false;
    };
    const spread = (): Promise<void> => eventually(isSpread, spreadMs, 'the shards are spread over the brokers');
    await (isHastened ? spread() : this.background.during('balancing', spread));
  }

  networksOf(broker: BrokerProcess): BrokerNetworks {
    return this.#networks.get(broker) as BrokerNetworks;
  }

  /** Ends all disturbances: starts what was killed, wakes what is frozen, and lets everybody talk to everybody. Waits until all are healthy. */
  async mend(): Promise<void> {
    const { nats, brokers } = this;
    nats.reunite();
    for (const { toLog, fromBrokers } of this.#networks.values())
      for (const network of [...toLog, fromBrokers]) network.release();
    for (const server of nats.all) {
      server.thaw();
      if (server.wasKilled) server.launch();
    }
    for (const broker of brokers) broker.thaw();
    await Promise.all(brokers.filter(({ isRunning }) => !isRunning).map((broker) => broker.launch()));
    await this.ready();
  }

  /** Waits until all servers are healthy, and all brokers would serve a request. */
  async ready(isHastened = false): Promise<void> {
    await this.nats.ready();
    for (const { client } of this.brokers) {
      const isHealthy = async (): Promise<boolean> => (await client.request('GET', '/health')).status === 200;
      await eventually(isHealthy, startMs, `the broker at port ${client.port} is healthy`);
    }
    await this.#spread(isHastened);
  }

  /**
   * The broker that decides, as soon as the others agree. Asks only those in `among`. Of several shards it is the last one by default: that gets the
   * first tenant.
   */
  async owner(among: readonly BrokerProcess[] = this.brokers, shard = this.#shards - 1): Promise<BrokerProcess> {
    let found: BrokerProcess | undefined;
    await eventually(
      async () => {
        const ids = await Promise.all(
          among.map(async ({ client }) => {
            const { body } = await client.request<RaftStatus>('GET', '/api/v1/raft/status');
            return (body.shards?.[shard] ?? body).leaderId;
          }),
        );
        found = among.find(
          (_, i) =>
            ids[i] !== undefined && ids.every((id) => id === `b${this.brokers.indexOf(among[i] as BrokerProcess) + 1}`),
        );
        return found !== undefined;
      },
      startMs,
      `one broker decides for shard ${shard}`,
    );
    return found as BrokerProcess;
  }

  /** Hands each shard over to the broker with the given index, and waits until all are healthy. Balancing undoes an uneven placement. */
  async arrange(leaders: readonly number[], headers: Record<string, string>): Promise<void> {
    const { brokers } = this;
    const isArranged = async (): Promise<boolean> => {
      for (const [shard, index] of leaders.entries()) {
        if ((await this.owner(brokers, shard)) === brokers[index]) continue;
        const json = { shard, to: `b${index + 1}` };
        await brokers[brokers.length - 1].client.request('POST', '/api/v1/raft/hand-over', { json, headers });
        return false;
      }
      return true;
    };
    await eventually(isArranged, spreadMs, `the leaders are the brokers ${leaders}`);
    await this.ready();
  }

  /** The leader that the other brokers choose in place of `former`. */
  successorOf(former: BrokerProcess): Promise<BrokerProcess> {
    return this.owner(this.brokers.filter((broker) => broker !== former));
  }

  /** Asks a broker to let another one decide for the last shard. Resolves with what the command says. */
  handOver({ url }: BrokerProcess): Promise<string> {
    return this.command('hand-over', '--url', url, '--shard', String(this.#shards - 1));
  }

  async dispose(): Promise<void> {
    const stops = await Promise.allSettled(this.brokers.map((broker) => broker.dispose()));
    for (const { toLog, fromBrokers } of this.#networks.values())
      await Promise.all([...toLog, fromBrokers].map((network) => network.close()));
    await this.nats.dispose();
    this.background[Symbol.dispose]();
    await rm(this.#folder, { recursive: true, force: true });
    for (const stop of stops) if (stop.status === 'rejected') throw stop.reason;
  }
}
