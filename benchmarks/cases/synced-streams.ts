/**
 * Batches, to one partition or scattered, handled by LaneMQ and by others that sync before they answer, in turns. Messages are pushed, then all are read and
 * acknowledged. The result is the CPU time of each server per message.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { ContenderFigures } from '../support/contender.ts';
import { kafkaContender, kafkaLibs } from '../support/kafka-contender.ts';
import { type LaneLoad, laneRounds } from '../support/lane-rounds.ts';
import { OrderWatch } from '../support/load.ts';
import { hasRedis } from '../support/redis-server.ts';
import { redisStreams } from '../support/redis-streams.ts';
import type { CaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

/** Rounds that do not count: V8 compiles what runs often anew for some seconds, which then is a third of the work. */
const warmUpRounds = 4;
const rounds = 8;

export const syncedBatches = comparison('t', 'batches to one partition', {
  partitions: 1000,
  itemsPerPush: 100,
  isScattered: false,
  popPartitions: 10,
});

export const syncedScatter = comparison('u', 'messages scattered over many partitions', {
  partitions: 100_000,
  itemsPerPush: 1000,
  isScattered: true,
  popPartitions: 64,
});

type Work = Pick<LaneLoad, 'partitions' | 'itemsPerPush' | 'isScattered' | 'popPartitions'>;

function comparison(id: string, what: string, work: Work): BenchCase {
  return {
    id,
    async run(options: BenchOptions): Promise<CaseFigures> {
      const { payloadBytes, withJson } = options;
      const connections = options.connections ?? 8;
      const messages = options.messages ?? 300_000;
      const load = { ...work, connections, messages, payloadBytes, isBinary: !withJson };
      const watch = new OrderWatch(load.partitions);
      const table = await compare(options, load, watch);
      return {
        name: id,
        question: `${what}, by LaneMQ and by others, all synced`,
        shape: { ...load, Redis: hasRedis ? 'one server' : 'left out, because there is no redis-server' },
        phases: [],
        table,
        facts: { 'order violations': watch.violations },
      };
    },
  };
}

async function compare(
  options: BenchOptions,
  load: LaneLoad,
  watch: OrderWatch,
): Promise<Readonly<Record<string, string | number>>[]> {
  const folder = mkdtempSync(join(options.folder, 'synced-'));
  const broker = await BenchBroker.start(options);
  const all = [
    new ContenderFigures({
      name: 'LaneMQ',
      processes: { server: [broker.pid] },
      round: await laneRounds(broker.port, load, watch),
      end: () => broker.end(),
    }),
  ];
  if (hasRedis) all.push(new ContenderFigures(await redisStreams(folder, load)));
  // Kafka does not scatter: it has no 100,000 partitions to scatter over.
  if (kafkaLibs !== '' && !load.isScattered)
    all.push(new ContenderFigures(await kafkaContender(folder, load, 1, 'synced')));
  for (let round = 0; round < rounds; round++) for (const one of all) await one.round(round >= warmUpRounds);
  for (const { contender } of all) await contender.end();
  rmSync(folder, { recursive: true });
  const [own] = all[0].cpuPerMessage.values();
  return all.map((one) => {
    const [us] = one.cpuPerMessage.values();
    return {
      who: one.contender.name,
      'CPU µs/msg': us,
      'by LaneMQ': us / own,
      'pushed msg/s': Math.round(one.pushedPerSecond),
    };
  });
}
