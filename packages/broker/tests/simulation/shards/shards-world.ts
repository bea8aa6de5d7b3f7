/**
 * One seed's broker with several shards, each with a state machine, a log and a disk of its own, and clients that use queues spread over all of them.
 * First faults happen, to one shard or to all; then they end, and the broker must work, with everything that it promised and all of it in its place.
 */
import { createHasher } from '../../../src/codec/mod.ts';
import type { Store } from '../../../src/runtime/mod.ts';
import { hashState } from '../../../src/storage/folder/snapshots.ts';
import { Violation } from '../audits/violation.ts';
import { SimulatedDisk } from '../host/simulated-disk.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { SimulatedScheduler, settleTurn } from '../host/simulated-scheduler.ts';
import { checkReplay } from '../replay-check.ts';
import { Trace } from '../trace.ts';
import { auditPlaces } from './places-audit.ts';
import { type Answer, type Sent, ShardedBroker } from './sharded-broker.ts';
import { laneName, ShardsAudit } from './shards-audit.ts';
import { type ClientsHost, readAll, runClients } from './shards-clients.ts';
import type { ShardsFaults, ShardsOptions } from './shards-options.ts';

export interface ShardsReport {
  /** Null = all promises were kept. */
  readonly failure: Error | null;
  /** Hash of all events and of the last states: equal for equal seeds. */
  readonly hash: string;
  readonly counts: ShardsAudit['counts'];
  /** Ends of the process. */
  readonly crashes: number;
  /** Times that a shard opened its folder. */
  readonly openings: number;
  readonly virtualMs: number;
  readonly events: readonly string[];
}

const startUs = 1_700_000_000_000_000;
const stepMs = 50;
const restartMsMax = 300;
/** Time for which the process goes on when the thread of a shard has ended. */
const noticeMsMax = 20;
const lookEveryMs = 100;
/** Longest time for which a client waits for an answer. */
const patienceMs = 5000;
/** Virtual time within which a healed broker has done what clients had asked for. */
const finishMsMax = 120_000;

export async function runShards(options: ShardsOptions): Promise<ShardsReport> {
  // The host loads the hash function in real time, once: nothing in the world may wait for it.
  await createHasher(0, 0);
  return new ShardsWorld(options).run();
}

class ShardsWorld implements ClientsHost {
  readonly options: ShardsOptions;
  readonly random: SimulatedRandom;
  readonly audit = new ShardsAudit();
  isOver = false;
  readonly #scheduler = new SimulatedScheduler(settleTurn);
  readonly #disks: readonly SimulatedDisk[];
  readonly #chance: SimulatedRandom;
  readonly #network: SimulatedRandom;
  readonly #trace = new Trace();
  #broker: ShardedBroker | null = null;
  #lives = 0;
  #openings = 0;
  #failure: Error | null = null;
  #isHealed = false;
  /** Hashes of the states when their folders were opened last. */
  readonly #opened: string[] = [];

  constructor(options: ShardsOptions) {
    const { seed, shards, diskLatencyMsMax: latencyMsMax } = options;
    this.options = options;
    this.random = new SimulatedRandom(seed, 1);
    this.#chance = new SimulatedRandom(seed, 2);
    this.#network = new SimulatedRandom(seed, 3);
    const scheduler = this.#scheduler;
    this.#disks = Array.from(
      { length: shards },
      (_, i) => new SimulatedDisk({ seed: seed + i, scheduler, latencyMsMax }),
    );
  }

  async run(): Promise<ShardsReport> {
    let hash = '';
    try {
      this.#boot();
      const clients = runClients(this);
      clients.catch((error: Error) => this.#fail(error));
      this.#faultLater();
      this.#lookLater();
      await this.#pass(() => false, this.options.durationMs);
      hash = await this.#heal(clients);
    } catch (error) {
      this.#fail(error as Error);
    }
    this.#broker?.die();
    return {
      failure: this.#failure,
      hash: `${this.#trace.hash} ${hash}`,
      counts: this.audit.counts,
      crashes: this.#lives - 1,
      openings: this.#openings,
      virtualMs: this.#scheduler.nowMs,
      events: this.#trace.last(),
    };
  }

  get nowMs(): number {
    return this.#scheduler.nowMs;
  }

  #note(text: string): void {
    this.#trace.note(this.nowMs, text);
  }

  #fail(error: Error): void {
    if (this.#failure !== null) return;
    this.#failure = error;
    this.#note(`FAILED: ${error.message}`);
  }

  async #pass(holds: () => boolean, limitMs: number): Promise<boolean> {
    const endMs = this.nowMs + limitMs;
    while (!holds()) {
      if (this.#failure !== null) throw this.#failure;
      if (this.nowMs >= endMs) return false;
      await this.#scheduler.advance(stepMs);
    }
    return true;
  }

  /** Lets time pass until the work is done. */
  async #finish<Result>(work: Promise<Result>, promise: string): Promise<Result> {
    let isDone = false;
    const done = (): void => {
      isDone = true;
    };
    work.then(done, done);
    if (!(await this.#pass(() => isDone, finishMsMax))) throw new Violation(`${promise}, within ${finishMsMax} ms`);
    return work;
  }

  // The broker

  #boot(): void {
    const broker = new ShardedBroker({
      disks: this.#disks,
      scheduler: this.#scheduler,
      options: this.options,
      life: this.#lives++,
      wallUs: () => startUs + Math.floor(this.nowMs * 1000),
      log: (text) => this.#note(text),
      fatal: (error) => this.#fail(new Violation(`the broker ended itself: ${error.stack}`)),
      opened: (shard, store) => this.#open(shard, store),
    });
    this.#broker = broker;
    this.#note('boot');
    broker.start().then(
      () => this.#note('serving'),
      (error: Error) => {
        this.#note(`the start failed: ${error.message}`);
        if (error instanceof Violation || this.#isHealed) this.#fail(error);
        this.#crash(broker, 'kill');
      },
    );
  }

  async #open(shard: number, { state }: Store): Promise<void> {
    try {
      await checkReplay(this.#disks[shard], state);
      this.#openings++;
      this.#opened[shard] = await hashState(state);
      this.#note(`shard ${shard} has opened the state ${this.#opened[shard]}`);
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  #crash(broker: ShardedBroker | null, kind: 'power' | 'kill'): void {
    if (broker === null || !broker.isAlive || broker !== this.#broker) return;
    broker.die();
    for (const disk of this.#disks) {
      if (kind === 'power') disk.crash();
      else disk.kill();
    }
    this.#bootLater();
  }

  #bootLater(): void {
    this.#scheduler.after(this.#chance.integer(restartMsMax), () => {
      if (this.#failure === null) this.#boot();
    });
  }

  async #stop(broker: ShardedBroker): Promise<void> {
    try {
      await broker.stop();
    } catch (error) {
      this.#note(`the stop failed: ${(error as Error).message}`);
      if (this.#isHealed) this.#fail(error as Error);
      for (const disk of this.#disks) disk.kill();
    }
    this.#bootLater();
  }

  #faultLater(): void {
    const { faults, faultEveryMs } = this.options;
    const kinds = (Object.keys(faults) as (keyof ShardsFaults)[]).filter((kind) => faults[kind]);
    if (kinds.length === 0) return;
    this.#scheduler.after(this.#chance.integer(2 * faultEveryMs), () => {
      if (this.#isHealed) return;
      this.#happen(kinds[this.#chance.integer(kinds.length)]);
      this.#faultLater();
    });
  }

  #happen(kind: keyof ShardsFaults): void {
    const shard = this.#chance.integer(this.#disks.length);
    const disk = this.#disks[shard];
    const broker = this.#broker;
    this.#note(`fault ${kind}, shard ${shard}`);
    switch (kind) {
      case 'kills':
        this.#crash(broker, 'kill');
        return;
      case 'powerCuts':
        this.#crash(broker, 'power');
        return;
      case 'stops':
        if (broker?.isServing === true) void this.#stop(broker);
        return;
      case 'lostThreads':
        if (broker?.isServing !== true) return;
        broker.loseThread(shard);
        this.#scheduler.after(this.#chance.integer(noticeMsMax), () => this.#crash(broker, 'kill'));
        return;
      case 'failingOperations':
        disk.failOperation(1 + this.#chance.integer(40), this.#chance.chance(0.8) ? 'EIO' : 'ENOSPC');
        return;
      case 'fullDisks':
        disk.setCapacity(disk.usedBytes() + this.#chance.integer(20_000));
        this.#scheduler.after(this.#chance.integer(2000), () => disk.setCapacity(Number.POSITIVE_INFINITY));
        return;
    }
  }

  /** Looks again and again where the shards have things. */
  #lookLater(): void {
    this.#scheduler.after(lookEveryMs, () => {
      try {
        const stores = this.#broker?.stores;
        if (stores != null) auditPlaces(stores.map(({ state }) => state));
      } catch (error) {
        this.#fail(error as Error);
      }
      if (this.#failure === null) this.#lookLater();
    });
  }

  // The clients

  pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#scheduler.after(ms, resolve));
  }

  send(request: Sent, givesUpMs = patienceMs): Promise<Answer | null> {
    const { networkDelayMsMax, lossShare } = this.options;
    const delayMs = (): number => this.#network.integer(networkDelayMsMax * 1000 + 1) / 1000;
    const isLost = !this.#isHealed && this.#network.chance(lossShare);
    const described = `${request.method} ${request.target} of ${request.tenant ?? 'the default tenant'}`;
    this.#note(`${described} ${JSON.stringify(request.body)}`);
    return new Promise((resolve) => {
      let hangUp = (): void => undefined;
      let isDone = false;
      const answer = (given: Answer | null): void => {
        if (isDone) return;
        isDone = true;
        cancel();
        this.#note(`${described} is answered: ${given?.status ?? 'not at all'}`);
        resolve(given);
      };
      const cancel = this.#scheduler.after(givesUpMs, () => {
        hangUp();
        answer(null);
      });
      this.#scheduler.after(delayMs(), () => {
        const taken = this.#broker?.take(request, (given) => {
          this.#scheduler.after(delayMs(), () => answer(isLost ? null : given));
        });
        if (taken === undefined) answer(null);
        else hangUp = taken;
      });
    });
  }

  // The second phase

  async #heal(clients: Promise<void>): Promise<string> {
    this.#note('healing');
    this.#isHealed = true;
    for (const disk of this.#disks) {
      disk.failOperation(0);
      disk.setCapacity(Number.POSITIVE_INFINITY);
    }
    if (!(await this.#pass(() => this.#broker?.isHealthy === true, finishMsMax)))
      throw new Violation(`a healed broker serves, within ${finishMsMax} ms`);
    this.isOver = true;
    await this.#finish(clients, 'a healed broker does what clients have asked for');
    const asked = { fromMs: this.nowMs, toMs: this.nowMs };
    const all = await this.#finish(readAll(this), 'everything can be read');
    this.audit.kept(all, asked);
    if (!(await this.#pass(() => this.#broker?.answerBytes === 0, finishMsMax)))
      throw new Violation(`${this.#broker?.answerBytes} bytes are held for answers, and nobody waits for one`);
    const stores = this.#broker?.stores;
    if (stores == null) throw new Violation('the broker serves to the end');
    const lanes = auditPlaces(stores.map(({ state }) => state));
    for (const { message } of all) {
      const name = laneName(message);
      const left = (lanes.get(name) ?? 0) - 1;
      if (left === 0) lanes.delete(name);
      else lanes.set(name, left);
    }
    const [lane] = lanes.keys();
    if (lane !== undefined) throw new Violation(`${lane} has messages that nobody gets`);
    return this.#end(stores);
  }

  /** Compares the last states live, replayed, and after one more restart. Returns their hashes. */
  async #end(stores: readonly Store[]): Promise<string> {
    const broker = this.#broker as ShardedBroker;
    await this.#finish(broker.stop(), 'a broker stops');
    const hashes = await Promise.all(stores.map(({ state }) => hashState(state)));
    this.#boot();
    if (!(await this.#pass(() => this.#broker?.isHealthy === true, finishMsMax)))
      throw new Violation('a broker starts again');
    const again = this.#opened.join(' ');
    if (again !== hashes.join(' '))
      throw new Violation(`after a restart the states are ${again}, before it they were ${hashes.join(' ')}`);
    return again;
  }
}
