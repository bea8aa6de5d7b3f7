/**
 * SDK clients and three brokers on a faulty network. No call may fail, take effect twice or late, or pause for long.
 * Faults follow each other, with a calm period between them.
 */

import { beginHistory } from '../../../src/cluster/history.ts';
import { createHasher, type Hasher } from '../../../src/codec/mod.ts';
import { SystemClock } from '../../../src/platform/system/system-clock.ts';
import { lateAnswerMs } from '../../../src/routing/shard-owner.ts';
import { Violation } from '../audits/violation.ts';
import { SimulatedDisk } from '../host/simulated-disk.ts';
import { SimulatedRandom } from '../host/simulated-random.ts';
import { SimulatedScheduler } from '../host/simulated-scheduler.ts';
import { SimulatedSharedLog } from '../host/simulated-shared-log.ts';
import { Trace } from '../trace.ts';
import { type FaultName, faults } from './network-faults.ts';
import { type Loop, loops } from './sdk-workload.ts';
import { SimulatedBroker } from './simulated-broker.ts';
import { lateMsMax, SimulatedNetwork } from './simulated-network.ts';
import { epochMs, sdk, VirtualHost } from './virtual-host.ts';

export interface Fault {
  readonly name: FaultName;
  readonly victim: 'leader' | 'follower';
  readonly durationMs: number;
  /** The victim first hands its ephemeral queues over, as in a clean stop. */
  readonly isPlanned?: boolean;
}

export interface NetworkOptions {
  readonly seed: number;
  readonly faults: readonly Fault[];
  readonly proxyFaultShare: number;
  /** Clients pause for long enough that the leader sends keepalives, and push messages that it compresses. */
  readonly idles?: boolean;
  readonly loops?: typeof loops;
  readonly pauseWithLeaderMsMax?: number;
}

export interface NetworkReport {
  readonly failure: Error | null;
  readonly hash: string;
  readonly events: readonly string[];
  readonly steps: number;
  readonly lateCopies: number;
  /** The longest step or check. */
  readonly pauseMs: number;
  readonly virtualMs: number;
}

const names = ['a', 'b', 'c'];
const strategies = ['affinity', 'round-robin', 'session'] as const;
const pauseMsMax = 15_000;
/**
 * Counted from the last election. Finding a silent member takes up to three seconds, and a request that was forwarded to it
 * then waits for a late response. A proxy's faults can add any number of retries.
 */
const pauseWithLeaderMsMax = 3000 + lateAnswerMs.replaced;
const calmMs = 6000;
const restMsMax = 1000;
/** In a world that idles, clients begin calls only at the start of each period. */
const idling = { periodMs: 14_000, activeMs: 2000, padding: 'x'.repeat(20_000) };
const hourMs = 3_600_000;

export function drawNetwork(seed: number): NetworkOptions {
  const random = new SimulatedRandom(seed, 0);
  const pick = <Item>(items: readonly Item[]): Item => items[random.integer(items.length)];
  const drawFault = (): Fault => ({
    name: pick(Object.keys(faults)),
    victim: pick(['leader', 'follower']),
    durationMs: pick([1000, 3000, 6000, 20_000]) + random.integer(1000),
  });
  return { seed, faults: Array.from({ length: 4 }, drawFault), proxyFaultShare: pick([0, 0.02]) };
}

export async function runNetwork(options: NetworkOptions): Promise<NetworkReport> {
  return new NetworkWorld(options, await createHasher(0, 0)).run();
}

class NetworkWorld {
  readonly #options: NetworkOptions;
  readonly #plain: Hasher;
  readonly #scheduler = new SimulatedScheduler();
  readonly #trace = new Trace();
  readonly #random: SimulatedRandom;
  readonly #host: VirtualHost;
  readonly #network: SimulatedNetwork;
  readonly #log: SimulatedSharedLog;
  readonly #disks: ReadonlyMap<string, SimulatedDisk>;
  readonly #clients: string[] = [];
  #lives = 0;
  #steps = 0;
  #pauseMs = 0;
  #electedMs = 0;
  /** When the loops write for the last time. */
  #stopMs = Number.POSITIVE_INFINITY;
  #runningLoops = 0;
  #failure: Error | null = null;

  constructor(options: NetworkOptions, plain: Hasher) {
    const { seed } = options;
    const scheduler = this.#scheduler;
    this.#options = options;
    this.#plain = plain;
    this.#random = new SimulatedRandom(seed, 1);
    this.#host = new VirtualHost(scheduler, seed);
    this.#network = new SimulatedNetwork(this.#host, scheduler, new SimulatedRandom(seed, 3));
    const logFaults = { delayMsMax: 2, lossShare: 0, lateShare: 0 };
    this.#log = new SimulatedSharedLog(scheduler, new SimulatedRandom(seed, 4), logFaults);
    this.#disks = new Map(names.map((name, i) => [name, new SimulatedDisk({ seed: seed + i, scheduler })]));
  }

  async run(): Promise<NetworkReport> {
    try {
      await this.#play();
    } catch (error) {
      this.#fail(error as Error);
    } finally {
      this.#host.close();
    }
    return {
      failure: this.#failure,
      hash: this.#trace.hash,
      events: this.#trace.last(),
      steps: this.#steps,
      lateCopies: this.#network.lateCopies,
      pauseMs: Math.round(this.#pauseMs),
      virtualMs: this.#scheduler.nowMs,
    };
  }

  async #play(): Promise<void> {
    const clock = new SystemClock({
      wallUs: () => epochMs * 1000,
      monotonicUs: () => 0,
      uptimeUs: () => 0,
      boot: () => '',
    });
    this.#log.store(0, beginHistory(clock, this.#random, this.#plain));
    for (const name of names) await this.#startBroker(name);
    await this.#pass(calmMs);
    for (const i of strategies.keys()) await this.#startClient(i);
    this.#network.proxyFaultShare = this.#options.proxyFaultShare;
    for (const fault of this.#options.faults) {
      await this.#pass(calmMs + this.#random.integer(1000));
      await this.#inject(fault);
    }
    this.#stopMs = this.#scheduler.nowMs + calmMs;
    while (this.#runningLoops > 0) await this.#pass(1000);
  }

  async #pass(ms: number): Promise<void> {
    for (let leftMs = ms; leftMs > 0; leftMs -= 500) {
      await this.#scheduler.advance(Math.min(leftMs, 500));
      if (this.#failure !== null) throw this.#failure;
    }
  }

  #note(text: string): void {
    this.#trace.note(this.#scheduler.nowMs, text);
  }

  #fail(error: Error): void {
    if (this.#failure === null) this.#note(`FAILED: ${error.message}`);
    this.#failure ??= error;
  }

  async #startBroker(name: string): Promise<void> {
    const broker = new SimulatedBroker({
      name,
      skewMs: names.indexOf(name) * 700,
      hasKeepalives: this.#options.idles === true,
      host: this.#host,
      disk: this.#disks.get(name),
      log: this.#log,
      plain: this.#plain,
      random: new SimulatedRandom(this.#options.seed, 100 + this.#lives++),
      note: (text) => this.#note(text),
      elected: () => {
        this.#electedMs = this.#scheduler.nowMs;
      },
      fatal: (error) => this.#fail(new Violation(`${name} ended itself: ${error.stack}`)),
    });
    this.#network.brokers.set(name, broker);
    await this.#scheduler.runUntil(broker.start());
  }

  async #inject({ name, victim, durationMs, isPlanned }: Fault): Promise<void> {
    const network = this.#network;
    const brokers = [...network.brokers.values()];
    const candidates = brokers.filter(({ leads }) => leads === (victim === 'leader'));
    if (candidates.length === 0) throw new Violation('there is no leader after a calm period');
    const a = candidates[this.#random.integer(candidates.length)];
    const others = brokers.filter((broker) => broker !== a);
    if (this.#random.chance(0.5)) others.reverse();
    this.#note(`FAULT ${name} at the ${victim} ${a.name}, beside ${others[0].name}`);
    if (isPlanned) {
      await this.#scheduler.runUntil(a.handOverEphemeral());
      // The member serves for a while after the hand-over. A clean stop then finishes the requests that are under way.
      await this.#pass(500);
      while (a.unanswered.size > 0) await this.#pass(1);
    }
    faults[name]({ network, a, others, clients: this.#clients, durationMs });
    await this.#pass(durationMs);
    this.#note('HEALED');
    network.heal();
    Object.assign(a.process.connection, { isCutOut: false, isCutIn: false });
    if (a.process.isAlive) return;
    this.#disks.get(a.name).kill();
    await this.#startBroker(a.name);
  }

  /** Each client has another way to choose an address, and a clock that is hours off. */
  async #startClient(i: number): Promise<void> {
    const name = `client-${i}`;
    this.#clients.push(name);
    this.#host.program(name, (i - 1) * 5 * hourMs).run(() => {
      const urls = names.map((broker) => `http://${broker}`);
      const client = new sdk.LaneClient({
        urls,
        loadBalancingStrategy: strategies[i],
        logger: null,
        handleSignals: false,
      });
      const padding = this.#options.idles ? idling.padding : '';
      for (const [kind, loopOf] of Object.entries(this.#options.loops ?? loops))
        void this.#repeat(`${kind}-${i}`, loopOf(client, `${kind}-${i}`, padding));
    });
    await this.#scheduler.runUntilIdle();
  }

  async #repeat(name: string, loop: Loop): Promise<void> {
    const rest = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
    this.#runningLoops++;
    try {
      while (this.#scheduler.nowMs < this.#stopMs) {
        await this.#timed(`${name} writes`, loop.step);
        this.#steps++;
        await rest(this.#restMs());
        await this.#timed(`${name} reads`, loop.check);
        await rest(this.#restMs());
      }
      await rest(this.#options.proxyFaultShare > 0 ? lateMsMax : 0);
      await this.#timed(`${name} reads`, loop.check);
    } catch (error) {
      const { code, message } = error as Error & { code?: string };
      this.#fail(new Violation(`${name} ${code === 'ERR_ASSERTION' ? 'got a wrong result' : 'failed'}: ${message}`));
    }
    this.#runningLoops--;
  }

  #restMs(): number {
    const phaseMs = this.#scheduler.nowMs % idling.periodMs;
    const isPausing = this.#options.idles === true && phaseMs > idling.activeMs;
    return (isPausing ? idling.periodMs - phaseMs : 0) + this.#random.integer(restMsMax);
  }

  async #timed(what: string, work: () => Promise<void>): Promise<void> {
    const startedMs = this.#scheduler.nowMs;
    const cancel = this.#scheduler.after(pauseMsMax, () =>
      this.#fail(new Violation(`${what} since ${Math.round(startedMs)}: a pause of over ${pauseMsMax} ms`)),
    );
    await work();
    cancel();
    const tookMs = this.#scheduler.nowMs - startedMs;
    this.#pauseMs = Math.max(this.#pauseMs, tookMs);
    if (tookMs > 500) this.#note(`${what} in ${Math.round(tookMs)} ms`);
    const withLeaderMs = Math.round(Math.min(tookMs, this.#scheduler.nowMs - this.#electedMs));
    const msMax = this.#options.pauseWithLeaderMsMax ?? pauseWithLeaderMsMax;
    if (withLeaderMs > msMax && this.#options.proxyFaultShare === 0)
      this.#fail(new Violation(`${what} with a pause of ${withLeaderMs} ms, although there is a leader`));
  }
}
