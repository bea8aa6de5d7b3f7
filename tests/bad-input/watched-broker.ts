/**
 * Runs misbehaving clients beside a good one that keeps pushing, popping and acking. Every request of the good client must succeed,
 * the broker's budgets for request and response bytes must be free again afterwards, and the process must survive.
 *
 * RSS and CPU time depend on the machine and the garbage collector. They are always reported, and checked only in the soak run
 * (LANEMQ_TEST_SLOW=1), where the loads are large enough to exceed the limits.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { BackgroundWork } from '../support/background-work.ts';
import { BrokerClient, freshName } from '../support/broker-client.ts';
import { type BrokerProcess, type BrokerSettings, sized, slow } from '../support/broker-process.ts';
import { eventually, passed } from '../support/clock.ts';
import { serving } from '../support/serving.ts';
import { testedShards } from '../support/tested-shards.ts';

const miB = 1024 * 1024;

export interface WatchLimits {
  /** Largest growth of the broker's memory after the attack; default 64 MiB. */
  readonly growthBytesMax?: number;
  /** Largest growth of the broker's memory at any moment during the attack; default 192 MiB. */
  readonly peakBytesMax?: number;
  /**
   * CPU time that the broker may spend on other clients during a round; default 1.5 s. Unlike the duration of the round, the
   * CPU time does not depend on the load of the machine.
   */
  readonly roundCpuMsMax?: number;
}

/**
 * Memory beside the limits. With several shards each request is in two threads, and each thread has a heap of its own. Node gives memory
 * back late: up to 40 MiB were seen.
 */
const allowedBytes = (testedShards === 1 ? 0 : 64 * miB) + 48 * miB;

/** Pause between two rounds of the good client: short enough to notice a stall, long enough to leave the cores free. */
const pauseMs = 20;
const warmUpRounds = sized(1, 150);

/** Guards against a hang. */
export const patienceMs = 60_000;

export async function metric(broker: BrokerProcess, name: string): Promise<number> {
  const { http, ...engine } = await broker.client.metrics();
  const value = new Map<string, unknown>(Object.entries({ ...engine, ...Object(http) })).get(name);
  assert.ok(typeof value === 'number', `the metrics have ${name}`);
  return value;
}

/** Starts a broker, runs the attack beside a good client, checks the limits, and stops the broker. */
export async function underWatch(
  context: TestContext,
  settings: BrokerSettings,
  limits: WatchLimits,
  attack: (broker: BrokerProcess) => Promise<void>,
): Promise<void> {
  // Node lets the young generation grow with the machine's memory.
  const nodeArgs = [...(settings.nodeArgs ?? []), '--max-semi-space-size=16'];
  // Packing takes memory of its own, and would begin within the measurement only on a slow machine.
  using background = new BackgroundWork('packing');
  // So does the broker with its cache of new messages.
  const env = { LANEMQ_TAIL_BYTES: '32MiB', ...settings.env };
  await serving(slow ? { ...settings, nodeArgs, env, background } : { ...settings, isPooled: true }, async (broker) => {
    using good = new GoodClient(broker);
    for (let i = 0; i < warmUpRounds; i++) await good.round();
    const beforeBytes = await broker.residentBytes();
    good.begin();
    try {
      await attack(broker);
    } finally {
      await good.end();
    }
    for (const name of ['admittedBytes', 'admissionWaiting', 'unsentAnswerBytes'])
      await eventually(async () => (await metric(broker, name)) === 0, patienceMs, `${name} returns to 0`);
    const growthBytesMax = (limits.growthBytesMax ?? 64 * miB) + allowedBytes;
    const peakBytesMax = (limits.peakBytesMax ?? 192 * miB) + allowedBytes;
    const growth = await settledGrowth(broker, beforeBytes, growthBytesMax);
    const peak = good.peakBytes - beforeBytes;
    const numbers = `slowest of ${good.rounds} rounds ${good.slowestMs.toFixed(0)} ms, most CPU in one ${good.mostCpuMs} ms, memory +${mib(growth)}, peak +${mib(peak)}`;
    context.diagnostic(numbers);
    assert.ok(good.rounds > 0, 'the good client was served meanwhile');
    if (!slow) return;
    assert.ok(good.mostCpuMs <= (limits.roundCpuMsMax ?? 1500), numbers);
    assert.ok(growth <= growthBytesMax, `memory afterwards: ${numbers}`);
    assert.ok(peak <= peakBytesMax, `memory meanwhile: ${numbers}`);
  });
}

/** The thread for large bodies ends after ten seconds without work, and gives back its memory then. */
const settlingMs = 15_000;
const refusedBody = 'x'.repeat(200_000);

/** Growth of the memory after the attack. Waits for it to fall below the limit. */
async function settledGrowth(broker: BrokerProcess, beforeBytes: number, allowed: number): Promise<number> {
  const endMs = performance.now() + settlingMs;
  for (;;) {
    const growth = (await broker.residentBytes()) - beforeBytes;
    if (!slow || growth <= allowed || performance.now() > endMs) return growth;
    // The garbage collector only runs when something is allocated. A body that is refused is allocated, and stored nowhere.
    await broker.client.request('POST', '/api/v1/push', { bytes: refusedBody });
    await passed(50);
  }
}

function mib(bytes: number): string {
  return `${(bytes / miB).toFixed(1)} MiB`;
}

class GoodClient {
  rounds = 0;
  slowestMs = 0;
  mostCpuMs = 0;
  peakBytes = 0;
  readonly #broker: BrokerProcess;
  /** Has a connection of its own. With a shared one in use, a round would open another, which waits behind those of a crowd. */
  readonly #client = new BrokerClient();
  readonly #queue = freshName('good');
  #running: Promise<void> | null = null;
  #stopping = false;
  #number = 0;

  constructor(broker: BrokerProcess) {
    this.#broker = broker;
    this.#client.connectTo(broker.client.port);
  }

  [Symbol.dispose](): void {
    this.#client.close();
  }

  /** Pushes one message, pops exactly it, acks it. */
  async round(): Promise<void> {
    const client = this.#client;
    const text = `message ${this.#number++}`;
    await client.pushAll(this.#queue, 'p', [text]);
    const messages = await client.pop(this.#queue, { partition: 'p' });
    assert.deepEqual(
      messages.map((message) => message.data),
      [text],
    );
    const [ack] = await client.ack(messages);
    assert.ok(ack.success);
  }

  begin(): void {
    this.#running = this.#goOn();
    // `end` reports the error. Until then it must not count as an unhandled rejection.
    this.#running.catch(() => undefined);
  }

  async end(): Promise<void> {
    this.#stopping = true;
    await this.#running;
  }

  async #goOn(): Promise<void> {
    do {
      const startedAt = performance.now();
      const cpuBefore = await this.#broker.cpuMs();
      await this.round();
      this.rounds++;
      this.slowestMs = Math.max(this.slowestMs, performance.now() - startedAt);
      this.mostCpuMs = Math.max(this.mostCpuMs, (await this.#broker.cpuMs()) - cpuBefore);
      this.peakBytes = Math.max(this.peakBytes, await this.#broker.residentBytes());
      await passed(pauseMs);
    } while (!this.#stopping);
  }
}
