/**
 * Case e: the cost of a partition. First pushes create 1,000,000 partitions while one group exists, and memory is measured
 * before and after. Then the group consumes everything, which gives it a cursor in each partition. Then the broker is
 * restarted on the data, once after a clean stop and once after SIGKILL. At last another group gets everything from disk: one message in each
 * partition, as on the morning after all workers were down.
 */
import type { BenchOptions } from '../options.ts';
import { BenchBroker } from '../support/bench-broker.ts';
import { consumeLoop, OrderWatch, pushLoop, registerGroup } from '../support/load.ts';
import { type PushShape, payloadBytesMin } from '../support/push-request.ts';
import type { CaseFigures, PhaseFigures } from '../support/report.ts';
import type { BenchCase } from './case.ts';

const queue = 'bench-e';
const group = 'workers';
const itemsPerPush = 1000;
const popBatch = 1000;
const popPartitions = 64;
const leaseSeconds = 3600;
/** Time for the broker's background work and garbage collection to settle before memory is measured. */
const restMs = 5000;

export const manyPartitions: BenchCase = {
  id: 'e',
  async run(options: BenchOptions): Promise<CaseFigures> {
    const partitions = options.partitions ?? 1_000_000;
    const connections = options.connections ?? 8;
    const shape: PushShape = { queue, items: itemsPerPush, payloadBytes: payloadBytesMin, withIds: options.withIds };
    const broker = await BenchBroker.start(options);
    await registerGroup(broker.port, queue, group);
    await rest();
    const rssBefore = broker.rssBytes();

    let next = 0;
    const created = await broker.phase('create by first push', () =>
      pushLoop({
        port: broker.port,
        shape,
        connections,
        chooserOf: () => (request, i, timeUs) => request.set(i, next++ % partitions, 0, timeUs),
        mayContinue: () => next < partitions,
      }),
    );
    await rest();
    const rssCreated = broker.rssBytes();

    const consume = (name: string, by: string, watch: OrderWatch) =>
      broker.phase(name, () =>
        consumeLoop({
          port: broker.port,
          queue,
          group: by,
          connections,
          batch: popBatch,
          partitions: popPartitions,
          leaseSeconds,
          waitMs: 0,
          onMessages: (answer) => watch.see(answer, false),
          mayContinue: (acked) => acked < created.messages,
        }),
      );
    const watch = new OrderWatch(partitions);
    const consumed = await consume('pop + ack', group, watch);
    await rest();
    const rssConsumed = broker.rssBytes();

    const restartMs = await broker.restart('stop');
    const recoveryMs = await broker.restart('kill');
    const counted = await partitionCount(broker.url);
    if (counted < partitions) throw new Error(`${counted} partitions after the restart, ${partitions} before`);
    await rest();
    const rssRestarted = broker.rssBytes();
    const lateWatch = new OrderWatch(partitions);
    const late = await consume('pop + ack by a new group', 'late', lateWatch);
    await broker.end();
    const mb = (bytes: number) => bytes / 1024 ** 2;
    return {
      name: 'e',
      question: 'partitions made by their first push',
      shape: { ...shape, partitions, connections, popBatch, popPartitions },
      phases: [created, consumed, late],
      facts: {
        'order violations': watch.violations + lateWatch.violations,
        'longest wait / p99 while creating': waitRatio(created),
        'longest wait / p99 while consuming': waitRatio(consumed),
        'RSS before, MB': mb(rssBefore),
        'RSS with all partitions, MB': mb(rssCreated),
        'RSS per partition, bytes': (rssCreated - rssBefore) / partitions,
        'RSS after the group consumed all, MB': mb(rssConsumed),
        'RSS after restarts, MB': mb(rssRestarted),
        'RSS per partition with its cursor after restarts, bytes': (rssRestarted - rssBefore) / partitions,
        'restart after a stop until healthy, ms': restartMs,
        'restart after SIGKILL until healthy, ms': recoveryMs,
      },
    };
  },
};

function waitRatio({ latency }: PhaseFigures): number {
  return latency === null ? Number.NaN : latency.maxMs / latency.p99Ms;
}

function rest(): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, restMs));
}

async function partitionCount(url: string): Promise<number> {
  const response = await fetch(`${url}/api/v1/resources/queues?stats=lanes`);
  const body = (await response.json()) as { queues: { name: string; partitions: number }[] };
  return body.queues.find((row) => row.name === queue)?.partitions ?? 0;
}
