/** What accounts cost the broker. Each part gives two brokers the same work, and reports ratios. */
import { readdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient, type QueueBuilder, type QueueOptionChanges } from '@lanemq/client';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { orderEvent } from '../support/order-events.ts';
import { processUsage } from '../support/process-usage.ts';
import { SlowBucket } from '../support/slow-bucket.ts';
import { type Part, type Row, row, scaled, skipped, slots, withAccounts } from './target.ts';

const itemsPerPush = 1000;
const roundMessages = 10_000;
const drainMsMax = 120_000;

/** A broker with the queue `jobs`. */
class Side {
  readonly broker: BenchBroker;
  #client: LaneClient;

  static async start(options: Parameters<typeof BenchBroker.start>[0], queue: QueueOptionChanges): Promise<Side> {
    const side = new Side(await BenchBroker.start(options));
    await side.queue.configure(queue);
    await side.queue.wait(false).pop();
    return side;
  }

  private constructor(broker: BenchBroker) {
    this.broker = broker;
    this.#client = new LaneClient(broker.url);
  }

  get queue(): QueueBuilder {
    return this.#client.queue('jobs');
  }

  get cpuUs(): number {
    return processUsage(this.broker.pid).cpuUs;
  }

  async push(count: number, partitionOf: (i: number) => string): Promise<void> {
    for (let first = 0; first < count; first += itemsPerPush) {
      const numbers = Array.from({ length: Math.min(itemsPerPush, count - first) }, (_, i) => first + i);
      await this.queue.pushMany(numbers.map((i) => ({ partition: partitionOf(i), value: orderEvent(i) })));
    }
  }

  /** Returns the number of messages handled, which is below `count` if `signal` aborted. */
  async consume(count: number, queue = this.queue, signal = new AbortController().signal): Promise<number> {
    const done = new AbortController();
    signal.addEventListener('abort', () => done.abort());
    let handled = 0;
    const handle = (): void => {
      if (++handled === count) done.abort();
    };
    await queue.concurrency(slots).each().consume(handle, { signal: done.signal });
    return handled;
  }

  /** Waits until packing, uploads and snapshots are over. */
  async rest(): Promise<void> {
    const files = (): string => readdirSync(join(this.broker.dataFolder, 'segments')).join();
    for (;;) {
      const [cpuUs, before] = [this.cpuUs, files()];
      await sleep(4000);
      if (this.cpuUs - cpuUs < 200_000 && files() === before) return;
    }
  }

  /** Returns the milliseconds until the broker is healthy again. */
  async restart(): Promise<number> {
    await this.#client.close();
    const ms = await this.broker.restart('kill');
    this.#client = new LaneClient(this.broker.url);
    return ms;
  }

  async end(): Promise<void> {
    await this.#client.close();
    await this.broker.end();
  }
}

/** CPU and peak memory of the first side over those of the second, in alternating rounds after a warm-up. Ends both. */
async function compare(sides: readonly Side[], turns: number, round: (side: Side) => Promise<void>) {
  const run = async (count: number): Promise<void> => {
    for (let turn = 0; turn < count; turn++) for (const i of [0, 1, 1, 0]) await round(sides[i]);
  };
  await run(Math.ceil(turns / 4));
  const before = sides.map((side) => side.cpuUs);
  await run(turns);
  const [own, other] = sides.map(({ broker }) => processUsage(broker.pid));
  for (const side of sides) await side.end();
  return { cpu: (own.cpuUs - before[0]) / (other.cpuUs - before[1]), memory: own.rssPeakBytes / other.rssPeakBytes };
}

async function ofThousandAccounts(side: Side): Promise<void> {
  await side.push(roundMessages, (i) => `${i % 1000}:${i}`);
  await side.consume(roundMessages);
}

export const unused: Part = async (options) => {
  const measure = 'a queue without accounts / the baseline';
  if (options.baseline === null) return [skipped(measure, '--baseline')];
  const entry = resolve(options.baseline, 'packages/broker/bin/lanemq.js');
  const sides = [await Side.start(options, {}), await Side.start({ ...options, entry }, {})];
  const { cpu, memory } = await compare(sides, scaled(options, 40), ofThousandAccounts);
  return [row(`${measure}: CPU`, cpu, { max: 1.01 }), row(`${measure}: peak memory`, memory, { max: 1.01 })];
};

export const thousand: Part = async (options) => {
  const sides = [await Side.start(options, withAccounts), await Side.start(options, {})];
  const { cpu } = await compare(sides, scaled(options, 40), ofThousandAccounts);
  return [row('1,000 accounts / none: CPU', cpu, { max: 1.1 })];
};

/** The brokers run one after the other, because each needs gigabytes. */
export const million: Part = async (options) => {
  const accounts = scaled(options, 1_000_000);
  const results: Record<'CPU' | 'memory' | 'recovery', number>[] = [];
  for (const queue of [withAccounts, {}]) {
    const side = await Side.start(options, queue);
    const beforeUs = side.cpuUs;
    await side.push(accounts * 10, (i) => `${i % accounts}:${i}`);
    await side.consume(accounts * 10);
    await side.rest();
    results.push({ CPU: side.cpuUs - beforeUs, memory: side.broker.rssBytes(), recovery: await side.restart() });
    await side.end();
  }
  const ratio = (name: keyof (typeof results)[0], max: number): Row =>
    row(`${accounts} accounts of 10 partitions / none: ${name}`, results[0][name] / results[1][name], { max });
  return [ratio('CPU', 1.25), ratio('memory', 1.2), ratio('recovery', 1.3)];
};

/** Each pop takes one message. Its share of a push and its ack count too. */
export const blocked: Part = async (options) => {
  const [partitions, pops] = [scaled(options, 1_000_000), 1000];
  const sides = [await Side.start(options, withAccounts), await Side.start(options, withAccounts)];
  await sides[0].queue.account('paused').pause();
  await sides[0].push(partitions, (i) => `paused:${i}`);
  await sides[0].rest();
  const { cpu } = await compare(sides, scaled(options, 40), async (side) => {
    await side.push(pops, (i) => `${i % 10}:${i}`);
    await side.consume(pops, side.queue.batch(1).partitions(1));
  });
  return [row(`${partitions} blocked partitions / none: CPU per pop`, cpu, { max: 1.1 })];
};

/** New groups drain the same packs after a restart, with the separator and without it. */
async function drainRows(options: BenchOptions, place: string, args: readonly string[]): Promise<Row[]> {
  const partitions = scaled(options, 50_000);
  const messages = partitions * 8;
  const brokerArgs = ['--segment-bytes', '4MiB', '--tail-bytes', '2MiB', ...args, ...options.brokerArgs];
  const side = await Side.start({ ...options, brokerArgs }, withAccounts);
  await side.push(messages, (i) => {
    const partition = (i * 7919) % partitions;
    return `${partition % 100}:${partition}`;
  });
  await side.rest();
  const rates: number[] = [];
  for (const accountSeparator of [':', null]) {
    await side.queue.configure({ accountSeparator });
    await side.restart();
    const [group, beganMs] = [side.queue.group(`g${rates.length}`).subscriptionMode('all'), performance.now()];
    rates.push((await side.consume(messages, group, AbortSignal.timeout(drainMsMax))) / (performance.now() - beganMs));
  }
  await side.end();
  return [row(`${place} backlog of 100 accounts / none: drain rate`, rates[0] / rates[1], { min: 0.5 })];
}

export const packed: Part = (options) => drainRows(options, 'packed', []);

export const tiered: Part = async (options) => {
  const bucket = new SlowBucket(30);
  const { url, environment } = await bucket.facts();
  Object.assign(process.env, environment);
  const rows = await drainRows(options, 'tiered', ['--tier-url', url, '--tier-local-bytes', '32MiB']);
  const { gets } = await bucket.facts();
  bucket.end();
  return [...rows, row('reads from the bucket in both drains', gets)];
};
