/**
 * A backlog of order events in interleaved partitions, written and drained with the SDK's defaults. It is drained once
 * packing has caught up: by one group from the page cache, and by another after a restart with the cache evicted.
 */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import { systems } from '../application/systems.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { type OrderEvent, orderEvent } from '../support/order-events.ts';
import { processUsage } from '../support/process-usage.ts';
import { hasRedis, RedisServer } from '../support/redis-server.ts';
import type { BenchCase } from './case.ts';

type Row = Record<string, number | string>;

const sizes = [400_000, 4_000_000];
const pushesInFlight = 512;
const concurrency = 32;
const packingMsMax = 600_000;

export const backlog: BenchCase = {
  id: 'backlog',
  async run(options) {
    const partitions = options.partitions ?? 20_000;
    const counts = options.messages === null ? sizes : [options.messages];
    const table: Row[] = [];
    for (const messages of counts) table.push(...(await laneRows(options, messages, partitions)));
    const hasBull = hasRedis && (options.only.length === 0 || options.only.includes('BullMQ'));
    if (hasBull) table.push(...(await bullRows(options, counts[0], partitions)));
    return {
      name: 'backlog',
      question: 'writing and draining a backlog of order events through the public clients',
      shape: { partitions, pushesInFlight, concurrency },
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

async function laneRows(options: BenchOptions, messages: number, partitions: number): Promise<Row[]> {
  const broker = await BenchBroker.start(options);
  const folder = join(broker.dataFolder, 'segments');
  const files = (suffix: string): string[] =>
    readdirSync(folder).flatMap((name) => (name.endsWith(suffix) ? [join(folder, name)] : []));
  const phase = async (name: string, work: (client: LaneClient) => Promise<void>): Promise<Row> => {
    const client = new LaneClient(broker.url);
    const reads = async (): Promise<number> => (await broker.metrics()).get('coldReads') ?? 0;
    const before = await reads();
    const row = await measure({ system: 'LaneMQ', phase: name }, broker.pid, messages, () => work(client));
    await client.close();
    return { ...row, 'reads/msg': ((await reads()) - before) / messages };
  };
  const drain = (group: string) => async (client: LaneClient) => {
    const stop = new AbortController();
    const last = new Float64Array(partitions).fill(-1);
    let handled = 0;
    const workers = client.queue<OrderEvent>('orders').group(group).subscriptionMode('all').concurrency(concurrency);
    const handle = ({ data: { number }, offset }: { data: OrderEvent; offset: number }): void => {
      if (offset !== ++last[number % partitions]) throw new Error(`message ${number} is out of order`);
      if (++handled === messages) stop.abort();
    };
    await workers.each().consume(handle, { signal: stop.signal });
  };
  const written = await phase('write', async (client) => {
    const queue = client.queue<OrderEvent>('orders');
    await write(messages, (number) => queue.partition(`customer-${number % partitions}`).push(orderEvent(number)));
  });
  const packed = await phase('finish packing', async () => {
    for (const endMs = performance.now() + packingMsMax; files('.seg').length > 1; await sleep(100)) {
      if (performance.now() > endMs) throw new Error('packing does not catch up');
    }
  });
  // A pack's header has its number of blocks, and each block is one message here.
  const blocks = files('.pack').reduce((sum, path) => sum + readFileSync(path).readUInt32LE(120), 0);
  packed['pack bytes/msg'] = files('.pack').reduce((sum, path) => sum + statSync(path).size, 0) / blocks;
  const warm = await phase('drain, warm', drain('warm'));
  await broker.restart('stop');
  for (const path of files('')) execFileSync('dd', [`if=${path}`, 'iflag=nocache', 'count=0', 'status=none']);
  const cold = await phase('drain, page cache evicted', drain('cold'));
  await broker.end();
  return [written, packed, warm, cold];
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
    await new Promise<void>((resolve) => {
      stop = queue.consume(concurrency, () => {
        if (++handled === messages) resolve();
      });
    });
    await stop();
  });
  await queue.close();
  await redis.end();
  rmSync(folder, { recursive: true });
  return [written, drained];
}
