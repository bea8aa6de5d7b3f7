/** Reads a history of many entities in the order of its commits, and parses every event. The systems take turns. */
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import type { FeedResponse } from '@lanemq/protocol';
import pg from 'pg';
import { Postgres } from '../../scripts/lib/postgres.ts';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { orderText } from '../support/order-events.ts';
import { processUsage } from '../support/process-usage.ts';
import { startQueen } from '../support/queen-servers.ts';
import type { BenchCase } from './case.ts';

const eventsPerWrite = 500;
const pageEvents = 1000;
/** A longer history is read once. */
const repeatedEventsMax = 2_000_000;
const packingMsMax = 600_000;

interface Event {
  readonly entity: string;
  readonly json: string;
}

interface History {
  /** Absent for a server of several processes. */
  readonly pid?: number;
  append(events: readonly Event[]): Promise<unknown>;
  /** Runs after the last append. */
  settle(): Promise<unknown>;
  /** Yields the size of each page. The next page is requested before the last is yielded. */
  pages(): AsyncIterable<number>;
  end(): Promise<void>;
}

async function post<Body>(url: string, body: string): Promise<Body> {
  const response = await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
  if (!response.ok) throw new Error(`${url}: ${response.status} ${await response.text()}`);
  return (await response.json()) as Body;
}

function push(url: string, events: readonly Event[]): Promise<unknown> {
  const items = events.map(({ entity, json }) => `{"queue":"orders","partition":"${entity}","payload":${json}}`);
  return post(`${url}/api/v1/push`, `{"items":[${items.join()}]}`);
}

async function laneMq(options: BenchOptions): Promise<History> {
  // What fits into the cache of new messages is read from memory, and packed only after five minutes.
  const broker = await BenchBroker.start({ ...options, brokerArgs: ['--tail-bytes', '32MiB', ...options.brokerArgs] });
  const client = new LaneClient({ url: broker.url });
  // A backlog is packed at once.
  await client.queue('orders').group('late').subscriptionMode('all').wait(false).pop();
  const segments = (): number =>
    readdirSync(broker.dataFolder, { recursive: true }).filter((name) => String(name).endsWith('.seg')).length;
  return {
    pid: broker.pid,
    append: (events) => push(broker.url, events),
    async settle() {
      for (const endMs = performance.now() + packingMsMax; segments() > 1; await delay(200))
        if (performance.now() > endMs) throw new Error('packing does not catch up');
    },
    async *pages() {
      for await (const { entries } of client.feed({ queues: ['orders'], follow: false })) yield entries.length;
    },
    end: () => client.close().then(() => broker.end()),
  };
}

async function queenMq({ queen, folder }: BenchOptions): Promise<History> {
  const own = mkdtempSync(join(folder, 'queen-'));
  const { url, pids, end } = await startQueen(queen as string, own, 1);
  const read = (from: string | number): Promise<FeedResponse> =>
    post(`${url}/api/v1/feed`, JSON.stringify({ queues: ['orders'], from }));
  return {
    pid: pids[0],
    append: (events) => push(url, events),
    settle: () => delay(5000),
    async *pages() {
      for (let next: Promise<FeedResponse> | null = read('earliest'); next !== null;) {
        const page: FeedResponse = await next;
        next = page.caughtUp ? null : read(page.next);
        yield page.entries.length;
      }
    },
    end: () => end().then(() => rmSync(own, { recursive: true })),
  };
}

async function postgres(): Promise<History> {
  const server = await Postgres.start();
  const db = new pg.Client({ connectionString: server.url() });
  await db.connect();
  await db.query(`create table events (position bigserial primary key, id uuid not null default gen_random_uuid(),
    stream text not null, at timestamptz not null default now(), data json not null)`);
  const text = `select position, id, stream, at::text, data from events where position > $1 order by position limit ${pageEvents}`;
  const read = (after: string) => db.query<{ position: string }>({ name: 'page', text, values: [after] });
  return {
    append: (events) =>
      db.query('insert into events (stream, data) select * from unnest($1::text[], $2::json[])', [
        events.map(({ entity }) => entity),
        events.map(({ json }) => json),
      ]),
    settle: () => db.query('vacuum analyze events'),
    async *pages() {
      for (let { rows } = await read('0'); rows.length > 0;) {
        const next = read(rows[rows.length - 1].position);
        yield rows.length;
        ({ rows } = await next);
      }
    },
    end: () => db.end().then(() => server.dispose()),
  };
}

/** One pass. The memory is the largest in each half of it. */
async function measure({ pid, pages }: History, events: number): Promise<Record<string, number>> {
  const usage = (): { cpuUs: number; rssBytes: number } =>
    pid === undefined ? { cpuUs: Number.NaN, rssBytes: Number.NaN } : processUsage(pid);
  const [startMs, { cpuUs }, client] = [performance.now(), usage(), process.cpuUsage()];
  const [server, reader] = [
    [0, 0],
    [0, 0],
  ];
  let count = 0;
  for await (const size of pages()) {
    const half = count < events / 2 ? 0 : 1;
    if (count % (20 * pageEvents) < size) {
      server[half] = Math.max(server[half], usage().rssBytes / 1e6);
      reader[half] = Math.max(reader[half], process.memoryUsage.rss() / 1e6);
    }
    count += size;
  }
  if (count !== events) throw new Error(`${count} of ${events} events were read`);
  const { user, system } = process.cpuUsage(client);
  return {
    'events/s': (1000 * events) / (performance.now() - startMs),
    'server µs/event': (usage().cpuUs - cpuUs) / events,
    'client µs/event': (user + system) / events,
    'server MB, first half': server[0],
    'server MB, second half': server[1],
    'client MB, first half': reader[0],
    'client MB, second half': reader[1],
  };
}

export const feed: BenchCase = {
  id: 'feed',
  async run(options) {
    const { payloadBytes, queen, only } = options;
    const [events, entities] = [options.messages ?? 2_000_000, options.partitions ?? 20_000];
    const rounds = events > repeatedEventsMax ? 1 : 3;
    const systems: Record<string, (options: BenchOptions) => Promise<History>> = {
      LaneMQ: laneMq,
      PostgreSQL: postgres,
      ...(queen !== null && { 'Queen MQ': queenMq }),
    };
    const texts = Array.from({ length: 100_003 }, () => orderText(payloadBytes));
    const eventAt = (n: number): Event => ({ entity: `order-${(n * 7919) % entities}`, json: texts[n % texts.length] });
    const histories = new Map<string, History>();
    const passes = new Map<string, Record<string, number>[]>();
    try {
      for (const name of chosen(Object.keys(systems), only)) {
        const history = histories.getOrInsert(name, await systems[name](options));
        for (let n = 0; n < events; n += eventsPerWrite)
          await history.append(Array.from({ length: Math.min(eventsPerWrite, events - n) }, (_, i) => eventAt(n + i)));
        await history.settle();
      }
      for (let round = 0; round < rounds; round++)
        for (const [name, history] of histories) passes.getOrInsert(name, []).push(await measure(history, events));
    } finally {
      for (const history of histories.values()) await history.end();
    }
    const table = Array.from(passes, ([system, each]) => ({
      system,
      ...each.toSorted((a, b) => a['events/s'] - b['events/s'])[rounds >> 1],
    }));
    return {
      name: 'feed',
      question: 'events per second that one reader gets in the order of their commits (median pass)',
      shape: { events, entities, payloadBytes, rounds },
      phases: [],
      table,
      facts: {},
    };
  },
};
