/** The outbox beside a plain table and pg-boss, on one PostgreSQL server with default settings. */
import { execFileSync } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { LaneClient } from '@lanemq/client';
import pg from 'pg';
import { PgBoss } from 'pg-boss';
import { brokerEntry } from '../../scripts/lib/broker-child.ts';
import { Postgres } from '../../scripts/lib/postgres.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { atFixedRate } from '../support/fixed-rate.ts';
import { Latency } from '../support/latency.ts';
import { processUsage } from '../support/process-usage.ts';
import { type Service, startService } from '../support/service.ts';
import type { BenchCase } from './case.ts';

interface Stage {
  readonly options: BenchOptions;
  readonly pool: pg.Pool;
  readonly boss: PgBoss;
  readonly client: LaneClient;
  readonly text: string;
  readonly startRelay: () => Service;
}

type Facts = Record<string, number>;

const partitions = 10_000;
const rounds = 4;
const bossWorkers = 4;
const bossBatch = 2000;
const mib = 1024 ** 2;
const pushCall = 'select lanemq.push($1, $2, $3)';

/** Commits per second without a relay or worker: of the call alone, and beside an update in a transaction. */
async function commit({ options, pool, boss, text }: Stage): Promise<Facts> {
  await pool.query(`create table plain (id bigserial primary key, queue text, partition text, payload text);
    create table entities (id integer primary key, version integer);
    insert into entities select n, 0 from generate_series(0, ${partitions}) n`);
  await boss.createQueue('commit');
  const values = (id: number) => ['commit', `p${id}`, JSON.stringify({ text })];
  const systems: Record<string, (db: pg.PoolClient, id: number) => Promise<unknown>> = {
    insert: (db, id) => db.query('insert into plain (queue, partition, payload) values ($1, $2, $3)', values(id)),
    outbox: (db, id) => db.query(pushCall, values(id)),
    'pg-boss': (db) => boss.send('commit', { text }, { db: { executeSql: db.query.bind(db) } }),
  };
  const facts: Facts = {};
  for (const shape of ['alone', 'with an update']) {
    const rates: Facts = { insert: 0, outbox: 0, 'pg-boss': 0 };
    for (let round = 0; round < rounds; round++) {
      for (const [name, send] of Object.entries(systems)) {
        const endMs = performance.now() + (options.seconds * 1000) / rounds;
        const write = async (): Promise<void> => {
          const db = await pool.connect();
          for (; performance.now() < endMs; rates[name] += 1 / options.seconds) {
            const id = Math.floor(Math.random() * partitions);
            if (shape !== 'alone') await db.query(`begin; update entities set version = version + 1 where id = ${id}`);
            await send(db, id);
            if (shape !== 'alone') await db.query('commit');
          }
          db.release();
        };
        await Promise.all(Array.from({ length: options.connections ?? 8 }, write));
      }
    }
    facts[`commits/s, insert ${shape}`] = rates['insert'];
    for (const name of ['outbox', 'pg-boss']) facts[`${name} to insert, ${shape}`] = rates[name] / rates['insert'];
  }
  await pool.query('truncate lanemq.outbox');
  await boss.deleteAllJobs('commit');
  return facts;
}

/** pg-boss is stopped after six times `--seconds`, because a million jobs can take it very long. */
async function backlog({ options, pool, boss, text, startRelay }: Stage): Promise<Facts> {
  const messages = options.messages ?? 1_000_000;
  const fill = `select count(lanemq.push('backlog', 'p' || n % ${partitions}, $1)) from generate_series(1, $2) n`;
  await pool.query(fill, [JSON.stringify({ text }), messages]);
  await boss.createQueue('backlog');
  for (let left = messages; left > 0; left -= bossBatch) {
    await boss.insert(
      'backlog',
      Array.from({ length: Math.min(left, bossBatch) }, () => ({ data: { text } })),
    );
  }
  await pool.query('vacuum analyze');

  const [{ last }] = (await pool.query('select max(id) as last from lanemq.outbox')).rows;
  let startMs = performance.now();
  const relay = startRelay();
  while ((await pool.query('select from lanemq.outbox where id = $1', [last])).rowCount !== 0) await delay(20);
  const relayed = (messages * 1000) / (performance.now() - startMs);
  const peak = processUsage(relay.pid).rssPeakBytes / mib;
  await relay.stop();

  let done = 0;
  startMs = performance.now();
  const drain = async (): Promise<void> => {
    while (performance.now() - startMs < options.seconds * 6000) {
      const ids = (await boss.fetch('backlog', { batchSize: bossBatch })).map(({ id }) => id);
      if (ids.length === 0) return;
      await boss.complete('backlog', ids);
      done += ids.length;
    }
  };
  await Promise.all(Array.from({ length: bossWorkers }, drain));
  const drained = (done * 1000) / (performance.now() - startMs);
  return {
    'backlog, rows': messages,
    'relayed/s': relayed,
    'pg-boss drained/s': drained,
    'pg-boss drained, jobs': done,
    'relay to pg-boss': relayed / drained,
    'relay peak MB, backlog': peak,
  };
}

/** Latency counts from the scheduled start of the transaction. */
async function steady({ options, pool, client, text, startRelay }: Stage): Promise<Facts> {
  await pool.query('truncate lanemq.outbox');
  const relay = startRelay();
  const stop = new AbortController();
  let [latency, pushed, handled] = [new Latency(), 0, 0];
  const workers = client.queue<{ dueMs: number }>('steady').concurrency(32).each();
  const consuming = workers.consume(
    ({ data }) => {
      latency.record((performance.now() - data.dueMs) * 1000);
      handled++;
    },
    { signal: stop.signal },
  );
  const load = async (seconds: number): Promise<void> => {
    await atFixedRate(options.rate ?? 500, seconds, (_, dueMs) =>
      pool.query(pushCall, ['steady', `p${pushed++ % partitions}`, JSON.stringify({ dueMs, text })]),
    );
    while (handled < pushed) await Promise.race([delay(5), consuming]);
  };
  await load(3);
  latency = new Latency();
  const facts: Facts = {};
  for (let fifth = 1; fifth <= 5; fifth++) {
    await load(options.minutes * 12);
    const [{ bytes }] = (await pool.query(`select pg_total_relation_size('lanemq.outbox') as bytes`)).rows;
    facts[`table and index MB after ${fifth}/5`] = Number(bytes) / mib;
  }
  facts['commit to handler, p50 ms'] = latency.figures()?.p50Ms ?? Number.NaN;
  facts['commit to handler, p99 ms'] = latency.figures()?.p99Ms ?? Number.NaN;
  facts['relay peak MB, steady'] = processUsage(relay.pid).rssPeakBytes / mib;
  stop.abort();
  await Promise.all([consuming, relay.stop()]);
  return facts;
}

export const outbox: BenchCase = {
  id: 'outbox',
  async run(options) {
    const [server, broker] = await Promise.all([Postgres.start(), BenchBroker.start(options)]);
    const pool = new pg.Pool({ connectionString: server.url(), max: options.connections ?? 8 });
    await pool.query(execFileSync(process.execPath, [brokerEntry, 'outbox', 'schema'], { encoding: 'utf8' }));
    const boss = await new PgBoss({ connectionString: server.url(), supervise: false, schedule: false }).start();
    const client = new LaneClient({ url: broker.url, handleSignals: false, logger: null });
    const startRelay = () => startService(['outbox', 'relay', '--url', broker.url, '--database-url', server.url()]);
    const stage = { options, pool, boss, client, text: 'x'.repeat(options.payloadBytes), startRelay };
    const facts: Facts = {};
    for (const [name, workload] of Object.entries({ steady, commit, backlog })) {
      if (options.only.length === 0 || options.only.includes(name)) Object.assign(facts, await workload(stage));
    }
    await Promise.all([boss.stop(), pool.end(), client.close()]);
    await Promise.all([server.dispose(), broker.end()]);
    return {
      name: 'outbox',
      question: 'cost to the application, drain rate and latency',
      shape: { partitions, payloadBytes: options.payloadBytes, minutes: options.minutes },
      phases: [],
      facts,
    };
  },
};
