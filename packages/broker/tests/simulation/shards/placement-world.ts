/**
 * Real shards, routers and coordinators on a network that delays, reorders and loses calls. An operator creates and deletes one queue
 * while producers push to it. Their maps change only after a refusal. The first coordinator fails at a chosen step.
 */

import { Times } from '../../../src/answers/mod.ts';
import { createHasher, scanPushBody } from '../../../src/codec/mod.ts';
import {
  type BrokerState,
  defaultTenantName,
  inventoryOf,
  missingPlacements,
  type PushOutcome,
  type Refusal,
} from '../../../src/core/mod.ts';
import type { Engine, Reply } from '../../../src/engine/mod.ts';
import { operations as registry } from '../../../src/features/operations.ts';
import { configureQueue } from '../../../src/features/queues/operations.ts';
import { asked, type Called, isRefused, orThrow } from '../../../src/routing/called.ts';
import { Coordinator, type QueueChange } from '../../../src/routing/coordinator.ts';
import { execute, fenced, idempotent, type PeerCall, served } from '../../../src/routing/operation.ts';
import { refreshMap } from '../../../src/routing/refresh-map.ts';
import { Router, type Routing } from '../../../src/routing/router.ts';
import { ShardMap, type TenantPlace } from '../../../src/routing/shard-map.ts';
import { SpreadTraffic } from '../../../src/routing/spread-traffic.ts';
import type { CallResult, Context, ShardTransport } from '../../../src/routing/transport.ts';
import { ensure } from '../audits/violation.ts';
import { pushBody } from '../calls/bodies.ts';
import { SimulatedDisk } from '../host/simulated-disk.ts';
import { SimulatedProcess } from '../host/simulated-process.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { SimulatedScheduler, settleTurn } from '../host/simulated-scheduler.ts';
import { auditPlaces } from './places-audit.ts';

export interface PlacementOptions {
  readonly seed: number;
  /** The coordinator fails after this many writes and calls. */
  readonly step: number;
  /** A frozen coordinator is replaced too, and later goes on calling shards. */
  readonly fault: 'killed' | 'frozen';
  /** Share of calls that time out. They may still arrive much later. */
  readonly lossShare: number;
}

const queue = 'q';
const shards = [0, 1, 2];
const lateMsMax = 400;
const deposed: Refusal = { ok: false, code: 'retry', message: 'the leader has changed' };
const unknown: Refusal = { ok: false, code: 'outcome_unknown', message: 'no response' };

const configure = served(
  idempotent('configure'),
  (engine, options: { spread: number; leaseTime: number }, reply: Reply<null>) => {
    const request = { queue, namespace: null, task: null, mode: 'merge', options } as const;
    engine.run(configureQueue, request, { ...reply, encode: () => reply.encode(null) });
  },
);

/** Runs before each write or call of a broker, and resolves when that may go out. */
type Gate = () => Promise<void> | undefined;

export class PlacementWorld {
  readonly counts = { steps: 0, stale: 0, verified: 0 };
  readonly #options: PlacementOptions;
  readonly #random: SimulatedRandom;
  readonly #scheduler = new SimulatedScheduler(settleTurn);
  readonly #processes: SimulatedProcess[] = [];
  #tenant: TenantPlace = { name: defaultTenantName, number: 0, home: 0 };
  #leader!: { readonly coordinator: Coordinator; readonly gate: Gate };
  #abort = (): void => undefined;
  /** Partitions of the acknowledged pushes that began after the last deletion; null during a deletion. */
  #promised: string[] | null = [];
  /** The lowest shard for the partitions of a new queue. */
  #first = 0;
  #pushShare = 0;
  #isOver = false;
  #failure: Error | null = null;

  constructor(options: PlacementOptions) {
    this.#options = options;
    this.#random = new SimulatedRandom(options.seed, options.step);
  }

  /** Rejects with the first violation. */
  async run(): Promise<void> {
    await createHasher(0, 0);
    let isDone = false;
    this.#spawn(
      this.#script().then(() => {
        isDone = true;
      }),
    );
    while (!isDone && this.#failure === null) {
      ensure(this.#scheduler.nowMs < 120_000, 'the operator finishes');
      await this.#scheduler.advance(50);
    }
    if (this.#failure !== null) throw this.#failure;
  }

  #spawn(work: Promise<unknown>): void {
    work.catch((error: Error) => {
      this.#failure ??= error;
    });
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#scheduler.after(ms, resolve));
  }

  #engine(shard: number): Engine {
    return this.#processes[shard].shard as Engine;
  }

  get #states(): BrokerState[] {
    return this.#processes.map(({ store }) => store?.state as BrokerState);
  }

  async #boot(shard: number): Promise<void> {
    const scheduler = this.#scheduler;
    const { seed } = this.#options;
    const process = new SimulatedProcess({
      disk: new SimulatedDisk({ seed: seed + shard, scheduler, latencyMsMax: 1 }),
      scheduler,
      random: new SimulatedRandom(seed, 1000 + shard),
      cipher: null,
      logOptions: { segmentBytes: 65_536, slabBytes: 4096, tailBytes: 65_536, coldBytes: 4096 },
      indexOptions: {},
      ...(shard === 0 ? {} : { identity: { ...this.#engine(0).identity, shard } }),
      snapshotLogBytes: 1_000_000,
      turnDelayMsMax: 1,
      hooks: {},
      wallUs: () => 1_700_000_000_000_000 + Math.floor(scheduler.nowMs * 1000),
      log: () => undefined,
      fatal: (error) => this.#spawn(Promise.reject(error)),
      opened: () => Promise.resolve(),
    });
    await process.start();
    this.#processes.push(process);
  }

  // The network

  #execute(shard: number, row: unknown, context: Context, argument: unknown): Promise<CallResult> {
    const engine = this.#engine(shard);
    return new Promise((answered, failed) => {
      const call = { name: '', argument, keepsStamps: true };
      execute({ engine, times: new Times(engine), view: null }, row as PeerCall, context, call, { answered, failed });
    });
  }

  async #send(gate: Gate, shard: number, row: unknown, context: Context, argument: unknown): Called<unknown> {
    await gate();
    const random = this.#random;
    const isLost = !this.#isOver && random.chance(this.#options.lossShare);
    const delayMs = random.integer(isLost ? lateMsMax : random.chance(0.05) ? 60 : 3);
    const arrived = this.#pause(delayMs).then(() => this.#execute(shard, row, context, argument));
    const result = isLost ? unknown : (await arrived).result;
    if (isRefused(result) && result.isStale) this.counts.stale++;
    await this.#pause(random.integer(3));
    return result;
  }

  /** A broker without a shard of its own. */
  #routing(gate: Gate): Routing {
    const engine = this.#engine(0);
    const time = { nowMs: () => this.#scheduler.nowMs, after: this.#scheduler.after.bind(this.#scheduler) };
    const transports = shards.map((shard) => {
      const call: ShardTransport['call'] = (context, { name, argument }, sink) => {
        const sent = this.#send(gate, shard, registry.get(name), context, argument);
        this.#spawn(sent.then((result) => sink.answered({ result })));
        return () => undefined;
      };
      return { kind: 'local', call } as ShardTransport;
    });
    const router = new Router({ own: shards.length, transports, cluster: null, time, times: new Times(engine) });
    return { engine, router, time, map: new ShardMap(shards.length) } as Partial<Routing> as Routing;
  }

  // The coordinators

  #elect(failsAfter: number): void {
    let thawed: Promise<void> | undefined;
    const gate: Gate = () => {
      if (thawed === undefined && this.counts.steps++ === failsAfter) {
        thawed = this.#pause(this.#options.fault === 'killed' ? 1e9 : this.#random.integer(lateMsMax));
        this.#abort();
        this.#elect(-1);
        this.#spawn(this.#recover());
      }
      return thawed;
    };
    const { placements } = this.#engine(0);
    const asLeader = (method: 'of' | 'place') => async (input: never, reply: Reply<never>) => {
      await gate();
      if (thawed === undefined) placements[method](input, reply);
      else reply.send(deposed);
    };
    const engine = { placements: { of: asLeader('of'), place: asLeader('place') } } as unknown as Engine;
    const host = {
      ...this.#routing(gate),
      engine,
      isOpen: () => true,
      publish: () => Promise.resolve(false),
    };
    this.#leader = { coordinator: new Coordinator(host), gate };
  }

  async #recover(): Promise<void> {
    await this.#pause(this.#random.integer(20));
    await this.#leader.coordinator.recover().catch(() => this.#recover());
  }

  // The clients

  /** @param width 0 = delete the queue */
  #request(width: number, leaseTime: number): Called<unknown> {
    const { coordinator, gate } = this.#leader;
    const change: QueueChange<unknown> = {
      tenant: this.#tenant,
      queue,
      isAbandoned: () => false,
      send: (shard, epoch, spread) => {
        const context = { tenant: this.#tenant.name, epoch };
        if (width > 0) return this.#send(gate, shard, configure, context, { spread, leaseTime });
        if (spread > 0) return this.#send(gate, shard, registry.get('deleteQueue'), context, queue);
        // Nothing fences the deletion of an ordinary queue, so it must not be delayed.
        return this.#execute(shard, registry.get('deleteQueue'), context, queue).then(({ result }) => result);
      },
    };
    return new Promise((resolve) => {
      this.#abort = () => resolve(unknown);
      const usable = { first: this.#first, end: shards.length };
      this.#spawn(
        (width === 0 ? coordinator.delete(change) : coordinator.configure(change, width, usable)).then(resolve),
      );
    });
  }

  /** Retries until the outcome is known. Resolves with false if a push has created an ordinary queue first. */
  async #operate(width: number, leaseTime = 0): Promise<boolean> {
    for (;;) {
      const result = await this.#request(width, leaseTime);
      if (!isRefused(result) || result.code === 'conflict') return !isRefused(result);
      if (this.#options.lossShare > 0 || this.#random.chance(0.5)) continue;
      // Recovery must not depend on the client's retry.
      await this.#pause(1000);
      this.#auditPlacements();
    }
  }

  async #produce(producer: number): Promise<void> {
    const routing = this.#routing(() => undefined);
    const traffic = new SpreadTraffic(routing);
    const { map, router } = routing;
    const tenant = this.#tenant;
    for (let n = 0; !this.#isOver; n++) {
      // The slower producers miss whole changes.
      await this.#pause(1 + this.#random.integer(30 * 3 ** producer));
      if (!this.#random.chance(this.#pushShare)) continue;
      const partitions = shards.slice(this.#random.integer(3)).map((i) => `${producer}-${n}-${i}`);
      const scanned = scanPushBody(
        pushBody(partitions.map((partition) => ({ queue, partition, id: null, payload: '1' }))),
      );
      if (!scanned.ok) throw new Error(scanned.message);
      const promised = this.#promised;
      const context = map.contextOf(tenant);
      const result = await (context.epoch === 0
        ? router.call(tenant.home, 'push', scanned.items, context)
        : asked<PushOutcome>(
            (reply) => traffic.push(scanned.items, reply),
            fenced({ tenant: tenant.number }, context.epoch),
          ));
      if (!isRefused(result)) promised?.push(...partitions);
      else if (result.isStale) await refreshMap(routing, tenant, context.epoch);
      else ensure(!result.message.includes('in another shard'), `no push reaches the wrong shard: ${result.message}`);
    }
  }

  async #script(): Promise<void> {
    for (const shard of shards) await this.#boot(shard);
    const home = this.#options.seed % shards.length;
    if (home > 0) {
      orThrow(await asked((reply) => this.#engine(0).tenants.create('t', reply, home)));
      orThrow(await asked((reply) => this.#engine(home).tenants.create('t', reply)));
      this.#tenant = { name: 't', number: 1, home };
    }
    this.#elect(this.#options.step);
    for (const producer of shards) this.#spawn(this.#produce(producer));
    for (const [round, width] of [3, 2, 3].entries()) {
      if (round > 0) {
        this.#promised = null;
        this.#pushShare = this.#random.chance(0.3) ? 1 : 0;
        await this.#operate(0);
        this.#promised = [];
      }
      this.#first = width < shards.length ? this.#random.integer(2) : 0;
      const isSpread = await this.#operate(width, 100 + round);
      this.#pushShare = 1;
      await this.#pause(this.#random.integer(200));
      if (round === 2) {
        this.#isOver = true;
        await this.#pause(2000);
        this.#auditPlacements();
      }
      this.#auditQueue(isSpread ? width : 0, 100 + round);
    }
  }

  #auditPlacements(): void {
    const inventories = this.#states.map((state) => inventoryOf(state));
    const placements = inventories[0].tenants.flatMap(({ queues }) => queues);
    ensure(
      placements.every(({ state }) => state === 'active'),
      'every change is settled',
    );
    ensure(missingPlacements(inventories).length === 0, 'the shards have exactly the parts that shard 0 records');
  }

  #auditQueue(width: number, leaseTime: number): void {
    const stored = auditPlaces(this.#states);
    ensure(
      [...stored.values()].every((count) => count === 1),
      'no message is stored twice',
    );
    for (const partition of this.#promised ?? []) {
      const lane = `${this.#tenant.number === 0 ? 'default' : 't'}/${queue}/${partition}`;
      ensure(stored.has(lane), `the acknowledged message in ${lane} is stored`);
      this.counts.verified++;
    }
    for (const shard of width === 0 ? [] : [this.#tenant.home, ...shards.slice(this.#first, this.#first + width)]) {
      const { options, firstShard } = this.#states[shard].queues.get(this.#tenant.number, queue) ?? {};
      ensure(
        options?.spread === width && firstShard === this.#first && options.leaseTime === leaseTime,
        `shard ${shard} has the part that was configured`,
      );
    }
  }
}
