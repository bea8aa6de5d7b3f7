/**
 * One life of a broker with several shards: the production code from HTTP requests down to the data folders. Each shard has a disk, a state machine
 * and a port; all run in the thread of the simulation, and die together.
 */

import { httpOptions } from '../../../src/app/shards/shard-options.ts';
import type { Siblings } from '../../../src/engine/mod.ts';
import { buildServices } from '../../../src/http/build-services.ts';
import { WholeRequest } from '../../../src/http/exchange/whole-request.ts';
import { allTaken, LinkedResponse } from '../../../src/http/forwarding/linked-response.ts';
import { type ShardServer, serveShard } from '../../../src/http/forwarding/shard-server.ts';
import { withoutAuthentication } from '../../../src/http/mod.ts';
import { runWhole } from '../../../src/http/router.ts';
import type { Services } from '../../../src/http/services.ts';
import { parseConfig } from '../../../src/platform/config/mod.ts';
import type { HousekeepingOptions, Store } from '../../../src/runtime/mod.ts';
import { holdsLog } from '../../../src/storage/backup/shard-folders.ts';
import { Violation } from '../audits/violation.ts';
import type { SimulatedDisk } from '../host/simulated-disk.ts';
import { SimulatedProcess } from '../host/simulated-process.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import type { SimulatedScheduler } from '../host/simulated-scheduler.ts';
import { simulateSlices } from '../host/simulated-slices.ts';
import type { ShardsOptions } from './shards-options.ts';
import { simulatedChannel } from './simulated-channel.ts';

export interface ShardedHost {
  /** One for each shard. */
  readonly disks: readonly SimulatedDisk[];
  readonly scheduler: SimulatedScheduler;
  readonly options: ShardsOptions;
  readonly housekeeping?: Partial<HousekeepingOptions>;
  /** The shards enforce the limits of spread queues together. */
  readonly sharesLimits?: boolean;
  /** Number of this life. */
  readonly life: number;
  wallUs(): number;
  log(text: string): void;
  /** A shard cannot explain its own state. */
  fatal(error: Error): void;
  /** A data folder was opened, and no shard serves it yet. */
  opened(shard: number, store: Store): Promise<void>;
}

export interface Sent {
  readonly method: string;
  /** Path and query. */
  readonly target: string;
  /** Null = the default one. */
  readonly tenant: string | null;
  readonly body?: object;
  readonly idempotencyKey?: string;
}

export interface Answer {
  readonly status: number;
  /** Null = there is none. The Prometheus page is a string. */
  readonly body: unknown;
}

/** Longer than any world: the host's clock must not decide anything. */
const foreverMs = 1_000_000_000;

export class ShardedBroker {
  isAlive = true;
  readonly #host: ShardedHost;
  readonly #shards: SimulatedProcess[] = [];
  readonly #servers: ShardServer[] = [];
  #services: Services | null = null;
  #isServing = false;
  /** Tells clients that their connections have ended. */
  readonly #open = new Set<() => void>();

  constructor(host: ShardedHost) {
    this.#host = host;
  }

  /** True while it takes requests; a shard may fail to write meanwhile. */
  get isServing(): boolean {
    return this.isAlive && this.#isServing;
  }

  get isHealthy(): boolean {
    return this.isServing && this.#shards.every(({ shard }) => shard?.health().state === 'healthy');
  }

  /** The open stores in the order of their shards; null = not all shards have one at this moment. */
  get stores(): readonly Store[] | null {
    const stores = this.#shards.flatMap(({ store }) => (store === undefined ? [] : [store]));
    return this.isServing && stores.length === this.#host.disks.length ? stores : null;
  }

  /** Bytes of answers that it holds for clients. */
  get answerBytes(): number {
    return this.#services?.supervisor.memory.bytes ?? 0;
  }

  get #siblings(): Siblings {
    const routed = (): Siblings => this.#services?.shards?.siblings as Siblings;
    return {
      count: this.#host.disks.length,
      shareLimits: (...input) => routed().shareLimits(...input),
      push: (...input) => routed().push(...input),
    };
  }

  #process(shard: number, identity?: Store['state']['identity']): SimulatedProcess {
    const { disks, scheduler, options, life } = this.#host;
    const { segmentBytes, snapshotLogBytes, turnDelayMsMax, seed } = options;
    const process = new SimulatedProcess({
      disk: disks[shard],
      scheduler,
      random: new SimulatedRandom(seed, 1000 + 10 * life + shard),
      cipher: null,
      logOptions: { segmentBytes, slabBytes: 4096, tailBytes: 65_536, coldBytes: 4096 },
      indexOptions: {},
      ...(identity === undefined ? {} : { identity: { ...identity, shard } }),
      snapshotLogBytes,
      housekeeping: this.#host.housekeeping ?? {},
      ...(shard === 0 ? { shards: disks.length } : {}),
      siblings: this.#host.sharesLimits && disks.length > 1 ? this.#siblings : undefined,
      turnDelayMsMax,
      hooks: {},
      wallUs: () => this.#host.wallUs(),
      log: (level, text) => this.#host.log(`shard ${shard} ${level}: ${text}`),
      fatal: (error) => this.#host.fatal(error),
      opened: (store) => this.#host.opened(shard, store),
    });
    this.#shards[shard] = process;
    return process;
  }

  /** Opens all folders, the first one alone at first, and begins to take requests. Rejects when that fails; then the broker has ended. */
  async start(): Promise<void> {
    const { disks, scheduler, options, life } = this.#host;
    const first = this.#process(0);
    await first.start();
    const { identity, tenants } = (first.store as Store).state;
    for (const [shard, disk] of disks.entries()) {
      if (shard > 0 && tenants.countIn(shard) > 0 && !(await holdsLog(disk.copy())))
        throw new Violation(`shard ${shard} has tenants, and its folder holds no log`);
    }
    const others = disks.slice(1).map((_, i) => this.#process(i + 1, identity));
    const started = await Promise.allSettled(others.map((process) => process.start()));
    for (const each of started) if (each.status === 'rejected') throw each.reason;
    if (!this.isAlive) return;
    const parsed = parseConfig(['--shards', String(disks.length)], {});
    if (!parsed.ok) throw new Error(parsed.errors.join('\n'));
    const common = {
      ...httpOptions(parsed.config, null, { version: '', instance: '', log: ({ text }) => this.#host.log(text) }),
      requestTimeoutMs: foreverMs,
      tls: null,
      admission: { isLoopback: false, allowedHosts: [], allowedOrigins: [] },
      cluster: null,
    };
    const random = new SimulatedRandom(options.seed, 5000 + life);
    const ports = others.map((process, i) => {
      const { threadDelayMsMax: delayMsMax } = options;
      const isOpen = (): boolean => this.isAlive && process.isAlive && first.isAlive;
      const [main, thread] = simulatedChannel({ scheduler, random, delayMsMax, isOpen });
      const { shard } = process;
      if (shard === undefined) throw new Error('a shard has ended while the others started');
      this.#servers.push(serveShard([thread], shard, { ...common, ownShard: i + 1 }, null));
      return main;
    });
    const services = buildServices(first.shard as NonNullable<typeof first.shard>, {
      ...common,
      identifier: withoutAuthentication,
      trustsTenantHeader: true,
      firstShardForData: () => options.firstShard,
      ownShard: 0,
      shardPorts: ports,
      sharesPort: false,
      loop: {
        soon: (task) => scheduler.soon(() => first.run(task)),
        after: (ms, task) => scheduler.after(ms, () => first.run(task)),
        yieldToConnections() {},
      },
      shardTime: {
        nowMs: () => scheduler.nowMs,
        after: (ms, task) => scheduler.after(ms, () => first.run(task)),
      },
    });
    simulateSlices(services.slices, scheduler);
    this.#services = services;
    await services.shards?.begin();
    this.#isServing = this.isAlive;
  }

  /** Takes a request. The result ends the connection of its client. `answered`: null = the connection has ended without an answer. */
  take({ method, target, tenant, body, idempotencyKey }: Sent, answered: (answer: Answer | null) => void): () => void {
    const services = this.#services;
    if (services === null || !this.isServing) {
      answered(null);
      return () => undefined;
    }
    let isOver = false;
    const finish = (answer: Answer | null): void => {
      if (isOver) return;
      isOver = true;
      this.#open.delete(lost);
      answered(answer);
    };
    const lost = (): void => finish(null);
    this.#open.add(lost);
    const bytes = Buffer.from(body === undefined ? '' : JSON.stringify(body));
    const fields = ['Host', 'broker', 'Content-Type', 'application/json', 'Content-Length', String(bytes.length)];
    if (tenant !== null) fields.push('x-queen-tenant', tenant);
    if (idempotencyKey !== undefined) fields.push('Idempotency-Key', idempotencyKey);
    const request = new WholeRequest({ remoteAddress: '192.0.2.1' }, null, { method, target, fields }, bytes);
    const response = new LinkedResponse(allTaken, (status, _, pieces) => {
      const text = Buffer.concat(pieces).toString();
      finish(
        status === 0 ? null : { status, body: text === '' ? null : text.startsWith('#') ? text : JSON.parse(text) },
      );
    });
    runWhole(services, request, response);
    return () => response.destroy();
  }

  /** Stops in order: everything is answered, all logs are marked as closed. */
  async stop(): Promise<void> {
    const stopped = await Promise.allSettled(this.#shards.map((process) => process.stop()));
    this.die();
    for (const each of stopped) if (each.status === 'rejected') throw each.reason;
  }

  /** The thread of one shard ends by itself. The process notices that a moment later, and ends too. */
  loseThread(shard: number): void {
    this.#shards[shard]?.die();
  }

  /** Dies in the middle of its work. The caller decides what becomes of the disks. */
  die(): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    for (const process of this.#shards) process.die();
    for (const server of this.#servers) server.close();
    this.#services?.close();
    for (const lost of [...this.#open]) lost();
  }
}
