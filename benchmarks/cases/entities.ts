/** Event sourcing: a command has its entity's state in a cache or reads it, and appends one event at the expected offset. The systems take turns. */
import { LaneClient } from '@lanemq/client';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { type EventStore, eventStores, laneMqStore } from '../support/event-stores.ts';
import { orderText } from '../support/order-events.ts';
import { evictPageCache, processUsage } from '../support/process-usage.ts';
import type { BenchCase } from './case.ts';

type Row = Record<string, string | number>;

const eventsPerEntity = 10;
const rounds = 5;
const longHistory = 1_000_000;

const median = (values: readonly number[]): number => values.toSorted((a, b) => a - b)[values.length >> 1];

/** Calls `work` with the numbers below `count`, and returns the calls per second. */
async function rateOf(count: number, inFlight: number, work: (index: number) => Promise<unknown>): Promise<number> {
  const startMs = performance.now();
  let next = 0;
  const loop = async (): Promise<void> => {
    while (next < count) await work(next++);
  };
  await Promise.all(Array.from({ length: inFlight }, loop));
  return (1000 * count) / (performance.now() - startMs);
}

/** Every command goes to another entity than those before it, in a scattered order, so histories grow evenly. */
class Workload {
  readonly store: EventStore;
  readonly #entities: number;
  readonly #events: readonly object[];
  #commands = 0;

  constructor(store: EventStore, { partitions, payloadBytes }: BenchOptions) {
    this.store = store;
    this.#entities = partitions ?? 20_000;
    this.#events = Array.from({ length: 1000 }, () => JSON.parse(orderText(payloadBytes)));
  }

  /** The events of an entity are written at different times, as in a real history. */
  async fill(): Promise<void> {
    for (let event = 0; event < eventsPerEntity; event++)
      await rateOf(this.#entities, 256, (index) =>
        this.store.execute(`order-${index}`, this.#event(index), event, true),
      );
  }

  async loadAll(): Promise<void> {
    await rateOf(this.#entities, 64, (index) => this.store.load(`order-${index}`));
  }

  run(commands: number, inFlight: number, isCached = false): Promise<number> {
    return rateOf(commands, inFlight, (index) => {
      const entity = `order-${(this.#commands++ * 7919) % this.#entities}`;
      return this.store.execute(entity, this.#event(index), eventsPerEntity, isCached);
    });
  }

  #event(index: number): object {
    return this.#events[index % this.#events.length];
  }
}

async function commands(options: BenchOptions): Promise<Row[]> {
  const workloads = new Map<string, Workload>();
  const table: Row[] = [];
  try {
    for (const name of chosen(Object.keys(eventStores), options.only)) {
      workloads.set(name, new Workload(await eventStores[name](options), options));
      await workloads.get(name)?.fill();
    }
    for (const [isCached, inFlight] of [
      [false, 64],
      [false, 1],
      [true, 64],
      [true, 1],
    ] as const) {
      const count = (options.messages ?? 8000) / (inFlight === 1 ? 4 : 1);
      if (isCached) for (const workload of workloads.values()) await workload.loadAll();
      const rates = new Map(Array.from(workloads.keys(), (name) => [name, [] as number[]]));
      // The first round warms up.
      for (let round = 0; round <= rounds; round++)
        for (const [name, workload] of workloads) rates.get(name)?.push(await workload.run(count, inFlight, isCached));
      const medians = Object.fromEntries(Array.from(rates, ([name, each]) => [name, median(each.slice(1))]));
      const { LaneMQ, ...peers } = medians;
      table.push({
        entity: isCached ? 'cached' : 'read',
        'in flight': inFlight,
        ...medians,
        '× faster peer': LaneMQ / Math.max(...Object.values(peers)),
      });
    }
  } finally {
    for (const { store } of workloads.values()) await store.end();
  }
  return table;
}

/** Entities that no cache holds, and the end of a long history beside that of a short one. */
async function reads(options: BenchOptions): Promise<Record<string, number>> {
  const broker = await BenchBroker.start(options);
  const connect = (): LaneClient => new LaneClient({ url: broker.url });
  try {
    let client = connect();
    await client.queue('orders').configure({ kind: 'history' });
    const fresh = new Workload(laneMqStore(client), options);
    await fresh.fill();
    const batch = Array.from({ length: 1000 }, () => ({ value: JSON.parse(orderText(options.payloadBytes)) }));
    await rateOf(longHistory / batch.length, 4, () => client.queue('orders').partition('long').pushMany(batch));
    await client.close();
    await broker.restart('stop');
    client = connect();
    const stored = new Workload(laneMqStore(client), options);
    const facts: Record<string, number> = {};
    for (const [inFlight, count] of [
      [64, 8000],
      [1, 1000],
    ]) {
      evictPageCache(broker.dataFolder);
      facts[`commands per second from disk, ${inFlight} in flight`] = await stored.run(count, inFlight);
    }
    const newest = (name: string): Promise<number> =>
      rateOf(5000, 1, () => client.queue('orders').fetch(name, { last: eventsPerEntity }));
    await newest('order-1');
    const { cpuUs } = processUsage(broker.pid);
    const short = await newest('order-1');
    facts['broker CPU µs of a lone fetch'] = (processUsage(broker.pid).cpuUs - cpuUs) / 5000;
    facts['rate of last: 10 in a million records, against ten'] = (await newest('long')) / short;
    await client.close();
    return facts;
  } finally {
    await broker.end();
  }
}

export const entities: BenchCase = {
  id: 'entities',
  async run(options) {
    return {
      name: 'entities',
      question: 'commands per second that append to a cached or a read entity at the expected offset (medians)',
      shape: {
        entities: options.partitions ?? 20_000,
        events: eventsPerEntity,
        payloadBytes: options.payloadBytes,
        rounds,
      },
      phases: [],
      table: await commands(options),
      facts: options.only.length === 0 ? await reads(options) : {},
    };
  },
};
