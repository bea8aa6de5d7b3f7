/**
 * Case r: the cost of three brokers that share a log. A broker that runs alone and a cluster do the same work in turns: 100 messages per
 * push to one of 1,000 partitions, then everything is popped and acked. Requests are the same in number and size. Beside them, JetStream and Kafka store and
 * hand over as many messages with what they have for it.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { BenchCluster } from '../support/bench-cluster.ts';
import { ContenderFigures } from '../support/contender.ts';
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

/** What Kafka adds to a message in a batch. */
const kafkaRecordBytes = 10;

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
    const brokers = await BenchCluster.start(options, folder);
    const alone = await BenchBroker.start(options);
    const watch = new OrderWatch(load.partitions);
    const solo = new ContenderFigures({
      name: 'one broker',
      processes: { broker: [alone.pid] },
      round: await laneRounds(alone.port, load, new OrderWatch(load.partitions)),
      end: () => alone.end(),
    });
    const three = new ContenderFigures({
      name: 'cluster',
      processes: {
        owner: [brokers.owner.pid],
        'first follower': [brokers.followers[0].pid],
        'second follower': [brokers.followers[1].pid],
        'NATS servers': brokers.nats.pids,
      },
      round: await laneRounds(brokers.owner.port, load, watch),
      end: () => brokers.end(),
    });
    const all = [solo, three];
    for (const replicas of [1, 3])
      all.push(new ContenderFigures(await jetStreamContender(brokers.nats, load, replicas)));
    if (kafkaLibs !== '') {
      const batchBytes = itemsPerPush * (load.payloadBytes + kafkaRecordBytes);
      all.push(new ContenderFigures(await kafkaContender(folder, { ...load, batchBytes })));
    }
    for (let round = 0; round < rounds; round++) for (const one of all) await one.round(round > 0);
    for (const { contender } of all.toReversed()) await contender.end();
    rmSync(folder, { recursive: true });

    const alonePerMessage = solo.cpuPerMessage.get('broker') as number;
    const { 'NATS servers': nats, ...ofBrokers } = Object.fromEntries(three.cpuPerMessage);
    const together = Object.values(ofBrokers).reduce((sum, us) => sum + us, 0);
    const kafka = kafkaLibs === '' ? 'left out, because KAFKA_LIBS names no folder with its jars' : 'one broker';
    return {
      name: 'r',
      question: 'the same work by one broker and by a cluster of three',
      shape: { ...load, Kafka: kafka },
      phases: [],
      table: all.flatMap((one) => rowsOf(one, alonePerMessage)),
      facts: {
        'CPU of the three brokers together, by that of one broker': together / alonePerMessage,
        'the same with the NATS servers': (together + nats) / alonePerMessage,
        'order violations': watch.violations,
      },
    };
  },
};

/** A row for each group of processes; the first also tells how fast messages were stored. */
function rowsOf(one: ContenderFigures, alonePerMessage: number): Record<string, string | number>[] {
  return [...one.cpuPerMessage].map(([name, us], i) => ({
    who: `${one.contender.name}: ${name}`,
    'CPU µs/msg': us,
    'by one broker': us / alonePerMessage,
    'pushed msg/s': i === 0 ? Math.round(one.pushedPerSecond) : '',
    'push p50 ms': i === 0 ? (one.pushMs('p50Ms') ?? '') : '',
    'push p99 ms': i === 0 ? (one.pushMs('p99Ms') ?? '') : '',
  }));
}
