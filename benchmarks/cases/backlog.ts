/**
 * A backlog of order events, drained with the SDK's defaults once packing has caught up.
 *
 *   interleaved  single pushes to the partitions in turn; drained from the page cache, with `batch(1)`, and after a restart
 *                with the cache evicted
 *   random       two messages in each of many partitions, which become ready in random order
 */
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { systems } from '../application/systems.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { concurrency, drain, type Orders } from '../support/order-drain.ts';
import { type OrderEvent, orderEvent } from '../support/order-events.ts';
import { evictPageCache, processUsage } from '../support/process-usage.ts';
import { hasRedis, RedisServer } from '../support/redis-server.ts';
import type { BenchCase } from './case.ts';

type Row = Record<string, number | string>;

const sizes = [400_000, 4_000_000];
const randomPartitions = 600_000;
const pushesInFlight = 512;
const itemsPerPush = 1000;
/** The drain with `batch(1)` stops after so many messages. */
const singlesMax = 40_000;
const packingMsMax = 600_000;

export const backlog: BenchCase = {
  id: 'backlog',
  async run(options) {
    const { only, baseline } = options;
    const partitions = options.partitions ?? 20_000;
    const counts = options.messages === null ? sizes : [options.messages];
    const isChosen = (name: string): boolean => only.length === 0 || only.includes(name);
    const table: Row[] = [];
    for (const build of baseline === null ? [null] : [null, baseline]) {
      for (const messages of isChosen('interleaved') ? counts : []) {
        table.push(...(await interleavedRows(await LaneRun.start(options, build), messages, partitions)));
      }
      if (!isChosen('random')) continue;
      table.push(...(await randomRows(await LaneRun.start(options, build), options.partitions ?? randomPartitions)));
    }
    if (only.includes('BullMQ') && !hasRedis) throw new Error('BullMQ needs redis-server on the PATH');
    if (hasRedis && isChosen('BullMQ')) table.push(...(await bullRows(options, counts[0], partitions)));
    return {
      name: 'backlog',
      question: 'writing and draining a backlog of order events through the public clients',
      shape: { partitions, pushesInFlight, concurrency, singlesMax },
      phases: [],
      table,
      facts: {},
    };
  },
};

async function write(messages: number, push: (number: number) => PromiseLike<unknown>): Promise<void> {
  let next = 0;
  const loop = async (): Promise<void> => {
    while (next < messages) await push(next++);
  };
  await Promise.all(Array.from({ length: pushesInFlight }, loop));
}

async function measure(row: Row, pid: number, messages: number, work: () => Promise<void>): Promise<Row> {
  const deviceBytes = (): number => Number(/^read_bytes: (\d+)/m.exec(readFileSync(`/proc/${pid}/io`, 'latin1'))?.[1]);
  const [cpuUs, bytes, beganMs] = [processUsage(pid).cpuUs, deviceBytes(), performance.now()];
  await work();
  return {
    ...row,
    messages,
    'msg/s': Math.round(messages / ((performance.now() - beganMs) / 1000)),
    'server CPU µs/msg': (processUsage(pid).cpuUs - cpuUs) / messages,
    'device bytes read/msg': (deviceBytes() - bytes) / messages,
    'reads/msg': '',
    'pack bytes/msg': '',
  };
}

/** One broker, and the rows of its phases. */
class LaneRun {
  readonly broker: BenchBroker;
  readonly #rows: Row[] = [];
  readonly #isBaseline: boolean;

  /** @param baseline another built checkout, which is not expected to pack */
  static async start(options: BenchOptions, baseline: string | null): Promise<LaneRun> {
    const entry = baseline === null ? {} : { entry: resolve(baseline, 'packages/broker/bin/lanemq.js') };
    return new LaneRun(await BenchBroker.start({ ...options, ...entry }), baseline !== null);
  }

  private constructor(broker: BenchBroker, isBaseline: boolean) {
    this.broker = broker;
    this.#isBaseline = isBaseline;
  }

  files(suffix: string): string[] {
    const folder = join(this.broker.dataFolder, 'segments');
    return readdirSync(folder).flatMap((name) => (name.endsWith(suffix) ? [join(folder, name)] : []));
  }

  async use(work: (queue: Orders) => Promise<void>): Promise<void> {
    const client = new LaneClient(this.broker.url);
    await work(client.queue<OrderEvent>('orders'));
    await client.close();
  }

  async phase(phase: string, messages: number, work: (queue: Orders) => Promise<void>): Promise<Row> {
    const reads = async (): Promise<number> => (await this.broker.metrics()).get('coldReads') ?? 0;
    const before = await reads();
    const system = this.#isBaseline ? 'baseline' : 'LaneMQ';
    const row = await measure({ system, phase }, this.broker.pid, messages, () => this.use(work));
    row['reads/msg'] = ((await reads()) - before) / messages;
    this.#rows.push(row);
    return row;
  }

  /** @param consumed segments that are not a backlog, and are packed much later */
  async finishPacking(messages: number, consumed: readonly string[] = []): Promise<void> {
    if (this.#isBaseline) return;
    const row = await this.phase('finish packing', messages, async () => {
      const endMs = performance.now() + packingMsMax;
      while (this.files('.seg').filter((path) => !consumed.includes(path)).length > 1) {
        if (performance.now() > endMs) throw new Error('packing does not catch up');
        await sleep(100);
      }
    });
    // A pack's header has its number of blocks, and each block is one message here.
    const packs = this.files('.pack');
    const blocks = packs.reduce((sum, path) => sum + readFileSync(path).readUInt32LE(120), 0);
    if (blocks > 0) row['pack bytes/msg'] = packs.reduce((sum, path) => sum + statSync(path).size, 0) / blocks;
  }

  async end(): Promise<Row[]> {
    await this.broker.end();
    return this.#rows;
  }
}

async function interleavedRows(run: LaneRun, messages: number, partitions: number): Promise<Row[]> {
  await run.phase('write', messages, (queue) =>
    write(messages, (number) => queue.partition(`customer-${number % partitions}`).push(orderEvent(number))),
  );
  await run.finishPacking(messages);
  await run.phase('drain, warm', messages, (queue) => drain(queue.group('warm'), messages, partitions));
  const singles = Math.min(messages, singlesMax);
  await run.phase('drain, batch 1', singles, (queue) => drain(queue.group('single').batch(1), singles, partitions));
  await run.broker.restart('stop');
  evictPageCache(run.broker.dataFolder);
  await run.phase('drain, page cache evicted', messages, (queue) => drain(queue.group('cold'), messages, partitions));
  return run.end();
}

async function randomRows(run: LaneRun, partitions: number): Promise<Row[]> {
  const order = Int32Array.from({ length: partitions }, (_, i) => i);
  const pushRound = async (queue: Orders, round: number): Promise<void> => {
    for (let from = 0; from < partitions; from += itemsPerPush) {
      const items = Array.from(order.subarray(from, from + itemsPerPush), (customer) => ({
        partition: `customer-${customer}`,
        value: orderEvent(round * partitions + customer),
      }));
      await queue.pushMany(items);
    }
  };
  // New partitions become ready in the order of their creation, so the group consumes a first message in each.
  await run.use(async (queue) => {
    await pushRound(queue, 0);
    const first = queue.group('workers').subscriptionMode('all').batch(itemsPerPush).partitions(64).commitOnDelivery();
    for (let left = partitions; left > 0;) left -= (await first.pop()).length;
  });
  const consumed = run.files('.seg');
  for (const round of [1, 2]) {
    for (let i = partitions - 1; i > 0; i--) {
      const other = Math.floor(Math.random() * (i + 1));
      [order[i], order[other]] = [order[other], order[i]];
    }
    await run.use((queue) => pushRound(queue, round));
  }
  const messages = 2 * partitions;
  await run.finishPacking(messages, consumed);
  await run.phase(`drain, ${partitions} partitions in random order`, messages, (queue) =>
    drain(queue.group('workers'), messages, partitions, 1),
  );
  return run.end();
}

async function bullRows(options: BenchOptions, messages: number, partitions: number): Promise<Row[]> {
  const folder = mkdtempSync(join(options.folder, 'redis-'));
  const redis = await RedisServer.start(folder);
  const queue = await systems.BullMQ(redis.port, 'orders');
  const written = await measure({ system: 'BullMQ', phase: 'write' }, redis.pid, messages, () =>
    write(messages, (number) =>
      queue.push(`customer-${number % partitions}`, { sentAtMs: 0, text: '', ...orderEvent(number) }),
    ),
  );
  const drained = await measure({ system: 'BullMQ', phase: 'drain, in memory' }, redis.pid, messages, async () => {
    let handled = 0;
    let stop = async (): Promise<void> => undefined;
    await new Promise<void>((done) => {
      stop = queue.consume(concurrency, () => {
        if (++handled === messages) done();
      });
    });
    await stop();
  });
  await queue.close();
  await redis.end();
  rmSync(folder, { recursive: true });
  return [written, drained];
}
