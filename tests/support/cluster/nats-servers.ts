/**
 * Real NATS servers with JetStream, one or three, in a temporary folder. Tests kill, freeze and restart them, and disturb the network in front of each.
 * By default they sync every write, as the servers of a cluster must.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type JetStreamManager, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { freePorts } from '../../../scripts/lib/free-ports.ts';
import { eventually } from '../clock.ts';
import { freezeProcess } from '../frozen-process.ts';
import { FaultyNetwork } from './faulty-network.ts';

const program = process.env['NATS_SERVER'] ?? 'nats-server';
const startTimeoutMs = 60_000;

/** Reason to skip tests that need servers; false = they can run. */
export const withoutNats =
  spawnSync(program, ['--version']).status === 0
    ? false
    : 'no nats-server: run `go install github.com/nats-io/nats-server/v2@v2.15.4` and put it into the PATH, or its path into NATS_SERVER';

/** JetStream settings under which a busy disk does not time out appends. A single server still keeps what it confirmed when it is killed. */
export const unsynced = 'max_file_store: 1TB';

const running = new Set<ChildProcess>();
process.once('exit', () => {
  for (const child of running) child.kill('SIGKILL');
});

export class NatsServer {
  readonly name: string;
  /** Port for clients on this machine, past the disturbed network. */
  readonly port: number;
  readonly network: FaultyNetwork;
  /** Address past the disturbed network. */
  readonly address: string;
  readonly monitorUrl: string;
  readonly #configFile: string;
  #child: ChildProcess | null = null;
  #output = '';
  #hasFailed = false;

  constructor(facts: Pick<NatsServer, 'name' | 'port' | 'network' | 'address' | 'monitorUrl'>, configFile: string) {
    this.name = facts.name;
    this.port = facts.port;
    this.network = facts.network;
    this.address = facts.address;
    this.monitorUrl = facts.monitorUrl;
    this.#configFile = configFile;
  }

  /** True between `kill` and `launch`. */
  get wasKilled(): boolean {
    return this.#child === null && !this.#hasFailed;
  }

  /** Starts the process; `NatsServers.ready` tells when it serves. */
  launch(): void {
    assert.equal(this.#child, null, `${this.name} is running already`);
    const child = spawn(program, ['-c', this.#configFile], { stdio: ['ignore', 'ignore', 'pipe'] });
    child.stderr.on('data', (chunk: Buffer) => {
      this.#output = (this.#output + chunk.toString('utf8')).slice(-10_000);
    });
    running.add(child);
    child.once('exit', () => {
      running.delete(child);
      if (this.#child !== child) return;
      this.#child = null;
      this.#hasFailed = true;
    });
    this.#child = child;
  }

  /** Sends SIGKILL and waits for the end of the process. */
  async kill(): Promise<void> {
    const child = this.#child;
    if (child === null) return;
    this.#child = null;
    const exit = once(child, 'exit');
    child.kill('SIGKILL');
    await exit;
  }

  /** Stops the process until `thaw` is called. */
  async freeze(): Promise<void> {
    await freezeProcess(this.#child?.pid as number);
  }

  thaw(): void {
    this.#child?.kill('SIGCONT');
  }

  /** True when the server and its part of JetStream are healthy. Rejects when it has ended by itself. */
  async isHealthy(): Promise<boolean> {
    if (this.#hasFailed) throw new Error(`${this.name} ended by itself:\n${this.#output}`);
    const answer = await fetch(`${this.monitorUrl}/healthz`, { signal: AbortSignal.timeout(1000) }).catch(() => null);
    await answer?.body?.cancel().catch(() => undefined);
    return answer?.status === 200;
  }
}

/** The network from one server to another, by their names. */
interface Route {
  readonly ends: readonly [string, string];
  readonly network: FaultyNetwork;
}

interface StreamDetail {
  readonly name: string;
  readonly cluster?: { readonly leader?: string };
}

export class NatsServers {
  readonly all: readonly NatsServer[];
  readonly folder: string;
  readonly #routes: readonly Route[];

  /**
   * Starts servers, and waits until they are ready.
   *
   * @param settings further lines of the configuration of each server
   * @param jetStream settings of JetStream. By default every write is synced, and there is room for a whole stream: its size is only a limit
   */
  static async start(
    count: 1 | 3,
    settings: readonly string[] = [],
    jetStream = 'sync_interval: always, max_file_store: 1TB',
  ): Promise<NatsServers> {
    const folder = await mkdtemp(join(tmpdir(), 'lanemq-nats-'));
    const ports = await freePorts(count * 3);
    const routes: Route[] = [];
    const all: NatsServer[] = [];
    const names = Array.from({ length: count }, (_, at) => `n${at + 1}`);
    for (const [at, name] of names.entries()) {
      const [route, port, monitor] = [at, count + at, 2 * count + at].map((index) => ports[index] as number);
      const lines = [
        ...settings,
        `server_name: ${name}`,
        `listen: "127.0.0.1:${port}"`,
        `http: "127.0.0.1:${monitor}"`,
        `jetstream { store_dir: "${join(folder, name)}", ${jetStream} }`,
      ];
      const addresses: string[] = [];
      for (const [to, other] of names.entries()) {
        if (to === at) continue;
        const network = await FaultyNetwork.start(ports[to] as number);
        routes.push({ ends: [name, other], network });
        addresses.push(`"nats://${network.address}"`);
      }
      // Without advertisements, the servers reach each other through these networks only.
      const cluster = `name: tests, listen: "127.0.0.1:${route}", no_advertise: true, routes: [${addresses.join(', ')}]`;
      if (count > 1) lines.push(`cluster { ${cluster} }`);
      const configFile = join(folder, `${name}.conf`);
      await writeFile(configFile, lines.join('\n'));
      const network = await FaultyNetwork.start(port);
      const address = `nats://127.0.0.1:${port}`;
      all.push(new NatsServer({ name, port, network, address, monitorUrl: `http://127.0.0.1:${monitor}` }, configFile));
    }
    const servers = new NatsServers(folder, all, routes);
    try {
      for (const server of all) server.launch();
      await servers.ready();
    } catch (error) {
      await servers.dispose();
      throw error;
    }
    return servers;
  }

  private constructor(folder: string, all: readonly NatsServer[], routes: readonly Route[]) {
    this.folder = folder;
    this.#routes = routes;
    this.all = all;
  }

  /** Addresses for clients, through the network in front of each server. */
  get addresses(): string[] {
    return this.all.map(({ network }) => `nats://${network.address}`);
  }

  /** Does something with the administration of JetStream, past the disturbed network. */
  async administer<Result>(work: (api: JetStreamManager) => Promise<Result>): Promise<Result> {
    const connection = await connect({ servers: this.all.map(({ address }) => address) });
    try {
      return await work(await jetstreamManager(connection));
    } finally {
      await connection.close();
    }
  }

  /** Waits until all running servers are healthy. */
  async ready(): Promise<void> {
    for (const server of this.all) {
      if (!server.wasKilled) await eventually(() => server.isHealthy(), startTimeoutMs, `${server.name} is healthy`);
    }
  }

  /** The server that leads a stream; waits until there is one. */
  async leaderOf(stream: string): Promise<NatsServer> {
    let leader: NatsServer | undefined;
    const look = async (): Promise<boolean> => {
      for (const server of this.all) {
        const name = server.wasKilled ? undefined : await leaderSeenBy(server, stream);
        // Others may still name a server that leads no more.
        if (name === server.name) leader = server;
      }
      return leader !== undefined;
    };
    await eventually(look, startTimeoutMs, `${stream} has a leader`);
    return leader as NatsServer;
  }

  /** Lets nothing through any more between a server and the others. Clients still reach all of them. */
  separate({ name }: NatsServer): void {
    for (const { ends, network } of this.#routes) if (ends.includes(name)) network.hold();
  }

  /** Lets all servers talk to each other again. */
  reunite(): void {
    for (const { network } of this.#routes) network.release();
  }

  /** Ends all servers and removes their data. */
  async dispose(): Promise<void> {
    for (const { network } of this.#routes) await network.close();
    for (const server of this.all) {
      await server.kill();
      await server.network.close();
    }
    await rm(this.folder, { recursive: true, force: true });
  }
}

async function leaderSeenBy(server: NatsServer, stream: string): Promise<string | undefined> {
  const url = `${server.monitorUrl}/jsz?accounts=true&streams=true`;
  const answer = await fetch(url, { signal: AbortSignal.timeout(1000) }).catch(() => null);
  if (answer === null) return undefined;
  const { account_details } = (await answer.json().catch(() => ({}))) as {
    account_details?: readonly { readonly stream_detail?: readonly StreamDetail[] }[];
  };
  const streams = (account_details ?? []).flatMap(({ stream_detail }) => stream_detail ?? []);
  return streams.find(({ name }) => name === stream)?.cluster?.leader;
}
