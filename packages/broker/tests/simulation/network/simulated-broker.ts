/** One life of a cluster member: the production code from HTTP requests and heartbeats down to the data folder. */
import { ClusterSide } from '../../../src/app/cluster/cluster-side.ts';
import { httpOptions } from '../../../src/app/shards/shard-options.ts';
import type { PeerRequest } from '../../../src/cluster/transport/peer/plain-client.ts';
import type { Hasher } from '../../../src/codec/mod.ts';
import { buildServices } from '../../../src/http/build-services.ts';
import { WholeRequest } from '../../../src/http/exchange/whole-request.ts';
import { allTaken, LinkedResponse } from '../../../src/http/forwarding/linked-response.ts';
import { withoutAuthentication } from '../../../src/http/mod.ts';
import { runWhole } from '../../../src/http/router.ts';
import type { Services } from '../../../src/http/services.ts';
import { type BrokerConfig, parseConfig } from '../../../src/platform/config/mod.ts';
import type { SimulatedDisk } from '../host/simulated-disk.ts';
import { SimulatedProcess } from '../host/simulated-process.ts';
import type { SimulatedRandom } from '../host/simulated-random.ts';
import type { SimulatedSharedLog } from '../host/simulated-shared-log.ts';
import { epochMs, type Program, type VirtualHost } from './virtual-host.ts';

export interface BrokerMachine {
  readonly name: string;
  readonly skewMs: number;
  readonly hasKeepalives: boolean;
  readonly host: VirtualHost;
  readonly disk: SimulatedDisk;
  readonly log: SimulatedSharedLog;
  readonly plain: Hasher;
  readonly random: SimulatedRandom;
  note(text: string): void;
  elected(): void;
  fatal(error: Error): void;
}

/** `client` is null unless another broker sends it. */
export type Request = Omit<PeerRequest, 'client'> & { readonly client: string | null };

export interface Response {
  /** 0 = the broker has closed the connection. */
  readonly status: number;
  readonly headers: readonly string[];
  readonly body: Buffer;
}

function configOf(name: string): BrokerConfig {
  // Erasure and its padding need a real disk.
  const flags = `--cluster nats://log --node ${name} --advertise http://${name} --erase-within-ms 0`;
  const parsed = parseConfig(flags.split(' '), { LANEMQ_CLUSTER_TOKEN: 's'.repeat(32) });
  if (!parsed.ok) throw new Error(parsed.errors.join('\n'));
  return parsed.config;
}

export class SimulatedBroker implements Program {
  readonly name: string;
  readonly skewMs: number;
  readonly process: SimulatedProcess;
  /** Requests of clients, also forwarded ones, that have no response yet. */
  readonly unanswered = new Set<WholeRequest>();
  readonly #machine: BrokerMachine;
  #side: ClusterSide;
  #services: Services | null = null;

  constructor(machine: BrokerMachine) {
    const { name, skewMs, host, disk, log, plain, random, note, elected, fatal } = machine;
    this.name = name;
    this.skewMs = skewMs;
    this.#machine = machine;
    host.current = this;
    const process = new SimulatedProcess({
      disk,
      scheduler: log.scheduler,
      random,
      cipher: null,
      logOptions: { slabBytes: 65_536, tailBytes: 200_000, coldBytes: 0 },
      indexOptions: {},
      snapshotLogBytes: 50_000,
      turnDelayMsMax: 0,
      hooks: {},
      cluster: {
        log,
        node: name,
        plain,
        sideOf: (parts) => {
          // The first shard has no keepalives.
          this.#side = new ClusterSide(configOf(name), { ...parts, shard: machine.hasKeepalives ? 1 : 0 });
          this.#side.hold(false);
          // It would answer backups through the real disk.
          this.#side.member.onLocked = () => undefined;
          return this.#side;
        },
      },
      wallUs: () => Math.floor((epochMs + skewMs + log.scheduler.nowMs) * 1000),
      log: (level, text) => note(`${level}: ${text}`),
      fatal,
      opened: async () => elected(),
    });
    const run = process.run.bind(process);
    process.run = (task) =>
      run(() => {
        host.current = this;
        task();
      });
    this.process = process;
  }

  run(task: () => void): void {
    this.process.run(task);
  }

  get isListening(): boolean {
    return this.process.isAlive && this.#services !== null;
  }

  get leads(): boolean {
    return this.process.answers && this.#side.decidesHere;
  }

  async start(): Promise<void> {
    await this.process.start();
    const { shard } = this.process;
    const config = configOf(this.name);
    const view = this.#side;
    view.connect(shard, null);
    const log = ({ level, text }): void => this.#machine.note(`${level}: ${this.name}: ${text}`);
    this.#services = buildServices(shard, {
      ...httpOptions(config, null, { version: '', instance: '0'.repeat(32), log }),
      tls: null,
      admission: { isLoopback: false, allowedHosts: [], allowedOrigins: [] },
      identifier: withoutAuthentication,
      trustsTenantHeader: false,
      cluster: { view, peers: view.peers, holdMs: config.clusterHoldMs, leaseMs: config.clusterLeaseMs },
      ownShard: 0,
      shardPorts: [],
      sharesPort: false,
    });
    this.#services.cluster.heartbeats.start();
  }

  handOverEphemeral(): Promise<void> {
    return new Promise((resolve) => this.run(() => resolve(this.#services.cluster.ephemeral.leave())));
  }

  take({ method, target, headers, body, client }: Request, respond: (response: Response) => void): LinkedResponse {
    const fields = ['Host', this.name, 'Content-Length', String(body.length), ...headers];
    const request = new WholeRequest({ remoteAddress: '192.0.2.1' }, null, { method, target, fields }, body.slice());
    request.forwardedFor = client;
    if (!target.startsWith('/internal/')) this.unanswered.add(request);
    const response = new LinkedResponse(allTaken, (status, headers, pieces) => {
      this.unanswered.delete(request);
      respond({ status, headers, body: Buffer.concat(pieces) });
    });
    runWhole(this.#services, request, response);
    return response;
  }
}
