/** Three NATS servers that keep their streams on this disk, and sync every write, as a cluster of brokers needs them. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { freePorts } from '../../scripts/lib/free-ports.ts';
import { killAtExit } from '../../scripts/lib/kill-at-exit.ts';
import type { DelayProxies } from './delay-proxy.ts';

const program = process.env['NATS_SERVER'] ?? 'nats-server';
const names = ['n1', 'n2', 'n3'] as const;
const startMs = 60_000;

export class NatsServers {
  readonly addresses: readonly string[];
  readonly #children: readonly ChildProcess[];

  /** Resolves when all servers are healthy. With `proxies`, they and their clients connect through those. */
  static async start(folder: string, proxies?: DelayProxies): Promise<NatsServers> {
    if (spawnSync(program, ['--version']).status !== 0)
      throw new Error(
        'no nats-server: run `go install github.com/nats-io/nats-server/v2@v2.15.4` and put it into the PATH, or its path into NATS_SERVER',
      );
    const ports = await freePorts(3 * names.length);
    const [routes, clients, monitors] = [ports.slice(0, 3), ports.slice(3, 6), ports.slice(6)];
    const [dialledRoutes, dialledClients] = [[...routes], [...clients]];
    for (const dialled of [dialledRoutes, dialledClients]) {
      for (const [i, port] of dialled.entries()) dialled[i] = (await proxies?.before(port)) ?? port;
    }
    const children = names.map((name, i) => {
      const cluster = `cluster { name: bench, listen: "127.0.0.1:${routes[i]}", no_advertise: true, advertise: "127.0.0.1:${dialledRoutes[i]}", routes: [${dialledRoutes.map((port) => `"nats://127.0.0.1:${port}"`).join(', ')}] }`;
      return launch(folder, name, clients[i], monitors[i], cluster);
    });
    // A server that has not begun with JetStream yet calls itself healthy.
    for (const check of ['?js-enabled-only=true', ''])
      for (const port of monitors) await healthy(`http://127.0.0.1:${port}/healthz${check}`);
    return new NatsServers(
      dialledClients.map((port) => `nats://127.0.0.1:${port}`),
      children,
    );
  }

  /** One server without a cluster. */
  static async single(folder: string): Promise<NatsServers> {
    const [client, monitor] = await freePorts(2);
    const child = launch(folder, 'single', client, monitor, '');
    await healthy(`http://127.0.0.1:${monitor}/healthz?js-enabled-only=true`);
    return new NatsServers([`nats://127.0.0.1:${client}`], [child]);
  }

  private constructor(addresses: readonly string[], children: readonly ChildProcess[]) {
    this.addresses = addresses;
    this.#children = children;
  }

  get pids(): number[] {
    return this.#children.map(({ pid }) => pid as number);
  }

  /** Kills the server that leads a stream. */
  async killLeaderOf(stream: string): Promise<void> {
    const connection = await connect({ servers: [...this.addresses] });
    const { cluster } = await (await jetstreamManager(connection)).streams.info(stream);
    await connection.close();
    this.#children[names.indexOf(cluster?.leader as (typeof names)[number])].kill('SIGKILL');
  }

  async end(): Promise<void> {
    for (const child of this.#children) {
      if (child.killed) continue;
      const exit = once(child, 'exit');
      child.kill('SIGKILL');
      await exit;
    }
  }
}

function launch(folder: string, name: string, clientPort: number, monitorPort: number, more: string): ChildProcess {
  const file = join(folder, `${name}.conf`);
  const lines = [
    `server_name: ${name}`,
    `listen: "127.0.0.1:${clientPort}"`,
    `http: "127.0.0.1:${monitorPort}"`,
    `jetstream { store_dir: "${join(folder, name)}", sync_interval: always, max_file_store: 1TB }`,
    more,
  ];
  mkdirSync(join(folder, name));
  writeFileSync(file, lines.join('\n'));
  const child = spawn(program, ['-c', file], { stdio: 'ignore' });
  killAtExit(child);
  return child;
}

export async function healthy(url: string): Promise<void> {
  for (const endMs = performance.now() + startMs; performance.now() < endMs; await delay(100)) {
    const answer = await fetch(url).catch(() => null);
    await answer?.body?.cancel();
    if (answer?.status === 200) return;
  }
  throw new Error(`${url} was not healthy within ${startMs / 1000} s`);
}
