/** Three event stores with the same calls. Each syncs every write, and returns parsed events. */
import { mkdtemp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { LaneClient } from '@lanemq/client';
import { jetstream, jetstreamManager } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import pg from 'pg';
import { Postgres } from '../../scripts/lib/postgres.ts';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from './bench-broker.ts';
import { NatsServers } from './nats-servers.ts';

export interface EventStore {
  /** Appends an event to an entity that has at least `eventsMin`. Without `isCached`, it reads all of those first. */
  execute(entity: string, event: object, eventsMin: number, isCached: boolean): Promise<unknown>;
  /** Brings the entity's cached state up to date. */
  load(entity: string): Promise<unknown>;
  end(): Promise<void>;
}

interface Order {
  readonly events: number;
}

const initial: Order = { events: 0 };
const evolve = ({ events }: Order, _event: unknown): Order => ({ events: events + 1 });

function decide({ events }: Order, event: object, eventsMin: number): object[] {
  if (events < eventsMin) throw new Error(`an entity has only ${events} events`);
  return [event];
}

export function laneMqStore(client: LaneClient, end = async (): Promise<void> => {}): EventStore {
  const [cached, uncached] = [Number.MAX_SAFE_INTEGER, 0].map((cacheSize) =>
    client.queue('orders').entities({ initial, evolve, cacheSize }),
  );
  return {
    execute: (entity, event, eventsMin, isCached) =>
      (isCached ? cached : uncached).execute(entity, (order) => decide(order, event, eventsMin)),
    load: (entity) => cached.load(entity),
    end: () => client.close().then(end),
  };
}

async function laneMq(options: BenchOptions): Promise<EventStore> {
  const broker = await BenchBroker.start(options);
  const client = new LaneClient({ url: broker.url });
  await client.queue('orders').configure({ kind: 'history' });
  return laneMqStore(client, () => broker.end());
}

interface Streams {
  /** `version` is what the next append must expect. */
  read(entity: string): Promise<{ readonly events: readonly unknown[]; readonly version: number }>;
  /** Returns the new version. Throws if the entity has another one than `version`. */
  append(entity: string, version: number, event: object): Promise<number>;
  end(): Promise<void>;
}

/** Gives a peer the cache that `entities` has: a command on a cached state is one conditional append. */
function withStates({ read, append, end }: Streams): EventStore {
  const cache = new Map<string, { readonly state: Order; readonly version: number }>();
  const rebuild = async (entity: string) => {
    const { events, version } = await read(entity);
    return { state: events.reduce(evolve, initial), version };
  };
  return {
    async execute(entity, event, eventsMin, isCached) {
      const known = eventsMin === 0 ? { state: initial, version: 0 } : isCached && cache.get(entity);
      const { state, version } = known || (await rebuild(entity));
      const next = await append(entity, version, decide(state, event, eventsMin)[0]);
      if (isCached) cache.set(entity, { state: evolve(state, event), version: next });
    },
    load: async (entity) => cache.set(entity, await rebuild(entity)),
    end,
  };
}

async function postgres({ connections }: BenchOptions): Promise<EventStore> {
  const server = await Postgres.start(['fsync=on', 'synchronous_commit=on']);
  const pool = new pg.Pool({ connectionString: server.url(), max: connections ?? 32, idleTimeoutMillis: 0 });
  await pool.query('create table events (stream text, version int, data json not null, primary key (stream, version))');
  const select = 'select version, data from events where stream = $1 order by version';
  return withStates({
    async read(entity) {
      const { rows } = await pool.query({ name: 'read', text: select, values: [entity] });
      return { events: rows, version: rows.length };
    },
    async append(entity, version, event) {
      await pool.query({
        name: 'append',
        text: 'insert into events values ($1, $2, $3)',
        values: [entity, version, event],
      });
      return version + 1;
    },
    end: () => pool.end().then(() => server.dispose()),
  });
}

/** One replica and a subject per entity. A batched direct get reads a subject with one request, and needs no consumer. */
async function jetStream({ folder }: BenchOptions): Promise<EventStore> {
  const own = await mkdtemp(join(folder, 'nats-'));
  const server = await NatsServers.single(own);
  const connection = await connect({ servers: [...server.addresses] });
  const manager = await jetstreamManager(connection);
  await manager.streams.add({ name: 'orders', subjects: ['orders.*'], allow_direct: true });
  const client = jetstream(connection);
  return withStates({
    async read(entity) {
      const events: unknown[] = [];
      let version = 0;
      const request = { seq: 1, next_by_subj: `orders.${entity}`, batch: 1000 };
      for await (const message of await manager.direct.getBatch('orders', request)) {
        events.push(message.json());
        version = message.seq;
      }
      return { events, version };
    },
    async append(entity, lastSubjectSequence, event) {
      return (
        await client.publish(`orders.${entity}`, JSON.stringify(event), {
          expect: { lastSubjectSequence },
          timeout: 60_000,
        })
      ).seq;
    },
    async end() {
      await connection.close();
      await server.end();
      await rm(own, { recursive: true });
    },
  });
}

export const eventStores: Readonly<Record<string, (options: BenchOptions) => Promise<EventStore>>> = {
  LaneMQ: laneMq,
  PostgreSQL: postgres,
  JetStream: jetStream,
};
