/**
 * Case r: the cost of three brokers that share a log. A broker that runs alone and a cluster do the same work in turns: 100 messages per
 * push to one of 1,000 partitions, then everything is popped and acked. Requests are the same in number and size. Beside them, JetStream and Kafka store and
 * hand over as many messages with what they have for it.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type BenchOptions, chosen } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { type Contender, ContenderFigures } from '../support/contender.ts';
import { jetStreamContender } from '../support/jet-stream-contender.ts';
import { kafkaContender, kafkaLibs } from '../support/kafka-contender.ts';
import { type LaneLoad, laneRounds } from '../support/lane-rounds.ts';
import { OrderWatch } from '../support/load.ts';
import type { CaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

const itemsPerPush = 100;
const popPartitions = 10;
/** The first round warms everything up, and does not count. */
const rounds = 4;

/** `replicas` is also its number of machines. */
interface System {
  readonly replicas: number;
  start(folder: string): Promise<Contender>;
}

function systemsOf(options: BenchOptions, load: LaneLoad, watch: OrderWatch): Record<string, System> {
  const alone = async (): Promise<Contender> => {
    const broker = await BenchBroker.start(options);
    return {
      name: 'LaneMQ R1',
      processes: { broker: [broker.pid] },
      round: await laneRounds(broker.port, load, new OrderWatch(load.partitions)),
      end: () => broker.end(),
    };
  };
  const three = async (folder: string): Promise<Contender> => {
    const brokers = await BenchCluster.start(options, folder);
    return {
      name: 'LaneMQ R3',
      processes: {
        owner: [brokers.owner.pid],
        'first follower': [brokers.followers[0].pid],
        'second follower': [brokers.followers[1].pid],
        'NATS servers': brokers.nats.pids,
      },
      round: await laneRounds(brokers.owner.port, load, watch),
      end: () => brokers.end(),
    };
  };
  return {
    'LaneMQ R1': { replicas: 1, start: alone },
    'LaneMQ R3': { replicas: 3, start: three },
    'JetStream R1': { replicas: 1, start: (folder) => jetStreamContender(folder, load, 1) },
    'JetStream R3': { replicas: 3, start: (folder) => jetStreamContender(folder, load, 3) },
    'Kafka R1 synced': { replicas: 1, start: (folder) => kafkaContender(folder, load, 1, 'synced') },
    'Kafka R3 synced': { replicas: 3, start: (folder) => kafkaContender(folder, load, 3, 'synced') },
    'Kafka R3 defaults': { replicas: 3, start: (folder) => kafkaContender(folder, load, 3, 'defaults') },
  };
}

export const cluster: BenchCase = {
  id: 'r',
  async run(options: BenchOptions): Promise<CaseFigures> {
    const load: LaneLoad = {
      partitions: options.partitions ?? 1000,
      connections: options.connections ?? 8,
      messages: options.messages ?? 200_000,
      payloadBytes: options.payloadBytes,
      itemsPerPush,
      isScattered: false,
      popPartitions,
      isBinary: !options.withJson,
      hasOrders: true,
    };
    const folder = mkdtempSync(join(options.folder, 'cluster-'));
    const watch = new OrderWatch(load.partitions);
    const systems = systemsOf(options, load, watch);
    const all = new Map<string, ContenderFigures>();
    for (const name of chosen(Object.keys(systems), options.only)) {
      if (name.startsWith('Kafka') && kafkaLibs === '') continue;
      all.set(name, new ContenderFigures(await systems[name].start(mkdtempSync(join(folder, 'system-')))));
    }
    for (let round = 0; round < rounds; round++) for (const one of all.values()) await one.round(round > 0);
    for (const { contender } of all.values()) await contender.end();
    rmSync(folder, { recursive: true });

    const aloneUs = all.get('LaneMQ R1')?.cpuPerMessage.get('broker');
    const three = all.get('LaneMQ R3');
    const facts: Record<string, number> = three ? { 'order violations': watch.violations } : {};
    if (three && aloneUs !== undefined) {
      const { 'NATS servers': nats, ...ofBrokers } = Object.fromEntries(three.cpuPerMessage);
      const together = Object.values(ofBrokers).reduce((sum, us) => sum + us, 0);
      facts['CPU of the three brokers together, by that of one broker'] = together / aloneUs;
      facts['the same with the NATS servers'] = (together + nats) / aloneUs;
    }
    return {
      name: 'r',
      question: 'the same work by one broker and by a cluster of three',
      shape: {
        ...load,
        ...(kafkaLibs === '' && { Kafka: 'left out, because KAFKA_LIBS names no folder with its jars' }),
      },
      phases: [],
      table: [...all].flatMap(([name, one]) => rowsOf(one, systems[name].replicas, aloneUs)),
      facts,
    };
  },
};

/** A row for each group of processes; the first also tells how fast messages were stored, and what each machine wrote. */
function rowsOf(one: ContenderFigures, machines: number, aloneUs?: number): Record<string, string | number>[] {
  return [...one.cpuPerMessage].map(([name, us], i) => ({
    who: `${one.contender.name}: ${name}`,
    'CPU µs/msg': us,
    'by one broker': aloneUs === undefined ? '' : us / aloneUs,
    'disk bytes/msg': i === 0 ? Math.round(one.writtenBytesPerMessage / machines) : '',
    'pushed msg/s': i === 0 ? Math.round(one.pushedPerSecond) : '',
    'push p50 ms': i === 0 ? (one.pushMs('p50Ms') ?? '') : '',
    'push p99 ms': i === 0 ? (one.pushMs('p99Ms') ?? '') : '',
  }));
}
